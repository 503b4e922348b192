//! The writer's reusable buffers.
//!
//! The *open* buffer holds the end of the active segment, from the block in which the last write in
//! place ended. Direct I/O writes whole blocks, but batches are packed without padding, so each
//! write in place repeats the start of its first block:
//!
//! ```text
//! | end of the last write | small groups, only in the journal | the next group | ...
//! ^ block boundary
//! ```
//!
//! A small group is copied from here into its entry, and stays. A large group or a placement takes
//! the buffer, and another one is opened. Only an oversized batch allocates.
//! `engine/node/tests/node/allocations.rs` checks that the path from append to fsync stays free of
//! allocations.

use crate::log::config::LogConfig;
use crate::log::write_group::GROUP_IOS_MAX;
use crate::segment::{BLOCK_BYTES, ENTRY_BLOCKS_MAX};
use quorate_format::journal_content_bytes;
use quorate_ring::AlignedBuf;
use std::{iter, mem};

#[derive(Debug)]
pub(super) struct WriteBuffers {
    pub open: AlignedBuf,
    /// The data buffers that are neither open nor in flight. At most two are in flight.
    free_data_buffers: Vec<AlignedBuf>,
    free_entry_buffers: Vec<AlignedBuf>,
    /// The capacity of each reusable data buffer.
    buffer_bytes: usize,
}

impl WriteBuffers {
    pub(super) fn new(config: &LogConfig) -> Self {
        // The worst case is a full group after a full journal and an almost full block.
        let unplaced = journal_content_bytes(config.segment_layout(0).journal_blocks());
        let data = || AlignedBuf::contiguous(BLOCK_BYTES + unplaced + config.group_bytes_max);
        let entry = || AlignedBuf::zeroed(ENTRY_BLOCKS_MAX as usize * BLOCK_BYTES);
        let open = data();
        let mut free_data_buffers = Vec::with_capacity(3);
        free_data_buffers.extend([data(), data()]);
        let mut buffers = Self {
            buffer_bytes: open.capacity(),
            open,
            free_data_buffers,
            free_entry_buffers: iter::repeat_with(entry).take(GROUP_IOS_MAX - 1).collect(),
        };
        // Touch every page now, so that no commit waits for a page fault.
        buffers.iter_mut().for_each(|buffer| buffer.fill(0));
        buffers
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut AlignedBuf> {
        iter::once(&mut self.open)
            .chain(&mut self.free_data_buffers)
            .chain(&mut self.free_entry_buffers)
    }

    /// Copies `bytes` into the open buffer, after its first `used` bytes.
    #[inline]
    pub(super) fn append(&mut self, used: usize, bytes: &[u8]) {
        let end = used + bytes.len();
        if end > self.open.len() {
            self.enlarge_open_buffer(used, end);
        }
        self.open[used..end].copy_from_slice(bytes);
    }

    #[cold]
    fn enlarge_open_buffer(&mut self, used: usize, bytes: usize) {
        let mut larger = AlignedBuf::zeroed(bytes);
        larger[..used].copy_from_slice(&self.open[..used]);
        let smaller = mem::replace(&mut self.open, larger);
        self.recycle_data_buffer(smaller);
    }

    /// Returns the first `used` bytes of the open buffer, padded with zeros to whole blocks. Opens
    /// another buffer, which begins with the bytes of their last, partial block.
    pub(super) fn take_open_buffer(&mut self, used: usize) -> AlignedBuf {
        let next = self.free_data_buffers.pop();
        let mut data = mem::replace(&mut self.open, next.expect("two data writes at a time"));
        let partial = used % BLOCK_BYTES;
        self.open[..partial].copy_from_slice(&data[used - partial..used]);
        data.set_len(used);
        data[used..].fill(0);
        data
    }

    pub(super) fn take_entry_buffer(&mut self, blocks: u64) -> AlignedBuf {
        let mut entry = self.free_entry_buffers.pop().expect("one for each entry");
        entry.set_len(blocks as usize * BLOCK_BYTES);
        entry
    }

    pub(super) fn recycle_data_buffer(&mut self, mut data: AlignedBuf) {
        if data.capacity() == self.buffer_bytes {
            data.set_len(self.buffer_bytes);
            self.free_data_buffers.push(data);
        }
    }

    pub(super) fn recycle_entry_buffer(&mut self, entry: AlignedBuf) {
        self.free_entry_buffers.push(entry);
    }
}
