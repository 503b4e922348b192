//! Detects that an unresponsive leader has been replaced.
//!
//! A hung leader does not close its connections. So when a response is overdue, the client polls
//! the other nodes. It abandons the leader only for a newer one, because a slow leader is better
//! than none. A short request timeout would also detect a hung leader, but would resend requests to
//! a leader that is merely busy.

use crate::error::{Address, ClientError};
use crate::leader::{self, ClusterView};
use crate::retry::jittered;
use crate::task::lock_ignoring_poison;
use crate::transport::{Dialer, Transport};
use quorate_wire::ListenerKind;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Mutex;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time to wait for a response before querying other nodes. Voters never replace a silent leader
/// sooner.
pub(crate) const NEW_LEADER_PROBE_DELAY: Duration = Duration::from_millis(250);

/// Initial interval between polls of one node. The interval grows during the search.
const INITIAL_POLL_INTERVAL: Duration = Duration::from_millis(15);

/// Timeout for polling a node, and the backoff after a failed connect.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The time after which an unused connection to another node is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

const PROBED_NODES_MAX: usize = 8;

/// Polls the futures in `work`, removes the first that is ready and returns its output.
pub(crate) fn poll_any<F: Future>(
    work: &mut Vec<Pin<Box<F>>>,
    cx: &mut Context,
) -> Poll<F::Output> {
    for index in 0..work.len() {
        if let Poll::Ready(result) = work[index].as_mut().poll(cx) {
            work.remove(index);
            return Poll::Ready(result);
        }
    }
    Poll::Pending
}

/// A connection to another node, with the time of its last use.
type CachedConnection = Mutex<Option<(Instant, Transport)>>;

/// The state needed to ask other nodes whether the current leader has been replaced.
pub(crate) struct NewLeaderDetector {
    dialer: Dialer,
    listener_kind: ListenerKind,
    pub(crate) topic: String,
    /// The cluster view from which the current leader was learned.
    pub(crate) cluster_view: ClusterView,
    leader: Address,
    /// The other nodes. Their connections are cached so that a busy leader does not cause a flood
    /// of logins.
    other_nodes: Vec<(Address, CachedConnection)>,
    /// The node that reported a newer leader.
    reporting_node: Mutex<Option<Address>>,
}

impl NewLeaderDetector {
    /// Returns the id of the leader that the client currently uses.
    #[cfg(feature = "internal")]
    pub(crate) fn leader_id(&self) -> quorate_types::NodeId {
        self.cluster_view.leader_id
    }

    pub(crate) fn new(
        leader: Address,
        cluster_view: ClusterView,
        dialer: Dialer,
        listener_kind: ListenerKind,
        topic: String,
    ) -> Self {
        let others = cluster_view
            .nodes
            .iter()
            .filter(|(id, _)| *id != cluster_view.leader_id)
            .take(PROBED_NODES_MAX);
        let other_nodes = others
            .map(|(_, address)| (address.clone(), CachedConnection::default()))
            .collect();
        Self {
            dialer,
            listener_kind,
            topic,
            cluster_view,
            leader,
            other_nodes,
            reporting_node: Mutex::default(),
        }
    }

    pub(crate) fn reporting_node(&self) -> Option<Address> {
        lock_ignoring_poison(&self.reporting_node).clone()
    }

    pub(crate) fn close_idle_connections(&self) {
        for (_, cached) in &self.other_nodes {
            lock_ignoring_poison(cached).take_if(|(used, _)| used.elapsed() >= IDLE_TIMEOUT);
        }
    }

    /// Runs `work`, but aborts it if a newer leader is discovered. The search is delayed by `wait`,
    /// the request's long-poll time.
    pub(crate) async fn run_until_new_leader<T>(
        &self,
        wait: Duration,
        work: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ClientError> {
        let mut work = pin!(work);
        let mut found = pin!(self.wait_for_new_leader(wait + NEW_LEADER_PROBE_DELAY));
        poll_fn(|cx| match work.as_mut().poll(cx) {
            Poll::Pending => found.as_mut().poll(cx).map(Err),
            done => done,
        })
        .await
    }

    /// Waits for `delay`, then polls the other nodes until one reports a newer leader. Returns the
    /// timeout error with which pending calls should fail.
    pub(crate) async fn wait_for_new_leader(&self, delay: Duration) -> ClientError {
        sleep(delay).await;
        let began = Instant::now();
        let dialer = &self.dialer;
        let kind = self.listener_kind;
        let topic = &self.topic;
        let old = &self.cluster_view;
        let mut questions = Vec::new();
        for (address, kept) in &self.other_nodes {
            questions.push(Box::pin(async move {
                loop {
                    let mut pause = PROBE_TIMEOUT.min(INITIAL_POLL_INTERVAL + began.elapsed() / 10);
                    let open = lock_ignoring_poison(kept).take();
                    let transport = match open {
                        Some((_, open)) => Ok(open),
                        None => Transport::connect(address, dialer, PROBE_TIMEOUT).await,
                    };
                    match transport {
                        Ok(mut transport) => {
                            match leader::fetch_cluster_view(
                                &mut transport,
                                kind,
                                topic,
                                PROBE_TIMEOUT,
                            )
                            .await
                            {
                                Ok(new) if has_newer_leader(&new, old) => return address.clone(),
                                Ok(_) | Err(ClientError::Server { .. }) => {
                                    *lock_ignoring_poison(kept) = Some((Instant::now(), transport))
                                }
                                Err(_) => {}
                            }
                        }
                        Err(_) => pause = PROBE_TIMEOUT,
                    }
                    sleep(jittered(pause)).await;
                }
            }));
        }
        let informant = poll_fn(|cx| poll_any(&mut questions, cx)).await;
        *lock_ignoring_poison(&self.reporting_node) = Some(informant);
        let waited_ms = (delay + began.elapsed()).as_millis();
        ClientError::Timeout {
            address: self.leader.clone(),
            limit: Duration::from_millis(waited_ms as u64),
        }
    }
}

fn has_newer_leader(new: &ClusterView, old: &ClusterView) -> bool {
    new.log_id.cluster_id == old.log_id.cluster_id
        && new.leader().is_some()
        && new.leader_id != old.leader_id
        && (old.epoch.is_none() || new.epoch > old.epoch)
}
