//! Tests that the scrubber continues after a restart.

use crate::common::{RawClient, TestResult, batch, voter, wait_for};
use std::fs;

#[test]
fn scrub_continues_where_the_killed_node_had_stored_its_position() -> TestResult {
    let mut node = voter().start()?;
    let mut client = RawClient::connect(&node.address(1))?;
    let record = batch(&vec![0; 900_000]);
    for _ in 0..80 {
        assert_eq!(client.produce(&record)?.error, 0);
    }
    let path = node.log_dir(1).join("quorate-scrub.tmp");
    let stored_offset = || Some(i64::from_be_bytes(*fs::read(&path).ok()?.first_chunk()?));
    node.kill(1)?;
    // Each run reads the same number of chunks until it stores its position for the first time.
    let mut previous = stored_offset().unwrap_or(0);
    for _ in 0..2 {
        node.start(1)?;
        wait_for("a new position", || {
            stored_offset().filter(|offset| *offset != previous)
        });
        node.kill(1)?;
        let offset = stored_offset().expect("a position");
        assert!(offset > previous + 4, "{offset} after {previous}");
        previous = offset;
    }
    Ok(())
}
