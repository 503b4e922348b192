//! Compatibility shims that keep the API of release 0.2.0 available.

#![allow(missing_docs)] // hidden where they are exported

use crate::client_service::{
    Answer, BatchCheck, BatchRules, ClientService, Forward, NodeDescription, ProducerIds,
    ServiceOptions,
};
use crate::member::Member;
use crate::now::Now;
use crate::replica::{
    CommittedRead, ProduceError, Produced, ReadId, Replica, ReplicaOptions, SnapshotTask,
    StoredLog, WholeSnapshot,
};
use crate::work::{Emitted, Work};
use bytes::Bytes;
use quorate_format::BatchInfo;
use quorate_net::blocking_client::BlockingClient;
use quorate_net::raft_wire::Identity;
use quorate_raft::{
    DirectoryId, ElectionSeq, ElectionState, Endpoint, Epoch, ErrorCode, Generation, Holder,
    Introduction, NodeId, Offset, OffsetAndEpoch, Outputs, Peer, Raft, Request, RequestId,
    RequestToken, Response, Role,
};
use quorate_security::ClientSecurity;
use quorate_storage::{
    DerivedState, LogCommand, LoggedSet, ProducerBatch, ProducerLimits, ReadError, ReadPlan,
    SegmentIndex, SegmentRepair, SnapshotRead, StampedBatch, StateAt, sequence_after,
};
use quorate_wire::ApiResponse;
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use quorate_wire::problems::Problems;
use std::io;
use std::sync::Arc;
use std::time::Duration;

pub use {quorate_net::peers::directory, quorate_storage::tail};

#[derive(Debug)]
pub enum Action {
    Send(Peer, RequestId, Request),
    Respond(RequestToken, Response, Vec<Bytes>),
    Answer(Answer),
    Log(LogCommand),
    PersistElection(ElectionSeq, ElectionState),
    StoreHolders(u64, DirectoryId, Vec<Holder>),
    Read(ReadId, ReadPlan),
    ReadSnapshot(ReadId, SnapshotRead),
    Snapshot(SnapshotTask),
    Repair(SegmentRepair, Vec<Endpoint>),
    Check(BatchCheck),
    AskLeader(LeaderQuestion),
    Forward(Forward),
    Committed(Offset),
    Became(Role, Epoch, Option<NodeId>, &'static str),
    Conflict(&'static str, Option<NodeId>),
    ReadFault(ReadError),
}

#[derive(Debug)]
pub enum Effect {
    Send {
        to: Peer,
        id: RequestId,
        request: Request,
    },
    Respond {
        token: RequestToken,
        response: Response,
        records: Vec<Bytes>,
    },
    Append(StampedBatch),
    Truncate {
        end_offset: Offset,
        generation: Generation,
    },
    PersistElection {
        seq: ElectionSeq,
        election: ElectionState,
    },
    Read {
        id: ReadId,
        plan: ReadPlan,
    },
    ReadSnapshot {
        id: ReadId,
        read: SnapshotRead,
    },
    Snapshot(SnapshotTask),
    Repair {
        repair: SegmentRepair,
        others: Vec<Endpoint>,
    },
    Prove(StateAt),
    Trim {
        start: OffsetAndEpoch,
    },
    ReplaceLog {
        at: OffsetAndEpoch,
        generation: Generation,
        names_voters: bool,
    },
    ConsumerRead {
        id: ReadId,
        records: Result<Bytes, ErrorCode>,
    },
    ReadFault(ReadError),
    Committed(Offset),
    Became {
        role: Role,
        epoch: Epoch,
        leader_id: Option<NodeId>,
        reason: &'static str,
    },
    Conflict {
        what: &'static str,
        from: Option<NodeId>,
    },
    ShutdownComplete,
}

#[doc(hidden)]
impl Member {
    pub fn on_leader_said(&mut self, _: Now, _: Option<&DescribeQuorumPartitionResponse>) {}

    pub fn next_action(&mut self, now: Now) -> Option<Action> {
        Some(match self.next_work(now)? {
            Work::Send(a, b, c) => Action::Send(a, b, c),
            Work::Respond(a, b, c) => Action::Respond(a, b, c),
            Work::Answer(a) => Action::Answer(a),
            Work::Log(a) => Action::Log(a),
            Work::PersistElection(a, b) => Action::PersistElection(a, b),
            Work::StoreHolders(a, b, c) => Action::StoreHolders(a, b, c),
            Work::Read(a, b) => Action::Read(a, b),
            Work::ReadSnapshot(a, b) => Action::ReadSnapshot(a, b),
            Work::Snapshot(a) => Action::Snapshot(a),
            Work::Repair(a, b) => Action::Repair(a, b),
            Work::Check(a) => Action::Check(a),

            Work::Forward(a) => Action::Forward(a),
            Work::Committed(a) => Action::Committed(a),
            Work::Became(a, b, c, d) => Action::Became(a, b, c, d),
            Work::Conflict(a, b) => Action::Conflict(a, b),
            Work::ReadFault(a) => Action::ReadFault(a),
        })
    }
}

fn effect_of(emitted: Emitted) -> Effect {
    let work = match emitted {
        Emitted::Work(work) => work,
        Emitted::ConsumerRead(id, records) => return Effect::ConsumerRead { id, records },
        Emitted::ShutdownComplete => return Effect::ShutdownComplete,
        Emitted::Appended(_) => unreachable!("runs are split into their batches"),
    };
    match work {
        Work::Send(to, id, request) => Effect::Send { to, id, request },
        Work::Respond(token, response, records) => Effect::Respond {
            token,
            response,
            records,
        },
        Work::PersistElection(seq, election) => Effect::PersistElection { seq, election },
        Work::Read(id, plan) => Effect::Read { id, plan },
        Work::ReadSnapshot(id, read) => Effect::ReadSnapshot { id, read },
        Work::Repair(repair, others) => Effect::Repair { repair, others },
        Work::Became(role, epoch, leader_id, reason) => Effect::Became {
            role,
            epoch,
            leader_id,
            reason,
        },
        Work::Conflict(what, from) => Effect::Conflict { what, from },
        Work::Snapshot(task) => Effect::Snapshot(task),
        Work::ReadFault(error) => Effect::ReadFault(error),
        Work::Committed(offset) => Effect::Committed(offset),
        Work::Log(LogCommand::Append(batch)) => Effect::Append(batch),
        Work::Log(LogCommand::Prove(producers)) => Effect::Prove(producers),
        Work::Log(LogCommand::Trim { start }) => Effect::Trim { start },
        Work::Log(LogCommand::Truncate {
            end_offset,
            generation,
        }) => Effect::Truncate {
            end_offset,
            generation,
        },
        Work::Log(LogCommand::Replace {
            at,
            generation,
            names_voters,
        }) => Effect::ReplaceLog {
            at,
            generation,
            names_voters,
        },
        Work::Log(LogCommand::Close(_))
        | Work::Answer(_)
        | Work::StoreHolders(..)
        | Work::Check(_)
        | Work::Forward(_) => unreachable!("only a member asks for this"),
    }
}

#[doc(hidden)]
impl Replica {
    #[must_use]
    pub fn new(
        raft: Raft,
        outputs: Outputs,
        index: SegmentIndex,
        producers: DerivedState,
        tail_bytes_max: usize,
        now: Now,
    ) -> Self {
        let options = ReplicaOptions {
            tail_bytes_max,
            ..ReplicaOptions::default()
        };
        Self::start(
            raft,
            outputs,
            StoredLog::plain(index, producers),
            options,
            now,
        )
    }

    pub fn on_request(&mut self, now: Now, token: RequestToken, request: &Request) {
        self.on_request_from(now, token, None, request);
    }

    pub fn on_request_from(
        &mut self,
        now: Now,
        token: RequestToken,
        sender: Option<&Introduction>,
        request: &Request,
    ) {
        self.on_stamped_request(now, token, sender, None, request);
    }

    pub fn on_response(
        &mut self,
        now: Now,
        from: NodeId,
        id: RequestId,
        response: &Response,
        records: &Bytes,
    ) {
        self.on_stamped_response(now, (from, id), None, response, records);
    }

    #[must_use]
    pub fn producers(&self) -> Option<&DerivedState> {
        self.derived_state()
    }

    #[must_use]
    pub fn producer_snapshot(&self) -> Option<StateAt> {
        self.state_at_end()
    }

    pub fn read_committed(&mut self, from: Offset, bytes_max: usize) -> CommittedRead {
        self.read_below(from, bytes_max, self.raft().high_watermark())
    }
    pub fn produce(
        &mut self,
        now: Now,
        batch: &[u8],
        info: &BatchInfo,
    ) -> Result<Produced, ProduceError> {
        if self.raft().role() != Role::Leader {
            return Err(ProduceError::NotLeader(self.raft().leader_info()));
        }
        if info.producer_id >= 0 {
            let numbers = ProducerBatch {
                producer_id: info.producer_id,
                producer_epoch: info.producer_epoch,
                first_sequence: info.base_sequence,
                last_sequence: sequence_after(info.base_sequence, info.count - 1),
            };
            if let Some(found) = self.find_produced(now, &numbers)? {
                return Ok(found);
            }
        }
        self.check_room(batch)?;
        self.append_produced(now, batch.into(), info)
    }
    pub fn take_effects(&mut self, into: &mut Vec<Effect>) {
        into.clear();
        into.extend(std::iter::from_fn(|| self.next_single_output()).map(effect_of));
    }

    pub fn know_voters(&mut self, listener: &str, sets: &[LoggedSet]) {
        listener.clone_into(&mut self.derived.voters.listener);
        sets.iter().for_each(|set| self.derived.note_set(set));
    }

    pub fn propose_cluster_id(&mut self, id: &str) {
        self.derived
            .voters
            .cluster_id
            .get_or_insert_with(|| id.to_owned());
    }

    pub fn know_earlier_producers(&mut self, now: Now, earlier: (Offset, DerivedState)) {
        self.derived.replay.take_earlier(now, earlier);
    }

    pub fn know_snapshot(&mut self, snapshot: Option<WholeSnapshot>, limits: ProducerLimits) {
        self.snapshots.limits = limits;
        if let Some(snapshot) = snapshot {
            self.start_with_snapshot(snapshot);
        }
    }

    pub fn set_snapshot_interval(&mut self, bytes: u64) {
        self.snapshots.interval_bytes = bytes;
    }

    pub fn set_log_bytes_max(&mut self, max: Option<u64>) {
        self.log_bytes_max = max;
    }

    pub fn set_catch_up_rate(&mut self, bytes_per_s: u64) {
        self.catch_up.set_rate(bytes_per_s);
    }
}

#[doc(hidden)]
impl ClientService {
    #[must_use]
    pub fn new(
        identity: Arc<Identity>,
        directory: directory::Directory,
        producer_ids: ProducerIds,
        rules: BatchRules,
    ) -> Self {
        Self::start(
            identity,
            directory,
            producer_ids,
            ServiceOptions::with_rules(rules),
        )
    }

    pub fn set_problems(&mut self, problems: Problems) {
        self.broker.options.problems = problems;
    }

    pub fn set_observer_lag_max(&mut self, ms: Option<u64>) {
        self.broker.options.observer_lag_max_ms = ms;
    }

    pub fn set_node_description(&mut self, node: NodeDescription) {
        self.broker.options.node = node;
    }

    pub fn next_question(
        &mut self,
        _: Now,
        _: &Replica,
        _: &mut Vec<Answer>,
    ) -> Option<LeaderQuestion> {
        None
    }

    pub fn on_leader_said(
        &mut self,
        _: Now,
        _: &Replica,
        _: Option<&DescribeQuorumPartitionResponse>,
        _: &mut Vec<Answer>,
    ) {
    }
}

#[doc(hidden)]
impl Forward {
    #[must_use]
    pub fn send(&self) -> Option<ApiResponse> {
        self.send_secured(&ClientSecurity::default())
    }

    #[must_use]
    pub fn send_secured(&self, security: &ClientSecurity) -> Option<ApiResponse> {
        let Endpoint { host, port } = &self.leader.endpoint;
        let timeout = Duration::from_millis(self.timeout_ms());
        let leader = BlockingClient::connect(host, *port, "quorate-forward", timeout, security);
        leader.ok()?.ask(&self.request).ok()
    }
}

/// An uninhabited type kept for compatibility. DescribeQuorum is sent to the leader as a
/// [`Forward`].
#[derive(Debug)]
pub enum LeaderQuestion {}

pub fn random_u64() -> io::Result<u64> {
    Ok(getrandom::u64()?)
}

#[doc(hidden)]
impl ProducerIds {
    pub fn random() -> io::Result<Self> {
        random_u64().map(Self::new)
    }
}
