//! Access to the log output of a cluster's nodes.

use super::Cluster;
use super::barrier::wait_for_queued_log_lines;
use crate::wait::wait_for;
use quorate_raft::NodeId;
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

/// The number of lines from the end of each log that a failure shows.
const TAIL_LINES: usize = 40;

/// Sends the log lines of embedded nodes to the test that started them, labelled with the node id.
///
/// The standard test harness prints these lines only if the test fails.
pub fn capture_embedded_logs() {
    let subscriber = tracing_subscriber::fmt().with_ansi(false);
    // The tests of one binary share the subscriber, so only the first call installs it.
    let _ = subscriber.with_test_writer().try_init();
}

impl<K> Cluster<K> {
    /// Returns the path of the file that collects a node's log lines across all its starts.
    #[must_use]
    pub fn messages(&self, id: NodeId) -> PathBuf {
        self.directory
            .join(format!("{}{id}.log", self.log_file_prefix))
    }

    /// Returns everything that a node has logged, including the lines that it has only queued.
    #[must_use]
    pub fn log(&self, id: NodeId) -> String {
        self.log_from_position(id, 0)
    }

    /// Returns the part of [`Self::log`] that follows the node's most recent start.
    #[must_use]
    pub fn log_since_start(&self, id: NodeId) -> String {
        self.log_from_position(
            id,
            self.log_sizes_at_last_start.get(&id).copied().unwrap_or(0),
        )
    }

    fn log_from_position(&self, id: NodeId, position: usize) -> String {
        if let Some(pid) = self.process(id) {
            wait_for_queued_log_lines(pid);
        }
        read_from_position(&self.messages(id), position)
    }

    /// Waits until a node has logged a line that contains all of `words`.
    ///
    /// # Panics
    /// Panics if the node exits without such a line, or if the wait times out.
    #[track_caller]
    pub fn wait_for_log(&self, id: NodeId, words: &[&str]) {
        let has_all = |line: &str| words.iter().all(|word| line.contains(word));
        let is_logged = wait_for(&format!("node {id} logs {words:?}"), || {
            let has_exited = self.has_exited(id);
            let is_logged = self.log(id).lines().any(has_all);
            (is_logged || has_exited).then_some(is_logged)
        });
        assert!(is_logged, "node {id} exited without logging {words:?}");
    }

    /// Builds an error that consists of `what` and the tail of every log.
    ///
    /// # Errors
    /// Always returns that error.
    pub fn fail<T>(&self, what: &str) -> Result<T, Box<dyn Error>> {
        self.has_reported_log_tails.store(true, Ordering::Relaxed);
        Err(format!("{what}{}", self.log_tails()).into())
    }

    /// Returns the last lines of all logs. It skips the barrier, because a node may be stuck.
    pub(super) fn log_tails(&self) -> String {
        let entries = fs::read_dir(&self.directory).into_iter().flatten();
        let mut paths = Vec::from_iter(entries.flatten().map(|entry| entry.path()));
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
        paths.sort();
        paths.iter().map(|path| read_last_lines(path)).collect()
    }
}

fn read_last_lines(path: &Path) -> String {
    let log = read_from_position(path, 0);
    let lines = Vec::from_iter(log.lines());
    let count = lines.len();
    let shown = lines[count.saturating_sub(TAIL_LINES)..].join("\n");
    format!("\n--- end of {} ({count} lines)\n{shown}", path.display())
}

fn read_from_position(path: &Path, position: usize) -> String {
    let bytes = fs::read(path).unwrap_or_default();
    String::from_utf8_lossy(bytes.get(position..).unwrap_or_default()).into_owned()
}
