//! Tests the client library against a real node, on each supported async runtime.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

/// The example from the documentation of `quorate-client`.
#[allow(dead_code)] // its `main`, which wants the default port
#[path = "../../../../client/examples/append_and_read.rs"]
mod example;

use crate::common::{FIRST_OFFSET, TestResult, voter};
use quorate_client::{Client, ListenerKind, OffsetSpec, run};
use tokio::runtime::Builder;

#[test]
fn documented_program_appends_and_reads_on_every_loop() -> TestResult {
    let voter = voter().start()?;
    let port = voter.port(1);
    let program = || example::append_and_read("127.0.0.1", port);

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
