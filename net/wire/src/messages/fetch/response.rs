//! The Fetch response.

use super::{FetchRequest, ReportSlot};
use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use crate::{BrokerEndpoint, LeaderIdAndEpoch, NodeStamp, Uuid};
use bytes::Bytes;
use quorate_types::{Epoch, ErrorCode, NodeId, Offset};

message! {
    /// The response to a Fetch request.
    pub struct FetchResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// The error code, such as `NONE`, `INVALID_REQUEST` or `INCONSISTENT_CLUSTER_ID`.
        error_code: ErrorCode [7 +] [ignorable];
        /// The ID of the incremental fetch session, or 0 for none.
        session_id: i32 [7 +];
        /// The result for each topic.
        responses: Vec<FetchTopicResponse> [0 +];
        /// Endpoints of the leaders named in the response.
        node_endpoints: Vec<BrokerEndpoint> [16 +] [tag 0] [ignorable];
        /// The microseconds for which the leader held the request. Sent only to Quorate replicas,
        /// otherwise -1.
        held_us: i32 [12 +] [tag 10000] [default -1] [ignorable] [varies 2];
        /// Metadata that lets the receiver check that the sender's log has the same origin as its
        /// own and a compatible format version. A Quorate extension.
        stamp: NodeStamp [12 +] [tag 10020] [ignorable];
    }

    /// The result for one topic in a Fetch response.
    pub struct FetchTopicResponse {
        /// The topic name, used before version 13.
        topic: String [0 - 12] [ignorable];
        /// The topic ID, used from version 13.
        topic_id: Uuid [13 +] [ignorable];
        /// The result for each partition.
        partitions: Vec<FetchPartitionResponse> [0 +];
    }

    /// The result for one partition in a Fetch response.
    ///
    /// The slots hold the node's report about its log. Decode them with [`Self::replica_report`] or
    /// [`Self::consumer_report`].
    pub struct FetchPartitionResponse {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The error code, such as `NONE`, `OFFSET_OUT_OF_RANGE`, `UNKNOWN_TOPIC_OR_PARTITION`,
        /// `NOT_LEADER_OR_FOLLOWER`, `BROKER_NOT_AVAILABLE`, `FENCED_LEADER_EPOCH`,
        /// `UNKNOWN_LEADER_EPOCH`, `OFFSET_NOT_AVAILABLE` or `UNKNOWN_TOPIC_ID`.
        error_code: ErrorCode [0 +];
        /// First offset that is not committed; -1 if unknown.
        high_watermark: Offset [0 +] [varies 0];
        /// The last stable offset, which equals the high watermark because there are no
        /// transactions. Replicas get -1.
        last_stable_offset: Offset [4 +] [default Offset(-1)] [ignorable];
        /// First offset of the log.
        log_start_offset: Offset [5 +] [default Offset(-1)] [ignorable];
        /// The point at which the replica's log diverges from the leader's. A response that sets
        /// this field needs Fetch version 12 or later.
        diverging_epoch: EpochEndOffset [12 +] [tag 0];
        /// The current leader as known to the responding node.
        current_leader: LeaderIdAndEpoch [12 +] [tag 1] [ignorable];
        /// The snapshot that the replica must fetch before continuing. A response that sets this
        /// field needs Fetch version 12 or later. Consumers never get a snapshot, and for them the
        /// field is a part of the report.
        snapshot_id: SnapshotId [12 +] [tag 2];
        /// A part of the report. A Quorate extension.
        slot_10000: ReportSlot [12 +] [tag 10000] [default ReportSlot::ABSENT] [ignorable];
        /// A part of the report. A Quorate extension.
        slot_10001: ReportSlot [12 +] [tag 10001] [default ReportSlot::ABSENT] [ignorable];
        /// The offset at which a pipelined or key-filtered Fetch continues, or -1 if not reported.
        next_offset: Offset [12 +] [tag 10002] [default Offset(-1)] [ignorable] [varies 1];
        /// A part of the report. A Quorate extension.
        slot_10060: ReportSlot [12 +] [tag 10060] [default ReportSlot::ABSENT] [ignorable];
        /// A part of the report. A Quorate extension.
        slot_10061: ReportSlot [12 +] [tag 10061] [ignorable];
        /// A part of the report. A Quorate extension.
        slot_10062: ReportSlot [12 +] [tag 10062] [ignorable];
        /// The aborted transactions. Quorate has no transactions, so it returns none.
        aborted_transactions: Option<Vec<AbortedTransaction>> [4 +] [nullable 4] [ignorable];
        /// The replica from which the consumer should fetch next, or -1 for the leader.
        preferred_read_replica: NodeId [11 +] [default -1] [ignorable];
        /// The record batches, split across consecutive buffers.
        records: Vec<Bytes> [0 +] [nullable 0] [varies records];
    }

    /// The point at which a replica's log diverges from the leader's, as an epoch and its end
    /// offset.
    ///
    /// The epoch is the latest one in the leader's log that does not exceed the replica's last
    /// fetched epoch.
    pub struct EpochEndOffset {
        /// The epoch to which the replica must truncate, or -1 if the logs do not diverge.
        epoch: Epoch [12 +] [default Epoch(-1)];
        /// The exclusive end offset of the epoch in the leader's log.
        end_offset: Offset [12 +] [default Offset(-1)];
    }

    /// The end offset and epoch that identify a snapshot.
    pub struct SnapshotId {
        /// The snapshot's exclusive end offset, or -1 for no snapshot.
        end_offset: Offset [0 +] [default Offset(-1)];
        /// The epoch of the snapshot's last record.
        epoch: Epoch [0 +] [default Epoch(-1)];
    }

    /// An aborted transaction, whose records consumers must skip.
    pub struct AbortedTransaction {
        /// The producer ID of the transaction.
        producer_id: i64 [4 +];
        /// The first offset of the transaction.
        first_offset: Offset [4 +];
    }
}

impl FetchRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> FetchResponse {
        let refused = |partition_index| FetchPartitionResponse {
            partition_index,
            high_watermark: Offset(-1),
            error_code: refusal.error,
            ..Default::default()
        };
        let topics = self.topics.iter().map(|topic| FetchTopicResponse {
            topic: topic.topic.clone(),
            topic_id: topic.topic_id,
            partitions: topic
                .partitions
                .iter()
                .map(|one| one.partition)
                .map(refused)
                .collect(),
        });
        FetchResponse {
            responses: topics.collect(),
            ..Default::default()
        }
    }
}
