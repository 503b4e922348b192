//! A leader serves the Propose requests of other nodes. All of this is forgotten with its epoch.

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

/// Rows of refused proposals that a node may leave unacknowledged.
const REFUSED_MAX: usize = 256;
/// An election knows nothing of states. A winner whose state is so far behind gives way at once.
const NEW_LEADER_LAG_MS: u64 = 2_000;
/// The pause after a hand-over that has not ended this leadership.
const HAND_OVER_AGAIN_MS: u64 = 3_000;

/// The proposals of one process.
#[derive(Default)]
struct Session {
    handled: i64,
    /// The end of the last one in the log.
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
    hand_over_at: Instant,
}

impl Leading {
    /// `own` is the state of this node, if the request has one.
    pub(super) fn take(
        &mut self,
        cx: &mut Context,
        to: Requester,
        mut request: ProposeRequest,
        own: Option<NodeState>,
    ) {
        let sender = match cx.sender(request.epoch, request.node_id, request.start) {
            Ok(sender) => sender,
            Err(text) => return cx.out.send_away(to, ApiKey::Propose, text),
        };
        let is_voter = cx.raft().voters().contains(sender);
        self.roster.hear(cx.now.instant, &mut request, is_voter);
        let states = own.map_or(Vec::new(), |own| self.roster.states_of_voters(cx, own));
        // Before the appends, so that their acknowledgements count for it.
        let round = request
            .has_reads
            .then(|| cx.replica.begin_round(cx.now))
            .flatten();
        let session = self.sessions.entry((sender.id, request.start)).or_default();
        let trouble = session.append(cx, &request).err();
        let mut response = ProposeResponse {
            handled: session.handled,
            refused: session.refused.clone(),
            states,
            ..Default::default()
        };
        if trouble.is_some() {
            (response.error_code, response.error_message) =
                (ErrorCode::NOT_ENOUGH_REPLICAS, trouble);
            return cx.out.respond(to, response);
        }
        self.waiting.push_back(Waiting {
            to,
            response,
            round,
            end: session.end,
            deadline: cx.now.instant.plus_ms(HOLD_MS),
        });
    }

    /// Hands over to the voter whose state is furthest, if the `own` state is far behind.
    pub(super) fn maybe_hand_over(&mut self, cx: &mut Context, own: Pace) {
        let now = cx.now.instant;
        let has_served = cx
            .progress
            .has_state_led(cx.raft().epoch().0.cast_unsigned());
        let lag_max_ms = if has_served {
            STALL_MS
        } else {
            NEW_LEADER_LAG_MS
        };
        if own.lag_ms < lag_max_ms || now < self.hand_over_at {
            return;
        }
        let best = self.roster.successors(now).max().map(|(_, id)| id);
        let successor = match cx.progress.is_in_request.load(Ordering::Acquire) && has_served {
            // A request that blocks one state may block the next. So it gets only one other chance.
            true => best
                .filter(|_| self.roster.successors(now).count() >= cx.raft().voters().majority()),
            false => best.or_else(|| {
                (own.lag_ms >= STALL_MS).then(|| self.roster.voter_without_pace(now))?
            }),
        };
        if let Some(successor) = successor {
            tracing::warn!(
                lag_ms = own.lag_ms,
                successor,
                "the state of this leader does not keep up, so it hands the leadership over"
            );
            self.hand_over_at = now.plus_ms(HAND_OVER_AGAIN_MS);
            cx.replica.hand_over_for_state(cx.now, successor);
        }
    }

    /// Responds to the requests that are committed and confirmed, or late.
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
            out.send_away(one.to, ApiKey::Propose, NOT_LEADER);
        }
    }
}

impl Session {
    /// Appends the batches that are new. The error says why the rest must be sent again.
    fn append(&mut self, cx: &mut Context, request: &ProposeRequest) -> Result<(), String> {
        self.refused.retain(|row| row.last > request.known);
        if request.after > self.handled {
            return Err("an earlier request has not reached the leader".to_owned());
        }
        let mut rest = request.batches.as_deref().unwrap_or_default();
        if !rest.is_empty() && !cx.disk_has_room() {
            return Err("the disk of the leader is behind".to_owned());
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
                Err(ProduceError::QuotaUsedUp { .. }) if self.refused.len() < REFUSED_MAX => {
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
                Err(error) => return Err(format!("the leader says: {error}")),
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
