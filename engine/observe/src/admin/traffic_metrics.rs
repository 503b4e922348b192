//! The Prometheus metrics for traffic between nodes.

use super::exposition::{Exposition, MetricType};
use quorate_net::peers::Traffic;

/// Writes Kafka's `raft-channel-metrics` group and the total bytes exchanged with peers.
pub(super) fn write_raft_channel_metrics(page: &mut Exposition, traffic: &Traffic) {
    for (name, what, total) in [
        ("incoming_byte", "Bytes received", &traffic.received_bytes),
        ("outgoing_byte", "Bytes sent", &traffic.sent_bytes),
        ("request", "Requests sent", &traffic.requests),
        ("response", "Responses received", &traffic.responses),
    ] {
        let name = format!("kafka_server_raftchannelmetrics_{name}_total");
        let help = format!("{what} on the connections that this node opens to other nodes.");
        page.write_single_metric(&name, MetricType::Counter, &help, total.get());
    }
    for (verb, opened, accepted) in [
        (
            "received",
            &traffic.received_bytes,
            &traffic.listener_received_bytes,
        ),
        ("sent", &traffic.sent_bytes, &traffic.listener_sent_bytes),
    ] {
        let name = format!("quorate_peer_{verb}_bytes_total");
        let help =
            format!("Bytes {verb} on outgoing peer connections and on the controller listeners.");
        page.write_single_metric(
            &name,
            MetricType::Counter,
            &help,
            opened.get() + accepted.get(),
        );
    }
}
