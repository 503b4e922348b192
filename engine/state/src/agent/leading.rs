//! The leader's handling of Propose requests from other nodes.
//!
//! The leader keeps a session for each sending process, with the highest proposal number it has
//! handled. It skips resent proposals and rejects a request whose predecessor has not arrived, so
//! each proposal is appended at most once and in order. The response waits until the proposals are
//! committed and, for reads, until leadership is confirmed. All sessions are discarded when the
//! epoch ends.

use super::context::{Context, HOLD_MS, NO_MAJORITY, NOT_LEADER, Outbox, Requester, number_of};
use super::pace::{Pace, STALL_MS};
use super::roster::Roster;
use quorate_format::inspect_proposed;
use quorate_raft::{ErrorCode, Instant, NodeId, Offset, Round};
use quorate_replica::replica::ProduceError;
use quorate_wire::ApiKey;
use quorate_wire::propose::{NodeState, Numbers, ProposeRequest, ProposeResponse};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering;

/// Maximum number of rejected sequence number ranges that the leader remembers per proposing
/// process. A range is forgotten once that process acknowledges the rejection.
const REFUSED_RANGES_MAX: usize = 256;
/// How far a newly elected leader's state machine may lag before the node transfers leadership. A
/// lagging node can win because elections compare only logs, not applied offsets.
const NEW_LEADER_LAG_MS: u64 = 2_000;
/// Delay before an unsuccessful leadership transfer is retried.
const TRANSFER_RETRY_MS: u64 = 3_000;

/// The leader's deduplication state for the proposals of one process.
#[derive(Default)]
struct Session {
    handled: i64,
    /// The end offset of the last proposal that was appended for this sender.
    end: Offset,
    refused: Vec<Numbers>,
}

struct Waiting {
    to: Requester,
    response: ProposeResponse,
    round: Option<Round>,
    end: Offset,
    deadline: Instant,
}

#[derive(Default)]
pub(super) struct Leading {
    sessions: BTreeMap<(NodeId, i64), Session>,
    waiting: VecDeque<Waiting>,
    pub roster: Roster,
    transfer_at: Instant,
}

impl Leading {
    /// Handles a Propose request from another node.
    ///
    /// If the request reports the sender's version and state hashes, `own` must hold the same data
    /// for this leader, to be included in the response.
    pub(super) fn handle_propose(
        &mut self,
        cx: &mut Context,
        to: Requester,
        mut request: ProposeRequest,
        own: Option<NodeState>,
    ) {
        let sender = match cx.sender(request.epoch, request.node_id, request.start) {
            Ok(sender) => sender,
            Err(text) => return cx.out.redirect(to, ApiKey::Propose, text),
        };
        let is_voter = cx.raft().voters().contains(sender);
        self.roster
            .record_report(cx.now.instant, &mut request, is_voter);
        let states = own.map_or(Vec::new(), |own| self.roster.states_of_voters(cx, own));
        // Start the round before appending, so that the acknowledgements of the appends also
        // confirm it.
        let round = request
            .has_reads
            .then(|| cx.replica.begin_round(cx.now))
            .flatten();
        let session = self.sessions.entry((sender.id, request.start)).or_default();
        let last_error = session.append(cx, &request).err();
        let mut response = ProposeResponse {
            handled: session.handled,
            refused: session.refused.clone(),
            states,
            ..Default::default()
        };
        if last_error.is_some() {
            (response.error_code, response.error_message) =
                (ErrorCode::NOT_ENOUGH_REPLICAS, last_error);
            return cx.out.respond(to, response);
        }
        self.waiting.push_back(Waiting {
            to,
            response,
            round,
            // A read does not wait for the proposals of earlier requests, which may never commit.
            end: if request
                .batches
                .as_ref()
                .is_some_and(|batches| !batches.is_empty())
            {
                session.end
            } else {
                Offset(0)
            },
            deadline: cx.now.instant.plus_ms(HOLD_MS),
        });
    }

    /// Transfers leadership to the voter that has applied the most, if the local state machine lags
    /// too far.
    pub(super) fn maybe_transfer_leadership(&mut self, cx: &mut Context, own: Pace) {
        let now = cx.now.instant;
        let has_served = cx
            .progress
            .was_notified_of_leadership(cx.raft().epoch().0.cast_unsigned());
        let lag_max_ms = if has_served {
            STALL_MS
        } else {
            NEW_LEADER_LAG_MS
        };
        if own.lag_ms < lag_max_ms || now < self.transfer_at {
            return;
        }
        let best = self.roster.successors(now).max().map(|(_, id)| id);
        let successor = if cx.progress.is_in_request.load(Ordering::Acquire) && has_served {
            // A request that blocks this state machine may block the next leader's too. Transfer
            // only while a majority is unaffected.
            best.filter(|_| self.roster.successors(now).count() >= cx.raft().voters().majority())
        } else {
            best.or_else(|| {
                (own.lag_ms >= STALL_MS).then(|| self.roster.voter_without_apply_progress(now))?
            })
        };
        if let Some(successor) = successor {
            tracing::warn!(
                lag_ms = own.lag_ms,
                successor,
                "the state machine of this leader does not keep up with the log, so the node \
                 transfers leadership"
            );
            self.transfer_at = now.plus_ms(TRANSFER_RETRY_MS);
            cx.replica.hand_over_for_state(cx.now, successor);
        }
    }

    /// Answers each waiting Propose request whose proposals have committed. A request with reads
    /// also waits until a majority has confirmed this node's leadership. Requests past their
    /// deadline get a timeout error.
    pub(super) fn respond(&mut self, cx: &mut Context, majority_applied: Option<Offset>) {
        let committed = cx.committed_as_leader();
        self.waiting.retain_mut(|one| {
            let is_confirmed = || one.round.is_none_or(|round| cx.raft().is_confirmed(round));
            match committed.filter(|committed| *committed >= one.end && is_confirmed()) {
                Some(committed) => {
                    one.response.committed = committed;
                    one.response.applied = majority_applied.unwrap_or(Offset(-1));
                }
                None if one.deadline > cx.now.instant => return true,
                None => {
                    one.response.error_code = ErrorCode::REQUEST_TIMED_OUT;
                    one.response.error_message = Some(NO_MAJORITY.to_owned());
                }
            }
            cx.out.respond(one.to, std::mem::take(&mut one.response));
            false
        });
    }

    pub(super) fn end(&mut self, out: &mut Outbox) {
        for one in std::mem::take(self).waiting {
            out.redirect(one.to, ApiKey::Propose, NOT_LEADER);
        }
    }

    /// Checks that only a leader holds deduplication state or waiting requests, and that the ranges
    /// of rejected sequence numbers are well-formed.
    pub(super) fn check_invariants(&self, leads: bool) {
        assert!(leads || self.sessions.is_empty() && self.waiting.is_empty());
        for session in self.sessions.values() {
            assert!(session.refused.len() <= REFUSED_RANGES_MAX);
            assert!(session.refused.is_sorted_by(|a, b| a.last < b.first));
            for range in &session.refused {
                assert!(range.first <= range.last && range.last <= session.handled);
            }
        }
    }
}

impl Session {
    /// Appends the proposals in `request` to the log, skipping duplicates. On error, the sender
    /// must resend the remaining proposals, and the message says why.
    fn append(&mut self, cx: &mut Context, request: &ProposeRequest) -> Result<(), String> {
        self.refused.retain(|row| row.last > request.known);
        if request.after > self.handled {
            return Err("an earlier request has not reached the leader".to_owned());
        }
        let mut rest = request.batches.as_deref().unwrap_or_default();
        if !rest.is_empty() && !cx.disk_has_space() {
            return Err("the leader's disk is not keeping up with appends".to_owned());
        }
        while !rest.is_empty() {
            let header = inspect_proposed(rest).map_err(|error| error.to_string())?;
            let batch = rest.split_off(..header.size).expect("it is whole");
            let number = number_of(header.base_sequence, request.last);
            if number <= self.handled {
                continue;
            }
            match cx
                .replica
                .append_proposal(cx.now, batch, header.count.unsigned_abs())
            {
                Ok(()) => self.end = cx.raft().log_end_offset(),
                Err(ProduceError::QuotaUsedUp { .. })
                    if self.refused.len() < REFUSED_RANGES_MAX =>
                {
                    match self
                        .refused
                        .last_mut()
                        .filter(|row| row.last == self.handled)
                    {
                        Some(row) => row.last = number,
                        None => self.refused.push(Numbers {
                            first: number,
                            last: number,
                        }),
                    }
                }
                Err(error) => return Err(format!("the leader reports: {error}")),
            }
            self.handled = number;
        }
        assert!(
            self.refused
                .last()
                .is_none_or(|row| row.last <= self.handled)
        );
        Ok(())
    }
}
