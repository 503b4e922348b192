//! Accepts connections. One port serves HTTP/1.1 and HTTP/2.

use super::budget::{Budget, STALL};
use super::handshake::Acceptor;
use super::member::Member;
use super::port::{Accepted, Listening};
use super::routes::Connection;
pub use super::routes::Offer;
use super::socket::{PREFACE, Socket, Stream};
use super::{http1, http2};
use crate::hits::Limit;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// A connection must begin its first request within this time. Clients of gRPC connect again.
const FIRST_REQUEST: Duration = Duration::from_secs(60);

/// The first byte of a handshake of TLS. No request of HTTP begins with it.
const TLS_HANDSHAKE: u8 = 22;

pub struct Port {
    pub socket: Listening,
    pub schemes: Schemes,
}

/// The calls that a port serves without TLS, and with it.
#[derive(Clone, Default)]
pub struct Schemes {
    pub plain: Option<Offer>,
    pub tls: Option<(Arc<Acceptor>, Offer)>,
}

/// All ports share this.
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
                    let (server, schemes) = (Arc::clone(&self), port.schemes.clone());
                    tokio::spawn(async move {
                        server.greet(stream, client, schemes).await;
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

    /// Ends the streams, and gives the other calls a moment.
    pub async fn stop(&self) {
        (self.member.condition).send_modify(|condition| condition.is_stopping = true);
        let _ = timeout(
            Duration::from_secs(2),
            self.connections.acquire_many(self.connections_max),
        )
        .await;
    }

    async fn greet(&self, stream: Accepted, client: SocketAddr, mut schemes: Schemes) {
        if schemes.plain.is_some() && schemes.tls.is_some() {
            match timeout(FIRST_REQUEST, stream.first_byte()).await {
                Ok(Some(TLS_HANDSHAKE)) => schemes.plain = None,
                Ok(Some(_)) => {}
                _ => return,
            }
        }
        if let Some(offer) = schemes.plain {
            self.serve(stream.boxed(), client, offer, None).await;
        } else if let Some((tls, offer)) = schemes.tls
            && let Some(greeted) = tls.accept(stream.boxed(), client).await
        {
            tokio::select! {
                biased;
                // It comes first, because the files may have changed during the handshake.
                () = tls.until_refused(greeted.proof, client) => {}
                () = self.serve(greeted.stream, client, offer, greeted.name) => {}
            }
        }
    }

    async fn serve(
        &self,
        mut stream: Box<dyn Stream>,
        client: SocketAddr,
        offer: Offer,
        certificate_name: Option<Arc<str>>,
    ) {
        let (member, account) = (Arc::clone(&self.member), self.budget.open(client));
        let connection = Arc::new(Connection::new(member, account, offer, certificate_name));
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
            sleep(STALL).await;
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

/// Enough of them to tell HTTP/2 from HTTP/1. `None`: the client has left.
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
