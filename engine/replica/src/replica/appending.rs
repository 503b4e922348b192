//! Appends batches to the log's tail and derived state, and queues them for the log writer.
//!
//! Consecutive batches form one *run*, which takes a single entry among the replica's outputs. The
//! batches of a Fetch response are such a run, and so are those that a leader appends in one loop
//! iteration.

use super::Replica;
use crate::now::Now;
use crate::work::{Emitted, Work};
use bytes::Bytes;
use quorate_format::BatchHeader;
use quorate_raft::{EpochChecksum, Offset};
use quorate_storage::{LogCommand, StampedBatch};

impl Replica {
    /// Appends a valid batch that already has its offset and epoch. The log writer asserts that its
    /// header is valid.
    pub(super) fn append(&mut self, now: Now, bytes: Bytes) {
        self.append_batch(now, bytes);
    }

    /// Appends the first `count` batches of the Fetch response that is being handled.
    pub(super) fn append_fetched(&mut self, now: Now, count: usize) {
        assert!(
            count <= self.fetched_batch_sizes.len(),
            "the core appends only what it was given"
        );
        for index in 0..count {
            let size = self.fetched_batch_sizes[index];
            let bytes = self.fetched_records.split_to(size);
            self.append_batch(now, bytes);
        }
        self.fetched_batch_sizes.clear();
    }

    #[inline(always)]
    fn append_batch(&mut self, now: Now, bytes: Bytes) {
        let header = BatchHeader::read_unchecked(&bytes).expect("the log takes whole batches only");
        let batch = StampedBatch {
            bytes,
            base_offset: header.base_offset,
            end_offset: header.end_offset(),
            epoch: header.epoch,
        };
        if batch.base_offset == Offset(0) {
            self.raft
                .set_first_batch_fingerprint(header.epoch, header.crc);
        }
        self.derived.on_append(now, &header, &batch.bytes);
        if header.is_control() {
            let (epoch, crc) = (header.epoch, header.crc);
            self.raft
                .on_control_batch(header.base_offset, EpochChecksum { epoch, crc });
            self.is_replication_only = false;
            self.last_control_batch_end = batch.end_offset;
            self.queue_access_tables(&batch);
        }
        self.log_tail.push(batch.clone());
        self.appended_batches.push_back(batch);
        match self.emitted.back_mut() {
            Some(Emitted::Appended(count)) => *count += 1,
            _ => self.emitted.push_back(Emitted::Appended(1)),
        }
    }

    /// Removes the oldest batch that waits for the log writer.
    #[inline]
    pub(crate) fn take_appended_batch(&mut self) -> StampedBatch {
        let batch = self.appended_batches.pop_front();
        batch.expect("each run counts its batches")
    }

    /// Removes the next output. A run is returned as one log command for each of its batches.
    pub(crate) fn next_single_output(&mut self) -> Option<Emitted> {
        let Emitted::Appended(count) = self.emitted.front_mut()? else {
            return self.emitted.pop_front();
        };
        *count -= 1;
        if *count == 0 {
            self.emitted.pop_front();
        }
        let command = LogCommand::Append(self.take_appended_batch());
        Some(Emitted::Work(Work::Log(command)))
    }
}
