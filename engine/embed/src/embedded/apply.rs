//! The thread of an embedded node's state. Local reads pass the other orders, but get at most half
//! of its time while those wait.
#![allow(clippy::disallowed_methods)] // this thread times the state

use crate::crew;
use crate::link::Link;
use quorate_state::StateMachine;
use quorate_state::driver::{Applier, Order, WINDOW_BYTES};
use quorate_storage::FileDisk;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

/// Local reads run in a row for this time.
const READING_MAX: Duration = Duration::from_millis(1);

struct Worker<'a, S> {
    applier: Applier<S>,
    link: &'a Link,
    /// The work since the loop was last woken.
    untold_bytes: u64,
    /// The end of the last piece of work.
    now: Instant,
    /// Local reads pass no orders before this time.
    reads_at: Instant,
}

/// Works until the raft loop has ended.
pub(super) fn run<S: StateMachine>(
    applier: Applier<S>,
    ordered: &Receiver<Vec<Order>>,
    link: &Link,
) {
    let now = Instant::now();
    let mut worker = Worker {
        applier,
        link,
        untold_bytes: 0,
        now,
        reads_at: now,
    };
    while let Some(mut orders) = worker.next_orders(ordered) {
        worker.now = Instant::now();
        for order in orders.drain(..).take_while(|_| !crew::is_over()) {
            if worker.reads_at <= worker.now {
                worker.serve_local_reads();
            }
            worker.carry_out(order);
        }
        let _ = link.spare_orders.push(orders);
    }
    // A read may hold a handle of the node, which holds this queue.
    while link.local_reads.pop().is_some() {}
}

impl<S: StateMachine> Worker<'_, S> {
    /// Serves local reads until there are orders. The loop sends a list after each such read.
    fn next_orders(&mut self, ordered: &Receiver<Vec<Order>>) -> Option<Vec<Order>> {
        while !self.link.local_reads.is_empty() && !crew::is_over() {
            match ordered.try_recv() {
                Ok(orders) => return Some(orders),
                Err(TryRecvError::Empty) => self.serve_local_reads(),
                Err(TryRecvError::Disconnected) => return None,
            }
        }
        ordered.recv().ok()
    }

    fn serve_local_reads(&mut self) {
        if self.link.local_reads.is_empty() {
            return;
        }
        let began = Instant::now();
        self.now = began;
        while self.now - began < READING_MAX
            && let Some(read) = self.link.local_reads.pop()
        {
            self.carry_out(read);
        }
        self.reads_at = self.now + (self.now - began);
    }

    fn carry_out(&mut self, order: Order) {
        let is_command = order.is_command();
        self.untold_bytes += order.bytes();
        let report = self.applier.carry_out(order, &FileDisk);
        let began = std::mem::replace(&mut self.now, Instant::now());
        if is_command {
            self.link.progress.note_apply_time(self.now - began);
        }
        match report {
            Some(report) => self.link.reports.push(report),
            // The loop may wait for room. It is not woken for each commit.
            None if self.untold_bytes >= WINDOW_BYTES / 4 => {}
            None => return,
        }
        self.untold_bytes = 0;
        self.link.wake_loop();
    }
}
