//! Accepts connections. One port serves HTTP/1.1 and HTTP/2.

use super::budget::{SOCKET_STALL_TIMEOUT, ServerBudget};
use super::handshake::Acceptor;
use super::member::Member;
use super::port::{AcceptedSocket, ListenSocket};
use super::routes::Connection;
pub use super::routes::EnabledApis;
use super::socket::{HTTP2_PREFACE, Socket, Stream};
use super::{http1, http2};
use crate::limit_hits::Limit;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// The time within which a new connection must start its first request. gRPC clients reconnect if
/// it is closed.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The first byte of a TLS handshake, which no HTTP request starts with.
const TLS_HANDSHAKE_FIRST_BYTE: u8 = 22;

pub struct Port {
    pub socket: ListenSocket,
    pub apis_by_scheme: ApisByScheme,
}

/// The APIs that a port serves over plaintext and over TLS.
#[derive(Clone, Default)]
pub struct ApisByScheme {
    pub plaintext: Option<EnabledApis>,
    pub tls: Option<(Arc<Acceptor>, EnabledApis)>,
}

impl ApisByScheme {
    /// Removes the plaintext scheme if the client starts a TLS handshake on a port that has both.
    /// Returns `None` if that client sends nothing.
    pub(super) async fn detect_client_scheme(mut self, stream: &AcceptedSocket) -> Option<Self> {
        if self.plaintext.is_some()
            && self.tls.is_some()
            && timeout(FIRST_REQUEST_TIMEOUT, stream.peek_first_byte())
                .await
                .ok()??
                == TLS_HANDSHAKE_FIRST_BYTE
        {
            self.plaintext = None;
        }
        Some(self)
    }
}

/// The server state shared by all client ports.
pub struct Server {
    member: Arc<Member>,
    budget: Arc<ServerBudget>,
    connection_permits: Arc<Semaphore>,
    connections_max: u32,
}

impl Server {
    pub fn new(member: Arc<Member>, connections_max: u32) -> Arc<Self> {
        Arc::new(Self {
            member,
            budget: ServerBudget::new(),
            connection_permits: Semaphore::new(connections_max as usize).into(),
            connections_max,
        })
    }

    pub async fn listen(self: Arc<Self>, port: Port) {
        let mut accept_failures = 0_u64;
        loop {
            match (
                port.socket.accept().await,
                Arc::clone(&self.connection_permits).try_acquire_owned(),
            ) {
                (Ok((stream, client)), Ok(place)) => {
                    let server = Arc::clone(&self);
                    let schemes = port.apis_by_scheme.clone();
                    tokio::spawn(async move {
                        server.handshake_and_serve(stream, client, schemes).await;
                        drop(place);
                    });
                }
                (Ok((_, client)), Err(_)) => Limit::Connections.record_hit(Some(client)),
                (Err(error), _) => {
                    accept_failures += 1;
                    if accept_failures.is_power_of_two() {
                        tracing::warn!(%error, accept_failures, "cannot accept a connection");
                    }
                    sleep(Duration::from_millis(200)).await;
                }
            }
        }
    }

    /// Shuts down gracefully: ends all streams, and gives other calls up to 2 s to finish.
    pub async fn stop(&self) {
        (self.member.health_state).send_modify(|condition| condition.is_stopping = true);
        let _ = timeout(
            Duration::from_secs(2),
            self.connection_permits.acquire_many(self.connections_max),
        )
        .await;
    }

    async fn handshake_and_serve(
        &self,
        stream: AcceptedSocket,
        client: SocketAddr,
        schemes: ApisByScheme,
    ) {
        let Some(schemes) = schemes.detect_client_scheme(&stream).await else {
            return;
        };
        if let Some(apis) = schemes.plaintext {
            self.serve(stream.into_boxed_stream(), client, apis, None)
                .await;
        } else if let Some((tls, apis)) = schemes.tls
            && let Some(accepted) = tls.accept(stream.into_boxed_stream(), client).await
        {
            tokio::select! {
                biased;
                // Polled first, because the TLS files may have changed during the handshake.
                () = tls.wait_for_cert_rejection(accepted.client_cert_chain, client) => {}
                () = self.serve(accepted.stream, client, apis, accepted.certificate_name) => {}
            }
        }
    }

    async fn serve(
        &self,
        mut stream: Box<dyn Stream>,
        client: SocketAddr,
        apis: EnabledApis,
        certificate_name: Option<Arc<str>>,
    ) {
        let member = Arc::clone(&self.member);
        let account = self.budget.register_connection(client);
        let connection = Arc::new(Connection::new(member, account, apis, certificate_name));
        let ending = || async {
            let mut condition = self.member.health_state.subscribe();
            let _ = timeout(
                FIRST_REQUEST_TIMEOUT,
                condition.wait_for(|now| now.is_stopping),
            )
            .await;
            if connection.has_received_request.load(Ordering::Relaxed) {
                let _ = condition.wait_for(|now| now.is_stopping).await;
            }
        };
        let served = async {
            let received = tokio::select! {
                received = read_http_preface(&mut stream) => received?,
                () = ending() => return None,
            };
            if received.starts_with(HTTP2_PREFACE) {
                http2::serve(&connection, Socket::new(stream, &received), ending()).await;
            } else {
                http1::serve(&connection, stream, received, ending()).await;
            }
            Some(())
        };
        let overdue = async {
            ending().await;
            sleep(SOCKET_STALL_TIMEOUT).await;
        };
        tokio::select! {
            biased;
            _ = served => {}
            () = connection.connection_budget.eviction_signal.notified() => {
                connection.connection_budget.record_limit_hit(Limit::SlowConnection);
            }
            () = overdue => {}
        }
    }
}

/// Reads enough bytes to distinguish HTTP/2 from HTTP/1. Returns `None` if the client disconnects.
async fn read_http_preface(stream: &mut Box<dyn Stream>) -> Option<Vec<u8>> {
    let mut received = Vec::with_capacity(HTTP2_PREFACE.len());
    while received.len() < HTTP2_PREFACE.len() && HTTP2_PREFACE.starts_with(&received) {
        stream
            .read_buf(&mut received)
            .await
            .ok()
            .filter(|read| *read > 0)?;
    }
    Some(received)
}
