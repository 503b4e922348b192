//! Waits for the writes that a node has handed to its background threads.
//!
//! A node's event loops never block on a file. They queue log lines and small state files for
//! other threads, so a client can receive a response before the related line or file exists.
//!
//! Queuing work wakes the writer thread, and that thread only sleeps again when its queue is
//! empty. The barrier therefore polls the scheduler states in `/proc` until the writers sleep. This
//! needs no help from the node, so it also works with the last release and with secured listeners.
//!
//! The barrier only covers work that is already queued. A test must still wait for a line that the
//! node logs later, for example from a timer or after it has responded.

use crate::wait::wait_for;
use quorate_storage::{FileDisk, read_history};
use std::fs;
use std::path::Path;

/// The threads that write log lines in `quorate` and `quorate-etcd`. Linux truncates thread names
/// to 15 bytes.
const LOG_WRITER_THREAD_NAMES: &[&str] = &["logging", "tracing-appende"];

/// The threads that write the vote, the history, the cluster id and the voters' directory ids.
const STATE_WRITER_THREAD_NAMES: &[&str] = &["votes", "history", "cluster", "files"];

/// Waits until the process `pid` has written all log lines that it has queued.
pub fn wait_for_queued_log_lines(pid: u32) {
    wait_until_idle(pid, LOG_WRITER_THREAD_NAMES);
}

/// Waits until the process `pid` has written all state files that it has queued.
pub(super) fn wait_for_state_file_writes(pid: u32) {
    wait_until_idle(pid, STATE_WRITER_THREAD_NAMES);
}

/// Waits until each thread with one of these names has been idle once.
fn wait_until_idle(pid: u32, names: &[&str]) {
    let mut busy = busy_threads(pid, names);
    wait_for(&format!("idle threads {names:?} in process {pid}"), || {
        if !busy.is_empty() {
            let still_busy = busy_threads(pid, names);
            busy.retain(|id| still_busy.contains(id));
        }
        busy.is_empty().then_some(())
    });
}

/// Returns the ids of the named threads that are running, waiting for a disk, held by a tracer, or
/// delayed by `delays/run`.
fn busy_threads(pid: u32, names: &[&str]) -> Vec<u32> {
    // A thread whose delay has just ended waits in no function of the kernel, and is running.
    let is_delayed = |id| {
        let function = fs::read_to_string(format!("/proc/{pid}/task/{id}/wchan"));
        function.is_ok_and(|function| function.contains("nanosleep"))
            || list_threads(pid).any(|thread| thread.id == id && thread.is_busy())
    };
    list_threads(pid)
        .filter(|thread| names.contains(&&*thread.name))
        .filter(|thread| thread.is_busy() || is_delayed(thread.id))
        .map(|thread| thread.id)
        .collect()
}

/// Returns whether SIGSTOP has taken effect. Until then, some threads still answer requests.
pub(super) fn is_suspended(pid: u32) -> bool {
    list_threads(pid).all(|thread| thread.id != pid || !matches!(thread.state, 'R' | 'S'))
}

/// The first three fields of `/proc/PID/task/ID/stat`.
struct ThreadStat {
    id: u32,
    name: String,
    state: char,
}

impl ThreadStat {
    fn is_busy(&self) -> bool {
        matches!(self.state, 'R' | 'D' | 't')
    }
}

/// Lists the threads of a process. The list is empty if the process no longer exists.
fn list_threads(pid: u32) -> impl Iterator<Item = ThreadStat> {
    let tasks = fs::read_dir(format!("/proc/{pid}/task"));
    tasks.into_iter().flatten().filter_map(|task| {
        let stat = fs::read_to_string(task.ok()?.path().join("stat")).ok()?;
        let (id, rest) = stat.split_once(" (")?;
        let (name, rest) = rest.rsplit_once(") ")?;
        Some(ThreadStat {
            id: id.parse().ok()?,
            name: name.to_owned(),
            state: rest.chars().next()?,
        })
    })
}

/// Returns whether the node with this log directory has stored which quorum it belongs to.
///
/// The leader chooses the history id after the first commit, and followers learn it from a later
/// Fetch response. A test that stopped a node earlier would leave it in the middle of bootstrap.
#[must_use]
pub fn has_finished_bootstrap(log_dir: &Path) -> bool {
    let has_history =
        read_history(&FileDisk, log_dir).is_ok_and(|stored| stored.history_id.id != 0);
    has_history && log_dir.parent().and_then(stored_cluster_id).is_some()
}

/// Reads the cluster id of a data directory. Returns `None` until the node has adopted one.
pub(crate) fn stored_cluster_id(data_dir: &Path) -> Option<String> {
    let meta = fs::read_to_string(data_dir.join("meta.properties")).ok()?;
    let id = meta
        .lines()
        .find_map(|line| line.strip_prefix("cluster.id="))?;
    (id != "from-quorum").then(|| id.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::thread;
    use std::time::{Duration, Instant};

    #[test]
    fn the_barrier_returns_only_after_a_slow_writer_has_finished() {
        static QUEUED: AtomicU32 = AtomicU32::new(0);
        static WRITTEN: AtomicU32 = AtomicU32::new(u32::MAX);
        const ROUNDS: u32 = 10;
        let write = || {
            while WRITTEN.load(Ordering::Acquire) != ROUNDS {
                thread::park();
                let start = Instant::now();
                while start.elapsed() < Duration::from_millis(10) {}
                WRITTEN.store(QUEUED.load(Ordering::Acquire), Ordering::Release);
            }
        };
        let writer = thread::Builder::new().name("logging".into());
        let writer = writer.spawn(write).unwrap();
        writer.thread().unpark();
        wait_for("the start of the writer", || {
            (WRITTEN.load(Ordering::Acquire) == 0).then_some(())
        });

        for round in 1..=ROUNDS {
            QUEUED.store(round, Ordering::Release);
            writer.thread().unpark();
            wait_for_queued_log_lines(std::process::id());
            assert_eq!(WRITTEN.load(Ordering::Acquire), round);
        }
    }
}
