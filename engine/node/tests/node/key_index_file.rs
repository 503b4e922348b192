//! Tests that a start uses the saved key index, but only if the file belongs to the log.

use crate::common::keys::{KEY_INDEX_FILE, client_of, failure_of, offset_of, set_policy};
use crate::common::{TestResult, copy_files, voter, wait_for};
use quorate_client::{Condition, Write};
use quorate_testbed::Voters;
use std::fs;

const LOADED: &str = "loaded the saved key index";
const REJECTED: &str = "the saved key index cannot be used";

fn start_voter() -> TestResult<Voters> {
    let small_segments = "internal.metadata.log.segment.bytes=65536";
    Ok(voter().setting(small_segments).start()?)
}

fn saved_index(voter: &Voters) -> Option<Vec<u8>> {
    fs::read(voter.log_dir(1).join(KEY_INDEX_FILE)).ok()
}

/// Writes `key` and enough other records for a save, and returns the new file.
async fn write_and_save(voter: &Voters, key: &str) -> TestResult<Vec<u8>> {
    let old = saved_index(voter);
    let client = client_of(voter).await?;
    let filler = Write::put("filler", [0; 70_000]);
    client.write(&[Write::put(key, "v"), filler]).await?;
    Ok(wait_for("a new file", || {
        saved_index(voter).filter(|new| Some(new) != old.as_ref())
    }))
}

/// Starts the voter, and asserts that lists, lookups and conditions see exactly `keys` and the
/// filler, and that the node has logged `expected`.
async fn start_and_check(voter: &mut Voters, keys: &[&str], expected: &str) -> TestResult {
    voter.restart(1)?;
    let client = client_of(voter).await?;
    let entries = client.list("").await?.entries;
    let listed = Vec::from_iter(entries.iter().map(|entry| &entry.key));
    assert_eq!(listed, Vec::from_iter(keys.iter().chain(&["filler"])));
    for key in ["a", "b", "c"] {
        let entry = entries.iter().find(|entry| entry.key == key);
        let offset = entry.map(|entry| entry.offset);
        assert_eq!(offset_of(&client, key).await?, offset, "{key}");
        if offset.is_some() {
            let create = Write::put(key, "").only_if(Condition::Absent);
            assert_eq!(failure_of(client.write(&[create]).await), (0, offset));
        }
    }
    wait_for(expected, || {
        voter.log_since_start(1).contains(expected).then_some(())
    });
    Ok(())
}

#[tokio::test]
async fn start_replays_the_changes_since_the_save_after_a_stop_and_after_a_kill() -> TestResult {
    let mut voter = start_voter()?;
    write_and_save(&voter, "a").await?;
    client_of(&voter).await?.put("b", "v").await?;
    voter.stop(1)?;
    start_and_check(&mut voter, &["a", "b"], LOADED).await?;
    client_of(&voter).await?.delete("a").await?;
    voter.kill(1)?;
    start_and_check(&mut voter, &["b"], LOADED).await
}

#[tokio::test]
async fn damaged_empty_or_foreign_file_is_replaced() -> TestResult {
    let foreign = write_and_save(&start_voter()?, "c").await?;
    let mut voter = start_voter()?;
    let mut flipped = write_and_save(&voter, "a").await?;
    *flipped.last_mut().expect("a byte") ^= 1;
    for content in [flipped, Vec::new(), foreign] {
        voter.stop(1)?;
        fs::write(voter.log_dir(1).join(KEY_INDEX_FILE), &content)?;
        start_and_check(&mut voter, &["a"], REJECTED).await?;
        wait_for("a new file", || {
            saved_index(&voter).filter(|new| *new != content)
        });
    }
    voter.stop(1)?;
    start_and_check(&mut voter, &["a"], LOADED).await
}

/// The log that replaces the rolled-back one has the same history id, epochs and offsets.
#[tokio::test]
async fn file_from_before_a_rollback_of_the_directory_is_refused() -> TestResult {
    let mut voter = start_voter()?;
    write_and_save(&voter, "a").await?;
    voter.stop(1)?;
    let copy = voter.directory().join("copy");
    copy_files(&voter.log_dir(1), &copy);
    voter.restart(1)?;
    let stale = write_and_save(&voter, "b").await?;
    voter.stop(1)?;
    fs::remove_dir_all(voter.log_dir(1))?;
    copy_files(&copy, &voter.log_dir(1));
    voter.restart(1)?;
    write_and_save(&voter, "c").await?;
    voter.stop(1)?;
    fs::write(voter.log_dir(1).join(KEY_INDEX_FILE), stale)?;
    start_and_check(&mut voter, &["a", "c"], REJECTED).await
}

#[tokio::test]
async fn file_is_removed_when_conditions_are_turned_off() -> TestResult {
    let voter = start_voter()?;
    write_and_save(&voter, "a").await?;
    set_policy(&voter, &["conditions=off"]).expect_success();
    wait_for("the removal", || {
        saved_index(&voter).is_none().then_some(())
    });
    Ok(())
}
