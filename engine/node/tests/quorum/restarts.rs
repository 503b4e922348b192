//! Tests that a running node can restart with unchanged settings, or says beforehand why not.

use crate::common::{Started, TOPIC, TestResult, WAIT_TIMEOUT, assert_refused, get, quorate};
use std::fs;

const LOGINS: &str =
    "--set=listener.security.protocol.map=CLIENT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT";
const ENFORCING: &[&str] = &[
    LOGINS,
    "--set=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "--set=super.users=User:ANONYMOUS;User:admin",
];
const UNENFORCED: &str = "the log has ACLs, but this node does not enforce them";
const CLIENT: &str = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n\
    sasl.jaas.config=x.ScramLoginModule required username=\"admin\" password=\"secret\";";

fn wait_until_ready(nodes: &Started, id: u16) {
    nodes.wait_for("readiness", || {
        get(&nodes.admin(id), "/readyz")
            .ok()
            .filter(|page| page.status == 200)
    });
}

#[test]
fn sasl_node_restarts_with_the_same_config_while_acls_are_enabled_and_disabled() -> TestResult {
    let mut nodes = Started::new(2)?;
    let users = nodes.dir(1).with_file_name("users").display().to_string();
    let client = format!("{users}.properties");
    fs::write(&client, CLIENT)?;
    quorate(
        &["user", "add", "admin", "--file", &users],
        "secret",
        WAIT_TIMEOUT,
    )
    .expect_success();
    for id in [1, 2] {
        fs::create_dir(nodes.dir(id))?;
        fs::copy(&users, nodes.dir(id).join("users.txt"))?;
        // Only with the opt-out does a node take ACLs that it does not enforce.
        nodes.start_new(id, &[LOGINS, "--insecure"]);
    }
    nodes.wait_for_log(1, "ACLs in the log are in effect");
    nodes.until_done(&[
        "acl",
        "add",
        "allow READ topic * User:app",
        "--command-config",
        &client,
    ]);
    nodes.wait_for_log(2, UNENFORCED);
    let undoing = [LOGINS, "--set=quorate.security.downgrade=true"];
    for (step, refusal) in [
        (&[LOGINS][..], None),
        (ENFORCING, Some("has enforced ACLs")),
        (&undoing, Some("the log has ACLs")),
    ] {
        nodes.kill(2);
        nodes.start_with(1, step);
        nodes.start_with(2, &[LOGINS]);
        wait_until_ready(&nodes, 2);
        nodes.wait_for_log(2, UNENFORCED);
        nodes.kill(1);
        if let Some(refusal) = refusal {
            assert_refused(&nodes.expect_refused_start(1, &[LOGINS]), &[refusal]);
        }
    }
    // A log without this record may come from a node that has enforced its ACLs.
    nodes.kill(2);
    fs::remove_file(nodes.dir(2).join(format!("{TOPIC}-0/quorate-enforced")))?;
    assert_refused(
        &nodes.expect_refused_start(2, &[LOGINS]),
        &["the log has ACLs"],
    );
    Ok(())
}

#[test]
fn running_node_reports_a_bad_file_that_would_prevent_a_restart() -> TestResult {
    let mut nodes = Started::new(1)?;
    nodes.start_new(1, &[]);
    nodes.put("color", "blue");
    assert!(!nodes.log(1).contains("next start"));
    fs::write(nodes.dir(1).join(format!("{TOPIC}-0/quorum-state")), "")?;
    nodes.wait_for_log(1, "its next start would fail");
    wait_until_ready(&nodes, 1);
    nodes.kill(1);
    assert_refused(&nodes.expect_refused_start(1, &[]), &["quorum-state"]);
    Ok(())
}
