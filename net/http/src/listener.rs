//! Accepts connections within their limits, and runs HTTP/1.1 on them, with or without TLS.

use crate::callers::Peer;
use crate::problem::{Code, Problem};
use crate::routes;
use crate::shared::Shared;
use futures_util::FutureExt;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_security::tls_parts::PeerVerification;
use socket2::{SockRef, TcpKeepalive};
use std::collections::HashMap;
use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsAcceptor;

/// The time for a connection's first bytes, and again for its TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The time for the head of each request, which is also how long a connection may be idle. Common
/// clients close an idle connection earlier, so they do not send a write into a closing one.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// The time after which the kernel ends a connection whose peer is gone or has stopped reading.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The limits for discarding the rest of a refused request.
const LINGER_TIMEOUT: Duration = Duration::from_secs(5);
const LINGER_BYTES_MAX: u64 = 256 << 20;

/// The size limit of a request's line and headers. It fits the longest URI that hyper parses.
const HEAD_BYTES_MAX: usize = 72 << 10;

/// The number of connections above the limit that may be getting their refusal at one time.
const REFUSALS_MAX: usize = 32;

const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The open connections by address. One address may have three quarters of them, so that a caller
/// which leaks connections does not lock out all others.
struct ConnectionCounts {
    by_address: HashMap<IpAddr, usize>,
    total: usize,
    max: usize,
}

impl ConnectionCounts {
    fn try_add(&mut self, ip: IpAddr) -> bool {
        let own = self.by_address.get(&ip).copied().unwrap_or(0);
        let has_room = self.total < self.max && own < self.max - self.max / 4;
        if has_room {
            self.by_address.insert(ip, own + 1);
            self.total += 1;
        }
        has_room
    }

    fn remove(&mut self, ip: IpAddr) {
        self.total -= 1;
        if let Some(own) = self.by_address.remove(&ip).filter(|own| *own > 1) {
            self.by_address.insert(ip, own - 1);
        }
    }
}

/// Serves `listeners` until the node stops and all connections have ended.
pub(crate) async fn serve(listeners: Vec<TcpListener>, shared: Arc<Shared>, max: usize) {
    let mut counts = ConnectionCounts {
        by_address: HashMap::new(),
        total: 0,
        max,
    };
    let (mut connections, mut refusals) = (JoinSet::new(), JoinSet::new());
    let mut next_warning_at = Instant::now();
    loop {
        let accepted = tokio::select! {
            biased;
            () = shared.stopping() => break,
            Some(Ok(ip)) = connections.join_next() => {
                counts.remove(ip);
                continue;
            }
            Some(_) = refusals.join_next() => continue,
            accepted = accept(&listeners) => accepted,
        };
        let Ok((stream, address)) = accepted else {
            sleep(ACCEPT_RETRY_DELAY).await;
            continue;
        };
        let (ip, shared) = (address.ip().to_canonical(), Arc::clone(&shared));
        if counts.try_add(ip) {
            connections.spawn(async move {
                serve_socket(stream, ip, shared, Admission::Served).await;
                ip
            });
            continue;
        }
        if next_warning_at <= Instant::now() {
            next_warning_at = Instant::now() + WARNING_INTERVAL;
            tracing::warn!(
                %ip,
                open = counts.total,
                "the HTTP listener refuses connections, because it or this address has too many"
            );
        }
        if refusals.len() < REFUSALS_MAX {
            let refusal = serve_socket(stream, ip, shared, Admission::Refused);
            refusals.spawn(timeout(HANDSHAKE_TIMEOUT, refusal));
        }
    }
    drop(listeners);
    connections.join_all().await;
}

async fn accept(listeners: &[TcpListener]) -> io::Result<(TcpStream, SocketAddr)> {
    poll_fn(|cx| {
        let mut polled = listeners.iter().map(|listener| listener.poll_accept(cx));
        polled.find(Poll::is_ready).unwrap_or(Poll::Pending)
    })
    .await
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Admission {
    Served,
    /// The connection is above the limit. It gets one response that says so, because a caller could
    /// not tell a closed connection from a write with an unknown outcome.
    Refused,
}

/// Serves a connection, and then discards the rest of a refused request. Closing the socket at once
/// would reset it, and a caller that is still sending would never read the refusal.
async fn serve_socket(
    mut stream: TcpStream,
    ip: IpAddr,
    shared: Arc<Shared>,
    admission: Admission,
) {
    // Without the box, proving that the future is `Send` exceeds the compiler's recursion limit.
    let served = serve_protocol(&mut stream, ip, Arc::clone(&shared), admission);
    let _ = served.boxed().await;
    let _ = stream.shutdown().await;
    let (mut rest, mut sink) = (stream.take(LINGER_BYTES_MAX), tokio::io::sink());
    tokio::select! {
        _ = timeout(LINGER_TIMEOUT, tokio::io::copy(&mut rest, &mut sink)) => {}
        () = shared.stopping() => {}
    }
}

async fn serve_protocol(
    stream: &mut TcpStream,
    ip: IpAddr,
    shared: Arc<Shared>,
    admission: Admission,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(&*stream);
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(STALL_TIMEOUT))?;
    socket.set_tcp_user_timeout(Some(STALL_TIMEOUT))?;
    let Some(tls) = shared.gate.tls_config() else {
        return serve_http(stream, Peer::new(ip, None), shared, admission).await;
    };
    let mut first_byte = [0];
    timeout(HANDSHAKE_TIMEOUT, stream.peek(&mut first_byte)).await??;
    // A TLS record begins with a control character, and an HTTP request with its method.
    if first_byte[0].is_ascii_uppercase() {
        let problem = Problem::new(Code::Invalid, "this port uses TLS. Use an https:// URL");
        return timeout(HANDSHAKE_TIMEOUT, refuse(stream, problem)).await?;
    }
    let verification = PeerVerification::for_listener(&tls);
    let handshake = TlsAcceptor::from(Arc::clone(&tls.config)).accept(stream);
    let stream = timeout(HANDSHAKE_TIMEOUT, handshake).await??;
    let chain = stream.get_ref().1.peer_certificates();
    let peer = Peer::new(ip, chain.map(|chain| (chain.to_vec(), verification)));
    serve_http(stream, peer, shared, admission).await
}

fn http_builder() -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        .max_buf_size(HEAD_BYTES_MAX)
        .title_case_headers(true);
    builder
}

async fn serve_http(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    peer: Peer,
    shared: Arc<Shared>,
    admission: Admission,
) -> io::Result<()> {
    if admission == Admission::Refused {
        let text = "this node has too many HTTP connections. Reuse yours, or ask another node";
        return refuse(stream, Problem::new(Code::TooManyRequests, text)).await;
    }
    let peer = Arc::new(peer);
    let service = service_fn(|request| {
        let (shared, peer) = (Arc::clone(&shared), Arc::clone(&peer));
        async move { Ok::<_, Infallible>(routes::respond(shared, peer, request).await) }
    });
    let mut connection = pin!(http_builder().serve_connection(TokioIo::new(stream), service));
    tokio::select! {
        biased;
        result = &mut connection => return result.map_err(io::Error::other),
        () = shared.stopping() => connection.as_mut().graceful_shutdown(),
    }
    connection.await.map_err(io::Error::other)
}

/// Responds to one request with `problem`, and closes the connection.
async fn refuse(stream: impl AsyncRead + AsyncWrite + Unpin, problem: Problem) -> io::Result<()> {
    let service = service_fn(|_| std::future::ready(Ok::<_, Infallible>(problem.to_response())));
    let mut builder = http_builder();
    let connection = builder
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), service);
    connection.await.map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_leaves_a_quarter_of_the_connections_to_others() {
        let mut counts = ConnectionCounts {
            by_address: HashMap::new(),
            total: 0,
            max: 8,
        };
        let [greedy, other] = [1, 2].map(|host| IpAddr::from([10, 0, 0, host]));
        assert_eq!((0..9).filter(|_| counts.try_add(greedy)).count(), 6);
        assert_eq!((0..9).filter(|_| counts.try_add(other)).count(), 2);
        (0..2).for_each(|_| counts.remove(other));
        assert_eq!((counts.total, counts.by_address.len()), (6, 1));
    }
}
