//! Identifies who is behind a connection to a controller listener.
//!
//! Voters, observers and tools share that listener, but only voters keep the quorum alive. They
//! must therefore be served even if the others have used up the connections (`reserve.rs`) or the
//! memory for responses.
//!
//! Identification uses only what KIP-595 puts on the wire, so it works for Apache Kafka's nodes and
//! for older releases. A connection belongs to a voter in any of these cases:
//!
//! - Its client id is `raft-client-N`, as on every link of Kafka and Quorate, and N is a voter.
//! - It fetches with the replica id of a voter.
//! - It takes part in an election. The sender may be a voter that this node's log does not list
//!   yet.
//!
//! The sender must also be authorized to act as a node. Being identified grants no permission.

use super::{ConnectionSet, OpenConnection, warnings};
use crate::{Inbound, raft_wire};
use quorate_raft::{NodeId, Raft};
use quorate_wire::{ApiKey, ApiRequest};
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;

const NODE_CLIENT_ID_PREFIX: &str = "raft-client-";

/// The number of requested voters that are remembered. A newer request displaces an older one.
const REQUESTED_VOTERS_MAX: usize = 16;

/// The party that has opened a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Caller {
    /// Any party on a client listener.
    Client,
    /// A voter, or a node that is about to become one. The id is -1 if it is unknown.
    Voter(NodeId),
    /// A replica that fetches but does not vote.
    Observer(NodeId),
    /// A party that has sent nothing but handshake requests.
    Unidentified,
    /// A party that has named itself as a voter, but has not authenticated yet.
    ClaimedVoter,
    /// A party that has not fetched, such as a command or an observer that forwards requests.
    Tool,
}

impl Caller {
    /// Returns whether a later request may still change the identification.
    #[inline]
    pub(super) fn is_provisional(self) -> bool {
        matches!(self, Self::Unidentified | Self::ClaimedVoter | Self::Tool)
    }
}

/// The nodes whose connections count as those of voters.
#[derive(Default)]
pub(super) struct KnownVoters {
    /// The current voters, followed by the target of a reassignment in progress.
    listed: Vec<NodeId>,
    /// The nodes that an operator has asked to add, oldest first. A node must catch up as an
    /// observer before it can be added, so it has to get in while it is not a voter yet.
    requested: VecDeque<NodeId>,
    /// The address from which each voter last connected, or else the one at which it is listed.
    addresses: BTreeMap<NodeId, IpAddr>,
}

impl KnownVoters {
    pub(super) fn contains(&self, id: NodeId) -> bool {
        self.listed.contains(&id) || self.requested.contains(&id)
    }

    pub(super) fn has_address(&self, address: IpAddr) -> bool {
        self.addresses.values().any(|known| *known == address)
    }

    /// Returns whether `bytes` begin with a request whose client id names a voter.
    pub(super) fn is_named_in_frame(&self, bytes: &[u8]) -> bool {
        // The client id follows the frame length, the API key and version, and the correlation id.
        let named = || {
            let (length, rest) = bytes.get(12..)?.split_first_chunk()?;
            let client_id = rest.get(..usize::from(u16::from_be_bytes(*length)))?;
            node_in_client_id(std::str::from_utf8(client_id).ok()?)
        };
        named().is_some_and(|id| self.contains(id))
    }

    /// Identifies the sender of an authorized request.
    #[inline(never)]
    pub(super) fn identify(&mut self, open: &OpenConnection, inbound: &Inbound) -> Caller {
        let client_id = inbound.header.client_id.as_deref();
        let named = client_id.and_then(node_in_client_id);
        let replica = match &inbound.request {
            ApiRequest::Fetch(fetch) if !raft_wire::repairs(fetch) => {
                Some(fetch.fetching_replica())
            }
            ApiRequest::FetchSnapshot(fetch) => Some(fetch.replica_id),
            _ => None,
        };
        let api = inbound.request.api();
        let known = replica.or(named).filter(|id| self.contains(*id));
        if open.security.speaks_for_node() && (known.is_some() || is_election_request(api)) {
            if let Some(id) = known {
                self.addresses.insert(id, warnings::peer_ip(&open.socket));
            }
            return Caller::Voter(known.or(named).unwrap_or(-1));
        }
        match replica {
            Some(id) => Caller::Observer(id),
            None if api != ApiKey::ApiVersions => Caller::Tool,
            None if known.is_some() && open.is_authenticating() => Caller::ClaimedVoter,
            None => open.caller,
        }
    }
}

impl ConnectionSet {
    /// Updates the nodes that a controller listener treats as voters, from the log of `raft`.
    pub fn track_voters(&mut self, raft: &Raft) {
        let voters = raft.voters().voters();
        let record = raft.voters_record();
        let reassignment = record.and_then(|record| record.reassignment.as_ref());
        let target = reassignment.map_or(&[][..], |pending| &pending.target);
        let ids = voters.iter().map(|voter| voter.key.id);
        let ids = ids.chain(target.iter().map(|key| key.id));
        if ids.clone().eq(self.known_voters.listed.iter().copied()) {
            return;
        }
        for voter in voters {
            if let Ok(address) = voter.endpoint.host.parse() {
                let addresses = &mut self.known_voters.addresses;
                addresses.entry(voter.key.id).or_insert(address);
            }
        }
        self.set_voters(ids.collect());
    }

    pub(super) fn set_voters(&mut self, ids: Vec<NodeId>) {
        let known = &mut self.known_voters;
        known.requested.retain(|id| !ids.contains(id));
        known.addresses.retain(|id, _| ids.contains(id));
        known.listed = ids;
        self.reidentify_replicas();
    }

    /// Treats the nodes that `request` asks to add as voters, so that they can connect and catch
    /// up. The request must have been authorized, and may have arrived on any listener.
    #[inline]
    pub fn note_requested_voters(&mut self, request: &ApiRequest) {
        match request {
            ApiRequest::AddRaftVoter(request) => self.expect_voters(&[request.voter_id]),
            ApiRequest::AlterPartitionReassignments(request) => {
                let topic = request.topics.first();
                let partition = topic.and_then(|topic| topic.partitions.first());
                let target = partition.and_then(|partition| partition.replicas.as_deref());
                self.expect_voters(target.unwrap_or_default());
            }
            _ => {}
        }
    }

    #[cold]
    fn expect_voters(&mut self, ids: &[NodeId]) {
        let known = &mut self.known_voters;
        for &id in ids {
            if id >= 0 && !known.contains(id) {
                if known.requested.len() == REQUESTED_VOTERS_MAX {
                    known.requested.pop_front();
                }
                known.requested.push_back(id);
            }
        }
        self.reidentify_replicas();
    }

    /// Applies promotions and demotions to the open connections.
    fn reidentify_replicas(&mut self) {
        let entries = self.connections.iter_mut();
        for open in entries.filter_map(|entry| entry.connection.as_mut()) {
            if let Caller::Voter(id) | Caller::Observer(id) = open.caller {
                let is_voter = self.known_voters.contains(id) && open.security.speaks_for_node();
                open.caller = if is_voter {
                    Caller::Voter(id)
                } else {
                    Caller::Observer(id)
                };
            }
        }
    }

    /// Returns the position of the first ready connection that is served although the memory for
    /// responses is exhausted.
    #[cold]
    pub(super) fn first_ready_voter(&self) -> Option<usize> {
        if self.listener_kind == quorate_wire::ListenerKind::Client {
            return None;
        }
        self.ready_connections.iter().position(|index| {
            self.connection_by_index(*index)
                .is_some_and(OpenConnection::may_be_voter)
        })
    }
}

impl OpenConnection {
    /// Returns whether the connection belongs to a voter, or its next request may show that it
    /// does. The responses to such requests are small.
    fn may_be_voter(&self) -> bool {
        match self.caller {
            Caller::Voter(_) | Caller::ClaimedVoter => true,
            Caller::Unidentified => {
                let next = self.protocol_state.input.peek().ok().flatten();
                let api = next.and_then(|start| ApiKey::from_code(start.first_int16));
                api.is_none_or(|api| {
                    crate::connection::is_allowed_before_login(api) || is_election_request(api)
                })
            }
            Caller::Client | Caller::Observer(_) | Caller::Tool => false,
        }
    }
}

pub(super) fn node_in_client_id(client_id: &str) -> Option<NodeId> {
    client_id.strip_prefix(NODE_CLIENT_ID_PREFIX)?.parse().ok()
}

fn is_election_request(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::Vote | ApiKey::BeginQuorumEpoch | ApiKey::EndQuorumEpoch
    )
}
