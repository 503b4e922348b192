//! Tests that a node which cannot start or has no quorum names the cause.

use crate::common::{Started, TestResult, assert_refused, get, s};
use quorate_client::{Client, ClientOptions, ListenerKind};
use std::fs;

#[test]
fn logs_readyz_and_client_errors_name_the_voter_that_bootstrap_waits_for() -> TestResult {
    let mut nodes = Started::new(2)?;
    nodes.start(1);
    let cause = format!("waiting for {}: ", nodes.list(&[2]));
    nodes.wait_for_log(1, &cause);
    nodes.wait_for("the cause in /readyz", || {
        get(&nodes.admin(1), "/readyz")
            .ok()
            .filter(|page| page.body.contains(&cause))
    });
    let address: std::net::SocketAddr = nodes.client(1).parse()?;
    let bootstrap = [(address.ip().to_string(), address.port())];
    nodes.wait_for("the cause in the client's error", || {
        let options = ClientOptions {
            deadline: s(2),
            ..ClientOptions::default()
        };
        let client = Client::builder(&bootstrap, ListenerKind::Client).options(options);
        let error = quorate_client::run(client.connect())
            .expect("a runtime")
            .err()?;
        error.to_string().contains(&cause).then_some(())
    });
    Ok(())
}

#[test]
fn start_does_not_format_with_a_missing_certificate_or_an_etcd_data_directory() -> TestResult {
    let nodes = Started::new(1)?;
    let tls = "listener.security.protocol.map=CLIENT:SSL,CONTROLLER:PLAINTEXT";
    let refused = nodes.expect_refused_start(
        1,
        &["--set", tls, "--set", "ssl.keystore.location=none.pem"],
    );
    assert_refused(&refused, &["none.pem"]);
    assert!(!nodes.dir(1).exists());

    fs::create_dir_all(nodes.dir(1).join("member/snap"))?;
    assert_refused(
        &nodes.expect_refused_start(1, &[]),
        &["a data directory of etcd"],
    );
    assert!(!nodes.dir(1).join("meta.properties").exists());
    Ok(())
}
