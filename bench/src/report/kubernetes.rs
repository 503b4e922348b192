//! The report on the load of Kubernetes: runs its parts within a fixed time.
//!
//! `parts` lists them, and `page` writes the text from their CSV files.

mod page;
pub(super) mod parts;

use super::Report;
use super::origin::{Origin, versions};
use crate::key_calls::Outcome;
use crate::kubernetes::arguments::System;
use crate::kubernetes::figures::Figures;
use crate::kubernetes::timeline::write_csv;
use clap::ValueEnum;
use parts::{Part, SYSTEMS};
use serde::de::DeserializeOwned;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

/// The time budget for the whole report, in seconds. Cleanup may add a few more.
const BUDGET_S: f64 = 1290.0;
const LIMIT_MIN_S: f64 = 30.0;

pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let (arguments, start) = (report.arguments, Instant::now());
    let is_wanted = |part: &Part| {
        let named = &arguments.kubernetes_part;
        !arguments.redraw && (named.is_empty() || named.contains(part))
    };
    let due = Vec::from_iter(Part::value_variants().iter().copied().filter(is_wanted));
    let origins_path = report.file_path("parts", "csv");
    let mut origins: Vec<Origin> = read(&origins_path)?;
    if !due.is_empty() {
        check_programs(report)?;
    }
    for (index, &part) in due.iter().enumerate() {
        // Reserve time for the later parts. The first system gets half of the remainder, and the
        // second gets whatever is left after that.
        let reserved: f64 = due[index + 1..].iter().map(|part| part.seconds()).sum();
        let rows = [(SYSTEMS[0], 0.5), (SYSTEMS[1], 1.0)].map(|(system, share)| {
            let left = BUDGET_S - start.elapsed().as_secs_f64() - reserved;
            let limit = (share * left).clamp(LIMIT_MIN_S, part.seconds_max());
            measure(report, part, system, limit as u32)
        });
        write_csv(&report.file_path(&part.name(), "csv"), &rows.concat())?;
        let mut others = versions(&arguments.peers_dir).into_iter();
        origins.retain(|origin| origin.part != part.name());
        origins.push(Origin {
            others: others
                .find(|one| one.starts_with("etcd"))
                .unwrap_or_default(),
            ..Origin::now(report, &part.name())?
        });
        write_csv(&origins_path, &origins)?;
        eprintln!(
            "{}: done after {} s",
            part.name(),
            start.elapsed().as_secs()
        );
    }
    let rows = |part: &Part| Ok((*part, read(&report.file_path(&part.name(), "csv"))?));
    let parts = Part::value_variants().iter().map(rows);
    page::write(report, &parts.collect::<Outcome<Vec<_>>>()?, &origins)
}

/// Checks that the required binaries exist, so that a missing one is not reported as a failure of
/// that system.
fn check_programs(report: &Report<'_>) -> Outcome<()> {
    if !cfg!(feature = "peers") {
        return Err("this report needs a build with `--features peers`".into());
    }
    crate::processes::peer_file(&report.arguments.peers_dir, "etcd")?;
    let ours = std::env::current_exe()?.with_file_name("quorate-etcd");
    let advice = "Build it with `cargo build --release -p quorate-etcd`";
    match ours.exists() {
        true => Ok(()),
        false => Err(format!("{} does not exist. {advice}", ours.display()).into()),
    }
}

/// Reads the rows of a CSV file. A missing file yields no rows.
fn read<T: DeserializeOwned>(path: &Path) -> Outcome<Vec<T>> {
    if !path.exists() {
        return Ok(Vec::new());
    }
    let rows = csv::Reader::from_path(path)?.into_deserialize();
    let rows = rows.collect::<Result<_, _>>();
    Ok(rows.map_err(|error| format!("{}: {error}. Measure it again", path.display()))?)
}

/// Runs one part on one system in a subprocess, so that its memory is released afterwards. A
/// failure is returned as a row.
fn measure(report: &Report<'_>, part: Part, system: System, limit_seconds: u32) -> Vec<Figures> {
    let (arguments, name) = (report.arguments, part.name_with(system));
    let run = || -> Outcome<Vec<Figures>> {
        let (flags, own) = (part.flags(arguments.quick), part.flags_of(system));
        let words = format!("kubernetes --system {} {flags}{own}", system.name());
        eprintln!("quorate-bench {words} --limit-seconds {limit_seconds}");
        let out = report.file_path(&name, "svg");
        // A run that fails early must not show the plot of an earlier one.
        let _ = (
            fs::remove_file(&out),
            fs::remove_file(out.with_extension("csv")),
        );
        let mut command = Command::new(std::env::current_exe()?);
        command.args(words.split_whitespace()).arg("--json");
        command.arg(format!("--limit-seconds={limit_seconds}"));
        command.arg("--out").arg(out.with_extension(""));
        command.arg("--dir").arg(&arguments.dir);
        command.arg("--peers-dir").arg(&arguments.peers_dir);
        let output = command.stderr(Stdio::inherit()).output()?;
        let rows = serde_json::from_slice(&output.stdout);
        Ok(rows.map_err(|_| format!("the run has ended without figures ({})", output.status))?)
    };
    run().unwrap_or_else(|error| {
        vec![Figures {
            system: system.name().to_owned(),
            failure: Some(error.to_string()),
            ..Figures::default()
        }]
    })
}
