//! Drives the `Outbound` state machine over a TCP socket, with optional TLS.
//!
//! A connection must be dropped after any error. A cancelled call loses no bytes, but its response
//! must be read before the connection is used again.

use crate::clock::BootInstant;
use crate::error::{Address, ClientError};
use crate::lookup::DnsLookups;
use crate::stream::Stream;
use crate::transfer::{LinkEstimate, TransferProgress};
use quorate_net::outbound::{Outbound, SOFTWARE_NAME, SOFTWARE_VERSION};
use quorate_security::{Channel, ClientSecurity, SecurityError};
use quorate_types::{ErrorCode, Offset};
use quorate_wire::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use quorate_wire::hints::ClientHints;
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, RequestSender};
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::Instant;

/// Size of the receive buffer.
const RECEIVE_BUFFER_BYTES: usize = 64 << 10;

/// How long one address of a host is tried alone, as RFC 8305 recommends.
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(250);

/// The resolver and settings shared by all of a client's connections.
#[derive(Clone)]
pub(crate) struct Dialer {
    pub dns_lookups: DnsLookups,
    pub link: Arc<LinkEstimate>,
    pub client_id: String,
    pub security: ClientSecurity,
    /// The caller for whom a node makes the connections, if it is not their own user.
    pub on_behalf_of: Option<RequestSender>,
}

pub(crate) struct Transport {
    pub(crate) progress: TransferProgress,
    stream: Stream,
    address: Address,
    security: ClientSecurity,
    tls_channel: Channel,
    protocol: Outbound,
    /// The time at which to reconnect because the SASL session is about to expire.
    login_renewal_at: Option<Instant>,
    server_hints: ClientHints,
    /// Whether the server has the key API of release 0.8.0.
    has_key_api: bool,
    server_started_by: BootInstant,
    /// The buffer that the socket has not taken completely, and the number of bytes that it has.
    partial_write: Option<(Vec<u8>, usize)>,
    receive_buffer: Vec<u8>,
    next_correlation_id: i32,
}

impl Transport {
    /// Connects and negotiates versions.
    pub(crate) async fn connect(
        address: &Address,
        dialer: &Dialer,
        limit: Duration,
    ) -> Result<Self, ClientError> {
        let Dialer {
            dns_lookups,
            link,
            client_id,
            security,
            on_behalf_of,
        } = dialer;
        let connecting = async {
            let stream = connect_first_reachable(address, dns_lookups, limit).await;
            let stream = stream.map_err(|error| ClientError::Connect {
                address: address.clone(),
                error,
            })?;
            let channel = security.channel(&address.host);
            let mut transport = Self {
                progress: TransferProgress::new(Arc::clone(link)),
                stream,
                address: address.clone(),
                security: security.clone(),
                tls_channel: channel.map_err(|error| tls_connect_error(address, error))?,
                protocol: Outbound::new(client_id).with_login(security.login()),
                login_renewal_at: None,
                server_hints: ClientHints::default(),
                has_key_api: false,
                server_started_by: BootInstant::now(),
                partial_write: None,
                receive_buffer: Vec::with_capacity(RECEIVE_BUFFER_BYTES),
                next_correlation_id: 1,
            };
            transport.negotiate_versions().await?;
            if let Some(caller) = on_behalf_of {
                transport.delegate(caller, limit).await?;
            }
            let lifetime_ms = transport.protocol.login_lifetime_ms();
            if lifetime_ms > 0 {
                let lifetime = Duration::from_millis(lifetime_ms);
                transport.login_renewal_at = Some(Instant::now() + lifetime * 4 / 5);
            }
            Ok(transport)
        };
        with_timeout(limit, address, connecting).await
    }

    /// Returns whether the SASL session is about to expire, so that a new connection is needed.
    pub(crate) fn is_login_expiring(&self) -> bool {
        self.login_renewal_at
            .is_some_and(|end| Instant::now() >= end)
    }

    pub(crate) fn server_hints(&self) -> &ClientHints {
        &self.server_hints
    }

    /// Returns whether this client can rely on the server for reads by key, conditions and TTLs.
    /// That excludes Kafka's brokers and nodes before release 0.8.0.
    pub(crate) fn has_key_api(&self) -> bool {
        self.has_key_api
    }

    /// Returns a time at which the server was already running.
    pub(crate) fn server_started_by(&self) -> BootInstant {
        self.server_started_by
    }

    fn set_server_hints(&mut self, hints: ClientHints) {
        // The server's clock may run slightly faster than this one.
        let running = Duration::from_millis(hints.running_ms.unwrap_or(0));
        self.server_started_by = BootInstant::now() - (running - running / 1000);
        // A node at its connection limit sends no hint but the reason, and serves no request. The
        // caller must get that reason and retry, instead of taking the node for an outdated one.
        let is_closing = hints.close_reason.is_some() && hints.committed_offset.is_none();
        // Release 0.8.0 is the first that announces `checks_ttls`.
        self.has_key_api = hints.checks_ttls || is_closing;
        self.server_hints = hints;
    }

    /// Asks for the hints that the server has withheld before the login.
    pub(crate) async fn fetch_hints_after_login(
        &mut self,
        limit: Duration,
    ) -> Result<(), ClientError> {
        if self.security.user().is_some() && self.server_hints.committed_offset == Some(Offset(0)) {
            self.fetch_hints(Vec::new(), limit).await?;
        }
        Ok(())
    }

    /// Makes the server authorize all later requests as `caller`. Fails unless it confirms that,
    /// because a server that ignores the request would grant the rights of this node instead.
    async fn delegate(
        &mut self,
        caller: &RequestSender,
        limit: Duration,
    ) -> Result<(), ClientError> {
        let error_code = self.fetch_hints(vec![caller.clone()], limit).await?;
        if self.server_hints.is_delegated {
            return Ok(());
        }
        let error = if error_code.is_none() {
            io::Error::other("it runs a release before 0.9.0. Finish the upgrade of all nodes")
        } else {
            let text = "it does not let this node act for HTTP callers. Allow CLUSTER_ACTION to \
                        the user as whom nodes connect to client listeners";
            io::Error::new(io::ErrorKind::InvalidData, text)
        };
        let address = self.address.clone();
        Err(ClientError::Connect { address, error })
    }

    async fn fetch_hints(
        &mut self,
        on_behalf_of: Vec<RequestSender>,
        limit: Duration,
    ) -> Result<ErrorCode, ClientError> {
        let request = ApiVersionsRequest {
            client_software_name: SOFTWARE_NAME.to_owned(),
            client_software_version: SOFTWARE_VERSION.to_owned(),
            on_behalf_of,
            ..ApiVersionsRequest::default()
        };
        let response: ApiVersionsResponse = self.call(request, limit).await?;
        self.set_server_hints(ClientHints::from_response(&response));
        Ok(response.error_code)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.stream.is_closed()
    }

    /// Returns whether the socket is registered with the current runtime.
    pub(crate) fn is_on_current_runtime(&self) -> bool {
        self.stream.is_on_current_runtime()
    }

    pub(crate) fn awaits_response(&self) -> bool {
        self.protocol.requests_in_flight() > 0
    }

    /// Returns the server's address.
    pub(crate) fn address(&self) -> &Address {
        &self.address
    }

    /// Sends a request and waits for the response. No other request may be in flight.
    pub(crate) async fn call<R: TryFrom<ApiResponse>>(
        &mut self,
        request: impl Into<ApiRequest>,
        limit: Duration,
    ) -> Result<R, ClientError> {
        self.queue_request(&request.into())?;
        self.await_response(limit).await
    }

    /// Queues a request for [`Transport::poll_send_and_receive`] to send.
    pub(crate) fn queue_request(&mut self, request: &ApiRequest) -> Result<(), ClientError> {
        let id = self.next_correlation_id;
        self.next_correlation_id = id.wrapping_add(1);
        self.protocol
            .enqueue(request, id)
            .map_err(|error| ClientError::Unsupported {
                address: self.address.clone(),
                error,
            })
    }

    /// Sends the queued requests and waits for the response to the oldest one. `limit` bounds each
    /// period of silence, not the whole transfer.
    ///
    /// # Panics
    /// Panics if `R` is not that request's response type.
    pub(crate) async fn await_response<R: TryFrom<ApiResponse>>(
        &mut self,
        limit: Duration,
    ) -> Result<R, ClientError> {
        let response = loop {
            if let Some(response) = self.next_response()? {
                break response;
            }
            self.await_sign_of_life(limit).await?;
        };
        match R::try_from(response) {
            Ok(response) => Ok(response),
            Err(_) => panic!("the caller waits for an answer to something else"),
        }
    }

    async fn await_sign_of_life(&mut self, timeout: Duration) -> Result<(), ClientError> {
        let began = Instant::now();
        let mut limit = timeout;
        loop {
            let progress = poll_fn(|cx| self.poll_send_and_receive(cx));
            if let Ok(progress) = tokio::time::timeout_at(began + limit, progress).await {
                return progress;
            }
            // The size of the upload is known only after it has been written.
            let extended = self.progress.silence_limit(timeout);
            if extended <= limit {
                return Err(self.timeout_error(limit));
            }
            limit = extended;
        }
    }

    pub(crate) fn supports_api(&self, api: ApiKey) -> bool {
        self.protocol.version_of(api).is_some()
    }

    /// Returns the response to the oldest request, if it has arrived.
    pub(crate) fn next_response(&mut self) -> Result<Option<ApiResponse>, ClientError> {
        let next = self
            .protocol
            .next_response()
            .map_err(|error| self.protocol_error(error))?;
        Ok(next.map(|(_, response)| {
            // The server has admitted this client after all.
            self.server_hints.close_reason = None;
            self.progress.on_response(!self.awaits_response());
            response
        }))
    }

    async fn negotiate_versions(&mut self) -> Result<(), ClientError> {
        while !self.protocol.is_ready() {
            poll_fn(|cx| self.poll_send_and_receive(cx)).await?;
            let early = self.next_response()?;
            assert!(early.is_none(), "nothing was asked yet");
            let hints = (self.protocol.peer_versions()).map(ClientHints::from_response);
            self.set_server_hints(hints.unwrap_or_default());
        }
        self.progress.on_response(true);
        Ok(())
    }

    /// Checks that the server is still trusted, since a node can reload its trust store. A failure
    /// is reported as a disconnect, because a request may be in flight.
    fn check_server_trusted(&mut self) -> Result<(), ClientError> {
        let trusted = self
            .security
            .revalidate_server(&mut self.tls_channel, &self.address.host);
        trusted.map_err(|error| self.disconnect_error(io::Error::other(error)))
    }

    /// Sends queued requests and receives, until the server shows a sign of life: it sends some
    /// bytes, or it accepts some after the socket was full.
    pub(crate) fn poll_send_and_receive(
        &mut self,
        cx: &mut Context,
    ) -> Poll<Result<(), ClientError>> {
        let is_unblocked = self.send(cx)?;
        match self.poll_receive(cx) {
            Poll::Pending if is_unblocked => Poll::Ready(Ok(())),
            received => received,
        }
    }

    /// Writes as much as the socket takes. Returns whether a blocked write has made progress.
    fn send(&mut self, cx: &mut Context) -> Result<bool, ClientError> {
        self.check_server_trusted()?;
        let was_blocked = self.partial_write.is_some();
        let mut has_written = false;
        while let Some((output, mut sent)) = self.next_output() {
            while sent < output.len() {
                let Poll::Ready(written) = self.stream.poll_write(cx, &output[sent..]) else {
                    self.partial_write = Some((output, sent));
                    return Ok(was_blocked && has_written);
                };
                let written = written.map_err(|error| self.disconnect_error(error))?;
                self.progress
                    .on_written(written, was_blocked, Instant::now());
                sent += written;
                has_written = true;
            }
            self.tls_channel.recycle(output, &mut self.protocol);
        }
        Ok(was_blocked)
    }

    fn next_output(&mut self) -> Option<(Vec<u8>, usize)> {
        self.partial_write
            .take()
            .or_else(|| Some((self.tls_channel.take_output(&mut self.protocol)?, 0)))
    }

    fn poll_receive(&mut self, cx: &mut Context) -> Poll<Result<(), ClientError>> {
        self.receive_buffer.clear();
        let result = ready!(self.stream.poll_read(cx, &mut self.receive_buffer));
        Poll::Ready(self.on_received(result))
    }

    fn on_received(&mut self, result: io::Result<usize>) -> Result<(), ClientError> {
        match result {
            Ok(0) if !self.tls_channel.is_open() => {
                let words = "it ended the TLS handshake. Check that its listener is \
                             encrypted, and that the node is not locked";
                Err(self.disconnect_error(io::Error::new(io::ErrorKind::UnexpectedEof, words)))
            }
            Ok(0) => Err(self.disconnect_error(io::ErrorKind::UnexpectedEof.into())),
            Ok(count) => {
                self.progress.on_received(count, Instant::now());
                self.check_server_trusted()?;
                let taken = self
                    .tls_channel
                    .received(&self.receive_buffer, &mut self.protocol);
                taken.map_err(|error| tls_connect_error(&self.address, error))
            }
            Err(error) => Err(self.disconnect_error(error)),
        }
    }

    pub(crate) fn timeout_error(&self, limit: Duration) -> ClientError {
        ClientError::Timeout {
            address: self.address.clone(),
            limit,
        }
    }

    fn disconnect_error(&self, error: io::Error) -> ClientError {
        let error = match &self.server_hints.close_reason {
            Some(reason) => io::Error::new(io::ErrorKind::ConnectionRefused, reason.clone()),
            None if self.protocol.peer_versions().is_none() => {
                let advice = "The node may be stopping, or may have reached \
                              quorate.connections.max";
                io::Error::new(error.kind(), format!("{error}. {advice}"))
            }
            None => error,
        };
        ClientError::Disconnected {
            address: self.address.clone(),
            error,
        }
    }

    fn protocol_error(&self, error: quorate_net::outbound::OutboundError) -> ClientError {
        ClientError::Protocol {
            address: self.address.clone(),
            error,
        }
    }
}

/// Converts a TLS failure into a non-retriable connect error.
fn tls_connect_error(address: &Address, error: SecurityError) -> ClientError {
    ClientError::Connect {
        address: address.clone(),
        error: io::Error::new(io::ErrorKind::InvalidData, error),
    }
}

async fn with_timeout<T>(
    limit: Duration,
    address: &Address,
    work: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    match tokio::time::timeout(limit, work).await {
        Ok(result) => result,
        Err(_) => Err(ClientError::Timeout {
            address: address.clone(),
            limit,
        }),
    }
}

/// Connects to one of the host's addresses, early enough to leave time for the handshake.
async fn connect_first_reachable(
    address: &Address,
    lookups: &DnsLookups,
    limit: Duration,
) -> io::Result<Stream> {
    let candidates = lookups.resolve(address).await?;
    let count = u32::try_from(candidates.len()).unwrap_or(u32::MAX - 1);
    let share = limit / (count + 1);
    let attempts = candidates.into_iter().map(Stream::connect);
    let connecting = first_connection(attempts, share.min(NEXT_ADDRESS_DELAY));
    let connected = tokio::time::timeout(limit - share, connecting).await;
    connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

/// Starts the `attempts` in order, each when one has failed or `delay` has passed, and returns the
/// first success. The name of a Kubernetes Service can lead to a deleted pod, which never responds.
async fn first_connection<T, F: Future<Output = io::Result<T>>>(
    attempts: impl Iterator<Item = F>,
    delay: Duration,
) -> io::Result<T> {
    let mut attempts = attempts.peekable();
    let mut running = Vec::new();
    let mut last_error = io::Error::new(io::ErrorKind::NotFound, "the host has no address");
    loop {
        running.extend(attempts.next().map(Box::pin));
        if running.is_empty() {
            return Err(last_error);
        }
        let next_result = poll_fn(|cx| {
            for index in 0..running.len() {
                if let Poll::Ready(result) = running[index].as_mut().poll(cx) {
                    drop(running.remove(index));
                    return Poll::Ready(result);
                }
            }
            Poll::Pending
        });
        tokio::select! {
            result = next_result => match result {
                Ok(connection) => return Ok(connection),
                Err(error) => last_error = error,
            },
            () = tokio::time::sleep(delay), if attempts.peek().is_some() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ends after `ms` milliseconds, and succeeds if `ms` is even.
    async fn attempt(ms: u64) -> io::Result<u64> {
        tokio::time::sleep(Duration::from_millis(ms)).await;
        let refused = || io::ErrorKind::ConnectionRefused.into();
        ms.is_multiple_of(2).then_some(ms).ok_or_else(refused)
    }

    #[tokio::test]
    async fn silent_address_does_not_hold_up_the_others_and_a_slow_one_is_not_given_up() {
        let first_of = async |times: &[u64]| {
            let attempts = times.iter().copied().map(attempt);
            let result = first_connection(attempts, Duration::from_millis(5)).await;
            result.map_err(|error| error.kind())
        };
        assert_eq!(first_of(&[3_600_000, 1, 2]).await, Ok(2));
        assert_eq!(first_of(&[40, 3_600_000]).await, Ok(40));
        let refused = Err(io::ErrorKind::ConnectionRefused);
        assert_eq!(first_of(&[21, 1]).await, refused);
        assert_eq!(first_of(&[]).await, Err(io::ErrorKind::NotFound));
    }
}
