//! The names under which the compared systems appear in results.

use clap::ValueEnum;

pub(crate) const FLOOR: &str = "floor: no protocol";
pub(crate) const QUORATE: &str = "Quorate";
pub(crate) const QUORATE_POLLING: &str = "Quorate, polling";
pub(crate) const BASELINE: &str = "Quorate, baseline";
pub(crate) const QUORATE_UNBATCHED: &str = "Quorate, single requests";
pub(crate) const BASELINE_UNBATCHED: &str = "Quorate, baseline, single requests";
pub(crate) const AERON: &str = "Aeron Cluster";
pub(crate) const AERON_PACKED: &str = "Aeron Cluster, packed records";
pub(crate) const NATS: &str = "NATS JetStream";
pub(crate) const KAFKA: &str = "Kafka with fsync";
pub(crate) const KAFKA_UNFLUSHED: &str = "Kafka, no fsync";
pub(crate) const QUORATE_ETCD: &str = "quorate-etcd";
pub(crate) const ETCD: &str = "etcd";
pub(crate) const ZOOKEEPER: &str = "ZooKeeper";

/// Returns the name of `value` on the command line.
pub(crate) fn cli_name(value: &impl ValueEnum) -> String {
    let value = value.to_possible_value().expect("no value is skipped");
    value.get_name().to_owned()
}
