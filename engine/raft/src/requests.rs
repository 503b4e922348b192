//! Tracks outgoing requests: one in flight per peer, with timeouts and retry backoff.
//!
//! The state is reset on every role change, so that late responses to an earlier role's requests
//! are dropped (Kafka `RequestManager`). The backoff is exponential with jitter (KIP-595
//! configuration, KIP-580), whereas Kafka's is constant.

use crate::config::Config;
use crate::membership::discovery::is_probe_peer_id;
use crate::node_map::NodeMap;
use crate::output::RequestId;
use crate::rng::Rng;
use quorate_types::{Instant, NodeId};

/// The type of an outgoing request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    Vote,
    BeginQuorumEpoch,
    EndQuorumEpoch,
    Fetch,
    FetchSnapshot,
    /// A Fetch that asks for no records, because the follower is waiting for its disk.
    KeepAlive,
    /// A discovery probe, which is sent as a Fetch in epoch 0.
    Probe,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConnectionState {
    Ready,
    Awaiting {
        id: RequestId,
        kind: RequestKind,
        deadline: Instant,
    },
    BackingOff {
        until: Instant,
    },
}

#[derive(Clone, Copy, Debug)]
struct PeerRequestState {
    connection: ConnectionState,
    /// Failures since the last success.
    consecutive_failures: u32,
}

/// The outstanding request and the retry backoff of each peer.
#[derive(Debug)]
pub(crate) struct RequestManager {
    request_timeout_ms: u64,
    retry_backoff_ms: u64,
    retry_backoff_max_ms: u64,
    next_id: u64,
    /// The peers contacted in the current role. Bounded by the number of voters, bootstrap servers
    /// and probes.
    peer_states: NodeMap<PeerRequestState>,
}

/// Returns an exponential backoff that starts at `base_ms` and is capped at `max_ms`. It has 20 %
/// jitter, so that peers which failed together do not retry together.
pub(crate) fn backoff_ms(base_ms: u64, max_ms: u64, failures: u32, rng: &mut Rng) -> u64 {
    let doublings = failures.saturating_sub(1).min(32);
    let full = base_ms.saturating_mul(1 << doublings).min(max_ms);
    let tenths = full.saturating_mul(8 + rng.next_below(5));
    (tenths / 10).min(max_ms)
}

impl RequestManager {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            request_timeout_ms: config.request_timeout_ms.max(1),
            retry_backoff_ms: config.retry_backoff_ms,
            retry_backoff_max_ms: config.retry_backoff_max_ms,
            next_id: 1,
            peer_states: NodeMap::new(),
        }
    }

    /// Discards all outstanding requests and backoffs, except for discovery probes, which are
    /// independent of the role.
    pub(crate) fn reset(&mut self) {
        self.peer_states.retain(|peer, _| is_probe_peer_id(*peer));
    }

    pub(crate) fn is_ready(&self, peer: NodeId) -> bool {
        match self.peer_states.get(&peer) {
            Some(destination) => destination.connection == ConnectionState::Ready,
            None => true,
        }
    }

    /// Returns whether a Fetch to any peer is outstanding. Pipelined Fetches and discovery probes
    /// do not count.
    pub(crate) fn is_fetching(&self) -> bool {
        self.peer_states.values().any(|destination| {
            matches!(
                destination.connection,
                ConnectionState::Awaiting {
                    kind: RequestKind::Fetch,
                    ..
                }
            )
        })
    }

    /// Returns whether any request other than a discovery probe or a pipelined Fetch is
    /// outstanding.
    pub(crate) fn has_request_in_flight(&self) -> bool {
        let all = self.peer_states.iter();
        let mut all = all.filter(|(peer, _)| !is_probe_peer_id(**peer));
        all.any(|(_, destination)| {
            matches!(destination.connection, ConnectionState::Awaiting { .. })
        })
    }

    /// Returns whether a request to `peer` has failed since the last success.
    pub(crate) fn has_failed(&self, peer: NodeId) -> bool {
        let destination = self.peer_states.get(&peer);
        destination.is_some_and(|destination| destination.consecutive_failures > 0)
    }

    /// Abandons the outstanding Fetches, so that the records in their responses are ignored.
    /// Pipelined Fetches and discovery probes are not affected.
    pub(crate) fn abandon_fetches(&mut self) {
        for destination in self.peer_states.values_mut() {
            if let ConnectionState::Awaiting {
                kind: RequestKind::Fetch,
                ..
            } = destination.connection
            {
                destination.connection = ConnectionState::Ready;
            }
        }
    }

    /// Returns whether `peer` is in its retry backoff.
    pub(crate) fn is_backing_off(&self, peer: NodeId) -> bool {
        matches!(
            self.peer_states.get(&peer),
            Some(PeerRequestState {
                connection: ConnectionState::BackingOff { .. },
                ..
            })
        )
    }

    /// Registers a new request to `peer` and returns its id.
    ///
    /// # Panics
    /// Panics if the peer has an outstanding request or is in its backoff.
    pub(crate) fn start(&mut self, now: Instant, peer: NodeId, kind: RequestKind) -> RequestId {
        assert!(self.is_ready(peer), "two requests at once to {peer}");
        let id = RequestId(self.next_id);
        self.next_id += 1;
        let deadline = now.plus_ms(self.request_timeout_ms);
        self.peer_state_mut(peer).connection = ConnectionState::Awaiting { id, kind, deadline };
        id
    }

    /// Allocates the id and deadline for a pipelined Fetch, which its session tracks separately.
    pub(crate) fn start_pipelined(&mut self, now: Instant) -> (RequestId, Instant) {
        let id = RequestId(self.next_id);
        self.next_id += 1;
        (id, now.plus_ms(self.request_timeout_ms))
    }

    /// Restarts the timeout of a Fetch or FetchSnapshot whose response is still arriving. Returns
    /// `false` if none is outstanding to `peer`.
    pub(crate) fn extend_fetch_deadline(&mut self, now: Instant, peer: NodeId) -> bool {
        let later = now.plus_ms(self.request_timeout_ms);
        match self.peer_states.get_mut(&peer).map(|to| &mut to.connection) {
            Some(ConnectionState::Awaiting {
                kind: RequestKind::Fetch | RequestKind::FetchSnapshot | RequestKind::KeepAlive,
                deadline,
                ..
            }) => {
                *deadline = later;
                true
            }
            _ => false,
        }
    }

    /// Completes request `id` and returns its type, or `None` if it is not outstanding. The caller
    /// must then record success or failure.
    pub(crate) fn complete(&mut self, peer: NodeId, id: RequestId) -> Option<RequestKind> {
        let destination = self.peer_states.get_mut(&peer)?;
        match destination.connection {
            ConnectionState::Awaiting {
                id: awaited, kind, ..
            } if awaited == id => {
                destination.connection = ConnectionState::Ready;
                Some(kind)
            }
            _ => None,
        }
    }

    pub(crate) fn on_success(&mut self, peer: NodeId) {
        self.peer_state_mut(peer).consecutive_failures = 0;
    }

    /// Records a broken connection to the leader. The first retry is immediate and later ones back
    /// off from about 2 ms, because a dying process may briefly keep accepting connections.
    pub(crate) fn on_disconnected(&mut self, now: Instant, peer: NodeId, rng: &mut Rng) {
        let max_ms = self.retry_backoff_max_ms;
        let destination = self.peer_state_mut(peer);
        destination.consecutive_failures = destination.consecutive_failures.saturating_add(1);
        if destination.consecutive_failures > 1 {
            let pause = backoff_ms(1, max_ms, destination.consecutive_failures, rng);
            destination.connection = ConnectionState::BackingOff {
                until: now.plus_ms(pause.max(1)),
            };
        }
    }

    /// Cancels the retry backoff of `peer`, so that it can be contacted immediately.
    pub(crate) fn clear_backoff(&mut self, peer: NodeId) {
        if let Some(destination) = self.peer_states.get_mut(&peer)
            && let ConnectionState::BackingOff { .. } = destination.connection
        {
            destination.connection = ConnectionState::Ready;
        }
    }

    /// Records a failed request and starts a backoff, which grows with each consecutive failure.
    pub(crate) fn on_failure(&mut self, now: Instant, peer: NodeId, rng: &mut Rng) {
        let base = self.retry_backoff_ms;
        let max = self.retry_backoff_max_ms;
        let destination = self.peer_state_mut(peer);
        destination.consecutive_failures = destination.consecutive_failures.saturating_add(1);

        let pause = backoff_ms(base, max, destination.consecutive_failures, rng);
        destination.connection = ConnectionState::BackingOff {
            until: now.plus_ms(pause.max(1)),
        };
    }

    /// Starts the minimum backoff for a peer that responded correctly but could not name a new
    /// leader.
    pub(crate) fn back_off_briefly(&mut self, now: Instant, peer: NodeId, rng: &mut Rng) {
        self.peer_state_mut(peer).consecutive_failures = 0;
        self.on_failure(now, peer, rng);
    }

    /// Fails the requests that have timed out, and ends expired backoffs.
    pub(crate) fn process_timeouts(&mut self, now: Instant, rng: &mut Rng) {
        let mut timed_out = None;
        for (&peer, destination) in self.peer_states.iter_mut() {
            match destination.connection {
                ConnectionState::BackingOff { until } if until <= now => {
                    destination.connection = ConnectionState::Ready;
                }
                ConnectionState::Awaiting { deadline, .. } if deadline <= now => {
                    timed_out = Some(peer)
                }
                _ => {}
            }
        }
        if let Some(peer) = timed_out {
            self.on_failure(now, peer, rng);
            // Timeouts are rare, and each recursion handles one peer.
            self.process_timeouts(now, rng);
        }
    }

    /// Returns the earliest time at which a request times out or a backoff ends.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let due = |destination: &PeerRequestState| match destination.connection {
            ConnectionState::Ready => None,
            ConnectionState::Awaiting { deadline, .. } => Some(deadline),
            ConnectionState::BackingOff { until } => Some(until),
        };
        self.peer_states.values().filter_map(due).min()
    }

    pub(crate) fn peers(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peer_states.keys().copied()
    }

    fn peer_state_mut(&mut self, peer: NodeId) -> &mut PeerRequestState {
        self.peer_states.get_or_insert(
            peer,
            PeerRequestState {
                connection: ConnectionState::Ready,
                consecutive_failures: 0,
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manager() -> RequestManager {
        RequestManager {
            request_timeout_ms: 100,
            retry_backoff_ms: 20,
            retry_backoff_max_ms: 1000,
            next_id: 1,
            peer_states: NodeMap::new(),
        }
    }

    fn ms(ms: u64) -> Instant {
        Instant::default().plus_ms(ms)
    }

    /// Conformance 75, 303. Checks that a response is accepted only once, and only if its peer and
    /// id match the outstanding request.
    #[test]
    fn only_a_response_to_the_outstanding_request_is_accepted() {
        let mut requests = manager();
        let id = requests.start(ms(0), 2, RequestKind::Vote);
        assert!(!requests.is_ready(2) && requests.is_ready(3));
        assert_eq!(requests.complete(3, id), None);
        assert_eq!(requests.complete(2, RequestId(id.0 + 1)), None);
        assert_eq!(requests.complete(2, id), Some(RequestKind::Vote));
        assert_eq!(requests.complete(2, id), None);
        assert!(requests.is_ready(2));
    }

    /// Conformance 76, 303. Checks that a response is ignored after its request has timed out.
    #[test]
    fn late_response_to_a_timed_out_request_is_ignored() {
        let mut requests = manager();
        let mut rng = Rng::new(1);
        let id = requests.start(ms(0), 2, RequestKind::Fetch);
        assert_eq!(requests.next_deadline(), Some(ms(100)));
        assert!(requests.is_fetching());
        requests.process_timeouts(ms(99), &mut rng);
        assert!(requests.is_fetching());
        requests.process_timeouts(ms(100), &mut rng);
        assert!(requests.is_backing_off(2) && !requests.is_fetching());
        assert_eq!(requests.complete(2, id), None);
    }

    #[test]
    fn backoff_doubles_with_each_failure_up_to_the_maximum() {
        let mut rng = Rng::new(5);
        for (failures, full) in [(1, 20), (2, 40), (4, 160), (7, 1000), (60, 1000)] {
            for _ in 0..100 {
                let pause = backoff_ms(20, 1000, failures, &mut rng);
                assert!(pause * 10 >= full * 8 && pause * 10 <= full * 12, "{pause}");
                assert!(pause <= 1000);
            }
        }
    }

    #[test]
    fn success_resets_the_failure_count() {
        let mut requests = manager();
        let mut rng = Rng::new(1);
        for _ in 0..6 {
            requests.on_failure(ms(0), 2, &mut rng);
        }
        assert!(requests.next_deadline() > Some(ms(400)));
        requests.process_timeouts(ms(2000), &mut rng);
        let id = requests.start(ms(2000), 2, RequestKind::Fetch);
        requests.complete(2, id);
        requests.on_success(2);
        requests.on_failure(ms(2000), 2, &mut rng);
        assert!(requests.next_deadline() <= Some(ms(2024)));
        requests.process_timeouts(ms(2024), &mut rng);
        assert!(requests.is_ready(2));
        assert_eq!(requests.next_deadline(), None);
    }

    #[test]
    fn reset_forgets_requests_but_never_reuses_an_id() {
        let mut requests = manager();
        let first = requests.start(ms(0), 2, RequestKind::Vote);
        requests.reset();
        assert_eq!(requests.complete(2, first), None);
        let second = requests.start(ms(0), 2, RequestKind::Vote);
        assert!(second > first);
    }
}
