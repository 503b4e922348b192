//! Splits the time that a voter takes to acknowledge a record among its link, its CPU and its disk.
//!
//! The leader times only the whole. A Quorate voter reports its own flushes and its waits for a
//! CPU, so time that none of the three explains can be called unknown. For a Kafka voter, all time
//! besides the round trip counts as its disk.

use super::report::VoterLatency;
use quorate_raft::NodeSpeed;

/// The flushes that a record can wait for on a disk that is not saturated: the one in progress, and
/// its own.
const FLUSHES_PER_RECORD_MAX: u64 = 2;

/// The busy share of a disk, per mille, from which any queue can build up before it.
const SATURATED_DISK_PER_MILLE: u32 = 500;

/// The unexplained time up to which the wake-ups of threads are the likely cause. That time counts
/// as the disk's, because the wake-ups serve the write.
const WAKE_UPS_MAX_US: u64 = 10_000;

/// What the leader knows about a voter, apart from its acknowledgements.
#[derive(Clone, Copy, Debug)]
pub(crate) struct VoterMeasurements {
    /// The voter's own report.
    pub(crate) speed: Option<NodeSpeed>,
    /// The round trip of the speed probes, without the waits for a CPU.
    pub(crate) probe_round_trip_us: Option<u64>,
    /// The round trip of responses with records, which includes the waits for a CPU at both ends.
    pub(crate) fetch_round_trip_us: Option<u64>,
}

impl VoterMeasurements {
    pub(super) fn cpu_us(&self) -> u64 {
        self.speed.map_or(0, |speed| speed.stall_us)
    }

    pub(super) fn explain_leader(&self, voter: &mut VoterLatency) {
        self.explain(voter, 0);
    }

    pub(super) fn explain_follower(&self, voter: &mut VoterLatency, leader_cpu_us: u64) {
        let Some(fetch_us) = self.fetch_round_trip_us else {
            return;
        };
        // Only the records feel a thin link, and only the probes weigh a lost packet fully.
        let of_records_us = fetch_us.saturating_sub(leader_cpu_us + self.cpu_us());
        self.explain(
            voter,
            of_records_us.max(self.probe_round_trip_us.unwrap_or(0)),
        );
    }

    fn explain(&self, voter: &mut VoterLatency, network_us: u64) {
        let network_us = network_us.min(voter.total_us);
        voter.network_us = Some(network_us);
        let Some(speed) = self.speed else {
            return;
        };
        voter.cpu_us = speed.stall_us.min(voter.total_us - network_us);
        let rest_us = voter.total_us - network_us - voter.cpu_us;
        let unexplained_us = rest_us.saturating_sub(FLUSHES_PER_RECORD_MAX * speed.flush_us);
        if unexplained_us > WAKE_UPS_MAX_US && speed.disk_busy_per_mille < SATURATED_DISK_PER_MILLE
        {
            voter.unknown_us = unexplained_us;
        }
    }
}
