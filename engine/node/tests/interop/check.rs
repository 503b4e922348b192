//! Assertions about a client's output that apply to every client.

use crate::common::Record;
use std::collections::{BTreeSet, HashMap};

/// Lowercase phrases that clients log when they cannot parse a response, or when a node rejects an
/// API version that it has advertised (error 35).
const FAULTS: &[&str] = &[
    "parse fail",
    "parse error",
    "protouflow",
    "protoerr",
    "underflow",
    "malformed",
    "unsupported_version",
    "unsupportedversion",
    "apiversionrequest failed",
    "retrying with v0",
    "downgrading",
    "errorcode=35",
    "error_code=35",
    "\"errorcode\":35",
    "schemaexception",
    "error reading field",
    "unable to decode",
    "decodeerror",
    "rangeerror",
    "does not match request",
    "do not match",
];

/// Harmless log messages that contain one of the phrases in [`FAULTS`].
const NO_FAULTS: &[&str] = &[
    // The Java client logs this if no node offers telemetry.
    "UnsupportedVersionException: The node does not support GET_TELEMETRY_SUBSCRIPTIONS",
];

/// Asserts that a client's debug log contains `api_versions` and reports no protocol error.
pub fn assert_log_clean(log: &str, api_versions: &str) {
    assert!(log.contains(api_versions), "no debug log of {api_versions}");
    for line in log
        .lines()
        .filter(|line| !NO_FAULTS.iter().any(|known| line.contains(known)))
    {
        let lower = line.to_lowercase();
        let fault = FAULTS.iter().find(|fault| lower.contains(*fault));
        assert_eq!(fault, None, "in a client's log: {line}");
    }
}

/// The acknowledged values and their offsets, in the order in which a producer printed them.
pub struct Report(Vec<(String, i64)>);

impl Report {
    /// Parses a producer's output. Panics on a line that is not an acknowledgement.
    pub fn parse(lines: &[String]) -> Self {
        let parse = |line: &String| {
            let (value, offset) = line.strip_prefix("acked ")?.split_once(' ')?;
            Some((value.to_owned(), offset.parse().ok()?))
        };
        let parsed = lines
            .iter()
            .map(|line| parse(line).unwrap_or_else(|| panic!("no acknowledgement: {line:?}")));
        Self(parsed.collect())
    }

    /// Asserts that all `count` records were acknowledged once, and are at their acknowledged
    /// offsets. The log may contain duplicates and reordered records.
    pub fn assert_all_kept(&self, count: usize, log: &[Record]) {
        let values: BTreeSet<&str> = self.0.iter().map(|(value, _)| &value[..]).collect();
        assert_eq!(
            values.len(),
            self.0.len(),
            "values acknowledged, and acknowledgements"
        );
        assert_eq!(values.len(), count, "acknowledged in all");
        let by_offset: HashMap<i64, String> = log
            .iter()
            .map(|record| (record.offset, text(record)))
            .collect();
        for (value, offset) in &self.0 {
            assert_eq!(by_offset.get(offset), Some(value), "at offset {offset}");
        }
    }

    /// Asserts that all `count` records were acknowledged once, and that the log contains exactly
    /// these records, in send order and at their acknowledged offsets.
    pub fn assert_once_and_in_order(mut self, count: usize, log: &[Record]) {
        self.0.sort_by_key(|(_, offset)| *offset);
        let sent = (0..count).map(|number| format!("value-{number}"));
        for ((value, offset), sent) in self.0.iter().zip(sent) {
            assert_eq!(*value, sent, "acknowledged at offset {offset}");
        }
        assert_eq!(self.0.len(), count, "acknowledged in all");
        for (record, (value, offset)) in log.iter().zip(&self.0) {
            assert_eq!(
                (&text(record), record.offset),
                (value, *offset),
                "in the log"
            );
        }
        assert_eq!(log.len(), count, "records in the log");
    }
}

/// Asserts that a consumer printed exactly the records of the log.
pub fn assert_read(printed: &[String], log: &[Record]) {
    for (line, record) in printed.iter().zip(log) {
        assert_eq!(*line, format!("{} {}", record.offset, text(record)));
    }
    assert_eq!(printed.len(), log.len(), "records read");
}

/// Asserts that a group member printed the records of the log in order, ignoring repetitions.
pub fn assert_read_at_least_once(printed: &[String], log: &[Record]) {
    let mut seen = BTreeSet::new();
    let first_times = printed.iter().filter(|line| seen.insert(*line));
    assert_read(&first_times.cloned().collect::<Vec<_>>(), log);
}

fn text(record: &Record) -> String {
    let value = record.value.as_deref().unwrap_or_default();
    String::from_utf8_lossy(value).into_owned()
}
