//! The state machine of one replica: its state and its inputs. What follows them is in `turn`.
//!
//! Nothing is decided here: each state, and each kind of message, has its own file.

use crate::config::{
    Appended, Config, EpochStart, Following, NotLeader, QuorumDescription, RequestFailure,
};
use crate::election::held::Election;
use crate::election::save_time::SaveTime;
use crate::election::silence::Delays;
use crate::handover::trouble::OffsetRange;
use crate::identity::Identities;
use crate::identity::founding::Founders;
use crate::identity::history::History;
use crate::identity::stamp::Rejected;
use crate::membership::addresses::Addresses;
use crate::membership::discovery::Discovery;
use crate::membership::formats::Formats;
use crate::membership::voters::{Voters, VotersRecord};
use crate::message::{LeaderInfo, Request};
use crate::mutant::{Mutant, Mutation};
use crate::output::{ElectionSeq, Generation, Outputs, RequestId, RequestToken, Role};
use crate::replication::arrival::Arrival;
use crate::replication::log_view::LogView;
use crate::replication::snapshot::StoredSnapshot;
use crate::requests::RequestManager;
use crate::rng::Rng;
use crate::roles::candidate::Candidate;
use crate::roles::follower::Follower;
use crate::roles::leader::Leader;
use crate::roles::prospective::Prospective;
use crate::roles::resigned::Resigned;
use crate::roles::unattached::Unattached;
use crate::types::{Endpoint, Epoch, Instant, NodeId, Offset, OffsetAndEpoch, VoterSet};
use alloc::vec::Vec;

/// Epochs from here on are refused: an election must be able to raise the epoch, and on the wire it
/// is an int32. A peer that sends one is wrong or hostile, for nobody gets there by elections.
pub(crate) const EPOCH_LIMIT: Epoch = Epoch(i32::MAX - 1);

/// What a replica is, and what it has only while it is that.
#[derive(Debug)]
#[repr(u8)] // a plain tag is quicker to test
pub(crate) enum State {
    Unattached(Unattached),
    Prospective(Prospective),
    Candidate(Candidate),
    Leader(Leader),
    Follower(Follower),
    Resigned(Resigned),
}

impl State {
    pub(crate) fn role(&self) -> Role {
        match self {
            Self::Unattached(_) => Role::Unattached,
            Self::Prospective(_) => Role::Prospective,
            Self::Candidate(_) => Role::Candidate,
            Self::Leader(_) => Role::Leader,
            Self::Follower(_) => Role::Follower,
            Self::Resigned(_) => Role::Resigned,
        }
    }
}

/// How far a graceful shutdown has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shutdown {
    NotAsked,
    /// A resigned leader waits for its successor.
    Waiting,
    Complete,
}

/// One replica of the quorum: the protocol and nothing else.
///
/// Each call takes what happened and the time, changes the state, and pushes what is to be done, in
/// the order in which it is to be done. Nothing is durable until the disk has reported it.
#[derive(Debug)]
pub struct Raft {
    pub(crate) config: Config,
    pub(crate) rng: Rng,
    pub(crate) log: LogView,
    /// Those on the disk, ascending.
    pub(crate) snapshots: Vec<StoredSnapshot>,
    /// A replica with a damaged snapshot has asked for one that reaches this offset.
    pub(crate) wanted_snapshot: Option<Offset>,
    pub(crate) voters: Voters,
    /// Records of the Fetch response that is handled which name the voters.
    pub(crate) fetched_voters: Vec<VotersRecord>,
    pub(crate) state: State,
    /// Epoch, leader and vote, in memory and on disk, and the responses that wait for the disk.
    pub(crate) election: Election,
    /// Where to reach the leader: of followers, and of those that may go back to following.
    pub(crate) leader_endpoint: Option<Endpoint>,
    /// The highest high watermark ever known here (exclusive). What is committed stays so, whoever
    /// leads; nothing below is ever cut.
    pub(crate) committed: Option<Offset>,
    pub(crate) requests: RequestManager,
    /// Voters that cannot be counted on now: nobody listens at their address, or they led and fell
    /// silent. Forgotten when there is a leader again.
    pub(crate) gone: Vec<NodeId>,
    /// Where voters are reached, if that is not where they are listed.
    pub(crate) addresses: Addresses,
    pub(crate) discovery: Discovery,
    /// When this replica last had all that was committed, as its leader said.
    pub(crate) current_at: Option<Instant>,
    /// A voter that does not know pre-votes, if there is one. Without them nobody stands early.
    pub(crate) voter_without_pre_vote: Option<NodeId>,
    /// Voters whose disk was too slow for a leader's, and until when they are not preferred.
    pub(crate) demoted: Vec<(NodeId, Instant)>,
    /// To whom this replica gave its leadership because it is preferred, until somebody leads.
    pub(crate) heir: Option<NodeId>,
    /// It asked for pre-votes in vain and follows its leader again; no Fetch got a response since.
    pub(crate) was_sent_back: bool,
    /// It has missed a majority as a leader or in a pre-vote, and has met no leader since.
    pub(crate) is_cut_off: bool,
    /// The response to a Fetch of this replica that is arriving.
    pub(crate) arriving: Arrival,
    /// `None`: only the fetch timeout ends the wait for a silent leader.
    pub(crate) delays: Option<Delays>,
    /// How long the disk takes to save a vote.
    pub(crate) save_time: SaveTime,
    /// Elections lost since a leader was last known.
    pub(crate) lost_elections: u32,
    pub(crate) shutdown: Shutdown,
    /// A flush failed: this replica acknowledges and appends nothing more, and never stands again.
    pub(crate) has_storage_failed: bool,
    /// The node can serve clients as a leader.
    pub(crate) may_lead: bool,
    pub(crate) founders: Founders,
    /// There is no room for the log to go on: see `full_disk`.
    pub(crate) is_disk_full: bool,
    /// Records that cannot be read.
    pub(crate) damaged: Option<OffsetRange>,
    /// It has led since its disk was full, or records could not be read.
    pub(crate) has_led_ailing: bool,
    /// Which processes speak for the voters; `None`: only ids count.
    pub(crate) identities: Option<Identities>,
    pub(crate) history: History,
    pub(crate) formats: Formats,
    /// Processes with another history, or with a release that is too old.
    pub(crate) rejected: Vec<Rejected>,
    /// Nothing, but for the simulator.
    #[cfg_attr(not(feature = "mutants"), allow(dead_code))]
    pub(crate) mutation: Mutation,
}

impl Raft {
    pub(crate) fn dispatch_request(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &Request,
        out: &mut Outputs,
    ) {
        match request {
            Request::Vote(request) => self.on_vote(now, token, request, out),
            Request::BeginQuorumEpoch(request) => self.on_begin(now, token, request, out),
            Request::EndQuorumEpoch(request) => self.on_end(now, token, request, out),
            Request::Fetch(request) => self.on_fetch(now, token, request, out),
            Request::FetchSnapshot(request) => self.on_fetch_snapshot(now, token, request, out),
        }
        self.settle(now, out);
    }

    /// The connection of this request is gone: it needs no response any more.
    pub fn forget_request(&mut self, token: RequestToken) {
        self.election.forget(token);
        if let State::Leader(leader) = &mut self.state
            && let Some(voter) = leader.forget(token)
        {
            self.on_voter_left(voter);
        }
    }

    /// No response will come to this request. Dropped unless `id` is outstanding to `from`.
    pub fn on_request_failed(
        &mut self,
        now: Instant,
        from: NodeId,
        id: RequestId,
        failure: RequestFailure,
        out: &mut Outputs,
    ) {
        self.dispatch_failure(now, from, id, failure, out);
        self.settle(now, out);
    }

    /// The log is on stable storage up to `end_offset` (exclusive). Ignored if the log was
    /// truncated since: `generation` is then an older one.
    ///
    /// # Panics
    /// If more is reported than was appended.
    pub fn on_flushed(
        &mut self,
        now: Instant,
        generation: Generation,
        end_offset: Offset,
        out: &mut Outputs,
    ) {
        if self.has_storage_failed {
            return;
        }
        if self.log.on_flushed(generation, end_offset) {
            self.maybe_advance_high_watermark(now, out);
            self.on_group_flushed(now, end_offset, out);
        }
        self.settle(now, out);
    }

    /// The election state of `seq`, and of all before it, is on stable storage.
    ///
    /// # Panics
    /// If it was never asked for.
    pub fn on_election_persisted(&mut self, now: Instant, seq: ElectionSeq, out: &mut Outputs) {
        self.election.on_persisted(seq);
        self.save_time.on_saved(now, seq);
        self.settle(now, out);
    }

    /// Fires what is due.
    pub fn on_tick(&mut self, now: Instant, out: &mut Outputs) {
        self.settle(now, out);
    }

    /// When to call [`Raft::on_tick`] at the latest; may change with every call.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        Instant::earliest([
            self.state_deadline(),
            self.requests.next_deadline(),
            self.session_deadline(),
            self.silence_deadline(),
            self.discovery.due_at,
        ])
    }

    /// Leader: assigns offsets to a batch of `record_count` records at the log end. Not durable,
    /// not sent yet.
    ///
    /// # Errors
    /// If this replica does not lead, its leadership is not durable yet, or its disk failed.
    /// # Panics
    /// If `record_count` is 0.
    pub fn append(&mut self, now: Instant, record_count: u32) -> Result<Appended, NotLeader> {
        let appended = self.append_records(record_count)?;
        if let State::Leader(leader) = &mut self.state {
            leader.race.on_append(now, appended.base_offset);
        }
        Ok(appended)
    }

    /// Once per turn, after all its inputs: responds to parked Fetches for which there is news, and
    /// sends the requests of new rounds.
    pub fn finish_turn(&mut self, now: Instant, out: &mut Outputs) {
        self.respond_to_parked_with_news(now, out);
        self.ask_for_confirmation(now, out);
    }

    /// A flush failed. From now on nothing is acknowledged or appended; a leader resigns and tells
    /// the voters.
    pub fn on_storage_failed(&mut self, now: Instant, out: &mut Outputs) {
        self.has_storage_failed = true;
        if let State::Leader(_) = self.state {
            self.resign(now, "the disk failed", out);
        }
        self.settle(now, out);
    }

    /// Shuts down gracefully; ends with [`ShutdownComplete`](crate::Output::ShutdownComplete). A
    /// leader hands over first, which may take for ever: the caller bounds it. Nobody stands for
    /// election after this.
    pub fn shutdown(&mut self, now: Instant, out: &mut Outputs) {
        if self.shutdown == Shutdown::NotAsked {
            self.shutdown = Shutdown::Waiting;
        }
        match self.state {
            State::Leader(_) => self.resign(now, "shutting down", out),
            State::Candidate(_) => self.withdraw(),
            _ => {}
        }
        self.settle(now, out);
    }

    /// The state that the replica is in.
    #[must_use]
    pub fn role(&self) -> Role {
        self.state.role()
    }

    /// The latest epoch that this replica knows.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.election().epoch
    }

    /// The leader of that epoch, if known. A resigned leader still names itself.
    #[must_use]
    pub fn leader_id(&self) -> Option<NodeId> {
        self.election().leader_id
    }

    /// Whether this voter reaches no majority. The others may have a leader that it cannot know.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        self.is_cut_off
    }

    /// Epoch and leader, with the leader's endpoint if known.
    #[must_use]
    pub fn leader_info(&self) -> LeaderInfo {
        let endpoint = match self.state {
            State::Leader(_) | State::Resigned(_) => Some(self.own_address().clone()),
            _ => self.leader_endpoint.clone(),
        };
        let leader_id = self.leader_id();
        LeaderInfo {
            epoch: self.epoch(),
            leader_id,
            endpoint: endpoint.filter(|_| leader_id.is_some()),
        }
    }

    /// First offset that is not known to be committed (exclusive end). Unknown until some leader
    /// has told; a leader's own is unknown until a record of its epoch is committed.
    #[must_use]
    pub fn high_watermark(&self) -> Option<Offset> {
        match &self.state {
            State::Leader(leader) => leader.high_watermark,
            _ => self.committed,
        }
    }

    /// First offset that is still in the log.
    #[must_use]
    pub fn log_start_offset(&self) -> Offset {
        self.log.start()
    }

    /// End of what is appended (exclusive).
    #[must_use]
    pub fn log_end_offset(&self) -> Offset {
        self.log.end()
    }

    /// End of what is on stable storage (exclusive).
    #[must_use]
    pub fn flushed_offset(&self) -> Offset {
        self.log.flushed()
    }

    /// Epoch of the last record; 0 for an empty log.
    #[must_use]
    pub fn last_epoch(&self) -> Epoch {
        self.log.last_epoch()
    }

    /// How often the log was truncated since the start.
    #[must_use]
    pub fn generation(&self) -> Generation {
        self.log.generation()
    }

    /// Epochs of the log, ascending.
    #[must_use]
    pub fn epochs(&self) -> &[EpochStart] {
        self.log.epochs()
    }

    /// Whether this replica is a voter.
    #[must_use]
    pub fn is_voter(&self) -> bool {
        match self.is_mutant(Mutant::VotersCountLate) {
            true => self.voters().contains(self.config.local),
            false => self.voters.has_local(),
        }
    }

    /// The id of this replica.
    #[must_use]
    pub fn node_id(&self) -> NodeId {
        self.local_id()
    }

    /// The voters that count: those of the log's newest record, else the configured ones.
    #[must_use]
    pub fn voters(&self) -> &VoterSet {
        if self.is_mutant(Mutant::VotersCountLate) {
            return self.voters.committed(self.committed);
        }
        self.voters.current()
    }

    /// The largest epoch of the log that is not above `epoch`, and where it ends.
    #[must_use]
    pub fn end_offset_for_epoch(&self, epoch: Epoch) -> OffsetAndEpoch {
        self.log.end_offset_for_epoch(epoch)
    }

    /// How long ago a follower had all that was committed, in ms. `None`: not since it was started.
    #[must_use]
    pub fn behind_ms(&self, now: Instant) -> Option<u64> {
        self.current_at.map(|at| now.ms_since(at))
    }

    /// The quorum as this leader sees it; `None` unless leader.
    #[must_use]
    pub fn describe(&self, now: Instant) -> Option<QuorumDescription> {
        self.describe_quorum(now)
    }

    /// What voter `id` has acknowledged to this leader (exclusive end).
    #[must_use]
    pub fn acknowledged_by(&self, id: NodeId) -> Option<Offset> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        leader.voters.get(&id)?.end
    }

    /// Whether this replica leads, and a majority has heard of it within its lease. An early
    /// election does not wait for the lease, so this alone does not make a read current.
    #[must_use]
    pub fn leads_for_sure(&self, now: Instant) -> bool {
        self.has_lease(now)
    }

    /// How this follower stands to its leader; `None` unless follower.
    #[must_use]
    pub fn following(&self) -> Option<Following> {
        let State::Follower(follower) = &self.state else {
            return None;
        };
        Some(Following {
            leader_high_watermark: follower.leader_high_watermark,
            has_fetched: follower.has_fetched,
            fetch_deadline: follower.fetch_deadline,
            lag: follower.lag,
            is_pipelining: follower.session.is_some(),
        })
    }

    /// Whom this replica voted for in its epoch, if anyone.
    #[must_use]
    pub fn voted(&self) -> Option<NodeId> {
        self.election().voted.map(|key| key.id)
    }

    /// Asserts what must hold between any two calls. Costs time linear in the log's epochs.
    ///
    /// # Panics
    /// If it does not.
    pub fn check_invariants(&self) {
        self.assert_invariants();
    }
}
