//! Measures I/O amplification: the bytes and requests that reach a slow disk, relative to the bytes
//! and commits of clients.

use crate::common::keys::set_policy;
use crate::common::{RawClient, TestResult, WAIT_TIMEOUT, batch, voter, wait_for, watermarks};
use crate::harness::{Trial, trial};
use quorate_format::{BatchBuilder, NewRecord};
use quorate_testbed::{DiskModel, DiskSpeed, FileSystem, ModelDisk, Voters, wait_for_placement};
use std::path::Path;
use std::time::Duration;

const VALUE_BYTES: u64 = 500_000;
const IN_FLIGHT: u64 = 8;

pub fn all() -> Vec<Trial> {
    let mut all = Vec::new();
    let mut add = |name: &str, test: fn() -> TestResult| {
        let run = move || test().expect("a test that fails panics");
        all.push(trial(module_path!(), name, ModelDisk::check_machine, run));
    };
    add("each_byte_crosses_once::ext4", || {
        each_byte_crosses_once(FileSystem::Ext4)
    });
    add("each_byte_crosses_once::xfs", || {
        each_byte_crosses_once(FileSystem::Xfs)
    });
    add("compaction_reads_once", compaction_reads_once);
    all
}

/// A single voter on a disk that is slow enough for even a busy machine to saturate it.
struct Node {
    /// The node, which is declared first so that it is dropped before its disk.
    voters: Voters,
    disk: ModelDisk,
}

impl Node {
    fn start(file_system: FileSystem, policy: &[&str]) -> TestResult<Self> {
        let model = DiskModel {
            bytes: 512 << 20,
            file_system,
            has_write_cache: false,
            speed: DiskSpeed {
                request: Duration::from_millis(1),
                bytes_per_s: 20e6,
                ..DiskSpeed::UNLIMITED
            },
        };
        let disk = ModelDisk::new(Path::new(env!("CARGO_TARGET_TMPDIR")), model)?;
        let voters = voter()
            .setting("metadata.log.segment.bytes=8388608")
            .data_dir(1, &disk.path().join("data"))
            .start()?;
        set_policy(&voters, policy).expect_success();
        Ok(Self { voters, disk })
    }

    /// Commits large records of one key, and calls `on_commit` with the number of each.
    fn load(&self, count: u64, mut on_commit: impl FnMut(u64)) -> TestResult {
        let mut builder = BatchBuilder::produced();
        builder.push(NewRecord {
            key: Some(b"key"),
            ..NewRecord::value(i64::MAX, &vec![7; VALUE_BYTES as usize])
        });
        let large = builder.build();
        let mut client = RawClient::connect(&self.voters.address(1))?;
        client.wait_for_responses(WAIT_TIMEOUT)?;
        for number in 0..count + IN_FLIGHT {
            if number >= IN_FLIGHT {
                assert_eq!(client.receive_produce()?.error, 0);
                on_commit(number - IN_FLIGHT);
            }
            if number < count {
                client.send_produce(&large)?;
            }
        }
        Ok(())
    }

    /// Waits until a lone commit causes only three disk writes: its entry in the log's journal, its
    /// placement, and the entry that records that. This shows that the segment is zero-filled,
    /// because a placement otherwise also writes to the file system's journal.
    fn wait_for_three_requests_a_commit(&self) -> TestResult {
        let mut client = RawClient::connect(&self.voters.address(1))?;
        client.wait_for_responses(WAIT_TIMEOUT)?;
        // Each record reaches a new block. These rounds append much less than a segment holds.
        let record = batch(&[7; 5_000]);
        let mut rounds = 0..200;
        wait_for("a commit with three requests", || {
            assert!(rounds.next().is_some(), "the segment has no zeros");
            let before = self.disk.io_counts().writes;
            assert_eq!(client.produce(&record).unwrap().error, 0);
            wait_for_placement(&self.voters.log_dir(1));
            (self.disk.io_counts().writes - before == 3).then_some(())
        });
        Ok(())
    }
}

/// Checks the I/O amplification with retention enabled. Once the load ends, the node must zero-fill
/// its segment again, also after a kill.
fn each_byte_crosses_once(file_system: FileSystem) -> TestResult {
    const WARM_UP: u64 = 80;
    const COUNTED: u64 = 240;
    let policy = [
        "conditions=off",
        "cleanup.policy=delete",
        "retention.bytes=8388608",
    ];
    let mut node = Node::start(file_system, &policy)?;
    let mut counts = Vec::new();
    node.load(WARM_UP + COUNTED + 1, |number| {
        if [WARM_UP, WARM_UP + COUNTED].contains(&number) {
            counts.push(node.disk.io_counts());
        }
    })?;
    let percent = |bytes: u64| 100 * bytes / (COUNTED * VALUE_BYTES);
    let written = percent(counts[1].written_bytes - counts[0].written_bytes);
    let read = percent(counts[1].read_bytes - counts[0].read_bytes);
    assert!(
        (95..=125).contains(&(written + read)),
        "{written} % and {read} %"
    );
    wait_for("retention", || {
        let (start, end) = watermarks(&node.voters);
        (end - start < 40).then_some(())
    });
    let read = percent(node.disk.io_counts().read_bytes - counts[0].read_bytes);
    assert!(read <= 10, "retention has read {read} %");
    node.wait_for_three_requests_a_commit()?;

    node.load(WARM_UP, drop)?;
    node.voters.kill(1)?;
    node.voters.start_all()?;
    node.wait_for_three_requests_a_commit()
}

fn compaction_reads_once() -> TestResult {
    const COUNT: u64 = 160;
    let policy = ["cleanup.policy=compact", "delete.retention.ms=0"];
    let node = Node::start(FileSystem::Ext4, &policy)?;
    let before = node.disk.io_counts().read_bytes;
    node.load(COUNT, drop)?;
    let name = format!("{:020}-", node.voters.leader()?.high_watermark.0);
    wait_for("a snapshot of all records", || {
        let files = std::fs::read_dir(node.voters.log_dir(1)).ok()?.flatten();
        let mut names = files.filter_map(|file| file.file_name().into_string().ok());
        names.find(|found| found.ends_with(".checkpoint") && *found > name)
    });
    let percent = 100 * (node.disk.io_counts().read_bytes - before) / (COUNT * VALUE_BYTES);
    assert!(percent <= 125, "compaction has read {percent} %");
    Ok(())
}
