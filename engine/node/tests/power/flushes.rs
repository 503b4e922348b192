//! Checks that each commit waits for a flush that reaches the disk, and that concurrent commits
//! share flushes.

use crate::common::{PROBE_VALUE, RawClient, TestResult, WAIT_TIMEOUT, batch, read_all};
use crate::harness::Trial;
use crate::power::setup::Setup;
use quorate_testbed::{FileSystem, Voters};
use std::fs;
use std::path::{Path, PathBuf};

const LONE_COMMITS: u64 = 100;
const SHARED_COMMITS: u64 = 4_000;
const IN_FLIGHT: u64 = 128;
/// The minimum average number of commits per flush while [`IN_FLIGHT`] requests are outstanding.
const COMMITS_PER_FLUSH: u64 = 8;

pub fn all() -> Vec<Trial> {
    let name = "each_commit_is_flushed_and_many_share_a_flush";
    let test = each_commit_is_flushed_and_many_share_a_flush;
    let setups = Setup::all().into_iter();
    let setups = setups.filter(|setup| setup.file_system == FileSystem::Ext4);
    setups
        .map(|setup| setup.trial(module_path!(), name, test))
        .collect()
}

/// A file that a process has open.
struct OpenFile {
    path: PathBuf,
    flags: i32,
}

fn open_files(pid: u32) -> Vec<OpenFile> {
    let entries = fs::read_dir(format!("/proc/{pid}/fd")).expect("the files of our own process");
    let numbers = entries.map(|entry| entry.expect("an entry").file_name());
    let file = |number: std::ffi::OsString| {
        let number = number.to_string_lossy();
        // The descriptor may have been closed in the meantime.
        let path = fs::read_link(format!("/proc/{pid}/fd/{number}")).ok()?;
        let info = fs::read_to_string(format!("/proc/{pid}/fdinfo/{number}")).ok()?;
        let flags = info.lines().find_map(|line| line.strip_prefix("flags:"))?;
        let flags = i32::from_str_radix(flags.trim(), 8).expect("octal flags");
        Some(OpenFile { path, flags })
    };
    numbers.filter_map(file).collect()
}

/// Asserts that the node uses the I/O engine `engine`, and writes segments only with `O_DIRECT`.
fn assert_writes_directly(voters: &Voters, id: i32, engine: &str) -> TestResult {
    let files = open_files(voters.process(id).expect("it runs"));
    let ring = Path::new("anon_inode:[io_uring]");
    let has_ring = files.iter().any(|file| file.path == ring);
    assert_eq!(has_ring, engine == "uring");

    let log_dir = voters.log_dir(id).canonicalize()?;
    let is_segment = |file: &&OpenFile| {
        let extension = file.path.extension();
        file.path.starts_with(&log_dir) && extension.is_some_and(|extension| extension == "log")
    };
    let segments: Vec<&OpenFile> = files.iter().filter(is_segment).collect();
    let is_written = |file: &&&OpenFile| file.flags & libc::O_ACCMODE != libc::O_RDONLY;
    let written: Vec<_> = segments.iter().filter(is_written).collect();
    assert!(
        !written.is_empty(),
        "voter {id} has no segment open for writing"
    );
    for file in written {
        let direct = file.flags & libc::O_DIRECT != 0;
        assert!(
            direct,
            "voter {id} writes {} through the page cache",
            file.path.display()
        );
    }
    Ok(())
}

fn each_commit_is_flushed_and_many_share_a_flush(setup: Setup) -> TestResult {
    let mut quorum = setup.start(1, "internal.metadata.log.segment.bytes=2097152")?;
    assert_writes_directly(&quorum.voters, 1, setup.engine)?;
    let mut client = RawClient::connect(&quorum.voters.address(1))?;
    client.wait_for_responses(WAIT_TIMEOUT)?;
    let record = batch(PROBE_VALUE);
    let disk = quorum.disk(1);
    for commit in 0..LONE_COMMITS {
        let before = disk.io_counts().flushes;
        assert_eq!(client.produce(&record)?.error, 0);
        assert!(
            disk.io_counts().flushes > before,
            "commit {commit} had no flush"
        );
    }

    let before = disk.io_counts().flushes;
    for step in 0..SHARED_COMMITS + IN_FLIGHT {
        if step >= IN_FLIGHT {
            assert_eq!(client.receive_produce()?.error, 0);
        }
        if step < SHARED_COMMITS {
            client.send_produce(&record)?;
        }
    }
    let flushes = disk.io_counts().flushes - before;
    let expected = SHARED_COMMITS / IN_FLIGHT..=SHARED_COMMITS / COMMITS_PER_FLUSH;
    assert!(expected.contains(&flushes), "{flushes} flushes");
    let stored = read_all(&quorum.voters.bootstrap()).len() as u64;
    assert_eq!(stored, LONE_COMMITS + SHARED_COMMITS);
    Ok(())
}
