//! The report on the load of Kubernetes.
//!
//! `parts` lists them, and `page` writes the text from their CSV files.

mod page;
pub(super) mod parts;

use super::Report;
use super::origin::{Provenance, etcd_version};
use crate::commands::comparisons::kubernetes::arguments::System;
use crate::commands::comparisons::kubernetes::figures::RunResult;
use crate::measure::Outcome;
use crate::measure::table::{read_rows, write_rows};
use crate::systems::etcd;
use clap::ValueEnum;
use parts::{Part, SYSTEMS};
use std::fs;
use std::time::{Duration, Instant};

/// The pause before each run. A virtual machine can stall for seconds after the previous run has
/// freed gigabytes of memory, which would count against the system that runs next.
const PAUSE_BEFORE_RUN: Duration = Duration::from_secs(20);

pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let arguments = report.arguments;
    let start = Instant::now();
    let mut origins: Vec<Provenance> = read_rows(&report.file_path("parts", "csv"))?;
    let is_wanted = |part: &Part| {
        let named = &arguments.kubernetes_part;
        !arguments.redraw
            && (named.is_empty() || named.contains(part))
            && !report.has_measured(&origins, &part.name())
    };
    let due = Vec::from_iter(Part::value_variants().iter().copied().filter(is_wanted));
    if !due.is_empty() {
        // A missing binary must not be reported as a failure of that system.
        for system in SYSTEMS {
            etcd::binary_path(system.name(), &arguments.peers_dir)?;
        }
    }
    for part in due {
        let rows = SYSTEMS.map(|system| measure(report, part, system));
        write_rows(&report.file_path(&part.name(), "csv"), &rows.concat())?;
        let mut origin = Provenance::now(report, &part.name())?;
        origin.others = etcd_version(&arguments.peers_dir).unwrap_or_default();
        origin.save(report, &mut origins)?;
        eprintln!(
            "{}: done after {} s",
            part.name(),
            start.elapsed().as_secs()
        );
    }
    let rows = |part: &Part| Ok((*part, read_rows(&report.file_path(&part.name(), "csv"))?));
    let parts = Part::value_variants().iter().map(rows);
    let parts = parts.collect::<Outcome<Vec<_>>>()?;
    Ok(page::write(report, &parts, &origins))
}

/// Runs one part on one system in a subprocess, so that its memory is released afterwards. A
/// failure is returned as a row.
fn measure(report: &Report<'_>, part: Part, system: System) -> Vec<RunResult> {
    if !report.arguments.quick {
        std::thread::sleep(PAUSE_BEFORE_RUN);
    }
    let limit_seconds = part.seconds_max();
    let arguments = report.arguments;
    let name = part.file_stem(system);
    let run = || -> Outcome<Vec<RunResult>> {
        let flags = part.flags(arguments.quick);
        let own = part.system_flags(system);
        let words = format!("kubernetes --system {} {flags}{own}", system.name());
        let out = report.out_dir().join(format!("kubernetes-{name}"));
        // A run that fails early must not show the plot of an earlier one.
        let _ = ["svg", "csv"].map(|extension| fs::remove_file(report.file_path(&name, extension)));
        let flags = [
            format!("--limit-seconds={limit_seconds}"),
            format!("--out={}", out.display()),
            report.peers_flag(),
        ];
        let output = report.subcommand(&words, &flags)?.output()?;
        report.move_attachments_to_subdirectories()?;
        let rows = serde_json::from_slice(&output.stdout);
        Ok(rows.map_err(|_| format!("the run has ended without figures ({})", output.status))?)
    };
    run().unwrap_or_else(|error| {
        vec![RunResult {
            system: system.name().to_owned(),
            failure: Some(error.to_string()),
            ..RunResult::default()
        }]
    })
}
