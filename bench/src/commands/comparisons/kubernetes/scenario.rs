//! Runs the phases of the benchmark, or searches for the largest cluster that meets the latency
//! goal.

use super::arguments::Arguments;
use super::cycles::{ByteCounts, SnapshotCycles};
use super::figures::{P99_GOAL_MS, RunResult, format_figure};
use super::members::Members;
use super::model::{KEY_BYTES, Kind, Workload};
use super::objects::Objects;
use super::record::{WARM_UP, p50_p99_max};
use super::traffic::Traffic;
use super::{bulk, timeline, watches};
use crate::clients::etcd_link::{Connection, Endpoints, connect_with_status};
use crate::measure::Outcome;
use crate::measure::meter::cpu_seconds;
use crate::measure::output::print_line;
use crate::measure::tasks::block_on;
use quorate_etcd::api::error::OUT_OF_RANGE;
use quorate_etcd::api::messages::{Done, Revision};
use quorate_etcd::tls::Files;
use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

const POLL_PERIOD: Duration = Duration::from_millis(200);
const PROGRESS_PERIOD: Duration = Duration::from_secs(5);

/// The maximum time to wait for outstanding responses, and then for watch events, after the load
/// stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);

/// The number of outstanding calls above which the run aborts, so that the generator does not run
/// out of memory.
const PENDING_CALLS_MAX: u64 = 100_000;

/// The number of attempts per cluster size in a search, because a single stall can fail a short
/// run.
const ATTEMPTS_PER_SIZE: usize = 2;
const COMPACTS_PER_LONG_RUN: u32 = 5;

/// The minimum storage quota given to the members. It is the largest quota that etcd recommends.
const QUOTA_BYTES_MIN: f64 = (8_u64 << 30) as f64;

struct Scenario<'a> {
    arguments: &'a Arguments,
    members: Option<Members>,
    endpoints: Endpoints,
    objects: Rc<Objects>,
    deadline: Instant,
    /// The name of the current phase, shown in progress lines and errors.
    phase: Cell<&'static str>,
}

/// Runs the benchmark and returns one result per run or search step, stopping at the first failure.
pub(super) fn measure(arguments: &Arguments) -> Outcome<Vec<RunResult>> {
    if !arguments.nodes.is_sorted_by(|one, next| one < next) {
        return Err("the numbers of --nodes must rise, because the store only grows".into());
    }
    if arguments.hold_seconds.is_some() && arguments.nodes.len() > 1 {
        return Err("--hold-seconds needs a single number in --nodes".into());
    }
    if !arguments.existing.prefix.ends_with('/') {
        return Err("--prefix must end with a slash, as /registry/ does".into());
    }
    let deadline = Instant::now() + Duration::from_secs(arguments.limit_seconds.into());
    let load = |nodes: &u32| Workload {
        model: arguments.model.clone(),
        nodes: *nodes,
    };
    let loads = Vec::from_iter(arguments.nodes.iter().map(load));
    let history = f64::from(arguments.phase_seconds) * (8 + ATTEMPTS_PER_SIZE * loads.len()) as f64;
    let history = arguments.hold_seconds.map_or(history, f64::from);
    let needed = loads[loads.len() - 1].quota_bytes(history);
    let existing = &arguments.existing;
    let quota = (2.0 * needed).max(QUOTA_BYTES_MIN) as u64;
    let members = existing
        .endpoints
        .is_empty()
        .then(|| Members::start(&arguments.cluster, quota));
    let members = members.transpose()?;
    let path = |path: &Option<String>| path.clone().unwrap_or_default();
    let endpoints = members.as_ref().map(Members::endpoints);
    let scenario = Scenario {
        arguments,
        members,
        endpoints: endpoints.unwrap_or_else(|| Endpoints {
            urls: existing.endpoints.clone(),
            tls: Files {
                cert: path(&existing.cert),
                key: path(&existing.key),
                authority: path(&existing.cacert),
                ..Files::default()
            },
        }),
        objects: Rc::new(Objects::new(&existing.prefix)),
        deadline,
        phase: Cell::new("start"),
    };
    block_on(scenario.measure(&loads, needed))
}

impl Scenario<'_> {
    async fn measure(&self, loads: &[Workload], needed_bytes: f64) -> Outcome<Vec<RunResult>> {
        if self.members.is_none() {
            self.check_store_is_usable(needed_bytes).await?;
        }
        self.print_caveats();
        let rows = match loads {
            [load] => self.measure_size(load).await.map(|figures| vec![figures]),
            _ => self.find_largest_size(loads).await,
        };
        if self.members.is_none() {
            let link = Connection::new(&self.endpoints, 0);
            let prefix = &self.objects.prefix;
            let advice = format!("Delete the keys with `etcdctl del --prefix {prefix}`");
            let removed = self.objects.delete_all(&link).await;
            removed.map_err(|error| format!("the cleanup has failed: {error}. {advice}"))?;
        }
        eprintln!("The course is in {0}.csv and {0}.svg.", self.arguments.out);
        rows
    }

    /// Refuses a store whose keys the run could overwrite, or whose quota it would fill.
    async fn check_store_is_usable(&self, needed_bytes: f64) -> Outcome<()> {
        let Endpoints { urls, tls } = &self.endpoints;
        let prefix = &self.objects.prefix;
        for url in urls {
            let advice = "Check --endpoints and the TLS files";
            let greeted = connect_with_status(url, tls).await;
            let (_, status) = greeted.map_err(|error| format!("{error}. {advice}"))?;
            // Before 3.6, etcd does not report its quota. Its default is 2 GiB.
            let quota = Some(status.db_size_quota).filter(|quota| *quota > 0);
            let free = (quota.unwrap_or(2 << 30) - status.db_size_in_use) as f64;
            // etcd rounds large values up to whole pages.
            let needed = 1.5 * needed_bytes;
            if free < needed {
                let [free, needed] = [free, needed].map(|bytes| bytes / 1e6);
                return Err(format!(
                    "the run needs about {needed:.0} MB, but the quota of {url} has {free:.0} MB \
                     left. Lower --nodes or --event-seconds, or use --shrink"
                )
                .into());
            }
        }
        match Connection::new(&self.endpoints, 0)
            .count_keys(prefix)
            .await?
        {
            (0, _) => Ok(()),
            (count, _) => Err(format!(
                "the store has keys under {prefix} ({count} of them), and the run would overwrite \
                 them. Use a store that no Kubernetes cluster needs, or another --prefix"
            )
            .into()),
        }
    }

    fn is_size_search(&self) -> bool {
        self.arguments.nodes.len() > 1
    }

    /// Returns the members if the benchmark started more than one itself, so that one can be
    /// killed.
    fn killable_members(&self) -> Option<&Members> {
        self.members
            .as_ref()
            .filter(|_| self.arguments.cluster.members > 1)
    }

    fn print_caveats(&self) {
        let seconds = u32::from(self.arguments.phase_seconds);
        let say = |words: &str| print_line(self.arguments.json, words);
        if self.is_size_search() {
            return say(&format!(
                "The load is a model. Each size runs for {seconds} s, without Compact or faults."
            ));
        }
        say(&format!(
            "The load is a model with shortened intervals: Compact runs about every {} s, and in \
             Kubernetes every 300 s.",
            self.arguments
                .hold_seconds
                .map_or(2 * seconds, |held| u32::from(held)
                    .div_ceil(COMPACTS_PER_LONG_RUN))
        ));
        if self.members.is_none() {
            say("The run compacts the history of ALL keys in this store. It deletes only its own.");
            say(&format!(
                "If you interrupt it, its leases expire, and `etcdctl del --prefix {}` removes \
                 its keys.",
                self.objects.prefix
            ));
        }
        if self.killable_members().is_none() {
            say(
                "The leader's kill and the new member are left out: they need three members that \
                 this command has started.",
            );
        }
    }

    async fn find_largest_size(&self, loads: &[Workload]) -> Outcome<Vec<RunResult>> {
        let mut steps: Vec<RunResult> = Vec::new();
        for load in loads {
            for _ in 0..ATTEMPTS_PER_SIZE {
                let step = self.measure_size(load).await?;
                let is_decided = step.meets_goal() || step.failure.is_some();
                steps.push(step);
                if is_decided {
                    break;
                }
            }
            if !steps.last().is_some_and(RunResult::meets_goal) {
                break;
            }
        }
        timeline::save_size_search(&self.arguments.out, &steps)?;
        let largest = steps.iter().rfind(|step| step.meets_goal());
        let largest = largest.map_or("none".to_owned(), |step| format!("{} nodes", step.nodes));
        let words =
            format!("The largest size with a p99 of writes under {P99_GOAL_MS} ms: {largest}");
        print_line(self.arguments.json, words);
        Ok(steps)
    }

    /// Creates the objects for `load` and runs it. A failure of the store is recorded in the
    /// results instead of being returned as an error.
    async fn measure_size(&self, load: &Workload) -> Outcome<RunResult> {
        let system = self
            .members
            .as_ref()
            .map(|_| self.arguments.cluster.system.name());
        let mut figures = RunResult {
            system: system.unwrap_or("the given endpoints").to_owned(),
            nodes: load.nodes,
            ..RunResult::default()
        };
        match self
            .run_within_limits(None, self.load_objects(load, &mut figures))
            .await
        {
            Err(failure) => figures.failure = Some(failure),
            Ok(traffic) => {
                let traffic = Rc::new(traffic);
                figures.failure = self.run(&traffic, &mut figures).await.err();
                if !self.is_size_search() {
                    timeline::save_run_timeline(
                        &self.arguments.out,
                        &figures,
                        &traffic.history.borrow(),
                    )?;
                }
            }
        }
        print_line(self.arguments.json, figures.to_text());
        Ok(figures)
    }

    async fn load_objects(&self, load: &Workload, figures: &mut RunResult) -> Outcome<Traffic> {
        if let Some(members) = &self.members {
            members.wait_until_ready().await;
        }
        self.phase.set("load");
        let start = Instant::now();
        let live_mb = (load.live_bytes(KEY_BYTES) / 1e5).round() / 10.0;
        eprintln!("loading the objects of {} nodes: {live_mb} MB", load.nodes);
        self.objects.create_missing(&self.endpoints, load).await?;
        (figures.live_mb, figures.load_s) = (Some(live_mb), seconds_since(start));
        if let Some(members) = &self.members {
            // If there is no block device to monitor, start without waiting.
            let _ = members.wait_until_idle();
        }
        Ok(Traffic::new(&self.endpoints, &self.objects, load).await?)
    }

    /// Sends the load through all phases, and checks the watches.
    async fn run(&self, traffic: &Rc<Traffic>, figures: &mut RunResult) -> Result<(), String> {
        // Measure only this thread, because modelled volumes and relays run in the same process.
        let cpu = || cpu_seconds("thread-self").unwrap_or(0.0);
        let cpu_before = cpu();
        let _watches = watches::start(traffic);
        let mut sender = spawn_local(Rc::clone(traffic).send_on_schedule());
        let phases = async {
            match self.arguments.hold_seconds {
                Some(seconds) => self.run_sustained(traffic, seconds, figures).await?,
                None if self.is_size_search() => self.run_steady_phase(traffic).await,
                None => self.run_all_phases(traffic, figures).await?,
            }
            Ok(())
        };
        let ran = self.run_within_limits(Some(traffic), phases).await;
        let end = traffic.elapsed();
        figures.seconds = Some(end.as_secs_f64().round());
        traffic.is_stopped.set(true);
        let percent = 100.0 * (cpu() - cpu_before) / end.as_secs_f64();
        figures.generator_cpu_percent = Some(percent.round());
        let left = self.deadline.saturating_duration_since(Instant::now());
        let limit = left.clamp(Duration::from_secs(1), DRAIN_TIMEOUT);
        let _ = timeout(limit, &mut sender).await;
        sender.abort();
        let caught_up = watches::wait_for_events(traffic, limit).await;
        let mut record = traffic.history.borrow_mut();
        record.abandoned_calls += traffic.pending_calls.get();
        let checked = record.check_watches();
        record.compute_results(figures, end);
        figures.errors = traffic.error_count();
        checked.and(ran).and(caught_up)
    }

    /// Runs a single steady phase, and ends it early once the p99 latency can no longer meet the
    /// goal or too many calls are waiting.
    async fn run_steady_phase(&self, traffic: &Traffic) {
        let seconds = self.arguments.phase_seconds;
        let end = WARM_UP + self.phase_length();
        let rate = traffic.load.writes_per_s();
        self.phase.set("steady");
        traffic.wait_until(WARM_UP + POLL_PERIOD).await;
        while traffic.elapsed() < end
            && traffic.slow_writes.get() as f64 <= 0.01 * rate * f64::from(seconds)
            && traffic.pending_calls.get() as f64 <= rate.max(100.0)
        {
            traffic
                .wait_until(end.min(traffic.elapsed() + POLL_PERIOD))
                .await;
        }
    }

    /// Keeps the load up with Compacts, and fails as soon as the p99 can no longer meet the goal.
    async fn run_sustained(
        &self,
        traffic: &Traffic,
        seconds: u16,
        figures: &mut RunResult,
    ) -> Outcome<()> {
        let length = Duration::from_secs(seconds.into());
        let period = length / COMPACTS_PER_LONG_RUN;
        let link = Connection::new(&self.endpoints, 0);
        let mut cycles = SnapshotCycles::default();
        self.phase.set("steady");
        traffic
            .history
            .borrow_mut()
            .phases
            .push((WARM_UP, "steady"));
        traffic.wait_until(WARM_UP).await;
        let mut mark = self.revision(&link).await?;
        let mut end = WARM_UP + length;
        while traffic.elapsed() < end {
            let planned_writes =
                traffic.load.writes_per_s() * length.max(traffic.elapsed()).as_secs_f64();
            if traffic.slow_writes.get() as f64 > 0.01 * planned_writes {
                return Err(
                    format!("over 1 % of the writes took more than {P99_GOAL_MS} ms").into(),
                );
            }
            if traffic.elapsed() >= WARM_UP + period / 2 + period * figures.compacts {
                traffic
                    .history
                    .borrow_mut()
                    .phases
                    .push((traffic.elapsed(), "Compact"));
                mark = self.compact(traffic, &link, mark).await?;
                figures.compacts += 1;
            }
            if let Some(members) = &self.members
                && let Some(counts) = self.byte_counts(traffic)
            {
                cycles.add_sample(members.newest_snapshot(), counts);
                (figures.snapshot_cycles, figures.disk_ratio) =
                    (Some(cycles.count()), cycles.write_amplification());
                end = WARM_UP + length * if cycles.count() == 0 { 3 } else { 1 };
            }
            sleep(POLL_PERIOD).await;
        }
        Ok(())
    }

    fn byte_counts(&self, traffic: &Traffic) -> Option<ByteCounts> {
        let disk_bytes = self.members.as_ref()?.disk_bytes_written()?;
        let payload_bytes = traffic.history.borrow().written_bytes as f64;
        Some(ByteCounts {
            disk_bytes,
            payload_bytes,
        })
    }

    fn phase_length(&self) -> Duration {
        Duration::from_secs(self.arguments.phase_seconds.into())
    }

    /// Runs `work` as a named phase, then waits out the minimum phase length. Returns the work's
    /// result and duration in seconds.
    async fn run_phase<T>(
        &self,
        traffic: &Traffic,
        name: &'static str,
        work: impl Future<Output = Outcome<T>>,
    ) -> Outcome<(T, Option<f64>)> {
        let start = Instant::now();
        let at = traffic.elapsed();
        self.phase.set(name);
        traffic.history.borrow_mut().phases.push((at, name));
        eprintln!("{:4} s: {name}", at.as_secs());
        let done = (work.await?, seconds_since(start));
        traffic.wait_until(at + self.phase_length()).await;
        Ok(done)
    }

    async fn run_all_phases(&self, traffic: &Traffic, figures: &mut RunResult) -> Outcome<()> {
        self.phase.set("warm-up");
        traffic.wait_until(WARM_UP).await;
        let counts_before = self.byte_counts(traffic);
        let link = Connection::new(&self.endpoints, 0);
        let mut mark = self.revision(&link).await?;
        self.run_phase(traffic, "steady", async { Ok(()) }).await?;
        for round in 0..3 {
            (mark, _) = self
                .run_phase(traffic, "Compact", self.compact(traffic, &link, mark))
                .await?;
            figures.compacts += 1;
            if round == 0 {
                let prefixes = Kind::ALL.map(|kind| self.objects.key_prefix(kind));
                let list = bulk::list_all_keys(&self.endpoints, prefixes);
                let (keys, seconds) = self.run_phase(traffic, "list", list).await?;
                (figures.listed_keys, figures.list_s) = (Some(keys), seconds);
            } else if round == 1 {
                let backup = bulk::download_backup(&self.endpoints);
                let (bytes, seconds) = self.run_phase(traffic, "backup", backup).await?;
                (figures.backup_mb, figures.backup_s) = (Some(bytes as f64 / 1e6), seconds);
            }
        }
        let counts = self.byte_counts(traffic).zip(counts_before);
        figures.disk_ratio = counts.and_then(|(after, before)| after.amplification_since(before));
        let Some(members) = self.killable_members() else {
            return Ok(());
        };
        let lost = members.leader().await;
        traffic.history.borrow_mut().killed_at = Some(traffic.elapsed());
        self.run_phase(traffic, "kill", async { members.kill(&lost) })
            .await?;
        members.delete_data(&lost).await?;
        ((), figures.replace_s) = self
            .run_phase(traffic, "new member", members.replace(&lost))
            .await?;
        Ok(())
    }

    async fn revision(&self, link: &Connection) -> Outcome<i64> {
        Ok(link
            .count_keys(&format!("{}health", self.objects.prefix))
            .await?
            .1)
    }

    /// Compacts the history up to `revision`. Returns the current revision, which the next
    /// compaction uses, as in Kubernetes.
    async fn compact(&self, traffic: &Traffic, link: &Connection, revision: i64) -> Outcome<i64> {
        let next = self.revision(link).await?;
        // A store may cancel a watch that is behind the compaction. That would hide missed events.
        watches::wait_for_events(traffic, 2 * DRAIN_TIMEOUT).await?;
        traffic.compact_revision.set(revision);
        match link
            .call::<Done>("KV/Compact", &Revision { revision })
            .await
        {
            // `OUT_OF_RANGE` means that an earlier attempt already succeeded.
            Err(error) if error.code != OUT_OF_RANGE => Err(error.into()),
            _ => Ok(next),
        }
    }

    /// Runs `work`, but aborts it at the time limit, on a member failure, or when resources run
    /// out.
    async fn run_within_limits<T>(
        &self,
        traffic: Option<&Traffic>,
        work: impl Future<Output = Outcome<T>>,
    ) -> Result<T, String> {
        let result = tokio::select! {
            result = work => result,
            Err(error) = self.supervise(traffic) => Err(error),
        };
        result.map_err(|error| format!("in the phase \"{}\": {error}", self.phase.get()))
    }

    /// Samples the memory and shows progress. Returns only with an error.
    async fn supervise(&self, traffic: Option<&Traffic>) -> Outcome<()> {
        let mut shown_at = Instant::now();
        let mut shown_writes = 0;
        while Instant::now() < self.deadline {
            let memory = self
                .members
                .as_ref()
                .map(Members::check_resources)
                .transpose()?;
            if let Some(traffic) = traffic {
                let sample = memory.map(|sizes| (traffic.elapsed(), sizes));
                traffic.history.borrow_mut().memory_samples.extend(sample);
                if let Some(failure) = traffic.first_error.take() {
                    return Err(failure.into());
                }
                if traffic.pending_calls.get() > PENDING_CALLS_MAX {
                    let advice = "The store cannot take this load. Lower --nodes";
                    return Err(
                        format!("more than {PENDING_CALLS_MAX} calls wait. {advice}").into(),
                    );
                }
            }
            if shown_at.elapsed() >= PROGRESS_PERIOD {
                shown_at = Instant::now();
                self.show_progress(traffic, &mut shown_writes);
            }
            sleep(POLL_PERIOD).await;
        }
        let last_error = self.members.as_ref().and_then(|all| all.last_error.take());
        let last_error = last_error.map_or(String::new(), |error| format!(" ({error})"));
        let seconds = self.arguments.limit_seconds;
        Err(format!("the run has reached its --limit-seconds of {seconds}{last_error}").into())
    }

    fn show_progress(&self, traffic: Option<&Traffic>, shown_writes: &mut usize) {
        let Some(traffic) = traffic else {
            let pods = self.objects.pods.borrow().len();
            return eprintln!("{}: {pods} pods are stored", self.phase.get());
        };
        let writes = &traffic.history.borrow().writes;
        let new = &writes[std::mem::replace(shown_writes, writes.len())..];
        eprintln!(
            "{:4} s: {} writes with a p99 of {} ms, {} calls wait, {} errors so far",
            traffic.elapsed().as_secs(),
            new.len(),
            format_figure(p50_p99_max(new)[1]),
            traffic.pending_calls.get(),
            traffic.error_count()
        );
    }
}

fn seconds_since(start: Instant) -> Option<f64> {
    Some(start.elapsed().as_millis() as f64 / 1e3)
}
