//! Runs the commands in README.md and docs/, and checks that they behave as documented.
//!
//! The tests substitute their own ports, addresses and paths. Every section with a shell block must
//! be listed in [`RUN`], or in [`NOT_RUN`] with a reason.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

mod existing;
mod keys;
mod own_certificates;
mod security;
mod tutorial;

use super::pages::{Block, Page, pages};
use crate::common::{
    QUORATE, Running, TOPIC, TestResult, WAIT_TIMEOUT, cluster, get, read_all, run, wait_for,
};
use quorate_testbed::{Cluster, Process, needs_file_system_override};
use rustix::process::{Signal, getgid, getuid};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::thread;

const DEPLOY: &str = "docs/deploy/README.md";
const HELM: &str = "docs/deploy/helm.md";
const TUTORIAL: &str = "docs/tutorial.md";
const SETUP: &str = "docs/setup.md";
const VOTERS: &str = "docs/voters.md";
const REPAIR: &str = "docs/repair.md";
const MAINTENANCE: &str = "docs/maintenance.md";
const ARCHIVE: &str = "docs/archive.md";
const BACKUP: &str = "docs/backup.md";
const RETENTION: &str = "docs/retention.md";
const SECURITY: &str = "docs/security.md";
const OWN_CERTIFICATES: &str = "docs/own-certificates.md";
const EXISTING: &str = "docs/existing-installations.md";

const ON_KUBERNETES: &str = "packaging/helm/tests runs these steps on a real cluster";

/// The pages and sections whose shell blocks these tests run.
const RUN: &[(&str, &str)] = &[
    // tests/host/readme.rs also runs them in their order, on the default ports.
    ("README.md", "Quick start"),
    (TUTORIAL, "Try a local quorum"),
    (TUTORIAL, "Start a secured quorum"),
    (TUTORIAL, "Back up and restore"),
    ("docs/http.md", "Keys"),
    ("docs/http.md", "Atomic writes"),
    ("docs/http.md", "Locks and registrations"),
    ("docs/http.md", "The log"),
    ("docs/upgrade.md", "Switch conditions on"),
    ("docs/keys.md", "Commands"),
    ("docs/keys.md", "Export and import"),
    ("docs/keys.md", "Run a command under a lock"),
    ("docs/expiry.md", "Give a key a time to live"),
    ("docs/upgrade.md", "Switch expiry on"),
    // tests/host/secured_examples.rs runs these two.
    (DEPLOY, "Start the voters"),
    (DEPLOY, "Add a user"),
    ("docs/monitoring.md", "Why are commits slow?"),
    (SETUP, "Set up a quorum"),
    (VOTERS, "Replace a lost disk"),
    (VOTERS, "Add a node"),
    (VOTERS, "Replace a dead machine"),
    (VOTERS, "Grow to five voters"),
    (VOTERS, "Move to new hosts"),
    (REPAIR, "Check a log offline"),
    (REPAIR, "Formatting: when it is safe"),
    (REPAIR, "If the majority is lost for good"),
    (REPAIR, "Two histories"),
    (MAINTENANCE, "Restart and upgrade"),
    (MAINTENANCE, "Move the leader"),
    (BACKUP, "Save a backup"),
    (BACKUP, "Restore a backup"),
    (BACKUP, "A secured quorum"),
    (RETENTION, "Disk space"),
    (SECURITY, "Set up a secured quorum"),
    (SECURITY, "Give each team its keys"),
    (SECURITY, "Replace the secret"),
    (SECURITY, "Secure a running quorum"),
    (OWN_CERTIFICATES, "Set up the quorum"),
    (OWN_CERTIFICATES, "Add a node"),
    (OWN_CERTIFICATES, "Move the leader"),
    (OWN_CERTIFICATES, "Renew a certificate"),
    (OWN_CERTIFICATES, "Reset a lost administrator password"),
    (OWN_CERTIFICATES, "Secure a running quorum"),
    (EXISTING, "Switch to the log"),
    (EXISTING, "A missing file, and a new disk"),
    (EXISTING, "Set up a quorum from files"),
    (EXISTING, "Set up static voters"),
    (EXISTING, "Move static voters into the log"),
    (EXISTING, "Restore a backup with `quorate format`"),
    (EXISTING, "Repair a node"),
    (EXISTING, "Recover from the loss of a majority"),
];

const TAKES_TIME: &str = "needs a history: tests/quorum/archives.rs runs these commands on one";
const ETCD: &str = "needs etcd's programs: engine/etcd/tests/judges runs them";

/// Sections whose shell blocks cannot run here, and why. Blocks of cargo commands need no entry:
/// `documentation.rs` checks the packages and tests that they name.
const NOT_RUN: &[(&str, &str, &str)] = &[
    (ARCHIVE, "Continuous backup", TAKES_TIME),
    (ARCHIVE, "Choose a bucket or a directory", TAKES_TIME),
    (ARCHIVE, "Restore the whole quorum", TAKES_TIME),
    (ARCHIVE, "Undo a wrong delete", TAKES_TIME),
    (ARCHIVE, "Undo a wrong put", TAKES_TIME),
    (
        ARCHIVE,
        "Run it every minute",
        "changes services of the machine",
    ),
    ("docs/etcd-backup.md", "Restore a moment", ETCD),
    (
        "docs/http.md",
        "Security",
        "tests/node/http/security.rs uses these flags",
    ),
    (HELM, "Install", ON_KUBERNETES),
    (HELM, "Upgrade", ON_KUBERNETES),
    (HELM, "Replace a volume or a host", ON_KUBERNETES),
    (HELM, "Enlarge the volumes", ON_KUBERNETES),
    (HELM, "Grow and shrink", ON_KUBERNETES),
    (HELM, "The secret", ON_KUBERNETES),
    (HELM, "Add a user", ON_KUBERNETES),
    (HELM, "Replace the secret", ON_KUBERNETES),
    (HELM, "A lost secret", ON_KUBERNETES),
    (HELM, "Close an open release", ON_KUBERNETES),
    (HELM, "Your own CA", ON_KUBERNETES),
    (HELM, "Continuous backup", ON_KUBERNETES),
    (HELM, "Restore", ON_KUBERNETES),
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
        "needs quorate-bench: bench/tests/long/existing.rs runs it",
    ),
    (
        "docs/benchmarks.md",
        "Other systems on one machine",
        "needs other systems: bench/tests/long/rivals.rs runs it with Quorate alone",
    ),
    (
        "docs/benchmarks.md",
        "A flamegraph of a running node",
        "needs perf",
    ),
    (
        "docs/internals/kip-595.md",
        "A map of KIP-595",
        "takes a release build of the simulator",
    ),
    ("docs/etcd.md", "etcd's API", ETCD),
    ("docs/etcd.md", "Run three members", ETCD),
    ("docs/etcd-backup.md", "Backups of `quorate-etcd`", ETCD),
    ("docs/etcd-migration.md", "Move in", ETCD),
    ("docs/etcd-migration.md", "Move out", ETCD),
    ("docs/etcd-security.md", "Users and roles", ETCD),
    ("docs/upgrade.md", "Versions of the state", ETCD),
    (
        "CONTRIBUTING.md",
        "Build and test",
        "runs all tests, this one too",
    ),
    (
        "docs/internals/testing.md",
        "Search for rare failures",
        "runs the long tests",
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
        DEPLOY,
        "systemd: `quorate.service`",
        "changes users and services of the machine: tests/host checks the unit",
    ),
    (
        DEPLOY,
        "Containers: `Dockerfile`",
        "needs Docker: tests/host/packages.rs runs the files of each image",
    ),
    (
        DEPLOY,
        "Compose: `compose.yaml`",
        "needs Docker: tests/host/compose.rs runs the commands of the containers",
    ),
    (
        DEPLOY,
        "io_uring in a container: `seccomp.json`",
        "needs Docker: tests/host runs nodes under the profile",
    ),
    (
        DEPLOY,
        "Static program and Debian package",
        "takes a release build: tests/host/packages.rs builds and installs a package",
    ),
    (
        DEPLOY,
        "Kubernetes: `kubernetes.yaml`",
        "needs a cluster: tests/host/kubernetes.rs runs the commands of the pods",
    ),
    (
        "docs/internals/simulator.md",
        "Coverage",
        "builds the simulator for coverage",
    ),
];

#[test]
fn every_documented_shell_block_is_run_or_has_a_reason_to_be_skipped() {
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

/// Returns the code of a section's blocks. Panics unless there are exactly `N`, so that a block
/// cannot be added to a page without being added to its test.
fn steps<const N: usize>(page: &str, section: &str) -> [String; N] {
    let blocks = blocks(page, section);
    assert_eq!(blocks.len(), N, "blocks of {section:?} in {page}");
    std::array::from_fn(|index| blocks[index].code.clone())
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
            let finished = run(self.shell(&script.join("\n")), "", WAIT_TIMEOUT);
            assert!(finished.status.success(), "{script:#?}: {finished:?}");
            printed += &finished.stdout;
            if let Some(line) = lines.next() {
                let mut command = self.shell(&format!("exec {line}"));
                let server = self.cluster.spawn_helper_process(&self.name, &mut command);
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
            let finished = run(self.shell(&code), "", WAIT_TIMEOUT);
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

    /// Stops the server, starts it with `start`, and waits until it is ready.
    fn restart(&mut self, start: &str) {
        self.stop();
        self.run(start);
        self.wait_until_ready();
    }

    /// Returns what the servers of this machine have logged.
    fn log(&self) -> String {
        let path = self.cluster.directory().join(format!("{}.log", self.name));
        fs::read_to_string(path).expect("a log")
    }

    fn wait_until_ready(&mut self) {
        self.run_until_done("curl -fs http://127.0.0.1:9644/readyz");
    }

    /// Repeats the command `describe` until it lists all of `ids` as observers.
    fn wait_for_observers(&mut self, describe: &str, ids: &[i64]) {
        let command = format!("{} --json || true", describe.trim_end());
        wait_for("the observers are listed", || {
            let described: Value = serde_json::from_str(&self.run(&command)).ok()?;
            let observers = described["observers"].as_array()?;
            let is_listed = |id: &i64| observers.iter().any(|node| node["id"] == *id);
            ids.iter().all(is_listed).then_some(())
        });
    }

    /// Runs a reassignment, and checks that it ends with `voters`. Retries the command, because
    /// the leader refuses it just after an election.
    fn reassign(&mut self, command: &str, voters: &str) {
        let printed = self.run_until_done(command);
        let last_line = format!("voters {voters}   no reassignment\n");
        assert!(printed.ends_with(&last_line), "{printed}");
    }

    /// Writes a documented file, with this machine's addresses and paths.
    fn write(&self, name: &str, text: &str) {
        fs::write(self.dir.join(name), self.localize(text)).expect(name);
    }

    /// Copies files from this machine into the working directory of `other`.
    fn send(&self, other: &Self, names: &[&str]) {
        for name in names {
            let path = self.dir.join(name);
            let target = other.dir.join(path.file_name().expect("a file name"));
            fs::copy(path, target).expect(name);
        }
    }

    /// Kills the machine's servers and deletes their identity and their log.
    fn lose_disk(&mut self) {
        self.servers.clear();
        let data = self.dir.join("var");
        fs::remove_file(data.join("meta.properties")).expect("an identity to lose");
        fs::remove_dir_all(data.join(format!("{TOPIC}-0"))).expect("a log to lose");
    }
}

#[test]
fn readme_quick_start_quorum_survives_a_node_kill() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let base = cluster.base_port();
    let servers = (0..3).map(|voter| format!("127.0.0.1:{}", base + voter));
    let servers = Vec::from_iter(servers).join(",");
    let mut machine = Machine::new(&cluster, "one", &[]);
    machine.variables = vec![("QUORATE_BOOTSTRAP_SERVER", servers)];
    let quick_start = blocks("README.md", "Quick start");
    let [_keys, _curl, use_it, kill, start_again, real] = &quick_start[..] else {
        panic!("a quorum is used, a voter is killed and started again, and a real node starts");
    };
    assert_eq!(
        real.code,
        blocks("docs/setup.md", "Set up a quorum")[1].code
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

    let pid_file = machine.dir.join("quorate-data/voter-3/pid");
    let pid = fs::read_to_string(&pid_file)?;
    let voter = Running::new(pid.trim().parse().expect("a process id"));
    let printed = machine.run(&kill.code);
    assert!(printed.ends_with("red"), "{printed}");
    wait_for("the voter is gone", || (!voter.is_running()).then_some(()));
    wait_for("its pid file is gone", || {
        (!pid_file.exists()).then_some(())
    });
    machine.run(&start_again.code);
    machine.run_until_done(&format!(
        "quorate get color --bootstrap-server 127.0.0.1:{}",
        base + 2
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
            ("cp one.example", format!("cp {own}")),
            ("--id 4 --dir", format!("--id {id} --dir")),
            (
                "--listen four.example",
                format!("--listen-peers {own}:9093 --listen {own}"),
            ),
            // These paths and addresses are local to each machine.
            ("127.0.0.1:9644", format!("{own}:{}", base + 150)),
            ("/etc/quorate", dir.join("etc").display().to_string()),
            ("/var/lib/quorate", dir.join("var").display().to_string()),
            ("/var/backups", dir.display().to_string()),
            ("quorate:quorate", user),
            // These replacements are the same on all machines.
            ("one.example", address(1)),
            ("two.example", address(2)),
            ("three.example", address(3)),
            ("four.example", address(4)),
            (":9092", format!(":{base}")),
            (":9093", format!(":{}", base + 100)),
            (":9094", format!(":{}", base + 120)),
        ];
        let mut machine = Machine::new(cluster, &name, &here);
        let is_any = needs_file_system_override(&dir).to_string();
        machine.variables = vec![
            ("QUORATE_LOG_DIRS_ANY_FILE_SYSTEM", is_any),
            ("QUORATE_ADMIN_LISTENER", machine.localize("127.0.0.1:9644")),
        ];
        machine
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

/// The path of `/etc/quorate/quorum.secret` inside a machine's directory.
const SECRET: &str = "etc/quorum.secret";

/// Copies the secret of `from` to `machines`, and makes the commands of all of them use it.
fn share_secret(from: &mut Machine, machines: &mut [Machine]) {
    let secret = fs::read_to_string(from.dir.join(SECRET)).expect("a secret");
    for machine in machines.iter_mut().chain([from]) {
        let path = machine.dir.join(SECRET);
        fs::write(&path, &secret).expect("a file");
        (machine.variables).push(("QUORATE_SECRET_FILE", path.display().to_string()));
    }
}

/// Runs "Set up a quorum" on the first three of `nodes`. The others only get the secret.
fn set_up(workstation: &mut Machine, nodes: &mut [Machine]) {
    let [create, start, use_it] = steps(SETUP, "Set up a quorum");
    workstation.run(&create);
    share_secret(workstation, nodes);
    run_on_all(&mut nodes[..3], &start);
    nodes[..3].iter_mut().for_each(Machine::wait_until_ready);
    assert!(workstation.run(&use_it).contains("leader"));
}

/// Runs "Set up a quorum" with `--insecure` in place of the secret, as the page allows.
fn set_up_open(voters: &mut [Machine]) {
    let [_, start, _] = steps(SETUP, "Set up a quorum");
    run_on_all(
        voters,
        &start.replace("--secret /etc/quorate/quorum.secret", "--insecure"),
    );
    voters.iter_mut().for_each(Machine::wait_until_ready);
}

/// Runs "Save a backup" on `workstation`, and copies the backup to `voters`.
fn save_backup(workstation: &mut Machine, voters: &[Machine]) {
    let [save, inspect] = steps(BACKUP, "Save a backup");
    workstation.run(&save);
    let printed = workstation.run(&inspect);
    assert!(printed.contains(": sound, "), "{printed}");
    for voter in voters {
        workstation.send(voter, &["quorum.backup"]);
    }
}

/// Reads the key that "Set up a quorum" writes.
const GET: &str = "quorate get color --bootstrap-server one.example:9092";

#[test]
fn documented_maintenance_restore_and_recovery_steps_work() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let mut voters = machines(&cluster, 4);
    let mut workstation = voters.remove(3);
    set_up(&mut workstation, &mut voters);

    let [describe, ready] = steps(MAINTENANCE, "Restart and upgrade");
    workstation.run(&describe);
    run_on_all(&mut voters, &ready);
    let [explain] = steps("docs/monitoring.md", "Why are commits slow?");
    let printed = workstation.run_until_done(&explain);
    assert!(printed.contains("slowest stage: "), "{printed}");
    let [transfer] = steps(MAINTENANCE, "Move the leader");
    workstation.run_until_done(&transfer);
    let [policy] = steps(RETENTION, "Disk space");
    let printed = workstation.run_until_done(&policy);
    assert!(printed.contains("cleanup.policy=compact"), "{printed}");

    save_backup(&mut workstation, &voters);
    let [move_aside, restore, describe] = steps(BACKUP, "Restore a backup");
    voters.iter_mut().for_each(Machine::stop);
    run_on_all(&mut voters, &move_aside);
    run_on_all(&mut voters, &restore);
    voters.iter_mut().for_each(Machine::wait_until_ready);
    workstation.run(&describe);
    assert_eq!(workstation.run_until_done(GET), "blue");

    let [recover, move_aside, start, describe, reassign] =
        steps(REPAIR, "If the majority is lost for good");
    voters.iter_mut().for_each(Machine::stop);
    let printed = voters[0].run(&format!("{} --yes", recover.trim_end()));
    assert!(
        printed.contains("node 1 is the only voter now"),
        "{printed}"
    );
    run_on_all(&mut voters[1..], &move_aside);
    run_on_all(&mut voters, &start);
    workstation.wait_for_observers(&describe, &[2, 3]);
    workstation.reassign(&reassign, "1,2,3");
    assert_eq!(workstation.run_until_done(GET), "blue");
    Ok(())
}

/// Conformance 258. Replaces a disk, grows the quorum, and then replaces all original machines.
#[test]
fn documented_voter_change_steps_work() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let mut nodes = machines(&cluster, 7);
    let mut workstation = nodes.remove(6);
    set_up(&mut workstation, &mut nodes);

    let [describe, move_aside] = steps(REPAIR, "Formatting: when it is safe");
    let [verify] = steps(REPAIR, "Check a log offline");
    workstation.run(&describe);
    nodes[2].stop();
    nodes[2].run(&verify);
    let [dump] = steps(REPAIR, "Two histories");
    nodes[2].run(&dump);
    nodes[2].run(&move_aside);
    let [start, reassign] = steps(VOTERS, "Replace a lost disk");
    nodes[2].run(&start);
    // The lost directory is listed as an observer once the new one has replaced it.
    workstation.wait_for_observers(&describe, &[3]);
    workstation.reassign(&reassign, "1,2,3");

    let [join, describe] = steps(VOTERS, "Add a node");
    run_on_all(&mut nodes[3..], &join);
    workstation.wait_for_observers(&describe, &[4, 5, 6]);
    let [grow] = steps(VOTERS, "Grow to five voters");
    workstation.reassign(&grow, "1,2,3,4,5");

    // Return to three voters, which is where the next example starts.
    workstation.reassign(&reassign, "1,2,3");
    nodes[2].lose_disk();
    let [replace] = steps(VOTERS, "Replace a dead machine");
    workstation.reassign(&replace, "1,2,4");

    let [move_away] = steps(VOTERS, "Move to new hosts");
    workstation.reassign(&move_away, "4,5,6");
    nodes[..2].iter_mut().for_each(Machine::stop);
    let from_four = GET.replace("one.example", "four.example");
    assert_eq!(workstation.run_until_done(&from_four), "blue");
    Ok(())
}
