//! Tests of corruption on disk. A node reports a damaged batch and never serves it, but keeps
//! serving all other batches.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    FIRST_OFFSET, RawClient, TestResult, WAIT_TIMEOUT, batch, quorate, scrape, voter, wait_for,
};
use serde_json::Value;
use std::fs;

/// Kafka's error code `CORRUPT_MESSAGE`.
const CORRUPT: i16 = 2;

/// Appends a record, and retries until the node accepts it.
fn append(client: &mut RawClient, value: &[u8]) {
    wait_for("an append", || {
        let appended = client.produce(&batch(value)).expect("an answer");
        (appended.error == 0).then_some(())
    });
}

#[test]
fn corrupt_batch_is_refused_to_consumers_and_other_batches_are_served() -> TestResult {
    let mut voter = voter().start()?;
    let mut client = RawClient::connect(&voter.address(1))?;
    for number in 0..100_u8 {
        append(&mut client, &[number; 10_000]);
    }
    voter.stop(1)?;

    let log_dir = voter.log_dir(1);
    let segment = log_dir.join("00000000000000000000.log");
    let sound = fs::read(&segment).expect("a segment");
    let mut bytes = sound.clone();
    let value = [40_u8; 10_000];
    let at = bytes.windows(value.len()).position(|bytes| bytes == value);
    bytes[at.expect("record 40") + 5000] ^= 1;
    fs::write(&segment, bytes).expect("a damaged segment");

    // After a clean shutdown, recovery does not scan the segment.
    voter.start_all()?;
    let mut client = RawClient::connect(&voter.address(1))?;
    append(&mut client, b"it leads");
    let mut error_at = |number| {
        client
            .fetch(FIRST_OFFSET + number, 0)
            .expect("an answer")
            .error
    };
    assert_eq!(error_at(39), 0);
    assert_eq!(error_at(40), CORRUPT);
    assert_eq!(error_at(40), CORRUPT, "whoever asks again is told again");
    assert_eq!(error_at(59), 0);
    assert_eq!(error_at(99), 0);
    let samples = scrape(&voter.admin_address(1));
    // The node's background reads may have found the damaged batch too.
    assert!(samples["quorate_log_read_faults_total"] >= 2.0);
    let line = wait_for("the fault in the log", || {
        let text = voter.log(1);
        let line = text.lines().find(|line| line.contains("is damaged"));
        line.map(str::to_owned)
    });
    assert!(
        line.contains("00000000000000000000.log is corrupt at byte"),
        "{line}"
    );
    assert!(
        line.contains(&format!("offset {}:", FIRST_OFFSET + 40)),
        "{line}"
    );
    assert!(
        client
            .produce(&batch(b"it goes on"))
            .is_ok_and(|answer| answer.error == 0)
    );
    assert!(voter.is_running(1));
    voter.stop(1)?;

    let arguments = [
        "log",
        "verify",
        "--json",
        "--progress",
        &log_dir.to_string_lossy(),
    ];
    let verified = quorate(&arguments, "", WAIT_TIMEOUT);
    assert_eq!(verified.status.code(), Some(1));
    let json: Value = serde_json::from_str(&verified.stdout).expect("an object");
    assert_eq!(json["sound"], false);
    let file = json["fault"]["file"].as_str().expect("a file");
    assert!(file.ends_with("00000000000000000000.log"), "{file}");
    assert!(json["fault"]["position"].as_u64() > Some(400_000), "{json}");

    fs::write(&segment, sound).expect("a sound segment");
    let verified = quorate(&arguments, "", WAIT_TIMEOUT);
    assert_eq!(verified.status.code(), Some(0), "{}", verified.stderr);
    let json: Value = serde_json::from_str(&verified.stdout).expect("an object");
    assert_eq!(json["sound"], true);
    assert_eq!(json["log"]["closed_cleanly"], true);
    assert!(verified.stderr.contains("(100 %)"), "{}", verified.stderr);
    Ok(())
}
