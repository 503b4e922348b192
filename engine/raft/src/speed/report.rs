//! What voters tell each other about their speed, and what a driver tells its replica.

use alloc::vec::Vec;
use quorate_types::{Epoch, NodeId, Peer};

/// A request that measures a round trip, and asks for the receiver's [`SpeedReport`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpeedProbe {
    /// The voter that sends the probe.
    pub sender: NodeId,
    /// Whether the sender has seen a change, so that the receiver should measure often too.
    pub is_urgent: bool,
    /// The number of extra bytes to put into the response, for a [`BurstTest`].
    pub padding_bytes: u32,
    /// The epoch that the sender has just ended because an operator chose the receiver, if any.
    pub operator_transfer_epoch: Option<Epoch>,
}

/// A probe that the driver must send.
#[derive(Clone, Debug)]
pub struct OutgoingProbe {
    /// The voter to which the probe goes.
    pub to: Peer,
    /// The number to pass back with the outcome.
    pub number: u64,
    /// The request to send.
    pub probe: SpeedProbe,
    /// Whether the previous probe has failed, so that its connection must not be used again.
    pub needs_new_connection: bool,
}

/// The measurements of one voter over the last second or two.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SpeedReport {
    /// The voter that has measured.
    pub node: NodeId,
    /// The history id of the voter's log, which exposes a node of another quorum.
    pub history_id: u64,
    /// The start id of the voter's process. After a restart, the voter may be at another site.
    pub process_start_id: u64,
    /// The speed of that voter's CPU and disk.
    pub speed: NodeSpeed,
    /// The round trips to the voters that respond to this one's probes.
    pub round_trips: Vec<(NodeId, RoundTrip)>,
    /// The test that this voter, as the leader, asks its followers to run.
    pub wanted_burst: Option<BurstTest>,
    /// The number of the last test that this voter has run, and the duration of its bursts in µs.
    pub finished_burst: Option<(u64, u64)>,
    /// The part for which this voter has recently given up its leadership.
    pub failed_part: Option<Part>,
    /// Whether this voter is demoted because it was too slow as a leader. Its EndQuorumEpoch says
    /// so too, but a bad link may deliver that only after the next election.
    pub is_demoted: bool,
    /// The newest number of doublings that this voter knows.
    pub probation_doublings: ProbationDoublings,
}

/// How often the time has doubled for which a demoted voter must be healthy before it may take
/// over. Of two values, the greater one is the newer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProbationDoublings {
    /// The epoch whose leader has set the number.
    pub epoch: Epoch,
    /// The number of doublings.
    pub count: u8,
}

/// The speed of a voter's own CPU and disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeSpeed {
    /// The mean time for which an event waits until the voter's loop runs.
    pub stall_us: u64,
    /// The mean duration of a write and its fsync, or 0 if there has been none for a while.
    pub flush_us: u64,
    /// The share of the time in which a write or an fsync was in progress, per mille.
    pub disk_busy_per_mille: u32,
    /// The use of the CPU by the voter's process.
    pub cpu: CpuUsage,
}

/// The round trips of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoundTrip {
    /// The time that a message sent at a random moment can expect, with queues and lost packets.
    pub mean_us: u64,
    /// The shortest time, which reflects the distance.
    pub shortest_us: u64,
}

/// How much of the CPU time that it can get a node uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CpuUsage {
    /// The time in which the raft loop ran, per mille of the time in which it ran or slept.
    pub loop_busy_per_mille: u32,
    /// The CPU time of the process, in thousandths of a CPU.
    pub used_millicpus: u32,
    /// The CPU quota of the process in thousandths of a CPU, if it has one.
    pub quota_millicpus: Option<u32>,
}

/// What only the driver can measure.
#[derive(Clone, Copy, Debug, Default)]
pub struct HostLoad {
    /// The use of the CPU by the node's process.
    pub cpu: CpuUsage,
    /// The bytes that the node has received since its start, from peers and clients.
    pub received_bytes: u64,
    /// The bytes that the node has sent since its start.
    pub sent_bytes: u64,
}

/// A test of whether a voter's links could carry the leader's traffic. For a few seconds, each
/// other follower times probes whose responses have that many bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BurstTest {
    /// The number that distinguishes this test from earlier ones.
    pub number: u64,
    /// The voter that sends the bytes.
    pub candidate: NodeId,
    /// The size of each response.
    pub bytes: u32,
}

/// The size limit of a [`BurstTest`].
pub const BURST_BYTES_MAX: u32 = 4 << 20;

/// A part of a voter that can be slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The processor that runs the voter's event loops.
    Cpu,
    /// The disk that has the voter's log.
    Disk,
    /// The voter's network connection.
    Link,
    /// The voter keeps failing as the leader, and no measurement shows why.
    Unknown,
}
