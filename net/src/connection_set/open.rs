//! The state and memory accounting of one accepted connection.

use super::callers::Caller;
use super::traffic::TrafficMeter;
use super::warnings::peer_ip;
use super::{RECEIVE_BUFFER_BYTES_MIN, SHARE_BYTES};
use crate::{Connection, Inbound, Slot};
use quorate_raft::Instant;
use quorate_security::ConnectionSecurity;
use quorate_wire::{ApiRequest, ApiResponse};
use std::os::fd::OwnedFd;
use std::sync::Arc;

#[derive(Default)]
pub(super) struct ConnectionEntry {
    pub(super) generation: u32,
    pub(super) connection: Option<OpenConnection>,
}

/// How a connection relates to the connection limit (`overflow.rs`).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ConnectionLimitStatus {
    WithinLimit,
    /// The connection is above the limit, and has not sent its first request yet.
    Unidentified,
    /// The connection is above the limit, and belongs to the `quorate` command.
    Command,
    /// The connection is above the limit of a controller listener (`reserve.rs`).
    Reserved,
}

pub(super) struct OpenConnection {
    pub(super) limit_status: ConnectionLimitStatus,
    pub(super) caller: Caller,
    pub(super) socket: Arc<OwnedFd>,
    /// The connection's principal, permissions and TLS state.
    pub(super) security: ConnectionSecurity,
    pub(super) protocol_state: Connection,
    pub(super) traffic: TrafficMeter,
    /// The reusable receive buffer, or `None` while a receive is using it. Large frames are
    /// received into their own buffer instead.
    pub(super) receive_buffer: Option<Vec<u8>>,
    pub(super) is_receiving: bool,
    pub(super) is_sending: bool,
    /// Whether sending is paused between two chunks of a large response.
    pub(super) is_send_paused: bool,
    /// The baseline for pacing large responses, as a value of the event loop's running total of
    /// Produce bytes.
    ///
    /// The connection may send one byte without pausing for each byte produced beyond this
    /// baseline. Sending such bytes advances the baseline.
    pub(super) send_credit_baseline_bytes: u64,
    /// The bytes of the current send buffer that the kernel has accepted.
    pub(super) sent_bytes: usize,
    pub(super) unsent_bytes: usize,
    /// The bytes handed to the kernel since the peer was last seen to have received everything.
    pub(super) undelivered_bytes: usize,
    /// The total that the peer had acknowledged when its reading last counted as progress.
    pub(super) acked_bytes: u64,
    pub(super) is_in_ready_queue: bool,
    pub(super) needs_flush: bool,
    /// Whether reads are paused for lack of memory.
    pub(super) is_waiting_for_memory: bool,
    pub(super) is_closing: bool,
    /// Whether authentication has failed and the rejection is being delayed.
    pub(super) is_login_rejection_delayed: bool,
    pub(super) requests_in_flight: usize,
    /// The refusals of consumer groups that were removed from requests in progress.
    pub(super) denied_group_responses: Vec<(Slot, ApiResponse)>,
    /// When the connection was accepted.
    pub(super) accepted_at: Instant,
    /// When data was last received.
    pub(super) last_received_at: Instant,
    /// The total frame size of the outstanding requests.
    pub(super) in_flight_request_bytes: usize,
    /// The memory currently charged to the budgets for this connection.
    pub(super) charged_memory: MemoryUsage,
    /// When data was last sent or received.
    pub(super) last_active_at: Instant,
    /// When a send last started or made progress, or the peer was seen to read.
    pub(super) last_send_progress_at: Instant,
    /// When the most recent receive was submitted.
    pub(super) receive_submitted_at: Instant,
    /// The nanoseconds spent waiting for the client to send the current, incomplete request. This
    /// excludes the receive in progress, and any time during which the node had paused reading.
    pub(super) partial_request_wait_ns: u64,
}

/// Bytes that a connection keeps in memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct MemoryUsage {
    pub(super) request_bytes: usize,
    pub(super) response_bytes: usize,
}

impl MemoryUsage {
    /// Returns the number of buffered request bytes above the per-connection allowance
    /// [`SHARE_BYTES`]. Only these count against the shared memory budget.
    pub(super) fn request_bytes_over_allowance(self) -> usize {
        self.request_bytes.saturating_sub(SHARE_BYTES)
    }
}

impl OpenConnection {
    pub(super) fn new(
        socket: OwnedFd,
        limit_status: ConnectionLimitStatus,
        security: ConnectionSecurity,
        protocol_state: Connection,
        traffic: TrafficMeter,
        now: Instant,
    ) -> Self {
        Self {
            limit_status,
            caller: Caller::Client,
            socket: Arc::new(socket),
            security,
            protocol_state,
            traffic,
            accepted_at: now,
            receive_buffer: Some(Vec::with_capacity(RECEIVE_BUFFER_BYTES_MIN)),
            is_receiving: false,
            is_sending: false,
            is_send_paused: false,
            send_credit_baseline_bytes: 0,
            sent_bytes: 0,
            unsent_bytes: 0,
            undelivered_bytes: 0,
            acked_bytes: 0,
            is_in_ready_queue: false,
            needs_flush: false,
            is_waiting_for_memory: false,
            is_closing: false,
            is_login_rejection_delayed: false,
            requests_in_flight: 0,
            denied_group_responses: Vec::new(),
            in_flight_request_bytes: 0,
            charged_memory: MemoryUsage::default(),
            last_received_at: now,
            last_active_at: now,
            last_send_progress_at: now,
            receive_submitted_at: now,
            partial_request_wait_ns: 0,
        }
    }

    /// Replaces the identity claimed in a request with the connection's verified identity.
    #[inline]
    pub(super) fn attach_verified_identity(&self, inbound: &mut Inbound) {
        inbound.slot.connection_access = self.security.access();
        match &mut inbound.request {
            ApiRequest::Produce(request) => {
                request.key_rights = self.security.confined_writer_rights();
            }
            // DescribeGroups reports each member's client ID and host.
            ApiRequest::JoinGroup(request) => {
                request.client_id = inbound.header.client_id.take().unwrap_or_default().into();
                request.client_host = format!("/{}", peer_ip(&self.socket));
            }
            ApiRequest::ApiVersions(request) if !self.security.speaks_for_node() => {
                request.process.clear()
            }
            request => {
                if let Some(place) = request.original_sender_mut()
                    && let Some(sender) = self.security.forwarded_identity()
                {
                    *place = vec![sender];
                }
            }
        }
    }

    /// Returns whether the input buffer has reached the connection's guaranteed share of memory.
    pub(super) fn has_large_frame(&self) -> bool {
        self.protocol_state.input.memory_usage_bytes() >= SHARE_BYTES
    }

    /// Returns whether the TLS handshake or SASL login is still incomplete.
    pub(super) fn is_authenticating(&self) -> bool {
        !self.security.channel.is_open() || self.protocol_state.waits_for_login()
    }

    /// Returns how many milliseconds the node has waited for the client to send the rest of the
    /// current request.
    pub(super) fn partial_request_wait_ms(&self, now: Instant) -> u64 {
        now.ms_since(self.receive_submitted_at) + self.partial_request_wait_ns / 1_000_000
    }

    pub(super) fn memory_usage(&self) -> MemoryUsage {
        MemoryUsage {
            request_bytes: self.protocol_state.input.memory_usage_bytes()
                + self.in_flight_request_bytes,
            response_bytes: self.protocol_state.response_memory_bytes() + self.unsent_bytes,
        }
    }
}
