//! Handles changes to users and ACL rules on the leader, and `quorate security switch`, which moves
//! them from files into the log.
//!
//! Access control computes the edits, and the leader appends them as a record. The response waits
//! for the commit even if nothing changes, because only a commit proves that this leader's tables
//! were current. It then waits briefly for a second, empty record to reach the other voters. That
//! record brings them the new high watermark, so a new user can log in at any of them.

use super::access_import::{AccessImport, append_access_record, import_refusal, timeout_refusal};
use super::broker::Broker;
use super::context::{Context, PendingRequests, Requester};
use super::refusals::{Refusal, not_leader_refusal, update_features_response};
use crate::replica::Replica;
use crate::work::response::Answer;
use quorate_raft::{ErrorCode, Instant, Offset};
use quorate_security::change::RESOURCE_TYPE_KEYS;
use quorate_security::{answer_without_security, is_import_complete};
use quorate_wire::update_features::{
    ACLS_IN_LOG_FEATURE, AccessImportRequest, UpdateFeaturesRequest,
};
use quorate_wire::{ApiRequest, ApiResponse};

/// Timeout for committing a change. It is below the 5 s for which the CLI waits for a response.
const COMMIT_TIMEOUT_MS: u64 = 4_000;

/// Maximum time that a response is delayed while a committed change propagates to other voters.
const PROPAGATION_TIMEOUT_MS: u64 = 500;

/// Interval at which pending changes are retried.
const RETRY_INTERVAL_MS: u64 = 50;

/// Maximum number of pending changes.
const PENDING_CHANGES_MAX: usize = 1024;

enum AccessChangeStage {
    /// Waiting for the log version upgrade and the import of the security files, which must have
    /// the given checksum.
    Gate(i64),
    /// Waiting for the high watermark to reach the given offset, which makes the response valid.
    Commit(Offset, Box<ApiResponse>),
    /// Waiting for the other voters to replicate the log up to the given offset.
    Propagate(Offset, Box<ApiResponse>),
}

struct PendingAccessChange {
    requester: Requester,
    request: ApiRequest,
    stage: AccessChangeStage,
    deadline: Instant,
}

#[derive(Default)]
pub(super) struct AccessChanges {
    pending_changes: Vec<PendingAccessChange>,
    retry_at: Option<Instant>,
    import: AccessImport,
}

impl PendingRequests for AccessChanges {
    fn needs_polling(&self) -> bool {
        !self.pending_changes.is_empty() || self.import.is_running()
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.pending_changes
            .retain(|change| !is_gone(change.requester));
    }

    fn deadline(&self) -> Option<Instant> {
        self.retry_at.filter(|_| !self.pending_changes.is_empty())
    }

    fn on_leadership_lost(&mut self, _: &Broker, _: &Replica, responses: &mut Vec<Answer>) {
        self.import = AccessImport::default();
        responses.extend(
            self.pending_changes
                .drain(..)
                .map(|change| match change.stage {
                    AccessChangeStage::Propagate(_, response) => {
                        change.requester.to_client_response(*response)
                    }
                    _ => refusal_response(change.requester, &change.request, &not_leader_refusal()),
                }),
        );
    }
}

fn refusal_response(requester: Requester, request: &ApiRequest, refusal: &Refusal) -> Answer {
    requester.to_client_response(requester.error_response(request, refusal.error, &refusal.message))
}

/// Returns whether users and ACL rules are stored in the log, and the request has passed access
/// control.
pub(super) fn should_handle_via_log(cx: &Context, requester: Requester) -> bool {
    let tables = cx.replica.derived.replay.state().access_tables.as_deref();
    requester.origin.slot.access().security_generation != 0
        && tables.is_some_and(is_import_complete)
}

/// Release 0.8.0 would ignore a rule that denies a prefix, and that version keeps it away.
const KEY_RULES_NEED_VERSION_5: &str = "ACLs for keys need log version 5, so nothing was changed. \
    Run `quorate quorum upgrade --to 5` first";

fn adds_key_rules(request: &ApiRequest) -> bool {
    let ApiRequest::CreateAcls(request) = request else {
        return false;
    };
    (request.creations.iter()).any(|rule| rule.resource_type == RESOURCE_TYPE_KEYS)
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
            .access_control
            .as_deref()
            .filter(|_| should_handle_via_log(cx, requester))
        else {
            return cx.respond(requester, answer_without_security(&request));
        };
        let step = self.check_can_accept_change(cx).and_then(|()| {
            let log = cx.replica.derived_state().ok_or_else(not_leader_refusal)?;
            let tables = log
                .access_tables
                .as_deref()
                .ok_or_else(not_leader_refusal)?;
            if adds_key_rules(&request)
                && !log
                    .condition_settings
                    .is_some_and(|it| it.has_log_version_5)
            {
                return Err(Refusal::new(
                    ErrorCode::POLICY_VIOLATION,
                    KEY_RULES_NEED_VERSION_5,
                ));
            }
            let planned = guard.plan_access_change(
                (tables, cx.replica.raft().log_end_offset()),
                cx.now.wall_ms,
                &request,
            );
            let end = append_access_record(cx, &planned.encoded_edits)?;
            Ok(AccessChangeStage::Commit(end, planned.response.into()))
        });
        self.begin_change(cx, requester, request, step);
    }

    /// Handles the request sent by `quorate security switch`.
    pub(super) fn handle_import_request(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: UpdateFeaturesRequest,
        import: AccessImportRequest,
    ) {
        let step = self.check_can_accept_change(cx).and_then(|()| {
            let text = "use `quorate security switch`, which compares the files of the voters";
            import
                .files_checksum
                .map(AccessChangeStage::Gate)
                .ok_or_else(|| import_refusal(text))
        });
        self.begin_change(cx, requester, request.into(), step);
    }

    fn check_can_accept_change(&self, cx: &Context) -> Result<(), Refusal> {
        match (
            cx.broker.accepts_appends(cx.replica),
            self.pending_changes.len(),
        ) {
            (false, _) => Err(not_leader_refusal()),
            (true, PENDING_CHANGES_MAX..) => Err(timeout_refusal(
                "too many changes are pending. Retry this change",
            )),
            (true, _) => Ok(()),
        }
    }

    fn begin_change(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: ApiRequest,
        step: Result<AccessChangeStage, Refusal>,
    ) {
        match step {
            Err(refusal) => cx
                .responses
                .push(refusal_response(requester, &request, &refusal)),
            Ok(stage) => {
                self.retry_at = Some(cx.now.instant);
                self.pending_changes.push(PendingAccessChange {
                    requester,
                    request,
                    stage,
                    deadline: cx.now.instant.plus_ms(COMMIT_TIMEOUT_MS),
                });
            }
        }
    }

    /// Advances all pending changes. Access control must already reflect the current high
    /// watermark.
    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        if self.pending_changes.is_empty() {
            return;
        }
        self.retry_at = Some(cx.now.instant.plus_ms(RETRY_INTERVAL_MS));
        // All changes that one commit covers share the second record.
        let mut filler = None;
        for mut change in std::mem::take(&mut self.pending_changes) {
            let raft = cx.replica.raft();
            let is_late = change.deadline <= cx.now.instant;
            let step = match change.stage {
                AccessChangeStage::Gate(checksum) => (self
                    .import
                    .advance_requested_import(cx, checksum, is_late))
                .map(|end| match end {
                    Some(end) => AccessChangeStage::Commit(
                        end,
                        update_features_response(&[ACLS_IN_LOG_FEATURE], Ok(())).into(),
                    ),
                    None => AccessChangeStage::Gate(checksum),
                }),
                AccessChangeStage::Commit(end, response) if Some(end) <= raft.high_watermark() => {
                    change.deadline = cx.now.instant.plus_ms(PROPAGATION_TIMEOUT_MS);
                    let is_alone = raft.voters().len() == 1;
                    let second = || append_access_record(cx, &[]).unwrap_or(end);
                    let end = if is_alone {
                        end
                    } else {
                        *filler.get_or_insert_with(second)
                    };
                    Ok(AccessChangeStage::Propagate(end, response))
                }
                AccessChangeStage::Commit(..) if is_late => Err(timeout_refusal(
                    "a majority has not stored the change yet. It takes effect if it is committed",
                )),
                step => Ok(step),
            };
            match step {
                Err(refusal) => {
                    (cx.responses).push(refusal_response(
                        change.requester,
                        &change.request,
                        &refusal,
                    ));
                }
                Ok(AccessChangeStage::Propagate(end, response))
                    if change.deadline <= cx.now.instant || has_propagated_to_voters(cx, end) =>
                {
                    cx.respond(change.requester, *response);
                }
                Ok(stage) => self
                    .pending_changes
                    .push(PendingAccessChange { stage, ..change }),
            }
        }
    }

    /// Advances the import of users and ACL rules, starting it automatically in a new quorum.
    pub(super) fn advance_import(&mut self, cx: &mut Context) {
        self.import.advance_import(cx);
    }
}

fn has_propagated_to_voters(cx: &Context, end: Offset) -> bool {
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
