//! Access control when the user and ACL files are missing, differ between nodes, or change.

#![allow(clippy::disallowed_methods)] // times of the harness

use crate::common::{
    AuthMethod, FailureDetection, PASSWORD, QUORATE, Secured, TestResult, WAIT_TIMEOUT,
    assert_refused, call, fixed_voter, fixed_voters, get, quorate, run, s, scrape, scratch_dir,
    voters, wait_for,
};
use quorate_config::meta_properties::{FROM_QUORUM, Meta};
use quorate_net::access::check_node_identity;
use quorate_net::blocking_client::BlockingClient;
use quorate_raft::{DirectoryId, ErrorCode};
use quorate_security::ClientSecurity;
use quorate_wire::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use quorate_wire::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use quorate_wire::remove_raft_voter::RemoveRaftVoterRequest;
use quorate_wire::{ApiRequest, ApiResponse};
use rustix::process::Signal;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

const PLAIN: AuthMethod = AuthMethod::Login("PLAIN");

fn connect(secured: &Secured, id: i32, security: &ClientSecurity) -> io::Result<BlockingClient> {
    let address = secured.voters.listener(id, PLAIN.listener());
    let (host, port) = address.rsplit_once(':').expect("a port");
    BlockingClient::connect(host, port.parse().expect("a port"), "test", s(20), security)
}

fn ask(secured: &Secured, id: i32, request: ApiRequest) -> TestResult<ApiResponse> {
    Ok(connect(secured, id, &secured.security(PLAIN)?)?.ask(&request)?)
}

fn wait_until_ready(secured: &Secured, id: i32, status: u16) -> String {
    wait_for("the readiness", || {
        let ready = get(&secured.voters.admin_address(id), "/readyz?verbose").ok()?;
        let is_locked = ready.body.contains("[-]security");
        (ready.status == status && is_locked == (status != 200)).then_some(ready.body)
    })
}

fn set_rules(secured: &Secured, id: i32, rules: &str) -> TestResult {
    fs::write(secured.voters.data_dir(id).join("acls.txt"), rules)?;
    secured.voters.signal(id, Signal::HUP)?;
    secured
        .voters
        .wait_for_log(id, &[&format!("{} rules", rules.lines().count())]);
    Ok(())
}

#[test]
fn lost_acl_file_grants_no_access_and_a_lost_users_file_is_not_recreated() -> TestResult {
    let mut secured = Secured::start(1)?;
    secured
        .voters
        .set(1, "allow.everyone.if.no.acl.found=true")?;
    let dir = secured.voters.data_dir(1);
    let kept = secured.file("acls.txt");
    secured.voters.stop(1)?;
    fs::copy(dir.join("acls.txt"), &kept)?;
    fs::remove_file(dir.join("acls.txt"))?;
    secured.voters.start(1)?;
    let said = wait_until_ready(&secured, 1, 503);
    assert!(said.contains("acls.txt is missing"), "{said}");
    assert!(connect(&secured, 1, &secured.security(PLAIN)?).is_err());
    fs::copy(&kept, dir.join("acls.txt"))?;
    wait_until_ready(&secured, 1, 200);
    secured.voters.append("one\n")?;

    let users = dir.join("users.txt");
    fs::remove_file(&users)?;
    let mut local = Command::new(QUORATE);
    local.args(["user", "add", "bob", "--file"]).arg(&users);
    let remote = secured.voters.client(&["user", "add", "bob"]);
    for add in [remote, local] {
        assert!(!run(add, "secret\n", WAIT_TIMEOUT).status.success());
    }
    assert!(!users.exists());
    wait_until_ready(&secured, 1, 503);
    secured
        .voters
        .wait_for_log(1, &["this node cannot serve clients"]);
    Ok(())
}

#[test]
fn voter_with_a_new_disk_leads_only_after_its_security_files_are_copied() -> TestResult {
    let mut secured = Secured::of(fixed_voters(3).failure_detection(FailureDetection::Fixed))?;
    secured.voters.stop(3)?;
    let dir = secured.voters.data_dir(3);
    for name in ["users.txt", "acls.txt", "quorate-security"] {
        fs::remove_file(dir.join(name))?;
    }
    secured.voters.start(3)?;
    let said = wait_until_ready(&secured, 3, 503);
    assert!(
        said.contains("users.txt and") && said.contains("security copy"),
        "{said}"
    );
    wait_for("the note of the lock", || {
        fs::metadata(dir.join("quorate-security")).ok()
    });
    let mut add = Command::new(QUORATE);
    add.args(["user", "add", "bob", "--file"])
        .arg(dir.join("users.txt"));
    assert!(!run(add, "secret\n", WAIT_TIMEOUT).status.success());
    secured.voters.append("one\n")?;
    secured.voters.wait_until_caught_up(3)?;
    let transfer = |secured: &Secured| {
        let mut command = Command::new(QUORATE);
        let controllers = [1, 2].map(|id| secured.voters.peer_address(id)).join(",");
        let settings = secured.file("node.properties");
        let stores = ["keystore", "truststore"]
            .into_iter()
            .zip(["localhost.pem", "ca.pem"]);
        let stores = stores.map(|(store, name)| {
            format!("ssl.{store}.location={}\n", secured.file(name).display())
        });
        fs::write(
            &settings,
            stores.collect::<String>() + "security.protocol=SSL",
        )
        .expect("a file");
        command.args([
            "quorum",
            "transfer",
            "--to",
            "3",
            "--bootstrap-controller",
            &controllers,
        ]);
        command.arg("--command-config").arg(settings);
        run(command, "", WAIT_TIMEOUT)
    };
    let epoch = secured.voters.leader()?.leader_epoch;
    assert_refused(&transfer(&secured), &["is locked"]);
    assert_eq!(secured.voters.leader()?.leader_epoch, epoch);
    wait_for("the leader's report", || {
        let said = run(
            secured.voters.client(&["quorum", "describe"]),
            "",
            WAIT_TIMEOUT,
        );
        said.stdout.contains("the node is locked").then_some(())
    });
    assert!(!dir.join("users.txt").exists());

    let copy = |from: &str| {
        let mut copy = Command::new(QUORATE);
        copy.args(["security", "copy", "--from", from, "--config"]);
        copy.arg(secured.voters.config(3));
        run(copy, "", WAIT_TIMEOUT)
    };
    assert!(
        !copy(&secured.voters.address(1)).status.success(),
        "it has no TLS"
    );
    let meta = Meta::read(&dir)?;
    let mut stranger = Meta::read(&dir)?.expect("a directory");
    stranger.cluster_id = "AAAAAAAAAAAAAAAAAAAABw".to_owned();
    stranger.write(&dir, 0)?;
    assert_refused(&copy(&secured.voters.peer_address(1)), &["another cluster"]);
    FROM_QUORUM.clone_into(&mut stranger.cluster_id);
    stranger.write(&dir, 0)?;
    let unlisted = secured
        .voters
        .peer_address(1)
        .replace("127.0.0.1", "localhost");
    copy(&unlisted).expect_success();
    meta.expect("a directory").write(&dir, 0)?;
    copy(&secured.voters.peer_address(1)).expect_success();
    for name in ["users.txt", "acls.txt"] {
        let original = secured.voters.data_dir(1).join(name);
        assert_eq!(fs::read(dir.join(name))?, fs::read(original)?);
    }
    wait_until_ready(&secured, 3, 200);
    wait_for("the transfer", || {
        transfer(&secured).status.success().then_some(())
    });
    run(secured.client(PLAIN, &["append"])?, "two\n", WAIT_TIMEOUT).expect_success();
    Ok(())
}

#[test]
fn node_without_an_authorizer_cannot_serve_or_vote_in_a_quorum_with_acls() -> TestResult {
    let mut secured = Secured::of(
        fixed_voters(2)
            .failure_detection(FailureDetection::Fixed)
            .observers(1),
    )?;
    run(
        secured.voters.client(&["quorum", "upgrade"]),
        "",
        WAIT_TIMEOUT,
    )
    .expect_success();
    secured.voters.stop(3)?;
    let dir = secured.voters.data_dir(3);
    let config = secured.voters.config(3).to_owned();
    fs::remove_file(dir.join("quorate-security"))?;
    fs::remove_file(dir.join("quorate-enforced"))?;
    fs::remove_file(secured.voters.log_dir(3).join("quorate-enforced"))?;
    let whole = fs::read_to_string(&config)?;
    fs::write(&config, whole.replace("authorizer.class.name", "#"))?;
    secured.voters.start(3)?;
    let said = wait_until_ready(&secured, 3, 503);
    assert!(said.contains("authorizer.class.name is missing"), "{said}");
    assert!(connect(&secured, 3, &secured.security(PLAIN)?).is_err());

    secured.voters.append("one\n")?;
    secured.voters.wait_until_caught_up(3)?;
    let grow = |secured: &Secured| {
        let words = ["quorum", "reassign", "--voters", "1,2,3", "--wait"];
        run(secured.voters.client(&words), "", WAIT_TIMEOUT)
    };
    assert_refused(&grow(&secured), &["are locked", ": 3."]);
    fs::write(&config, whole)?;
    secured.voters.stop(3)?;
    secured.voters.start(3)?;
    wait_until_ready(&secured, 3, 200);
    grow(&secured).expect_success();
    Ok(())
}

#[test]
fn voter_restarted_without_its_authorizer_cannot_change_users_or_lead() -> TestResult {
    let mut secured = Secured::of(fixed_voters(3).failure_detection(FailureDetection::Fixed))?;
    secured.voters.stop(3)?;
    secured.voters.append("without it\n")?;
    let config = secured.voters.config(3);
    let whole = fs::read_to_string(config)?;
    fs::write(
        config,
        whole.replace(
            "authorizer.class.name",
            "quorate.security.downgrade=true\n#",
        ),
    )?;
    secured.voters.start(3)?;
    secured.voters.append("one\n")?;
    secured.voters.wait_until_caught_up(3)?;
    wait_until_ready(&secured, 3, 200);
    let users = fs::read(secured.voters.data_dir(3).join("users.txt"))?;
    let add = secured.client(PLAIN, &["user", "add", "admin"])?;
    assert!(!run(add, "guess\n", WAIT_TIMEOUT).status.success());
    assert_eq!(
        fs::read(secured.voters.data_dir(3).join("users.txt"))?,
        users
    );
    // Node 3 only contacts the other follower during an election.
    let leader = secured.voters.leader()?.leader_id;
    secured.voters.kill(leader)?;
    secured.voters.wait_for_log(3, &["most voters may have it"]);
    Ok(())
}

#[test]
fn leader_authorizes_a_forwarded_request_with_its_own_acls() -> TestResult {
    const MAY_ALTER: &str = "allow ALTER cluster * alice\n";
    let secured = Secured::start(3)?;
    let leader = secured.voters.leader()?.leader_id;
    let follower = secured.voters.others(leader)[0];
    set_rules(&secured, follower, MAY_ALTER)?;
    let remove = || -> TestResult<ErrorCode> {
        let request = RemoveRaftVoterRequest {
            voter_id: 9,
            voter_directory_id: DirectoryId([9; 16]),
            ..Default::default()
        };
        match ask(&secured, follower, request.into())? {
            ApiResponse::RemoveRaftVoter(response) => Ok(response.error_code),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(remove()?, ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    let line = ["denied a request", "User:alice", "127.0.0.1", "ALTER"];
    secured.voters.wait_for_log(leader, &line);
    let metrics = scrape(&secured.voters.admin_address(leader));
    assert_eq!(metrics["quorate_requests_denied_total"], 1.0);
    set_rules(&secured, leader, MAY_ALTER)?;
    assert_ne!(remove()?, ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    Ok(())
}

#[test]
fn unprivileged_user_can_describe_the_cluster_and_failed_logins_are_delayed() -> TestResult {
    let secured = Secured::start(1)?;
    set_rules(&secured, 1, "")?;
    let response = ask(&secured, 1, DescribeClusterRequest::default().into())?;
    assert!(matches!(response, ApiResponse::DescribeCluster(one) if one.brokers.len() == 1));

    let wrong = secured.file("wrong.properties");
    fs::write(&wrong, secured.settings(PLAIN).replace("secret", "guess"))?;
    let wrong = ClientSecurity::from_file(&wrong)?;
    let begun = Instant::now();
    let error = connect(&secured, 1, &wrong)
        .err()
        .expect("a refusal")
        .to_string();
    assert!(error.contains("refuses the login"), "{error}");
    assert!(begun.elapsed() >= Duration::from_millis(100));
    let metrics = scrape(&secured.voters.admin_address(1));
    assert_eq!(metrics["quorate_logins_failed_total"], 1.0);
    Ok(())
}

#[test]
fn access_change_is_synchronous_and_removing_a_missing_entry_fails() -> TestResult {
    let secured = Secured::with_access_in_log(1)?;
    let client =
        |arguments: &[&str], input| run(secured.voters.client(arguments), input, WAIT_TIMEOUT);
    thread::scope(|scope| {
        for name in ["a", "b", "c", "d"] {
            scope.spawn(move || {
                for _ in 0..5 {
                    client(&["user", "add", name], "x\n").expect_success();
                }
            });
        }
    });
    assert_eq!(
        client(&["user", "list"], "")
            .expect_success()
            .lines()
            .count(),
        5
    );
    client(&["user", "add", "alice"], "another\n").expect_success();
    assert!(connect(&secured, 1, &secured.security(PLAIN)?).is_err());

    let refused = client(&["acl", "add", "deny READ topic:other * a"], "");
    assert!(
        refused.stderr.contains("has no effect"),
        "{}",
        refused.stderr
    );
    let refused = client(&["acl", "add", "deny READ topic * User:CN=eve"], "");
    assert!(refused.stderr.contains("this user User:eve"), "{refused:?}");
    for arguments in [
        ["user", "remove", "e"],
        ["acl", "remove", "allow READ topic * e"],
    ] {
        let ended = client(&arguments, "");
        assert!(!ended.status.success() && !ended.stdout.contains("changed"));
    }
    client(&["user", "remove", "a"], "").expect_success();
    Ok(())
}

#[test]
fn concurrent_acl_commands_on_one_file_lose_no_rule() -> TestResult {
    let dir = scratch_dir();
    let file = &dir.path().join("acls.txt").display().to_string();
    let acl = |verb, user: u32| {
        let rule = format!("deny ALL topic * User:u{user} # left");
        quorate(&["acl", verb, &rule, "--file", file], "", WAIT_TIMEOUT)
    };
    thread::scope(|scope| {
        for user in 0..16 {
            scope.spawn(move || acl("add", user).expect_success());
        }
    });
    let rules = fs::read_to_string(file)?;
    assert_eq!(rules.lines().count(), 16);
    assert!(rules.contains("User:u7\n"), "{rules}");
    assert!(acl("remove", 16).stderr.contains("it has no ACL"));
    Ok(())
}

#[test]
fn user_changes_its_own_password() -> TestResult {
    let secured = Secured::start(1)?;
    set_rules(
        &secured,
        1,
        "allow ALTER cluster * alice\nallow ALL topic * alice\nallow ALL topic * bob",
    )?;
    secured.switch();
    let mut add = Command::new(QUORATE);
    add.args([
        "user",
        "add",
        "alice",
        "--bootstrap-server",
        &secured.bootstrap(PLAIN),
    ]);
    add.arg("--command-config")
        .arg(secured.settings_file(PLAIN)?);
    assert_eq!(
        run(add, "another\n", WAIT_TIMEOUT).expect_success(),
        "committed the change\n"
    );
    let changed = secured.file("changed.properties");
    fs::write(
        &changed,
        secured.settings(PLAIN).replace(PASSWORD, "another"),
    )?;
    let mut client = connect(&secured, 1, &ClientSecurity::from_file(&changed)?)?;
    client.ask(&DescribeClusterRequest::default().into())?;
    let with_old_password = connect(&secured, 1, &secured.security(PLAIN)?);
    let error = with_old_password.err().expect("a refusal").to_string();
    assert!(error.contains("refuses the login"), "{error}");
    Ok(())
}

#[test]
fn idle_node_rejects_requests_after_the_sasl_session_expires() -> TestResult {
    let mut secured = Secured::start(1)?;
    secured.voters.set(1, "connections.max.reauth.ms=300")?;
    secured.voters.stop(1)?;
    secured.voters.start(1)?;
    wait_until_ready(&secured, 1, 200);
    for _ in 0..4 {
        let mut client = connect(&secured, 1, &secured.security(PLAIN)?)?;
        // Elapsed time is the input: the session must outlive its lifetime of 300 ms.
        thread::sleep(Duration::from_millis(320));
        let response = client.ask(&DescribeClusterRequest::default().into());
        assert!(response.is_err(), "{response:?}");
    }
    Ok(())
}

#[test]
fn acl_list_shows_the_rules_of_the_leader() -> TestResult {
    let mut secured = Secured::of(fixed_voters(3).failure_detection(FailureDetection::Fixed))?;
    if secured.voters.leader()?.leader_id == 1 {
        secured.voters.stop(1)?;
        secured.voters.leader()?;
        secured.voters.start(1)?;
    }
    let leader = wait_for("another leader than 1", || {
        Some(secured.voters.try_leader()?.leader_id).filter(|id| *id != 1)
    });
    let file = secured.voters.data_dir(leader).join("acls.txt");
    let rule = "deny DESCRIBE topic * User:alice";
    set_rules(
        &secured,
        leader,
        &format!("{}\n{rule}\n", fs::read_to_string(file)?.trim()),
    )?;
    let listed = run(secured.voters.client(&["acl", "list"]), "", WAIT_TIMEOUT).expect_success();
    assert!(listed.contains(rule), "{listed}");
    Ok(())
}

#[test]
fn request_forwarded_to_a_hung_leader_ends_at_the_next_election() -> TestResult {
    let secured = Secured::of(fixed_voters(3).failure_detection(FailureDetection::Fixed))?;
    let leader = secured.voters.leader()?.leader_id;
    let follower = secured.voters.others(leader)[0];
    secured.voters.wait_until_caught_up(follower)?;
    set_rules(&secured, follower, "allow ALTER cluster * alice\n")?;
    let mut client = connect(&secured, follower, &secured.security(PLAIN)?)?;
    secured.voters.pause(leader)?;
    // The client's timeout is shorter than the forwarding timeout, so only the election can cause a
    // response.
    let response = client.ask(&RemoveRaftVoterRequest::default().into())?;
    let ApiResponse::RemoveRaftVoter(response) = response else {
        panic!("{response:?}");
    };
    assert_eq!(response.error_code, ErrorCode::NOT_CONTROLLER);
    Ok(())
}

#[test]
fn cli_detects_that_the_wrong_node_answers_at_a_voters_address() -> TestResult {
    let voter = voters(1).start()?;
    let ours = &*voter.cluster_id();
    let address = ("127.0.0.1".to_owned(), voter.port(1));
    let history = wait_for("the history has an id", || {
        let own: DescribeClusterResponse = call(address.1, DescribeClusterRequest::default());
        Some(own.history_id).filter(|id| *id != 0)
    });
    let check = |cluster: &str, history_id, id| {
        let cluster = DescribeClusterResponse {
            cluster_id: cluster.to_owned(),
            history_id,
            ..Default::default()
        };
        check_node_identity(&address, &cluster, id, &ClientSecurity::default())
    };
    check(ours, history, 1)?;
    for (cluster, history, id, found) in [
        (ours, history, 2, "node 1"),
        ("theirs", history, 1, &*format!("cluster {ours}")),
        (ours, history ^ 1, 1, "history of this quorum"),
    ] {
        let error = check(cluster, history, id)
            .expect_err("another node")
            .to_string();
        assert!(error.contains(&format!("{found} responds")), "{error}");
    }
    Ok(())
}

/// A false success would let the user log in again once the node has a SASL listener.
#[test]
fn node_without_sasl_does_not_treat_a_user_in_its_users_file_as_nonexistent() -> TestResult {
    let rules = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
                 super.users=User:ANONYMOUS\n";
    let mut voter = fixed_voter().setting(rules).format()?;
    let users = voter.data_dir(1).join("users.txt").display().to_string();
    quorate(
        &["user", "add", "bob", "--file", &users],
        "secret\n",
        WAIT_TIMEOUT,
    )
    .expect_success();
    fs::write(voter.data_dir(1).join("acls.txt"), "")?;
    voter.start_all()?;
    for verb in ["remove", "add"] {
        let changed = run(
            voter.client(&["user", verb, "bob"]),
            "secret\n",
            WAIT_TIMEOUT,
        );
        assert_refused(&changed, &["--file"]);
    }
    Ok(())
}

/// Consumers that wait at the log end share one encoded response, which must not bypass the ACLs.
#[test]
fn long_polling_consumer_gets_no_records_after_losing_read_permission() -> TestResult {
    let secured = Secured::of(voters(1).setting("quorate.client.loops=0"))?;
    secured.switch();
    let voters = &secured.voters;
    voters.append("first\n")?;
    let request = FetchRequest {
        max_wait_ms: 19_000,
        min_bytes: 1,
        topics: vec![FetchTopic {
            topic_id: quorate_wire::Uuid(1_u128.to_be_bytes()),
            partitions: vec![FetchPartition {
                fetch_offset: voters.leader()?.high_watermark,
                partition_max_bytes: 1000,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let port = voters.port(1);
    let others = [request.clone(), request.clone()]
        .map(|request| thread::spawn(move || call::<FetchResponse>(port, request)));
    let mut alice = connect(&secured, 1, &secured.security(PLAIN)?)?;
    let alice = thread::spawn(move || alice.ask(&request.into()));
    wait_for("three waiting Fetches", || {
        let page = scrape(&voters.admin_address(1));
        page.iter()
            .any(|(name, count)| name.contains("consumer_fetches") && *count >= 3.0)
            .then_some(())
    });
    let deny = voters.client(&["acl", "add", "deny READ topic * alice"]);
    run(deny, "", WAIT_TIMEOUT).expect_success();
    voters.append("secret\n")?;

    let result = |response: &FetchResponse| {
        let partition = &response.responses[0].partitions[0];
        (
            partition.error_code.0,
            partition.records.concat().ends_with(b"secret\0"),
        )
    };
    for other in others {
        assert_eq!(result(&other.join().unwrap()), (0, true));
    }
    let denied = alice.join().unwrap()?.try_into().expect("a Fetch");
    assert_eq!(result(&denied), (29, false));
    Ok(())
}
