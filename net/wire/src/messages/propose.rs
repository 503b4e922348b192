//! Propose (api key 16001): the proposals, reads and hashes of a node with a state machine. Not
//! part of Kafka's protocol.

use crate::codec::message::message;
use bytes::Bytes;
use quorate_types::{Epoch, ErrorCode, Offset};

message! {
    /// State machine proposals and reads that a node forwards to the leader. The leader responds
    /// once the batches are committed and the reads confirmed.
    pub struct ProposeRequest {
        /// The expected leader epoch. Only that epoch's leader serves the request.
        epoch: Epoch [0 +];
        /// The node ID of the sender.
        node_id: i32 [0 +];
        /// The ID that the sending process generated at startup. The leader accepts the request
        /// only if that same process is replicating from it.
        start: i64 [0 +];
        /// The sequence number up to which the sender knows the results of its proposals.
        known: i64 [0 +];
        /// The sequence number up to which the leader must already have handled the sender's
        /// proposals.
        after: i64 [0 +];
        /// The full sequence number of the last proposal in this request. The record batches
        /// themselves carry only the low bits of their sequence numbers.
        last: i64 [0 +];
        /// One batch for each proposal.
        batches: Option<Bytes> [0 +] [nullable 0];
        /// Whether the sender has linearizable reads waiting. If so, the leader confirms its
        /// leadership with a majority before it responds.
        has_reads: bool [0 +];
        /// The sender's state machine version and the hashes of its recently saved states. Only
        /// included periodically.
        states: Vec<NodeState> [0 +];
        /// The offset up to which (exclusive) the sender's state machine has applied the log. It is
        /// -1 in a request that only carries a task.
        applied: Offset [0 +] [tag 0] [default Offset(-1)];
        /// The age in milliseconds of the oldest work queued for the sender's state machine.
        lag_ms: i32 [0 +] [tag 1];
        /// Whether the sender's state machine has caught up since startup and is not stalled.
        keeps_pace: bool [0 +] [tag 2];
        /// At most one admin task. A request with a task carries nothing else.
        tasks: Vec<AdminTask> [0 +] [tag 3];
    }

    /// The version and latest hashes of one node's state machine.
    pub struct NodeState {
        /// The node ID.
        node_id: i32 [0 +];
        /// The version of the node's state machine.
        version: u16 [0 +];
        /// The end offset of the snapshot that the node last loaded, which may have come from
        /// another node.
        loaded: Offset [0 +];
        /// The hashes of recently saved states, in ascending offset order.
        hashes: Vec<StateHash> [0 +];
        /// The oldest state machine version in whose format the node can save its state. It is 0 if
        /// the node supports only its current version.
        oldest_version: u16 [0 +] [tag 0];
        /// The code of the node's most severe health problem, or 0 for none.
        fault: i8 [0 +] [tag 1];
    }

    /// The hash of a state machine's serialized state at a given log offset.
    pub struct StateHash {
        /// The exclusive end offset of the records applied to the saved state.
        end: Offset [0 +];
        /// The SipHash-1-3 of the saved state, with an all-zero key.
        hash: i64 [0 +];
        /// The version in which the state was saved, or 0 for the node's current version.
        version: u16 [0 +] [tag 0];
        /// An order-independent checksum of the saved bytes, or 0 if unknown.
        byte_sum: i64 [0 +] [tag 1];
    }

    /// An administrative operation on the state machine that a node asks the leader to perform.
    pub struct AdminTask {
        /// The task type: 1 raises the state machine version, 2 makes all nodes save their state, 3
        /// describes the nodes.
        kind: i8 [0 +];
        /// The state machine version to upgrade to.
        version: u16 [0 +];
        /// The milliseconds since the admin task was requested. For a version upgrade, the leader
        /// only trusts the versions that voters have reported within this time.
        waited_ms: i32 [0 +];
    }

    /// The result of an admin task.
    pub struct AdminResult {
        /// The leader's log end offset after the task.
        end: Offset [0 +];
        /// The status of each node, if the task requested it.
        peers: Vec<PeerState> [0 +];
    }

    /// A node as the leader sees it.
    pub struct PeerState {
        /// The node ID.
        node_id: i32 [0 +];
        /// Whether the node is a voter.
        is_voter: bool [0 +];
        /// Whether the node is the leader.
        leads: bool [0 +];
        /// Whether the node has fetched recently.
        is_reachable: bool [0 +];
        /// The node's log end offset, or -1 if unknown.
        log_end: Offset [0 +];
        /// The offset up to which the node's state machine has applied the log, or -1 if unknown.
        applied: Offset [0 +];
        /// The version of the node's state machine, or 0 if unknown.
        version: u16 [0 +];
        /// The code of the node's most severe health problem, or 0 for none.
        fault: i8 [0 +];
    }

    /// The response to a Propose request.
    pub struct ProposeResponse {
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The sequence number up to which proposals have been appended or rejected.
        handled: i64 [0 +];
        /// The sequence numbers of proposals that were rejected because of `log.max.bytes`. They
        /// are repeated in each response until the sender acknowledges them.
        refused: Vec<Numbers> [0 +];
        /// The high watermark.
        committed: Offset [0 +];
        /// The state machine version and state hashes of each voter. Set only if the sender
        /// included its own in the request.
        states: Vec<NodeState> [0 +];
        /// An upper bound on how far a majority of the voters have applied the log to their state
        /// machines, or -1 if unknown.
        applied: Offset [0 +] [tag 0] [default Offset(-1)];
        /// The result of the request's admin task, if any. Release 0.3 ignores tasks.
        results: Vec<AdminResult> [0 +] [tag 1];
    }

    /// An inclusive range of proposal sequence numbers.
    pub struct Numbers {
        /// The first sequence number in the range.
        first: i64 [0 +];
        /// The last sequence number in the range.
        last: i64 [0 +];
    }
}
