//! The calls with which a node serves callers that keep no client of their own.

use crate::lock::{GrantedLease, Lease, LeaseRequest};
use crate::{Client, ClientBuilder, ClientError, KeyError};
use quorate_wire::RequestSender;

impl ClientBuilder {
    /// Makes nodes authorize each request as `caller`. The client's own user must be a node.
    pub fn on_behalf_of(mut self, caller: RequestSender) -> Self {
        self.on_behalf_of = Some(caller);
        self
    }

    /// Creates the client, which connects at its first call. Its options must name the topic.
    ///
    /// # Errors
    /// Fails if the builder has no valid address.
    pub fn connect_lazily(self) -> Result<Client, ClientError> {
        Client::from_builder(self)
    }
}

impl Client {
    /// Acquires a lock or a registration, or returns `None` if it was not free in time.
    ///
    /// # Errors
    /// See [`Self::lock`].
    pub async fn acquire_lease(
        &self,
        request: LeaseRequest,
    ) -> Result<Option<GrantedLease>, KeyError> {
        self.locks.acquire_lease(request).await
    }

    /// Restarts the TTL of `lease`, or returns `None` if it has ended for good.
    ///
    /// # Errors
    /// Fails if the quorum does not take the renewal. The call is safe to repeat.
    pub async fn renew_lease(&self, lease: Lease) -> Result<Option<GrantedLease>, KeyError> {
        self.locks.renew_lease(lease).await
    }

    /// Ends `lease`, unless it has ended already.
    ///
    /// # Errors
    /// Fails if the quorum does not take the write. The call is safe to repeat.
    pub async fn release_lease(&self, lease: &Lease) -> Result<(), KeyError> {
        self.locks.release_lease(lease).await
    }
}
