//! Tests of startup: flags, environment variables, data directories and certificates.

use crate::common::members::{Members, engine_flag, id};
use crate::common::script::Session;
use crate::common::{PROGRAM, assert_has, block_on};
use quorate_etcd::start::cluster::ClusterConfig;
use quorate_etcd::start::flags::Flags;
use quorate_etcd::tls::Files;
use quorate_etcd::transfer::client::Client;
use quorate_testbed::{FailureDetection, SKIP_BOOTSTRAP_WAIT};
use std::fs;

#[test]
fn a_wrong_or_unsafe_flag_stops_the_start_and_writes_nothing() {
    let members = Members::new(1, "");
    for (flag, cause) in [
        ("--host-whitelist x", "weaken"),
        ("--client-crl-file x", "needs --trusted-ca-file"),
        (
            "--client-cert-allowed-hostname x",
            "needs --trusted-ca-file",
        ),
        ("-peer-cert-allowed-cn=x", "needs --peer-trusted-ca-file"),
        ("--peer-cert-allowed-hostname=,", "a name is empty"),
        ("--peer-crl-file=x", "needs --peer-trusted-ca-file"),
        ("--peer-auto-tls --peer-trusted-ca-file=x", "no CA signs"),
        ("--peer-auto-tls --peer-cert-allowed-cn=x", "no CA signs"),
        ("--peer-client-cert-file=x", "need each other"),
        (
            "--peer-client-cert-file=x --peer-client-key-file=x",
            "https",
        ),
        ("--cipher-suites=TLS_NONE", "unknown suite TLS_NONE"),
        (
            "--cipher-suites=TLS_RSA_WITH_AES_128_CBC_SHA --tls-max-version=TLS1.2",
            "no supported suite",
        ),
        ("--listen-peer-urls=unix://peer:1", "only for its clients"),
        ("--listen-metrics-urls=unixs://a", "for metrics secure url"),
        (
            "--auto-tls --listen-metrics-urls=unixs://a --quorate=x",
            "KEY=VALUE",
        ),
        ("--client-cert-auth", "--trusted-ca-file"),
        ("--trusted-ca-file=x", "https"),
        ("--peer-key-file=x", "https"),
        ("--client-cert-auht", "--client-cert-auth"),
        ("--data-dir", "needs a value"),
        ("--name=other", "no member other"),
        ("--quota-backend-bytes=2G", "2G"),
        ("--listen-metrics-urls=x", "HOST:PORT"),
    ] {
        assert_has(
            &members
                .run(&format!("{} {flag}", members.words(0)))
                .unwrap_err(),
            cause,
        );
    }
    assert_eq!(members.cluster.directory().read_dir().unwrap().count(), 0);
    for name in [
        "ETCD_CIPHER_SUITE",
        "ETCD_CFG_TRUSTED_CA_FILE",
        "ETCD_TRUSTED_CA_FLIE",
        "ETCD_TRUSTED_CA",
        "ETCD_CLIENT_AUTH",
        "ETCD_CONFIG",
        "etcd_config_file",
        "etcd_trusted_ca_file",
    ] {
        assert!(
            Flags::from_args_and_env(
                &["--cert-file=x".to_owned()],
                [(name.into(), "x".into())].into_iter()
            )
            .is_err()
        );
    }
}

#[test]
fn environment_and_config_file_apply_and_ignored_tuning_flags_get_one_warning() {
    let mut members = Members::new(1, "");
    let file = format!(
        "\u{feff}listen-peer-urls: {}\r\nsnapshot-count: 5\r\n",
        members.url(100)
    );
    fs::write(
        members.path("etcd.yml"),
        file + "socket-options: {}\r\npeer-transport-security:\r\n  auto-tls: false\r\n",
    )
    .unwrap();
    let skip = engine_flag(SKIP_BOOTSTRAP_WAIT);
    let words = format!("--config-file etcd.yml --heartbeat-interval 50 {skip}");
    let mut command = members.command(PROGRAM, &words);
    members.spawn(0, command.env("ETCD_LISTEN_CLIENT_URLS", members.url(0)));
    members
        .session(0)
        .run("members {} => {members: [{name: default}]}");
    let warning = "no effect here: --heartbeat-interval, snapshot-count\n";
    members.wait_for("the warning", || members.log(0).find(warning));
    assert!(fs::exists(members.path("default.etcd")).unwrap());
}

#[test]
fn member_with_peer_port_0_skips_the_bootstrap_delay_and_can_restart() {
    let mut members = Members::new(1, "");
    // With this timeout, the usual wait before bootstrap would take ten minutes.
    let words = format!(
        "--listen-client-urls {} --listen-peer-urls http://127.0.0.1:0 \
         --quorate quorum.fetch.timeout.ms=600000",
        members.url(0)
    );
    for step in ["puts a", "get {key: a} => {kvs: [a]}"] {
        members.spawn(0, &mut members.command(PROGRAM, &words));
        members.session(0).run(step);
        assert_has(
            &members.curl(0, "/metrics", ""),
            "quorate_file_system_risk{",
        );
    }
    let several = Members::new(3, "--listen-peer-urls http://127.0.0.1:0");
    assert_has(
        &several.run(&several.words(0)).unwrap_err(),
        "only a cluster of one",
    );
}

#[test]
fn bootstrapping_members_report_which_members_they_wait_for() {
    let mut members = Members::new(3, "").detection(FailureDetection::Default);
    members.start(0);
    members.start(1);
    let awaited = format!("waiting for {}@127.0.0.1:{}: ", id(2), members.port(102));
    members.wait_for_log(0, &awaited);
    members.start(2);
    members.session(2).run("puts a");
}

#[test]
fn member_with_an_empty_log_accepts_a_corrected_initial_cluster() {
    let mut members = Members::new(3, "").detection(FailureDetection::Default);
    let omitted = format!("m1={},", members.url(101));
    let words = members.words(2).replace(&omitted, "");
    members.start(0);
    members.start(1);
    members.spawn(2, &mut members.command(&members.program, &words));
    members.wait_for_log(2, "Correct the wrong list");
    members.start(2);
    members.session(2).run("puts a");
}

#[test]
#[should_panic(expected = "node 0 exited while waiting")]
fn harness_fails_at_once_when_a_member_exits() {
    Members::new(1, "--quota-backend-bytes=wrong").started();
}

#[test]
fn startup_leaves_an_etcd_data_directory_unmodified() {
    let members = Members::new(1, "");
    fs::create_dir_all(members.path("m0.etcd/member/wal")).unwrap();
    assert_has(
        &members.run(&members.words(0)).unwrap_err(),
        "quorate-etcd import",
    );
    assert_eq!(fs::read_dir(members.path("m0.etcd")).unwrap().count(), 1);
}

#[test]
fn secured_cluster_accepts_only_certificates_of_the_current_ca() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Default)
        .secured()
        .started();
    let strangers = Members::new(1, "").secured();
    for files in [Files::default(), strangers.tls.clone()] {
        let client = block_on(Client::connect(
            &members.url(0),
            &Files {
                authority: members.path("ca.pem"),
                ..files
            },
        ));
        assert!(
            client
                .and_then(|client| Session::new(client).call("status {}"))
                .is_err()
        );
    }
    // The running members must reload the certificates, both for clients and for the restarted
    // peer.
    members.write_certificates();
    members.session(1).run("puts a");
    members.stop(0);
    members.start(0);
    members.session(0).run("get {key: a} => {kvs: [a]}");
}

#[test]
fn expired_certificate_is_refused_without_blocking_a_ca_change() {
    let members = Members::new(1, "").secured().started();
    let strangers = Members::new(1, "").secured();
    let mut files = members.tls.clone();
    for path in [&mut files.cert, &mut files.key, &mut files.authority] {
        fs::copy(&*path, format!("{path}.old")).unwrap();
        *path += ".old";
    }
    let mut expired = rcgen::CertificateParams::default();
    expired.not_after = rcgen::date_time_ymd(2001, 1, 1);
    fs::write(
        &members.tls.cert,
        expired
            .self_signed(&rcgen::KeyPair::generate().unwrap())
            .unwrap()
            .pem(),
    )
    .unwrap();
    fs::copy(&strangers.tls.authority, &members.tls.authority).unwrap();
    let status = |files: &Files| {
        block_on(Client::connect(&members.url(0), files))
            .and_then(|client| Session::new(client).call("status {}"))
    };
    members.wait_for("the refusal", || status(&files).err());
    status(&Files {
        authority: files.authority,
        ..strangers.tls.clone()
    })
    .unwrap();
    members.wait_for_log(0, "cert.pem has expired");
}

#[test]
fn only_a_member_with_peers_needs_a_usable_peer_certificate() {
    let mut faulty = [(); 3].map(|()| rcgen::CertificateParams::default());
    faulty[0].not_after = rcgen::date_time_ymd(2001, 1, 1);
    faulty[1].not_before = rcgen::date_time_ymd(4001, 1, 1);
    faulty[2].extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ServerAuth];
    let flags = "--peer-cert-file=faulty.pem --peer-key-file=faulty.key";
    let install = |members: &Members, params: &rcgen::CertificateParams| {
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        fs::write(members.path("faulty.pem"), certificate.pem()).unwrap();
        fs::write(members.path("faulty.key"), key.serialize_pem()).unwrap();
    };

    let mut sole = Members::new(1, "").secured().started();
    sole.session(0).run("puts a");
    for params in &faulty {
        sole.stop(0);
        install(&sole, params);
        let words = format!("{} {flags}", sole.words(0));
        sole.spawn(0, &mut sole.command(PROGRAM, &words));
        sole.session(0).run("get {key: a} => {kvs: [a]}");
    }
    sole.stop(0);
    let warnings = sole.log(0).matches("temporary peer certificate").count();
    assert_eq!(warnings, faulty.len());
    sole.start_all();
    sole.session(0).run("get {key: a} => {kvs: [a]}");

    let three = Members::new(3, "").secured();
    install(&three, &faulty[0]);
    let refusal = three.run(&format!("{} {flags}", three.words(0)));
    assert_has(&refusal.unwrap_err(), "faulty.pem has expired");
}

#[test]
fn sole_member_with_client_cert_auth_blocks_access_to_its_default_peer_port() {
    let mut members = Members::new(1, "").secured();
    // The engine's listener is overridden so that the test does not bind etcd's default peer port.
    let client = members.url(0);
    let peer = members.port(100);
    let words = format!(
        "--listen-client-urls {client} --cert-file cert.pem --key-file key.pem \
         --trusted-ca-file ca.pem --initial-advertise-peer-urls http://127.0.0.1:{peer} \
         --quorate listeners=CONTROLLER://127.0.0.1:{peer}"
    ) + &engine_flag(SKIP_BOOTSTRAP_WAIT);
    members.spawn(0, &mut members.command(PROGRAM, &words));
    members.session(0).run("puts a");
    let peers = [("127.0.0.1".to_owned(), peer)];
    let connect = quorate_client::Client::connect(&peers, quorate_client::ListenerKind::Controller);
    let result =
        block_on(async { tokio::time::timeout(std::time::Duration::from_secs(2), connect).await });
    assert!(!matches!(result, Ok(Ok(_))));
}

#[test]
fn initial_cluster_peer_url_matches_equivalent_forms_of_the_advertised_url() {
    let words = [
        "--listen-peer-urls=http://127.0.0.1:1,http://[::1]:1",
        "--initial-cluster=default=http://[0:0::01]:1",
    ];
    let flags = Flags::from_args_and_env(&words.map(String::from), std::iter::empty()).unwrap();
    let cluster = ClusterConfig::from_flags(&flags, None).unwrap();
    assert_eq!(cluster.listen_peer_url.address(), "[::1]:1");
}

#[test]
fn initial_members_agree_on_the_voters_despite_wildcards_and_several_urls() {
    let cluster = "--initial-cluster=a=http://a:1,a=http://alias:1,b=http://0.0.0.0:2";
    let [of_a, of_b] = [
        ("a", "http://alias:1,http://a:1"),
        ("b", "http://0.0.0.0:2"),
    ]
    .map(|(name, urls)| {
        let words = [
            cluster.to_owned(),
            format!("--name={name}"),
            format!("--initial-advertise-peer-urls={urls}"),
        ];
        let flags = Flags::from_args_and_env(&words, std::iter::empty()).unwrap();
        ClusterConfig::from_flags(&flags, None)
            .unwrap()
            .voter_list()
    });
    assert_eq!(of_a, of_b);
}

#[test]
fn bitnami_environment_variables_are_accepted_and_their_values_are_not_logged() {
    let mut members = Members::new(1, "").secured();
    // Without a CA, an unknown variable with AUTH in its name would stop the start.
    members.flags = "--cert-file cert.pem --key-file key.pem --peer-auto-tls".to_owned();
    let names = "CONF_FILE CONF_DIR DEFAULT_CONF_DIR ROOT_PASSWORD EXTRA_AUTH_FLAGS ON_K8S \
        INIT_SNAPSHOT_FILENAME INIT_SNAPSHOTS_DIR BASE_DIR DAEMON_USER CFG_LOG_LEVEL";
    let variables = || (names.split(' ')).map(|name| (format!("ETCD_{name}"), "hidden".to_owned()));
    let words = members.words(0) + &engine_flag(SKIP_BOOTSTRAP_WAIT);
    let mut command = members.command(PROGRAM, &words);
    members.spawn(0, command.envs(variables()));
    members.session(0).run("puts a");
    members.wait_for_log(0, "ETCD_CONF_FILE");
    members.stop(0);
    assert!(!members.log(0).contains("hidden"));
    assert!(
        Flags::from_args_and_env(&[], variables())
            .unwrap()
            .has_root_password()
    );
    assert!(!Flags::default().has_root_password());
}

#[test]
fn legacy_flags_and_go_value_syntax_are_accepted() {
    let flags = "--debug=F --log-package-levels= --experimental-enable-v2v3= --auto-tls=F \
        --experimental-txn-mode-write-with-shared-buffer --discovery-dial-timeout 2s --proxy off \
        --enable-grpc-gateway=t --max-txn-ops=0x80 --auto-compaction-retention=.5h \
        --experimental-watch-progress-notify-interval=1m1.5s \
        --experimental-watch-progress-notify-interval=500000\u{b5}s --";
    Members::new(1, flags).started().session(0).run("puts a");
}
