//! Tests for TLS, SASL and ACLs that connect a client and a server in memory. They check which
//! clients are admitted and which errors each side reports.

use quorate_net::outbound::Outbound;
use quorate_net::{Connection, ConnectionError, Limits};
use quorate_raft::{Endpoint, ErrorCode, Instant};
use quorate_security::*;
use quorate_wire::describe_cluster::DescribeClusterRequest;
use quorate_wire::describe_quorum::DescribeQuorumRequest;
use quorate_wire::end_quorum_epoch::{
    EndQuorumEpochPartition, EndQuorumEpochRequest, EndQuorumEpochTopic,
};
use quorate_wire::metadata::MetadataRequest;
use quorate_wire::problems::Problems;
use quorate_wire::right::{Operation, Resource};
use quorate_wire::*;
use quorate_wire::{ApiRequest, ApiResponse, ListenerKind};
use rcgen::{CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};
use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::TempDir;

mod certificates;
mod changes;
mod issuers;
mod own_chains;
mod trust;

const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// A test CA, with a temporary directory for the certificates it issues.
struct Certificates {
    dir: TempDir,
    issuer: Issuer<'static, KeyPair>,
    ca: String,
}

fn parameters(name: &str, hosts: &[&str], years: (i32, i32)) -> CertificateParams {
    let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
    let mut parameters = CertificateParams::new(hosts).unwrap();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.not_before = date_time_ymd(years.0, 1, 1);
    parameters.not_after = date_time_ymd(years.1, 1, 1);
    parameters
}

impl Certificates {
    fn new(name: &str) -> Self {
        let mut authority = parameters(name, &[], (2000, 2999));
        authority.is_ca = IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let ca = authority.self_signed(&key).unwrap().pem();
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("ca.pem"), &ca).unwrap();
        Self {
            dir,
            issuer: Issuer::new(authority, key),
            ca,
        }
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    fn issue(&self, name: &str, hosts: &[&str], years: (i32, i32)) -> String {
        let key = KeyPair::generate().unwrap();
        let signed = parameters(name, hosts, years)
            .signed_by(&key, &self.issuer)
            .unwrap();
        let path = self.path(&format!("{name}.pem"));
        let text = [signed.pem(), self.ca.clone(), key.serialize_pem()].concat();
        fs::write(&path, text).unwrap();
        path
    }
}

fn lines(text: &str) -> BTreeMap<String, String> {
    let pairs = text.lines().filter_map(|line| line.trim().split_once('='));
    pairs
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

/// Returns the settings of a node with one controller listener and one client listener.
fn settings(dir: &Path, protocol: Protocol, values: &str) -> NodeSettings {
    let listener = |name: &str, kind, port| ListenerSettings {
        name: name.to_owned(),
        kind,
        protocol,
        advertised: Endpoint {
            host: "localhost".into(),
            port,
        },
    };
    NodeSettings {
        node_id: 1,
        topic: "log".to_owned(),
        listeners: vec![
            listener("CONTROLLER", ListenerKind::Controller, 1),
            listener("CLIENT", ListenerKind::Client, 2),
        ],
        values: lines(values),
        users_file: dir.join("users.txt"),
        rules_file: None,
        super_users: Vec::new(),
        ..Default::default()
    }
}

fn client(values: &str) -> Result<ClientSecurity, SecurityError> {
    let values = lines(values);
    ClientSecurity::from_settings(&|key| values.get(key).cloned(), &Files::default())
}

fn open_gate(settings: NodeSettings) -> Result<Gate, SecurityError> {
    let guard = Guard::load(settings, Problems::default(), None)?;
    Ok(guard.gates(ListenerKind::Client).remove(0))
}

/// The results of a connection attempt as seen by the node and by the client, in that order.
type Ends = (Result<(), String>, Result<(), String>);

/// Runs the connection handshake in memory until the client is ready or either side fails.
fn meet(gate: &Gate, client: &ClientSecurity, host: &str) -> Ends {
    let (mut security, login) = ConnectionSecurity::enter(gate, HERE).unwrap();
    let mut node = Connection::new(ListenerKind::Client, Limits::default()).with_login(login);
    let mut channel = client.channel(host).unwrap();
    let mut outbound = Outbound::new("test").with_login(client.login());
    let mut node_end = Ok(());
    let mut client_end = Ok(());
    for _ in 0..50 {
        while let Some(bytes) = channel.take_output(&mut outbound) {
            let taken = security.channel.received(&bytes, &mut node);
            node_end = node_end.and(taken.map_err(|error| error.to_string()));
        }
        while node_end.is_ok() {
            match node.next_request() {
                Ok(None) => break,
                Ok(Some(inbound)) => {
                    let version = inbound.header.api_version;
                    let request = &inbound.request;
                    match security.authorize(Instant(0), node.login(), request, version) {
                        Verdict::Pass => {}
                        other => panic!("{other:?}"),
                    }
                    let ApiRequest::ApiVersions(asked) = request else {
                        panic!("it asked for {}", request.api())
                    };
                    let kind = ListenerKind::Client;
                    let answer = apis::api_versions_response(kind, version, asked);
                    node.respond_with(inbound.slot, &answer.into()).unwrap();
                }
                Err(ConnectionError::Login(error)) => node_end = Err(error.to_string()),
                Err(error) => node_end = Err(error.to_string()),
            }
        }
        while let Some(bytes) = security.channel.take_output(&mut node) {
            let taken = channel.received(&bytes, &mut outbound);
            client_end = client_end.and(taken.map_err(|error| error.to_string()));
        }
        if client_end.is_ok()
            && let Err(error) = outbound.next_response()
        {
            client_end = Err(error.to_string());
        }
        if outbound.is_ready() || node_end.is_err() || client_end.is_err() {
            break;
        }
    }
    if node_end.is_ok() && client_end.is_ok() {
        assert!(outbound.is_ready(), "they wait for each other");
    }
    // Deliver the final bytes of a client that aborted, such as a TLS alert.
    if let Some(bytes) = channel.take_output(&mut outbound)
        && node_end.is_ok()
    {
        let taken = security.channel.received(&bytes, &mut node);
        node_end = taken.map_err(|error| error.to_string());
    }
    (node_end, client_end)
}

fn assert_error_contains(end: &Result<(), String>, part: &str) {
    let error = end.as_ref().expect_err(part);
    assert!(error.contains(part), "{error:?} does not say {part:?}");
}

#[test]
fn trusted_certificates_are_accepted_and_others_refused() {
    let ours = Certificates::new("ours");
    let theirs = Certificates::new("theirs");
    let now = (2020, 2999);
    let stores = |of: &Certificates, path: &str| {
        format!(
            "ssl.keystore.location={path}\nssl.truststore.location={}\n",
            of.path("ca.pem")
        )
    };
    let node = ours.issue("node", &["localhost", "127.0.0.1"], now);
    let with_auth = format!("{}ssl.client.auth=required", stores(&ours, &node));
    let protocol = Protocol::Ssl;
    let gate = |values: &str| open_gate(settings(ours.dir.path(), protocol, values)).unwrap();
    let client = |values: &str| client(&format!("security.protocol=SSL\n{values}")).unwrap();
    let good = client(&stores(&ours, &ours.issue("alice", &[], now)));
    let trusting = format!("ssl.truststore.location={}\n", ours.path("ca.pem"));

    assert_eq!(
        meet(&gate(&with_auth), &good, "localhost"),
        (Ok(()), Ok(()))
    );
    assert_eq!(
        meet(&gate(&with_auth), &good, "127.0.0.1"),
        (Ok(()), Ok(()))
    );
    let (node_says, client_says) = meet(&gate(&with_auth), &good, "example.org");
    assert_error_contains(&client_says, "is for ");
    assert_error_contains(&client_says, "not for example.org");
    assert_error_contains(&node_says, "it refuses the certificate of this side");
    let lax = format!("{trusting}ssl.endpoint.identification.algorithm=");
    let without_auth = gate(&stores(&ours, &node));
    assert_eq!(
        meet(&without_auth, &client(&lax), "example.org"),
        (Ok(()), Ok(()))
    );

    let (node_says, _) = meet(&gate(&with_auth), &client(&trusting), "localhost");
    assert_error_contains(&node_says, "it has no certificate");
    let stranger = theirs.issue("alice", &[], now);
    let stranger = client(&format!("{trusting}ssl.keystore.location={stranger}"));
    assert_error_contains(
        &meet(&gate(&with_auth), &stranger, "localhost").0,
        "no certificate in ssl.truststore has signed",
    );
    let wary = client(&format!(
        "ssl.truststore.location={}",
        theirs.path("ca.pem")
    ));
    let (node_says, client_says) = meet(&without_auth, &wary, "localhost");
    assert_error_contains(&client_says, "no certificate in ssl.truststore has signed");
    assert_error_contains(&node_says, "it refuses the certificate of this side");

    let old = format!("{with_auth}\nssl.enabled.protocols=TLSv1.2");
    assert_eq!(meet(&gate(&old), &good, "localhost"), (Ok(()), Ok(())));
    let new = client(&format!("{trusting}ssl.enabled.protocols=TLSv1.3"));
    assert_error_contains(
        &meet(&gate(&old), &new, "localhost").0,
        "no TLS version in common",
    );

    let (node_says, client_says) = meet(&without_auth, &ClientSecurity::default(), "localhost");
    assert_error_contains(&node_says, "does not use TLS");
    assert_error_contains(&client_says, "the bytes belong to TLS");
    let unsecured = settings(ours.dir.path(), Protocol::Plaintext, "");
    assert_error_contains(
        &meet(&open_gate(unsecured).unwrap(), &good, "localhost").0,
        "the bytes belong to TLS",
    );
}

#[test]
fn unusable_key_and_trust_stores_are_refused_with_advice() {
    let ours = Certificates::new("ours");
    let dir = ours.dir.path();
    let open = |path: &str, more: &str| {
        let values = format!("ssl.keystore.location={path}\n{more}");
        open_gate(settings(dir, Protocol::Ssl, &values))
            .map(drop)
            .map_err(|error| error.to_string())
    };
    let write = |name: &str, text: &[u8]| {
        fs::write(dir.join(name), text).unwrap();
        ours.path(name)
    };
    let good = ours.issue("node", &["localhost"], (2020, 2999));
    let trusted = format!("ssl.truststore.location={}", ours.path("ca.pem"));
    assert_eq!(open(&good, &trusted), Ok(()));
    let text = fs::read_to_string(&good).unwrap();
    let saved_by_windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    assert_eq!(
        open(&write("bom.pem", saved_by_windows.as_bytes()), &trusted),
        Ok(())
    );

    let blocks: Vec<&str> = text
        .split_inclusive("-----END CERTIFICATE-----\n")
        .collect();
    let turned = [blocks[1], blocks[0], blocks[2]].concat();
    assert_eq!(
        open(&write("turned.pem", turned.as_bytes()), &trusted),
        Ok(())
    );
    let other = fs::read_to_string(ours.issue("other", &["localhost"], (2020, 2999))).unwrap();
    let key = other
        .split_inclusive("-----END CERTIFICATE-----\n")
        .last()
        .unwrap();
    let mixed = [blocks[0], blocks[1], key].concat();
    assert_error_contains(
        &open(&write("mixed.pem", mixed.as_bytes()), &trusted),
        "does not belong to the certificate",
    );
    let expired = ours.issue("expired", &["localhost"], (2001, 2002));
    assert_error_contains(&open(&expired, &trusted), "has expired");
    let early = ours.issue("early", &["localhost"], (2900, 2999));
    assert_error_contains(&open(&early, &trusted), "is not valid yet");
    assert_error_contains(
        &open(&write("a.jks", &[0xfe, 0xed, 0xfe, 0xed, 0]), &trusted),
        "keytool -importkeystore",
    );
    assert_error_contains(
        &open(&write("a.p12", &[0x30, 0x82, 1, 1]), &trusted),
        "openssl pkcs12 -in",
    );
    assert_error_contains(
        &open(&good, "ssl.keystore.type=jks"),
        "Quorate reads PEM stores, and this is JKS",
    );
    assert_error_contains(&open("/nowhere.pem", &trusted), "cannot read /nowhere.pem");
    assert_error_contains(
        &open(&good, "ssl.client.auth=required"),
        "Set ssl.truststore.location",
    );
    assert_error_contains(
        &open(&good, "ssl.client.auth=yes"),
        "ssl.client.auth = \"yes\" is not allowed",
    );
}

/// PEM text given inline in the configuration has no line breaks, and must still parse.
#[test]
fn key_and_trust_stores_may_be_inline_in_the_configuration() {
    let ours = Certificates::new("ours");
    let text = fs::read_to_string(ours.issue("node", &["localhost"], (2020, 2999))).unwrap();
    let (chain, key) = text.split_at(text.find("-----BEGIN PRIVATE").unwrap());
    let one_line = |text: &str| text.replace('\n', " ");
    let values = format!(
        "ssl.keystore.certificate.chain={}\nssl.keystore.key={}\nssl.truststore.certificates={}",
        one_line(chain),
        one_line(key),
        one_line(&ours.ca)
    );
    let gate = open_gate(settings(ours.dir.path(), Protocol::Ssl, &values)).unwrap();
    let client = client(&format!("security.protocol=SSL\n{values}")).unwrap();
    assert_eq!(meet(&gate, &client, "localhost"), (Ok(()), Ok(())));
}

fn user_lines(dir: &Path) -> PathBuf {
    let path = dir.join("users.txt");
    let set = |hash| {
        UserChange::Set(
            "alice".to_owned(),
            hash,
            Credential::of_password(hash, "secret"),
        )
    };
    change_file(&path, &Change::Users(Hash::ALL.map(set).to_vec())).unwrap();
    path
}

fn log_in(mechanism: &str, user: &str, password: &str) -> ClientSecurity {
    let text = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config=org.apache.\
         kafka.common.security.scram.ScramLoginModule required username=\"{user}\" \
         password=\"{password}\";"
    );
    client(&text).unwrap()
}

#[test]
fn a_login_needs_the_right_password_and_a_known_mechanism() {
    let dir = tempfile::tempdir().unwrap();
    user_lines(dir.path());
    let protocol = Protocol::SaslPlaintext;
    let jaas = "sasl.mechanism.controller.protocol=PLAIN\nsasl.jaas.config=x.PlainLoginModule \
                required username=\"alice\" password=\"secret\";\n";
    let all = format!("{jaas}sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512");
    let all = open_gate(settings(dir.path(), protocol, &all)).unwrap();
    for mechanism in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let good = log_in(mechanism, "alice", "secret");
        assert_eq!(meet(&all, &good, "h"), (Ok(()), Ok(())), "{mechanism}");
        for (user, password) in [("alice", "Secret"), ("bob", "secret")] {
            let (node_says, client_says) = meet(&all, &log_in(mechanism, user, password), "h");
            assert_error_contains(&node_says, "does not exist or has another password");
            assert_error_contains(&client_says, "the server refuses the login");
        }
    }
    let scram = open_gate(settings(dir.path(), protocol, jaas)).unwrap();
    let (node_says, client_says) = meet(&scram, &log_in("PLAIN", "alice", "secret"), "h");
    assert_error_contains(&node_says, "sasl.enabled.mechanisms does not name");
    assert_error_contains(&client_says, "does not offer the mechanism");
    let plain = open_gate(settings(dir.path(), Protocol::Plaintext, "")).unwrap();
    assert_error_contains(
        &meet(&plain, &log_in("PLAIN", "alice", "secret"), "h").1,
        "asks for no login",
    );
}

/// Apart from logging in, an unauthenticated client may only send ApiVersions.
#[test]
fn nothing_is_served_before_the_login() {
    let login = Login::new(Mechanism::ALL.into(), Box::new(Arc::default), 0);
    let mut node = Connection::new(ListenerKind::Client, Limits::default()).with_login(Some(login));
    // A Metadata v0 request with an empty topic list.
    node.received(&[0, 0, 0, 14, 0, 3, 0, 0, 0, 0, 0, 1, 0xff, 0xff, 0, 0, 0, 0]);
    let error = node.next_request().unwrap_err().to_string();
    assert!(error.contains("sent Metadata without a login"), "{error}");
}

fn guard_with_rules(rules: &str) -> (TempDir, Arc<Guard>) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("acls.txt");
    fs::write(&path, rules).unwrap();
    let settings = NodeSettings {
        rules_file: Some(path),
        ..settings(dir.path(), Protocol::Plaintext, "")
    };
    (
        dir,
        Guard::load(settings, Problems::default(), None).unwrap(),
    )
}

/// Authorizes the first request of a new connection, and returns the connection's state too.
fn enter_with(
    guard: &Arc<Guard>,
    kind: ListenerKind,
    host: IpAddr,
    (request, version): (&ApiRequest, i16),
) -> (ConnectionSecurity, Verdict) {
    let gate = guard.gates(kind).remove(0);
    let (mut security, _) = ConnectionSecurity::enter(&gate, host).unwrap();
    let verdict = security.authorize(Instant(0), None, request, version);
    (security, verdict)
}

fn judge(guard: &Arc<Guard>, kind: ListenerKind, request: &ApiRequest, version: i16) -> Verdict {
    enter_with(guard, kind, ELSEWHERE, (request, version)).1
}

/// A remote address. The rules treat loopback as the node itself.
const ELSEWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 1, 1, 1));

const NODE_RULE: &str = "allow CLUSTER_ACTION cluster 127.0.0.1 User:ANONYMOUS\n";

/// Checks that each API that needs a permission rejects an unauthorized request before it reaches
/// the request handler.
#[test]
fn each_unauthorized_request_gets_kafkas_error_code() {
    let (_dir, guard) = guard_with_rules(&format!("{NODE_RULE}allow READ topic * User:alice"));
    for kind in [ListenerKind::Client, ListenerKind::Controller] {
        for (api, versions) in kind.apis() {
            let is_free = [
                ApiKey::ApiVersions,
                ApiKey::DescribeClientQuotas,
                ApiKey::SaslHandshake,
                ApiKey::SaslAuthenticate,
            ];
            let describes_cluster = kind == ListenerKind::Client && *api == ApiKey::DescribeCluster;
            if is_free.contains(api) || *api == ApiKey::Metadata || describes_cluster {
                continue;
            }
            for version in versions.clone() {
                let request = ApiRequest::empty(*api);
                let verdict = judge(&guard, kind, &request, version);
                let Verdict::Answer(response) = verdict else {
                    let is_silent = matches!(verdict, Verdict::HangUp(None));
                    assert!(is_silent && *api == ApiKey::Produce, "{api}: {verdict:?}");
                    continue;
                };
                assert_eq!(response.api(), *api);
                response.encode(version, &mut Writer::new()).unwrap();
            }
        }
    }
    let request = DescribeQuorumRequest::default().into();
    let Verdict::Answer(response) = judge(&guard, ListenerKind::Client, &request, 2) else {
        panic!("it is served")
    };
    let ApiResponse::DescribeQuorum(response) = *response else {
        panic!("another response")
    };
    assert_eq!(response.error_code, ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
}

#[test]
fn metadata_hides_the_topic_from_unauthorized_clients() {
    let (_dir, guard) = guard_with_rules(&format!("{NODE_RULE}allow READ topic * User:alice"));
    let request = MetadataRequest::default().into();
    let (security, verdict) = enter_with(&guard, ListenerKind::Client, ELSEWHERE, (&request, 9));
    assert!(matches!(verdict, Verdict::Pass), "it needs the addresses");
    assert!(security.access().hides_topics);
}

/// Checks that the two uses of EndQuorumEpoch need different permissions. `ALTER` allows telling
/// the receiver to resign, but not announcing another leader's resignation.
#[test]
fn requesting_and_announcing_a_resignation_need_different_permissions() {
    let (_dir, guard) = guard_with_rules(&format!(
        "{NODE_RULE}allow ALTER cluster 10.1.1.1 User:ANONYMOUS"
    ));
    let of = |leader_id| -> ApiRequest {
        let partition = EndQuorumEpochPartition {
            leader_id,
            ..Default::default()
        };
        EndQuorumEpochRequest {
            topics: vec![EndQuorumEpochTopic {
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        }
        .into()
    };
    let kind = ListenerKind::Controller;
    assert!(matches!(judge(&guard, kind, &of(1), 1), Verdict::Pass));
    assert!(matches!(judge(&guard, kind, &of(2), 1), Verdict::Answer(_)));
}

#[test]
fn only_a_principal_with_voter_permission_is_trusted_as_a_node() {
    let (_dir, guard) = guard_with_rules(NODE_RULE);
    let request = api_versions::ApiVersionsRequest {
        process: vec![Default::default()],
        ..Default::default()
    };
    let request = request.into();
    for (host, is_node) in [(HERE, true), (ELSEWHERE, false)] {
        let (security, verdict) = enter_with(&guard, ListenerKind::Controller, host, (&request, 5));
        assert!(matches!(verdict, Verdict::Pass));
        assert_eq!(security.speaks_for_node(), is_node);
        assert_eq!(security.access().is_node, is_node);
    }
}

#[test]
fn acl_file_that_would_lock_out_a_voter_is_refused_entirely() {
    let (dir, guard) = guard_with_rules(NODE_RULE);
    let path = dir.path().join("acls.txt");
    let load = || guard.reload().pop().map_or(Ok(()), Err);
    guard.record_peer_identity(2, &principal::Principal::from_user_name("two"), HERE);
    fs::write(&path, format!("{NODE_RULE}allow READ topic * User:x")).unwrap();
    load().expect("node 2 is no voter");
    guard.know_voters([1, 2].into_iter());
    let fault = load().unwrap_err().to_string();
    assert!(
        fault.contains("deny CLUSTER_ACTION to User:two, which is node 2"),
        "{fault}"
    );
    fs::write(
        &path,
        format!("{NODE_RULE}allow CLUSTER_ACTION cluster * User:two"),
    )
    .unwrap();
    load().unwrap();
    fs::write(&path, "deny ALL cluster * User:*").unwrap();
    assert!(
        load().unwrap_err().to_string().contains("node 1"),
        "the node itself"
    );
}

#[test]
fn access_control_mismatch_between_nodes_is_reported_after_a_minute() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("acls.txt");
    fs::write(&path, NODE_RULE).unwrap();
    let problems = Problems::default();
    let settings = NodeSettings {
        rules_file: Some(path),
        ..settings(dir.path(), Protocol::Plaintext, "")
    };
    let guard = Guard::load(settings, problems.clone(), None).unwrap();
    let at = |seconds: u64| Instant(0).plus_ms(seconds * 1000);
    let own = guard.checksum();
    assert_ne!(own, 0);
    guard.compare_checksums(at(1), 2, "h:1", (own + 2, 0));
    guard.compare_checksums(at(60), 2, "h:1", (own + 2, 0));
    assert!(problems.current(at(60)).is_empty());
    guard.compare_checksums(at(61), 2, "h:1", (own + 2, 0));
    let found = problems.current(at(61));
    assert_eq!(found.len(), 1);
    assert!(
        found[0]
            .to_string()
            .starts_with("different_rights: node 2 at h:1")
    );
    guard.compare_checksums(at(62), 2, "h:1", (own, 0));
    assert!(problems.current(at(62)).is_empty());
    let request: ApiRequest = DescribeClusterRequest::default().into();
    assert!(matches!(
        judge(&guard, ListenerKind::Controller, &request, 1),
        Verdict::Answer(_)
    ));
}
