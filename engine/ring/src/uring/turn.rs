//! One iteration of the io_uring engine, and the cleanup when a ring is dropped.
//!
//! An iteration collects ready completions, arms the timer and the wake-up read, fills the
//! submission queue and enters the kernel. It sleeps only if there is nothing to return and the
//! wake-up read is armed.
//!
//! Wake-ups are a large part of a commit's cost, so unnecessary ones are avoided. Quiet sends do
//! not end a wait.

use super::pool::hit_host_resource_limit;
use super::{SubmissionEntry, UnsubmittedOp, Uring};
use crate::clocks::monotonic_ns;
use crate::completion::{Completion, CompletionKind, Wait};
use crate::op::{self, Op};
use crate::slots::{OpKey, OpSlot};
use io_uring::{EnterFlags, cqueue, types};
use std::time::{Duration, Instant};
use std::{io, mem};

/// How long dropping a ring waits for the kernel to give buffers back before it leaks them.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

impl Uring {
    /// See [`Ring::turn`](crate::Ring::turn).
    pub(crate) fn submit_and_wait(
        &mut self,
        wait: Wait,
        out: &mut Vec<Completion>,
    ) -> io::Result<()> {
        assert_eq!(
            self.unfinished_link_chain_len, 0,
            "a chain waits for its last operation"
        );
        let before = out.len();
        if !self.ready_completions.is_empty() {
            out.append(&mut self.ready_completions);
        }
        self.collect_all_completions(out);
        if let Wait::Until { timeout } | Wait::Spin { timeout, .. } = wait
            && out.len() == before
        {
            self.arm_timer(timeout);
        }
        let timers = self.timers.len();
        self.submit_all_but_last_batch(out)?;
        // Do not sleep if a timer has just fired, or its deadline would be missed.
        let has_timers = self.timers.len() == timers;
        if out.len() == before && has_timers && self.is_completion_queue_empty() {
            self.wait_for_events(wait, out)?;
        } else {
            self.enter_kernel_if_needed()?;
            self.collect_all_completions(out);
        }
        if !self.deferred_send_completions.is_empty() {
            out.append(&mut self.deferred_send_completions);
        }
        // Operations submitted from now on belong to the next iteration.
        self.iterations += 1;
        Ok(())
    }

    /// Waits for a wake-up, a timeout or any completion other than a quiet send.
    fn wait_for_events(&mut self, wait: Wait, out: &mut Vec<Completion>) -> io::Result<()> {
        loop {
            let before = (self.counters.wakes, out.len());
            let ended = self.counters.completions;
            let quiet = self.deferred_send_completions.len();
            match wait {
                Wait::No => self.enter_kernel_if_needed()?,
                Wait::Until { .. } => self.sleep()?,
                Wait::Spin { for_, .. } => self.spin_then_sleep(for_)?,
            }
            self.collect_all_completions(out);
            let ended = self.counters.completions - ended;
            let has_event =
                ended == 0 || ended > (self.deferred_send_completions.len() - quiet) as u64;
            let is_over = before != (self.counters.wakes, out.len());
            if has_event || is_over || matches!(wait, Wait::No) {
                return Ok(());
            }
        }
    }

    /// See [`Ring::submit`](crate::Ring::submit).
    pub(crate) fn submit(&mut self) {
        assert_eq!(
            self.unfinished_link_chain_len, 0,
            "a chain waits for its last operation"
        );
        if let Some(offload) = &mut self.disk_offload {
            offload.submit_and_collect(&mut self.ready_completions);
        }
        self.fill_submission_queue();
        if !self.uring.submission().is_empty() {
            // The next iteration reports any persistent error.
            let _ = self.enter_kernel_and_handle_errors(0);
        }
    }

    /// Collects completions from the kernel and the disk pool, and submits the pool's queued work.
    #[inline]
    fn collect_all_completions(&mut self, out: &mut Vec<Completion>) {
        if let Some(offload) = &mut self.disk_offload {
            offload.submit_and_collect(out);
        }
        if !self.is_completion_queue_empty() || !self.sends_without_success_cqe.is_empty() {
            self.drain_completion_queue(out);
        }
    }

    /// Ensures that an eventfd read is pending or queued. Must be called between
    /// `drain_completion_queue` and a sleep, because `drain_completion_queue` may have consumed the
    /// previous read.
    fn arm_wakeup_read(&mut self) {
        if !mem::replace(&mut self.is_wakeup_read_armed, true) {
            let op = Op::Wake {
                state: self.wake_state.clone(),
            };
            let key = self.op_slab.insert(op, 0);
            self.queued_internal_ops.push_back(key);
        }
    }

    /// Ensures that a timer fires no later than about `timeout` from now.
    ///
    /// An earlier timer is reused across iterations, because a busy loop keeps postponing its
    /// deadlines and reprogramming the hardware timer is expensive on virtual machines. The cost is
    /// an occasional spurious wake-up.
    pub(super) fn arm_timer(&mut self, timeout: Option<Duration>) {
        let Some(timeout) = timeout else { return };
        let timeout_ns = u64::try_from(timeout.as_nanos())
            .unwrap_or(u64::MAX)
            .min(u64::MAX / 2);
        let end = monotonic_ns() + timeout_ns;
        // The same deadline yields a slightly different expiry time in each iteration.
        let slack = (timeout_ns / 32).min(1_000_000);
        if self.timers.iter().any(|(_, armed)| *armed <= end + slack) {
            return;
        }
        let mut after = self.timespec_pool.pop().unwrap_or_default();
        *after = timeout.into();
        let key = self.op_slab.insert(Op::Timer { after }, 0);
        self.queued_internal_ops.push_back(key);
        self.timers.push((key, end));
    }

    /// Submits queued operations in batches, leaving the last batch for the system call that also
    /// waits.
    fn submit_all_but_last_batch(&mut self, out: &mut Vec<Completion>) -> io::Result<()> {
        loop {
            self.arm_wakeup_read();
            let before = self.counters.submissions;
            if self.queued_internal_ops.len() + self.unsubmitted_ops.len() == 0
                || !self.fill_submission_queue()
            {
                return Ok(());
            }
            self.enter_kernel_and_handle_errors(0)?;
            self.drain_completion_queue(out);
            if self.counters.submissions == before {
                return Ok(()); // transient kernel failure: retry in the next iteration
            }
        }
    }

    /// Moves as many complete chains as fit into the submission queue. Returns `true` if it stopped
    /// for lack of space there.
    pub(super) fn fill_submission_queue(&mut self) -> bool {
        while let Some(&key) = self.queued_internal_ops.front() {
            if self.free_submission_slot_count() == 0 {
                return true;
            }
            self.queued_internal_ops.pop_front();
            self.put_in_submission_queue(key, false);
        }
        while !self.unsubmitted_ops.is_empty() {
            let (len, bounded) = self.count_ops_in_next_chain();
            if self.in_flight_disk_ops + bounded > self.in_flight_disk_ops_max {
                return false;
            }
            if self.free_submission_slot_count() < len {
                return true;
            }
            for _ in 0..len {
                let pending = self.unsubmitted_ops.pop_front().expect("measured above");
                self.put_in_submission_queue(pending.key, pending.is_linked_to_next);
            }
        }
        false
    }

    /// Returns the length of the first chain in the backlog and its number of disk operations.
    fn count_ops_in_next_chain(&mut self) -> (usize, usize) {
        let mut bounded = 0;
        for (index, pending) in self.unsubmitted_ops.iter().enumerate() {
            bounded += usize::from(self.op_slab.get_mut(pending.key).op.is_disk_io());
            if !pending.is_linked_to_next {
                return (index + 1, bounded);
            }
        }
        unreachable!("turn() asserts that no chain is open");
    }

    #[inline]
    pub(super) fn free_submission_slot_count(&mut self) -> usize {
        let queue = self.uring.submission();
        queue.capacity() - queue.len()
    }

    fn put_in_submission_queue(&mut self, key: OpKey, link: bool) {
        let slot = self.op_slab.get_mut(key);
        slot.is_submitted = true;
        slot.submitted_in_iteration = self.iterations;
        let entry = SubmissionEntry::from_op(
            &mut slot.op,
            &self.registered_resources,
            self.offloads_writes_to_workers,
        );
        self.submit_entry(key, entry, link);
    }

    /// Returns whether the completion queue is empty.
    fn is_completion_queue_empty(&mut self) -> bool {
        self.uring.completion().is_empty()
    }

    /// Returns whether the kernel has deferred or overflowed completions to deliver.
    fn has_undelivered_completions(&mut self) -> bool {
        let queue = self.uring.submission();
        queue.taskrun() || queue.cq_overflow()
    }

    fn enter_kernel_if_needed(&mut self) -> io::Result<()> {
        let something_to_submit = !self.uring.submission().is_empty();
        if something_to_submit || self.has_undelivered_completions() {
            self.enter_kernel_and_handle_errors(0)
        } else {
            Ok(())
        }
    }

    fn sleep(&mut self) -> io::Result<()> {
        let wakeable = self.is_wakeup_read_armed && self.queued_internal_ops.is_empty();
        let result = if wakeable && self.wake_state.prepare_to_sleep() {
            self.enter_kernel_and_handle_errors(1)
        } else {
            self.enter_kernel_if_needed()
        };
        self.counters.wakes += u64::from(self.wake_state.mark_awake());
        result
    }

    fn spin_then_sleep(&mut self, for_: Duration) -> io::Result<()> {
        self.enter_kernel_if_needed()?;
        if self.spin(for_) {
            self.sleep()
        } else {
            self.enter_kernel_if_needed()
        }
    }

    /// Polls for up to `for_`, and yields the CPU between polls. Returns `false` if a completion is
    /// ready, and `true` on timeout or wake-up.
    #[allow(clippy::disallowed_methods)] // the spin measures itself
    fn spin(&mut self, for_: Duration) -> bool {
        let start = Instant::now();
        while self.is_completion_queue_empty() && !self.has_undelivered_completions() {
            if self.wake_state.is_notified() || start.elapsed() >= for_ {
                return true;
            }
            std::thread::yield_now();
        }
        false
    }

    /// Calls `io_uring_enter` to submit the queue and wait for `want` completions.
    pub(super) fn enter_kernel_and_handle_errors(&mut self, want: u32) -> io::Result<()> {
        self.counters.enters += 1;
        self.counters.overflows += u64::from(self.uring.submission().cq_overflow());
        match self.enter_kernel(want) {
            Ok(submitted) => {
                self.counters.submissions += submitted as u64;
                self.counters.severed += u64::from(self.unsubmitted_sqe_count() > 0);
                Ok(())
            }
            Err(error) => match error.raw_os_error() {
                Some(libc::ETIME | libc::EINTR) => Ok(()),
                Some(libc::EAGAIN | libc::EBUSY | libc::ENOMEM) => {
                    self.counters.retries += 1;
                    Ok(())
                }
                _ => Err(error),
            },
        }
    }

    fn enter_kernel(&mut self, want: u32) -> io::Result<usize> {
        #[cfg(test)]
        if let Some(errno) = self.injected_enter_errors.pop_front() {
            return Err(io::Error::from_raw_os_error(errno));
        }
        let to_submit = self.uring.submission().len() as u32;
        let mut flags = EnterFlags::GETEVENTS;
        // The kernel counts each wait on a ring as iowait, also one for sockets and timers.
        if self.in_flight_disk_ops == 0 && self.uring.params().is_feature_no_iowait() {
            flags |= EnterFlags::NO_IOWAIT;
        }
        // SAFETY: no argument is passed. What the entries point to is kept by their slots.
        unsafe {
            self.uring
                .submitter()
                .enter::<()>(to_submit, want, flags.bits(), None)
        }
    }

    fn drain_completion_queue(&mut self, out: &mut Vec<Completion>) {
        while let Some(entry) = self.next_completion() {
            self.counters.completions += 1;
            let key = OpKey::from_user_data(entry.user_data());
            if !self.sends_without_success_cqe.is_empty()
                && matches!(self.op_slab.get_mut(key).op, Op::Send { quiet: true, .. })
            {
                self.sends_without_success_cqe
                    .retain(|(silent, _)| *silent != key);
            }
            self.handle_completion(key, entry.result(), entry.flags(), out);
        }
        // The kernel has taken all entries and reported all failures, so the others succeeded.
        if !self.sends_without_success_cqe.is_empty()
            && self.unsubmitted_sqe_count() == 0
            && !self.uring.submission().cq_overflow()
        {
            for index in 0..self.sends_without_success_cqe.len() {
                let (key, len) = self.sends_without_success_cqe[index];
                self.counters.completions += 1;
                self.handle_completion(key, len, 0, out);
            }
            self.sends_without_success_cqe.clear();
        }
    }

    fn next_completion(&mut self) -> Option<cqueue::Entry> {
        self.uring.completion().next()
    }

    #[inline(always)]
    pub(super) fn handle_completion(
        &mut self,
        key: OpKey,
        result: i32,
        flags: u32,
        out: &mut Vec<Completion>,
    ) {
        let Ok(count) = usize::try_from(result) else {
            return self.handle_completion_slow_path(key, result, flags, out);
        };
        let slot = self.op_slab.get_mut(key);
        if !slot.is_submitted
            || !matches!(
                slot.op,
                Op::Recv { .. } | Op::Send { .. } | Op::Write { .. } | Op::Flush { .. }
            )
        {
            return self.handle_completion_slow_path(key, result, flags, out);
        }
        let OpSlot {
            op,
            user_data: user,
            submitted_in_iteration: turn,
            ..
        } = self.op_slab.remove(key);
        self.in_flight_ops -= 1;
        let result = Ok(count);
        let mut ended = out;
        let kind = match op {
            Op::Recv {
                mut buf,
                socket: _socket,
            } => {
                op::extend_by_received_bytes(&mut buf, count);
                CompletionKind::Received { buf, result }
            }
            Op::Send {
                buf,
                quiet,
                socket: _socket,
                ..
            } => {
                // A send from an earlier iteration must wake the loop, because other output may be
                // waiting for it.
                if quiet && turn == self.iterations && count == buf.len() {
                    ended = &mut self.deferred_send_completions;
                }
                CompletionKind::Sent { buf, result }
            }
            Op::Write {
                buf, file: _file, ..
            } => {
                self.in_flight_disk_ops -= 1;
                CompletionKind::Wrote { buf, result }
            }
            Op::Flush { file: _file } => {
                self.in_flight_disk_ops -= 1;
                CompletionKind::Flushed(Ok(()))
            }
            _ => unreachable!("checked above"),
        };
        ended.push(Completion { user, kind });
    }

    /// Handles the completions that are off the commit path, including all errors.
    #[cold]
    #[inline(never)]
    fn handle_completion_slow_path(
        &mut self,
        key: OpKey,
        result: i32,
        flags: u32,
        out: &mut Vec<Completion>,
    ) {
        let slot = self.op_slab.get_mut(key);
        let user = slot.user_data;
        assert!(
            slot.is_submitted,
            "an operation ended that was never submitted"
        );
        if matches!(slot.op, Op::Accept { .. }) && result >= 0 {
            let kind = CompletionKind::Accepted {
                socket: op::accepted_socket(result),
            };
            out.push(Completion { user, kind });
        }
        if cqueue::more(flags) {
            return;
        }
        if slot.op.needs_resubmit(result) || slot.op.retry_if_buffer_full(result) {
            slot.is_submitted = false;
            self.in_flight_ops -= 1;
            self.unsubmitted_ops.push_back(UnsubmittedOp {
                key,
                is_linked_to_next: false,
            });
            return;
        }
        let OpSlot {
            op,
            is_in_linked_chain,
            ..
        } = self.op_slab.remove(key);
        self.in_flight_ops -= 1;
        self.in_flight_disk_ops -= usize::from(op.is_disk_io());
        match op {
            Op::Wake { .. } => self.is_wakeup_read_armed = false,
            Op::Timer { after } => {
                self.timespec_pool.push(after);
                self.timers.retain(|(timer, _)| *timer != key);
            }
            op if hit_host_resource_limit(&op, result)
                && !is_in_linked_chain
                && !self.is_closing =>
            {
                self.reroute_to_disk_pool(op, user, out);
            }
            op => {
                if let Some(kind) = op.into_completion(result) {
                    out.push(Completion { user, kind });
                }
            }
        }
    }

    /// Returns the number of queued entries that the kernel has not consumed.
    fn unsubmitted_sqe_count(&mut self) -> usize {
        self.uring.submission().len()
    }

    /// Cancels everything and collects completions until the kernel holds nothing, or time is up.
    #[allow(clippy::disallowed_methods)] // bounds the wait
    fn cancel_all_and_drain(&mut self) -> io::Result<()> {
        let end = Instant::now() + SHUTDOWN_TIMEOUT;
        let timeout = types::Timespec::from(SHUTDOWN_TIMEOUT);
        let everything = types::CancelBuilder::any();
        // Fails with ENOENT or ETIME if there is nothing to cancel or it takes too long.
        let _ = self
            .uring
            .submitter()
            .register_sync_cancel(Some(timeout), everything);
        let mut dropped = Vec::new();
        self.drain_completion_queue(&mut dropped);
        while self.in_flight_ops > self.unsubmitted_sqe_count() && Instant::now() < end {
            let flags = EnterFlags::GETEVENTS | EnterFlags::EXT_ARG;
            let timeout = types::Timespec::from(end.saturating_duration_since(Instant::now()));
            let args = types::SubmitArgs::new().timespec(&timeout);
            // SAFETY: as in `enter_kernel`; submits nothing.
            let result = unsafe {
                self.uring
                    .submitter()
                    .enter(0, 1, flags.bits(), Some(&args))
            };
            match result {
                Err(error) if error.raw_os_error() != Some(libc::EINTR) => return Err(error),
                _ => self.drain_completion_queue(&mut dropped),
            }
        }
        Ok(())
    }
}

impl Drop for Uring {
    fn drop(&mut self) {
        self.is_closing = true;
        let _ = self.cancel_all_and_drain();
        if self.in_flight_ops > self.unsubmitted_sqe_count() {
            // The kernel may still write into these buffers, so leak them.
            mem::forget(mem::take(&mut self.op_slab));
        }
    }
}
