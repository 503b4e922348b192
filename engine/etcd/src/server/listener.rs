//! Accepts connections. One port serves HTTP/1.1 and HTTP/2.

use super::budget::{Budget, STALL};
use super::member::Member;
use super::routes;
pub use super::routes::Offer;
use super::socket::Gathering;
use crate::tls::Acceptor;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// A connection must begin its first request within this time. Clients of gRPC connect again.
const FIRST_REQUEST: Duration = Duration::from_secs(60);
const STREAMS_MAX: u32 = 8192;

pub struct Port {
    pub socket: TcpListener,
    pub tls: Option<Arc<Acceptor>>,
    pub offer: Offer,
}

/// All ports share this.
pub struct Server {
    member: Arc<Member>,
    budget: Arc<Budget>,
    http: Builder<TokioExecutor>,
    connections: Arc<Semaphore>,
    connections_max: u32,
}

impl Server {
    pub fn new(member: Arc<Member>, connections_max: u32) -> Arc<Self> {
        let mut http = Builder::new(TokioExecutor::new());
        http.http1()
            .timer(TokioTimer::new())
            .header_read_timeout(Duration::from_secs(600))
            // A copy of a chunk would not count against the budget.
            .writev(true)
            .max_buf_size(64 << 10);
        http.http2()
            .timer(TokioTimer::new())
            .auto_date_header(false)
            .max_concurrent_streams(STREAMS_MAX)
            // Clients cancel many calls after a pause of this member.
            .max_pending_accept_reset_streams(STREAMS_MAX as usize)
            .max_send_buf_size(16 << 10)
            .initial_stream_window_size(256 << 10)
            .keep_alive_interval(Duration::from_secs(600))
            .keep_alive_timeout(2 * STALL);
        Arc::new(Self {
            member,
            budget: Budget::new(),
            http,
            connections: Semaphore::new(connections_max as usize).into(),
            connections_max,
        })
    }

    pub async fn listen(self: Arc<Self>, port: Port) {
        let mut was_full = false;
        loop {
            match (
                port.socket.accept().await,
                Arc::clone(&self.connections).try_acquire_owned(),
            ) {
                (Ok((stream, client)), Ok(place)) => {
                    let (server, tls) = (Arc::clone(&self), port.tls.clone());
                    tokio::spawn(async move {
                        server.greet(stream, client, tls, port.offer).await;
                        drop(place);
                    });
                    was_full &= self.connections.available_permits() < 16;
                }
                (Ok(_), Err(_)) if std::mem::replace(&mut was_full, true) => {}
                (Ok(_), Err(_)) => tracing::warn!(
                    limit = self.connections_max,
                    "new connections are refused. Find the client that opens so many"
                ),
                (Err(error), _) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    sleep(Duration::from_millis(200)).await;
                }
            }
        }
    }

    /// Ends the streams, and gives the other calls a moment.
    pub async fn stop(&self) {
        self.member.is_stopping.send_replace(true);
        let _ = timeout(
            Duration::from_secs(2),
            self.connections.acquire_many(self.connections_max),
        )
        .await;
    }

    async fn greet(
        &self,
        stream: TcpStream,
        client: SocketAddr,
        tls: Option<Arc<Acceptor>>,
        offer: Offer,
    ) {
        let _ = stream.set_nodelay(true);
        let _ = rustix::net::sockopt::set_socket_keepalive(&stream, true);
        let Some(tls) = tls else {
            return self.serve(stream, client, offer).await;
        };
        match timeout(STALL, tls.accept(stream)).await {
            Ok(Ok(stream)) => self.serve(stream, client, offer).await,
            Ok(Err(error)) if error.kind() == std::io::ErrorKind::InvalidData => {
                tracing::warn!(%client, %error, "a handshake of TLS has failed")
            }
            _ => {}
        }
    }

    async fn serve(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
        client: SocketAddr,
        offer: Offer,
    ) {
        let (account, is_used) = (self.budget.open(), AtomicBool::new(false));
        let service = service_fn(|request| {
            is_used.store(true, Ordering::Relaxed);
            let served = Box::pin(routes::serve(
                Arc::clone(&self.member),
                Arc::clone(&account),
                offer,
                request,
            ));
            async { Ok::<_, Infallible>(served.await) }
        });
        let mut connection = pin!(
            self.http
                .serve_connection(TokioIo::new(Gathering(stream)), service)
        );
        let mut stopping = self.member.is_stopping.subscribe();
        let ending = async {
            let _ = timeout(FIRST_REQUEST, stopping.wait_for(|is_set| *is_set)).await;
            if is_used.load(Ordering::Relaxed) {
                let _ = stopping.wait_for(|is_set| *is_set).await;
            }
        };
        tokio::select! {
            biased;
            _ = &mut connection => return,
            () = account.evicted.notified() => {
                return tracing::warn!(%client, "closed a connection that reads too slowly");
            }
            () = ending => connection.as_mut().graceful_shutdown(),
        }
        let _ = timeout(STALL, connection).await;
    }
}
