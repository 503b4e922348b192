//! A cluster on loopback: ours, or one of etcd.

use super::script::Session;
use super::{MEMBERS, PROGRAM, block_on, output, until};
use quorate_client::ListenerKind;
use quorate_etcd::api::error::Error;
use quorate_etcd::start::cluster::node_id;
use quorate_etcd::tls::Files;
use quorate_etcd::transfer::client::Client;
use quorate_testbed::{Network, PortBlock};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::process::{Child, Command};
use tempfile::TempDir;

/// It is killed with its value.
pub struct Process(pub Child);

impl Process {
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
        MEMBERS.with_borrow_mut(|members| members.retain(|pid| *pid != Pid::from_child(&self.0)));
    }
}

pub struct Members {
    pub running: BTreeMap<u16, Process>,
    pub program: String,
    /// Those in `--initial-cluster`.
    pub count: u16,
    pub flags: String,
    pub tls: Files,
    pub network: Option<Network>,
    pub dir: TempDir,
    ports: PortBlock,
}

pub fn id(member: u16) -> i32 {
    node_id(&format!("m{member}"))
}

impl Members {
    /// `REFERENCE` names an etcd to run in place of ours.
    pub fn new(count: u16, flags: &str) -> Self {
        Self {
            running: BTreeMap::new(),
            program: std::env::var("REFERENCE").unwrap_or(PROGRAM.to_owned()),
            count,
            flags: flags.to_owned(),
            tls: Files::default(),
            network: None,
            dir: TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap(),
            ports: PortBlock::acquire().unwrap(),
        }
    }

    pub fn relayed(mut self) -> Self {
        let network = Network::default();
        (0..self.count).for_each(|member| {
            network
                .relay(self.port(100 + member), id(member), self.port(150 + member))
                .unwrap()
        });
        self.network = Some(network);
        self
    }

    /// Clients and peers need certificates.
    pub fn secured(mut self) -> Self {
        self.write_certificates();
        for side in ["", "peer-"] {
            self.flags += &format!(" --{side}cert-file=cert.pem --{side}key-file=key.pem");
            self.flags += &format!(" --{side}trusted-ca-file=ca.pem --{side}client-cert-auth");
        }
        [self.tls.cert, self.tls.key, self.tls.authority] =
            ["cert.pem", "key.pem", "ca.pem"].map(|name| self.path(name));
        self
    }

    /// Each call makes a new authority.
    pub fn write_certificates(&self) {
        let (mut own, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        own.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        own.distinguished_name.push(DnType::CommonName, "authority");
        let authority = CertifiedIssuer::self_signed(own, KeyPair::generate().unwrap()).unwrap();
        let cert = CertificateParams::new(["127.0.0.1".to_owned()])
            .unwrap()
            .signed_by(&key, &authority)
            .unwrap();
        for (name, text) in [
            ("ca.pem", authority.pem()),
            ("cert.pem", cert.pem()),
            ("key.pem", key.serialize_pem()),
        ] {
            fs::write(self.path(name), text).unwrap();
        }
    }

    pub fn started(mut self) -> Self {
        (0..self.count).for_each(|member| self.start(member));
        (0..self.count).for_each(|member| drop(self.session(member)));
        self
    }

    pub fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    pub fn port(&self, number: u16) -> u16 {
        self.ports.base() + number
    }

    pub fn url(&self, number: u16) -> String {
        let scheme = if self.tls.cert.is_empty() {
            "http"
        } else {
            "https"
        };
        format!("{scheme}://127.0.0.1:{}", self.port(number))
    }

    pub fn urls(&self) -> String {
        (0..self.count)
            .map(|member| self.url(member))
            .collect::<Vec<_>>()
            .join(",")
    }

    /// It runs in the directory of this cluster.
    pub fn command(&self, program: &str, words: &str) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir(&self.dir)
            .args(words.split_whitespace());
        command
    }

    pub fn run(&self, words: &str) -> Result<String, String> {
        output(&mut self.command(PROGRAM, words))
    }

    /// The flags of a member.
    pub fn words(&self, member: u16) -> String {
        let cluster: Vec<_> = (0..self.count)
            .map(|one| format!("m{one}={}", self.url(100 + one)))
            .collect();
        let [client, peer, listener] = [0, 100, if self.network.is_some() { 150 } else { 100 }]
            .map(|first| self.url(first + member));
        let mut words = format!(
            "--name m{member} --listen-client-urls {client} --advertise-client-urls {client} \
             --listen-peer-urls {listener} --initial-advertise-peer-urls {peer} \
             --initial-cluster {}",
            cluster.join(",")
        );
        if self.program == PROGRAM {
            words += " --quorate internal.metadata.log.segment.bytes=1048576";
            words += if self.count == 1 {
                " --quorate quorum.fetch.timeout.ms=100"
            } else {
                ""
            };
        }
        format!("{words} {}", self.flags)
    }

    pub fn spawn(&self, name: &str, command: &mut Command) -> Process {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.path(&format!("{name}.log")))
            .unwrap();
        let child = command.stdout(log.try_clone().unwrap()).stderr(log).spawn();
        let process = Process(child.unwrap());
        if command.get_program() == &*self.program {
            MEMBERS.with_borrow_mut(|members| members.push(Pid::from_child(&process.0)));
        }
        process
    }

    pub fn log(&self, name: &str) -> String {
        fs::read_to_string(self.path(&format!("{name}.log"))).unwrap()
    }

    pub fn start(&mut self, member: u16) {
        self.kill(member);
        let process = self.spawn(
            &format!("m{member}"),
            &mut self.command(&self.program, &self.words(member)),
        );
        self.running.insert(member, process);
    }

    pub fn kill(&mut self, member: u16) {
        self.running.remove(&member);
    }

    pub fn stop(&mut self, member: u16) {
        let mut process = self.running.remove(&member).unwrap();
        process.signal(Signal::TERM);
        assert!(process.0.wait().unwrap().success());
    }

    pub fn cut_off(&self, member: u16) {
        self.network
            .as_ref()
            .unwrap()
            .cut_off(id(member), (0..self.count).map(id));
    }

    pub fn heal(&self) {
        self.network.as_ref().unwrap().heal();
    }

    /// Waits until the member serves.
    pub fn session(&self, member: u16) -> Session {
        until("a member", || {
            let session =
                Session::new(block_on(Client::connect(&self.url(member), &self.tls)).ok()?);
            match session.call("get {key: a, serializable: true}") {
                Err(error) if error != Error::NO_LOGIN && error != Error::DENIED => None,
                _ => Some(session),
            }
        })
    }

    /// `user` is `NAME:PASSWORD`.
    pub fn session_of(&self, member: u16, user: &str) -> Session {
        let mut session = self.session(member);
        block_on(session.client.log_in(user)).unwrap();
        session
    }

    /// A member may respond to a call before it has written the line.
    #[track_caller]
    pub fn wait_for_log(&self, name: &str, part: &str) {
        until(&format!("{part:?} in the log of {name}"), || {
            self.log(name).find(part)
        });
    }

    /// Waits until the member ends by itself, and returns whether its exit code is 0.
    pub fn end_of(&mut self, member: u16) -> bool {
        self.ends_of([member]) == [true]
    }

    /// The same for members that end in any order.
    pub fn ends_of<const N: usize>(&mut self, members: [u16; N]) -> [bool; N] {
        let processes = members.map(|member| self.running.remove(&member).unwrap());
        for process in &processes {
            MEMBERS.with_borrow_mut(|all| all.retain(|pid| *pid != Pid::from_child(&process.0)));
        }
        processes.map(|mut one| until("the member's end", || one.0.try_wait().unwrap()).success())
    }

    /// The leader, and the two members after it.
    pub fn roles(&self) -> [u16; 3] {
        self.roles_as(|member| self.session(member))
    }

    pub fn roles_as(&self, session: impl Fn(u16) -> Session) -> [u16; 3] {
        let leads = |member: &u16| {
            session(*member)
                .call("status {}")
                .is_ok_and(|status| status["leader"] == status["header"]["member_id"])
        };
        let leader = until("a leader", || self.running.keys().copied().find(leads));
        [0, 1, 2].map(|step| (leader + step) % self.count)
    }

    /// As `quorate quorum reassign`.
    pub fn reassign(&self, voters: &[u16]) {
        let (peer, ids) = (
            [("127.0.0.1".to_owned(), self.port(100 + voters[0]))],
            Vec::from_iter(voters.iter().copied().map(id)),
        );
        until("the reassignment", || {
            block_on(async {
                quorate_client::Client::connect(&peer, ListenerKind::Controller)
                    .await?
                    .reassign_voters(Some(&ids))
                    .await
            })
            .ok()
        });
    }

    /// The body and the status of a request with HTTP/1.1. An empty `body` makes it a GET.
    pub fn curl(&self, member: u16, path: &str, body: &str) -> String {
        let mut curl = self.command(
            "curl",
            &format!(
                "-s -m 10 --noproxy * -w %{{http_code}} {}{path}",
                self.url(member)
            ),
        );
        output(curl.args((!body.is_empty()).then(|| format!("-d{body}")))).unwrap_or_else(|cut| cut)
    }
}

impl Drop for Members {
    fn drop(&mut self) {
        for entry in self
            .dir
            .path()
            .read_dir()
            .unwrap()
            .flatten()
            .filter(|_| std::thread::panicking())
        {
            if let Some(name) = entry.file_name().to_string_lossy().strip_suffix(".log") {
                let log = self.log(name);
                log.lines()
                    .skip(log.lines().count().saturating_sub(8))
                    .for_each(|line| eprintln!("{name}: {line}"));
            }
        }
    }
}
