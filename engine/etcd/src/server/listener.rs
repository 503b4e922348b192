//! Accepts connections. One port serves HTTP/1.1 and HTTP/2.

use super::budget::{Budget, SOCKET_STALL_TIMEOUT};
use super::handshake::Acceptor;
use super::member::Member;
use super::port::{Accepted, Listening};
pub use super::routes::Apis;
use super::routes::Connection;
use super::socket::{PREFACE, Socket, Stream};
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
const FIRST_REQUEST: Duration = Duration::from_secs(60);

/// The first byte of a TLS handshake, which no HTTP request starts with.
const TLS_HANDSHAKE: u8 = 22;

pub struct Port {
    pub socket: Listening,
    pub schemes: Schemes,
}

/// The APIs that a port serves over plaintext and over TLS.
#[derive(Clone, Default)]
pub struct Schemes {
    pub plain: Option<Apis>,
    pub tls: Option<(Arc<Acceptor>, Apis)>,
}

impl Schemes {
    /// Removes the plaintext scheme if the client starts a TLS handshake on a port that has both.
    /// Returns `None` if that client sends nothing.
    pub(super) async fn chosen_by(mut self, stream: &Accepted) -> Option<Self> {
        if self.plain.is_some()
            && self.tls.is_some()
            && timeout(FIRST_REQUEST, stream.first_byte()).await.ok()?? == TLS_HANDSHAKE
        {
            self.plain = None;
        }
        Some(self)
    }
}

/// The server state shared by all client ports.
pub struct Server {
    member: Arc<Member>,
    budget: Arc<Budget>,
    connections: Arc<Semaphore>,
    connections_max: u32,
}

impl Server {
    pub fn new(member: Arc<Member>, connections_max: u32) -> Arc<Self> {
        Arc::new(Self {
            member,
            budget: Budget::new(),
            connections: Semaphore::new(connections_max as usize).into(),
            connections_max,
        })
    }

    pub async fn listen(self: Arc<Self>, port: Port) {
        loop {
            match (
                port.socket.accept().await,
                Arc::clone(&self.connections).try_acquire_owned(),
            ) {
                (Ok((stream, client)), Ok(place)) => {
                    let server = Arc::clone(&self);
                    let schemes = port.schemes.clone();
                    tokio::spawn(async move {
                        server.negotiate(stream, client, schemes).await;
                        drop(place);
                    });
                }
                (Ok((_, client)), Err(_)) => Limit::Connections.hit(Some(client)),
                (Err(error), _) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    sleep(Duration::from_millis(200)).await;
                }
            }
        }
    }

    /// Shuts down gracefully: ends all streams, and gives other calls up to 2 s to finish.
    pub async fn stop(&self) {
        (self.member.condition).send_modify(|condition| condition.is_stopping = true);
        let _ = timeout(
            Duration::from_secs(2),
            self.connections.acquire_many(self.connections_max),
        )
        .await;
    }

    async fn negotiate(&self, stream: Accepted, client: SocketAddr, schemes: Schemes) {
        let Some(schemes) = schemes.chosen_by(&stream).await else {
            return;
        };
        if let Some(apis) = schemes.plain {
            self.serve(stream.boxed(), client, apis, None).await;
        } else if let Some((tls, apis)) = schemes.tls
            && let Some(accepted) = tls.accept(stream.boxed(), client).await
        {
            tokio::select! {
                biased;
                // Polled first, because the TLS files may have changed during the handshake.
                () = tls.until_refused(accepted.client_chain, client) => {}
                () = self.serve(accepted.stream, client, apis, accepted.name) => {}
            }
        }
    }

    async fn serve(
        &self,
        mut stream: Box<dyn Stream>,
        client: SocketAddr,
        apis: Apis,
        certificate_name: Option<Arc<str>>,
    ) {
        let member = Arc::clone(&self.member);
        let account = self.budget.open(client);
        let connection = Arc::new(Connection::new(member, account, apis, certificate_name));
        let ending = || async {
            let mut condition = self.member.condition.subscribe();
            let _ = timeout(FIRST_REQUEST, condition.wait_for(|now| now.is_stopping)).await;
            if connection.is_used.load(Ordering::Relaxed) {
                let _ = condition.wait_for(|now| now.is_stopping).await;
            }
        };
        let served = async {
            let received = tokio::select! {
                received = first_bytes(&mut stream) => received?,
                () = ending() => return None,
            };
            if received.starts_with(PREFACE) {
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
            () = connection.account.evicted.notified() => {
                connection.account.hit(Limit::SlowConnection);
            }
            () = overdue => {}
        }
    }
}

/// Reads enough bytes to distinguish HTTP/2 from HTTP/1. Returns `None` if the client disconnects.
async fn first_bytes(stream: &mut Box<dyn Stream>) -> Option<Vec<u8>> {
    let mut received = Vec::with_capacity(PREFACE.len());
    while received.len() < PREFACE.len() && PREFACE.starts_with(&received) {
        stream
            .read_buf(&mut received)
            .await
            .ok()
            .filter(|read| *read > 0)?;
    }
    Some(received)
}
