//! Compares the hashes of this node's saved states with those of the voters.
//!
//! Each difference raises an alarm. A node stops only if all of this holds:
//! - A majority of the voters, with the same program version, agrees on another hash.
//! - Each of them has computed it from a state that this node shared, because a loaded snapshot
//!   repeats the fault of its maker.
//! - Their bytes are not just those of this node in another order.
//! - This node writes the same bytes again and again for a second, while it applies nothing.
//!
//! The alarm ends when a majority agrees again without having loaded a snapshot meanwhile.

use crate::order::hash_of;
use quorate_raft::{Instant, Offset};
use quorate_storage::StateSave;
use quorate_wire::propose::{NodeState, StateHash};
use std::sync::Arc;

const HASHES_MAX: usize = 16;
/// A clock with whole seconds changes in this time.
const SELF_CHECK_MS: u64 = 1_100;
/// A self-check gives up after this number of failed saves.
const FAILURES_MAX: u32 = 3;

/// The node saves its state repeatedly, before it concludes that it differs.
struct SelfCheck {
    /// The offset at which the majority has another hash.
    differs_at: Offset,
    /// The time of the first hash of the resting state, and whether one has followed late enough.
    first_at: Option<Instant>,
    is_complete: bool,
    /// When the save that is under way was ordered.
    ordered_at: Option<Instant>,
    failures: u32,
}

/// The hash of one voter for one offset.
struct Vote {
    hash: i64,
    /// It may stop this node.
    is_witness: bool,
    /// It may end an alarm.
    is_independent: bool,
}

#[derive(Default)]
pub(super) struct Hashes {
    /// Their ends ascend strictly.
    own: Vec<StateHash>,
    /// The views that the replica still has.
    awaited: Vec<Arc<StateSave>>,
    loaded: Offset,
    /// That snapshot has no hash, as that of a backup, which all nodes begin with.
    is_from_backup: bool,
    /// The last offset at which a majority had the hash of this node.
    pub checked: Offset,
    /// The last offset at which no doubt was left. It is never beyond `checked`.
    agreed: Offset,
    /// The last difference, while the alarm lasts.
    pub differs_at: Option<Offset>,
    /// The operator has ended the alarm for the differences up to here.
    dismissed: Offset,
    self_check: Option<SelfCheck>,
    /// No difference up to here stops this node.
    excused: Offset,
}

impl Hashes {
    /// A state with its own files has loaded them, as others load a snapshot.
    pub(super) fn new(loaded: Offset) -> Self {
        Self {
            loaded,
            ..Self::default()
        }
    }

    /// The state must rest, so that its saves can be compared.
    pub(super) fn is_self_checking(&self) -> bool {
        self.self_check.is_some()
    }

    pub(super) fn is_saving(&self) -> bool {
        !self.awaited.is_empty()
    }

    pub(super) fn on_view(&mut self, view: Arc<StateSave>) {
        self.awaited.push(view);
    }

    /// A snapshot has replaced the state.
    pub(super) fn on_loaded(&mut self, end: Offset, hash: Option<StateHash>) {
        (self.loaded, self.is_from_backup) = (end, hash.is_none());
        self.awaited.clear();
        self.own = Vec::from_iter(hash);
        self.self_check = None;
    }

    /// The operator has ended the alarm.
    pub(super) fn dismiss(&mut self) {
        let last = self.own.last().map(|last| last.end);
        self.dismissed = last.max(self.differs_at.take()).unwrap_or_default();
    }

    /// Takes the hashes of the views that are written. The state has orders up to `fed`. Returns
    /// whether there is a hash for a new offset.
    pub(super) fn collect(&mut self, now: Instant, fed: Offset) -> bool {
        let mut is_new = false;
        // The replica drops a view when it is written, has failed, or is replaced.
        let is_dropped = |view: &Arc<StateSave>| Arc::strong_count(view) == 1;
        while let Some(place) = self.awaited.iter().position(is_dropped) {
            let view = self.awaited.remove(place);
            let (end, version) = (view.state.end, view.state.version);
            let hash = view.digest().map(|digest| hash_of(end, version, digest));
            if end == fed {
                self.on_save_at_rest(now, hash.is_some());
            }
            is_new |= hash.is_some_and(|hash| self.add(hash));
        }
        is_new
    }

    /// Returns whether it is the first hash for its offset.
    fn add(&mut self, hash: StateHash) -> bool {
        match self.own.last().filter(|last| last.end >= hash.end) {
            Some(last) if (last.end, last.version) == (hash.end, hash.version) && *last != hash => {
                tracing::error!(
                    offset = %hash.end,
                    "this node has written different snapshots of one state. Remove the HashMap, \
                     the clock or the random number from StateMachine::snapshot"
                );
                (self.excused, self.self_check) = (Offset(i64::MAX), None);
                false
            }
            Some(_) => false,
            None => {
                if self.own.len() == HASHES_MAX {
                    self.own.remove(0);
                }
                self.own.push(hash);
                true
            }
        }
    }

    /// A save of the state at the end of its orders has ended.
    pub(super) fn on_save_at_rest(&mut self, now: Instant, has_hash: bool) {
        let Some(check) = &mut self.self_check else {
            return;
        };
        let ordered_at = check.ordered_at.take();
        if has_hash {
            let first_at = *check.first_at.get_or_insert(now);
            let is_late = |at: Instant| at >= first_at.plus_ms(SELF_CHECK_MS);
            check.is_complete = ordered_at.is_some_and(is_late);
        } else if check.failures < FAILURES_MAX {
            check.failures += 1;
        } else {
            self.excused = check.differs_at;
            self.self_check = None;
        }
    }

    /// Returns whether the self-check needs another save. The error says why this node must stop.
    pub(super) fn continue_self_check(&mut self, now: Instant) -> Result<bool, String> {
        match &mut self.self_check {
            Some(check) if check.is_complete => Err(format!(
                "the state of this node differs from that of a majority at offset {}. See \
                 \"Replicas that differ\" in docs/state-machines.md",
                check.differs_at
            )),
            Some(check) if check.ordered_at.is_none() => {
                check.ordered_at = Some(now);
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    /// The part of this node's report that is about hashes.
    pub(super) fn report(&self) -> NodeState {
        NodeState {
            loaded: self.loaded,
            hashes: self.own.clone(),
            ..NodeState::default()
        }
    }

    /// Compares with the `states` of some of the `voters`. This node runs the version `program`.
    pub(super) fn compare(&mut self, program: u16, voters: usize, states: &[NodeState]) {
        let (majority, alarm_before) = (voters / 2 + 1, self.differs_at);
        for place in self.own.partition_point(|own| own.end < self.agreed)..self.own.len() {
            let own = self.own[place].clone();
            let votes = states
                .iter()
                .filter_map(|state| self.vote(&own, program, state));
            let (equal, others): (Vec<_>, Vec<_>) = votes.partition(|vote| vote.hash == own.hash);
            let witnesses = || others.iter().filter(|vote| vote.is_witness);
            let has_majority =
                |one: &Vote| witnesses().filter(|other| other.hash == one.hash).count() >= majority;
            if own.end > self.checked.max(self.excused) && witnesses().any(has_majority) {
                self.self_check.get_or_insert(SelfCheck {
                    differs_at: own.end,
                    first_at: None,
                    is_complete: false,
                    ordered_at: None,
                    failures: 0,
                });
            }
            if equal.len() >= majority {
                self.checked = self.checked.max(own.end);
            }
            if !others.is_empty() {
                let is_new = own.end > self.dismissed;
                self.differs_at = self.differs_at.max(is_new.then_some(own.end));
                continue;
            }
            let independent = equal.iter().filter(|vote| vote.is_independent).count();
            let is_unanimous = equal.len() == voters && self.differs_at.is_none();
            if independent >= majority || is_unanimous {
                self.agreed = own.end;
                self.differs_at.take_if(|at| *at < own.end);
            }
        }
        if let Some(offset) = self.differs_at.filter(|_| self.differs_at != alarm_before) {
            tracing::error!(
                %offset,
                "the states of the voters differ, and this node goes on. See \
                 \"Replicas that differ\" in docs/state-machines.md"
            );
        }
        self.assert_invariants();
    }

    /// The hash of a voter that can be compared with `own`.
    fn vote(&self, own: &StateHash, program: u16, voter: &NodeState) -> Option<Vote> {
        let found = voter.hashes.iter().find(|one| one.end == own.end)?;
        let version = Some(found.version).filter(|version| *version > 0);
        if version.unwrap_or(voter.version) != own.version {
            return None;
        }
        // A restore can be wrong. It counts after a later agreement, or if this node has restored
        // the same bytes.
        let has_same_start = voter.loaded == self.loaded;
        let has_same_backup = has_same_start && self.is_from_backup;
        let is_own = voter.loaded < self.checked.max(Offset(1))
            || has_same_start && self.loaded <= self.checked
            || has_same_backup;
        let has_other_bytes = found.byte_sum != 0 && found.byte_sum != own.byte_sum;
        Some(Vote {
            hash: found.hash,
            is_witness: is_own && voter.version == program && has_other_bytes,
            is_independent: voter.loaded < self.agreed.max(Offset(1)) || has_same_backup,
        })
    }

    fn assert_invariants(&self) {
        assert!(self.own.len() <= HASHES_MAX);
        assert!(self.own.is_sorted_by(|one, next| one.end < next.end));
        assert!(self.agreed <= self.checked, "an agreement needs a majority");
        let suspected = self.self_check.as_ref().map(|check| check.differs_at);
        assert!(suspected.is_none_or(|at| at > self.excused));
    }
}

#[cfg(test)]
mod tests;
