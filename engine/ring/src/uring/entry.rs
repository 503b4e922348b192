//! Puts one operation into the submission queue.

use super::Uring;
use super::registered::RegisteredResources;
use crate::op::Op;
use crate::slots::OpKey;
use io_uring::squeue::{self, Flags};

/// A submission entry and the properties that the ring's bookkeeping needs.
pub(super) struct SubmissionEntry {
    sqe: squeue::Entry,
    /// The length of a send whose success the kernel does not report.
    skip_success_send_len: Option<i32>,
    is_disk_io: bool,
}

impl SubmissionEntry {
    #[inline(always)]
    pub(super) fn from_op(
        op: &mut Op,
        registered: &RegisteredResources,
        writes_in_workers: bool,
    ) -> Self {
        let is_file_write = op.file_write_buffer().is_some();
        let (entry, skip_success_send_len) = match op.skip_success_sqe() {
            Some((entry, len)) => (entry, Some(len)),
            None => (op.build_sqe(registered.indexes_for_op(op)), None),
        };
        Self {
            sqe: entry.flags(if writes_in_workers && is_file_write {
                Flags::ASYNC
            } else {
                Flags::empty()
            }),
            skip_success_send_len,
            is_disk_io: op.is_disk_io(),
        }
    }
}

impl Uring {
    /// Pushes `entry` onto the submission queue, which must have space. The operation must already
    /// be stored under `key`.
    #[inline(always)]
    pub(super) fn submit_entry(&mut self, key: OpKey, entry: SubmissionEntry, link: bool) {
        self.in_flight_ops += 1;
        self.in_flight_disk_ops += usize::from(entry.is_disk_io);
        if let Some(len) = entry.skip_success_send_len {
            self.sends_without_success_cqe.push((key, len));
        }
        let entry = entry.sqe.user_data(key.to_user_data()).flags(if link {
            Flags::IO_LINK
        } else {
            Flags::empty()
        });
        // SAFETY: the entry's file, buffer and address belong to the operation in its slot, which
        // stays there until the completion with this key is collected (`Drop` waits or leaks).
        let pushed = unsafe { self.uring.submission().push(&entry) };
        pushed.expect("the room was checked");
    }
}
