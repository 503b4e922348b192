//! Serves an HTTP/1.1 connection: the JSON gateway and the plain HTTP endpoints.

use super::outlet::{Http1Body, HttpResponder};
use super::routes::{self, Connection};
use super::socket::Stream;
use super::source::RequestBody;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Serves an HTTP/1.1 connection, and shuts it down gracefully once `ending` completes. `received`
/// holds the bytes already read from `stream`.
pub async fn serve(
    connection: &Arc<Connection>,
    stream: Box<dyn Stream>,
    received: Vec<u8>,
    ending: impl Future<Output = ()>,
) {
    let service = service_fn(|request: Request<Incoming>| {
        let (head, response) = oneshot::channel();
        let (messages, body) = mpsc::unbounded_channel();
        let head = Some(head);
        let connection = Arc::clone(connection);
        let outlet = HttpResponder::Http1 { head, messages };
        tokio::spawn(async move {
            routes::serve(&connection, request.map(RequestBody::Http1), outlet).await
        });
        async {
            let messages = body;
            (response.await).map(|head| {
                head.map(|content_length| Http1Body {
                    messages,
                    content_length,
                })
            })
        }
    });
    let (reader, writer) = tokio::io::split(stream);
    let reader = tokio::io::AsyncReadExt::chain(std::io::Cursor::new(received), reader);
    let mut http = pin!(
        Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(Duration::from_secs(600))
            // Without vectored writes, hyper would copy each whole message into its buffer.
            .writev(true)
            .max_buf_size(64 << 10)
            .serve_connection(TokioIo::new(tokio::io::join(reader, writer)), service)
    );
    tokio::select! {
        biased;
        _ = &mut http => return,
        () = ending => http.as_mut().graceful_shutdown(),
    }
    let _ = http.await;
}
