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
mod released;
mod security;
pub mod sources;
mod tiers;
mod unknown;
pub mod uuid;
mod values;
mod variables;

pub use endpoints::{ValueFault, parse_endpoint, parse_first_voters, parse_remote, parse_remotes};
pub use endpoints::{is_wildcard, parse_voters};
pub use error::ConfigError;
pub use listeners::Listener;
pub use released::*;

use error::ErrorCollector;
use listeners::DefaultAdvertisedHosts;
use quorate_properties::{PropertiesError, Property, entries, text_of, with_home};
use quorate_raft::{Endpoint, HandOver, NodeId, SlowDisk, Voter, VoterSet};
use quorate_replica::client_service::BatchRules;
use quorate_ring::Facility;
use quorate_security::NodeSettings;
use quorate_storage::ProducerLimits;
use quorate_storage::disk_io::FlushMethod;
use quorate_wire::describe_configs::DescribedConfig;
use std::fs;
use std::path::{Path, PathBuf};
use values::ConfigValues;

/// The lowest default of `quorate.connections.max`.
const DEFAULT_CONNECTIONS_MIN: usize = 4000;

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
    /// The statically configured voters, without directory IDs (`controller.quorum.voters`).
    ///
    /// May be empty if bootstrap servers are set. A node that is missing from a static voter set is
    /// an observer. A voter listed only by its ID has an empty host and port 0.
    pub voters: VoterSet,
    /// The addresses used to discover the leader (`controller.quorum.bootstrap.servers`). If empty,
    /// the voters are used.
    pub bootstrap_servers: Vec<Endpoint>,
    /// How long a candidate waits for votes before retrying
    /// (`controller.quorum.election.timeout.ms`).
    pub election_timeout_ms: u64,
    /// How long a voter waits for a response from the leader before starting an election
    /// (`controller.quorum.fetch.timeout.ms`).
    pub fetch_timeout_ms: u64,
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
    /// The number of threads dedicated to client connections (`quorate.client.loops`).
    pub client_loops: usize,
    /// The maximum size of a request (`quorate.frame.max.bytes`).
    pub frame_bytes_max: usize,
    /// All settings in the form that DescribeConfigs reports.
    pub described: Vec<DescribedConfig>,
    /// The maximum number of client connections (`quorate.connections.max`). If the key is not set,
    /// a node allows more where its limit of open files permits.
    pub connections_max: usize,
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
    /// Choose the wait strategy based on the thread layout and the number of CPUs.
    #[default]
    Auto,
    /// Block in the kernel immediately.
    Block,
    /// Busy-poll for a bounded time, then block in the kernel.
    Adaptive,
}

impl ServerConfig {
    /// Returns whether the fetch timeout was left unset, in which case it adapts and the default is
    /// only an upper bound.
    #[must_use]
    pub fn is_fetch_timeout_adaptive(&self) -> bool {
        described::has_default_value(&self.described, &keys::FETCH_TIMEOUT, self.fetch_timeout_ms)
    }

    /// Returns whether the node may start on a file system that can lose data
    /// (`log.dirs.any.file.system`).
    #[must_use]
    pub fn allows_any_file_system(&self) -> bool {
        self.is_key_set_to_value(&keys::ANY_FILE_SYSTEM, "true")
    }

    /// Returns whether the voter that would commit fastest should lead
    /// (`quorum.leader.prefer.fastest`).
    #[must_use]
    pub fn prefers_fastest_leader(&self) -> bool {
        !self.is_key_set_to_value(&keys::LEADER_PREFER_FASTEST, "false")
    }

    /// Returns whether bootstrapping a quorum requires all initial voters (`quorum.founding=all`).
    #[must_use]
    pub fn bootstrap_needs_all_voters(&self) -> bool {
        self.is_key_set_to_value(&keys::FOUNDING, "all")
    }

    /// Returns whether `internal.quorum.new.addresses` is set, which skips the wait at bootstrap.
    #[must_use]
    pub fn skips_bootstrap_wait(&self) -> bool {
        self.is_key_set_to_value(&keys::NEW_ADDRESSES, "true")
    }

    /// Returns whether the node is a scratch quorum of an archive (`internal.quorum.scratch`).
    #[must_use]
    pub fn is_scratch_quorum(&self) -> bool {
        self.is_key_set_to_value(&keys::SCRATCH, "true")
    }

    /// Returns the value of `quorum.name`, if it is set.
    #[must_use]
    pub fn quorum_name(&self) -> Option<&str> {
        let given = described::explicit_value(&self.described, &keys::QUORUM_NAME);
        given.map(str::trim).filter(|name| !name.is_empty())
    }

    /// Returns the value of `broker.rack`, if it is set.
    #[must_use]
    pub fn rack(&self) -> Option<&str> {
        let given = described::explicit_value(&self.described, &keys::RACK);
        given.map(str::trim).filter(|rack| !rack.is_empty())
    }

    /// Returns whether the node picks the CPUs of its loops itself (`quorate.pin.cpus=auto`).
    #[must_use]
    pub fn pins_cpus_automatically(&self) -> bool {
        self.pin_cpus.is_empty() && self.is_key_set_to_value(&keys::PIN_CPUS, "auto")
    }

    /// Returns whether the segment size was configured explicitly.
    #[must_use]
    pub fn is_segment_size_explicit(&self) -> bool {
        let keys = [&keys::SEGMENT_BYTES, &keys::INTERNAL_SEGMENT_BYTES];
        (keys.iter()).any(|key| described::explicit_value(&self.described, key).is_some())
    }

    /// Returns whether the limit of client connections was configured explicitly.
    #[must_use]
    pub fn is_connections_max_explicit(&self) -> bool {
        self.connections_max != DEFAULT_CONNECTIONS_MIN
            || described::explicit_value(&self.described, &keys::CONNECTIONS_MAX).is_some()
    }

    /// Returns the limit of connections to the controller listeners, if it was configured.
    #[must_use]
    pub fn controller_connections_max(&self) -> Option<usize> {
        let value = described::explicit_value(&self.described, &keys::CONTROLLER_CONNECTIONS_MAX);
        value?.parse().ok()
    }

    /// Returns whether the admin listener was configured explicitly.
    #[must_use]
    pub fn is_admin_listener_explicit(&self) -> bool {
        described::explicit_value(&self.described, &keys::ADMIN_LISTENER).is_some()
    }

    fn is_key_set_to_value(&self, key: &keys::Key, word: &str) -> bool {
        described::explicit_value(&self.described, key)
            .is_some_and(|own| own.eq_ignore_ascii_case(word))
    }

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
        let read = |source| ConfigError::Read {
            path: path.to_owned(),
            source,
        };
        let text = text_of(&fs::read(path).map_err(read)?);
        Self::from_properties(path, entries(&text), &host_name())
    }

    /// Parses and validates a configuration from `text`.
    ///
    /// `path` is used in error messages. `host_name` is advertised for listeners bound to all
    /// interfaces, and defaults to `localhost` if empty.
    ///
    /// # Errors
    /// Fails like [`ServerConfig::from_file`].
    pub fn from_text(path: &Path, text: &str, host_name: &str) -> Result<Self, ConfigError> {
        Self::from_properties(path, entries(text), host_name).map(|(config, _)| config)
    }

    fn from_properties(
        path: &Path,
        entries: impl Iterator<Item = Result<Property, PropertiesError>>,
        host_name: &str,
    ) -> Result<(Self, Vec<String>), ConfigError> {
        let mut faults = ErrorCollector::default();
        let values = ConfigValues::new(path, entries, &mut faults);
        // Report every missing required key, including those that an earlier error would prevent
        // from being read.
        for key in keys::ALL {
            faults.ok_or_record(values.string_value(key));
        }
        faults.ok_or_record(check_process_roles(&values));
        faults.ok_or_record(values.int_value::<usize>(&keys::CONTROLLER_CONNECTIONS_MAX));
        let node_id = faults.value_or_default(values.required_int(&keys::NODE_ID));
        let voters: VoterSet = faults.value_or_default(read_voters(&values));
        let bootstrap_servers = faults.value_or_default(read_bootstrap_servers(&values));
        let key = &keys::VOTERS;
        let or = &keys::BOOTSTRAP_SERVERS;
        if values.explicit_entry(key).is_none() && values.explicit_entry(or).is_none() {
            faults.add(both_keys_missing_error(&values, key, or));
        }
        let is_lost = |voter: &Voter| voter.key.id != node_id && !voter.endpoint.is_known();
        if values.explicit_entry(or).is_none() && voters.voters().iter().any(is_lost) {
            faults.add(ConfigError::MissingKey {
                path: path.to_owned(),
                key: or.name,
                allowed: keys::Kind::Text(
                    "host:port, separated by commas. Nodes find each other there, since \
                     controller.quorum.voters has ids without addresses",
                ),
            });
        }
        let hosts = DefaultAdvertisedHosts::new(node_id, &voters, host_name);
        let (controller_listeners, client_listeners) =
            faults.value_or_default(listeners::read_listeners(&values, &hosts));
        let security = security::read_security(
            &values,
            node_id,
            &controller_listeners,
            &client_listeners,
            &mut faults,
        );
        // Accepted for compatibility with Kafka. The value is validated but has no effect.
        faults.value_or_default(values.required_int::<u64>(&keys::APPEND_LINGER));
        // Adding fields would break the public API, so methods read these keys from `described`.
        faults.value_or_default(values.bool_value(&keys::ANY_FILE_SYSTEM));
        faults.value_or_default(values.bool_value(&keys::NEW_ADDRESSES));
        faults.value_or_default(values.bool_value(&keys::SCRATCH));
        faults.value_or_default(values.check_length(&keys::RACK, 255));
        faults.value_or_default(
            values.parse_choice(&keys::FOUNDING, &[("majority", ()), ("all", ())]),
        );
        let config = Self {
            path: values.path().to_owned(),
            node_id,
            controller_listeners,
            client_listeners,
            log_dir: faults.value_or_default(read_log_dir(&values)),
            voters,
            bootstrap_servers,
            election_timeout_ms: faults
                .value_or_default(values.required_int(&keys::ELECTION_TIMEOUT)),
            fetch_timeout_ms: faults.value_or_default(values.required_int(&keys::FETCH_TIMEOUT)),
            progress_timeout_ms: faults.value_or_default(read_progress_timeout(&values)),
            observer_lag_max_ms: Some(
                faults.value_or_default(values.required_int(&keys::OBSERVER_LAG_MAX)),
            )
            .filter(|ms: &u64| *ms > 0),
            election_backoff_max_ms: faults
                .value_or_default(values.required_int(&keys::ELECTION_BACKOFF_MAX)),
            election_early_jitter_ms: faults
                .value_or_default(values.required_int(&keys::ELECTION_EARLY_JITTER)),
            hand_over: HandOver {
                priorities: faults.value_or_default(read_leader_priorities(&values)),
                term_min_ms: faults.value_or_default(values.required_int(&keys::LEADER_TERM_MIN)),
                slow_disk: SlowDisk {
                    late_ms: faults.value_or_default(values.required_int(&keys::SLOW_DISK_MS)),
                    late_groups: faults
                        .value_or_default(values.required_int(&keys::SLOW_DISK_GROUPS)),
                    window: faults.value_or_default(values.required_int(&keys::SLOW_DISK_WINDOW)),
                },
            },
            request_timeout_ms: faults
                .value_or_default(values.required_int(&keys::REQUEST_TIMEOUT)),
            retry_backoff_ms: faults.value_or_default(values.required_int(&keys::RETRY_BACKOFF)),
            retry_backoff_max_ms: faults
                .value_or_default(values.required_int(&keys::RETRY_BACKOFF_MAX)),
            fetch_bytes_max: faults.value_or_default(values.required_int(&keys::FETCH_MAX_BYTES)),
            fetch_pipeline_depth: faults
                .value_or_default(values.int_value(&keys::FETCH_PIPELINE_DEPTH))
                .unwrap_or(1),
            is_pipeline_adaptive: matches!(
                values.string_value(&keys::FETCH_PIPELINE_DEPTH),
                Ok(None)
            ),
            fetch_hw_linger_ms: faults
                .value_or_default(values.required_int(&keys::FETCH_HW_LINGER)),
            topic_name: faults.value_or_default(read_topic_name(&values)),
            topic_id: faults.value_or_default(read_topic_id(&values)),
            cluster_id_strict: faults.value_or_default(values.bool_value(&keys::CLUSTER_ID_STRICT)),
            segment_bytes: faults.value_or_default(read_segment_bytes(&values)),
            snapshot_interval_bytes: faults
                .value_or_default(values.required_int(&keys::SNAPSHOT_INTERVAL)),
            group_bytes_max: faults.value_or_default(values.required_int(&keys::GROUP_BYTES_MAX)),
            flush_method: faults
                .value_or_default(values.parse_choice(&keys::FLUSH_METHOD, FLUSH_METHOD_CHOICES)),
            unflushed_bytes_max: faults
                .value_or_default(values.required_int(&keys::UNFLUSHED_BYTES_MAX)),
            log_bytes_max: u64::try_from(
                faults.value_or_default(values.required_int::<i64>(&keys::LOG_BYTES_MAX)),
            )
            .ok(),
            catch_up_bytes_per_s: faults
                .value_or_default(values.required_int(&keys::CATCH_UP_BYTES)),
            tail_bytes: faults.value_or_default(values.required_int(&keys::TAIL_BYTES)),
            batch_rules: BatchRules {
                bytes_max: faults
                    .value_or_default(values.required_int(&keys::DECOMPRESSED_BYTES_MAX)),
                for_kraft: faults.value_or_default(
                    values.parse_choice(&keys::RECORDS, &[("any", false), ("kraft", true)]),
                ),
            },
            producers: ProducerLimits {
                ids_max: faults.value_or_default(values.required_int(&keys::PRODUCER_IDS_MAX)),
                expiration_ms: faults
                    .value_or_default(values.required_int(&keys::PRODUCER_ID_EXPIRATION)),
            },
            io_engine: faults
                .value_or_default(values.parse_choice(&keys::IO_ENGINE, IO_ENGINE_CHOICES)),
            io_uring_without: faults.value_or_default(
                values.parse_choice(&keys::IO_URING_WITHOUT, IO_URING_FEATURE_CHOICES),
            ),
            cores: faults
                .value_or_default(values.parse_choice(&keys::CORES, THREAD_LAYOUT_CHOICES)),
            wait: faults.value_or_default(values.parse_choice(&keys::WAIT, WAIT_STRATEGY_CHOICES)),
            pin_cpus: faults.value_or_default(read_pin_cpus(&values)),
            client_loops: faults.value_or_default(values.required_int(&keys::CLIENT_LOOPS)),
            frame_bytes_max: faults.value_or_default(values.required_int(&keys::FRAME_BYTES_MAX)),
            described: described::describe_configs(&values),
            connections_max: faults
                .value_or_default(values.int_value(&keys::CONNECTIONS_MAX))
                .unwrap_or(DEFAULT_CONNECTIONS_MIN),
            in_flight_bytes_max: faults
                .value_or_default(values.required_int(&keys::IN_FLIGHT_BYTES_MAX)),
            answers_bytes_max: faults
                .value_or_default(values.required_int(&keys::ANSWERS_BYTES_MAX)),
            connection_idle_ms: faults
                .value_or_default(values.required_int(&keys::CONNECTION_IDLE)),
            admin_listener: faults
                .value_or_default(parse_value(
                    &values,
                    &keys::ADMIN_LISTENER,
                    endpoints::parse_admin_listener,
                ))
                .flatten(),
            commit_slow_ms: faults.value_or_default(values.required_int(&keys::COMMIT_SLOW)),
            security,
        };
        check_limits_consistent(&values, &mut faults);
        faults.finish(path, config.kafka_migration_hints())?;
        let unused = security::security_warnings(&values, &config.security);
        Ok((config, [values.warnings, unused].concat()))
    }

    /// Returns hints on what else a Kafka controller's configuration needs once its errors are
    /// fixed.
    fn kafka_migration_hints(&self) -> Vec<&'static str> {
        let mut steps = Vec::new();
        if self.controller_listeners.is_empty() {
            return steps;
        }
        if self.client_listeners.is_empty() {
            steps.push(
                "To serve clients, add a listener such as CLIENT://localhost:9092 to listeners",
            );
        }
        if !self.bootstrap_servers.is_empty() && self.knows_only_itself() {
            steps.push("The file names no other node, so `quorate format` needs --standalone");
        }
        steps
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

    /// Returns the directory that holds the log's files: `<log_dir>/<topic>-0`.
    #[must_use]
    pub fn topic_dir(&self) -> PathBuf {
        self.log_dir.join(format!("{}-0", self.topic_name))
    }
}

/// Returns this machine's host name, or an empty string if it is unavailable.
fn host_name() -> String {
    let name = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    name.trim().to_owned()
}

const IO_ENGINE_CHOICES: &[(&str, IoEngine)] = &[
    ("auto", IoEngine::Auto),
    ("uring", IoEngine::Uring),
    ("threads", IoEngine::Threads),
];

const IO_URING_FEATURE_CHOICES: &[(&str, Option<Facility>)] = &[
    ("nothing", None),
    ("defer-taskrun", Some(Facility::DeferTaskrun)),
    ("registered-file", Some(Facility::RegisteredFile)),
    ("registered-buffers", Some(Facility::RegisteredBuffers)),
];

const FLUSH_METHOD_CHOICES: &[(&str, Option<FlushMethod>)] = &[
    ("auto", None),
    ("parallel", Some(FlushMethod::Parallel)),
    ("linked", Some(FlushMethod::Linked)),
    ("dsync", Some(FlushMethod::Dsync)),
    ("thread", Some(FlushMethod::Thread)),
];

const AUTHORIZER_CHOICES: &[(&str, bool)] = &[(
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    true,
)];

const THREAD_LAYOUT_CHOICES: &[(&str, Cores)] = &[
    ("auto", Cores::Auto),
    ("fused", Cores::Fused),
    ("split", Cores::Split),
];

const WAIT_STRATEGY_CHOICES: &[(&str, Wait)] = &[
    ("auto", Wait::Auto),
    ("block", Wait::Block),
    ("adaptive", Wait::Adaptive),
];

fn both_keys_missing_error(values: &ConfigValues, key: &keys::Key, or: &keys::Key) -> ConfigError {
    ConfigError::MissingEither {
        path: values.path().to_owned(),
        key: key.name,
        or: or.name,
    }
}

/// Parses the value of `key` with `parse`, adding the key and line number to any error.
fn parse_value<T>(
    values: &ConfigValues,
    key: &'static keys::Key,
    parse: impl FnOnce(&str) -> Result<T, ValueFault>,
) -> Result<Option<T>, ConfigError> {
    let parse = |text| parse(text).map_err(|fault| values.invalid_value_error(key, Some(fault)));
    values.string_value(key)?.map(parse).transpose()
}

fn check_process_roles(values: &ConfigValues) -> Result<(), ConfigError> {
    let roles = parse_value(values, &keys::PROCESS_ROLES, |text| {
        let roles = endpoints::split_comma_list(text)?;
        if roles.contains(&"broker") {
            return Err(ValueFault::BrokerRole);
        }
        Ok(roles == ["controller"])
    })?;
    match roles {
        Some(true) => Ok(()),
        _ => Err(values.invalid_value_error(&keys::PROCESS_ROLES, None)),
    }
}

fn read_voters(values: &ConfigValues) -> Result<VoterSet, ConfigError> {
    let voters = parse_value(values, &keys::VOTERS, parse_voters)?;
    Ok(voters.unwrap_or_default())
}

fn read_leader_priorities(values: &ConfigValues) -> Result<Vec<(NodeId, u32)>, ConfigError> {
    const PRIORITY_MAX: u32 = 1000;
    let parse = |item: &str| {
        let (id, priority) = item.split_once(':')?;
        let id: NodeId = id.parse().ok()?;
        let priority: u32 = priority.parse().ok()?;
        (id >= 0 && priority <= PRIORITY_MAX).then_some((id, priority))
    };
    let priorities = parse_value(values, &keys::LEADER_PRIORITIES, |text| {
        let priorities: Option<Vec<_>> = endpoints::split_comma_list(text)?
            .into_iter()
            .map(parse)
            .collect();
        if let Some(priorities) = &priorities {
            endpoints::reject_duplicates(priorities.iter().map(|(id, _)| id), ToString::to_string)?;
        }
        Ok(priorities)
    })?;
    match priorities {
        Some(Some(priorities)) => Ok(priorities),
        Some(None) => Err(values.invalid_value_error(&keys::LEADER_PRIORITIES, None)),
        None => Ok(Vec::new()),
    }
}

fn read_bootstrap_servers(values: &ConfigValues) -> Result<Vec<Endpoint>, ConfigError> {
    let servers = parse_value(values, &keys::BOOTSTRAP_SERVERS, parse_remotes)?;
    Ok(servers.unwrap_or_default())
}

fn read_log_dir(values: &ConfigValues) -> Result<PathBuf, ConfigError> {
    if let Some(dir) = values.string_value(&keys::METADATA_LOG_DIR)? {
        return Ok(with_home(Path::new(dir)));
    }
    match values.string_value(&keys::LOG_DIRS)? {
        Some(dirs) if dirs.contains(',') => Err(values.invalid_value_error(&keys::LOG_DIRS, None)),
        Some(dir) => Ok(with_home(Path::new(dir))),
        None => Err(both_keys_missing_error(
            values,
            &keys::LOG_DIRS,
            &keys::METADATA_LOG_DIR,
        )),
    }
}

/// Reads the progress timeout, which defaults to 1.5 times the fetch timeout, as in Kafka's
/// `LeaderState`.
fn read_progress_timeout(values: &ConfigValues) -> Result<u64, ConfigError> {
    let fetch_timeout: u64 = values.required_int(&keys::FETCH_TIMEOUT)?;
    let given = values.int_value(&keys::PROGRESS_TIMEOUT)?;
    Ok(given.unwrap_or(fetch_timeout * 3 / 2))
}

/// Reads the topic name and validates it by Kafka's rules
/// (`org.apache.kafka.common.internals.Topic`), which also prevent path traversal.
fn read_topic_name(values: &ConfigValues) -> Result<String, ConfigError> {
    let name = values.string_value(&keys::TOPIC_NAME)?.unwrap_or_default();
    let legal = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-');
    let valid = (1..=249).contains(&name.len()) && name.bytes().all(legal);
    if !valid || matches!(name, "." | "..") {
        return Err(values.invalid_value_error(&keys::TOPIC_NAME, None));
    }
    Ok(name.into())
}

fn read_topic_id(values: &ConfigValues) -> Result<[u8; 16], ConfigError> {
    let id = values.string_value(&keys::TOPIC_ID)?.and_then(uuid::decode);
    id.filter(|id| *id != [0; 16])
        .ok_or_else(|| values.invalid_value_error(&keys::TOPIC_ID, None))
}

fn read_segment_bytes(values: &ConfigValues) -> Result<u64, ConfigError> {
    let bytes = values.required_int(&keys::SEGMENT_BYTES)?;
    Ok(values
        .int_value(&keys::INTERNAL_SEGMENT_BYTES)?
        .unwrap_or(bytes))
}

fn read_pin_cpus(values: &ConfigValues) -> Result<Vec<usize>, ConfigError> {
    /// The number of CPUs in a Linux affinity mask (`CPU_SETSIZE`).
    const CPU_COUNT_MAX: usize = 1024;
    let text = values.string_value(&keys::PIN_CPUS)?;
    let Some(text) = text.filter(|text| !text.eq_ignore_ascii_case("auto")) else {
        return Ok(Vec::new());
    };
    let items = text.split(',').map(|item| item.trim().parse().ok());
    let cpus: Option<Vec<usize>> = items.collect();
    cpus.filter(|cpus| cpus.iter().all(|cpu| *cpu < CPU_COUNT_MAX))
        .filter(|cpus| endpoints::reject_duplicates(cpus, ToString::to_string).is_ok())
        .ok_or_else(|| values.invalid_value_error(&keys::PIN_CPUS, None))
}

/// Checks the pairs of settings in which the first must not exceed the second.
fn check_limits_consistent(values: &ConfigValues, faults: &mut ErrorCollector) {
    let pairs: [(&'static keys::Key, &'static keys::Key); 5] = [
        (&keys::RETRY_BACKOFF, &keys::RETRY_BACKOFF_MAX),
        (&keys::SLOW_DISK_GROUPS, &keys::SLOW_DISK_WINDOW),
        (&keys::GROUP_BYTES_MAX, &keys::UNFLUSHED_BYTES_MAX),
        (&keys::UNFLUSHED_BYTES_MAX, &keys::TAIL_BYTES),
        (&keys::FRAME_BYTES_MAX, &keys::IN_FLIGHT_BYTES_MAX),
    ];
    for (small, large) in pairs {
        if let (Ok(least), Ok(most)) = (
            values.required_int::<i64>(small),
            values.required_int(large),
        ) && least > most
        {
            faults.add(inconsistent_limits_error(
                values,
                (small, least),
                (large, most),
            ));
        }
    }
}

/// Builds the error for two inconsistent limits. It is reported against `large` if that key is set
/// explicitly, and otherwise against `small`.
fn inconsistent_limits_error(
    values: &ConfigValues,
    (small, least): (&'static keys::Key, i64),
    (large, most): (&'static keys::Key, i64),
) -> ConfigError {
    if values.explicit_entry(large).is_some() {
        let other = small.name;
        let value = least;
        return values.invalid_value_error(large, Some(ValueFault::BelowOther { other, value }));
    }
    let other = large.name;
    let value = most;
    values.invalid_value_error(small, Some(ValueFault::AboveOther { other, value }))
}

#[cfg(test)]
mod tests;
