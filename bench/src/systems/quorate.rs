//! Starts Quorate on this machine, as a [`Setup`] describes it.
//!
//! A [`Quorum`] is formatted with a known flush method, and can inject and revert faults such as
//! kills and partitions. [`start_with_defaults`] runs what a user gets from `quorate start`, with
//! the same command lines that `hosts` sends to other machines.

use super::Cluster;
use super::processes::{Processes, output_of, poll_with_pause};
use crate::clients::leader::{self, Leader};
use crate::clients::{TOPIC, load};
use crate::measure::machine::io_engine;
use crate::measure::meter::bytes_written;
use crate::measure::{Outcome, Plan};
use quorate_dev::certs::Authority;
use quorate_engine::start::flush_probe::{MEASURED, probe};
use quorate_security::ClientSecurity;
use quorate_testbed::{Network, Process, Voters, Way, own_quorate, poll_until};
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use rustix::process::{Pid, Signal};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use std::{env, fs};

const VOTERS: u16 = 3;

/// The ID of the spare node, which can be started later and added as a voter.
pub(crate) const SPARE_NODE: i32 = 4;

/// The maximum time to wait for the quorum to become stable or idle.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The interval between polls of the quorum's state.
const PAUSE: Duration = Duration::from_millis(20);

/// The maximum lag, in records, at which a voter counts as caught up. Under load, some records are
/// always in flight.
const LAG_MAX: i64 = 50;

/// The time for which a quorum must stay caught up under one leader to count as stable.
const STABLE_PERIOD: Duration = Duration::from_millis(300);

/// The maximum time to wait for a signalled voter to exit, allowing for a slow disk.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);

/// The environment variable that presets the result of [`flush_method`], skipping the disk probe.
pub(crate) const FLUSH_METHOD: &str = "QUORATE_BENCH_FLUSH_METHOD";

/// The number of quorums started by this process, used to give each a unique directory.
static STARTED: AtomicU16 = AtomicU16::new(0);

/// Where a command starts its voters, and what it starts.
#[derive(clap::Args)]
pub(crate) struct QuorumArguments {
    /// Where the voters keep their data; must be on the disk that is meant
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Program of the voters. Default: `quorate` beside this program, built if necessary
    #[arg(long, value_name = "PATH")]
    quorate: Option<PathBuf>,
}

impl QuorumArguments {
    /// Returns a default quorum setup that uses this directory and binary.
    pub(crate) fn setup(&self) -> Setup<'_> {
        Setup::new(self.quorate.as_deref(), &self.dir)
    }
}

/// The options for starting a benchmark quorum.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setup<'a> {
    /// The voters' binary. `None` selects the `quorate` next to this binary, building it if
    /// necessary.
    pub(crate) program: Option<&'a Path>,
    /// The directory in which the quorum's own directory is created.
    pub(crate) parent: &'a Path,
    /// One data directory per voter. If empty, all data is stored under `parent`.
    pub(crate) volumes: &'a [PathBuf],
    /// Additional `KEY=VALUE` settings for every voter.
    pub(crate) settings: &'a [String],
    /// Whether traffic between voters passes through relays that can delay or block it.
    pub(crate) is_relayed: bool,
    /// Whether to keep the data and logs after the quorum is dropped.
    pub(crate) is_kept: bool,
    /// Whether to skip the CPU pinning that voters otherwise get on small machines.
    pub(crate) is_unpinned: bool,
    /// The number of voters to start.
    pub(crate) voters: u16,
    pub(crate) observers: u16,
    /// Whether to format a spare node, [`SPARE_NODE`], without starting it.
    pub(crate) has_spare_node: bool,
    /// Whether each voter gets an additional TLS listener.
    pub(crate) is_encrypted: bool,
}

impl<'a> Setup<'a> {
    /// Creates a setup for three directly connected voters with default settings.
    pub(crate) fn new(program: Option<&'a Path>, parent: &'a Path) -> Self {
        Self {
            program,
            parent,
            volumes: &[],
            settings: &[],
            is_relayed: false,
            is_kept: false,
            is_unpinned: false,
            voters: VOTERS,
            observers: 0,
            has_spare_node: false,
            is_encrypted: false,
        }
    }

    pub(crate) fn unpinned(mut self) -> Self {
        self.is_unpinned = true;
        self
    }

    /// Returns the directory in which [`start_with_defaults`] keeps the data of voter `index`.
    pub(crate) fn data_dir(&self, nodes: &Processes, index: usize) -> PathBuf {
        let volume = self.volumes.get(index).map(PathBuf::as_path);
        volume
            .unwrap_or(nodes.directory())
            .join(format!("voter-{index}"))
    }
}

/// A running quorum whose processes are killed on drop.
pub(crate) struct Quorum {
    /// The node processes. This is `None` only during `drop`.
    voters: Option<Voters>,
    directory: PathBuf,
    is_kept: bool,
    is_relayed: bool,
    is_unpinned: bool,
    /// The running `quorate quorum transfer` command, if any.
    transfer: Option<Process>,
    /// Whether the last signal sent to a voter was SIGTERM or SIGKILL.
    expects_exit: bool,
}

impl Quorum {
    /// Formats and starts the nodes, without waiting for a leader.
    pub(crate) fn start(setup: &Setup<'_>) -> Outcome<Quorum> {
        let number = STARTED.fetch_add(1, Ordering::Relaxed);
        let name = format!("quorate-bench-{}-{number}", std::process::id());
        let directory = setup.parent.join(name);
        let _ = fs::remove_dir_all(&directory);
        let mut voters = Voters::of(setup.voters)
            .observers(setup.observers + u16::from(setup.has_spare_node))
            .directory(&directory)
            .setting(setup.settings.join("\n"));
        voters = match setup.volumes.first() {
            None => voters.flush_method(flush_method(setup.parent)?),
            Some(volume) => voters.flush_method(&best_flush_method(volume)?),
        };
        for (id, volume) in (1..).zip(setup.volumes) {
            voters = voters.data_dir(id, volume);
        }
        if let Some(program) = setup.program {
            voters = voters.program(program);
        }
        if setup.is_relayed {
            voters = voters.network(Network::default());
        }
        let mut voters = voters.format()?;
        if setup.is_encrypted {
            encrypt(&mut voters, &directory)?;
        }
        let mut quorum = Quorum {
            voters: Some(voters),
            directory,
            is_kept: setup.is_kept,
            is_relayed: setup.is_relayed,
            is_unpinned: setup.is_unpinned,
            transfer: None,
            expects_exit: false,
        };
        for id in 1..=i32::from(setup.voters + setup.observers) {
            quorum.run(id)?;
        }
        Ok(quorum)
    }

    /// Starts node `id`. Unless pinning is disabled, it is pinned to a CPU as in `quorate dev`.
    pub(crate) fn run(&mut self, id: i32) -> io::Result<()> {
        self.voters_mut().start(id)?;
        let process = self.voters().process(id).map(u32::cast_signed);
        if let Some(process) = process.and_then(Pid::from_raw)
            && !self.is_unpinned
        {
            quorate_dev::keep_to_one_cpu(Some(process), id);
        }
        Ok(())
    }

    fn voters(&self) -> &Voters {
        self.voters.as_ref().expect("it runs")
    }

    fn voters_mut(&mut self) -> &mut Voters {
        self.voters.as_mut().expect("it runs")
    }

    /// Returns the ID and client address of each voter.
    pub(crate) fn addresses(&self) -> Vec<(i32, String)> {
        let voters = self.voters();
        let address = |id| format!("127.0.0.1:{}", voters.port(id));
        voters.ids().map(|id| (id, address(id))).collect()
    }

    /// Waits for a leader and returns its connection details.
    pub(crate) fn leader(&self) -> Outcome<Leader> {
        leader::find(&self.servers(), TOPIC)
    }

    /// Returns the voters' TLS addresses in ID order, and the client settings needed to connect.
    pub(crate) fn encrypted(&self) -> Outcome<(Vec<String>, ClientSecurity)> {
        let voters = self.voters();
        let address = |id| voters.listener(id, ENCRYPTED);
        let security = ClientSecurity::from_file(&self.directory.join(CLIENT_SETTINGS))?;
        Ok((voters.ids().map(address).collect(), security))
    }

    /// Returns the node ID and process ID of each running voter.
    pub(crate) fn processes(&self) -> Vec<(i32, u32)> {
        let voters = self.voters();
        let process = |id| Some((id, voters.process(id)?));
        voters.ids().filter_map(process).collect()
    }

    /// Returns a voter's raw HTTP response to `GET /metrics`.
    pub(crate) fn metrics(&self, id: i32) -> io::Result<String> {
        let port = self.voters().admin_port(id);
        let mut stream = TcpStream::connect(("127.0.0.1", port))?;
        stream
            .write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        Ok(response)
    }

    /// Returns the process ID of a node, or an error if it is not running.
    pub(crate) fn process(&self, id: i32) -> Outcome<u32> {
        Ok(self.voters().process(id).ok_or("a voter has stopped")?)
    }

    /// Returns the directory of a node's log.
    pub(crate) fn log_dir(&self, id: i32) -> PathBuf {
        self.voters().log_dir(id)
    }

    /// Returns the base offsets of a voter's segments, in no particular order.
    pub(crate) fn segments(&self, id: i32) -> io::Result<Vec<i64>> {
        let mut base_offsets = Vec::new();
        for entry in fs::read_dir(self.voters().log_dir(id))? {
            let name = entry?.file_name();
            let first = name.to_str().and_then(|name| name.strip_suffix(".log"));
            base_offsets.extend(first.and_then(|first| first.parse::<i64>().ok()));
        }
        Ok(base_offsets)
    }

    /// Sets the one-way network delay between all voters.
    pub(crate) fn delay(&self, delay: Duration) {
        let voters = self.voters();
        let way = Way {
            delay,
            ..Way::default()
        };
        for from in voters.ids() {
            let others = voters.ids().filter(|to| *to != from);
            others.for_each(|to| voters.network().set_way(from, to, way));
        }
    }

    /// Waits until all voters have stayed caught up under one leader, and returns the leader's ID.
    pub(crate) fn wait_until_stable(&self) -> Outcome<i32> {
        let mut caught_up_since: Option<(i32, Instant)> = None;
        let leader = poll_with_pause(TIMEOUT, PAUSE, || {
            caught_up_since = match (self.leader_if_all_caught_up(), caught_up_since) {
                (Some(leader), Some((before, since))) if leader == before => {
                    if since.elapsed() >= STABLE_PERIOD {
                        return Some(leader);
                    }
                    caught_up_since
                }
                (leader, _) => leader.map(|leader| (leader, Instant::now())),
            };
            None
        });
        let what = format!("the voters do not form a stable quorum within {TIMEOUT:?}");
        leader.map_or_else(|| self.voters().fail(&what), Ok)
    }

    /// Waits until the quorum is stable and background writes, such as segment preallocation, have
    /// stopped. Returns the leader's ID.
    pub(crate) fn wait_until_quiet(&self) -> Outcome<i32> {
        let end = Instant::now() + TIMEOUT;
        let mut written = None;
        loop {
            let leader = self.wait_until_stable()?;
            let now = bytes_written(&self.process_ids())?;
            if written == Some(now) || Instant::now() > end {
                return Ok(leader);
            }
            written = Some(now);
        }
    }

    /// Returns whether voter `id` is within [`LAG_MAX`] records of the end of the log.
    pub(crate) fn has_caught_up(&self, id: i32) -> bool {
        let Some(response) = self.describe_latest_epoch() else {
            return false;
        };
        let ends = response.current_voters.iter();
        let end = ends.clone().map(|voter| voter.log_end_offset.0).max();
        let own = ends.clone().find(|voter| voter.replica_id == id);
        own.zip(end)
            .is_some_and(|(own, end)| end - own.log_end_offset.0 <= LAG_MAX)
    }

    fn describe_latest_epoch(&self) -> Option<DescribeQuorumPartitionResponse> {
        let voters = self.voters();
        let responses = voters.ids().filter_map(|id| voters.describe(id));
        responses.max_by_key(|response| response.leader_epoch)
    }

    fn leader_if_all_caught_up(&self) -> Option<i32> {
        let newest = self.describe_latest_epoch()?;
        let ends = newest.current_voters.iter();
        let ends: Vec<i64> = ends.map(|voter| voter.log_end_offset.0).collect();
        let end = ends.iter().max()?;
        let are_caught_up = ends.iter().all(|one| *one >= 0 && end - one <= LAG_MAX);
        are_caught_up.then_some(newest.leader_id)
    }

    pub(crate) fn signal(&mut self, id: i32, signal: Signal) -> Outcome<()> {
        self.expects_exit = matches!(signal, Signal::TERM | Signal::KILL);
        self.voters().signal(id, signal)
    }

    /// Starts a leadership transfer to the next voter, without waiting for it to finish.
    pub(crate) fn start_transfer(&mut self, leader: i32) -> Outcome<()> {
        let successor = leader % i32::from(VOTERS) + 1;
        self.transfer = Some(Process::spawn(&mut self.voters().transfer(successor))?);
        Ok(())
    }

    /// Runs a `quorate quorum` subcommand against this quorum.
    pub(crate) fn change(&self, arguments: &[&str]) -> Outcome<()> {
        let command = [&["quorum"], arguments].concat();
        output_of(&mut self.voters().client(&command)).map(drop)
    }

    pub(crate) fn enable_conditions(&self) -> Outcome<()> {
        self.wait_until_stable()?;
        self.change(&["policy", "--set", "conditions=on"])
    }

    /// Kills a voter and waits for its process to exit.
    pub(crate) fn kill(&mut self, id: i32) -> Outcome<()> {
        self.voters_mut().kill(id)
    }

    /// Transfers leadership to voter `id`, unless it is already the leader.
    pub(crate) fn make_leader(&self, id: i32) -> Outcome<()> {
        if self.wait_until_stable()? == id || self.voters().transfer(id).status()?.success() {
            Ok(())
        } else {
            Err(format!("voter {id} did not become the leader").into())
        }
    }

    /// Starts the spare node as an observer. [`Self::add_spare_node`] makes it a voter.
    pub(crate) fn start_spare_node(&mut self) -> io::Result<()> {
        self.run(SPARE_NODE)
    }

    /// Adds the spare node as a voter, retrying until it has caught up or the deadline `end`
    /// passes.
    pub(crate) fn add_spare_node(&self, end: Instant) -> Outcome<()> {
        let id = SPARE_NODE.to_string();
        let limit = end.saturating_duration_since(Instant::now());
        let mut outcome = Ok(());
        // Retry slowly, because each attempt spawns a process that disturbs the measurement.
        poll_with_pause(limit, Duration::from_secs(1), || {
            outcome = self.change(&["add-voter", "--id", &id]);
            outcome.is_ok().then_some(())
        });
        outcome
    }

    /// Partitions voter `id` from the other voters.
    pub(crate) fn cut_off(&self, id: i32) {
        let voters = self.voters();
        voters
            .network()
            .cut_off(id, voters.ids().filter(|other| *other != id));
    }

    /// Recovers from the last fault. Waits for a pending leadership transfer, or else heals the
    /// network and resumes or restarts voter `id`.
    pub(crate) fn repair(&mut self, id: i32) -> Outcome<()> {
        if let Some(mut transfer) = self.transfer.take() {
            return match transfer.wait()? {
                status if status.success() => Ok(()),
                status => Err(format!("quorate quorum transfer ended with {status}").into()),
            };
        }
        if self.is_relayed {
            self.voters().network().heal();
        }
        self.voters().signal(id, Signal::CONT)?;
        if self.wait_for_exit(id)? {
            self.run(id)?;
        }
        Ok(())
    }

    /// Waits a limited time for voter `id` to exit, and returns whether it did.
    fn wait_for_exit(&mut self, id: i32) -> io::Result<bool> {
        let expects_exit = std::mem::take(&mut self.expects_exit);
        let limit = if expects_exit {
            EXIT_TIMEOUT
        } else {
            STABLE_PERIOD
        };
        let status = poll_until(limit, || self.voters_mut().ended(id).transpose());
        Ok(status.transpose()?.is_some())
    }
}

/// The name of the TLS listener.
const ENCRYPTED: &str = "ENCRYPTED";
const CLIENT_SETTINGS: &str = "client.properties";

/// Adds a TLS listener to each voter, and writes the matching client settings.
fn encrypt(voters: &mut Voters, directory: &Path) -> Outcome<()> {
    let directory = std::path::absolute(directory)?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
    let authority = Authority::open(&directory, now.as_secs())?;
    let certificate = authority.issue("node", &["127.0.0.1".to_owned()], 30)?;
    let trusted = authority.path();
    let settings = format!(
        "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\n",
        trusted.display()
    );
    fs::write(directory.join(CLIENT_SETTINGS), settings)?;
    for (number, id) in (0..).zip(voters.ids().collect::<Vec<_>>()) {
        let listener = |name: &str| format!("{name}://{}", voters.listener(id, name));
        let client = listener("CLIENT");
        let controller = listener("CONTROLLER");
        let port = voters.free_port(number);
        voters.set(
            id,
            &format!(
                "listeners={client},{controller},{ENCRYPTED}://127.0.0.1:{port}\n\
                 listener.security.protocol.map=CLIENT:PLAINTEXT,CONTROLLER:PLAINTEXT,\
                 {ENCRYPTED}:SSL\nssl.keystore.location={}",
                certificate.display()
            ),
        )?;
    }
    Ok(())
}

/// Returns the flush method that `quorate format` would choose for `dir`. The disk is probed once
/// per process, and reports pass the result to their subprocesses in [`FLUSH_METHOD`].
pub(crate) fn flush_method(dir: &Path) -> Outcome<&'static str> {
    static CHOSEN: OnceLock<String> = OnceLock::new();
    if let Some(chosen) = CHOSEN.get() {
        return Ok(chosen);
    }
    let method = match env::var(FLUSH_METHOD) {
        Ok(method) => method,
        Err(_) => best_flush_method(dir)?,
    };
    Ok(CHOSEN.get_or_init(|| method))
}

fn best_flush_method(dir: &Path) -> Outcome<String> {
    // Use a unique directory, because another process may be probing concurrently.
    let scratch = dir.join(format!("quorate-bench-{}-probe", std::process::id()));
    fs::create_dir_all(&scratch)?;
    let found = probe(&scratch, io_engine(), MEASURED);
    let _ = fs::remove_dir_all(&scratch);
    Ok(found?.method)
}

impl Cluster for Quorum {
    fn servers(&self) -> Vec<String> {
        let addresses = self.addresses().into_iter();
        addresses.map(|(_, address)| address).collect()
    }

    fn process_ids(&self) -> Vec<u32> {
        self.processes().into_iter().map(|(_, id)| id).collect()
    }
}

impl Drop for Quorum {
    fn drop(&mut self) {
        self.voters = None;
        if self.is_kept {
            eprintln!("data and logs are in {}", self.directory.display());
        } else {
            let _ = fs::remove_dir_all(&self.directory);
        }
    }
}

/// The client address of each voter. Its peers use the next port.
pub(crate) struct Addresses(pub(crate) [SocketAddr; 3]);

impl Addresses {
    pub(crate) fn servers(&self) -> Vec<String> {
        self.0.iter().map(SocketAddr::to_string).collect()
    }

    pub(crate) fn leader(&self) -> Outcome<Leader> {
        leader::find(&self.servers(), TOPIC)
    }

    pub(crate) fn peer(&self, index: usize) -> SocketAddr {
        SocketAddr::new(self.0[index].ip(), self.0[index].port() + 1)
    }

    /// Returns the arguments of `quorate` that start the voter at `index`, except for `--dir`.
    pub(crate) fn start_arguments(&self, index: usize, settings: &[String]) -> Vec<String> {
        let voters = [0, 1, 2].map(|index| format!("{}@{}", index + 1, self.peer(index)));
        let mut arguments = vec![
            "start".to_owned(),
            format!("--id={}", index + 1),
            format!("--voters={}", voters.join(",")),
            format!("--listen={}", self.0[index]),
            "--set=admin.listener=none".to_owned(),
        ];
        arguments.extend(settings.iter().map(|setting| format!("--set={setting}")));
        arguments
    }

    /// Returns the arguments of `quorate` for a `quorum` command.
    pub(crate) fn quorum_arguments(&self, words: &str) -> Vec<String> {
        let peers = [0, 1, 2]
            .map(|index| self.peer(index).to_string())
            .join(",");
        let line = format!("quorum {words} --bootstrap-controller={peers}");
        line.split(' ').map(str::to_owned).collect()
    }

    /// Returns the arguments of `quorate` that switch retention on, which excludes conditions.
    pub(crate) fn retention_arguments(&self, bytes: u64) -> Vec<String> {
        self.quorum_arguments(&format!(
            "policy --set=conditions=off --set=cleanup.policy=delete --set=retention.bytes={bytes}"
        ))
    }
}

/// Starts three voters with `quorate start`, and with the program, directories and settings of
/// `setup`. A relay adds the one-way `delay` between the clients and each voter.
pub(crate) fn start_with_defaults(
    setup: &Setup<'_>,
    delay: Duration,
    retention_bytes: Option<u64>,
) -> Outcome<Rc<Processes>> {
    let program = match setup.program {
        Some(program) => program.to_owned(),
        None => own_quorate()?,
    };
    let command = |arguments: Vec<String>| {
        let mut command = Command::new(&program);
        // Variables such as QUORATE_CONFIG would replace the defaults.
        command.env_clear().args(arguments);
        command
    };
    let mut nodes = Processes::new(setup.parent)?;
    let base_port = nodes.cluster.base_port();
    let addresses = Addresses([0, 2, 4].map(|offset| ([127, 0, 0, 1], base_port + offset).into()));
    nodes.servers = addresses.servers();
    for (index, address) in addresses.0.iter().enumerate() {
        let mut voter = command(addresses.start_arguments(index, setup.settings));
        voter.arg("--dir").arg(setup.data_dir(&nodes, index));
        if !delay.is_zero() {
            let port = Network::delayed_port(address.port(), delay)?;
            let relay = format!("127.0.0.1:{port}");
            voter.arg(format!("--set=advertised.listeners=CLIENT://{relay}"));
            nodes.servers[index] = relay;
        }
        nodes.start(voter)?;
    }
    if let Err(error) = load::run_on(&addresses.servers(), TOPIC, &Plan::one_client(0.5)) {
        return nodes.cluster.fail(&error.to_string());
    }
    if let Some(bytes) = retention_bytes {
        output_of(&mut command(addresses.retention_arguments(bytes)))?;
    }
    Ok(Rc::new(nodes))
}
