//! Lets a reader notice that all volumes were rolled back since its last response.
//!
//! A rollback keeps the history id and uses offsets again, so the reader's position alone would
//! seem valid. Each response therefore names the end of the committed log, with its epoch. The
//! reader presents that end to a node that has started since, and the node compares it with its own
//! log.

use crate::client_service::broker::Broker;
use crate::replica::Replica;
use quorate_raft::{ErrorCode, OffsetAndEpoch, Role};
use quorate_wire::fetch::{CommittedEnd, FetchPartitionResponse, ReadOptions};

/// Reports the end of the committed log in a response, if it is known.
pub(super) fn report_committed_end(replica: &Replica, response: &mut FetchPartitionResponse) {
    if let Some((end, crc)) = replica.raft().committed_end() {
        response.report_committed_end(&CommittedEnd {
            offset: end.offset,
            epoch: end.epoch,
            checksum: crc.map_or(-1, i64::from),
        });
    }
}

/// Returns the error for a reader whose earlier log this node does not continue.
pub(super) fn seen_end_error(
    broker: &Broker,
    replica: &Replica,
    options: &ReadOptions,
) -> Option<ErrorCode> {
    let seen = options.seen_end.as_ref()?;
    let raft = replica.raft();
    let end = OffsetAndEpoch::new(seen.offset, seen.epoch);
    let is_continued = raft.has_committed_end(end, seen.checksum.try_into().ok());
    if is_continued.unwrap_or(!options.requires_seen_end) {
        None
    } else if raft.role() != Role::Leader || !broker.serves_reads(replica) {
        // A replica may only lag, or have compacted more than the leader.
        Some(ErrorCode::NOT_LEADER_OR_FOLLOWER)
    } else if raft.high_watermark().is_none() {
        Some(ErrorCode::OFFSET_NOT_AVAILABLE)
    } else {
        Some(ErrorCode::OFFSET_OUT_OF_RANGE)
    }
}
