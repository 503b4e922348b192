//! Hints for unknown keys, which are either misspelled or specific to Kafka.
//!
//! A similar name is suggested only for a typo of a few letters. Kafka's `log.segment.bytes`
//! resembles `log.max.bytes`, but an operator who followed that hint would limit the log's size.

use crate::keys;

/// The prefixes of Kafka-only keys for brokers, topics and the JVM.
const KAFKA_ONLY_KEY_PREFIXES: &[&str] = &[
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

const CLEANUP_POLICY_HINT: &str = "`quorate quorum policy` sets which records the log keeps";
const REQUEST_SIZE_HINT: &str = "quorate.frame.max.bytes sets the largest request";

/// The prefixes of Kafka keys that have a different equivalent in Quorate, each with a hint.
const KAFKA_KEY_HINTS: &[(&str, &str)] = &[
    ("broker.id", "node.id sets the id of a node"),
    (
        "connections.max.idle.",
        "quorate.connection.idle.ms sets the idle time of connections",
    ),
    ("log.cleanup.", CLEANUP_POLICY_HINT),
    (
        "log.flush.interval.",
        "Quorate fsyncs each record before its commit",
    ),
    ("log.retention.", CLEANUP_POLICY_HINT),
    (
        "log.segment.",
        "metadata.log.segment.bytes sets the size of segments",
    ),
    (
        "max.connections",
        "quorate.connections.max sets the number of connections",
    ),
    ("message.max.", REQUEST_SIZE_HINT),
    ("metadata.max.retention.", CLEANUP_POLICY_HINT),
    ("socket.request.max.", REQUEST_SIZE_HINT),
];

/// Returns whether an unknown key looks like a Kafka-only setting.
pub(crate) fn is_kafka_only(key: &str) -> bool {
    kafka_key_hint(key).is_some()
        || KAFKA_ONLY_KEY_PREFIXES
            .iter()
            .any(|start| key.starts_with(start))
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
pub(crate) fn unknown_key_message(key: &str, value: &str) -> String {
    let has_value = !value.trim_matches('=').is_empty();
    if has_value || is_kafka_only(key) || keys::suggest_key_for_typo(key).is_some() {
        format!("unknown key {key:?}. {}", unknown_key_advice(key))
    } else {
        "unknown key without a value. Remove the line, or join it with the line before".to_owned()
    }
}

/// Returns advice on how to fix an unknown key.
fn unknown_key_advice(key: &str) -> String {
    if is_kafka_only(key) {
        let hint = kafka_key_hint(key)
            .map(|hint| format!(". {hint}"))
            .unwrap_or_default();
        return format!("Only Kafka has this key: remove the line{hint}");
    }
    match keys::suggest_key_for_typo(key) {
        Some(right) => format!("The most similar key is {right:?}"),
        None => "Remove the line, or look up the key in docs/configuration.md".to_owned(),
    }
}
