//! A harness that drives a single replica with synthetic messages, and builders for those messages.
#![allow(dead_code)]

pub use crate::common::peers::*;
use quorate_raft::*;

/// A single Raft core with a manual clock, and a disk whose writes complete immediately by default.
pub struct Replica {
    pub raft: Raft,
    pub now: Instant,
    next_token: u64,
    /// The core's outputs that the test has not consumed yet, excluding election state writes.
    pub done: Vec<Output>,
    /// Whether the disk is stalled, so that log writes are not reported as flushed.
    pub is_stalled: bool,
    /// Whether the write that makes a won election durable stays pending.
    pub delays_victory: bool,
    /// Whether the history file and the table of the voters' processes are written at once.
    pub stores_identity_files: bool,
}

pub fn at(offset: i64, epoch: i32) -> OffsetAndEpoch {
    OffsetAndEpoch {
        offset: Offset(offset),
        epoch: Epoch(epoch),
    }
}

pub fn config(id: NodeId, voters: &[NodeId]) -> Config {
    let voter = |id: &NodeId| Voter {
        key: ReplicaKey::of(*id),
        endpoint: endpoint(*id),
    };
    Config {
        fetch_hw_linger_ms: 0,
        ..Config::with_defaults(
            key(id),
            VoterSet::new(voters.iter().map(voter).collect()),
            endpoint(id),
        )
    }
}

pub fn log_state(epochs: &[(i32, i64)], end: i64) -> LogState {
    let start = |(epoch, start): &(i32, i64)| EpochStart {
        epoch: Epoch(*epoch),
        start_offset: Offset(*start),
    };
    LogState {
        start_offset: Offset(0),
        end_offset: Offset(end),
        epochs: epochs.iter().map(start).collect(),
    }
}

impl Replica {
    /// Starts voter 1 of three in `epoch`. Its log holds offsets `0..end`, all from epoch 1.
    pub fn voter(epoch: i32, leader_id: Option<NodeId>, end: i64) -> Self {
        let log = match end {
            0 => log_state(&[], 0),
            end => log_state(&[(1, 0)], end),
        };
        Self::start(config(1, &[1, 2, 3]), epoch, leader_id, log)
    }

    /// Creates a leader like [`Self::leader`] that delays a Fetch response by up to `linger_ms` if
    /// it would carry only a new high watermark.
    pub fn lingering_leader(linger_ms: u64) -> Self {
        let mut config = config(1, &[1, 2, 3]);
        config.fetch_hw_linger_ms = linger_ms;
        Self::start(config, 1, None, log_state(&[(1, 0)], 3)).elected()
    }

    pub fn start(config: Config, epoch: i32, leader_id: Option<NodeId>, log: LogState) -> Self {
        Self::restored(config, election(epoch, leader_id), log)
    }

    pub fn restored(config: Config, election: ElectionState, log: LogState) -> Self {
        let stored = stored_state(&config, election, log);
        Self::open(config, stored)
    }

    pub fn open(config: Config, stored: StoredState) -> Self {
        let options = start_options(&config);
        Self::open_with(config, stored, options)
    }

    pub fn open_with(config: Config, stored: StoredState, options: StartOptions) -> Self {
        let now = Instant::default();
        let mut out = Outputs::new();
        let raft = Raft::open(config, stored, options, |_| true, now, &mut out);
        let mut replica = Self {
            raft,
            now,
            next_token: 1,
            done: Vec::new(),
            is_stalled: false,
            delays_victory: false,
            stores_identity_files: false,
        };
        replica.settle(out);
        replica.stores_identity_files = true;
        replica
    }

    /// Creates voter 1 as the leader of epoch 2. Its flushed log holds offsets 0..3 from epoch 1,
    /// and its LeaderChange record at offset 3.
    pub fn leader() -> Self {
        Self::voter(1, None, 3).elected()
    }

    /// Leaves the writes of the history file and of the table of the voters' processes to the test.
    pub fn with_manual_identity_files(mut self) -> Self {
        self.stores_identity_files = false;
        self
    }

    pub fn elected(self) -> Self {
        let mut replica = self;
        replica.elapse(5_000);
        replica.answer_all(|request| match request {
            Request::Vote(vote) => Some(granted_vote(vote.epoch.0)),
            _ => None,
        });
        replica.answer_all(|request| match request {
            Request::Vote(vote) => Some(granted_vote(vote.epoch.0)),
            _ => None,
        });
        assert_eq!(replica.raft.role(), Role::Leader);
        replica.done.clear();
        replica
    }

    /// Processes `out` and all outputs that follow from it, completing disk writes immediately. Log
    /// writes stay pending if `is_stalled` is set.
    pub fn settle(&mut self, out: Outputs) {
        let mut pending = out;
        loop {
            let mut next = Outputs::new();
            for output in pending {
                match output {
                    Output::PersistElection { seq, .. }
                        if !self.delays_victory || self.raft.role() != Role::Leader =>
                    {
                        self.raft.on_election_persisted(self.now, seq, &mut next);
                    }
                    Output::AppendFetched { .. }
                    | Output::AppendLeaderChange { .. }
                    | Output::AppendVoters { .. }
                    | Output::Truncate { .. }
                        if !self.is_stalled =>
                    {
                        let generation = self.raft.generation();
                        let end = self.raft.log_end_offset();
                        self.done.push(output);
                        self.raft.on_flushed(self.now, generation, end, &mut next);
                    }
                    other => self.done.push(other),
                }
            }
            if self.stores_identity_files {
                store_identity_files(&mut self.raft, self.now);
            }
            self.raft.finish_turn(self.now, &mut next);
            self.raft.check_invariants();
            if next.is_empty() {
                return;
            }
            pending = next;
        }
    }

    pub fn act(&mut self, act: impl FnOnce(&mut Raft, Instant, &mut Outputs)) {
        let mut out = Outputs::new();
        act(&mut self.raft, self.now, &mut out);
        self.settle(out);
    }

    pub fn elapse(&mut self, ms: u64) {
        self.now = self.now.plus_ms(ms);
        self.act(|raft, now, out| raft.on_tick(now, out));
    }

    pub fn new_token(&mut self) -> RequestToken {
        let token = RequestToken(self.next_token);
        self.next_token += 1;
        token
    }

    pub fn request(&mut self, request: Request) -> RequestToken {
        let token = self.new_token();
        self.act(|raft, now, out| raft.on_request(now, token, &request, out));
        token
    }

    /// Delivers the request of a Kafka node, which neither introduces itself nor sends a stamp.
    pub fn request_from_kafka(&mut self, request: &Request) -> Option<Response> {
        let token = self.new_token();
        self.act(|raft, now, out| raft.on_peer_request(now, token, None, None, request, out));
        self.answer(token)
    }

    /// Returns the response to the request `token`, or `None` if the replica has not responded yet.
    pub fn answer(&self, token: RequestToken) -> Option<Response> {
        self.done.iter().find_map(|output| match output {
            Output::Respond {
                token: of,
                response,
            } if *of == token => Some(response.clone()),
            Output::RespondFetch {
                token: of,
                response,
                ..
            } if *of == token => Some(Response::Fetch(response.clone())),
            _ => None,
        })
    }

    pub fn vote(&mut self, request: VoteRequest) -> VoteResponse {
        let token = self.request(Request::Vote(request));
        match self.answer(token) {
            Some(Response::Vote(response)) => response,
            other => panic!("{other:?}"),
        }
    }

    pub fn begin(&mut self, leader_id: NodeId, epoch: i32) -> EpochResponse {
        let token = self.request(Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
            voter: Some(ReplicaKey::of(1)),
            leader_id,
            epoch: Epoch(epoch),
            endpoint: Some(endpoint(leader_id)),
            holders: Vec::new(),
        }));
        match self.answer(token) {
            Some(Response::BeginQuorumEpoch(response)) => response,
            other => panic!("{other:?}"),
        }
    }

    pub fn end(&mut self, leader_id: NodeId, epoch: i32, preferred: &[NodeId]) -> EpochResponse {
        let token = self.request(Request::EndQuorumEpoch(EndQuorumEpochRequest {
            leader_id,
            epoch: Epoch(epoch),
            preferred_candidates: preferred.iter().map(|id| ReplicaKey::of(*id)).collect(),
            endpoint: None,
            has_slow_disk: false,
        }));
        match self.answer(token) {
            Some(Response::EndQuorumEpoch(response)) => response,
            other => panic!("{other:?}"),
        }
    }

    pub fn fetch(&mut self, request: FetchRequest) -> Option<FetchResponse> {
        let token = self.request(Request::Fetch(request));
        match self.answer(token) {
            Some(Response::Fetch(response)) => Some(response),
            None => None,
            other => panic!("{other:?}"),
        }
    }

    pub fn fetch_error(&mut self, request: FetchRequest) -> ErrorCode {
        self.fetch(request).expect("an answer").error
    }

    /// Removes and returns the requests that the replica has sent, each with its destination and
    /// id.
    pub fn take_sent(&mut self) -> Vec<(NodeId, RequestId, Request)> {
        let mut sent = Vec::new();
        self.done.retain(|output| match output {
            Output::Send { to, id, request } => {
                sent.push((to.id, *id, request.clone()));
                false
            }
            _ => true,
        });
        sent
    }

    pub fn answer_all(&mut self, answer: impl Fn(&Request) -> Option<Response>) {
        for (from, id, request) in self.take_sent() {
            if let Some(response) = answer(&request) {
                self.act(|raft, now, out| raft.on_response(now, from, id, &response, &[], out));
            }
        }
    }

    /// Responds to the replica's outstanding Fetch to `leader`, and discards its other sent
    /// requests.
    pub fn answer_fetch(&mut self, leader: NodeId, response: FetchResponse, batches: &[BatchMeta]) {
        let sent = self.take_sent().into_iter();
        let mut fetches =
            sent.filter(|(to, _, request)| *to == leader && matches!(request, Request::Fetch(_)));
        let (from, id, _) = fetches.next().expect("a Fetch to the leader");
        let response = Response::Fetch(response);
        self.act(|raft, now, out| raft.on_response(now, from, id, &response, batches, out));
    }

    pub fn conflicts(&self) -> usize {
        let conflicts = self.done.iter();
        conflicts
            .filter(|output| matches!(output, Output::Conflict { .. }))
            .count()
    }

    pub fn truncations(&self) -> usize {
        let truncations = self.done.iter();
        truncations
            .filter(|output| matches!(output, Output::Truncate { .. }))
            .count()
    }
}

/// Returns the election state of a replica that has not voted in `epoch`.
pub fn election(epoch: i32, leader_id: Option<NodeId>) -> ElectionState {
    ElectionState {
        epoch: Epoch(epoch),
        leader_id,
        voted: None,
    }
}

pub fn granted_vote(epoch: i32) -> Response {
    Response::Vote(VoteResponse {
        error: ErrorCode::NONE,
        leader: LeaderInfo {
            epoch: Epoch(epoch),
            ..LeaderInfo::default()
        },
        granted: true,
    })
}

pub fn vote_request(from: NodeId, epoch: i32, last: OffsetAndEpoch) -> VoteRequest {
    VoteRequest {
        voter: Some(ReplicaKey::of(1)),
        epoch: Epoch(epoch),
        replica: key(from),
        last,
        pre_vote: false,
    }
}

pub fn pre_vote_request(from: NodeId, epoch: i32, last: OffsetAndEpoch) -> VoteRequest {
    VoteRequest {
        pre_vote: true,
        ..vote_request(from, epoch, last)
    }
}

pub fn fetch_request(from: NodeId, epoch: i32, position: OffsetAndEpoch) -> FetchRequest {
    FetchRequest {
        replica: key(from),
        current_leader_epoch: Epoch(epoch),
        fetch_offset: position.offset,
        last_fetched_epoch: position.epoch,
        max_wait_ms: 500,
        max_bytes: 1 << 20,
        high_watermark: Some(Offset(-1)),
        wants_lag: false,
        cleanup: None,
        session: None,
        trouble: DiskTrouble::default(),
        connection: 0,
    }
}

pub fn fetch_response(leader: NodeId, epoch: i32, high_watermark: Option<i64>) -> FetchResponse {
    FetchResponse {
        error: ErrorCode::NONE,
        leader: LeaderInfo {
            epoch: Epoch(epoch),
            leader_id: Some(leader),
            endpoint: None,
        },
        high_watermark: high_watermark.map(Offset),
        log_start_offset: Offset(0),
        diverging: None,
        records_from: None,
        cleanup: None,
        lag: None,
        next_offset: None,
        snapshot: None,
    }
}

pub fn batch(base: i64, end: i64, epoch: i32) -> BatchMeta {
    BatchMeta {
        base_offset: Offset(base),
        end_offset: Offset(end),
        epoch: Epoch(epoch),
    }
}
