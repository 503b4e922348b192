//! Chooses the follower or observer from which a reader fetches.
//!
//! Each reader ranks the replicas by a hash of their ids and its own seed, with those of its rack
//! first, and uses the first one that is available. So readers spread evenly, a failure moves only
//! the readers of that node, and they return once it is available again.
//!
//! A replica that refuses a Fetch responds promptly, so readers simply ask it again after a
//! backoff. A replica that does not respond would stall each reader that tries it. It therefore
//! stays unavailable until a probe in the background has reached it.

use crate::error::Address;
use crate::leader::ClusterView;
use crate::pool::SessionPool;
use crate::retry::jittered;
use crate::task::lock_ignoring_poison;
use quorate_types::NodeId;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Mutex, MutexGuard, Once};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// The time for which a replica is avoided after one failure, which is about one election.
const AVOIDANCE_MIN: Duration = Duration::from_millis(100);

/// The limit of that time, which doubles with each further failure.
const AVOIDANCE_MAX: Duration = Duration::from_secs(5);

/// The interval at which the client asks a node for the current nodes and their leader.
const VIEW_REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// The maximum number of connections that the ordinary lists of a client use at once.
const LIST_CONNECTIONS_MAX: usize = 4;

/// A node that may serve readers, with the connections to it that nobody is using.
#[derive(Clone)]
pub(crate) struct Replica {
    pub(crate) id: NodeId,
    pub(crate) address: Address,
    pub(crate) pool: SessionPool,
}

/// The way in which a replica has failed to serve a Fetch.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The replica has responded with an error.
    Refused,
    /// The replica has not responded.
    Unreachable,
}

struct Candidate {
    replica: Replica,
    is_in_rack: bool,
    /// The last failure, and when to ask or probe the replica again.
    last_failure: Option<(Failure, Instant)>,
    next_avoidance: Duration,
}

impl Candidate {
    fn is_available(&self, now: Instant) -> bool {
        (self.last_failure)
            .is_none_or(|(failure, until)| failure == Failure::Refused && until <= now)
    }

    /// Starts the next backoff, and returns whether it is the first one in a row.
    fn avoid(&mut self, failure: Failure, now: Instant) -> bool {
        let avoidance = self.next_avoidance;
        self.next_avoidance = (2 * avoidance).min(AVOIDANCE_MAX);
        self.last_failure = Some((failure, now + jittered(avoidance)));
        avoidance == AVOIDANCE_MIN
    }
}

struct Nodes {
    candidates: Vec<Candidate>,
    leader_id: NodeId,
    refresh_at: Instant,
}

impl Nodes {
    fn find(&mut self, replica: &Replica) -> Option<&mut Candidate> {
        let mut candidates = self.candidates.iter_mut();
        candidates.find(|one| one.replica.address == replica.address)
    }
}

/// What a client and its clones know about the replicas.
pub(crate) struct ReplicaSet {
    rack: Option<String>,
    shared_seed: u64,
    nodes: Mutex<Nodes>,
    unknown_rack_warning: Once,
    pub(crate) list_permits: Semaphore,
}

/// Returns the seed for a reader's own ranking of the replicas.
pub(crate) fn random_seed() -> u64 {
    u64::from_be_bytes(quorate_security::random())
}

impl ReplicaSet {
    pub(crate) fn new(rack: Option<String>) -> Self {
        Self {
            rack,
            shared_seed: random_seed(),
            nodes: Mutex::new(Nodes {
                candidates: Vec::new(),
                leader_id: -1,
                refresh_at: Instant::now(),
            }),
            unknown_rack_warning: Once::new(),
            list_permits: Semaphore::new(LIST_CONNECTIONS_MAX),
        }
    }

    pub(crate) fn shared_seed(&self) -> u64 {
        self.shared_seed
    }

    fn nodes(&self) -> MutexGuard<'_, Nodes> {
        lock_ignoring_poison(&self.nodes)
    }

    /// Replaces the nodes with those of `view`, and keeps what is known about those that remain.
    pub(crate) fn adopt_view(&self, view: &ClusterView) {
        let mut in_rack = view.racks.clone();
        in_rack.retain(|(_, rack)| Some(rack) == self.rack.as_ref());
        if let Some(rack) = self.rack.as_ref().filter(|_| in_rack.is_empty()) {
            self.unknown_rack_warning.call_once(|| {
                tracing::warn!(
                    "no available node has broker.rack={rack}, so other nodes serve the reads"
                );
            });
        }
        let is_in_rack = |id| in_rack.iter().any(|(member, _)| *member == id);
        self.set_nodes(&view.nodes, view.leader_id, is_in_rack);
    }

    fn set_nodes(
        &self,
        listed: &[(NodeId, Address)],
        leader_id: NodeId,
        is_in_rack: impl Fn(NodeId) -> bool,
    ) {
        let mut nodes = self.nodes();
        let mut known = std::mem::take(&mut nodes.candidates);
        for (id, address) in listed {
            let is_same =
                |one: &mut Candidate| (one.replica.id, &one.replica.address) == (*id, address);
            let same = known.extract_if(.., is_same).next();
            let mut candidate = same.unwrap_or_else(|| Candidate {
                replica: Replica {
                    id: *id,
                    address: address.clone(),
                    pool: SessionPool::default(),
                },
                is_in_rack: false,
                last_failure: None,
                next_avoidance: AVOIDANCE_MIN,
            });
            candidate.is_in_rack = is_in_rack(*id);
            nodes.candidates.push(candidate);
        }
        nodes.leader_id = leader_id;
        nodes.refresh_at = Instant::now() + jittered(VIEW_REFRESH_INTERVAL);
    }

    /// Returns whether the caller should ask a node for its view. Only one caller is told so.
    pub(crate) fn take_due_refresh(&self, now: Instant) -> bool {
        let mut nodes = self.nodes();
        let is_due = nodes.refresh_at <= now;
        if is_due {
            nodes.refresh_at = now + VIEW_REFRESH_INTERVAL;
        }
        is_due
    }

    /// Returns the best available replica for the reader with `seed`.
    pub(crate) fn choose(&self, seed: u64, now: Instant) -> Option<Replica> {
        let nodes = self.nodes();
        let rank = |one: &&Candidate| {
            let mut hasher = DefaultHasher::new();
            (seed, one.replica.id).hash(&mut hasher);
            (one.is_in_rack, hasher.finish())
        };
        let available = (nodes.candidates.iter())
            .filter(|one| one.replica.id != nodes.leader_id && one.is_available(now));
        available.max_by_key(rank).map(|one| one.replica.clone())
    }

    /// Returns the unreachable replicas that the caller should probe, which may take `limit`.
    pub(crate) fn take_due_probes(&self, now: Instant, limit: Duration) -> Vec<Replica> {
        let mut due = Vec::new();
        for candidate in &mut self.nodes().candidates {
            if let Some((Failure::Unreachable, probe_at)) = &mut candidate.last_failure
                && *probe_at <= now
            {
                *probe_at = now + limit;
                due.push(candidate.replica.clone());
            }
        }
        due
    }

    /// Notes that `replica` has served a Fetch, and whether it did so as the leader.
    pub(crate) fn on_served(&self, replica: &Replica, is_leader: bool) {
        let mut nodes = self.nodes();
        if is_leader {
            nodes.leader_id = replica.id;
        }
        if let Some(candidate) = nodes.find(replica) {
            (candidate.last_failure, candidate.next_avoidance) = (None, AVOIDANCE_MIN);
        }
    }

    /// Avoids `replica` for a while. Returns whether this is its first failure in a row.
    pub(crate) fn on_failure(&self, replica: &Replica, failure: Failure, now: Instant) -> bool {
        let mut nodes = self.nodes();
        // One fault fails the Fetches of all readers, and must count only once.
        let candidate = nodes.find(replica).filter(|one| one.is_available(now));
        candidate.is_some_and(|one| one.avoid(failure, now))
    }

    /// Takes the result of a probe of `replica`.
    pub(crate) fn on_probe(&self, replica: &Replica, has_responded: bool, now: Instant) {
        match self.nodes().find(replica) {
            Some(candidate) if has_responded => candidate.last_failure = None,
            Some(candidate) => _ = candidate.avoid(Failure::Unreachable, now),
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the nodes 1 to 5, of which 1 leads, and of which `in_rack` are in the reader's rack.
    fn replicas(in_rack: &[NodeId]) -> ReplicaSet {
        let node = |id: u16| {
            let host = "node".to_owned();
            (id.into(), Address { host, port: id })
        };
        let set = ReplicaSet::new(None);
        set.set_nodes(&[1, 2, 3, 4, 5].map(node), 1, |id| in_rack.contains(&id));
        set
    }

    fn chosen_ids(set: &ReplicaSet, now: Instant) -> Vec<NodeId> {
        let choose = |seed| set.choose(seed, now).expect("a replica").id;
        (0..1000).map(choose).collect()
    }

    #[test]
    fn readers_spread_evenly_and_a_failure_moves_only_those_of_its_node() {
        let (set, now) = (replicas(&[]), Instant::now());
        let before = chosen_ids(&set, now);
        for id in 2..=5 {
            let count = before.iter().filter(|one| **one == id).count();
            assert!((200..300).contains(&count), "{count} at {id}");
        }
        let failed = set.choose(0, now).unwrap();
        for _ in 0..100 {
            set.on_failure(&failed, Failure::Refused, now);
        }
        for (old, new) in before.iter().zip(chosen_ids(&set, now)) {
            assert_eq!(*old == failed.id, *old != new);
        }
        assert_eq!(chosen_ids(&set, now + 2 * AVOIDANCE_MIN), before);
    }

    #[test]
    fn readers_return_to_an_unreachable_replica_of_their_rack_only_after_a_probe() {
        let (set, now) = (replicas(&[1, 3]), Instant::now());
        assert_eq!(chosen_ids(&set, now), [3; 1000]);
        let own = set.choose(0, now).unwrap();
        set.on_failure(&own, Failure::Unreachable, now);
        let later = now + 2 * AVOIDANCE_MAX;
        assert!(
            chosen_ids(&set, later)
                .iter()
                .all(|id| ![1, 3].contains(id))
        );
        assert_eq!(set.take_due_probes(later, AVOIDANCE_MAX).len(), 1);
        assert_eq!(set.take_due_probes(later, AVOIDANCE_MAX).len(), 0);
        set.on_probe(&own, true, later);
        assert_eq!(chosen_ids(&set, later), [3; 1000]);

        // The two nodes of the rack change their roles.
        set.on_served(&own, true);
        assert_eq!(chosen_ids(&set, later), [1; 1000]);
    }
}
