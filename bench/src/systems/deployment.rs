//! The workloads of the `volumes` benchmark, and its handle to a system under test.

use crate::measure::{Latencies, Outcome, Plan};
use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Load {
    /// One record of 256 bytes at a time
    Lone,
    /// 1,024 records of 256 bytes in flight
    Small,
    /// 256 records of 4,000 bytes in flight
    Large,
    /// Records of 256 bytes from librdkafka with its default batching, for Quorate and Kafka
    Batched,
}

impl Load {
    pub(crate) fn plan(self, seconds: f64) -> Plan {
        let (clients, record_size) = match self {
            Self::Lone => (1, 256),
            Self::Small => (1024, 256),
            Self::Large => (256, 4000),
            // Stay below librdkafka's queue limit of 100,000 records.
            Self::Batched => (50_000, 256),
        };
        Plan {
            record_size,
            warm_up: std::time::Duration::ZERO,
            ..Plan::closed(clients, seconds)
        }
    }
}

/// A function that runs a load for the given number of seconds. It returns `None` if the system
/// does not support the load.
type Client = Box<dyn Fn(Load, f64) -> Outcome<Option<Latencies>>>;

pub(crate) struct Deployment {
    pub run: Client,
    /// A handle that keeps the system's nodes running until it is dropped.
    pub _nodes: Box<dyn std::any::Any>,
}
