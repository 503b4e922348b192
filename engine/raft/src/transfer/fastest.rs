//! Connects the measurements and the rule of `speed` to the replica.
//!
//! The driver calls [`Raft::measure_speed`] once [`Raft::is_speed_measurement_due`], sends the
//! probes that it returns, and passes in their outcomes and the probes of other voters. Nothing is
//! measured until it calls [`Raft::start_measuring_speed`].

use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{Raft, Shutdown, State};
use crate::replication::progress::Progress;
use crate::rng::Rng;
use crate::roles::leader::Leader;
use crate::speed::diagnosis::{Diagnosis, SlowPart};
use crate::speed::meter::SpeedMeter;
use crate::speed::probation::{Health, Probation};
use crate::speed::report::{HostLoad, NodeSpeed, OutgoingProbe, Part, SpeedProbe, SpeedReport};
use crate::speed::rule::{Candidate, FastestLeaderRule, Situation, Trust, Verdict};
use crate::speed::survey::{LiveVoters, Survey};
use crate::transfer::TransferCause;
use crate::transfer::eligibility::LOWERED_PRIORITY_DURATION_MS;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem::replace;
use quorate_types::{Epoch, Instant, NodeId, Peer};

/// The difference between commit latencies below which two successors rank the same, in µs.
const RANKING_STEP_US: u64 = 5_000;

/// How long after a transfer by hand the former leader tells its successor about it.
const OPERATOR_CHOICE_NOTICE_MS: u64 = 10_000;

/// A transfer by hand. EndQuorumEpoch has no field for its cause, so the probes carry it.
#[derive(Clone, Copy, Debug)]
struct OperatorChoice {
    successor: NodeId,
    ended_epoch: Epoch,
    learned_at: Instant,
    /// Whether this replica is the successor, and its rule knows of the choice.
    is_applied: bool,
}

impl OperatorChoice {
    fn is_recent_for(&self, now: Instant, id: NodeId) -> bool {
        self.successor == id && now.ms_since(self.learned_at) < OPERATOR_CHOICE_NOTICE_MS
    }
}

/// A replica's knowledge of the voters' speed. It outlives a leadership.
#[derive(Debug)]
pub(crate) struct SpeedState {
    meter: SpeedMeter,
    smoothed: Survey,
    diagnosis: Diagnosis,
    probation: Probation,
    /// Whether the measurements influence who leads (`quorum.leader.prefer.fastest`).
    prefers_fastest: bool,
    /// The part for which this replica has given up its leadership, and until when it says so.
    failed_part: Option<(Part, Instant)>,
    /// The last transfer by hand that this replica has given or received.
    operator_choice: Option<OperatorChoice>,
}

impl Raft {
    /// Starts to measure the voters. If `prefers_fastest` is not set, that serves only the
    /// diagnosis.
    pub fn start_measuring_speed(&mut self, now: Instant, prefers_fastest: bool) {
        let id = self.local_id();
        let rng = Rng::new(!self.config.seed ^ u64::from(id.unsigned_abs()));
        self.speed = Some(Box::new(SpeedState {
            meter: SpeedMeter::new(now, id, rng),
            smoothed: Survey::default(),
            diagnosis: Diagnosis::default(),
            probation: Probation::new(),
            prefers_fastest,
            failed_part: None,
            operator_choice: None,
        }));
    }

    /// Returns the time at which [`Raft::measure_speed`] must be called. It is not part of
    /// [`Raft::next_deadline`].
    #[must_use]
    pub fn speed_measurement_deadline(&self) -> Option<Instant> {
        Some(self.speed.as_ref()?.meter.next_tick_at())
    }

    /// Returns whether the deadline of the next speed measurement has passed.
    #[must_use]
    pub fn is_speed_measurement_due(&self, now: Instant) -> bool {
        self.speed_measurement_deadline()
            .is_some_and(|due| due <= now)
    }

    /// Records the time that a group of appends took to write and flush.
    #[inline]
    pub fn record_flush_duration(&mut self, nanos: u64) {
        if let Some(speed) = &mut self.speed {
            speed.meter.record_flush(nanos);
        }
    }

    /// Takes the measurements that are due, and returns the probes to send. A leader may begin a
    /// transfer.
    pub fn measure_speed(
        &mut self,
        now: Instant,
        load: HostLoad,
        out: &mut Outputs,
    ) -> Vec<OutgoingProbe> {
        let is_probing = self.is_voter() && self.shutdown == Shutdown::NotAsked;
        let voters = self.other_voters().filter(|_| is_probing).filter_map(|id| {
            let endpoint = self.voter_endpoint(id)?;
            Some(Peer { id, endpoint })
        });
        let voters = voters.collect();
        let Some(speed) = &mut self.speed else {
            return Vec::new();
        };
        let mut probes = speed.meter.on_tick(now, load, voters);
        for outgoing in &mut probes {
            let choice = speed.operator_choice;
            let choice = choice.filter(|choice| choice.is_recent_for(now, outgoing.to.id));
            outgoing.probe.operator_transfer_epoch = choice.map(|choice| choice.ended_epoch);
        }
        if let Some(period_ms) = speed.meter.finished_period_ms(now) {
            self.finish_speed_period(now, period_ms, out);
        }
        probes
    }

    /// Handles the probe of another voter, and returns the report to send back.
    pub fn on_speed_probe(&mut self, now: Instant, probe: &SpeedProbe) -> Option<SpeedReport> {
        if let Some(ended_epoch) = probe.operator_transfer_epoch {
            self.record_operator_choice(now, self.local_id(), ended_epoch);
        }
        self.speed.as_mut()?.meter.on_probe(now, probe);
        self.own_speed_report(now)
    }

    /// Handles the outcome of probe `number`. `report` is `None` if the probe has failed.
    pub fn on_speed_report(&mut self, now: Instant, number: u64, report: Option<SpeedReport>) {
        let history_id = self.history_id().id;
        let report = report.filter(|report| report.history_id == history_id);
        let doublings = report.as_ref().map(|report| report.probation_doublings);
        let doublings = doublings.filter(|doublings| doublings.epoch <= self.epoch());
        if let Some(speed) = &mut self.speed {
            speed.probation.learn(doublings.unwrap_or_default());
            speed.meter.on_outcome(now, number, report);
        }
    }

    /// Returns the parts of the quorum that are slow.
    #[must_use]
    pub fn slow_parts(&self) -> &[SlowPart] {
        (self.speed.as_ref()).map_or(&[], |speed| speed.diagnosis.slow_parts())
    }

    /// Returns the speed of a voter over the last seconds, if it reports it.
    #[must_use]
    pub fn voter_speed(&self, id: NodeId) -> Option<NodeSpeed> {
        self.speed.as_ref()?.smoothed.node(id)
    }

    /// Returns the round trip of the link between two voters over the last seconds, if it is known.
    ///
    /// This is normally the mean. While either voter waits long for a CPU, it is the shortest round
    /// trip, because the mean would include those waits.
    #[must_use]
    pub fn voter_round_trip_us(&self, one: NodeId, other: NodeId) -> Option<u64> {
        self.speed.as_ref()?.smoothed.link_delay_us(one, other)
    }
}

impl Raft {
    fn own_speed_report(&self, now: Instant) -> Option<SpeedReport> {
        let speed = self.speed.as_ref()?;
        let failed_part = speed.failed_part.filter(|(_, until)| now < *until);
        Some(SpeedReport {
            history_id: self.history_id().id,
            process_start_id: self.introduction().start,
            wanted_burst: match &self.state {
                State::Leader(leader) => leader.transfer_state.fastest_rule.wanted_burst(),
                _ => None,
            },
            failed_part: failed_part.map(|(part, _)| part),
            is_demoted: (self.leader_eligibility).has_lowered_priority(now, self.local_id()),
            probation_doublings: speed.probation.doublings(),
            ..speed.meter.own_report(now)
        })
    }

    fn finish_speed_period(&mut self, now: Instant, period_ms: u64, out: &mut Outputs) {
        let (Some(own), Some(speed)) = (self.own_speed_report(now), self.speed.as_deref_mut())
        else {
            return;
        };
        let reports = Vec::from_iter(speed.meter.peer_reports(now).chain([&own]));
        let latest = Survey::from_reports(&reports);
        speed.smoothed.smooth_towards(&latest);
        (speed.diagnosis).update(now, period_ms, &reports, &latest, &speed.smoothed);
        self.update_probation(period_ms);
        let verdict = self.apply_fastest_rule(now, period_ms, &latest);
        if let Some(speed) = &mut self.speed {
            speed.meter.begin_period(now);
            if verdict == Verdict::Prepare {
                speed.meter.measure_often(now);
            }
        }
        if let Verdict::MoveTo(successor) = verdict
            && self.first_quickly_elected(now, &[successor]).is_some()
        {
            self.begin_transfer(now, successor, TransferCause::Speed, None, out);
        }
    }

    /// Counts a period towards the probation of each other voter. A voter with a slow part counts
    /// as healthy while it would be five times as fast as the leader, or a small defect that all
    /// voters share would keep a very slow leader in office.
    fn update_probation(&mut self, period_ms: u64) {
        let (leader_id, epoch) = (self.leader_id(), self.epoch());
        let others = Vec::from_iter(self.other_voters());
        let (local_id, majority) = (self.local_id(), self.voters().majority());
        let Some(speed) = self.speed.as_deref_mut() else {
            return;
        };
        let survey = &speed.smoothed;
        let ids = others.iter().copied().chain([local_id]);
        let measured = LiveVoters {
            ids: ids.filter(|id| survey.node(*id).is_some()).collect(),
            majority,
        };
        let health_of = |id: NodeId| {
            let outruns = |leader| survey.is_five_times_faster(id, leader, &measured);
            if leader_id == Some(id) {
                Health::Unproven
            } else if !measured.ids.contains(&id) || measured.ids.len() < majority {
                Health::Unmeasured
            } else if speed.diagnosis.is_healthy(id, &measured) || leader_id.is_some_and(outruns) {
                Health::Healthy
            } else {
                Health::Unproven
            }
        };
        let health = Vec::from_iter(others.iter().map(|id| (*id, health_of(*id))));
        speed.probation.record_period(period_ms, &health);
        if let State::Leader(leader) = &self.state {
            let fast_for_ms = leader.transfer_state.fastest_rule.fast_for_ms();
            speed.probation.on_leader_fast(epoch, fast_for_ms);
        }
    }

    /// Returns how far this leader trusts the measurements of voter `id`. While another voter is
    /// demoted, a leader that has never been fast suspects a load that follows the leadership.
    fn trust_in(&self, now: Instant, leader: &Leader, id: NodeId) -> Trust {
        let Some(speed) = &self.speed else {
            return Trust::Full;
        };
        let has_been_fast = leader.transfer_state.fastest_rule.has_been_fast();
        let has_demoted_voter = speed.meter.peer_reports(now).any(|one| one.is_demoted);
        let led_ms = now.ms_since(leader.leading_since);
        if !self.is_demoted(now, id) && (has_been_fast || !has_demoted_voter) {
            Trust::Full
        } else if speed.probation.has_passed(id, led_ms, has_been_fast)
            && !self.has_planted_bug(Mutant::RecoveredVoterIgnored)
        {
            Trust::PassedProbation
        } else {
            Trust::OnProbation
        }
    }

    /// Doubles the probation if this leader's transfer to `successor` relies on it.
    pub(crate) fn on_resigning_for_speed(&mut self, now: Instant, successor: NodeId) {
        let epoch = self.epoch();
        if let State::Leader(leader) = &self.state
            && self.trust_in(now, leader, successor) != Trust::Full
            && !self.has_planted_bug(Mutant::ProbationNeverGrows)
            && let Some(speed) = &mut self.speed
        {
            speed.probation.double(epoch);
        }
    }

    fn apply_fastest_rule(&mut self, now: Instant, period_ms: u64, latest: &Survey) -> Verdict {
        let State::Leader(leader) = &self.state else {
            return Verdict::Stay;
        };
        // Starting a transfer would abort the one in progress, which may be an operator's.
        if !self.prefers_fastest_leader() || leader.transfer_state.active_transfer.is_some() {
            return Verdict::Stay;
        }
        let voters = self.live_voters(now, leader);
        let candidates = self.candidates_for_speed(now, leader);
        if self.has_planted_bug(Mutant::LeaderFlaps) {
            return self.verdict_without_hysteresis(latest, &voters, &candidates);
        }
        let (State::Leader(leader), Some(speed)) = (&mut self.state, &mut self.speed) else {
            return Verdict::Stay;
        };
        let rule = &mut leader.transfer_state.fastest_rule;
        if let Some(choice) = &mut speed.operator_choice
            && choice.is_recent_for(now, self.config.local.id)
            && !replace(&mut choice.is_applied, true)
        {
            rule.on_chosen_by_operator(leader.leading_since);
        }
        let reports = speed.meter.peer_reports(now);
        let finished_bursts = reports.filter_map(|one| Some((one.node, one.finished_burst?)));
        rule.decide(&Situation {
            now,
            period_ms,
            latest,
            smoothed: &speed.smoothed,
            voters: &voters,
            candidates: &candidates,
            peak_traffic_bytes: speed.meter.peak_traffic_bytes(),
            finished_bursts: &Vec::from_iter(finished_bursts),
        })
    }

    /// Implements the planted bug [`Mutant::LeaderFlaps`]: any voter that is faster right now takes
    /// over.
    fn verdict_without_hysteresis(
        &self,
        latest: &Survey,
        voters: &LiveVoters,
        candidates: &[Candidate],
    ) -> Verdict {
        let own_us = latest.assured_commit_us(self.local_id(), voters);
        let is_faster = |id: &NodeId| {
            latest
                .assured_commit_us(*id, voters)
                .is_some_and(|us| Some(us) < own_us)
        };
        let faster = candidates.iter().map(|one| one.id).find(is_faster);
        faster.map_or(Verdict::Stay, Verdict::MoveTo)
    }

    pub(crate) fn prefers_fastest_leader(&self) -> bool {
        self.speed.as_ref().is_some_and(|one| one.prefers_fastest)
    }

    /// Returns whether another voter says that it is demoted.
    pub(super) fn is_reported_as_demoted(&self, now: Instant, id: NodeId) -> bool {
        let reports = self.speed.iter().map(|one| one.meter.peer_reports(now));
        reports
            .flatten()
            .any(|one| one.node == id && one.is_demoted)
    }

    /// Returns this leader and the voters that it hears from. A lossy link can break a connection,
    /// so only silence rules a voter out.
    fn live_voters(&self, now: Instant, leader: &Leader) -> LiveVoters {
        let timeout_ms = self.config.fetch_timeout_ms;
        let is_heard = |voter: &&Progress| {
            voter.has_fetched_within(now, timeout_ms) || voter.has_received_within(now, timeout_ms)
        };
        let followers = leader.voters.values().filter(is_heard);
        let ids = followers.map(|voter| voter.key.id).chain([self.local_id()]);
        LiveVoters {
            ids: ids.collect(),
            majority: self.voters().majority(),
        }
    }

    /// Returns the voters that could take over now, best first.
    fn candidates_for_speed(&self, now: Instant, leader: &Leader) -> Vec<Candidate> {
        let hand_over = &self.config.hand_over;
        let own_priority = hand_over.priority(self.local_id());
        let mut ids = self.successors_with_healthy_disks(now);
        ids.retain(|id| {
            let lacks_index = leader
                .voters
                .get(id)
                .is_some_and(Progress::is_building_key_index);
            !lacks_index && self.may_choose_as_successor(*id)
        });
        // The length of a log changes with each commit, and the transfer waits for it anyway.
        ids.sort_by_key(|id| {
            let priority = core::cmp::Reverse(hand_over.priority(*id));
            (
                priority,
                self.is_demoted(now, *id),
                self.speed_rank(now, leader, *id),
            )
        });
        let candidate = |id: NodeId| Candidate {
            id,
            has_lower_priority: hand_over.priority(id) < own_priority,
            trust: self.trust_in(now, leader, id),
        };
        ids.into_iter().map(candidate).collect()
    }

    /// Returns how much slower than the fastest successor `id` would commit, in coarse steps. A
    /// voter without measurements ranks with the fastest.
    pub(super) fn speed_rank(&self, now: Instant, leader: &Leader, id: NodeId) -> u64 {
        let Some(speed) = self.speed.as_ref().filter(|one| one.prefers_fastest) else {
            return 0;
        };
        let voters = self.live_voters(now, leader);
        let commit_us = |id: &NodeId| speed.smoothed.assured_commit_us(*id, &voters);
        let fastest_us = leader.voters.keys().filter_map(commit_us).min();
        let both = commit_us(&id).zip(fastest_us);
        both.map_or(0, |(own_us, least_us)| {
            own_us.saturating_sub(least_us) / RANKING_STEP_US
        })
    }

    /// Returns whether the preferred voter `id` is so sick that it would soon hand the leadership
    /// back to this leader.
    pub(super) fn would_hand_back(&self, now: Instant, leader: &Leader, id: NodeId) -> bool {
        let Some(speed) = self.speed.as_ref().filter(|one| one.prefers_fastest) else {
            return false;
        };
        let own = Candidate {
            id: self.local_id(),
            has_lower_priority: true,
            trust: Trust::Full,
        };
        let voters = self.live_voters(now, leader);
        FastestLeaderRule::new(id, now).is_much_faster(&speed.smoothed, &voters, &own)
    }

    /// Tells `successor` at once that an operator has chosen it, because this node may be stopped
    /// next.
    pub(crate) fn announce_operator_choice(&mut self, now: Instant, successor: NodeId) {
        self.record_operator_choice(now, successor, self.epoch());
        if let Some(speed) = &mut self.speed {
            speed.meter.tick_now(now);
        }
    }

    fn record_operator_choice(&mut self, now: Instant, successor: NodeId, ended_epoch: Epoch) {
        if let Some(speed) = &mut self.speed
            && (speed.operator_choice).is_none_or(|known| known.ended_epoch != ended_epoch)
        {
            speed.operator_choice = Some(OperatorChoice {
                successor,
                ended_epoch,
                learned_at: now,
                is_applied: false,
            });
        }
    }

    /// Makes the diagnosis name a voter that has just been demoted for failing as the leader.
    pub(super) fn record_failing_leader(&mut self, now: Instant, id: NodeId) {
        if let Some(speed) = &mut self.speed {
            let until = now.plus_ms(LOWERED_PRIORITY_DURATION_MS);
            speed.diagnosis.name_failing_leader(id, until);
        }
    }

    /// Remembers why this replica gives up its leadership, because the part may look healthy
    /// without the leader's load. If `part` is `None`, the diagnosis names it, and names none if
    /// the cause is only distance.
    pub(crate) fn record_failed_part(&mut self, now: Instant, part: Option<Part>) {
        let id = self.local_id();
        if let Some(speed) = &mut self.speed {
            let part = part.or_else(|| speed.diagnosis.suspected_part_of(id));
            speed.failed_part = part.map(|part| (part, now.plus_ms(LOWERED_PRIORITY_DURATION_MS)));
        }
    }
}
