//! FetchState (api key 16003): the snapshot and the log of a state machine, for a backup. Not part
//! of Kafka's protocol.

use crate::codec::message::message;
use bytes::Bytes;
use quorate_types::{Epoch, ErrorCode, Offset};

message! {
    /// A request for part of a state machine's snapshot or log, used to take a backup.
    ///
    /// A request with default field values starts the backup. The leader answers it after a
    /// majority has confirmed its leadership.
    pub struct FetchStateRequest {
        /// The first offset to read from the log. When reading a snapshot instead, this is the end
        /// offset that identifies the snapshot.
        offset: Offset [0 +] [default Offset(-1)];
        /// The byte position to read in the snapshot, or -1 to read the log.
        position: i64 [0 +] [default -1];
        /// The leader epoch in which the backup began. Another leader's snapshot file would differ.
        epoch: Epoch [0 +];
    }

    /// A chunk of a state machine backup. The offsets and sizes are set only in the first response.
    pub struct FetchStateResponse {
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The requested bytes of the snapshot or log.
        ///
        /// The first response of a backup instead carries the metadata that the leader has derived
        /// from its log, to be stored in the backup.
        bytes: Option<Bytes> [0 +] [nullable 0];
        /// The epoch of the leader.
        epoch: Epoch [0 +];
        /// The high watermark.
        committed: Offset [0 +];
        /// The combined size in bytes of the latest snapshot and the log records that follow it.
        total_bytes: i64 [0 +];
        /// The end offset of the latest snapshot, or 0 if there is none.
        snapshot_end: Offset [0 +];
        /// The size of the latest snapshot in bytes.
        snapshot_bytes: i64 [0 +];
        /// The snapshot's first offset that consumers can read.
        readable_from: Offset [0 +];
        /// The offset up to which the state machine had applied the log when its state was saved in
        /// the snapshot. It is -1 if the snapshot contains no such state.
        state_end: Offset [0 +] [default Offset(-1)];
        /// The state machine version that saved the snapshot's state.
        state_version: u16 [0 +];
    }
}
