//! The async client, which finds the leader and follows it through failovers.
//!
//! A client serves one topic and has two request paths. Methods that take `&mut self` use the
//! client's own `Session`, inside the retry loop of `at_leader!`. Appends and key reads take
//! `&self` and go through a background task that clones share (`pipeline`).
//!
//! A session is taken out of the client for each attempt and put back only on success. A failed or
//! cancelled call therefore never leaves a half-used connection behind.

use crate::error::{Address, ClientError};
use crate::leader;
use crate::lookup::Lookups;
use crate::outcomes::{FetchResult, OffsetSpec, ProduceAck};
use crate::producer::{Producer, numbers_for};
use crate::retry::Retry;
use crate::search::Search;
use crate::session::Session;
use crate::transport::Dialer;
use bytes::Bytes;
use pipeline::Pipelines;
use quorate_raft::{NodeId, Offset};
use quorate_security::ClientSecurity;
use quorate_wire::describe_cluster::DescribeClusterResponse;
use quorate_wire::describe_quorum::DescribeQuorumResponse;
use quorate_wire::{ApiKey, ListenerKind};
use std::collections::VecDeque;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

/// The topic, timeouts and other settings of a [`Client`].
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// The client id sent with every request, for the server's logs.
    pub client_id: String,
    /// The topic name of the quorum's log. If empty, the client asks a client listener for it, and
    /// falls back to the default unless the server reports exactly one topic.
    pub topic: String,
    /// Total time limit of one call, including retries.
    pub deadline: Duration,
    /// Timeout for connecting and for each response, in addition to a Fetch's wait time. It is
    /// shortened when `deadline` is near.
    pub answer_timeout: Duration,
    /// Maximum number of batches that [`Client::produce_many`] keeps in flight.
    pub batches_in_flight_max: usize,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            client_id: "quorate-client".to_owned(),
            topic: "__cluster_metadata".to_owned(),
            deadline: Duration::from_secs(30),
            answer_timeout: Duration::from_secs(5),
            batches_in_flight_max: 5,
        }
    }
}

/// An async client that sends requests to the quorum's current leader.
///
/// Methods that take `&self` can be called concurrently, also through clones. They share one
/// connection for writes and one for reads. Each clone opens its own connection for methods that
/// take `&mut self`.
pub struct Client {
    kind: ListenerKind,
    options: ClientOptions,
    bootstrap: Vec<Address>,
    /// Node addresses learned from server responses.
    known: Vec<Address>,
    /// Identity of the first log found, used to reject nodes of other quorums.
    log: leader::LogId,
    /// Index of the address that the next leader search tries first.
    next_candidate: usize,
    dialer: Dialer,
    session: Option<Session>,
    search: Search,
    producers: Vec<Producer>,
    pipelines: Arc<Pipelines>,
}

impl Clone for Client {
    fn clone(&self) -> Self {
        Self {
            kind: self.kind,
            options: self.options.clone(),
            bootstrap: self.bootstrap.clone(),
            known: self.known.clone(),
            log: self.log.clone(),
            next_candidate: self.next_candidate,
            dialer: self.dialer.clone(),
            session: None,
            search: self.search.clone(),
            producers: Vec::new(),
            pipelines: Arc::clone(&self.pipelines),
        }
    }
}

/// A builder for a [`Client`], created by [`Client::builder`].
#[must_use]
pub struct ClientBuilder {
    bootstrap: Vec<(String, u16)>,
    kind: ListenerKind,
    options: ClientOptions,
    search: Search,
    security: ClientSecurity,
}

impl ClientBuilder {
    /// Sets the topic and the timeouts.
    pub fn options(self, options: ClientOptions) -> Self {
        Self { options, ..self }
    }

    /// Sets the TLS and SASL configuration.
    pub fn security(self, security: ClientSecurity) -> Self {
        Self { security, ..self }
    }

    /// Sets a handle through which the caller can observe leader discovery.
    pub fn search(self, search: Search) -> Self {
        Self { search, ..self }
    }

    /// Connects to the leader.
    ///
    /// # Errors
    /// Fails if no leader is found before the deadline, or the servers refuse the client.
    pub async fn connect(self) -> Result<Client, ClientError> {
        Client::open(self).await
    }
}

/// Runs `$work` on a session with the leader, retrying transient errors until the deadline.
///
/// This is a macro because the compiler cannot prove that a future is `Send` if it depends on an
/// async closure.
macro_rules! at_leader {
    ($client:expr, |$session:ident| $work:expr) => {{
        let client: &mut Client = $client;
        let mut tries = Retry::new(client.options.deadline);
        loop {
            let limit = tries.limit(client.options.answer_timeout);
            let done = match client.take_session(limit).await {
                Ok(mut $session) => {
                    let done = $work.await;
                    client.keep_session($session, done.as_ref().err());
                    done
                }
                Err(error) => Err(error),
            };
            if let Some(done) = tries.finish_or_back_off(done).await {
                break done;
            }
        }
    }};
}

// These modules use the macro, so they must be declared after it.
pub(crate) mod access;
mod backup;
mod discovery;
mod groups;
mod keys;
mod log_settings;
mod pipeline;
pub(crate) mod reassignment;
mod state;
mod voters;
pub(crate) mod watch;

impl Client {
    /// Connects to the leader with default options.
    ///
    /// `kind` says whether the `bootstrap` addresses are client or controller listeners.
    ///
    /// # Errors
    /// Fails if no leader is found before the deadline.
    pub async fn connect(
        bootstrap: &[(String, u16)],
        kind: ListenerKind,
    ) -> Result<Self, ClientError> {
        Self::builder(bootstrap, kind).connect().await
    }

    /// Returns a builder for a client with custom options, TLS or authentication.
    pub fn builder(bootstrap: &[(String, u16)], kind: ListenerKind) -> ClientBuilder {
        ClientBuilder {
            bootstrap: bootstrap.to_vec(),
            kind,
            options: ClientOptions::default(),
            search: Search::default(),
            security: ClientSecurity::default(),
        }
    }

    async fn open(settings: ClientBuilder) -> Result<Self, ClientError> {
        let ClientBuilder {
            bootstrap,
            kind,
            options,
            search,
            security,
        } = settings;
        if bootstrap.is_empty() {
            return Err(ClientError::NoBootstrap);
        }
        let addresses = bootstrap.into_iter();
        let mut client = Self {
            dialer: Dialer {
                lookups: Lookups::default(),
                client_id: options.client_id.clone(),
                security,
            },
            kind,
            options,
            bootstrap: addresses
                .map(|(host, port)| Address { host, port })
                .collect(),
            known: Vec::new(),
            log: leader::LogId::default(),
            next_candidate: 0,
            session: None,
            search,
            producers: Vec::new(),
            pipelines: Arc::default(),
        };
        at_leader!(&mut client, |_session| ready(Ok(())))?;
        Ok(client)
    }

    /// Returns the log's topic name.
    #[must_use]
    pub fn topic(&self) -> &str {
        &self.options.topic
    }

    /// Returns the leader's address, or `None` if the client is not currently connected.
    #[must_use]
    pub fn leader_address(&self) -> Option<&Address> {
        self.session
            .as_ref()
            .map(|session| session.transport.address())
    }

    /// Appends a record batch exactly once; returns when it is committed.
    ///
    /// # Errors
    /// Fails if the leader refuses the batch, or no leader takes it before the deadline.
    pub async fn produce(&mut self, batch: Bytes) -> Result<ProduceAck, ClientError> {
        let mut base_offset = Offset(-1);
        self.produce_many(&[batch], |_, ack| base_offset = ack.base_offset)
            .await?;
        Ok(ProduceAck { base_offset })
    }

    /// Appends record batches, pipelined on one connection. Calls `on_ack` with the index of each
    /// batch as it commits.
    ///
    /// Each batch is stored once, even across failures. Order is preserved with up to five batches
    /// in flight. With more, a failure may reorder them.
    ///
    /// # Errors
    /// Fails if the leader rejects a batch, or a whole deadline passes without an acknowledgement.
    /// A denied retry returns `GaveUp`, because the first attempt may have committed.
    pub async fn produce_many(
        &mut self,
        batches: &[Bytes],
        mut on_ack: impl FnMut(usize, ProduceAck),
    ) -> Result<(), ClientError> {
        self.must_be(ListenerKind::Client, ApiKey::Produce)?;
        let in_flight_max = self.options.batches_in_flight_max.max(1);
        let numbers = numbers_for(&mut self.producers, batches, in_flight_max);
        let mut open: VecDeque<usize> = (0..batches.len()).collect();
        let (began, mut may_be_stored) = (tokio::time::Instant::now(), false);
        while !open.is_empty() {
            let open_before = open.len();
            let outcome = at_leader!(self, |session| async {
                let numbered = (batches, &numbers[..]);
                let sent = session.produce_all(numbered, &mut open, in_flight_max, &mut on_ack);
                let done = sent.await;
                may_be_stored |= done.as_ref().is_err_and(ClientError::is_retriable);
                done
            });
            // The deadline limits time without progress, so progress restarts it.
            match outcome {
                Err(ClientError::GaveUp { .. }) if open.len() < open_before => {}
                Err(error) if may_be_stored && error.is_denial() => {
                    let (after, last) = (began.elapsed(), Box::new(error));
                    return Err(ClientError::GaveUp { after, last });
                }
                other => other?,
            }
        }
        Ok(())
    }

    /// Reads committed records starting at offset `from`, waiting up to `max_wait_ms` for the first
    /// one.
    ///
    /// # Errors
    /// Returns `Server` with `OFFSET_OUT_OF_RANGE` if the log has no such offset. Also fails if no
    /// leader responds before the deadline.
    pub async fn fetch(
        &mut self,
        from: Offset,
        max_wait_ms: i32,
        max_bytes: i32,
    ) -> Result<FetchResult, ClientError> {
        self.must_be(ListenerKind::Client, ApiKey::Fetch)?;
        let fetched = at_leader!(self, |session| session.fetch(
            from,
            max_wait_ms,
            max_bytes,
            None
        ));
        fetched.map(|(fetched, _)| fetched)
    }

    /// Returns the log offset that `spec` selects.
    ///
    /// # Errors
    /// Fails if no leader responds before the deadline.
    pub async fn list_offsets(&mut self, spec: OffsetSpec) -> Result<Offset, ClientError> {
        self.must_be(ListenerKind::Client, ApiKey::ListOffsets)?;
        at_leader!(self, |session| session.list_offsets(spec))
    }

    /// Returns the leader's raw DescribeQuorum response, which contains one partition.
    ///
    /// # Errors
    /// Fails if no leader responds before the deadline.
    pub async fn describe_quorum(&mut self) -> Result<DescribeQuorumResponse, ClientError> {
        at_leader!(self, |session| session.describe_quorum())
    }

    /// Returns the cluster's nodes and their addresses for this client's listener kind.
    ///
    /// # Errors
    /// Fails if no leader responds before the deadline.
    pub async fn describe_cluster(&mut self) -> Result<DescribeClusterResponse, ClientError> {
        let kind = self.kind;
        at_leader!(self, |session| session.describe_cluster(kind))
    }

    /// Asks the leader to transfer leadership to `successor`. Returns once the successor has caught
    /// up and the leader has resigned. Requires a controller listener.
    ///
    /// # Errors
    /// Returns `Server` with `INVALID_VOTER_KEY` if the successor is not a voter, or with
    /// `PREFERRED_LEADER_NOT_AVAILABLE` if it does not catch up. Also fails if no leader responds
    /// before the deadline.
    pub async fn end_epoch(&mut self, successor: NodeId) -> Result<(), ClientError> {
        at_leader!(self, |session| session.end_epoch(successor))
    }

    /// Switches this client to the controller listeners of the same cluster.
    ///
    /// # Errors
    /// Fails if no leader responds before the deadline.
    #[doc(hidden)]
    pub async fn switch_to_controllers(&mut self) -> Result<(), ClientError> {
        if self.kind == ListenerKind::Client {
            let nodes = self.describe_quorum().await?.nodes.into_iter();
            let listeners = nodes.flat_map(|node| node.listeners);
            self.known = listeners
                .map(|one| Address {
                    host: one.host,
                    port: one.port,
                })
                .collect();
            self.bootstrap.clear();
            (self.kind, self.session) = (ListenerKind::Controller, None);
        }
        Ok(())
    }

    fn must_be(&self, kind: ListenerKind, api: ApiKey) -> Result<(), ClientError> {
        if self.kind == kind {
            Ok(())
        } else {
            Err(ClientError::NotOnController { api })
        }
    }

    /// Takes the cached session for one attempt, or connects to the leader. The session is put back
    /// only on success, so cancelling the caller closes the connection.
    async fn take_session(&mut self, limit: Duration) -> Result<Session, ClientError> {
        let kept = self
            .session
            .take()
            .filter(|session| !session.transport.has_ended());
        let mut session = match kept {
            Some(session) => session,
            None => {
                self.search.begin();
                self.find_leader(limit).await?
            }
        };
        session.limit = limit;
        Ok(session)
    }

    fn keep_session(&mut self, session: Session, failure: Option<&ClientError>) {
        if let Some(error) = failure {
            self.search.on_failure(error);
            // Ask a different node next, because the last one may keep reporting a stale leader.
            let named_by = session.successor.named_by.as_ref();
            let knows = self
                .candidates()
                .iter()
                .position(|one| Some(one) == named_by);
            self.next_candidate = knows.unwrap_or(self.next_candidate.wrapping_add(1));
        } else {
            self.search.end();
            self.session = Some(session);
        }
    }
}
