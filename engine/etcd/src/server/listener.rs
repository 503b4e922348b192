//! Accepts connections. One port serves HTTP/1.1 and HTTP/2.

use super::budget::{Budget, STALL};
use super::member::Member;
use super::routes::Connection;
pub use super::routes::Offer;
use super::socket::{PREFACE, Socket, Stream};
use super::{http1, http2};
use crate::hits::Limit;
use crate::tls::Acceptor;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// A connection must begin its first request within this time. Clients of gRPC connect again.
const FIRST_REQUEST: Duration = Duration::from_secs(60);

pub struct Port {
    pub socket: TcpListener,
    pub tls: Option<Arc<Acceptor>>,
    pub offer: Offer,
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
                    let (server, tls) = (Arc::clone(&self), port.tls.clone());
                    tokio::spawn(async move {
                        server.greet(stream, client, tls, port.offer).await;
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
            return self.serve(Box::new(stream), client, offer).await;
        };
        match timeout(STALL, tls.accept(stream)).await {
            Ok(Ok(stream)) => self.serve(Box::new(stream), client, offer).await,
            Ok(Err(error)) if error.kind() == std::io::ErrorKind::InvalidData => {
                tracing::warn!(%client, %error, "a handshake of TLS has failed")
            }
            _ => {}
        }
    }

    async fn serve(&self, mut stream: Box<dyn Stream>, client: SocketAddr, offer: Offer) {
        let (member, account) = (Arc::clone(&self.member), self.budget.open(client));
        let connection = Arc::new(Connection::new(member, account, offer, None));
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
