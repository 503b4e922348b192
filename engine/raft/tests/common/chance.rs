//! Randomized execution of an in-memory [`Cluster`], and a checker for Raft's safety properties.
//!
//! A test alternates [`random_step`] with [`SafetyChecker::check`], which asserts that:
//!
//! - each epoch has at most one leader, and each replica votes at most once per epoch;
//! - an offset and an epoch identify the same record in every log;
//! - all replicas commit the same records;
//! - with static voters, the last committed record is durable on a majority.
//!
//! Runs are deterministic, so a seed reproduces a failure.

use super::{Batch, Cluster, Disk, Message, end_of};
use quorate_raft::*;
use std::collections::BTreeMap;

/// A xorshift random number generator for the test's own choices, independent of the replicas'
/// generators. The seed must not be zero.
pub struct Chance(pub u64);

impl Chance {
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % bound
    }

    /// Returns a number from `low` to `high`, including both.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high - low + 1)
    }

    pub fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        let bound = u64::try_from(from.len()).expect("a count");
        from[usize::try_from(self.below(bound)).expect("an index")]
    }
}

/// A safety checker that remembers the leaders, votes and records observed on all replicas.
#[derive(Default)]
pub struct SafetyChecker {
    pub leaders: BTreeMap<Epoch, NodeId>,
    votes: BTreeMap<(NodeId, Epoch), NodeId>,
    /// The committed log, indexed by offset. Each entry comes from the first replica to commit it.
    pub committed: Vec<Batch>,
    /// The record value at every (offset, epoch) observed in any log, including pending writes.
    contents: BTreeMap<(Offset, Epoch), u64>,
}

impl SafetyChecker {
    /// Records the current state of `cluster`, and panics if it violates a safety property.
    pub fn check(&mut self, cluster: &Cluster) {
        for (&id, node) in &cluster.nodes {
            let votes = node.disk.election_writes.iter().map(|(_, state)| state);
            for state in votes.chain([&node.disk.durable_election]) {
                if let (Some(key), true) = (state.voted, state == &node.disk.durable_election) {
                    let first = *self.votes.entry((id, state.epoch)).or_insert(key.id);
                    assert_eq!(first, key.id, "{id} voted twice in {}", state.epoch);
                }
            }
            let Some(raft) = &node.raft else {
                continue;
            };
            raft.check_invariants();
            if raft.role() == Role::Leader {
                let first = *self.leaders.entry(raft.epoch()).or_insert(id);
                assert_eq!(first, id, "two leaders in epoch {}", raft.epoch());
            }
            self.check_log(id, raft, &node.disk.with_pending_writes());
        }
        if cluster.voters_records.is_empty() {
            self.check_majority(cluster);
        }
    }

    fn check_log(&mut self, id: NodeId, raft: &Raft, disk: &Disk) {
        let log = &disk.durable_log;
        assert_eq!(end_of(log), raft.log_end_offset(), "log end of {id}");
        assert_eq!(disk.epochs(), raft.epochs(), "epochs of {id}");
        assert_eq!(disk.log_start, raft.log_start(), "log start of {id}");
        if disk.log_start.offset > Offset(0) {
            let newest = raft.newest_snapshot().map(|newest| newest.offset);
            assert!(
                newest >= Some(disk.log_start.offset),
                "{id} has a gap behind its snapshot"
            );
        }
        for batch in log {
            let place = (batch.meta.base_offset, batch.meta.epoch);
            let first = *self.contents.entry(place).or_insert(batch.value);
            assert_eq!(first, batch.value, "two records at {place:?}");
        }
        let Some(high_watermark) = raft.high_watermark() else {
            return;
        };
        let end = usize::try_from(high_watermark.0).expect("an offset");
        for (offset, batch) in log[..end].iter().enumerate() {
            match self.committed.get(offset) {
                Some(first) => assert_eq!(first, batch, "{id} commits another record"),
                None => self.committed.push(*batch),
            }
        }
    }

    /// Asserts that the last committed record is on the disks of a majority of the voters, whether
    /// or not they are running.
    fn check_majority(&self, cluster: &Cluster) {
        let Some(last) = self.committed.last() else {
            return;
        };
        let voters = cluster.voters.iter();
        let holding = voters.filter(|id| cluster.nodes[*id].disk.durable_log.contains(last));
        assert!(2 * holding.count() > cluster.voters.len(), "lost: {last:?}");
    }
}

pub fn ids(cluster: &Cluster) -> Vec<NodeId> {
    cluster.nodes.keys().copied().collect()
}

/// Performs one random action, such as a message delivery, a disk write or a clock advance. Injects
/// crashes, shutdowns and network faults only if `is_calm` is false.
pub fn random_step(cluster: &mut Cluster, chance: &mut Chance, is_calm: bool) {
    let id = chance.pick(&ids(cluster));
    match chance.below(100) {
        0..55 => deliver_any(cluster, chance, is_calm),
        55..70 => drop(cluster.flush(id)),
        70..80 => drop(cluster.persist(id)),
        80..88 => drop(cluster.append(id)),
        88 => match chance.below(4) {
            0 => drop(cluster.make_snapshot(id)),
            1 => {
                let end = cluster.nodes[&id].high_watermark.unwrap_or_default();
                let start = i64::try_from(chance.below(1 + end.0.unsigned_abs()));
                cluster.trim(id, Offset(start.expect("an offset")));
            }
            2 => drop(cluster.step(id, &[], |raft, _, _| raft.look_for_snapshot())),
            _ => {}
        },
        89..96 => {
            for id in ids(cluster) {
                let most = if is_calm { 20 } else { 150 };
                cluster.advance(id, chance.below(most));
            }
        }
        96 if !is_calm => {
            let log_writes = chance.below(4);
            let election_writes = chance.below(3);
            if cluster.is_running(id) {
                let small = |count| usize::try_from(count).expect("a count");
                cluster.crash(id, small(log_writes), small(election_writes));
            }
        }
        97 if !is_calm => match cluster.cut_off.pop() {
            Some(_) => {}
            None => cluster.cut_off.push(id),
        },
        98 if !is_calm => {
            cluster.step(id, &[], |raft, now, out| raft.shutdown(now, out));
            cluster.shutting_down.push(id);
        }
        _ => start_again(cluster, id),
    }
}

/// Restarts replica `id` if it is down or was asked to shut down, even if the shutdown is
/// incomplete. Replicas in `Cluster::dead` stay down.
pub fn start_again(cluster: &mut Cluster, id: NodeId) {
    if cluster.dead.contains(&id) {
        return;
    }
    if cluster.shutting_down.contains(&id) && cluster.is_running(id) {
        cluster.crash(id, 0, 0);
    }
    cluster.shutting_down.retain(|other| *other != id);
    if !cluster.is_running(id) {
        let node = cluster.nodes.get_mut(&id).expect("a replica");
        // Change the seed, because a new process would make different random choices.
        node.config.seed += 1 << 32;
        cluster.start(id);
    }
}

/// Delivers the oldest message if `is_calm`. Otherwise picks a random message and delivers, drops
/// or duplicates it.
fn deliver_any(cluster: &mut Cluster, chance: &mut Chance, is_calm: bool) {
    let count = u64::try_from(cluster.network.len()).expect("a count");
    if count == 0 {
        return;
    }
    if is_calm {
        cluster.deliver(0);
        return;
    }
    let mut index = usize::try_from(chance.below(count)).expect("an index");
    if cluster.pipeline_depth > 1 {
        // Pipelining relies on a connection delivering its messages in order.
        let way = |message: &Message| (message.from, message.to);
        let chosen = way(&cluster.network[index]);
        let first = cluster
            .network
            .iter()
            .position(|other| way(other) == chosen);
        index = first.expect("at least the chosen one");
    }
    match chance.below(20) {
        0 => drop(cluster.network.remove(index)),
        1 => {
            let again = cluster.network[index].clone();
            cluster.deliver(index);
            cluster.network.push_back(again);
        }
        _ => cluster.deliver(index),
    }
}

/// The planted bugs that the tests with voter changes must detect.
pub const MEMBERSHIP_MUTANTS: [Mutant; 22] = [
    Mutant::StrangerRefused,
    Mutant::UnknownLeaderRefused,
    Mutant::VotersChangedTooEarly,
    Mutant::TwoChangesAtOnce,
    Mutant::TruncationKeepsVoters,
    Mutant::LeaderRemovesItself,
    Mutant::MajorityNotChecked,
    Mutant::ChangeNotConfirmed,
    Mutant::LaggardAdded,
    Mutant::TargetForgotten,
    Mutant::RemovalToldEarly,
    Mutant::VotersCountLate,
    Mutant::StartForgetsVoters,
    Mutant::LeavingVoterLeads,
    Mutant::UpdateDropsTarget,
    Mutant::OldKeyHeard,
    Mutant::StrangerDeposesLeader,
    Mutant::LeaseCountsRemoved,
    Mutant::DeadRemovedLast,
    Mutant::UpgradeWithoutDirectory,
    Mutant::ChangeDuringReassignment,
    Mutant::FollowerAcknowledgesUnflushed,
];

/// Returns the bug that the `MUTANT` environment variable names, if any.
pub fn mutant_from_environment() -> Option<Mutant> {
    let wanted = std::env::var("MUTANT").ok()?;
    let is_wanted = |mutant: &Mutant| format!("{mutant:?}") == wanted;
    MEMBERSHIP_MUTANTS.into_iter().find(is_wanted)
}
