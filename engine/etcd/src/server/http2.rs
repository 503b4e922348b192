//! Serves an HTTP/2 connection. One task runs the connection and all of its calls, so responses
//! that become ready together are sent in one write.

use super::budget::{SOCKET_STALL_TIMEOUT, STREAMS_MAX};
use super::outlet::{Http2Chunk, HttpResponder};
use super::routes::{self, Connection};
use super::sink::SEND_BUFFER_BYTES_MAX;
use super::socket::Socket;
use super::source::RequestBody;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use h2::server::Builder;
use h2::{Ping, PingPong};
use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::task::coop::unconstrained;
use tokio::time::{sleep, timeout};

const PING_INTERVAL: Duration = Duration::from_secs(600);

fn h2_server_builder() -> Builder {
    let mut builder = Builder::new();
    builder
        .max_concurrent_streams(STREAMS_MAX)
        // Clients cancel many calls after a pause of this member.
        .max_pending_accept_reset_streams(8192)
        .max_header_list_size(256 << 10)
        .max_send_buffer_size(SEND_BUFFER_BYTES_MAX)
        .initial_window_size(256 << 10)
        // The window exceeds the request budget, which is what bounds memory. See
        // `RequestSource::read_ahead`.
        .initial_connection_window_size(1 << 30);
    builder
}

/// Serves an HTTP/2 connection, and shuts it down gracefully once `ending` completes.
pub async fn serve(connection: &Connection, socket: Socket, ending: impl Future<Output = ()>) {
    let mut ending = pin!(ending);
    // Delay the handshake until the member is ready, so that gRPC clients use other members
    // meanwhile. Probes send their request without waiting for it.
    tokio::select! {
        biased;
        _ = connection.member.cluster_id_and_term_offset.wait() => {}
        () = poll_fn(|cx| socket.poll_first_request(cx)) => {}
        () = &mut ending => return,
    }
    let Ok(mut http) = h2_server_builder()
        .handshake::<_, Http2Chunk>(socket.clone())
        .await
    else {
        return;
    };
    let pings = http.ping_pong().expect("it is taken once");
    let mut calls = FuturesUnordered::new();
    let mut is_ending = false;
    let rounds = poll_fn(|cx| {
        if !is_ending && ending.as_mut().poll(cx).is_ready() {
            is_ending = true;
            http.graceful_shutdown();
        }
        poll_woken_calls(&mut calls, cx);
        while let Poll::Ready(next) = http.poll_accept(cx) {
            let Some(Ok((request, head))) = next else {
                return Poll::Ready(());
            };
            let outlet = HttpResponder::Http2 { head, body: None };
            calls.push(routes::serve(
                connection,
                request.map(RequestBody::Http2),
                outlet,
            ));
        }
        // If these calls respond immediately, `h2` wakes this task again.
        poll_woken_calls(&mut calls, cx);
        match socket.poll_send(cx) {
            Poll::Ready(Err(_)) => Poll::Ready(()),
            _ => Poll::Pending,
        }
    });
    tokio::select! {
        biased;
        () = rounds => {}
        () = wait_for_ping_timeout(pings) => {}
    }
}

/// Polls all calls that have been woken, relying on each to yield by itself.
///
/// Tokio's cooperative budget is disabled, because with it each iteration would poll every woken
/// call but let only a few make progress.
fn poll_woken_calls(calls: &mut FuturesUnordered<impl Future<Output = ()>>, cx: &mut Context<'_>) {
    let _ = pin!(unconstrained(async {
        while calls.next().await.is_some() {}
    }))
    .poll(cx);
}

async fn wait_for_ping_timeout(mut pings: PingPong) {
    loop {
        sleep(PING_INTERVAL).await;
        if !matches!(
            timeout(2 * SOCKET_STALL_TIMEOUT, pings.ping(Ping::opaque())).await,
            Ok(Ok(_))
        ) {
            return;
        }
    }
}
