//! Leader discovery. Nodes are queried in staggered, overlapping attempts, so that a hung node only
//! briefly delays the search.

mod causes;

use crate::error::{Address, ClientError};
use crate::leader;
use crate::options::{ClientOptions, ReadSource};
use crate::retry::jittered;
use crate::search::Search;
use crate::session::Session;
use crate::successor::{NEW_LEADER_PROBE_DELAY, NewLeaderDetector, poll_any};
use crate::task::lock_ignoring_poison;
use crate::transport::{Dialer, Transport};
use quorate_types::ErrorCode;
use quorate_wire::{ApiKey, ListenerKind};
use std::future::poll_fn;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};

/// Initial backoff before querying a node again that reported no usable leader.
const REQUERY_BACKOFF: Duration = Duration::from_millis(50);

/// The length of a search after which nodes are asked why they have no leader. An ordinary election
/// is shorter.
const NO_LEADER_DIAGNOSIS_DELAY: Duration = Duration::from_millis(800);

/// The fixed settings of a client.
#[derive(Clone)]
pub(crate) struct Settings {
    pub(crate) listener_kind: ListenerKind,
    pub(crate) options: ClientOptions,
    pub(crate) bootstrap_addresses: Vec<Address>,
    pub(crate) dialer: Dialer,
    pub(crate) leader_search: Search,
    pub(crate) read_source: ReadSource,
}

/// What nodes have reported about their quorum.
#[derive(Default)]
struct QuorumView {
    nodes: Vec<Address>,
    /// Identity of the first log found, used to reject nodes of other quorums.
    log_id: leader::LogId,
}

/// What all searches of a client and its clones have learned.
#[derive(Default)]
struct RoutingState {
    quorum_view: QuorumView,
    /// The leader, until a connection to it fails. A search asks it first.
    leader: Option<Address>,
    /// Index of the address to ask first while no leader is known.
    next_candidate_index: usize,
    restore_detected_at: Option<Instant>,
}

pub(crate) struct LeaderDiscovery {
    pub(crate) settings: Settings,
    /// The topic's name, once the first leader is found.
    topic: OnceLock<String>,
    routing_state: Mutex<RoutingState>,
    leader_change_signal: Notify,
}

impl LeaderDiscovery {
    pub(crate) fn new(settings: Settings) -> Self {
        Self {
            settings,
            topic: OnceLock::new(),
            routing_state: Mutex::default(),
            leader_change_signal: Notify::new(),
        }
    }

    /// Returns the discovery for the controller listeners `nodes` of the same log.
    #[cfg(feature = "internal")]
    pub(crate) fn for_controllers(&self, nodes: Vec<Address>) -> Self {
        let mut settings = self.settings.clone();
        (settings.listener_kind, settings.bootstrap_addresses) =
            (ListenerKind::Controller, Vec::new());
        self.topic().clone_into(&mut settings.options.topic);
        let discovery = Self::new(settings);
        let log_id = self.log_id();
        lock_ignoring_poison(&discovery.routing_state).quorum_view = QuorumView { nodes, log_id };
        discovery
    }

    pub(crate) fn topic(&self) -> &str {
        self.topic.get().unwrap_or(&self.settings.options.topic)
    }

    /// Returns the identity of the log that the client uses.
    pub(crate) fn log_id(&self) -> leader::LogId {
        let route = lock_ignoring_poison(&self.routing_state);
        route.quorum_view.log_id.clone()
    }

    /// Returns when the client last followed the quorum into a restored or recovered log.
    pub(crate) fn restore_detected_at(&self) -> Option<Instant> {
        lock_ignoring_poison(&self.routing_state).restore_detected_at
    }

    /// Returns the address to name in an error that no particular connection has caused.
    pub(crate) fn likely_leader(&self) -> Address {
        let (mut candidates, first) = self.candidate_addresses();
        candidates.swap_remove(first % candidates.len())
    }

    /// Returns the addresses to ask, and the index at which to begin.
    fn candidate_addresses(&self) -> (Vec<Address>, usize) {
        let (route, bootstrap) = (
            lock_ignoring_poison(&self.routing_state),
            &self.settings.bootstrap_addresses,
        );
        let others = route
            .quorum_view
            .nodes
            .iter()
            .filter(|node| !bootstrap.contains(node));
        let all: Vec<_> = bootstrap.iter().chain(others).cloned().collect();
        let leader = all
            .iter()
            .position(|node| Some(node) == route.leader.as_ref());
        (all, leader.unwrap_or(route.next_candidate_index))
    }

    /// Makes the next search begin with a different node, because the last one may keep reporting
    /// a stale leader.
    pub(crate) fn on_leader_failed(&self, session: &Session, error: &ClientError) {
        let (named_by, (candidates, _)) = (
            session.new_leader_detector.reporting_node(),
            self.candidate_addresses(),
        );
        let informed = candidates
            .iter()
            .position(|node| Some(node) == named_by.as_ref());
        let (mut route, leader) = (
            lock_ignoring_poison(&self.routing_state),
            session.transport.address(),
        );
        if route.leader.take_if(|known| known == leader).is_some() {
            route.next_candidate_index = informed.unwrap_or(route.next_candidate_index + 1);
            drop(route);
            tracing::info!(%leader, %error, "lost the connection to the leader");
        }
    }

    fn on_leader_found(&self, session: &Session, informant: usize) {
        let is_first = self.topic.set(session.topic.clone()).is_ok();
        let (mut route, leader) = (
            lock_ignoring_poison(&self.routing_state),
            session.transport.address(),
        );
        route.next_candidate_index = informant;
        let was_known = route.leader.replace(leader.clone()).as_ref() == Some(leader);
        drop(route);
        if !was_known {
            self.leader_change_signal.notify_waiters();
        }
        if is_first || was_known {
            tracing::debug!(%leader, "connected to the leader");
        } else {
            tracing::info!(%leader, "reconnected to the leader");
        }
    }

    /// Waits until another call has found a leader that is not at `address`.
    pub(crate) async fn other_leader_found(&self, address: &Address) {
        loop {
            let changed = self.leader_change_signal.notified();
            let leader = lock_ignoring_poison(&self.routing_state).leader.clone();
            if leader.is_some_and(|leader| leader != *address) {
                return;
            }
            changed.await;
        }
    }

    /// Queries the known nodes until the leader is found or each has failed once. A wrong port, bad
    /// certificate or rejected login is fatal only if no other node responds.
    pub(crate) async fn find_leader(&self, limit: Duration) -> Result<Session, ClientError> {
        self.settings.leader_search.begin();
        let (candidates, first) = self.candidate_addresses();
        let began = Instant::now();
        let ask = |index: usize, pause: Option<Duration>| {
            let address = candidates[index].clone();
            Box::pin(async move {
                if let Some(pause) = pause {
                    sleep(jittered(pause)).await;
                }
                let mut view = QuorumView {
                    nodes: Vec::new(),
                    log_id: self.log_id(),
                };
                let found = self.find_leader_via_node(&address, &mut view, limit).await;
                (view, index, pause.is_none(), found)
            })
        };
        let mut unasked =
            (0..candidates.len()).map(|turn| first.wrapping_add(turn) % candidates.len());
        let mut attempts = Vec::new();
        let mut open = candidates.len();
        let mut next_at = began;
        let mut last = ClientError::NoBootstrap;
        let mut refusal = None;
        let mut has_response = false;
        let mut strangers = Vec::new();
        while open > 0 {
            if next_at <= Instant::now() {
                attempts.extend(unasked.next().map(|index| ask(index, None)));
                next_at = Instant::now() + NEW_LEADER_PROBE_DELAY;
            }
            let ended = timeout_at(next_at, poll_fn(|cx| poll_any(&mut attempts, cx))).await;
            let Ok((view, index, is_first, found)) = ended else {
                continue;
            };
            let candidate = &candidates[index];
            if is_first {
                (open, next_at) = (open - 1, began);
            }
            match self.apply_reported_view(view, candidate).and(found) {
                Ok(session) => {
                    self.on_leader_found(&session, index);
                    return Ok(session);
                }
                Err(error) if error.is_retriable() => {
                    tracing::debug!(%error, "no leader found yet");
                    self.settings.leader_search.on_failure(&error);
                    if error.is_wrong_cluster() && error.address() == Some(candidate) {
                        strangers.push(candidate);
                    }
                    if matches!(
                        error,
                        ClientError::NoLeader { .. } | ClientError::Server { .. }
                    ) || error.address() != Some(candidate)
                    {
                        has_response = true;
                        attempts.push(ask(index, Some(REQUERY_BACKOFF + began.elapsed() / 10)));
                    }
                    // A node's explanation says more than the silence of another node.
                    if error.has_server_message() || !last.has_server_message() {
                        last = error;
                    }
                }
                Err(error) if is_node_specific_error(&error) => refusal = refusal.or(Some(error)),
                Err(error) => return Err(error),
            }
        }
        // One reused address proves nothing, while the client's own nodes may only be down.
        let bootstrap = &self.settings.bootstrap_addresses;
        let is_replaced = 2 * strangers.len() > candidates.len()
            || !bootstrap.is_empty() && bootstrap.iter().all(|one| strangers.contains(&one));
        if is_replaced && !has_response && last.is_wrong_cluster() {
            last = last.into_non_retriable();
        }
        let error = refusal.filter(|_| !has_response).unwrap_or(last);
        let former = lock_ignoring_poison(&self.routing_state).leader.take();
        if let Some(leader) = former {
            tracing::info!(%leader, %error, "cannot connect to the leader");
        }
        Err(error)
    }

    /// Adopts what `address` has reported. Fails if that node belongs to a different log.
    fn apply_reported_view(
        &self,
        reported: QuorumView,
        address: &Address,
    ) -> Result<(), ClientError> {
        if !reported.nodes.is_empty() {
            let mut route = lock_ignoring_poison(&self.routing_state);
            let view = &mut route.quorum_view;
            let history = view.log_id.history_id;
            view.log_id.check_and_merge(
                &reported.log_id,
                address,
                self.settings.bootstrap_addresses.contains(address),
            )?;
            view.nodes = reported.nodes;
            if history != 0 && history != view.log_id.history_id {
                route.restore_detected_at = Some(Instant::now());
            }
        }
        Ok(())
    }

    async fn find_leader_via_node(
        &self,
        address: &Address,
        view: &mut QuorumView,
        response_timeout: Duration,
    ) -> Result<Session, ClientError> {
        let dialer = &self.settings.dialer;
        let kind = self.settings.listener_kind;
        let mut transport = Transport::connect(address, dialer, response_timeout).await?;
        let named = match self.topic() {
            "" => leader::discover_topic_name(&mut transport, kind, response_timeout).await?,
            given => Some(given.to_owned()),
        };
        let is_guessed = named.is_none();
        let mut topic = named.unwrap_or(ClientOptions::default().topic);
        let cluster =
            leader::fetch_cluster_view(&mut transport, kind, &topic, response_timeout).await?;
        // A node that is cut off knows no leader, but it may be the only way to the others.
        if view.log_id.cluster_id.is_empty() {
            view.nodes = cluster.addresses();
        }
        if let Err(mut failure) = cluster.check_partition_error(address) {
            if let ClientError::Server {
                error: ErrorCode::LEADER_NOT_AVAILABLE,
                message,
                ..
            } = &mut failure
                && self.is_diagnosis_due()
                && let Some(causes) = leader::query_no_leader_causes(&mut transport, &topic).await
            {
                *message = Some(format!(
                    "the server knows no leader: {causes}. Check that a majority of the voters is \
                     running with its data"
                ));
            }
            return Err(failure);
        }
        view.log_id.check_and_merge(
            &cluster.log_id,
            address,
            self.settings.bootstrap_addresses.contains(address),
        )?;
        view.nodes = cluster.addresses();
        let Some(leader) = cluster.leader().cloned() else {
            let causes = self.query_no_leader_causes(address, &topic).await;
            return Err(causes.unwrap_or_else(|| ClientError::NoLeader {
                address: address.clone(),
            }));
        };
        let mut topic_id = cluster.topic_id;
        let requires_id = cluster.requires_cluster_id;
        let mut leaders_log = cluster.log_id.clone();
        let mut successor =
            NewLeaderDetector::new(leader.clone(), cluster, dialer.clone(), kind, topic.clone());
        if leader != *address {
            drop(transport);
            let connect = async {
                let mut transport = Transport::connect(&leader, dialer, response_timeout).await?;
                // The rules of the first node may hide the topic's name and id.
                if is_guessed
                    && let Some(name) =
                        leader::discover_topic_name(&mut transport, kind, response_timeout).await?
                {
                    topic = name;
                }
                // The address may be old.
                if requires_id {
                    let found =
                        leader::fetch_cluster_view(&mut transport, kind, &topic, response_timeout)
                            .await?;
                    found.check_partition_error(&leader)?;
                    view.log_id.check_and_merge(&found.log_id, &leader, false)?;
                    topic_id = found.topic_id;
                    leaders_log = found.log_id;
                }
                Ok(transport)
            };
            transport = {
                let connect =
                    std::pin::pin!(successor.run_until_new_leader(Duration::ZERO, connect));
                self.connect_or_diagnose(address, &leader, &successor.topic, connect)
                    .await?
            };
            successor.topic.clone_from(&topic);
        }
        // Until its first commit, a new quorum cannot be told from any other.
        let lacks_history = leaders_log.history_id != view.log_id.history_id
            && transport.supports_api(ApiKey::GetKey);
        if requires_id && (leaders_log.cluster_id.is_empty() || lacks_history) {
            return Err(leader::unknown_log_id_error(&leader));
        }
        transport.fetch_hints_after_login(response_timeout).await?;
        Ok(Session {
            committed_offset: transport
                .server_hints()
                .committed_offset
                .unwrap_or_default(),
            log_history_id: view.log_id.history_id,
            has_large_in_flight_window: false,
            last_busy_error: None,
            transport,
            new_leader_detector: Arc::new(successor),
            topic,
            topic_id,
            response_timeout,
        })
    }
}

/// Returns whether a non-retriable error is specific to one node, so that another address may work.
fn is_node_specific_error(error: &ClientError) -> bool {
    use ClientError::{Connect, Protocol, Unsupported};
    matches!(error, Connect { .. } | Protocol { .. } | Unsupported { .. })
        || error.error_code() == Some(ErrorCode::MISMATCHED_ENDPOINT_TYPE)
}
