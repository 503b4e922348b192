//! The thread that writes `quorate-history`, and the log version that the gate for formats asks
//! for. It is not the thread for votes, which nothing may hold up.

use crate::crew;
use crate::loops::mailbox::Mailbox;
use quorate_raft::HistoryWrite;
use quorate_ring::Waker;
use quorate_storage::{FileDisk, write_history};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};

/// One write is in flight at a time, and the last one may follow it.
const WRITES_MAX: usize = 2;

/// The raft loop's end of the thread.
pub(crate) struct HistoryWriter {
    writes: SyncSender<HistoryWrite>,
    results: Arc<Mailbox<io::Result<()>>>,
    /// Closed when the thread ends.
    ended: std::sync::mpsc::Receiver<()>,
}

impl HistoryWriter {
    /// Starts the thread for the log in `dir`. Results go to the loop behind `waker`.
    pub(crate) fn start(dir: PathBuf, waker: Waker) -> io::Result<Self> {
        let (writes, waiting) = sync_channel(WRITES_MAX);
        let results = Mailbox::new(WRITES_MAX, waker);
        let to_loop = Arc::clone(&results);
        let (alive, ended) = sync_channel(0);
        let run = move || {
            let _alive = alive;
            for write in waiting {
                let sent = to_loop.send(write_history(&FileDisk, &dir, &write));
                assert!(sent.is_ok(), "more than {WRITES_MAX} writes in flight");
            }
        };
        crew::spawn("history", run)?;
        Ok(Self {
            writes,
            results,
            ended,
        })
    }

    /// Hands a write over. Never blocks.
    pub(crate) fn write(&self, write: HistoryWrite) {
        let sent = self.writes.try_send(write);
        sent.expect("one write is in flight at a time");
    }

    /// The result of the write in flight, once it has ended.
    pub(crate) fn next_result(&self) -> Option<io::Result<()>> {
        self.results.receive()
    }

    /// Does the `last` write durably, and waits for it.
    pub(crate) fn close(self, last: Option<HistoryWrite>) {
        if let Some(write) = last {
            self.write(HistoryWrite {
                needs_fsync: true,
                ..write
            });
        }
        drop(self.writes);
        let _ = self.ended.recv();
    }
}
