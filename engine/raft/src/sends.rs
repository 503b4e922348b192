//! Builds the outgoing requests of each role, after every input.
//!
//! Nothing is sent until the election state is durable. Apart from pipelined Fetches, each peer has
//! at most one request in flight. A Fetch never acknowledges more than is flushed.

use crate::message::{
    BeginQuorumEpochRequest, EndQuorumEpochRequest, FetchRequest, FetchSession, Request,
    VoteRequest,
};
use crate::output::{Output, Outputs, RequestId};
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::requests::RequestKind;
use alloc::vec::Vec;
use quorate_types::{Instant, NodeId, Offset, OffsetAndEpoch, Peer, ReplicaKey};

impl Raft {
    pub(crate) fn send_requests(&mut self, now: Instant, out: &mut Outputs) {
        if !self.election.is_durable() {
            return;
        }
        match &self.state {
            State::Unattached(_) => self.look_for_leader(now, out),
            State::Prospective(_) | State::Candidate(_) => self.ask_for_votes(now, out),
            State::Leader(_) => self.announce_leadership(now, out),
            State::Follower(_) => {
                self.fetch_from_leader(now, out);
                self.keep_leader_contact(now, out);
            }
            State::Resigned(_) => {
                self.announce_resignation(now, out);
                self.look_for_leader(now, out);
            }
        }
    }

    pub(crate) fn send(
        &mut self,
        now: Instant,
        to: Peer,
        kind: RequestKind,
        request: Request,
        out: &mut Outputs,
    ) {
        assert_ne!(to.id, self.local_id(), "a request to itself");
        let id = self.requests.start(now, to.id, kind);
        out.push(Output::Send { to, id, request });
    }

    /// Sends Vote requests to the voters that have not responded, and retries refused pre-votes.
    ///
    /// The advertised log position must survive a crash, because voters do not compare logs again
    /// after granting a vote. So the flushed position is sent. Kafka flushes first, and needs no
    /// such distinction.
    fn ask_for_votes(&mut self, now: Instant, out: &mut Outputs) {
        if !self.may_campaign() {
            self.announce_candidacy_withdrawal(now, out);
            return;
        }
        let (tally, pre_vote) = match &self.state {
            State::Prospective(state) => (&state.tally, true),
            State::Candidate(state) => (&state.tally, false),
            _ => return,
        };
        let is_out = |id: NodeId| match tally.recorded_vote(id) {
            None => true,
            Some(granted) => pre_vote && !granted,
        };
        let asked: Vec<NodeId> = self.other_voters().filter(|id| is_out(*id)).collect();
        for voter in self.voters_ready_for_request(&asked) {
            let request = Request::Vote(VoteRequest {
                voter: (self.known_replica_key(voter.id)).or_else(|| self.voter_key(voter.id)),
                epoch: self.epoch(),
                replica: self.config.local,
                last: self.log.durable_position(),
                pre_vote,
            });
            self.send(now, voter, RequestKind::Vote, request, out);
        }
    }

    fn announce_candidacy_withdrawal(&mut self, now: Instant, out: &mut Outputs) {
        let State::Candidate(candidate) = &mut self.state else {
            return;
        };
        let unnotified = core::mem::take(&mut candidate.voters_to_notify_of_withdrawal);
        for voter in self.voters_ready_for_request(&unnotified) {
            let request = Request::EndQuorumEpoch(EndQuorumEpochRequest {
                leader_id: -1,
                epoch: self.epoch(),
                preferred_candidates: Vec::new(),
                endpoint: None,
                has_slow_disk: false,
            });
            self.send(now, voter, RequestKind::EndQuorumEpoch, request, out);
        }
    }

    /// Sends BeginQuorumEpoch (KIP-595) to the voters that are not fetching. Also sends it to those
    /// that have not persisted the leader's latest table of which process acts as each voter.
    fn announce_leadership(&mut self, now: Instant, out: &mut Outputs) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let version = self.holders_version();
        let is_asked = |voter: &Progress| {
            voter.needs_begin_quorum_epoch || voter.stored_voter_table_version < version
        };
        if !leader.voters.values().any(is_asked) {
            return;
        }
        let asked = leader.voters.iter().filter(|(_, voter)| is_asked(voter));
        let asked: Vec<NodeId> = asked.map(|(id, _)| *id).collect();
        for voter in self.voters_ready_for_request(&asked) {
            self.on_voter_table_sent(voter.id, version);
            let request = Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
                voter: self.voter_key(voter.id),
                leader_id: self.local_id(),
                epoch: self.epoch(),
                endpoint: Some(self.own_address().clone()),
                holders: self.announced_voter_table(),
            });
            self.send(now, voter, RequestKind::BeginQuorumEpoch, request, out);
        }
    }

    fn announce_resignation(&mut self, now: Instant, out: &mut Outputs) {
        let State::Resigned(resigned) = &self.state else {
            return;
        };
        let mut preferred = resigned.preferred_successors.clone();
        if resigned.head_start.is_some() {
            preferred.truncate(1);
        }
        let has_slow_disk = resigned.has_slow_disk;
        let unacknowledged = resigned.unacknowledged_voters.clone();
        for voter in self.voters_ready_for_request(&unacknowledged) {
            let request = Request::EndQuorumEpoch(EndQuorumEpochRequest {
                leader_id: self.local_id(),
                epoch: self.epoch(),
                preferred_candidates: preferred.clone(),
                endpoint: Some(self.own_address().clone()),
                has_slow_disk,
            });
            self.send(now, voter, RequestKind::EndQuorumEpoch, request, out);
        }
    }

    fn voters_ready_for_request(&self, ids: &[NodeId]) -> Vec<Peer> {
        let ready = ids.iter().filter(|id| self.requests.is_ready(**id));
        ready.filter_map(|id| self.voter_peer(*id)).collect()
    }

    /// Sends the follower's next Fetch or FetchSnapshot.
    ///
    /// Without pipelining, one Fetch is sent at a time and only when the log is flushed, so no
    /// records arrive twice. During a backoff from the leader, other peers are asked for a new
    /// leader.
    fn fetch_from_leader(&mut self, now: Instant, out: &mut Outputs) {
        if !self.log.is_flushed() && !self.is_pipelining() && self.may_long_poll_fetch() {
            return;
        }
        let (Some(id), Some(endpoint)) = (self.leader_id(), self.leader_endpoint.clone()) else {
            unreachable!("a follower without a leader");
        };
        if self.has_storage_failed {
            return;
        }
        let leader = Peer { id, endpoint };
        if !self.requests.is_backing_off(id) && self.request_next_snapshot_chunk(now, &leader, out)
        {
            return;
        }
        self.send_pipelined_fetches(now, out);
        if self.is_pipelining() || !self.log.is_flushed() {
            return;
        }
        if self.requests.is_backing_off(id) {
            self.look_for_leader(now, out);
        } else if self.requests.is_ready(id) {
            self.requests.abandon_fetches();
            if let Some(position) = self.position_forcing_snapshot() {
                self.send_fetch(now, leader, position, None, out);
                return;
            }
            let session = if self.may_long_poll_fetch() {
                self.offer_pipeline_session()
            } else {
                None
            };
            self.send_fetch(now, leader, self.log.end_position(), session, out);
        }
    }

    /// Searches for the leader by sending a Fetch to one random peer at a time, whose error
    /// response names the leader (KIP-595, "observers").
    fn look_for_leader(&mut self, now: Instant, out: &mut Outputs) {
        if self.requests.is_fetching() || self.has_storage_failed {
            return;
        }
        let Some(position) = self.log.flushed_position() else {
            return;
        };
        let mut ready = self.leader_discovery_peers();
        ready.retain(|peer| self.requests.is_ready(peer.id));
        if !ready.is_empty() {
            let chosen = self.rng.next_index(ready.len());
            self.send_fetch(now, ready[chosen].clone(), position, None, out);
        }
    }

    /// Returns the peers to ask for the leader: the bootstrap servers and, once those have all
    /// failed, the voters too (KIP-595, quorum discovery). Kafka uses only one of the two lists.
    fn leader_discovery_peers(&self) -> Vec<Peer> {
        let is_other = |peer: &&Peer| peer.endpoint != self.config.local_endpoint;
        let servers = self.config.bootstrap.iter().filter(is_other);
        let fresh = servers
            .clone()
            .filter(|peer| !self.requests.has_failed(peer.id));
        let fresh: Vec<Peer> = fresh.cloned().collect();
        if !fresh.is_empty() {
            return fresh;
        }
        let voters: Vec<NodeId> = self.other_voters().collect();
        let voters = voters.into_iter().filter_map(|id| self.voter_peer(id));
        servers.cloned().chain(voters).collect()
    }

    fn voter_key(&self, id: NodeId) -> Option<ReplicaKey> {
        self.voters().get(id).map(|voter| voter.key)
    }

    fn voter_peer(&self, id: NodeId) -> Option<Peer> {
        let endpoint = self.voter_endpoint(id)?;
        Some(Peer { id, endpoint })
    }

    fn send_fetch(
        &mut self,
        now: Instant,
        to: Peer,
        position: OffsetAndEpoch,
        session: Option<FetchSession>,
        out: &mut Outputs,
    ) {
        self.fetch_size_limit.before_new_request();
        let request = Request::Fetch(self.fetch_request(position, session));
        self.send(now, to, RequestKind::Fetch, request, out);
    }

    /// Sends a pipelined Fetch to the leader, and returns its id and deadline.
    pub(crate) fn send_pipelined_fetch(
        &mut self,
        now: Instant,
        session: FetchSession,
        out: &mut Outputs,
    ) -> (RequestId, Instant) {
        let (Some(leader_id), Some(endpoint)) = (self.leader_id(), self.leader_endpoint.clone())
        else {
            unreachable!("a follower without a leader");
        };
        let sent = self.requests.start_pipelined(now);
        out.push(Output::Send {
            to: Peer {
                id: leader_id,
                endpoint,
            },
            id: sent.0,
            request: Request::Fetch(self.fetch_request(self.log.durable_position(), Some(session))),
        });
        sent
    }

    pub(crate) fn fetch_request(
        &self,
        position: OffsetAndEpoch,
        session: Option<FetchSession>,
    ) -> FetchRequest {
        assert!(
            position.offset <= self.log.flushed_offset(),
            "a Fetch at {} acknowledges more than is flushed, {}",
            position.offset,
            self.log.flushed_offset()
        );
        FetchRequest {
            replica: self.config.local,
            current_leader_epoch: self.epoch(),
            fetch_offset: position.offset,
            last_fetched_epoch: position.epoch,
            max_wait_ms: if self.may_long_poll_fetch() {
                self.fetch_wait_ms()
            } else {
                0
            },
            max_bytes: self.fetch_size_limit.max_bytes(self.config.fetch_max_bytes),
            high_watermark: Some(self.committed_offset.unwrap_or(Offset(-1))),
            wants_lag: !self.is_voter(),
            cleanup: None,
            session,
            trouble: self.disk_trouble(),
            connection: 0,
        }
    }
}
