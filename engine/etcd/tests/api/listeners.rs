//! Tests of listeners: Unix sockets, IPv6, and HTTP and HTTPS on the same port.

use crate::common::members::Members;
use crate::common::{assert_has, output};
use std::io::{self, Write};
use std::net::{TcpListener, TcpStream};
use std::{env, fs};

fn curl(members: &Members, words: &str) -> Result<String, String> {
    output(&mut members.command("curl", &format!("-fsSgk -m 30 --noproxy * {words}")))
}

#[test]
fn unix_sockets_are_rebound_after_a_kill_and_removed_on_shutdown() {
    let mut members = Members::new(1, "");
    // The path of a socket has at most 107 bytes.
    let short = tempfile::tempdir().unwrap();
    let metrics = short.path().join("metrics").display().to_string();
    members.flags = format!(
        "--listen-client-urls {},unix://host:1,unixs://host:1 --auto-tls \
         --advertise-client-urls unix://host:1 --listen-metrics-urls unix://{metrics}",
        members.url(0)
    );
    members.start_all();
    members.session(0).run("puts a");
    members.start(0);
    members.session(0);
    for scheme in ["http", "https"] {
        let words = format!("--unix-socket host:1 {scheme}://localhost/v3/cluster/member/list");
        let list = curl(&members, &format!("{words} -d {{}}")).unwrap();
        assert_has(&list, "\"unix://host:1\"");
    }
    let words = format!("--unix-socket {metrics} http://localhost");
    curl(&members, &format!("{words}/metrics")).unwrap();
    curl(&members, &format!("{words}/v3/cluster/member/list -d {{}}")).unwrap_err();

    fs::write(members.path("notes"), "kept").unwrap();
    for (file, cause) in [("host:1", "in use"), ("notes", "is not a socket")] {
        let second = format!("--listen-client-urls unix://{file} --name second");
        let second = second + " --listen-peer-urls http://127.0.0.1:0";
        assert_has(&members.run(&second).unwrap_err(), cause);
    }
    curl(&members, "--unix-socket host:1 http://localhost/version").unwrap();
    members.stop(0);
    let exists = [members.path("host:1"), metrics, members.path("notes")].map(fs::exists);
    assert_eq!(exists.map(Result::unwrap), [false, false, true]);
}

#[test]
fn one_port_serves_http_and_https() {
    let mut members = Members::new(1, "").secured();
    let secure = members.url(0);
    let plain = members.url(0).replace("https", "http");
    members.flags += &format!(" --listen-client-urls {secure},{plain}");
    members.start_all();
    members.session(0).run("puts a");
    curl(&members, &format!("{plain}/v3/maintenance/status -d {{}}")).unwrap();
    // HTTPS still requires a client certificate.
    curl(&members, &format!("{secure}/version")).unwrap_err();
}

/// Returns whether the host has an IPv6 loopback address. A missing one is reported, and is a
/// failure under `WHOLE_MACHINE=1`.
fn has_ipv6() -> bool {
    let Err(error) = TcpListener::bind("[::1]:0") else {
        return true;
    };
    let problem = format!("this host has no IPv6 loopback address ({error})");
    assert!(env::var_os("WHOLE_MACHINE").is_none(), "{problem}");
    // Unlike `eprintln!`, a direct write is also shown for a test that passes.
    let notice = format!("{problem}, so only IPv4 listeners are tested\n");
    io::stderr().write_all(notice.as_bytes()).unwrap();
    false
}

#[test]
fn wildcard_address_also_serves_ipv6_and_coexists_with_specific_addresses() {
    let has_ipv6 = has_ipv6();
    let mut members = Members::new(1, "");
    let [client, named, any, peer] = [0, 1, 2, 100].map(|number| members.port(number));
    let mut hosts = vec!["127.0.0.1"];
    let mut ipv6_urls = String::new();
    if has_ipv6 {
        hosts.push("[::1]");
        ipv6_urls = format!("http://[::1]:{named},http://[::]:{any},");
    }
    members.flags = format!(
        "--listen-client-urls http://0.0.0.0:{client} --listen-peer-urls http://0.0.0.0:{peer} \
         --listen-metrics-urls http://0.0.0.0:{named},{ipv6_urls}http://0.0.0.0:{any}"
    );
    members.start_all();
    members.session(0).run("puts a");
    for host in hosts {
        for port in [client, named, any] {
            curl(&members, &format!("http://{host}:{port}/version")).unwrap();
        }
        members.wait_for("the peer port", || {
            TcpStream::connect(format!("{host}:{peer}")).ok()
        });
    }
}
