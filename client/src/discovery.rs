//! Leader discovery. Nodes are queried in staggered, overlapping attempts, so that a hung node only
//! briefly delays the search.

mod causes;

use crate::error::{Address, ClientError};
use crate::leader;
use crate::options::ClientOptions;
use crate::search::Search;
use crate::session::Session;
use crate::successor::{PROBE_DELAY, Successor, poll_any};
use crate::task::lock;
use crate::transport::{Dialer, Transport};
use quorate_raft::ErrorCode;
use quorate_wire::{ApiKey, ListenerKind};
use std::future::poll_fn;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// Minimum backoff before querying a node again that reported no usable leader.
const REQUERY_BACKOFF: Duration = Duration::from_millis(50);

/// The length of a search after which nodes are asked why they have no leader. An ordinary election
/// is shorter.
const EXPLAIN_AFTER: Duration = Duration::from_millis(800);

/// The fixed settings of a client.
#[derive(Clone)]
pub(crate) struct Settings {
    pub(crate) kind: ListenerKind,
    pub(crate) options: ClientOptions,
    pub(crate) bootstrap: Vec<Address>,
    pub(crate) dialer: Dialer,
    pub(crate) search: Search,
}

/// What nodes have reported about their quorum.
#[derive(Default)]
struct View {
    nodes: Vec<Address>,
    /// Identity of the first log found, used to reject nodes of other quorums.
    log: leader::LogId,
}

/// What all searches of a client and its clones have learned.
#[derive(Default)]
struct Route {
    view: View,
    /// The leader, until a connection to it fails. A search asks it first.
    leader: Option<Address>,
    /// Index of the address to ask first while no leader is known.
    next_candidate: usize,
    restored_at: Option<Instant>,
}

pub(crate) struct Discovery {
    pub(crate) settings: Settings,
    /// The topic's name, once the first leader is found.
    topic: OnceLock<String>,
    route: Mutex<Route>,
}

impl Discovery {
    pub(crate) fn new(settings: Settings) -> Self {
        Self {
            settings,
            topic: OnceLock::new(),
            route: Mutex::default(),
        }
    }

    /// Returns the discovery for the controller listeners `nodes` of the same log.
    pub(crate) fn for_controllers(&self, nodes: Vec<Address>) -> Self {
        let mut settings = self.settings.clone();
        (settings.kind, settings.bootstrap) = (ListenerKind::Controller, Vec::new());
        self.topic().clone_into(&mut settings.options.topic);
        let discovery = Self::new(settings);
        let log = lock(&self.route).view.log.clone();
        lock(&discovery.route).view = View { nodes, log };
        discovery
    }

    pub(crate) fn topic(&self) -> &str {
        self.topic.get().unwrap_or(&self.settings.options.topic)
    }

    /// Returns when the client last followed the quorum into a restored or recovered log.
    pub(crate) fn restored_at(&self) -> Option<Instant> {
        lock(&self.route).restored_at
    }

    /// Returns the address to name in an error that no particular connection has caused.
    pub(crate) fn likely_leader(&self) -> Address {
        let (mut candidates, first) = self.candidates();
        candidates.swap_remove(first % candidates.len())
    }

    /// Returns the addresses to ask, and the index at which to begin.
    fn candidates(&self) -> (Vec<Address>, usize) {
        let (route, bootstrap) = (lock(&self.route), &self.settings.bootstrap);
        let others = route
            .view
            .nodes
            .iter()
            .filter(|node| !bootstrap.contains(node));
        let all: Vec<_> = bootstrap.iter().chain(others).cloned().collect();
        let leader = all
            .iter()
            .position(|node| Some(node) == route.leader.as_ref());
        (all, leader.unwrap_or(route.next_candidate))
    }

    /// Makes the next search begin with a different node, because the last one may keep reporting
    /// a stale leader.
    pub(crate) fn on_leader_failed(&self, session: &Session, error: &ClientError) {
        let (named_by, (candidates, _)) = (session.successor.named_by(), self.candidates());
        let informed = candidates
            .iter()
            .position(|node| Some(node) == named_by.as_ref());
        let (mut route, leader) = (lock(&self.route), session.transport.address());
        if route.leader.take_if(|known| known == leader).is_some() {
            route.next_candidate = informed.unwrap_or(route.next_candidate + 1);
            drop(route);
            tracing::info!(%leader, %error, "lost the connection to the leader");
        }
    }

    fn on_found(&self, session: &Session, informant: usize) {
        let is_first = self.topic.set(session.topic.clone()).is_ok();
        let (mut route, leader) = (lock(&self.route), session.transport.address());
        route.next_candidate = informant;
        let was_known = route.leader.replace(leader.clone()).as_ref() == Some(leader);
        drop(route);
        if is_first || was_known {
            tracing::debug!(%leader, "connected to the leader");
        } else {
            tracing::info!(%leader, "reconnected to the leader");
        }
    }

    /// Queries the known nodes until the leader is found or each has failed once. A wrong port, bad
    /// certificate or rejected login is fatal only if no other node responds.
    pub(crate) async fn find_leader(&self, limit: Duration) -> Result<Session, ClientError> {
        self.settings.search.begin();
        let (candidates, first) = self.candidates();
        let began = Instant::now();
        let ask = |index: usize, pause: Option<Duration>| {
            let address = candidates[index].clone();
            Box::pin(async move {
                if let Some(pause) = pause {
                    sleep(pause).await;
                }
                let log = lock(&self.route).view.log.clone();
                let mut view = View {
                    nodes: Vec::new(),
                    log,
                };
                let found = self.find_leader_from(&address, &mut view, limit).await;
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
                next_at = Instant::now() + PROBE_DELAY;
            }
            let ended = timeout_at(next_at, poll_fn(|cx| poll_any(&mut attempts, cx))).await;
            let Ok((view, index, is_first, found)) = ended else {
                continue;
            };
            let candidate = &candidates[index];
            if is_first {
                (open, next_at) = (open - 1, began);
            }
            match self.apply_report(view, candidate).and(found) {
                Ok(session) => {
                    self.on_found(&session, index);
                    return Ok(session);
                }
                Err(error) if error.is_retriable() => {
                    tracing::debug!(%error, "no leader found yet");
                    self.settings.search.on_failure(&error);
                    if error.is_other_log() && error.address() == Some(candidate) {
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
                    if error.has_explanation() || !last.has_explanation() {
                        last = error;
                    }
                }
                Err(error) if concerns_one_node(&error) => refusal = refusal.or(Some(error)),
                Err(error) => return Err(error),
            }
        }
        // One reused address proves nothing, while the client's own nodes may only be down.
        let bootstrap = &self.settings.bootstrap;
        let is_replaced = 2 * strangers.len() > candidates.len()
            || !bootstrap.is_empty() && bootstrap.iter().all(|one| strangers.contains(&one));
        if is_replaced && !has_response && last.is_other_log() {
            last = last.into_non_retriable();
        }
        let error = refusal.filter(|_| !has_response).unwrap_or(last);
        let former = lock(&self.route).leader.take();
        if let Some(leader) = former {
            tracing::info!(%leader, %error, "cannot connect to the leader");
        }
        Err(error)
    }

    /// Adopts what `address` has reported. Fails if that node belongs to a different log.
    fn apply_report(&self, reported: View, address: &Address) -> Result<(), ClientError> {
        if !reported.nodes.is_empty() {
            let mut route = lock(&self.route);
            let view = &mut route.view;
            let history = view.log.history;
            view.log.check_and_merge(
                &reported.log,
                address,
                self.settings.bootstrap.contains(address),
            )?;
            view.nodes = reported.nodes;
            if history != 0 && history != view.log.history {
                route.restored_at = Some(Instant::now());
            }
        }
        Ok(())
    }

    async fn find_leader_from(
        &self,
        address: &Address,
        view: &mut View,
        limit: Duration,
    ) -> Result<Session, ClientError> {
        let dialer = &self.settings.dialer;
        let kind = self.settings.kind;
        let mut transport = Transport::connect(address, dialer, limit).await?;
        let named = match self.topic() {
            "" => leader::only_topic(&mut transport, kind, limit).await?,
            given => Some(given.to_owned()),
        };
        let is_guessed = named.is_none();
        let mut topic = named.unwrap_or(ClientOptions::default().topic);
        let cluster = leader::fetch_cluster_view(&mut transport, kind, &topic, limit).await?;
        // A node that is cut off knows no leader, but it may be the only way to the others.
        if view.log.cluster.is_empty() {
            view.nodes = cluster.addresses();
        }
        if let Err(mut failure) = cluster.check(address) {
            if let ClientError::Server {
                error: ErrorCode::LEADER_NOT_AVAILABLE,
                message,
                ..
            } = &mut failure
                && self.is_search_long()
                && let Some(causes) = leader::ask_for_causes(&mut transport, &topic).await
            {
                *message = Some(format!(
                    "the server knows no leader: {causes}. Check that a majority of the voters is \
                     running"
                ));
            }
            return Err(failure);
        }
        view.log.check_and_merge(
            &cluster.log,
            address,
            self.settings.bootstrap.contains(address),
        )?;
        view.nodes = cluster.addresses();
        let Some(leader) = cluster.leader().cloned() else {
            let causes = self.ask_for_causes(address, &topic).await;
            return Err(causes.unwrap_or_else(|| ClientError::NoLeader {
                address: address.clone(),
            }));
        };
        let mut topic_id = cluster.topic_id;
        let requires_id = cluster.requires_id;
        let mut leaders_log = cluster.log.clone();
        let mut successor =
            Successor::of(leader.clone(), cluster, dialer.clone(), kind, topic.clone());
        if leader != *address {
            drop(transport);
            let connect = async {
                let mut transport = Transport::connect(&leader, dialer, limit).await?;
                // The rules of the first node may hide the topic's name and id.
                if is_guessed
                    && let Some(name) = leader::only_topic(&mut transport, kind, limit).await?
                {
                    topic = name;
                }
                // The address may be old.
                if requires_id {
                    let found =
                        leader::fetch_cluster_view(&mut transport, kind, &topic, limit).await?;
                    found.check(&leader)?;
                    view.log.check_and_merge(&found.log, &leader, false)?;
                    topic_id = found.topic_id;
                    leaders_log = found.log;
                }
                Ok(transport)
            };
            transport = {
                let connect =
                    std::pin::pin!(successor.run_until_new_leader(Duration::ZERO, connect));
                self.connect_or_explain(address, &leader, &successor.topic, connect)
                    .await?
            };
            successor.topic.clone_from(&topic);
        }
        // Until its first commit, a new quorum cannot be told from any other.
        let lacks_history =
            leaders_log.history != view.log.history && transport.serves(ApiKey::GetKey);
        if requires_id && (leaders_log.cluster.is_empty() || lacks_history) {
            return Err(leader::unidentified(&leader));
        }
        transport.complete_hints(limit).await?;
        Ok(Session {
            committed: transport.hints().committed.unwrap_or_default(),
            history: view.log.history,
            has_wide_window: false,
            busy: None,
            transport,
            successor: Arc::new(successor),
            topic,
            topic_id,
            limit,
        })
    }
}

/// Returns whether a non-retriable error is specific to one node, so that another address may work.
fn concerns_one_node(error: &ClientError) -> bool {
    use ClientError::{Connect, Protocol, Unsupported};
    matches!(error, Connect { .. } | Protocol { .. } | Unsupported { .. })
        || error.error_code() == Some(ErrorCode::MISMATCHED_ENDPOINT_TYPE)
}
