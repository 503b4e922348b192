//! Tests that a secured log does not open when nodes lack their security settings, and that access
//! control never costs a majority its election.

use crate::common::{
    CommandResult, Started, TestResult, WAIT_TIMEOUT, assert_refused, get, quorate, s, scratch_dir,
};
use quorate_client::ClientBuilder;
use std::fs;
use tempfile::TempDir;

const AUTHORIZER: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";
const OVERRIDE: &str = "quorate.security.downgrade=true";

/// Nodes of `quorate start` with an authorizer. The harness is the anonymous super user.
struct AuthorizedNodes {
    nodes: Started,
    files: TempDir,
}

impl AuthorizedNodes {
    /// Starts a quorum in which each node has its own certificate. Only the first voters are super
    /// users.
    fn start(voters: u16) -> TestResult<Self> {
        let mut quorum = Self {
            nodes: Started::new(voters)?,
            files: scratch_dir(),
        };
        let dir = quorum.files.path().display().to_string();
        let super_users: Vec<_> = (1..=voters).map(|id| format!("User:CN=n{id}")).collect();
        for id in 1..=voters + 1 {
            let names = format!("n{id},127.0.0.1");
            quorate(
                &["certs", "--dir", &dir, "--node", &names],
                "",
                WAIT_TIMEOUT,
            )
            .expect_success();
            let settings = format!(
                "{AUTHORIZER}super.users=User:ANONYMOUS;{}
                 listener.security.protocol.map=CLIENT:PLAINTEXT,CONTROLLER:SSL
                 ssl.client.auth=required
                 ssl.keystore.location={dir}/n{id}.pem
                 ssl.truststore.location={dir}/ca.pem\n",
                super_users.join(";")
            );
            fs::write(quorum.config(id), settings)?;
        }
        for id in 1..=voters {
            quorum
                .nodes
                .start_new(id, &["--config", &quorum.config(id)]);
        }
        for id in 1..=voters {
            quorum.nodes.wait_for_bootstrap(id);
            quorum
                .nodes
                .wait_for_log(id, "ACLs in the log are in effect");
        }
        Ok(quorum)
    }

    fn config(&self, id: u16) -> String {
        format!("{}/{id}.properties", self.files.path().display())
    }

    fn restart(&mut self, id: u16) {
        self.nodes.start_with(id, &["--config", &self.config(id)]);
    }

    /// Gives a new node its right, and starts it as an observer.
    fn add_node(&mut self, id: u16) -> TestResult {
        let rule = format!("allow CLUSTER_ACTION cluster * User:CN=n{id}");
        self.nodes.until_done(&["acl", "add", &rule]);
        fs::create_dir(self.nodes.dir(id))?;
        fs::write(self.nodes.dir(id).join("acls.txt"), rule)?;
        let peers = format!("{},{}", self.nodes.peer(1), self.nodes.peer(2));
        let config = self.config(id);
        let own = self.nodes.peer(id);
        self.nodes.start_with(
            id,
            &[
                "--config",
                &config,
                "--join",
                &peers,
                "--listen-peers",
                &own,
            ],
        );
        self.nodes.wait_for_log(id, "ACLs in the log are in effect");
        Ok(())
    }

    /// Asks for a reassignment, and waits until it is held back for `stopped` with `voters` left.
    fn expect_wait(&self, target: &str, stopped: u16, voters: &str) {
        let remedy = format!("refuse it in an election: {stopped}. Start them");
        self.nodes.wait_for("the remedy", || {
            let CommandResult { stdout, .. } = self
                .nodes
                .run_client(&["quorum", "reassign", "--voters", target]);
            (stdout.contains(&remedy) && stdout.starts_with(&format!("voters {voters} ")))
                .then_some(())
        });
    }
}

#[test]
fn node_is_promoted_only_after_the_remaining_voters_have_its_acl() -> TestResult {
    let mut quorum = AuthorizedNodes::start(3)?;
    quorum.nodes.stop(3);
    quorum.add_node(4)?;
    quorum.expect_wait("1,3,4", 3, "1,2,3");
    quorum.restart(3);
    quorum
        .nodes
        .until_done(&["quorum", "reassign", "--voters", "1,3,4", "--wait"]);

    // Node 3 falls behind, so only node 4 can win, and it needs the vote of node 3.
    quorum.nodes.kill(3);
    quorum.nodes.put("color", "blue");
    quorum.nodes.kill(2);
    quorum.nodes.kill(1);
    quorum.restart(3);
    assert_eq!(quorum.nodes.get("color").trim(), "blue");
    Ok(())
}

#[test]
fn promoting_a_node_waits_until_every_voter_lists_it_as_a_super_user() -> TestResult {
    let mut quorum = AuthorizedNodes::start(3)?;
    (1..=3).for_each(|id| quorum.nodes.kill(id));
    for id in [1, 2, 4] {
        let settings = fs::read_to_string(quorum.config(id))?;
        fs::write(
            quorum.config(id),
            settings.replace("CN=n3", "CN=n3;User:CN=n4"),
        )?;
    }
    quorum.restart(1);
    quorum.restart(2);
    quorum.add_node(4)?;
    quorum.expect_wait("1,2,3,4", 3, "1,2,3");
    Ok(())
}

#[test]
fn one_of_two_dead_voters_is_replaced_in_a_quorum_of_five() -> TestResult {
    let mut quorum = AuthorizedNodes::start(5)?;
    quorum.nodes.kill(4);
    quorum.nodes.kill(5);
    quorum.add_node(6)?;
    quorum
        .nodes
        .wait_for("the refusal of a single addition", || {
            let added = quorum
                .nodes
                .run_client(&["quorum", "add-voter", "--id", "6"]);
            assert!(!added.status.success(), "{added:?}");
            added.stderr.contains("would refuse it").then_some(())
        });
    quorum.expect_wait("1,2,3,5,6", 5, "1,2,3,5");
    quorum
        .nodes
        .until_done(&["quorum", "reassign", "--voters", "1,2,3,6", "--wait"]);
    quorum.restart(5);
    quorum
        .nodes
        .until_done(&["quorum", "reassign", "--voters", "1,2,3,5,6", "--wait"]);
    Ok(())
}

#[test]
fn node_that_has_enforced_acls_refuses_to_start_without_security_settings() -> TestResult {
    let AuthorizedNodes {
        mut nodes,
        files: _files,
    } = AuthorizedNodes::start(1)?;
    nodes.until_done(&["acl", "add", "allow READ topic * User:alice"]);
    nodes.put("color", "blue");
    nodes.kill(1);
    let record = nodes.dir(1).join("quorate-enforced");
    assert_refused(
        &nodes.expect_refused_start(1, &[]),
        &["has enforced ACLs", OVERRIDE],
    );
    fs::write(&record, "")?;
    assert_refused(&nodes.expect_refused_start(1, &[]), &["has enforced ACLs"]);
    fs::remove_file(&record)?;
    assert_refused(&nodes.expect_refused_start(1, &[]), &["has enforced ACLs"]);
    fs::remove_file(nodes.dir(1).join("__cluster_metadata-0/quorate-enforced"))?;
    assert_refused(&nodes.expect_refused_start(1, &[]), &["the log has ACLs"]);
    nodes.start_with(1, &["--set", OVERRIDE]);
    assert_eq!(nodes.get("color").trim(), "blue");
    nodes.stop(1);
    assert_refused(&nodes.expect_refused_start(1, &[]), &["the log has ACLs"]);
    Ok(())
}

#[test]
fn node_without_sasl_cannot_join_or_restart_if_the_log_has_users() -> TestResult {
    let mut nodes = Started::new(1)?;
    fs::create_dir(nodes.dir(1))?;
    let users = nodes.dir(1).join("users.txt").display().to_string();
    quorate(
        &["user", "add", "alice", "--file", &users],
        "secret",
        WAIT_TIMEOUT,
    )
    .expect_success();
    let logins = "listener.security.protocol.map=CLIENT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT";
    nodes.start_new(1, &["--set", logins]);
    nodes.wait_for_log(1, "ACLs in the log are in effect");
    let joined = nodes.expect_refused_start(
        2,
        &["--join", &nodes.peer(1), "--listen-peers", &nodes.peer(2)],
    );
    assert_refused(&joined, &["would be unprotected"]);
    nodes.kill(1);
    assert_refused(&nodes.expect_refused_start(1, &[]), &["has enforced users"]);
    // An authorizer does not make up for the logins, because it may trust anonymous clients.
    let trusting = [
        "--set",
        AUTHORIZER.trim(),
        "--set",
        "super.users=User:ANONYMOUS",
    ];
    assert_refused(
        &nodes.expect_refused_start(1, &trusting),
        &["has enforced users"],
    );
    Ok(())
}

#[test]
fn restored_node_enforces_access_control_before_its_records_arrive() -> TestResult {
    let mut quorum = AuthorizedNodes::start(1)?;
    quorum.nodes.put("color", "blue");
    let backup = quorum.files.path().join("backup").display().to_string();
    quorum.nodes.until_done(&["snapshot", "save", &backup]);
    quorum.nodes.stop(1);
    let dir = quorum.nodes.dir(1);
    let config = quorum.config(9);
    fs::copy(dir.join("commands.properties"), &config)?;
    fs::remove_dir_all(&dir)?;
    let format = [
        "format",
        "--config",
        &config,
        "--from",
        &backup,
        "--flush-method",
        "dsync",
    ];

    // This folder makes the last step of formatting fail, which leaves what a kill would leave.
    fs::create_dir_all(dir.join("meta.properties.tmp"))?;
    assert!(!quorate(&format, "", WAIT_TIMEOUT).status.success());
    assert!(dir.join("quorate-restored").exists());
    fs::remove_dir_all(&dir)?;

    quorate(&format, "", WAIT_TIMEOUT).expect_success();
    assert_refused(
        &quorum.nodes.expect_refused_start(1, &[]),
        &["the restored backup had ACLs"],
    );
    quorum.restart(1);
    assert_eq!(quorum.nodes.get("color").trim(), "blue");
    quorum.nodes.kill(1);
    assert_refused(
        &quorum.nodes.expect_refused_start(1, &[]),
        &["has enforced ACLs"],
    );
    Ok(())
}

#[test]
fn deny_rule_missing_from_the_log_is_reported_as_a_problem() -> TestResult {
    let mut quorum = AuthorizedNodes::start(3)?;
    quorum.nodes.kill(3);
    fs::remove_dir_all(quorum.nodes.dir(3))?;
    fs::create_dir(quorum.nodes.dir(3))?;
    fs::write(
        quorum.nodes.dir(3).join("acls.txt"),
        "deny READ topic * User:eve",
    )?;
    quorum.restart(3);
    quorum
        .nodes
        .wait_for_log(3, "differ in ACL `deny READ topic * User:eve`");
    Ok(())
}

/// Starts a single voter that requires certificates. Also returns its files and its configuration.
fn with_certificates() -> TestResult<(Started, TempDir, String)> {
    let mut nodes = Started::new(1)?;
    let files = scratch_dir();
    let dir = files.path().display().to_string();
    quorate(
        &["certs", "--dir", &dir, "--node", "n1,127.0.0.1"],
        "",
        WAIT_TIMEOUT,
    )
    .expect_success();
    let config = format!("{dir}/node.properties");
    let settings = format!(
        "listener.security.protocol.map=CLIENT:SSL,CONTROLLER:SSL
         ssl.client.auth=required
         ssl.keystore.location={dir}/n1.pem
         ssl.truststore.location={dir}/ca.pem"
    );
    fs::write(&config, settings)?;
    nodes.start_new(1, &["--config", &config]);
    nodes.wait_for_bootstrap(1);
    let client = format!(
        "security.protocol=SSL
         ssl.keystore.location={dir}/n1.pem
         ssl.truststore.location={dir}/ca.pem"
    );
    fs::write(files.path().join("client"), client)?;
    Ok((nodes, files, config))
}

#[test]
fn mtls_only_cluster_rejects_an_unsecured_client_or_peer_listener() -> TestResult {
    let (mut nodes, _files, config) = with_certificates()?;
    nodes.kill(1);
    assert_refused(
        &nodes.expect_refused_start(1, &[]),
        &["has enforced client certificates"],
    );
    let any_peer = "listener.name.controller.ssl.client.auth=none";
    let authorizer = AUTHORIZER.trim();
    let openings = [
        &[any_peer][..],
        &["quorate.plaintext.peers=true"],
        &[any_peer, authorizer, "allow.everyone.if.no.acl.found=true"],
        &[
            any_peer,
            authorizer,
            "super.users=User:ANONYMOUS;User:CN=n1",
        ],
    ];
    for settings in openings {
        let mut flags = vec!["--config", &config];
        flags.extend(settings.iter().flat_map(|setting| ["--set", setting]));
        assert_refused(
            &nodes.expect_refused_start(1, &flags),
            &["has enforced authentication of nodes"],
        );
    }

    // The copy in the log's folder replaces a damaged record, so no authorizer is demanded.
    fs::write(nodes.dir(1).join("quorate-enforced"), "")?;
    assert_refused(
        &nodes.expect_refused_start(1, &[]),
        &["has enforced client certificates"],
    );
    for flags in [&["--set", OVERRIDE][..], &[]] {
        nodes.start_with(1, flags);
        nodes.put("color", "blue");
        nodes.stop(1);
    }
    Ok(())
}

#[test]
fn a_backup_remembers_that_its_quorum_required_certificates() -> TestResult {
    let (mut nodes, files, secured) = with_certificates()?;
    let [backup, client, plain] =
        ["backup", "client", "plain"].map(|name| files.path().join(name).display().to_string());
    nodes.until_done(&["snapshot", "save", &backup, "--command-config", &client]);
    nodes.stop(1);
    fs::copy(nodes.dir(1).join("commands.properties"), &plain)?;
    fs::remove_dir_all(nodes.dir(1))?;
    let format = [
        "format",
        "--config",
        &plain,
        "--from",
        &backup,
        "--flush-method",
        "dsync",
    ];
    quorate(&format, "", WAIT_TIMEOUT).expect_success();
    assert_refused(
        &nodes.expect_refused_start(1, &[]),
        &["the restored backup had client certificates"],
    );
    nodes.start_with(1, &["--config", &secured]);
    nodes.until_done(&["put", "color", "blue", "--command-config", &client]);
    Ok(())
}

#[test]
fn unauthenticated_node_joining_an_mtls_quorum_stops_and_persists_the_requirement() -> TestResult {
    let (nodes, _files, config) = with_certificates()?;
    for (id, listener) in [(2, "client"), (3, "controller")] {
        let leader = nodes.peer(1);
        let own = nodes.peer(id);
        let open = format!("listener.name.{listener}.ssl.client.auth=none");
        let flags = [
            "--config",
            &config,
            "--set",
            &open,
            "--join",
            &leader,
            "--listen-peers",
            &own,
        ];
        assert_refused(
            &nodes.expect_refused_start(id, &flags),
            &["node 1 requires", OVERRIDE],
        );
        assert_refused(&nodes.expect_refused_start(id, &flags), &["has enforced"]);
    }
    Ok(())
}

#[test]
fn joining_node_with_an_unsecured_peer_listener_stops_even_without_an_authorizer() -> TestResult {
    let (mut nodes, _files, config) = with_certificates()?;
    nodes.stop(1);
    nodes.start_with(
        1,
        &[
            "--config",
            &config,
            "--set",
            AUTHORIZER.trim(),
            "--set",
            "super.users=User:CN=n1",
        ],
    );
    let leader = nodes.peer(1);
    let own = nodes.peer(2);
    let open = "listener.name.controller.ssl.client.auth=none";
    let flags = [
        "--config",
        &config,
        "--set",
        open,
        "--join",
        &leader,
        "--listen-peers",
        &own,
    ];
    assert_refused(
        &nodes.expect_refused_start(2, &flags),
        &["node 1 requires authentication of nodes"],
    );
    Ok(())
}

#[test]
fn node_with_an_unsecured_listener_can_restart_after_the_leader_requires_mtls() -> TestResult {
    let (mut nodes, files, config) = with_certificates()?;
    let client = files.path().join("client").display().to_string();
    let leader = nodes.peer(1);
    let own = nodes.peer(2);
    let open = [
        "--config",
        &config,
        "--set",
        "listener.name.client.ssl.client.auth=none",
    ];
    let unchanged = [&open[..], &["--join", &leader, "--listen-peers", &own]].concat();
    nodes.stop(1);
    nodes.start_with(1, &[&open[..], &["--set", OVERRIDE]].concat());
    for _ in 0..3 {
        nodes.until_done(&["put", "color", "blue", "--command-config", &client]);
        nodes.start_with(2, &unchanged);
        nodes.wait_for("node 2 is ready", || {
            get(&nodes.admin(2), "/readyz")
                .ok()
                .filter(|page| page.status == 200)
        });
        nodes.stop(2);
        nodes.stop(1);
        nodes.start_with(1, &["--config", &config]);
    }
    Ok(())
}

#[test]
fn node_without_tls_reports_a_peer_that_uses_tls() -> TestResult {
    let (mut nodes, _files, _) = with_certificates()?;
    let leader = nodes.peer(1);
    let own = nodes.peer(2);
    nodes.start_with(2, &["--join", &leader, "--listen-peers", &own]);
    nodes.wait_for("the peer and the remedy in /readyz", || {
        let body = get(&nodes.admin(2), "/readyz").ok()?.body;
        (body.contains(&leader) && body.contains("Compare the TLS")).then_some(())
    });
    Ok(())
}

#[test]
fn authorization_failure_between_voters_shows_in_readyz_and_client_errors() -> TestResult {
    let mut quorum = AuthorizedNodes::start(2)?;
    quorum.nodes.kill(1);
    quorum.nodes.kill(2);
    for id in [1, 2] {
        let only_itself = format!("super.users=User:CN=n{id}");
        quorum
            .nodes
            .start_with(id, &["--config", &quorum.config(id), "--set", &only_itself]);
    }
    let nodes = &quorum.nodes;
    nodes.wait_for("the refused voter in /readyz", || {
        let page = get(&nodes.admin(1), "/readyz").ok()?;
        page.body
            .contains("If \"User:CN=n2\" is a node, allow it CLUSTER_ACTION")
            .then_some(())
    });
    nodes.wait_for("the cause in the client's error", || {
        let client = ClientBuilder::new(nodes.client(1)).deadline(s(1)).connect();
        let error = quorate_client::run(client).expect("a runtime").err()?;
        error
            .to_string()
            .contains("has not caught up with a leader")
            .then_some(())
    });
    Ok(())
}
