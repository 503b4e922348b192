//! The apply thread, which owns the application's state machine.
//!
//! It executes the work items (`ApplierTask`s) from the raft loop in sequence, so a slow state
//! machine cannot delay consensus. Local reads have a separate queue and may overtake that work,
//! but get at most half of the thread's time while other work is waiting.
#![allow(clippy::disallowed_methods)] // this thread times the state

use quorate_runtime::link::NodeChannels;
use quorate_runtime::loops::cpu_share::CpuYielder;
use quorate_runtime::thread_group;
use quorate_state::StateMachine;
use quorate_state::driver::{APPLY_QUEUE_BYTES_MAX, Applier, ApplierTask};
use quorate_storage::FileDisk;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

/// Time slice for consecutive local reads.
const LOCAL_READ_TIME_SLICE: Duration = Duration::from_millis(1);

struct ApplyWorker<'a, S> {
    applier: Applier<S>,
    channels: &'a NodeChannels,
    /// Bytes processed since the raft loop was last woken.
    bytes_since_loop_wake: u64,
    /// The time at which the last work item finished.
    last_work_finished_at: Instant,
    /// The earliest time at which local reads may overtake queued work again.
    next_local_reads_at: Instant,
}

/// Runs the apply thread until the raft loop exits.
pub(super) fn run<S: StateMachine>(
    applier: Applier<S>,
    ordered: &Receiver<Vec<ApplierTask>>,
    channels: &NodeChannels,
) {
    let last_work_finished_at = Instant::now();
    let mut share = CpuYielder::default();
    let mut worker = ApplyWorker {
        applier: applier.with_snapshot_load_throttle(move || share.yield_if_due()),
        channels,
        bytes_since_loop_wake: 0,
        last_work_finished_at,
        next_local_reads_at: last_work_finished_at,
    };
    while let Some(mut orders) = worker.wait_for_work(ordered) {
        worker.last_work_finished_at = Instant::now();
        for order in orders
            .drain(..)
            .take_while(|_| !thread_group::is_stopping())
        {
            if worker.next_local_reads_at <= worker.last_work_finished_at {
                worker.serve_local_reads();
            }
            worker.execute_apply_task(order);
        }
        let _ = channels.recycled_apply_batches.push(orders);
    }
    // Break a reference cycle: a read may hold a node handle, which holds this queue.
    while channels.local_reads.pop().is_some() {}
}

impl<S: StateMachine> ApplyWorker<'_, S> {
    /// Waits for the next batch of work, serving local reads meanwhile. The raft loop sends a
    /// possibly empty batch to announce new reads.
    fn wait_for_work(&mut self, ordered: &Receiver<Vec<ApplierTask>>) -> Option<Vec<ApplierTask>> {
        while !self.channels.local_reads.is_empty() && !thread_group::is_stopping() {
            match ordered.try_recv() {
                Ok(orders) => return Some(orders),
                Err(TryRecvError::Empty) => self.serve_local_reads(),
                Err(TryRecvError::Disconnected) => return None,
            }
        }
        ordered.recv().ok()
    }

    fn serve_local_reads(&mut self) {
        if self.channels.local_reads.is_empty() {
            return;
        }
        let began = Instant::now();
        self.last_work_finished_at = began;
        while self.last_work_finished_at - began < LOCAL_READ_TIME_SLICE
            && let Some(read) = self.channels.local_reads.pop()
        {
            self.execute_apply_task(read);
        }
        self.next_local_reads_at =
            self.last_work_finished_at + (self.last_work_finished_at - began);
    }

    fn execute_apply_task(&mut self, order: ApplierTask) {
        let is_command = order.is_data_batch();
        self.bytes_since_loop_wake += order.queue_cost_bytes();
        let report = self.applier.execute_task(order, &FileDisk);
        let began = std::mem::replace(&mut self.last_work_finished_at, Instant::now());
        if is_command {
            self.channels
                .apply_progress
                .record_apply_time(self.last_work_finished_at - began);
        }
        match report {
            Some(report) => self.channels.apply_results.push(report),
            // The loop may be waiting for window space. Wake it periodically, not on each commit.
            None if self.bytes_since_loop_wake >= APPLY_QUEUE_BYTES_MAX / 4 => {}
            None => return,
        }
        self.bytes_since_loop_wake = 0;
        self.channels.wake_raft_loop();
    }
}
