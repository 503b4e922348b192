//! One link to another node, and what is sent on it.

use crate::raft_wire::{self, Identity};
use quorate_client::outbound::Outbound;
use quorate_raft::{DiskTrouble, Instant, Peer, Request, RequestFailure, RequestId, Stamp};
use quorate_security::Channel;
use quorate_wire::ApiRequest;
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;

pub(super) struct Link {
    pub(super) peer: Peer,
    pub(super) state: LinkState,
    pub(super) socket: Option<Arc<OwnedFd>>,
    pub(super) addresses: Vec<SocketAddr>,
    /// What became of the addresses tried so far. Only if all refuse nobody is there: any other
    /// failure may be this host's.
    pub(super) failure: Option<RequestFailure>,
    /// When the peer was first waited for since it last said something.
    pub(super) waiting_since: Instant,
    pub(super) channel: Channel,
    pub(super) outbound: Outbound,
    /// When its login ends, once it has one that does.
    pub(super) login_ends: Option<Instant>,
    /// To be sent.
    pub(super) requests: VecDeque<(RequestId, Request)>,
    /// Sent, with the correlation id and the time.
    pub(super) on_the_wire: VecDeque<(i32, RequestId, Instant)>,
    /// `Some`: the link carries only requests that are passed on to the leader.
    pub(super) forwards: Option<Forwards>,
    pub(super) directory_request: Option<i32>,
    /// The question where the voters are, ahead of a probe.
    pub(super) hints_request: Option<i32>,
    pub(super) directory_asked: Option<Instant>,
    /// The peer has said where its clients find it, which may have changed since the last link.
    pub(super) has_told_endpoints: bool,
    pub(super) opened_at: Instant,
    pub(super) next_correlation: i32,
    /// When the last records came, until a request acknowledges them.
    pub(super) records_at: Option<Instant>,
    /// Whether it was told what the peer is.
    pub(super) is_met: bool,
    /// Known only for a Quorate node.
    pub(super) fetch_version: Option<i16>,
    /// Absent during a receive, unless a large frame arrives in place.
    pub(super) spare: Option<Vec<u8>>,
    pub(super) busy: u8,
    pub(super) sending: bool,
    pub(super) receiving: bool,
    pub(super) sent: usize,
    pub(super) closing: bool,
}

/// The forwarded requests of a link, in their order.
#[derive(Default)]
pub(super) struct Forwards {
    /// The id of each, when it times out, and the request until it is sent.
    pub(super) requests: VecDeque<(u64, Instant, Option<ApiRequest>)>,
    /// The API of further requests. `None`: the leader may hold the last one for long.
    pub(super) takes: Option<quorate_wire::ApiKey>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LinkState {
    Resolving,
    Connecting,
    Up,
}

impl Link {
    /// Has the codec write a request, and returns whether it could. A Quorate node also gets this
    /// node's stamp, and the time of its work.
    #[inline(never)]
    pub(super) fn encode(
        &mut self,
        identity: &Identity,
        request: Request,
        correlation: i32,
        for_quorate: Option<(Option<Stamp>, Option<u64>)>,
    ) -> bool {
        let request = if for_quorate.is_some() {
            Some(request)
        } else {
            for_kafka(request)
        };
        request.is_some_and(|request| {
            let mut wire = raft_wire::request_to_wire(identity, &self.peer, &request);
            let (stamp, worked_us) = for_quorate.unwrap_or_default();
            raft_wire::stamp_request(&mut wire, stamp);
            worked_us.inspect(|us| raft_wire::say_worked(&mut wire, *us));
            self.outbound.enqueue(&wire, correlation).is_ok()
        })
    }

    /// Notes when its login ends: a little early, so that the other side never has to end it.
    pub(super) fn note_login(&mut self, now: Instant) {
        let lifetime_ms = self.outbound.login_lifetime_ms();
        self.login_ends = (lifetime_ms > 0).then(|| now.plus_ms(lifetime_ms * 4 / 5));
    }

    /// Whether its login ends, so that another link is needed.
    pub(super) fn has_ended(&self, now: Instant) -> bool {
        self.login_ends.is_some_and(|end| now >= end)
    }

    pub(super) fn next_correlation(&mut self) -> i32 {
        let correlation = self.next_correlation;
        self.next_correlation = self.next_correlation.wrapping_add(1);
        correlation
    }
}

/// The request without what Kafka's nodes do not know; `None` if nothing is left of it.
fn for_kafka(mut request: Request) -> Option<Request> {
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
