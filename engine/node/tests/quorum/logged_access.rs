//! Tests users and ACL rules that are stored in the log, and the switch from files to the log.

#![allow(clippy::disallowed_methods)] // These tests use real time.

use crate::common::{
    AuthMethod, CommandResult, FailureDetection, PASSWORD, QUORATE, Secured, Started, TOPIC,
    TestResult, USER, WAIT_TIMEOUT, assert_refused, call, fault_voters, get, quorate, read_all,
    run, s, scratch_dir, voters, wait_for,
};
use crate::quorum::histories::format_anew;
use crate::quorum::last_release::{last_release_voters, switch};
use crate::quorum::restoring::{SMALL, compact_past, restore, run_client, save, upgrade};
use quorate_net::access::{exactly, list_rules, list_users};
use quorate_net::blocking_client::BlockingClient;
use quorate_raft::{ErrorCode, Offset};
use quorate_security::{ClientSecurity, Credential, Hash, Rule, parse_rules};
use quorate_testbed::VotersBuilder;
use quorate_wire::create_acls::{AclCreation, CreateAclsRequest, CreateAclsResponse};
use quorate_wire::delete_acls::{DeleteAclsRequest, DeleteAclsResponse};
use quorate_wire::describe_acls::DescribeAclsResponse;
use quorate_wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use quorate_wire::heartbeat::HeartbeatRequest;
use quorate_wire::metadata::MetadataRequest;
use quorate_wire::{ApiResponse, Uuid};
use rustix::process::Signal;
use std::fmt::{Display, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Instant;
use std::{fs, io, thread};

const SCRAM: AuthMethod = AuthMethod::Login("SCRAM-SHA-256");
const ANY_OPERATION: i8 = 1;

/// Starts a secured quorum, and moves its users and rules into the log.
pub fn quorum_with_access_in_log(voters: VotersBuilder) -> TestResult<Secured> {
    let secured = Secured::of(voters)?;
    secured.switch();
    Ok(secured)
}

fn connect_to(address: &str, security: &ClientSecurity) -> io::Result<BlockingClient> {
    let (host, port) = address.rsplit_once(':').expect("a port");
    BlockingClient::connect(
        host,
        port.parse().expect("a port"),
        "test",
        WAIT_TIMEOUT,
        security,
    )
}

/// Connects to node `id` and logs in as the test user.
pub fn log_in(secured: &Secured, id: i32) -> io::Result<BlockingClient> {
    let security = secured.security(SCRAM).expect("the settings");
    connect_to(&secured.voters.listener(id, SCRAM.listener()), &security)
}

fn is_open(client: &mut BlockingClient) -> bool {
    client.ask(&MetadataRequest::default().into()).is_ok()
}

/// Returns whether node `id` rejects the credentials of the test user.
fn is_login_refused(secured: &Secured, id: i32) -> bool {
    log_in(secured, id).is_err_and(|error| error.to_string().contains("refuses the login"))
}

fn command(secured: &Secured, words: &[&str], input: &str) -> CommandResult {
    run(secured.voters.client(words), input, WAIT_TIMEOUT)
}

pub fn create(secured: &Secured, creations: Vec<AclCreation>) -> TestResult<Vec<ErrorCode>> {
    let request = CreateAclsRequest {
        creations,
        ..Default::default()
    };
    let port = secured.voters.port(secured.voters.leader()?.leader_id);
    let response: CreateAclsResponse = call(port, request);
    Ok(response.results.iter().map(|it| it.error_code).collect())
}

pub fn rules(text: &str) -> Vec<AclCreation> {
    let rules = parse_rules(text).expect("rules");
    rules.iter().map(Rule::to_wire).collect()
}

#[test]
fn revoking_access_closes_connections_and_reaches_a_voter_that_was_offline() -> TestResult {
    let mut secured = Secured::with_access_in_log(3)?;
    secured.voters.stop(3)?;
    let mut open = [log_in(&secured, 1)?, log_in(&secured, 2)?];
    // A password change keeps connections open, but removing and recreating the user closes them.
    command(&secured, &["user", "add", USER], PASSWORD).expect_success();
    assert!(open.iter_mut().all(is_open));
    command(&secured, &["user", "remove", USER], "").expect_success();
    command(&secured, &["user", "add", USER], "another").expect_success();
    for id in [1, 2] {
        secured.voters.wait_for_log(id, &["was removed"]);
    }
    assert!(!open.iter_mut().any(is_open));
    assert_refused(
        &command(&secured, &["user", "remove", "bob"], ""),
        &["no user"],
    );

    secured.voters.kill_all(&[1, 2])?;
    secured.voters.start(3)?;
    let mut admin = wait_for("the node's port", || {
        connect_to(&secured.voters.address(3), &ClientSecurity::default()).ok()
    });
    assert!(is_open(&mut admin), "a super user gets in");
    assert!(log_in(&secured, 3).is_err() && !is_login_refused(&secured, 3));
    secured.voters.start(1)?;
    wait_for("the refusal", || {
        assert!(log_in(&secured, 3).is_err());
        is_login_refused(&secured, 3).then_some(())
    });
    Ok(())
}

#[test]
fn node_ignores_its_security_files_once_it_learns_that_acls_are_in_the_log() -> TestResult {
    let mut secured = Secured::of(voters(2))?;
    secured.voters.append("it has a log\n")?;
    secured.voters.kill_all(&[1, 2])?;
    // Simulate a crash after the node has learned of the switch, but before it fetched the import.
    fs::write(secured.voters.data_dir(1).join("quorate-switched"), "")?;
    let admits_alone = |secured: &mut Secured, id: i32| -> TestResult<bool> {
        secured.voters.start(id)?;
        wait_for("the node's port", || {
            let mut admin = connect_to(&secured.voters.address(id), &Default::default()).ok()?;
            is_open(&mut admin).then_some(())
        });
        let is_admitted = log_in(secured, id).is_ok();
        secured.voters.kill(id)?;
        Ok(is_admitted)
    };
    assert!(!admits_alone(&mut secured, 1)?);
    assert!(admits_alone(&mut secured, 2)?);
    Ok(())
}

#[test]
fn removing_the_last_acl_does_not_grant_everyone_access() -> TestResult {
    let mut secured = Secured::format(voters(1))?;
    (secured.voters).set(1, "allow.everyone.if.no.acl.found=true")?;
    secured.voters.start_all()?;
    secured.switch();
    let last = format!("allow ALL topic * {USER}");
    command(&secured, &["acl", "remove", &last], "").expect_success();
    let remedy = "allow ALL topic * User:*";
    secured.voters.wait_for_log(1, &["the last ACL", remedy]);
    let settings = secured.settings_file(SCRAM)?.display().to_string();
    let append = |secured: &Secured| {
        let servers = secured.bootstrap(SCRAM);
        let words = ["append", "--bootstrap-server", &servers];
        let words = [&words[..], &["--command-config", &settings]].concat();
        quorate(&words, "line\n", WAIT_TIMEOUT)
    };
    assert_refused(&append(&secured), &["AUTHORIZATION_FAILED"]);
    secured.voters.stop(1)?;
    secured.voters.start(1)?;
    assert_refused(&append(&secured), &["AUTHORIZATION_FAILED"]);
    command(&secured, &["acl", "add", remedy], "").expect_success();
    append(&secured).expect_success();
    Ok(())
}

#[test]
fn followers_show_an_acl_change_once_acknowledged_despite_concurrent_changes() -> TestResult {
    let secured = Secured::with_access_in_log(3)?;
    let epoch = secured.voters.leader()?.leader_epoch;
    let port = secured.voters.port(secured.voters.leader()?.leader_id);
    let ports = Vec::from_iter(secured.voters.ids().map(|id| secured.voters.port(id)));
    let stale = AtomicUsize::new(0);
    let checked = AtomicUsize::new(0);
    let change = |name: String| {
        let request = CreateAclsRequest {
            creations: rules(&format!("allow READ topic * {name}")),
            ..Default::default()
        };
        let began = Instant::now();
        let response: CreateAclsResponse = call(port, request);
        // The leader's wait for slow voters is limited, so only a quick response promises anything.
        let has_waited = response.results[0].error_code.is_none() && began.elapsed() < s(1) / 2;
        for port in ports.iter().filter(|_| has_waited) {
            let [kafkas_rules, _] = list_rules();
            let listed: DescribeAclsResponse = call(*port, kafkas_rules);
            let mut all = listed.resources.iter().flat_map(|it| &it.acls);
            let is_listed = all.any(|it| it.principal == format!("User:{name}"));
            checked.fetch_add(1, Ordering::Relaxed);
            stale.fetch_add(usize::from(!is_listed), Ordering::Relaxed);
        }
    };
    thread::scope(|scope| {
        for admin in 0..6 {
            scope.spawn(move || (0..40).for_each(|at| change(format!("{admin}-{at}"))));
        }
    });
    let has_elected = secured.voters.leader()?.leader_epoch != epoch;
    assert!(checked.into_inner() > 0, "no response was quick enough");
    assert!(stale.into_inner() == 0 || has_elected);
    Ok(())
}

#[test]
fn authenticated_connections_survive_failover_but_close_on_quorum_loss() -> TestResult {
    let mut secured = quorum_with_access_in_log(fault_voters(3))?;
    let old = secured.voters.leader()?.leader_id;
    let others = secured.voters.others(old);
    let mut open = [log_in(&secured, others[0])?, log_in(&secured, others[1])?];
    secured.voters.kill(old)?;
    secured.voters.append("after the election\n")?;
    assert!(open.iter_mut().all(is_open));
    secured.voters.kill(others[1])?;
    wait_for("the end", || (!is_open(&mut open[0])).then_some(()));
    let ready = get(&secured.voters.admin_address(others[0]), "/readyz?verbose")?;
    assert!(ready.body.contains("only nodes and super users"));
    secured.voters.start(old)?;
    wait_for("a login", || {
        assert!(!is_login_refused(&secured, others[0]));
        log_in(&secured, others[0]).ok()
    });
    Ok(())
}

#[test]
fn credentials_are_hidden_from_consumers_and_from_their_backups() -> TestResult {
    let mut secured =
        quorum_with_access_in_log(voters(1).setting("allow.everyone.if.no.acl.found=false"))?;
    command(&secured, &["acl", "add", "allow READ topic * hidden"], "").expect_success();
    secured.voters.append("record\n")?;
    let has_secret = |bytes: &[u8]| {
        let has = |word: &[u8]| bytes.windows(word.len()).any(|part| part == word);
        has(b"salt=") || has(b"User:hidden")
    };
    let partition = FetchPartition {
        partition_max_bytes: 1 << 20,
        fetch_offset: Offset(0),
        ..Default::default()
    };
    let fetch = FetchRequest {
        max_bytes: 1 << 20,
        topics: vec![FetchTopic {
            topic: TOPIC.to_owned(),
            topic_id: Uuid(1_u128.to_be_bytes()),
            partitions: vec![partition],
        }],
        ..Default::default()
    };
    // The first round reads from memory. The second follows a restart, so it reads from the disk.
    for _ in 0..2 {
        let read = wait_for("the records", || {
            let response = log_in(&secured, 1).ok()?.ask(&fetch.clone().into()).ok()?;
            let ApiResponse::Fetch(response) = response else {
                panic!("{response:?}")
            };
            let read = response.responses[0].partitions[0].records.concat();
            read.ends_with(b"record\0").then_some(read)
        });
        assert!(!has_secret(&read));
        secured.voters.stop(1)?;
        secured.voters.restart(1)?;
    }

    let whole = secured.file("whole");
    let partial = secured.file("partial");
    save(&secured.voters, &whole);
    let by_reader = secured.client(SCRAM, &["snapshot", "save", &partial.to_string_lossy()])?;
    let saved = run(by_reader, "", WAIT_TIMEOUT);
    assert_eq!(saved.status.code(), Some(8), "{saved:?}");
    assert!(saved.stdout.contains("users and rules: not in this file"));
    assert!(has_secret(&fs::read(&whole)?) && !has_secret(&fs::read(&partial)?));
    let archive = secured.file("archive");
    let by_reader = secured.client(SCRAM, &["archive", "update", &archive.to_string_lossy()])?;
    let archived = run(by_reader, "", WAIT_TIMEOUT);
    assert_eq!(archived.status.code(), Some(8), "{archived:?}");

    let said = restore(&mut secured.voters, &whole)?;
    assert!(
        said.contains("3 rules and 1 users") && said.contains(USER),
        "{said}"
    );
    run(secured.client(SCRAM, &["append"])?, "more\n", WAIT_TIMEOUT).expect_success();
    (secured.voters).set(1, "allow.everyone.if.no.acl.found=true")?;
    let said = restore(&mut secured.voters, &partial)?;
    assert!(said.contains("without its users and rules"), "{said}");
    let tail = secured.client(AuthMethod::Certificate, &["tail"])?;
    assert_refused(&run(tail, "", WAIT_TIMEOUT), &["AUTHORIZATION_FAILED"]);
    Ok(())
}

#[test]
fn acl_import_fails_if_files_differ_or_a_node_would_be_locked_out() -> TestResult {
    let mut secured = Secured::format(voters(2).failure_detection(FailureDetection::Fixed))?;
    let write = |secured: &Secured, id: i32, rules: &str| -> TestResult {
        Ok(fs::write(
            secured.voters.data_dir(id).join("acls.txt"),
            rules,
        )?)
    };
    for id in [1, 2] {
        secured.voters.set(id, "super.users=User:ANONYMOUS")?;
        write(&secured, id, "allow ALL cluster * localhost\n")?;
    }
    secured.voters.start_all()?;
    let try_switch = || command(&secured, &["security", "switch"], "");
    assert_refused(
        &try_switch(),
        &["Add: allow CLUSTER_ACTION cluster * User:localhost"],
    );
    let right = "allow CLUSTER_ACTION cluster * User:localhost";
    let set_rules = |id: i32, rules: &str, words: &str| -> TestResult {
        write(
            &secured,
            id,
            &format!("allow ALL cluster * localhost\n{right}\n{rules}"),
        )?;
        secured.voters.signal(id, Signal::HUP)?;
        secured.voters.wait_for_log(id, &[words]);
        Ok(())
    };
    let long = format!(
        "allow READ topic * a{0}\nallow READ topic * b{0}\n",
        "x".repeat(2000)
    );
    set_rules(1, "", "2 rules")?;
    set_rules(2, &long, "4 rules")?;
    assert_refused(&try_switch(), &["the limit is 1024"]);
    set_rules(2, "allow READ topic * eve\n", "3 rules")?;
    assert_refused(&try_switch(), &["the voters differ", "[1]", "[2]"]);
    set_rules(1, "allow READ topic * eve\n", "3 rules")?;
    // The switch also refuses an edit that the node has not loaded yet.
    let rules_of_two = secured.voters.data_dir(2).join("acls.txt");
    let loaded = fs::read_to_string(&rules_of_two)?;
    fs::write(&rules_of_two, format!("{loaded}allow READ topic * late\n"))?;
    assert_refused(&try_switch(), &["nothing was switched"]);
    fs::write(&rules_of_two, loaded)?;
    wait_for("the switch", || try_switch().status.success().then_some(()));
    assert!(try_switch().expect_success().contains("already"));

    // Rules that would lock out a node are refused, and later edits of the files are reported.
    for stops in [
        "deny ALL cluster * User:*",
        "deny CLUSTER_ACTION cluster * localhost",
    ] {
        assert_eq!(
            create(&secured, rules(stops))?,
            [ErrorCode::INVALID_REQUEST]
        );
    }
    assert_refused(
        &command(&secured, &["acl", "remove", right], ""),
        &["CLUSTER_ACTION"],
    );
    let dir = secured.voters.data_dir(2);
    // The marker file is empty until the node has applied the import.
    wait_for("the marker", || {
        let marker = fs::metadata(dir.join("quorate-switched")).ok();
        marker.filter(|marker| marker.len() > 0)
    });
    let file = dir.join("users.txt").display().to_string();
    let by_file = quorate(&["user", "remove", USER, "--file", &file], "", WAIT_TIMEOUT);
    assert_refused(&by_file, &["keeps users and ACLs in its log"]);
    set_rules(2, "", "differ in ACL `allow READ topic * User:eve`")?;
    secured.voters.append("it replicates\n")?;
    assert_refused(&try_switch(), &["nothing was imported", "Node 2"]);

    // This filter also matches the rule that the nodes need.
    let listed = run_client(&secured.voters, &["acl", "list"]);
    let mut filter = exactly(&rules(right)[0]);
    filter.operation = ANY_OPERATION;
    let request = DeleteAclsRequest {
        filters: vec![filter],
        ..Default::default()
    };
    let response: DeleteAclsResponse = call(secured.voters.port(1), request);
    let result = &response.filter_results[0];
    assert_eq!(result.error_code, ErrorCode::INVALID_REQUEST);
    let said = result.error_message.as_deref().unwrap_or_default();
    assert!(said.contains("this filter has removed nothing"), "{said}");
    assert_eq!(run_client(&secured.voters, &["acl", "list"]), listed);

    // The node's permission is in the log, so the node starts without its ACL file.
    secured.voters.stop(2)?;
    fs::remove_file(rules_of_two)?;
    secured.voters.start(2)?;
    secured.voters.append("it replicates again\n")?;
    Ok(())
}

#[test]
fn consumer_group_acls_restrict_the_users_that_they_name() -> TestResult {
    let secured = quorum_with_access_in_log(voters(1))?;
    let mut client = log_in(&secured, 1)?;
    let mut is_denied = |group: &str| {
        let request = HeartbeatRequest {
            group_id: group.to_owned(),
            ..Default::default()
        };
        matches!(client.ask(&request.into()), Ok(ApiResponse::Heartbeat(response))
            if response.error_code == ErrorCode::GROUP_AUTHORIZATION_FAILED)
    };
    assert!(!is_denied("other"));
    let mut rule = rules("allow READ topic:app-* * alice");
    rule[0].resource_type = 3;
    assert_eq!(create(&secured, rule.clone())?, [ErrorCode::NONE]);
    assert!(is_denied("other") && !is_denied("app-1"));
    let listed = run_client(&secured.voters, &["acl", "list"]);
    assert!(
        listed.contains("allow READ group:app-* * User:alice"),
        "{listed}"
    );
    let request = DeleteAclsRequest {
        filters: vec![exactly(&rule[0])],
        ..Default::default()
    };
    let _: DeleteAclsResponse = call(secured.voters.port(1), request);
    assert!(
        is_denied("other") && is_denied("app-1"),
        "a removal gives no right"
    );

    // These rules are refused because they would not have the effect that they suggest.
    let mut wrong = rules("allow ALTER cluster * eve\ndeny READ topic * \"ev*\"");
    wrong[0].resource_name = "staging".to_owned();
    assert_eq!(create(&secured, wrong)?, [ErrorCode::INVALID_REQUEST; 2]);
    Ok(())
}

/// Returns the CPU time, in clock ticks, of the thread that lists users and rules.
fn ticks_of_lists(process: impl Display) -> u64 {
    let threads = fs::read_dir(format!("/proc/{process}/task")).expect("a process");
    let mut stats = threads.filter_map(|it| fs::read_to_string(it.ok()?.path().join("stat")).ok());
    let stat = stats.find(|stat| stat.contains("(access-lists)"));
    let stat = stat.expect("the thread runs");
    let times = stat.split(' ').skip(13).take(2);
    times.map(|time| time.parse::<u64>().expect("ticks")).sum()
}

#[test]
fn full_acl_tables_reject_new_entries_and_reach_a_wiped_node_by_snapshot() -> TestResult {
    let mut secured = Secured::format(
        voters(3)
            .failure_detection(FailureDetection::Fixed)
            .setting(SMALL),
    )?;
    let credential = Credential::of_password(Hash::Sha256, "secret");
    let read = |name: &str| fs::read_to_string(secured.voters.data_dir(1).join(name));
    let mut users = read("users.txt")?;
    let mut lines = read("acls.txt")?;
    for number in 1..20_000 {
        writeln!(users, "SCRAM-SHA-256 {credential} user-{number}")?;
    }
    for number in 2..200_000 {
        writeln!(lines, "allow READ topic * user-{number}")?;
    }
    for id in 1..=3 {
        fs::write(secured.voters.data_dir(id).join("users.txt"), &users)?;
        fs::write(secured.voters.data_dir(id).join("acls.txt"), &lines)?;
        // A debug build takes long to parse these files, so each node gets the time of one wait.
        secured.voters.start(id)?;
        wait_for("the node listens", || {
            TcpStream::connect(secured.voters.address(id)).ok()
        });
    }
    secured.voters.leader()?;
    secured.switch();
    assert_refused(
        &command(&secured, &["user", "add", "bob"], "secret"),
        &["20000 users"],
    );
    let add = ["acl", "add", "allow READ topic * bob"];
    assert_refused(&command(&secured, &add, ""), &["200000 ACLs"]);

    upgrade(&secured.voters);
    run_client(
        &secured.voters,
        &["quorum", "policy", "--set", "cleanup.policy=compact"],
    );
    compact_past(&secured.voters, secured.voters.leader()?.high_watermark.0);
    let wiped = secured.voters.leader()?.leader_id % 3 + 1;
    secured.voters.kill(wiped)?;
    format_anew(&secured.voters, wiped, &[]);
    secured.voters.start(wiped)?;
    let mut client = wait_for("a login", || log_in(&secured, wiped).ok());
    let ApiResponse::DescribeUserScramCredentials(listed) = client.ask(&list_users())? else {
        panic!("another response")
    };
    assert_eq!(listed.results.len(), 20_000);
    assert_eq!(
        run_client(&secured.voters, &["acl", "list"])
            .lines()
            .count(),
        200_000
    );
    let nodes = (1..=3).map(|id| secured.voters.process(id).expect("it runs"));
    assert!(nodes.map(ticks_of_lists).sum::<u64>() > 0, "a loop lists");
    let saved = run_client(
        &secured.voters,
        &["snapshot", "save", &secured.file("all").to_string_lossy()],
    );
    assert!(saved.contains("20000 users, 200000 rules"), "{saved}");
    let many = vec![rules("allow READ topic * user-2").remove(0); 10_001];
    assert_eq!(
        create(&secured, many)?,
        [ErrorCode::POLICY_VIOLATION; 10_001]
    );
    Ok(())
}

/// A guard that stops the load threads when it is dropped, even if the test fails.
struct EndOfLoad<'a>(&'a AtomicBool);

impl Drop for EndOfLoad<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

#[test]
fn secured_quorum_of_the_last_release_upgrades_and_imports_acls_under_load() -> TestResult {
    let mut secured = Secured::of(last_release_voters(3))?;
    let stranger = secured.settings(SCRAM).replace(PASSWORD, "wrong");
    fs::write(secured.file("stranger"), stranger)?;
    let servers = secured.bootstrap(SCRAM);
    let own = secured.settings_file(SCRAM)?;
    let stranger = secured.file("stranger");
    let as_user = |words: &str, settings: &Path| {
        let words = format!(
            "{words} --bootstrap-server {servers} --command-config {}",
            settings.display()
        );
        quorate(&Vec::from_iter(words.split(' ')), "line\n", WAIT_TIMEOUT)
    };
    let backup = secured.file("backup").display().to_string();
    // The last release's command makes this backup.
    let save = ["snapshot", "save", &backup];
    let appended = AtomicUsize::new(0);
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| -> TestResult {
        let _end = EndOfLoad(&is_over);
        let load = scope.spawn(|| {
            while !is_over.load(Ordering::Acquire) {
                as_user("append", &own).expect_success();
                appended.fetch_add(1, Ordering::AcqRel);
            }
        });
        scope.spawn(|| {
            while !is_over.load(Ordering::Acquire) {
                assert_refused(&as_user("append", &stranger), &["login"]);
                assert_refused(&as_user("quorum upgrade", &own), &["AUTHORIZATION_FAILED"]);
            }
        });
        let wait_for_load = || {
            let before = appended.load(Ordering::Acquire);
            wait_for("three more appends", || {
                (appended.load(Ordering::Acquire) >= before + 3 || load.is_finished()).then_some(())
            });
        };
        for id in 1..=3 {
            wait_for_load();
            switch(&mut secured.voters, id, Path::new(QUORATE))?;
        }
        command(&secured, &save, "").expect_success();
        secured.switch();
        wait_for_load();
        Ok(())
    })?;
    assert!(read_all(&secured.voters.bootstrap()).len() >= appended.into_inner());
    Ok(())
}

#[test]
fn new_quorum_imports_security_files_so_a_wiped_node_needs_no_copy() -> TestResult {
    let mut nodes = Started::new(3)?;
    let dir = scratch_dir();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let login = |user: &str, password: &str| {
        format!(
            "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
             username=\"{user}\" password=\"{password}\";\n"
        )
    };
    let settings = "listener.security.protocol.map=CLIENT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
        sasl.mechanism.controller.protocol=SCRAM-SHA-256
        authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
        super.users=User:node;User:admin\n";
    fs::write(path("node"), settings.to_owned() + &login("node", "first"))?;
    for user in ["node", "admin", "app"] {
        quorate(
            &["user", "add", user, "--file", &path("users.txt")],
            "first",
            WAIT_TIMEOUT,
        )
        .expect_success();
    }
    for id in 1..=3 {
        fs::create_dir(nodes.dir(id))?;
        fs::copy(path("users.txt"), nodes.dir(id).join("users.txt"))?;
        nodes.start_with(id, &["--config", &path("node")]);
    }
    let client = |user: &str, password: &str| -> TestResult<String> {
        let settings = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n";
        fs::write(path(user), settings.to_owned() + &login(user, password))?;
        Ok(path(user))
    };
    let server = nodes.client(1);
    let as_admin = |words: &str, input: &str| {
        let words = format!(
            "{words} --bootstrap-server {server} --command-config {}",
            path("admin")
        );
        quorate(&Vec::from_iter(words.split(' ')), input, WAIT_TIMEOUT).expect_success()
    };
    client("admin", "first")?;
    assert!(as_admin("security switch", "").contains("already"));
    // A node that is down during the change keeps the super user's old password in its file.
    nodes.kill(2);
    as_admin("user add admin", "second");
    nodes.start_with(2, &["--config", &path("node")]);
    let logs_in = |address: &str, user: &str, password: &str| {
        let settings = client(user, password).expect("a file");
        let security = ClientSecurity::from_file(Path::new(&settings)).expect("the settings");
        connect_to(address, &security).is_ok()
    };
    for id in [2, 3] {
        if id == 3 {
            nodes.empty(3);
            nodes.start_with(3, &["--config", &path("node")]);
        }
        let address = nodes.client(id);
        nodes.wait_for("a login", || {
            logs_in(&address, "app", "first").then_some(())
        });
        assert!(logs_in(&address, "admin", "second") && !logs_in(&address, "admin", "first"));
    }

    // Only a super user may change a super user. A new password in a file takes effect immediately.
    client("admin", "second")?;
    let as_user = |user: &str, words: &[&str]| {
        let place = [
            "--bootstrap-server",
            &server,
            "--command-config",
            &path(user),
        ];
        quorate(&[words, &place].concat(), "", WAIT_TIMEOUT)
    };
    as_user("admin", &["acl", "add", "allow ALL cluster * app"]).expect_success();
    assert_refused(
        &as_user("app", &["user", "remove", "admin"]),
        &["only a super user"],
    );
    assert_refused(
        &as_user("admin", &["user", "remove", "admin"]),
        &["its own login"],
    );
    let file = nodes.dir(2).join("users.txt").display().to_string();
    quorate(
        &["user", "add", "admin", "--file", &file],
        "third",
        WAIT_TIMEOUT,
    )
    .expect_success();
    nodes.wait_for_log(2, "differ in user \"admin\"");
    assert!(logs_in(&nodes.client(2), "admin", "third"));
    Ok(())
}
