//! The async client: finds the leader, follows it through failovers, and speaks to it.
//!
//! One client is for one topic. Its calls with `&mut self` use one connection at a time.

use crate::error::{Address, ClientError};
use crate::leader;
use crate::lookup::Lookups;
use crate::outcomes::{FetchResult, OffsetSpec, ProduceAck};
use crate::producer::{Producer, numbers_for};
use crate::search::Search;
use crate::session::Session;
use crate::transport::Dialer;
use crate::tries::Tries;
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

/// How a client behaves.
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// Name in every request, for the server's logs.
    pub client_id: String,
    /// Topic of the quorum's log. If it is empty, the client asks a client listener for the name.
    /// It takes the default name if the server names no topic or several.
    pub topic: String,
    /// How long one call may take, all its tries included.
    pub deadline: Duration,
    /// How long a server may take to accept a connection, or to respond (beyond a Fetch's wait).
    /// Shorter when `deadline` is near.
    pub answer_timeout: Duration,
    /// Batches that [`Client::produce_many`] keeps in flight.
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

/// A client of the quorum.
///
/// Many tasks can use the calls with `&self` at once, also through clones. These calls share one
/// connection for writes and one for reads. A clone opens its own one for calls with `&mut self`.
pub struct Client {
    kind: ListenerKind,
    options: ClientOptions,
    bootstrap: Vec<Address>,
    /// Nodes that servers told of.
    known: Vec<Address>,
    /// The client stays with the log that it has found first.
    log: leader::LogId,
    /// Whom to ask first; moves on when one does not help.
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

/// The settings of a client that is not connected yet. [`Client::builder`] makes it.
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

    /// Has the client encrypt its connections, or log in.
    pub fn security(self, security: ClientSecurity) -> Self {
        Self { security, ..self }
    }

    /// Has `search` show how the client looks for a leader.
    pub fn search(self, search: Search) -> Self {
        Self { search, ..self }
    }

    /// Connects to the leader.
    ///
    /// # Errors
    /// If no leader is found before the deadline, or the servers refuse the client.
    pub async fn connect(self) -> Result<Client, ClientError> {
        Client::open(self).await
    }
}

/// Does `$work` with a session at the leader, again and again while it fails with what passes.
///
/// This is no function: the compiler does not see that a future is `Send` if it depends on an async
/// closure.
macro_rules! at_leader {
    ($client:expr, |$session:ident| $work:expr) => {{
        let client: &mut Client = $client;
        let mut tries = Tries::new(client.options.deadline);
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
            if let Some(done) = tries.judge(done).await {
                break done;
            }
        }
    }};
}

// The macro stands before it.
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
    /// A client with default options, connected to the leader.
    ///
    /// `kind` is that of the listeners which `bootstrap` names.
    ///
    /// # Errors
    /// If no leader is found before the deadline.
    pub async fn connect(
        bootstrap: &[(String, u16)],
        kind: ListenerKind,
    ) -> Result<Self, ClientError> {
        Self::builder(bootstrap, kind).connect().await
    }

    /// Prepares a client with other options than the default ones, or with encryption and a login.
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

    /// The name of the topic of the log.
    #[must_use]
    pub fn topic(&self) -> &str {
        &self.options.topic
    }

    /// The leader that the client is connected to, if it is at the moment.
    #[must_use]
    pub fn leader_address(&self) -> Option<&Address> {
        self.session
            .as_ref()
            .map(|session| session.transport.address())
    }

    /// Appends a record batch exactly once; returns when it is committed.
    ///
    /// # Errors
    /// If the leader refuses the batch, or no leader takes it before the deadline.
    pub async fn produce(&mut self, batch: Bytes) -> Result<ProduceAck, ClientError> {
        let mut base_offset = Offset(-1);
        self.produce_many(&[batch], |_, ack| base_offset = ack.base_offset)
            .await?;
        Ok(ProduceAck { base_offset })
    }

    /// Appends record batches, several in flight on one connection. `on_ack` hears of each batch
    /// that is committed, by its index.
    ///
    /// Each batch is stored once, also across failures. With up to five batches in flight they keep
    /// their order. With more, the order may differ after a failure.
    ///
    /// # Errors
    /// If the leader refuses a batch, or no leader takes it before the deadline, which counts from
    /// the last acknowledgement. A denied retry gives `GaveUp`: the first attempt may be committed.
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
            // A call that got something done may begin anew: the deadline is for standing still.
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

    /// Reads committed records from `from` on. Waits up to `max_wait_ms` for the first one.
    ///
    /// # Errors
    /// `Server` with `OFFSET_OUT_OF_RANGE` if the log has no such offset; otherwise if no leader
    /// responds before the deadline.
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

    /// The first or the next offset of the log.
    ///
    /// # Errors
    /// If no leader responds before the deadline.
    pub async fn list_offsets(&mut self, spec: OffsetSpec) -> Result<Offset, ClientError> {
        self.must_be(ListenerKind::Client, ApiKey::ListOffsets)?;
        at_leader!(self, |session| session.list_offsets(spec))
    }

    /// State of the quorum, as its leader sees it. The response has the log's one partition.
    ///
    /// # Errors
    /// If no leader responds before the deadline.
    pub async fn describe_quorum(&mut self) -> Result<DescribeQuorumResponse, ClientError> {
        at_leader!(self, |session| session.describe_quorum())
    }

    /// The nodes of the cluster, with their listeners of this client's kind.
    ///
    /// # Errors
    /// If no leader responds before the deadline.
    pub async fn describe_cluster(&mut self) -> Result<DescribeClusterResponse, ClientError> {
        let kind = self.kind;
        at_leader!(self, |session| session.describe_cluster(kind))
    }

    /// Has the leader end its epoch in favour of `successor`. Returns when it has resigned, which
    /// it does when the successor has everything. Only controller listeners take it.
    ///
    /// # Errors
    /// `Server` with `INVALID_VOTER_KEY` if that is no voter, with `PREFERRED_LEADER_NOT_AVAILABLE`
    /// if it does not catch up; otherwise if no leader responds before the deadline.
    pub async fn end_epoch(&mut self, successor: NodeId) -> Result<(), ClientError> {
        at_leader!(self, |session| session.end_epoch(successor))
    }

    /// Goes on at the controller listeners of the same cluster.
    ///
    /// # Errors
    /// If no leader responds before the deadline.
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

    /// The session for one try. It is given back only if nothing goes wrong on it; a caller that is
    /// cancelled drops it, and its connection with it.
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
            // Whoever named this leader may be wrong, and say so again.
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
