//! Tests the client on each supported async runtime. The client must be able to move between
//! threads, and a cancelled call must not leave a stale response behind, nor a dropped client a
//! task.

use super::scripted::{
    Port, Reply, cluster, epoch_ended, fetched, listed, metadata, options, produced, quorum,
};
use bytes::Bytes;
use quorate_client::{Client, ClientError, ClientOptions, OffsetSpec, run};
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::{ApiRequest, ListenerKind};
use std::fs;
use std::net::TcpStream;
use std::rc::Rc;
use std::time::Duration;
use tokio::runtime::{Builder, Handle};
use tokio::time::timeout;

/// Runs `work` on a current-thread and a multi-thread tokio runtime, and on the library's own
/// runtime, which is tokio-uring where io_uring is available.
fn on_each_loop(work: impl AsyncFn()) {
    let plain = Builder::new_current_thread().enable_all().build();
    plain.expect("a loop").block_on(work());
    let threads = Builder::new_multi_thread().enable_all().build();
    threads.expect("a loop").block_on(work());
    run(work()).expect("a loop");
}

/// Starts a scripted leader that responds to every request except those matching `is_lost`.
pub fn serve(port: Port, is_lost: fn(&ApiRequest) -> bool) {
    let ports = [port.number()];
    port.serve(ListenerKind::Client, move |request| match request {
        request if is_lost(request) => Reply::Silence,
        ApiRequest::Produce(_) => produced(ErrorCode::NONE, 42),
        ApiRequest::Fetch(_) => fetched(&["records"]),
        ApiRequest::ListOffsets(_) => listed(7),
        ApiRequest::DescribeQuorum(_) => quorum(1),
        ApiRequest::DescribeCluster(_) => cluster(&ports, 1),
        _ => metadata(&ports, 1),
    });
}

pub async fn connect(bootstrap: &[(String, u16)]) -> Client {
    let client = Client::builder(bootstrap, ListenerKind::Client)
        .options(options())
        .connect()
        .await;
    client.expect("a leader")
}

#[test]
fn spawned_clients_work_on_all_threads_of_a_tokio_loop() {
    let runtime = Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .expect("a loop");
    runtime.block_on(async {
        let tasks = (0..8).map(|_| {
            let port = Port::open();
            let bootstrap = [port.address()];
            serve(port, |_| false);
            tokio::spawn(async move {
                let mut client = connect(&bootstrap).await;
                let batches = vec![Bytes::from_static(b"batch"); 20];
                let mut acks = 0;
                client.produce_many(&batches, |_, _| acks += 1).await?;
                assert_eq!(acks, 20);
                let again = tokio::spawn(async move {
                    client.fetch(Offset(2), 100, 4096).await?;
                    client.list_offsets(OffsetSpec::Latest).await
                });
                again.await.expect("the second task")
            })
        });
        for task in tasks.collect::<Vec<_>>() {
            let offset: Result<Offset, ClientError> = task.await.expect("the first task");
            assert_eq!(offset.expect("an answer"), Offset(7));
        }
    });
}

/// Checks that a cancelled long poll does not hold up the calls after it.
#[test]
fn call_after_a_cancelled_long_poll_succeeds_on_a_new_connection() {
    on_each_loop(async || {
        let port = Port::open();
        let bootstrap = [port.address()];
        serve(port, |request| matches!(request, ApiRequest::Fetch(_)));
        let mut client = connect(&bootstrap).await;
        for _ in 0..3 {
            let call = client.fetch(Offset(2), 60_000, 4096);
            let cancelled = timeout(Duration::from_millis(10), call).await;
            assert!(cancelled.is_err(), "nobody answers a Fetch");
            let offset = client.list_offsets(OffsetSpec::Latest).await;
            assert_eq!(offset.expect("an answer"), Offset(7));
        }
        drop(client);
        let ended = async {
            while Handle::current().metrics().num_alive_tasks() > 0 {
                tokio::task::yield_now().await;
            }
        };
        timeout(Duration::from_secs(15), ended)
            .await
            .expect("the tasks end with their client");
    });
}

#[test]
fn call_that_is_cancelled_at_any_moment_does_not_disturb_the_next() {
    on_each_loop(async || {
        let port = Port::open();
        let bootstrap = [port.address()];
        serve(port, |_| false);
        let mut client = connect(&bootstrap).await;
        let batches = vec![Bytes::from(vec![7; 100_000]); 8];
        for moment in 0..40 {
            let limit = Duration::from_micros(100 * moment);
            // Some calls complete before the timeout.
            let _ = timeout(limit, client.produce_many(&batches, |_, _| ())).await;
            let offset = client.list_offsets(OffsetSpec::Latest).await;
            assert_eq!(offset.expect("an answer"), Offset(7), "after {limit:?}");
        }
    });
}

/// Returns the number of local sockets that are still connecting to `port` (state `SYN_SENT`).
fn attempts_at(port: u16) -> usize {
    let table = fs::read_to_string("/proc/self/net/tcp").expect("the kernel's table");
    let remote = format!(":{port:04X}");
    let waits = |line: &&str| {
        let mut fields = line.split_whitespace().skip(2);
        fields.next().is_some_and(|to| to.ends_with(&remote)) && fields.next() == Some("02")
    };
    table.lines().filter(waits).count()
}

#[test]
fn connect_timeout_also_aborts_the_kernels_connection_attempt() {
    let port = Port::open();
    let bootstrap = [port.address()];
    port.take_one_connection();
    let _taken = TcpStream::connect(("127.0.0.1", port.number())).expect("the one");
    on_each_loop(async || {
        let options = ClientOptions {
            answer_timeout: Duration::from_millis(40),
            deadline: Duration::from_millis(100),
            ..options()
        };
        let connecting = Client::builder(&bootstrap, ListenerKind::Client)
            .options(options)
            .connect()
            .await;
        let error = connecting.expect_err("there is no room").to_string();
        assert!(error.contains("gave up"), "{error}");
        assert_eq!(attempts_at(port.number()), 0, "{error}");
    });
}

/// Calls each low-level request method of the client, from a future that is not `Send`.
pub async fn make_every_call() -> Result<(), ClientError> {
    let on_this_thread = Rc::new(());
    let port = Port::open();
    let (number, bootstrap) = (port.number(), [port.address()]);
    serve(port, |_| false);
    let mut client = connect(&bootstrap).await;
    assert_eq!(client.leader_address().expect("connected").port, number);
    let ack = client.produce(Bytes::from_static(b"batch")).await?;
    assert_eq!(ack.base_offset, Offset(42));
    let batches = [Bytes::from_static(b"one"), Bytes::from_static(b"two")];
    let mut acks = Vec::new();
    let on_ack = |index, ack| acks.push((index, ack));
    client.produce_many(&batches, on_ack).await?;
    assert_eq!(acks, [(0, ack), (1, ack)]);
    assert_eq!(client.fetch(Offset(2), 100, 4096).await?.records, "records");
    assert_eq!(client.list_offsets(OffsetSpec::Earliest).await?, Offset(7));
    let described = client.describe_quorum().await?;
    assert_eq!(described.topics[0].partitions[0].leader_id, 1);
    assert_eq!(client.describe_cluster().await?.controller_id, 1);

    let port = Port::open();
    let (ports, bootstrap) = ([port.number()], [port.address()]);
    port.serve(ListenerKind::Controller, move |request| match request {
        ApiRequest::DescribeQuorum(_) => quorum(1),
        ApiRequest::EndQuorumEpoch(_) => epoch_ended(),
        _ => cluster(&ports, 1),
    });
    let builder = Client::builder(&bootstrap, ListenerKind::Controller).options(options());
    builder.connect().await?.end_epoch(1).await?;
    drop(on_this_thread);
    Ok(())
}

#[test]
fn every_call_works_on_each_loop_from_a_future_that_is_not_send() {
    on_each_loop(async || make_every_call().await.expect("every call succeeds"));
}

#[test]
fn client_keeps_its_connection_from_one_loop_to_the_next() {
    let port = Port::open();
    let (ports, bootstrap) = ([port.number()], [port.address()]);
    let requests = port.serve(ListenerKind::Client, move |request| match request {
        ApiRequest::ListOffsets(_) => listed(7),
        _ => metadata(&ports, 1),
    });
    let mut client = run(connect(&bootstrap)).expect("a loop");
    for _ in 0..3 {
        let offset = run(client.list_offsets(OffsetSpec::Latest)).expect("a loop");
        assert_eq!(offset.expect("an answer"), Offset(7));
    }
    let searches = requests
        .try_iter()
        .filter(|request| matches!(request, ApiRequest::Metadata(_)));
    assert_eq!(
        searches.count(),
        1,
        "one connection, one search for the leader"
    );
}
