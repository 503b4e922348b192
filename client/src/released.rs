//! Paths and functions of release 0.2.0 that the code no longer uses.

use crate::blocking_client::BlockingClient;
use crate::describe_client::{DescribeClient, LeaderClient};
use crate::{Client, ClientError, ClientOptions, ClientSecurity, ListenerKind, Search};
use quorate_raft::Endpoint;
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
impl DescribeClient {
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
