//! The `loops` benchmark, which measures the CPU time that each thread of a voter spends on a
//! commit. With a core for each loop, the busiest loop limits the rate.

use crate::clients::{TOPIC, leader, load};
use crate::commands::CommonArguments;
use crate::measure::meter::thread_cpu_times;
use crate::measure::sweep::parse_seconds;
use crate::measure::{Outcome, Plan, output};
use crate::systems::Cluster;
use crate::systems::quorate::Quorum;
use serde::{Deserialize, Serialize};

const THREAD_LAYOUTS: [(&str, &[&str]); 3] = [
    ("fused", &["quorate.cores=fused"]),
    ("split", &["quorate.cores=split"]),
    (
        "split, 2 client loops",
        &["quorate.cores=split", "quorate.client.loops=2"],
    ),
];
const IN_FLIGHT: [usize; 3] = [1, 64, 1024];

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Duration of each run
    #[arg(long, default_value_t = 3.0, value_parser = parse_seconds)]
    seconds: f64,
    #[command(flatten)]
    common: CommonArguments,
}

/// The CPU time of a voter's threads per commit, in user space and in the kernel.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) layout: String,
    pub(crate) in_flight: usize,
    pub(crate) role: String,
    pub(crate) commits_per_s: f64,
    pub(crate) raft_us: Option<f64>,
    pub(crate) log_us: Option<f64>,
    /// The time of the busiest client loop.
    pub(crate) client_us: Option<f64>,
    /// The time of all other threads together, including the kernel's workers of io_uring.
    pub(crate) others_us: f64,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let mut rows = Vec::new();
    for (layout, settings) in THREAD_LAYOUTS {
        let setup = arguments.common.setup().with_settings(settings);
        let quorum = Quorum::start(setup.like_production())?;
        let servers = quorum.servers();
        for in_flight in IN_FLIGHT {
            let leader = leader::find(&servers, TOPIC)?.voter_index();
            let processes = quorum.process_ids();
            let roles = [
                ("leader", processes[leader]),
                ("follower", processes[(leader + 1) % 3]),
            ];
            let plan = Plan::closed_loop(in_flight, arguments.seconds).without_warm_up();
            let before = roles.map(|(_, process)| thread_cpu_times(process));
            let commits = load::run_on_servers(&servers, TOPIC, &plan)?.count() as f64;
            for ((role, process), before) in roles.into_iter().zip(before) {
                let commits_per_s = (commits / arguments.seconds).round();
                let mut row = Row {
                    layout: layout.to_owned(),
                    in_flight,
                    role: role.to_owned(),
                    commits_per_s,
                    ..Row::default()
                };
                for (thread, (name, micros)) in thread_cpu_times(process) {
                    let earlier = before.get(&thread).map_or(0.0, |(_, micros)| *micros);
                    row.add_thread_time(&name, (micros - earlier) / commits.max(1.0));
                }
                output::print_line(arguments.common.json, row.to_text());
                rows.push(row);
            }
        }
    }
    output::print_json(arguments.common.json, &rows)
}

impl Row {
    fn add_thread_time(&mut self, thread: &str, micros: f64) {
        let busiest = match thread {
            "raft" => &mut self.raft_us,
            "log" => &mut self.log_us,
            "client" => &mut self.client_us,
            _ => {
                self.others_us += micros;
                return;
            }
        };
        *busiest = Some(busiest.unwrap_or(0.0).max(micros));
    }

    fn to_text(&self) -> String {
        let threads = [
            ("raft", self.raft_us),
            ("log", self.log_us),
            ("client", self.client_us),
            ("others", Some(self.others_us)),
        ];
        let times = threads
            .into_iter()
            .filter_map(|(name, micros)| Some(format!("{name} {:.2} us", micros?)));
        format!(
            "{}, {} in flight, {}: {}",
            self.layout,
            self.in_flight,
            self.role,
            Vec::from_iter(times).join(", ")
        )
    }
}
