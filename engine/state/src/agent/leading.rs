//! The leader's handling of Propose requests from other nodes.
//!
//! The leader keeps a session for each sending process, with the highest proposal number it has
//! handled. It skips resent proposals and rejects a request whose predecessor has not arrived, so
//! each proposal is appended at most once and in order. The response waits until the proposals are
//! committed and, for reads, until leadership is confirmed. All sessions are discarded when the
//! epoch ends.

use super::context::{
    Context, MAJORITY_WAIT_TIMEOUT_MS, NO_MAJORITY_MESSAGE, NOT_LEADER_MESSAGE, Outbox, Requester,
    expand_sequence_number,
};
use super::pace::{APPLY_STALL_THRESHOLD_MS, NodeApplyProgress};
use super::roster::PeerReports;
use quorate_format::validate_proposed_batch;
use quorate_raft::{ConfirmationRound, ErrorCode, Instant, NodeId, Offset};
use quorate_replica::replica::ProduceError;
use quorate_wire::ApiKey;
use quorate_wire::propose::{NodeState, Numbers, ProposeRequest, ProposeResponse};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering;

/// Maximum number of rejected sequence number ranges that the leader remembers per proposing
/// process. A range is forgotten once that process acknowledges the rejection.
const REJECTED_SEQUENCE_RANGES_MAX: usize = 256;
/// The number of sessions at which the leader ends its epoch. No session can be dropped sooner,
/// because its process may only be paused, and would then have a proposal appended twice.
const PROPOSER_SESSIONS_MAX: usize = 16_384;
/// How far a newly elected leader's state machine may lag before the node transfers leadership. A
/// lagging node can win because elections compare only logs, not applied offsets.
const NEW_LEADER_APPLY_LAG_MAX_MS: u64 = 2_000;
/// Delay before an unsuccessful leadership transfer is retried.
const TRANSFER_RETRY_MS: u64 = 3_000;

/// The leader's deduplication state for the proposals of one process.
#[derive(Default)]
struct ProposerSession {
    last_handled_sequence: i64,
    /// The end offset of the last proposal that was appended for this sender.
    last_proposal_end_offset: Offset,
    rejected_sequence_ranges: Vec<Numbers>,
}

struct PendingProposeResponse {
    requester: Requester,
    response: ProposeResponse,
    confirmation_round: Option<ConfirmationRound>,
    awaited_high_watermark: Offset,
    deadline: Instant,
}

#[derive(Default)]
pub(super) struct LeaderState {
    proposer_sessions: BTreeMap<(NodeId, i64), ProposerSession>,
    pending_responses: VecDeque<PendingProposeResponse>,
    pub peer_reports: PeerReports,
    next_transfer_attempt_at: Instant,
}

impl LeaderState {
    /// Handles a Propose request from another node.
    ///
    /// If the request reports the sender's version and state hashes, `own` must hold the same data
    /// for this leader, to be included in the response.
    pub(super) fn handle_propose(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        mut request: ProposeRequest,
        own: Option<NodeState>,
    ) {
        let sender = match cx.identify_sender(request.epoch, request.node_id, request.start) {
            Ok(sender) => sender,
            Err(text) => {
                return cx
                    .outbox
                    .respond_not_leader(requester, ApiKey::Propose, text);
            }
        };
        let is_voter = cx.raft().voters().contains(sender);
        self.peer_reports
            .record_report(cx.now.instant, &mut request, is_voter);
        let states = own.map_or(Vec::new(), |own| self.peer_reports.voter_states(cx, own));
        // Start the round before appending, so that the acknowledgements of the appends also
        // confirm it.
        let confirmation_round = request
            .has_reads
            .then(|| cx.replica.begin_confirmation_round(cx.now))
            .flatten();
        let session = self
            .proposer_sessions
            .entry((sender.id, request.start))
            .or_default();
        let last_error = session.append_proposals(cx, &request).err();
        let mut response = ProposeResponse {
            handled: session.last_handled_sequence,
            refused: session.rejected_sequence_ranges.clone(),
            states,
            ..Default::default()
        };
        if last_error.is_some() {
            (response.error_code, response.error_message) =
                (ErrorCode::NOT_ENOUGH_REPLICAS, last_error);
            return cx.outbox.respond(requester, response);
        }
        self.pending_responses.push_back(PendingProposeResponse {
            requester,
            response,
            confirmation_round,
            // A read does not wait for the proposals of earlier requests, which may never commit.
            awaited_high_watermark: if request
                .batches
                .as_ref()
                .is_some_and(|batches| !batches.is_empty())
            {
                session.last_proposal_end_offset
            } else {
                Offset(0)
            },
            deadline: cx.now.instant.plus_ms(MAJORITY_WAIT_TIMEOUT_MS),
        });
    }

    /// Transfers leadership to the voter that has applied the most, if the local state machine lags
    /// too far. Also ends an epoch whose sessions take too much memory.
    pub(super) fn maybe_transfer_leadership(&mut self, cx: &mut Context, own: NodeApplyProgress) {
        if self.proposer_sessions.len() >= PROPOSER_SESSIONS_MAX {
            let reason = "too many processes have proposed in this epoch";
            return cx.replica.end_own_epoch(cx.now, reason);
        }
        let now = cx.now.instant;
        let has_served = cx
            .shared_progress
            .was_notified_of_leadership(cx.raft().epoch().0.cast_unsigned());
        let lag_max_ms = if has_served {
            APPLY_STALL_THRESHOLD_MS
        } else {
            NEW_LEADER_APPLY_LAG_MAX_MS
        };
        if own.lag_ms < lag_max_ms || now < self.next_transfer_attempt_at {
            return;
        }
        let best = self
            .peer_reports
            .leader_transfer_candidates(now)
            .max_by_key(|&(applied, id)| (!cx.raft().is_last_resort(id), applied, id))
            .map(|(_, id)| id);
        let successor = if cx
            .shared_progress
            .is_handling_request
            .load(Ordering::Acquire)
            && has_served
        {
            // A request that blocks this state machine may block the next leader's too. Transfer
            // only while a majority is unaffected.
            best.filter(|_| {
                self.peer_reports.leader_transfer_candidates(now).count()
                    >= cx.raft().voters().majority()
            })
        } else {
            best
        };
        if let Some(successor) = successor {
            tracing::warn!(
                lag_ms = own.lag_ms,
                successor,
                "the state machine of this leader does not keep up with the log, so the node \
                 transfers leadership"
            );
            self.next_transfer_attempt_at = now.plus_ms(TRANSFER_RETRY_MS);
            cx.replica.transfer_leadership_on_lag(cx.now, successor);
        }
    }

    /// Answers each waiting Propose request whose proposals have committed. A request with reads
    /// also waits until a majority has confirmed this node's leadership. Requests past their
    /// deadline get a timeout error.
    pub(super) fn send_ready_responses(
        &mut self,
        cx: &mut Context,
        majority_applied: Option<Offset>,
    ) {
        let committed = cx.high_watermark_if_leader();
        self.pending_responses.retain_mut(|one| {
            let is_confirmed = || {
                one.confirmation_round
                    .is_none_or(|round| cx.raft().is_leadership_confirmed(round))
            };
            match committed
                .filter(|committed| *committed >= one.awaited_high_watermark && is_confirmed())
            {
                Some(committed) => {
                    one.response.committed = committed;
                    one.response.applied = majority_applied.unwrap_or(Offset(-1));
                }
                None if one.deadline > cx.now.instant => return true,
                None => {
                    one.response.error_code = ErrorCode::REQUEST_TIMED_OUT;
                    one.response.error_message = Some(NO_MAJORITY_MESSAGE.to_owned());
                }
            }
            cx.outbox
                .respond(one.requester, std::mem::take(&mut one.response));
            false
        });
    }

    pub(super) fn on_leadership_lost(&mut self, out: &mut Outbox) {
        for one in std::mem::take(self).pending_responses {
            out.respond_not_leader(one.requester, ApiKey::Propose, NOT_LEADER_MESSAGE);
        }
    }

    /// Checks that only a leader holds deduplication state or waiting requests, and that the ranges
    /// of rejected sequence numbers are well-formed.
    pub(super) fn check_invariants(&self, leads: bool) {
        assert!(leads || self.proposer_sessions.is_empty() && self.pending_responses.is_empty());
        for session in self.proposer_sessions.values() {
            assert!(session.rejected_sequence_ranges.len() <= REJECTED_SEQUENCE_RANGES_MAX);
            assert!(
                session
                    .rejected_sequence_ranges
                    .is_sorted_by(|a, b| a.last < b.first)
            );
            for range in &session.rejected_sequence_ranges {
                assert!(range.first <= range.last && range.last <= session.last_handled_sequence);
            }
        }
    }
}

impl ProposerSession {
    /// Appends the proposals in `request` to the log, skipping duplicates. On error, the sender
    /// must resend the remaining proposals, and the message says why.
    fn append_proposals(
        &mut self,
        cx: &mut Context,
        request: &ProposeRequest,
    ) -> Result<(), String> {
        self.rejected_sequence_ranges
            .retain(|row| row.last > request.known);
        if request.after > self.last_handled_sequence {
            return Err("an earlier request has not reached the leader".to_owned());
        }
        let mut rest = request.batches.as_deref().unwrap_or_default();
        if !rest.is_empty() && !cx.disk_has_space() {
            return Err("the leader's disk is not keeping up with appends".to_owned());
        }
        while !rest.is_empty() {
            let header = validate_proposed_batch(rest).map_err(|error| error.to_string())?;
            let batch = rest.split_off(..header.size).expect("it is whole");
            let number = expand_sequence_number(header.base_sequence, request.last);
            if number <= self.last_handled_sequence {
                continue;
            }
            match cx
                .replica
                .append_proposal(cx.now, batch, header.count.unsigned_abs())
            {
                Ok(()) => self.last_proposal_end_offset = cx.raft().log_end_offset(),
                Err(ProduceError::QuotaUsedUp { .. })
                    if self.rejected_sequence_ranges.len() < REJECTED_SEQUENCE_RANGES_MAX =>
                {
                    match self
                        .rejected_sequence_ranges
                        .last_mut()
                        .filter(|row| row.last == self.last_handled_sequence)
                    {
                        Some(row) => row.last = number,
                        None => self.rejected_sequence_ranges.push(Numbers {
                            first: number,
                            last: number,
                        }),
                    }
                }
                Err(error) => return Err(format!("the leader reports: {error}")),
            }
            self.last_handled_sequence = number;
        }
        assert!(
            self.rejected_sequence_ranges
                .last()
                .is_none_or(|row| row.last <= self.last_handled_sequence)
        );
        Ok(())
    }
}
