//! Puts one operation into the submission queue.

use super::Uring;
use super::registered::Registered;
use crate::op::Op;
use crate::slots::Key;
use io_uring::squeue::{self, Flags};

/// Maximum size of a small write. A single commit writes one or two blocks.
const SHORT_WRITE_BYTES: usize = 8 * 1024;

/// A submission entry and the properties that the ring's bookkeeping needs.
pub(super) struct Entry {
    entry: squeue::Entry,
    /// The length of a send whose success the kernel does not report.
    unreported_send_len: Option<i32>,
    is_bounded: bool,
    is_short_write: bool,
    is_loud_send: bool,
}

impl Entry {
    #[inline(always)]
    pub(super) fn of(op: &mut Op, registered: &Registered, writes_in_workers: bool) -> Self {
        let written = op.written_buffer().map(|buf| buf.len());
        let (entry, unreported_send_len) = match op.silent_entry() {
            Some((entry, len)) => (entry, Some(len)),
            None => (op.entry(registered.fixed_indexes(op)), None),
        };
        Self {
            entry: entry.flags(if writes_in_workers && written.is_some() {
                Flags::ASYNC
            } else {
                Flags::empty()
            }),
            unreported_send_len,
            is_bounded: op.is_disk_io(),
            is_short_write: written.is_some_and(|len| len <= SHORT_WRITE_BYTES),
            is_loud_send: unreported_send_len.is_none()
                && matches!(op, Op::Send { .. } | Op::SendParts { .. }),
        }
    }
}

impl Uring {
    /// Pushes `entry` onto the submission queue, which must have space. The operation must already
    /// be stored under `key`.
    #[inline(always)]
    pub(super) fn submit_entry(&mut self, key: Key, entry: Entry, link: bool) {
        self.in_flight += 1;
        self.bounded_in_flight += usize::from(entry.is_bounded);
        self.short_writes += u32::from(entry.is_short_write);
        self.waking_sends += usize::from(entry.is_loud_send);
        if let Some(len) = entry.unreported_send_len {
            self.unreported_sends.push((key, len));
        }
        let entry = entry.entry.user_data(key.to_user_data()).flags(if link {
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
