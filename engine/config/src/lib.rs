//! Parses and validates a node's configuration, which uses Kafka's keys in a Java properties file.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! [`ServerConfig::from_file`] is the main entry point. It rejects unknown keys and invalid values,
//! because an operator would rely on a setting that was silently ignored, and it reports all errors
//! at once. It does not resolve host names, open the files that settings refer to, or start
//! anything.
//!
//! [`keys`] defines all keys, and is the source of docs/configuration.md. [`format`](mod@format)
//! initializes a data directory for a configuration, and [`meta_properties`] stores that
//! directory's identity.

#![forbid(unsafe_code)]

mod described;
pub mod docs;
mod endpoints;
mod error;
pub mod format;
pub mod keys;
mod listeners;
pub mod meta_properties;
mod reader;
mod security;
pub mod sources;
mod tiers;
mod unknown;
pub mod uuid;
mod values;
mod variables;

pub use endpoints::{
    ValueFault, is_wildcard, parse_endpoint, parse_first_voters, parse_remote, parse_remotes,
    parse_voters,
};
pub use error::{ConfigError, literal_syntax_hint};
pub use listeners::Listener;
pub use security::exposure::{
    Exposure, INSECURE_VARIABLE, is_insecure_by_variable, is_loopback_host,
};

use quorate_properties::{decode_properties, entries};
use quorate_raft::{Endpoint, HandOver, NodeId, VoterSet};
use quorate_replica::client_service::BatchRules;
use quorate_ring::Facility;
use quorate_security::NodeSettings;
use quorate_storage::ProducerLimits;
use quorate_storage::disk_io::FlushMethod;
use quorate_wire::describe_configs::DescribedConfig;
use std::fs;
use std::path::{Path, PathBuf};

/// The validated configuration of a node.
///
/// Times are in milliseconds and sizes in bytes. See docs/configuration.md for the default and
/// range of each key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerConfig {
    /// The path of the configuration file.
    pub path: PathBuf,
    /// The ID of this node (`node.id`).
    pub node_id: NodeId,
    /// The listeners for peers and administration. Never empty; the first one carries Raft traffic.
    pub controller_listeners: Vec<Listener>,
    /// Listeners for clients. May be empty.
    pub client_listeners: Vec<Listener>,
    /// The data directory, which holds `meta.properties` (`metadata.log.dir`, or else `log.dirs`).
    pub log_dir: PathBuf,
    /// Whether the node may start on a file system that can lose data (`log.dirs.any.file.system`).
    pub allows_any_file_system: bool,
    /// The statically configured voters, without directory IDs (`controller.quorum.voters`).
    ///
    /// May be empty if bootstrap servers are set. A node that is missing from a static voter set is
    /// an observer. A voter listed only by its ID has an empty host and port 0.
    pub voters: VoterSet,
    /// The addresses used to discover the leader (`controller.quorum.bootstrap.servers`). If empty,
    /// the voters are used.
    pub bootstrap_servers: Vec<Endpoint>,
    /// Whether bootstrapping a quorum requires all initial voters (`quorum.founding=all`).
    pub bootstrap_needs_all_voters: bool,
    /// Whether bootstrapping skips the wait for an existing quorum
    /// (`internal.quorum.new.addresses`).
    pub skips_bootstrap_wait: bool,
    /// Whether the node is a scratch quorum of an archive (`internal.quorum.scratch`).
    pub is_scratch_quorum: bool,
    /// The name that keeps the node from joining another quorum (`quorum.name`).
    pub quorum_name: Option<String>,
    /// The rack or availability zone of this node (`broker.rack`).
    pub rack: Option<String>,
    /// How long a candidate waits for votes before retrying
    /// (`controller.quorum.election.timeout.ms`).
    pub election_timeout_ms: u64,
    /// How long a voter waits for a response from the leader before starting an election
    /// (`controller.quorum.fetch.timeout.ms`).
    pub fetch_timeout_ms: u64,
    /// Whether the fetch timeout is unset, so that it adapts and the default is an upper bound.
    pub is_fetch_timeout_adaptive: bool,
    /// How long a leader waits for Fetch requests from a majority before resigning
    /// (`controller.quorum.progress.timeout.ms`).
    pub progress_timeout_ms: u64,
    /// The lag beyond which an observer rejects reads, or `None` for no limit
    /// (`observer.max.lag.ms`).
    pub observer_lag_max_ms: Option<u64>,
    /// The maximum backoff before a new election (`controller.quorum.election.backoff.max.ms`).
    pub election_backoff_max_ms: u64,
    /// The maximum random delay before an election once the leader's process is known to have died
    /// (`election.early.jitter.ms`).
    pub election_early_jitter_ms: u64,
    /// The settings for automatic leadership transfer (`quorum.leader.priorities`,
    /// `quorum.leader.term.min.ms` and `quorum.leader.slow.disk.*`).
    pub hand_over: HandOver,
    /// Whether the voter that would commit fastest should lead (`quorum.leader.prefer.fastest`).
    pub prefers_fastest_leader: bool,
    /// The timeout for requests to peers (`controller.quorum.request.timeout.ms`).
    pub request_timeout_ms: u64,
    /// The initial backoff before retrying a request to a peer
    /// (`controller.quorum.retry.backoff.ms`).
    pub retry_backoff_ms: u64,
    /// The maximum retry backoff, never below `retry_backoff_ms`
    /// (`controller.quorum.retry.backoff.max.ms`).
    pub retry_backoff_max_ms: u64,
    /// The size limit for the records in one Fetch response from the leader
    /// (`controller.quorum.fetch.max.bytes`).
    pub fetch_bytes_max: i32,
    /// The number of Fetch requests that a follower keeps in flight (`fetch.pipeline.depth`).
    pub fetch_pipeline_depth: usize,
    /// Whether the Fetch pipeline depth adapts to the round-trip time, because
    /// `fetch.pipeline.depth` is unset.
    pub is_pipeline_adaptive: bool,
    /// How long a leader may delay a Fetch response that carries only a new high watermark
    /// (`fetch.hw.linger.ms`).
    pub fetch_hw_linger_ms: u64,
    /// The name of the log's topic (`quorum.topic.name`).
    pub topic_name: String,
    /// The ID of the log's topic (`quorum.topic.id`).
    pub topic_id: [u8; 16],
    /// Whether to reject Raft requests that carry no cluster ID (`cluster.id.strict`).
    pub cluster_id_strict: bool,
    /// The size of a log segment (`metadata.log.segment.bytes`, unless
    /// `internal.metadata.log.segment.bytes` overrides it).
    pub segment_bytes: u64,
    /// Whether the segment size was configured explicitly.
    pub is_segment_size_explicit: bool,
    /// The minimum amount of new records between snapshots
    /// (`metadata.log.max.record.bytes.between.snapshots`).
    pub snapshot_interval_bytes: u64,
    /// The size limit for a group of appends that is written and fsynced together
    /// (`log.group.max.bytes`).
    pub group_bytes_max: usize,
    /// The method that makes writes durable, or `None` to choose automatically
    /// (`log.flush.method`).
    pub flush_method: Option<FlushMethod>,
    /// The amount of unflushed data above which a leader stops reading client requests
    /// (`log.unflushed.max.bytes`). Never below `group_bytes_max`.
    pub unflushed_bytes_max: usize,
    /// The log size at which client appends are rejected, or `None` for no limit (`log.max.bytes`).
    pub log_bytes_max: Option<u64>,
    /// The base rate limit for disk reads that serve lagging replicas while clients append
    /// (`fetch.catch.up.bytes.per.s`).
    pub catch_up_bytes_per_s: u64,
    /// The amount of recent log data kept in memory (`log.tail.bytes`). Never below
    /// `unflushed_bytes_max`.
    pub tail_bytes: usize,
    /// The validation rules for produced batches (`produce.decompressed.max.bytes` and `records`).
    pub batch_rules: BatchRules,
    /// The limits on tracking idempotent producers (`producer.ids.max` and
    /// `producer.id.expiration.ms`).
    pub producers: ProducerLimits,
    /// The I/O backend (`io.engine`).
    pub io_engine: IoEngine,
    /// An io_uring feature to disable, as a workaround for kernel bugs (`io.uring.without`).
    pub io_uring_without: Option<Facility>,
    /// Whether the Raft loop and the log writer share a thread (`quorate.cores`).
    pub cores: Cores,
    /// How event loops wait for work (`quorate.wait`).
    pub wait: Wait,
    /// The CPUs to pin the event loops to (`quorate.pin.cpus`). Empty if unset or `auto`.
    pub pin_cpus: Vec<usize>,
    /// Whether the node picks the CPUs of its loops itself (`quorate.pin.cpus=auto`).
    pub pins_cpus_automatically: bool,
    /// The number of threads dedicated to client connections (`quorate.client.loops`).
    pub client_loops: usize,
    /// The maximum size of a request (`quorate.frame.max.bytes`).
    pub frame_bytes_max: usize,
    /// All settings in the form that DescribeConfigs reports.
    pub described: Vec<DescribedConfig>,
    /// The maximum number of client connections (`quorate.connections.max`). If the key is not set,
    /// a node allows more where its limit of open files permits.
    pub connections_max: usize,
    /// Whether the limit of client connections was configured explicitly.
    pub is_connections_max_explicit: bool,
    /// The maximum number of connections to the controller listeners, if it was configured
    /// (`quorate.controller.connections.max`).
    pub controller_connections_max: Option<usize>,
    /// The memory limit for in-flight client requests (`quorate.in.flight.max.bytes`). Never below
    /// `frame_bytes_max`.
    pub in_flight_bytes_max: usize,
    /// The memory limit for responses that clients have not read yet (`quorate.answers.max.bytes`).
    pub answers_bytes_max: usize,
    /// The idle time after which a connection is closed (`quorate.connection.idle.ms`).
    pub connection_idle_ms: u64,
    /// The address of the HTTP monitoring listener, or `None` if disabled (`admin.listener`). Port
    /// 0 selects any free port.
    pub admin_listener: Option<Endpoint>,
    /// Whether the admin listener was configured explicitly.
    pub is_admin_listener_explicit: bool,
    /// The address of the HTTP API, or `None` if it is off (`http.listener`).
    pub http_listener: Option<Endpoint>,
    /// The latency above which a commit is logged as slow, or 0 to disable this (`commit.slow.ms`).
    pub commit_slow_ms: u64,
    /// The TLS, authentication and authorization settings.
    pub security: NodeSettings,
}

/// The I/O backend selected by `io.engine`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IoEngine {
    /// Use io_uring if it is available, and fall back to threads otherwise.
    #[default]
    Auto,
    /// Use io_uring, and fail to start if it is unavailable.
    Uring,
    /// Use epoll, and blocking system calls on worker threads.
    Threads,
}

/// The assignment of the Raft loop and the log writer to threads, selected by `quorate.cores`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Cores {
    /// Choose the thread layout based on the number of CPUs.
    #[default]
    Auto,
    /// Run the Raft loop and the log writer on one thread.
    Fused,
    /// Run the Raft loop and the log writer on separate threads.
    Split,
}

/// The strategy with which an event loop waits for work, selected by `quorate.wait`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Wait {
    /// Act like `Adaptive` in pinned loops, and like `Block` in the others.
    #[default]
    Auto,
    /// Block in the kernel immediately.
    Block,
    /// Poll while commits are recent and no other thread wants the CPU.
    Adaptive,
}

impl ServerConfig {
    /// Reads and validates the configuration file at `path`.
    ///
    /// # Errors
    /// Fails if the file is unreadable or invalid. The error lists all problems found.
    pub fn from_file(path: &Path) -> Result<Self, ConfigError> {
        Self::with_warnings(path).map(|(config, _)| config)
    }

    /// Reads and validates the configuration file at `path`, and also returns warnings about values
    /// that may not do what the operator intends.
    ///
    /// # Errors
    /// Fails like [`ServerConfig::from_file`].
    pub fn with_warnings(path: &Path) -> Result<(Self, Vec<String>), ConfigError> {
        let text = read_config_file(path)?;
        reader::read_config(path, entries(&text), &host_name())
    }

    /// Parses and validates a configuration from `text`.
    ///
    /// `path` is used in error messages. `host_name` is advertised for listeners bound to all
    /// interfaces, and defaults to `localhost` if empty.
    ///
    /// # Errors
    /// Fails like [`ServerConfig::from_file`].
    pub fn from_text(path: &Path, text: &str, host_name: &str) -> Result<Self, ConfigError> {
        reader::read_config(path, entries(text), host_name).map(|(config, _)| config)
    }

    /// Returns whether this node is one of the statically configured voters.
    #[must_use]
    pub fn is_voter(&self) -> bool {
        self.voters.get(self.node_id).is_some()
    }

    /// Returns whether the configuration lists no voters and no bootstrap server other than this
    /// node. That suffices for a single-node quorum whose voter set is stored in the log.
    #[must_use]
    pub fn knows_only_itself(&self) -> bool {
        let own = &self.raft_listener().advertised;
        self.voters.is_empty() && self.bootstrap_servers.iter().all(|server| server == own)
    }

    /// Returns the listener on which the other voters reach this node.
    #[must_use]
    pub fn raft_listener(&self) -> &Listener {
        &self.controller_listeners[0]
    }

    /// Returns the names under which this node is known to be reached.
    #[must_use]
    pub fn own_host_names(&self) -> Vec<String> {
        let listeners = self.security.listeners.iter().map(|it| &it.advertised);
        let hosts = (listeners.chain(&self.admin_listener)).chain(&self.http_listener);
        let mut names = Vec::from_iter(hosts.map(|endpoint| endpoint.host.to_string()));
        names.extend(self.security.host_names.iter().cloned());
        names.push(host_name());
        names
    }

    /// Returns the directory that holds the log's files: `<log_dir>/<topic>-0`.
    #[must_use]
    pub fn topic_dir(&self) -> PathBuf {
        self.log_dir.join(format!("{}-0", self.topic_name))
    }
}

/// Returns the text of the configuration file at `path`.
///
/// # Errors
/// Fails if the file cannot be read, or if a setting in it cannot be decoded.
pub fn read_config_file(path: &Path) -> Result<String, ConfigError> {
    let bytes = fs::read(path).map_err(|source| ConfigError::Read {
        path: path.to_owned(),
        source,
    })?;
    decode_properties(&bytes).map_err(|source| ConfigError::Syntax {
        path: path.to_owned(),
        source,
    })
}

/// Returns this machine's host name, or an empty string if it is unavailable.
fn host_name() -> String {
    let name = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    name.trim().to_owned()
}

#[cfg(test)]
mod tests;
