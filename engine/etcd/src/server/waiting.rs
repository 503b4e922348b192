//! Answers health probes while a member waits for its cluster, before its node can start.
//!
//! Without these answers, a liveness probe would restart the member again and again. Only HTTP/1.1
//! is served, so gRPC clients call other members.

use super::listener::{ApisByScheme, Port};
use super::pages;
use super::port::AcceptedSocket;
use futures_util::future::join_all;
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use std::convert::Infallible;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Most waits are shorter than this. Their connections stay queued for the real server.
const PROBE_SERVER_START_DELAY: Duration = Duration::from_secs(1);
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);
const CONNECTIONS_PER_PORT: usize = 256;

/// Answers probes on `ports` until the future is dropped.
pub async fn serve_startup_probes(ports: &[Port]) -> Infallible {
    sleep(PROBE_SERVER_START_DELAY).await;
    join_all(ports.iter().map(listen)).await;
    std::future::pending().await
}

async fn listen(port: &Port) {
    let mut connections = JoinSet::new();
    loop {
        if connections.len() >= CONNECTIONS_PER_PORT {
            connections.join_next().await;
        }
        match port.socket.accept().await {
            Ok((stream, _)) => {
                let served = serve(stream, port.apis_by_scheme.clone());
                connections.spawn(timeout(CONNECTION_TIMEOUT, served));
            }
            Err(_) => sleep(PROBE_SERVER_START_DELAY).await,
        }
    }
}

async fn serve(stream: AcceptedSocket, schemes: ApisByScheme) -> Option<()> {
    let schemes = schemes.detect_client_scheme(&stream).await?;
    let stream = match schemes.plaintext {
        Some(_) => stream.into_boxed_stream(),
        None => {
            schemes
                .tls?
                .0
                .accept_http1(stream.into_boxed_stream())
                .await?
        }
    };
    let service = service_fn(|request: Request<Incoming>| async move {
        let page = pages::serve(None, request.uri()).await;
        Response::builder()
            .status(page.status)
            .header(CONTENT_TYPE, page.content_type)
            .body(page.body)
    });
    let served = Builder::new()
        .keep_alive(false)
        .max_buf_size(64 << 10)
        .serve_connection(TokioIo::new(stream), service);
    served.await.ok()
}
