//! Describes a cluster of etcd members by their flags. The testbed's `Cluster` runs the processes.
//!
//! Members are numbered from 0. Member `n` has the name `mn`, the data directory `mn.etcd`, the
//! client port number `n` and the peer port number `100 + n`. A test may change the public fields
//! of [`Members`] at any time, and later starts use the new values.

use super::proxy::Proxy;
use super::script::Session;
use super::{PROGRAM, block_on, output};
use quorate_client::ListenerKind;
use quorate_etcd::api::error::Error;
use quorate_etcd::state::ids::node_id;
use quorate_etcd::tls::Files;
use quorate_etcd::transfer::client::Client;
use quorate_testbed::{
    Cluster, FailureDetection, Network, Process, SKIP_BOOTSTRAP_WAIT, TOPIC,
    has_finished_bootstrap, or_panic,
};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use std::fs;
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::Duration;

/// A cluster of `quorate-etcd` or etcd processes on the loopback interface.
pub struct Members {
    /// The harness, which identifies members by their numbers instead of their Raft node ids.
    pub cluster: Cluster,
    /// The path of the binary that members run.
    pub program: String,
    /// The number of members in `--initial-cluster`.
    pub count: u16,
    /// The test's own flags. They come last on the command line, so they take precedence.
    pub flags: String,
    /// The TLS files that the test's clients use.
    pub tls: Files,
    network: Option<Network>,
    detection: FailureDetection,
}

/// The flag with which a majority of the initial members bootstraps a cluster.
pub const FOUND_WITH_MAJORITY: &str = "--quorate quorum.founding=majority";

/// Formats an engine setting as a flag of `quorate-etcd`, with a leading space.
pub fn engine_flag((key, value): (&str, &str)) -> String {
    format!(" --quorate {key}={value}")
}

/// Returns the Raft node id that `quorate-etcd` derives from a member's name.
pub fn id(member: u16) -> i32 {
    node_id(&format!("m{member}"))
}

impl Members {
    /// Describes a cluster without starting it. Failure detection is off, unless there is only one
    /// member, which no other member could replace.
    ///
    /// The environment variable `REFERENCE` names an etcd binary to run instead of `quorate-etcd`.
    pub fn new(count: u16, flags: &str) -> Self {
        Self {
            cluster: or_panic(Cluster::new(env!("CARGO_TARGET_TMPDIR"), "m")),
            program: std::env::var("REFERENCE").unwrap_or(PROGRAM.to_owned()),
            count,
            flags: flags.to_owned(),
            tls: Files::default(),
            network: None,
            detection: if count == 1 {
                FailureDetection::Default
            } else {
                FailureDetection::Off
            },
        }
    }

    /// Chooses how members detect failures. etcd and the last release always use their defaults.
    pub fn detection(mut self, detection: FailureDetection) -> Self {
        self.detection = detection;
        self
    }

    /// Routes peer traffic through relays, so that [`Self::cut_off`] can partition the cluster.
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

    /// Puts a proxy at the peer URL of each member, and returns the proxies.
    pub fn start_proxies(&mut self) -> Vec<Proxy> {
        self.network = Some(Network::default());
        let start = |member| Proxy::start(self.port(100 + member), self.port(150 + member));
        (0..self.count).map(start).collect()
    }

    /// Enables mutual TLS for clients and peers.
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

    /// Creates a new CA and a certificate signed by it, in `ca.pem`, `cert.pem` and `key.pem`.
    pub fn write_certificates(&self) {
        let mut own = CertificateParams::default();
        let key = KeyPair::generate().unwrap();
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

    /// Calls [`Self::start_all`] and returns the cluster.
    pub fn started(mut self) -> Self {
        self.start_all();
        self
    }

    /// Starts or restarts all members, and waits until they serve and have finished bootstrap.
    pub fn start_all(&mut self) {
        let is_new = (0..self.count).all(|member| !self.cluster.was_started(member.into()));
        if is_new && self.runs_this_build() {
            self.start_without_bootstrap_wait();
        } else {
            (0..self.count).for_each(|member| self.start_with(member, ""));
        }
        for member in 0..self.count {
            self.session(member);
            if self.runs_this_build() {
                self.wait_for_bootstrap(member);
            }
        }
    }

    /// Returns `false` for etcd and for the last release, which may reject some of our settings.
    fn runs_this_build(&self) -> bool {
        self.program == PROGRAM
    }

    fn start_without_bootstrap_wait(&mut self) {
        // The lowest node id requests votes immediately, so it starts once the others listen.
        let mut others = Vec::from_iter(0..self.count);
        others.sort_by_key(|member| id(*member));
        let candidate = others.remove(0);
        let flag = engine_flag(SKIP_BOOTSTRAP_WAIT);
        for member in &others {
            self.start_with(*member, &flag);
        }
        for member in others {
            self.wait_for_peer_port(member);
        }
        self.start_with(candidate, &flag);
    }

    /// Waits until a member accepts connections from its peers.
    pub fn wait_for_peer_port(&self, member: u16) {
        let address = ("127.0.0.1", self.port(self.peer_listener(member)));
        self.wait_for("the peer port", || TcpStream::connect(address).ok());
    }

    /// Waits until a member has stored which cluster it belongs to. It serves clients earlier.
    pub fn wait_for_bootstrap(&self, member: u16) {
        let log_dir = self.path(&format!("m{member}.etcd/member/wal/{TOPIC}-0"));
        self.wait_for(&format!("member {member} finishes bootstrap"), || {
            self.cluster
                .log_since_start(member.into())
                .find("ready to serve client requests")?;
            has_finished_bootstrap(log_dir.as_ref()).then_some(())
        });
        self.cluster.wait_for_queued_writes(member.into());
    }

    /// Returns the port number on which a member listens for peers, behind its relay if it has one.
    fn peer_listener(&self, member: u16) -> u16 {
        member + if self.network.is_some() { 150 } else { 100 }
    }

    pub fn path(&self, name: &str) -> String {
        self.cluster.directory().join(name).display().to_string()
    }

    /// Waits until all records of `member` are in their place in the segment.
    pub fn wait_for_placement(&self, member: usize) {
        let log = format!("m{member}.etcd/member/wal/__cluster_metadata-0");
        quorate_testbed::wait_for_placement(&self.cluster.directory().join(log));
    }

    pub fn port(&self, number: u16) -> u16 {
        self.cluster.base_port() + number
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

    /// Builds a command that runs in the cluster's directory, with `words` split into arguments.
    pub fn command(&self, program: &str, words: &str) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir(self.cluster.directory())
            .args(words.split_whitespace());
        command
    }

    /// Runs `quorate-etcd` with these arguments until it exits, and returns its output.
    pub fn run(&self, words: &str) -> Result<String, String> {
        output(&mut self.command(PROGRAM, words))
    }

    /// Runs a shell script in the cluster's directory, and returns its output.
    pub fn shell(&self, script: &str) -> String {
        output(self.command("sh", "-ec").arg(script)).unwrap()
    }

    /// Waits until a member passes `/health`.
    pub fn wait_for_health(&self, member: u16) {
        self.wait_for(&format!("the health of member {member}"), || {
            self.curl(member, "/health", "")
                .ends_with("200")
                .then_some(())
        });
    }

    /// Returns the command-line flags of a member, separated by spaces.
    pub fn words(&self, member: u16) -> String {
        let cluster: Vec<_> = (0..self.count)
            .map(|one| format!("m{one}={}", self.url(100 + one)))
            .collect();
        let [client, peer, listener] =
            [member, 100 + member, self.peer_listener(member)].map(|number| self.url(number));
        let mut words = format!(
            "--name m{member} --listen-client-urls {client} --advertise-client-urls {client} \
             --listen-peer-urls {listener} --initial-advertise-peer-urls {peer} \
             --initial-cluster {}",
            cluster.join(",")
        );
        if self.runs_this_build() {
            words += " --quorate internal.metadata.log.segment.bytes=1048576";
            words.extend(self.detection.settings().iter().copied().map(engine_flag));
        }
        format!("{words} {}", self.flags)
    }

    /// Runs a custom command as a member, after killing the member's previous process.
    pub fn spawn(&mut self, member: u16, command: &mut Command) {
        command.stdin(Stdio::null()).stdout(Stdio::null());
        or_panic(self.cluster.spawn(member.into(), command));
    }

    /// Starts a process that is not a member. [`Self::tool_log`] returns its output.
    pub fn spawn_tool(&self, name: &str, command: &mut Command) -> Process {
        or_panic(self.cluster.spawn_helper_process(name, command))
    }

    pub fn tool_log(&self, name: &str) -> String {
        fs::read_to_string(self.path(&format!("{name}.log"))).unwrap()
    }

    /// Returns everything that a member has logged, across all its starts.
    pub fn log(&self, member: u16) -> String {
        self.cluster.log(member.into())
    }

    /// Starts a member, or kills and restarts it, and does not wait until it serves.
    pub fn start(&mut self, member: u16) {
        assert_ne!(
            self.detection,
            FailureDetection::Off,
            "an election may need a timeout. Call detection() first"
        );
        self.start_with(member, "");
    }

    fn start_with(&mut self, member: u16, flags: &str) {
        let words = format!("{flags} {}", self.words(member));
        self.spawn(member, &mut self.command(&self.program, &words));
    }

    /// Returns the members that have a process, in ascending order.
    pub fn running(&self) -> impl Iterator<Item = u16> {
        self.cluster
            .running()
            .into_iter()
            .map(|member| member as u16)
    }

    #[track_caller]
    pub fn kill(&mut self, member: u16) {
        or_panic(self.cluster.kill(member.into()));
    }

    #[track_caller]
    pub fn kill_all(&mut self) {
        or_panic(self.cluster.kill_all(&self.cluster.running()));
    }

    /// Stops a member gracefully, and asserts that it exits with code 0.
    #[track_caller]
    pub fn stop(&mut self, member: u16) {
        or_panic(self.cluster.stop(member.into()));
    }

    /// Suspends a member with SIGSTOP until [`Self::resume`].
    pub fn pause(&self, member: u16) {
        or_panic(self.cluster.pause(member.into()));
    }

    pub fn resume(&self, member: u16) {
        or_panic(self.cluster.resume(member.into()));
    }

    pub fn cut_off(&self, member: u16) {
        self.network
            .as_ref()
            .unwrap()
            .cut_off(id(member), (0..self.count).map(id));
    }

    /// Delays the traffic between a member and the others. It needs [`Self::relayed`].
    pub fn set_round_trip(&self, member: u16, round_trip: Duration) {
        let network = self.network.as_ref().unwrap();
        network.set_round_trip(id(member), (0..self.count).map(id), round_trip);
    }

    pub fn heal(&self) {
        self.network.as_ref().unwrap().heal();
    }

    /// Waits until a member serves requests, and returns a client session that is connected to it.
    pub fn session(&self, member: u16) -> Session {
        self.wait_for("a member", || {
            let session =
                Session::new(block_on(Client::connect(&self.url(member), &self.tls)).ok()?);
            match session.call("get {key: a, serializable: true}") {
                Err(error) if error != Error::NO_LOGIN && error != Error::DENIED => None,
                _ => Some(session),
            }
        })
    }

    /// Returns a session that is logged in as `user`, which has the form `NAME:PASSWORD`.
    pub fn session_of(&self, member: u16, user: &str) -> Session {
        let mut session = self.session(member);
        block_on(session.client.log_in(user)).unwrap();
        session
    }

    /// Calls `poll` until it returns a value. Panics if a member exits or the wait times out.
    #[track_caller]
    pub fn wait_for<T>(&self, what: &str, poll: impl FnMut() -> Option<T>) -> T {
        or_panic(self.cluster.wait_for(what, poll))
    }

    /// Waits until a member has logged a line that contains `part`.
    #[track_caller]
    pub fn wait_for_log(&self, member: u16, part: &str) {
        self.cluster.wait_for_log(member.into(), &[part]);
    }

    /// Waits until the first metric series that starts with `name` has reached `count` on a member.
    #[track_caller]
    pub fn wait_for_count(&self, member: u16, name: &str, count: u64) {
        self.wait_for(name, || {
            let page = self.curl(member, "/metrics", "");
            let line = page.lines().find(|line| line.starts_with(name))?;
            let value: u64 = line.rsplit_once(' ')?.1.parse().ok()?;
            (value >= count).then_some(())
        });
    }

    /// Waits until a member exits by itself, and returns whether its exit code is 0.
    #[track_caller]
    pub fn end_of(&mut self, member: u16) -> bool {
        or_panic(self.cluster.wait_for_end(member.into())).success()
    }

    /// Waits for a leader, and returns its member number followed by those of the next two members.
    pub fn roles(&self) -> [u16; 3] {
        self.roles_as(|member| self.session(member))
    }

    pub fn roles_as(&self, session: impl Fn(u16) -> Session) -> [u16; 3] {
        let leads = |member: &u16| {
            session(*member)
                .call("status {}")
                .is_ok_and(|status| status["leader"] == status["header"]["member_id"])
        };
        let leader = self.wait_for("a leader", || self.running().find(leads));
        [0, 1, 2].map(|step| (leader + step) % self.count)
    }

    /// Replaces the voter set, as `quorate quorum reassign` does.
    pub fn reassign(&self, voters: &[u16]) {
        let peer = [("127.0.0.1".to_owned(), self.port(100 + voters[0]))];
        let ids = Vec::from_iter(voters.iter().copied().map(id));
        self.wait_for("the reassignment", || {
            block_on(async {
                quorate_client::Client::connect(&peer, ListenerKind::Controller)
                    .await?
                    .reassign_voters(Some(&ids))
                    .await
            })
            .ok()
        });
    }

    /// Sends an HTTP request to a member, and returns the response body followed by the status
    /// code. The request is a GET if `body` is empty, and otherwise a POST.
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
