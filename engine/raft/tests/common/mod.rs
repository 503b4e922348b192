//! A deterministic in-memory quorum: Raft cores, their disks and the network between them.
//!
//! The core performs no I/O, so [`Cluster`] turns its outputs into queued messages and disk writes.
//! Nothing happens until the test asks for it, which lets scenarios and randomized tests choose the
//! interleaving:
//!
//! - [`Cluster::deliver`] delivers one message.
//! - [`Cluster::flush`] completes one log write, and [`Cluster::persist`] one election state write.
//! - [`Cluster::advance`] moves the clock of one replica. Each replica has its own clock.
//! - [`Cluster::run`] delivers messages and completes writes until the replicas are idle.
//!
//! Each message carries its sender's introduction and stamp, so all identity guards are active. The
//! history file and the table of the voters' processes are written at once.
//!
//! The harness checks outgoing requests and granted votes against the simulated disk, so a test
//! fails if a replica promises something that a crash could undo.
#![allow(dead_code)]

pub mod chance;
pub mod messages;
pub mod peers;

use messages::{describe_message, is_idle_probe};
pub use peers::endpoint;
use peers::{first_start_id, healthy_peer, key, sender_of, store_identity_files, stored_state};
use quorate_raft::*;
use std::collections::{BTreeMap, VecDeque};

/// The maximum number of steps in `Cluster::run` before the replicas are considered livelocked.
const DELIVERIES_MAX: u32 = 50_000;

/// The time from the death of a process to its restart. Its peers have given up waiting for it to
/// reconnect by then. Clocks begin at this time.
const RESTART_NS: u64 = 1_000_000_000;

/// The placeholder receiver of a message sent to an address where no replica listens.
const NO_RECEIVER: NodeId = 0;

/// A batch in a simulated log. `value` stands in for the contents of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Batch {
    pub meta: BatchMeta,
    pub value: u64,
}

impl Batch {
    /// Returns the offset and the checksum that a driver reports for the first batch of an epoch.
    fn checksum(&self) -> (Offset, EpochChecksum) {
        let crc = u32::try_from(self.value % u64::from(u32::MAX)).expect("a remainder");
        (
            self.meta.base_offset,
            EpochChecksum {
                epoch: self.meta.epoch,
                crc,
            },
        )
    }
}

/// A pending log operation on a simulated disk.
#[derive(Clone, Copy, Debug)]
pub enum LogWrite {
    Append(Generation, Batch),
    Truncate(Generation, Offset),
    /// Replaces the log with the snapshot that ends at the given position.
    Replace(Generation, OffsetAndEpoch),
}

/// A simulated snapshot: a copy of the log up to `id`. Each batch counts as one byte of its size.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub id: OffsetAndEpoch,
    pub content: Vec<Batch>,
}

/// A downloaded snapshot chunk that has not been written to disk yet.
#[derive(Clone, Debug)]
pub struct SnapshotChunk {
    id: OffsetAndEpoch,
    position: u64,
    size: u64,
    content: Vec<Batch>,
}

/// A replica's simulated disk: the durable state and the pending writes.
#[derive(Clone, Debug, Default)]
pub struct Disk {
    /// All durable batches from offset 0, including those that only a snapshot still covers.
    pub durable_log: Vec<Batch>,
    /// The log start offset, with the epoch of the record before it.
    pub log_start: OffsetAndEpoch,
    pub snapshots: Vec<Snapshot>,
    /// Downloaded snapshot chunks waiting to be written. They are lost in a crash.
    pub pending_chunks: VecDeque<SnapshotChunk>,
    /// The part of the snapshot download that has been written so far. It is lost in a crash.
    pub part: Vec<Batch>,
    pub durable_election: ElectionState,
    pub history: StoredHistory,
    pub log_version: u8,
    pub holders: Vec<Holder>,
    /// The number of disks that the node had before this one.
    pub number: u32,
    pub log_writes: VecDeque<LogWrite>,
    pub election_writes: VecDeque<(ElectionSeq, ElectionState)>,
}

impl Disk {
    /// Completes the oldest pending log write. Returns the generation and end offset to report to
    /// the core.
    pub fn write_log(&mut self) -> Option<(Generation, Offset)> {
        match self.log_writes.pop_front()? {
            LogWrite::Append(generation, batch) => {
                assert_eq!(end_of(&self.durable_log), batch.meta.base_offset);
                self.durable_log.push(batch);
                Some((generation, batch.meta.end_offset))
            }
            LogWrite::Truncate(generation, end) => {
                truncate_log(&mut self.durable_log, end);
                Some((generation, end))
            }
            LogWrite::Replace(generation, id) => {
                let snapshot = self.snapshots.iter().find(|snapshot| snapshot.id == id);
                self.durable_log = snapshot.expect("it is durable").content.clone();
                self.log_start = id;
                Some((generation, id.offset))
            }
        }
    }

    /// Writes the oldest pending snapshot chunk. Returns the chunk, and also the snapshot if it is
    /// now complete.
    fn store(&mut self) -> Option<(SnapshotChunk, Option<Snapshot>)> {
        let piece = self.pending_chunks.pop_front()?;
        self.part
            .truncate(usize::try_from(piece.position).expect("small logs"));
        self.part.extend(&piece.content);
        let is_whole = self.part.len() as u64 == piece.size;
        let snapshot = is_whole.then(|| Snapshot {
            id: piece.id,
            content: std::mem::take(&mut self.part),
        });
        if let Some(snapshot) = &snapshot {
            self.keep(snapshot.clone());
        }
        Some((piece, snapshot))
    }

    /// Adds a snapshot, replacing any with the same id and keeping the list sorted by offset.
    fn keep(&mut self, snapshot: Snapshot) {
        self.snapshots.retain(|other| other.id != snapshot.id);
        self.snapshots.push(snapshot);
        self.snapshots.sort_by_key(|snapshot| snapshot.id.offset);
    }

    fn write_history(&mut self, write: &HistoryWrite) {
        self.history = write.content;
        self.log_version = write.log_version.unwrap_or(self.log_version);
    }

    fn log_state(&self) -> LogState {
        LogState {
            start_offset: self.log_start.offset,
            end_offset: end_of(&self.durable_log),
            epochs: self.epochs(),
        }
    }

    /// Returns what a starting node reads from this disk, given its voters records.
    fn stored_state(&self, voters: Vec<VotersRecord>) -> StoredState {
        let first = self.durable_log.first().map(Batch::checksum);
        StoredState {
            election: self.durable_election,
            log: self.log_state(),
            log_start_epoch: self.log_start.epoch,
            voters,
            history: self.history,
            log_version: self.log_version,
            first_batch_fingerprint: first.map(|(_, first)| (first.epoch, first.crc)),
            epoch_checksums: self.durable_log.iter().map(Batch::checksum).collect(),
            holders: self.holders.clone(),
        }
    }

    /// Returns the id and size of each snapshot, for `Raft::know_snapshots`.
    fn stored_snapshots(&self) -> Vec<StoredSnapshot> {
        let stored = |snapshot: &Snapshot| StoredSnapshot {
            id: snapshot.id,
            size: snapshot.content.len() as u64,
        };
        self.snapshots.iter().map(stored).collect()
    }

    /// Returns the start offset of each epoch, ignoring batches before the log start.
    pub fn epochs(&self) -> Vec<EpochStart> {
        let log = self.durable_log.iter();
        let kept = log.filter(|batch| batch.meta.base_offset >= self.log_start.offset);
        epochs_of(&kept.copied().collect::<Vec<_>>())
    }

    /// Asserts that everything `request` claims about its sender `id` is durable on this disk,
    /// independently of the core's own bookkeeping.
    fn assert_may_leave(&self, id: NodeId, request: &Request) {
        let durable = self.durable_election;
        match request {
            Request::Vote(vote) => {
                let is_own = durable.voted.is_some_and(|key| key.id == id);
                assert!(
                    vote.pre_vote || (is_own && durable.epoch == vote.epoch),
                    "{id} asks: {durable:?}"
                );
                assert!(
                    end_of(&self.durable_log) >= vote.last.offset,
                    "{id} asks for a log that a crash would take from it"
                );
            }
            Request::EndQuorumEpoch(_) => {}
            Request::FetchSnapshot(fetch) => {
                assert_eq!(durable.epoch, fetch.current_leader_epoch, "{id} loads");
                let is_stored = self.part.len() as u64 >= fetch.position.unsigned_abs();
                assert!(is_stored, "{id} passes over a part of a snapshot");
            }
            Request::BeginQuorumEpoch(begin) => {
                let is_leader = durable.leader_id == Some(id) && durable.epoch == begin.epoch;
                assert!(is_leader, "{id} begins: {durable:?}");
            }
            Request::Fetch(fetch) => {
                assert_eq!(durable.epoch, fetch.current_leader_epoch, "{id} fetches");
                let mut acknowledged = self.durable_log.clone();
                assert!(
                    end_of(&acknowledged) >= fetch.fetch_offset,
                    "{id} acknowledges too much"
                );
                truncate_log(&mut acknowledged, fetch.fetch_offset);
                let last = acknowledged
                    .last()
                    .map_or(Epoch(0), |batch| batch.meta.epoch);
                assert_eq!(
                    last, fetch.last_fetched_epoch,
                    "{id} acknowledges another log"
                );
            }
        }
    }

    /// Returns a copy of the disk with all pending log writes applied.
    pub fn with_pending_writes(&self) -> Self {
        let mut whole = self.clone();
        while whole.write_log().is_some() {}
        whole
    }

    /// Returns the log as it will be once all pending writes have completed.
    pub fn log(&self) -> Vec<Batch> {
        self.with_pending_writes().durable_log
    }
}

pub fn end_of(log: &[Batch]) -> Offset {
    log.last().map_or(Offset(0), |batch| batch.meta.end_offset)
}

fn truncate_log(log: &mut Vec<Batch>, end: Offset) {
    while end_of(log) > end {
        let last = log.last_mut().expect("the end is above 0");
        if last.meta.base_offset >= end {
            log.pop();
        } else {
            // A real follower only truncates at batch boundaries.
            last.meta.end_offset = end;
        }
    }
}

pub struct Node {
    pub config: Config,
    pub disk: Disk,
    /// The replica's Raft core, or `None` while the replica is down.
    pub raft: Option<Raft>,
    pub now: Instant,
    /// Incoming requests that this replica has not responded to yet.
    pub tokens: BTreeMap<RequestToken, IncomingRequest>,
    pub high_watermark: Option<Offset>,
    pub is_shut_down: bool,
    pub conflicts: u32,
    /// The identity of the node's latest process, if it has ever started.
    process: Option<Introduction>,
    /// Whether the follower has dropped its first records, because it had to store the epoch in
    /// which it joined first. It fetches them again after a backoff.
    must_fetch_again: bool,
}

impl Node {
    /// Queues the write of a batch that the core has appended, and reports its checksum.
    fn append(&mut self, batch: Batch) {
        let raft = self.raft.as_mut().expect("a running replica");
        let (offset, checksum) = batch.checksum();
        if offset == Offset(0) {
            raft.set_first_batch_fingerprint(checksum.epoch, checksum.crc);
        }
        raft.on_control_batch(offset, checksum);
        self.disk
            .log_writes
            .push_back(LogWrite::Append(raft.generation(), batch));
    }
}

/// The details of an incoming request that are needed to route and check its response.
#[derive(Clone, Copy, Debug)]
pub struct IncomingRequest {
    from: NodeId,
    id: RequestId,
    known_as: NodeId,
    /// The candidate's epoch if this is a Vote request, or `None` for pre-votes and other requests.
    vote: Option<Epoch>,
}

#[derive(Clone, Debug)]
pub enum Payload {
    Request(Request),
    Response(Response, Vec<Batch>),
    Failure(RequestFailure),
}

#[derive(Clone, Debug)]
pub struct Message {
    pub from: NodeId,
    pub to: NodeId,
    pub id: RequestId,
    /// The node id that the requester uses for the responder. It is negative for a bootstrap
    /// server.
    pub known_as: NodeId,
    pub payload: Payload,
    /// The identity and the stamp of the sender. A synthetic message has none, and is delivered as
    /// if it came from a healthy peer.
    pub sender: Option<(Introduction, SenderMetadata)>,
}

/// A set of simulated replicas and the network that connects them.
pub struct Cluster {
    pub voters: Vec<NodeId>,
    pub nodes: BTreeMap<NodeId, Node>,
    pub network: VecDeque<Message>,
    /// Replicas that were asked to shut down and have not been restarted yet.
    pub shutting_down: Vec<NodeId>,
    /// The host names of replicas that have moved from their default host (`node1`, `node2`, ...).
    pub moved: BTreeMap<NodeId, String>,
    /// Additional host names, each mapped to the replica that it resolves to.
    pub aliases: BTreeMap<String, NodeId>,
    /// The maximum number of batches in a Fetch or FetchSnapshot response.
    pub batches_per_response: usize,
    /// Replicas that are isolated from the network. Messages from or to them are dropped when sent.
    pub cut_off: Vec<NodeId>,
    /// The event trace, with one line per message or state change.
    pub trace: Vec<String>,
    pub is_tracing: bool,
    /// The voter that is configured with a higher leader priority than the others, if any.
    pub preferred: Option<NodeId>,
    /// The number of Fetch requests that each replica is configured to keep in flight.
    pub pipeline_depth: usize,
    /// Replicas whose messages arrive without an introduction and a stamp, like those of Kafka.
    pub kafka_nodes: Vec<NodeId>,
    /// Replicas that `random_step` must not restart.
    pub dead: Vec<NodeId>,
    /// Every voters record appended so far, keyed by the `value` of the batch that represents it.
    pub voters_records: BTreeMap<u64, VotersRecord>,
    /// The initial voters from formatting, or `None` if the quorum starts with static voters.
    pub first_voters: Option<VotersRecord>,
    next_token: u64,
    next_value: u64,
    seed: u64,
}

pub fn endpoint_of(host: &str) -> Endpoint {
    Endpoint {
        host: host.into(),
        port: 9093,
    }
}

impl Cluster {
    pub fn new(voters: &[NodeId], seed: u64) -> Self {
        Self {
            voters: voters.to_vec(),
            nodes: BTreeMap::new(),
            network: VecDeque::new(),
            shutting_down: Vec::new(),
            moved: BTreeMap::new(),
            aliases: BTreeMap::new(),
            batches_per_response: 5,
            cut_off: Vec::new(),
            trace: Vec::new(),
            is_tracing: true,
            preferred: None,
            pipeline_depth: 1,
            kafka_nodes: Vec::new(),
            dead: Vec::new(),
            voters_records: BTreeMap::new(),
            first_voters: None,
            next_token: 1,
            next_value: 1,
            seed,
        }
    }

    /// Returns the configured voters with their current endpoints.
    fn voter_set(&self) -> VoterSet {
        let voter = |id: &NodeId| Voter {
            key: ReplicaKey::of(*id),
            endpoint: self.home(*id),
        };
        VoterSet::new(self.voters.iter().map(voter).collect())
    }

    /// Returns the current endpoint of replica `id`.
    fn home(&self, id: NodeId) -> Endpoint {
        let moved = self.moved.get(&id);
        moved.map_or_else(|| endpoint(id), |host| endpoint_of(host))
    }

    /// Resolves `endpoint`, which may be an alias, to the id of a replica.
    fn at(&self, endpoint: &Endpoint) -> Option<NodeId> {
        let mut ids = self.nodes.keys().chain(&self.voters);
        let at_home = ids.find(|id| self.home(**id) == *endpoint);
        at_home.or(self.aliases.get(&*endpoint.host)).copied()
    }

    /// Updates the configuration of replica `id` with the current endpoints of itself and all
    /// voters. Takes effect at the replica's next start.
    pub fn configure(&mut self, id: NodeId) {
        let voters = self.voter_set();
        let local_endpoint = self.home(id);
        let config = &mut self.nodes.get_mut(&id).expect("a replica").config;
        (config.voters, config.local_endpoint) = (voters, local_endpoint);
    }

    fn config(&self, id: NodeId) -> Config {
        Config {
            fetch_pipeline_depth: self.pipeline_depth,
            fetch_hw_linger_ms: 0,
            hand_over: HandOver {
                priorities: self.preferred.iter().map(|id| (*id, 1)).collect(),
                ..HandOver::default()
            },
            seed: self
                .seed
                .wrapping_mul(1000)
                .wrapping_add(id.unsigned_abs().into()),
            ..Config::with_defaults(key(id), self.voter_set(), self.home(id))
        }
    }

    /// Adds a stopped replica whose log has one single-record batch for each entry of `epochs`.
    ///
    /// Replaces any existing replica with this id, and drops in-flight messages from and to it.
    pub fn add(&mut self, id: NodeId, epochs: &[i32], election: ElectionState) {
        let batch = |(index, epoch): (usize, &i32)| {
            let base = i64::try_from(index).expect("small logs");
            Batch {
                meta: BatchMeta {
                    base_offset: Offset(base),
                    end_offset: Offset(base + 1),
                    epoch: Epoch(*epoch),
                },
                value: 1_000_000 * u64::from(epoch.unsigned_abs()) + base.unsigned_abs(),
            }
        };
        let former = self.nodes.get(&id);
        let mut disk = Disk {
            durable_log: epochs.iter().enumerate().map(batch).collect(),
            durable_election: election,
            number: former.map_or(0, |node| node.disk.number + 1),
            ..Disk::default()
        };
        let config = self.config(id);
        let stored = stored_state(&config, election, disk.log_state());
        (disk.history, disk.holders) = (stored.history, stored.holders);
        let node = Node {
            config,
            process: former.and_then(|node| node.process.clone()),
            disk,
            raft: None,
            now: Instant(RESTART_NS),
            tokens: BTreeMap::new(),
            high_watermark: None,
            is_shut_down: false,
            conflicts: 0,
            must_fetch_again: false,
        };
        self.network.retain(|m| m.from != id && m.to != id);
        self.nodes.insert(id, node);
    }

    pub fn start(&mut self, id: NodeId) {
        self.close_connections_of_last_process(id);
        let node = self.nodes.get_mut(&id).expect("a replica");
        let mut voters = records_in(&self.voters_records, &node.disk.durable_log);
        if voters.is_empty()
            && let Some(first) = &self.first_voters
        {
            voters.push(first.clone());
            node.disk.log_version = node.disk.log_version.max(1);
        }
        let run = node
            .process
            .as_ref()
            .map_or(first_start_id(), |last| last.start + 1);
        let mut process =
            Introduction::new(&node.config, new_process_start_id(node.disk.number, run));
        if !voters.is_empty() {
            process.voters.clear();
        }
        node.process = Some(process.clone());
        let options = StartOptions::new(process, 1_000 + node.config.seed);
        let stored = node.disk.stored_state(voters);
        let store = |write: &HistoryWrite| {
            node.disk.write_history(write);
            true
        };
        let mut out = Outputs::new();
        let mut raft = Raft::open(
            node.config.clone(),
            stored,
            options,
            store,
            node.now,
            &mut out,
        );
        raft.know_snapshots(&node.disk.stored_snapshots());
        raft.plant_bug(chance::mutant_from_environment());
        node.raft = Some(raft);
        node.is_shut_down = false;
        node.high_watermark = None;
        self.carry_out(id, out, &[]);
    }

    /// Lets the other replicas notice that the last process of replica `id` has died a while ago.
    fn close_connections_of_last_process(&mut self, id: NodeId) {
        let Some(process) = self.nodes[&id].process.clone() else {
            return;
        };
        for node in self.nodes.values_mut() {
            if let Some(raft) = &mut node.raft {
                raft.on_sender_left(Instant(node.now.0 - RESTART_NS), &process);
            }
        }
    }

    /// Crashes replica `id`, discarding its in-memory state.
    ///
    /// `log_writes` and `election_writes` say how many of the oldest pending writes of each kind
    /// still reach the disk. The rest are lost.
    pub fn crash(&mut self, id: NodeId, log_writes: usize, election_writes: usize) {
        let node = self.nodes.get_mut(&id).expect("a replica");
        node.raft = None;
        for _ in 0..log_writes {
            node.disk.write_log();
        }
        for _ in 0..election_writes {
            if let Some((_, election)) = node.disk.election_writes.pop_front() {
                node.disk.durable_election = election;
            }
        }
        node.disk.log_writes.clear();
        node.disk.election_writes.clear();
        node.disk.pending_chunks.clear();
        node.disk.part.clear();
        node.tokens.clear();
        self.forget_asked_by(id);
        self.trace_line(format!("{id} crashes"));
    }

    /// Changes the ids of all outstanding requests from replica `id`, so that it ignores their
    /// responses. This is necessary because a restarted replica reuses request ids.
    fn forget_asked_by(&mut self, id: NodeId) {
        const NOBODYS: u64 = 1 << 40;
        for message in &mut self.network {
            let is_request = matches!(message.payload, Payload::Request(_));
            let requester = if is_request { message.from } else { message.to };
            if requester == id {
                message.id.0 |= NOBODYS;
            }
        }
        let waiting = self
            .nodes
            .values_mut()
            .flat_map(|node| node.tokens.values_mut());
        for asked in waiting.filter(|asked| asked.from == id) {
            asked.id.0 |= NOBODYS;
        }
    }

    /// Fails the requests pending at replica `to` with a disconnect. If `from` is given, only that
    /// sender's requests fail.
    pub fn break_connections(&mut self, from: Option<NodeId>, to: NodeId) {
        let node = self.nodes.get_mut(&to).expect("a replica");
        let is_broken = |requester: NodeId| from.is_none_or(|from| from == requester);
        let tokens = std::mem::take(&mut node.tokens);
        for (token, asked) in tokens {
            let node = self.nodes.get_mut(&to).expect("a replica");
            if !is_broken(asked.from) {
                node.tokens.insert(token, asked);
                continue;
            }
            let raft = node.raft.as_mut().expect("a running replica");
            raft.forget_request(token);
            let payload = Payload::Failure(RequestFailure::Disconnected);
            self.post(Message {
                from: to,
                to: asked.from,
                id: asked.id,
                known_as: asked.known_as,
                payload,
                sender: None,
            });
        }
    }

    pub fn raft(&self, id: NodeId) -> &Raft {
        self.nodes[&id].raft.as_ref().expect("a running replica")
    }

    pub fn is_running(&self, id: NodeId) -> bool {
        self.nodes.get(&id).is_some_and(|node| node.raft.is_some())
    }

    /// Runs `act` as one iteration of the Raft core of replica `id`, and executes the outputs.
    /// Returns `None` if the replica is not running.
    ///
    /// `batches` holds the records of the response that `act` delivers, if any.
    pub fn step<T>(
        &mut self,
        id: NodeId,
        batches: &[Batch],
        act: impl FnOnce(&mut Raft, Instant, &mut Outputs) -> T,
    ) -> Option<T> {
        let node = self.nodes.get_mut(&id)?;
        let raft = node.raft.as_mut()?;
        let mut out = Outputs::new();
        let result = act(raft, node.now, &mut out);
        raft.finish_turn(node.now, &mut out);
        raft.check_invariants();
        let deadline = raft.next_deadline();
        assert!(deadline.is_none_or(|due| due > node.now), "{id} would spin");
        self.carry_out(id, out, batches);
        Some(result)
    }

    /// Appends one client record at replica `id`, and returns whether it was accepted.
    pub fn append(&mut self, id: NodeId) -> bool {
        let value = self.next_value;
        self.next_value += 1;
        let node = self.nodes.get_mut(&id).expect("a replica");
        let Some(raft) = node.raft.as_mut() else {
            return false;
        };
        match raft.append(node.now, 1) {
            Ok(appended) => {
                let meta = BatchMeta {
                    base_offset: appended.base_offset,
                    end_offset: Offset(appended.base_offset.0 + 1),
                    epoch: appended.epoch,
                };
                node.append(Batch { meta, value });
                self.trace_line(format!(
                    "{id} appends {} epoch {}",
                    meta.base_offset, meta.epoch
                ));
                self.step(id, &[], |_, _, _| ());
                true
            }
            Err(refused) => {
                let leader = option(refused.leader.leader_id);
                self.trace_line(format!("{id} refuses the append, leader {leader}"));
                false
            }
        }
    }

    /// Advances the clock of replica `id` to its next deadline, and fires its timers.
    pub fn timeout(&mut self, id: NodeId) {
        let Some(due) = self.nodes[&id].raft.as_ref().and_then(Raft::next_deadline) else {
            return;
        };
        let node = self.nodes.get_mut(&id).expect("a replica");
        node.now = node.now.max(due);
        self.step(id, &[], |raft, now, out| raft.on_tick(now, out));
    }

    /// Advances the clock of replica `id` by `ms`, firing each timer at its deadline.
    pub fn advance(&mut self, id: NodeId, ms: u64) {
        let until = self.nodes[&id].now.plus_ms(ms);
        loop {
            let raft = self.nodes[&id].raft.as_ref();
            match raft.and_then(Raft::next_deadline) {
                Some(due) if due <= until => self.timeout(id),
                _ => break,
            }
        }
        self.nodes.get_mut(&id).expect("a replica").now = until;
    }

    /// Completes the oldest pending election state write of replica `id`. Returns `false` if there
    /// is none.
    pub fn persist(&mut self, id: NodeId) -> bool {
        let disk = &mut self.nodes.get_mut(&id).expect("a replica").disk;
        let Some((seq, election)) = disk.election_writes.pop_front() else {
            return false;
        };
        disk.durable_election = election;
        self.trace_line(format!("{id} persisted #{}", seq.0));
        self.step(id, &[], |raft, now, out| {
            raft.on_election_persisted(now, seq, out);
        });
        true
    }

    /// Takes a snapshot of the committed, flushed records of replica `id`, unless the newest
    /// snapshot already covers them. Returns whether a snapshot was taken.
    pub fn make_snapshot(&mut self, id: NodeId) -> bool {
        let node = self.nodes.get_mut(&id).expect("a replica");
        let Some(raft) = node.raft.as_mut() else {
            return false;
        };
        let mut content = node.disk.durable_log.clone();
        let end = raft.high_watermark().unwrap_or_default();
        truncate_log(&mut content, end.min(raft.flushed_offset()));
        let Some(last) = content.last().map(|batch| batch.meta) else {
            return false;
        };
        let id_of_snapshot = OffsetAndEpoch {
            offset: last.end_offset,
            epoch: last.epoch,
        };
        let newest = raft.newest_snapshot();
        let is_replacing = end_of(&node.disk.durable_log) < raft.flushed_offset();
        if is_replacing || newest.is_some_and(|newest| newest.offset >= last.end_offset) {
            return false;
        }
        node.disk.keep(Snapshot {
            id: id_of_snapshot,
            content,
        });
        raft.know_snapshots(&node.disk.stored_snapshots());
        let OffsetAndEpoch { offset, epoch } = id_of_snapshot;
        self.trace_line(format!("{id} has snapshot {offset}@{epoch}"));
        self.step(id, &[], |_, _, _| ());
        true
    }

    /// Advances the log start of replica `id` to `start`, but not past the end of its newest
    /// snapshot. Does nothing while log writes are pending.
    pub fn trim(&mut self, id: NodeId, start: Offset) {
        let node = self.nodes.get_mut(&id).expect("a replica");
        let Some(raft) = node.raft.as_mut() else {
            return;
        };
        let newest = raft.newest_snapshot().map(|newest| newest.offset);
        let start = start.min(newest.unwrap_or_default());
        let batches = node.disk.durable_log.iter();
        let before = batches.take_while(|batch| batch.meta.end_offset <= start);
        let Some(last) = before.last().map(|batch| batch.meta) else {
            return;
        };
        let offset = last.end_offset;
        let epoch = last.epoch;
        let is_busy = !node.disk.log_writes.is_empty();
        if is_busy || offset <= node.disk.log_start.offset {
            return;
        }
        node.disk.log_start = OffsetAndEpoch { offset, epoch };
        // Only the newest snapshot is still needed.
        let newest = node.disk.snapshots.len() - 1;
        node.disk.snapshots.drain(..newest);
        raft.on_log_trimmed(node.disk.log_start);
        raft.know_snapshots(&node.disk.stored_snapshots());
        self.trace_line(format!("{id} has a log from {offset}@{epoch} on"));
        self.step(id, &[], |_, _, _| ());
    }

    /// Writes the oldest pending snapshot chunk of replica `id` and notifies its core. Returns
    /// `false` if no chunk is pending.
    fn store(&mut self, id: NodeId) -> bool {
        let node = self.nodes.get_mut(&id).expect("a replica");
        let Some((piece, whole)) = node.disk.store() else {
            return false;
        };
        let position = piece.position + piece.content.len() as u64;
        let Some(snapshot) = whole else {
            self.trace_line(format!("{id} stored {position} of {}", piece.size));
            self.step(id, &[], |raft, now, out| {
                raft.on_snapshot_stored(now, piece.id, position, out);
            });
            return true;
        };
        let stored = node.disk.stored_snapshots();
        let voters = records_in(&self.voters_records, &snapshot.content).pop();
        let OffsetAndEpoch { offset, epoch } = piece.id;
        self.trace_line(format!("{id} has snapshot {offset}@{epoch}"));
        self.step(id, &[], |raft, now, out| {
            raft.know_snapshots(&stored);
            raft.on_snapshot_loaded(now, piece.id, voters, out);
        });
        true
    }

    /// Completes one pending snapshot or log write of replica `id`. Returns `false` if there is
    /// none.
    pub fn flush(&mut self, id: NodeId) -> bool {
        if self.store(id) {
            return true;
        }
        let disk = &mut self.nodes.get_mut(&id).expect("a replica").disk;
        let Some((generation, end)) = disk.write_log() else {
            return false;
        };
        self.trace_line(format!("{id} flushed to {end} generation {}", generation.0));
        self.step(id, &[], |raft, now, out| {
            raft.on_flushed(now, generation, end, out);
        });
        true
    }

    /// Runs the replicas in `among` until they are idle. The only time that passes is the backoff
    /// of a follower that has just joined.
    ///
    /// The order is fixed: election state and log writes come first, then the oldest message.
    pub fn run(&mut self, among: &[NodeId]) {
        for _ in 0..DELIVERIES_MAX {
            let is_busy = among.iter().any(|id| self.persist(*id) | self.flush(*id));
            let is_inside = |m: &Message| among.contains(&m.from) && among.contains(&m.to);
            match self.network.iter().position(is_inside) {
                _ if is_busy => {}
                Some(index) => self.deliver(index),
                None if among.iter().any(|id| self.wait_to_fetch_again(*id)) => {}
                None => return,
            }
        }
        panic!("the replicas do not come to rest");
    }

    /// Lets the backoff of replica `id` pass if it has just joined. Returns whether it has.
    fn wait_to_fetch_again(&mut self, id: NodeId) -> bool {
        let node = self.nodes.get_mut(&id).expect("a replica");
        let has_joined = std::mem::take(&mut node.must_fetch_again);
        if has_joined {
            let backoff_ms = 2 * node.config.retry_backoff_ms;
            self.advance(id, backoff_ms);
        }
        has_joined
    }

    /// Immediately delivers a synthetic request to `to`, as if `from` had sent it. No replica waits
    /// for the response.
    pub fn hand(&mut self, from: NodeId, to: NodeId, request: Request) {
        self.network.push_back(Message {
            from,
            to,
            id: RequestId(u64::MAX),
            known_as: to,
            payload: Payload::Request(request),
            sender: None,
        });
        self.deliver(self.network.len() - 1);
    }

    /// Removes the message at `index` from the network and delivers it to its receiver.
    pub fn deliver(&mut self, index: usize) {
        let message = self.network.remove(index).expect("a message");
        let Message {
            from,
            to,
            id,
            known_as,
            ..
        } = message;
        match message.payload {
            Payload::Request(_) if !self.is_running(to) => {
                let payload = Payload::Failure(RequestFailure::Refused);
                self.post(Message {
                    from: to,
                    to: from,
                    id,
                    known_as,
                    payload,
                    sender: None,
                });
            }
            Payload::Request(request) => {
                let token = RequestToken(self.next_token);
                self.next_token += 1;
                let node = self.nodes.get_mut(&to).expect("a replica");
                let vote = match &request {
                    Request::Vote(vote) if !vote.pre_vote => Some(vote.epoch),
                    _ => None,
                };
                let asked = IncomingRequest {
                    from,
                    id,
                    known_as,
                    vote,
                };
                node.tokens.insert(token, asked);
                let (process, stamp) =
                    self.arriving_sender(message.sender, sender_of(&request), to);
                self.step(to, &[], |raft, now, out| {
                    raft.on_peer_request(now, token, process.as_ref(), stamp, &request, out);
                });
            }
            Payload::Response(..) if !self.is_running(to) => {}
            Payload::Response(mut response, batches) => {
                let mut records = &batches[..];
                if let Response::FetchSnapshot(chunk) = &mut response {
                    (chunk.bytes, records) = (batches.len() as u64, &[]);
                }
                let metas: Vec<BatchMeta> = records.iter().map(|batch| batch.meta).collect();
                let voters = records_in(&self.voters_records, records);
                let (process, stamp) = self.arriving_sender(message.sender, key(from), to);
                self.step(to, &batches, |raft, now, out| {
                    if let Some(process) = &process {
                        raft.on_introduced(now, known_as, process);
                    }
                    raft.on_peer_response(
                        now,
                        (known_as, id),
                        stamp,
                        &response,
                        &metas,
                        voters,
                        out,
                    );
                });
            }
            Payload::Failure(failure) => {
                self.step(to, &[], |raft, now, out| {
                    raft.on_request_failed(now, known_as, id, failure, out);
                });
            }
        }
    }

    /// Returns the identity and the stamp with which a message from `sender` arrives at replica
    /// `to`. `sent` is what the sender has attached, which is nothing for a synthetic message.
    fn arriving_sender(
        &self,
        sent: Option<(Introduction, SenderMetadata)>,
        sender: ReplicaKey,
        to: NodeId,
    ) -> (Option<Introduction>, Option<SenderMetadata>) {
        if self.kafka_nodes.contains(&sender.id) {
            return (None, None);
        }
        if sent.is_some() {
            return sent.unzip();
        }
        let (usual, stamp) = healthy_peer(self.raft(to), sender);
        let own = self
            .nodes
            .get(&sender.id)
            .and_then(|node| node.process.clone());
        (
            own.filter(|own| own.replica == sender).or(Some(usual)),
            Some(stamp),
        )
    }

    fn post(&mut self, message: Message) {
        let is_lost = [message.from, message.to]
            .iter()
            .any(|id| self.cut_off.contains(id));
        if self.is_tracing && !is_idle_probe(&message) {
            let fate = if is_lost { " (lost)" } else { "" };
            self.trace_line(format!("{}{fate}", describe_message(&message)));
        }
        if !is_lost {
            self.network.push_back(message);
        }
    }

    fn respond(&mut self, from: NodeId, token: RequestToken, response: Response, log: Vec<Batch>) {
        let node = self.nodes.get_mut(&from).expect("a replica");
        let Some(asked) = node.tokens.remove(&token) else {
            panic!("{from} answered {token:?} twice");
        };
        let to = asked.from;
        let id = asked.id;
        if let Response::Vote(VoteResponse { granted: true, .. }) = &response
            && let Some(epoch) = asked.vote
        {
            let durable = node.disk.durable_election;
            let is_given = durable.epoch == epoch && durable.voted.is_some_and(|key| key.id == to);
            assert!(
                is_given || durable.epoch > epoch,
                "{from} promised {to} a vote: {durable:?}"
            );
        }
        let payload = Payload::Response(response, log);
        let raft = node.raft.as_ref().expect("a running replica");
        let sender = Some((raft.introduction().clone(), raft.sender_metadata()));
        self.post(Message {
            from,
            to,
            id,
            known_as: asked.known_as,
            payload,
            sender,
        });
    }

    fn carry_out(&mut self, id: NodeId, out: Outputs, fetched: &[Batch]) {
        for output in out {
            self.carry_out_one(id, output, fetched);
        }
        let node = self.nodes.get_mut(&id).expect("a replica");
        let raft = node.raft.as_mut().expect("a running replica");
        if raft.stored_voter_table_version() < raft.holders_version() {
            node.disk.holders = raft.holders();
        }
        let Some(write) = store_identity_files(raft, node.now) else {
            return;
        };
        let joined_epoch = write.content.joined_epoch;
        let has_joined = joined_epoch != node.disk.history.joined_epoch;
        node.disk.write_history(&write);
        if has_joined && raft.role() == Role::Follower {
            node.must_fetch_again = true;
            self.trace_line(format!(
                "{id} stores that it joined in epoch {joined_epoch}"
            ));
        }
    }

    fn carry_out_one(&mut self, id: NodeId, output: Output, fetched: &[Batch]) {
        let node = self.nodes.get_mut(&id).expect("a replica");
        match output {
            Output::Send {
                to,
                id: request_id,
                request,
            } => {
                // A probe only asks who listens, and claims nothing about its sender.
                if !is_probe_peer_id(to.id) {
                    node.disk.assert_may_leave(id, &request);
                }
                let raft = node.raft.as_ref().expect("a running replica");
                let stamp = raft.sender_metadata_for(&to, &request, None);
                let sender = Some((raft.introduction().clone(), stamp));
                let payload = Payload::Request(request);
                self.post(Message {
                    from: id,
                    // A request to an unknown address fails on delivery with a refused connection.
                    to: self.at(&to.endpoint).unwrap_or(NO_RECEIVER),
                    id: request_id,
                    known_as: to.id,
                    payload,
                    sender,
                });
            }
            Output::Respond { token, response } => self.respond(id, token, response, Vec::new()),
            Output::RespondFetch {
                token,
                mut response,
                records_end,
                tell_end,
                ..
            } => {
                let from = response.records_from.unwrap_or(Offset(i64::MAX));
                let log = node.disk.log().into_iter();
                let records = log.filter(|batch| {
                    batch.meta.base_offset >= from && batch.meta.end_offset <= records_end
                });
                let records: Vec<Batch> = records.take(self.batches_per_response).collect();
                if let Some(replica) = tell_end
                    && let Some(end) = records.last().map(|batch| batch.meta.end_offset)
                {
                    response.next_offset = Some(end);
                    let raft = node.raft.as_mut().expect("it runs");
                    raft.on_records_sent(replica, token, end);
                }
                self.respond(id, token, Response::Fetch(response), records);
            }
            Output::RespondSnapshot {
                token, response, ..
            } => {
                let mut stored = node.disk.snapshots.iter();
                let snapshot = stored.find(|snapshot| snapshot.id == response.id);
                let position = usize::try_from(response.position).expect("a position in it");
                let rest = snapshot.expect("it is stored").content[position..].iter();
                let piece = rest.take(self.batches_per_response).copied().collect();
                self.respond(id, token, Response::FetchSnapshot(response), piece);
            }
            Output::StoreSnapshot {
                id: snapshot,
                position,
                size,
            } => node.disk.pending_chunks.push_back(SnapshotChunk {
                id: snapshot,
                position,
                size,
                content: fetched.to_vec(),
            }),
            Output::ReplaceLog {
                id: snapshot,
                generation,
                ..
            } => {
                let role = node.raft.as_ref().map(Raft::role);
                assert_eq!(role, Some(Role::Follower), "{id} replaces its log");
                let write = LogWrite::Replace(generation, snapshot);
                node.disk.log_writes.push_back(write);
                let OffsetAndEpoch { offset, epoch } = snapshot;
                self.trace_line(format!(
                    "{id} replaces its log by snapshot {offset}@{epoch}, generation {}",
                    generation.0
                ));
            }
            Output::AppendLeaderChange {
                base_offset,
                epoch,
                granting,
                ..
            } => {
                let meta = BatchMeta {
                    base_offset,
                    end_offset: Offset(base_offset.0 + 1),
                    epoch,
                };
                let value = 1_000_000_000 + u64::from(epoch.0.unsigned_abs());
                node.append(Batch { meta, value });
                self.trace_line(format!(
                    "{id} appends {base_offset} epoch {epoch}: LeaderChange, granting {granting:?}"
                ));
            }
            Output::AppendVoters {
                base_offset,
                epoch,
                record,
            } => {
                // The first voters record is preceded by a record that sets `kraft.version`.
                if base_offset < record.offset {
                    let meta = BatchMeta {
                        base_offset,
                        end_offset: record.offset,
                        epoch,
                    };
                    node.append(Batch {
                        meta,
                        value: 1 << 61,
                    });
                }
                let meta = BatchMeta {
                    base_offset: record.offset,
                    end_offset: Offset(record.offset.0 + 1),
                    epoch,
                };
                // The epoch and offset identify a record, so they make the value unique.
                let value = (1 << 62) + (u64::from(epoch.0.unsigned_abs()) << 32);
                let value = value + record.offset.0.unsigned_abs();
                node.append(Batch { meta, value });
                let ids: Vec<_> = record.voters.voters().iter().map(|v| v.key.id).collect();
                let target = record.reassignment.iter().flat_map(|known| &known.target);
                let target: Vec<_> = target.map(|key| key.id).collect();
                self.trace_line(format!(
                    "{id} appends {} epoch {epoch}: voters {ids:?}, target {target:?}",
                    record.offset
                ));
                self.voters_records.insert(value, record);
            }
            Output::AppendFetched { count } => {
                for batch in &fetched[..count] {
                    node.append(*batch);
                }
                let first = fetched[0].meta.base_offset;
                let end = fetched[count - 1].meta.end_offset;
                self.trace_line(format!("{id} appends {first}..{end} fetched"));
            }
            Output::Truncate {
                end_offset,
                generation,
            } => {
                let write = LogWrite::Truncate(generation, end_offset);
                node.disk.log_writes.push_back(write);
                self.trace_line(format!(
                    "{id} truncates to {end_offset}, generation {}",
                    generation.0
                ));
            }
            Output::PersistElection { seq, election } => {
                node.disk.election_writes.push_back((seq, election));
                let leader = option(election.leader_id);
                let voted = option(election.voted.map(|key| key.id));
                let epoch = election.epoch;
                self.trace_line(format!(
                    "{id} persists #{}: epoch {epoch} leader {leader} voted {voted}",
                    seq.0
                ));
            }
            Output::Commit { high_watermark } => {
                assert!(
                    Some(high_watermark) > node.high_watermark,
                    "high watermark fell"
                );
                node.high_watermark = Some(high_watermark);
                self.trace_line(format!("{id} commits to {high_watermark}"));
            }
            Output::Become {
                role,
                epoch,
                leader_id,
                reason,
            } => {
                let leader = option(leader_id);
                self.trace_line(format!(
                    "{id} is {role:?}, epoch {epoch} leader {leader}: {reason}"
                ));
            }
            Output::Conflict { what, from } => {
                node.conflicts += 1;
                self.trace_line(format!("{id} CONFLICT with {}: {what}", option(from)));
            }
            Output::ShutdownComplete => {
                node.is_shut_down = true;
                self.trace_line(format!("{id} shut down"));
            }
        }
    }

    fn trace_line(&mut self, line: String) {
        if self.is_tracing {
            self.trace.push(line);
        }
    }

    pub fn state_of(&self, id: NodeId) -> String {
        let Some(raft) = self.nodes[&id].raft.as_ref() else {
            return format!("{id} is down");
        };
        format!(
            "{id} {:?} epoch {} leader {} high watermark {} flushed {} end {} epoch {}",
            raft.role(),
            raft.epoch(),
            option(raft.leader_id()),
            option(raft.high_watermark()),
            raft.flushed_offset(),
            raft.log_end_offset(),
            raft.last_epoch()
        )
    }
}

/// Returns the voters records contained in `batches`, looking them up in `known`.
fn records_in(known: &BTreeMap<u64, VotersRecord>, batches: &[Batch]) -> Vec<VotersRecord> {
    let records = batches.iter().filter_map(|batch| known.get(&batch.value));
    records.cloned().collect()
}

pub fn epochs_of(log: &[Batch]) -> Vec<EpochStart> {
    let mut epochs: Vec<EpochStart> = Vec::new();
    for batch in log {
        if epochs
            .last()
            .is_none_or(|last| last.epoch < batch.meta.epoch)
        {
            epochs.push(EpochStart {
                epoch: batch.meta.epoch,
                start_offset: batch.meta.base_offset,
            });
        }
    }
    epochs
}

pub fn option<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}
