//! The `report` subcommand, which runs benchmarks and writes Markdown pages with their raw data in
//! `data/` and their plots in `plots/`.
//!
//! Most measurements run this binary again with `--json`. Each topic has a module that turns the
//! output into a page. `origin` records where and when results were measured.

mod calls;
mod contenders;
mod defects;
mod etcd;
mod failover;
mod fleet;
mod http;
mod keys;
mod kubernetes;
mod libraries;
mod origin;
mod performance;
mod readers;
mod security;

use crate::commands::local_quorum::failover::defect::Defect;
use crate::measure::Outcome;
use crate::measure::machine::today;
use crate::measure::rounds::RoundResults;
use origin::Provenance;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The default output directory. Quick reports use another one, so that they do not overwrite
/// published results.
const PUBLISHED_DIR: &str = "perf-reports";
const QUICK_REPORT_DIR: &str = "target/perf-reports";

/// The pages of `report all`.
const PAGES: [&str; 12] = [
    "performance",
    "etcd",
    "kubernetes",
    "libraries",
    "failover",
    "defects",
    "readers",
    "fleet",
    "keys",
    "http",
    "calls",
    "security",
];

const TOPICS: [&str; 13] = [
    "all",
    "performance",
    "failover",
    "defects",
    "readers",
    "fleet",
    "security",
    "keys",
    "http",
    "calls",
    "libraries",
    "etcd",
    "kubernetes",
];

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The report. `all` writes all pages
    #[arg(value_parser = TOPICS, default_value = "performance")]
    topic: String,
    /// Directory for the report. Default: perf-reports, with --quick target/perf-reports
    #[arg(long)]
    out: Option<PathBuf>,
    /// Directory for the logs that are measured; it must be on the disk in question
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Measure only these parts of the performance report; the others keep their figures
    #[arg(long, value_delimiter = ',')]
    part: Vec<performance::Part>,
    /// The same for the report `kubernetes`
    #[arg(long, value_delimiter = ',', value_name = "PART")]
    kubernetes_part: Vec<kubernetes::parts::Part>,
    /// The same for the report `defects`, whose parts are the values of `failover --defect`
    #[arg(long, value_delimiter = ',', hide_possible_values = true)]
    defect: Vec<Defect>,
    /// Measure nothing, and write the report `performance`, `kubernetes`, `defects`, `readers` or
    /// `fleet` again from its CSV files
    #[arg(long, conflicts_with_all = ["part", "kubernetes_part", "defect"])]
    redraw: bool,
    /// Skip the pages and parts that have already been measured with this commit
    #[arg(long)]
    resume: bool,
    /// Measure each part for a few seconds only, to see that everything works
    #[arg(long)]
    quick: bool,
    /// Directory into which `bench/peers/get` put the other systems
    #[arg(long, default_value = "target/peers")]
    peers_dir: PathBuf,
    /// Program of the voters, for the reports `keys`, `defects`, `readers` and `fleet`. Default:
    /// `quorate` beside this program
    #[arg(long, value_name = "PATH")]
    quorate: Option<String>,
    /// Program of quorate-etcd, for the report `defects`. Default: the one beside this program
    #[arg(long, value_name = "PATH")]
    quorate_etcd: Option<PathBuf>,
    /// Program of etcd, for the report `defects`. Default: the one in --peers-dir
    #[arg(long, value_name = "PATH")]
    etcd: Option<PathBuf>,
    /// Date of the measurement, which the report shows
    #[arg(long, value_name = "YYYY-MM-DD", default_value_t = today())]
    date: String,
}

/// Writes a report, and prints the path of its page.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let topic = &*arguments.topic;
    if arguments.quorate.is_some() && !matches!(topic, "keys" | "defects" | "readers" | "fleet") {
        let error = "only `keys`, `defects`, `readers` and `fleet` take --quorate. Leave it out";
        return Err(error.into());
    }
    let names_member = arguments.quorate_etcd.is_some() || arguments.etcd.is_some();
    if names_member && arguments.topic != "defects" {
        let error = "only the report `defects` takes --quorate-etcd and --etcd. Leave them out";
        return Err(error.into());
    }
    if arguments.topic != "all" {
        return write(Report {
            arguments,
            topic: &arguments.topic,
        });
    }
    let mut failures = Vec::new();
    for (number, topic) in (1..).zip(PAGES) {
        eprintln!("page {number} of {}: {topic}", PAGES.len());
        failures.extend(
            write(Report { arguments, topic })
                .err()
                .map(|error| format!("{topic}: {error}")),
        );
    }
    if failures.is_empty() {
        Ok(())
    } else {
        Err(failures.join("; ").into())
    }
}

fn write(report: Report<'_>) -> Outcome<()> {
    fs::create_dir_all(report.out_dir().join("data"))?;
    fs::create_dir_all(report.out_dir().join("plots"))?;
    let path = report.out_dir().join(format!("{}.md", report.topic));
    let has_parts = matches!(report.topic, "performance" | "kubernetes");
    let is_current = || {
        fs::read_to_string(&path).is_ok_and(|page| page.contains(&origin::current_build_phrase()))
    };
    let keeps_page = if report.arguments.redraw {
        match report.topic {
            "defects" => !defects::has_data(&report),
            "readers" => !readers::has_data(&report),
            "fleet" => !fleet::has_data(&report),
            _ => true,
        }
    } else {
        report.arguments.resume && is_current()
    };
    if !has_parts && keeps_page {
        eprintln!("{} keeps its figures", path.display());
        return Ok(());
    }
    if has_parts {
        report.move_attachments_to_subdirectories()?;
    }
    let mut missed = Vec::new();
    let text = match report.topic {
        "performance" => performance::write(&report, &mut missed)?,
        "security" => security::write(&report)?,
        "libraries" => libraries::write(&report)?,
        "etcd" => etcd::write(&report)?,
        "kubernetes" => kubernetes::write(&report)?,
        "keys" => keys::write(&report)?,
        "http" => http::write(&report)?,
        "calls" => calls::write(&report)?,
        "defects" => defects::write(&report)?,
        "readers" => readers::write(&report)?,
        "fleet" => fleet::write(&report)?,
        _ => failover::write(&report)?,
    };
    fs::write(&path, text)?;
    if report.topic != "performance" {
        performance::update_front_page(&report)?;
    }
    println!("{}", path.display());
    if missed.is_empty() {
        Ok(())
    } else {
        Err(format!("these parts keep their old figures: {}", missed.join("; ")).into())
    }
}

struct Report<'a> {
    arguments: &'a Arguments,
    topic: &'a str,
}

impl Report<'_> {
    fn with_topic(&self, topic: &'static str) -> Self {
        Self { topic, ..*self }
    }

    /// Returns whether a resumed report already has `part`.
    fn has_measured(&self, origins: &[Provenance], part: &str) -> bool {
        self.arguments.resume
            && origins
                .iter()
                .any(|origin| origin.part == part && origin.commit == origin::git_commit())
    }

    fn out_dir(&self) -> &Path {
        let default = if self.arguments.quick {
            QUICK_REPORT_DIR
        } else {
            PUBLISHED_DIR
        };
        self.arguments.out.as_deref().unwrap_or(Path::new(default))
    }

    /// Returns the relative path of one of the page's attachments, for use in links.
    fn file_link(&self, what: &str, extension: &str) -> String {
        let subdirectory = if extension == "svg" { "plots" } else { "data" };
        format!("{subdirectory}/{}-{what}.{extension}", self.topic)
    }

    /// Moves the attachments that lie next to the page, where the `kubernetes` command writes them.
    /// An attachment that is already in its subdirectory is never replaced.
    fn move_attachments_to_subdirectories(&self) -> Outcome<()> {
        for file in fs::read_dir(self.out_dir())?.flatten() {
            let name = file.file_name().to_string_lossy().into_owned();
            if let Some(rest) = name.strip_prefix(&format!("{}-", self.topic))
                && let Some((what, extension @ ("csv" | "hlog" | "svg"))) = rest.rsplit_once('.')
                && !self.file_path(what, extension).exists()
            {
                fs::rename(file.path(), self.file_path(what, extension))?;
            }
        }
        Ok(())
    }

    /// Returns the path of one of the page's attachments, such as a CSV file or plot.
    fn file_path(&self, what: &str, extension: &str) -> PathBuf {
        self.out_dir().join(self.file_link(what, extension))
    }

    /// Returns `short` for a `--quick` report, and `long` otherwise.
    fn full_or_quick<'a>(&self, long: &'a str, short: &'a str) -> &'a str {
        if self.arguments.quick { short } else { long }
    }

    /// Returns the paragraph that marks the page of a `--quick` report.
    fn quick_notice(&self) -> &'static str {
        self.full_or_quick(
            "",
            "**This is a quick report. It only shows that each part runs.**\n\n",
        )
    }

    /// Runs a comparison with other systems, and keeps its output as the page's raw data.
    fn measure_rounds(&self, line: &str) -> Outcome<RoundResults> {
        let figures: Value = self.run_json(line, &[self.peers_flag()])?;
        self.save_json("rounds", &figures)?;
        Ok(serde_json::from_value(figures)?)
    }

    fn save_json(&self, what: &str, figures: &impl Serialize) -> Outcome<()> {
        let text = serde_json::to_string_pretty(figures)? + "\n";
        Ok(fs::write(self.file_path(what, "json"), text)?)
    }

    /// Returns the figures that [`Self::save_and_link_figures`] has stored, or none.
    fn read_figures<T: DeserializeOwned>(&self) -> Outcome<Vec<T>> {
        let path = self.file_path("figures", "json");
        if !path.exists() {
            return Ok(Vec::new());
        }
        Ok(serde_json::from_slice(&fs::read(path)?)?)
    }

    /// Stores all figures of a page in one file, and returns a paragraph that links to that file.
    fn save_and_link_figures(&self, figures: &impl Serialize) -> Outcome<String> {
        self.save_json("figures", figures)?;
        let link = self.file_link("figures", "json");
        Ok(format!("\n[One file]({link}) has the data of this page.\n"))
    }

    fn peers_flag(&self) -> String {
        format!("--peers-dir={}", self.arguments.peers_dir.display())
    }

    /// Runs this program with the words of `line`, and returns its rows.
    fn measure<T: DeserializeOwned>(&self, line: &str) -> Outcome<Vec<T>> {
        self.run_json(line, &[])
    }

    /// Prepares this program with the words of `line`, and with `flags`, which may contain spaces.
    fn subcommand(&self, line: &str, flags: &[String]) -> Outcome<Command> {
        eprintln!("quorate-bench {line} {}", flags.join(" "));
        let mut command = Command::new(std::env::current_exe()?);
        command.args(line.split_whitespace()).args(flags);
        command.args(["--json", "--dir"]).arg(&self.arguments.dir);
        command.stderr(Stdio::inherit());
        Ok(command)
    }

    /// Runs a [`Self::subcommand`], and parses its output.
    fn run_json<T: DeserializeOwned>(&self, line: &str, flags: &[String]) -> Outcome<T> {
        let output = self.subcommand(line, flags)?.output()?;
        if !output.status.success() {
            return Err(format!("{line} failed: {}", output.status).into());
        }
        Ok(serde_json::from_slice(&output.stdout)?)
    }
}
