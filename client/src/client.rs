//! The async client, which finds the leader and follows it through failovers.
//!
//! A client serves one topic and has three request paths, which share a pool of connections
//! (`connector`). Appends and key reads take `&self` and go through background tasks (`pipeline`).
//! Long-polling reads have a task each (`fetcher`). The remaining methods take `&mut self`, and
//! send one request at a time inside the retry loop of `at_leader!` (`lease`).

use crate::bootstrap;
use crate::connector::Connector;
use crate::discovery::{LeaderDiscovery, Settings};
use crate::error::{Address, ClientError};
use crate::fetcher::Fetcher;
use crate::lease::SessionLender;
use crate::lock::Locks;
use crate::lookup::DnsLookups;
use crate::options::{ClientOptions, ReadSource};
use crate::outcomes::{FetchResult, OffsetSpec};
use crate::pipeline::Pipelines;
use crate::producer::Producer;
use crate::retry::Retry;
use crate::search::Search;
use crate::session::{FetchSpec, FetchedRecords};
use crate::transport::Dialer;
use quorate_security::ClientSecurity;
use quorate_types::{NodeId, Offset};
use quorate_wire::describe_cluster::DescribeClusterResponse;
use quorate_wire::describe_quorum::DescribeQuorumResponse;
use quorate_wire::frame::LARGE_FRAME_THRESHOLD_BYTES;
use quorate_wire::{ApiKey, ListenerKind, RequestSender};
use std::fmt;
use std::future::ready;
use std::sync::Arc;

/// An async client that sends requests to the quorum's current leader. [`connect`] creates one.
///
/// Cloning is cheap, and clones share their connections. Methods that take `&self` can be called
/// concurrently. They use at most one connection for all writes, two for all reads, one for all
/// renewals, and one for each watch, stream or lock that is waiting. A connection is closed after
/// 20 s without use.
pub struct Client {
    connector: Arc<Connector>,
    pipelines: Arc<Pipelines>,
    locks: Arc<Locks>,
    session_lender: SessionLender,
    fetcher: Fetcher,
    /// The producers of [`Self::produce_many`].
    producers: Vec<Producer>,
}

impl Clone for Client {
    fn clone(&self) -> Self {
        Self::from_shared_state(
            Arc::clone(&self.connector),
            Arc::clone(&self.pipelines),
            Arc::clone(&self.locks),
        )
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field(
                "bootstrap",
                &self.connector.discovery.settings.bootstrap_addresses,
            )
            .field("topic", &self.topic())
            .finish_non_exhaustive()
    }
}

/// Connects to the quorum that has these client listeners, such as `"a:9092,b:9092"`. One running
/// node is enough, because it names the others. Use [`ClientBuilder::new`] for further settings.
///
/// ```no_run
/// # async fn example() -> Result<(), quorate_client::ClientError> {
/// let client = quorate_client::connect("a:9092,b:9092").await?;
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// Fails if an address is malformed, or no leader is found within 30 s.
pub async fn connect(servers: impl AsRef<str>) -> Result<Client, ClientError> {
    ClientBuilder::new(servers).connect().await
}

/// A builder for a [`Client`] with timeouts, TLS or authentication.
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use quorate_client::{ClientBuilder, ClientSecurity};
///
/// let client = ClientBuilder::new("a:9092,b:9092")
///     .deadline(std::time::Duration::from_secs(10))
///     .security(ClientSecurity::from_file("client.properties".as_ref())?)
///     .connect()
///     .await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use]
pub struct ClientBuilder {
    bootstrap: Result<Vec<Address>, ClientError>,
    kind: ListenerKind,
    options: ClientOptions,
    read_source: ReadSource,
    search: Search,
    security: ClientSecurity,
    on_behalf_of: Option<RequestSender>,
}

impl ClientBuilder {
    /// Starts a client for these client listeners, such as `"a:9092,b:9092"`. The client asks the
    /// quorum for the name of its topic, unless [`Self::options`] names one.
    pub fn new(servers: impl AsRef<str>) -> Self {
        let mut builder = Client::builder(&[], ListenerKind::Client);
        builder.bootstrap = bootstrap::parse_address_list(servers.as_ref());
        builder.options.topic.clear();
        builder
    }

    /// Sets the time limit of each call, including its retries. The default is 30 s.
    pub fn deadline(mut self, deadline: std::time::Duration) -> Self {
        self.options.deadline = deadline;
        self
    }

    /// Sets the topic and the timeouts. An earlier [`Self::deadline`] stays in effect if `options`
    /// has the default deadline.
    pub fn options(self, mut options: ClientOptions) -> Self {
        if options.deadline == ClientOptions::default().deadline {
            options.deadline = self.options.deadline;
        }
        Self { options, ..self }
    }

    /// Sets the TLS and SASL configuration.
    pub fn security(self, security: ClientSecurity) -> Self {
        Self { security, ..self }
    }

    /// Lets followers and observers serve [`Client::records`], [`Client::watch`], [`Client::list`]
    /// and [`Client::follow`], preferably those whose `broker.rack` is `rack`. All guarantees of
    /// these calls still hold, and all other calls go to the leader.
    ///
    /// Readers spread over the replicas, and leave one that lags or fails. They use the leader only
    /// while no replica serves them.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), quorate_client::ClientError> {
    /// let builder = quorate_client::ClientBuilder::new("a:9092,b:9092");
    /// let client = builder.read_from_replicas(Some("eu-west-1a")).connect().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn read_from_replicas(mut self, rack: Option<&str>) -> Self {
        let rack = rack.map(str::trim).filter(|rack| !rack.is_empty());
        self.read_source = ReadSource::Replicas {
            rack: rack.map(str::to_owned),
        };
        self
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
        Client::from_builder(self)?.connected().await
    }
}

/// Runs `$work` on a session with the leader, retrying transient errors until the deadline.
///
/// This is a macro because the compiler cannot prove that a future is `Send` if it depends on an
/// async closure.
macro_rules! at_leader {
    ($client:expr, |$session:ident| $work:expr) => {{
        let client: &mut Client = $client;
        let options = client.connector.options();
        let mut tries = Retry::new(options.deadline);
        loop {
            let limit = tries.attempt_timeout(options.answer_timeout);
            let done = match client
                .session_lender
                .lend_session(&client.connector, limit)
                .await
            {
                Ok(mut lease) => {
                    let $session = lease.session();
                    let done = $work.await;
                    tries.extend(lease.session().transport.progress.take_slow_time());
                    lease.return_session(done.as_ref().err());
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
mod buffered;
pub(crate) mod follow;
mod groups;
#[cfg(feature = "internal")]
pub mod internal;
pub(crate) mod key_view;
mod keys;
pub(crate) mod list;
pub(crate) mod live_members;
mod locks;
mod log_settings;
mod produce;
pub(crate) mod records;
pub(crate) mod shared_keys;
pub(crate) mod shutdown;
mod voters;
pub(crate) mod watch;

impl Client {
    /// Connects to the leader with default options.
    ///
    /// `kind` says whether the `bootstrap` addresses are client or controller listeners. Only
    /// administrative tools need the latter, so applications can use [`connect`].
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
        let addresses = bootstrap
            .iter()
            .cloned()
            .map(|(host, port)| Address { host, port });
        ClientBuilder {
            bootstrap: Ok(addresses.collect()),
            kind,
            options: ClientOptions::default(),
            read_source: ReadSource::default(),
            search: Search::default(),
            security: ClientSecurity::default(),
            on_behalf_of: None,
        }
    }

    /// Creates a client that has no connection yet.
    fn from_builder(settings: ClientBuilder) -> Result<Self, ClientError> {
        let ClientBuilder {
            bootstrap,
            kind,
            options,
            read_source,
            search,
            security,
            on_behalf_of,
        } = settings;
        let bootstrap_addresses = bootstrap?;
        if bootstrap_addresses.is_empty() {
            return Err(ClientError::NoBootstrap);
        }
        Ok(Self::new(LeaderDiscovery::new(Settings {
            dialer: Dialer {
                dns_lookups: DnsLookups::default(),
                link: Arc::default(),
                client_id: options.client_id.clone(),
                security,
                on_behalf_of,
            },
            listener_kind: kind,
            options: options.clamp_timeouts(),
            bootstrap_addresses,
            leader_search: search,
            read_source,
        })))
    }

    async fn connected(mut self) -> Result<Self, ClientError> {
        at_leader!(&mut self, |_session| ready(Ok(())))?;
        Ok(self)
    }

    fn new(discovery: LeaderDiscovery) -> Self {
        let connector = Arc::new(Connector::new(discovery));
        let pipelines = Arc::new(Pipelines::new(&connector));
        let locks = Arc::new(Locks::new(&connector, &pipelines));
        Self::from_shared_state(connector, pipelines, locks)
    }

    fn from_shared_state(
        connector: Arc<Connector>,
        pipelines: Arc<Pipelines>,
        locks: Arc<Locks>,
    ) -> Self {
        Self {
            connector,
            pipelines,
            locks,
            session_lender: SessionLender::default(),
            fetcher: Fetcher::default(),
            producers: Vec::new(),
        }
    }

    /// Returns the log's topic name.
    #[must_use]
    pub fn topic(&self) -> &str {
        self.connector.discovery.topic()
    }

    /// Returns the leader's address as of connecting or the last call that takes `&mut self`.
    /// Returns `None` if that call failed, and for a clone that has made no such call.
    #[must_use]
    pub fn leader_address(&self) -> Option<&Address> {
        self.session_lender.leader.as_ref()
    }

    /// Reads committed records starting at offset `from`, waiting up to `max_wait_ms` for the first
    /// one. [`Self::records`] is easier to use, and also notices a compaction or a rollback between
    /// two responses. If this call is cancelled, another one with the same arguments continues it.
    /// On a slow or unreliable link, the client asks for less than `max_bytes`.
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
        let spec = FetchSpec::new(from, max_wait_ms, max_bytes);
        let mut result = self.fetch_with_spec(&spec).await?.result;
        // A small response shares its buffer with others, and the caller may keep it for long.
        if result.records.len() < LARGE_FRAME_THRESHOLD_BYTES {
            result.records = bytes::Bytes::copy_from_slice(&result.records);
        }
        Ok(result)
    }

    async fn fetch_with_spec(&mut self, spec: &FetchSpec) -> Result<FetchedRecords, ClientError> {
        self.connector.require_client_listener(ApiKey::Fetch)?;
        self.session_lender.leader = None;
        let fetched = self.fetcher.fetch(&self.connector, spec).await?;
        self.session_lender.leader = Some(fetched.node.clone());
        Ok(fetched)
    }

    /// Returns the log offset that `spec` selects.
    ///
    /// # Errors
    /// Fails if no leader responds before the deadline.
    pub async fn list_offsets(&mut self, spec: OffsetSpec) -> Result<Offset, ClientError> {
        self.connector
            .require_client_listener(ApiKey::ListOffsets)?;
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
        let kind = self.connector.discovery.settings.listener_kind;
        at_leader!(self, |session| session.describe_cluster(kind))
    }

    /// Asks the leader to transfer leadership to `successor`. Returns once the successor has caught
    /// up and the leader has resigned. Requires a controller listener.
    ///
    /// # Errors
    /// Returns `Server` with `INVALID_VOTER_KEY` if the successor is not a voter, with
    /// `POLICY_VIOLATION` if its leader priority is -1, or with `PREFERRED_LEADER_NOT_AVAILABLE` if
    /// it does not catch up. Also fails if no leader responds before the deadline.
    pub async fn end_epoch(&mut self, successor: NodeId) -> Result<(), ClientError> {
        at_leader!(self, |session| session.end_epoch(successor))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn builder_options_with_the_default_deadline_keep_a_previously_set_deadline() {
        let deadline = |options| {
            let builder = ClientBuilder::new("a:1").deadline(Duration::MAX);
            builder.options(options).options.deadline
        };
        let mut options = ClientOptions::default();
        assert_eq!(deadline(options.clone()), Duration::MAX);
        options.deadline = Duration::ZERO;
        assert_eq!(deadline(options), Duration::ZERO);
    }
}
