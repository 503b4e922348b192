//! Flags, variables, directories and certificates.

use crate::common::members::Members;
use crate::common::script::Session;
use crate::common::{PROGRAM, assert_has, block_on};
use quorate_etcd::start::flags::Flags;
use quorate_etcd::tls::Files;
use quorate_etcd::transfer::client::Client;
use std::fs;

#[test]
fn a_wrong_or_unsafe_flag_stops_the_start_and_writes_nothing() {
    let members = Members::new(1, "");
    for (flag, cause) in [
        ("--auto-tls", "weaken"),
        ("--client-crl-file x", "weaken"),
        ("-peer-cert-allowed-cn=x", "weaken"),
        ("--client-cert-auth", "--trusted-ca-file"),
        ("--trusted-ca-file=x", "https"),
        ("--peer-key-file=x", "https"),
        ("--client-cert-auht", "--client-cert-auth"),
        ("--force-new-cluster", "recover"),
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
    assert_eq!(members.dir.path().read_dir().unwrap().count(), 0);
    for name in ["ETCD_CIPHER_SUITES", "ETCD_TRUSTED_CA_FLIE"] {
        assert!(Flags::read(&[], [(name.into(), "x".into())].into_iter()).is_err());
    }
}

#[test]
fn variables_and_a_file_count_and_tuning_gets_one_warning() {
    let members = Members::new(1, "");
    let file = format!(
        "\u{feff}listen-peer-urls: {}\r\nsnapshot-count: 5\r\n",
        members.url(100)
    );
    fs::write(
        members.path("etcd.yml"),
        file + "peer-transport-security:\r\n  auto-tls: false\r\n",
    )
    .unwrap();
    let mut command = members.command(PROGRAM, "--config-file etcd.yml --heartbeat-interval 50");
    let _process = members.spawn(
        "own",
        command.env("ETCD_LISTEN_CLIENT_URLS", members.url(0)),
    );
    members
        .session(0)
        .run("members {} => {members: [{name: default}]}");
    assert_has(
        &members.log("own"),
        "no effect here: --heartbeat-interval, snapshot-count\n",
    );
    assert!(fs::exists(members.path("default.etcd")).unwrap());
}

#[test]
fn a_directory_of_etcd_stays_untouched() {
    let members = Members::new(1, "");
    fs::create_dir_all(members.path("m0.etcd/member/wal")).unwrap();
    assert_has(
        &members.run(&members.words(0)).unwrap_err(),
        "quorate-etcd import",
    );
    assert_eq!(fs::read_dir(members.path("m0.etcd")).unwrap().count(), 1);
}

#[test]
fn only_a_certificate_of_the_current_authority_opens_a_secured_cluster() {
    let mut members = Members::new(3, "").secured().started();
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
    // The running members must take the new files, for clients and for the restarted peer.
    members.write_certificates();
    members.session(1).run("puts a");
    members.stop(0);
    members.start(0);
    members.session(0).run("get {key: a} => {kvs: [a]}");
}

#[test]
fn the_manual_is_short() {
    assert!(include_str!("../../../../docs/etcd.md").lines().count() <= 150);
}
