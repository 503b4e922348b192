//! The probes with which voters measure each other, and the reports in their responses. A Quorate
//! extension.
//!
//! The released list of API keys cannot grow, so both travel as the opaque bytes of an AskState
//! message with the epoch [`SPEED_PROBE_EPOCH`]. An older release responds with an error.

use crate::codec::field::{Field, WireFormat};
use crate::codec::message::message;
use crate::{Reader, Writer};
use bytes::Bytes;
use quorate_types::{Epoch, NodeId};

/// The epoch that marks an AskState request as a probe. No leader has it.
pub const SPEED_PROBE_EPOCH: Epoch = Epoch(-2);

const LAYOUT: WireFormat = WireFormat {
    version: 0,
    is_flexible: true,
};

message! {
    /// A request for the receiver's measurements.
    pub struct SpeedProbeBody {
        /// Whether the receiver should measure often for a while.
        is_urgent: bool [0 +];
        /// The number of bytes to append to the report.
        padding_bytes: i32 [0 +];
        /// The epoch that the sender has ended because an operator chose the receiver, or -1.
        operator_transfer_epoch: Epoch [0 +];
    }

    /// A voter's recent measurements. Times are in microseconds.
    pub struct SpeedReportBody {
        /// The ID of the reporting voter.
        node_id: NodeId [0 +];
        /// The history ID of the voter's log.
        history: i64 [0 +];
        /// The start ID of the voter's process.
        start: i64 [0 +];
        /// The mean wait until the voter's loop runs.
        stall_us: i32 [0 +];
        /// The mean duration of a write and its fsync.
        flush_us: i32 [0 +];
        /// The share of the time in which the disk was writing.
        disk_busy_per_mille: i32 [0 +];
        /// The share of its available time in which the raft loop ran.
        loop_busy_per_mille: i32 [0 +];
        /// The CPU time of the process, in thousandths of a CPU.
        used_millicpus: i32 [0 +];
        /// The CPU quota of the process in thousandths of a CPU, or 0 if it has none.
        quota_millicpus: i32 [0 +];
        /// The round trips to other voters.
        round_trips: Vec<ReportedRoundTrip> [0 +];
        /// The part that has cost the voter its leadership: 1 for the CPU, 2 for the disk, 3 for
        /// the link, and 0 for none.
        failed_part: i8 [0 +];
        /// Whether the voter is demoted because it was too slow as a leader.
        is_demoted: bool [0 +];
        /// The number of the burst test that the voter asks for as the leader, or 0.
        wanted_burst: i64 [0 +] [tag 0] [ignorable];
        /// The voter that sends the bytes of that test.
        burst_candidate: NodeId [0 +] [tag 1] [ignorable];
        /// The size of that test.
        burst_bytes: i32 [0 +] [tag 2] [ignorable];
        /// The number of the last burst test that the voter has run, or 0.
        finished_burst: i64 [0 +] [tag 3] [ignorable];
        /// The duration of that test.
        finished_burst_us: i32 [0 +] [tag 4] [ignorable];
    }

    /// The round trips from the reporting voter to another.
    pub struct ReportedRoundTrip {
        /// The ID of the other voter.
        node_id: NodeId [0 +];
        /// The mean round trip.
        mean_us: i32 [0 +];
        /// The shortest round trip.
        shortest_us: i32 [0 +];
    }
}

fn encode(body: &impl Field) -> Vec<u8> {
    let mut out = Writer::new();
    let written = body.write(&mut out, LAYOUT, "speed probe");
    written.expect("numbers can always be encoded");
    out.into_bytes()
}

/// Decodes a body, and ignores the padding after it.
fn decode<T: Field>(bytes: &Bytes) -> Option<T> {
    T::read(&mut Reader::new(bytes), LAYOUT, "speed probe").ok()
}

impl SpeedProbeBody {
    /// Returns the bytes for an AskState request.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        encode(self).into()
    }

    /// Decodes the bytes of an AskState request.
    #[must_use]
    pub fn from_bytes(bytes: &Bytes) -> Option<Self> {
        decode(bytes)
    }
}

impl SpeedReportBody {
    /// Returns the bytes for an AskState response.
    #[must_use]
    pub fn to_padded_bytes(&self, padding_bytes: usize) -> Bytes {
        let mut bytes = encode(self);
        // Zeros would pass a link that compresses much faster than records do.
        let mut state = 0x9e37_79b9_7f4a_7c15_u64;
        for _ in 0..padding_bytes.div_ceil(8) {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            bytes.extend_from_slice(&state.to_le_bytes());
        }
        bytes.into()
    }

    /// Decodes the bytes of an AskState response.
    #[must_use]
    pub fn from_bytes(bytes: &Bytes) -> Option<Self> {
        decode(bytes)
    }
}
