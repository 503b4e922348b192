//! Connects the consumer group coordinator to the replica. The leader coordinates all groups, and
//! holds responses back until the records they depend on are committed.
//!
//! A log that Kafka nodes read cannot store group offsets. However, a client with a `group.id`
//! waits for a coordinator even if it assigns the partition itself. So in that mode every node
//! claims to be the coordinator, reports no offsets, and rejects other group requests with a
//! non-retriable error.

use super::broker::Broker;
use super::confirmations::CONFIRMATION_TIMEOUT_MS;
use super::context::{Context, PendingRequests, Requester};
use crate::groups::{Coordinator, OffsetLog, fetch_offsets};
use crate::now::Now;
use crate::replica::Replica;
use crate::work::response::Answer;
use quorate_format::CommittedOffset;
use quorate_raft::{ConfirmationRound, ErrorCode, Instant, Offset, Role};
use quorate_storage::GroupOffsets;
use quorate_wire::join_group::JoinGroupResponse;
use quorate_wire::leave_group::LeaveGroupResponse;
use quorate_wire::list_groups::ListGroupsResponse;
use quorate_wire::problems::throttle::Throttle;
use quorate_wire::sync_group::SyncGroupResponse;
use quorate_wire::{ApiRequest, ApiResponse};
use std::collections::{BTreeMap, VecDeque};

/// Maximum number of offsets across all pending responses. Each can carry 4 KiB of metadata.
const PENDING_RESPONSE_OFFSETS_MAX: usize = 8192;

/// Minimum interval between logged warnings.
const WARNING_INTERVAL_MS: u64 = 60_000;

const NOT_COORDINATOR_MESSAGE: &str = "this node does not coordinate consumer groups now";
const BACKUP_WITHOUT_EXPIRY_MESSAGE: &str = "a `quorate` command before release 0.8.0 would leave \
    out expiry=on, so the restored keys would never expire. Upgrade the backup job or archiver";
const GROUPS_DISABLED_MESSAGE: &str = "a log that is shared with Kafka's nodes (records=kraft) \
                         has no consumer groups. Assign the partition in the client instead of \
                         subscribing";

/// A response that is held until the high watermark reaches `awaited_high_watermark` and leadership
/// is confirmed.
struct PendingResponse {
    requester: Requester,
    /// The error response to send instead if leadership is lost or cannot be confirmed.
    fallback_error: ApiResponse,
    response: ApiResponse,
    /// The number of offsets that this response counts against `PENDING_RESPONSE_OFFSETS_MAX`.
    offset_count: usize,
    awaited_high_watermark: Offset,
    /// The leadership confirmation round and its deadline. `None` if no round is needed, for
    /// example because the commit of the request's own record confirms leadership.
    confirmation_round: Option<(ConfirmationRound, Instant)>,
}

impl PendingResponse {
    fn confirmation_deadline(&self) -> Option<Instant> {
        self.confirmation_round.map(|(_, timeout)| timeout)
    }

    fn into_error_response(self) -> Answer {
        self.requester.to_client_response(self.fallback_error)
    }
}

pub(super) struct ConsumerGroups {
    /// The group coordinator, which exists only while this node is the leader.
    coordinator: Option<Coordinator<Requester>>,
    /// Membership changes that could not be appended yet. Until they are, join, sync and leave
    /// requests get an error.
    unwritten_membership_changes: BTreeMap<String, Vec<u8>>,
    pending_responses: VecDeque<PendingResponse>,
    warning_throttle: Throttle,
    /// Rate limit for logging the group requests that are rejected because groups are disabled.
    refusal_log_throttle: Throttle,
}

impl Default for ConsumerGroups {
    fn default() -> Self {
        Self {
            coordinator: None,
            unwritten_membership_changes: BTreeMap::new(),
            pending_responses: VecDeque::new(),
            warning_throttle: Throttle::new(1, WARNING_INTERVAL_MS),
            refusal_log_throttle: Throttle::new(1, WARNING_INTERVAL_MS),
        }
    }
}

/// Returns the `NOT_COORDINATOR` fallback for a response that depends on stored membership, or
/// `None` for any other response.
fn not_coordinator_fallback(response: &ApiResponse) -> Option<ApiResponse> {
    let error_code = ErrorCode::NOT_COORDINATOR;
    Some(match response {
        ApiResponse::JoinGroup(joined) if joined.error_code.is_none() => JoinGroupResponse {
            error_code,
            member_id: joined.member_id.clone(),
            ..Default::default()
        }
        .into(),
        ApiResponse::SyncGroup(synced) if synced.error_code.is_none() => SyncGroupResponse {
            error_code,
            ..Default::default()
        }
        .into(),
        ApiResponse::LeaveGroup(_) => LeaveGroupResponse {
            error_code,
            ..Default::default()
        }
        .into(),
        _ => return None,
    })
}

impl PendingRequests for ConsumerGroups {
    fn needs_polling(&self) -> bool {
        !self.pending_responses.is_empty() || !self.unwritten_membership_changes.is_empty()
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.pending_responses.retain(|one| !is_gone(one.requester));
        if let Some(coordinator) = &mut self.coordinator {
            coordinator.forget(|requester| is_gone(*requester));
        }
    }
    fn deadline(&self) -> Option<Instant> {
        let timeout = self
            .pending_responses
            .front()
            .and_then(PendingResponse::confirmation_deadline);
        Instant::earliest([self.coordinator.as_ref()?.next_deadline(), timeout])
    }
    fn on_leadership_lost(&mut self, _: &Broker, _: &Replica, responses: &mut Vec<Answer>) {
        let mut out = Vec::new();
        if let Some(coordinator) = self.coordinator.take() {
            coordinator.close(&mut out);
        }
        self.unwritten_membership_changes.clear();
        responses.extend(
            out.into_iter()
                .map(|(to, response)| to.to_client_response(response)),
        );
        responses.extend(
            self.pending_responses
                .drain(..)
                .map(PendingResponse::into_error_response),
        );
    }
}

impl ConsumerGroups {
    /// Creates the coordinator once this node is the leader and the stored groups are available.
    fn load_coordinator(&mut self, cx: &Context) {
        let replica = &*cx.replica;
        let topic = &cx.broker.identity.topic_name;
        if self.coordinator.is_none()
            && replica.raft().role() == Role::Leader
            && let Some(states) = replica.derived_state()
        {
            let mut coordinator = Coordinator::new(replica.raft().epoch(), topic);
            coordinator.load_stored_groups(cx.now.instant, &states.group_members);
            self.coordinator = Some(coordinator);
        }
    }

    /// Appends membership changes and sends `out`, holding responses that depend on them until the
    /// commit.
    fn append_changes_and_respond(&mut self, cx: &mut Context, out: Vec<(Requester, ApiResponse)>) {
        let changes = self
            .coordinator
            .as_mut()
            .map(Coordinator::take_membership_changes);
        self.unwritten_membership_changes
            .extend(changes.unwrap_or_default());
        self.unwritten_membership_changes.retain(|group, members| {
            let stored = cx.replica.store_group_members(cx.now, group, members);
            if stored == Ok(false) && self.warning_throttle.admit(cx.now.instant).is_some() {
                tracing::warn!(
                    ?group,
                    "cannot store the members of a consumer group, because the size limit is \
                     reached. The group will rebalance after the next leader change. See \
                     quorate_group_bytes"
                );
            }
            stored.is_err()
        });
        let awaited_high_watermark = cx.replica.consumer_group_records_end();
        let is_stored = self.unwritten_membership_changes.is_empty();
        let is_committed =
            is_stored && cx.replica.raft().high_watermark() >= Some(awaited_high_watermark);
        for (requester, response) in out {
            match not_coordinator_fallback(&response).filter(|_| !is_committed) {
                None => cx.respond(requester, response),
                Some(fallback_error) if !is_stored => cx.respond(requester, fallback_error),
                Some(fallback_error) => self.pending_responses.push_back(PendingResponse {
                    requester,
                    fallback_error,
                    response,
                    offset_count: 1,
                    awaited_high_watermark,
                    confirmation_round: None,
                }),
            }
        }
    }

    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        self.load_coordinator(cx);
        let due = self
            .coordinator
            .as_ref()
            .and_then(Coordinator::next_deadline);
        if let Some(coordinator) = &mut self.coordinator
            && (due.is_some_and(|due| due <= cx.now.instant)
                || !self.unwritten_membership_changes.is_empty())
        {
            let mut out = Vec::new();
            coordinator.on_tick(cx.now.instant, &mut out);
            self.append_changes_and_respond(cx, out);
        }
        let until = cx.now.instant;
        let is_late =
            |one: &mut PendingResponse| one.confirmation_deadline().is_some_and(|at| at <= until);
        let leads = cx.replica.raft().role() == Role::Leader;
        while let Some(high_watermark) = cx.replica.raft().high_watermark().filter(|_| leads) {
            self.on_commit(cx, high_watermark);
            let Some(late) = self.pending_responses.pop_front_if(is_late) else {
                break;
            };
            cx.responses.push(late.into_error_response());
        }
    }

    /// Sends the pending responses whose records are committed and whose leadership check has
    /// passed.
    pub(super) fn on_commit(&mut self, cx: &mut Context, high_watermark: Offset) {
        let is_confirmed = |(round, _)| cx.replica.raft().is_leadership_confirmed(round);
        let is_true = |one: &mut PendingResponse| {
            one.awaited_high_watermark <= high_watermark
                && one.confirmation_round.is_none_or(is_confirmed)
        };
        while let Some(done) = self.pending_responses.pop_front_if(is_true) {
            cx.responses
                .push(done.requester.to_client_response(done.response));
        }
    }

    pub(super) fn handle_request(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: ApiRequest,
    ) {
        if let Some(refusal) = self.refuse_if_not_coordinator(cx, requester, &request) {
            return cx.respond(requester, refusal);
        }
        let at = cx.now.instant;
        let version = requester.origin.version;
        let topic = &cx.broker.identity.topic_name;
        self.load_coordinator(cx);
        let groups = self
            .coordinator
            .as_mut()
            .expect("a leader that knows its members");
        let end_before = cx.replica.consumer_group_records_end();
        let log = &mut ReplicaOffsetLog(cx.replica, cx.now);
        let mut out = Vec::new();
        match request {
            ApiRequest::JoinGroup(request) => {
                groups.join(at, requester, version, request, &mut out)
            }
            ApiRequest::SyncGroup(request) => groups.sync(at, requester, &request, &mut out),
            ApiRequest::Heartbeat(request) => {
                out.push((requester, groups.heartbeat(at, &request).into()))
            }
            ApiRequest::LeaveGroup(request) => {
                let response = groups.leave(at, &request, &mut out);
                out.push((requester, response.into()));
            }
            ApiRequest::ListGroups(request) => {
                out.push((requester, groups.list(log.offsets(), &request).into()))
            }
            ApiRequest::DescribeGroups(request) => {
                let response = groups.describe(log.offsets(), version, &request);
                out.push((requester, response.into()));
            }
            request => {
                let response = match &request {
                    ApiRequest::OffsetCommit(one) => groups.commit(at, log, one).into(),
                    ApiRequest::OffsetDelete(one) => groups.delete_offsets(log, one).into(),
                    ApiRequest::DeleteGroups(one) => groups.delete_groups(log, one).into(),
                    ApiRequest::OffsetFetch(one) => {
                        fetch_offsets(log.offsets(), topic, version, one).into()
                    }
                    other => unreachable!("{} is no request of a group", other.api()),
                };
                let awaited_high_watermark = cx.replica.consumer_group_records_end();
                let confirmation_round = (awaited_high_watermark <= end_before).then(|| {
                    let round = cx
                        .replica
                        .begin_confirmation_round(cx.now)
                        .expect("only a leader coordinates");
                    (round, at.plus_ms(CONFIRMATION_TIMEOUT_MS))
                });
                self.pending_responses.push_back(PendingResponse {
                    requester,
                    fallback_error: requester.error_response(
                        &request,
                        ErrorCode::NOT_COORDINATOR,
                        NOT_COORDINATOR_MESSAGE,
                    ),
                    response,
                    offset_count: match &request {
                        ApiRequest::OffsetFetch(request) => request.groups.len().max(1),
                        _ => 1,
                    },
                    awaited_high_watermark,
                    confirmation_round,
                });
                let high_watermark = cx.replica.raft().high_watermark().unwrap_or_default();
                self.on_commit(cx, high_watermark);
            }
        }
        self.append_changes_and_respond(cx, out);
    }

    /// Returns an immediate response if this node cannot act as the coordinator for `request`.
    fn refuse_if_not_coordinator(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &ApiRequest,
    ) -> Option<ApiResponse> {
        let raft = cx.replica.raft();
        let has_groups = cx.broker.supports_consumer_groups(cx.replica);
        let is_loading = || {
            let waiting: usize = self
                .pending_responses
                .iter()
                .map(|one| one.offset_count)
                .sum();
            !cx.broker.has_lease
                || raft.high_watermark().is_none()
                || cx.replica.derived_state().is_none()
                || waiting >= PENDING_RESPONSE_OFFSETS_MAX
        };
        let (error, text) = match request {
            _ if requester.origin.slot.is_backup_without_expiry()
                && cx.replica.expiry_start().is_some() =>
            {
                // The response has no field for the reason.
                if let Some(suppressed) = self.refusal_log_throttle.admit(cx.now.instant) {
                    tracing::warn!(
                        suppressed,
                        "refused a backup: {BACKUP_WITHOUT_EXPIRY_MESSAGE}"
                    );
                }
                (ErrorCode::POLICY_VIOLATION, BACKUP_WITHOUT_EXPIRY_MESSAGE)
            }
            // Tools ask every node for its groups.
            ApiRequest::ListGroups(_) if !has_groups || raft.role() == Role::Follower => {
                return Some(ListGroupsResponse::default().into());
            }
            ApiRequest::ListGroups(_) if raft.role() != Role::Leader => (
                ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                NOT_COORDINATOR_MESSAGE,
            ),
            ApiRequest::OffsetFetch(request) if !has_groups => {
                let none = GroupOffsets::default();
                let version = requester.origin.version;
                return Some(fetch_offsets(&none, "", version, request).into());
            }
            _ if !has_groups => {
                if let Some(suppressed) = self.refusal_log_throttle.admit(cx.now.instant) {
                    tracing::info!(
                        suppressed,
                        "refused {}: {GROUPS_DISABLED_MESSAGE}",
                        request.api()
                    );
                }
                (
                    ErrorCode::GROUP_AUTHORIZATION_FAILED,
                    GROUPS_DISABLED_MESSAGE,
                )
            }
            _ if raft.role() != Role::Leader || cx.broker.refuses_appends => {
                (ErrorCode::NOT_COORDINATOR, NOT_COORDINATOR_MESSAGE)
            }
            // Clients do not expect COORDINATOR_LOAD_IN_PROGRESS for these requests, which need
            // only the membership.
            ApiRequest::Heartbeat(_) | ApiRequest::SyncGroup(_) | ApiRequest::LeaveGroup(_) => {
                if cx.replica.derived_state().is_some() {
                    return None;
                }
                (
                    ErrorCode::COORDINATOR_NOT_AVAILABLE,
                    NOT_COORDINATOR_MESSAGE,
                )
            }
            _ if is_loading() => (
                ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                NOT_COORDINATOR_MESSAGE,
            ),
            _ => return None,
        };
        Some(requester.error_response(request, error, text))
    }
}

/// Adapts a leader's replica to [`OffsetLog`]. Its derived state must be up to date.
struct ReplicaOffsetLog<'a>(&'a mut Replica, Now);

impl OffsetLog for ReplicaOffsetLog<'_> {
    fn offsets(&self) -> &GroupOffsets {
        &self
            .0
            .derived_state()
            .expect("checked before each request")
            .group_offsets
    }

    fn time_ms(&self) -> i64 {
        self.1.wall_ms
    }

    fn append(&mut self, group: &str, offset: Option<&CommittedOffset>) -> Result<(), ErrorCode> {
        self.0.append_group_offset(self.1, group, offset)
    }
}
