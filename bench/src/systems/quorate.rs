//! Starts Quorate on this machine, as a [`Setup`] describes it.
//!
//! By default, a [`Quorum`] is formatted with a fixed flush method.
//! With [`Setup::like_production`], it runs what a user gets from `quorate start`, with the same
//! command lines that `hosts` sends to other machines. Both can inject faults such as kills and
//! partitions.

use super::Cluster;
use super::processes::{capture_stdout, poll_with_pause};
use super::scratch::{ScratchDir, scratch_dir};
use super::site::{Site, delayed_address};
use crate::clients::leader::{self, Leader};
use crate::clients::{TOPIC, load};
use crate::measure::meter::bytes_written;
use crate::measure::tasks::retry;
use crate::measure::{Outcome, Plan};
use quorate_testbed::{Network, Process, Voters, WAIT_TIMEOUT, Way, http, poll_until};
use rustix::process::{Pid, Signal};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs};

const VOTERS: u16 = 3;

/// The ID of the spare node, which can be started later and added as a voter.
pub(crate) const SPARE_NODE_ID: i32 = 4;

/// The maximum time to wait for the quorum to become idle.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The interval between polls of the quorum's state.
const POLL_PERIOD: Duration = Duration::from_millis(20);

/// The maximum lag, in records, at which a voter counts as caught up. Under load, some records are
/// always in flight.
const LAG_RECORDS_MAX: i64 = 50;

/// The time for which a quorum must stay caught up under one leader to count as stable.
const STABLE_PERIOD: Duration = Duration::from_millis(300);

/// The maximum time to wait for a signalled voter to exit, allowing for a slow disk.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);

/// The environment variable that overrides the result of [`flush_method`].
const FLUSH_METHOD_ENV: &str = "QUORATE_BENCH_FLUSH_METHOD";

/// The options for starting a benchmark quorum.
#[derive(Clone, Debug, Default)]
pub(crate) struct Setup {
    /// The voters' binary. `None` selects the `quorate` next to this binary, building it if
    /// necessary.
    pub(crate) program: Option<PathBuf>,
    /// The disks of the voters, and the delay between them.
    pub(crate) site: Site,
    /// Whether traffic between voters passes through relays even if the site has no delay.
    pub(crate) is_relayed: bool,
    /// The one-way delay between the clients and each voter. It needs `uses_quorate_start`.
    pub(crate) client_delay: Duration,
    /// Whether the voters run `quorate start`, instead of `quorate format` and `quorate server`.
    pub(crate) uses_quorate_start: bool,
    /// Additional `KEY=VALUE` settings for every voter.
    pub(crate) settings: Vec<String>,
    /// Whether to keep the data and logs after the quorum is dropped.
    pub(crate) should_keep_data: bool,
    /// Whether to skip the CPU pinning that voters otherwise get on small machines.
    pub(crate) is_unpinned: bool,
    /// The number of voters to start.
    pub(crate) voters: u16,
    pub(crate) observers: u16,
    /// Whether to format a spare node, [`SPARE_NODE_ID`], without starting it.
    pub(crate) has_spare_node: bool,
    /// The secret of the quorum. It needs `uses_quorate_start`, and clients with a login.
    pub(crate) secret_file: Option<PathBuf>,
    /// Whether the voters serve the HTTP API. It excludes `uses_quorate_start`.
    pub(crate) has_http: bool,
}

impl Setup {
    /// Creates a setup for three directly connected voters with default settings.
    pub(crate) fn new(program: Option<&Path>, parent: &Path) -> Self {
        Self {
            program: program.map(Path::to_owned),
            site: Site::shared_disk(parent),
            voters: VOTERS,
            ..Self::default()
        }
    }

    pub(crate) fn unpinned(mut self) -> Self {
        self.is_unpinned = true;
        self
    }

    /// Selects `quorate start` without pinning, which is how a user runs a quorum.
    pub(crate) fn like_production(mut self) -> Self {
        self.uses_quorate_start = true;
        self.unpinned()
    }

    pub(crate) fn with_settings(mut self, settings: &[impl ToString]) -> Self {
        self.settings
            .extend(settings.iter().map(ToString::to_string));
        self
    }

    fn has_relays(&self) -> bool {
        self.is_relayed || !self.site.peer_delay.is_zero()
    }

    /// Writes the configuration of each node, and formats its directory if it needs that.
    fn prepare_nodes(&self, directory: &Path) -> Outcome<Voters> {
        let mut voters = Voters::of(self.voters)
            .observers(self.observers + u16::from(self.has_spare_node))
            .directory(directory)
            .setting(self.settings.join("\n"));
        for (id, volume) in (1..).zip(&self.site.volumes) {
            voters = voters.data_dir(id, &volume.join(format!("voter-{id}")));
        }
        if let Some(program) = &self.program {
            voters = voters.program(program);
        }
        if self.has_http {
            voters = voters.http();
        }
        if self.has_relays() {
            voters = voters.network(Network::default());
        }
        if self.uses_quorate_start {
            // Variables such as QUORATE_CONFIG would replace the defaults.
            return voters
                .prepare(|command| _ = command.env_clear())
                .configure();
        }
        voters.flush_method(&flush_method()).format()
    }
}

/// A running quorum whose processes are killed on drop.
pub(crate) struct Quorum {
    /// The node processes. They are declared first so that they end before their data is deleted.
    voters: Voters,
    _directory: ScratchDir,
    setup: Setup,
    /// The address at which clients reach each node, in ID order.
    client_addresses: Vec<String>,
    /// The running `quorate quorum transfer` command, if any.
    leader_transfer: Option<Process>,
}

impl Quorum {
    /// Starts the nodes. Waits for a leader only with `quorate start`.
    pub(crate) fn start(setup: Setup) -> Outcome<Quorum> {
        let mut directory = scratch_dir(&setup.site.base_dir)?;
        if setup.should_keep_data {
            directory.keep();
            eprintln!("data and logs are in {}", directory.path().display());
        }
        let voters = setup.prepare_nodes(directory.path())?;
        let address = |id| Ok(delayed_address(voters.port(id), setup.client_delay)?.to_string());
        let mut quorum = Quorum {
            client_addresses: voters.ids().map(address).collect::<Outcome<_>>()?,
            voters,
            _directory: directory,
            setup,
            leader_transfer: None,
        };
        for id in 1..=quorum.setup.voters + quorum.setup.observers {
            quorum.start_node(id.into())?;
        }
        if quorum.setup.has_relays() {
            quorum.set_peer_delay(quorum.setup.site.peer_delay);
        }
        // Such voters choose their flush method during their first commits.
        if quorum.setup.uses_quorate_start
            && quorum.setup.secret_file.is_none()
            && let Err(error) =
                load::run_on_servers(&quorum.servers(), TOPIC, &Plan::one_client(0.5))
        {
            return quorum.voters.fail(&error.to_string());
        }
        Ok(quorum)
    }

    /// Starts the nodes, and waits like [`Self::wait_until_idle`].
    pub(crate) fn start_and_settle(setup: Setup) -> Outcome<Quorum> {
        let quorum = Self::start(setup)?;
        quorum.wait_until_idle()?;
        Ok(quorum)
    }

    fn quorate_start_command(&self, id: i32) -> Command {
        let voters = &self.voters;
        let peers = Vec::from_iter(voters.ids().map(|id| voters.peer_address(id)));
        let arguments = start_arguments(id, &voters.address(id), &peers, &self.setup.settings);
        let mut command = Command::new(self.program());
        command.env_clear().args(arguments).stdout(Stdio::null());
        command.arg("--dir").arg(voters.data_dir(id));
        if let Some(file) = &self.setup.secret_file {
            command.arg("--secret").arg(file);
        }
        if !self.setup.client_delay.is_zero() {
            let relay = &self.client_addresses[id as usize - 1];
            command.arg(format!("--set=advertised.listeners=CLIENT://{relay}"));
        }
        command
    }

    /// Starts node `id`. Unless pinning is disabled, it is pinned to a CPU as in `quorate dev`.
    pub(crate) fn start_node(&mut self, id: i32) -> io::Result<()> {
        if self.setup.uses_quorate_start {
            self.voters.spawn(id, &mut self.quorate_start_command(id))?;
        } else {
            self.voters.start(id)?;
        }
        let process = self.voters.process(id).map(u32::cast_signed);
        if let Some(process) = process.and_then(Pid::from_raw)
            && !self.setup.is_unpinned
        {
            quorate::dev::keep_to_one_cpu(Some(process), id);
        }
        Ok(())
    }

    /// Deletes the data of the stopped node `id`, and runs `quorate start --from` for it.
    pub(crate) fn start_from_backup(&mut self, id: i32, backup: &Path) -> io::Result<()> {
        fs::remove_dir_all(self.data_dir(id))?;
        let mut command = self.quorate_start_command(id);
        self.voters.spawn(id, command.arg("--from").arg(backup))
    }

    /// Waits for a leader and returns its connection details.
    pub(crate) fn leader(&self) -> Outcome<Leader> {
        leader::find(&self.servers(), TOPIC)
    }

    /// Returns the addresses of the HTTP API of the leader and of a follower.
    pub(crate) fn http_addresses(&self) -> Outcome<[String; 2]> {
        let leader = self.voters.leader()?.leader_id;
        Ok([leader, self.voters.others(leader)[0]].map(|id| self.voters.http_address(id)))
    }

    /// Returns the binary that the voters run.
    pub(crate) fn program(&self) -> PathBuf {
        self.voters.node_command(1).get_program().into()
    }

    /// Returns a voter's metrics in the Prometheus text format.
    pub(crate) fn metrics(&self, id: i32) -> io::Result<String> {
        Ok(http::get(&self.voters.admin_address(id), "/metrics")?.body)
    }

    /// Returns the lines in which the nodes have reported slow commits and their longest stages.
    pub(crate) fn slow_commit_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for id in self.voters.ids() {
            let log = fs::read_to_string(self.voters.messages(id)).unwrap_or_default();
            let slow = log
                .lines()
                .filter(|line| line.contains("a commit was slow"));
            lines.extend(slow.map(str::to_owned));
        }
        // Each line begins with its time.
        lines.sort_unstable();
        lines
    }

    /// Returns the process ID of a node, or an error if it is not running.
    pub(crate) fn pid(&self, id: i32) -> Outcome<u32> {
        Ok(self.voters.process(id).ok_or("a voter has stopped")?)
    }

    pub(crate) fn data_dir(&self, id: i32) -> PathBuf {
        self.voters.data_dir(id)
    }

    /// Returns the directory of a node's log.
    pub(crate) fn log_dir(&self, id: i32) -> PathBuf {
        self.voters.log_dir(id)
    }

    /// Returns the base offsets of a voter's segments, in ascending order.
    pub(crate) fn segment_offsets(&self, id: i32) -> io::Result<Vec<i64>> {
        let mut base_offsets = Vec::new();
        for entry in fs::read_dir(self.voters.log_dir(id))? {
            let name = entry?.file_name();
            let first = name.to_str().and_then(|name| name.strip_suffix(".log"));
            base_offsets.extend(first.and_then(|first| first.parse::<i64>().ok()));
        }
        base_offsets.sort_unstable();
        Ok(base_offsets)
    }

    pub(crate) fn segment_files(&self, id: i32) -> io::Result<Vec<PathBuf>> {
        let dir = self.log_dir(id);
        let path = |base_offset| dir.join(format!("{base_offset:020}.log"));
        Ok(self.segment_offsets(id)?.into_iter().map(path).collect())
    }

    /// Sets the one-way network delay between all voters.
    pub(crate) fn set_peer_delay(&self, delay: Duration) {
        let voters = &self.voters;
        let way = Way {
            delay,
            ..Way::default()
        };
        for from in voters.ids() {
            let others = voters.ids().filter(|to| *to != from);
            others.for_each(|to| voters.network().set_way(from, to, way));
        }
    }

    /// Delays the traffic between voter `id` and the others. The quorum must have relays.
    pub(crate) fn set_round_trip(&self, id: i32, round_trip: Duration) {
        let voters = &self.voters;
        voters
            .network()
            .set_round_trip(id, voters.others(id), round_trip);
    }

    /// Waits for a leader that has committed a record, and returns its epoch.
    pub(crate) fn epoch(&self) -> Outcome<i32> {
        Ok(self.voters.leader()?.leader_epoch.0)
    }

    /// Waits like [`Self::epoch`], and returns the leader's high watermark.
    pub(crate) fn high_watermark(&self) -> Outcome<i64> {
        Ok(self.voters.leader()?.high_watermark.0)
    }

    /// Waits until all voters have stayed caught up under one leader, and returns the leader's ID.
    pub(crate) fn wait_until_stable(&self) -> Outcome<i32> {
        let mut caught_up_since: Option<(i32, Instant)> = None;
        let leader = poll_with_pause(WAIT_TIMEOUT, POLL_PERIOD, || {
            caught_up_since = match (self.leader_if_caught_up(|_| true), caught_up_since) {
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
        let what = format!("the voters do not form a stable quorum within {WAIT_TIMEOUT:?}");
        leader.map_or_else(|| self.voters.fail(&what), Ok)
    }

    /// Waits until the quorum is stable and background writes, such as segment preallocation, have
    /// stopped. Returns the leader's ID.
    pub(crate) fn wait_until_idle(&self) -> Outcome<i32> {
        let end = Instant::now() + SETTLE_TIMEOUT;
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

    /// Returns whether voter `id` is within [`LAG_RECORDS_MAX`] records of the end of the log.
    pub(crate) fn has_caught_up(&self, id: i32) -> bool {
        self.leader_if_caught_up(|voter| voter == id).is_some()
    }

    /// Returns the newest leader, if it reports that all selected voters have caught up.
    fn leader_if_caught_up(&self, is_selected: impl Fn(i32) -> bool) -> Option<i32> {
        let responses = self.voters.ids().filter_map(|id| self.voters.describe(id));
        let newest = responses.max_by_key(|response| response.leader_epoch)?;
        let voters = newest.current_voters.iter();
        let end = voters.clone().map(|voter| voter.log_end_offset.0).max()?;
        let mut selected = voters.filter(|voter| is_selected(voter.replica_id));
        let are_caught_up =
            selected.all(|voter| voter.log_end_offset.0 >= (end - LAG_RECORDS_MAX).max(0));
        are_caught_up.then_some(newest.leader_id)
    }

    pub(crate) fn signal(&self, id: i32, signal: Signal) -> Outcome<()> {
        self.voters.signal(id, signal)
    }

    /// Starts a leadership transfer to the next voter, without waiting for it to finish.
    pub(crate) fn start_transfer(&mut self, leader: i32) -> Outcome<()> {
        let successor = leader % i32::from(VOTERS) + 1;
        self.leader_transfer = Some(Process::spawn(&mut self.voters.transfer(successor))?);
        Ok(())
    }

    /// Runs a `quorate quorum` subcommand against this quorum.
    pub(crate) fn run_admin(&self, words: &str) -> Outcome<()> {
        let command = Vec::from_iter(["quorum"].into_iter().chain(words.split(' ')));
        capture_stdout(&mut self.voters.client(&command)).map(drop)
    }

    pub(crate) fn enable_conditions(&self) -> Outcome<()> {
        self.wait_until_stable()?;
        self.run_admin("policy --set conditions=on")
    }

    /// Kills a voter and waits for its process to exit.
    pub(crate) fn kill(&mut self, id: i32) -> Outcome<()> {
        self.voters.kill(id)
    }

    /// Transfers leadership to voter `id`, unless it is already the leader.
    pub(crate) fn make_leader(&self, id: i32) -> Outcome<()> {
        if self.wait_until_stable()? == id || self.voters.transfer(id).status()?.success() {
            Ok(())
        } else {
            Err(format!("voter {id} did not become the leader").into())
        }
    }

    /// Adds the running spare node as a voter, retrying for up to `limit` until it has caught up.
    pub(crate) fn add_spare_node(&self, limit: Duration) -> Outcome<()> {
        let command = format!("add-voter --id {SPARE_NODE_ID}");
        // Retry slowly, because each attempt spawns a process that disturbs the measurement.
        retry(limit, Duration::from_secs(1), || self.run_admin(&command))
    }

    /// Partitions voter `id` from the other voters.
    pub(crate) fn isolate(&self, id: i32) {
        let voters = &self.voters;
        voters
            .network()
            .cut_off(id, voters.ids().filter(|other| *other != id));
    }

    /// Waits for the command of [`Self::start_transfer`], and fails if that has failed.
    pub(crate) fn finish_transfer(&mut self) -> Outcome<()> {
        match self
            .leader_transfer
            .take()
            .ok_or("no transfer runs")?
            .wait()?
        {
            status if status.success() => Ok(()),
            status => Err(format!("quorate quorum transfer ended with {status}").into()),
        }
    }

    /// Waits for a voter that was told to stop, and starts it again.
    pub(crate) fn restart_after_exit(&mut self, id: i32) -> Outcome<()> {
        let status = poll_until(EXIT_TIMEOUT, || self.voters.ended(id).transpose());
        status.ok_or_else(|| format!("voter {id} has not stopped within {EXIT_TIMEOUT:?}"))??;
        Ok(self.start_node(id)?)
    }
}

/// The name of the TLS listener.
/// Returns the flush method of formatted voters. It is fixed, so that all rounds of a measurement
/// use the same one.
pub(crate) fn flush_method() -> String {
    env::var(FLUSH_METHOD_ENV).unwrap_or_else(|_| "parallel".to_owned())
}

impl Cluster for Quorum {
    fn servers(&self) -> Vec<String> {
        self.client_addresses.clone()
    }

    fn process_ids(&self) -> Vec<u32> {
        self.voters.ids().flat_map(|id| self.pid(id)).collect()
    }

    fn error_with_logs(&self, what: &str) -> Outcome<()> {
        self.voters.fail(what)
    }
}

/// Returns the arguments of `quorate` that start voter `id`, except for `--dir`. `peers` has the
/// controller addresses of all voters, whose IDs count from 1.
pub(crate) fn start_arguments(
    id: i32,
    listen: &str,
    peers: &[String],
    settings: &[String],
) -> Vec<String> {
    let voters = Vec::from_iter((1..).zip(peers).map(|(id, peer)| format!("{id}@{peer}")));
    let mut arguments = vec![
        "start".to_owned(),
        format!("--id={id}"),
        format!("--voters={}", voters.join(",")),
        format!("--listen={listen}"),
        "--set=admin.listener=none".to_owned(),
    ];
    arguments.extend(settings.iter().map(|setting| format!("--set={setting}")));
    arguments
}

/// Returns the `quorum` subcommand that switches retention on, which excludes conditions.
pub(crate) fn retention_command(bytes: u64) -> String {
    format!("policy --set=conditions=off --set=cleanup.policy=delete --set=retention.bytes={bytes}")
}
