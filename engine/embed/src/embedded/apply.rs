//! The apply thread, which owns the application's state machine.
//!
//! It executes the work items (`Order`s) from the raft loop in sequence, so a slow state machine
//! cannot delay consensus. Local reads have a separate queue and may overtake that work, but get at
//! most half of the thread's time while other work is waiting.
#![allow(clippy::disallowed_methods)] // this thread times the state

use super::cpu_share::CpuShare;
use crate::link::Link;
use crate::thread_group;
use quorate_state::StateMachine;
use quorate_state::driver::{Applier, Order, WINDOW_BYTES};
use quorate_storage::FileDisk;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

/// Time slice for consecutive local reads.
const READING_MAX: Duration = Duration::from_millis(1);

struct Worker<'a, S> {
    applier: Applier<S>,
    link: &'a Link,
    /// Bytes processed since the raft loop was last woken.
    unreported_bytes: u64,
    /// The time at which the last work item finished.
    now: Instant,
    /// The earliest time at which local reads may overtake queued work again.
    reads_at: Instant,
}

/// Runs the apply thread until the raft loop exits.
pub(super) fn run<S: StateMachine>(
    applier: Applier<S>,
    ordered: &Receiver<Vec<Order>>,
    link: &Link,
) {
    let now = Instant::now();
    let mut share = CpuShare::new();
    let mut worker = Worker {
        applier: applier.pausing_loads_with(move || share.give_way()),
        link,
        unreported_bytes: 0,
        now,
        reads_at: now,
    };
    while let Some(mut orders) = worker.wait_for_work(ordered) {
        worker.now = Instant::now();
        for order in orders
            .drain(..)
            .take_while(|_| !thread_group::is_stopping())
        {
            if worker.reads_at <= worker.now {
                worker.serve_local_reads();
            }
            worker.execute(order);
        }
        let _ = link.spare_orders.push(orders);
    }
    // Break a reference cycle: a read may hold a node handle, which holds this queue.
    while link.local_reads.pop().is_some() {}
}

impl<S: StateMachine> Worker<'_, S> {
    /// Waits for the next batch of work, serving local reads meanwhile. The raft loop sends a
    /// possibly empty batch to announce new reads.
    fn wait_for_work(&mut self, ordered: &Receiver<Vec<Order>>) -> Option<Vec<Order>> {
        while !self.link.local_reads.is_empty() && !thread_group::is_stopping() {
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
            self.execute(read);
        }
        self.reads_at = self.now + (self.now - began);
    }

    fn execute(&mut self, order: Order) {
        let is_command = order.is_command();
        self.unreported_bytes += order.bytes();
        let report = self.applier.carry_out(order, &FileDisk);
        let began = std::mem::replace(&mut self.now, Instant::now());
        if is_command {
            self.link.progress.note_apply_time(self.now - began);
        }
        match report {
            Some(report) => self.link.apply_results.push(report),
            // The loop may be waiting for window space. Wake it periodically, not on each commit.
            None if self.unreported_bytes >= WINDOW_BYTES / 4 => {}
            None => return,
        }
        self.unreported_bytes = 0;
        self.link.wake_loop();
    }
}
