//! Handles changes to users and ACL rules on the leader, and `quorate security switch`, which moves
//! them from files into the log.
//!
//! Access control computes the edits, and the leader appends them as a record. The response waits
//! for the commit even if nothing changes, because only a commit proves that this leader's tables
//! were current. It then waits briefly for a second, empty record to reach the other voters. That
//! record brings them the new high watermark, so a new user can log in at any of them.

use super::access_import::{AccessImport, append, refused, timeout_refusal};
use super::broker::Broker;
use super::context::{Context, PendingRequests, Requester};
use super::refusals::{Refusal, features_response, not_leader};
use crate::replica::Replica;
use crate::work::response::Answer;
use quorate_raft::{Instant, Offset};
use quorate_security::{answer_without_security, is_in_use};
use quorate_wire::update_features::{ACCESS_FEATURE, UpdateFeaturesRequest};
use quorate_wire::{ApiRequest, ApiResponse};

/// Timeout for committing a change. It is below the 5 s for which the CLI waits for a response.
const COMMIT_WAIT_MS: u64 = 4_000;

/// Maximum time that a response is delayed while a committed change propagates to other voters.
const PROPAGATION_WAIT_MS: u64 = 500;

/// Interval at which pending changes are retried.
const RETRY_MS: u64 = 50;

/// Maximum number of pending changes.
const WAITING_MAX: usize = 1024;

enum Step {
    /// Waiting for the log version upgrade and the import of the security files, which must have
    /// the given checksum.
    Gate(i64),
    /// Waiting for the high watermark to reach the given offset, which makes the response valid.
    Commit(Offset, Box<ApiResponse>),
    /// Waiting for the other voters to replicate the log up to the given offset.
    Propagate(Offset, Box<ApiResponse>),
}

struct Change {
    requester: Requester,
    request: ApiRequest,
    step: Step,
    deadline: Instant,
}

#[derive(Default)]
pub(super) struct AccessChanges {
    waiting: Vec<Change>,
    retry_at: Option<Instant>,
    import: AccessImport,
}

impl PendingRequests for AccessChanges {
    fn needs_polling(&self) -> bool {
        !self.waiting.is_empty() || self.import.is_running()
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.waiting.retain(|change| !is_gone(change.requester));
    }

    fn deadline(&self) -> Option<Instant> {
        self.retry_at.filter(|_| !self.waiting.is_empty())
    }

    fn on_leadership_lost(&mut self, _: &Broker, _: &Replica, responses: &mut Vec<Answer>) {
        self.import = AccessImport::default();
        responses.extend(self.waiting.drain(..).map(|change| match change.step {
            Step::Propagate(_, response) => change.requester.answer(*response),
            _ => refuse(change.requester, &change.request, &not_leader()),
        }));
    }
}

fn refuse(requester: Requester, request: &ApiRequest, refusal: &Refusal) -> Answer {
    requester.answer(requester.error_response(request, refusal.error, &refusal.message))
}

/// Returns whether the request asks to move users and ACL rules into the log.
pub(super) fn is_import_request(request: &UpdateFeaturesRequest) -> bool {
    matches!(&request.feature_updates[..], [one] if one.feature.starts_with(ACCESS_FEATURE))
}

/// Returns whether users and ACL rules are stored in the log, and the request has passed access
/// control.
pub(super) fn is_for_log(cx: &Context, requester: Requester) -> bool {
    let tables = cx.replica.derived.replay.state().access.as_deref();
    requester.origin.slot.access().generation != 0 && tables.is_some_and(is_in_use)
}

impl AccessChanges {
    /// Handles a request that changes users or ACL rules.
    pub(super) fn handle_request(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: ApiRequest,
    ) {
        let Some(guard) = cx
            .broker
            .options
            .guard
            .as_deref()
            .filter(|_| is_for_log(cx, requester))
        else {
            return cx.respond(requester, answer_without_security(&request));
        };
        let step = self.check_may_take(cx).and_then(|()| {
            let log = cx.replica.derived_state().ok_or_else(not_leader)?;
            let tables = log.access.as_deref().ok_or_else(not_leader)?;
            let planned = guard.plan(
                (tables, cx.replica.raft().log_end_offset()),
                cx.now.wall_ms,
                &request,
            );
            let end = append(cx, &planned.edits)?;
            Ok(Step::Commit(end, planned.response.into()))
        });
        self.begin(cx, requester, request, step);
    }

    /// Handles the request sent by `quorate security switch`.
    pub(super) fn switch(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: UpdateFeaturesRequest,
    ) {
        let update = &request.feature_updates[0];
        let checksum = update
            .feature
            .split_once('@')
            .and_then(|it| it.1.parse().ok());
        let checksum = checksum.filter(|_| update.max_version_level == 1 && !request.validate_only);
        let step = self.check_may_take(cx).and_then(|()| {
            let text = "use `quorate security switch`, which compares the files of the voters";
            checksum.map(Step::Gate).ok_or_else(|| refused(text))
        });
        self.begin(cx, requester, request.into(), step);
    }

    fn check_may_take(&self, cx: &Context) -> Result<(), Refusal> {
        match (cx.broker.takes_appends(cx.replica), self.waiting.len()) {
            (false, _) => Err(not_leader()),
            (true, WAITING_MAX..) => Err(timeout_refusal(
                "too many changes are pending. Retry this change",
            )),
            (true, _) => Ok(()),
        }
    }

    fn begin(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: ApiRequest,
        step: Result<Step, Refusal>,
    ) {
        match step {
            Err(refusal) => cx.responses.push(refuse(requester, &request, &refusal)),
            Ok(step) => {
                self.retry_at = Some(cx.now.instant);
                self.waiting.push(Change {
                    requester,
                    request,
                    step,
                    deadline: cx.now.instant.plus_ms(COMMIT_WAIT_MS),
                });
            }
        }
    }

    /// Advances all pending changes. Access control must already reflect the current high
    /// watermark.
    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        if self.waiting.is_empty() {
            return;
        }
        self.retry_at = Some(cx.now.instant.plus_ms(RETRY_MS));
        // All changes that one commit covers share the second record.
        let mut filler = None;
        for mut change in std::mem::take(&mut self.waiting) {
            let raft = cx.replica.raft();
            let is_late = change.deadline <= cx.now.instant;
            let step = match change.step {
                Step::Gate(checksum) => (self
                    .import
                    .advance_requested_import(cx, checksum, is_late))
                .map(|end| match end {
                    Some(end) => {
                        Step::Commit(end, features_response(&[ACCESS_FEATURE], Ok(())).into())
                    }
                    None => Step::Gate(checksum),
                }),
                Step::Commit(end, response) if Some(end) <= raft.high_watermark() => {
                    change.deadline = cx.now.instant.plus_ms(PROPAGATION_WAIT_MS);
                    let is_alone = raft.voters().len() == 1;
                    let second = || append(cx, &[]).unwrap_or(end);
                    let end = if is_alone {
                        end
                    } else {
                        *filler.get_or_insert_with(second)
                    };
                    Ok(Step::Propagate(end, response))
                }
                Step::Commit(..) if is_late => Err(timeout_refusal(
                    "a majority has not stored the change yet. It takes effect if it is committed",
                )),
                step => Ok(step),
            };
            match step {
                Err(refusal) => {
                    (cx.responses).push(refuse(change.requester, &change.request, &refusal));
                }
                Ok(Step::Propagate(end, response))
                    if change.deadline <= cx.now.instant || has_propagated(cx, end) =>
                {
                    cx.respond(change.requester, *response);
                }
                Ok(step) => self.waiting.push(Change { step, ..change }),
            }
        }
    }

    /// Advances the import of users and ACL rules, starting it automatically in a new quorum.
    pub(super) fn advance_import(&mut self, cx: &mut Context) {
        self.import.step(cx);
    }
}

fn has_propagated(cx: &Context, end: Offset) -> bool {
    let raft = cx.replica.raft();
    raft.voters()
        .voters()
        .iter()
        .map(|voter| voter.key.id)
        .all(|id| {
            id == raft.node_id()
                || raft.acknowledged_by(id) >= Some(end)
                || raft.is_silent(cx.now.instant, id)
        })
}
