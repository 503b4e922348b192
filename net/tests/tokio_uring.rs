//! Tests the client library on tokio-uring. The tests are reported as ignored if io_uring is
//! unavailable.

#[macro_use]
#[path = "../../engine/ring/tests/common/harness.rs"]
mod harness;

// Only the helpers of these modules are used here. Their tests run in the `quick` binary.
#[allow(dead_code, unused_imports)]
#[path = "connections/client_loops.rs"]
mod client_loops;
#[allow(dead_code, deprecated, unused_imports)]
#[path = "connections/client_released.rs"]
mod client_released;
#[allow(dead_code)]
#[path = "connections/scripted.rs"]
mod scripted;

use client_loops::{connect, serve};
use client_released::{make_every_call, node};
use quorate_client::{OffsetSpec, run};
use quorate_raft::Offset;
use scripted::Port;
use std::process::ExitCode;

fn main() -> ExitCode {
    harness::run([tests![IO_URING:
        task_of_a_tokio_uring_loop_uses_a_client_although_it_is_not_local,
        released_program_runs_on_its_own_tokio_uring_loop,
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

fn released_program_runs_on_its_own_tokio_uring_loop() {
    let node = node();
    tokio_uring::start(make_every_call(&node)).expect("every call succeeds");
}
