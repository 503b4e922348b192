//! One member of a consumer group, and the request with which it waits for the others.

use bytes::Bytes;
use quorate_raft::{ErrorCode, Instant};
use quorate_wire::ApiResponse;
use quorate_wire::join_group::{JoinGroupRequest, JoinGroupResponse};
use quorate_wire::sync_group::SyncGroupResponse;

/// Responses, each with the caller's name for its request.
pub(crate) type Responses<T> = Vec<(T, ApiResponse)>;

/// The memory of a member besides its texts, about.
pub(crate) const MEMBER_BYTES: usize = 2048;
/// The same for each of its protocols.
const PROTOCOL_BYTES: usize = 128;

pub(crate) struct Member<T> {
    /// Its newest JoinGroup.
    pub request: JoinGroupRequest,
    pub assignment: Bytes,
    /// Its JoinGroup that waits for the other members.
    pub joining: Option<T>,
    /// Its SyncGroup that waits for the assignment.
    pub syncing: Option<T>,
    pub heard_at: Instant,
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

/// The memory that a member with this request takes, about.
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
            heard_at: now,
        }
    }

    /// Its subscription for this way to assign partitions, if it knows the way.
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

    /// The end of its session. A member that waits for a response cannot send heartbeats.
    pub(crate) fn expires_at(&self) -> Option<Instant> {
        let waits = self.joining.is_some() || self.syncing.is_some();
        (!waits).then(|| self.heard_at.plus_ms(ms(self.request.session_timeout_ms)))
    }

    pub(crate) fn rebalance_timeout_ms(&self) -> u64 {
        let timeout = u64::try_from(self.request.rebalance_timeout_ms);
        timeout.unwrap_or(ms(self.request.session_timeout_ms))
    }

    pub(crate) fn end_sync(&mut self, now: Instant, response: ApiResponse, out: &mut Responses<T>) {
        if let Some(token) = self.syncing.take() {
            self.heard_at = now;
            out.push((token, response));
        }
    }

    /// Responds to the requests of a member that is removed or replaced.
    pub(crate) fn dismiss(self, error: ErrorCode, out: &mut Responses<T>) {
        out.extend(
            self.joining
                .map(|token| (token, join_error(error, &self.request.member_id))),
        );
        out.extend(self.syncing.map(|token| (token, sync_error(error))));
    }
}
