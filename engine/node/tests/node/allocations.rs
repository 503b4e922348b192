//! Tests that the commit path does not allocate, from the request's bytes to the response's.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use allocation_counter::measure;
use quorate_format::{BatchBuilder, NewRecord};
use quorate_net::connection_set::{ConnectionId, Origin};
use quorate_net::peers::directory::Directory;
use quorate_net::raft_wire::Identity;
use quorate_net::{Connection, Limits};
use quorate_raft::{
    Config, DirectoryId, Endpoint, Epoch, Instant, Introduction, Offset, Outputs, Raft, ReplicaKey,
    Role, StartOptions, StoredState, Voter, VoterSet,
};
use quorate_replica::Now;
use quorate_replica::Work;
use quorate_replica::client_service::ServiceOptions;
use quorate_replica::client_service::{BatchRules, ClientService, Lane, ProducerIds};
use quorate_replica::member::Member;
use quorate_replica::replica::Replica;
use quorate_replica::replica::{ReplicaOptions, StoredLog};
use quorate_security::{
    ConnectionSecurity, Guard, ListenerSettings, NodeSettings, Protocol, ReplicatedAccessState,
    Verdict,
};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    AccessTables, Flushed, GroupLocation, LogCommand, LogConfig, LogEvent, open_log,
};
use quorate_wire::frame::write_frame;
use quorate_wire::produce::{ProducePartition, ProduceRequest, ProduceTopic};
use quorate_wire::{ApiKey, ApiRequest, ListenerKind, RequestHeader, Writer};
use std::sync::Arc;

const WARM_UP: usize = 200;
const GROUPS: usize = 300;

/// The version of Produce that librdkafka uses.
const PRODUCE_VERSION: i16 = 10;

/// The request path of a single voter, without sockets or a disk.
struct Node {
    now: Now,
    connection: Connection,
    member: Member,
    /// The end offset of the most recent append.
    appended: Offset,
    flushed: Offset,
}

impl Node {
    fn new() -> Self {
        let now = Now {
            instant: Instant(1_000_000_000),
            wall_ms: 1_700_000_000_000,
        };
        let key = ReplicaKey {
            id: 1,
            directory_id: DirectoryId([1; 16]),
        };
        let endpoint = Endpoint {
            host: "node".into(),
            port: 9093,
        };
        let voter = Voter {
            key: ReplicaKey::of(1),
            endpoint: endpoint.clone(),
        };
        let voters = VoterSet::new(vec![voter]);
        let config = Config::with_defaults(key, voters.clone(), endpoint.clone());
        let log = LogConfig::new("/log-0".into(), [7; 16]);
        let log = open_log(SimDisk::new(), log, Epoch(0)).expect("an empty log");
        let mut outputs = Outputs::new();
        let options = StartOptions::new(Introduction::new(&config, 1), 1);
        let stored = StoredState::default();
        let raft = Raft::open(config, stored, options, |_| true, now.instant, &mut outputs);
        let identity = Identity {
            node_id: 1,
            directory_id: key.directory_id,
            cluster_id: "a cluster".to_owned(),
            cluster_id_strict: false,
            topic_name: "__cluster_metadata".to_owned(),
            topic_id: [7; 16],
            listener_name: "CONTROLLER".to_owned(),
            voters,
        };
        let rules = BatchRules {
            bytes_max: 1 << 20,
            for_kraft: false,
        };
        let directory = Directory::new(1, Some(endpoint));
        let ids = ProducerIds::new(1);
        let service = ClientService::start(
            Arc::new(identity),
            directory,
            ids,
            ServiceOptions::with_rules(rules),
        );
        let replica = Replica::start(
            raft,
            outputs,
            StoredLog::plain(log.index, log.producers),
            ReplicaOptions::default(),
            now,
        );
        let mut node = Self {
            now,
            connection: Connection::new(ListenerKind::Client, Limits::default()),
            member: Member::new(replica, service),
            appended: Offset(0),
            flushed: Offset(0),
        };
        for _ in 0..3 {
            node.run_iteration();
            node.flush();
        }
        assert_eq!(node.member.replica.raft().role(), Role::Leader);
        node
    }

    /// Runs one iteration of the event loop, and completes all requested work immediately.
    fn run_iteration(&mut self) {
        self.now.instant = Instant(self.now.instant.0 + 100_000);
        self.member.finish_turn(self.now);
        while let Some(work) = self.member.next_work(self.now) {
            match work {
                Work::PersistElection(seq, _) => {
                    let replica = &mut self.member.replica;
                    replica.on_election_persisted(self.now, seq);
                }
                Work::Log(LogCommand::Append(batch)) => self.appended = batch.end_offset,
                Work::Answer(answer) => {
                    let response = answer.response().expect("each wants one");
                    let written = self.connection.respond_with(answer.origin.slot, response);
                    written.expect("the version can say it");
                }
                Work::Committed(_) | Work::Became(..) => {}
                other => panic!("{other:?}"),
            }
        }
        if self
            .member
            .replica
            .next_history_file_write(self.now)
            .is_some()
        {
            let stored = self.member.on_history_file_written(self.now, Ok(()));
            stored.expect("a healthy disk");
        }
    }

    fn flush(&mut self) {
        if self.flushed == self.appended {
            return;
        }
        // Pretend that each record occupies one byte.
        let position = |offset: Offset| offset.0.unsigned_abs();
        let located = GroupLocation {
            segment_base: Offset(0),
            base_offset: self.flushed,
            position: position(self.flushed),
            end_position: position(self.appended),
        };
        self.flushed = self.appended;
        let raft = self.member.replica.raft();
        let flushed = LogEvent::Flushed(Flushed {
            generation: raft.generation(),
            end_offset: self.appended,
            epoch: raft.epoch(),
            located,
        });
        self.member.on_log_event(self.now, &flushed);
        self.run_iteration();
    }

    /// Commits the Produce requests in `frames`, and returns the total size of the responses.
    fn commit(&mut self, frames: &[u8]) -> usize {
        self.connection.received(frames);
        while let Some(inbound) = self.connection.next_request().expect("a good request") {
            let origin = Origin {
                connection: ConnectionId::default(),
                slot: inbound.slot,
                version: inbound.header.api_version,
                frame_bytes: inbound.frame_bytes,
                received: self.now.instant,
            };
            let request = inbound.request;
            self.member
                .on_client_request(self.now, Lane::Clients, origin, request);
        }
        self.run_iteration();
        self.flush();
        let output = self.connection.take_output().expect("answers");
        let bytes = output.len();
        self.connection.recycle(output);
        bytes
    }
}

/// Encodes `count` Produce requests, each with one record of 256 bytes.
fn produce(count: usize) -> Vec<u8> {
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord::value(1_000, &[7; 256]));
    let request: ApiRequest = ProduceRequest {
        acks: -1,
        timeout_ms: 1000,
        topic_data: [ProduceTopic {
            name: "__cluster_metadata".into(),
            partition_data: [ProducePartition {
                index: 0,
                records: Some(builder.build().into()),
            }]
            .into(),
            ..Default::default()
        }]
        .into(),
        ..Default::default()
    }
    .into();
    let mut out = Writer::new();
    for correlation_id in 0..count {
        let header = RequestHeader {
            api_key: ApiKey::Produce.code(),
            api_version: PRODUCE_VERSION,
            correlation_id: i32::try_from(correlation_id).expect("a few"),
            client_id: Some("rdkafka".into()),
        };
        let written = write_frame(&mut out, |out| {
            header.encode(ApiKey::Produce, out)?;
            request.encode(PRODUCE_VERSION, out)
        });
        written.expect("the version can say it");
    }
    out.into_bytes()
}

#[test]
fn a_commit_allocates_nothing_between_its_request_and_its_response() {
    for of in [1, 16] {
        let mut node = Node::new();
        let frames = produce(of);
        for _ in 0..WARM_UP {
            assert!(node.commit(&frames) > 20 * of);
        }
        let allocated = measure(|| {
            for _ in 0..GROUPS {
                node.commit(&frames);
            }
        });
        // The log's in-memory tail occasionally allocates a block for hundreds of batches.
        let count = allocated.count_total;
        let commits = (GROUPS * of) as u64;
        assert!(
            200 * count <= commits,
            "{count} for {commits} commits, {of} at a time"
        );
    }
}

/// Covers the first check after an ACL change too, which must find the user's rules among many.
#[test]
fn permission_check_does_not_allocate() {
    let dir = tempfile::tempdir().unwrap();
    let others = (0..1_000).map(|number| format!("allow READ topic * User:{number}\n"));
    let own = "allow WRITE topic * User:ANONYMOUS\nallow CLUSTER_ACTION cluster ::2 User:*\n";
    std::fs::write(
        dir.path().join("acls.txt"),
        others.collect::<String>() + own,
    )
    .unwrap();
    let settings = NodeSettings {
        node_id: 1,
        topic: "log".to_owned(),
        listeners: vec![ListenerSettings {
            name: "CLIENT".to_owned(),
            kind: ListenerKind::Client,
            protocol: Protocol::Plaintext,
            advertised: Endpoint::new("node", 9092),
        }],
        values: Default::default(),
        users_file: dir.path().join("users.txt"),
        rules_file: Some(dir.path().join("acls.txt")),
        super_users: Vec::new(),
        ..Default::default()
    };
    let guard = Guard::load(settings, Default::default(), None).unwrap();
    let mut import = guard.begin_file_import(None).unwrap();
    let mut tables = AccessTables::default();
    while !Guard::are_files_imported(&tables) {
        let edits = import.next_record(&guard, Some(&tables)).unwrap();
        tables.apply_encoded_edits(&edits).unwrap();
    }
    let tables = Some(Arc::new(tables));
    let logged = ReplicatedAccessState {
        latest_tables: tables.clone(),
        committed_tables: tables,
        may_be_stale: false,
        has_seen_migration: true,
    };
    let gate = &guard.gates(ListenerKind::Client)[0];
    let (mut connection, _) = ConnectionSecurity::enter(gate, [127, 0, 0, 1].into()).unwrap();
    let request = ApiRequest::from(ProduceRequest::default());
    let mut check = || {
        let verdict = connection.authorize(Instant(0), None, &request, PRODUCE_VERSION);
        assert!(matches!(verdict, Verdict::Pass));
    };
    check();
    for _ in 0..2 {
        guard.apply_logged_access(&logged);
        assert_eq!(measure(|| (0..2).for_each(|_| check())).count_total, 0);
    }
}
