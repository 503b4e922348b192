//! Tests of a node's log output: its format, its rate limit, and that a slow or closed pipe never
//! blocks the node.

#![allow(clippy::disallowed_methods)] // tests have their own time

use crate::common::{
    RawClient, Samples, TestResult, batch, checks_latency, fixed_voter, get, s, scrape, server,
    voter, wait_for,
};
use quorate_testbed::{Process, Voters};
use rustix::process::Signal;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{ChildStderr, Stdio};
use std::thread;
use std::time::{Duration, Instant};

/// A number of log lines that overflows both the node's queue and the pipe.
const LINES: usize = 6_000;

/// A node whose log output goes to a pipe instead of the cluster's log file.
struct PipedNode {
    child: Process,
    client: String,
    admin: String,
}

impl PipedNode {
    /// Starts the node and waits until it is ready. Also returns the read end of the pipe.
    fn start(voter: &Voters, arguments: &[&str]) -> (Self, ChildStderr) {
        let mut command = voter.node_command(1);
        command.args(arguments);
        let spawned = Process::spawn(command.stdin(Stdio::null()).stderr(Stdio::piped()));
        let mut child = spawned.expect("a server");
        let log = child.stderr.take().expect("piped");
        let piped = Self {
            child,
            client: voter.address(1),
            admin: voter.admin_address(1),
        };
        wait_for("a node that is ready", || {
            assert!(!piped.child.has_exited(), "the node has exited");
            get(&piped.admin, "/readyz")
                .ok()
                .filter(|said| said.status == 200)
        });
        (piped, log)
    }

    /// Appends `count` records sequentially, and returns the 90th percentile of their latency.
    fn commit(&self, count: usize) -> Duration {
        let mut client = RawClient::connect(&self.client).expect("a client listener");
        let commits = (0..count).map(|_| {
            let begun = Instant::now();
            client.produce(&batch(b"value")).expect("a commit");
            begun.elapsed()
        });
        let mut commits: Vec<Duration> = commits.collect();
        commits.sort_unstable();
        commits[commits.len() * 9 / 10]
    }

    /// Opens `count` connections that send an invalid request. Each causes a line at debug level.
    fn cause_lines(&self, count: usize) {
        for _ in 0..count {
            let mut stream = TcpStream::connect(&self.client).expect("a connection");
            let _ = stream.write_all(&[0xff; 8]);
            // Wait until the node closes the connection, which is when it logs the line.
            stream.set_read_timeout(Some(s(5))).expect("a time-out");
            if let Err(error) = stream.read(&mut [0; 8]) {
                let hangs = error.kind() == std::io::ErrorKind::WouldBlock;
                assert!(!hangs, "the node did not hang up within 5 s");
            }
        }
    }

    fn stop(&mut self) -> std::process::ExitStatus {
        self.child.signal(Signal::TERM).expect("a running node");
        wait_for("a graceful stop", || {
            self.child.try_wait().expect("a child")
        })
    }
}

fn dropped_lines(samples: &Samples) -> f64 {
    samples["quorate_logging_dropped_lines_total"]
}

#[test]
fn unread_log_output_blocks_nothing_and_dropped_lines_are_reported_later() -> TestResult {
    let voter = voter().configure()?;
    let (mut piped, log) = PipedNode::start(&voter, &["--log-level", "debug"]);
    let calm = piped.commit(200);
    piped.cause_lines(LINES);
    wait_for("lines are dropped", || {
        (dropped_lines(&scrape(&piped.admin)) > 0.0).then_some(())
    });
    let blocked = piped.commit(200);
    assert!(
        !checks_latency() || blocked < 4 * calm + Duration::from_millis(50),
        "nine in ten commits took {calm:?} at most, and {blocked:?} with the log blocked"
    );

    // Start draining the pipe.
    let (lines_out, lines_in) = std::sync::mpsc::channel();
    let reader = thread::spawn(move || {
        for line in BufReader::new(log).lines().map_while(Result::ok) {
            let _ = lines_out.send(line);
        }
    });
    let notice = lines_in
        .iter()
        .find(|line| line.contains("log lines are missing here"))
        .expect("the place where lines are missing");
    assert!(notice.contains("WARN quorate::logging"), "{notice}");
    assert!(piped.stop().success());
    let last: Vec<String> = lines_in.iter().collect();
    assert!(
        last.iter().any(|line| line.contains("shutting down")),
        "what comes after a drop is there again: {last:?}"
    );
    reader.join().expect("a reader");
    Ok(())
}

#[test]
fn node_exits_even_if_its_log_output_is_not_read() -> TestResult {
    let voter = voter().configure()?;
    let (mut piped, log) = PipedNode::start(&voter, &["--log-level", "debug"]);
    piped.cause_lines(LINES);
    assert!(piped.stop().success());
    drop(log);
    Ok(())
}

#[test]
fn node_keeps_running_when_its_log_pipe_closes() -> TestResult {
    let voter = voter().configure()?;
    let (mut piped, log) = PipedNode::start(&voter, &["--log-level", "debug"]);
    drop(log);
    piped.cause_lines(100);
    piped.commit(20);
    assert!(piped.stop().success());
    Ok(())
}

#[test]
fn json_log_lines_are_objects_with_level_and_reason() -> TestResult {
    let voter = fixed_voter().format()?;
    let (mut piped, mut log) = PipedNode::start(&voter, &["--log-format", "json"]);
    assert!(piped.stop().success());
    let mut text = String::new();
    log.read_to_string(&mut text).expect("a log");
    let lines: Vec<serde_json::Value> = text
        .lines()
        .map(|line| serde_json::from_str(line).expect(line))
        .collect();
    let changes = lines
        .iter()
        .filter(|line| line["fields"]["message"] == "state changed");
    let reasons: Vec<&str> = changes
        .map(|line| line["fields"]["reason"].as_str().expect("a reason"))
        .collect();
    assert!(reasons.contains(&"this is the only voter"), "{reasons:?}");
    assert!(lines.iter().all(|line| line["level"].is_string()));
    Ok(())
}

#[test]
fn slow_commit_is_logged_with_its_stage() -> TestResult {
    // Committing 4 MB takes longer than 1 ms on any real disk.
    let voter = voter().setting("commit.slow.ms=1").configure()?;
    let (mut piped, log) = PipedNode::start(&voter, &[]);
    let mut lines = BufReader::new(log).lines().map_while(Result::ok);
    let big = batch(&vec![b'x'; 4_000_000]);
    let mut client = RawClient::connect(&piped.client).expect("a client listener");
    client.produce(&big).expect("a commit");
    let line = lines.find(|line| line.contains("a commit was slow"));
    let line = line.expect("a line about it");
    for word in ["WARN", "total_ms=", "stage=", "stage_ms="] {
        assert!(line.contains(word), "{line}");
    }
    wait_for("the slow commit is counted", || {
        (scrape(&piped.admin)["quorate_slow_commits_total"] >= 1.0).then_some(())
    });
    assert!(piped.stop().success());
    Ok(())
}

#[test]
fn fatal_error_is_the_last_log_line() -> TestResult {
    let voter = fixed_voter().configure()?;
    let finished = server(voter.config(1));
    assert_eq!(finished.status.code(), Some(1));
    let last = finished.stderr.lines().last().unwrap_or_default();
    assert!(last.starts_with("quorate: "), "{finished:?}");
    Ok(())
}

#[test]
fn invalid_connections_cannot_flood_the_log_output() -> TestResult {
    let voter = voter().configure()?;
    let begun = Instant::now();
    let (mut piped, mut log) = PipedNode::start(&voter, &[]);
    piped.cause_lines(500);
    let broken = "quorate_connections_broken_total{listener=\"client\",loop=\"raft\"}";
    wait_for("all of them are counted", || {
        (scrape(&piped.admin)[broken] >= 500.0).then_some(())
    });
    assert!(piped.stop().success());
    let intervals = begun.elapsed().as_secs() / 10 + 1;
    let mut text = String::new();
    log.read_to_string(&mut text).expect("a log");
    let told = text
        .lines()
        .filter(|line| line.contains("closing a connection that sent an invalid request"));
    let told: Vec<&str> = told.collect();
    assert!(told.len() as u64 <= 5 * intervals, "{} lines", told.len());
    assert!(
        told.iter().all(|line| line.contains("peer=127.0.0.1:")),
        "{told:?}"
    );
    Ok(())
}
