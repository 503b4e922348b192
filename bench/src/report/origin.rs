//! Records the date, machine and software versions of a measurement.

use super::Report;
use quorate_engine::start::flush_probe::device_of;
use quorate_storage::check_data_dir;
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::path::Path;
use std::process::Command;
use std::{fmt, fs};

/// The date, machine and software versions with which one part of a report was measured.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Origin {
    pub(super) part: String,
    pub(super) date: String,
    /// The Git commit of the Quorate source.
    pub(super) commit: String,
    /// Versions of other systems that took part.
    pub(super) others: String,
    /// `log.flush.method` that `quorate format` chose; empty where it does not matter.
    pub(super) flush_method: String,
    pub(super) machine: String,
}

impl Origin {
    /// Describes a measurement of `part` on the current machine and commit.
    pub(super) fn now(report: &Report<'_>, part: &str) -> Result<Self, Box<dyn Error>> {
        Ok(Self {
            part: part.to_owned(),
            date: report.arguments.date.clone(),
            commit: commit(),
            others: String::new(),
            flush_method: String::new(),
            machine: machine(&report.arguments.dir)?,
        })
    }

    /// Returns a Markdown code block with the command that reproduces the report.
    pub(super) fn command(&self, words: &str) -> String {
        command(&format!("-- report {words} --date {}", self.date))
    }
}

/// Returns a Markdown code block that runs `quorate-bench` through cargo with `arguments`.
pub(super) fn command(arguments: &str) -> String {
    format!("```sh\ncargo run --release -p quorate-bench {arguments}\n```\n")
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Measured on {} with commit {}", self.date, self.commit)?;
        if !self.others.is_empty() {
            write!(f, ", {}", self.others)?;
        }
        write!(f, ". Machine: {}.", self.machine)?;
        if !self.flush_method.is_empty() {
            let method = &self.flush_method;
            write!(f, " `quorate format` chose `log.flush.method={method}`.")?;
        }
        Ok(())
    }
}

/// Describes the CPU, memory and kernel, and the disk that holds `dir`.
fn machine(dir: &Path) -> Result<String, Box<dyn Error>> {
    let device = device_of(dir)?;
    let queue = |name: &str| {
        let path = format!("/sys/dev/block/{device}/queue/{name}");
        // A partition has the queue of its disk.
        let of_disk = format!("/sys/dev/block/{device}/../queue/{name}");
        read(&path)
            .or_else(|| read(&of_disk))
            .unwrap_or("unknown".into())
    };
    let name = fs::canonicalize(format!("/sys/dev/block/{device}")).unwrap_or_default();
    let name = name.file_name().unwrap_or_default().display();
    let journal = match read(&format!("/sys/fs/ext4/{name}/journal_task")).as_deref() {
        Some("<none>") => " without a journal",
        Some(_) => " with a journal",
        None => "",
    };
    Ok(format!(
        "{} CPUs ({}), {} GiB, Linux {}; {}{journal}, write cache {}, FUA {}, scheduler {}",
        std::thread::available_parallelism()?.get(),
        processor(),
        memory_gib().unwrap_or_default(),
        read("/proc/sys/kernel/osrelease").unwrap_or("unknown".into()),
        check_data_dir(dir)?.fs_kind,
        queue("write_cache"),
        queue("fua"),
        queue("scheduler"),
    ))
}

/// Describes the CPU, including family, model and stepping because one name can cover several
/// generations.
fn processor() -> String {
    let field = |name| field("/proc/cpuinfo", name).unwrap_or("unknown".into());
    format!(
        "{}, family {} model {} stepping {}",
        field("model name"),
        field("cpu family"),
        field("model"),
        field("stepping")
    )
}

fn read(path: &str) -> Option<String> {
    fs::read_to_string(path)
        .ok()
        .map(|text| text.trim().to_owned())
}

/// Returns the first value of `key` in a file of `key : value` lines.
fn field(path: &str, key: &str) -> Option<String> {
    let text = read(path)?;
    let mut fields = text.lines().filter_map(|line| line.split_once(':'));
    let (_, value) = fields.find(|(name, _)| name.trim() == key)?;
    Some(value.trim().to_owned())
}

fn memory_gib() -> Option<u64> {
    let total = field("/proc/meminfo", "MemTotal")?;
    let kib: u64 = total.split_whitespace().next()?.parse().ok()?;
    Some(kib.div_ceil(1 << 20))
}

/// Returns the Git commit checked out in the current directory, or "unknown".
fn commit() -> String {
    let output = Command::new("git")
        .args(["rev-parse", "--short", "HEAD"])
        .output();
    let name = output.ok().filter(|output| output.status.success());
    let name = name.and_then(|output| String::from_utf8(output.stdout).ok());
    name.map_or("unknown".into(), |name| name.trim().to_owned())
}

/// Returns the names and versions of the etcd and NATS binaries in `directory`.
pub(super) fn versions(directory: &Path) -> Vec<String> {
    let programs = [
        ("etcd", "etcd", "etcd Version: "),
        ("NATS", "nats-server", "nats-server: v"),
    ];
    let programs = programs.into_iter().filter_map(|(name, file, prefix)| {
        let output = Command::new(directory.join(file))
            .arg("--version")
            .output()
            .ok()?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let version = text.lines().next()?.strip_prefix(prefix)?;
        Some(format!("{name} {version}"))
    });
    programs.collect()
}
