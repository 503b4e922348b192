//! The configuration of a node: Kafka's keys from a Java properties file, checked and typed.
//!
//! [`ServerConfig::from_file`] is the only way in. It refuses what it does not understand, since a
//! key that is silently ignored is a setting the operator believes in. It opens nothing but that
//! one file, resolves no names and starts nothing. All keys: [`keys`], printed as
//! docs/configuration.md.
//!
//! [`format`] makes a data directory from it, and [`meta_properties`] keeps its identity.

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
#[doc(hidden)]
pub mod sources;
mod unknown;
pub mod uuid;
mod values;
mod variables;

pub use endpoints::{ValueFault, parse_endpoint, parse_first_voters, parse_remote, parse_remotes};
#[doc(hidden)]
pub use endpoints::{is_wildcard, parse_voters};
pub use error::ConfigError;
pub use listeners::Listener;
pub use released::*;

use error::Faults;
use listeners::WildcardHosts;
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
use values::Values;

/// Everything a node is told. Times are in milliseconds, sizes in bytes; the meaning, default and
/// range of each field is that of its key in docs/configuration.md.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerConfig {
    /// The file that was read.
    pub path: PathBuf,
    /// `node.id`
    pub node_id: NodeId,
    /// Listeners for peers and administration. Never empty; the first is the raft default listener.
    pub controller_listeners: Vec<Listener>,
    /// Listeners for clients. May be empty.
    pub client_listeners: Vec<Listener>,
    /// The data directory: `metadata.log.dir`, else `log.dirs`. It holds meta.properties.
    pub log_dir: PathBuf,
    /// `controller.quorum.voters`, directory ids undefined. May be empty if there are bootstrap
    /// servers. This node is an observer if it is not among them. A voter that is listed by its id
    /// alone has an empty host and port 0.
    pub voters: VoterSet,
    /// `controller.quorum.bootstrap.servers`; empty: the voters.
    pub bootstrap_servers: Vec<Endpoint>,
    /// `controller.quorum.election.timeout.ms`
    pub election_timeout_ms: u64,
    /// `controller.quorum.fetch.timeout.ms`
    pub fetch_timeout_ms: u64,
    /// `controller.quorum.progress.timeout.ms`
    pub progress_timeout_ms: u64,
    /// `observer.max.lag.ms`; `None`: an observer serves reads however far it is behind.
    pub observer_lag_max_ms: Option<u64>,
    /// `controller.quorum.election.backoff.max.ms`
    pub election_backoff_max_ms: u64,
    /// `election.early.jitter.ms`
    pub election_early_jitter_ms: u64,
    /// `quorum.leader.priorities`, `quorum.leader.term.min.ms`, `quorum.leader.slow.disk.*`
    pub hand_over: HandOver,
    /// `controller.quorum.request.timeout.ms`
    pub request_timeout_ms: u64,
    /// `controller.quorum.retry.backoff.ms`
    pub retry_backoff_ms: u64,
    /// `controller.quorum.retry.backoff.max.ms`; never below `retry_backoff_ms`.
    pub retry_backoff_max_ms: u64,
    /// `controller.quorum.fetch.max.bytes`
    pub fetch_bytes_max: i32,
    /// `fetch.pipeline.depth`
    pub fetch_pipeline_depth: usize,
    /// `fetch.pipeline.depth` is absent, so the depth follows the round trip.
    pub is_pipeline_adaptive: bool,
    /// `fetch.hw.linger.ms`
    pub fetch_hw_linger_ms: u64,
    /// `quorum.topic.name`
    pub topic_name: String,
    /// `quorum.topic.id`
    pub topic_id: [u8; 16],
    /// `cluster.id.strict`
    pub cluster_id_strict: bool,
    /// `metadata.log.segment.bytes` or its internal twin.
    pub segment_bytes: u64,
    /// `metadata.log.max.record.bytes.between.snapshots`
    pub snapshot_interval_bytes: u64,
    /// `log.group.max.bytes`
    pub group_bytes_max: usize,
    /// `log.flush.method`; `None` is auto.
    pub flush_method: Option<FlushMethod>,
    /// `log.unflushed.max.bytes`; never below `group_bytes_max`.
    pub unflushed_bytes_max: usize,
    /// `log.max.bytes`, if there is a bound.
    pub log_bytes_max: Option<u64>,
    /// `fetch.catch.up.bytes.per.s`.
    pub catch_up_bytes_per_s: u64,
    /// `log.tail.bytes`; never below `unflushed_bytes_max`.
    pub tail_bytes: usize,
    /// `produce.decompressed.max.bytes` and `records`
    pub batch_rules: BatchRules,
    /// `producer.ids.max` and `producer.id.expiration.ms`
    pub producers: ProducerLimits,
    /// `io.engine`
    pub io_engine: IoEngine,
    /// `io.uring.without`
    pub io_uring_without: Option<Facility>,
    /// `quorate.cores`
    pub cores: Cores,
    /// `quorate.wait`
    pub wait: Wait,
    /// `quorate.pin.cpus`; empty: no pinning.
    pub pin_cpus: Vec<usize>,
    /// `quorate.client.loops`
    pub client_loops: usize,
    /// `quorate.frame.max.bytes`
    pub frame_bytes_max: usize,
    /// All keys as DescribeConfigs reports them.
    pub described: Vec<DescribedConfig>,
    /// `quorate.connections.max`
    pub connections_max: usize,
    /// `quorate.in.flight.max.bytes`; never below `frame_bytes_max`.
    pub in_flight_bytes_max: usize,
    /// `quorate.answers.max.bytes`
    pub answers_bytes_max: usize,
    /// `quorate.connection.idle.ms`
    pub connection_idle_ms: u64,
    /// `admin.listener`; `None`: there is none. Port 0: whichever is free.
    pub admin_listener: Option<Endpoint>,
    /// `commit.slow.ms`; 0: slow commits are not told of.
    pub commit_slow_ms: u64,
    /// Encryption, logins and rights.
    pub security: NodeSettings,
}

/// `io.engine`: what carries I/O out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IoEngine {
    /// io_uring where the host offers it, else threads.
    #[default]
    Auto,
    /// io_uring or nothing.
    Uring,
    /// epoll and threads.
    Threads,
}

/// `quorate.cores`: how raft loop and log writer are placed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Cores {
    /// As the machine suggests.
    #[default]
    Auto,
    /// One thread for both.
    Fused,
    /// A thread each.
    Split,
}

/// `quorate.wait`: how a loop waits for work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Wait {
    /// As the placement suggests.
    #[default]
    Auto,
    /// In the kernel, at once.
    Block,
    /// Looks around for a bounded time, then in the kernel.
    Adaptive,
}

impl ServerConfig {
    /// Whether nobody has set the fetch timeout. It is then only an upper bound.
    #[doc(hidden)]
    #[must_use]
    pub fn is_fetch_timeout_adaptive(&self) -> bool {
        described::is_default(&self.described, &keys::FETCH_TIMEOUT, self.fetch_timeout_ms)
    }

    /// `log.dirs.any.file.system`
    #[doc(hidden)]
    #[must_use]
    pub fn takes_any_file_system(&self) -> bool {
        self.has_word(&keys::ANY_FILE_SYSTEM, "true")
    }

    /// `quorum.founding` is `all`.
    #[doc(hidden)]
    #[must_use]
    pub fn founds_with_all(&self) -> bool {
        self.has_word(&keys::FOUNDING, "all")
    }

    /// The value of `quorum.name`.
    #[doc(hidden)]
    #[must_use]
    pub fn quorum_name(&self) -> Option<&str> {
        let given = described::given(&self.described, &keys::QUORUM_NAME);
        given.map(str::trim).filter(|name| !name.is_empty())
    }

    /// Whether the operator has chosen the size of segments.
    #[doc(hidden)]
    #[must_use]
    pub fn sets_segment_bytes(&self) -> bool {
        let keys = [&keys::SEGMENT_BYTES, &keys::INTERNAL_SEGMENT_BYTES];
        (keys.iter()).any(|key| described::given(&self.described, key).is_some())
    }

    /// Whether the operator has chosen the admin listener.
    #[doc(hidden)]
    #[must_use]
    pub fn sets_admin_listener(&self) -> bool {
        described::given(&self.described, &keys::ADMIN_LISTENER).is_some()
    }

    fn has_word(&self, key: &keys::Key, word: &str) -> bool {
        described::given(&self.described, key).is_some_and(|own| own.eq_ignore_ascii_case(word))
    }

    /// Reads and checks the configuration file at `path`.
    ///
    /// # Errors
    /// All faults of the file, in words an operator can act on.
    pub fn from_file(path: &Path) -> Result<Self, ConfigError> {
        Self::with_warnings(path).map(|(config, _)| config)
    }

    /// The same, and a warning for each value that may not mean what the operator expects.
    ///
    /// # Errors
    /// As [`ServerConfig::from_file`].
    pub fn with_warnings(path: &Path) -> Result<(Self, Vec<String>), ConfigError> {
        let read = |source| ConfigError::Read {
            path: path.to_owned(),
            source,
        };
        let text = text_of(&fs::read(path).map_err(read)?);
        Self::read(path, entries(&text), &host_name())
    }

    /// The configuration that `text` says. `path` is for messages; `host_name` is advertised for
    /// listeners on all interfaces (empty: `localhost`).
    ///
    /// # Errors
    /// As [`ServerConfig::from_file`].
    pub fn from_text(path: &Path, text: &str, host_name: &str) -> Result<Self, ConfigError> {
        Self::read(path, entries(text), host_name).map(|(config, _)| config)
    }

    fn read(
        path: &Path,
        entries: impl Iterator<Item = Result<Property, PropertiesError>>,
        host_name: &str,
    ) -> Result<(Self, Vec<String>), ConfigError> {
        let mut faults = Faults::default();
        let values = Values::new(path, entries, &mut faults);
        // Each required key is named, also one that is read only after another.
        for key in keys::ALL {
            faults.note(values.text(key));
        }
        faults.note(check_roles(&values));
        let node_id = faults.take(values.set_int(&keys::NODE_ID));
        let voters: VoterSet = faults.take(read_voters(&values));
        let bootstrap_servers = faults.take(read_bootstrap_servers(&values));
        let (key, or) = (&keys::VOTERS, &keys::BOOTSTRAP_SERVERS);
        if values.entry(key).is_none() && values.entry(or).is_none() {
            faults.add(missing_either(&values, key, or));
        }
        let is_lost = |voter: &Voter| voter.key.id != node_id && !voter.endpoint.is_known();
        if values.entry(or).is_none() && voters.voters().iter().any(is_lost) {
            faults.add(ConfigError::MissingKey {
                path: path.to_owned(),
                key: or.name,
                allowed: keys::Kind::Text(
                    "host:port, separated by commas. Nodes find each other there, since \
                     controller.quorum.voters has ids without addresses",
                ),
            });
        }
        let hosts = WildcardHosts::new(node_id, &voters, host_name);
        let (controller_listeners, client_listeners) =
            faults.take(listeners::read(&values, &hosts));
        let security = security::read_security(
            &values,
            node_id,
            &controller_listeners,
            &client_listeners,
            &mut faults,
        );
        // Accepted for Kafka's sake; the number is checked and has no effect.
        faults.take(values.set_int::<u64>(&keys::APPEND_LINGER));
        // This struct is released, so methods read these keys from `described`.
        faults.take(values.bool(&keys::ANY_FILE_SYSTEM));
        faults.take(values.one_of(&keys::FOUNDING, &[("majority", ()), ("all", ())]));
        let config = Self {
            path: values.path().to_owned(),
            node_id,
            controller_listeners,
            client_listeners,
            log_dir: faults.take(read_log_dir(&values)),
            voters,
            bootstrap_servers,
            election_timeout_ms: faults.take(values.set_int(&keys::ELECTION_TIMEOUT)),
            fetch_timeout_ms: faults.take(values.set_int(&keys::FETCH_TIMEOUT)),
            progress_timeout_ms: faults.take(read_progress_timeout(&values)),
            observer_lag_max_ms: Some(faults.take(values.set_int(&keys::OBSERVER_LAG_MAX)))
                .filter(|ms: &u64| *ms > 0),
            election_backoff_max_ms: faults.take(values.set_int(&keys::ELECTION_BACKOFF_MAX)),
            election_early_jitter_ms: faults.take(values.set_int(&keys::ELECTION_EARLY_JITTER)),
            hand_over: HandOver {
                priorities: faults.take(read_priorities(&values)),
                term_min_ms: faults.take(values.set_int(&keys::LEADER_TERM_MIN)),
                slow_disk: SlowDisk {
                    late_ms: faults.take(values.set_int(&keys::SLOW_DISK_MS)),
                    late_groups: faults.take(values.set_int(&keys::SLOW_DISK_GROUPS)),
                    window: faults.take(values.set_int(&keys::SLOW_DISK_WINDOW)),
                },
            },
            request_timeout_ms: faults.take(values.set_int(&keys::REQUEST_TIMEOUT)),
            retry_backoff_ms: faults.take(values.set_int(&keys::RETRY_BACKOFF)),
            retry_backoff_max_ms: faults.take(values.set_int(&keys::RETRY_BACKOFF_MAX)),
            fetch_bytes_max: faults.take(values.set_int(&keys::FETCH_MAX_BYTES)),
            fetch_pipeline_depth: faults
                .take(values.int(&keys::FETCH_PIPELINE_DEPTH))
                .unwrap_or(1),
            is_pipeline_adaptive: matches!(values.text(&keys::FETCH_PIPELINE_DEPTH), Ok(None)),
            fetch_hw_linger_ms: faults.take(values.set_int(&keys::FETCH_HW_LINGER)),
            topic_name: faults.take(read_topic_name(&values)),
            topic_id: faults.take(read_topic_id(&values)),
            cluster_id_strict: faults.take(values.bool(&keys::CLUSTER_ID_STRICT)),
            segment_bytes: faults.take(read_segment_bytes(&values)),
            snapshot_interval_bytes: faults.take(values.set_int(&keys::SNAPSHOT_INTERVAL)),
            group_bytes_max: faults.take(values.set_int(&keys::GROUP_BYTES_MAX)),
            flush_method: faults.take(values.one_of(&keys::FLUSH_METHOD, FLUSH_METHODS)),
            unflushed_bytes_max: faults.take(values.set_int(&keys::UNFLUSHED_BYTES_MAX)),
            log_bytes_max: u64::try_from(faults.take(values.set_int::<i64>(&keys::LOG_BYTES_MAX)))
                .ok(),
            catch_up_bytes_per_s: faults.take(values.set_int(&keys::CATCH_UP_BYTES)),
            tail_bytes: faults.take(values.set_int(&keys::TAIL_BYTES)),
            batch_rules: BatchRules {
                bytes_max: faults.take(values.set_int(&keys::DECOMPRESSED_BYTES_MAX)),
                for_kraft: faults
                    .take(values.one_of(&keys::RECORDS, &[("any", false), ("kraft", true)])),
            },
            producers: ProducerLimits {
                ids_max: faults.take(values.set_int(&keys::PRODUCER_IDS_MAX)),
                expiration_ms: faults.take(values.set_int(&keys::PRODUCER_ID_EXPIRATION)),
            },
            io_engine: faults.take(values.one_of(&keys::IO_ENGINE, IO_ENGINES)),
            io_uring_without: faults.take(values.one_of(&keys::IO_URING_WITHOUT, FACILITIES)),
            cores: faults.take(values.one_of(&keys::CORES, CORES)),
            wait: faults.take(values.one_of(&keys::WAIT, WAITS)),
            pin_cpus: faults.take(read_pin_cpus(&values)),
            client_loops: faults.take(values.set_int(&keys::CLIENT_LOOPS)),
            frame_bytes_max: faults.take(values.set_int(&keys::FRAME_BYTES_MAX)),
            described: described::describe(&values),
            connections_max: faults.take(values.set_int(&keys::CONNECTIONS_MAX)),
            in_flight_bytes_max: faults.take(values.set_int(&keys::IN_FLIGHT_BYTES_MAX)),
            answers_bytes_max: faults.take(values.set_int(&keys::ANSWERS_BYTES_MAX)),
            connection_idle_ms: faults.take(values.set_int(&keys::CONNECTION_IDLE)),
            admin_listener: faults
                .take(parsed(
                    &values,
                    &keys::ADMIN_LISTENER,
                    endpoints::parse_admin_listener,
                ))
                .flatten(),
            commit_slow_ms: faults.take(values.set_int(&keys::COMMIT_SLOW)),
            security,
        };
        check_order_of_limits(&values, &mut faults);
        faults.finish(path, config.next_steps())?;
        let unused = security::warnings(&values, &config.security);
        Ok((config, [values.warnings, unused].concat()))
    }

    /// The steps that a file for a controller of Kafka needs after its faults are corrected.
    fn next_steps(&self) -> Vec<&'static str> {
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

    /// Whether this node is one of the voters that the configuration names.
    #[must_use]
    pub fn is_voter(&self) -> bool {
        self.voters.get(self.node_id).is_some()
    }

    /// Whether this node knows no other that it could ask for the leader. That does for a quorum of
    /// one whose log names the voters.
    #[must_use]
    pub fn knows_only_itself(&self) -> bool {
        let own = &self.raft_listener().advertised;
        self.voters.is_empty() && self.bootstrap_servers.iter().all(|server| server == own)
    }

    /// The raft default listener: where the other voters reach this node.
    #[must_use]
    pub fn raft_listener(&self) -> &Listener {
        &self.controller_listeners[0]
    }

    /// Where the log's files are: `<log_dir>/<topic>-0`.
    #[must_use]
    pub fn topic_dir(&self) -> PathBuf {
        self.log_dir.join(format!("{}-0", self.topic_name))
    }
}

/// The name of this machine; empty if it has none.
fn host_name() -> String {
    let name = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    name.trim().to_owned()
}

const IO_ENGINES: &[(&str, IoEngine)] = &[
    ("auto", IoEngine::Auto),
    ("uring", IoEngine::Uring),
    ("threads", IoEngine::Threads),
];

const FACILITIES: &[(&str, Option<Facility>)] = &[
    ("nothing", None),
    ("defer-taskrun", Some(Facility::DeferTaskrun)),
    ("registered-file", Some(Facility::RegisteredFile)),
    ("registered-buffers", Some(Facility::RegisteredBuffers)),
];

const FLUSH_METHODS: &[(&str, Option<FlushMethod>)] = &[
    ("auto", None),
    ("parallel", Some(FlushMethod::Parallel)),
    ("linked", Some(FlushMethod::Linked)),
    ("dsync", Some(FlushMethod::Dsync)),
    ("thread", Some(FlushMethod::Thread)),
];

const AUTHORIZERS: &[(&str, bool)] = &[(
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    true,
)];

const CORES: &[(&str, Cores)] = &[
    ("auto", Cores::Auto),
    ("fused", Cores::Fused),
    ("split", Cores::Split),
];

const WAITS: &[(&str, Wait)] = &[
    ("auto", Wait::Auto),
    ("block", Wait::Block),
    ("adaptive", Wait::Adaptive),
];

fn missing_either(values: &Values, key: &keys::Key, or: &keys::Key) -> ConfigError {
    ConfigError::MissingEither {
        path: values.path().to_owned(),
        key: key.name,
        or: or.name,
    }
}

/// Runs `parse` on the value of `key`; a fault becomes the error that names key and line.
fn parsed<T>(
    values: &Values,
    key: &'static keys::Key,
    parse: impl FnOnce(&str) -> Result<T, ValueFault>,
) -> Result<Option<T>, ConfigError> {
    let parse = |text| parse(text).map_err(|fault| values.invalid(key, Some(fault)));
    values.text(key)?.map(parse).transpose()
}

fn check_roles(values: &Values) -> Result<(), ConfigError> {
    let roles = parsed(values, &keys::PROCESS_ROLES, |text| {
        let roles = endpoints::items(text)?;
        if roles.contains(&"broker") {
            return Err(ValueFault::BrokerRole);
        }
        Ok(roles == ["controller"])
    })?;
    match roles {
        Some(true) => Ok(()),
        _ => Err(values.invalid(&keys::PROCESS_ROLES, None)),
    }
}

fn read_voters(values: &Values) -> Result<VoterSet, ConfigError> {
    let voters = parsed(values, &keys::VOTERS, parse_voters)?;
    Ok(voters.unwrap_or_default())
}

fn read_priorities(values: &Values) -> Result<Vec<(NodeId, u32)>, ConfigError> {
    const PRIORITY_MAX: u32 = 1000;
    let parse = |item: &str| {
        let (id, priority) = item.split_once(':')?;
        let (id, priority): (NodeId, u32) = (id.parse().ok()?, priority.parse().ok()?);
        (id >= 0 && priority <= PRIORITY_MAX).then_some((id, priority))
    };
    let priorities = parsed(values, &keys::LEADER_PRIORITIES, |text| {
        let priorities: Option<Vec<_>> = endpoints::items(text)?.into_iter().map(parse).collect();
        if let Some(priorities) = &priorities {
            endpoints::refuse_twice(priorities.iter().map(|(id, _)| id), ToString::to_string)?;
        }
        Ok(priorities)
    })?;
    match priorities {
        Some(Some(priorities)) => Ok(priorities),
        Some(None) => Err(values.invalid(&keys::LEADER_PRIORITIES, None)),
        None => Ok(Vec::new()),
    }
}

fn read_bootstrap_servers(values: &Values) -> Result<Vec<Endpoint>, ConfigError> {
    let servers = parsed(values, &keys::BOOTSTRAP_SERVERS, parse_remotes)?;
    Ok(servers.unwrap_or_default())
}

fn read_log_dir(values: &Values) -> Result<PathBuf, ConfigError> {
    if let Some(dir) = values.text(&keys::METADATA_LOG_DIR)? {
        return Ok(with_home(Path::new(dir)));
    }
    match values.text(&keys::LOG_DIRS)? {
        Some(dirs) if dirs.contains(',') => Err(values.invalid(&keys::LOG_DIRS, None)),
        Some(dir) => Ok(with_home(Path::new(dir))),
        None => Err(missing_either(
            values,
            &keys::LOG_DIRS,
            &keys::METADATA_LOG_DIR,
        )),
    }
}

/// As in Kafka one and a half fetch timeouts (LeaderState), unless it is given.
fn read_progress_timeout(values: &Values) -> Result<u64, ConfigError> {
    let fetch_timeout: u64 = values.set_int(&keys::FETCH_TIMEOUT)?;
    let given = values.int(&keys::PROGRESS_TIMEOUT)?;
    Ok(given.unwrap_or(fetch_timeout * 3 / 2))
}

/// Kafka's rule for topic names (org.apache.kafka.common.internals.Topic); it also keeps the name
/// from being a path.
fn read_topic_name(values: &Values) -> Result<String, ConfigError> {
    let name = values.text(&keys::TOPIC_NAME)?.unwrap_or_default();
    let legal = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-');
    let valid = (1..=249).contains(&name.len()) && name.bytes().all(legal);
    if !valid || matches!(name, "." | "..") {
        return Err(values.invalid(&keys::TOPIC_NAME, None));
    }
    Ok(name.into())
}

fn read_topic_id(values: &Values) -> Result<[u8; 16], ConfigError> {
    let id = values.text(&keys::TOPIC_ID)?.and_then(uuid::decode);
    id.filter(|id| *id != [0; 16])
        .ok_or_else(|| values.invalid(&keys::TOPIC_ID, None))
}

fn read_segment_bytes(values: &Values) -> Result<u64, ConfigError> {
    let bytes = values.set_int(&keys::SEGMENT_BYTES)?;
    Ok(values.int(&keys::INTERNAL_SEGMENT_BYTES)?.unwrap_or(bytes))
}

fn read_pin_cpus(values: &Values) -> Result<Vec<usize>, ConfigError> {
    /// Linux counts no further (CPU_SETSIZE).
    const CPU_COUNT_MAX: usize = 1024;
    let Some(text) = values.text(&keys::PIN_CPUS)? else {
        return Ok(Vec::new());
    };
    let items = text.split(',').map(|item| item.trim().parse().ok());
    let cpus: Option<Vec<usize>> = items.collect();
    cpus.filter(|cpus| cpus.iter().all(|cpu| *cpu < CPU_COUNT_MAX))
        .filter(|cpus| endpoints::refuse_twice(cpus, ToString::to_string).is_ok())
        .ok_or_else(|| values.invalid(&keys::PIN_CPUS, None))
}

/// Limits of which one must fit into another.
fn check_order_of_limits(values: &Values, faults: &mut Faults) {
    let pairs: [(&'static keys::Key, &'static keys::Key); 5] = [
        (&keys::RETRY_BACKOFF, &keys::RETRY_BACKOFF_MAX),
        (&keys::SLOW_DISK_GROUPS, &keys::SLOW_DISK_WINDOW),
        (&keys::GROUP_BYTES_MAX, &keys::UNFLUSHED_BYTES_MAX),
        (&keys::UNFLUSHED_BYTES_MAX, &keys::TAIL_BYTES),
        (&keys::FRAME_BYTES_MAX, &keys::IN_FLIGHT_BYTES_MAX),
    ];
    for (small, large) in pairs {
        if let (Ok(least), Ok(most)) = (values.set_int::<i64>(small), values.set_int(large))
            && least > most
        {
            faults.add(limits_out_of_order(values, (small, least), (large, most)));
        }
    }
}

/// Blames the larger limit if the file sets it, else the smaller one.
fn limits_out_of_order(
    values: &Values,
    (small, least): (&'static keys::Key, i64),
    (large, most): (&'static keys::Key, i64),
) -> ConfigError {
    if values.entry(large).is_some() {
        let (other, value) = (small.name, least);
        return values.invalid(large, Some(ValueFault::BelowOther { other, value }));
    }
    let (other, value) = (large.name, most);
    values.invalid(small, Some(ValueFault::AboveOther { other, value }))
}

#[cfg(test)]
mod tests;
