//! The report that compares a TLS listener with a plaintext one.

use super::Report;
use super::origin::Provenance;
use crate::commands::local_quorum::secured::Row;
use crate::measure::Outcome;
use crate::measure::table::{self, decimal};

const INTRODUCTION: &str = "\
# Encryption

This page compares an encrypted client listener (TLS 1.3) to a plain one of the same quorum.
It does not measure TLS between the voters, logins or ACLs.\n\n";

const METHOD: &str = "\
Both listeners get the same work in turns. A ratio is the median of the ratios of all rounds. The
voters and the client share the CPUs, so the rates include the work of both ends.\n\n";

/// Measures everything and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let rounds = report.full_or_quick("15", "1");
    let rows = report.measure::<Row>(&format!("secured --rounds {rounds} --seconds 0.4"))?;
    let origin = Provenance::now(report, "security")?;
    let mut text = INTRODUCTION.to_owned();
    text += &format!("{origin}\n\n{}\n{METHOD}", origin.rerun_command("security"));
    text += &table::from_rows(&rows, |row| {
        [
            ("figure", row.what.clone()),
            ("plain", decimal(row.plain, 0)),
            ("encrypted", decimal(row.encrypted, 0)),
            ("ratio", decimal(row.ratio, 2)),
            ("control: plain to plain", decimal(row.control, 2)),
        ]
    });
    Ok(text + &report.save_and_link_figures(&rows)?)
}
