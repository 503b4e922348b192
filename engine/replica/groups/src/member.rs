//! The state of one consumer group member, including its pending JoinGroup or SyncGroup request.

use bytes::Bytes;
use quorate_raft::{ErrorCode, Instant};
use quorate_wire::ApiResponse;
use quorate_wire::join_group::{JoinGroupRequest, JoinGroupResponse};
use quorate_wire::sync_group::SyncGroupResponse;

/// Outgoing responses, each paired with the token that identifies its request.
pub(crate) type Responses<T> = Vec<(T, ApiResponse)>;

/// Approximate memory overhead of a member, excluding variable-length data.
pub(crate) const MEMBER_BYTES: usize = 2048;
/// Approximate memory overhead of each protocol that a member supports.
const PROTOCOL_BYTES: usize = 128;

pub(crate) struct Member<T> {
    /// The member's latest JoinGroup request.
    pub request: JoinGroupRequest,
    pub assignment: Bytes,
    /// The token of a JoinGroup request that is waiting for the other members to join.
    pub joining: Option<T>,
    /// The token of a SyncGroup request that is waiting for the assignment.
    pub syncing: Option<T>,
    pub last_seen_at: Instant,
}

pub(crate) fn ms(ms: i32) -> u64 {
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
pub(crate) fn memory_of(request: &JoinGroupRequest) -> usize {
    let protocols = request.protocols.iter().map(|protocol| {
        PROTOCOL_BYTES + protocol.name.len() + protocol.metadata.as_ref().map_or(0, Bytes::len)
    });
    let instance = request.group_instance_id.as_ref().map_or(0, String::len);
    let texts = request.client_id.len() + request.protocol_type.len() + instance;
    MEMBER_BYTES + texts + protocols.sum::<usize>()
}

impl<T> Member<T> {
    pub(crate) fn new(now: Instant, mut request: JoinGroupRequest, assignment: Bytes) -> Self {
        request.reason = None;
        // A slice would keep the whole receive buffer alive.
        for protocol in &mut request.protocols {
            protocol.metadata = protocol.metadata.as_deref().map(Bytes::copy_from_slice);
        }
        Self {
            request,
            assignment,
            joining: None,
            syncing: None,
            last_seen_at: now,
        }
    }

    /// Returns the member's subscription for an assignment protocol, if it supports that protocol.
    pub(crate) fn metadata(&self, protocol: &str) -> Option<&Bytes> {
        let found = self
            .request
            .protocols
            .iter()
            .find(|one| one.name == protocol)?;
        found.metadata.as_ref()
    }

    pub(crate) fn instance(&self) -> Option<&str> {
        self.request.group_instance_id.as_deref()
    }

    /// Returns when the session expires. Returns `None` while the member waits for a response,
    /// because it cannot send heartbeats then.
    pub(crate) fn expires_at(&self) -> Option<Instant> {
        let waits = self.joining.is_some() || self.syncing.is_some();
        (!waits).then(|| {
            self.last_seen_at
                .plus_ms(ms(self.request.session_timeout_ms))
        })
    }

    pub(crate) fn rebalance_timeout_ms(&self) -> u64 {
        let timeout = u64::try_from(self.request.rebalance_timeout_ms);
        timeout.unwrap_or(ms(self.request.session_timeout_ms))
    }

    pub(crate) fn end_sync(&mut self, now: Instant, response: ApiResponse, out: &mut Responses<T>) {
        if let Some(token) = self.syncing.take() {
            self.last_seen_at = now;
            out.push((token, response));
        }
    }

    /// Fails the pending requests of a member that is being removed or replaced.
    pub(crate) fn fail_pending(self, error: ErrorCode, out: &mut Responses<T>) {
        out.extend(
            self.joining
                .map(|token| (token, join_error(error, &self.request.member_id))),
        );
        out.extend(self.syncing.map(|token| (token, sync_error(error))));
    }
}
