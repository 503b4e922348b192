//! Tests of a member's shutdown and failure handling, and the harness for the submodules.

mod bulk;
mod dropped_responses;
mod expiry;
mod final_errors;
mod group_hold;
mod hidden_topics;
mod key_filters;
mod many_readers;
mod request_costs;

use super::*;
use crate::client_service::{BatchRules, ProducerIds, ServiceOptions};
use crate::replica::{ReplicaOptions, StoredLog};
use bytes::Bytes;
use quorate_format::{BatchBuilder, Decompressor, NewRecord};
use quorate_net::Slot;
use quorate_net::connection_set::ConnectionId;
use quorate_net::peers::directory::Directory;
use quorate_net::raft_wire::Identity;
use quorate_raft::{
    Config, DirectoryId, Endpoint, Epoch, ErrorCode, Introduction, LeaderInfo, NodeId, Offset,
    Outputs, Raft, ReplicaKey, Request, RequestId, Response, StartOptions, StoredState,
    VoteResponse, Voter, VoterSet,
};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{Flushed, GroupLocation, LogConfig, open_log};
use quorate_wire::ApiResponse;
use quorate_wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use quorate_wire::produce::{ProducePartition, ProduceRequest, ProduceTopic};
use std::sync::Arc;

const TOPIC: &str = "__cluster_metadata";
const VERSION: i16 = 10;
const FETCH_VERSION: i16 = 12;
const FETCH_WAIT_MS: u64 = 500;

/// A test member whose disk flushes only on demand, and whose peers grant every vote but ignore
/// other requests.
struct Harness {
    member: Member,
    now: Now,
    /// The end offset of the last appended batch.
    appended: Offset,
    flushed: Offset,
    is_log_closed: bool,
    /// The error codes of the Produce responses sent so far.
    results: Vec<ErrorCode>,
    stored_holders: Vec<u64>,
    /// The number of responses that have carried records to a follower.
    replicated: usize,
    /// The sizes of the appended batches.
    appended_sizes: Vec<usize>,
}

fn endpoint() -> Endpoint {
    Endpoint {
        host: "node".into(),
        port: 9093,
    }
}

fn introduction(id: NodeId) -> Introduction {
    Introduction {
        client_endpoint: None,
        replica: ReplicaKey {
            id,
            directory_id: DirectoryId([id as u8; 16]),
        },
        start: 1,
        voters: vec![1, 2, 3],
        endpoint: endpoint(),
    }
}

fn produce_request(acks: i16, timeout_ms: i32, batch: Vec<u8>) -> ProduceRequest {
    let partition = ProducePartition {
        index: 0,
        records: Some(batch.into()),
    };
    let topic = ProduceTopic {
        name: TOPIC.into(),
        partition_data: [partition].into(),
        ..Default::default()
    };
    ProduceRequest {
        acks,
        timeout_ms,
        topic_data: [topic].into(),
        ..Default::default()
    }
}

impl Harness {
    /// Creates a member that leads a quorum with the given number of voters.
    fn leader(voters: NodeId) -> Self {
        let now = Now {
            instant: Instant(1_000_000_000),
            wall_ms: 1_700_000_000_000,
        };
        let voter = |id| Voter {
            key: ReplicaKey::of(id),
            endpoint: endpoint(),
        };
        let voters = VoterSet::new((1..=voters).map(voter).collect());
        let own = introduction(1);
        let config = Config::with_defaults(own.replica, voters.clone(), endpoint());
        let log = LogConfig::new("/log-0".into(), [7; 16]);
        let log = open_log(SimDisk::new(), log, Epoch(0)).expect("an empty log");
        let mut outputs = Outputs::new();
        let options = StartOptions::new(own, 1);
        let stored = StoredState::default();
        let raft = Raft::open(config, stored, options, |_| true, now.instant, &mut outputs);
        let identity = Identity {
            node_id: 1,
            directory_id: DirectoryId([1; 16]),
            cluster_id: "a cluster".to_owned(),
            cluster_id_strict: false,
            topic_name: TOPIC.to_owned(),
            topic_id: [7; 16],
            listener_name: "CONTROLLER".to_owned(),
            voters,
        };
        let directory = Directory::new(1, Some(endpoint()));
        let rules = BatchRules {
            bytes_max: 1 << 20,
            for_kraft: false,
        };
        let service = ClientService::start(
            Arc::new(identity),
            directory,
            ProducerIds::new(1),
            ServiceOptions::with_rules(rules),
        );
        let replica = Replica::start(
            raft,
            outputs,
            StoredLog::plain(log.index, log.producers),
            ReplicaOptions::default(),
            now,
        );
        let mut harness = Self {
            member: Member::new(replica, service),
            now,
            appended: Offset(0),
            flushed: Offset(0),
            is_log_closed: false,
            results: Vec::new(),
            stored_holders: Vec::new(),
            replicated: 0,
            appended_sizes: Vec::new(),
        };
        while harness.member.replica.raft().role() != Role::Leader {
            harness.advance_time(100);
        }
        harness.flush();
        harness
    }

    /// Advances the clock by `ms` and runs one iteration.
    fn advance_time(&mut self, ms: u64) {
        self.now.instant = self.now.instant.plus_ms(ms);
        self.run_iteration();
    }

    fn run_iteration(&mut self) {
        if self.member.may_hold_writes() {
            self.drain();
            self.member.end_loop_iteration(self.now);
        } else {
            self.member.finish_turn(self.now);
        }
        self.drain();
    }

    fn drain(&mut self) {
        while let Some(work) = self.member.next_work(self.now) {
            self.carry_out(work);
        }
        self.store_history();
    }

    /// Completes the write of the history file, if one is due.
    fn store_history(&mut self) {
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

    /// Delivers the response of a peer, which has the same stamp as this member.
    fn receive_response(
        &mut self,
        from: NodeId,
        id: RequestId,
        response: &Response,
        records: &Bytes,
    ) {
        let replica = &mut self.member.replica;
        let stamp = Some(replica.raft().sender_metadata());
        replica.on_stamped_response(self.now, (from, id), stamp, response, records);
    }

    fn carry_out(&mut self, work: Work) {
        let now = self.now;
        match work {
            Work::PersistElection(seq, _) => {
                let stored = self.member.on_election_persisted(now, seq, Ok(()));
                stored.expect("a healthy disk");
            }
            Work::StoreHolders(version, ..) => self.stored_holders.push(version),
            Work::Send(to, id, Request::Vote(vote)) => {
                let granted = Response::Vote(VoteResponse {
                    error: ErrorCode::NONE,
                    leader: LeaderInfo {
                        epoch: vote.epoch,
                        ..LeaderInfo::default()
                    },
                    granted: true,
                });
                self.receive_response(to.id, id, &granted, &Bytes::new());
            }
            Work::Log(LogCommand::Append(batch)) => {
                self.appended = batch.end_offset;
                self.appended_sizes.push(batch.bytes.len());
            }
            Work::Log(LogCommand::Close(producers)) => {
                assert!(producers.is_some());
                self.is_log_closed = true;
            }
            Work::Answer(Answer {
                reply: Reply::Silence,
                ..
            }) => {}
            Work::Answer(answer) => {
                let Some(ApiResponse::Produce(response)) = answer.response() else {
                    panic!("{answer:?}")
                };
                let partition = &response.responses[0].partition_responses[0];
                self.results.push(partition.error_code);
            }
            Work::Check(job) => {
                let checked = job.run(&mut Decompressor::new());
                self.member.on_checked(now, checked);
            }
            Work::Respond(_, _, records) => self.replicated += usize::from(!records.is_empty()),
            Work::Send(..) | Work::Committed(_) | Work::Became(..) => {}
            other => panic!("{other:?}"),
        }
    }

    /// Reports all appended batches as flushed and runs one iteration.
    fn flush(&mut self) {
        self.report_flush();
        self.run_iteration();
    }

    fn report_flush(&mut self) {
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
    }

    /// Sends a Produce request with one record.
    fn produce(&mut self) {
        let mut builder = BatchBuilder::produced();
        builder.push(NewRecord::value(1_000, b"x"));
        self.send(0, 60_000, builder.build());
    }

    /// Sends `batch` in a Produce request on the given connection.
    fn send(&mut self, connection: u64, timeout_ms: i32, batch: Vec<u8>) {
        self.send_with_acks(connection, -1, timeout_ms, batch);
    }

    fn send_with_acks(&mut self, connection: u64, acks: i16, timeout_ms: i32, batch: Vec<u8>) {
        self.submit_produce(connection, acks, timeout_ms, batch);
        self.run_iteration();
    }

    /// Passes a Produce request to the member, without ending the iteration.
    fn submit_produce(&mut self, connection: u64, acks: i16, timeout_ms: i32, batch: Vec<u8>) {
        let frame_bytes = batch.len();
        let request = produce_request(acks, timeout_ms, batch);
        self.submit(connection, VERSION, frame_bytes, request.into());
    }

    /// Passes a consumer's Fetch to the member, without ending the iteration.
    fn submit_fetch(&mut self, connection: u64, partition: FetchPartition) {
        let request = FetchRequest {
            max_wait_ms: FETCH_WAIT_MS as i32,
            min_bytes: 1,
            topics: vec![FetchTopic {
                topic: TOPIC.into(),
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        };
        self.submit(connection, FETCH_VERSION, 0, request.into());
    }

    fn submit(&mut self, connection: u64, version: i16, frame_bytes: usize, request: ApiRequest) {
        let origin = Origin {
            connection: ConnectionId::of_number(connection),
            slot: Slot::nowhere(request.api(), version),
            version,
            frame_bytes,
            received: self.now.instant,
        };
        self.member
            .on_client_request(self.now, Lane::Clients, origin, request);
    }

    /// Drives a lingering member through to `Done`, checking each stage.
    fn close(&mut self) {
        assert_eq!(self.member.stage(), Stage::Lingering);
        self.advance_time(SHUTDOWN_LINGER_MS - 1);
        assert!(!self.is_log_closed);
        self.advance_time(1);
        assert!(self.is_log_closed);
        assert_eq!(self.member.stage(), Stage::Closing);
        self.member.on_log_event(self.now, &LogEvent::Closed);
        assert_eq!(self.member.stage(), Stage::Done);
    }
}

#[test]
fn shutdown_waits_for_the_commit_of_appends_and_refuses_new_ones() {
    let mut harness = Harness::leader(1);
    harness.produce();
    harness.member.stop(harness.now);
    harness.produce();
    assert_eq!(harness.results, [ErrorCode::NOT_LEADER_OR_FOLLOWER]);
    harness.advance_time(SHUTDOWN_DRAIN_TIMEOUT_MS - 1);
    assert_eq!(harness.member.stage(), Stage::Draining);
    harness.flush();
    assert_eq!(harness.results[1..], [ErrorCode::NONE]);
    harness.close();
}

#[test]
fn shutdown_wait_for_a_slow_disk_or_absent_successor_is_bounded() {
    let mut harness = Harness::leader(3);
    harness.produce();
    harness.member.stop(harness.now);
    harness.run_iteration();
    let deadline = harness.member.next_deadline();
    assert!(deadline <= Some(harness.now.instant.plus_ms(SHUTDOWN_DRAIN_TIMEOUT_MS)));
    harness.advance_time(SHUTDOWN_DRAIN_TIMEOUT_MS);
    assert_eq!(harness.member.stage(), Stage::Leaving);
    harness.advance_time(SUCCESSOR_WAIT_MS - 1);
    assert_eq!(harness.member.stage(), Stage::Leaving);
    harness.advance_time(1);
    harness.run_iteration();
    assert_eq!(harness.member.stage(), Stage::Closing);
    assert!(harness.is_log_closed);
}

#[test]
fn second_signal_skips_the_leadership_transfer_and_still_seals_the_log() {
    for has_begun in [false, true] {
        let mut harness = Harness::leader(3);
        harness.produce();
        if has_begun {
            harness.member.stop(harness.now);
            harness.advance_time(SHUTDOWN_DRAIN_TIMEOUT_MS);
            assert_eq!(harness.member.stage(), Stage::Leaving);
        }
        harness.member.stop_at_once(harness.now);
        harness.run_iteration();
        // Later signals change nothing.
        harness.member.stop_at_once(harness.now);
        harness.member.stop(harness.now);
        harness.close();
    }
}

#[test]
fn disk_failure_stops_the_member_without_sealing_the_log() {
    let mut harness = Harness::leader(3);
    harness.produce();
    let error = io::Error::from(io::ErrorKind::Other);
    let stored = harness.member.on_holders_stored(harness.now, 1, Err(error));
    assert!(stored.is_err());
    assert_eq!(harness.member.stage(), Stage::Failed);
    harness.produce();
    harness.flush();
    assert!(
        !harness.results.contains(&ErrorCode::NONE),
        "{:?}",
        harness.results
    );
    harness.member.stop(harness.now);
    harness.advance_time(RESIGN_TIMEOUT_MS - 1);
    assert_eq!(harness.member.stage(), Stage::Failed);
    harness.advance_time(1);
    assert_eq!(harness.member.stage(), Stage::Done);
    assert!(!harness.is_log_closed);
}

#[test]
fn voter_identity_table_write_is_retried_after_a_full_disk() {
    let mut harness = Harness::leader(3);
    let replica = &mut harness.member.replica;
    replica.on_introduced(harness.now, 2, &introduction(2));
    harness.run_iteration();
    let [version] = harness.stored_holders[..] else {
        panic!("{:?}", harness.stored_holders)
    };
    let full = io::Error::from(io::ErrorKind::StorageFull);
    let stored = harness
        .member
        .on_holders_stored(harness.now, version, Err(full));
    stored.expect("a full disk is no end");
    harness.advance_time(FULL_DISK_RETRY_MS - 1);
    assert_eq!(harness.stored_holders, [version]);
    harness.advance_time(1);
    assert_eq!(harness.stored_holders, [version, version]);
}
