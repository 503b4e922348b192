//! Collects what clients, relays and disks have to say, and lets the checkers judge it.
//!
//! What they cannot see of a process from outside is left out: whether a flush reached the disk,
//! and what was on it between two looks.

use bytes::Bytes;
use quorate_raft::{Epoch, ErrorCode, Instant, NodeId, Offset};
use quorate_sim::checkers::{
    Acknowledged, Committed, Contents, DurableLog, Entry, History, Leaders, Leaderships, LogCopy,
    OpId, Violation, Votes, entries_of,
};
use quorate_sim::{MS, Nanos, Produced};
use quorate_storage::{FileDisk, read_quorum_state};
use quorate_testbed::Witness;
use quorate_wire::fetch::FetchPartitionResponse;
use quorate_wire::{ApiRequest, ApiResponse, DecodeError};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time;

/// How long a leader waits for a majority before it gives up: 1.5 fetch timeouts, in ms.
const LEADERSHIP_PATIENCE_MS: u64 = 3_000;

/// What was seen, to show that there was something to judge.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Seen {
    /// Batches that clients were told to be committed.
    pub(super) acknowledged: u64,
    /// Batches that were shown to readers.
    pub(super) shown: u64,
    /// Answers to readers that said where the log ends.
    pub(super) ends: u64,
    /// Votes that were given.
    pub(super) votes: u64,
    /// Epochs that had a leader.
    pub(super) leaders: u64,
    /// Logs that were read from the disks of voters that did not run.
    pub(super) logs: u64,
}

/// Everything that is known, and the first promise that was found broken.
#[derive(Default)]
struct Case {
    verdict: Option<Violation>,
    seen: Seen,
    leaders: Leaders,
    votes: Votes,
    contents: Contents,
    committed: Committed,
    acknowledged: Acknowledged,
    history: History,
    leaderships: Leaderships,
    /// The last position that each voter said to have flushed, and the epoch before it.
    fetched: BTreeMap<NodeId, (Offset, Epoch)>,
    /// What readers were shown since the logs were last compared.
    shown: Vec<(NodeId, Entry)>,
    /// Committed, as clients were told, and nobody said where.
    somewhere: Vec<(OpId, u64)>,
    /// The newest offset that a client knows to be committed, exclusive.
    known: Offset,
}

/// The checkers, for all threads.
pub(super) struct Judge {
    start: time::Instant,
    voters: usize,
    case: Mutex<Case>,
    /// Directories of the voters' logs.
    dirs: OnceLock<BTreeMap<NodeId, PathBuf>>,
}

impl Judge {
    pub(super) fn new(voters: usize) -> Self {
        Self {
            start: time::Instant::now(),
            voters,
            case: Mutex::default(),
            dirs: OnceLock::new(),
        }
    }

    /// Says where the voters keep their logs; before any of them runs.
    pub(super) fn look_into(&self, dirs: BTreeMap<NodeId, PathBuf>) {
        self.dirs.set(dirs).expect("said once");
    }

    /// Time since the beginning.
    pub(super) fn now(&self) -> Nanos {
        u64::try_from(self.start.elapsed().as_nanos()).expect("a run of less than centuries")
    }

    fn case(&self) -> MutexGuard<'_, Case> {
        self.case.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn judge(&self, look: impl FnOnce(&mut Case) -> Result<(), Violation>) {
        let mut case = self.case();
        if let Err(violation) = look(&mut case) {
            case.verdict.get_or_insert(violation);
        }
    }

    /// The first promise that was broken, if one was.
    pub(super) fn verdict(&self) -> Result<(), Violation> {
        self.case().verdict.clone().map_or(Ok(()), Err)
    }

    pub(super) fn seen(&self) -> Seen {
        self.case().seen
    }

    /// Somebody saw it with their own eyes.
    pub(super) fn accuse(&self, violation: Violation) {
        self.judge(|_| Err(violation));
    }

    /// A client sends a batch for the first time; one of an idempotent producer until it is told
    /// that it is there.
    pub(super) fn on_sent(&self, produced: &Produced, is_idempotent: bool) {
        let now = self.now();
        self.judge(|case| {
            let (op, content) = (produced.op, produced.content);
            match is_idempotent {
                true => case
                    .acknowledged
                    .on_sent_in_order(op, content, produced.client),
                false => case.acknowledged.on_sent(op, content),
            }
            case.history.on_sent(now, content);
            Ok(())
        });
    }

    /// A client is told that its batch is committed, and maybe where.
    pub(super) fn on_acknowledged(&self, produced: &Produced, offset: Option<Offset>) {
        let now = self.now();
        self.judge(|case| {
            case.seen.acknowledged += 1;
            let Some(offset) = offset else {
                case.somewhere.push((produced.op, produced.content));
                return Ok(());
            };
            case.acknowledged
                .on_told(produced.op, produced.content, offset);
            case.history.on_known(now, offset);
            case.known = case
                .known
                .max(Offset(offset.0 + i64::from(produced.records)));
            Ok(())
        });
    }

    /// What clients know to be committed, exclusive. Whoever reads after this must be told of it.
    pub(super) fn known(&self) -> Offset {
        self.case().known
    }

    /// `node` answered a reader that wanted records from `from` on, and asked when everything below
    /// `known` was committed. Gives the end of what it got.
    pub(super) fn on_read(
        &self,
        node: NodeId,
        from: Offset,
        known: Offset,
        response: &FetchPartitionResponse,
    ) -> Offset {
        let now = self.now();
        let records: Bytes = response.records.concat().into();
        let mut end = from;
        self.judge(|case| {
            if response.error_code == ErrorCode::OFFSET_OUT_OF_RANGE {
                return Err(Violation::ReaderThrownOut { node, offset: from });
            }
            case.seen.ends += 1;
            if response.high_watermark < known {
                let end = response.high_watermark;
                return Err(Violation::StaleEnd { node, end, known });
            }
            for entry in entries_of(&records).unwrap_or_default() {
                if entry.base > end || entry.end <= end {
                    return Err(Violation::NotContiguous {
                        node,
                        end,
                        batch: entry,
                    });
                }
                end = entry.end;
                case.shown.push((node, entry));
                case.seen.shown += 1;
                case.history.on_known(now, entry.base);
            }
            case.known = case.known.max(end);
            Ok(())
        });
        end
    }

    /// `node` said that it leads `epoch`, when it was asked at `asked`.
    pub(super) fn on_leads(&self, node: NodeId, epoch: Epoch, asked: Nanos) {
        let others_needed = self.voters / 2;
        self.judge(|case| {
            let is_new = case.leaders.on_leader(node, epoch)?;
            case.seen.leaders += u64::from(is_new);
            case.leaderships.on_leads(
                instant(asked),
                node,
                epoch,
                others_needed,
                LEADERSHIP_PATIENCE_MS,
            )
        });
    }

    /// The process of `node` is gone, and this is the log on its disk.
    pub(super) fn on_stopped(&self, node: NodeId, log: &LogCopy) {
        self.look_at_election(node);
        self.judge(|case| {
            case.seen.logs += 1;
            case.leaderships.on_stopped(node);
            for batch in log.entries() {
                case.contents.on_batch(node, *batch)?;
            }
            match case.fetched.remove(&node) {
                Some((end, epoch)) => {
                    DurableLog::found(node, log.clone()).on_acknowledge(end, epoch)
                }
                None => Ok(()),
            }
        });
    }

    /// All voters are at rest, had everything, and ended: these are their logs.
    pub(super) fn on_rest(&self, logs: &BTreeMap<NodeId, LogCopy>) {
        self.judge(|case| {
            let disks = logs
                .iter()
                .map(|(node, log)| DurableLog::found(*node, log.clone()));
            let disks: Vec<DurableLog> = disks.collect();
            for (&node, log) in logs {
                let epoch = log.entries().last().map_or(Epoch(0), |batch| batch.epoch);
                case.committed
                    .on_commit(node, epoch, log.end(), log, disks.iter())?;
                case.committed.on_stopped(node);
            }
            for (&node, log) in logs {
                case.committed.on_final(node, log)?;
            }
            let committed = case.committed.log();
            for (op, content) in case.somewhere.drain(..) {
                let offset = committed.offset_of(content);
                let offset = offset.ok_or(Violation::AcknowledgedNowhere { op })?;
                case.acknowledged.on_told(op, content, offset);
            }
            for (node, entry) in case.shown.drain(..) {
                case.committed.on_shown(node, entry)?;
            }
            case.acknowledged.on_final(committed)?;
            case.history.on_final(committed)
        });
    }

    /// Looks at the election state on the disk of a voter, running or not.
    fn look_at_election(&self, node: NodeId) {
        let dir = self.dirs.get().and_then(|dirs| dirs.get(&node));
        let dir = dir.expect("a voter with a directory");
        self.judge(|case| {
            // Read under the lock: what is seen later is newer.
            match read_quorum_state(&FileDisk, dir) {
                Ok(Some(election)) => case.votes.on_seen(node, election),
                Ok(None) => Ok(()),
                Err(error) => {
                    let reason = error.to_string();
                    Err(Violation::RecoveryRefused { node, reason })
                }
            }
        });
    }

    /// `voter` says that `candidate` has its vote.
    fn on_vote(&self, voter: NodeId, candidate: NodeId, epoch: Epoch) {
        self.look_at_election(voter);
        self.judge(|case| {
            case.seen.votes += 1;
            case.votes.on_told(voter, epoch, candidate)
        });
    }
}

impl Witness for Judge {
    fn on_request(&self, from: NodeId, to: NodeId, request: &ApiRequest) {
        match request {
            ApiRequest::Vote(_) => {
                // Who asks for votes has given its own.
                if let Some(epoch) = vote_asked_for(request) {
                    self.on_vote(from, from, epoch);
                }
            }
            ApiRequest::BeginQuorumEpoch(request) => {
                let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
                for partition in partitions {
                    let (leader, epoch) = (partition.leader_id, partition.leader_epoch);
                    self.judge(|case| {
                        let is_new = case.leaders.on_leader(leader, epoch)?;
                        case.seen.leaders += u64::from(is_new);
                        Ok(())
                    });
                }
            }
            ApiRequest::Fetch(request) => {
                let now = instant(self.now());
                let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
                for partition in partitions {
                    let position = (partition.fetch_offset, partition.last_fetched_epoch);
                    let mut case = self.case();
                    case.fetched.insert(from, position);
                    case.leaderships.on_fetch(now, to, from);
                }
            }
            _ => {}
        }
    }

    fn on_answer(&self, from: NodeId, to: NodeId, request: &ApiRequest, response: &ApiResponse) {
        match response {
            ApiResponse::Vote(response) => {
                let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                let is_granted = partitions.any(|partition| partition.vote_granted);
                if let Some(epoch) = vote_asked_for(request).filter(|_| is_granted) {
                    self.on_vote(from, to, epoch);
                }
            }
            ApiResponse::Fetch(response) => {
                let mut partitions = response
                    .responses
                    .iter()
                    .flat_map(|topic| &topic.partitions);
                if partitions.any(|partition| partition.diverging_epoch.epoch >= Epoch(0)) {
                    // It will cut its log, and what it said of it is void.
                    self.case().fetched.remove(&to);
                }
            }
            _ => {}
        }
    }

    fn on_nonsense(&self, from: NodeId, to: NodeId, error: DecodeError) {
        let what = format!("node {from} sent node {to} a message that cannot be decoded: {error}");
        self.accuse(Violation::Panicked(what));
    }
}

/// The epoch in which a vote, not a pre-vote, is asked for.
fn vote_asked_for(request: &ApiRequest) -> Option<Epoch> {
    let ApiRequest::Vote(request) = request else {
        return None;
    };
    let partition = request.topics.first()?.partitions.first()?;
    (!partition.pre_vote).then_some(partition.replica_epoch)
}

fn instant(at: Nanos) -> Instant {
    Instant::default().plus_ms(at / MS)
}
