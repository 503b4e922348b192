//! Quorums with conditions, and our own client for them.

use super::{Finished, TestResult, format, run, s, sign};
use quorate_client::{Bytes, Client, ClientOptions, KeyError, ListenerKind, Offset};
use quorate_testbed::{CLUSTER_ID, Voters};
use std::io::Write as _;
use std::path::Path;

/// Runs `quorate quorum policy` with these settings.
pub fn set_policy(voters: &Voters, settings: &[&str]) -> Finished {
    let mut command = voters.client(&["quorum", "policy"]);
    command.args(settings.iter().flat_map(|setting| ["--set", setting]));
    run(command, "", s(60))
}

/// Switches conditions on.
pub fn with_conditions(voters: Voters) -> Voters {
    set_policy(&voters, &["conditions=on"]).expect_success();
    voters
}

/// A client that knows all nodes.
pub async fn client_with(voters: &Voters, options: ClientOptions) -> TestResult<Client> {
    let address = |id| ("127.0.0.1".to_owned(), voters.port(id));
    let bootstrap: Vec<_> = voters.ids().map(address).collect();
    Ok(Client::builder(&bootstrap, ListenerKind::Client)
        .options(options)
        .connect()
        .await?)
}

/// The same with the default options.
pub async fn client_of(voters: &Voters) -> TestResult<Client> {
    client_with(voters, ClientOptions::default()).await
}

/// The offset of the value of a key.
pub async fn offset_of(client: &Client, key: &str) -> TestResult<Option<Offset>> {
    Ok(client.get(key).await?.entry.map(|entry| entry.offset))
}

/// The record whose condition has failed, and the actual offset.
#[track_caller]
pub fn failure_of(result: Result<Offset, KeyError>) -> (u32, Option<Offset>) {
    match result {
        Err(KeyError::ConditionFailed(failed)) => (failed.record, failed.actual),
        other => panic!("no condition has failed: {other:?}"),
    }
}

/// The same batch, compressed with gzip.
pub fn gzipped(batch: &[u8]) -> TestResult<Bytes> {
    let mut encoder =
        flate2::write::GzEncoder::new(batch[..61].to_vec(), flate2::Compression::fast());
    encoder.write_all(&batch[61..])?;
    let mut batch = encoder.finish()?;
    let length = u32::try_from(batch.len() - 12)?;
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    batch[22] = 1;
    sign(&mut batch);
    Ok(batch.into())
}

/// Empties the only voter, and starts it with `backup` under its old cluster id.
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
