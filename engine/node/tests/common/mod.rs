//! Helpers for the tests that run the `quorate` binary.
//!
//! Nodes run in a `quorate_testbed::Cluster`. Most tests create one with [`voters()`] or
//! [`fault_voters`]. [`Started`] passes the flags of `quorate start` directly, and [`Dev`] runs
//! `quorate dev`.
//!
//! To check results independently of the code under test, this module offers librdkafka clients, a
//! hand-written [`RawClient`] and a reader for segment files.
//!
//! Tests wait for events with [`wait_for`], and sleep only where elapsed time is their input.
#![allow(dead_code, unused_imports)] // each test file uses its own part of this
#![allow(clippy::disallowed_methods)] // deadlines of the harness

mod background;
mod browser;
mod clients;
mod command;
mod curl;
mod dev;
mod door;
pub mod keys;
mod load;
mod log_files;
mod loop_disk;
mod metrics;
mod mounted;
pub mod probe;
mod raw;
pub mod reads;
pub mod received;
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
pub use command::{CommandResult, QUORATE, Running, quorate, run};
pub use curl::Curl;
pub use dev::Dev;
pub use door::{Door, Socket};
pub use load::{Acked, Load, LoadReport, RecordId};
pub use log_files::{assert_same_logs, committed_bytes, copy_files, directory_id, is_sealed};
pub use loop_disk::{Kind, LoopDisk, succeeds};
pub use metrics::{Samples, parse_metrics, scrape};
pub use mounted::Mounted;
pub use probe::Probe;
pub use quorate_testbed::http::{HttpResponse, exchange, get};
pub use quorate_testbed::{FailureDetection, WAIT_TIMEOUT, poll_until, wait_for};
pub use raw::{EpochEnd, PROBE_VALUE, ProducerId, RawClient, batch, numbered_batch, sign};
pub use seccomp::{Filter, IO_URING, limit_file_size, limit_locked_memory};
pub use secured::{AuthMethod, PASSWORD, Secured, USER};
pub use server::{
    REFUSAL_LIMIT, assert_refused, contents, format, run_to_exit, server, server_command,
};
pub use skip::{missing, skip};
pub use started::Started;
pub use typed::{call, commit_offset, committed_offset};
pub use voters::{
    FIRST_OFFSET, cluster, fault_voters, fixed_voter, fixed_voters, kill_while_alone,
    stop_and_compare, voter, voter_list, voters, write_program,
};
pub use watch::{Follower, Watermarks};

use std::fmt::Display;
use std::thread;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// The name of the log's topic, whose only partition is 0.
pub const TOPIC: &str = "__cluster_metadata";

/// The result of a test. Applying `?` to an error panics with the error and the source line.
pub type TestResult<T = ()> = Result<T, TestError>;

/// An uninhabited error type. Converting any error into it panics at the caller's location.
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
    /// Creates a deadline that expires after `limit`.
    pub fn after(limit: Duration) -> Self {
        let end = Instant::now() + limit;
        Self { end, limit }
    }

    /// Returns whether the deadline is still in the future.
    pub fn is_in_future(self) -> bool {
        Instant::now() < self.end
    }

    /// Panics with the description `what` if the deadline has expired.
    pub fn check(self, what: &str) {
        assert!(
            self.is_in_future(),
            "after {:?} still not: {what}",
            self.limit
        );
    }
}

/// Waits like [`wait_for`], in a test whose claim is that the event happens before a timeout could
/// cause it. Choose `limit` well below that timeout, and well above any stall of the machine.
#[track_caller]
pub fn wait_within<T>(what: &str, limit: Duration, poll: impl FnMut() -> Option<T>) -> T {
    match poll_until(limit, poll) {
        Some(found) => found,
        None => panic!("timed out after {limit:?} while waiting for: {what}"),
    }
}

/// Sleeps for at most 50 ms, to pace a load or to time a fault.
pub fn pause(length: Duration) {
    assert!(
        length <= Duration::from_millis(50),
        "wait for a condition instead"
    );
    thread::sleep(length);
}

/// Creates a temporary directory in the build directory, because `/tmp` may be a tmpfs.
pub fn scratch_dir() -> TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a temporary directory")
}

/// Returns a duration of `seconds`.
pub const fn s(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns whether `LATENCY` is set, which enables assertions about latency. They are only
/// meaningful in a release build on an idle machine.
pub fn checks_latency() -> bool {
    std::env::var_os("LATENCY").is_some()
}
