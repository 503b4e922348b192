//! The state of one consumer group member, including its pending JoinGroup or SyncGroup request.

use bytes::Bytes;
use quorate_raft::{ErrorCode, Instant};
use quorate_wire::ApiResponse;
use quorate_wire::join_group::{JoinGroupRequest, JoinGroupResponse};
use quorate_wire::sync_group::SyncGroupResponse;

/// Outgoing responses, each paired with the token that identifies its request.
pub(crate) type Responses<T> = Vec<(T, ApiResponse)>;

/// Approximate memory overhead of a member, excluding variable-length data.
pub(crate) const MEMBER_OVERHEAD_BYTES: usize = 2048;
/// Approximate memory overhead of each protocol that a member supports.
const PROTOCOL_OVERHEAD_BYTES: usize = 128;

pub(crate) struct Member<T> {
    /// The member's latest JoinGroup request.
    pub join_request: JoinGroupRequest,
    pub assignment: Bytes,
    /// The token of a JoinGroup request that is waiting for the other members to join.
    pub pending_join: Option<T>,
    /// The token of a SyncGroup request that is waiting for the assignment.
    pub pending_sync: Option<T>,
    pub last_seen_at: Instant,
}

pub(crate) fn non_negative_ms(ms: i32) -> u64 {
    u64::try_from(ms).unwrap_or(0)
}

pub(crate) fn join_error(error_code: ErrorCode, member_id: &str) -> ApiResponse {
    JoinGroupResponse {
        error_code,
        member_id: member_id.to_owned(),
        ..Default::default()
    }
    .into()
}

pub(crate) fn sync_error(error_code: ErrorCode) -> ApiResponse {
    SyncGroupResponse {
        error_code,
        ..Default::default()
    }
    .into()
}

/// Estimates the memory use, in bytes, of a member that joins with `request`.
pub(crate) fn estimate_member_bytes(request: &JoinGroupRequest) -> usize {
    let protocols = request.protocols.iter().map(|protocol| {
        PROTOCOL_OVERHEAD_BYTES
            + protocol.name.len()
            + protocol.metadata.as_ref().map_or(0, Bytes::len)
    });
    let instance = request.group_instance_id.as_ref().map_or(0, String::len);
    let texts = request.client_id.len() + request.protocol_type.len() + instance;
    MEMBER_OVERHEAD_BYTES + texts + protocols.sum::<usize>()
}

impl<T> Member<T> {
    pub(crate) fn new(now: Instant, mut join_request: JoinGroupRequest, assignment: Bytes) -> Self {
        join_request.reason = None;
        // A slice would keep the whole receive buffer alive.
        for protocol in &mut join_request.protocols {
            protocol.metadata = protocol.metadata.as_deref().map(Bytes::copy_from_slice);
        }
        Self {
            join_request,
            assignment,
            pending_join: None,
            pending_sync: None,
            last_seen_at: now,
        }
    }

    /// Returns the member's subscription for an assignment protocol, if it supports that protocol.
    pub(crate) fn protocol_metadata(&self, protocol: &str) -> Option<&Bytes> {
        let found = self
            .join_request
            .protocols
            .iter()
            .find(|one| one.name == protocol)?;
        found.metadata.as_ref()
    }

    pub(crate) fn group_instance_id(&self) -> Option<&str> {
        self.join_request.group_instance_id.as_deref()
    }

    /// Returns when the session expires. Returns `None` while the member waits for a response,
    /// because it cannot send heartbeats then.
    pub(crate) fn expires_at(&self) -> Option<Instant> {
        let waits = self.pending_join.is_some() || self.pending_sync.is_some();
        (!waits).then(|| {
            self.last_seen_at
                .plus_ms(non_negative_ms(self.join_request.session_timeout_ms))
        })
    }

    pub(crate) fn rebalance_timeout_ms(&self) -> u64 {
        let timeout = u64::try_from(self.join_request.rebalance_timeout_ms);
        timeout.unwrap_or(non_negative_ms(self.join_request.session_timeout_ms))
    }

    pub(crate) fn complete_pending_sync(
        &mut self,
        now: Instant,
        response: ApiResponse,
        out: &mut Responses<T>,
    ) {
        if let Some(token) = self.pending_sync.take() {
            self.last_seen_at = now;
            out.push((token, response));
        }
    }

    /// Fails the pending requests of a member that is being removed or replaced.
    pub(crate) fn fail_pending_requests(self, error: ErrorCode, out: &mut Responses<T>) {
        out.extend(
            self.pending_join
                .map(|token| (token, join_error(error, &self.join_request.member_id))),
        );
        out.extend(self.pending_sync.map(|token| (token, sync_error(error))));
    }
}
