//! What the tests with real processes share: Kafka clients, a raw client that sees what librdkafka
//! hides, and the segment files read without the program's own code. The quorums are those of
//! `quorate_testbed`.
//!
//! Nothing here sleeps in the hope that something has happened by then: each wait has a condition,
//! a deadline and a name.
#![allow(dead_code, unused_imports)] // each test file uses its own part of this
#![allow(clippy::disallowed_methods)] // deadlines of the harness

mod background;
mod browser;
mod clients;
mod command;
mod dev;
mod door;
mod http;
pub mod keys;
mod load;
mod log_files;
mod loop_disk;
mod mounted;
pub mod probe;
mod raw;
mod seccomp;
mod secured;
mod server;
mod skip;
mod started;
pub mod stranger;
mod typed;
mod voters;
mod watch;

pub use background::Background;
pub use browser::Browser;
pub use clients::{
    Record, assert_passing, client_config, consumer_from, read_all, read_topic, watermarks,
};
pub use command::{Finished, QUORATE, Running, quorate, run};
pub use dev::Dev;
pub use door::{Door, Socket};
pub use http::{Answered, Samples, exchange, get, parse_metrics, scrape};
pub use load::{Acked, Load, LoadReport, RecordId};
pub use log_files::{assert_same_logs, committed_bytes, copy_files, is_cut};
pub use loop_disk::{Kind, LoopDisk, succeeds};
pub use mounted::Mounted;
pub use probe::Probe;
pub use raw::{EpochEnd, PROBE_VALUE, ProducerId, RawClient, batch, numbered_batch, sign};
pub use seccomp::{Filter, IO_URING, limit_file_size, limit_locked_memory};
pub use secured::{PASSWORD, Secured, USER, Way};
pub use server::{REFUSAL_LIMIT, assert_refused, contents, format, server, server_command};
pub use skip::{missing, skip};
pub use started::Started;
pub use typed::{call, commit_offset, committed_offset};
pub use voters::{
    kill_while_alone, stop_and_compare, voter, voter_list, voters, wait_for_log, write_program,
};
pub use watch::{Follower, Watermarks};

use std::fmt::Display;
use std::thread;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Name of the log's topic; it has the one partition 0.
pub const TOPIC: &str = "__cluster_metadata";

/// What a test returns. `?` ends the test with a panic that names the line and the error.
pub type TestResult<T = ()> = Result<T, TestError>;

/// There is none: to make one is to panic.
#[derive(Debug)]
pub enum TestError {}

impl<E: Display> From<E> for TestError {
    #[track_caller]
    fn from(error: E) -> Self {
        panic!("{error}")
    }
}

/// A point in time that a wait must not pass.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    end: Instant,
    limit: Duration,
}

impl Deadline {
    /// `limit` from now.
    pub fn after(limit: Duration) -> Self {
        let end = Instant::now() + limit;
        Self { end, limit }
    }

    /// Whether there is time left.
    pub fn is_ahead(self) -> bool {
        Instant::now() < self.end
    }

    /// # Panics
    /// When the time is up, with `what` as the reason.
    pub fn check(self, what: &str) {
        assert!(self.is_ahead(), "after {:?} still not: {what}", self.limit);
    }
}

/// Asks `poll` every few milliseconds until it has something.
///
/// # Panics
/// After `limit`, naming `what` did not come about.
pub fn wait_for<T>(what: &str, limit: Duration, mut poll: impl FnMut() -> Option<T>) -> T {
    let deadline = Deadline::after(limit);
    loop {
        if let Some(found) = poll() {
            return found;
        }
        deadline.check(what);
        pause(Duration::from_millis(5));
    }
}

/// Lets the others run for a moment; at most the grain of a poll or the pace of a load.
pub fn pause(length: Duration) {
    assert!(
        length <= Duration::from_millis(50),
        "wait for a condition instead"
    );
    thread::sleep(length);
}

/// A directory of its own on the file system that holds the build. `/tmp` may be in memory.
pub fn scratch_dir() -> TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a temporary directory")
}

/// Seconds, as most limits are given.
pub const fn s(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Whether tests also assert latencies. `LATENCY=1` asks for it, in a release build on an idle
/// machine. Otherwise the times say more about the build and the machine than about the node.
pub fn checks_latency() -> bool {
    std::env::var_os("LATENCY").is_some()
}
