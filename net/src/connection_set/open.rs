//! The state and memory accounting of one accepted connection.

use super::warnings::host_of;
use super::{RECEIVE_BYTES_MIN, SHARE_BYTES};
use crate::{Connection, Inbound, Slot};
use quorate_raft::Instant;
use quorate_security::ConnectionSecurity;
use quorate_wire::{ApiRequest, ApiResponse};
use std::borrow::Cow;
use std::os::fd::OwnedFd;
use std::sync::Arc;

/// Callbacks that rewrite requests and responses for applications whose handlers do not use
/// [`Slot::access`].
///
/// [`Slot::access`]: crate::Slot::access
pub(crate) type RewriteHooks = (
    fn(&ConnectionSecurity, &mut ApiRequest, i16),
    for<'a> fn(&ConnectionSecurity, &'a ApiResponse) -> Cow<'a, ApiResponse>,
);

#[derive(Default)]
pub(super) struct Entry {
    pub(super) generation: u32,
    pub(super) open: Option<Open>,
}

/// How a connection relates to the connection limit (`overflow.rs`).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Admission {
    WithinLimit,
    /// The connection is above the limit, and has not sent its first request yet.
    Unidentified,
    /// The connection is above the limit, and belongs to the `quorate` command.
    Command,
}

pub(super) struct Open {
    pub(super) admission: Admission,
    pub(super) socket: Arc<OwnedFd>,
    /// The connection's principal, permissions and TLS state.
    pub(super) security: ConnectionSecurity,
    pub(super) protocol: Connection,
    /// The reusable receive buffer, or `None` while a receive is using it. Large frames are
    /// received into their own buffer instead.
    pub(super) receive_buffer: Option<Vec<u8>>,
    pub(super) receiving: bool,
    pub(super) sending: bool,
    /// Whether sending is paused between two chunks of a large response.
    pub(super) is_paused: bool,
    /// The baseline for pacing large responses, as a value of the event loop's running total of
    /// Produce bytes.
    ///
    /// The connection may send one byte without pausing for each byte produced beyond this
    /// baseline. Sending such bytes advances the baseline.
    pub(super) pacing_baseline: u64,
    /// The bytes of the current send buffer that the kernel has accepted.
    pub(super) sent_bytes: usize,
    pub(super) unsent: usize,
    pub(super) is_ready: bool,
    pub(super) is_dirty: bool,
    /// Whether reads are paused for lack of memory.
    pub(super) is_starved: bool,
    pub(super) closing: bool,
    /// Whether authentication has failed and the rejection is being delayed.
    pub(super) is_rejection_delayed: bool,
    pub(super) requests_open: usize,
    /// The refusals of consumer groups that were removed from requests in progress.
    pub(super) denied_groups: Vec<(Slot, ApiResponse)>,
    /// When the connection was accepted.
    pub(super) accepted_at: Instant,
    /// When data was last received.
    pub(super) received: Instant,
    /// The total frame size of the outstanding requests.
    pub(super) in_flight_bytes: usize,
    /// The memory currently charged to the budgets for this connection.
    pub(super) charged_memory: MemoryUsage,
    /// When data was last sent or received.
    pub(super) last_active_at: Instant,
    /// When a send last started or made progress.
    pub(super) sent_at: Instant,
    /// When the most recent receive was submitted.
    pub(super) receive_submitted_at: Instant,
    /// The nanoseconds spent waiting for the client to send the current, incomplete request. This
    /// excludes the receive in progress, and any time during which the node had paused reading.
    pub(super) frame_wait_ns: u64,
}

/// Bytes that a connection keeps in memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct MemoryUsage {
    pub(super) requests: usize,
    pub(super) answers: usize,
}

impl MemoryUsage {
    /// Returns the number of buffered request bytes above the per-connection allowance
    /// [`SHARE_BYTES`]. Only these count against the shared memory budget.
    pub(super) fn request_excess(self) -> usize {
        self.requests.saturating_sub(SHARE_BYTES)
    }
}

impl Open {
    pub(super) fn new(
        socket: OwnedFd,
        admission: Admission,
        security: ConnectionSecurity,
        protocol: Connection,
        now: Instant,
    ) -> Self {
        Self {
            admission,
            socket: Arc::new(socket),
            security,
            protocol,
            accepted_at: now,
            receive_buffer: Some(Vec::with_capacity(RECEIVE_BYTES_MIN)),
            receiving: false,
            sending: false,
            is_paused: false,
            pacing_baseline: 0,
            sent_bytes: 0,
            unsent: 0,
            is_ready: false,
            is_dirty: false,
            is_starved: false,
            closing: false,
            is_rejection_delayed: false,
            requests_open: 0,
            denied_groups: Vec::new(),
            in_flight_bytes: 0,
            charged_memory: MemoryUsage::default(),
            received: now,
            last_active_at: now,
            sent_at: now,
            receive_submitted_at: now,
            frame_wait_ns: 0,
        }
    }

    /// Replaces the identity claimed in a request with the connection's verified identity.
    pub(super) fn set_verified_sender(&self, inbound: &mut Inbound) {
        inbound.slot.access = self.security.access();
        match &mut inbound.request {
            // DescribeGroups reports each member's client ID and host.
            ApiRequest::JoinGroup(request) => {
                request.client_id = inbound.header.client_id.take().unwrap_or_default().into();
                request.client_host = format!("/{}", host_of(&self.socket));
            }
            ApiRequest::ApiVersions(request) if !self.security.speaks_for_node() => {
                request.process.clear()
            }
            request => {
                if let Some(place) = request.sender_mut()
                    && let Some(sender) = self.security.sender()
                {
                    *place = vec![sender];
                }
            }
        }
    }

    /// Returns whether the input buffer has reached the connection's guaranteed share of memory.
    pub(super) fn has_large_frame(&self) -> bool {
        self.protocol.input.held() >= SHARE_BYTES
    }

    /// Returns whether the TLS handshake or SASL login is still incomplete.
    pub(super) fn is_authenticating(&self) -> bool {
        !self.security.channel.is_open() || self.protocol.waits_for_login()
    }

    /// Returns how many milliseconds the node has waited for the client to send the rest of the
    /// current request.
    pub(super) fn frame_wait_ms(&self, now: Instant) -> u64 {
        now.ms_since(self.receive_submitted_at) + self.frame_wait_ns / 1_000_000
    }

    pub(super) fn account(&self) -> MemoryUsage {
        MemoryUsage {
            requests: self.protocol.input.held() + self.in_flight_bytes,
            answers: self.protocol.unsent() + self.unsent,
        }
    }
}
