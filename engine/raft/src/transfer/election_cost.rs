//! Estimates whether an election would be quick, so that a transfer for speed or priority does not
//! stop a quorum that is committing.
//!
//! A commit needs one flush of a majority, but an election needs more than ten in a row. With a
//! flush of 700 ms on a needed voter, a transfer would turn slow commits into a pause of ten
//! seconds.
//!
//! The leader measures each voter's flush as the time from sending records to their
//! acknowledgement, which works with every KIP-595 follower. That time includes the network, so a
//! voter that looks slow is sent a BeginQuorumEpoch to measure the round trip alone. A voter
//! without measurements counts as quick. Measurements do not expire, because an idle quorum has no
//! evidence that a disk has recovered.

use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use alloc::vec::Vec;
use quorate_types::{Instant, NodeId, Offset};

/// The flushes that storing a vote takes. A voter is too slow to vote if they outlast the election
/// timeout.
const FLUSHES_PER_VOTE: u64 = 4;

/// The flushes of a needed voter between a resignation and the next commit, with a margin.
const FLUSHES_PER_ELECTION: u64 = 20;

/// The flushes until a voter has the whole log: the one in progress, the next one, and a margin.
const FLUSHES_TO_DRAIN_LOG: u64 = 3;

/// Measures how long a voter takes to flush records, one write at a time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FlushTimer {
    /// The first offset of the write that is being timed, and when it began.
    pending_write: Option<(Offset, Instant)>,
    /// The durations of the last two writes in ms, the newest first.
    durations_ms: [u64; 2],
    /// The time at which a measurement of the round trip began, while it is in progress.
    probed_at: Option<Instant>,
    round_trip_ms: u64,
}

impl FlushTimer {
    /// Records that the voter is given the records from `offset` on.
    pub(crate) fn on_write(&mut self, now: Instant, offset: Offset) {
        self.pending_write.get_or_insert((offset, now));
    }

    /// Records that the voter has flushed its log up to `end`.
    pub(crate) fn on_flushed(&mut self, now: Instant, end: Offset) {
        if let Some((_, began_at)) = self.pending_write.take_if(|(offset, _)| *offset < end) {
            self.durations_ms = [now.ms_since(began_at), self.durations_ms[0]];
        }
    }

    /// Records that the voter has accepted a BeginQuorumEpoch. A response that took longer than
    /// `timeout_ms` belongs to a repeated request.
    pub(crate) fn on_probe_answered(&mut self, now: Instant, timeout_ms: u64) {
        let took_ms = self.probed_at.take().map(|at| now.ms_since(at));
        if let Some(took_ms) = took_ms.filter(|ms| *ms < timeout_ms) {
            self.round_trip_ms = took_ms;
        }
    }

    /// Returns how long the write in progress has taken so far, in ms.
    pub(crate) fn pending_ms(&self, now: Instant) -> u64 {
        self.pending_write.map_or(0, |(_, at)| now.ms_since(at))
    }

    /// Returns how long the last write took until its acknowledgement arrived, in ms.
    pub(crate) fn last_write_ms(&self) -> u64 {
        self.durations_ms[0]
    }

    /// Returns the time that a flush is known to take, in ms. A single slow one is ignored once it
    /// has completed.
    fn flush_ms(&self, now: Instant) -> u64 {
        let [newest, before] = self.durations_ms;
        let usual_ms = newest.min(before);
        usual_ms
            .max(self.pending_ms(now))
            .saturating_sub(self.round_trip_ms)
    }
}

impl Raft {
    fn is_flush_too_slow(&self, flush_ms: u64) -> bool {
        flush_ms * FLUSHES_PER_VOTE >= self.config.election_timeout_ms.max(1)
    }

    /// Returns whether a voter is known to need more than an election timeout for its vote.
    pub(crate) fn is_too_slow_to_vote(&self, now: Instant, voter: &Progress) -> bool {
        self.is_flush_too_slow(voter.flush_timer.flush_ms(now))
    }

    /// Returns the flush time in ms of the slowest disk that `successor` needs to be elected: its
    /// own, or one in the quickest majority of the live voters. Returns `None` unless that disk is
    /// too slow to vote.
    fn needed_slow_flush_ms(&self, now: Instant, successor: NodeId) -> Option<u64> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        let live = leader.voters.values();
        let live = live.filter(|voter| voter.is_live(now, self.config.fetch_timeout_ms));
        let timers = live.map(|voter| &voter.flush_timer);
        let timers = timers.chain([&leader.transfer_state.own_flush_timer]);
        let mut times: Vec<u64> = timers.map(|timer| timer.flush_ms(now)).collect();
        times.sort_unstable();
        let of_majority = times.get(self.voters().majority() - 1).or(times.last());
        let successor = leader.voters.get(&successor);
        let of_successor = successor.map(|voter| voter.flush_timer.flush_ms(now));
        let needed_ms = of_majority.copied().max(of_successor);
        needed_ms.filter(|ms| self.is_flush_too_slow(*ms))
    }

    /// Returns the pause in ms that slow disks would cause in the election of `successor`.
    pub(super) fn slow_election_ms(&self, now: Instant, successor: NodeId) -> u64 {
        let flush_ms = self.needed_slow_flush_ms(now, successor).unwrap_or(0);
        (flush_ms * FLUSHES_PER_ELECTION).min(self.disk_patience_ms())
    }

    /// Returns the time in ms that slow disks need before the whole log is committed, and flushed
    /// by `successor`.
    pub(super) fn log_drain_ms(&self, now: Instant, successor: NodeId) -> u64 {
        self.slow_election_ms(now, successor) * FLUSHES_TO_DRAIN_LOG / FLUSHES_PER_ELECTION
    }

    /// Returns the first of `candidates` whose election needs no voter that is too slow to vote.
    ///
    /// If that rules out a candidate, the round trips of the slow voters are measured, because they
    /// may only be far away.
    pub(crate) fn first_quickly_elected(
        &mut self,
        now: Instant,
        candidates: &[NodeId],
    ) -> Option<NodeId> {
        let is_quick = |id: &NodeId| self.needed_slow_flush_ms(now, *id).is_none();
        let found = candidates.iter().copied().find(is_quick);
        if found != candidates.first().copied() {
            self.probe_slow_voters(now);
        }
        found
    }

    fn probe_slow_voters(&mut self, now: Instant) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let timeout_ms = self.config.fetch_timeout_ms;
        let is_probed = |voter: &Progress| {
            let probed_at = voter.flush_timer.probed_at;
            probed_at.is_some_and(|at| now.ms_since(at) < timeout_ms)
        };
        let slow = leader.voters.values().filter(|voter| {
            voter.is_live(now, timeout_ms)
                && self.is_too_slow_to_vote(now, voter)
                && !is_probed(voter)
        });
        let slow: Vec<NodeId> = slow.map(|voter| voter.key.id).collect();
        if let State::Leader(leader) = &mut self.state {
            for voter in leader.voters.values_mut() {
                if slow.contains(&voter.key.id) {
                    voter.needs_begin_quorum_epoch = true;
                    voter.flush_timer.probed_at = Some(now);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Instant {
        Instant::default().plus_ms(ms)
    }

    /// Returns a timer after consecutive writes with the given durations, and the time at their
    /// end.
    fn timer_after(durations_ms: &[u64]) -> (FlushTimer, u64) {
        let (mut timer, mut now) = (FlushTimer::default(), 0);
        for (offset, duration_ms) in (0..).zip(durations_ms) {
            timer.on_write(ms(now), Offset(offset));
            now += duration_ms;
            timer.on_flushed(ms(now), Offset(offset + 1));
        }
        (timer, now)
    }

    #[test]
    fn only_repeated_slow_flushes_count_and_idle_time_changes_nothing() {
        let cases: [(&[u64], u64, u64); 5] = [
            (&[], 0, 0),
            (&[2, 9_000], 0, 2),
            (&[700, 800], 0, 700),
            (&[700, 800, 3], 0, 3),
            (&[700, 800], 3_600_000, 700),
        ];
        for (durations_ms, idle_ms, expected_ms) in cases {
            let (timer, now) = timer_after(durations_ms);
            let flush_ms = timer.flush_ms(ms(now + idle_ms));
            assert_eq!(flush_ms, expected_ms, "{durations_ms:?}");
        }
    }

    #[test]
    fn unfinished_flush_counts_with_its_time_so_far() {
        let (mut timer, now) = timer_after(&[2, 2]);
        timer.on_write(ms(now), Offset(2));
        timer.on_flushed(ms(now + 500), Offset(2));
        assert_eq!(timer.flush_ms(ms(now + 600)), 600);
    }
}
