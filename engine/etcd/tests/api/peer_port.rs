//! Tests that the peer port does not bypass authentication.

use crate::common::assert_has;
use crate::common::members::Members;
use crate::users::{start_with_auth, with_auth};
use quorate_client::{ClientBuilder, ClientOptions, ClientSecurity, ListenerKind};
use quorate_security::SecretFile;
use std::fs;
use std::time::Duration;

/// Returns whether the peer port of member 0 answers the request with which a backup begins.
fn serves_tool(members: &Members, security: ClientSecurity) -> bool {
    let bootstrap = [("127.0.0.1".to_owned(), members.port(100))];
    let options = ClientOptions {
        deadline: Duration::from_secs(3),
        ..ClientOptions::default()
    };
    let builder: ClientBuilder =
        quorate_client::Client::builder(&bootstrap, ListenerKind::Controller);
    let settings = quorate_client::run(async {
        let mut client = builder
            .options(options)
            .security(security)
            .connect()
            .await?;
        client.log_settings().await
    });
    settings.expect("a loop").is_ok()
}

#[test]
fn open_peer_port_serves_no_tool_while_logins_are_on_even_after_a_restart() {
    assert!(serves_tool(
        &Members::new(1, "").started(),
        ClientSecurity::default()
    ));
    assert!(serves_tool(
        &with_auth(1, "--insecure"),
        ClientSecurity::default()
    ));
    let mut members = with_auth(1, "");
    assert!(!serves_tool(&members, ClientSecurity::default()));
    members.start(0);
    members.wait_for_peer_port(0);
    assert!(!serves_tool(&members, ClientSecurity::default()));
    members.wait_for_health(0);
}

#[test]
fn secret_closes_the_peer_port_to_all_but_its_holders() {
    let mut members = Members::new(1, "");
    let secret = SecretFile::generate();
    fs::write(members.path("secret"), secret.to_text()).unwrap();
    let url = format!("https://127.0.0.1:{}", members.port(100));
    members.flags = format!(
        "--secret secret --listen-peer-urls {url} --initial-advertise-peer-urls {url} \
         --initial-cluster m0={url}"
    );
    let members = start_with_auth(members);
    assert!(serves_tool(&members, secret.client_security().unwrap()));
    assert!(!serves_tool(
        &members,
        SecretFile::generate().client_security().unwrap()
    ));
    assert!(!serves_tool(&members, ClientSecurity::default()));
}

#[test]
fn auth_cannot_be_enabled_while_a_member_may_be_open_to_the_network() {
    let members = Members::new(1, "").started();
    let learner = r#"{"peerURLs":["http://[::]:1"],"isLearner":true}"#;
    assert_has(&members.curl(0, "/v3/cluster/member/add", learner), "200");
    members.session(0).run(
        "UserAdd {Name: root, password: root-secret}
         UserGrantRole {user: root, role: root}",
    );
    let refused = members.curl(0, "/v3/auth/enable", "{}");
    assert_has(&refused, "--secret");
    assert_has(&refused, "http://[::]:1");
    members.session(0).run("put {key: a}");
}
