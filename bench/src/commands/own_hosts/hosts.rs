//! The `hosts` benchmark, which measures a scratch quorum on three of the user's hosts.
//!
//! `remote` copies the binaries into a new directory on each host, and starts an `agent` there.
//! `fleet` runs voters and members of the floor through the agents, while this process generates
//! the load. `survey` compares the hosts. `page` builds the HTML, which is saved before each step,
//! so that the finished steps survive any end of this process.
//!
//! No cleanup depends on this process. When an agent's input ends or falls silent, the agent kills
//! its children, and the shell that started the agent removes the directory.

pub(crate) mod agent;
mod fleet;
mod page;
mod remote;
mod survey;

use super::flame;
use crate::clients::writers::Writers;
use crate::clients::{TOPIC, leader, load};
use crate::measure::latency::HistogramLog;
use crate::measure::machine::today;
use crate::measure::names::{FLOOR, QUORATE};
use crate::measure::output::format_us;
use crate::measure::statistics::{Spread, format_number};
use crate::measure::sweep::summary::{Load, Metric, PERCENTILES, Summary};
use crate::measure::sweep::{Subject, Sweep, SweepArguments};
use crate::measure::tasks::concurrently;
use crate::measure::{Outcome, Plan, table};
use clap::value_parser;
use fleet::{Fleet, ScratchQuorum};
use page::Page;
use quorate_testbed::own_quorate;
use remote::{RemoteHost, Target};
use serde_json::json;
use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Instant;
use survey::HostTimings;

const FLAMEGRAPH_CLIENTS: usize = 64;
const PEAK_CLIENTS: usize = 1024;
const PAGE_FILE: &str = "index.html";

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Three hosts, each with an existing directory on the disk to measure. The first one leads
    #[arg(required = true, num_args = 3, action = clap::ArgAction::Set, value_name = "HOST:DIR")]
    targets: Vec<Target>,
    /// Command prefix that runs a program on a host and passes standard input on. The host takes
    /// the place of {host}, or else follows the prefix
    #[arg(long, default_value = "ssh", value_name = "COMMAND")]
    via: String,
    /// IP addresses on which the three hosts listen. Default: those at which ssh reaches them
    #[arg(long, value_delimiter = ',', value_name = "IP,IP,IP")]
    addresses: Vec<IpAddr>,
    /// First of the 15 TCP ports that the hosts must accept from each other and from this machine
    #[arg(long, default_value_t = 19_590, value_parser = value_parser!(u16).range(1..=65_000))]
    base_port: u16,
    /// Directory for the page and the raw data: new, empty, or that of an unfinished run
    #[arg(long, default_value = "quorate-hosts", value_name = "DIR")]
    out: PathBuf,
    #[command(flatten)]
    method: SweepArguments,
    /// Additional setting for all voters. Can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Program of the voters. Default: `quorate` beside this program
    #[arg(long, value_name = "PATH")]
    quorate: Option<PathBuf>,
}

/// Two values of one setting, each with its name on the page.
struct Comparison {
    file_stem: &'static str,
    title: &'static str,
    explanation: &'static str,
    variants: [(&'static str, &'static str); 2],
}

const COMPARISONS: [Comparison; 2] = [
    Comparison {
        file_stem: "fetch",
        title: "Pipelined Fetch and the baseline pull",
        explanation: "A pipelined follower keeps four Fetch requests in flight. The baseline keeps \
                      one, as Kafka does. By default, a follower pipelines if its leader is \
                      distant or the load is high.",
        variants: [
            ("Quorate, pipelined", "fetch.pipeline.depth=4"),
            ("Quorate, baseline pull", "fetch.pipeline.depth=1"),
        ],
    },
    Comparison {
        file_stem: "loops",
        title: "Fused and split loops",
        explanation: "The raft loop and the log writer share a thread if they are fused. By \
                      default, they are split on hosts with at least four CPUs.",
        variants: [
            ("Quorate, fused", "quorate.cores=fused"),
            ("Quorate, split", "quorate.cores=split"),
        ],
    },
];

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let out = &arguments.out;
    if ![0, 3].contains(&arguments.addresses.len()) {
        return Err("--addresses needs one address for each of the three hosts".into());
    }
    let path = out.join(PAGE_FILE);
    let is_repeated = fs::read_to_string(&path).is_ok_and(|html| page::is_unfinished(&html));
    if !is_repeated
        && out
            .read_dir()
            .is_ok_and(|mut entries| entries.next().is_some())
    {
        return Err(format!("{} is not empty. Choose another --out", out.display()).into());
    }
    let program = arguments.quorate.clone().map_or_else(own_quorate, Ok)?;
    print_step(1, "Copying the binaries, and timing each disk and link");
    let mut hosts = Vec::new();
    for (index, target) in arguments.targets.iter().enumerate() {
        let address = arguments.addresses.get(index).copied();
        hosts.push(RemoteHost::connect(
            target,
            &arguments.via,
            address,
            &program,
        )?);
    }
    let fleet = Fleet::new(hosts, arguments.base_port, &arguments.set)?;
    fs::create_dir_all(out).map_err(|error| format!("cannot create {}: {error}", out.display()))?;
    if is_repeated {
        eprintln!("Replacing the unfinished run in {}", out.display());
        remove_results(out)?;
    }
    let names =
        [0, 1, 2].map(|index| format!("host {} ({})", index + 1, arguments.targets[index].host));
    let mut session = Session {
        arguments,
        fleet: &fleet,
        survey: HostTimings::measure_with_retries(|| fleet.time_disks_and_links(names.clone()))?,
        conclusions: Vec::new(),
        page: Page::default(),
    };
    for finding in session.survey.warnings() {
        eprintln!("{finding}");
    }
    eprintln!("{} is updated after each step", path.display());
    let outcome = session
        .measure()
        .map_err(|error| fleet.find_root_cause(&*error));
    let failure = outcome
        .as_ref()
        .err()
        .map(|cause| format!("ended early: {cause}"));
    session.save_page(failure.as_deref())?;
    println!("{}", path.display());
    Ok(outcome?)
}

/// Removes the data files of an earlier run, and leaves all other files alone.
fn remove_results(out: &Path) -> Outcome<()> {
    let sweeps = COMPARISONS.iter().map(|one| one.file_stem).chain(["load"]);
    let files = sweeps.flat_map(|name| ["csv", "hlog", "svg"].map(|kind| format!("{name}.{kind}")));
    let others = ["failover.csv", "leader.svg", "follower.svg"].map(str::to_owned);
    for path in files.chain(others).map(|file| out.join(file)) {
        if path.exists() {
            fs::remove_file(&path)
                .map_err(|error| format!("cannot remove {}: {error}", path.display()))?;
        }
    }
    Ok(())
}

/// Summarizes the closed loops of a sweep. Returns `None` unless it has Quorate and the floor.
fn summary_sentence(summary: &Summary<'_>) -> Option<String> {
    let latency = |system| {
        let millis = summary.best_result(system, (Load::Closed(1, 1), Metric::P50))?;
        Some(format_us(millis.median * 1e3))
    };
    let rate = summary.best_result(QUORATE, (Load::Closed(PEAK_CLIENTS, 1), Metric::Rate));
    let throughput = rate.map(|rate| {
        let rate = format_number(rate.median, 3);
        format!(" With {PEAK_CLIENTS} in flight, the quorum makes {rate} commits per second.")
    });
    Some(format!(
        "A single commit takes {}. The same disk and network work without a protocol takes {}.{}",
        latency(QUORATE)?,
        latency(FLOOR)?,
        throughput.unwrap_or_default()
    ))
}

fn print_step(number: usize, title: &str) {
    eprintln!("== Step {number} of 6: {title}");
}

struct Session<'a> {
    arguments: &'a Arguments,
    fleet: &'a Fleet,
    survey: HostTimings,
    /// The main results so far, as sentences for the top of the page.
    conclusions: Vec<String>,
    /// The sections of the steps so far.
    page: Page,
}

impl Session<'_> {
    fn measure(&mut self) -> Outcome<()> {
        let fleet = self.fleet;
        self.begin_step(2, "Quorate and the floor of these hosts")?;
        self.page.add_paragraph(
            "The floor does the disk and network work of a commit without any protocol. The \
             distance between both lines is what Quorate adds. The table shows the fastest floor \
             for each load: with blocking calls, or with one or two asynchronous writes in flight.",
        );
        if fleet.hosts.iter().any(|host| !host.info.has_uring) {
            self.page.add_paragraph(
                "On hosts without io_uring, both Quorate and the floor use threads for their \
                 asynchronous I/O. The last table names those hosts.",
            );
        }
        let quorum = fleet.start_quorum(0, None)?;
        let subjects = [
            Subject::new(FLOOR, |plan| fleet.run_floor("blocking", plan))
                .with_variant("(blocking)", Plan::has_one_client),
            Subject::new(FLOOR, |plan| fleet.run_floor("ring", plan))
                .with_variant("(ring)", |_| true),
            Subject::new(FLOOR, |plan| fleet.run_floor("overlap", plan))
                .with_variant("(overlapping)", |_| true),
            Subject::new(QUORATE, |plan| quorum.run(plan)),
        ];
        self.sweep_loads("load", &subjects)?;
        drop(subjects);
        drop(quorum);
        for (number, comparison) in (3..).zip(&COMPARISONS) {
            self.begin_step(number, comparison.title)?;
            self.page.add_paragraph(comparison.explanation);
            let mut subjects = Vec::new();
            for (slot, (name, setting)) in (0..).zip(comparison.variants) {
                let quorum = fleet.start_quorum(slot, Some(setting))?;
                subjects.push(Subject::new(name, move |plan| quorum.run(plan)));
            }
            self.sweep_loads(comparison.file_stem, &subjects)?;
        }
        self.begin_step(5, "Failover")?;
        let quorum = fleet.start_quorum(0, None)?;
        self.measure_failover(&quorum)?;
        self.begin_step(6, "Flamegraphs")?;
        self.record_flamegraphs(&quorum)
    }

    fn begin_step(&mut self, number: usize, title: &str) -> Outcome<()> {
        self.save_page(Some(&format!(
            "was interrupted in step {number} of 6, or is still in progress."
        )))?;
        print_step(number, title);
        self.page.add_heading(title);
        Ok(())
    }

    /// Replaces the page atomically with the conclusion, the steps so far and the method.
    fn save_page(&self, unfinished: Option<&str>) -> Outcome<()> {
        let mut page = Page::default();
        page.add_heading("Conclusion");
        let findings = self.survey.warnings();
        for finding in &findings {
            page.add_warning(finding);
        }
        page.add_paragraph(if findings.is_empty() {
            "No disk and no link is much slower than the others."
        } else {
            "A commit waits for two of the three hosts. So one slow follower may not show in the \
             commit latency until another host is down."
        });
        page.add_paragraph(&self.conclusions.join(" "));
        page.add_table(&self.survey.table());
        page.add_paragraph(
            "Each figure below is a median. If its runs differed, their range follows. A dash or a \
             missing point means that the load was out of reach, or that a run had too few samples \
             for that percentile.",
        );
        page.append(&self.page);
        self.describe_method(&mut page);
        let path = self.arguments.out.join(PAGE_FILE);
        let temporary = path.with_extension("tmp");
        fs::write(&temporary, page.into_html(unfinished))
            .and_then(|()| fs::rename(&temporary, &path))
            .map_err(|error| format!("cannot write {}: {error}", path.display()).into())
    }

    fn sweep_loads(&mut self, file: &str, subjects: &[Subject<'_>]) -> Outcome<()> {
        let path = |extension| self.arguments.out.join(file).with_extension(extension);
        let method = &self.arguments.method;
        let mut sweep = Sweep::new(method.rounds, method.seconds);
        sweep.histograms = HistogramLog::open(Some(&path("hlog")))?;
        sweep.run_closed_loop(subjects, 1, 1)?;
        sweep.run_closed_loop(subjects, PEAK_CLIENTS, 1)?;
        let closed = Summary(&sweep.runs).table();
        let closed_runs = sweep.runs.len();
        sweep.run_open_loops(&method.rates, subjects, 1)?;
        self.fleet.check_alive()?;
        table::write_rows(&path("csv"), &sweep.runs)?;
        let open = Summary(&sweep.runs[closed_runs..]);
        open.draw(&path("svg"), "Commit latency by offered load", &PERCENTILES)?;
        self.conclusions
            .extend(summary_sentence(&Summary(&sweep.runs)));
        self.page.add_table(&closed);
        self.page
            .embed_svg(&path("svg"), "commit latency by offered load")?;
        self.page
            .add_collapsed_table("The figures of this picture", &open.table());
        self.page
            .add_links(&[format!("{file}.csv"), format!("{file}.hlog")]);
        Ok(())
    }

    fn measure_failover(&mut self, quorum: &ScratchQuorum<'_>) -> Outcome<()> {
        let mut pauses = Vec::new();
        for round in 1..=self.arguments.method.rounds {
            let mut writers = Writers::start(&quorum.servers(), 256)?;
            writers.wait_for_commit(1)?;
            let start = Instant::now();
            quorum.kill(0)?;
            let change = writers.wait_for_new_leader(1, start)?;
            drop(writers);
            let pause = change
                .resumed_at
                .saturating_duration_since(change.paused_at);
            eprintln!("round {round}: no commit for {pause:.1?}");
            pauses.push(pause.as_micros() as f64 / 1e3);
            quorum.start(0)?;
            quorum.lead_from_first_host()?;
        }
        let rows = Vec::from_iter(pauses.iter().map(|pause| json!({ "pause_ms": pause })));
        table::write_columns(&self.arguments.out.join("failover.csv"), "pause_ms", &rows)?;
        let pause = Spread::new(pauses);
        self.conclusions.extend(pause.map(|millis| {
            let pause = format_us(millis.median * 1e3);
            format!("Commits pause for {pause} when the leader is killed.")
        }));
        self.page.add_paragraph(&format!(
            "When the leader's process was killed, {} ms passed between its last commit and the \
             next leader's first one. A client was already connected to each voter. A host that \
             hangs or loses power takes longer to detect, because its connections stay open.",
            Spread::table_cell(pause)
        ));
        self.page.add_links(&["failover.csv".to_owned()]);
        Ok(())
    }

    fn record_flamegraphs(&mut self, quorum: &ScratchQuorum<'_>) -> Outcome<()> {
        let leader = leader::find(&quorum.servers(), TOPIC)?;
        let plan = Plan::closed_loop(FLAMEGRAPH_CLIENTS, 0.7);
        let seconds = (2.0 * self.arguments.method.seconds).clamp(1.0, 10.0);
        for (index, role) in ["leader", "follower"].into_iter().enumerate() {
            match concurrently(
                |is_profiling| load::repeat_while(&leader, &plan, is_profiling),
                |_| quorum.profile(index, seconds),
            ) {
                Ok((_, stacks)) => {
                    let file = format!("{role}.svg");
                    let title = format!("The {role}, with {FLAMEGRAPH_CLIENTS} commits in flight");
                    let path = self.arguments.out.join(&file);
                    flame::render(&stacks, &title, &path)?;
                    self.page.embed_svg(&path, &title)?;
                    self.page.add_links(&[file]);
                }
                Err(error) => {
                    let text = format!("There is no flamegraph of the {role}. {error}");
                    eprintln!("{text}");
                    self.page.add_paragraph(&text);
                }
            }
        }
        self.fleet.check_alive()
    }

    fn describe_method(&self, page: &mut Page) {
        let SweepArguments {
            rounds, seconds, ..
        } = self.arguments.method;
        let hosts = &self.fleet.hosts;
        page.add_heading("Hosts and method");
        let mut table = table::with_headings(&["host", "address", "directory", "I/O", "machine"]);
        for (host, target) in hosts.iter().zip(&self.arguments.targets) {
            let engine = if host.info.has_uring {
                "io_uring"
            } else {
                "threads"
            };
            table.push(vec![
                target.host.clone(),
                host.address.to_string(),
                target.dir.clone(),
                engine.to_owned(),
                host.info.machine.clone(),
            ]);
        }
        page.add_table(&table);
        let changes = String::from_iter(
            self.arguments
                .set
                .iter()
                .map(|setting| format!(", and for {setting}")),
        );
        page.add_paragraph(&format!(
            "Measured on {} with {}. The voters had the defaults of quorate start, except for a \
             retention of {} MiB, which excludes conditional writes{changes}. The first host was \
             made the leader.",
            today(),
            hosts[0].info.version,
            fleet::RETENTION_BYTES >> 20
        ));
        page.add_paragraph(&format!(
            "Runs for each figure: {rounds}, of {seconds} s each. The compared systems took turns. \
             Under an offered load, latency counts from the time at which a commit was due."
        ));
        page.add_paragraph(
            "One thread on the machine that ran the command sent records of 256 bytes over one \
             connection. So all latencies include the round trip from there to the leader, and \
             that thread can limit the highest rate.",
        );
    }
}
