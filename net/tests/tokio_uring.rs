//! Tests the client library on tokio-uring. The tests are reported as ignored if io_uring is
//! unavailable.

#[macro_use]
#[path = "../../engine/ring/tests/common/harness.rs"]
mod harness;

// Only the helpers of these modules are used here. Their tests run in the `quick` binary.
#[allow(dead_code, unused_imports)]
#[path = "connections/client_loops.rs"]
mod client_loops;
#[allow(dead_code)]
#[path = "connections/scripted.rs"]
mod scripted;

use client_loops::{connect, make_every_call, serve};
use quorate_client::{OffsetSpec, run};
use quorate_raft::Offset;
use scripted::Port;
use std::process::ExitCode;

fn main() -> ExitCode {
    harness::run([tests![IO_URING:
        task_of_a_tokio_uring_loop_uses_a_client_although_it_is_not_local,
        every_call_works_on_a_tokio_uring_loop_of_the_application,
    ]])
}

fn task_of_a_tokio_uring_loop_uses_a_client_although_it_is_not_local() {
    let port = Port::open();
    let bootstrap = [port.address()];
    serve(port, |_| false);
    let spawned = run(async {
        let task = tokio::spawn(async move {
            let mut client = connect(&bootstrap).await;
            client.list_offsets(OffsetSpec::Latest).await
        });
        task.await.expect("the task")
    });
    assert_eq!(spawned.expect("a loop").expect("an answer"), Offset(7));
}

fn every_call_works_on_a_tokio_uring_loop_of_the_application() {
    tokio_uring::start(make_every_call()).expect("every call succeeds");
}
