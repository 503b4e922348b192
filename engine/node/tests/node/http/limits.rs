//! Outages, unusual clients, and callers that take too much.

use super::one_node;
use crate::common::{Curl, TestResult, WAIT_TIMEOUT, exchange, run, scrape, voters, wait_for};
use serde_json::Value;
use std::io::Write;
use std::net::TcpStream;

#[test]
fn write_that_may_still_commit_is_not_reported_as_refused() -> TestResult {
    let mut voters = voters(3).http().start()?;
    let leader = voters.leader()?.leader_id;
    let curl = Curl::to_node(&voters, leader);
    curl.put("keys/k", "before").json();
    let followers = voters.others(leader);
    voters.kill_all(&followers)?;
    let create = curl.header("If-None-Match: *").header("Idempotency-Key: 1");
    std::thread::scope(|scope| {
        scope.spawn(|| curl.get("keys/k").expect_problem(503, "unavailable"));
        create
            .put("keys/new", "v")
            .expect_problem(504, "outcome_unknown");
    });
    voters.start(followers[0])?;
    wait_for("the retry succeeds", || {
        (create.put("keys/new", "v").status == 200).then_some(())
    });
    let records = &curl.get("log").json()["records"];
    assert_eq!(records.as_array().map(Vec::len), Some(2), "{records}");
    Ok(())
}

#[test]
fn chunked_bodies_upgrade_headers_and_garbage_do_no_harm() -> TestResult {
    let (voter, curl) = one_node()?;
    let value = vec![b'v'; 3 << 20];
    curl.header("Transfer-Encoding: chunked")
        .put("keys/large", &value)
        .json();
    assert!(curl.with(&["--http2"]).get("keys/large").body == value);
    assert!(curl.with(&["--http1.0"]).get("keys/large").body == value);
    curl.put("keys/k", vec![0; 9 << 20])
        .expect_problem(413, "too_large");
    assert_eq!(
        exchange(&voter.http_address(1), b"\0\0\0\x10garbage\r\n\r\n")?.status,
        400
    );

    // Many libraries send the whole body before they read the response.
    let mut eager = TcpStream::connect(voter.http_address(1))?;
    eager.write_all(b"PUT /v1/keys/k HTTP/1.1\r\nContent-Length: 33554432\r\n\r\n")?;
    eager.write_all(&vec![0; 32 << 20])?;
    assert!(std::io::read_to_string(eager)?.starts_with("HTTP/1.1 413"));

    // A body that ends early must not be stored as a shorter value.
    let mut cut = TcpStream::connect(voter.http_address(1))?;
    cut.write_all(b"PUT /v1/keys/k HTTP/1.1\r\nContent-Length: 10\r\n\r\nshort")?;
    cut.shutdown(std::net::Shutdown::Write)?;
    std::io::copy(&mut cut, &mut std::io::sink())?;
    curl.get("keys/k").expect_problem(404, "absent");
    Ok(())
}

#[test]
fn stalled_uploads_exhaust_only_the_large_requests_of_their_caller() -> TestResult {
    let (voter, curl) = one_node()?;
    let stall = |_| {
        let mut stream = TcpStream::connect(voter.http_address(1))?;
        stream.write_all(b"PUT /v1/keys/k HTTP/1.1\r\nContent-Length: 8388608\r\n\r\n")?;
        stream.write_all(&vec![0; (8 << 20) - 1]).map(|()| stream)
    };
    let stalled = (0..8).map(stall).collect::<Result<Vec<_>, _>>()?;
    let large = vec![0; 1 << 20];
    wait_for("the caller's budget is used up", || {
        (curl.put("keys/large", &large).status == 429).then_some(())
    });
    curl.put("keys/small", "v").json();
    curl.with(&["--interface", "127.0.0.2"])
        .put("keys/large", &large)
        .json();
    drop(stalled);
    wait_for("the budget is free", || {
        (curl.put("keys/large", &large).status == 200).then_some(())
    });
    Ok(())
}

#[test]
fn top_names_a_busy_caller_and_metrics_count_its_reads() -> TestResult {
    let (voter, curl) = one_node()?;
    curl.put("keys/k", "v").json();
    curl.get("keys").json();
    curl.get("log").json();
    curl.watch("").next_line();
    let report: Value = std::thread::scope(|scope| {
        let top = voter.client(&["top", "--json", "--interval", "1s"]);
        let top = scope.spawn(|| run(top, "", WAIT_TIMEOUT).expect_success());
        while !top.is_finished() {
            curl.with(&["--interface", "127.0.0.3"]).get("keys/k");
        }
        serde_json::from_str(&top.join().expect("no panic"))
    })?;
    let busy = report["connections"].as_array().expect("a list").iter();
    let mut busy = busy.filter(|line| line["client_id"] == "http from 127.0.0.3");
    assert!(
        busy.any(|line| line["requests_per_s"].as_f64() > Some(0.0)),
        "{report}"
    );
    wait_for("each kind of read is counted", || {
        let samples = scrape(&voter.admin_address(1));
        let count = |kind| samples[&format!("quorate_read_requests_total{{kind=\"{kind}\"}}")];
        ["get", "list", "watch", "log", "offsets"]
            .map(count)
            .iter()
            .all(|count| *count > 0.0)
            .then_some(())
    });
    Ok(())
}
