//! A fuzz test showing that no message can crash a replica.
//!
//! It feeds random requests and responses with extreme values to a replica in every role, while
//! disk writes complete after random delays. It checks only that the replica does not panic, keeps
//! its invariants, and always sets its next deadline in the future. It does not check what else a
//! malicious peer could achieve.

use crate::common::chance::Chance;
use crate::common::peers::{FromPeer, open, store_identity_files};
use quorate_raft::*;

/// Extreme values for the fields of messages.
impl Chance {
    fn number(&mut self) -> i64 {
        let extremes = [i64::MIN, i64::MAX, i64::MAX - 1, -1];
        match self.below(12) {
            index @ 0..4 => extremes[usize::try_from(index).unwrap()],
            _ => i64::try_from(self.below(12)).unwrap(),
        }
    }

    fn epoch(&mut self, near: Epoch) -> Epoch {
        let extremes = [i32::MIN, i32::MAX, i32::MAX - 1, i32::MAX - 2, -1];
        match self.below(40) {
            index @ 0..5 => Epoch(extremes[usize::try_from(index).unwrap()]),
            _ => {
                let step = i32::try_from(self.below(6)).unwrap() - 2;
                Epoch(near.0.saturating_add(step.min(2)))
            }
        }
    }

    fn id(&mut self) -> NodeId {
        i32::try_from(self.below(7)).unwrap() - 1
    }

    fn key(&mut self) -> ReplicaKey {
        let directory = u8::try_from(self.below(3)).unwrap();
        ReplicaKey {
            id: self.id(),
            directory_id: DirectoryId([directory; 16]),
        }
    }

    fn maybe<T>(&mut self, value: T) -> Option<T> {
        (self.below(3) > 0).then_some(value)
    }

    fn endpoint(&mut self) -> Option<Endpoint> {
        self.maybe(Endpoint {
            host: "anywhere".into(),
            port: 1,
        })
    }

    fn position(&mut self, near: Epoch) -> OffsetAndEpoch {
        OffsetAndEpoch {
            offset: Offset(self.number()),
            epoch: self.epoch(near),
        }
    }

    fn request(&mut self, near: Epoch) -> Request {
        let epoch = self.epoch(near);
        let key = self.key();
        match self.below(5) {
            3 => Request::FetchSnapshot(FetchSnapshotRequest {
                replica: key,
                current_leader_epoch: epoch,
                id: self.position(near),
                position: self.number(),
                max_bytes: -1,
                connection: self.below(2),
            }),
            0 => Request::Vote(VoteRequest {
                voter: self.maybe(key),
                epoch,
                replica: self.key(),
                last: self.position(near),
                pre_vote: self.below(2) == 0,
            }),
            1 => Request::BeginQuorumEpoch(BeginQuorumEpochRequest {
                voter: self.maybe(key),
                leader_id: self.id(),
                epoch,
                endpoint: self.endpoint(),
                holders: Vec::new(),
            }),
            2 => Request::EndQuorumEpoch(EndQuorumEpochRequest {
                leader_id: self.id(),
                epoch,
                preferred_candidates: (0..self.below(4)).map(|_| self.key()).collect(),
                endpoint: self.endpoint(),
                has_slow_disk: self.below(2) == 0,
            }),
            _ => Request::Fetch(FetchRequest {
                replica: key,
                current_leader_epoch: epoch,
                fetch_offset: Offset(self.number()),
                last_fetched_epoch: self.epoch(near),
                max_wait_ms: i32::try_from(self.below(3)).unwrap() * 300 - 1,
                max_bytes: -1,
                high_watermark: Some(Offset(self.number())),
                wants_lag: self.below(2) == 0,
                cleanup: None,
                session: self.session(),
                trouble: DiskTrouble {
                    is_full: self.below(4) == 0,
                    damaged: None,
                },
                connection: self.below(2),
            }),
        }
    }

    /// Generates an optional Fetch session. Only two ids are used, so that requests often match an
    /// existing session.
    fn session(&mut self) -> Option<FetchSession> {
        let id = i64::try_from(self.below(3)).unwrap();
        let answers = self.below(4);
        (id > 0).then_some(FetchSession { id, answers })
    }

    /// Generates the offset at which a Fetch session continues. Returns `log_end` half of the time.
    fn next_offset(&mut self, log_end: Offset) -> Option<Offset> {
        match self.below(4) {
            0 => None,
            1 => Some(Offset(self.number())),
            _ => Some(log_end),
        }
    }

    /// Generates a random response to `request`, usually of the matching type and with an epoch
    /// close to the replica's.
    fn response(&mut self, request: &Request, raft: &Raft, near_end: Offset) -> Response {
        let near = raft.epoch();
        let errors = [0, 0, 0, 0, 6, 8, 35, 42, 74, 75, 104, 125, -1, 99];
        let index = usize::try_from(self.below(14)).unwrap();
        let error = ErrorCode(errors[index]);
        let id = self.id();
        let leader = match self.below(3) {
            0 => raft.leader_info(),
            _ => LeaderInfo {
                epoch: self.epoch(near),
                leader_id: self.maybe(id),
                endpoint: self.endpoint(),
            },
        };
        let other = self.request(near);
        let kind = if self.below(20) == 0 { &other } else { request };
        match kind {
            Request::Vote(_) => Response::Vote(VoteResponse {
                error,
                leader,
                granted: self.below(3) > 0,
            }),
            Request::BeginQuorumEpoch(_) => {
                Response::BeginQuorumEpoch(EpochResponse { error, leader })
            }
            Request::EndQuorumEpoch(_) => Response::EndQuorumEpoch(EpochResponse { error, leader }),
            Request::FetchSnapshot(asked) if self.below(2) == 0 => {
                Response::FetchSnapshot(FetchSnapshotResponse {
                    error: ErrorCode::NONE,
                    leader: raft.leader_info(),
                    id: asked.id,
                    size: asked.position.unsigned_abs() + 1 + self.below(3),
                    position: asked.position,
                    bytes: 1,
                })
            }
            Request::FetchSnapshot(asked) => Response::FetchSnapshot(FetchSnapshotResponse {
                error,
                leader,
                id: match self.below(8) {
                    0 => self.position(near),
                    _ => asked.id,
                },
                size: self.number().unsigned_abs(),
                position: match self.below(8) {
                    0 => self.number(),
                    _ => asked.position,
                },
                bytes: self.below(4),
            }),
            Request::Fetch(_) => {
                let snapshot = self.position(near);
                let high_watermark = Offset(self.number());
                let diverging = self.position(near);
                Response::Fetch(FetchResponse {
                    error,
                    leader,
                    high_watermark: self.maybe(high_watermark),
                    log_start_offset: Offset(self.number()),
                    diverging: (self.below(4) == 0).then_some(diverging),
                    records_from: None,
                    cleanup: None,
                    lag: None,
                    next_offset: self.next_offset(near_end),
                    snapshot: (self.below(6) == 0).then_some(snapshot),
                })
            }
        }
    }

    fn batches(&mut self, log_end: Offset, near: Epoch) -> Vec<BatchMeta> {
        let mut base = log_end;
        let mut batches = Vec::new();
        for _ in 0..self.below(4) {
            let records = i64::try_from(self.below(4)).unwrap();
            let end_offset = match self.below(20) {
                0 => Offset(self.number()),
                _ => Offset(base.0.saturating_add(records)),
            };
            batches.push(BatchMeta {
                base_offset: base,
                end_offset,
                epoch: self.epoch(near),
            });
            base = end_offset;
        }
        batches
    }
}

fn config(local: NodeId, voters: i32, seed: u64) -> Config {
    let endpoint = |id: NodeId| Endpoint {
        host: format!("node{id}").into(),
        port: 9093,
    };
    let voter = |id| Voter {
        key: ReplicaKey::of(id),
        endpoint: endpoint(id),
    };
    Config {
        election_timeout_ms: 100,
        fetch_timeout_ms: 200,
        election_backoff_max_ms: 100,
        request_timeout_ms: 200,
        retry_backoff_ms: 2,
        retry_backoff_max_ms: 50,
        fetch_max_wait_ms: 50,
        fetch_max_bytes: 1024,
        fetch_pipeline_depth: usize::try_from(1 + seed % 4).unwrap(),
        fetch_hw_linger_ms: 0,
        seed,
        ..Config::with_defaults(
            ReplicaKey {
                id: local,
                directory_id: DirectoryId([1; 16]),
            },
            VoterSet::new((1..=voters).map(voter).collect()),
            endpoint(local),
        )
    }
}

/// The replica under test, with its outstanding requests and disk writes.
struct Victim {
    raft: Raft,
    now: Instant,
    sent: Vec<(NodeId, RequestId, Request)>,
    writes: Vec<ElectionSeq>,
    roles: Vec<Role>,
    /// The pending snapshot write: the snapshot's id and the position to report as stored.
    pending_chunk: Option<(OffsetAndEpoch, u64)>,
    replacements: u32,
}

impl Victim {
    fn take(&mut self, out: Outputs) {
        for output in out {
            match output {
                Output::Send { to, id, request } => self.sent.push((to.id, id, request)),
                Output::PersistElection { seq, .. } => self.writes.push(seq),
                Output::Become { role, .. } => self.roles.push(role),
                Output::RespondFetch {
                    token,
                    tell_end: Some(replica),
                    ..
                } => {
                    let end = self.raft.log_end_offset();
                    self.raft.on_records_sent(replica, token, end);
                }
                Output::StoreSnapshot { id, position, .. } => {
                    self.pending_chunk = Some((id, position + 1))
                }
                Output::ReplaceLog { .. } => self.replacements += 1,
                _ => {}
            }
        }
    }

    /// Completes any pending snapshot write with a random outcome: snapshot rejected, chunk stored,
    /// or snapshot fully loaded.
    fn store(&mut self, chance: &mut Chance, out: &mut Outputs) {
        let Some((id, position)) = self.pending_chunk.take() else {
            return;
        };
        match chance.below(4) {
            0 => self.raft.on_snapshot_refused(self.now, id, out),
            1 => self.raft.on_snapshot_stored(self.now, id, position, out),
            _ => {
                self.raft.know_snapshots(&[StoredSnapshot { id, size: 3 }]);
                self.raft.on_snapshot_loaded(self.now, id, None, out);
            }
        }
    }

    fn step(&mut self, chance: &mut Chance, token: u64) {
        let mut out = Outputs::new();
        let now = self.now;
        let epoch = self.raft.epoch();
        if chance.below(3) == 0 {
            self.store(chance, &mut out);
        }
        match chance.below(10) {
            0..3 => {
                let request = chance.request(epoch);
                let token = RequestToken(token);
                self.raft.on_request(now, token, &request, &mut out);
            }
            3..6 if !self.sent.is_empty() => {
                let index = usize::try_from(chance.below(self.sent.len() as u64)).unwrap();
                let (from, id, request) = self.sent.swap_remove(index);
                let log_end = self.raft.log_end_offset();
                let batches = chance.batches(log_end, epoch);
                let end = batches.last().map_or(log_end, |batch| batch.end_offset);
                let response = chance.response(&request, &self.raft, end);
                self.raft
                    .on_response(now, from, id, &response, &batches, &mut out);
            }
            6 if !self.writes.is_empty() => {
                let seq = self.writes.remove(0);
                self.raft.on_election_persisted(now, seq, &mut out);
            }
            7 => {
                let generation = self.raft.generation();
                let end = self.raft.log_end_offset();
                self.raft.on_flushed(now, generation, end, &mut out);
            }
            8 => drop(
                self.raft
                    .append(now, 1 + u32::try_from(chance.below(3)).unwrap()),
            ),
            _ => {
                self.now = now.plus_ms(chance.below(60));
                self.raft.on_tick(self.now, &mut out);
            }
        }
        store_identity_files(&mut self.raft, self.now);
        self.raft.finish_turn(self.now, &mut out);
        self.raft.check_invariants();
        let deadline = self.raft.next_deadline();
        assert!(
            deadline.is_none_or(|due| due > self.now),
            "{:?} would spin",
            self.raft.role()
        );
        self.take(out);
    }
}

/// Conformance 156. Checks that random and invalid messages never make a replica panic, in any
/// role.
#[test]
fn arbitrary_messages_never_crash_a_replica() {
    let mut roles = Vec::new();
    let mut replacements = 0;
    for seed in 0..2_000 {
        let mut chance = Chance(seed * 7_919 + 1);
        let voters = [1, 2, 3, 5][usize::try_from(seed % 4).unwrap()];
        let local = if seed % 7 == 0 { 6 } else { 1 };
        let mut out = Outputs::new();
        let raft = open(
            config(local, voters, seed),
            StoredState {
                election: ElectionState {
                    leader_id: (seed % 5 == 0).then_some(1),
                    ..ElectionState::default()
                },
                ..StoredState::default()
            },
            Instant::default(),
            &mut out,
        );
        let mut victim = Victim {
            raft,
            now: Instant::default(),
            sent: Vec::new(),
            writes: Vec::new(),
            roles: Vec::new(),
            pending_chunk: None,
            replacements: 0,
        };
        victim.take(out);
        for token in 0..400 {
            victim.step(&mut chance, token);
        }
        roles.append(&mut victim.roles);
        replacements += victim.replacements;
    }
    assert!(replacements > 10, "{replacements} loaded snapshots");
    for role in [
        Role::Unattached,
        Role::Prospective,
        Role::Candidate,
        Role::Leader,
        Role::Follower,
        Role::Resigned,
    ] {
        let count = roles.iter().filter(|seen| **seen == role).count();
        assert!(count > 20, "{role:?} was hardly reached: {count}");
    }
}
