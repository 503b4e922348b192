//! Tests the client library against a real node, on each supported async runtime.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

/// The example from the documentation of `quorate-client`.
#[allow(dead_code)] // its `main`, which wants the default port
#[path = "../../../../client/examples/append_and_read.rs"]
mod example;

use crate::common::{FIRST_OFFSET, TestResult, voter};
use futures_util::FutureExt;
use quorate_client::{Client, ListenerKind, OffsetSpec, batch, run};
use std::io::ErrorKind;
use tokio::io::AsyncReadExt;
use tokio::runtime::Builder;
use tokio::task::yield_now;

#[test]
fn documented_example_appends_and_reads_on_every_runtime() -> TestResult {
    let voter = voter().start()?;
    let port = voter.port(1);
    let program = || async move { example::append_and_read(&format!("127.0.0.1:{port}")).await };

    let threads = Builder::new_multi_thread().enable_all().build();
    let threads = threads.expect("a loop");
    let spawned = threads.block_on(async { tokio::spawn(program()).await });
    spawned.expect("a task").expect("on several threads");
    let plain = Builder::new_current_thread().enable_all().build();
    plain
        .expect("a loop")
        .block_on(program())
        .expect("on one thread");
    // The library's runtime is tokio-uring where io_uring is available.
    run(program()).expect("a loop").expect("on the library's");

    let end = threads.block_on(async {
        let bootstrap = [("127.0.0.1".to_owned(), port)];
        let mut client = Client::connect(&bootstrap, ListenerKind::Client).await?;
        client.list_offsets(OffsetSpec::Latest).await
    });
    assert_eq!(end?.0, FIRST_OFFSET + 3 * 2);
    Ok(())
}

/// After an ordinary close, the kernel would still deliver a request that was given up.
#[tokio::test]
async fn abandoned_connection_is_reset() -> TestResult {
    let server = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let connecting = quorate_client::connect(server.local_addr()?.to_string());
    let await_request = async {
        let (mut socket, _) = server.accept().await?;
        socket.read_u8().await.map(|_| socket)
    };
    let mut socket = tokio::select! {
        connected = connecting => panic!("nobody has responded: {:?}", connected.err()),
        socket = await_request => socket?,
    };
    let ended = socket.read_to_end(&mut Vec::new()).await;
    assert_eq!(ended.unwrap_err().kind(), ErrorKind::ConnectionReset);
    Ok(())
}

#[test]
fn memory_stays_bounded_while_the_leader_hangs() -> TestResult {
    let voter = voter().start()?;
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let client = runtime.block_on(quorate_client::connect(voter.bootstrap()))?;
    let value = vec![7; 200_000];
    voter.pause(1)?;
    // Callers abandon 400 MB, and keep waiting with references to 200 MB more.
    let calls = async {
        let mut patient = Vec::new();
        for _ in 0..1000 {
            let mut put = Box::pin(client.put("patient", &value));
            assert!((&mut put).now_or_never().is_none());
            patient.push(put);
            tokio::select! {
                biased;
                _ = client.append(batch([&value])) => {}
                _ = client.put("hasty", &value) => {}
                () = yield_now() => {}
            }
        }
    };
    let peak = allocation_counter::measure(|| runtime.block_on(calls)).bytes_max;
    assert!(peak < 48 << 20, "{peak} bytes");
    Ok(())
}
