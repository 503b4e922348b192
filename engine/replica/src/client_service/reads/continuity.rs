//! Lets a reader notice that records are missing, because of a rollback or a compaction.
//!
//! A rollback of all volumes keeps the history id and uses offsets again, so the reader's position
//! alone would seem valid. Each response therefore names the end of the committed log, with its
//! epoch. The reader presents that end to any other process, which compares it with its own log.

use crate::client_service::reader::ConsumerFetch;
use crate::replica::Replica;
use quorate_raft::{ErrorCode, OffsetAndEpoch, Role};
use quorate_wire::fetch::{CommittedEnd, FetchPartitionResponse};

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

/// Marks the response as compacted if the next read comes from the snapshot, because the client may
/// then miss values that were overwritten. Kafka's clients have no use for that.
#[inline]
pub(super) fn report_if_reading_snapshot(replica: &Replica, reader: &mut ConsumerFetch) {
    let from = reader.next_read_offset;
    let is_wanted =
        reader.key_filter.is_some() || reader.wants_committed_end && replica.may_lack_records(from);
    if !is_wanted || reader.prefers_uncompacted && replica.serves_uncompacted(from) {
        return;
    }
    let segments_start = replica.first_offset_from_segments();
    if from < segments_start {
        let partition = reader.partition_mut();
        partition.report_compacted_read(Some(segments_start));
    }
}

/// Checks that this node continues the log which the reader has seen. Returns `false` if the node
/// cannot tell yet, because it may only lag.
#[inline]
pub(super) fn verify_seen_end(
    replica: &Replica,
    reader: &mut ConsumerFetch,
) -> Result<bool, ErrorCode> {
    let Some(seen) = &reader.unverified_end else {
        return Ok(true);
    };
    let raft = replica.raft();
    let is_leader = raft.role() == Role::Leader;
    let end = OffsetAndEpoch::new(seen.end.offset, seen.end.epoch);
    if (raft.high_watermark()).is_none_or(|own| !is_leader && own < end.offset) {
        return Ok(false);
    }
    let is_continued = raft.has_committed_end(end, seen.end.checksum.try_into().ok());
    if is_continued.unwrap_or(!seen.needs_proof) {
        reader.unverified_end = None;
        Ok(true)
    } else if is_leader {
        Err(ErrorCode::OFFSET_OUT_OF_RANGE)
    } else {
        // A replica may have compacted more than the leader.
        Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)
    }
}
