//! The queues of the background threads, and their loops.

use super::{BackgroundCounts, Done, Mailbox};
use crate::crew;
use crate::loops::disk_budget::scrub::ScrubRest;
use quorate_format::Decompressor;
use quorate_ring::give_way_to_loops;
use quorate_storage::ReadState;
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::time::Duration;

/// Steps that may wait for a thread. The loops have few under way at a time: one storage job,
/// one state file, some dozens of reads, a name per peer.
pub(super) const STEPS_MAX: usize = 4096;

/// Results that may wait for a loop. They are more than the steps, so that a thread never blocks on
/// a loop that waits for it.
pub(super) const RESULTS_MAX: usize = 4 * STEPS_MAX;

/// Pause between two steps of preparing a spare segment, so that commits keep the disk. A step that
/// meets a commit costs it much the same whatever its size, so there are few of them.
const SPARE_PAUSE: Duration = Duration::from_millis(10);

/// The name of each thread, and whether it gives way to the loops.
const THREADS: [(&str, bool); 13] = [
    ("votes", false),
    ("files", false),
    ("reads", true),
    ("catch-up", true),
    ("scrub", true),
    ("snapshots", true),
    ("late-snapshots", false),
    ("searches", true),
    ("repairs", true),
    ("downloads", false),
    ("checks", true),
    ("filters", true),
    ("names", false),
];

/// A place in [`THREADS`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Thread {
    Votes,
    Files,
    Reads,
    CatchUp,
    Scrub,
    Snapshots,
    LateSnapshots,
    Searches,
    Repairs,
    Downloads,
    Checks,
    Filters,
    Names,
    /// The thread for files, after a pause without other work.
    Spare,
}

/// What a thread keeps from one step to the next.
#[derive(Default)]
pub(crate) struct Worker {
    pub decompressor: Decompressor,
    pub reads: ReadState,
    pub scrub: ScrubRest,
}

/// A step, whose result goes to a loop.
type Step = Box<dyn FnOnce(&mut Worker) -> Done + Send>;

/// A step with its thread, and with the report of its result.
type Order = (Thread, Box<dyn FnOnce(&mut Worker) + Send>);

#[derive(Clone)]
pub(super) struct Threads {
    queues: Vec<SyncSender<Order>>,
    counts: Arc<BackgroundCounts>,
}

/// A step that counts as queued until this is dropped.
pub(super) struct Counted(Thread, Arc<BackgroundCounts>);

impl Counted {
    fn gauge(&self) -> &AtomicI64 {
        match self.0 {
            Thread::Votes | Thread::Files | Thread::Spare => &self.1.files,
            Thread::Reads | Thread::CatchUp | Thread::Scrub | Thread::Filters => &self.1.reads,
            Thread::Snapshots
            | Thread::LateSnapshots
            | Thread::Searches
            | Thread::Repairs
            | Thread::Downloads => &self.1.snapshots,
            Thread::Checks => &self.1.checks,
            Thread::Names => &self.1.names,
        }
    }

    pub(super) fn finish(self, results: &Mailbox<Done>, done: Done) {
        drop(self);
        assert!(
            results.send(done).is_ok(),
            "a loop left more than {RESULTS_MAX} results unread"
        );
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.gauge().fetch_sub(1, Ordering::Relaxed);
    }
}

impl Threads {
    pub(super) fn start(counts: &Arc<BackgroundCounts>) -> io::Result<Self> {
        let start = |(name, gives_way): (&str, bool)| {
            let (queue, orders) = sync_channel(STEPS_MAX);
            crew::spawn(name, move || {
                if gives_way {
                    give_way_to_loops();
                }
                work(&orders);
            })?;
            Ok(queue)
        };
        let queues = THREADS.into_iter().map(start).collect::<io::Result<_>>()?;
        Ok(Self {
            queues,
            counts: Arc::clone(counts),
        })
    }

    pub(super) fn count(&self, thread: Thread) -> Counted {
        let counted = Counted(thread, Arc::clone(&self.counts));
        counted.gauge().fetch_add(1, Ordering::Relaxed);
        counted
    }

    pub(super) fn run(&self, thread: Thread, results: Arc<Mailbox<Done>>, step: Step) {
        let counted = self.count(thread);
        self.send((
            thread,
            Box::new(move |worker| counted.finish(&results, step(worker))),
        ));
    }

    /// Has the thread for names start one more for `step`. `failed` is the result without a thread.
    pub(super) fn run_alone(
        &self,
        results: Arc<Mailbox<Done>>,
        step: impl FnOnce() -> Done + Send + 'static,
        failed: impl FnOnce(io::Error) -> Done + Send + 'static,
    ) {
        let (counted, threads) = (self.count(Thread::Names), self.clone());
        let start = move |_: &mut Worker| {
            let back = Arc::clone(&results);
            let run = move || counted.finish(&back, step());
            if let Err(error) = crew::spawn("name", run) {
                threads.count(Thread::Names).finish(&results, failed(error));
            }
        };
        self.send((Thread::Names, Box::new(start)));
    }

    fn send(&self, order: Order) {
        let thread = if order.0 == Thread::Spare {
            Thread::Files
        } else {
            order.0
        };
        match self.queues[thread as usize].try_send(order) {
            Ok(()) => {}
            Err(TrySendError::Full(_)) => panic!("more than {STEPS_MAX} background tasks"),
            Err(TrySendError::Disconnected(_)) => panic!("a background thread ended"),
        }
    }
}

fn work(orders: &Receiver<Order>) {
    let (mut worker, mut slow) = (Worker::default(), VecDeque::new());
    loop {
        let next = match slow.is_empty() {
            true => orders.recv().map_err(RecvTimeoutError::from),
            false => orders.recv_timeout(SPARE_PAUSE),
        };
        let step = match next {
            Ok((Thread::Spare, step)) => {
                slow.push_back(step);
                continue;
            }
            // One write is enough for all elections. With slow fsyncs, the others would hold it up.
            Ok((Thread::Votes, step)) => {
                orders.try_iter().last().map_or(step, |(_, newest)| newest)
            }
            Ok((_, step)) => step,
            Err(RecvTimeoutError::Timeout) => slow.pop_front().expect("only then it waits"),
            Err(RecvTimeoutError::Disconnected) => return,
        };
        step(&mut worker);
    }
}
