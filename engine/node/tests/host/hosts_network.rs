//! Addresses of every kind: IPv6, names that come late, names that move, resolvers that hang.
//!
//! Names are given by a hosts file of the test's own, bound over /etc/hosts in a mount namespace
//! that only the processes under test are in.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    QUORATE, RawClient, TestResult, batch, get, quorate, run, s, scratch_dir, skip, voter,
    voter_list, voters, wait_for, write_program,
};
use quorate_testbed::Voters;
use std::fs;
use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

pub fn a_quorum_lives_on_ipv6() -> TestResult {
    if let Err(error) = TcpListener::bind("[::1]:0") {
        return skip(&format!("this host has no IPv6 loopback address ({error})"));
    }
    let mut voters = voters(3).format()?;
    let list = voter_list(&voters, &[1, 2, 3]).replace("127.0.0.1", "[::1]");
    for id in 1..=3 {
        let (client, peer) = (voters.port(id), voters.port(id) + 100);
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
    let mut voter = voter().format()?;
    let (client, peer) = (voter.port(1), voter.port(1) + 100);
    let listeners = format!(
        "listeners=CLIENT://:{client},CONTROLLER://:{peer}\n\
         advertised.listeners=CLIENT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{peer}"
    );
    voter.set(1, &listeners)?;
    voter.start_all()?;
    voter.append("by IPv4\n")?;
    if TcpListener::bind("[::1]:0").is_ok() {
        let address = format!("[::1]:{client}");
        let describe = ["quorum", "describe", "--bootstrap-server", &address];
        quorate(&describe, "", s(20)).expect_success();
    }
    Ok(())
}

/// Where names lead, for the processes of its program.
struct Names {
    dir: PathBuf,
}

impl Names {
    /// Files to bind over /etc/hosts and /etc/resolv.conf, no name in them; and a program that runs
    /// the one under test with them. An error says why there are no namespaces here.
    fn new(dir: &Path) -> Result<Self, String> {
        let names = Self { dir: dir.into() };
        names.set(&[]);
        names.set_resolver("127.0.0.1");
        // A user namespace makes up for a user's missing rights.
        let user = match rustix::process::getuid().is_root() {
            true => "",
            false => "--map-root-user",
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

    /// Writes the hosts file in place, since a mount is of the file and not of its name.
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

/// Whether a node says that it is ready; it must say something.
fn is_ready(voters: &Voters, id: i32) -> bool {
    let answered = get(&voters.admin_address(id), "/readyz").expect("an answer");
    assert!(matches!(answered.status, 200 | 503), "{answered:?}");
    answered.status == 200
}

/// Has a voter listen on `address`, by which it is found under its name.
fn listen_on(voters: &mut Voters, id: i32, address: &str) -> TestResult {
    let (client, peer, name) = (voters.port(id), voters.port(id) + 100, name(id));
    let listeners = format!(
        "listeners=CLIENT://{address}:{client},CONTROLLER://{address}:{peer}\n\
         advertised.listeners=CLIENT://{name}:{client},CONTROLLER://{name}:{peer}"
    );
    voters.set(id, &listeners)?;
    Ok(())
}

/// Three voters that know each other by name; voter N listens on 127.0.0.N.
fn voters_by_name(names: &Names) -> TestResult<Voters> {
    let debug = |command: &mut Command| {
        command.env("RUST_LOG", "quorate=debug");
    };
    let mut voters = voters(3).program(names.program()).prepare(debug).format()?;
    let voter = |id| format!("{id}@{}:{}", name(id), voters.port(id) + 100);
    let list = [1, 2, 3].map(voter).join(",");
    for id in 1..=3 {
        listen_on(&mut voters, id, &format!("127.0.0.{id}"))?;
        voters.set(id, &format!("controller.quorum.voters={list}"))?;
    }
    Ok(voters)
}

const ALL: [(i32, &str); 3] = [(1, "127.0.0.1"), (2, "127.0.0.2"), (3, "127.0.0.3")];

pub fn names_that_come_late_or_move_are_found() -> TestResult {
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
        wait_for("each server has asked for names in vain", s(30), || {
            // A line for each of the two other voters.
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

    wait_for("all are ready", s(20), || {
        (1..=3).all(|id| is_ready(&voters, id)).then_some(())
    });

    // A follower moves; the others look its name up again.
    let moved = 1 + first.leader_id % 3;
    voters.stop(moved)?;
    let new_address = format!("127.0.0.1{moved}");
    listen_on(&mut voters, moved, &new_address)?;
    let mut elsewhere = ALL;
    elsewhere[moved as usize - 1].1 = &new_address;
    names.set(&elsewhere);
    voters.restart(moved)?;

    // And when the leader dies, only the two that are left can elect another: they find each other.
    voters.kill(first.leader_id)?;
    let second = voters.leader_after(first.leader_epoch)?;
    assert_ne!(second.leader_id, first.leader_id);
    voters.append("without the first leader\n")?;
    Ok(())
}

pub fn a_resolver_that_hangs_holds_nobody_up() -> TestResult {
    let dir = scratch_dir();
    // Takes questions and never answers.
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
    wait_for("somebody asks for the third name", s(20), || {
        resolver.recv(&mut [0; 512]).ok()
    });
    // Each would take 5 s if it waited for a look-up. A busy machine delays some, but not most.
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
    // The third is found when its name is there, though questions for it still hang.
    names.set(&ALL);
    voters.restart(3)?;
    Ok(())
}

/// One listener asks for a login, so each socket must have the rules of its own listener.
pub fn localhost_listens_on_all_its_addresses_and_the_log_names_them() -> TestResult {
    let dir = scratch_dir();
    let names = match (Names::new(dir.path()), TcpListener::bind("[::1]:0")) {
        (Ok(names), Ok(_)) => names,
        _ => return skip("a mount namespace and an IPv6 loopback address"),
    };
    fs::write(
        dir.path().join("hosts"),
        "::1 localhost\n127.0.0.1 localhost\n",
    )?;
    let mut voter = voter().program(names.program()).format()?;
    let (client, peer) = (voter.port(1), voter.port(1) + 100);
    let (login, admin) = (voter.free_port(0), voter.admin_port(1));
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
    run(add, "a password\n", s(30)).expect_success();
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
        quorate(&["quorum", "describe", &controller], "", s(60)).expect_success();
        for (name, port) in [
            ("CLIENT", client),
            ("CONTROLLER", peer),
            ("SASL_PLAINTEXT", login),
        ] {
            let line = format!("listener {name} on {host}:{port}");
            wait_for(&line, s(20), || voter.log(1).find(&line));
        }
        assert_eq!(get(&format!("{host}:{admin}"), "/livez")?.status, 200);
    }
    Ok(())
}
