//! The report that compares a secured quorum with an open one.

use super::Report;
use super::origin::Provenance;
use crate::commands::local_quorum::secured::Row;
use crate::measure::Outcome;
use crate::measure::table::{self, decimal};

const INTRODUCTION: &str = "\
# Security

This page compares a quorum with a secret to an open one. All its connections use TLS 1.3. Its
client logs in as a user who may write under 1,000 key prefixes, which the leader checks.\n\n";

const METHOD: &str = "\
Both quorums get the same work in turns. A ratio is the median of the ratios of all rounds. The
voters and the client share the CPUs, so the rates include the work of both ends.\n\n";

/// Returns the main result, if it has been measured.
pub(super) fn verdict(report: &Report<'_>) -> Outcome<Option<String>> {
    let rows: Vec<Row> = report.with_topic("security").read_figures()?;
    let [latency, rate, ..] = &rows[..] else {
        return Ok(None);
    };
    Ok(Some(format!(
        "**With TLS, logins and ACLs, a lone commit takes {} times as long**, and [the secured \
         quorum](security.md) reaches {} of the open one's rate.",
        decimal(latency.ratio, 2),
        decimal(rate.ratio, 2)
    )))
}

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
            ("open", decimal(row.plain, 0)),
            ("secured", decimal(row.encrypted, 0)),
            ("ratio", decimal(row.ratio, 2)),
            ("control: open to open", decimal(row.control, 2)),
        ]
    });
    Ok(text + &report.save_and_link_figures(&rows)?)
}
