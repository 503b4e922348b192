//! Runs the phases of the `fleet` benchmark for one system and one size of the fleet.

use super::Arguments;
use super::figures::{Phase, PhaseResult};
use crate::clients::readers::monotonic_ns;
use crate::clients::workers::{Departure, Spec, WorkerProcess};
use crate::commands::comparisons::contenders::{Nodes, System};
use crate::measure::Outcome;
use crate::measure::meter::{CpuTimer, wait_until_idle};
use crate::measure::traffic::TrafficMeter;
use rustix::process::Signal;
use std::ops::Range;
use std::thread::sleep;
use std::time::Duration;

/// The time by which the wait after a fault exceeds the TTL. It covers the election, because a new
/// leader gives each registration a whole TTL.
const ELECTION_ALLOWANCE: Duration = Duration::from_secs(3);

pub(super) fn measure(
    arguments: &Arguments,
    system: System,
    workers: usize,
) -> Outcome<Vec<PhaseResult>> {
    let nodes = arguments.contenders.start(system)?;
    let mut run = Run {
        arguments,
        system,
        workers,
        ttl: Duration::from_secs(arguments.ttl),
        leader: nodes.wait_until_stable()?,
        nodes,
        results: Vec::new(),
    };
    if let Err(error) = run.run_phases() {
        let what = format!("{} with {workers} workers: {error}", system.name());
        run.nodes.cluster().error_with_logs(&what)?;
    }
    Ok(run.results)
}

struct Run<'a> {
    arguments: &'a Arguments,
    system: System,
    workers: usize,
    ttl: Duration,
    nodes: Nodes,
    /// The index of the node that was the leader at the start or the end of the latest phase.
    leader: usize,
    results: Vec<PhaseResult>,
}

impl Run<'_> {
    fn run_phases(&mut self) -> Outcome<()> {
        let mut phases = self.arguments.phases_for(self.system, self.workers);
        if phases.contains(&Phase::Restart) {
            self.restart_fleet()?;
            phases.retain(|phase| *phase != Phase::Restart);
        }
        if phases.is_empty() {
            return Ok(());
        }
        // Workers that start together would also renew together, which is cheaper.
        let mut fleet = self.register(0..self.workers, self.ttl)?;
        fleet.follow()?;
        fleet.wait_for_members(self.workers)?;
        for phase in phases {
            self.run_phase(phase, &mut fleet)?;
        }
        Ok(())
    }

    fn connect(&self, ids: Range<usize>) -> Outcome<WorkerProcess> {
        let mut servers = self.nodes.cluster().servers();
        servers.rotate_left(self.leader);
        WorkerProcess::start(&Spec {
            is_etcd: self.system == System::Etcd,
            servers,
            ids,
            ttl: self.ttl,
        })
    }

    fn register(&self, ids: Range<usize>, spread: Duration) -> Outcome<WorkerProcess> {
        let mut workers = self.connect(ids)?;
        workers.register(spread)?;
        Ok(workers)
    }

    /// Registers one more worker, whose id follows those of the fleet.
    fn register_visitor(&self) -> Outcome<WorkerProcess> {
        self.register(self.workers..self.workers + 1, Duration::ZERO)
    }

    fn restart_fleet(&mut self) -> Outcome<()> {
        let mut follower = self.connect(0..1)?;
        follower.follow()?;
        let mut fleet = self.register(0..self.workers, Duration::ZERO)?;
        follower.wait_for_members(self.workers)?;
        for _ in 0..self.arguments.restarts {
            let result;
            (fleet, result) = self.observe(Phase::Restart, |run| {
                fleet.leave()?;
                follower.wait_for_members(0)?;
                let fleet = run.register(0..run.workers, Duration::ZERO)?;
                follower.wait_for_members(run.workers)?;
                Ok(fleet)
            })?;
            self.record(result);
        }
        fleet.leave()
    }

    fn run_phase(&mut self, phase: Phase, fleet: &mut WorkerProcess) -> Outcome<()> {
        let mut departures = Vec::new();
        let (disappeared_after_s, mut result) = self.observe(phase, |run| match phase {
            Phase::Dead => run.kill_visitor(fleet, &mut departures).map(Some),
            _ => run.inject_and_wait(phase).map(|()| None),
        })?;
        result.disappeared_after_s = disappeared_after_s;

        // A follower that sees a new worker has also seen every expiry before it.
        let visitor = self.register_visitor()?;
        departures.extend(fleet.wait_for_members(self.workers + 1)?);
        visitor.leave()?;
        departures.extend(fleet.wait_for_members(self.workers)?);
        departures.retain(|departure| departure.id < self.workers);
        result.false_expiries = Some(departures.len());
        self.record(result);
        Ok(())
    }

    /// Kills a worker that has just registered, and returns the seconds until the whole `fleet` has
    /// seen it disappear. Adds all that the fleet sees disappear meanwhile to `departures`.
    fn kill_visitor(
        &self,
        fleet: &mut WorkerProcess,
        departures: &mut Vec<Departure>,
    ) -> Outcome<f64> {
        let visitor = self.register_visitor()?;
        let killed_at_ns = monotonic_ns();
        drop(visitor);
        departures.extend(fleet.wait_for_members(self.workers + 1)?);
        departures.extend(fleet.wait_for_members(self.workers)?);
        let departure = departures.iter().rfind(|one| one.id == self.workers);
        let departure = departure.ok_or("a live worker has expired before the dead one")?;
        Ok((departure.noticed_at_ns.saturating_sub(killed_at_ns) / 1_000_000) as f64 / 1e3)
    }

    /// Injects the fault of `phase`, if it has one, and waits until it could have caused expiries.
    fn inject_and_wait(&mut self, phase: Phase) -> Outcome<()> {
        let (nodes, leader) = (&mut self.nodes, self.leader);
        let wait_for_expiries = || sleep(self.ttl + ELECTION_ALLOWANCE);
        match phase {
            Phase::Restart | Phase::Dead => unreachable!("these phases act on the workers"),
            Phase::Idle => sleep(Duration::from_secs_f64(self.arguments.seconds)),
            Phase::Kill => {
                nodes.signal(leader, Signal::KILL)?;
                wait_for_expiries();
                nodes.restart_after_exit(leader)?;
            }
            Phase::Hang => {
                nodes.signal(leader, Signal::STOP)?;
                wait_for_expiries();
                nodes.signal(leader, Signal::CONT)?;
            }
            Phase::Transfer => {
                nodes.transfer_leadership(leader)?;
                wait_for_expiries();
            }
            Phase::Rolling => {
                for index in 0..nodes.cluster().servers().len() {
                    nodes.signal(index, Signal::TERM)?;
                    nodes.restart_after_exit(index)?;
                    nodes.wait_until_stable()?;
                }
                wait_for_expiries();
            }
        }
        Ok(())
    }

    /// Runs `work`, and measures what the nodes do meanwhile.
    fn observe<T>(
        &mut self,
        phase: Phase,
        work: impl FnOnce(&mut Self) -> Outcome<T>,
    ) -> Outcome<(T, PhaseResult)> {
        self.leader = self.nodes.wait_until_stable()?;
        let processes = self.nodes.cluster().process_ids();
        let (process, address) = (
            processes[self.leader],
            &self.nodes.cluster().servers()[self.leader],
        );
        if phase.measures_cost() {
            wait_until_idle(&processes)?;
        }
        let (first_epoch, first_record) = self.nodes.epoch_and_records(self.leader)?;
        let meter = (phase.measures_cost()).then(|| TrafficMeter::start(process, address));
        let (meter, timer) = (meter.transpose()?, CpuTimer::start(process));
        let output = work(self)?;
        let traffic = meter.map(TrafficMeter::finish).transpose()?;
        let usage = timer.usage();

        self.leader = self.nodes.wait_until_stable()?;
        let (epoch, records) = self.nodes.epoch_and_records(self.leader)?;
        if epoch != first_epoch && !phase.has_fault() {
            return Err(
                "the leader has changed without a fault. Measure on an idle machine".into(),
            );
        }
        let traffic = traffic.as_ref();
        let result = PhaseResult {
            system: self.system,
            workers: self.workers,
            phase,
            seconds: (usage.seconds * 1e3).round() / 1e3,
            records: records - first_record,
            elections: epoch - first_epoch,
            false_expiries: None,
            disappeared_after_s: None,
            leader_cpu_ms: phase.measures_cost().then(|| usage.cpu_us.round() / 1e3),
            sent_bytes: traffic.map(|traffic| traffic.sent_bytes),
            sent_to_clients_bytes: traffic.map(|traffic| traffic.sent_to_clients_bytes),
            client_segments: traffic.map(|traffic| traffic.client_segments),
            client_connections: traffic.map(|traffic| traffic.client_connections),
        };
        Ok((output, result))
    }

    fn record(&mut self, result: PhaseResult) {
        eprintln!("{result}");
        self.results.push(result);
    }
}
