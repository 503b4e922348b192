//! Propose (api key 16001): the proposals, reads and hashes of a node with a state machine. Not
//! part of Kafka's protocol.

use crate::codec::message::message;
use bytes::Bytes;
use quorate_raft::{Epoch, ErrorCode, Offset};

message! {
    /// The leader responds when the batches are committed and the reads are confirmed.
    pub struct ProposeRequest {
        /// Only the leader of this epoch serves it.
        epoch: Epoch [0 +];
        /// The sender.
        node_id: i32 [0 +];
        /// The start id of its process, which must fetch from this leader.
        start: i64 [0 +];
        /// The sender knows the results of its proposals up to this number.
        known: i64 [0 +];
        /// The leader must have handled the proposals up to this number.
        after: i64 [0 +];
        /// The number of the last batch. Each batch has the low bits of its own.
        last: i64 [0 +];
        /// One batch for each proposal.
        batches: Option<Bytes> [0 +] [nullable 0];
        /// A majority must confirm the leader before the response.
        has_reads: bool [0 +];
        /// Now and then, the state of the sender.
        states: Vec<NodeState> [0 +];
    }

    /// The version and the latest hashes of one node's state.
    pub struct NodeState {
        /// The node.
        node_id: i32 [0 +];
        /// The version of its state machine.
        version: u16 [0 +];
        /// The end of the snapshot that it has loaded last. That may be the copy of another state.
        loaded: Offset [0 +];
        /// Ascending.
        hashes: Vec<StateHash> [0 +];
    }

    /// The hash of a saved state.
    pub struct StateHash {
        /// The state has applied all records before this offset.
        end: Offset [0 +];
        /// SipHash-1-3 of its bytes, with zeros as the key.
        hash: i64 [0 +];
    }

    /// What the leader has done.
    pub struct ProposeResponse {
        /// NONE, or why the leader has not done all of it.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [0 +] [nullable 0];
        /// The proposals up to this number are appended or refused.
        handled: i64 [0 +];
        /// Those that are refused because of `log.max.bytes`, and not known yet.
        refused: Vec<Numbers> [0 +];
        /// The high watermark.
        committed: Offset [0 +];
        /// The states of the voters, if the request had one.
        states: Vec<NodeState> [0 +];
    }

    /// Proposals in a row.
    pub struct Numbers {
        /// Inclusive.
        first: i64 [0 +];
        /// Inclusive.
        last: i64 [0 +];
    }
}
