//! A model of the object counts and request rates of a Kubernetes cluster, as a function of its
//! node count.

use clap::{Args, FromArgMatches, value_parser};

/// The interval at which a Kubernetes node renews its lease, in seconds.
const LEASE_RENEWAL_PERIOD_S: f64 = 10.0;
const NODE_STATUS_PERIOD_S: f64 = 300.0;
const KEY_COUNT_PERIOD_S: f64 = 60.0;

/// The size of a Lease object. This and the event size are those written by kube-apiserver 1.34.
const LEASE_BYTES: u32 = 534;
const EVENT_BYTES: u32 = 680;

/// The mean length of a key.
pub(crate) const KEY_BYTES: f64 = 60.0;

/// The number of transactions that remove a pod: two updates and a delete.
pub(crate) const POD_REMOVAL_TXNS: u32 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Lease,
    Node,
    Pod,
    Event,
}

impl Kind {
    pub(crate) const ALL: [Self; 4] = [Self::Lease, Self::Node, Self::Pod, Self::Event];

    /// Returns the resource name that appears in keys of this kind.
    pub(crate) fn name(self) -> &'static str {
        ["leases", "minions", "pods", "events"][self as usize]
    }
}

/// The assumed numbers.
#[derive(Clone, Args)]
pub(crate) struct Model {
    /// Live pods for each node
    #[arg(long, default_value_t = 30, value_parser = value_parser!(u32).range(1..))]
    pub(crate) pods_per_node: u32,
    /// Limit of the live pods
    #[arg(long, default_value_t = 1_000_000, value_parser = value_parser!(u32).range(1..))]
    pub(crate) pods_max: u32,
    /// Pods that each node replaces in an hour
    #[arg(long, default_value_t = 72)]
    pub(crate) churn_per_hour: u32,
    /// Limit of the pods that the cluster replaces in a second
    #[arg(long, default_value_t = 500)]
    pub(crate) churn_max: u32,
    /// Patches of a new pod, each with a get
    #[arg(long, default_value_t = 4)]
    pub(crate) patches: u16,
    /// Events for each new pod
    #[arg(long, default_value_t = 5)]
    pub(crate) events_per_pod: u16,
    /// Lifetime of an event. The store begins with the events of this time
    #[arg(long, default_value_t = 3600, value_parser = value_parser!(u32).range(10..))]
    pub(crate) event_seconds: u32,
    /// Additional Txns whose compare fails, in percent
    #[arg(long, default_value_t = 1)]
    pub(crate) conflict_percent: u8,
    /// Size of a pod
    #[arg(long, default_value_t = 4000, value_parser = value_parser!(u32).range(1..=1_000_000))]
    pub(crate) pod_bytes: u32,
    /// Size of a node
    #[arg(long, default_value_t = 10_000, value_parser = value_parser!(u32).range(1..=1_000_000))]
    pub(crate) node_bytes: u32,
    /// Divide all sizes by this number, and keep the counts
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u32).range(1..))]
    pub(crate) shrink: u32,
    /// API servers
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u16).range(1..))]
    pub(crate) api_servers: u16,
    /// Watches of each API server. All but three are idle
    #[arg(long, default_value_t = 56, value_parser = value_parser!(u16).range(3..))]
    pub(crate) watches: u16,
    /// Small Ranges a second for lists from the cache. Default: 1 for 1,000 nodes, at least 10
    #[arg(long)]
    pub(crate) lists_per_s: Option<u32>,
}

impl Default for Model {
    fn default() -> Self {
        let matches = Self::augment_args(clap::Command::new("model")).get_matches_from(["model"]);
        Self::from_arg_matches(&matches).expect("each flag has a default")
    }
}

/// A type of request that the model generates at a fixed rate.
#[derive(Clone, Copy)]
pub(crate) enum CallType {
    Lease,
    Status,
    Replacement,
    Event,
    Get,
    Conflict,
    CachedList,
    Count,
}

impl CallType {
    pub(crate) const ALL: [Self; 8] = [
        Self::Lease,
        Self::Status,
        Self::Replacement,
        Self::Event,
        Self::Get,
        Self::Conflict,
        Self::CachedList,
        Self::Count,
    ];
}

/// The workload model applied to a specific number of nodes.
#[derive(Clone)]
pub(crate) struct Workload {
    pub(crate) model: Model,
    pub(crate) nodes: u32,
}

impl Workload {
    /// Returns how many times per second `source` fires.
    pub(crate) fn rate(&self, source: CallType) -> f64 {
        let model = &self.model;
        let nodes = f64::from(self.nodes);
        let replaced = nodes * f64::from(model.churn_per_hour) / 3600.0;
        let replaced = replaced.min(model.churn_max.into());
        match source {
            CallType::Lease => nodes / LEASE_RENEWAL_PERIOD_S,
            CallType::Status => nodes / NODE_STATUS_PERIOD_S,
            CallType::Replacement => replaced,
            CallType::Event => replaced * f64::from(model.events_per_pod),
            // A graceful delete reads the pod twice.
            CallType::Get => replaced * (f64::from(model.patches) + 2.0),
            CallType::Conflict => self.writes_per_s() * f64::from(model.conflict_percent) / 100.0,
            CallType::CachedList => model.lists_per_s.map_or((nodes / 1e3).max(10.0), f64::from),
            CallType::Count => f64::from(model.api_servers) * 4.0 / KEY_COUNT_PERIOD_S,
        }
    }

    /// Returns the number of transactions needed to remove a pod and to create, bind and patch its
    /// replacement.
    pub(crate) fn pod_replacement_txns(&self) -> u32 {
        POD_REMOVAL_TXNS + 2 + u32::from(self.model.patches)
    }

    fn puts_per_s(&self, kind: Kind) -> f64 {
        match kind {
            Kind::Lease => self.rate(CallType::Lease),
            Kind::Node => self.rate(CallType::Status),
            Kind::Pod => {
                self.rate(CallType::Replacement) * f64::from(self.pod_replacement_txns() - 1)
            }
            Kind::Event => self.rate(CallType::Event),
        }
    }

    pub(crate) fn writes_per_s(&self) -> f64 {
        self.sum_over_kinds(|kind| self.puts_per_s(kind)) + self.rate(CallType::Replacement)
    }

    pub(crate) fn reads_per_s(&self) -> f64 {
        self.rate(CallType::Get) + self.rate(CallType::CachedList) + self.rate(CallType::Count)
    }

    /// Returns the number of live objects of `kind`.
    pub(crate) fn object_count(&self, kind: Kind) -> u64 {
        let model = &self.model;
        let nodes = u64::from(self.nodes);
        match kind {
            Kind::Lease | Kind::Node => nodes,
            Kind::Pod => (nodes * u64::from(model.pods_per_node)).min(model.pods_max.into()),
            Kind::Event => (self.rate(CallType::Event) * f64::from(model.event_seconds)) as u64,
        }
    }

    pub(crate) fn value_bytes(&self, kind: Kind) -> usize {
        let model = &self.model;
        let sizes = [LEASE_BYTES, model.node_bytes, model.pod_bytes, EVENT_BYTES];
        sizes[kind as usize].div_ceil(model.shrink) as usize
    }

    /// Returns the total size of all live values, plus `extra` bytes per object.
    pub(crate) fn live_bytes(&self, extra: f64) -> f64 {
        self.sum_over_kinds(|kind| {
            self.object_count(kind) as f64 * (self.value_bytes(kind) as f64 + extra)
        })
    }

    /// Returns the value bytes written per second, plus `extra` bytes per put.
    pub(crate) fn bytes_per_s(&self, extra: f64) -> f64 {
        self.sum_over_kinds(|kind| self.puts_per_s(kind) * (self.value_bytes(kind) as f64 + extra))
    }

    /// Returns the value bytes sent to all watches per second. Each event also carries the previous
    /// value.
    pub(crate) fn watched_bytes_per_s(&self) -> f64 {
        let events = self.puts_per_s(Kind::Event) * self.value_bytes(Kind::Event) as f64;
        2.0 * (self.bytes_per_s(0.0) - events) * f64::from(self.model.api_servers)
    }

    /// Estimates the `quorate-etcd` quota needed for the live objects and `history_seconds` of
    /// history.
    pub(crate) fn quota_bytes(&self, history_seconds: f64) -> f64 {
        let extra = KEY_BYTES + 256.0;
        self.live_bytes(extra) + history_seconds * self.bytes_per_s(extra)
    }

    fn sum_over_kinds(&self, of_kind: impl Fn(Kind) -> f64) -> f64 {
        Kind::ALL.into_iter().map(of_kind).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_and_their_churn_grow_with_the_nodes_up_to_their_limits() {
        let figures = |nodes| {
            let model = Model::default();
            let load = Workload { model, nodes };
            let rates = [load.writes_per_s(), load.reads_per_s()];
            (
                rates.map(|rate| rate.round() as u64),
                load.object_count(Kind::Pod),
            )
        };
        assert_eq!(figures(5000), ([1917, 610], 150_000));
        assert_eq!(figures(100_000), ([17_333, 3100], 1_000_000));
    }
}
