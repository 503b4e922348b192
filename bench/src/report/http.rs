//! The report on the HTTP API.

use super::Report;
use super::keys::{call_table, ratio_table};
use super::origin::{Provenance, cargo_command, etcd_version};
use crate::commands::comparisons::keys::{
    CLIENT_GET, CLIENT_PUT, FOLLOWER_HTTP_GET, FOLLOWER_HTTP_PUT, GATEWAY_GET, GATEWAY_PUT,
    HTTP_GET, HTTP_PUT, Row,
};
use crate::measure::Outcome;

const INTRODUCTION: &str = "\
# The HTTP API

This page compares puts and gets of [the HTTP API](../docs/http.md) with those of the Rust client
and of etcd's JSON gateway. Below 1, a ratio of p50 is a gain, and a ratio of rates is a loss.\n\n";

const METHOD: &str = "\
The method is that of [the calls by key](keys.md#calls). Under load, each of 64 callers has its own
connection and one request in flight, while those of the Rust client share one `Client`. etcd's
callers talk to its leader. Both systems run without TLS and logins.\n";

const COMPARED_CALLS: [(&str, &str); 8] = [
    (HTTP_PUT, CLIENT_PUT),
    (FOLLOWER_HTTP_PUT, CLIENT_PUT),
    (HTTP_GET, CLIENT_GET),
    (FOLLOWER_HTTP_GET, CLIENT_GET),
    (HTTP_PUT, GATEWAY_PUT),
    (FOLLOWER_HTTP_PUT, GATEWAY_PUT),
    (HTTP_GET, GATEWAY_GET),
    (FOLLOWER_HTTP_GET, GATEWAY_GET),
];

/// Measures everything and returns the page.
pub(super) fn write(report: &Report<'_>) -> Outcome<String> {
    let rounds = report.full_or_quick("8", "1");
    let seconds = report.full_or_quick("0.6", "0.3");
    let line = format!("keys --http --rounds {rounds} --seconds {seconds}");
    let calls: Vec<Row> = report.run_json(&line, &[report.peers_flag()])?;
    let origin = Provenance {
        others: etcd_version(&report.arguments.peers_dir).unwrap_or_default(),
        ..Provenance::now(report, "http")?
    };
    let command = cargo_command(&format!(
        "--features peers -- report http --date {}",
        origin.date
    ));
    Ok(format!(
        "{INTRODUCTION}{}\n{origin}\n\nRun `bench/peers/get` first.\n\n{command}\n{}\n\
         Each figure has {rounds} rounds of {seconds} s, each after a warm-up.\n{METHOD}{}",
        ratio_table(&calls, &COMPARED_CALLS, "64 in flight: rate"),
        call_table(&calls, "64 in flight: calls/s"),
        report.save_and_link_figures(&calls)?,
    ))
}
