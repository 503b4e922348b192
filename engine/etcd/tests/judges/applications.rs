//! Runs Kubernetes and Patroni against a cluster whose leader is killed repeatedly, with and
//! without mutual TLS. Without TLS, Patroni authenticates with a password.

use crate::common::members::Members;
use crate::common::{assert_has, output, pause};
use crate::judges::built;
use crate::judges::kubernetes::Kubernetes;
use quorate_testbed::{FailureDetection, Process};
use rustix::process::{Signal, getuid};
use serde_json::json;
use std::fs;
use std::os::unix::fs::chown;
use std::os::unix::process::CommandExt;

fn clusters() -> impl Iterator<Item = Members> {
    // On a busy machine, a login at the default bcrypt cost exceeds the clients' timeouts.
    let plain = Members::new(3, "--bcrypt-cost=4");
    [plain, Members::new(3, "").secured()]
        .into_iter()
        .map(|members| members.detection(FailureDetection::Default).started())
}

#[test]
fn kubernetes_creates_lists_and_watches() {
    for mut members in clusters() {
        let kubernetes = Kubernetes::start(&members);
        kubernetes.run("create configmap c0").unwrap();
        let mut watch = kubernetes.kubectl("get configmaps -o name -w");
        let _watch = members.spawn_tool("watch", &mut watch);
        let mut names = "configmap/c0\n".to_owned();
        members.wait_for("the watch", || {
            (members.tool_log("watch") == names).then_some(())
        });
        for round in 1..=3 {
            let leader = members.roles()[0];
            members.kill(leader);
            for number in round * 10..round * 10 + 10 {
                let create = format!("create configmap c{number} -o name");
                names += &kubernetes.run(&create).unwrap();
            }
            let listed = kubernetes.run("get configmaps -o name --chunk-size=7");
            assert_eq!(listed.unwrap(), names);
            members.start(leader);
            members.session(leader);
        }
        members.wait_for("all events", || {
            (members.tool_log("watch") == names).then_some(())
        });
    }
}

/// A Patroni process that is stopped gracefully on drop, so that it shuts down its PostgreSQL.
struct Patroni(Process);

impl Drop for Patroni {
    fn drop(&mut self) {
        let _ = self.0.signal(Signal::TERM);
        let _ = self.0.wait();
    }
}

/// Returns whether Patroni authenticates to this cluster with a password instead of a certificate.
fn has_users(members: &Members) -> bool {
    members.tls.cert.is_empty()
}

/// Enables authentication, with a user `patroni` that can access only the keys of its Patroni
/// scope.
fn enable_auth(members: &Members) {
    let program = built("etcdctl");
    let etcdctl = |words: &str| {
        let words = format!("--endpoints {} {words}", members.urls());
        output(&mut members.command(&program, &words))
    };
    for words in [
        "user add root:secret",
        "user grant-role root root",
        "role add scope",
        "role grant-permission scope --prefix readwrite /service/tests/",
        "user add patroni:word",
        "user grant-role patroni scope",
        "auth enable",
    ] {
        etcdctl(words).unwrap();
    }
    let refusal = etcdctl("--user patroni:word get /service/other").unwrap_err();
    assert_has(&refusal, "permission denied");
}

/// Waits for a leader and returns it. If authentication is enabled, this uses the probes and
/// metrics, which need no login.
fn leader(members: &Members) -> u16 {
    if !has_users(members) {
        return members.roles()[0];
    }
    let shows = |member, path, part| members.curl(member, path, "").contains(part);
    members.wait_for("a leader of three ready members", || {
        let are_ready = (0..3).all(|member| shows(member, "/readyz", "ok\n200"));
        (0..3).find(|one| are_ready && shows(*one, "/metrics", "\netcd_server_is_leader 1"))
    })
}

fn patroni(members: &Members, home: &std::path::Path, number: u16) -> Patroni {
    let address = |first| format!("127.0.0.1:{}", members.port(first + number));
    let hosts = [0, 1, 2].map(|member| format!("127.0.0.1:{}", members.port(member)));
    let mut config = json!({
        "scope": "tests",
        "name": format!("p{number}"),
        "restapi": { "listen": address(10), "connect_address": address(10) },
        "etcd3": { "hosts": hosts },
        "watchdog": { "mode": "off" },
        "bootstrap": { "dcs": { "ttl": 20, "loop_wait": 1, "retry_timeout": 5 } },
        "postgresql": {
            "listen": address(12),
            "connect_address": address(12),
            "data_dir": home.join(format!("p{number}")),
            "parameters": { "unix_socket_directories": home },
            "authentication": {
                "superuser": { "username": "postgres" },
                "replication": { "username": "copier" },
            },
        },
    });
    if has_users(members) {
        config["etcd3"]["username"] = json!("patroni");
        config["etcd3"]["password"] = json!("word");
    }
    for (key, file) in [
        ("cacert", &members.tls.authority),
        ("cert", &members.tls.cert),
        ("key", &members.tls.key),
    ] {
        if !file.is_empty() {
            fs::copy(file, home.join(key)).unwrap();
            (config["etcd3"][key], config["etcd3"]["protocol"]) =
                (json!(home.join(key)), json!("https"));
        }
    }
    fs::write(home.join(format!("{number}.yml")), config.to_string()).unwrap();
    let mut command = members.command("patroni", &format!("{number}.yml"));
    if getuid().is_root() {
        // PostgreSQL refuses to run as root.
        chown(home, Some(65534), None).unwrap();
        command.uid(65534);
    }
    Patroni(members.spawn_tool(
        &format!("p{number}"),
        command.current_dir(home).env("HOME", home),
    ))
}

#[test]
fn patroni_keeps_one_primary() {
    for mut members in clusters() {
        if has_users(&members) {
            enable_auth(&members);
        }
        let home = tempfile::tempdir().unwrap();
        let base = members.port(10);
        let is = |number: u16, role: &str| {
            let url = format!("http://127.0.0.1:{}/{role}", base + number);
            output(std::process::Command::new("curl").args(["-sf", "--noproxy", "*", &url])).is_ok()
        };
        let [first, _second] = [(0, "primary"), (1, "replica")].map(|(number, role)| {
            let node = patroni(&members, home.path(), number);
            members.wait_for(role, || is(number, role).then_some(()));
            node
        });
        // The three outages together last longer than the TTL of Patroni's lease.
        for _ in 0..3 {
            let leader = leader(&members);
            members.kill(leader);
            for _ in 0..30 {
                assert!(is(0, "primary") && !is(1, "primary"));
                pause(250);
            }
            members.start(leader);
        }
        drop(first);
        members.wait_for("the failover", || is(1, "primary").then_some(()));
    }
}
