//! Rate-limited logging of connection failures, so that untrusted clients cannot flood the log.

use quorate_raft::Instant;
use quorate_security::SecurityError;
use quorate_wire::ListenerKind;
use quorate_wire::problems::throttle::Throttle;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::AsFd;

/// The rate limit window for each kind of log message.
const LOG_THROTTLE_INTERVAL_MS: u64 = 10_000;

/// One rate limiter for each kind of connection warning.
pub(super) struct WarningThrottles {
    invalid_request: Throttle,
    connection_limit: Throttle,
    slow_request: Throttle,
    access_denied: Throttle,
}

impl Default for WarningThrottles {
    fn default() -> Self {
        Self {
            invalid_request: Throttle::new(5, LOG_THROTTLE_INTERVAL_MS),
            connection_limit: Throttle::new(1, LOG_THROTTLE_INTERVAL_MS),
            slow_request: Throttle::new(1, LOG_THROTTLE_INTERVAL_MS),
            access_denied: Throttle::new(5, LOG_THROTTLE_INTERVAL_MS),
        }
    }
}

impl WarningThrottles {
    /// Logs that a connection is being closed for an invalid request.
    pub(super) fn log_invalid_request(
        &mut self,
        now: Instant,
        socket: impl AsFd,
        error: &dyn std::fmt::Display,
    ) {
        match self.invalid_request.admit(now) {
            Some(suppressed) => {
                let peer = format_peer_address(socket);
                tracing::info!(
                    %peer,
                    %error,
                    suppressed,
                    "closing a connection that sent an invalid request"
                );
            }
            None => tracing::debug!(%error, "closing a connection that sent an invalid request"),
        }
    }

    /// Logs that a connection was rejected by TLS, authentication or authorization.
    pub(super) fn log_access_denied(
        &mut self,
        now: Instant,
        socket: impl AsFd,
        error: &SecurityError,
    ) {
        let words = "refusing a connection";
        match self.access_denied.admit(now) {
            Some(suppressed) => {
                let peer = format_peer_address(socket);
                tracing::warn!(%peer, %error, suppressed, "{words}");
            }
            None => tracing::debug!(%error, "{words}"),
        }
    }

    /// Logs that connections were closed because their requests arrived too slowly.
    pub(super) fn log_slow_requests(&mut self, now: Instant, connections: u64) {
        if let Some(suppressed) = self.slow_request.admit(now) {
            let words = "closing connections whose request took too long to arrive";
            tracing::info!(connections, suppressed, "{words}");
        }
    }

    /// Logs that a connection was rejected by the connection limit.
    pub(super) fn log_connection_limit(
        &mut self,
        now: Instant,
        socket: impl AsFd,
        open: usize,
        (kind, limit): (ListenerKind, usize),
    ) {
        if let Some(suppressed) = self.connection_limit.admit(now) {
            let peer = format_peer_address(socket);
            let words = match kind {
                ListenerKind::Client => {
                    "refusing a connection: too many are open. Check quorate.connections.max and \
                     the limit of open files"
                }
                ListenerKind::Controller => {
                    "refusing a connection: too many are open on the controller listener, so \
                     further observers cannot join. Voters still can. Raise \
                     quorate.controller.connections.max and the limit of open files"
                }
            };
            tracing::warn!(%peer, open, limit, suppressed, "{words}");
        }
    }
}

/// Returns the peer's IP address, or `0.0.0.0` if it is unavailable.
pub(super) fn peer_ip(socket: impl AsFd) -> IpAddr {
    peer_address(socket).ip()
}

/// Returns the address of [`peer_ip`] with its port.
pub(super) fn peer_address(socket: impl AsFd) -> SocketAddr {
    let name = rustix::net::getpeername(socket).ok().flatten();
    let address = name.and_then(|name| SocketAddr::try_from(name).ok());
    address.map_or((Ipv4Addr::UNSPECIFIED, 0).into(), |address| {
        (address.ip().to_canonical(), address.port()).into()
    })
}

/// Formats the peer's address for logging, or returns "disconnected".
fn format_peer_address(socket: impl AsFd) -> String {
    let name = rustix::net::getpeername(socket).ok().flatten();
    let address = name.and_then(|name| SocketAddr::try_from(name).ok());
    address.map_or_else(|| "disconnected".to_owned(), |address| address.to_string())
}
