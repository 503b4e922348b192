//! Hints for unknown keys, which are either misspelled or specific to Kafka.
//!
//! A similar name is suggested only for a typo of a few letters. Kafka's `log.segment.bytes`
//! resembles `log.max.bytes`, but an operator who followed that hint would limit the log's size.

use crate::keys;

/// The prefixes of Kafka-only keys for brokers, topics and the JVM.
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

/// The prefixes of Kafka keys that have a different equivalent in Quorate, each with a hint.
const KAFKA_KEY_HINTS: &[(&str, &str)] = &[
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

/// Returns whether an unknown key looks like a Kafka-only setting.
pub(crate) fn is_kafka_only(key: &str) -> bool {
    kafka_key_hint(key).is_some() || KAFKA.iter().any(|start| key.starts_with(start))
}

/// Returns a hint about Quorate's equivalent of a Kafka key, if there is one.
pub(crate) fn kafka_key_hint(key: &str) -> Option<&'static str> {
    let found = KAFKA_KEY_HINTS
        .iter()
        .find(|(start, _)| key.starts_with(start));
    found.map(|(_, hint)| *hint)
}

/// Builds the error message for an unknown key. A line without a value may be a stray password, so
/// it is printed only if it resembles a key.
pub(crate) fn describe(key: &str, value: &str) -> String {
    let has_value = !value.trim_matches('=').is_empty();
    if has_value || is_kafka_only(key) || keys::misspelt(key).is_some() {
        format!("unknown key {key:?}. {}", advice(key))
    } else {
        "unknown key without a value. Remove the line, or join it with the line before".to_owned()
    }
}

/// Returns advice on how to fix an unknown key.
fn advice(key: &str) -> String {
    if is_kafka_only(key) {
        let hint = kafka_key_hint(key)
            .map(|hint| format!(". {hint}"))
            .unwrap_or_default();
        return format!("Only Kafka has this key: remove the line{hint}");
    }
    match keys::misspelt(key) {
        Some(right) => format!("The most similar key is {right:?}"),
        None => "Remove the line, or look up the key in docs/configuration.md".to_owned(),
    }
}
