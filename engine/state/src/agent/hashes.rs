//! Detects diverged state machines by comparing snapshot hashes with those of the voters.
//!
//! A control record tells all nodes to snapshot their state at the same offset. The hash is
//! computed from the snapshot's bytes, so it needs no second pass over the state. The nodes
//! exchange the hashes through the leader. Any mismatch raises an alarm. A mismatch can also come
//! from nondeterministic serialization, so a node stops itself only if all of the following hold:
//!
//! - A majority of the voters, running the same application version, agrees on a different hash.
//! - Each of them computed it from a starting state that this node shared. A node that loaded
//!   another node's snapshot would only repeat that node's error.
//! - Their bytes are not merely a reordering of this node's bytes.
//! - In a self-check, this node pauses applying and writes identical snapshots for a second.
//!
//! A second checksum that ignores the order of the bytes detects a reordering, so that equal hash
//! maps stop no node. The self-check alone would miss this case, because one map keeps its
//! iteration order. A trial restore is not used, because it could damage a correct state.
//!
//! The alarm clears when a majority agrees again without having loaded a snapshot in between.

use crate::order::hash_of;
use quorate_raft::{Instant, Offset};
use quorate_storage::StateSave;
use quorate_wire::propose::{NodeState, StateHash};
use std::sync::Arc;

const HASHES_MAX: usize = 16;
/// How long a node keeps snapshotting its unchanged state to test that its snapshots are
/// deterministic. This is long enough to expose a snapshot that contains the time in seconds.
const SELF_CHECK_MS: u64 = 1_100;
/// The number of snapshots that may fail while a node tests its snapshots for determinism. One more
/// failure abandons the test.
const FAILURES_MAX: u32 = 3;

/// A test of whether this node's snapshots are deterministic.
///
/// A node whose state hash differs from the majority's stops applying batches and snapshots the
/// same state repeatedly. It shuts down as diverged only if these snapshots are identical.
struct SelfCheck {
    /// The offset at which this node's state hash differs from that of a majority of the voters.
    differs_at: Offset,
    /// When the first snapshot of this determinism test was hashed.
    first_at: Option<Instant>,
    is_complete: bool,
    /// When the snapshot in progress was requested.
    requested_at: Option<Instant>,
    failures: u32,
}

/// One voter's state hash at a given offset.
struct Vote {
    hash: i64,
    /// Whether the voter's hash is reliable evidence that the local state has diverged. The local
    /// node shuts down only if a majority of the voters provides such evidence.
    is_reliable_evidence: bool,
    /// Whether the voter computed its state itself since the voters' hashes last agreed, rather
    /// than loading it from a snapshot. Only such voters count toward clearing a divergence alarm.
    is_independent: bool,
}

#[derive(Default)]
pub(super) struct Hashes {
    /// This node's recent state hashes, in strictly ascending offset order.
    own_hashes: Vec<StateHash>,
    /// Captured states that the replica has not finished writing and hashing.
    pending_saves: Vec<Arc<StateSave>>,
    loaded: Offset,
    /// Whether the loaded snapshot came without a state hash. This is taken to mean that it is a
    /// restored backup, from which all nodes start.
    is_from_backup: bool,
    /// The last offset at which a majority had the same hash as this node.
    pub last_confirmed_offset: Offset,
    /// The last offset at which the voters' state hashes ruled out a divergence. This is stricter
    /// than `last_confirmed_offset`, which it never exceeds: for example, no voter may have
    /// reported a different hash.
    last_agreed_offset: Offset,
    /// The latest offset at which a voter's state hash differed from this node's, or `None` if no
    /// divergence alarm is active.
    pub differs_at: Option<Offset>,
    /// The offset up to which state hash mismatches raise no alarm, because the operator has
    /// dismissed them.
    dismissed: Offset,
    self_check: Option<SelfCheck>,
    /// The offset up to which a state hash mismatch does not shut this node down, because the node
    /// could not show that its own snapshots are deterministic.
    mismatch_tolerated_until: Offset,
}

impl Hashes {
    /// Creates the hash tracker for a state machine that resumes at offset `loaded`. A state
    /// machine that resumes from its own storage is treated as if it had loaded a snapshot there.
    pub(super) fn new(loaded: Offset) -> Self {
        Self {
            loaded,
            ..Self::default()
        }
    }

    /// Returns whether this node is testing its snapshots for determinism. The test needs an
    /// unchanging state, so no batches may be applied meanwhile.
    pub(super) fn is_self_checking(&self) -> bool {
        self.self_check.is_some()
    }

    pub(super) fn is_saving(&self) -> bool {
        !self.pending_saves.is_empty()
    }

    pub(super) fn on_view(&mut self, view: Arc<StateSave>) {
        self.pending_saves.push(view);
    }

    /// Resets the hash history after a snapshot has replaced the state.
    pub(super) fn on_loaded(&mut self, end: Offset, hash: Option<StateHash>) {
        (self.loaded, self.is_from_backup) = (end, hash.is_none());
        self.pending_saves.clear();
        self.own_hashes = Vec::from_iter(hash);
        self.self_check = None;
    }

    /// Clears the divergence alarm at the operator's request.
    pub(super) fn dismiss_alarm(&mut self) {
        let last = self.own_hashes.last().map(|last| last.end);
        self.dismissed = last.max(self.differs_at.take()).unwrap_or_default();
    }

    /// Records the hashes of the snapshots that have finished writing. Returns whether a hash for a
    /// new offset was added.
    ///
    /// `fed` is the offset up to which batches have been queued for the state machine.
    pub(super) fn collect(&mut self, now: Instant, fed: Offset) -> bool {
        let mut is_new = false;
        // The replica drops its reference when the snapshot is written, fails or is superseded.
        let is_dropped = |view: &Arc<StateSave>| Arc::strong_count(view) == 1;
        while let Some(place) = self.pending_saves.iter().position(is_dropped) {
            let view = self.pending_saves.remove(place);
            let end = view.state.end;
            let version = view.state.version;
            let hash = view.digest().map(|digest| hash_of(end, version, digest));
            if end == fed {
                self.on_self_check_snapshot(now, hash.is_some());
            }
            is_new |= hash.is_some_and(|hash| self.add(hash));
        }
        is_new
    }

    /// Records the hash of a local snapshot. Returns whether its offset is higher than that of all
    /// earlier hashes.
    fn add(&mut self, hash: StateHash) -> bool {
        match self.own_hashes.last().filter(|last| last.end >= hash.end) {
            Some(last) if (last.end, last.version) == (hash.end, hash.version) && *last != hash => {
                tracing::error!(
                    offset = %hash.end,
                    "this node has written different snapshots of the same state. \
                     StateMachine::snapshot must be deterministic, so check it for HashMap \
                     iteration, clocks and random numbers"
                );
                (self.mismatch_tolerated_until, self.self_check) = (Offset(i64::MAX), None);
                false
            }
            Some(_) => false,
            None => {
                if self.own_hashes.len() == HASHES_MAX {
                    self.own_hashes.remove(0);
                }
                self.own_hashes.push(hash);
                true
            }
        }
    }

    /// Records the outcome of a snapshot taken while this node tests its snapshots for determinism.
    /// Does nothing if no such test is running.
    ///
    /// `has_hash` says whether the snapshot succeeded. The test completes once the successful
    /// snapshots span `SELF_CHECK_MS`, and is abandoned after too many failures.
    pub(super) fn on_self_check_snapshot(&mut self, now: Instant, has_hash: bool) {
        let Some(check) = &mut self.self_check else {
            return;
        };
        let ordered_at = check.requested_at.take();
        if has_hash {
            let first_at = *check.first_at.get_or_insert(now);
            let is_late = |at: Instant| at >= first_at.plus_ms(SELF_CHECK_MS);
            check.is_complete = ordered_at.is_some_and(is_late);
        } else if check.failures < FAILURES_MAX {
            check.failures += 1;
        } else {
            self.mismatch_tolerated_until = check.differs_at;
            self.self_check = None;
        }
    }

    /// Returns whether the caller must take another snapshot for the running test of snapshot
    /// determinism.
    ///
    /// Returns an error once the test has passed. The hash mismatch that triggered the test is then
    /// a real divergence, and the node must stop.
    pub(super) fn continue_self_check(&mut self, now: Instant) -> Result<bool, String> {
        match &mut self.self_check {
            Some(check) if check.is_complete => Err(format!(
                "the state of this node differs from that of a majority at offset {}. See \
                 \"Replicas that differ\" in docs/state-machines.md",
                check.differs_at
            )),
            Some(check) if check.requested_at.is_none() => {
                check.requested_at = Some(now);
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    /// Returns a status report for the leader that contains only this node's state hashes and the
    /// offset of its last loaded snapshot.
    pub(super) fn report(&self) -> NodeState {
        NodeState {
            loaded: self.loaded,
            hashes: self.own_hashes.clone(),
            ..NodeState::default()
        }
    }

    /// Compares this node's state hashes with those that the voters reported in `states`, and
    /// raises or clears the divergence alarm.
    ///
    /// `voters` is the size of the voter set, and `program` is the local `StateMachine::VERSION`.
    pub(super) fn compare(&mut self, program: u16, voters: usize, states: &[NodeState]) {
        let majority = voters / 2 + 1;
        let alarm_before = self.differs_at;
        for place in self
            .own_hashes
            .partition_point(|own| own.end < self.last_agreed_offset)
            ..self.own_hashes.len()
        {
            let own = self.own_hashes[place].clone();
            let votes = states
                .iter()
                .filter_map(|state| self.vote(&own, program, state));
            let (equal, others): (Vec<_>, Vec<_>) = votes.partition(|vote| vote.hash == own.hash);
            let witnesses = || others.iter().filter(|vote| vote.is_reliable_evidence);
            let has_majority =
                |one: &Vote| witnesses().filter(|other| other.hash == one.hash).count() >= majority;
            if own.end
                > self
                    .last_confirmed_offset
                    .max(self.mismatch_tolerated_until)
                && witnesses().any(has_majority)
            {
                self.self_check.get_or_insert(SelfCheck {
                    differs_at: own.end,
                    first_at: None,
                    is_complete: false,
                    requested_at: None,
                    failures: 0,
                });
            }
            if equal.len() >= majority {
                self.last_confirmed_offset = self.last_confirmed_offset.max(own.end);
            }
            if !others.is_empty() {
                let is_new = own.end > self.dismissed;
                self.differs_at = self.differs_at.max(is_new.then_some(own.end));
                continue;
            }
            let independent = equal.iter().filter(|vote| vote.is_independent).count();
            let is_unanimous = equal.len() == voters && self.differs_at.is_none();
            if independent >= majority || is_unanimous {
                self.last_agreed_offset = own.end;
                self.differs_at.take_if(|at| *at < own.end);
            }
        }
        if let Some(offset) = self.differs_at.filter(|_| self.differs_at != alarm_before) {
            tracing::error!(
                %offset,
                "the states of the voters differ, and this node keeps running. See \"Replicas \
                 that differ\" in docs/state-machines.md"
            );
        }
        self.assert_invariants();
    }

    /// Returns the voter's hash for the same offset and snapshot version as `own`, if it has one.
    fn vote(&self, own: &StateHash, program: u16, voter: &NodeState) -> Option<Vote> {
        let found = voter.hashes.iter().find(|one| one.end == own.end)?;
        let version = Some(found.version).filter(|version| *version > 0);
        if version.unwrap_or(voter.version) != own.version {
            return None;
        }
        // A restored state may itself be wrong. It is trusted only after a later agreement, or if
        // this node restored the same bytes.
        let has_same_start = voter.loaded == self.loaded;
        let has_same_backup = has_same_start && self.is_from_backup;
        let is_own = voter.loaded < self.last_confirmed_offset.max(Offset(1))
            || has_same_start && self.loaded <= self.last_confirmed_offset
            || has_same_backup;
        let has_other_bytes = found.byte_sum != 0 && found.byte_sum != own.byte_sum;
        Some(Vote {
            hash: found.hash,
            is_reliable_evidence: is_own && voter.version == program && has_other_bytes,
            is_independent: voter.loaded < self.last_agreed_offset.max(Offset(1))
                || has_same_backup,
        })
    }

    pub(super) fn assert_invariants(&self) {
        assert!(self.own_hashes.len() <= HASHES_MAX);
        assert!(self.own_hashes.is_sorted_by(|one, next| one.end < next.end));
        assert!(
            self.last_agreed_offset <= self.last_confirmed_offset,
            "an agreement needs a majority"
        );
        let suspected = self.self_check.as_ref().map(|check| check.differs_at);
        assert!(suspected.is_none_or(|at| at > self.mismatch_tolerated_until));
    }
}

#[cfg(test)]
mod tests;
