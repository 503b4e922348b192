//! Helpers for tests of conditional writes and reads by key, which use `quorate_client`.

use super::{CommandResult, TestResult, WAIT_TIMEOUT, format, run, sign};
use quorate_client::{
    BatchBuilder, Bytes, Client, ClientOptions, ErrorCode, KeyError, ListenerKind, LogRecord,
    NewRecord, Offset, Start,
};
use quorate_testbed::{CLUSTER_ID, Network, Voters, Way};
use std::io::Write as _;
use std::path::Path;

/// Runs `quorate quorum policy` with these settings.
pub fn set_policy(voters: &Voters, settings: &[&str]) -> CommandResult {
    let mut command = voters.client(&["quorum", "policy"]);
    command.args(settings.iter().flat_map(|setting| ["--set", setting]));
    run(command, "", WAIT_TIMEOUT)
}

/// Enables conditional writes. A quorum of `quorate start` already has them enabled.
pub fn with_conditions(voters: Voters) -> Voters {
    set_policy(&voters, &["conditions=on"]).expect_success();
    voters
}

/// Makes voters that have not started yet advertise relays of `network` to their clients.
pub fn advertise_relays(voters: &mut Voters, network: &Network) -> TestResult {
    for id in Vec::from_iter(voters.ids()) {
        let port = voters.free_port(id.try_into()?);
        network.relay(port, id, voters.port(id))?;
        // The voters may have relays between them too.
        let config = std::fs::read_to_string(voters.config(id))?;
        let line = config
            .lines()
            .find(|line| line.starts_with("advertised.listeners="));
        let others = line.and_then(|line| Some(&line[line.find(',')?..]));
        let listeners = format!("CLIENT://127.0.0.1:{port}{}", others.unwrap_or_default());
        voters.set(id, &format!("advertised.listeners={listeners}"))?;
    }
    Ok(())
}

/// Starts voters that clients reach through relays, so that a test can drop responses.
pub fn relayed(mut voters: Voters) -> TestResult<(Voters, Network)> {
    let network = Network::default();
    advertise_relays(&mut voters, &network)?;
    voters.start_all()?;
    Ok((with_conditions(voters), network))
}

/// Holds back everything that a voter of [`relayed`] sends to its clients.
pub fn lose_responses(network: &Network, id: i32) {
    let cut = Way::severed();
    network.set_way(id, -1, cut);
}

/// Reads all records before the one at offset `end`.
pub async fn records_until(client: &Client, end: Offset) -> TestResult<Vec<LogRecord>> {
    let mut records = client.records(Start::Earliest).await?;
    let mut log = Vec::new();
    while let Some(record) = records
        .next()
        .await
        .transpose()?
        .filter(|one| one.offset < end)
    {
        log.push(record);
    }
    Ok(log)
}

/// Connects a client that has all nodes as its bootstrap servers.
pub async fn client_with(voters: &Voters, options: ClientOptions) -> TestResult<Client> {
    let address = |id| ("127.0.0.1".to_owned(), voters.port(id));
    let bootstrap: Vec<_> = voters.ids().map(address).collect();
    Ok(Client::builder(&bootstrap, ListenerKind::Client)
        .options(options)
        .connect()
        .await?)
}

/// Connects a client with the default options to the quorum.
pub async fn client_of(voters: &Voters) -> TestResult<Client> {
    client_with(voters, ClientOptions::default()).await
}

/// Returns the offset of a key's current value, or `None` if the key is absent.
pub async fn offset_of(client: &Client, key: &str) -> TestResult<Option<Offset>> {
    Ok(client.get(key).await?.entry.map(|entry| entry.offset))
}

/// Returns the index of the record whose condition failed, and the actual offset. Panics on any
/// other result.
#[track_caller]
pub fn failure_of(result: Result<Offset, KeyError>) -> (u32, Option<Offset>) {
    match result {
        Err(KeyError::ConditionFailed(failed)) => (failed.record, failed.actual),
        other => panic!("no condition has failed: {other:?}"),
    }
}

/// Returns a copy of `batch` whose records are compressed with gzip.
pub fn gzipped(batch: &[u8]) -> TestResult<Bytes> {
    gzipped_at_level(batch, flate2::Compression::fast())
}

/// Works like [`gzipped`]. At level 0, the bytes of the records stay recognizable.
pub fn gzipped_at_level(batch: &[u8], level: flate2::Compression) -> TestResult<Bytes> {
    let mut encoder = flate2::write::GzEncoder::new(batch[..61].to_vec(), level);
    encoder.write_all(&batch[61..])?;
    let mut batch = encoder.finish()?;
    let length = u32::try_from(batch.len() - 12)?;
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    batch[22] = 1;
    sign(&mut batch);
    Ok(batch.into())
}

/// Wipes a single fixed voter, and restores it from `backup` under its old cluster id.
pub fn restore(voter: &mut Voters, backup: &Path) -> TestResult {
    voter.stop(1)?;
    std::fs::remove_dir_all(voter.data_dir(1))?;
    let more = [
        "--cluster-id",
        CLUSTER_ID,
        "--from",
        &backup.to_string_lossy(),
    ];
    format(voter.config(1), &more).expect_success();
    Ok(voter.restart(1)?)
}

/// The file in a log's directory that holds the saved key index.
pub const KEY_INDEX_FILE: &str = "quorate-keys.tmp";

/// Appends `count` records that overwrite the keys `key/0` to `key/99`, in compressed batches.
pub async fn write_long_history(client: &Client, count: usize) -> TestResult {
    const BATCH_RECORDS: usize = 20_000;
    let mut builder = BatchBuilder::produced();
    for number in 0..BATCH_RECORDS {
        builder.push(NewRecord {
            key: Some(format!("key/{}", number % 100).as_bytes()),
            ..NewRecord::value(1, b"v")
        });
    }
    let batch = gzipped(&builder.build())?;
    for _ in 0..count.div_ceil(BATCH_RECORDS) {
        client.append(batch.clone()).await?;
    }
    Ok(())
}

/// Returns a batch without a producer id that sets `key` if it is absent.
pub fn conditional_batch(key: &str, does_writer_check: bool) -> Bytes {
    let mut headers = vec![("quorate.if.absent", None)];
    headers.extend(does_writer_check.then_some(("quorate.writer.checks", None)));
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord {
        key: Some(key.as_bytes()),
        headers: &headers,
        ..NewRecord::value(1, b"value")
    });
    builder.build().into()
}

/// Sends `batch` to node `id` as it is, without a producer id, and returns Kafka's error code.
pub fn produce_without_idempotence(
    voters: &Voters,
    id: i32,
    batch: &[u8],
) -> TestResult<ErrorCode> {
    let mut client = super::RawClient::connect(&voters.address(id))?;
    client.wait_for_responses(WAIT_TIMEOUT)?;
    Ok(ErrorCode(client.produce(batch)?.error))
}
