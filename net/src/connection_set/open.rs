//! One accepted connection of a set, and what it takes of the set's memory.

use super::warnings::host_of;
use super::{RECEIVE_BYTES_MIN, SHARE_BYTES};
use crate::{Connection, Inbound};
use quorate_raft::Instant;
use quorate_security::ConnectionSecurity;
use quorate_wire::{ApiRequest, ApiResponse};
use std::borrow::Cow;
use std::os::fd::OwnedFd;
use std::sync::Arc;

/// Edits requests and responses for a program whose service does not know [`Slot::access`].
///
/// [`Slot::access`]: crate::Slot::access
pub(crate) type Editor = (
    fn(&ConnectionSecurity, &mut ApiRequest, i16),
    for<'a> fn(&ConnectionSecurity, &'a ApiResponse) -> Cow<'a, ApiResponse>,
);

#[derive(Default)]
pub(super) struct Entry {
    pub(super) generation: u32,
    pub(super) open: Option<Open>,
}

pub(super) struct Open {
    pub(super) socket: Arc<OwnedFd>,
    /// The principal, and the encryption.
    pub(super) security: ConnectionSecurity,
    pub(super) protocol: Connection,
    /// For the next receive; none while one is under way, unless a large frame arrives in place.
    pub(super) spare: Option<Vec<u8>>,
    pub(super) receiving: bool,
    pub(super) sending: bool,
    /// It waits between two pieces of a response.
    pub(super) is_paused: bool,
    /// The count of appended bytes up to which it has used its credit.
    pub(super) credit_from: u64,
    /// Bytes of the buffer being sent that the kernel has, and that it has not.
    pub(super) sent: usize,
    pub(super) unsent: usize,
    pub(super) is_ready: bool,
    pub(super) is_dirty: bool,
    /// It is in `starved`.
    pub(super) is_starved: bool,
    pub(super) closing: bool,
    /// Its login has failed, and it waits to be refused.
    pub(super) is_held: bool,
    pub(super) requests_open: usize,
    /// When it began.
    pub(super) since: Instant,
    /// When bytes last came.
    pub(super) received: Instant,
    /// Bytes of the frames of these requests.
    pub(super) in_flight_bytes: usize,
    /// What is in the sums over all connections for this one.
    pub(super) counted: Account,
    /// When bytes last came or went.
    pub(super) active: Instant,
    /// When the kernel last took some of the responses.
    pub(super) sent_at: Instant,
    /// When the receive under way, or the last one, began.
    pub(super) asked_at: Instant,
    /// How long the request that is arriving was waited for until the last receive ended, in ns:
    /// the time in which nobody read is not the sender's fault.
    pub(super) frame_ns: u64,
}

/// Bytes that a connection keeps in memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Account {
    pub(super) requests: usize,
    pub(super) answers: usize,
}

impl Account {
    /// What is beyond the share, and comes out of the common budget.
    pub(super) fn request_excess(self) -> usize {
        self.requests.saturating_sub(SHARE_BYTES)
    }
}

impl Open {
    pub(super) fn new(
        socket: OwnedFd,
        security: ConnectionSecurity,
        protocol: Connection,
        now: Instant,
    ) -> Self {
        Self {
            socket: Arc::new(socket),
            security,
            protocol,
            since: now,
            spare: Some(Vec::with_capacity(RECEIVE_BYTES_MIN)),
            receiving: false,
            sending: false,
            is_paused: false,
            credit_from: 0,
            sent: 0,
            unsent: 0,
            is_ready: false,
            is_dirty: false,
            is_starved: false,
            closing: false,
            is_held: false,
            requests_open: 0,
            in_flight_bytes: 0,
            counted: Account::default(),
            received: now,
            active: now,
            sent_at: now,
            asked_at: now,
            frame_ns: 0,
        }
    }

    /// Passes on what the connection has proved about the sender, in place of the sender's claims.
    pub(super) fn name_sender(&self, inbound: &mut Inbound) {
        inbound.slot.access = self.security.access();
        match &mut inbound.request {
            // The description of a group shows them.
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

    /// Whether it keeps more of what arrives than its share.
    pub(super) fn has_large_frame(&self) -> bool {
        self.protocol.input.held() >= SHARE_BYTES
    }

    /// Whether the client has still to prove who it is.
    pub(super) fn is_entering(&self) -> bool {
        !self.security.channel.is_open() || self.protocol.waits_for_login()
    }

    /// How long the request that is arriving has been waited for.
    pub(super) fn frame_ms(&self, now: Instant) -> u64 {
        now.ms_since(self.asked_at) + self.frame_ns / 1_000_000
    }

    pub(super) fn account(&self) -> Account {
        Account {
            requests: self.protocol.input.held() + self.in_flight_bytes,
            answers: self.protocol.unsent() + self.unsent,
        }
    }
}
