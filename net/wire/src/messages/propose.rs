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
        /// The sender's state has applied the records before this offset. Release 0.3 does not say.
        applied: Offset [0 +] [tag 0] [default Offset(-1)];
        /// The time for which that state's oldest work has waited.
        lag_ms: i32 [0 +] [tag 1];
        /// That state has caught up since its start, and does not stand still.
        keeps_pace: bool [0 +] [tag 2];
        /// At most one. A request with a task has nothing else.
        tasks: Vec<AdminTask> [0 +] [tag 3];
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
        /// The oldest version in which it can save the state. 0: only its own.
        oldest_version: u16 [0 +] [tag 0];
        /// The number of the node's worst fault, or 0.
        fault: i8 [0 +] [tag 1];
    }

    /// The hash of a saved state.
    pub struct StateHash {
        /// The state has applied all records before this offset.
        end: Offset [0 +];
        /// SipHash-1-3 of its bytes, with zeros as the key.
        hash: i64 [0 +];
        /// The version in which it was saved. 0: that of the node.
        version: u16 [0 +] [tag 0];
        /// A sum that the order of its bytes does not change. 0: unknown.
        byte_sum: i64 [0 +] [tag 1];
    }

    /// A task that only the leader can do.
    pub struct AdminTask {
        /// 1: raise the version. 2: have all nodes save their states. 3: describe the nodes.
        kind: i8 [0 +];
        /// The version to raise to.
        version: u16 [0 +];
        /// The age of the call. Older reports of the voters do not count for it.
        waited_ms: i32 [0 +];
    }

    /// The leader has done a task.
    pub struct AdminResult {
        /// The end of its log after the task.
        end: Offset [0 +];
        /// The nodes, if the task asked for them.
        peers: Vec<PeerState> [0 +];
    }

    /// A node as the leader sees it.
    pub struct PeerState {
        /// The node.
        node_id: i32 [0 +];
        /// It is a voter.
        is_voter: bool [0 +];
        /// It is the leader.
        leads: bool [0 +];
        /// It has fetched lately.
        is_reachable: bool [0 +];
        /// The end of its log, or -1.
        log_end: Offset [0 +];
        /// The offset that its state has reached, or -1.
        applied: Offset [0 +];
        /// The version of its state machine, or 0.
        version: u16 [0 +];
        /// As in [`NodeState`].
        fault: i8 [0 +];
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
        /// The states of a majority have not come further than this offset. -1: none is known.
        applied: Offset [0 +] [tag 0] [default Offset(-1)];
        /// One for the task of the request. Release 0.3 ignores tasks.
        results: Vec<AdminResult> [0 +] [tag 1];
    }

    /// Proposals in a row.
    pub struct Numbers {
        /// Inclusive.
        first: i64 [0 +];
        /// Inclusive.
        last: i64 [0 +];
    }
}
