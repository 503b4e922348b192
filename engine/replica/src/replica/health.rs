//! The health of a replica. Probes, statuses and errors of each kind of node go by it.

use super::{RepairState, Replica};
use quorate_raft::{Instant, Offset, Role};
use std::fmt;

/// A follower is caught up if it had all that its leader had committed this long ago at most.
#[doc(hidden)]
pub const CAUGHT_UP_WITHIN_MS: u64 = 10_000;

/// A disk that makes no progress for longer than this stands still.
#[doc(hidden)]
pub const DISK_STALLED_MS: u64 = 2_000;

/// How well a node and its quorum work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Health {
    /// The worst that is wrong with this node.
    pub fault: Option<Fault>,
    /// The node leads a majority, or keeps up with a leader. Its state has caught up since the
    /// start, and is less than 10 s behind.
    pub is_current: bool,
    /// Its disk has no room for new records. Another leader may still take its writes.
    pub is_disk_full: bool,
    /// Voters that run with a new data directory, so that their votes do not count. The quorum
    /// tolerates so many failures fewer. The leader knows all of them, and each knows of itself.
    pub uncounted_voters: usize,
    /// The voters have written different snapshots of their states, and that alarm has not ended.
    /// It is no fault, because this node may be the right one.
    pub states_differ: bool,
}

/// Why a node is not healthy. Its text says what to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// The disk has no room for new records.
    DiskFull,
    /// No write of the log has completed for seconds.
    DiskStalled,
    /// The node reaches no leader.
    NoLeader,
    /// The node leads, but no majority follows it.
    NoMajority,
    /// Records are damaged, and no other voter that responds has them.
    Damaged,
    /// The node or its state lacks committed records, since the start or for seconds.
    Behind,
    /// The node cannot make a snapshot, so its log only grows.
    SnapshotsFail,
    /// The node leads, but takes no writes: the disks of too many other voters are full.
    MajorityFull,
    /// A method of the embedded state, or a read of it, has not returned for seconds.
    StateStalled,
    /// The embedded node has stopped. Its calls return the reason.
    Stopped,
}

impl Health {
    /// The state of the node is out of date, for this reason.
    #[doc(hidden)]
    pub fn note_outdated_state(&mut self, fault: Fault) {
        self.fault.get_or_insert(fault);
        self.is_current = false;
    }
}

impl Fault {
    /// Whether the disk takes no new records.
    #[doc(hidden)]
    #[must_use]
    pub fn is_of_disk(self) -> bool {
        matches!(self, Self::DiskFull | Self::DiskStalled)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::DiskFull => "the disk of this node is full. Free disk space",
            Self::DiskStalled => "the disk of this node completes no write. Check it",
            Self::NoLeader => "this node knows no leader. A majority must run and accept it",
            Self::NoMajority => "this node leads, but reaches no majority. Start the other voters",
            Self::MajorityFull => "the disks of too many other voters are full. Free disk space",
            Self::StateStalled => "a method of the state or a read does not return. Check it",
            Self::Stopped => "this node has stopped. Its calls return the reason",
            Self::Damaged => "records of this node are damaged. Start the other voters",
            Self::Behind => {
                "this node is behind its leader. Wait, or check its disk, network and state"
            }
            Self::SnapshotsFail => "this node cannot make a snapshot. Its log names the cause",
        })
    }
}

/// Notes when a replica last kept up with its leader, and its disk with its log.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Vitals {
    /// It has all that its leader had committed at this time.
    pub caught_up_at: Option<Instant>,
    /// Since when records wait for the disk, which has flushed none.
    pub unflushed_since: Option<Instant>,
    flushed: Offset,
    /// A high watermark of the leader that the log lacks, and when it was heard.
    awaited: Option<(Offset, Instant)>,
}

impl Vitals {
    /// Call it in each turn.
    #[inline]
    pub fn watch(&mut self, now: Instant, replica: &Replica) {
        let raft = replica.raft();
        let end = raft.log_end_offset();
        match raft.following().filter(|leader| leader.has_fetched) {
            Some(leader) => self.follow(now, end, leader.leader_high_watermark),
            None => self.awaited = None,
        }
        let flushed = raft.flushed_offset();
        if flushed >= end {
            self.unflushed_since = None;
        } else if self.unflushed_since.is_none() || flushed != self.flushed {
            self.unflushed_since = Some(now);
        }
        self.flushed = flushed;
    }

    /// Under full load, a follower can keep a short distance for good without ever closing it.
    fn follow(&mut self, now: Instant, end: Offset, committed: Option<Offset>) {
        if let Some((_, at)) = self.awaited.take_if(|(awaited, _)| *awaited <= end) {
            self.caught_up_at = Some(at);
        }
        match committed {
            Some(committed) if committed <= end => self.caught_up_at = Some(now),
            Some(committed) => _ = self.awaited.get_or_insert((committed, now)),
            None => {}
        }
    }

    /// The health of the replica that it watches.
    #[must_use]
    pub fn health(&self, now: Instant, replica: &Replica) -> Health {
        let raft = replica.raft();
        let leads = raft.role() == Role::Leader;
        let is_stalled =
            (self.unflushed_since).is_some_and(|at| now.ms_since(at) > DISK_STALLED_MS);
        let keeps_up =
            (self.caught_up_at).is_some_and(|at| now.ms_since(at) <= CAUGHT_UP_WITHIN_MS);
        let hears_leader = raft.following().is_some_and(|leader| leader.has_fetched);
        let has_majority = raft.leads_for_sure(now) && raft.high_watermark().is_some();
        let faults = [
            (replica.is_disk_full(), Fault::DiskFull),
            (is_stalled, Fault::DiskStalled),
            (!leads && !hears_leader, Fault::NoLeader),
            (leads && !has_majority, Fault::NoMajority),
            (raft.is_majority_full(), Fault::MajorityFull),
            (
                replica.repair_state() == RepairState::Lacking,
                Fault::Damaged,
            ),
            (!leads && !keeps_up, Fault::Behind),
            (
                replica.snapshot_failures().reason.is_some(),
                Fault::SnapshotsFail,
            ),
        ];
        Health {
            fault: faults
                .into_iter()
                .find_map(|(has, fault)| has.then_some(fault)),
            // A follower fetches only what comes after its flushed records.
            is_current: has_majority || hears_leader && keeps_up && !is_stalled,
            is_disk_full: replica.is_disk_full(),
            uncounted_voters: raft.uncounted_voters(now).count(),
            states_differ: replica
                .machine_report()
                .is_some_and(|own| own.differs_at.is_some()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The age of its last catch-up, after a minute at a distance of `lag_ms`.
    fn age_ms(lag_ms: i64) -> Option<u64> {
        let mut vitals = Vitals::default();
        for ms in (0..=60_000).step_by(100) {
            let now = Instant(0).plus_ms(i64::unsigned_abs(ms));
            vitals.follow(now, Offset(ms), Some(Offset(ms + lag_ms)));
        }
        Some(Instant(0).plus_ms(60_000).ms_since(vitals.caught_up_at?))
    }

    #[test]
    fn follower_at_a_steady_short_distance_counts_as_caught_up() {
        assert_eq!(age_ms(0), Some(0));
        assert_eq!(age_ms(2_000), Some(2_000));
        assert!(age_ms(11_000) > Some(CAUGHT_UP_WITHIN_MS));
        assert_eq!(age_ms(90_000), None);
    }
}
