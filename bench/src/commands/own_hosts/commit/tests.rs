//! Tests of the load generator against a mock server.

use crate::clients::leader::Leader;
use crate::clients::load;
use crate::measure::Plan;
use crate::measure::plan::CommitBudget;
use crate::systems::echo::as_leader;
use crate::systems::echo::server::produce_response;
use quorate_net::connection::{Connection, Limits};
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::apis::api_versions_response;
use quorate_wire::{ApiRequest, ListenerKind};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::Duration;

/// A function that gives the mock server's result for the nth Produce request, counted from 0
/// across all connections.
type ResponseFn = fn(i64) -> (ErrorCode, Offset);

/// Starts a mock server that serves each connection on its own thread.
fn start_server(response: ResponseFn) -> Leader {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let count = Arc::new(AtomicI64::new(0));
    thread::spawn(move || {
        for stream in listener.incoming() {
            let stream = stream.unwrap();
            let count = count.clone();
            thread::spawn(move || serve(stream, &count, response));
        }
    });
    as_leader(address)
}

fn serve(mut stream: TcpStream, count: &AtomicI64, answer: ResponseFn) {
    let mut connection = Connection::new(ListenerKind::Client, Limits::default());
    let mut input = [0; 4096];
    while let Ok(1..) = stream
        .read(&mut input)
        .inspect(|&got| connection.received(&input[..got]))
    {
        while let Some(inbound) = connection.next_request().unwrap() {
            let response = match inbound.request {
                ApiRequest::Produce(request) => {
                    assert_eq!(request.acks, -1);
                    let (error_code, offset) = answer(count.fetch_add(1, Ordering::SeqCst));
                    produce_response(request, error_code, offset).into()
                }
                ApiRequest::ApiVersions(request) => {
                    let version = inbound.header.api_version;
                    api_versions_response(ListenerKind::Client, version, &request).into()
                }
                other => panic!("{other:?}"),
            };
            connection.respond_with(inbound.slot, &response).unwrap();
        }
        while let Some(output) = connection.take_output() {
            let _ = stream.write_all(&output);
        }
    }
}

fn plan(clients: usize) -> Plan {
    Plan {
        record_size: 100,
        warm_up: Duration::from_millis(20),
        ..Plan::closed_loop(clients, 0.2)
    }
}

fn run_until_error(response: ResponseFn) -> String {
    let result = load::run(&start_server(response), &plan(4));
    result.err().expect("the answers were wrong").to_string()
}

#[test]
fn each_client_of_a_closed_loop_commits_repeatedly() {
    let leader = start_server(|n| (ErrorCode::NONE, Offset(n)));
    for clients in [1, 40] {
        let latencies = load::run(&leader, &plan(clients)).unwrap();
        assert!(
            latencies.count() > 5 * clients as u64,
            "{} commits",
            latencies.count()
        );
    }
}

#[test]
fn refused_produce_ends_the_run() {
    let error = run_until_error(|n| match n {
        10 => (ErrorCode::NOT_LEADER_OR_FOLLOWER, Offset(-1)),
        n => (ErrorCode::NONE, Offset(n)),
    });
    assert!(error.contains("has error"), "{error}");
}

#[test]
fn every_due_commit_is_counted_once_across_a_leader_change() {
    let old: ResponseFn = |n| match n {
        0..50 => (ErrorCode::NONE, Offset(n)),
        _ => (ErrorCode::NOT_LEADER_OR_FOLLOWER, Offset(-1)),
    };
    let next = std::cell::Cell::new(old);
    let find = || {
        Ok(start_server(
            next.replace(|n| (ErrorCode::NONE, Offset(100 + n))),
        ))
    };
    let plan = Plan {
        rate: Some(1000.0),
        warm_up: Duration::ZERO,
        ..plan(4)
    };
    assert_eq!(
        load::run_through_elections(&find, &plan).unwrap().count(),
        200
    );
}

#[test]
fn a_decreasing_offset_on_one_connection_fails_the_run() {
    // With more clients, this could be the first offset of its connection.
    let leader = start_server(|n| (ErrorCode::NONE, Offset(if n == 5 { 3 } else { n })));
    let error = load::run(&leader, &plan(1)).err().unwrap().to_string();
    assert!(error.contains("has base offset 3, although"), "{error}");
}

#[test]
fn an_offset_assigned_to_two_commits_fails_the_run() {
    // Every two consecutive commits get the same offset, usually on different connections.
    let error = run_until_error(|n| (ErrorCode::NONE, Offset(n / 2)));
    assert!(
        error.contains("two commits got offset") || error.contains("although"),
        "{error}"
    );
}

/// Acknowledges every request, but stalls for 100 ms on request number 100.
fn respond_with_one_stall(n: i64) -> (ErrorCode, Offset) {
    if n == 100 {
        thread::sleep(Duration::from_millis(100));
    }
    (ErrorCode::NONE, Offset(n))
}

#[test]
fn an_open_loop_charges_a_stall_to_the_commits_that_could_not_be_sent() {
    let late = |rate| {
        let plan = Plan {
            rate,
            warm_up: Duration::ZERO,
            duration: Duration::from_millis(500),
            ..plan(1)
        };
        let commits = load::collect_commits(&start_server(respond_with_one_stall), &plan).unwrap();
        let late = commits.iter().map(|commit| commit.latency);
        late.filter(|latency| *latency > Duration::from_millis(40))
            .count()
    };
    // A busy machine adds its own stalls, but at most 13 stalls of 40 ms fit in the run.
    assert!(late(None) <= 13, "a closed loop waits with the server");
    let open = late(Some(1_000.0));
    // About 60 commits were due during the first 60 ms of the stall.
    assert!(open >= 50, "{open} commits were late");
}

#[test]
fn an_open_loop_that_falls_behind_reports_the_rate_that_it_achieved() {
    let plan = Plan {
        rate: Some(1000.0),
        ..Plan::one_client(1.0)
    };
    // A commit is due every millisecond, but the server finishes one every 10 ms.
    let mut latencies = crate::measure::Latencies::default();
    (0..1000).for_each(|number| latencies.record(Duration::from_millis(10 + 9 * number)));
    assert_eq!(super::summarize("", &plan, &latencies).commits_per_s, 100.0);
}

#[test]
fn only_an_open_loop_that_falls_behind_says_that_its_rate_was_not_reached() {
    let text = |rate, commits, delay_ms: fn(u64) -> u64| {
        let plan = Plan {
            rate,
            catch_up_time_max: rate.map(|_| super::CATCH_UP_TIME_MAX),
            ..Plan::one_client(1.0)
        };
        let latencies = (0..commits).map(|number| Duration::from_millis(delay_ms(number)));
        super::to_text(&super::summarize("", &plan, &latencies.collect()))
    };
    for (rate, commits) in [
        (None, 5),
        (Some(1000.0), 1000),
        (Some(7.5), 7),
        (Some(0.5), 0),
    ] {
        let text = text(rate, commits, |_| 1);
        assert!(!text.contains("not reached"), "{rate:?}: {text}");
    }
    let late = text(Some(1000.0), 1000, |number| number);
    assert!(late.contains("and the commits were sent late"), "{late}");
    let abandoned = text(Some(1000.0), 300, |number| 9 * number);
    assert!(abandoned.contains(" 100 commits/s"), "{abandoned}");
    assert!(
        abandoned.contains("and 700 commits were not sent"),
        "{abandoned}"
    );
}

#[test]
fn a_closed_loop_ends_when_its_budget_runs_out() {
    let leader = start_server(|n| (ErrorCode::NONE, Offset(n)));
    let plan = Plan {
        budget: CommitBudget::new(10),
        warm_up: Duration::ZERO,
        duration: Duration::from_secs(20),
        ..plan(4)
    };
    assert_eq!(load::run(&leader, &plan).unwrap().count(), 10);
    assert!(plan.budget.is_exhausted());
}

#[test]
fn open_loop_begins_no_commit_after_its_budget_is_used_up() {
    static BUDGET: LazyLock<CommitBudget> = LazyLock::new(|| CommitBudget::new(i64::MAX));
    let leader = start_server(|count| {
        BUDGET.exhaust();
        // The first commit stays open, so that the other client has time to begin more.
        if count == 0 {
            thread::sleep(Duration::from_millis(100));
        }
        (ErrorCode::NONE, Offset(count))
    });
    let plan = Plan {
        budget: BUDGET.clone(),
        rate: Some(1000.0),
        warm_up: Duration::ZERO,
        ..plan(2)
    };
    let commits = load::collect_commits(&leader, &plan).unwrap().len();
    assert!((1..=2).contains(&commits), "{commits}");
}
