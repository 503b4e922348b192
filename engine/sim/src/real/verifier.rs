//! Feeds observations from clients, network relays and disks into the checkers.
//!
//! Two things cannot be observed from outside a process, and are therefore not checked: whether a
//! flush reached the disk, and what the disk contained between two inspections.

use bytes::Bytes;
use quorate_raft::{Epoch, ErrorCode, Instant, NodeId, Offset};
use quorate_sim::internal::{
    Acknowledged, Committed, Contents, DurableLog, Entry, History, Leaders, Leaderships, LogCopy,
    MS, Nanos, OpId, Produced, Violation, Votes, entries_of,
};
use quorate_storage::{FileDisk, read_quorum_state};
use quorate_testbed::Witness;
use quorate_wire::fetch::FetchPartitionResponse;
use quorate_wire::{ApiRequest, ApiResponse, DecodeError};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time;

/// The check-quorum timeout of a leader: 1.5 fetch timeouts.
const CHECK_QUORUM_TIMEOUT_MS: u64 = 3_000;

/// Counts of checked observations, which show that a run has exercised the checkers.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ObservationCounts {
    /// The number of acknowledged batches.
    pub(super) acknowledged_batches: u64,
    /// The number of batches returned to readers.
    pub(super) batches_read: u64,
    /// The number of Fetch responses whose high watermark was checked.
    pub(super) high_watermarks_checked: u64,
    /// The number of votes observed.
    pub(super) votes: u64,
    /// The number of epochs that had a leader.
    pub(super) epochs_with_leader: u64,
    /// The number of logs read from the disks of stopped voters.
    pub(super) logs_checked: u64,
}

/// The state of all checkers, and the first violation found.
#[derive(Default)]
struct CheckerState {
    first_violation: Option<Violation>,
    observation_counts: ObservationCounts,
    election_safety: Leaders,
    votes: Votes,
    log_matching: Contents,
    committed_log: Committed,
    acknowledgements: Acknowledged,
    linearizability: History,
    leader_step_down: Leaderships,
    /// The fetch offset and last fetched epoch from each voter's latest Fetch.
    last_fetch_positions: BTreeMap<NodeId, (Offset, Epoch)>,
    /// The batches returned to readers since the logs were last compared.
    batches_served_to_readers: Vec<(NodeId, Entry)>,
    /// The ids and content hashes of batches that were acknowledged without an offset.
    acknowledged_without_offset: Vec<(OpId, u64)>,
    /// The highest end offset that any client has seen committed.
    observed_commit_end: Offset,
}

/// A thread-safe wrapper around the checkers.
pub(super) struct Verifier {
    started_at: time::Instant,
    voter_count: usize,
    state: Mutex<CheckerState>,
    /// Directories of the voters' logs.
    log_dirs: OnceLock<BTreeMap<NodeId, PathBuf>>,
}

impl Verifier {
    pub(super) fn new(voter_count: usize) -> Self {
        Self {
            started_at: time::Instant::now(),
            voter_count,
            state: Mutex::default(),
            log_dirs: OnceLock::new(),
        }
    }

    /// Sets the voters' log directories. Must be called once, before any voter starts.
    pub(super) fn set_log_dirs(&self, dirs: BTreeMap<NodeId, PathBuf>) {
        self.log_dirs.set(dirs).expect("said once");
    }

    /// Returns the time since the run started.
    pub(super) fn now(&self) -> Nanos {
        u64::try_from(self.started_at.elapsed().as_nanos()).expect("a run of less than centuries")
    }

    fn state(&self) -> MutexGuard<'_, CheckerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn run_check(&self, look: impl FnOnce(&mut CheckerState) -> Result<(), Violation>) {
        let mut state = self.state();
        if let Err(violation) = look(&mut state) {
            state.first_violation.get_or_insert(violation);
        }
    }

    /// Returns the first violation as an error, if there was one.
    pub(super) fn first_violation(&self) -> Result<(), Violation> {
        self.state().first_violation.clone().map_or(Ok(()), Err)
    }

    pub(super) fn observation_counts(&self) -> ObservationCounts {
        self.state().observation_counts
    }

    /// Records a violation that the caller has detected itself.
    pub(super) fn report_violation(&self, violation: Violation) {
        self.run_check(|_| Err(violation));
    }

    /// Records the first attempt to send a batch. Must not be called for retries.
    pub(super) fn on_batch_sent(&self, produced: &Produced, is_idempotent: bool) {
        let now = self.now();
        self.run_check(|state| {
            let op = produced.op;
            let content = produced.content;
            if is_idempotent {
                state
                    .acknowledgements
                    .on_sent_in_order(op, content, produced.client);
            } else {
                state.acknowledgements.on_sent(op, content);
            }
            state.linearizability.on_sent(now, content);
            Ok(())
        });
    }

    /// Records that a batch was acknowledged, with its offset if one was reported.
    pub(super) fn on_acknowledged(&self, produced: &Produced, offset: Option<Offset>) {
        let now = self.now();
        self.run_check(|state| {
            state.observation_counts.acknowledged_batches += 1;
            let Some(offset) = offset else {
                state
                    .acknowledged_without_offset
                    .push((produced.op, produced.content));
                return Ok(());
            };
            state
                .acknowledgements
                .on_told(produced.op, produced.content, offset);
            state.linearizability.on_known(now, offset);
            state.observed_commit_end = state
                .observed_commit_end
                .max(Offset(offset.0 + i64::from(produced.records)));
            Ok(())
        });
    }

    /// Returns the highest end offset that any client has seen committed. Later reads must report
    /// at least this high watermark.
    pub(super) fn observed_commit_end(&self) -> Offset {
        self.state().observed_commit_end
    }

    /// Checks the response of `node` to a Fetch at `from`, and returns the next offset to fetch.
    /// `known` is the end offset that clients had seen committed when the request was sent.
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
        self.run_check(|state| {
            if response.error_code == ErrorCode::OFFSET_OUT_OF_RANGE {
                return Err(Violation::ReaderThrownOut { node, offset: from });
            }
            state.observation_counts.high_watermarks_checked += 1;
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
                state.batches_served_to_readers.push((node, entry));
                state.observation_counts.batches_read += 1;
                state.linearizability.on_known(now, entry.base);
            }
            state.observed_commit_end = state.observed_commit_end.max(end);
            Ok(())
        });
        end
    }

    /// Records that `node` claimed to lead `epoch` in response to a request sent at time `asked`.
    pub(super) fn on_leadership_claimed(&self, node: NodeId, epoch: Epoch, asked: Nanos) {
        let others_needed = self.voter_count / 2;
        self.run_check(|state| {
            let is_new = state.election_safety.on_leader(node, epoch)?;
            state.observation_counts.epochs_with_leader += u64::from(is_new);
            state.leader_step_down.on_leads(
                nanos_to_instant(asked),
                node,
                epoch,
                others_needed,
                CHECK_QUORUM_TIMEOUT_MS,
            )
        });
    }

    /// Checks the log and the election state on the disk of a stopped voter.
    pub(super) fn check_stopped_voter(&self, node: NodeId, log: &LogCopy) {
        self.check_stored_election_state(node);
        self.run_check(|state| {
            state.observation_counts.logs_checked += 1;
            state.leader_step_down.on_stopped(node);
            for batch in log.entries() {
                state.log_matching.on_batch(node, *batch)?;
            }
            match state.last_fetch_positions.remove(&node) {
                Some((end, epoch)) => {
                    DurableLog::found(node, log.clone()).on_acknowledge(end, epoch)
                }
                None => Ok(()),
            }
        });
    }

    /// Runs the final checks on the voters' logs, after all voters have caught up and stopped.
    pub(super) fn check_final_logs(&self, logs: &BTreeMap<NodeId, LogCopy>) {
        self.run_check(|state| {
            let disks = logs
                .iter()
                .map(|(node, log)| DurableLog::found(*node, log.clone()));
            let disks: Vec<DurableLog> = disks.collect();
            for (&node, log) in logs {
                let epoch = log.entries().last().map_or(Epoch(0), |batch| batch.epoch);
                state
                    .committed_log
                    .on_commit(node, epoch, log.end(), log, disks.iter())?;
                state.committed_log.on_stopped(node);
            }
            for (&node, log) in logs {
                state.committed_log.on_final(node, log)?;
            }
            let committed = state.committed_log.log();
            for (op, content) in state.acknowledged_without_offset.drain(..) {
                let offset = committed.offset_of(content);
                let offset = offset.ok_or(Violation::AcknowledgedNowhere { op })?;
                state.acknowledgements.on_told(op, content, offset);
            }
            for (node, entry) in state.batches_served_to_readers.drain(..) {
                state.committed_log.on_shown(node, entry)?;
            }
            state.acknowledgements.on_final(committed)?;
            state.linearizability.on_final(committed)
        });
    }

    /// Reads and checks the election state on the disk of a running or stopped voter.
    fn check_stored_election_state(&self, node: NodeId) {
        let dir = self.log_dirs.get().and_then(|dirs| dirs.get(&node));
        let dir = dir.expect("a voter with a directory");
        self.run_check(|state| {
            // Read under the lock, so that the checker sees the states in chronological order.
            match read_quorum_state(&FileDisk, dir) {
                Ok(Some(election)) => state.votes.on_seen(node, election),
                Ok(None) => Ok(()),
                Err(error) => {
                    let reason = error.to_string();
                    Err(Violation::RecoveryRefused { node, reason })
                }
            }
        });
    }

    /// Checks a vote that `voter` has announced for `candidate`.
    fn on_vote(&self, voter: NodeId, candidate: NodeId, epoch: Epoch) {
        self.check_stored_election_state(voter);
        self.run_check(|state| {
            state.observation_counts.votes += 1;
            state.votes.on_told(voter, epoch, candidate)
        });
    }
}

impl Witness for Verifier {
    fn on_request(&self, from: NodeId, to: NodeId, request: &ApiRequest) {
        match request {
            ApiRequest::Vote(_) => {
                // A candidate that requests votes has voted for itself.
                if let Some(epoch) = vote_request_epoch(request) {
                    self.on_vote(from, from, epoch);
                }
            }
            ApiRequest::BeginQuorumEpoch(request) => {
                let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
                for partition in partitions {
                    let leader = partition.leader_id;
                    let epoch = partition.leader_epoch;
                    self.run_check(|state| {
                        let is_new = state.election_safety.on_leader(leader, epoch)?;
                        state.observation_counts.epochs_with_leader += u64::from(is_new);
                        Ok(())
                    });
                }
            }
            ApiRequest::Fetch(request) => {
                let now = nanos_to_instant(self.now());
                let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
                for partition in partitions {
                    let position = (partition.fetch_offset, partition.last_fetched_epoch);
                    let mut state = self.state();
                    state.last_fetch_positions.insert(from, position);
                    state.leader_step_down.on_fetch(now, to, from);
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
                if let Some(epoch) = vote_request_epoch(request).filter(|_| is_granted) {
                    self.on_vote(from, to, epoch);
                }
            }
            ApiResponse::Fetch(response) => {
                let mut partitions = response
                    .responses
                    .iter()
                    .flat_map(|topic| &topic.partitions);
                if partitions.any(|partition| partition.diverging_epoch.epoch >= Epoch(0)) {
                    // The follower will truncate its log, so its acknowledged position no longer
                    // applies.
                    self.state().last_fetch_positions.remove(&to);
                }
            }
            _ => {}
        }
    }

    fn on_nonsense(&self, from: NodeId, to: NodeId, error: DecodeError) {
        let what = format!("node {from} sent node {to} a message that cannot be decoded: {error}");
        self.report_violation(Violation::Panicked(what));
    }
}

/// Returns the epoch of a vote request, or `None` for pre-votes and other requests.
fn vote_request_epoch(request: &ApiRequest) -> Option<Epoch> {
    let ApiRequest::Vote(request) = request else {
        return None;
    };
    let partition = request.topics.first()?.partitions.first()?;
    (!partition.pre_vote).then_some(partition.replica_epoch)
}

fn nanos_to_instant(at: Nanos) -> Instant {
    Instant::default().plus_ms(at / MS)
}
