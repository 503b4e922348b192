//! Three replicas on simulated disks. Messages and disk operations take no time.

use crate::now::Now;
use crate::replica::{
    CommittedRead, Replica, ReplicaOptions, SnapshotTask, StoredLog, WholeSnapshot, voters_record,
};
use crate::work::{Emitted, Work};
use bytes::Bytes;
use quorate_format::{
    BatchBuilder, CleanupPolicy, Decompressor, LoggedVoter, LoggedVoters, NewRecord, VoterListener,
    batches,
};
use quorate_raft::{
    Config, DirectoryId, ElectionState, Endpoint, Holder, Instant, Introduction, LogState, NodeId,
    Offset, Outputs, Peer, Raft, ReplicaKey, Request, RequestFailure, RequestId, RequestToken,
    Response, Role, StartOptions, StoredHistory, StoredState, new_process_start_id,
};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    Io, LogCommand, LogConfig, LogWriter, LoggedSet, ProducerLimits, open_log,
    read_epoch_checksums, read_first_batch_header, snapshot_producers,
};
use std::collections::HashMap;

const LISTENER: &str = "CONTROLLER";
const STEP_MS: u64 = 50;

/// Offset and key of a record, and whether it has a value.
pub type RecordSummary = (i64, String, bool);

#[derive(Default)]
pub struct Node {
    disk: SimDisk,
    election: ElectionState,
    history: StoredHistory,
    log_version: u8,
    holders: Vec<Holder>,
    running: Option<(Replica, LogWriter<SimDisk>)>,
    pub clock_ahead_ms: i64,
    /// Whether the node omits cleanup reports from its messages, like a Kafka node.
    pub omits_cleanup_reports: bool,
    /// Whether the node fetches only one batch per time step.
    pub is_slow: bool,
    /// Whether the node's snapshot creation is suspended.
    pub holds_snapshots: bool,
    /// Whether the node's log trimming is suspended.
    pub holds_trims: bool,
    /// Whether the node falsely reports full compaction, so that the leader can remove tombstones.
    pub claims_compaction: bool,
    is_damaged: bool,
    held: Vec<Work>,
}

#[derive(Default)]
pub struct Quorum {
    pub nodes: [Node; 3],
    ms: u64,
    /// The sender of each unanswered request, its id for the receiver, and the id of the request.
    waiting: HashMap<RequestToken, (usize, NodeId, RequestId)>,
    tokens: u64,
    consumed: Bytes,
}

fn id_of(node: usize) -> NodeId {
    NodeId::try_from(node + 1).unwrap()
}

fn endpoint_of(node: usize) -> Endpoint {
    Endpoint::new(&format!("node-{node}"), 9093)
}

fn first_voters() -> LoggedSet {
    let voter = |node: usize| LoggedVoter {
        key: ReplicaKey {
            id: id_of(node),
            directory_id: DirectoryId([7 + node as u8; 16]),
        },
        listeners: vec![VoterListener {
            name: LISTENER.into(),
            endpoint: endpoint_of(node),
        }],
        versions: (0, 1),
    };
    let voters = LoggedVoters {
        voters: (0..3).map(voter).collect(),
        ..LoggedVoters::default()
    };
    let offset = Offset(-1);
    LoggedSet { offset, voters }
}

impl Quorum {
    /// Starts a quorum, elects a leader and applies the given policy settings.
    pub fn new(settings: &[&str]) -> Self {
        let mut quorum = Self::default();
        (0..3).for_each(|node| quorum.start(node));
        quorum.set(settings);
        quorum
    }

    pub fn start(&mut self, node: usize) {
        let now = self.now(node);
        let Node {
            disk,
            election,
            history,
            log_version,
            holders,
            ..
        } = &self.nodes[node];
        let mut config = LogConfig::new("/log-0".into(), [7; 16]);
        config.segment_bytes = 16 * 1024;
        let log = open_log(disk.clone(), config, election.epoch).unwrap();
        let sets = if log.voters.is_empty() {
            vec![first_voters()]
        } else {
            log.voters
        };
        let record = |set| voters_record(LISTENER, set).unwrap();
        let records: Vec<_> = sets.iter().map(record).collect();
        let voters = records[0].voters.clone();
        let own = voters.get(id_of(node)).unwrap().clone();
        let mut config = Config::with_defaults(own.key, voters, own.endpoint);
        config.seed = self.ms + node as u64;
        let first_batch = read_first_batch_header(disk, &log.index);
        let state = StoredState {
            election: *election,
            log_start_epoch: log.start_epoch,
            voters: records,
            history: *history,
            log_version: *log_version,
            first_batch_fingerprint: first_batch.map(|header| (header.epoch, header.crc)),
            epoch_checksums: read_epoch_checksums(disk, &log.index, &log.epochs),
            holders: holders.clone(),
            log: LogState {
                start_offset: log.log_start,
                end_offset: log.log_end,
                epochs: log.epochs,
            },
        };
        let start_id = new_process_start_id(0, config.seed);
        let options = StartOptions::new(Introduction::new(&config, start_id), config.seed + 1);
        let mut out = Outputs::new();
        // A write that fails at startup is requested again in the first iteration.
        let raft = Raft::open(config, state, options, |_| false, now.instant, &mut out);
        let limits = ProducerLimits::default();
        let snapshot = log.snapshot.map(|info| WholeSnapshot {
            producers: snapshot_producers(disk, log.index.dir(), &info, limits).unwrap(),
            info,
        });
        let stored = StoredLog {
            voters: sets,
            snapshot,
            ..StoredLog::plain(log.index, log.producers)
        };
        let options = ReplicaOptions {
            listener: LISTENER.to_owned(),
            snapshot_interval_bytes: 32 * 1024,
            ..ReplicaOptions::default()
        };
        let replica = Replica::start(raft, out, stored, options, now);
        self.nodes[node].running = Some((replica, log.writer));
    }

    pub fn kill(&mut self, node: usize) {
        let (killed, _) = self.nodes[node].running.take().unwrap();
        for other in 0..3 {
            let now = self.now(other);
            if let Some((replica, _)) = &mut self.nodes[other].running {
                replica.on_sender_left(now, killed.raft().introduction());
            }
        }
        self.nodes[node].held.clear();
        self.waiting.retain(|_, (from, ..)| *from != node);
    }

    /// Changes a byte of the newest snapshot.
    pub fn damage_snapshot(&mut self, node: usize) {
        let info = self.replica(node).snapshot().unwrap().clone();
        let own = &mut self.nodes[node];
        own.is_damaged = true;
        (own.disk).flip(&info.path("/log-0".as_ref()), info.bytes as usize / 2, 1);
    }

    pub fn snapshot_files(&self, node: usize) -> usize {
        let names = quorate_storage::Disk::list(&self.nodes[node].disk, "/log-0".as_ref());
        let is_snapshot = |name: &&String| name.ends_with(".checkpoint");
        names.unwrap().iter().filter(is_snapshot).count()
    }

    pub fn now(&self, node: usize) -> Now {
        let ms = i64::try_from(self.ms).unwrap();
        Now {
            instant: Instant(1).plus_ms(self.ms),
            wall_ms: 1_700_000_000_000 + ms + self.nodes[node].clock_ahead_ms,
        }
    }

    pub fn replica(&mut self, node: usize) -> &mut Replica {
        &mut self.nodes[node].running.as_mut().unwrap().0
    }

    /// Waits for a leader that has committed a record.
    pub fn leader(&mut self) -> usize {
        for _ in 0..1000 {
            let leads = |node: &Node| {
                let raft = node.running.as_ref().map(|(replica, _)| replica.raft());
                raft.is_some_and(|raft| {
                    raft.role() == Role::Leader && raft.high_watermark().is_some()
                })
            };
            if let Some(leader) = self.nodes.iter().position(leads) {
                return leader;
            }
            self.advance_time(STEP_MS);
        }
        panic!("no leader");
    }

    pub fn follower(&mut self) -> usize {
        (self.leader() + 1) % 3
    }

    /// Restarts leaders until `node` leads.
    pub fn elect(&mut self, node: usize) {
        for _ in 0..50 {
            let leader = self.leader();
            if leader == node {
                return;
            }
            self.kill(leader);
            self.leader();
            self.start(leader);
            self.advance_time(1_000);
        }
        panic!("node {node} is never elected");
    }

    pub fn set(&mut self, settings: &[&str]) {
        let mut policy = CleanupPolicy::default();
        for (name, value) in settings.iter().filter_map(|one| one.split_once('=')) {
            policy.set(name, Some(value)).unwrap();
        }
        let leader = self.leader();
        self.advance_time(500);
        let now = self.now(leader);
        let replica = self.replica(leader);
        // Writes the policy at once, without the checks of `change_policy`.

        let written = (replica.raft).repeat_voters(now.instant, false, &mut replica.raft_outputs);
        written.unwrap();
        replica.process_outputs_with_policy(now, Some(policy));
        self.advance_time(STEP_MS);
    }

    /// Commits a record with a value of `bytes` bytes, or a tombstone for 0. Returns its offset.
    pub fn put_at(&mut self, timestamp: i64, key: &str, bytes: usize) -> i64 {
        let mut builder = BatchBuilder::produced();
        let value = vec![1; bytes];
        builder.push(NewRecord {
            timestamp,
            key: Some(key.as_bytes()),
            value: (bytes > 0).then_some(&value[..]),
            headers: &[],
        });
        let leader = self.leader();
        let now = self.now(leader);
        let replica = self.replica(leader);
        let placed = replica.append_as_leader(now, &builder.build(), 1).unwrap();
        self.run_until_idle();
        placed.start.0
    }

    pub fn put(&mut self, key: &str, bytes: usize) -> i64 {
        let wall_ms = self.now(0).wall_ms - self.nodes[0].clock_ahead_ms;
        self.put_at(wall_ms, key, bytes)
    }

    pub fn read_committed(&mut self, node: usize, from: Offset, bytes_max: usize) -> CommittedRead {
        let replica = self.replica(node);
        replica.read_below(from, bytes_max, replica.raft().high_watermark())
    }

    /// Reads the log as a consumer, starting at `from` or else at the earliest offset.
    pub fn read(&mut self, from: Option<i64>) -> Vec<RecordSummary> {
        let leader = self.leader();
        let end = self.replica(leader).consumer_high_watermark().unwrap();
        let mut next = from.map_or(self.replica(leader).earliest_offset(), Offset);
        let mut seen = Vec::new();
        while next < end {
            let bytes = match self.replica(leader).read_below(next, 4096, Some(end)) {
                CommittedRead::Records(parts) => parts.concat(),
                CommittedRead::Pending(_) => {
                    self.run_until_idle();
                    std::mem::take(&mut self.consumed).to_vec()
                }
                other => panic!("{other:?} at {next}"),
            };
            assert!(!bytes.is_empty(), "nothing at {next}, before {end}");
            for (header, range) in batches(&bytes).flatten() {
                next = header.end_offset();
                let mut decompressor = Decompressor::new();
                let records = decompressor.records(&bytes[range]).unwrap().flatten();
                for record in records.filter(|_| !header.is_control()) {
                    let key = String::from_utf8_lossy(record.key.unwrap()).into_owned();
                    seen.push((record.offset.0, key, record.value.is_some()));
                }
            }
        }
        seen
    }

    pub fn advance_time(&mut self, ms: u64) {
        for _ in 0..ms / STEP_MS {
            self.ms += STEP_MS;
            for node in 0..3 {
                let now = self.now(node);
                let Node { running, held, .. } = &mut self.nodes[node];
                if let Some((replica, _)) = running {
                    replica.on_tick(now);
                    for work in std::mem::take(held) {
                        self.carry_out(node, work, true);
                    }
                }
            }
            self.run_until_idle();
        }
    }

    fn run_until_idle(&mut self) {
        while (0..3).filter(|node| self.run_iteration(*node)).count() > 0 {}
    }

    /// Runs one iteration on `node` and returns whether it emitted any work.
    fn run_iteration(&mut self, node: usize) -> bool {
        let now = self.now(node);
        let own = &mut self.nodes[node];
        let Some((replica, writer)) = &mut own.running else {
            return false;
        };
        if let Some(write) = replica.next_history_file_write(now) {
            own.history = write.content;
            own.log_version = write.log_version.unwrap_or(own.log_version);
            replica.on_history_file_written(now, true);
        }
        own.holders = replica.raft().holders();
        replica.on_holders_stored(replica.raft().holders_version());
        while let Some(io) = writer.poll() {
            let event = match io {
                Io::Group(group) => {
                    let result = group.run_blocking();
                    writer.on_group_done(group, result)
                }
                Io::Job(job) => writer.on_job_done(job.run()),
            };
            if let Some(event) = event.unwrap() {
                replica.on_log_event(now, &event);
            }
        }
        replica.finish_turn(now);
        let emitted = Vec::from_iter(std::iter::from_fn(|| replica.next_single_output()));
        let has_worked = !emitted.is_empty();
        for emitted in emitted {
            match emitted {
                Emitted::Work(work) => self.carry_out(node, work, false),
                Emitted::ConsumerRead(_, records) => self.consumed = records.unwrap(),
                Emitted::ShutdownComplete => {}
                Emitted::Appended(_) => unreachable!("runs are split into their batches"),
            }
        }
        has_worked
    }

    fn carry_out(&mut self, node: usize, work: Work, was_held: bool) {
        let now = self.now(node);
        let own = &mut self.nodes[node];
        let (replica, writer) = own.running.as_mut().unwrap();
        match work {
            Work::Send(..) if own.is_slow && !was_held => own.held.push(work),
            Work::Snapshot(SnapshotTask::Make { .. }) if own.holds_snapshots => own.held.push(work),
            Work::Log(LogCommand::Trim { .. }) if own.holds_trims => own.held.push(work),
            Work::Send(to, id, request) => self.send(node, &to, id, request),
            Work::Respond(token, response, records) => {
                self.respond(node, token, response, &records)
            }
            Work::Log(command @ LogCommand::Replace { .. }) => {
                // A held trim reaches the writer first, but has no time to begin.
                for held in std::mem::take(&mut own.held) {
                    match held {
                        Work::Log(trim) => writer.on_command(trim),
                        other => own.held.push(other),
                    }
                }
                writer.on_command(command);
            }
            Work::Log(command) => writer.on_command(command),
            Work::PersistElection(seq, election) => {
                own.election = election;
                replica.on_election_persisted(now, seq);
            }
            Work::Read(id, plan) => replica.on_read(id, plan.run(&own.disk)),
            Work::ReadSnapshot(id, read) => replica.on_read(id, read.run(&own.disk)),
            Work::Snapshot(task) => {
                replica.on_snapshot_done(now, task.run(&own.disk, &mut |_| true));
            }
            Work::ReadFault(error) if !own.is_damaged => panic!("{error}"),
            _ => {}
        }
    }

    fn send(&mut self, from: usize, to: &Peer, id: RequestId, mut request: Request) {
        let Some(node) = (0..3)
            .find(|node| endpoint_of(*node) == to.endpoint && self.nodes[*node].running.is_some())
        else {
            let now = self.now(from);
            let replica = self.replica(from);
            return replica.on_request_failed(now, to.id, id, RequestFailure::Disconnected);
        };
        if let Request::Fetch(fetch) = &mut request {
            fetch.session = None;
            if let Some(report) = &mut fetch.cleanup
                && self.nodes[from].claims_compaction
            {
                report.compacted_end = fetch.fetch_offset;
            }
            fetch
                .cleanup
                .take_if(|_| self.nodes[from].omits_cleanup_reports);
            if self.nodes[from].is_slow {
                fetch.max_bytes = 1;
            }
        }
        self.tokens += 1;
        let now = self.now(node);
        let token = RequestToken(self.tokens);
        self.waiting.insert(token, (from, to.id, id));
        let raft = self.replica(from).raft();
        let sender = raft.introduction().clone();
        let stamp = Some(raft.sender_metadata_for(to, &request, None));
        self.replica(node)
            .on_stamped_request(now, token, Some(&sender), stamp, &request);
    }

    fn respond(
        &mut self,
        from: usize,
        token: RequestToken,
        mut response: Response,
        parts: &[Bytes],
    ) {
        let Some((node, known_as, id)) = self.waiting.remove(&token) else {
            return;
        };
        let records = Bytes::from(parts.concat());
        match &mut response {
            Response::Fetch(fetch) if self.nodes[from].omits_cleanup_reports => {
                fetch.cleanup = None
            }
            Response::FetchSnapshot(piece) => piece.bytes = records.len() as u64,
            _ => {}
        }
        let now = self.now(node);
        let raft = self.replica(from).raft();
        let (sender, stamp) = (raft.introduction().clone(), Some(raft.sender_metadata()));
        let replica = self.replica(node);
        replica.on_introduced(now, known_as, &sender);
        replica.on_stamped_response(now, (known_as, id), stamp, &response, &records);
    }
}
