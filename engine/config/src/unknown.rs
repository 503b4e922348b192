//! Advice for a key that Quorate does not have. It is misspelt, or only Kafka has it.
//!
//! A similar name is suggested only for a slip of a few letters. Kafka's `log.segment.bytes`
//! resembles `log.max.bytes`, but an operator who followed that hint would limit the log.

use crate::keys;

/// Beginnings of Kafka's keys for brokers, topics and the JVM.
const KAFKA: &[&str] = &[
    "auto.",
    "background.",
    "broker.",
    "compression.",
    "controlled.",
    "default.",
    "delegation.",
    "delete.",
    "group.",
    "inter.broker.",
    "leader.imbalance.",
    "log.cleaner.",
    "log.index.",
    "log.message.",
    "log.roll.",
    "metric",
    "min.insync.",
    "num.",
    "offsets.",
    "queued.",
    "quota.",
    "remote.",
    "replica.",
    "share.",
    "socket.",
    "transaction",
    "unclean.",
    "zookeeper.",
];

const POLICY: &str = "`quorate quorum policy` sets which records the log keeps";
const REQUEST: &str = "quorate.frame.max.bytes sets the largest request";

/// Beginnings of Kafka's keys whose task Quorate solves in another way.
const INSTEAD: &[(&str, &str)] = &[
    ("broker.id", "node.id sets the id of a node"),
    (
        "connections.max.idle.",
        "quorate.connection.idle.ms sets the idle time of connections",
    ),
    ("log.cleanup.", POLICY),
    (
        "log.flush.interval.",
        "Quorate fsyncs each record before its commit",
    ),
    ("log.retention.", POLICY),
    (
        "log.segment.",
        "metadata.log.segment.bytes sets the size of segments",
    ),
    (
        "max.connections",
        "quorate.connections.max sets the number of connections",
    ),
    ("message.max.", REQUEST),
    ("metadata.max.retention.", POLICY),
    ("socket.request.max.", REQUEST),
];

/// Whether an unknown key is one of Kafka's.
pub(crate) fn is_kafkas(key: &str) -> bool {
    instead(key).is_some() || KAFKA.iter().any(|start| key.starts_with(start))
}

/// Quorate's way to do what a key of Kafka does.
pub(crate) fn instead(key: &str) -> Option<&'static str> {
    let found = INSTEAD.iter().find(|(start, _)| key.starts_with(start));
    found.map(|(_, hint)| *hint)
}

/// An unknown key and its remedy. A line without a value may be a password, so it is not printed
/// unless it resembles a key.
pub(crate) fn describe(key: &str, value: &str) -> String {
    let has_value = !value.trim_matches('=').is_empty();
    match has_value || is_kafkas(key) || keys::misspelt(key).is_some() {
        true => format!("unknown key {key:?}. {}", advice(key)),
        false => "unknown key without a value. Remove the line, or join it with the line before"
            .to_owned(),
    }
}

/// The remedy for an unknown key.
fn advice(key: &str) -> String {
    if is_kafkas(key) {
        let hint = instead(key)
            .map(|hint| format!(". {hint}"))
            .unwrap_or_default();
        return format!("Only Kafka has this key: remove the line{hint}");
    }
    match keys::misspelt(key) {
        Some(right) => format!("The most similar key is {right:?}"),
        None => "Remove the line, or take a key from docs/configuration.md".to_owned(),
    }
}
