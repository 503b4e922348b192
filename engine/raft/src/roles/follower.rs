//! The Follower role: the replica fetches from its leader, appends the records, and truncates its
//! log where it diverges. Observers follow in the same way, but never start elections.
//!
//! A Fetch acknowledges everything below its offset, so it only ever carries a flushed offset (see
//! `sends`). No response can make the follower truncate below the known high watermark.

use crate::election::early::EarlyPreVote;
use crate::election::failure_detector::LeaderSilenceTimer;
use crate::identity::stamp::{PeerRejectionReason, SenderMetadata};
use crate::membership::voters::VotersRecord;
use crate::message::{CleanupProgress, FetchResponse, Lag};
use crate::mutant::Mutant;
use crate::output::{Output, Outputs};
use crate::raft::{Raft, State};
use crate::replication::keep_alive::DiskWait;
use crate::replication::log_view::LogView;
use crate::replication::pipeline::FollowerSession;
use crate::replication::snapshot::SnapshotDownload;
use quorate_types::{
    BatchMeta, ElectionState, Endpoint, Epoch, ErrorCode, Instant, NodeId, Offset, OffsetAndEpoch,
    ReplicaKey,
};

/// The maximum number of records in a batch, limited by the 32-bit offset delta.
const BATCH_RECORDS_MAX: i64 = i32::MAX as i64;

/// The state specific to the Follower role.
#[derive(Clone, Debug)]
pub(crate) struct Follower {
    /// The time at which the fetch timeout expires. A voter then starts a pre-vote, and an observer
    /// starts granting them.
    pub(crate) fetch_deadline: Instant,
    /// The time until which a response that arrives too slowly to restart the fetch timer keeps
    /// this follower from starting a pre-vote.
    pub(crate) receiving_until: Instant,
    /// The wait for the disk that keeps this follower from fetching, if any.
    pub(crate) disk_wait: Option<DiskWait>,
    /// Whether a Fetch from this leader has succeeded. If so, pre-votes are refused while the
    /// leader is alive.
    pub(crate) has_fetched: bool,
    /// Whether the leader has found this log to be a prefix of its own (see `standing`).
    pub(crate) is_log_confirmed: bool,
    /// Whether a Fetch to the leader's current address, not to a bootstrap server, has succeeded.
    pub(crate) has_reached_leader_address: bool,
    /// Whether the leader has responded as a Quorate node, and so is not a Kafka node.
    pub(crate) has_quorate_leader: bool,
    /// Whether the leader has resigned. If so, pre-votes are granted, and its responses no longer
    /// restart the fetch timer.
    pub(crate) leader_resigned: bool,
    /// Whether this follower has already postponed an election, or must not do so. It postpones at
    /// most once after each contact with the leader.
    pub(crate) has_postponed_election: bool,
    /// The state for starting an early pre-vote if the leader appears dead.
    pub(crate) early_pre_vote: EarlyPreVote,
    pub(crate) silence_timer: LeaderSilenceTimer,
    /// The high watermark last reported by this leader. It never decreases.
    pub(crate) leader_high_watermark: Option<Offset>,
    /// The lag that the leader last reported to this observer, and the time of the report.
    pub(crate) lag: Option<(Instant, Lag)>,
    /// The pipelined Fetch session, if the leader accepted one.
    pub(crate) pipeline_session: Option<FollowerSession>,
    /// The id of the pipelining session offered by the Fetch in flight.
    pub(crate) offered_session_id: Option<i64>,
    /// The snapshot download in progress, if any.
    pub(crate) snapshot_download: Option<SnapshotDownload>,
    /// Whether to download the leader's newest snapshot while keeping the local log.
    pub(crate) wants_snapshot: bool,
    /// The log start offset last reported by the leader.
    pub(crate) leader_log_start: Offset,
    /// The retention and compaction progress last reported by the leader.
    pub(crate) leader_cleanup_progress: Option<CleanupProgress>,
}

impl Follower {
    pub(crate) fn new(fetch_deadline: Instant) -> Self {
        Self {
            fetch_deadline,
            receiving_until: Instant::default(),
            disk_wait: None,
            has_fetched: false,
            is_log_confirmed: false,
            has_reached_leader_address: false,
            has_quorate_leader: false,
            leader_resigned: false,
            has_postponed_election: false,
            early_pre_vote: EarlyPreVote::default(),
            silence_timer: LeaderSilenceTimer::default(),
            leader_high_watermark: None,
            lag: None,
            pipeline_session: None,
            offered_session_id: None,
            snapshot_download: None,
            wants_snapshot: false,
            leader_log_start: Offset(0),
            leader_cleanup_progress: None,
        }
    }

    /// Returns the time at which this follower starts a pre-vote.
    pub(crate) fn next_deadline(&self) -> Instant {
        let timeout = match self.leader_resigned {
            true => self.fetch_deadline,
            false => self.fetch_deadline.max(self.receiving_until),
        };
        self.early_pre_vote.deadline.unwrap_or(timeout).min(timeout)
    }
}

impl Raft {
    /// Follows `leader_id` in `epoch`.
    pub(crate) fn become_follower(
        &mut self,
        now: Instant,
        epoch: Epoch,
        leader_id: NodeId,
        endpoint: Endpoint,
        reason: &'static str,
        out: &mut Outputs,
    ) {
        self.voter_process_table.leader_epoch = epoch;
        assert_ne!(leader_id, self.local_id(), "a replica followed itself");
        let voted = (epoch == self.epoch())
            .then_some(self.election_state().voted)
            .flatten();
        let fetch_deadline = now.plus_ms(self.config.fetch_timeout_ms);
        self.lost_elections = 0;
        self.check_transfer_outcome(now, Some(leader_id));
        let next = ElectionState {
            epoch,
            leader_id: Some(leader_id),
            voted,
        };
        let state = State::Follower(Follower::new(fetch_deadline));
        self.enter_role(state, next, Some(endpoint), reason, out);
    }

    /// Restarts the timers that wait for the leader, after a BeginQuorumEpoch or a successful or
    /// still arriving response to a Fetch or FetchSnapshot. The fetch timer is not restarted if the
    /// leader has resigned.
    ///
    /// Most errors do not count as contact, because a leader that only returns errors should be
    /// replaced.
    pub(crate) fn on_leader_contact(&mut self, now: Instant) {
        if self.restart_fetch_timer(now) {
            self.discovery.leader_contact_at = now;
        }
    }

    /// Restarts the fetch timer. Returns `false` if this replica is not a follower or its leader
    /// has resigned.
    fn restart_fetch_timer(&mut self, now: Instant) -> bool {
        self.reset_failure_detector(now);
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        if let State::Follower(follower) = &mut self.state
            && !follower.leader_resigned
        {
            follower.fetch_deadline = now.plus_ms(fetch_timeout_ms);
            follower.has_postponed_election = false;
            follower.early_pre_vote = EarlyPreVote::default();
            return true;
        }
        false
    }

    /// Schedules an election after the leader resigned. The delay depends on this replica's rank
    /// among the preferred successors (Kafka `KafkaRaftClient.endEpochElectionBackoff`).
    pub(crate) fn on_leader_resigned(&mut self, now: Instant, preferred: &[ReplicaKey]) {
        let place = preferred.iter().position(|key| {
            key.id == self.local_id()
                && (!key.directory_id.is_defined()
                    || key.directory_id == self.config.local.directory_id)
        });
        let max_ms = self.config.election_backoff_max_ms;
        let pause = match preferred {
            // A restarted leader names no successors, so there is nobody to wait for.
            [] => self
                .rng
                .next_below(self.config.election_early_jitter_ms + 1),
            _ => successor_backoff_ms(place, preferred.len(), max_ms),
        };
        // A leader names a last resort first if no other voter can take over.
        let is_needed = place == Some(0) && self.is_last_resort(self.local_id());
        match &mut self.state {
            State::Follower(follower) => {
                follower.leader_resigned = true;
                follower.fetch_deadline = now.plus_ms(pause);
                follower.has_postponed_election |= is_needed;
            }
            State::Prospective(prospective) => prospective.leader_resigned = true,
            _ => {}
        }
    }

    /// Starts this replica's pending election immediately, because a replica with a shorter log
    /// asked for a pre-vote after the leader resigned or died. Waiting for that replica would be
    /// pointless.
    pub(crate) fn preempt_lagging_candidate(&mut self, now: Instant) {
        let is_last_resort = self.is_last_resort(self.local_id());
        match &mut self.state {
            State::Follower(follower) => {
                if follower.leader_resigned || follower.has_postponed_election {
                    follower.fetch_deadline = follower.fetch_deadline.min(now);
                    follower.has_postponed_election = true;
                }
                if follower.early_pre_vote.deadline.is_some()
                    || follower.silence_timer.is_silent && self.voter_without_pre_vote.is_none()
                {
                    follower.early_pre_vote.deadline = Some(now);
                    follower.has_postponed_election |= is_last_resort;
                }
            }
            State::Resigned(resigned) if !resigned.leaves_election_to_successors => {
                resigned.election_deadline = resigned.election_deadline.min(now);
                resigned.campaigns_immediately = true;
            }
            _ => {}
        }
    }

    /// Handles a Fetch response of the current epoch as a follower. `from` need not be the leader.
    pub(crate) fn handle_fetch_response(
        &mut self,
        now: Instant,
        from: NodeId,
        response: &FetchResponse,
        batches: &[BatchMeta],
        voters: &[VotersRecord],
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) {
        let is_of_leader = response.leader.leader_id == self.leader_id()
            && (self.leader_id() == Some(from) || response.error.is_none());
        if !is_of_leader {
            self.end_follower_session();
            self.requests.back_off_briefly(now, from, &mut self.rng);
            return;
        }
        self.toggle_failure_detector(false, stamp);
        if !response.error.is_none() {
            self.end_follower_session();
            self.on_fetch_refused(now, from, response.error, out);
            return;
        }
        let is_from_leader_address = self.leader_id() == Some(from);
        if is_from_leader_address {
            self.on_leader_contact(now);
        } else {
            // The leader was reached only as a bootstrap server. Discovery continues, because
            // snapshots need the leader's own address.
            self.restart_fetch_timer(now);
        }
        self.on_voter_table_confirmed(now);
        self.adopt_leader_metadata(response, stamp);
        (self.has_abandoned_pre_vote, self.is_isolated) = (false, false);
        if !self.record_joined_epoch() {
            self.end_follower_session();
            self.requests.on_failure(now, from, &mut self.rng);
            return;
        }
        if let State::Follower(follower) = &mut self.state {
            // A session stays on its connection if the leader announces another address.
            follower.has_reached_leader_address |=
                is_from_leader_address && follower.pipeline_session.is_none();
            follower.has_quorate_leader = stamp.is_some_and(|stamp| stamp.is_leader);
            self.first_fetched_at.get_or_insert(now);
            follower.leader_log_start = response.log_start_offset;
            follower.leader_cleanup_progress = response.cleanup;
        }
        if let Some(id) = response.snapshot {
            match self.on_snapshot_offered(now, id, from, out) {
                true => self.requests.on_success(from),
                false => self.requests.on_failure(now, from, &mut self.rng),
            }
            return;
        }
        let end = self.log.end();
        let taken = match response.diverging {
            Some(diverging) => self.truncate_diverging_log(now, diverging, from, out),
            None if self.has_gap_before_batches(batches)
                && !(self.has_planted_bug(Mutant::GapAppended) && batches[0].base_offset > end) =>
            {
                true
            }
            None => self.append_fetched_records(response, batches, from, voters, out),
        };
        self.update_session(response, self.log.end() > end);
        self.is_refused = !taken;
        if let State::Follower(follower) = &mut self.state {
            follower.has_fetched = true;
            follower.is_log_confirmed = taken && response.diverging.is_none();
            follower.lag = response.lag.map(|lag| (now, lag)).or(follower.lag);
            let log_end = self.log.end();
            let committed = follower.leader_high_watermark;
            if follower.is_log_confirmed && committed.is_some_and(|offset| offset <= log_end) {
                self.caught_up_at = Some(now);
            }
        }
        self.toggle_failure_detector(taken && self.leader_id() == Some(from), stamp);
        if taken {
            self.requests.on_success(from);
        } else {
            self.requests.on_failure(now, from, &mut self.rng);
        }
    }

    /// Handles an error response from the leader. An error saying that it no longer leads is
    /// treated as a resignation, because its EndQuorumEpoch may be late or lost.
    pub(crate) fn on_fetch_refused(
        &mut self,
        now: Instant,
        from: NodeId,
        error: ErrorCode,
        out: &mut Outputs,
    ) {
        self.requests.on_failure(now, from, &mut self.rng);
        if error == ErrorCode::OFFSET_OUT_OF_RANGE {
            let what = "the leader lacks records and has no snapshot of them";
            self.report_conflict(what, Some(from), out);
            self.note_refusal(from);
        }
        let gave_up = [
            ErrorCode::NOT_LEADER_OR_FOLLOWER,
            ErrorCode::BROKER_NOT_AVAILABLE,
        ];
        // The leader does not accept this process as a voter (see `identity`), and the others would
        // not elect it. So it waits until it is accepted or the leader is gone.
        let is_not_accepted = [
            ErrorCode::INVALID_VOTER_KEY,
            ErrorCode::DUPLICATE_VOTER,
            ErrorCode::INCONSISTENT_VOTER_SET,
        ];
        if is_not_accepted.contains(&error) {
            self.on_leader_contact(now);
            self.note_refusal(from);
        }
        if let State::Follower(follower) = &mut self.state {
            follower.silence_timer.has_error_response = true;
        }
        if !gave_up.contains(&error) {
            return;
        }
        // The ranking of the successors may be stuck on the leader's link.
        let pause = match self.is_demoted(now, self.local_id()) {
            true => self.config.election_backoff_max_ms,
            false => 1 + self.rng.next_below(self.config.election_backoff_max_ms),
        };
        if let State::Follower(follower) = &mut self.state
            && !follower.leader_resigned
        {
            follower.leader_resigned = true;
            follower.fetch_deadline = follower.fetch_deadline.min(now.plus_ms(pause));
        }
    }

    /// Appends the acceptable batches of a Fetch response, and applies its high watermark. Returns
    /// `false` if the batches were all rejected.
    fn append_fetched_records(
        &mut self,
        response: &FetchResponse,
        batches: &[BatchMeta],
        from: NodeId,
        voters: &[VotersRecord],
        out: &mut Outputs,
    ) -> bool {
        let mut acceptable = count_acceptable_batches(&self.log, self.epoch(), batches);
        if self.has_planted_bug(Mutant::GapAppended)
            && batches
                .first()
                .is_some_and(|first| first.base_offset > self.log.end())
        {
            acceptable = Some(batches.len());
        }
        let Some(count) = acceptable else {
            self.report_conflict("batches that do not continue the log", Some(from), out);
            return false;
        };
        if count > 0 {
            for run in batches[..count].chunk_by(|one, next| one.epoch == next.epoch) {
                let last = &run[run.len() - 1];
                self.log.extend_to_offset(last.end_offset, last.epoch);
            }
            self.adopt_fetched_voters(voters);
            out.push(Output::AppendFetched { count });
            if self.has_planted_bug(Mutant::FollowerAcknowledgesUnflushed)
                || self.has_planted_bug(Mutant::PipelineAcknowledgesUnflushed)
                    && self.is_pipelining()
            {
                self.log.on_flushed(self.log.generation(), self.log.end());
            }
            #[cfg(feature = "mutants")]
            if self.has_planted_bug(Mutant::StaleFlushed) {
                let flushed = self.flushed_before_truncation.min(self.log.end());
                self.log.on_flushed(self.log.generation(), flushed);
            }
        }
        self.on_leader_high_watermark(response.high_watermark, from, out);
        let is_progress = batches.is_empty() || count > 0;
        if !is_progress {
            self.report_conflict(
                "batches of a newer epoch than the leader's",
                Some(from),
                out,
            );
        }
        is_progress
    }

    /// Applies the voters records contained in the batches that were just appended.
    fn adopt_fetched_voters(&mut self, voters: &[VotersRecord]) {
        let end = self.log.end();
        for record in voters {
            if record.offset < end {
                self.voters.push(record.clone());
                self.forget_former_voters();
            }
        }
    }

    /// Advances the local high watermark to the leader's, capped at the local log end.
    fn on_leader_high_watermark(
        &mut self,
        high_watermark: Option<Offset>,
        from: NodeId,
        out: &mut Outputs,
    ) {
        let State::Follower(follower) = &mut self.state else {
            return;
        };
        let known = follower.leader_high_watermark;
        match (high_watermark, known) {
            (None, None) => {}
            (None, Some(_)) => {
                self.report_conflict(
                    "a response lacks the leader's high watermark",
                    Some(from),
                    out,
                );
            }
            (Some(next), known)
                if next < known.unwrap_or(next) || next < self.committed_offset.unwrap_or(next) =>
            {
                self.report_conflict("the leader's high watermark went back", Some(from), out);
            }
            (Some(next), _) => {
                follower.leader_high_watermark = Some(next);
                let known = next.min(self.log.end());
                // The local log may still be empty.
                if known > Offset(0) {
                    self.advance_committed_offset(known, out);
                }
            }
        }
    }

    /// Truncates a diverging log, and returns whether it did (KIP-595, FetchResponse; Kafka
    /// `ReplicatedLog.truncateToEndOffset`). A truncation that would remove committed records is
    /// refused.
    fn truncate_diverging_log(
        &mut self,
        now: Instant,
        diverging: OffsetAndEpoch,
        from: NodeId,
        out: &mut Outputs,
    ) -> bool {
        if diverging.offset < Offset(0) || diverging.epoch < Epoch(0) {
            self.report_conflict("a diverging epoch out of range", Some(from), out);
            return false;
        }
        let mut end = self.verified_truncation_offset(diverging);
        let mut kept = self.known_committed_offset().max(self.log.start());
        if self.has_planted_bug(Mutant::CutsCommitted) {
            (end, kept) = (self.log.start(), self.log.start());
        }
        if end < kept || diverging.offset < kept {
            self.refuse_leader_that_lacks(now, kept, from, out);
            return false;
        }
        if end >= self.log.end() {
            self.report_conflict("a divergence beyond the log end", Some(from), out);
            return false;
        }
        #[cfg(feature = "mutants")]
        if self.has_planted_bug(Mutant::StaleFlushed) {
            self.flushed_before_truncation = self.log.flushed_offset();
        }
        let generation = self.log.truncate_to(end);
        if !self.has_planted_bug(Mutant::TruncationKeepsVoters) {
            self.voters.truncate_to(end);
        }
        self.forget_former_voters();
        out.push(Output::Truncate {
            end_offset: end,
            generation,
        });
        true
    }

    /// Refuses the leader, because it lacks some of the committed records before `committed`.
    pub(crate) fn refuse_leader_that_lacks(
        &mut self,
        now: Instant,
        committed: Offset,
        from: NodeId,
        out: &mut Outputs,
    ) {
        self.refuse_votes_for_current_epoch();
        self.note_refusal_of_leader();
        let reason = PeerRejectionReason::LacksCommitted { committed };
        self.reject_peer(now, from, reason, out);
    }
}

/// Returns how many batches to append, stopping at the first one from an epoch newer than `epoch`.
/// Returns `None` if the batches do not continue the log.
fn count_acceptable_batches(log: &LogView, epoch: Epoch, batches: &[BatchMeta]) -> Option<usize> {
    let (mut end, mut last_epoch) = (log.end(), log.last_epoch());
    for (index, batch) in batches.iter().enumerate() {
        if batch.epoch > epoch {
            return Some(index);
        }
        let records = batch.end_offset.0.checked_sub(batch.base_offset.0)?;
        let is_next = batch.base_offset == end && batch.epoch >= last_epoch;
        if !is_next || !(1..=BATCH_RECORDS_MAX).contains(&records) {
            return None;
        }
        (end, last_epoch) = (batch.end_offset, batch.epoch);
    }
    Some(batches.len())
}

/// Returns the election delay of the successor ranked `place` out of `count`. The first has none,
/// later ones double up to `max_ms`, and unlisted replicas wait for `max_ms`.
fn successor_backoff_ms(place: Option<usize>, count: usize, max_ms: u64) -> u64 {
    let shift = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    match place {
        None => max_ms,
        Some(0) => 0,
        Some(place) => {
            let base = max_ms.checked_shr(shift(count - 1)).unwrap_or(0);
            let factor = 1u64.checked_shl(shift(place - 1)).unwrap_or(u64::MAX);
            base.saturating_mul(factor).min(max_ms)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::LogState;
    use quorate_types::EpochStart;

    fn log_of_ten() -> LogView {
        LogView::new(LogState {
            start_offset: Offset(0),
            end_offset: Offset(10),
            epochs: [EpochStart {
                epoch: Epoch(3),
                start_offset: Offset(0),
            }]
            .to_vec(),
        })
    }

    fn batch(base: i64, end: i64, epoch: i32) -> BatchMeta {
        BatchMeta {
            base_offset: Offset(base),
            end_offset: Offset(end),
            epoch: Epoch(epoch),
        }
    }

    fn accepted(batches: &[BatchMeta]) -> Option<usize> {
        count_acceptable_batches(&log_of_ten(), Epoch(5), batches)
    }

    #[test]
    fn fetched_batches_must_be_contiguous_with_the_log_and_each_other() {
        assert_eq!(accepted(&[]), Some(0));
        assert_eq!(accepted(&[batch(10, 12, 3), batch(12, 13, 5)]), Some(2));
        assert_eq!(accepted(&[batch(9, 12, 3)]), None);
        assert_eq!(accepted(&[batch(11, 12, 3)]), None);
        assert_eq!(accepted(&[batch(10, 12, 3), batch(13, 14, 3)]), None);
        assert_eq!(accepted(&[batch(10, 10, 3)]), None);
        assert_eq!(accepted(&[batch(10, 9, 3)]), None);
        assert_eq!(accepted(&[batch(10, i64::MAX, 3)]), None);
        assert_eq!(accepted(&[batch(i64::MIN, i64::MAX, 3)]), None);
    }

    #[test]
    fn batch_epochs_must_not_decrease() {
        assert_eq!(accepted(&[batch(10, 12, 2)]), None);
        assert_eq!(accepted(&[batch(10, 12, 5), batch(12, 13, 4)]), None);
    }

    /// Conformance 155, 284. Checks that a follower drops the fetched batches starting at the first
    /// one whose epoch is newer than its own.
    #[test]
    fn follower_drops_fetched_batches_from_an_epoch_newer_than_its_own() {
        let batches = [batch(10, 12, 3), batch(12, 13, 6), batch(13, 14, 6)];
        assert_eq!(accepted(&batches), Some(1));
        assert_eq!(accepted(&batches[1..]), Some(0));
    }

    /// Conformance 169. Checks that the election delays of a resigned leader's successors increase
    /// with their rank.
    #[test]
    fn successors_campaign_with_increasing_backoff() {
        let pauses = |count| {
            let places = (0..count).map(Some).chain([None]);
            let pause = |place| successor_backoff_ms(place, count, 1000);
            places.map(pause).collect::<alloc::vec::Vec<_>>()
        };
        assert_eq!(pauses(1), [0, 1000]);
        assert_eq!(pauses(2), [0, 500, 1000]);
        assert_eq!(pauses(4), [0, 125, 250, 500, 1000]);
        assert_eq!(successor_backoff_ms(Some(90), 100, 1000), 0);
    }
}
