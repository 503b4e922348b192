//! Runs the commands that compare this build with etcd.

use super::Report;
use super::origin::{Provenance, commit_of, etcd_version};
use crate::measure::{Outcome, table};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::Path;

/// Runs the command that has the name of the report. Stores its rows in the CSV file `data`, and
/// their origin beside it.
pub(super) fn measure<Row: Serialize + DeserializeOwned>(
    report: &Report<'_>,
    quick_flags: &str,
    data: &str,
) -> Outcome<()> {
    let arguments = report.arguments;
    let mut origin = Provenance::now(report, report.topic)?;
    let mut others = Vec::from_iter(etcd_version(&arguments.peers_dir));
    let mut flags = vec![report.peers_flag()];
    if let Some(program) = &arguments.quorate {
        flags.push(format!("--quorate={program}"));
        origin.commit = commit_of(Path::new(program));
    }
    if cfg!(debug_assertions) {
        others.push("a debug build of the clients".to_owned());
    }
    origin.others = others.join(", ");
    let line = format!("{} {}", report.topic, report.full_or_quick("", quick_flags));
    let rows: Vec<Row> = report.run_json(&line, &flags)?;
    table::write_rows(&report.file_path(data, "csv"), &rows)?;
    origin.save(report, &mut Vec::new())
}
