//! The rule that the voter which would commit fastest leads.
//!
//! A needless transfer is a short outage, so the leader moves only if all of this holds:
//!
//! 1. A candidate would commit twice as fast and 20 ms sooner, and that has lasted for ten seconds.
//!    Voters without measurements count for the leader and against the candidate.
//! 2. Clients beside the leader lose at most a tenth, although their requests then travel to the
//!    candidate.
//! 3. The slowness would not follow the leadership. A leader that uses much of the CPU time that it
//!    gets is loaded, and its waits count for the candidate too, unless the candidate has a larger
//!    quota. Traffic can fill a link in the same way, so the candidate must pass a burst test: it
//!    has to send the leader's traffic of 100 ms within 50 ms, again and again.
//! 4. A candidate on `probation` has passed it, and would commit five times as fast. A demoted
//!    voter is on probation. So is every voter if the last transfer has not helped, because some
//!    load shows in no measurement, such as clients that follow the leader to another listener.
//!
//! An operator outranks distance. The shortest round trip of each link is ignored if the leader has
//! the higher priority. After a transfer by hand, it is ignored up to its value at that time. Lost
//! packets, queues and waits for a CPU always count.

use super::report::{BURST_BYTES_MAX, BurstTest, CpuUsage};
use super::survey::{LiveVoters, Survey};
use super::{Persistence, is_five_times_slower, is_much_slower};
use crate::node_map::NodeMap;
use alloc::vec::Vec;
use quorate_types::{Instant, NodeId};

/// The share of its CPU time, per mille, from which a node counts as loaded.
const LOADED_PER_MILLE: u64 = 333;

/// The time in which a candidate must send the leader's traffic of 100 ms. A link that needs longer
/// could build up a noticeable queue.
const BURST_TIME_MAX_US: u64 = 50_000;

/// The round trips that a burst may take in addition, because TCP starts slowly.
const BURST_ROUND_TRIPS: u64 = 5;

/// The time before the earliest transfer at which the burst test is prepared.
const BURST_LEAD_MS: u64 = 5_000;

/// How long the followers have to report a burst test.
const BURST_TIMEOUT_MS: u64 = 7_000;

/// The first and the longest pause after a failed burst test or transfer.
const RETRY_MS: (u64, u64) = (2_000, 300_000);

/// How long a leader must be fast to show that slowness does not come with the leadership.
const PROVEN_FAST_AFTER_MS: u64 = 20_000;

/// The time after the election at which the measurements show what the operator has chosen.
const OPERATOR_CHOICE_MEASURED_MS: u64 = 3_000;

/// A voter that may take over.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidate {
    pub(crate) id: NodeId,
    pub(crate) has_lower_priority: bool,
    pub(crate) trust: Trust,
}

/// How far the leader trusts that a candidate would stay as fast as it measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trust {
    Full,
    PassedProbation,
    OnProbation,
}

/// What the leader knows at the end of a period of measurement.
#[derive(Debug)]
pub(crate) struct Situation<'a> {
    pub(crate) now: Instant,
    pub(crate) period_ms: u64,
    /// The last two seconds, which show whether a difference lasts.
    pub(crate) latest: &'a Survey,
    /// The last several seconds, which show its size.
    pub(crate) smoothed: &'a Survey,
    pub(crate) voters: &'a LiveVoters,
    /// The voters that may take over, best first.
    pub(crate) candidates: &'a [Candidate],
    pub(crate) peak_traffic_bytes: u64,
    /// Each follower with the number and the duration in µs of its last burst test.
    pub(crate) finished_bursts: &'a [(NodeId, (u64, u64))],
}

/// The decision for one period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Stay,
    /// A transfer is being prepared, which needs frequent probes.
    Prepare,
    MoveTo(NodeId),
}

#[derive(Clone, Copy, Debug)]
enum Preparation {
    /// The leader measures the peak of its traffic.
    MeasuringTraffic,
    Testing {
        test: BurstTest,
        /// The time in µs that the burst may take, apart from its round trips.
        allowed_us: u64,
        deadline: Instant,
    },
}

/// The state of the rule during one leadership.
#[derive(Clone, Debug)]
pub(crate) struct FastestLeaderRule {
    leader: NodeId,
    /// The earliest time of a transfer.
    stays_until: Instant,
    /// How long each candidate has been much faster.
    advantages: NodeMap<Persistence>,
    /// The time from which distances are accepted, if an operator has chosen this leader.
    chosen_distances_at: Option<Instant>,
    chosen_distances_us: NodeMap<u64>,
    preparation: Option<Preparation>,
    failed_attempts: u32,
    /// How long no candidate has had an advantage.
    fast_for_ms: u64,
    has_been_fast: bool,
}

impl FastestLeaderRule {
    pub(crate) fn new(leader: NodeId, stays_until: Instant) -> Self {
        Self {
            leader,
            stays_until,
            advantages: NodeMap::new(),
            chosen_distances_at: None,
            chosen_distances_us: NodeMap::new(),
            preparation: None,
            failed_attempts: 0,
            fast_for_ms: 0,
            has_been_fast: false,
        }
    }

    /// Accepts the present distances of the leader, because an operator has chosen it.
    pub(crate) fn on_chosen_by_operator(&mut self, now: Instant) {
        *self = Self {
            chosen_distances_at: Some(now.plus_ms(OPERATOR_CHOICE_MEASURED_MS)),
            has_been_fast: self.has_been_fast,
            ..Self::new(self.leader, self.stays_until)
        };
    }

    /// Returns for how long no candidate has had an advantage.
    pub(crate) fn fast_for_ms(&self) -> u64 {
        self.fast_for_ms
    }

    /// Returns whether this leader has shown that slowness does not come with the leadership.
    pub(crate) fn has_been_fast(&self) -> bool {
        self.has_been_fast
    }

    /// Returns the test that the followers should run.
    pub(crate) fn wanted_burst(&self) -> Option<BurstTest> {
        match self.preparation? {
            Preparation::MeasuringTraffic => None,
            Preparation::Testing { test, .. } => Some(test),
        }
    }

    pub(crate) fn decide(&mut self, situation: &Situation) -> Verdict {
        self.record_chosen_distances(situation);
        self.update_advantages(situation);
        self.record_fast_time(situation.period_ms);
        let now = situation.now;
        let is_nearly_due = |candidate: &&Candidate| {
            self.remaining_ms(now, candidate.id) <= BURST_LEAD_MS
                && self.is_worth_a_transfer(situation, candidate)
        };
        let faster: Vec<&Candidate> = situation.candidates.iter().filter(is_nearly_due).collect();
        let suits_clients = |id: &NodeId| self.suits_nearby_clients(situation, *id);
        let suitable: Vec<NodeId> = faster
            .iter()
            .map(|one| one.id)
            .filter(suits_clients)
            .collect();
        match (self.preparation, suitable.first()) {
            (Some(Preparation::Testing { test, .. }), _)
                if faster.iter().any(|one| one.id == test.candidate) =>
            {
                self.judge_burst(situation, &suitable)
            }
            // The bursts themselves may have made the candidate's links slow.
            (Some(Preparation::Testing { .. }), _) => {
                self.pause_attempts(now);
                Verdict::Stay
            }
            (_, None) => {
                self.preparation = None;
                Verdict::Stay
            }
            (None, Some(_)) => {
                self.preparation = Some(Preparation::MeasuringTraffic);
                Verdict::Prepare
            }
            (Some(Preparation::MeasuringTraffic), Some(candidate)) => {
                self.begin_burst(situation, *candidate);
                Verdict::Prepare
            }
        }
    }

    fn remaining_ms(&self, now: Instant, candidate: NodeId) -> u64 {
        let advantage = self.advantages.get(&candidate).copied();
        let lasting_in_ms = advantage.unwrap_or_default().remaining_ms();
        lasting_in_ms.max(self.stays_until.ms_since(now))
    }

    fn record_fast_time(&mut self, period_ms: u64) {
        self.fast_for_ms = match self.advantages.is_empty() {
            true => self.fast_for_ms + period_ms,
            false => 0,
        };
        if self.fast_for_ms >= PROVEN_FAST_AFTER_MS {
            (self.has_been_fast, self.failed_attempts) = (true, 0);
        }
    }

    fn record_chosen_distances(&mut self, situation: &Situation) {
        if self.chosen_distances_at.is_none_or(|at| situation.now < at) {
            return;
        }
        for id in &situation.voters.ids {
            if let Some(link) = situation.latest.link(self.leader, *id) {
                self.chosen_distances_us
                    .get_or_insert(*id, link.shortest_us);
            }
        }
    }

    /// Counts the period for or against each voter. One that is no candidate now loses its
    /// advantage gradually, because a bad link can make it look absent for a moment.
    fn update_advantages(&mut self, situation: &Situation) {
        let Situation { latest, voters, .. } = *situation;
        for candidate in situation.candidates {
            self.advantages
                .get_or_insert(candidate.id, Persistence::default());
        }
        let faster = situation.candidates.iter();
        let faster = faster.filter(|one| self.is_much_faster(latest, voters, one));
        let faster: Vec<NodeId> = faster.map(|one| one.id).collect();
        for (id, advantage) in self.advantages.iter_mut() {
            advantage.update(faster.contains(id), situation.period_ms);
        }
        self.advantages.retain(|_, advantage| advantage.held_ms > 0);
    }

    fn is_worth_a_transfer(&self, situation: &Situation, candidate: &Candidate) -> bool {
        let latencies = self.commit_latencies_us(situation.smoothed, situation.voters, candidate);
        latencies.is_some_and(|(own, other)| match candidate.trust {
            Trust::Full => is_much_slower(own, other),
            Trust::PassedProbation => is_five_times_slower(own, other),
            Trust::OnProbation => false,
        })
    }

    /// Returns whether `candidate` would commit much faster than the leader.
    pub(crate) fn is_much_faster(
        &self,
        survey: &Survey,
        voters: &LiveVoters,
        candidate: &Candidate,
    ) -> bool {
        let latencies = self.commit_latencies_us(survey, voters, candidate);
        latencies.is_some_and(|(own, other)| is_much_slower(own, other))
    }

    /// Returns the commit latencies of the leader and of `candidate`, leaving out the distances
    /// that the operator has accepted.
    fn commit_latencies_us(
        &self,
        survey: &Survey,
        voters: &LiveVoters,
        candidate: &Candidate,
    ) -> Option<(u64, u64)> {
        let accepted_us = |id: NodeId| {
            let distance_us = survey.link(self.leader, id).unwrap_or_default().shortest_us;
            match self.chosen_distances_us.get(&id) {
                _ if candidate.has_lower_priority => distance_us,
                Some(chosen_us) => distance_us.min(*chosen_us),
                None if self.chosen_distances_at.is_some() => distance_us,
                None => 0,
            }
        };
        let own_us = survey.least_commit_us(self.leader, voters, accepted_us);
        own_us.zip(self.commit_us_under_load(survey, voters, candidate.id))
    }

    /// Returns the commit latency of `candidate` once it has the leader's load.
    fn commit_us_under_load(
        &self,
        survey: &Survey,
        voters: &LiveVoters,
        candidate: NodeId,
    ) -> Option<u64> {
        let (own, other) = (survey.node(self.leader)?, survey.node(candidate)?);
        let inherited_us = match do_stalls_follow_leadership(own.cpu, other.cpu) {
            true => own.stall_us.saturating_sub(other.stall_us),
            false => 0,
        };
        Some(survey.assured_commit_us(candidate, voters)? + inherited_us)
    }

    fn suits_nearby_clients(&self, situation: &Situation, candidate: NodeId) -> bool {
        let (survey, voters) = (situation.smoothed, situation.voters);
        let compare = || {
            let today_us = survey.least_commit_us(self.leader, voters, |_| 0)?;
            let way_us = survey.link(self.leader, candidate)?.mean_us;
            let then_us = way_us + self.commit_us_under_load(survey, voters, candidate)?;
            Some(then_us <= today_us + today_us / 10)
        };
        compare() == Some(true)
    }

    fn begin_burst(&mut self, situation: &Situation, candidate: NodeId) {
        let wanted_bytes = situation.peak_traffic_bytes.max(1);
        let bytes = u32::try_from(wanted_bytes).unwrap_or(u32::MAX);
        let test = BurstTest {
            number: situation.now.0,
            candidate,
            bytes: bytes.min(BURST_BYTES_MAX),
        };
        self.preparation = Some(Preparation::Testing {
            test,
            allowed_us: BURST_TIME_MAX_US * u64::from(test.bytes) / wanted_bytes,
            deadline: situation.now.plus_ms(BURST_TIMEOUT_MS),
        });
    }

    /// Moves once the test has passed, if its candidate is still `suitable`.
    fn judge_burst(&mut self, situation: &Situation, suitable: &[NodeId]) -> Verdict {
        let Some(Preparation::Testing {
            test,
            allowed_us,
            deadline,
        }) = self.preparation
        else {
            unreachable!("no test is running");
        };
        let has_passed = |(id, (number, took_us)): &&(NodeId, (u64, u64))| {
            let link = situation.smoothed.link(test.candidate, *id);
            let round_trips_us = BURST_ROUND_TRIPS * link.unwrap_or_default().shortest_us;
            *number == test.number && *took_us <= allowed_us + round_trips_us
        };
        let passed = situation.finished_bursts.iter().filter(has_passed).count();
        let is_proven = passed + 1 >= situation.voters.majority;
        let is_due = self.remaining_ms(situation.now, test.candidate) == 0;
        if is_proven && is_due && suitable.contains(&test.candidate) {
            // The rule ends with the leadership, so this pause matters only if the transfer fails.
            self.pause_attempts(situation.now);
            return Verdict::MoveTo(test.candidate);
        }
        if situation.now < deadline {
            return Verdict::Prepare;
        }
        self.preparation = None;
        if !is_proven {
            self.pause_attempts(situation.now);
        }
        Verdict::Stay
    }

    fn pause_attempts(&mut self, now: Instant) {
        let pause_ms = (RETRY_MS.0 << self.failed_attempts.min(16)).min(RETRY_MS.1);
        self.failed_attempts = self.failed_attempts.saturating_add(1);
        (self.stays_until, self.preparation) = (now.plus_ms(pause_ms), None);
    }
}

/// Returns whether the leader waits for a CPU because of its load, and the candidate would too.
fn do_stalls_follow_leadership(leader: CpuUsage, candidate: CpuUsage) -> bool {
    let used = u64::from(leader.used_millicpus);
    let is_used_up = |quota: &u32| used * 1000 >= u64::from(*quota) * LOADED_PER_MILLE;
    match leader.quota_millicpus.filter(is_used_up) {
        Some(quota) => (candidate.quota_millicpus).is_some_and(|other| other / 2 < quota),
        None => u64::from(leader.loop_busy_per_mille) >= LOADED_PER_MILLE,
    }
}

#[cfg(test)]
mod tests;
