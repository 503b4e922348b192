//! Serves OffsetForLeaderEpoch, which consumers use to detect log truncation after a leader change
//! (KIP-320).
//!
//! Consumers only see committed records, so what they read is never truncated. Some clients still
//! need this confirmation before they resume.

use super::broker::Broker;
use super::reads::leader_epoch_error;
use crate::replica::Replica;
use quorate_raft::{Epoch, ErrorCode, Offset, OffsetAndEpoch, Role};
use quorate_wire::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
    OffsetForLeaderPartition, OffsetForLeaderTopicResult,
};

impl Broker {
    pub(super) fn offset_for_leader_epoch(
        &self,
        replica: &Replica,
        request: &OffsetForLeaderEpochRequest,
    ) -> OffsetForLeaderEpochResponse {
        let serves_reads = self.serves_reads(replica);
        let topics = request.topics.iter().map(|topic| {
            let is_ours = topic.topic == self.identity.topic_name;
            let partitions = topic.partitions.iter();
            OffsetForLeaderTopicResult {
                topic: topic.topic.clone(),
                partitions: partitions
                    .map(|one| end_of_epoch(replica, is_ours, serves_reads, one))
                    .collect(),
            }
        });
        OffsetForLeaderEpochResponse {
            topics: topics.collect(),
            ..Default::default()
        }
    }
}

fn end_of_epoch(
    replica: &Replica,
    is_ours: bool,
    serves_reads: bool,
    asked: &OffsetForLeaderPartition,
) -> EpochEndOffset {
    let raft = replica.raft();
    let found = if !is_ours || asked.partition != 0 {
        Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
    } else if !serves_reads {
        Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)
    } else if let Some(fault) = leader_epoch_error(replica, asked.current_leader_epoch) {
        Err(fault)
    } else if raft.role() == Role::Follower && asked.leader_epoch >= raft.last_epoch() {
        // This follower stands in for a leader that serves no clients. The client may have read
        // further on another node.
        epoch_end_when_unknown(raft.last_epoch(), asked.leader_epoch)
    } else if raft.last_epoch() < raft.epoch() && lacks_leader_high_watermark(replica) {
        // The local log may still diverge from the leader's.
        Err(ErrorCode::OFFSET_NOT_AVAILABLE)
    } else if let Some(high_watermark) = raft.high_watermark() {
        // A follower's high watermark may be stale. Using the log end is safe, because a finished
        // epoch is never truncated below what a consumer may have read.
        let end = match raft.role() {
            Role::Follower => raft.log_end_offset(),
            _ => high_watermark,
        };
        Ok(committed_epoch_end(replica, asked.leader_epoch, end))
    } else {
        Err(ErrorCode::OFFSET_NOT_AVAILABLE)
    };
    let mut result = EpochEndOffset {
        partition: asked.partition,
        ..Default::default()
    };
    match found {
        Ok(Some(end)) => {
            result.leader_epoch = end.epoch;
            result.end_offset = end.offset;
        }
        Ok(None) => {}
        Err(error) => result.error_code = error,
    }
    result
}

/// Returns whether this replica is a follower that has not yet received its leader's high
/// watermark.
fn lacks_leader_high_watermark(replica: &Replica) -> bool {
    let following = replica.raft().following();
    following.is_some_and(|following| following.leader_high_watermark.is_none())
}

/// Returns a follower's answer for an epoch whose end it has not seen. Its last epoch is reported
/// as unbounded, because committed records are never lost. A later epoch gets a retriable error.
fn epoch_end_when_unknown(last: Epoch, asked: Epoch) -> Result<Option<OffsetAndEpoch>, ErrorCode> {
    if asked > last {
        return Err(ErrorCode::OFFSET_NOT_AVAILABLE);
    }
    Ok(Some(OffsetAndEpoch::new(Offset(i64::MAX), last)))
}

/// Returns the largest epoch not above `epoch`, with its end offset capped at `committed`. Like
/// Kafka's `LeaderEpochFileCache.endOffsetFor`, returns `None` for an epoch beyond the log.
fn committed_epoch_end(
    replica: &Replica,
    epoch: Epoch,
    committed: Offset,
) -> Option<OffsetAndEpoch> {
    let raft = replica.raft();
    let is_known = epoch >= Epoch(0) && epoch <= raft.last_epoch();
    is_known.then(|| {
        let end = raft.end_offset_for_epoch(epoch);
        OffsetAndEpoch::new(end.offset.min(committed), end.epoch)
    })
}
