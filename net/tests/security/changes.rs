//! Tests for reloading the user and ACL files at runtime, and for validating administrators'
//! changes to them.

use super::*;
use quorate_security::principal::Principal;
use quorate_wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramUpsertion,
};
use quorate_wire::create_acls::AclCreation;
use quorate_wire::fetch::{FetchPartitionResponse, FetchResponse, FetchTopicResponse};
use quorate_wire::right::{Operation, Resource};

const JAAS: &str = "sasl.mechanism.controller.protocol=PLAIN\nsasl.jaas.config=x.PlainLoginModule \
                    required username=\"alice\" password=\"secret\";\n\
                    sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256\n";

fn with_files(protocol: Protocol, values: &str) -> (TempDir, NodeSettings) {
    let dir = tempfile::tempdir().unwrap();
    user_lines(dir.path());
    let settings = NodeSettings {
        rules_file: Some(dir.path().join("acls.txt")),
        super_users: vec!["User:alice".to_owned()],
        ..settings(dir.path(), protocol, &format!("{JAAS}{values}"))
    };
    fs::write(dir.path().join("acls.txt"), "allow READ topic * User:bob\n").unwrap();
    (dir, settings)
}

#[test]
fn reload_skips_an_invalid_file_and_a_missing_file_locks_out_clients() {
    let (dir, settings) = with_files(Protocol::SaslPlaintext, "");
    let file = |name: &str| dir.path().join(name);
    let guard = Guard::load(settings, Problems::default(), None).unwrap();
    let rules = |guard: &Guard| guard.loaded_config().rules().unwrap().rules.len();
    fs::write(file("acls.txt"), "allow nonsense").unwrap();
    fs::write(file("users.txt"), "").unwrap();
    let faults = guard.reload();
    assert_eq!(faults.len(), 1, "{faults:?}");
    assert!(faults[0].to_string().contains("acls.txt"), "{faults:?}");
    assert_eq!(rules(&guard), 1, "the previous ones");
    assert_eq!(guard.loaded_config().users().iter().count(), 0);

    fs::write(file("acls.txt"), "").unwrap();
    assert!(guard.reload().is_empty());
    assert_eq!(rules(&guard), 0);
    fs::write(file("acls.txt"), "allow READ topic * User:bob\n").unwrap();
    assert!(guard.reload().is_empty());
    fs::remove_file(file("acls.txt")).unwrap();
    for _ in 0..2 {
        guard.reload();
        assert!(
            guard
                .lockout_reason()
                .unwrap()
                .contains("acls.txt is missing")
        );
        assert_eq!(rules(&guard), 1);
    }
    fs::write(file("acls.txt"), "").unwrap();
    guard.reload();
    assert!(!guard.is_locked_out());
}

#[test]
fn global_ssl_client_auth_does_not_apply_to_sasl_listeners() {
    let ours = Certificates::new("ours");
    let node = ours.issue("node", &["localhost"], (2020, 2999));
    let ca = ours.path("ca.pem");
    let stores = format!(
        "ssl.keystore.location={node}\nssl.truststore.location={ca}\nssl.client.auth=required\n"
    );
    let client = client(&format!(
        "security.protocol=SASL_SSL\nssl.truststore.location={ca}\nsasl.mechanism=SCRAM-SHA-256\n\
         sasl.jaas.config=x.ScramLoginModule required username=\"alice\" password=\"secret\";"
    ));
    let client = client.unwrap();
    for (own, is_open) in [
        ("", true),
        ("listener.name.client.ssl.client.auth=required", false),
    ] {
        let (_dir, settings) = with_files(Protocol::SaslSsl, &format!("{stores}{own}"));
        let (node_says, client_says) = meet(&open_gate(settings).unwrap(), &client, "localhost");
        assert_eq!(node_says.is_ok() && client_says.is_ok(), is_open, "{own}");
    }
}

/// Re-authentication uses the current user list, not the one from when the connection opened.
#[test]
fn a_removed_user_cannot_log_in_again() {
    let (dir, settings) = with_files(Protocol::SaslPlaintext, "connections.max.reauth.ms=1000");
    let guard = Guard::load(settings, Problems::default(), None).unwrap();
    let gate = guard.gates(ListenerKind::Client).remove(0);
    let (mut security, login) = ConnectionSecurity::enter(&gate, HERE).unwrap();
    let mut login = login.unwrap();
    let mut log_in = || {
        login.choose("PLAIN", 1).unwrap();
        let said = login.on_message(b"\0alice\0secret").map(drop);
        (said, login.count())
    };
    assert_eq!(log_in(), (Ok(()), 1));
    fs::write(dir.path().join("users.txt"), "").unwrap();
    assert!(guard.reload().is_empty());
    let (refused, _) = log_in();
    assert_error_contains(
        &refused.map_err(|error| error.to_string()),
        "does not exist",
    );

    // The session lifetime starts at the login, not at the first request.
    security.note_login(Instant(0), Some(&login));
    let late = Instant(0).plus_ms(1001);
    let request = ApiRequest::from(MetadataRequest::default());
    let verdict = security.authorize(late, Some(&login), &request, 9);
    let Verdict::HangUp(Some(error)) = verdict else {
        panic!("{verdict:?}")
    };
    assert!(error.to_string().contains("has expired"), "{error}");
}

/// The node must not buffer the body of a request that it is going to reject.
#[test]
fn unauthenticated_request_is_rejected_before_the_body_is_buffered() {
    let login = Login::new(Mechanism::ALL.into(), Box::new(Arc::default), 0);
    let mut node = Connection::new(ListenerKind::Client, Limits::default()).with_login(Some(login));
    node.received(&[0, 0x50, 0, 0, 0, 0, 0, 9]);
    let error = node.next_request().unwrap_err().to_string();
    assert!(error.contains("sent Produce without a login"), "{error}");
}

#[test]
fn user_or_acl_that_is_not_representable_as_one_line_is_rejected() {
    let upsert = |name: &str, iterations| AlterUserScramCredentialsRequest {
        upsertions: vec![ScramUpsertion {
            name: name.to_owned(),
            mechanism: 1,
            iterations,
            salt: Some(vec![1; 16].into()),
            salted_password: Some(vec![2; 32].into()),
        }],
        ..Default::default()
    };
    assert!(change::user_changes_from_request(&upsert("Bob the builder", 4096)).is_ok());
    let mut unsalted = upsert("a", 4096);
    unsalted.upsertions[0].salt = None;
    assert!(change::user_changes_from_request(&unsalted).is_err());
    for (name, iterations) in [
        ("", 4096),
        ("a\nb", 4096),
        (" a", 4096),
        ("CN=quorate-secret", 4096),
        ("a", 1),
        ("a", 1 << 20),
    ] {
        let changes = change::user_changes_from_request(&upsert(name, iterations));
        assert!(changes.is_err(), "{name:?} {iterations}");
    }
    let rule = |principal: &str| AclCreation {
        resource_type: change::RESOURCE_TYPE_TOPIC,
        resource_name: "log".to_owned(),
        principal: principal.to_owned(),
        host: "*".to_owned(),
        operation: Operation::Read as i8,
        permission_type: change::PERMISSION_TYPE_ALLOW,
        ..Default::default()
    };
    assert!(Rule::from_wire(&rule("User:a")).is_ok());
    for principal in ["", "User:a\nallow ALL cluster * User:a"] {
        assert!(Rule::from_wire(&rule(principal)).is_err(), "{principal:?}");
    }
}

/// The `CLUSTER_ACTION` permission of a voter does not allow changing users or ACL rules.
#[test]
fn voter_permission_does_not_allow_acl_changes() {
    let voter = "allow CLUSTER_ACTION cluster 10.1.1.1 User:ANONYMOUS";
    let (_dir, guard) = guard_with_rules(&format!("{NODE_RULE}{voter}"));
    let kind = ListenerKind::Controller;
    for (api, _) in kind.apis() {
        let is_passed_on = matches!(
            api,
            ApiKey::AddRaftVoter | ApiKey::RemoveRaftVoter | ApiKey::DescribeQuorum
        );
        let is_change = matches!(
            api,
            ApiKey::CreateAcls | ApiKey::DeleteAcls | ApiKey::AlterUserScramCredentials
        );
        if is_passed_on || is_change {
            let verdict = judge(&guard, kind, &ApiRequest::empty(*api), 1);
            let passes = matches!(verdict, Verdict::Pass);
            assert_eq!(passes, is_passed_on, "{api}: {verdict:?}");
        }
    }
    let state = guard.loaded_config();
    let rights = state.rules().unwrap().rights("User:ANONYMOUS", HERE);
    assert!(rights.has(Resource::Cluster, Operation::ClusterAction));
}

#[test]
fn user_change_that_would_break_peer_authentication_is_rejected() {
    let (_dir, settings) = with_files(Protocol::SaslPlaintext, "");
    let guard = Guard::load(settings, Problems::default(), None).unwrap();
    let remove = |user: &str| UserChange::Remove(user.to_owned(), Hash::Sha256);
    let refused = guard.check_change_keeps_peer_logins(&remove("alice"));
    assert_error_contains(
        &refused.map_err(|error| error.to_string()),
        "node 1 logs in as",
    );
    assert_eq!(guard.check_change_keeps_peer_logins(&remove("bob")), Ok(()));

    let set = |password| {
        let credential = Credential::of_password(Hash::Sha256, password);
        guard.check_change_keeps_peer_logins(&UserChange::Set(
            "alice".into(),
            Hash::Sha256,
            credential,
        ))
    };
    assert_eq!(set("other"), Ok(()), "only this node needs it");
    guard.know_voters([1, 2].into_iter());
    guard.record_peer_identity(2, &Principal::from_user_name("alice"), HERE);
    assert!(set("other").is_err());
    assert_eq!(set("secret"), Ok(()));
}

#[test]
fn invalid_security_file_is_reported_until_corrected() {
    let (dir, settings) = with_files(Protocol::SaslPlaintext, "");
    let problems = Problems::default();
    let now = Instant(1);
    let guard = Guard::load(settings, problems.clone(), None).unwrap();
    for (text, count) in [("deny WRITE topic:other * User:bob", 1), ("", 0)] {
        fs::write(dir.path().join("acls.txt"), text).unwrap();
        guard.reload();
        guard.on_tick(now, Some(1));
        assert_eq!(problems.current(now).len(), count);
        assert_eq!(guard.security_file_error().iter().len(), count);
    }
}

#[test]
fn differing_authorizer_settings_are_reported_as_a_problem() {
    let (_dir, own) = with_files(Protocol::SaslPlaintext, "");
    let mut open = own.clone();
    let mut with_eve = own.clone();
    open.allows_without_rule = true;
    with_eve.super_users.push("User:eve".to_owned());
    for (other, count) in [(own.clone(), 0), (open, 1), (with_eve, 1)] {
        let problems = Problems::default();
        let later = Instant(1).plus_ms(60_000);
        let guard = Guard::load(own.clone(), problems.clone(), None).unwrap();
        let other = Guard::load(other, Problems::default(), None).unwrap();
        for now in [Instant(1), later] {
            guard.compare_checksums(now, 2, "h:1", (other.checksum(), other.settings_checksum()));
        }
        assert_eq!(problems.current(later).len(), count);
    }
}

#[test]
fn node_that_has_missed_a_step_of_the_secret_is_reported_until_it_has_the_file() {
    let problems = Problems::default();
    let mut secret = SecretFile::generate();
    let [(own_dir, own), (other_dir, other)] = [(); 2].map(|()| {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("secret"), secret.to_text()).unwrap();
        let settings = NodeSettings {
            secret_file: Some(dir.path().join("secret")),
            ..settings(dir.path(), Protocol::Ssl, "")
        };
        let guard = Guard::load(settings, problems.clone(), None).unwrap();
        (dir, guard)
    });
    secret.add_secret().unwrap();
    for (dir, guard, is_reported) in [(own_dir, &own, true), (other_dir, &other, false)] {
        fs::write(dir.path().join("secret"), secret.to_text()).unwrap();
        assert_eq!(guard.reload(), []);
        for now in [Instant(0), Instant(0).plus_ms(60_000)] {
            own.compare_checksums(now, 2, "h:1", (0, other.settings_checksum()));
        }
        let reported = format!("{:?}", problems.current(Instant(0).plus_ms(60_000)));
        assert_eq!(reported.contains("its secret file"), is_reported);
    }
}

#[test]
fn login_under_the_name_of_the_secret_is_refused_even_if_it_is_stored() {
    let (dir, settings) = with_files(Protocol::SaslPlaintext, "");
    let name = SECRET_PRINCIPAL.strip_prefix("User:").unwrap();
    let credential = Credential::of_password(Hash::Sha256, "password");
    let user = UserChange::Set(name.to_owned(), Hash::Sha256, credential);
    change_file(&dir.path().join("users.txt"), &Change::Users(vec![user])).unwrap();
    let gate = open_gate(settings).unwrap();
    let (mut security, login) = ConnectionSecurity::enter(&gate, HERE).unwrap();
    let mut login = login.unwrap();
    login.choose("PLAIN", 1).unwrap();
    login
        .on_message(format!("\0{name}\0password").as_bytes())
        .unwrap();
    let request = ApiRequest::from(MetadataRequest::default());
    let verdict = security.authorize(Instant(0), Some(&login), &request, 9);
    assert!(matches!(verdict, Verdict::HangUp(Some(_))), "{verdict:?}");
}

#[test]
fn restored_node_that_would_allow_everyone_refuses_clients_until_acls_exist() {
    let (dir, mut settings) = with_files(Protocol::Plaintext, "");
    settings.allows_without_rule = true;
    fs::remove_file(dir.path().join("acls.txt")).unwrap();
    let open = || {
        Guard::load(
            settings.clone(),
            Problems::default(),
            Some(dir.path().into()),
        )
    };
    assert!(!open().unwrap().is_locked_out());
    assert!(require_acl_file(&settings, dir.path()).unwrap().is_some());
    assert!(open().unwrap().is_locked_out());
}

#[test]
fn disabling_authentication_on_one_of_two_client_listeners_is_rejected() {
    let (dir, mut settings) = with_files(Protocol::SaslPlaintext, "");
    let mut second = settings.listeners[1].clone();
    second.name = "SECOND".to_owned();
    settings.listeners.push(second);
    settings.rules_file = None;
    let load = |settings| Guard::load(settings, Problems::default(), Some(dir.path().into()));
    load(settings.clone())
        .unwrap()
        .begin_enforcing_access_control(None, false)
        .unwrap();
    settings.listeners[2].protocol = Protocol::Plaintext;
    let error = load(settings).map(drop).unwrap_err().to_string();
    assert!(
        error.contains("the listener SECOND admits anyone"),
        "{error}"
    );
}

#[test]
fn missing_users_file_causes_no_login_error_before_the_quorum_is_contacted() {
    let (dir, settings) = with_files(Protocol::SaslPlaintext, "");
    fs::remove_file(dir.path().join("users.txt")).unwrap();
    let guard = Guard::load(settings, Problems::default(), Some(dir.path().into())).unwrap();
    let gate = guard.gates(ListenerKind::Client).remove(0);
    let enters = || ConnectionSecurity::enter(&gate, "10.1.1.1".parse().unwrap()).is_ok();
    assert!(!enters());
    guard.on_tick(Instant(0), Some(1));
    assert!(enters(), "a first set-up");
}

#[test]
fn long_poll_fetch_returns_no_records_after_the_read_acl_is_removed() {
    let (dir, mut settings) = with_files(Protocol::Plaintext, "");
    settings.allows_without_rule = true;
    let allow = |user| {
        let rule = format!("allow READ topic * User:{user}\n");
        fs::write(dir.path().join("acls.txt"), rule).unwrap();
    };
    allow("ANONYMOUS");
    let guard = Guard::load(settings, Problems::default(), None).unwrap();
    let gate = guard.gates(ListenerKind::Client).remove(0);
    let (mut security, _) = ConnectionSecurity::enter(&gate, "10.1.1.1".parse().unwrap()).unwrap();
    security.authorize(Instant(0), None, &MetadataRequest::default().into(), 9);
    let access = security.access();
    assert_eq!(security.revoked_read_error(access), None);
    allow("bob");
    assert_eq!(guard.reload(), []);
    let error = security.revoked_read_error(access).expect("it is revoked");

    let denied = apis::refusals::denied_records(
        &FetchResponse {
            responses: vec![FetchTopicResponse {
                partitions: vec![FetchPartitionResponse {
                    records: vec!["records".into()],
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        },
        error,
    );
    let denied = FetchResponse::try_from(denied).unwrap();
    let partition = &denied.responses[0].partitions[0];
    assert_eq!(partition.error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    assert!(partition.records.is_empty());
}

#[test]
fn unreadable_security_file_is_not_treated_as_missing() {
    for name in ["users.txt", "acls.txt", "quorate-switched"] {
        let (dir, settings) = with_files(Protocol::SaslPlaintext, "");
        let path = dir.path().join(name);
        let _ = fs::remove_file(&path);
        // Not even root can read a link to itself.
        std::os::unix::fs::symlink(&path, &path).unwrap();
        let loaded = Guard::load(settings, Problems::default(), Some(dir.path().into()));
        assert_error_contains(
            &loaded.map(drop).map_err(|error| error.to_string()),
            "cannot read",
        );
    }
}
