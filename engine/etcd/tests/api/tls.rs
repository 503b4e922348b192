//! Tests of TLS: cipher suites, self-signed certificates, revocation, allowed names and CA removal.

use crate::common::members::Members;
use crate::common::script::Session;
use crate::common::{assert_has, block_on, output};
use quorate_etcd::api::messages::WatchResponse;
use quorate_etcd::tls::Files;
use quorate_etcd::transfer::client::Client;
use quorate_testbed::FailureDetection;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType,
    IsCa, KeyIdMethod, KeyPair, RevokedCertParams, date_time_ymd,
};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::{ClientConfig, ClientConnection, HandshakeKind, StreamOwned};
use std::fs;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// A test CA, with the directory to which it writes certificates.
struct Authority(CertifiedIssuer<'static, KeyPair>, PathBuf);

impl Authority {
    /// Creates a CA, an empty revocation list, and a certificate for the members with serial number
    /// 1 and common name `cert`.
    fn of(members: &Members) -> Self {
        let mut own = CertificateParams::default();
        own.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(own, KeyPair::generate().unwrap()).unwrap();
        let authority = Self(issuer, members.cluster.directory().to_owned());
        fs::write(members.path("ca.pem"), authority.0.pem()).unwrap();
        let own = authority.sign("cert", 1, "127.0.0.1", |_| {});
        fs::copy(own.key, members.path("key.pem")).unwrap();
        authority.revoke(&[]);
        authority
    }

    /// Issues a certificate for `host`, and writes it to `{name}.pem` and its key to `{name}.key`.
    fn sign(&self, name: &str, serial: u64, host: &str, edit: fn(&mut CertificateParams)) -> Files {
        let mut params = CertificateParams::new([host.to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.serial_number = Some(serial.into());
        edit(&mut params);
        let pair = KeyPair::generate().unwrap();
        let [cert, key, authority] = [&format!("{name}.pem"), &format!("{name}.key"), "ca.pem"]
            .map(|file| self.1.join(file).display().to_string());
        fs::write(&cert, params.signed_by(&pair, &self.0).unwrap().pem()).unwrap();
        fs::write(&key, pair.serialize_pem()).unwrap();
        Files {
            cert,
            key,
            authority,
            ..Files::default()
        }
    }

    fn revoke(&self, serials: &[u64]) {
        let revoked = serials.iter().map(|serial| RevokedCertParams {
            serial_number: (*serial).into(),
            revocation_time: date_time_ymd(2020, 1, 1),
            reason_code: None,
            invalidity_date: None,
        });
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2020, 1, 1),
            next_update: date_time_ymd(2200, 1, 1),
            crl_number: 1_u64.into(),
            issuing_distribution_point: None,
            revoked_certs: revoked.collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let list = list.signed_by(&self.0).unwrap();
        fs::write(self.1.join("crl"), list.der()).unwrap();
    }
}

fn client(files: &Files) -> Arc<ClientConfig> {
    files.client_config().unwrap().into()
}

fn connect(port: u16, client: &Arc<ClientConfig>) -> io::Result<(ClientConnection, TcpStream)> {
    let name = "127.0.0.1".try_into().unwrap();
    let connection = ClientConnection::new(Arc::clone(client), name).unwrap();
    Ok((connection, TcpStream::connect(("127.0.0.1", port))?))
}

/// Requests `/health` over TLS and returns the kind of handshake. Calls that share `client` try to
/// resume its TLS session.
fn visit(port: u16, client: &Arc<ClientConfig>) -> io::Result<HandshakeKind> {
    let (connection, socket) = connect(port, client)?;
    let mut stream = StreamOwned::new(connection, socket);
    stream.write_all(b"GET /health HTTP/1.1\r\nhost: a\r\n\r\n")?;
    stream.read_exact(&mut [0; 8])?;
    Ok(stream.conn.handshake_kind().unwrap())
}

/// Returns whether a TLS handshake succeeds when the client offers only this cipher suite.
fn takes_suite(members: &Members, port: u16, suite: &str) -> bool {
    let mut provider = default_provider();
    (provider.cipher_suites).retain(|one| one.suite().as_str() == Some(suite));
    let config = ClientConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(members.tls.load_root_store().unwrap())
        .with_client_cert_resolver(Arc::new(rustls::sign::SingleCertAndKey::from(
            members.tls.load_server_identity().unwrap(),
        )));
    let (mut connection, mut socket) = connect(members.port(port), &config.into()).unwrap();
    connection.complete_io(&mut socket).is_ok()
}

#[test]
fn client_certificate_in_the_ca_file_is_accepted_but_cannot_act_as_a_ca() {
    let members = Members::new(1, "").secured();
    let authority = Authority::of(&members);
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "app");
    params.is_ca = IsCa::ExplicitNoCa;
    let app = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let listed = Files {
        cert: members.path("app.pem"),
        key: members.path("app.key"),
        authority: members.path("ca.pem"),
        ..Files::default()
    };
    fs::write(&listed.cert, app.pem()).unwrap();
    fs::write(&listed.key, app.key().serialize_pem()).unwrap();
    fs::write(&listed.authority, authority.0.pem() + &app.pem()).unwrap();
    let forged = Authority(app, authority.1).sign("root", 2, "127.0.0.1", |_| {});

    let members = members.started();
    visit(members.port(0), &client(&listed)).unwrap();
    visit(members.port(0), &client(&forged)).unwrap_err();
    members.wait_for_log(0, "which is not a CA");
}

#[test]
fn cipher_suites_limit_tls_1_2_for_clients_and_peers() {
    let chacha = "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305";
    for (allowed, takes_chacha) in [(chacha, true), ("TLS_AES_256_GCM_SHA384", false)] {
        let flags = format!("--cipher-suites {allowed},TLS_RSA_WITH_AES_128_CBC_SHA");
        let members = Members::new(1, &flags).secured().started();
        for port in [0, 100] {
            let takes = |suite: &str| takes_suite(&members, port, suite);
            assert_eq!(takes(&format!("{chacha}_SHA256")), takes_chacha);
            assert!(!takes("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"));
            assert!(takes("TLS13_AES_128_GCM_SHA256"));
        }
        let warning = "left out: TLS_RSA_WITH_AES_128_CBC_SHA";
        members.wait_for_log(0, warning);
    }
}

#[test]
fn self_signed_certificates_form_a_cluster_and_are_reused_until_expiry() {
    let mut members = Members::new(2, "")
        .detection(FailureDetection::Default)
        .secured();
    members.flags = "--auto-tls --peer-auto-tls --self-signed-cert-validity 3".to_owned();
    let file = |side: &str, name: &str| format!("m0.etcd/fixtures/{side}/{name}.pem");
    let paths = ["client", "peer"].map(|side| members.path(&file(side, "cert")));
    members.tls.authority = paths[0].clone();
    let certificates = || paths.clone().map(|path| fs::read(path).unwrap());
    members.start(0);
    members.start(1);
    members.session(0).run("puts a");
    let first = certificates();
    let (_, pem) = x509_parser::pem::parse_x509_pem(&first[0]).unwrap();
    let left = pem.parse_x509().unwrap().validity().time_to_expiration();
    assert_eq!(left.unwrap().whole_weeks(), 3 * 52);
    for side in ["client", "peer"] {
        let key = fs::metadata(members.path(&file(side, "key"))).unwrap();
        assert_eq!(key.permissions().mode() & 0o777, 0o600);
    }

    let mut expired = CertificateParams::default();
    let key = KeyPair::generate().unwrap();
    expired.not_after = date_time_ymd(2001, 1, 1);
    let expired = expired.self_signed(&key).unwrap().pem();
    fs::write(&paths[1], &expired).unwrap();
    fs::write(members.path(&file("peer", "key")), key.serialize_pem()).unwrap();
    members.start(0);
    members.session(0).run("get {key: a} => {kvs: [a]}");
    let second = certificates();
    assert!(second[0] == first[0] && second[1] != expired.as_bytes());
}

#[test]
fn configured_certificates_override_self_signed_ones() {
    let members = Members::new(1, "--auto-tls --peer-auto-tls");
    let members = members.secured().started();
    assert!(!fs::exists(members.path("m0.etcd/fixtures")).unwrap());
}

#[test]
fn a_revoked_certificate_is_refused_despite_session_resumption_or_a_damaged_crl() {
    let mut members = Members::new(1, "").secured();
    let http = members.url(1);
    let metrics = members.url(2);
    members.flags += &format!(" --listen-client-http-urls {http} --listen-metrics-urls {metrics}");
    let authority = Authority::of(&members);
    for side in ["client", "peer"] {
        for (file, cause) in [
            ("none", "cannot read none"),
            ("key.pem", "cannot use key.pem"),
        ] {
            let words = format!("{} --{side}-crl-file {file}", members.words(0));
            assert_has(&members.run(&words).unwrap_err(), cause);
        }
    }
    assert!(!fs::exists(members.path("m0.etcd")).unwrap());
    members.flags += " --client-crl-file crl";
    let members = members.started();
    let user = client(&authority.sign("user", 2, "user", |_| {}));
    visit(members.port(0), &user).unwrap();
    assert_eq!(
        visit(members.port(0), &user).unwrap(),
        HandshakeKind::Resumed
    );

    authority.revoke(&[2]);
    members.wait_for("the refusal", || visit(members.port(0), &user).err());
    members.wait_for_log(0, "revoked");
    fs::write(members.path("crl"), "damaged").unwrap();
    members.wait_for_log(0, "cannot use crl");
    for port in [0, 1, 2].map(|number| members.port(number)) {
        visit(port, &user).unwrap_err();
        visit(port, &client(&members.tls)).unwrap();
    }
}

#[test]
fn each_cause_of_a_rejected_tls_connection_is_logged() {
    let flags = "--client-cert-allowed-hostname friend.example,127.0.0.1";
    let members = Members::new(1, flags).secured();
    let authority = Authority::of(&members);
    let members = members.started();
    let strangers = Members::new(1, "").secured();
    let sign = |name, edit| authority.sign(name, 2, "friend.example", edit);
    visit(members.port(0), &client(&sign("friend", |_| {}))).unwrap();
    let trusting = |files: Files| Files {
        authority: members.path("ca.pem"),
        ..files
    };
    for (files, cause) in [
        (authority.sign("a", 3, "other.example", |_| {}), "allowed"),
        (trusting(Files::default()), "no certificate"),
        (trusting(strangers.tls.clone()), "unknown CA"),
        (
            sign("b", |own| {
                own.is_ca = IsCa::Ca(BasicConstraints::Unconstrained)
            }),
            "CA:TRUE",
        ),
        (
            sign("c", |own| own.not_after = date_time_ymd(2001, 1, 1)),
            "expired",
        ),
        (
            sign("d", |own| own.extended_key_usages = vec![ServerAuth]),
            "clientAuth",
        ),
    ] {
        visit(members.port(0), &client(&files)).unwrap_err();
        members
            .cluster
            .wait_for_log(0, &["rejected connection on client endpoint", cause]);
    }
    let plain = format!(
        "-s -m 30 --noproxy * {}",
        members.url(0).replace("https", "http")
    );
    output(&mut members.command("curl", &plain)).unwrap_err();
    members.wait_for_log(0, "does not speak TLS");
}

#[test]
fn peers_present_their_client_cert_and_reject_disallowed_names_and_revoked_certs() {
    let mut members = Members::new(2, "")
        .detection(FailureDetection::Fixed)
        .secured();
    let authority = Authority::of(&members);
    authority.sign("caller", 2, "caller", |own| {
        own.extended_key_usages = vec![ClientAuth]
    });
    authority.revoke(&[3]);
    // The certificate of the listeners has a name that is not allowed.
    members.flags += " --peer-client-cert-file caller.pem --peer-client-key-file caller.key \
                      --peer-cert-allowed-cn caller,friend --peer-crl-file crl";
    (0..2).for_each(|member| members.start(member));
    members.wait_for("the refusal of the called peer", || {
        let is_refusal =
            |line: &str| line.contains("unreachable") && line.contains("is not allowed");
        members.log(0).lines().any(is_refusal).then_some(())
    });
    members.kill_all();
    members.flags = members.flags.replace("caller,friend", "caller,friend,cert");
    let members = members.started();
    members.session(1).run("puts a");
    for (name, serial, is_taken) in [("friend", 4, true), ("friend", 3, false), ("a", 5, false)] {
        let files = authority.sign(name, serial, "a", |_| {});
        // With TLS 1.2, the client learns of a refusal within the handshake.
        let config = ClientConfig::builder_with_provider(default_provider().into())
            .with_protocol_versions(&[&rustls::version::TLS12])
            .unwrap()
            .with_root_certificates(files.load_root_store().unwrap())
            .with_client_cert_resolver(Arc::new(rustls::sign::SingleCertAndKey::from(
                files.load_client_identity().unwrap(),
            )));
        let (mut connection, mut socket) = connect(members.port(100), &config.into()).unwrap();
        assert_eq!(connection.complete_io(&mut socket).is_ok(), is_taken);
    }
}

#[test]
fn invalid_allowed_host_name_is_not_blamed_on_the_revocation_list() {
    let members = Members::new(1, "--client-crl-file crl --peer-crl-file crl").secured();
    Authority::of(&members);
    for side in ["client", "peer"] {
        let words = format!("{} --{side}-cert-allowed-hostname a..b", members.words(0));
        let refusal = members.run(&words).unwrap_err();
        assert_has(&refusal, r#""a..b" is not a valid host name"#);
        assert!(!refusal.contains("crl"), "{refusal}");
    }
}

#[test]
fn peer_whose_certificate_lacks_the_allowed_host_name_is_refused_for_that_name() {
    let flags = "--peer-crl-file crl --peer-cert-allowed-hostname peer.example";
    let mut members = Members::new(2, flags)
        .detection(FailureDetection::Fixed)
        .secured();
    Authority::of(&members).revoke(&[9]);
    (0..2).for_each(|member| members.start(member));
    let refusal = members.wait_for("the refusal", || {
        let is_refusal = |line: &&str| line.contains("names no allowed host");
        members.log(0).lines().find(is_refusal).map(str::to_owned)
    });
    assert!(
        !refusal.contains("revo") && !refusal.contains("crl"),
        "{refusal}"
    );
}

#[test]
fn certificate_common_name_does_not_authenticate_without_client_cert_auth() {
    let mut members = Members::new(1, "--bcrypt-cost=4").secured();
    members.flags += " --client-cert-auth=false";
    let root = Authority::of(&members).sign("root", 2, "a", |_| {});
    members.tls = root;
    members.started().session(0).run(
        "UserAdd {Name: root, password: secret}
         UserGrantRole {user: root, role: root}
         AuthEnable {}
         put {key: a} => 3 user name is empty",
    );
}

/// Creates two CAs and writes both to `ca.pem`. The second CA signs the members' certificate.
fn old_and_new_authority(members: &Members) -> [Authority; 2] {
    let both = [(); 2].map(|()| Authority::of(members));
    fs::write(members.path("ca.pem"), both[0].0.pem() + &both[1].0.pem()).unwrap();
    both
}

/// Opens a TLS connection with a read timeout of 20 s, and completes the handshake.
fn open(port: u16, files: &Files) -> StreamOwned<ClientConnection, TcpStream> {
    let (mut connection, mut socket) = connect(port, &client(files)).unwrap();
    socket
        .set_read_timeout(Some(Duration::from_secs(20)))
        .unwrap();
    connection.complete_io(&mut socket).unwrap();
    StreamOwned::new(connection, socket)
}

#[track_caller]
fn assert_ends(mut stream: impl Read) {
    let end = io::copy(&mut stream, &mut io::sink()).map_err(|error| error.kind());
    assert_ne!(end, Err(io::ErrorKind::WouldBlock), "it stays open");
}

#[test]
fn ca_removal_and_certificate_revocation_close_only_the_affected_connections() {
    let members = Members::new(1, "--client-crl-file crl --peer-crl-file crl").secured();
    let [old, new] = old_and_new_authority(&members);
    let members = members.started();
    let users = [(&old, "ann", 2), (&new, "bob", 3), (&new, "eve", 4)]
        .map(|(authority, name, serial)| authority.sign(name, serial, "a", |_| {}));
    let mut watchers = users.each_ref().map(|files| {
        let mut session = Session::new(block_on(Client::connect(&members.url(0), files)).unwrap());
        session.run("watch {key: a}");
        session
    });
    let [ann_peer, bob_peer] = [0, 1].map(|user| open(members.port(100), &users[user]));
    let mut in_json = open(members.port(0), &users[0]);
    let body = r#"{"create_request":{"key":"YQ=="}}"#;
    let head = format!(
        "POST /v3/watch HTTP/1.1\r\nhost: a\r\ncontent-length: {}",
        body.len()
    );
    write!(in_json, "{head}\r\n\r\n{body}").unwrap();
    let mut status = [0; 12];
    in_json.read_exact(&mut status).unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");
    let assert_watch_ends = |watcher: &mut Session| {
        let next = watcher.stream().next::<WatchResponse>();
        let next = block_on(async { tokio::time::timeout(Duration::from_secs(20), next).await });
        next.expect("it stays open").unwrap_err();
    };

    fs::write(members.path("ca.pem"), new.0.pem()).unwrap();
    assert_watch_ends(&mut watchers[0]);
    assert_ends(in_json);
    assert_ends(ann_peer);
    watchers[1].run("puts a \n events 1 => [{}]");

    new.revoke(&[3]);
    assert_watch_ends(&mut watchers[1]);
    assert_ends(bob_peer);
    watchers[2].run("puts a \n events 2 => [{}, {}]");
    members.wait_for_log(0, "an open connection is closed");
    members.wait_for_log(0, "trusted: its certificate 03 is revoked");
}

#[test]
fn member_disconnects_from_a_peer_whose_ca_was_removed() {
    let mut members = Members::new(2, "")
        .detection(FailureDetection::Fixed)
        .secured();
    let [old, new] = old_and_new_authority(&members);
    old.sign("old", 2, "127.0.0.1", |_| {});
    fs::copy(members.path("ca.pem"), members.path("peers.pem")).unwrap();
    let flags = members.flags.clone();
    // The client certificate of member 0 stays trusted, so only connections to that member must
    // close.
    members.flags = flags
        .replace("peer-cert-file=cert.pem", "peer-cert-file=old.pem")
        .replace("peer-key-file=key.pem", "peer-key-file=old.key")
        + " --peer-client-cert-file cert.pem --peer-client-key-file key.pem";
    members.start(0);
    members.flags = flags.replace("peer-trusted-ca-file=ca", "peer-trusted-ca-file=peers");
    members.start(1);
    members.session(1).run("puts a");

    fs::write(members.path("peers.pem"), new.0.pem()).unwrap();
    members.wait_for_log(1, "closing the connection to a peer");
}
