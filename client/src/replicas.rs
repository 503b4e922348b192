//! Sends a reader's Fetch to a follower or an observer.
//!
//! A replica either serves the Fetch or is left. None of its errors reaches the reader, which asks
//! another replica and then the leader. So the leader alone decides that an offset is out of range,
//! that a permission is missing, or that the client follows the quorum into a restored log.
//!
//! A reader cannot go back in time, because it asks each node for the same next offset, and a
//! replica serves only committed records. The client uses a replica only if it has the history that
//! the client has learned from a leader.
//!
//! A reader that stays at its replica never contacts the leader. It also learns of new nodes and of
//! a new leader from that replica.

use crate::connector::Connector;
use crate::error::ClientError;
use crate::leader::{self, ClusterView};
use crate::replica_set::{Failure, Replica, ReplicaSet};
use crate::session::{FetchSpec, FetchedRecords, Session};
use crate::successor::NewLeaderDetector;
use crate::transport::Transport;
use quorate_types::Offset;
use quorate_wire::ListenerKind;
use std::io;
use std::iter::from_fn;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The lag at which a replica must refuse a reader. An idle observer hears from the leader twice a
/// second, and a reader must have moved on before it counts as cut off after 3 s.
const REPLICA_LAG_MAX_MS: u32 = 1_500;

/// The time for which a replica may wait for the records that the leader has reported to a list.
const CATCH_UP_WAIT_MS: i32 = 500;

/// The silence after which a reader leaves a replica, in addition to the wait time of its Fetch.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of replicas that a reader tries before it turns to the leader.
const REPLICAS_PER_FETCH_MAX: usize = 3;

/// The time after which a reader tries no further replica, and turns to the leader.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(2);

/// Returns the response of a replica, or `None` if the leader must be asked.
pub(crate) async fn fetch(connector: &Arc<Connector>, spec: &FetchSpec) -> Option<FetchedRecords> {
    let (replicas, seed) = connector.replicas.as_ref().zip(spec.replica_seed)?;
    // This is a large future, which would otherwise be part of every reader's.
    Box::pin(fetch_from_best(connector, replicas, seed, spec)).await
}

/// Fetches like [`fetch`], but shares a few connections with the other lists of the client.
pub(crate) async fn fetch_for_list(
    connector: &Arc<Connector>,
    spec: &FetchSpec,
) -> Option<FetchedRecords> {
    let (replicas, _) = connector.replicas.as_ref().zip(spec.replica_seed)?;
    let permit = replicas.list_permits.acquire();
    let _permit = timeout(connector.options().deadline, permit).await.ok()?;
    fetch(connector, spec).await
}

async fn fetch_from_best(
    connector: &Arc<Connector>,
    replicas: &ReplicaSet,
    seed: u64,
    spec: &FetchSpec,
) -> Option<FetchedRecords> {
    let mut spec = spec.clone();
    spec.options.replica_lag_max_ms = Some(REPLICA_LAG_MAX_MS);
    spec.max_wait_ms = spec.max_wait_ms.max(CATCH_UP_WAIT_MS);
    let answer_timeout = connector.options().answer_timeout;
    for replica in replicas.take_due_probes(Instant::now(), answer_timeout) {
        tokio::spawn(probe(Arc::clone(connector), replica, spec.clone()));
    }
    let began = Instant::now();
    for _ in 0..REPLICAS_PER_FETCH_MAX {
        let Some(replica) = replicas.choose(seed, Instant::now()) else {
            refresh_view_at_leader(connector, replicas).await;
            return None;
        };
        let limit = answer_timeout.min(REPLICA_TIMEOUT);
        match fetch_at(connector, replicas, &replica, &spec, limit).await {
            Ok(fetched) => {
                let is_leader = fetched.replica_lag.is_none();
                replicas.on_served(&replica, is_leader);
                // Only a leader can confirm that the skipped values are really replaced.
                let is_usable = is_leader || !fetched.has_uncommitted_skips;
                return is_usable.then_some(fetched);
            }
            Err(error) => {
                let failure = failure_of(&error);
                if replicas.on_failure(&replica, failure, Instant::now()) {
                    tracing::info!(replica = %replica.address, %error, "leaving a replica");
                }
                // A reader that waits for one silent node after another would count as cut off.
                if began.elapsed() >= SEARCH_TIME_MAX {
                    return None;
                }
            }
        }
    }
    None
}

fn failure_of(error: &ClientError) -> Failure {
    match error {
        ClientError::Server { .. } => Failure::Refused,
        _ => Failure::Unreachable,
    }
}

/// Sends one Fetch to `replica`, and keeps the connection if the replica has responded.
async fn fetch_at(
    connector: &Connector,
    replicas: &ReplicaSet,
    replica: &Replica,
    spec: &FetchSpec,
    limit: Duration,
) -> Result<FetchedRecords, ClientError> {
    let history_id = connector.discovery.log_id().history_id;
    let idle = from_fn(|| replica.pool.take()).find(|one| one.log_history_id == history_id);
    let mut session = match idle {
        Some(session) => session,
        None => Box::new(connect(connector, replica, limit).await?),
    };
    session.response_timeout = limit;
    let fetched = async {
        if replicas.take_due_refresh(Instant::now()) {
            replicas.adopt_view(&fetch_view(connector, &mut session.transport, limit).await?);
        }
        session.fetch(spec).await
    };
    let fetched = fetched.await;
    match &fetched {
        Err(error) if failure_of(error) == Failure::Unreachable => {
            session.transport.progress.on_failure(false);
            replica.pool.clear();
        }
        _ => replica.pool.put(session),
    }
    fetched
}

/// Finds out whether an unreachable replica responds to a minimal form of `spec`.
async fn probe(connector: Arc<Connector>, replica: Replica, mut spec: FetchSpec) {
    let Some(replicas) = &connector.replicas else {
        return;
    };
    (spec.max_wait_ms, spec.max_bytes) = (0, 1);
    let limit = connector.options().answer_timeout;
    let fetched = fetch_at(&connector, replicas, &replica, &spec, limit).await;
    let has_responded = !fetched.is_err_and(|error| failure_of(&error) == Failure::Unreachable);
    replicas.on_probe(&replica, has_responded, Instant::now());
}

/// Asks the leader for new replicas if that is due. A failure is left to the reader's own request.
async fn refresh_view_at_leader(connector: &Connector, replicas: &ReplicaSet) {
    let limit = connector.options().answer_timeout.min(REPLICA_TIMEOUT);
    if replicas.take_due_refresh(Instant::now())
        && let Ok(mut session) = connector.acquire_session(limit).await
        && let Ok(view) = fetch_view(connector, &mut session.transport, limit).await
    {
        replicas.adopt_view(&view);
        connector.release_session(session, None);
    }
}

/// Returns a node's view of the cluster. Fails unless the node has the client's log and a leader.
async fn fetch_view(
    connector: &Connector,
    transport: &mut Transport,
    limit: Duration,
) -> Result<ClusterView, ClientError> {
    let discovery = &connector.discovery;
    let kind = ListenerKind::Client;
    let view = leader::fetch_cluster_view(transport, kind, discovery.topic(), limit).await?;
    view.check_partition_error(transport.address())?;
    if !view.log_id.is_same_log(&discovery.log_id()) {
        return Err(ClientError::Connect {
            address: transport.address().clone(),
            error: io::Error::other("its log does not have the history of the leader's log"),
        });
    }
    Ok(view)
}

async fn connect(
    connector: &Connector,
    replica: &Replica,
    limit: Duration,
) -> Result<Session, ClientError> {
    let dialer = &connector.discovery.settings.dialer;
    let mut transport = Transport::connect(&replica.address, dialer, limit).await?;
    let mut view = fetch_view(connector, &mut transport, limit).await?;
    transport.fetch_hints_after_login(limit).await?;
    // A silent replica is left after a short time, so the session asks no other node about it.
    view.nodes.clear();
    let topic = connector.discovery.topic().to_owned();
    Ok(Session {
        transport,
        topic_id: view.topic_id,
        response_timeout: limit,
        log_history_id: view.log_id.history_id,
        committed_offset: Offset(0),
        has_large_in_flight_window: false,
        last_busy_error: None,
        new_leader_detector: Arc::new(NewLeaderDetector::new(
            replica.address.clone(),
            view,
            dialer.clone(),
            ListenerKind::Client,
            topic.clone(),
        )),
        topic,
    })
}
