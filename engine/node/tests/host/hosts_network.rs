//! Tests of IPv6, of host names that appear late or change their address, and of a hung resolver.
//!
//! Names come from a private hosts file. It is bind-mounted over /etc/hosts in a mount namespace
//! that contains only the processes under test.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    FailureDetection, QUORATE, RawClient, TestResult, WAIT_TIMEOUT, batch, fault_voters,
    fixed_voter, fixed_voters, get, quorate, run, s, scratch_dir, skip, voter, voter_list,
    wait_for, write_program,
};
use quorate_testbed::Voters;
use std::fs;
use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

pub fn quorum_works_over_ipv6() -> TestResult {
    if let Err(error) = TcpListener::bind("[::1]:0") {
        return skip(&format!("this host has no IPv6 loopback address ({error})"));
    }
    let mut voters = fault_voters(3).configure()?;
    let list = voter_list(&voters, &[1, 2, 3]).replace("127.0.0.1", "[::1]");
    for id in 1..=3 {
        let client = voters.port(id);
        let peer = voters.port(id) + 100;
        let listeners = format!("listeners=CLIENT://[::1]:{client},CONTROLLER://[::1]:{peer}");
        voters.set(id, &format!("controller.quorum.voters={list}\n{listeners}"))?;
    }
    voters.start_all()?;
    voters.append("over IPv6\n")?;
    for id in 1..=3 {
        voters.wait_until_caught_up(id)?;
    }
    let before = voters.leader()?;
    voters.kill(before.leader_id)?;
    let after = voters.leader_after(before.leader_epoch)?;
    assert_ne!(after.leader_id, before.leader_id);
    voters.restart(before.leader_id)?;
    Ok(())
}

pub fn a_server_on_all_interfaces_is_reached_by_ipv4_and_ipv6() -> TestResult {
    let mut voter = voter().configure()?;
    let client = voter.port(1);
    let peer = voter.port(1) + 100;
    let listeners = format!(
        "listeners=CLIENT://:{client},CONTROLLER://:{peer}\n\
         advertised.listeners=CLIENT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{peer}\n\
         quorate.insecure=true"
    );
    voter.set(1, &listeners)?;
    voter.start_all()?;
    voter.append("by IPv4\n")?;
    if TcpListener::bind("[::1]:0").is_ok() {
        let address = format!("[::1]:{client}");
        let describe = ["quorum", "describe", "--bootstrap-server", &address];
        quorate(&describe, "", WAIT_TIMEOUT).expect_success();
    }
    Ok(())
}

/// Private name resolution for the processes that [`Names::program`] starts.
struct Names {
    dir: PathBuf,
}

impl Names {
    /// Creates replacements for /etc/hosts and /etc/resolv.conf, and a script that runs `quorate`
    /// with them. Returns the reason if this host provides no mount namespace.
    fn new(dir: &Path) -> Result<Self, String> {
        let names = Self { dir: dir.into() };
        names.set(&[]);
        names.set_resolver("127.0.0.1");
        // An unprivileged user needs a user namespace to be allowed to mount.
        let user = if rustix::process::getuid().is_root() {
            ""
        } else {
            "--map-root-user"
        };
        let script = format!(
            "exec unshare {user} --mount --propagation private /bin/sh -c '\n\
             mount --bind {dir}/hosts /etc/hosts || exit 99\n\
             mount --bind {dir}/resolv.conf /etc/resolv.conf || exit 99\n\
             exec {QUORATE} \"$@\"' sh \"$@\"",
            dir = dir.display()
        );
        let written = write_program(&names.program(), &script);
        written.expect("a program that fails to be written panics");
        let mut trial = Command::new(names.program());
        let trial = trial
            .arg("random-uuid")
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        match trial.status() {
            Ok(status) if status.success() => Ok(names),
            other => Err(format!(
                "no mount namespace of one's own to be had here ({other:?})"
            )),
        }
    }

    fn program(&self) -> PathBuf {
        self.dir.join("with-names")
    }

    /// Rewrites the hosts file in place, because a bind mount refers to the inode, not to the path.
    fn set(&self, names: &[(i32, &str)]) {
        let line = |(id, address): &(i32, &str)| format!("{address} {}\n", name(*id));
        let lines: String = names.iter().map(line).collect();
        let text = format!("127.0.0.1 localhost\n{lines}");
        fs::write(self.dir.join("hosts"), text).expect("a hosts file");
    }

    fn set_resolver(&self, address: &str) {
        let text = format!("nameserver {address}\n");
        fs::write(self.dir.join("resolv.conf"), text).expect("a resolver's configuration");
    }
}

fn name(id: i32) -> String {
    format!("voter-{id}.quorate.test")
}

/// Returns whether a node reports that it is ready. Panics if the node does not respond.
fn is_ready(voters: &Voters, id: i32) -> bool {
    let answered = get(&voters.admin_address(id), "/readyz").expect("an answer");
    assert!(matches!(answered.status, 200 | 503), "{answered:?}");
    answered.status == 200
}

/// Configures a voter to listen on `address` and to advertise its host name.
fn listen_on(voters: &mut Voters, id: i32, address: &str) -> TestResult {
    let client = voters.port(id);
    let peer = voters.port(id) + 100;
    let name = name(id);
    let listeners = format!(
        "listeners=CLIENT://{address}:{client},CONTROLLER://{address}:{peer}\n\
         advertised.listeners=CLIENT://{name}:{client},CONTROLLER://{name}:{peer}"
    );
    voters.set(id, &listeners)?;
    Ok(())
}

/// Formats three voters that address each other by host name. Voter N listens on 127.0.0.N.
fn voters_by_name(names: &Names) -> TestResult<Voters> {
    let debug = |command: &mut Command| {
        command.env("RUST_LOG", "quorate=debug");
    };
    // Unlike `quorate start`, fixed voters elect their first leader while one of them is missing.
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .program(names.program())
        .prepare(debug)
        .format()?;
    let voter = |id| format!("{id}@{}:{}", name(id), voters.port(id) + 100);
    let list = [1, 2, 3].map(voter).join(",");
    for id in 1..=3 {
        listen_on(&mut voters, id, &format!("127.0.0.{id}"))?;
        voters.set(id, &format!("controller.quorum.voters={list}"))?;
    }
    Ok(voters)
}

const ALL: [(i32, &str); 3] = [(1, "127.0.0.1"), (2, "127.0.0.2"), (3, "127.0.0.3")];

pub fn host_names_that_resolve_late_or_change_address_are_reached() -> TestResult {
    let dir = scratch_dir();
    let names = match Names::new(dir.path()) {
        Ok(names) => names,
        Err(reason) => return skip(&reason),
    };
    let mut voters = voters_by_name(&names)?;
    for id in 1..=3 {
        voters.start(id)?;
    }
    for id in 1..=3 {
        wait_for("each server has asked for names in vain", || {
            // The node logs one line for each of the two other voters.
            let log = voters.log(id);
            let failed = log.matches("cannot resolve its host name").count();
            (failed >= 2).then_some(())
        });
    }
    assert!(
        (1..=3).all(|id| !is_ready(&voters, id)),
        "ready without a leader"
    );
    names.set(&ALL);
    let resolvable = Instant::now();
    let first = voters.leader()?;
    println!("a leader {:?} after the names came", resolvable.elapsed());

    wait_for("all are ready", || {
        (1..=3).all(|id| is_ready(&voters, id)).then_some(())
    });

    // Move a follower to a new address, so that the others must resolve its name again.
    let moved = 1 + first.leader_id % 3;
    voters.stop(moved)?;
    let new_address = format!("127.0.0.1{moved}");
    listen_on(&mut voters, moved, &new_address)?;
    let mut elsewhere = ALL;
    elsewhere[moved as usize - 1].1 = &new_address;
    names.set(&elsewhere);
    voters.restart(moved)?;

    // The two survivors can only elect a leader if they reach each other.
    voters.kill(first.leader_id)?;
    let second = voters.leader_after(first.leader_epoch)?;
    assert_ne!(second.leader_id, first.leader_id);
    voters.append("without the first leader\n")?;
    Ok(())
}

pub fn voter_whose_name_is_stale_is_reached_at_the_source_of_its_connections() -> TestResult {
    let dir = scratch_dir();
    let names = match Names::new(dir.path()) {
        Ok(names) => names,
        Err(reason) => return skip(&reason),
    };
    names.set(&ALL);
    let mut voters = voters_by_name(&names)?;
    voters.start_all()?;

    // All connections on the loopback interface come from 127.0.0.1. The name never follows.
    let moved = if voters.leader()?.leader_id == 2 {
        3
    } else {
        2
    };
    voters.stop(moved)?;
    listen_on(&mut voters, moved, "127.0.0.1")?;
    voters.restart(moved)?;
    wait_for("readiness", || is_ready(&voters, moved).then_some(()));
    let before = voters.leader()?;
    assert_ne!(before.leader_id, moved);
    voters.kill(before.leader_id)?;
    voters.leader_after(before.leader_epoch)?;
    for id in voters.others(before.leader_id) {
        wait_for("readiness", || is_ready(&voters, id).then_some(()));
    }
    Ok(())
}

pub fn hung_dns_resolver_blocks_no_node() -> TestResult {
    let dir = scratch_dir();
    // This resolver receives queries and never responds.
    let resolver = match UdpSocket::bind("127.0.0.253:53") {
        Ok(resolver) => resolver,
        Err(error) => return skip(&format!("no resolver can be put on port 53 ({error})")),
    };
    let names = match Names::new(dir.path()) {
        Ok(names) => names,
        Err(reason) => return skip(&reason),
    };
    names.set_resolver("127.0.0.253");
    names.set(&ALL[..2]);
    let mut voters = voters_by_name(&names)?;
    voters.start(1)?;
    voters.start(2)?;
    let leader = voters.leader()?;
    resolver.set_nonblocking(true)?;
    wait_for("somebody asks for the third name", || {
        resolver.recv(&mut [0; 512]).ok()
    });
    // An append that waited for a lookup would take 5 s. The median ignores the few appends that a
    // busy machine delays.
    let append = |_| -> TestResult<_> {
        let start = Instant::now();
        voters.append("a line\n")?;
        voters.wait_until_caught_up(3 - leader.leader_id)?;
        Ok(start.elapsed())
    };
    let mut times = (0..20).map(append).collect::<TestResult<Vec<_>>>()?;
    times.sort_unstable();
    assert!(times[times.len() / 2] < s(4), "appends took {times:?}");
    let last = voters.leader()?;
    assert_eq!(last.leader_epoch, leader.leader_epoch, "no election");
    // The third voter must be reached once its name exists, although earlier queries still hang.
    names.set(&ALL);
    voters.restart(3)?;
    Ok(())
}

/// Includes a listener that requires a login, to check that each socket gets the security settings
/// of its own listener.
pub fn localhost_listener_binds_and_logs_every_resolved_address() -> TestResult {
    let dir = scratch_dir();
    let names = match (Names::new(dir.path()), TcpListener::bind("[::1]:0")) {
        (Ok(names), Ok(_)) => names,
        _ => return skip("a mount namespace and an IPv6 loopback address"),
    };
    fs::write(
        dir.path().join("hosts"),
        "::1 localhost\n127.0.0.1 localhost\n",
    )?;
    let mut voter = fixed_voter().program(names.program()).format()?;
    let client = voter.port(1);
    let peer = voter.port(1) + 100;
    let login = voter.free_port(0);
    let admin = voter.admin_port(1);
    voter.set(
        1,
        &format!(
            "listeners=CLIENT://localhost:{client},SASL_PLAINTEXT://localhost:{login},\
         CONTROLLER://localhost:{peer}\nadmin.listener=localhost:{admin}"
        ),
    )?;
    let mut add = Command::new(QUORATE);
    add.args(["user", "add", "one", "--file"])
        .arg(voter.data_dir(1).join("users.txt"));
    run(add, "a password\n", WAIT_TIMEOUT).expect_success();
    voter.start_all()?;
    for host in ["127.0.0.1", "[::1]"] {
        let append = |port| {
            RawClient::connect(&format!("{host}:{port}"))
                .expect("a listener")
                .produce(&batch(b"one"))
        };
        assert_eq!(append(client)?.error, 0);
        assert!(append(login).is_err(), "an append without a login");
        let controller = format!("--bootstrap-controller={host}:{peer}");
        quorate(&["quorum", "describe", &controller], "", WAIT_TIMEOUT).expect_success();
        for (name, port) in [
            ("CLIENT", client),
            ("CONTROLLER", peer),
            ("SASL_PLAINTEXT", login),
        ] {
            let line = format!("listener {name} on {host}:{port}");
            voter.wait_for_log(1, &[&line]);
        }
        assert_eq!(get(&format!("{host}:{admin}"), "/livez")?.status, 200);
    }
    Ok(())
}
