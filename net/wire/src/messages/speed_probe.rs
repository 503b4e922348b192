//! The probes with which voters measure each other, and the reports in their responses. A Quorate
//! extension.
//!
//! A probe is tunneled through AskState (`apis/tunneled.rs`). The marker is the epoch -2, and the
//! bodies take the place of the state machine's opaque bytes.

use crate::ask_state::{AskStateRequest, AskStateResponse};
use crate::codec::field::{Field, WireFormat};
use crate::codec::message::message;
use crate::{Reader, Writer};
use bytes::Bytes;
use quorate_types::{Epoch, ErrorCode, NodeId};

/// The epoch that marks an AskState request as the carrier of a probe. No leader has it.
const SPEED_PROBE_EPOCH: Epoch = Epoch(-2);

const LAYOUT: WireFormat = WireFormat {
    version: 0,
    is_flexible: true,
};

/// A request for the receiver's measurements.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SpeedProbeRequest {
    /// The ID of the probing voter.
    pub sender: NodeId,
    /// What the sender asks for.
    pub body: SpeedProbeBody,
}

/// The response to a [`SpeedProbeRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SpeedProbeResponse {
    /// The error code, or `NONE` on success.
    pub error_code: ErrorCode,
    /// A human-readable description of the error.
    pub error_message: Option<String>,
    /// The measurements, or `None` if the response has none that can be decoded.
    pub report: Option<SpeedReportBody>,
    /// The number of filler bytes to send after the report. The decoder skips them and leaves 0.
    pub padding_bytes: usize,
}

message! {
    /// The parameters of a probe.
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
        /// How often the time has doubled for which a demoted voter must be healthy.
        probation_doublings: i32 [0 +] [tag 5] [ignorable];
        /// The epoch whose leader has set that number, or 0.
        probation_epoch: i32 [0 +] [tag 6] [ignorable];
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

/// Appends `count` bytes of noise, rounded up to a multiple of 8. Zeros would pass a link that
/// compresses much faster than records do.
fn append_padding(bytes: &mut Vec<u8>, count: usize) {
    // A xorshift generator with a fixed seed.
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    for _ in 0..count.div_ceil(8) {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        bytes.extend_from_slice(&state.to_le_bytes());
    }
}

impl SpeedProbeRequest {
    /// Decodes the probe that `carrier` carries, or returns `None` if it carries no valid probe.
    pub(crate) fn from_carrier(carrier: &AskStateRequest) -> Option<Self> {
        if carrier.epoch != SPEED_PROBE_EPOCH {
            return None;
        }
        Some(Self {
            sender: carrier.node_id,
            body: decode(carrier.request.as_ref()?)?,
        })
    }

    /// Builds the AskState request that carries this probe on the wire.
    pub(crate) fn to_carrier(&self) -> AskStateRequest {
        AskStateRequest {
            epoch: SPEED_PROBE_EPOCH,
            node_id: self.sender,
            start: 0,
            request: Some(encode(&self.body).into()),
        }
    }
}

impl SpeedProbeResponse {
    /// Decodes the response that `carrier` carries.
    pub(crate) fn from_carrier(carrier: AskStateResponse) -> Self {
        let bytes = carrier.response.filter(|_| carrier.error_code.is_none());
        Self {
            error_code: carrier.error_code,
            error_message: carrier.error_message,
            report: bytes.as_ref().and_then(decode),
            padding_bytes: 0,
        }
    }

    /// Builds the AskState response that carries this response on the wire.
    pub(crate) fn to_carrier(&self) -> AskStateResponse {
        let padded = self.report.as_ref().map(|report| {
            let mut bytes = encode(report);
            append_padding(&mut bytes, self.padding_bytes);
            bytes.into()
        });
        AskStateResponse {
            error_code: self.error_code,
            error_message: self.error_message.clone(),
            response: padded,
        }
    }
}
