//! Checks the file, position and message that `verify` reports for each kind of damage to real
//! files.

use crate::common;

use common::{config_in, open};
use quorate_raft::{ElectionState, Epoch, Offset};
use quorate_storage::{CheckpointWriter, FileDisk, VerifyFault, verify_dir, write_quorum_state};
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// Creates a log with five segments, two epochs, a snapshot and all state files. Closes it cleanly
/// if `is_clean` is set.
fn log(is_clean: bool) -> (TempDir, PathBuf) {
    let home = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = home.path().join("topic-0");
    let mut driver = open(&FileDisk, config_in(dir.clone(), 64 * 1024)).unwrap();
    for number in 0..300 {
        driver.append(1 + number / 150, 1000, number as u64);
    }
    driver.run_until_idle().unwrap();
    let state = ElectionState {
        epoch: Epoch(2),
        leader_id: None,
        voted: None,
    };
    write_quorum_state(&FileDisk, &dir, &state, &[1]).unwrap();
    let records = fs::read(dir.join("00000000000000000000.log")).unwrap();
    let mut snapshot = CheckpointWriter::create(&dir, Offset(65), Epoch(1), 1).unwrap();
    for batch in records.as_chunks::<1000>().0.iter().take(20) {
        snapshot.add(batch).unwrap();
    }
    snapshot.finish().unwrap();
    if is_clean {
        driver.close();
    }
    (home, dir)
}

fn verify(dir: &Path) -> Result<quorate_storage::VerifyReport, VerifyFault> {
    verify_dir(dir, &mut |_, _| {})
}

#[test]
fn intact_log_verifies_whether_or_not_it_was_closed_cleanly() {
    for is_clean in [true, false] {
        let (_home, dir) = log(is_clean);
        let report = verify(&dir).unwrap();
        assert_eq!((report.batches, report.is_clean), (300, is_clean));
    }
}

/// A test case: the file name, the edit to apply, the expected fault position, and the expected
/// parts of the message.
type Damage = (&'static str, fn(&mut Vec<u8>), u64, &'static [&'static str]);

const SEGMENT: &str = "00000000000000000065.log";

const DAMAGE: &[Damage] = &[
    (
        SEGMENT,
        |b| b[30_500] ^= 1,
        30_000,
        &["a batch at offset 95", "CRC"],
    ),
    (
        SEGMENT,
        |b| b[30_007] ^= 1,
        30_000,
        &["a batch at offset 95", "offset 94"],
    ),
    (
        SEGMENT,
        |b| b[30_015] ^= 1,
        30_000,
        &["epoch 1 at offset 95", "epoch 0"],
    ),
    (
        SEGMENT,
        |b| b.truncate(30_500),
        30_000,
        &["a batch at offset 95"],
    ),
    (
        SEGMENT,
        |b| b.truncate(30_000),
        0,
        &["no segment holds offsets 95 to 130"],
    ),
    (SEGMENT, |b| b.push(0), 65_000, &["a batch at offset 130"]),
    (
        "00000000000000000065.index",
        |b| b[83] ^= 1,
        83,
        &["a different entry"],
    ),
    (
        "00000000000000000065.index",
        |b| b.truncate(80),
        80,
        &["80 bytes"],
    ),
    (
        "00000000000000000065.timeindex",
        |b| b[7] ^= 1,
        7,
        &["a different entry"],
    ),
    (
        "00000000000000000065-0000000001.checkpoint",
        |b| b[4500] ^= 1,
        // The header has 83 bytes.
        4083,
        &["a batch of the snapshot", "CRC"],
    ),
    (
        "00000000000000000065-0000000001.checkpoint",
        Vec::clear,
        0,
        &["the footer of a snapshot", "the end of the file"],
    ),
    (
        "quorate-producers",
        |b| b[9] ^= 1,
        0,
        &["producer states at offset 300"],
    ),
    (
        "quorum-state",
        |b| b.truncate(20),
        0,
        &["quorum-state is malformed"],
    ),
    (
        "quorum-state",
        |b| *b = replaced(b, "\"leaderEpoch\":2", "\"leaderEpoch\":1"),
        0,
        &["quorum-state is malformed", "checksum"],
    ),
    (
        "quorum-state",
        |b| {
            // Remove the checksum, to match the format that Kafka writes.
            b.truncate(b.iter().rposition(|byte| *byte == b',').unwrap());
            b.push(b'}');
            *b = replaced(b, "\"leaderEpoch\":2", "\"leaderEpoch\":1");
        },
        0,
        &["records of epoch 2", "quorum-state file ends at epoch 1"],
    ),
    (
        "partition.metadata",
        |b| b.truncate(20),
        0,
        &["partition.metadata is malformed"],
    ),
    (
        "quorate-log",
        |b| b.truncate(20),
        0,
        &["quorate-log is malformed"],
    ),
    (
        "leader-epoch-checkpoint",
        |b| b.truncate(4),
        0,
        &["leader-epoch-checkpoint is malformed"],
    ),
    (
        "leader-epoch-checkpoint",
        |b| *b = replaced(b, "2 150", "2 151"),
        20_000,
        &["epoch 1 at offset 150", "epoch 2"],
    ),
    (
        "leader-epoch-checkpoint",
        |b| *b = b"0\n3\n1 0\n2 150\n3 300\n".to_vec(),
        0,
        &["the 2 epochs of the batches", "3 epochs"],
    ),
    (
        ".quorate_cleanshutdown",
        |b| b.truncate(20),
        0,
        &[".quorate_cleanshutdown is malformed"],
    ),
    (
        ".quorate_cleanshutdown",
        |b| *b = replaced(b, "300", "301"),
        0,
        &["closed cleanly at offset 301", "end at 300"],
    ),
    (
        ".quorate_cleanshutdown",
        |b| *b = replaced(b, "\"epoch\":2", "\"epoch\":1"),
        0,
        &["epoch 2 of the last batch", "epoch 1"],
    ),
    (
        ".quorate_cleanshutdown",
        |b| *b = with_another_manifest(b),
        0,
        &["as the clean shutdown left them"],
    ),
];

fn replaced(bytes: &[u8], from: &str, to: &str) -> Vec<u8> {
    let text = String::from_utf8(bytes.to_vec()).unwrap();
    assert!(text.contains(from), "{from} in {text}");
    text.replacen(from, to, 1).into_bytes()
}

fn with_another_manifest(bytes: &[u8]) -> Vec<u8> {
    let text = String::from_utf8(bytes.to_vec()).unwrap();
    let (before, _) = text.split_once("\"manifest\":").unwrap();
    format!("{before}\"manifest\":1}}\n").into_bytes()
}

#[test]
fn each_kind_of_damage_is_reported_with_file_and_position() {
    let (_home, dir) = log(true);
    let mut wrong = Vec::new();
    for (name, damage, position, words) in DAMAGE {
        let path = dir.join(name);
        let whole = fs::read(&path).unwrap();
        let mut damaged = whole.clone();
        damage(&mut damaged);
        fs::write(&path, &damaged).unwrap();
        let fault = verify(&dir).expect_err(name);
        fs::write(&path, &whole).unwrap();
        let message = fault.to_string();
        let is_named = fault.position == *position
            && message.contains("topic-0")
            && words.iter().all(|word| message.contains(word));
        if !is_named {
            wrong.push(format!("{name}, {position}, {words:?}: {message}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(verify(&dir).is_ok(), "all of it is undone");
}

#[test]
fn records_missing_from_the_log_end_after_a_kill_are_reported() {
    let (_home, dir) = log(false);
    let last = dir.join("00000000000000000260.log");
    let whole = fs::read(&last).unwrap();
    for len in [0, 1000, 40_000] {
        fs::write(&last, &whole[..len]).unwrap();
        let fault = verify(&dir).expect_err("a cut log");
        assert_eq!(fault.segment, last);
        assert!(fault.to_string().contains("is truncated"), "{fault}");
    }
    fs::remove_file(&last).unwrap();
    let fault = verify(&dir).expect_err("a log without its end");
    assert_eq!(fault.segment, last);
    assert!(fault.to_string().contains("is missing"), "{fault}");
}

#[test]
fn missing_files_are_reported() {
    for name in [
        SEGMENT,
        "00000000000000000000.index",
        "00000000000000000260.timeindex",
        "leader-epoch-checkpoint",
        "quorate-producers",
    ] {
        let (_home, dir) = log(true);
        fs::remove_file(dir.join(name)).unwrap();
        let fault = verify(&dir).expect_err(name);
        assert!(fault.to_string().contains("topic-0"), "{fault}");
    }
}

/// The newest indexes may be missing after a crash, because recovery rebuilds them.
#[test]
fn truncated_indexes_are_tolerated_only_for_the_newest_segments_after_a_crash() {
    let (_home, dir) = log(false);
    fs::remove_file(dir.join("00000000000000000195.index")).unwrap();
    assert!(verify(&dir).is_ok());
    fs::remove_file(dir.join("00000000000000000065.index")).unwrap();
    let fault = verify(&dir).unwrap_err();
    assert!(
        fault.segment.ends_with("00000000000000000065.index"),
        "{fault}"
    );
}

/// The newest indexes may be missing after a clean shutdown on a full disk.
#[test]
fn indexes_missing_because_of_a_full_disk_are_tolerated() {
    let (_home, dir) = log(true);
    let marker = dir.join(".quorate_cleanshutdown");
    let text = fs::read_to_string(&marker).unwrap();
    let end = text.find(",\"manifest\"").expect("a manifest");
    fs::write(&marker, format!("{}}}\n", &text[..end])).unwrap();
    fs::remove_file(dir.join("00000000000000000260.index")).unwrap();
    verify(&dir).expect("no fault");
}

#[test]
fn verification_progress_reaches_the_total_log_size() {
    let (_home, dir) = log(true);
    let mut told = Vec::new();
    verify_dir(&dir, &mut |_, bytes| told.push(bytes)).unwrap();
    assert!(
        told.is_sorted() && told.last() == Some(&300_000),
        "{told:?}"
    );
}
