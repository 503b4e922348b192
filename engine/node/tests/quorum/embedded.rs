//! The CLI, the admin endpoints and Kafka clients work with a quorum that is embedded in an
//! application.

#[allow(dead_code)]
#[path = "../../../embed/tests/embedded/quorum.rs"]
mod quorum;

use crate::common::{CommandResult, WAIT_TIMEOUT, get, quorate, read_all, s, scrape, wait_for};
use quorate_engine::{Config, Node};
use quorate_net::blocking_client::BlockingClient;
use quorate_security::ClientSecurity;
use quorate_wire::fetch_state::{FetchStateRequest, FetchStateResponse};
use quorum::{Quorum, add, commit, count, counter, fill, read};
use std::sync::atomic::{AtomicBool, Ordering};

fn run(line: &str, input: &str) -> CommandResult {
    quorate(&line.split('|').collect::<Vec<_>>(), input, WAIT_TIMEOUT)
}

fn recover(quorum: &Quorum) {
    run(
        &format!(
            "recover|--yes|--dir={0}|--config={0}/commands.properties",
            quorum.dir(0).display()
        ),
        "",
    )
    .expect_success();
}

#[test]
fn clients_read_proposals_and_append_only_records_the_state_machine_accepts() {
    let quorum = Quorum::of(1);
    let [controller, client, admin] = [0, 1, 2].map(|number| quorum.address(number));
    let config = quorum
        .config(0)
        .format_if_empty()
        .set("admin.listener", &admin)
        .set(
            "listeners",
            format!("CONTROLLER://{controller},CLIENT://{client}"),
        );
    let node = Node::start(config, counter(None)).unwrap();
    add(&node);
    let append = format!("append|--bootstrap-server={client}");
    run(&append, "admitted\n").expect_success();
    let refused = run(&append, "other\n");
    assert!(
        !refused.status.success() && refused.stderr.contains("admit"),
        "{refused:?}"
    );
    assert_eq!((count(&node), read_all(&client).len()), (2, 2));
    // A merged batch would be applied as one command.
    run(&append, &"admitted\n".repeat(100)).expect_success();
    assert_eq!(count(&node), 102);
    run(
        &format!("quorum|describe|--bootstrap-controller={controller}"),
        "",
    )
    .expect_success();
    let policy = run(
        &format!("quorum|policy|--bootstrap-server={client}|--set|cleanup.policy=delete"),
        "",
    );
    assert!(
        !policy.status.success() && policy.stderr.contains("state machine"),
        "{policy:?}"
    );
    wait_for("the state's check", || {
        get(&admin, "/readyz?verbose")
            .unwrap()
            .body
            .contains("counter, version 1")
            .then_some(())
    });
    assert_eq!(scrape(&admin)["quorate_state_version"], 1.0);
}

#[test]
fn backup_under_load_restores_the_state_at_its_end_offset() {
    let old = Quorum::of(3);
    let new = Quorum::of(3);
    let nodes = old.start_all();
    let backup = old.dir(9);
    let is_saved = AtomicBool::new(false);
    fill(&nodes[0]);
    let propose = || commit(&nodes[1], vec![0; 2000]);
    let mut applied = vec![propose()];
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_saved.load(Ordering::Relaxed) {
                applied.push(propose())
            }
        });
        let saved = run(
            &format!(
                "snapshot|save|--bootstrap-controller={}|{}",
                old.address(2),
                backup.display()
            ),
            "",
        );
        is_saved.store(true, Ordering::Relaxed);
        saved.expect_success();
    });
    let end = quorate_storage::inspect_snapshot(&backup, &mut drop)
        .unwrap()
        .info
        .id
        .offset
        .0 as u64;
    let total = applied.iter().rfind(|one| one.offset < end).unwrap().output;
    let nodes = [0, 1, 2]
        .map(|id| Node::start(new.config(id).restore_if_empty(&backup), counter(None)).unwrap());
    for node in &nodes {
        assert_eq!(read(node, |state| (state.count, state.backups)), (total, 1));
    }
    assert_eq!(add(&nodes[0]), total + 1);
}

#[test]
fn archive_restores_a_state_machine_before_any_command_after_its_snapshot() {
    let old = Quorum::of(1);
    let node = old.start(0, None);
    let (archive, backup) = (old.dir(8), old.dir(9));
    let (archive, from) = (archive.display(), old.address(0));
    let update = || {
        run(
            &format!("archive|update|{archive}|--bootstrap-controller={from}"),
            "",
        )
    };
    fill(&node);
    update().expect_success();
    let applied = [(); 3].map(|()| commit(&node, "+1"));
    update().expect_success();
    let (to, wrong) = (backup.display(), &applied[1]);
    let restore = format!(
        "archive|restore|{archive}|{to}|--before-offset={}",
        wrong.offset
    );
    run(&restore, "").expect_success();
    let new = Quorum::of(1);
    let restored = Node::start(new.config(0).restore_if_empty(&backup), counter(None)).unwrap();
    assert_eq!(count(&restored), applied[0].output);
}

#[test]
fn backup_without_a_snapshot_is_replayed_once_per_restore() {
    let old = Quorum::of(1);
    let node = old.start(0, None);
    let backup = old.dir(9);
    assert_eq!([add(&node), add(&node)], [1, 2]);
    let from = old.address(0);
    let to = backup.display();
    let save = format!("snapshot|save|--bootstrap-controller={from}|{to}");
    run(&save, "").expect_success();
    let mut used = 0;
    for new in [Quorum::of(3), Quorum::of(3)] {
        let start = |id| Node::start(new.config(id).restore_if_empty(&backup), counter(None));
        let first = start(0).unwrap();
        assert_eq!(first.read_stale(|state| state.count).wait(), Ok(2));
        let _others = [1, 2].map(|id| start(id).unwrap());
        let applied = commit(&first, "+1");
        assert!(applied.output == 3 && applied.offset > used + 1_000_000);
        assert_eq!(read(&first, |state| state.backups), 1);
        used = applied.offset;
        wait_for("a snapshot with the result of the restore", || {
            let files = std::fs::read_dir(new.dir(0).join("__cluster_metadata-0")).ok()?;
            let names = files.filter_map(|file| file.ok()?.file_name().into_string().ok());
            let mut ends = names.filter_map(|name| {
                let (end, _) = name.strip_suffix(".checkpoint")?.split_once('-')?;
                end.parse::<u64>().ok()
            });
            // The snapshot of the backup ends at a multiple of four million.
            ends.find(|end| *end > used - used % 4_000_000)
        });
    }
}

#[test]
fn state_machine_keeps_its_state_after_recovery_from_one_surviving_voter() {
    let quorum = Quorum::of(3);
    let nodes = quorum.start_all();
    fill(&nodes[0]);
    let total = add(&nodes[0]);
    drop(nodes);
    recover(&quorum);
    let survivor = quorum.start(0, None);
    assert_eq!(
        read(&survivor, |state| (state.count, state.backups)),
        (total, 1)
    );
    let config = Config::join(quorum.dir(3), 3, &quorum.address(3), &quorum.address(0));
    assert_eq!(
        add(&Node::start(config.format_if_empty(), counter(None)).unwrap()),
        total + 1
    );
}

#[test]
fn proposals_work_over_mutual_tls_and_fail_from_a_node_without_tls() {
    let quorum = Quorum::of(3).founded_by_majority();
    let certs = quorum.dir(9).display().to_string();
    run(&format!("certs|--dir={certs}|--node=127.0.0.1"), "").expect_success();
    let nodes = [0, 1].map(|id| {
        let config = quorum
            .config(id)
            .format_if_empty()
            .set("listener.security.protocol.map", "CONTROLLER:SSL")
            .set("ssl.client.auth", "required")
            .set("ssl.keystore.location", format!("{certs}/127.0.0.1.pem"))
            .set("ssl.truststore.location", format!("{certs}/ca.pem"));
        Node::start(config, counter(None)).unwrap()
    });
    assert_eq!(nodes.each_ref().map(add), [1, 2]);
    let brief = quorate_engine::Proposal {
        timeout: s(2),
        .."+1".into()
    };
    assert!(quorum.start(2, None).propose(brief).wait().is_err());
    assert_eq!(nodes.each_ref().map(count), [2, 2]);
}

#[test]
fn client_of_a_node_keeps_working_after_the_ca_is_replaced() {
    let quorum = Quorum::of(1);
    let [used, next] = [8, 9].map(|number| quorum.dir(number));
    for certs in [&used, &next] {
        let line = format!("certs|--dir={}|--node=127.0.0.1", certs.display());
        run(&line, "").expect_success();
    }
    let file = |name: &str| used.join(name).display().to_string();
    let config = (quorum.config(0).format_if_empty())
        .set("listener.security.protocol.map", "CONTROLLER:SSL")
        .set("ssl.client.auth", "required")
        .set("ssl.keystore.location", file("127.0.0.1.pem"))
        .set("ssl.truststore.location", file("ca.pem"));
    let node = Node::start(config, counter(None)).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let mut client = runtime.block_on(node.client()).unwrap();

    for name in ["127.0.0.1.pem", "ca.pem"] {
        std::fs::copy(next.join(name), file(name)).unwrap();
    }
    let settings = next.join("client.properties");
    let lines = format!(
        "security.protocol=SSL\nssl.keystore.location={}\nssl.truststore.location={}\n",
        file("127.0.0.1.pem"),
        file("ca.pem")
    );
    std::fs::write(&settings, lines).unwrap();
    let security = ClientSecurity::from_file(&settings).unwrap();
    let address = quorum.address(0);
    let (host, port) = address.rsplit_once(':').unwrap();
    wait_for("the new certificates", || {
        BlockingClient::connect(host, port.parse().unwrap(), "test", s(20), &security).ok()
    });
    runtime.block_on(client.quorum_info()).unwrap();
}

#[test]
fn state_machine_files_ahead_of_a_recovered_log_are_refused() {
    let quorum = Quorum::of(1);
    let end = commit(&quorum.start(0, None), "+1").offset + 1;
    recover(&quorum);
    let start = |stored_end| {
        Node::start(
            quorum.config(0),
            quorum::Counter {
                count: 1,
                stored_end,
                ..counter(None)
            },
        )
    };
    let refusal = start(end + 9).unwrap_err().to_string();
    assert!(refusal.contains("own files"), "{refusal}");
    assert_eq!(add(&start(end).unwrap()), 2);
}

#[test]
fn acls_are_hidden_from_state_readers_but_included_in_the_backup() {
    let old = Quorum::of(1);
    let new = Quorum::of(1);
    let secured = |config: Config| {
        let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        (config.set("authorizer.class.name", authorizer)).set("super.users", "User:ANONYMOUS")
    };
    let node = Node::start(secured(old.config(0).format_if_empty()), counter(None)).unwrap();
    add(&node);
    let address = old.address(0);
    let ask = |words: &str| {
        run(&format!("{words}|--bootstrap-controller={address}"), "").expect_success()
    };
    ask("security|switch");
    ask("acl|add|allow READ topic * in-snapshot");
    node.snapshot_now().wait().unwrap();
    ask("acl|add|allow READ topic * in-log");

    let (host, port) = address.rsplit_once(':').unwrap();
    let mut client = BlockingClient::connect(
        host,
        port.parse().unwrap(),
        "test",
        s(20),
        &Default::default(),
    )
    .unwrap();
    let mut fetch = |request: FetchStateRequest| {
        let response = FetchStateResponse::try_from(client.ask(&request.into()).unwrap()).unwrap();
        let bytes = response.bytes.as_deref().unwrap();
        assert!(!bytes.is_empty() && !bytes.windows(8).any(|part| part == b"User:in-"));
        response
    };
    let plan = fetch(FetchStateRequest::default());
    for position in [0, -1] {
        fetch(FetchStateRequest {
            offset: plan.snapshot_end,
            position,
            epoch: plan.epoch,
        });
    }

    let backup = old.dir(9);
    let saved = ask(&format!("snapshot|save|{}", backup.display()));
    assert!(saved.contains("0 users, 2 rules"), "{saved}");
    let restored = || new.config(0).restore_if_empty(&backup);
    assert!(
        Node::start(restored(), counter(None)).is_err(),
        "it has no authorizer"
    );
    assert_eq!(
        count(&Node::start(secured(restored()), counter(None)).unwrap()),
        1
    );
}
