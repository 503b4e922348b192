//! Three voters, whose leader can be killed, stopped, cut off, and made well again.

use crate::commit::leader::{self, Leader};
use crate::meter::bytes_written;
use quorate_dev::certs::Authority;
use quorate_engine::start::flush_probe::{MEASURED, probe};
use quorate_ring::Engine;
use quorate_security::ClientSecurity;
use quorate_testbed::{Network, Voters, Way};
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use rustix::process::{Pid, Signal};
use std::error::Error;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use std::{env, fs, thread};

pub(crate) use quorate_testbed::TOPIC;

const VOTERS: u16 = 3;

/// A node that can become a voter.
pub(crate) const NEWCOMER: i32 = 4;

/// How long the quorum may take until all voters are there and have (nearly) everything.
const PATIENCE: Duration = Duration::from_secs(30);

/// Between two looks at how the quorum is.
const PAUSE: Duration = Duration::from_millis(20);

/// Records that a voter may be behind the leader's end: some are always on their way.
const LAG_MAX: i64 = 50;

/// How long all must have been well before the next fault.
const CALM: Duration = Duration::from_millis(300);

/// A voter that is told to end does so within this time, on the slowest disk.
const ENDS_WITHIN: Duration = Duration::from_secs(20);

/// Environment variable with the method that [`flush_method`] would find.
pub(crate) const FLUSH_METHOD: &str = "QUORATE_BENCH_FLUSH_METHOD";

/// Counts this process's quorums, so that each has a directory of its own.
static STARTED: AtomicU16 = AtomicU16::new(0);

/// Where a command starts its voters, and what it starts.
#[derive(clap::Args)]
pub(crate) struct Home {
    /// Where the voters keep their data; must be on the disk that is meant
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Program of the voters. Default: `quorate` beside this program, built if necessary
    #[arg(long, value_name = "PATH")]
    quorate: Option<PathBuf>,
}

impl Home {
    /// Voters with default settings there.
    pub(crate) fn setup(&self) -> Setup<'_> {
        Setup::new(self.quorate.as_deref(), &self.dir)
    }
}

/// What a quorum is made of.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setup<'a> {
    /// Program to start voters with; None: `quorate` beside this one, built if need be.
    pub(crate) program: Option<&'a Path>,
    /// Their data is in a directory of its own in here.
    pub(crate) parent: &'a Path,
    /// Or in these directories, one for each voter.
    pub(crate) volumes: &'a [PathBuf],
    /// KEY=VALUE for the configuration of each voter, beside its addresses.
    pub(crate) settings: &'a [String],
    /// Whether a relay stands before each voter, which can cut it off and delay what it hears.
    pub(crate) is_relayed: bool,
    /// Whether data and logs stay.
    pub(crate) is_kept: bool,
    /// Whether the scheduler places the voters, also where there are few CPUs.
    pub(crate) is_unpinned: bool,
    /// Nodes that run from the start.
    pub(crate) voters: u16,
    pub(crate) observers: u16,
    /// Whether there is a fourth node, [`NEWCOMER`], that does not run yet.
    pub(crate) has_newcomer: bool,
    /// Whether each voter has an encrypted listener, too.
    pub(crate) is_encrypted: bool,
}

impl<'a> Setup<'a> {
    /// Voters with default settings, and nothing between them.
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
            has_newcomer: false,
            is_encrypted: false,
        }
    }
}

/// A running quorum. Kills its processes with its value.
pub(crate) struct Quorum {
    /// `None` only while it ends.
    voters: Option<Voters>,
    directory: PathBuf,
    is_kept: bool,
    is_relayed: bool,
    is_unpinned: bool,
    /// A command that was given to the leader.
    order: Option<Child>,
    /// The signal that a voter got last ends its process.
    is_told_to_end: bool,
}

impl Quorum {
    /// Starts the nodes. They have no leader yet.
    pub(crate) fn start(setup: &Setup<'_>) -> Result<Quorum, Box<dyn Error>> {
        let number = STARTED.fetch_add(1, Ordering::Relaxed);
        let name = format!("quorate-bench-{}-{number}", std::process::id());
        let directory = setup.parent.join(name);
        let _ = fs::remove_dir_all(&directory);
        let mut voters = Voters::of(setup.voters)
            .observers(setup.observers + u16::from(setup.has_newcomer))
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
            order: None,
            is_told_to_end: false,
        };
        for id in 1..=i32::from(setup.voters + setup.observers) {
            quorum.run(id)?;
        }
        Ok(quorum)
    }

    /// Starts a voter, mostly kept to one CPU where there are few, as `quorate dev` does it.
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

    /// Ids and client addresses.
    pub(crate) fn addresses(&self) -> Vec<(i32, String)> {
        let voters = self.voters();
        let address = |id| format!("127.0.0.1:{}", voters.port(id));
        voters.ids().map(|id| (id, address(id))).collect()
    }

    /// Client addresses.
    pub(crate) fn servers(&self) -> Vec<String> {
        let addresses = self.addresses().into_iter();
        addresses.map(|(_, address)| address).collect()
    }

    /// Where to write, once there is a leader.
    pub(crate) fn leader(&self) -> Result<Leader, Box<dyn Error>> {
        leader::find(&self.servers(), TOPIC)
    }

    /// The encrypted listener of each voter, by its id, and how it is spoken to.
    pub(crate) fn encrypted(&self) -> Result<(Vec<String>, ClientSecurity), Box<dyn Error>> {
        let voters = self.voters();
        let address = |id| voters.listener(id, ENCRYPTED);
        let security = ClientSecurity::from_file(&self.directory.join(CLIENT_SETTINGS))?;
        Ok((voters.ids().map(address).collect(), security))
    }

    /// The processes that run, by voter.
    pub(crate) fn processes(&self) -> Vec<(i32, u32)> {
        let voters = self.voters();
        let process = |id| Some((id, voters.process(id)?));
        voters.ids().filter_map(process).collect()
    }

    /// What a voter counts about itself, as Prometheus reads it.
    pub(crate) fn metrics(&self, id: i32) -> io::Result<String> {
        let port = self.voters().admin_port(id);
        let mut stream = TcpStream::connect(("127.0.0.1", port))?;
        stream
            .write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        Ok(response)
    }

    /// The process of a node.
    pub(crate) fn process(&self, id: i32) -> Result<u32, Box<dyn Error>> {
        Ok(self.voters().process(id).ok_or("a voter has stopped")?)
    }

    /// The directory of a node's log.
    pub(crate) fn log_dir(&self, id: i32) -> PathBuf {
        self.voters().log_dir(id)
    }

    /// First offsets of a voter's segments.
    pub(crate) fn segments(&self, id: i32) -> io::Result<Vec<i64>> {
        let mut firsts = Vec::new();
        for entry in fs::read_dir(self.voters().log_dir(id))? {
            let name = entry?.file_name();
            let first = name.to_str().and_then(|name| name.strip_suffix(".log"));
            firsts.extend(first.and_then(|first| first.parse::<i64>().ok()));
        }
        Ok(firsts)
    }

    /// What voters send each other from now on arrives so much later.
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

    /// Waits until all voters follow one leader and have what it has. Returns the leader.
    pub(crate) fn wait_until_whole(&self) -> Result<i32, Box<dyn Error>> {
        let end = Instant::now() + PATIENCE;
        let mut whole_since: Option<(i32, Instant)> = None;
        while Instant::now() < end {
            whole_since = match (self.leader_of_all(), whole_since) {
                (Some(leader), Some((before, since))) if leader == before => {
                    if since.elapsed() >= CALM {
                        return Ok(leader);
                    }
                    whole_since
                }
                (leader, _) => leader.map(|leader| (leader, Instant::now())),
            };
            thread::sleep(PAUSE);
        }
        Err(format!("the voters do not form a stable quorum within {PATIENCE:?}").into())
    }

    /// The same, and waits until the voters write nothing: new ones prepare their next segment.
    pub(crate) fn wait_until_quiet(&self) -> Result<i32, Box<dyn Error>> {
        let end = Instant::now() + PATIENCE;
        let mut written = None;
        loop {
            let leader = self.wait_until_whole()?;
            let voters = self.processes().into_iter();
            let now = bytes_written(voters.map(|(_, process)| process))?;
            if written == Some(now) || Instant::now() > end {
                return Ok(leader);
            }
            written = Some(now);
        }
    }

    /// Whether a voter has nearly all that the leader has.
    pub(crate) fn has_caught_up(&self, id: i32) -> bool {
        let Some(response) = self.newest_answer() else {
            return false;
        };
        let ends = response.current_voters.iter();
        let end = ends.clone().map(|voter| voter.log_end_offset.0).max();
        let own = ends.clone().find(|voter| voter.replica_id == id);
        own.zip(end)
            .is_some_and(|(own, end)| end - own.log_end_offset.0 <= LAG_MAX)
    }

    fn newest_answer(&self) -> Option<DescribeQuorumPartitionResponse> {
        let voters = self.voters();
        let responses = voters.ids().filter_map(|id| voters.describe(id));
        responses.max_by_key(|response| response.leader_epoch)
    }

    fn leader_of_all(&self) -> Option<i32> {
        let newest = self.newest_answer()?;
        let ends = newest.current_voters.iter();
        let ends: Vec<i64> = ends.map(|voter| voter.log_end_offset.0).collect();
        let end = ends.iter().max()?;
        let is_whole = ends.iter().all(|one| *one >= 0 && end - one <= LAG_MAX);
        is_whole.then_some(newest.leader_id)
    }

    pub(crate) fn signal(&mut self, id: i32, signal: Signal) -> Result<(), Box<dyn Error>> {
        self.is_told_to_end = matches!(signal, Signal::TERM | Signal::KILL);
        self.voters().signal(id, signal)
    }

    /// Has the leader hand over to the next voter. Returns before it does.
    pub(crate) fn order_transfer(&mut self, leader: i32) -> Result<(), Box<dyn Error>> {
        let successor = leader % i32::from(VOTERS) + 1;
        self.order = Some(self.voters().transfer(successor).spawn()?);
        Ok(())
    }

    /// Runs a command of `quorate quorum`.
    pub(crate) fn change(&self, arguments: &[&str]) -> Result<(), Box<dyn Error>> {
        let command = [&["quorum"], arguments].concat();
        let output = self.voters().client(&command).output()?;
        match output.status.success() {
            true => Ok(()),
            false => Err(String::from_utf8_lossy(&output.stderr).into()),
        }
    }

    pub(crate) fn switch_conditions_on(&self) -> Result<(), Box<dyn Error>> {
        self.wait_until_whole()?;
        self.change(&["policy", "--set", "conditions=on"])
    }

    /// Kills a voter, and waits for its end.
    pub(crate) fn kill(&mut self, id: i32) -> Result<(), Box<dyn Error>> {
        self.voters_mut().kill(id)
    }

    /// Moves the leadership to this voter.
    pub(crate) fn make_leader(&self, id: i32) -> Result<(), Box<dyn Error>> {
        match self.wait_until_whole()? == id || self.voters().transfer(id).status()?.success() {
            true => Ok(()),
            false => Err(format!("voter {id} did not become the leader").into()),
        }
    }

    /// Starts the newcomer. It makes it a voter with [`Self::add_newcomer`].
    pub(crate) fn start_newcomer(&mut self) -> io::Result<()> {
        self.run(NEWCOMER)
    }

    /// Tries until the leader adds the newcomer, which then has all records.
    pub(crate) fn add_newcomer(&self, end: Instant) -> Result<(), Box<dyn Error>> {
        let id = NEWCOMER.to_string();
        loop {
            match self.change(&["add-voter", "--id", &id]) {
                Err(error) if Instant::now() > end => return Err(error),
                // Each try is a process, and commits would feel many of them.
                Err(_) => thread::sleep(Duration::from_secs(1)),
                added => return added,
            }
        }
    }

    /// Separates a voter from the others.
    pub(crate) fn cut_off(&self, id: i32) {
        let voters = self.voters();
        voters
            .network()
            .cut_off(id, voters.ids().filter(|other| *other != id));
    }

    /// Undoes whatever was done to a voter.
    pub(crate) fn repair(&mut self, id: i32) -> Result<(), Box<dyn Error>> {
        if let Some(mut order) = self.order.take() {
            return match order.wait()? {
                status if status.success() => Ok(()),
                status => Err(format!("quorate quorum transfer ended with {status}").into()),
            };
        }
        if self.is_relayed {
            self.voters().network().heal();
        }
        self.voters().signal(id, Signal::CONT)?;
        if self.is_ending(id)? {
            self.run(id)?;
        }
        Ok(())
    }

    /// Whether a voter has ended, or does so soon.
    fn is_ending(&mut self, id: i32) -> io::Result<bool> {
        let is_told = std::mem::take(&mut self.is_told_to_end);
        let end = Instant::now() + if is_told { ENDS_WITHIN } else { CALM };
        while Instant::now() < end {
            if !self.voters_mut().is_running(id)? {
                return Ok(true);
            }
            thread::sleep(PAUSE);
        }
        Ok(false)
    }
}

/// Name of the encrypted listener, and the file with a client's settings for it.
const ENCRYPTED: &str = "ENCRYPTED";
const CLIENT_SETTINGS: &str = "client.properties";

/// Gives each voter an encrypted listener beside the plain ones.
fn encrypt(voters: &mut Voters, directory: &Path) -> Result<(), Box<dyn Error>> {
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
        let (client, controller) = (listener("CLIENT"), listener("CONTROLLER"));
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

/// How logs in `dir` are flushed: as `quorate format` would choose, which is tried out once for all
/// quorums of this process. A report says it to the processes that it measures by.
pub(crate) fn flush_method(dir: &Path) -> Result<&'static str, Box<dyn Error>> {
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

fn best_flush_method(dir: &Path) -> Result<String, Box<dyn Error>> {
    // Another process may try them out beside this one.
    let scratch = dir.join(format!("quorate-bench-{}-probe", std::process::id()));
    fs::create_dir_all(&scratch)?;
    let found = probe(&scratch, Engine::Uring, MEASURED);
    let _ = fs::remove_dir_all(&scratch);
    Ok(found?.method)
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
