//! Tests of simple auth tokens and JWTs.

use crate::common::members::Members;
use crate::common::{assert_has, block_on, output};
use crate::users::{ann, root, start_with_auth, with_auth};
use quorate_etcd::state::store::Lease;
use quorate_etcd::transfer::leases::LeaseRenewer;
use quorate_testbed::FailureDetection;

const INVALID: &str = "16 invalid auth token";

#[test]
fn simple_token_is_valid_on_all_members_until_its_password_or_user_is_removed() {
    let mut members = start_with_auth(Members::new(3, "").detection(FailureDetection::Default));
    let mut root = root(&members, 0);
    let first = ann(&members, 0);
    let with_token = |members: &Members, member| {
        let mut session = members.session(member);
        session.client.metadata = first.client.metadata.clone();
        session
    };
    with_token(&members, 1).run("puts a");
    root.run("UserAdd {Name: bob, password: b} \n UserDelete {Name: bob}");
    with_token(&members, 2).run("puts a");
    members.start(2);
    with_token(&members, 2).run(&format!("put {{key: a}} => {INVALID}"));
    root.run(
        "until UserDelete {Name: ann}
         UserAdd {Name: ann, password: ann-secret}
         UserGrantRole {user: ann, role: own}",
    );
    for member in 0..2 {
        with_token(&members, member).run(&format!(
            "put {{key: a}} => {INVALID} \n get {{key: a}} => {INVALID}"
        ));
    }
}

#[test]
fn unused_simple_token_expires() {
    let members = with_auth(1, "--auth-token-ttl=3");
    let mut session = ann(&members, 0);
    // The pause outlasts the TTL of the token.
    session.run(&format!(
        "watch {{key: r}} \n pause 3100 \n get {{key: a}} => {INVALID}
         watch {{key: a}} => {{created: ~, watch_id: ~}}"
    ));
    assert_has(&session.response().unwrap_err().text, "invalid auth token");
}

#[test]
fn export_renews_its_leases_after_its_token_expires() {
    let members = with_auth(1, "");
    let mut target = members.session(0).client.clone();
    block_on(target.log_in_with_auto_renewal("ann:ann-secret")).unwrap();
    let leases = LeaseRenewer::new(&target);
    let lease = Lease {
        id: 2,
        ttl: 600,
        ..Lease::default()
    };
    block_on(leases.grant(&lease)).unwrap();
    // Setting a password ends the user's tokens, even if the password stays the same.
    root(&members, 0).run("UserChangePassword {Name: ann, password: ann-secret}");
    block_on(leases.run_with_keep_alive(async { Ok(()) })).unwrap();
}

#[test]
fn json_gateway_accepts_a_token_with_or_without_the_bearer_prefix() {
    let members = with_auth(1, "");
    let session = ann(&members, 0);
    let token = session.client.metadata["token"].to_str().unwrap();
    for (header, status) in [
        (token, "200"),
        (&format!("Bearer {token}"), "200"),
        ("x.1", "401"),
    ] {
        let words = format!(
            r#"-s --noproxy * -w %{{http_code}} -d{{"key":"YQ=="}} {}/v3/kv/put -H"#,
            members.url(0)
        );
        let mut curl = members.command("curl", &words);
        let response = output(curl.arg(format!("Authorization: {header}"))).unwrap();
        assert!(response.ends_with(status), "{response}");
    }
}

/// Generates RSA, ECDSA and Ed25519 key files with `openssl`.
fn write_keys(members: &Members) {
    for words in [
        "genrsa -traditional -out rsa1.pem 2048",
        "genrsa -out rsa8.pem 2048",
        "ecparam -name prime256v1 -genkey -out ec.pem",
        "genpkey -algorithm ed25519 -out ed.pem",
        "pkey -in rsa8.pem -pubout -out rsa8.pub",
    ] {
        output(&mut members.command("openssl", words)).unwrap();
    }
}

#[test]
fn jwt_survives_a_restart_but_not_a_user_change_or_a_new_signing_key() {
    let mut members = with_auth(1, "");
    write_keys(&members);
    let mut older = None;
    for keys in [
        "priv-key=rsa1.pem,sign-method=RS256,ttl=10m",
        "priv-key=rsa8.pem,pub-key=rsa8.pub,sign-method=PS512",
        "priv-key=ec.pem,sign-method=ES256",
        "priv-key=ed.pem,sign-method=EdDSA",
        "priv-key=ed.pem,sign-method=HS256",
    ] {
        members.flags = format!("--auth-token=jwt,{keys}");
        members.start(0);
        let mut session = ann(&members, 0);
        session.run("puts a");
        if let Some(metadata) = older.replace(session.client.metadata.clone()) {
            session.client.metadata = metadata;
            session.run(&format!("get {{key: a}} => {INVALID}"));
        }
    }
    members.start(0);
    let mut session = members.session(0);
    session.client.metadata = older.unwrap();
    session.run("puts a \n watch {key: a}");
    let old = "3 revision of auth store is old";
    root(&members, 0).run("RoleAdd {Name: one} \n RoleAdd {Name: two}");
    ann(&members, 0).run("puts a");
    session.run(&format!(
        "put {{key: a}} => {old} \n status {{}} \n next => {{events: [a]}}"
    ));
    root(&members, 0).run("UserChangePassword {Name: ann, password: new}");
    session.run(&format!("status {{}} => {old}"));
    session.run("next => {events: ~}");
    assert_has(&session.response().unwrap_err().text, "lost its permission");
}

#[test]
fn invalid_jwt_options_prevent_startup() {
    let members = Members::new(1, "");
    write_keys(&members);
    for (options, cause) in [
        ("jwt,priv-key=rsa1.pem", "set sign-method"),
        ("jwt,sign-method=RS256", "needs priv-key or pub-key"),
        ("jwt,priv-key=ec.pem,sign-method=RS256", "does not fit"),
        ("jwt,priv-key=ec.pem,sign-method=ES384", "does not fit"),
        (
            "jwt,priv-key=rsa1.pem,pub-key=rsa8.pub,sign-method=RS256",
            "does not belong",
        ),
        (
            "jwt,priv-key=none.pem,sign-method=HS256",
            "cannot read none.pem",
        ),
        ("signed", "use simple"),
    ] {
        let words = format!("{} --auth-token={options}", members.words(0));
        assert_has(&members.run(&words).unwrap_err(), cause);
    }
}

#[test]
fn jwt_with_a_future_auth_revision_is_refused() {
    let key = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    let flags = format!("--auth-token=jwt,priv-key={key},sign-method=HS256");
    let [restored, later] = [0; 2].map(|_| with_auth(1, &flags));
    let mut session = restored.session(0);
    session.client.metadata = ann(&later, 0).client.metadata.clone();
    session.run("puts a");
    root(&later, 0).run("RoleAdd {Name: more}");
    session.client.metadata = ann(&later, 0).client.metadata.clone();
    session.run("put {key: a} => 3 revision of auth store is old");
}
