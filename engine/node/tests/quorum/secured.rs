//! Tests TLS listeners, logins and permissions, with users and ACL rules in files.

#![allow(clippy::disallowed_methods)] // These tests use real time.

use crate::common::{
    AuthMethod, Dev, FailureDetection, Load, QUORATE, Secured, TestResult, WAIT_TIMEOUT, call,
    fault_voters, quorate, read_all, run, s, scrape, scratch_dir, voters, wait_for,
};
use quorate_client as client;
use quorate_client::{Client, ClientError, ClientOptions, Search};
use quorate_format::{BatchBuilder, NewRecord};
use quorate_raft::ErrorCode;
use quorate_wire::ListenerKind;
use quorate_wire::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use quorate_wire::metadata::{MetadataRequest, MetadataResponse, MetadataTopicRequest};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};

const SCRAM: AuthMethod = AuthMethod::Login("SCRAM-SHA-256");

const AUTH_METHODS: [AuthMethod; 4] = [
    SCRAM,
    AuthMethod::Login("SCRAM-SHA-512"),
    AuthMethod::Login("PLAIN"),
    AuthMethod::Certificate,
];

/// The number of records that each client appends.
const RECORDS: usize = 300;
/// The total number of acknowledged records after which the leader is killed.
const RECORDS_BEFORE: usize = 400;

fn address(text: &str) -> (String, u16) {
    let (host, port) = text.rsplit_once(':').expect("a port");
    (host.to_owned(), port.parse().expect("a port"))
}

#[test]
fn clients_of_every_auth_method_survive_a_leader_kill() -> TestResult {
    let mut secured = Secured::of(fault_voters(3))?;
    let acked = AtomicUsize::new(0);
    let clients = AUTH_METHODS.map(|way| (way, secured.bootstrap(way), secured.security(way)));
    let old = secured.voters.leader()?;
    thread::scope(|scope| -> TestResult {
        let append = |(way, bootstrap, security): (AuthMethod, String, TestResult<_>)| {
            let bootstrap: Vec<_> = bootstrap.split(',').map(address).collect();
            let acked = &acked;
            let kind = ListenerKind::Client;
            let search = Search::default();
            let done = client::run(async {
                let options = ClientOptions::default();
                let security = security?;
                let client = Client::builder(&bootstrap, kind)
                    .options(options)
                    .search(search)
                    .security(security)
                    .connect();
                let mut client = client.await?;
                for number in 0..RECORDS {
                    let mut batch = BatchBuilder::produced();
                    let value = format!("{way:?} {number}");
                    batch.push(NewRecord::value(1, value.as_bytes()));
                    client.produce(batch.build().into()).await?;
                    acked.fetch_add(1, Ordering::Relaxed);
                    // A client is redirected only to listeners of the kind that it connected to.
                    let leader = client.leader_address().expect("connected").clone();
                    assert!(bootstrap.contains(&(leader.host, leader.port)), "{way:?}");
                }
                TestResult::Ok(())
            });
            done.expect("a loop").expect("no error");
        };
        for client in clients {
            scope.spawn(move || append(client));
        }
        wait_for("enough records", || {
            (acked.load(Ordering::Relaxed) >= RECORDS_BEFORE).then_some(())
        });
        secured.voters.kill(old.leader_id)?;
        Ok(())
    })?;
    let records = read_all(&secured.voters.bootstrap());
    let values: Vec<_> = records
        .iter()
        .filter_map(|record| record.value.as_deref())
        .collect();
    for way in AUTH_METHODS {
        for number in 0..RECORDS {
            let value = format!("{way:?} {number}");
            assert!(
                values.contains(&value.as_bytes()),
                "{value} was acknowledged and is not there"
            );
        }
    }
    Ok(())
}

/// Sends one of `bytes` per second, and returns how long the node keeps the connection open.
fn linger(address: &str, bytes: &[u8]) -> Duration {
    let mut stream = TcpStream::connect(address).expect("a connection");
    stream.set_read_timeout(Some(s(1))).expect("a limit");
    let begun = Instant::now();
    let mut bytes = bytes.iter();
    while begun.elapsed() < s(30) {
        if let Some(byte) = bytes.next() {
            let _ = stream.write_all(&[*byte]);
        }
        match stream.read(&mut [0; 100]) {
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {}
            _ => break,
        }
    }
    begun.elapsed()
}

#[test]
fn refused_client_gets_the_reason_and_other_clients_are_unaffected() -> TestResult {
    let mut secured = Secured::of(voters(3).failure_detection(FailureDetection::Fixed))?;
    let load = Load::start(&secured.voters.bootstrap(), 1);
    let first = |way| secured.voters.listener(1, way);
    let slow = thread::scope(|scope| -> TestResult<_> {
        let secure = first("SECURE");
        let mutual = first("MUTUAL");
        // These bytes start a TLS handshake that is never completed.
        let hello = [&[0x16, 3, 1, 1, 0, 1, 0, 0, 0xfc][..], &[3; 60]].concat();
        let silent = scope.spawn(move || linger(&secure, &[]));
        let slow = scope.spawn(move || linger(&mutual, &hello));
        let good = secured.settings(SCRAM);
        let refused = |name: &str, settings: &str, address: &str| -> TestResult<String> {
            let path = secured.file(name);
            fs::write(&path, settings)?;
            let mut tail = Command::new(QUORATE);
            tail.args(["tail", "--bootstrap-server", address, "--command-config"])
                .arg(path);
            let finished = run(tail, "", WAIT_TIMEOUT);
            assert!(!finished.status.success(), "{name}");
            assert!(
                !finished.stderr.contains("alice's secret"),
                "{name}: {}",
                finished.stderr
            );
            Ok(finished.stderr)
        };
        let wrong = good.replace("alice's secret", "a guess");
        let login = refused("wrong", &wrong, &first("SECURE"))?;
        assert!(login.contains("refuses the login"), "{login}");
        let plain = refused("plain", "", &first("SECURE"))?;
        assert!(plain.contains("the bytes belong to TLS"), "{plain}");
        let encrypted = refused("encrypted", &good, &first("CLIENT"))?;
        assert!(
            encrypted.contains("Check that its listener is encrypted"),
            "{encrypted}"
        );
        let without = good.replace("SASL_SSL", "SSL");
        let certificate = refused("without", &without, &first("MUTUAL"))?;
        assert!(
            certificate.contains("asks for a client certificate"),
            "{certificate}"
        );
        Ok([silent, slow].map(|one| one.join().expect("no panic")))
    })?;
    for lasted in slow {
        assert!((s(9)..s(20)).contains(&lasted), "{lasted:?}");
    }
    load.finish();
    for part in [
        "has another password",
        "does not use TLS",
        "it has no certificate",
        "did not finish the TLS handshake",
        "the bytes belong to TLS",
    ] {
        secured.voters.wait_for_log(1, &[part]);
    }
    secured.voters.stop(1)?;
    let log = secured.voters.log(1);
    assert!(!log.contains("alice's secret") && !log.contains("a guess"));
    Ok(())
}

fn certificate_days(secured: &Secured) -> i64 {
    let page = scrape(&secured.voters.admin_address(1));
    let found = page
        .iter()
        .find(|(name, _)| name.contains("quorate_certificate_days"));
    found.map_or(-1, |(_, days)| *days as i64)
}

fn make_certificate(secured: &Secured, days: &str) -> TestResult<Vec<u8>> {
    let dir = scratch_dir();
    for name in ["ca.pem", "ca-key.pem"] {
        fs::copy(secured.file(name), dir.path().join(name))?;
    }
    let mut certs = Command::new(QUORATE);
    certs.args([
        "certs",
        "--node",
        "localhost,127.0.0.1",
        "--days",
        days,
        "--dir",
    ]);
    certs.arg(dir.path());
    run(certs, "", WAIT_TIMEOUT).expect_success();
    Ok(fs::read(dir.path().join("localhost.pem"))?)
}

#[test]
fn certificates_and_users_change_without_a_restart() -> TestResult {
    let secured = Secured::of(voters(3).failure_detection(FailureDetection::Fixed))?;
    assert_eq!(certificate_days(&secured), 824);
    let path = secured.file("localhost.pem");
    let loaded = |days| {
        wait_for("the new certificate", || {
            (certificate_days(&secured) == days).then_some(())
        })
    };
    fs::write(&path, make_certificate(&secured, "100")?)?;
    loaded(99);
    fs::write(&path, "no certificate")?;
    secured.voters.wait_for_log(1, &["The previous ones stay"]);
    assert_eq!(certificate_days(&secured), 99);
    run(secured.client(SCRAM, &["tail"])?, "", WAIT_TIMEOUT).expect_success();
    fs::write(&path, make_certificate(&secured, "10")?)?;
    for id in secured.voters.ids() {
        secured.voters.signal(id, rustix::process::Signal::HUP)?;
    }
    loaded(9);
    secured
        .voters
        .wait_for_log(1, &["the certificate expires soon"]);

    let servers = secured.voters.bootstrap();
    let add = ["user", "add", "bob", "--bootstrap-server", &servers];
    let refused = quorate(&add, "bob's secret\n", WAIT_TIMEOUT).stderr;
    assert!(refused.contains("quorate security switch"), "{refused}");
    secured.switch();
    quorate(&add, "bob's secret\n", WAIT_TIMEOUT).expect_success();
    let rule = "allow READ topic * User:bob";
    quorate(
        &["acl", "add", rule, "--bootstrap-server", &servers],
        "",
        WAIT_TIMEOUT,
    )
    .expect_success();
    let settings = secured.settings(SCRAM);
    let settings = settings
        .replace("alice's secret", "bob's secret")
        .replace("alice", "bob");
    fs::write(secured.file("bob"), settings)?;
    let as_bob = |arguments: &[&str], input| -> crate::common::CommandResult {
        let mut command = Command::new(QUORATE);
        command
            .args(arguments)
            .args(["--bootstrap-server", &secured.bootstrap(SCRAM)]);
        command.arg("--command-config").arg(secured.file("bob"));
        run(command, input, WAIT_TIMEOUT)
    };
    as_bob(&["tail"], "").expect_success();
    let refused = as_bob(&["append"], "x\n").stderr;
    assert!(refused.contains("TOPIC_AUTHORIZATION_FAILED"), "{refused}");
    let refused = as_bob(&["quorum", "describe"], "").stderr;
    assert!(
        refused.contains("CLUSTER_AUTHORIZATION_FAILED"),
        "{refused}"
    );
    // A user who may alter the cluster can find the leader without a permission on the topic.
    for (what, rule) in [("remove", rule), ("add", "allow ALTER cluster * User:bob")] {
        let command = ["acl", what, rule, "--bootstrap-server", &servers];
        quorate(&command, "", WAIT_TIMEOUT).expect_success();
    }
    as_bob(&["quorum", "describe"], "").expect_success();
    let users = as_bob(&["user", "list"], "").expect_success();
    assert!(
        users.contains("bob   SCRAM-SHA-256, SCRAM-SHA-512"),
        "{users}"
    );
    quorate(
        &["user", "remove", "bob", "--bootstrap-server", &servers],
        "",
        WAIT_TIMEOUT,
    )
    .expect_success();
    let refused = as_bob(&["tail"], "").stderr;
    assert!(refused.contains("refuses the login"), "{refused}");
    Ok(())
}

#[test]
fn client_without_permissions_gets_addresses_but_no_topic_and_no_records() -> TestResult {
    let mut secured = Secured::format(voters(3).failure_detection(FailureDetection::Fixed))?;
    for id in 1..=3 {
        secured.voters.set(id, "super.users=User:localhost")?;
        let rules = "allow ALL topic * User:*\nallow ALL cluster * User:*\n";
        fs::write(secured.voters.data_dir(id).join("acls.txt"), rules)?;
    }
    secured.voters.start_all()?;
    secured.switch();
    let leader = secured.voters.leader()?.leader_id;
    let servers = secured.voters.bootstrap();
    let (_, port) = address(&secured.voters.listener(leader, "CLIENT"));
    let deny = |operation: &str| {
        let rule = format!("deny {operation} topic * User:ANONYMOUS");
        quorate(
            &["acl", "add", &rule, "--bootstrap-server", &servers],
            "",
            WAIT_TIMEOUT,
        )
        .expect_success();
    };
    let metadata = |topics| {
        call::<MetadataResponse>(
            port,
            MetadataRequest {
                topics,
                ..Default::default()
            },
        )
    };
    wait_for("the leader lists all nodes", || {
        (metadata(None).brokers.len() == 3).then_some(())
    });
    let topic_id = metadata(None).topics[0].topic_id;

    // The permission is revoked while the Fetch is waiting for records.
    let partition = FetchPartition {
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    let topics = vec![FetchTopic {
        topic_id,
        partitions: vec![partition],
        ..Default::default()
    }];
    let fetch = FetchRequest {
        max_wait_ms: 30_000,
        min_bytes: 10_000,
        topics,
        ..Default::default()
    };
    let fetching = thread::spawn(move || call::<FetchResponse>(port, fetch));
    wait_for("the waiting Fetch", || {
        let page = scrape(&secured.voters.admin_address(leader));
        page.iter()
            .any(|(name, count)| name.contains("consumer_fetches") && *count > 0.0)
            .then_some(())
    });
    deny("READ");
    run(
        secured.client(SCRAM, &["append"])?,
        &"x".repeat(10_000),
        WAIT_TIMEOUT,
    )
    .expect_success();
    let fetched = fetching.join().expect("a response");
    let partition = &fetched.responses[0].partitions[0];
    assert_eq!(partition.error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    assert!(partition.records.concat().is_empty());

    deny("DESCRIBE");
    let all = metadata(None);
    assert_eq!((all.brokers.len(), all.topics), (3, Vec::new()));
    let by_id = MetadataTopicRequest {
        topic_id,
        name: None,
    };
    let topic = metadata(Some(vec![by_id])).topics.remove(0);
    assert_eq!(topic.error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    assert_eq!((topic.name, topic.partitions), (None, Vec::new()));
    Ok(())
}

#[test]
fn acls_that_would_lock_out_a_voter_are_refused() -> TestResult {
    const RULE: &str = "allow CLUSTER_ACTION cluster * User:two\n";
    let mut secured = Secured::of(voters(3).failure_detection(FailureDetection::Fixed))?;
    let mut certs = Command::new(QUORATE);
    certs.args(["certs", "--node", "two,localhost,127.0.0.1", "--dir"]);
    certs.arg(secured.file(""));
    run(certs, "", WAIT_TIMEOUT).expect_success();
    let rules = |secured: &Secured, id| secured.voters.data_dir(id).join("acls.txt");
    let others = fs::read_to_string(rules(&secured, 1))?;
    for id in secured.voters.ids() {
        fs::write(rules(&secured, id), format!("{others}{RULE}"))?;
    }
    for id in secured.voters.ids() {
        secured.voters.wait_for_log(id, &["3 rules"]);
    }
    let store = format!(
        "ssl.keystore.location={}",
        secured.file("two.pem").display()
    );
    secured.voters.stop(2)?;
    secured.voters.set(2, &store)?;
    secured.voters.restart(2)?;
    secured.voters.append("one\n")?;
    secured.voters.wait_until_caught_up(2)?;
    // Two followers might never connect to each other, so one of the two nodes must be the leader.
    let peer = match secured.voters.leader()?.leader_id {
        2 => 1,
        leader => leader,
    };
    fs::write(rules(&secured, peer), &others)?;
    let fault = "the ACLs deny CLUSTER_ACTION to User:two, which is node 2";
    secured.voters.wait_for_log(peer, &[fault]);
    // A starting node accepts such rules, because it does not know the voter's principal yet.
    for id in [1, 3] {
        fs::write(rules(&secured, id), &others)?;
        secured.voters.stop(id)?;
        secured.voters.restart(id)?;
    }
    let fault = "its ACLs deny CLUSTER_ACTION to this node";
    secured.voters.wait_for_log(2, &[fault]);
    Ok(())
}

#[test]
fn secure_dev_cluster_can_add_a_node() -> TestResult {
    let dir = scratch_dir();
    let dev = Dev::start(dir.path(), 3, |command| {
        command.arg("--secure");
    })?;
    let settings = dir.path().join("data/certs/client.properties");
    let client = |command: &str, input: &str| {
        let mut client = Command::new(QUORATE);
        client.args(command.split(' '));
        client.args(["--bootstrap-server", &dev.voters[0].address]);
        client.arg("--command-config").arg(&settings);
        run(client, input, WAIT_TIMEOUT).expect_success()
    };
    client("append", "secured\n");
    client("user add bob", "secret\n");
    let file = |id: u8, name: &str| dir.path().join(format!("data/voter-{id}/{name}"));
    let add = || {
        let mut add = Command::new(QUORATE);
        add.args(["dev", "--add-voter", "--dir"])
            .arg(dir.path().join("data"));
        run(add, "", WAIT_TIMEOUT)
    };
    for id in 1..=3 {
        fs::write(file(id, "acls.txt"), "allow READ topic * User:bob\n")?;
    }
    for (name, line, words) in [
        ("acls.txt", "deny READ topic * User:bob\n", "differ"),
        (
            "server.properties",
            "sasl.enabled.mechanisms=SCRAM-SHA-256\n",
            "were edited",
        ),
    ] {
        let text = fs::read_to_string(file(2, name))?;
        fs::write(file(2, name), text.clone() + line)?;
        let refused = add();
        assert!(
            refused.stderr.contains(words) && !file(4, "").exists(),
            "{refused:?}"
        );
        fs::write(file(2, name), text)?;
    }
    add().expect_success();
    for name in ["users.txt", "acls.txt"] {
        assert_eq!(fs::read(file(4, name))?, fs::read(file(1, name))?, "{name}");
    }
    let quorum = client("quorum describe", "");
    assert!(quorum.contains("\n    4  "), "{quorum}");
    assert!(client("tail", "").contains("secured"));
    let append = ["append", "--bootstrap-server", &dev.voters[0].address];
    assert!(!quorate(&append, "plain\n", WAIT_TIMEOUT).status.success());
    Ok(())
}

/// The voter set in the log has one address per voter, so the migration cannot use a second port.
#[test]
fn controller_listeners_become_encrypted_node_by_node() -> TestResult {
    let dir = scratch_dir();
    let mut certs = Command::new(QUORATE);
    certs
        .args(["certs", "--node", "node,127.0.0.1", "--dir"])
        .arg(dir.path());
    run(certs, "", WAIT_TIMEOUT).expect_success();
    let mut voters = fault_voters(3).start()?;
    let load = Load::start_idempotent(&voters.bootstrap(), 2);
    let dir = dir.path().display();
    let encrypted = format!(
        "listener.security.protocol.map=CONTROLLER:SSL,CLIENT:PLAINTEXT\nssl.client.auth=required\n\
         ssl.keystore.location={dir}/node.pem\nssl.truststore.location={dir}/ca.pem\n\
         quorate.plaintext.peers=true"
    );
    for settings in [encrypted.as_str(), "quorate.plaintext.peers="] {
        for id in [1, 2, 3] {
            load.wait_for_acks(50);
            voters.stop(id)?;
            voters.set(id, settings)?;
            voters.restart(id)?;
        }
    }
    load.wait_for_acks(50);
    let report = load.finish();
    report.assert_each_once(&read_all(&voters.bootstrap()));
    let peer = voters.peer_address(1);
    let plain = quorate(
        &["quorum", "describe", "--bootstrap-controller", &peer],
        "",
        WAIT_TIMEOUT,
    );
    assert!(
        plain.stderr.contains("the bytes belong to TLS"),
        "{}",
        plain.stderr
    );
    Ok(())
}

#[test]
fn command_survives_a_failed_handshake_with_one_bootstrap_server() -> TestResult {
    let secured = Secured::start(1)?;
    let broken = std::net::TcpListener::bind("127.0.0.1:0")?;
    let servers = format!("{},{}", broken.local_addr()?, secured.bootstrap(SCRAM));
    let server = thread::spawn(move || {
        let (mut stream, _) = broken.accept()?;
        stream.write_all(b"this is no certificate")?;
        stream.read_to_end(&mut Vec::new())
    });
    fs::write(secured.file("alice"), secured.settings(SCRAM))?;
    let mut tail = Command::new(QUORATE);
    tail.args(["tail", "--bootstrap-server", &servers, "--command-config"]);
    tail.arg(secured.file("alice"));
    run(tail, "", WAIT_TIMEOUT).expect_success();
    let _ = server.join().expect("it was asked");
    Ok(())
}

#[test]
fn cli_command_succeeds_although_one_follower_lacks_the_acl_or_user() -> TestResult {
    let mut secured = Secured::start(3)?;
    let leader = secured.voters.leader()?.leader_id;
    let follower = leader % 3 + 1;
    let servers = [follower, leader].map(|id| secured.voters.listener(id, SCRAM.listener()));
    secured.voters.wait_until_caught_up(follower)?;
    for name in ["acls.txt", "users.txt"] {
        secured.voters.stop(follower)?;
        fs::write(secured.voters.data_dir(follower).join(name), "")?;
        secured.voters.restart(follower)?;
        secured.voters.wait_until_caught_up(follower)?;
        let mut append = Command::new(QUORATE);
        append.args(["append", "--bootstrap-server", &servers.join(",")]);
        append
            .arg("--command-config")
            .arg(secured.settings_file(SCRAM)?);
        run(append, "line\n", WAIT_TIMEOUT).expect_success();
    }
    Ok(())
}

#[tokio::test]
async fn append_outcome_is_unknown_if_its_retry_fails_authorization() -> TestResult {
    let mut secured = Secured::start(1)?;
    let bootstrap = [address(&secured.bootstrap(SCRAM))];
    let client = Client::builder(&bootstrap, ListenerKind::Client);
    let mut client = client.security(secured.security(SCRAM)?).connect().await?;
    let voters = &mut secured.voters;
    let mut append = async || {
        let mut batch = BatchBuilder::produced();
        batch.push(NewRecord::value(1, b"line"));
        let error = client
            .produce(batch.build().into())
            .await
            .expect_err("it is denied");
        assert_eq!(
            error.error_code(),
            Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED)
        );
        error
    };
    voters.pause(1)?;
    let revoke = async {
        tokio::task::yield_now().await;
        voters.kill(1)?;
        fs::write(
            voters.data_dir(1).join("acls.txt"),
            "allow READ topic * alice\n",
        )?;
        TestResult::Ok(voters.restart(1)?)
    };
    let (retried, revoked) = tokio::join!(append(), revoke);
    revoked?;
    assert!(matches!(retried, ClientError::GaveUp { .. }), "{retried}");
    assert!(matches!(append().await, ClientError::Server { .. }));
    Ok(())
}

#[test]
fn cli_learns_the_topic_from_the_leader_if_the_bootstrap_node_hides_it() -> TestResult {
    let mut secured =
        Secured::format(voters(1).observers(1).setting("quorum.topic.name=settings"))?;
    fs::write(secured.voters.data_dir(2).join("acls.txt"), "")?;
    for id in [1, 2] {
        secured.voters.start(id)?;
    }
    let observer = secured.voters.listener(2, SCRAM.listener());
    let settings = secured.settings_file(SCRAM)?;
    // The observer must find its leader first.
    wait_for("an append", || {
        let mut append = Command::new(QUORATE);
        append
            .args([
                "append",
                "--bootstrap-server",
                &observer,
                "--command-config",
            ])
            .arg(&settings);
        run(append, "line\n", WAIT_TIMEOUT)
            .status
            .success()
            .then_some(())
    });
    Ok(())
}
