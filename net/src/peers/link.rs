//! One link to another node, and what is sent on it.

use super::distance::SetupTimer;
use crate::outbound::Outbound;
use crate::raft_wire::{self, Identity};
use quorate_raft::{
    DiskTrouble, Endpoint, Instant, Introduction, NodeId, Peer, Request, RequestFailure, RequestId,
    SenderMetadata,
};
use quorate_security::Channel;
use quorate_wire::ApiRequest;
use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;
use std::sync::Arc;

pub(super) struct Link {
    pub(super) peer: Peer,
    pub(super) state: LinkState,
    pub(super) socket: Option<Arc<OwnedFd>>,
    pub(super) addresses: Vec<SocketAddr>,
    /// The address of the current socket, and when it was dialled.
    pub(super) dialled_address: Option<(SocketAddr, Instant)>,
    /// The source of the peer, if it is among the addresses of this link.
    pub(super) source: Option<Source>,
    /// Whether the handshake suggests that the link has reached the wrong node.
    pub(super) is_peer_doubtful: bool,
    /// The checksum of the address at which the voter set lists the peer, or 0.
    pub(super) listed_address_checksum: u32,
    /// The failure to report if none of the peer's addresses accepts the connection. It is
    /// `Refused` only if every address tried has refused, since other errors may have a local
    /// cause.
    pub(super) connect_failure: Option<RequestFailure>,
    /// When the current wait for data from the peer began.
    pub(super) awaiting_data_since: Instant,
    pub(super) channel: Channel,
    pub(super) protocol_state: Outbound,
    /// When to replace the link because its SASL session is about to expire.
    pub(super) login_expires_at: Option<Instant>,
    /// The requests waiting to be encoded.
    pub(super) queued_requests: VecDeque<(RequestId, Request)>,
    /// The requests in flight, with their correlation IDs and send times.
    pub(super) in_flight_requests: VecDeque<(i32, RequestId, Instant)>,
    /// The queue of forwarded requests, if this link forwards to the leader instead of carrying
    /// Raft traffic.
    pub(super) forward_queue: Option<ForwardQueue>,
    pub(super) describe_cluster_correlation_id: Option<i32>,
    /// The correlation ID of the pending request for voter addresses.
    pub(super) address_hints_correlation_id: Option<i32>,
    /// The voter addresses that a probed node has reported. They wait for the response to the
    /// probe, which shows whether that node belongs to this quorum.
    pub(super) address_hints: Vec<(NodeId, Endpoint)>,
    pub(super) describe_cluster_sent_at: Option<Instant>,
    /// Whether the peer has reported its client endpoints on this link. They may have changed since
    /// the previous link.
    pub(super) has_reported_endpoints: bool,
    pub(super) opened_at: Instant,
    pub(super) setup_timer: SetupTimer,
    pub(super) next_correlation_id: i32,
    /// When records last arrived from the leader, used to measure this follower's processing time.
    /// It is cleared when the next request is sent.
    pub(super) records_received_at: Option<Instant>,
    /// Whether the result of the handshake has been processed.
    pub(super) is_handshake_processed: bool,
    /// The negotiated Fetch version, set only for Quorate peers.
    pub(super) fetch_version: Option<i16>,
    /// The reusable receive buffer, or `None` while a receive is using it. Large frames are
    /// received into their own buffer instead.
    pub(super) receive_buffer: Option<Vec<u8>>,
    pub(super) io_ops_in_flight: u8,
    pub(super) is_sending: bool,
    pub(super) is_receiving: bool,
    pub(super) send_buffer_position: usize,
    pub(super) is_closing: bool,
}

/// The queue of requests that one connection forwards to the leader, oldest first.
#[derive(Default)]
pub(super) struct ForwardQueue {
    /// The ID, deadline and body of each request. The body is taken when it is sent.
    pub(super) requests: VecDeque<(u64, Instant, Option<ApiRequest>)>,
    /// The API whose requests may share this link, or `None` if the link is used for a single slow
    /// request.
    pub(super) pipelined_api_key: Option<quorate_wire::ApiKey>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LinkState {
    Resolving,
    Connecting,
    Up,
}

impl Link {
    /// Encodes and queues a Raft request, and returns whether it succeeded.
    ///
    /// `for_quorate` is `None` if the peer is an Apache Kafka node. Otherwise it holds two
    /// extension fields: this node's log compatibility metadata, and the microseconds spent
    /// processing the last fetched records.
    #[inline(never)]
    pub(super) fn encode_request(
        &mut self,
        identity: &Identity,
        request: Request,
        correlation: i32,
        for_quorate: Option<(Option<SenderMetadata>, Option<u64>)>,
    ) -> bool {
        let request = if for_quorate.is_some() {
            Some(request)
        } else {
            strip_quorate_extensions(request)
        };
        request.is_some_and(|request| {
            let mut wire = raft_wire::request_to_wire(identity, &self.peer, &request);
            let (stamp, worked_us) = for_quorate.unwrap_or_default();
            raft_wire::set_request_compatibility_stamp(&mut wire, stamp);
            worked_us.inspect(|us| raft_wire::say_worked(&mut wire, *us));
            self.protocol_state.enqueue(&wire, correlation).is_ok()
        })
    }

    /// Returns the identity that the peer has sent in the handshake, if it has.
    pub(super) fn reached_process(&self) -> Option<Introduction> {
        raft_wire::process_from_wire(&self.protocol_state.peer_versions()?.process)
    }

    /// Schedules the link's replacement at 80 % of its SASL session lifetime, before the peer would
    /// close it.
    pub(super) fn schedule_login_expiry(&mut self, now: Instant) {
        let lifetime_ms = self.protocol_state.login_lifetime_ms();
        self.login_expires_at = (lifetime_ms > 0).then(|| now.plus_ms(lifetime_ms * 4 / 5));
    }

    /// Returns whether the link must be replaced because its SASL session is about to expire.
    pub(super) fn is_login_expiring(&self, now: Instant) -> bool {
        self.login_expires_at.is_some_and(|end| now >= end)
    }

    pub(super) fn next_correlation_id(&mut self) -> i32 {
        let correlation = self.next_correlation_id;
        self.next_correlation_id = self.next_correlation_id.wrapping_add(1);
        correlation
    }
}

/// The IP address from which one process of a voter is connected.
#[derive(Clone, Copy, Debug)]
pub(super) struct Source {
    pub(super) ip: IpAddr,
    pub(super) process_start_id: u64,
    pub(super) state: SourceState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SourceState {
    /// The source is dialled after the addresses of the name.
    Fallback,
    /// The source is dialled first, because the name has not led to the process.
    Preferred,
    /// The name leads to the process.
    Unused,
    /// The source did not lead to the process at this time.
    Failed(Instant),
}

/// Strips Quorate extensions from a request. Returns `None` if Kafka has no equivalent request.
fn strip_quorate_extensions(mut request: Request) -> Option<Request> {
    match &mut request {
        Request::Fetch(fetch) => {
            fetch.wants_lag = false;
            fetch.cleanup = None;
            fetch.session = None;
            fetch.trouble = DiskTrouble::default();
        }
        Request::BeginQuorumEpoch(begin) => {
            begin.holders.clear();
        }
        // A candidate gives up its election.
        Request::EndQuorumEpoch(end) if end.leader_id < 0 => return None,
        _ => {}
    }
    Some(request)
}

pub(super) fn new_socket(address: SocketAddr) -> io::Result<OwnedFd> {
    use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with, sockopt};
    let family = if address.is_ipv4() {
        AddressFamily::INET
    } else {
        AddressFamily::INET6
    };
    let socket = socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    sockopt::set_tcp_nodelay(&socket, true)?;
    Ok(socket)
}
