//! Provides connections to the leader for a client, its clones and their background tasks. It also
//! holds what they know about the replicas.

use crate::discovery::LeaderDiscovery;
use crate::error::ClientError;
use crate::options::{ClientOptions, ReadSource};
use crate::pool::SessionPool;
use crate::replica_set::{ReplicaSet, random_seed};
use crate::session::Session;
use crate::task::lock_ignoring_poison;
use quorate_wire::{ApiKey, ListenerKind};
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// How long the client avoids optional connections after a node has closed a new connection.
const CONNECTION_LIMIT_BACKOFF: Duration = Duration::from_secs(10);

pub(crate) struct Connector {
    pub(crate) discovery: LeaderDiscovery,
    pub(crate) pool: SessionPool,
    /// The followers and observers, if the client reads from them.
    pub(crate) replicas: Option<ReplicaSet>,
    /// When a node last closed a new connection, as it does at its limit of connections.
    connection_rejected_at: Mutex<Option<Instant>>,
}

impl Connector {
    pub(crate) fn new(discovery: LeaderDiscovery) -> Self {
        let replicas = match &discovery.settings.read_source {
            ReadSource::Leader => None,
            ReadSource::Replicas { rack } => Some(ReplicaSet::new(rack.clone())),
        };
        Self {
            replicas,
            discovery,
            pool: SessionPool::default(),
            connection_rejected_at: Mutex::default(),
        }
    }

    pub(crate) fn options(&self) -> &ClientOptions {
        &self.discovery.settings.options
    }

    /// Returns the seed of a new reader, or `None` if the client reads only from the leader.
    pub(crate) fn new_replica_seed(&self) -> Option<u64> {
        self.replicas.as_ref().map(|_| random_seed())
    }

    /// Returns the seed that short reads share, or `None` if the client reads only from the leader.
    pub(crate) fn shared_replica_seed(&self) -> Option<u64> {
        self.replicas.as_ref().map(ReplicaSet::shared_seed)
    }

    /// Fails if the client uses controller listeners, which do not serve `api`.
    pub(crate) fn require_client_listener(&self, api: ApiKey) -> Result<(), ClientError> {
        match self.discovery.settings.listener_kind {
            ListenerKind::Client => Ok(()),
            ListenerKind::Controller => Err(ClientError::NotOnController { api }),
        }
    }

    /// Returns an unused session with the response timeout `limit`, or connects to the leader.
    pub(crate) async fn acquire_session(
        &self,
        limit: Duration,
    ) -> Result<Box<Session>, ClientError> {
        let mut session = match self.pool.take() {
            Some(session) => session,
            // The search is a large future, which would otherwise be part of every caller's.
            None => Box::new(Box::pin(self.connect(limit)).await?),
        };
        session.response_timeout = limit;
        Ok(session)
    }

    async fn connect(&self, limit: Duration) -> Result<Session, ClientError> {
        let result = self.discovery.find_leader(limit).await;
        if let Err(ClientError::Disconnected { .. }) = result {
            *lock_ignoring_poison(&self.connection_rejected_at) = Some(Instant::now());
        }
        if let (Ok(session), Some(replicas)) = (&result, &self.replicas) {
            replicas.adopt_view(&session.new_leader_detector.cluster_view);
        }
        result
    }

    /// Returns whether the client should do without optional connections.
    pub(crate) fn is_at_connection_limit(&self) -> bool {
        lock_ignoring_poison(&self.connection_rejected_at)
            .is_some_and(|at| at.elapsed() < CONNECTION_LIMIT_BACKOFF)
    }

    /// Takes a session back. After a failure it is closed, and the others are closed too if the
    /// leader may have changed.
    pub(crate) fn release_session(&self, session: Box<Session>, failure: Option<&ClientError>) {
        let search = &self.discovery.settings.leader_search;
        let Some(error) = failure else {
            search.end();
            session.new_leader_detector.close_idle_connections();
            return self.pool.put(session);
        };
        search.on_failure(error);
        if error.is_retriable() {
            let has_timed_out = matches!(error, ClientError::Timeout { .. });
            session.transport.progress.on_failure(has_timed_out);
            self.discovery.on_leader_failed(&session, error);
            self.pool.clear();
        }
    }
}
