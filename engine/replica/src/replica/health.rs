//! Evaluates a replica's health, which probes, status reports and error messages are based on.

use super::{RepairState, Replica};
use quorate_raft::{Instant, Offset, Role};
use std::fmt;

/// Maximum lag behind the leader's high watermark at which a follower counts as caught up.
pub const CAUGHT_UP_LAG_MAX_MS: u64 = 10_000;

/// Time without flush progress after which the disk counts as stalled.
pub const DISK_STALL_THRESHOLD_MS: u64 = 2_000;

/// The health of a node and its quorum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Health {
    /// The node's most severe fault, if any.
    pub fault: Option<Fault>,
    /// Whether the node is up to date: it leads a majority or keeps up with a leader, and its state
    /// has caught up since startup and lags by less than 10 s.
    pub is_current: bool,
    /// Whether the node's disk is full. Its writes may still succeed if another node is the leader.
    pub is_disk_full: bool,
    /// The number of voters whose votes do not count because they run with a new data directory.
    ///
    /// Each one reduces the number of failures that the quorum tolerates. The leader counts all of
    /// them, while other nodes know only about themselves.
    pub uncounted_voters: usize,
    /// Whether the alarm for diverged state machines is active, because voters produced different
    /// snapshots. This is not a [`Fault`], since this node's state may be the correct one.
    pub states_differ: bool,
}

/// The reason why a node is unhealthy. Its `Display` text suggests a remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// The disk has no free space for new records.
    DiskFull,
    /// No log write has completed for several seconds.
    DiskStalled,
    /// The node cannot reach a leader.
    NoLeader,
    /// The node is the leader but cannot reach a majority.
    NoMajority,
    /// Records are damaged, and no reachable voter has a copy.
    Damaged,
    /// The node, its state machine or its key index has not caught up since startup, or lags by
    /// several seconds.
    Behind,
    /// The node cannot create snapshots, so its log keeps growing.
    SnapshotsFail,
    /// The node is the leader but rejects writes, because too many other voters have full disks.
    MajorityFull,
    /// A state machine method or read callback has been blocked for several seconds.
    StateStalled,
    /// The embedded node has stopped. Its calls return the reason.
    Stopped,
    /// The node has a new data directory in the place of a voter, and has not regained the vote.
    NotVoting,
}

impl Health {
    /// Marks the node as not up to date, and sets `fault` unless another fault is already set.
    pub fn mark_out_of_date(&mut self, fault: Fault) {
        self.fault.get_or_insert(fault);
        self.is_current = false;
    }
}

impl Fault {
    /// Returns whether this fault is a full or stalled local disk.
    #[must_use]
    pub fn is_disk_fault(self) -> bool {
        matches!(self, Self::DiskFull | Self::DiskStalled)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::DiskFull => "the disk of this node is full. Free disk space",
            Self::DiskStalled => "writes to the disk of this node are stalled. Check the disk",
            Self::NoLeader => {
                "this node knows no leader. A majority of the voters must be running and accept \
                 this node"
            }
            Self::NoMajority => {
                "this node is the leader, but cannot reach a majority of the voters. Start the \
                 other voters"
            }
            Self::MajorityFull => "the disks of too many other voters are full. Free disk space",
            Self::StateStalled => {
                "a state machine method or a read callback does not return. Check a stack trace \
                 of the thread `apply`"
            }
            Self::Stopped => "this node has stopped. Its calls return the reason",
            Self::NotVoting => {
                "this node has a new data directory, and does not vote yet. It regains its vote \
                 once all other voters are in sync, no reassignment is pending, and the leader \
                 reaches it at the old address. At a new address, reassign the same voters"
            }
            Self::Damaged => {
                "records of this node are damaged. Start the other voters, so that the node can \
                 repair the records"
            }
            Self::Behind => {
                "this node is behind its leader. Wait, or check its disk, network and state \
                 machine"
            }
            Self::SnapshotsFail => {
                "this node cannot make a snapshot. See its log output for the cause"
            }
        })
    }
}

/// The observations from which a node's faults follow. [`Health`] and `/readyz` both judge a node
/// through [`HealthIndicators::faults`].
#[derive(Clone, Copy, Debug)]
pub struct HealthIndicators {
    /// Whether this node leads.
    pub is_leader: bool,
    /// Whether this node is in contact with a leader.
    pub has_leader_contact: bool,
    /// Whether a majority of the voters is available.
    pub has_majority: bool,
    /// The time since the node was last caught up with a leader, if it ever was.
    pub replication_lag_ms: Option<u64>,
    /// The time for which pending writes have made no progress, if there are any.
    pub disk_stalled_ms: Option<u64>,
    /// Whether this node's disk is full.
    pub is_disk_full: bool,
    /// Whether full disks keep the voters from forming a majority.
    pub is_majority_disk_full: bool,
    /// The progress of any repair of this node's log.
    pub repair_state: RepairState,
    /// Whether this node fails to create snapshots.
    pub are_snapshots_failing: bool,
}

impl HealthIndicators {
    /// Returns the node's faults, beginning with the most severe.
    pub fn faults(&self) -> impl Iterator<Item = Fault> {
        let is_behind = self
            .replication_lag_ms
            .is_none_or(|ms| ms > CAUGHT_UP_LAG_MAX_MS);
        [
            (self.is_disk_full, Fault::DiskFull),
            (
                self.disk_stalled_ms > Some(DISK_STALL_THRESHOLD_MS),
                Fault::DiskStalled,
            ),
            (!self.is_leader && !self.has_leader_contact, Fault::NoLeader),
            (self.is_leader && !self.has_majority, Fault::NoMajority),
            (self.is_majority_disk_full, Fault::MajorityFull),
            (self.repair_state == RepairState::Lacking, Fault::Damaged),
            (!self.is_leader && is_behind, Fault::Behind),
            (self.are_snapshots_failing, Fault::SnapshotsFail),
        ]
        .into_iter()
        .filter_map(|(has, fault)| has.then_some(fault))
    }

    /// Returns whether the node has `fault`.
    #[must_use]
    pub fn has_fault(&self, fault: Fault) -> bool {
        self.faults().any(|found| found == fault)
    }
}

/// Tracks replication lag and flush progress over time, for health checks.
#[derive(Debug, Default)]
pub struct HealthMonitor {
    /// The latest time at which the replica is known to have been caught up with its leader.
    pub caught_up_at: Option<Instant>,
    /// Since when unflushed records have been waiting without any flush progress.
    pub unflushed_since: Option<Instant>,
    flushed_offset: Offset,
    /// A leader high watermark that the local log has not reached yet, and when it was received.
    awaited_high_watermark: Option<(Offset, Instant)>,
}

impl HealthMonitor {
    /// Samples the replica's progress. Call this in every loop iteration.
    #[inline]
    pub fn sample_progress(&mut self, now: Instant, replica: &Replica) {
        let raft = replica.raft();
        let end = raft.log_end_offset();
        match raft.following().filter(|_| raft.follows_leader(now)) {
            Some(leader) => self.update_caught_up_time(now, end, leader.leader_high_watermark),
            None => self.awaited_high_watermark = None,
        }
        let flushed = raft.flushed_offset();
        if flushed >= end {
            self.unflushed_since = None;
        } else if self.unflushed_since.is_none() || flushed != self.flushed_offset {
            self.unflushed_since = Some(now);
        }
        self.flushed_offset = flushed;
    }

    /// Updates `caught_up_at`. Reaching an earlier high watermark also counts, because under full
    /// load a follower may never reach the latest one.
    fn update_caught_up_time(&mut self, now: Instant, end: Offset, committed: Option<Offset>) {
        if let Some((_, at)) = self
            .awaited_high_watermark
            .take_if(|(awaited, _)| *awaited <= end)
        {
            self.caught_up_at = Some(at);
        }
        match committed {
            Some(committed) if committed <= end => self.caught_up_at = Some(now),
            Some(committed) => _ = self.awaited_high_watermark.get_or_insert((committed, now)),
            None => {}
        }
    }

    /// Evaluates the health of `replica`.
    #[must_use]
    pub fn health(&self, now: Instant, replica: &Replica) -> Health {
        let raft = replica.raft();
        let signs = HealthIndicators {
            is_leader: raft.role() == Role::Leader,
            has_leader_contact: raft.role() == Role::Follower && raft.standing(now).has_leader(),
            has_majority: raft.leads_for_sure(now) && raft.high_watermark().is_some(),
            replication_lag_ms: self.caught_up_at.map(|at| now.ms_since(at)),
            disk_stalled_ms: self.unflushed_since.map(|at| now.ms_since(at)),
            is_disk_full: replica.is_disk_full(),
            is_majority_disk_full: raft.is_majority_out_of_disk_space(),
            repair_state: replica.repair_state(),
            are_snapshots_failing: replica.snapshot_failures().reason.is_some(),
        };
        // A follower fetches only what comes after its flushed records.
        let keeps_up = signs.has_leader_contact
            && !signs.has_fault(Fault::Behind)
            && !signs.has_fault(Fault::DiskStalled);
        let mut health = Health {
            fault: signs.faults().next(),
            is_current: signs.has_majority || keeps_up,
            is_disk_full: replica.is_disk_full(),
            uncounted_voters: raft.voters_with_wrong_directory(now).count(),
            states_differ: replica
                .state_machine_report()
                .is_some_and(|own| own.divergence_offset.is_some()),
        };
        if raft.lacks_key_index_that_leader_has() {
            health.mark_out_of_date(Fault::Behind);
        }
        if raft.awaits_promotion(now) {
            health.fault.get_or_insert(Fault::NotVoting);
        }
        health
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a minute at a constant `lag_ms`, and returns the resulting age of `caught_up_at`.
    fn age_ms(lag_ms: i64) -> Option<u64> {
        let mut vitals = HealthMonitor::default();
        for ms in (0..=60_000).step_by(100) {
            let now = Instant(0).plus_ms(i64::unsigned_abs(ms));
            vitals.update_caught_up_time(now, Offset(ms), Some(Offset(ms + lag_ms)));
        }
        Some(Instant(0).plus_ms(60_000).ms_since(vitals.caught_up_at?))
    }

    #[test]
    fn follower_with_a_small_steady_lag_counts_as_caught_up() {
        assert_eq!(age_ms(0), Some(0));
        assert_eq!(age_ms(2_000), Some(2_000));
        assert!(age_ms(11_000) > Some(CAUGHT_UP_LAG_MAX_MS));
        assert_eq!(age_ms(90_000), None);
    }
}
