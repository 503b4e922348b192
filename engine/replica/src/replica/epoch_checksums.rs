//! Reads the first batch of an old epoch when the Raft core needs its checksum to judge a Fetch.

use super::{PendingRead, Replica};
use bytes::Bytes;
use quorate_format::BatchHeader;
use quorate_raft::EpochStart;

impl Replica {
    /// Starts the read that the core asks for, if any. The core asks again at the next Fetch.
    pub(super) fn read_wanted_epoch_start(&mut self) {
        let Some(start) = self.raft.take_wanted_epoch_start() else {
            return;
        };
        let end = self.segment_index.flushed_end();
        if let Some(plan) = self.segment_index.plan(start.start_offset, 1, end)
            && self.may_read_segment_files()
        {
            self.start_disk_read(plan, PendingRead::EpochStart(start));
        }
    }

    pub(super) fn on_epoch_start_read(&mut self, start: EpochStart, batches: Option<Bytes>) {
        let header = batches.and_then(|batches| BatchHeader::parse(&batches).ok());
        let first = header.filter(|header| header.base_offset == start.start_offset);
        self.raft
            .on_epoch_start_read(start, first.map(|header| header.crc));
    }
}
