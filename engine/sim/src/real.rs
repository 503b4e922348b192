//! Applies the simulator's checkers to real processes. Voters on the local machine are killed,
//! suspended, partitioned and asked to transfer leadership while clients write and read.
//!
//! A run consists of rounds, each with three steps:
//!
//! 1. Faults are injected according to a seeded plan.
//! 2. All faults are healed. The quorum must commit, keep its leader and catch up.
//! 3. All processes are stopped, and the logs on their disks are compared.
//!
//! The seed reproduces the fault schedule, but not the timing of the processes.

mod clients;
mod disks;
mod operator;
mod verifier;
mod watch;

use clients::{Clients, NodeIdAndPort};
use operator::FaultInjector;
use quorate_raft::{Epoch, Offset};
use quorate_sim::internal::{Batches, Fault, MS, Nanos, Planned, Rng, Violation, plan_of};
use quorate_testbed::{Layout, Network, Voters};
use rustix::process::Signal;
use std::error::Error;
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::thread::sleep;
use std::time::{Duration, Instant};
use verifier::Verifier;
use watch::LeaderMonitor;

const ANY_NODE_FAULTS: [Fault; 11] = [
    Fault::Crash,
    Fault::Crash,
    Fault::CrashAll,
    Fault::Shutdown,
    Fault::CutLink,
    Fault::CutOff,
    Fault::BreakConnections,
    Fault::SlowLinks,
    Fault::SlowLinks,
    Fault::Pause,
    Fault::Pause,
];

const LEADER_FAULTS: [Fault; 6] = [
    Fault::CrashLeader,
    Fault::CrashLeader,
    Fault::ShutdownLeader,
    Fault::CutOffLeader,
    Fault::PauseLeader,
    Fault::Transfer,
];

/// The maximum duration of fault injection in one round.
const FAULT_PHASE_DURATION_MAX: Duration = Duration::from_secs(30);
/// The expected duration of a round after fault injection ends.
const RECOVERY_TIME: Duration = Duration::from_secs(6);
/// The timeout for each recovery step, such as a leader committing or all voters catching up.
/// Equals ten election timeouts.
const RECOVERY_STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the leader must remain stable after the quorum has recovered.
const STABLE_LEADER_TIME: Duration = Duration::from_secs(3);
/// The polling interval of the main loop.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Duration of the run, in minutes
    #[arg(long, default_value_t = 10.0)]
    minutes: f64,
    /// Seed that decides the faults and their times
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of voters
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    voters: u16,
    /// Directory for the data of the voters, not on a tmpfs
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Program of the voters. Default: `quorate` beside this program, built if necessary
    #[arg(long, value_name = "PATH")]
    quorate: Option<PathBuf>,
    /// Keep the data and logs of the voters after a run without failures
    #[arg(long)]
    keep: bool,
    /// Let all disks lose flushed data in the middle of the run. The run must then fail
    #[arg(long)]
    forgetful_disks: bool,
}

/// Why a run ended early.
enum Failure {
    Broken(Violation),
    /// An error in the test harness rather than in the quorum.
    Trouble(Box<dyn Error>),
}

impl From<Box<dyn Error>> for Failure {
    fn from(error: Box<dyn Error>) -> Self {
        Self::Trouble(error)
    }
}

/// Runs a quorum of real processes under faults, and returns the first violation, if any.
///
/// # Errors
/// Fails if the test harness cannot run the quorum.
pub(crate) fn run(arguments: &Arguments) -> Result<Option<Violation>, Box<dyn Error>> {
    let name = format!("quorate-real-{}", std::process::id());
    let directory = arguments.dir.join(name);
    let start = Instant::now();
    let mut harness = Harness::start(arguments, &directory)?;
    let outcome = harness.run(Duration::from_secs_f64(60.0 * arguments.minutes));
    println!("{}", harness.summary(start.elapsed()));
    drop(harness);
    let violation = match outcome {
        Ok(()) => None,
        Err(Failure::Broken(violation)) => Some(violation),
        Err(Failure::Trouble(error)) => return Err(error),
    };
    if arguments.keep || violation.is_some() && !arguments.forgetful_disks {
        println!("data and logs are in {}", directory.display());
    } else {
        fs::remove_dir_all(&directory)?;
    }
    Ok(violation)
}

struct Harness {
    fault_injector: FaultInjector,
    verifier: Arc<Verifier>,
    leader_monitor: LeaderMonitor,
    servers: Vec<NodeIdAndPort>,
    batch_generator: Arc<Mutex<Batches>>,
    rng: Rng,
    should_lose_flushed_data: bool,
    round_count: u32,
    fault_count: u32,
}

impl Harness {
    fn start(arguments: &Arguments, directory: &std::path::Path) -> Result<Self, Box<dyn Error>> {
        let verifier = Arc::new(Verifier::new(usize::from(arguments.voters)));
        let voters = Voters::format(Layout {
            program: arguments.quorate.as_deref(),
            directory,
            voters: arguments.voters,
            network: Some(Network::overheard_by(verifier.clone())),
            settings: &[],
            flush_method: None,
        })?;
        verifier.set_log_dirs(voters.ids().map(|id| (id, voters.log_dir(id))).collect());
        let servers: Vec<NodeIdAndPort> = voters.ids().map(|id| (id, voters.port(id))).collect();
        let mut rng = Rng::new(arguments.seed);
        Ok(Self {
            fault_injector: FaultInjector::new(voters, Arc::clone(&verifier)),
            leader_monitor: LeaderMonitor::start(&servers, &verifier),
            verifier,
            servers,
            batch_generator: Arc::new(Mutex::new(Batches::new(rng.fork()))),
            rng,
            should_lose_flushed_data: arguments.forgetful_disks,
            round_count: 0,
            fault_count: 0,
        })
    }

    fn run(&mut self, length: Duration) -> Result<(), Failure> {
        let end = Instant::now() + length;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            self.run_round(
                left.saturating_sub(RECOVERY_TIME)
                    .clamp(3 * STABLE_LEADER_TIME, FAULT_PHASE_DURATION_MAX),
            )?;
            if Instant::now() + RECOVERY_TIME >= end {
                return Ok(());
            }
        }
    }

    fn run_round(&mut self, length: Duration) -> Result<(), Failure> {
        self.round_count += 1;
        self.fault_injector.start_all()?;
        let mut clients = Clients::start(
            &self.servers,
            &self.verifier,
            &self.batch_generator,
            &mut self.rng,
        );
        let outcome = self.run_phases(length, &mut clients);
        clients.stop();
        outcome?;
        // Cover both crashes and graceful shutdowns.
        let signal = self.rng.pick(&[Signal::KILL, Signal::TERM]);
        let logs = self.fault_injector.stop_all_and_read_logs(signal)?;
        self.verifier.check_final_logs(&logs);
        self.check_for_violation()?;
        let end = logs
            .values()
            .next()
            .map_or(Offset(0), quorate_sim::internal::LogCopy::end);
        self.print_event(&format!("all logs are the same up to offset {end}"));
        Ok(())
    }

    fn run_phases(&mut self, length: Duration, clients: &mut Clients) -> Result<(), Failure> {
        self.wait_for_commit()?;
        self.inject_faults(length)?;
        self.fault_injector.heal()?;
        self.print_event("everything heals");
        self.poll_until("not all voters started again", |harness| {
            harness.fault_injector.is_healed().then_some(())
        })?;
        let epoch = self.wait_for_commit()?;
        self.check_stable_leader(epoch)?;
        clients.stop_producing();
        self.poll_until("not all voters caught up", |harness| {
            harness.leader_monitor.common_log_end()
        })?;
        Ok(())
    }

    /// Injects faults for the duration `length`.
    fn inject_faults(&mut self, length: Duration) -> Result<(), Failure> {
        let start = Instant::now();
        let until = Nanos::try_from(length.as_nanos()).unwrap_or(Nanos::MAX);
        let mut plan = plan_of(&ANY_NODE_FAULTS, &LEADER_FAULTS, &mut self.rng, until)
            .into_iter()
            .peekable();
        // The first simulated power failure only copies the logs. The second rolls back to the
        // copies.
        let mut lapses = if self.should_lose_flushed_data { 2 } else { 0 };
        let mut next_lapse = length / 4;
        while start.elapsed() < length || lapses > 0 {
            self.tick()?;
            let is_due = |planned: &Planned| Duration::from_nanos(planned.at) <= start.elapsed();
            if let Some(planned) = plan.next_if(is_due) {
                let leader = self.leader_monitor.leader().map(|leader| leader.leader_id);
                let what = self.fault_injector.inject_fault(planned, leader)?;
                self.fault_count += 1;
                self.print_event(&what);
            }
            if lapses > 0 && start.elapsed() >= next_lapse {
                self.print_event(
                    "power fails, and disks forget what they flushed since the last time",
                );
                self.fault_injector.inject_flushed_data_loss()?;
                self.wait_for_commit()?;
                lapses -= 1;
                next_lapse = start.elapsed() + length / 4;
            }
        }
        Ok(())
    }

    /// Waits until another batch is acknowledged and a leader is known. Returns the leader's epoch.
    fn wait_for_commit(&mut self) -> Result<Epoch, Failure> {
        let before = self.verifier.observation_counts().acknowledged_batches;
        self.poll_until("no batch of any client was committed", |harness| {
            let has_more = harness.verifier.observation_counts().acknowledged_batches > before;
            let leader = harness.leader_monitor.leader().filter(|_| has_more)?;
            Some(leader.leader_epoch)
        })
    }

    /// Checks that no new leader is elected for the duration [`STABLE_LEADER_TIME`].
    fn check_stable_leader(&mut self, from: Epoch) -> Result<(), Failure> {
        let end = Instant::now() + STABLE_LEADER_TIME;
        while Instant::now() < end {
            self.tick()?;
            let to = self
                .leader_monitor
                .leader()
                .map_or(from, |leader| leader.leader_epoch);
            if to > from {
                return Err(Failure::Broken(Violation::Restless { from, to }));
            }
        }
        Ok(())
    }

    fn poll_until<T>(
        &mut self,
        what: &str,
        mut look: impl FnMut(&mut Self) -> Option<T>,
    ) -> Result<T, Failure> {
        let start = Instant::now();
        loop {
            self.tick()?;
            if let Some(found) = look(self) {
                return Ok(found);
            }
            if start.elapsed() > RECOVERY_STEP_TIMEOUT {
                let waited_ms = u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
                let what = format!("{what}; the leader says {:?}", self.leader_monitor.leader());
                return Err(Failure::Broken(Violation::Stuck { waited_ms, what }));
            }
        }
    }

    fn tick(&mut self) -> Result<(), Failure> {
        sleep(POLL_INTERVAL);
        self.fault_injector.poll()?;
        self.check_for_violation()
    }

    fn check_for_violation(&self) -> Result<(), Failure> {
        self.verifier.first_violation().map_err(Failure::Broken)
    }

    fn print_event(&self, what: &str) {
        let ms = self.verifier.now() / MS;
        println!("{:4}.{:03} s: {what}", ms / 1000, ms % 1000);
    }

    fn summary(&self, took: Duration) -> String {
        let seen = self.verifier.observation_counts();
        format!(
            "{} rounds in {:.0} s: {} faults, {} epochs with a leader, {} votes, {} batches \
             acknowledged, {} shown to readers, {} answers that said where the log ends, {} logs \
             of stopped voters",
            self.round_count,
            took.as_secs_f64(),
            self.fault_count,
            seen.epochs_with_leader,
            seen.votes,
            seen.acknowledged_batches,
            seen.batches_read,
            seen.high_watermarks_checked,
            seen.logs_checked,
        )
    }
}
