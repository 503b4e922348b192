//! FetchState (api key 16003): the snapshot and the log of a state machine, for a backup. Not part
//! of Kafka's protocol.

use crate::codec::message::message;
use bytes::Bytes;
use quorate_raft::{Epoch, ErrorCode, Offset};

message! {
    /// With its defaults, it begins a backup. A majority confirms the leader first.
    pub struct FetchStateRequest {
        /// The first offset to read from the log, or the end of the snapshot to read.
        offset: Offset [0 +] [default Offset(-1)];
        /// The first byte to read from that snapshot; -1 for the log.
        position: i64 [0 +] [default -1];
        /// The epoch in which the backup began. The file of another leader has other bytes.
        epoch: Epoch [0 +];
    }

    /// The bytes that were asked for. Only the first response has the other fields.
    pub struct FetchStateResponse {
        /// NONE, or why the leader has not done all of it.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [0 +] [nullable 0];
        /// In the first response, the derived state that a backup keeps.
        bytes: Option<Bytes> [0 +] [nullable 0];
        /// The epoch of the leader.
        epoch: Epoch [0 +];
        /// The high watermark.
        committed: Offset [0 +];
        /// The size of the snapshot and the log after it.
        total_bytes: i64 [0 +];
        /// The end of the newest snapshot, or 0.
        snapshot_end: Offset [0 +];
        /// Its size.
        snapshot_bytes: i64 [0 +];
        /// Its first offset for consumers.
        readable_from: Offset [0 +];
        /// The end of the state in it; -1 if it has none.
        state_end: Offset [0 +] [default Offset(-1)];
        /// The version that has saved that state.
        state_version: u16 [0 +];
    }
}
