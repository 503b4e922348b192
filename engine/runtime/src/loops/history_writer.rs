//! The thread that persists `quorate-history` and log version upgrades. It is separate from the
//! vote thread so that it never delays a vote.

use crate::loops::mailbox::Mailbox;
use crate::thread_group;
use quorate_raft::HistoryWrite;
use quorate_ring::Waker;
use quorate_storage::{FileDisk, write_history};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};

/// Queue capacity: one write in flight, plus the final write at shutdown.
const QUEUED_WRITES_MAX: usize = 2;

/// The raft loop's handle to the thread that writes the history file.
pub(crate) struct HistoryFileWriter {
    write_queue: SyncSender<HistoryWrite>,
    results: Arc<Mailbox<io::Result<()>>>,
    /// A channel that disconnects when the thread exits.
    thread_exit_signal: std::sync::mpsc::Receiver<()>,
}

impl HistoryFileWriter {
    /// Starts the thread for the log in `dir`. `waker` is woken for each result.
    pub(crate) fn start(dir: PathBuf, waker: Waker) -> io::Result<Self> {
        let (write_queue, waiting) = sync_channel(QUEUED_WRITES_MAX);
        let results = Mailbox::new(QUEUED_WRITES_MAX, waker);
        let to_loop = Arc::clone(&results);
        let (alive, thread_exit_signal) = sync_channel(0);
        let run = move || {
            let _alive = alive;
            for write in waiting {
                let sent = to_loop.send(write_history(&FileDisk, &dir, &write));
                assert!(
                    sent.is_ok(),
                    "more than {QUEUED_WRITES_MAX} writes in flight"
                );
            }
        };
        thread_group::spawn("history", run)?;
        Ok(Self {
            write_queue,
            results,
            thread_exit_signal,
        })
    }

    /// Queues a write without blocking.
    pub(crate) fn write(&self, write: HistoryWrite) {
        let sent = self.write_queue.try_send(write);
        sent.expect("one write is in flight at a time");
    }

    /// Returns the pending write's result, if it has finished.
    pub(crate) fn next_result(&self) -> Option<io::Result<()>> {
        self.results.receive()
    }

    /// Writes and fsyncs `last`, if given, and waits for the thread to exit.
    pub(crate) fn close(self, last: Option<HistoryWrite>) {
        if let Some(write) = last {
            self.write(HistoryWrite {
                needs_fsync: true,
                ..write
            });
        }
        drop(self.write_queue);
        let _ = self.thread_exit_signal.recv();
    }
}
