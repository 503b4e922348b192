//! Paths and functions of release 0.2.0 that the code no longer uses.

use crate::blocking_client::BlockingClient;
use crate::{Client, ClientError, ClientOptions, ClientSecurity, ListenerKind, Search};
use quorate_types::Endpoint;
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use std::io;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

#[doc(hidden)]
impl Client {
    #[deprecated(note = "use `Client::builder`")]
    pub async fn connect_with(
        bootstrap: &[(String, u16)],
        kind: ListenerKind,
        options: ClientOptions,
    ) -> Result<Self, ClientError> {
        Self::builder(bootstrap, kind)
            .options(options)
            .connect()
            .await
    }

    #[deprecated(note = "use `Client::builder`")]
    pub async fn connect_searching(
        bootstrap: &[(String, u16)],
        kind: ListenerKind,
        options: ClientOptions,
        search: Search,
    ) -> Result<Self, ClientError> {
        Self::builder(bootstrap, kind)
            .options(options)
            .search(search)
            .connect()
            .await
    }

    #[deprecated(note = "use `Client::builder`")]
    pub async fn connect_secured(
        bootstrap: &[(String, u16)],
        kind: ListenerKind,
        options: ClientOptions,
        search: Search,
        security: ClientSecurity,
    ) -> Result<Self, ClientError> {
        let builder = Self::builder(bootstrap, kind).options(options);
        builder.search(search).security(security).connect().await
    }
}

#[doc(hidden)]
impl BlockingClient {
    #[deprecated(note = "use `connect`")]
    pub fn open(host: &str, port: u16, name: &str, patience: Duration) -> io::Result<Self> {
        Self::connect(host, port, name, patience, &ClientSecurity::default())
    }

    #[deprecated(note = "use `connect`")]
    pub fn open_secured(
        host: &str,
        port: u16,
        name: &str,
        patience: Duration,
        security: &ClientSecurity,
    ) -> io::Result<Self> {
        Self::connect(host, port, name, patience, security)
    }
}

#[doc(hidden)]
pub mod describe_client {
    pub use super::{DescribeClient, LeaderClient};
}

#[doc(hidden)]
pub struct DescribeClient(BlockingClient);

#[doc(hidden)]
impl DescribeClient {
    pub fn connect(
        address: &Endpoint,
        patience: Duration,
        security: &ClientSecurity,
    ) -> io::Result<Self> {
        let (host, port) = (&address.host, address.port);
        BlockingClient::connect(host, port, "quorate-describe", patience, security).map(Self)
    }

    pub fn ask(&mut self, topic: &str) -> io::Result<Option<DescribeQuorumPartitionResponse>> {
        self.0.describe_quorum(topic)
    }

    #[deprecated(note = "use `connect`")]
    pub fn open(address: &Endpoint, patience: Duration) -> io::Result<Self> {
        Self::connect(address, patience, &ClientSecurity::default())
    }

    #[deprecated(note = "use `connect`")]
    pub fn open_secured(
        address: &Endpoint,
        patience: Duration,
        security: &ClientSecurity,
    ) -> io::Result<Self> {
        Self::connect(address, patience, security)
    }
}

#[doc(hidden)]
impl LeaderClient {
    #[deprecated(note = "use `new`")]
    #[must_use]
    pub fn secured(security: impl Fn() -> ClientSecurity + Send + 'static) -> Self {
        let security = Mutex::new(security);
        Self::new(move || security.lock().unwrap_or_else(PoisonError::into_inner)())
    }
}

/// A blocking DescribeQuorum client that caches its connection to the leader.
#[derive(Default)]
#[doc(hidden)]
pub struct LeaderClient {
    connection: Option<(Endpoint, DescribeClient)>,
    security: Option<SecuritySource>,
}

/// A callback that returns the current security settings for a new connection.
type SecuritySource = Box<dyn Fn() -> ClientSecurity + Send + Sync>;

#[doc(hidden)]
impl LeaderClient {
    /// Creates a client that calls `security` to configure each new connection.
    #[must_use]
    pub fn new(security: impl Fn() -> ClientSecurity + Send + Sync + 'static) -> Self {
        Self {
            connection: None,
            security: Some(Box::new(security)),
        }
    }

    /// Requests the quorum's state from `leader`, with the timeout `patience` for each step.
    /// Returns `None` if the node does not respond or no longer leads.
    pub fn ask(
        &mut self,
        leader: &Endpoint,
        topic: &str,
        patience: Duration,
    ) -> Option<DescribeQuorumPartitionResponse> {
        let kept = self.connection.take();
        // The other end may have closed it since.
        if let Some((endpoint, mut client)) = kept.filter(|(endpoint, _)| endpoint == leader)
            && let Ok(said) = client.ask(topic)
        {
            self.connection = Some((endpoint, client));
            return said;
        }
        let security = self
            .security
            .as_ref()
            .map(|security| security())
            .unwrap_or_default();
        let mut client = DescribeClient::connect(leader, patience, &security).ok()?;
        let said = client.ask(topic).ok()?;
        self.connection = Some((leader.clone(), client));
        said
    }
}
