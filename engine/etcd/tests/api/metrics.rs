//! Tests of the Prometheus metrics and the health probes.

use crate::common::assert_has;
use crate::common::members::Members;
use quorate_testbed::FailureDetection;
use std::collections::BTreeSet;

/// Returns the value of a metric. `series` must include the labels exactly as `/metrics` prints
/// them.
fn value(members: &Members, member: u16, series: &str) -> Option<f64> {
    let page = members.curl(member, "/metrics", "");
    let start = format!("{series} ");
    let found = page.lines().find_map(|line| line.strip_prefix(&start))?;
    Some(found.parse().unwrap())
}

/// Returns a member's ID in hexadecimal, as etcdctl prints it.
fn id_of(members: &Members, member: u16) -> String {
    let status = members.session(member).call("status {}").unwrap();
    let id = status["header"]["member_id"].as_str().unwrap();
    format!("{:x}", id.parse::<u64>().unwrap())
}

/// Sends a JSON request to member 0, and asserts that it succeeds.
fn post(members: &Members, path: &str, request: &str) {
    let response = members.curl(0, &format!("/v3/{path}"), request);
    assert!(response.ends_with("200"), "{path}: {response}");
}

#[test]
fn counters_track_client_traffic_and_disk_writes() {
    let members = Members::new(1, "").started();
    let session = members.session(0);
    let read = || {
        [
            "etcd_network_client_grpc_received_bytes_total",
            "etcd_network_client_grpc_sent_bytes_total",
            "etcd_disk_wal_fsync_duration_seconds_count",
            "etcd_disk_backend_commit_duration_seconds_count",
        ]
        .map(|name| members.wait_for(name, || value(&members, 0, name)))
    };
    let before = read();
    session.fill(10, 10_000);
    for _ in 0..3 {
        session.call("get {key: k, end: l}").unwrap();
    }
    let after = read();
    let [received, sent, syncs, writes] = [0, 1, 2, 3].map(|one| after[one] - before[one]);
    assert!((100e3..110e3).contains(&received), "{received}");
    assert!((300e3..310e3).contains(&sent), "{sent}");
    assert!(syncs >= 10.0 && writes >= 10.0, "{syncs} {writes}");

    let page = members.curl(0, "/metrics", "");
    let id = id_of(&members, 0);
    for part in [
        &format!("\netcd_server_id{{server_id=\"{id}\"}} 1\n"),
        "\netcd_cluster_version{cluster_version=\"3.7\"} 1\n",
        "\nquorate_etcd_state_version 4\n",
        "\netcd_mvcc_put_total 10\n",
        "\netcd_server_proposals_pending 0\n",
        "\netcd_debugging_mvcc_keys_total 10\n",
        "\nprocess_resident_memory_bytes ",
        "\nprocess_max_fds ",
    ] {
        assert_has(&page, part);
    }
    // Go's parser refuses a page that declares a metric twice.
    let mut declared = BTreeSet::new();
    for line in page.lines().filter(|line| line.starts_with("# TYPE ")) {
        assert!(declared.insert(line.split(' ').nth(2)), "{line}");
    }
}

#[test]
fn peer_failure_metrics_distinguish_hung_dead_and_removed_members() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Fixed)
        .started();
    let [leader, follower, victim] = members.roles();
    let id = id_of(&members, victim);
    let failures = format!("etcd_network_peer_sent_failures_total{{To=\"{id}\"}}");
    let trips = format!("etcd_network_peer_round_trip_time_seconds_count{{To=\"{id}\"}}");
    let grows = |members: &Members, member, series: &str| {
        let before = value(members, member, series).unwrap_or(0.0);
        members.wait_for(series, || {
            value(members, member, series).filter(|now| *now > before)
        });
    };
    members.session(leader).fill(10, 10_000);
    for (member, series, least) in [
        (leader, "etcd_network_peer_sent_bytes_total", 200e3),
        (follower, "etcd_network_peer_received_bytes_total", 100e3),
        (follower, &trips, 1.0),
    ] {
        members.wait_for(series, || {
            value(&members, member, series).filter(|now| *now >= least)
        });
    }
    members.pause(victim);
    members.wait_for("a failure on a leader", || {
        let mut both = [leader, follower].into_iter();
        both.find(|member| value(&members, *member, &failures) > Some(0.0))
    });
    members.kill(victim);
    grows(&members, follower, &failures);

    let remove = format!("{{\"ID\":{}}}", u64::from_str_radix(&id, 16).unwrap());
    members.wait_for("the end of its series", || {
        members.curl(leader, "/v3/cluster/member/remove", &remove);
        let page = members.curl(follower, "/metrics", "");
        (page.contains("{To=") && !page.contains(&id)).then_some(())
    });
}

#[test]
fn unauthenticated_peer_port_metric_appears_only_while_auth_is_enabled() {
    let members = Members::new(1, "").started();
    let open = format!("quorate_etcd_open_peer_port{{url={:?}}}", members.url(100));
    let read = || [&*open, "etcd_debugging_auth_revision"].map(|one| value(&members, 0, one));
    assert_eq!(read(), [None, Some(1.0)]);
    let root = r#"{"name":"root","options":{"no_password":true}}"#;
    post(&members, "auth/user/add", root);
    let grant = r#"{"user":"root","role":"root"}"#;
    post(&members, "auth/user/grant", grant);
    post(&members, "auth/enable", "{}");
    assert_eq!(read(), [Some(1.0), Some(3.0)]);
    assert_eq!(members.curl(0, "/readyz", ""), "ok\n200");
}

#[test]
fn health_probes_list_their_checks_and_fail_on_a_non_excluded_alarm() {
    let members = Members::new(1, "").started();
    let shows = |cases: &[(&str, &str)]| {
        for (path, page) in cases {
            assert_eq!(members.curl(0, path, ""), *page, "{path}");
        }
    };
    let others =
        "[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner ok\n[+]peer_url ok\n";
    let healthy = r#"{"health":"true","reason":""}200"#;
    let missing = "404 page not found\n404";
    shows(&[
        (
            "/readyz?verbose",
            &format!("[+]data_corruption ok\n{others}ok\n200"),
        ),
        ("/livez?verbose=true", "[+]serializable_read ok\nok\n200"),
        ("/livez?verbose&exclude=serializable_read", "ok\n200"),
        ("/livez/serializable_read", "ok\n200"),
        ("/readyz/non_learner?verbose", "[+]non_learner ok\nok\n200"),
        ("/readyz?exclude=unknown", "ok\n200"),
        ("/livez/non_learner", missing),
        ("/readyz/", missing),
        ("/readyznon_learner", missing),
    ]);
    let raise = |kind| {
        let request = format!(r#"{{"action":"ACTIVATE","memberID":1,"alarm":"{kind}"}}"#);
        post(&members, "maintenance/alarm", &request);
    };
    let alarmed = |kind| format!(r#"{{"health":"false","reason":"ALARM {kind}"}}503"#);
    raise("NOSPACE");
    shows(&[
        ("/health", &alarmed("NOSPACE")),
        ("/health?exclude=NOSPACE", healthy),
        ("/readyz", "ok\n200"),
    ]);
    raise("CORRUPT");
    let failed = "[-]data_corruption failed: alarm activated: CORRUPT\n";
    shows(&[
        ("/health?exclude=NOSPACE", &alarmed("CORRUPT")),
        ("/health?exclude=CORRUPT", &alarmed("NOSPACE")),
        ("/health?exclude=CORRUPT&exclude=NOSPACE", healthy),
        ("/readyz", &format!("{failed}{others}503")),
        ("/readyz/data_corruption", &format!("{failed}503")),
        ("/readyz/linearizable_read", "ok\n200"),
        ("/readyz?exclude=data_corruption", "ok\n200"),
        ("/livez", "ok\n200"),
    ]);
}

#[test]
fn quorum_loss_fails_only_the_linearizable_read_check_and_metrics_are_still_served() {
    let mut members = Members::new(3, "").detection(FailureDetection::Default);
    members.start(0);
    let page = members.wait_for("the probe", || {
        let page = members.curl(0, "/readyz?exclude=non_learner", "");
        page.ends_with("503").then_some(page)
    });
    assert_has(
        &page,
        "[+]serializable_read ok\n[-]linearizable_read failed: ",
    );
    let excluded = "/readyz?exclude=non_learner&exclude=linearizable_read";
    assert_eq!(members.curl(0, excluded, ""), "ok\n200");
    assert_has(&members.curl(0, "/health", ""), "RAFT NO LEADER");
    assert_has(&members.curl(0, "/health?serializable=true", ""), "200");
    assert_eq!(value(&members, 0, "etcd_server_has_leader"), Some(0.0));
    members.wait_for("the engine's metrics", || {
        value(&members, 0, "process_resident_memory_bytes")
    });
}
