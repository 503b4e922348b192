//! Tests the client's wide window, in which a retry can be older than the five batches whose
//! offsets the log keeps for each producer.

use super::make_leader;
use super::restoring::{SMALL, log_start};
use crate::common::keys::{
    client_with, gzipped, lose_responses, records_until, relayed, set_policy,
};
use crate::common::{RawClient, TestResult, s, voter, voters, wait_for};
use futures_util::future::join_all;
use quorate_client::{BatchBuilder, Bytes, Client, ClientOptions, KeyError, NewRecord, Offset};
use quorate_testbed::{Network, Voters};
use tokio::task::JoinHandle;

const BATCHES: usize = 200;

type Results = Vec<Result<Offset, KeyError>>;

fn keyed_batch(key: &str, value: &[u8]) -> Vec<u8> {
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord {
        key: Some(key.as_bytes()),
        ..NewRecord::value(0, value)
    });
    builder.build()
}

/// Connects a client that never gives up a connection by itself.
async fn patient_client(voters: &Voters) -> TestResult<Client> {
    let options = ClientOptions {
        deadline: s(600),
        answer_timeout: s(600),
        ..Default::default()
    };
    client_with(voters, options).await
}

/// Starts [`BATCHES`] appends that cannot be merged, and loses their responses. Returns when
/// all of them are committed.
async fn append_unheard(
    client: &Client,
    voters: &Voters,
    network: &Network,
) -> TestResult<JoinHandle<Results>> {
    let batches = (0..BATCHES).map(|number| gzipped(&keyed_batch(&number.to_string(), b"")));
    let batches: Vec<Bytes> = batches.collect::<TestResult<_>>()?;
    voters
        .ids()
        .try_for_each(|id| voters.wait_until_caught_up(id))?;
    let end = client.put("before", "").await? + 1 + BATCHES as i64;
    lose_responses(network, voters.leader()?.leader_id);
    let client = client.clone();
    let appends = tokio::spawn(async move {
        join_all(batches.into_iter().map(|batch| client.append(batch))).await
    });
    wait_for("the commits", || {
        (voters.try_leader()?.high_watermark >= end).then_some(())
    });
    Ok(appends)
}

/// Asserts that the log has each batch once, in order and at its reported offset. Returns the
/// number of unknown results.
async fn check_log(client: &Client, results: Results) -> TestResult<usize> {
    let mut log = records_until(client, client.put("end", "").await?).await?;
    log.retain(|record| {
        record
            .key
            .as_ref()
            .is_some_and(|key| key[0].is_ascii_digit())
    });
    assert_eq!(log.len(), BATCHES);
    let mut unknown = 0;
    for (number, (record, result)) in log.into_iter().zip(results).enumerate() {
        assert_eq!(record.key, Some(number.to_string().into()));
        match result {
            Err(KeyError::Unknown(_)) => unknown += 1,
            result => assert_eq!(result?, record.offset),
        }
    }
    Ok(unknown)
}

/// Overwrites one key until the only voter has deleted the segments that it has now.
fn compact_current_segments(voter: &Voters) -> TestResult {
    let end = voter.leader()?.high_watermark.0;
    let mut filler = RawClient::connect(&voter.address(1))?;
    wait_for("the log to begin later", || {
        filler.produce(&keyed_batch("filler", &[7; 8192])).ok()?;
        (log_start(voter, 1) >= Some(end)).then_some(())
    });
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn new_leader_reports_the_offset_of_every_batch_in_flight() -> TestResult {
    let (voters, network) = relayed(voters(3).configure()?)?;
    let client = patient_client(&voters).await?;
    let appends = append_unheard(&client, &voters, &network).await?;
    let old = voters.leader()?.leader_id;
    make_leader(&voters, voters.others(old)[0]);
    network.break_connections(old);
    network.heal();
    assert_eq!(check_log(&client, appends.await?).await?, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_leader_finds_the_offsets_of_retried_batches_on_disk() -> TestResult {
    let (mut voter, network) = relayed(voter().configure()?)?;
    let client = patient_client(&voter).await?;
    let appends = append_unheard(&client, &voter, &network).await?;
    voter.kill(1)?;
    network.break_connections(1);
    network.heal();
    voter.restart(1)?;
    assert_eq!(check_log(&client, appends.await?).await?, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_of_retried_batches_survive_compaction_until_the_leader_restarts() -> TestResult {
    for (restarts, unknown) in [(false, 0), (true, BATCHES - 5)] {
        let (mut voter, network) = relayed(voter().setting(SMALL).configure()?)?;
        set_policy(&voter, &["cleanup.policy=compact"]).expect_success();
        let client = patient_client(&voter).await?;
        let appends = append_unheard(&client, &voter, &network).await?;
        compact_current_segments(&voter)?;
        if restarts {
            voter.stop(1)?;
            voter.restart(1)?;
        }
        network.break_connections(1);
        network.heal();
        assert_eq!(check_log(&client, appends.await?).await?, unknown);
    }
    Ok(())
}
