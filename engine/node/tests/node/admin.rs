//! Tests of the admin listener: health checks, the accuracy of metrics, and malformed requests.

#![allow(clippy::disallowed_methods)] // tests have their own time

use crate::common::stranger::resident_bytes;
use crate::common::{
    HttpResponse, RawClient, Samples, TestResult, WAIT_TIMEOUT, assert_refused, batch,
    committed_bytes, exchange, fault_voters, fixed_voter, get, s, scrape, server, voter, voters,
    wait_for,
};
use rustix::process::Signal;
use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::time::Instant;

fn ready(address: &str) -> Option<HttpResponse> {
    get(address, "/readyz?verbose").ok()
}

/// Waits until `/readyz` responds with `status` and a body that contains `words`.
fn wait_until_ready_says(address: &str, status: u16, words: &str) -> HttpResponse {
    let what = format!("/readyz of {address} says {status} with {words:?}");
    wait_for(&what, || {
        ready(address).filter(|said| said.status == status && said.body.contains(words))
    })
}

#[test]
fn version_output_and_metric_show_the_release_and_git_commit() -> TestResult {
    let voters = voter().start()?;
    let version = crate::common::quorate(&["--version"], "", WAIT_TIMEOUT).expect_success();
    let commit = quorate_observe::version::COMMIT;
    let has_repository = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../.git")).exists();
    assert!(commit.len() == 7 || !has_repository, "{commit:?}");
    let expected = format!("quorate 0.9.0+{commit}");
    assert_eq!(version.trim_end(), expected.trim_end_matches('+'));
    let metrics = get(&voters.admin_address(1), "/metrics")?.body;
    let sample = format!("quorate_build_info{{version=\"0.9.0\",commit=\"{commit}\"}} 1");
    assert!(metrics.contains(&sample), "{metrics}");
    Ok(())
}

#[test]
fn a_node_is_ready_with_a_leader_and_live_without_one() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    for id in 1..=3 {
        voters.wait_for(&format!("node {id} is ready and names the leader"), || {
            let words = format!("node {} leads epoch", voters.try_leader()?.leader_id);
            let HttpResponse { status, body } = ready(&voters.admin_address(id))?;
            (status == 200 && body.contains("ok\n") && body.contains(&words)).then_some(())
        })?;
    }
    let leader = voters.leader()?.leader_id;
    let alone = leader % 3 + 1;
    let admin = voters.admin_address(alone);
    voters.kill_all(&voters.others(alone))?;
    wait_until_ready_says(&admin, 503, "[-]leader: none");
    let live = get(&admin, "/livez").expect("an answer");
    assert_eq!(
        (live.status, &*live.body),
        (200, "ok\n"),
        "nobody need restart it"
    );
    let short = get(&admin, "/readyz").expect("an answer");
    assert!(!short.body.contains("[+]"), "only what is wrong: {short:?}");

    voters.start(leader)?;
    let again = voters.admin_address(leader);
    wait_until_ready_says(&admin, 200, "leads epoch");
    wait_until_ready_says(&again, 200, "leads epoch");
    Ok(())
}

#[test]
fn a_node_that_shuts_down_is_not_ready() -> TestResult {
    let voters = voters(3).start()?;
    let leader = voters.leader()?.leader_id;
    let admin = voters.admin_address(leader);
    wait_until_ready_says(&admin, 200, "[+]high-watermark");
    // With its followers suspended, the leader keeps waiting for a successor during shutdown.
    for follower in voters.others(leader) {
        voters.pause(follower)?;
    }
    voters.signal(leader, Signal::TERM)?;
    let said = wait_until_ready_says(&admin, 503, "[-]running: the node is shutting down");
    assert!(said.body.ends_with("not ok\n"), "{said:?}");
    Ok(())
}

/// Returns the value of a metric. Panics if the metric is missing.
fn sample(samples: &Samples, name: &str) -> f64 {
    let found = samples.get(name);
    *found.unwrap_or_else(|| panic!("{name} is not among {:?}", samples.keys()))
}

/// Conformance 137.
#[test]
fn metrics_agree_with_describe_quorum() -> TestResult {
    let voters = voters(3).start()?;
    let mut client = RawClient::connect(&voters.address(voters.leader()?.leader_id))?;
    for _ in 0..50 {
        client.produce(&batch(b"value")).expect("a commit");
    }
    for id in 1..=3 {
        voters.wait_until_caught_up(id)?;
    }
    let described = voters.leader()?;
    let high_watermark = described.high_watermark.0 as f64;
    let log = committed_bytes(
        &voters.log_dir(described.leader_id),
        described.high_watermark.0,
    );
    let logged_batches = quorate_format::batches(&log).count() as f64;
    let raft = |name: &str| format!("kafka_server_raftmetrics_{name}");
    for id in 1..=3 {
        let leads = id == described.leader_id;
        let what = format!("node {id} knows the high watermark");
        let samples = wait_for(&what, || {
            let samples = scrape(&voters.admin_address(id));
            let known = sample(&samples, &raft("high_watermark"));
            (known == high_watermark).then_some(samples)
        });
        let state = if leads { "leader" } else { "follower" };
        let state = format!("{}{{current_state=\"{state}\"}}", raft("current_state"));
        assert_eq!(sample(&samples, &state), 1.0);
        for (name, value) in [
            ("current_leader", described.leader_id as f64),
            ("current_epoch", f64::from(described.leader_epoch.0)),
            ("log_end_offset", high_watermark),
            ("log_end_epoch", f64::from(described.leader_epoch.0)),
            ("number_unknown_voter_connections", 0.0),
        ] {
            assert_eq!(sample(&samples, &raft(name)), value, "{name} of {id}");
        }
        // A rival candidate in the same epoch has voted for itself.
        let vote = sample(&samples, &raft("current_vote"));
        assert!(
            vote == f64::from(described.leader_id) || vote == f64::from(id),
            "{vote} of {id}"
        );
        let idle = sample(&samples, &raft("poll_idle_ratio_avg"));
        assert!((0.0..=1.0).contains(&idle), "{idle}");
        let groups = sample(&samples, "quorate_log_flush_seconds_count");
        assert!((1.0..=high_watermark).contains(&groups), "{groups}");
        let batches = sample(&samples, "quorate_log_group_batches_sum");
        assert!(batches >= logged_batches, "{batches} of {logged_batches}");
        assert_eq!(sample(&samples, "quorate_conflicts_total"), 0.0);
        if leads {
            check_leader(&samples, high_watermark, logged_batches);
        } else {
            let fetched = sample(&samples, "quorate_fetched_records_total");
            assert!((50.0..=high_watermark).contains(&fetched), "{fetched}");
            assert!(sample(&samples, &raft("fetch_records_rate")) > 0.0);
            let [parts, total] =
                ["flush", "total"].map(|stage| replication_seconds(&samples, stage));
            assert!(0.0 < parts && parts <= total, "{parts} {total}");
        }
    }
    Ok(())
}

/// Returns the total seconds spent in a stage of replication.
fn replication_seconds(samples: &Samples, stage: &str) -> f64 {
    let name = format!("quorate_replicate_stage_seconds_sum{{stage=\"{stage}\"}}");
    sample(samples, &name)
}

/// Checks the metrics of a leader that has appended its control records and 50 client records.
fn check_leader(samples: &Samples, log_end: f64, logged_batches: f64) {
    let records = sample(samples, "quorate_appended_records_total");
    assert!((51.0..=log_end).contains(&records), "{records}");
    // Commits are timed per batch, and a control batch can hold several records.
    let commits = records - (log_end - logged_batches);
    assert_eq!(sample(samples, "quorate_commit_seconds_count"), commits);
    for stage in ["group", "write", "flush", "acknowledge", "answer", "total"] {
        let name = format!("quorate_commit_stage_seconds_count{{stage=\"{stage}\"}}");
        assert_eq!(sample(samples, &name), commits, "{stage}");
    }
    let queue = "quorate_commit_stage_seconds_count{stage=\"queue\"}";
    assert_eq!(sample(samples, queue), 50.0, "what clients sent");
    let total = sample(samples, "quorate_commit_stage_seconds_sum{stage=\"total\"}");
    let commit = sample(samples, "quorate_commit_seconds_sum");
    assert!(total >= commit && commit > 0.0, "{total} {commit}");
    let wire = replication_seconds(samples, "wire");
    assert!(
        0.0 < wire && wire < 2.0 * commit,
        "of two followers: {wire}"
    );
    let average = sample(samples, "kafka_server_raftmetrics_commit_latency_avg");
    let expected = commit / commits * 1000.0;
    assert!(
        (average - expected).abs() < expected / 100.0,
        "{average} {expected}"
    );
    let longest = sample(samples, "kafka_server_raftmetrics_commit_latency_max");
    assert!(longest >= average, "{longest} {average}");
    assert!(sample(samples, "kafka_server_raftmetrics_append_records_rate") > 0.0);
    assert!(sample(samples, "kafka_server_raftmetrics_election_latency_avg") > 0.0);
    let voters = samples.iter().filter(|(name, _)| {
        name.starts_with("quorate_replica_log_end_offset{") && name.contains("kind=\"voter\"")
    });
    let ends: Vec<f64> = voters.map(|(_, end)| *end).collect();
    assert_eq!(ends, [log_end; 3]);
    let won = "quorate_state_changes_total{state=\"leader\",\
               reason=\"a majority voted for this replica\"}";
    assert!(sample(samples, won) >= 1.0);
}

#[test]
fn status_is_the_same_at_every_node() -> TestResult {
    let voters = voters(3).start()?;
    let described = voters.leader()?;
    for id in 1..=3 {
        let what = format!("node {id} shows what the leader knows");
        let status = wait_for(&what, || {
            let said = get(&voters.admin_address(id), "/api/status").ok()?;
            let status: serde_json::Value = serde_json::from_str(&said.body).ok()?;
            let replicas = status["quorum"]["replicas"].as_array()?.clone();
            let caught_up = |one: &serde_json::Value| one["lag"].as_i64() == Some(0);
            // A follower is ready once it has received a high watermark.
            let is_whole = status["ready"] == true
                && status["quorum"]["is_leaders_view"] == true
                && status["quorum"]["high_watermark"].as_i64() >= Some(described.high_watermark.0);
            (is_whole && replicas.len() == 3 && replicas.iter().all(caught_up)).then_some(status)
        });
        assert_eq!(status["quorum"]["leader_id"], described.leader_id);
        assert_eq!(status["node"]["id"], id);
    }
    Ok(())
}

#[test]
fn a_busy_admin_port_is_refused() -> TestResult {
    let voter = fixed_voter().format()?;
    let address = voter.admin_address(1);
    let _taken = TcpListener::bind(&address)?;
    let words = [&*address, "admin.listener", "in use"];
    assert_refused(&server(voter.config(1)), &words);
    Ok(())
}

#[test]
fn admin_port_zero_logs_the_chosen_port_and_none_disables_the_listener() -> TestResult {
    let named = |address: &str| -> TestResult<Option<String>> {
        let setting = format!("admin.listener={address}");
        let mut voter = voter().setting(setting).start()?;
        voter.wait_for_log(1, &["state changed"]);
        let log = voter.log(1);
        let rest = log.split_once("admin listener on http://");
        let named = rest.and_then(|(_, rest)| rest.split('/').next());
        if let Some(address) = named {
            wait_until_ready_says(address, 200, "ok\n");
        }
        voter.stop(1)?;
        Ok(named.map(str::to_owned))
    };
    assert!(named("127.0.0.1:0")?.is_some());
    assert_eq!(named("none")?, None);
    Ok(())
}

#[test]
fn invalid_traffic_on_the_admin_port_does_not_disturb_the_node() -> TestResult {
    let mut voter = voter().start()?;
    let admin = voter.admin_address(1);
    let pid = voter.process(1).expect("it runs");
    wait_until_ready_says(&admin, 200, "ok\n");
    let before = resident_bytes(pid);

    for (bytes, status) in [
        (
            &b"POST /metrics HTTP/1.1\r\nContent-Length: 5\r\n\r\nhello"[..],
            405,
        ),
        (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", 400),
        (
            b"\x00\x00\x00\x14\x00\x12\x00\x03\x00\x00\x00\x01\x00\x01a\x00",
            400,
        ),
        (b"GET /../../etc/passwd HTTP/1.1\r\n\r\n", 404),
        (b"GET /livez HTTP/1.1\r\nA: \xff\xfe\x00\r\n\r\n", 400),
    ] {
        let said = exchange(&admin, bytes).expect("an answer");
        assert_eq!(said.status, status, "{}", String::from_utf8_lossy(bytes));
    }
    let head = exchange(&admin, b"HEAD /livez HTTP/1.1\r\n\r\n").expect("an answer");
    assert_eq!((head.status, &*head.body), (200, ""));
    let mut endless = b"GET / HTTP/1.1\r\n".to_vec();
    endless.extend(b"A: b\r\n".repeat(10_000));
    // The node closes the connection while the client is sending, so the response may be lost.
    if let Ok(said) = exchange(&admin, &endless) {
        assert_eq!(said.status, 431);
    }

    // Stalled and abandoned connections must block neither commits nor health checks.
    let mut slow: Vec<TcpStream> = Vec::new();
    let mut client = RawClient::connect(&voter.address(1))?;
    let begun = Instant::now();
    for round in 0..300 {
        let mut stream = TcpStream::connect(&admin).expect("a connection");
        let _ = stream.write_all(b"GET /metrics HTTP/1.1\r\nX: ");
        if round % 3 != 0 {
            slow.push(stream);
        }
        client.produce(&batch(b"value")).expect("a commit");
        if round % 50 == 0 {
            let live = get(&admin, "/livez").expect("an answer");
            assert_eq!(live.status, 200, "{live:?}");
        }
    }
    let took = begun.elapsed();
    assert!(took < s(60), "300 commits and 7 probes took {took:?}");
    for mut stream in &slow {
        let _ = stream.write_all(b"a");
    }
    let samples = scrape(&admin);
    assert_eq!(sample(&samples, "quorate_ready"), 1.0);
    assert!(
        sample(&samples, "process_open_fds") < 200.0,
        "connections are bounded"
    );
    let grown = resident_bytes(pid).saturating_sub(before) / 1024;
    assert!(grown < 32 * 1024, "memory grew by {grown} KiB");
    voter.stop(1)?;
    Ok(())
}

#[test]
fn http_on_a_kafka_port_is_directed_to_the_admin_listener() -> TestResult {
    let voter = voter().start()?;
    for address in [voter.address(1), voter.peer_address(1)] {
        let response = get(&address, "/metrics")?;
        assert_eq!(response.status, 400);
        assert!(response.body.contains("admin.listener"), "{response:?}");
    }
    voter.wait_for_log(1, &["the request is HTTP"]);
    Ok(())
}
