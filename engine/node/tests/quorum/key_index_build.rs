//! Tests readiness and leadership while voters build their key index from a long log.

use super::make_leader;
use crate::common::keys::{KEY_INDEX_FILE, client_of, write_long_history};
use crate::common::{TestResult, get, scrape, voters, wait_for};
use quorate_testbed::Voters;
use std::fs;

/// The number of records, which a debug build needs a few seconds to index.
const HISTORY: usize = 6_000_000;

async fn voters_with_a_long_history() -> TestResult<Voters> {
    let voters = voters(3).start()?;
    write_long_history(&client_of(&voters).await?, HISTORY).await?;
    for id in voters.ids() {
        wait_for("an index", || (index_lag(&voters, id) == 0).then_some(()));
    }
    Ok(voters)
}

fn index_lag(voters: &Voters, id: i32) -> i64 {
    scrape(&voters.admin_address(id))["quorate_key_index_lag"] as i64
}

fn start_without_saved_index(voters: &mut Voters, id: i32) -> TestResult {
    fs::remove_file(voters.log_dir(id).join(KEY_INDEX_FILE))?;
    Ok(voters.start(id)?)
}

/// Waits until the node is ready, and returns whether it has named its key index before.
fn wait_until_ready(voters: &Voters, id: i32) -> bool {
    let mut has_shown_progress = false;
    wait_for("readiness", || {
        let response = get(&voters.admin_address(id), "/readyz").ok()?;
        has_shown_progress |= response.body.contains("the key index is being built");
        (response.status == 200).then_some(has_shown_progress)
    })
}

#[tokio::test]
async fn voter_is_not_ready_until_it_could_serve_keys_like_its_leader() -> TestResult {
    let mut voters = voters_with_a_long_history().await?;
    make_leader(&voters, 1);
    voters.stop(2)?;
    start_without_saved_index(&mut voters, 2)?;
    assert!(wait_until_ready(&voters, 2));
    // An index counts as built when it is at most a second behind.
    assert!(index_lag(&voters, 2) < HISTORY as i64 / 2);
    Ok(())
}

#[tokio::test]
async fn quorum_in_which_no_voter_has_an_index_is_ready_and_appends() -> TestResult {
    let mut voters = voters_with_a_long_history().await?;
    voters.stop_all()?;
    for id in 1..=3 {
        start_without_saved_index(&mut voters, id)?;
    }
    let leader = voters.leader()?.leader_id;
    wait_until_ready(&voters, leader);
    voters.append("during the build\n")?;
    let client = client_of(&voters).await?;
    wait_for("an index", || {
        let leader = voters.try_leader()?.leader_id;
        (index_lag(&voters, leader) == 0).then_some(())
    });
    assert_eq!(client.list("key/").await?.entries.len(), 100);
    Ok(())
}
