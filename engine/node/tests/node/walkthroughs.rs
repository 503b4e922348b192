//! Runs the commands in README.md and docs/, and checks that they behave as documented.
//!
//! The tests substitute their own ports, addresses and paths. Every section with a shell block must
//! be listed in [`RUN`], or in [`NOT_RUN`] with a reason.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

mod keys;
mod security;
mod set_up;

use super::pages::{Block, Page, pages};
use crate::common::{
    QUORATE, Running, TOPIC, TestResult, WAIT_LIMIT, cluster, get, quorate, read_all, run, wait_for,
};
use quorate_testbed::{Cluster, Process, needs_any_file_system};
use rustix::process::{Signal, getgid, getuid};
use serde_json::Value;
use set_up::set_up_fixed;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::thread;

/// The pages and sections whose shell blocks these tests run.
const RUN: &[(&str, &str)] = &[
    // tests/host/readme.rs also runs them in their order, on the default ports.
    ("README.md", "Quorate"),
    ("README.md", "Quick start"),
    ("docs/keys.md", "Switch conditions on"),
    ("docs/keys.md", "Commands"),
    ("docs/setup.md", "Set up a quorum"),
    ("docs/setup.md", "Add a node"),
    ("docs/setup.md", "Set up a quorum from files"),
    ("docs/setup.md", "Set up fixed voters"),
    ("docs/voters.md", "Change the voters"),
    ("docs/voters.md", "Grow to five voters"),
    ("docs/voters.md", "Replace a dead machine"),
    ("docs/voters.md", "Move to new hosts"),
    ("docs/repair.md", "If the majority is lost for good"),
    ("docs/repair.md", "Formatting: when it is safe"),
    ("docs/maintenance.md", "Restart and upgrade"),
    ("docs/maintenance.md", "Move the leader"),
    ("docs/backup.md", "Backup and restore"),
    ("docs/retention.md", "Disk space"),
    ("docs/security.md", "Set up a secured quorum"),
    ("docs/security.md", "Secure a running quorum"),
    ("docs/security.md", "Switch to the log"),
    ("docs/security-files.md", "A missing file, and a new disk"),
];

const ETCD: &str = "needs etcd's programs: engine/etcd/tests/judges runs them";

/// Sections whose shell blocks cannot run here, and why. Blocks of cargo commands need no entry:
/// `documentation.rs` checks the packages and tests that they name.
const NOT_RUN: &[(&str, &str, &str)] = &[
    (
        "docs/embedding.md",
        "Change the voters",
        "needs a program: engine/embed/tests changes its voters",
    ),
    (
        "docs/state-machines.md",
        "Backup and restore",
        "needs a program: tests/quorum/embedded.rs has one",
    ),
    (
        "docs/benchmarks.md",
        "Three hosts",
        "needs hosts: bench/tests/long/hosts.rs starts them",
    ),
    (
        "docs/benchmarks.md",
        "A running quorum",
        "needs quorate-bench: bench/tests/long/hosts.rs runs it",
    ),
    (
        "docs/benchmarks.md",
        "A flamegraph of a running node",
        "needs perf",
    ),
    ("docs/etcd.md", "etcd's API", ETCD),
    ("docs/etcd.md", "Run three members", ETCD),
    ("docs/etcd.md", "Backups", ETCD),
    ("docs/etcd.md", "Move in", ETCD),
    ("docs/etcd.md", "Move out", ETCD),
    ("docs/etcd.md", "Users and roles", ETCD),
    ("docs/etcd.md", "Versions of the state", ETCD),
    (
        "CONTRIBUTING.md",
        "Build and test",
        "runs all tests, this one too",
    ),
    (
        "docs/clients.md",
        "Set up a client",
        "needs kcat: tests/interop runs it with these options",
    ),
    (
        "docs/kafka.md",
        "Follow the metadata of a cluster",
        "needs a Kafka cluster: tests/interop/kafka/metadata.rs has one",
    ),
    (
        "docs/kafka.md",
        "One quorum of Kafka's and Quorate's Raft nodes",
        "needs Kafka's nodes: tests/interop/kafka/mixed.rs has them",
    ),
    (
        "docs/deploy/README.md",
        "systemd: `quorate.service`",
        "changes users and services of the machine: tests/host checks the unit",
    ),
    (
        "docs/deploy/README.md",
        "Containers: `Dockerfile`",
        "needs Docker: tests/host/packages.rs runs the files of each image",
    ),
    (
        "docs/deploy/README.md",
        "Compose: `compose.yaml`",
        "needs Docker: tests/host/compose.rs runs the commands of the containers",
    ),
    (
        "docs/deploy/README.md",
        "io_uring in a container: `seccomp.json`",
        "needs Docker: tests/host runs nodes under the profile",
    ),
    (
        "docs/deploy/README.md",
        "Static program and Debian package",
        "takes a release build: tests/host/packages.rs builds and installs a package",
    ),
    (
        "docs/deploy/README.md",
        "Kubernetes: `kubernetes.yaml`",
        "needs a cluster: tests/host/kubernetes.rs runs the commands of the pods",
    ),
    (
        "docs/simulator.md",
        "Coverage",
        "builds the simulator for coverage",
    ),
];

#[test]
fn every_shell_block_is_run_or_has_a_reason_why_not() {
    let mut found = BTreeSet::new();
    // The benchmarks in the performance reports take minutes.
    let is_report = |page: &Page| page.name.starts_with("perf-reports/");
    for page in pages().into_iter().filter(|page| !is_report(page)) {
        for block in page.blocks() {
            let is_cargo = |line: &str| {
                let mut words = line.split(' ').skip_while(|word| word.contains('='));
                line.is_empty() || matches!(words.next(), Some("cargo" | "#"))
            };
            if block.language == "sh" && !block.code.lines().all(is_cargo) {
                found.insert((page.name.clone(), block.section));
            }
        }
    }
    let run = RUN.iter().copied();
    let not_run = NOT_RUN.iter().map(|(page, section, _)| (*page, *section));
    let listed = run.chain(not_run);
    let listed = listed.map(|(page, section)| (page.to_owned(), section.to_owned()));
    assert_eq!(found, listed.collect::<BTreeSet<_>>());
}

/// Returns the shell blocks and the configuration blocks of a section.
fn blocks(page: &str, section: &str) -> Vec<Block> {
    assert!(RUN.contains(&(page, section)), "name {section} in RUN");
    let mut blocks = Page::read(page).blocks();
    blocks.retain(|block| {
        block.section == section && ["sh", "properties"].contains(&&*block.language)
    });
    blocks
}

/// A simulated host for documented commands. It has a working directory, `quorate` on its `PATH`,
/// and servers that run in the background.
struct Machine {
    dir: PathBuf,
    /// Pairs of documented text and its local replacement, which are applied in order.
    here: Vec<(String, String)>,
    variables: Vec<(&'static str, String)>,
    servers: Vec<Process>,
    /// The name of the directory and of the log file.
    name: String,
    /// The owner of the directory and the ports. It is the last field, so it outlives the servers.
    cluster: Arc<Cluster>,
}

impl Machine {
    fn new(cluster: &Arc<Cluster>, name: &str, here: &[(&str, String)]) -> Self {
        let dir = cluster.directory().join(name);
        fs::create_dir_all(dir.join("bin")).expect("a directory");
        symlink(QUORATE, dir.join("bin/quorate")).expect("a link");
        let here = here
            .iter()
            .map(|(page, here)| ((*page).to_owned(), here.clone()));
        Self {
            dir,
            here: here.collect(),
            variables: Vec::new(),
            servers: Vec::new(),
            name: name.to_owned(),
            cluster: Arc::clone(cluster),
        }
    }

    /// Replaces the documented ports, addresses and paths in `text` with those of this machine.
    fn localize(&self, text: &str) -> String {
        let replace = |text: String, (page, here): &(String, String)| text.replace(page, here);
        self.here.iter().fold(text.to_owned(), replace)
    }

    fn shell(&self, script: &str) -> Command {
        let path = std::env::var("PATH").expect("a path");
        let mut command = Command::new("bash");
        command
            .args(["-euo", "pipefail", "-c", script])
            .env("PATH", format!("{}:{path}", self.dir.join("bin").display()))
            .envs(self.variables.iter().cloned())
            .current_dir(&self.dir);
        command
    }

    /// Runs a shell block and returns its output. Servers keep running in the background.
    fn run(&mut self, code: &str) -> String {
        let mut printed = String::new();
        let code = self.localize(code).replace("\\\n", " ");
        let servers = ["quorate dev", "quorate server", "quorate start"];
        let starts_server = |line: &str| servers.iter().any(|start| line.starts_with(start));
        let mut lines = code.lines().peekable();
        while lines.peek().is_some() {
            let mut script = Vec::new();
            while let Some(line) = lines.next_if(|line| !starts_server(line)) {
                script.push(line);
            }
            let finished = run(self.shell(&script.join("\n")), "", WAIT_LIMIT);
            assert!(finished.status.success(), "{script:#?}: {finished:?}");
            printed += &finished.stdout;
            if let Some(line) = lines.next() {
                let mut command = self.shell(&format!("exec {line}"));
                let server = self.cluster.spawn_tool(&self.name, &mut command);
                self.servers.push(server.expect("a server"));
            }
        }
        printed
    }

    /// Retries a command until it succeeds, for example while a leader is elected. Returns its
    /// output.
    fn run_until_done(&mut self, code: &str) -> String {
        let code = self.localize(code);
        wait_for(&code, || {
            assert!(
                !self.servers.iter().any(Process::has_exited),
                "a server has exited"
            );
            let finished = run(self.shell(&code), "", WAIT_LIMIT);
            eprint!("{}", finished.stderr);
            finished.status.success().then_some(finished.stdout)
        })
    }

    /// Stops the servers as Ctrl-C does.
    fn stop(&mut self) {
        for server in &self.servers {
            assert!(!server.has_exited(), "a server has exited");
            server.signal(Signal::INT).expect("a running server");
        }
        for mut server in self.servers.drain(..) {
            let status = wait_for("a server stops", || server.try_wait().expect("a child"));
            assert!(status.success(), "{status}");
        }
    }

    /// Kills the machine's servers and deletes their identity and their log.
    fn lose_disk(&mut self) {
        self.servers.clear();
        // Keep the stored flush method, because measuring it again takes two seconds.
        let data = self.dir.join("var");
        fs::remove_file(data.join("meta.properties")).expect("an identity to lose");
        fs::remove_dir_all(data.join(format!("{TOPIC}-0"))).expect("a log to lose");
    }
}

/// Finds a process whose command line contains `words`.
fn process_with(words: &str) -> Running {
    let entries = fs::read_dir("/proc").expect("processes");
    let ids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let mut with_words = ids.filter(|id: &i32| {
        let line = fs::read(format!("/proc/{id}/cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&line).contains(words)
    });
    Running::new(with_words.next().expect(words))
}

#[test]
fn the_readme_starts_a_quorum_that_survives_a_kill() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let base = cluster.base_port();
    let servers = (0..3).map(|voter| format!("127.0.0.1:{}", base + voter));
    let servers = Vec::from_iter(servers).join(",");
    let mut machine = Machine::new(&cluster, "one", &[]);
    machine.variables = vec![("QUORATE_BOOTSTRAP_SERVER", servers)];
    let [_keys, use_it, kill, start_again, real] = &blocks("README.md", "Quick start")[..] else {
        panic!("a quorum is used, a voter is killed and started again, and a real node starts");
    };
    assert_eq!(
        real.code,
        blocks("docs/setup.md", "Set up a quorum")[0].code
    );
    machine.run(&format!("quorate dev --base-port {base}"));
    machine.run_until_done("quorate quorum describe");
    let printed = machine.run(&use_it.code);
    assert!(
        printed.contains("hello") && printed.contains("leader"),
        "{printed}"
    );
    // The README names admin port 9242, for the default base port 9092.
    let page = get(&format!("127.0.0.1:{}", base + 9242 - 9092), "/").expect("a page");
    assert_eq!(page.status, 200);

    // The README's pattern would find voters of other tests as well.
    let pattern = "voter-1/server.properties";
    let first = kill.code.lines().next();
    assert_eq!(first, Some(&*format!("pkill -9 -f {pattern}")));
    let path = machine.dir.join("quorate-data").join(pattern);
    let voter = process_with(&path.to_string_lossy());
    let printed = machine.run(&kill.code.replace(
        &format!("pkill -9 -f {pattern}"),
        &format!("kill -9 {}", voter.pid()),
    ));
    assert!(printed.ends_with("red"), "{printed}");
    wait_for("the voter is gone", || (!voter.is_running()).then_some(()));
    machine.run(&start_again.code);
    machine.run_until_done(&format!(
        "quorate get color --bootstrap-server 127.0.0.1:{base}"
    ));
    machine.stop();
    Ok(())
}

/// Creates machines that map the documented host names to distinct loopback addresses.
fn machines(cluster: &Arc<Cluster>, count: usize) -> Vec<Machine> {
    let base = cluster.base_port();
    let address = |id: usize| format!("127.0.0.{id}");
    let machine = |id: usize| {
        let own = address(id);
        let name = format!("machine-{id}");
        let dir = cluster.directory().join(&name);
        fs::create_dir_all(dir.join("etc")).expect("a directory");
        fs::create_dir_all(dir.join("var")).expect("a directory");
        let user = format!("{}:{}", getuid().as_raw(), getgid().as_raw());
        let here = [
            // Adapt the examples for nodes 1 and 4 to this node.
            ("node.id=1", format!("node.id={id}")),
            ("://one.example", format!("://{own}")),
            ("://10.0.0.1", format!("://{own}")),
            ("--id 1 ", format!("--id {id} ")),
            ("--listen one.example", format!("--listen {own}")),
            ("node.id=4", format!("node.id={id}")),
            ("://10.0.0.4", format!("://{own}")),
            ("four.example", own.clone()),
            // These paths and addresses are local to each machine.
            ("127.0.0.1:9644", format!("{own}:{}", base + 150)),
            ("/etc/quorate", dir.join("etc").display().to_string()),
            ("/var/lib/quorate", dir.join("var").display().to_string()),
            ("BACKUP", dir.join("../backup").display().to_string()),
            ("quorate:quorate", user),
            // These replacements are the same on all machines.
            ("one.example", address(1)),
            ("two.example", address(2)),
            ("three.example", address(3)),
            (":9092", format!(":{base}")),
            (":9093", format!(":{}", base + 100)),
            (":9094", format!(":{}", base + 120)),
        ];
        Machine::new(cluster, &name, &here)
    };
    (1..=count).map(machine).collect()
}

/// Runs a block on all machines at once.
fn run_on_all(machines: &mut [Machine], code: &str) {
    thread::scope(|scope| {
        for machine in machines {
            scope.spawn(move || machine.run(code));
        }
    });
}

/// Writes the configuration of a machine.
fn configure(machine: &Machine, config: &Block) {
    let admin = "\nadmin.listener=127.0.0.1:9644\n";
    let mut text = machine.localize(&(config.code.clone() + admin));
    if needs_any_file_system(&machine.dir) {
        text += "log.dirs.any.file.system=true\n";
    }
    fs::write(machine.dir.join("etc/server.properties"), text).expect("a configuration");
}

#[test]
fn the_operations_page_sets_up_restores_and_repairs_a_quorum() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let mut machines = machines(&cluster, 3);
    let describe = set_up_fixed(&mut machines);

    let [ready] = &blocks("docs/maintenance.md", "Restart and upgrade")[..] else {
        panic!("a wait until the node is ready");
    };
    run_on_all(&mut machines, &ready.code);
    let [transfer] = &blocks("docs/maintenance.md", "Move the leader")[..] else {
        panic!("a transfer");
    };
    machines[0].run_until_done(&transfer.code);

    let bootstrap = machines[0].localize("one.example:9092,two.example:9092,three.example:9092");
    let append = ["append", "--bootstrap-server", &bootstrap];
    let lines: String = (0..200).map(|n| format!("record {n}\n")).collect();
    quorate(&append, &lines, WAIT_LIMIT).expect_success();
    let before = read_all(&bootstrap);
    let describe_json = describe.trim_end().to_owned() + " --json";
    wait_for("all voters have the records", || {
        let described: Value = serde_json::from_str(&machines[0].run(&describe_json)).ok()?;
        let end = described["high_watermark"].as_i64()?;
        let mut voters = described["voters"].as_array()?.iter();
        let has_all = |voter: &Value| voter["log_end_offset"].as_i64() >= Some(end);
        voters.all(has_all).then_some(())
    });

    let [back_up, restore, _] = &blocks("docs/backup.md", "Backup and restore")[..] else {
        panic!("a backup and a restore");
    };
    let printed = machines[0].run(&back_up.code);
    assert!(printed.contains(": sound, "), "{printed}");
    machines.iter_mut().for_each(Machine::lose_disk);
    run_on_all(&mut machines, &restore.code);
    run_on_all(&mut machines, SERVE);
    machines[0].run_until_done(&describe);
    assert_eq!(read_all(&bootstrap), before);
    quorate(&append, "one more\n", WAIT_LIMIT).expect_success();

    let [format_again] = &blocks("docs/repair.md", "Formatting: when it is safe")[..] else {
        panic!("a voter that is formatted again");
    };
    machines[2].stop();
    let printed = machines[2].run(&format_again.code);
    assert!(printed.contains("formatted for node 3"), "{printed}");
    Ok(())
}

/// The documented command that starts a formatted node.
const SERVE: &str = "quorate server --config /etc/quorate/server.properties\n";

/// Runs `quorate quorum describe --json` against `address`. Returns `None` if it fails.
fn described(machine: &mut Machine, address: &str) -> Option<Value> {
    let command = format!("quorate quorum describe --bootstrap-server {address} --json || true");
    serde_json::from_str(&machine.run(&command)).ok()
}

fn ids_of(described: &Value, group: &str) -> Vec<i64> {
    let replicas = described[group].as_array().into_iter().flatten();
    replicas.filter_map(|one| one["id"].as_i64()).collect()
}

/// Conformance 258. Upgrades fixed voters, replaces all the original machines, and finally recovers
/// the quorum from a single survivor.
#[test]
fn the_operations_page_changes_the_voters() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let mut machines = machines(&cluster, 6);
    let address = |id: usize| format!("127.0.0.{id}:{}", cluster.base_port());
    set_up_fixed(&mut machines[..3]);
    let bootstrap = (1..=6).map(address).collect::<Vec<_>>().join(",");
    let append = ["append", "--bootstrap-server", &bootstrap];
    let lines: String = (0..100).map(|n| format!("record {n}\n")).collect();
    quorate(&append, &lines, WAIT_LIMIT).expect_success();

    let [upgrade, servers] = &blocks("docs/voters.md", "Change the voters")[..] else {
        panic!("an upgrade, and the line that replaces the list of voters");
    };
    assert_eq!(machines[0].run_until_done(&upgrade.code), "voters 1,2,3\n");
    let path = machines[1].dir.join("etc/server.properties");
    let config = fs::read_to_string(&path)?;
    let line = config
        .lines()
        .find(|line| line.starts_with("controller.quorum.voters="));
    let line = line.expect("fixed voters");
    fs::write(
        &path,
        config.replace(line, machines[1].localize(&servers.code).trim_end()),
    )?;
    machines[1].stop();
    machines[1].run(SERVE);

    let [config, join, grow] = &blocks("docs/voters.md", "Grow to five voters")[..] else {
        panic!("a configuration, a node that joins, and a reassignment");
    };
    for machine in &machines[3..] {
        configure(machine, config);
    }
    let wait_for_observers = |machine: &mut Machine, from: usize, wanted: &[i64]| {
        wait_for("the new nodes fetch", || {
            let described = described(machine, &address(from))?;
            let observers = ids_of(&described, "observers");
            wanted.iter().all(|id| observers.contains(id)).then_some(())
        });
    };
    run_on_all(&mut machines[3..5], &join.code);
    wait_for_observers(&mut machines[0], 1, &[4, 5]);
    let printed = machines[0].run(&grow.code);
    assert!(
        printed.ends_with("voters 1,2,3,4,5   no reassignment\n"),
        "{printed}"
    );

    let [replace] = &blocks("docs/voters.md", "Replace a dead machine")[..] else {
        panic!("a reassignment");
    };
    machines[2].lose_disk();
    machines[5].run(&join.code);
    wait_for_observers(&mut machines[0], 1, &[6]);
    let printed = machines[0].run(&replace.code);
    assert!(
        printed.ends_with("voters 1,2,4,5,6   no reassignment\n"),
        "{printed}"
    );

    // Node 5 loses only its disk, so the reassignment lists the same ids again.
    machines[4].lose_disk();
    machines[4].run(&join.code);
    wait_for_observers(&mut machines[0], 1, &[5]);
    let printed = machines[0].run(&replace.code);
    assert!(
        printed.ends_with("voters 1,2,4,5,6   no reassignment\n"),
        "{printed}"
    );

    let [leave] = &blocks("docs/voters.md", "Move to new hosts")[..] else {
        panic!("a reassignment");
    };
    let printed = machines[0].run(&leave.code);
    assert!(
        printed.ends_with("voters 4,5,6   no reassignment\n"),
        "{printed}"
    );
    machines[0].stop();
    machines[1].stop();
    quorate(&append, "one more\n", WAIT_LIMIT).expect_success();
    let before = read_all(&address(4));
    assert_eq!(before.len(), 101);

    let [recover] = &blocks("docs/repair.md", "If the majority is lost for good")[..] else {
        panic!("a recovery");
    };
    wait_for("4 has all records", || {
        let described = described(&mut machines[3], &address(4))?;
        let voters = described["voters"].as_array()?;
        voters.iter().all(|voter| voter["lag"] == 0).then_some(())
    });
    machines[4].lose_disk();
    machines[5].lose_disk();
    machines[3].stop();
    let printed = machines[3].run(&recover.code);
    assert!(
        printed.contains("node 4 is the only voter now"),
        "{printed}"
    );
    machines[3].run(SERVE);
    // The original bootstrap servers no longer exist.
    let path = machines[4].dir.join("etc/server.properties");
    let servers = machines[4].localize(&servers.code);
    let this = format!(
        "controller.quorum.bootstrap.servers=127.0.0.4:{}\n",
        cluster.base_port() + 100
    );
    fs::write(&path, fs::read_to_string(&path)?.replace(&servers, &this))?;
    machines[4].run(&join.code);
    wait_for_observers(&mut machines[3], 4, &[5]);
    let add = format!(
        "quorate quorum add-voter --bootstrap-server {} --id 5\n",
        address(4)
    );
    assert_eq!(machines[3].run(&add), "voters 4,5\n");
    assert_eq!(read_all(&address(4)), before);

    let [policy] = &blocks("docs/retention.md", "Disk space")[..] else {
        panic!("a policy");
    };
    let of_four = |code: &str| code.replace("one.example", "four.example");
    let printed = machines[3].run(&of_four(&policy.code));
    assert!(printed.contains("cleanup.policy=compact"), "{printed}");
    let [back_up, _, begin] = &blocks("docs/backup.md", "Backup and restore")[..] else {
        panic!("a backup, and two ways to restore it");
    };
    machines[3].run(&of_four(&back_up.code));
    machines[4].stop();
    machines[3].lose_disk();
    let printed = machines[3].run(&begin.code);
    assert!(printed.contains("formatted for node 4"), "{printed}");
    machines[3].run(SERVE);
    machines[3].run_until_done(&format!(
        "quorate quorum describe --bootstrap-server {}",
        address(4)
    ));
    assert_eq!(read_all(&address(4)), before);
    Ok(())
}
