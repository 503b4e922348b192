//! Turns the properties of a configuration into a [`ServerConfig`].
//!
//! An invalid value does not end the reading. Its error is recorded and a default takes its place,
//! so that one message lists all problems of a file, in the order in which the keys are read.

use crate::endpoints::{self, ValueFault, parse_remotes, parse_voters};
use crate::error::{ConfigError, ErrorCollector, literal_syntax_hint};
use crate::keys::{self, Key};
use crate::listeners::{self, DefaultAdvertisedHosts, Listener};
use crate::values::{ConfigValues, parse_value};
use crate::{Cores, IoEngine, ServerConfig, Wait, described, security, uuid};
use quorate_properties::{PropertiesError, Property, with_home};
use quorate_raft::{Endpoint, HandOver, NodeId, SlowDisk, Voter, VoterSet};
use quorate_replica::client_service::BatchRules;
use quorate_ring::Facility;
use quorate_security::NodeSettings;
use quorate_storage::ProducerLimits;
use quorate_storage::disk_io::FlushMethod;
use std::path::{Path, PathBuf};

/// The lowest default of `quorate.connections.max`.
const DEFAULT_CONNECTIONS_MIN: usize = 4000;
const RACK_BYTES_MAX: usize = 255;

const FOUNDING_CHOICES: &[(&str, bool)] = &[("majority", false), ("all", true)];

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

/// Validates `entries`. Returns the configuration, and warnings about values that may not do what
/// the operator intends.
pub(crate) fn read_config(
    path: &Path,
    entries: impl Iterator<Item = Result<Property, PropertiesError>>,
    host_name: &str,
) -> Result<(ServerConfig, Vec<String>), ConfigError> {
    let mut faults = ErrorCollector::default();
    let values = ConfigValues::new(path, entries, &mut faults);
    let mut reader = Reader {
        values: &values,
        faults,
        invalid_numbers: Vec::new(),
    };
    reader.check_required_keys();
    let basics = reader.node_basics(host_name);
    let config = reader.server_config(basics);
    reader.check_limits_consistent(&config);
    reader.faults.finish(path, kafka_migration_hints(&config))?;
    let unused = security::security_warnings(&values, &config.security);
    Ok((config, [values.warnings, unused].concat()))
}

/// The settings that say who a node is, and who may connect to it. They depend on each other.
struct NodeBasics {
    controller_connections_max: Option<usize>,
    node_id: NodeId,
    voters: VoterSet,
    bootstrap_servers: Vec<Endpoint>,
    controller_listeners: Vec<Listener>,
    client_listeners: Vec<Listener>,
    log_dir: PathBuf,
    security: NodeSettings,
}

struct Reader<'a> {
    values: &'a ConfigValues,
    faults: ErrorCollector,
    /// The keys whose numbers were invalid, and so must not be compared with others.
    invalid_numbers: Vec<&'static str>,
}

impl Reader<'_> {
    /// Reports every missing required key, including those that an earlier error would prevent from
    /// being read.
    fn check_required_keys(&mut self) {
        for key in keys::ALL {
            self.faults.ok_or_record(self.values.string_value(key));
        }
        self.read(check_process_roles);
    }

    fn node_basics(&mut self, host_name: &str) -> NodeBasics {
        let controller_connections_max = self.optional_int(&keys::CONTROLLER_CONNECTIONS_MAX);
        let node_id = self.int(&keys::NODE_ID);
        let voters = self.parse(&keys::VOTERS, parse_voters);
        let bootstrap_servers = self.parse(&keys::BOOTSTRAP_SERVERS, parse_remotes);
        self.read(|values| check_peers_can_be_found(values, node_id, &voters));
        let hosts = DefaultAdvertisedHosts::new(node_id, &voters, host_name);
        let (controllers, clients) = self.read(|values| listeners::read_listeners(values, &hosts));
        let protocols = security::read_listener_protocols(
            self.values,
            &controllers,
            &clients,
            &mut self.faults,
        );
        let log_dir = self.read(read_log_dir);
        let mut security =
            security::read_security(self.values, node_id, protocols, &log_dir, &mut self.faults);
        let bound = controllers.iter().chain(&clients).map(|it| &*it.bind.host);
        let bound = bound.filter(|host| !endpoints::is_wildcard(host));
        security.host_names.extend(bound.map(str::to_owned));
        NodeBasics {
            controller_connections_max,
            node_id,
            voters,
            bootstrap_servers,
            controller_listeners: controllers,
            client_listeners: clients,
            log_dir,
            security,
        }
    }

    /// Reads all other settings, most of which are one key each.
    fn server_config(&mut self, basics: NodeBasics) -> ServerConfig {
        // Accepted for compatibility with Kafka. The value is validated but has no effect.
        self.int::<u64>(&keys::APPEND_LINGER);
        let allows_any_file_system = self.bool(&keys::ANY_FILE_SYSTEM);
        let skips_bootstrap_wait = self.bool(&keys::NEW_ADDRESSES);
        let is_scratch_quorum = self.bool(&keys::SCRATCH);
        self.read(check_rack);
        let bootstrap_needs_all_voters =
            self.is_set(&keys::FOUNDING) && self.choice(&keys::FOUNDING, FOUNDING_CHOICES);
        let election_timeout_ms = self.int(&keys::ELECTION_TIMEOUT);
        let fetch_timeout_ms = self.int(&keys::FETCH_TIMEOUT);
        let pins_cpus_automatically =
            (self.text(&keys::PIN_CPUS)).is_some_and(|text| text.eq_ignore_ascii_case("auto"));
        ServerConfig {
            path: self.values.path().to_owned(),
            node_id: basics.node_id,
            controller_listeners: basics.controller_listeners,
            client_listeners: basics.client_listeners,
            log_dir: basics.log_dir,
            allows_any_file_system,
            voters: basics.voters,
            bootstrap_servers: basics.bootstrap_servers,
            bootstrap_needs_all_voters,
            skips_bootstrap_wait,
            is_scratch_quorum,
            quorum_name: self.text(&keys::QUORUM_NAME),
            rack: self.text(&keys::RACK),
            election_timeout_ms,
            fetch_timeout_ms,
            is_fetch_timeout_adaptive: !self.is_set(&keys::FETCH_TIMEOUT),
            progress_timeout_ms: self.progress_timeout_ms(fetch_timeout_ms),
            observer_lag_max_ms: Some(self.int(&keys::OBSERVER_LAG_MAX)).filter(|ms| *ms > 0),
            election_backoff_max_ms: self.int(&keys::ELECTION_BACKOFF_MAX),
            election_early_jitter_ms: self.int(&keys::ELECTION_EARLY_JITTER),
            hand_over: self.hand_over(),
            prefers_fastest_leader: self.bool(&keys::LEADER_PREFER_FASTEST),
            request_timeout_ms: self.int(&keys::REQUEST_TIMEOUT),
            retry_backoff_ms: self.int(&keys::RETRY_BACKOFF),
            retry_backoff_max_ms: self.int(&keys::RETRY_BACKOFF_MAX),
            fetch_bytes_max: self.int(&keys::FETCH_MAX_BYTES),
            fetch_pipeline_depth: self.optional_int(&keys::FETCH_PIPELINE_DEPTH).unwrap_or(1),
            is_pipeline_adaptive: !self.is_set(&keys::FETCH_PIPELINE_DEPTH),
            fetch_hw_linger_ms: self.int(&keys::FETCH_HW_LINGER),
            topic_name: basics.security.topic.clone(),
            topic_id: self.read(read_topic_id),
            cluster_id_strict: self.bool(&keys::CLUSTER_ID_STRICT),
            segment_bytes: self.read(read_segment_bytes),
            is_segment_size_explicit: self.is_set(&keys::SEGMENT_BYTES)
                || self.is_set(&keys::INTERNAL_SEGMENT_BYTES),
            snapshot_interval_bytes: self.int(&keys::SNAPSHOT_INTERVAL),
            group_bytes_max: self.int(&keys::GROUP_BYTES_MAX),
            flush_method: self.choice(&keys::FLUSH_METHOD, FLUSH_METHOD_CHOICES),
            unflushed_bytes_max: self.int(&keys::UNFLUSHED_BYTES_MAX),
            log_bytes_max: u64::try_from(self.int::<i64>(&keys::LOG_BYTES_MAX)).ok(),
            catch_up_bytes_per_s: self.int(&keys::CATCH_UP_BYTES),
            tail_bytes: self.int(&keys::TAIL_BYTES),
            batch_rules: self.batch_rules(),
            producers: self.producer_limits(),
            io_engine: self.choice(&keys::IO_ENGINE, IO_ENGINE_CHOICES),
            io_uring_without: self.choice(&keys::IO_URING_WITHOUT, IO_URING_FEATURE_CHOICES),
            cores: self.choice(&keys::CORES, THREAD_LAYOUT_CHOICES),
            wait: self.choice(&keys::WAIT, WAIT_STRATEGY_CHOICES),
            pin_cpus: self.read(read_pin_cpus),
            pins_cpus_automatically,
            client_loops: self.int(&keys::CLIENT_LOOPS),
            frame_bytes_max: self.int(&keys::FRAME_BYTES_MAX),
            described: described::describe_configs(self.values),
            connections_max: (self.optional_int(&keys::CONNECTIONS_MAX))
                .unwrap_or(DEFAULT_CONNECTIONS_MIN),
            is_connections_max_explicit: self.is_set(&keys::CONNECTIONS_MAX),
            controller_connections_max: basics.controller_connections_max,
            in_flight_bytes_max: self.int(&keys::IN_FLIGHT_BYTES_MAX),
            answers_bytes_max: self.int(&keys::ANSWERS_BYTES_MAX),
            connection_idle_ms: self.int(&keys::CONNECTION_IDLE),
            admin_listener: self.parse(&keys::ADMIN_LISTENER, endpoints::parse_admin_listener),
            is_admin_listener_explicit: self.is_set(&keys::ADMIN_LISTENER),
            http_listener: self.parse(&keys::HTTP_LISTENER, endpoints::parse_admin_listener),
            commit_slow_ms: self.int(&keys::COMMIT_SLOW),
            security: basics.security,
        }
    }

    /// Reads the progress timeout, which defaults to 1.5 times the fetch timeout, as in Kafka's
    /// `LeaderState`.
    fn progress_timeout_ms(&mut self, fetch_timeout_ms: u64) -> u64 {
        let given = self.optional_int(&keys::PROGRESS_TIMEOUT);
        given.unwrap_or(fetch_timeout_ms * 3 / 2)
    }

    fn hand_over(&mut self) -> HandOver {
        HandOver {
            priorities: self.read(read_leader_priorities),
            term_min_ms: self.int(&keys::LEADER_TERM_MIN),
            slow_disk: SlowDisk {
                late_ms: self.int(&keys::SLOW_DISK_MS),
                late_groups: self.int(&keys::SLOW_DISK_GROUPS),
                window: self.int(&keys::SLOW_DISK_WINDOW),
            },
        }
    }

    fn batch_rules(&mut self) -> BatchRules {
        BatchRules {
            bytes_max: self.int(&keys::DECOMPRESSED_BYTES_MAX),
            for_kraft: self.choice(&keys::RECORDS, &[("any", false), ("kraft", true)]),
        }
    }

    fn producer_limits(&mut self) -> ProducerLimits {
        ProducerLimits {
            ids_max: self.int(&keys::PRODUCER_IDS_MAX),
            expiration_ms: self.int(&keys::PRODUCER_ID_EXPIRATION),
        }
    }

    /// Checks the pairs of settings in which the first must not exceed the second.
    fn check_limits_consistent(&mut self, config: &ServerConfig) {
        let slow_disk = &config.hand_over.slow_disk;
        let unflushed = (
            &keys::UNFLUSHED_BYTES_MAX,
            config.unflushed_bytes_max as i64,
        );
        self.check_not_above(
            (&keys::RETRY_BACKOFF, config.retry_backoff_ms as i64),
            (&keys::RETRY_BACKOFF_MAX, config.retry_backoff_max_ms as i64),
        );
        self.check_not_above(
            (&keys::SLOW_DISK_GROUPS, slow_disk.late_groups.into()),
            (&keys::SLOW_DISK_WINDOW, slow_disk.window.into()),
        );
        self.check_not_above(
            (&keys::GROUP_BYTES_MAX, config.group_bytes_max as i64),
            unflushed,
        );
        self.check_not_above(unflushed, (&keys::TAIL_BYTES, config.tail_bytes as i64));
        self.check_not_above(
            (&keys::FRAME_BYTES_MAX, config.frame_bytes_max as i64),
            (
                &keys::IN_FLIGHT_BYTES_MAX,
                config.in_flight_bytes_max as i64,
            ),
        );
    }

    /// Records an error if the first limit exceeds the second. It is reported against `large` if
    /// that key is set explicitly, and otherwise against `small`.
    fn check_not_above(
        &mut self,
        (small, small_value): (&'static Key, i64),
        (large, large_value): (&'static Key, i64),
    ) {
        if small_value <= large_value || self.invalid_numbers.contains(&large.name) {
            return;
        }
        let (key, fault) = if self.is_set(large) {
            let (other, value) = (small.name, small_value);
            (large, ValueFault::BelowOther { other, value })
        } else {
            let (other, value) = (large.name, large_value);
            (small, ValueFault::AboveOther { other, value })
        };
        self.faults
            .add(self.values.invalid_value_error(key, Some(fault)));
    }

    /// Returns the result of `read`, or records its error and returns a default.
    fn read<T: Default>(
        &mut self,
        read: impl FnOnce(&ConfigValues) -> Result<T, ConfigError>,
    ) -> T {
        self.faults.value_or_default(read(self.values))
    }

    fn is_set(&self, key: &Key) -> bool {
        self.values.explicit_entry(key).is_some()
    }

    /// Returns the explicit value of `key` without surrounding whitespace, unless that is empty.
    fn text(&self, key: &Key) -> Option<String> {
        let text = self.values.explicit_entry(key)?.value.trim();
        (!text.is_empty()).then(|| text.to_owned())
    }

    fn int<N: TryFrom<i64> + Default>(&mut self, key: &'static Key) -> N {
        let number = self.values.required_int(key);
        if number.is_err() {
            self.invalid_numbers.push(key.name);
        }
        self.faults.value_or_default(number)
    }

    fn optional_int<N: TryFrom<i64>>(&mut self, key: &'static Key) -> Option<N> {
        self.read(|values| values.int_value(key))
    }

    fn bool(&mut self, key: &'static Key) -> bool {
        self.read(|values| values.bool_value(key))
    }

    fn choice<T: Copy + Default>(&mut self, key: &'static Key, choices: &[(&str, T)]) -> T {
        self.read(|values| values.parse_choice(key, choices))
    }

    /// Parses the value of `key`. Returns the default of `T` if the key has no value.
    fn parse<T: Default>(
        &mut self,
        key: &'static Key,
        parse: impl FnOnce(&str) -> Result<T, ValueFault>,
    ) -> T {
        self.read(|values| parse_value(values, key, parse))
            .unwrap_or_default()
    }
}

/// Returns hints on what else a Kafka controller's configuration needs once its errors are
/// fixed.
fn kafka_migration_hints(config: &ServerConfig) -> Vec<&'static str> {
    let mut steps = Vec::new();
    if config.controller_listeners.is_empty() {
        return steps;
    }
    if config.client_listeners.is_empty() {
        steps.push("To serve clients, add a listener such as CLIENT://localhost:9092 to listeners");
    }
    if !config.bootstrap_servers.is_empty() && config.knows_only_itself() {
        steps.push("The file names no other node, so `quorate format` needs --standalone");
    }
    steps
}

/// Checks that the node has an address for each other voter, or bootstrap servers to ask.
fn check_peers_can_be_found(
    values: &ConfigValues,
    node_id: NodeId,
    voters: &VoterSet,
) -> Result<(), ConfigError> {
    if values.explicit_entry(&keys::BOOTSTRAP_SERVERS).is_some() {
        return Ok(());
    }
    if values.explicit_entry(&keys::VOTERS).is_none() {
        return Err(both_keys_missing_error(
            values,
            &keys::VOTERS,
            &keys::BOOTSTRAP_SERVERS,
        ));
    }
    let lacks_address = |voter: &Voter| voter.key.id != node_id && !voter.endpoint.is_known();
    if voters.voters().iter().any(lacks_address) {
        return Err(ConfigError::MissingKey {
            path: values.path().to_owned(),
            key: keys::BOOTSTRAP_SERVERS.name,
            allowed: keys::Kind::Text(
                "host:port, separated by commas. Nodes find each other there, since \
                 controller.quorum.voters has ids without addresses",
            ),
        });
    }
    Ok(())
}

fn both_keys_missing_error(values: &ConfigValues, key: &Key, or: &Key) -> ConfigError {
    ConfigError::MissingEither {
        path: values.path().to_owned(),
        key: key.name,
        or: or.name,
    }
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

/// Refuses a rack that no consumer would name, because it has kept quotes or a comment.
fn check_rack(values: &ConfigValues) -> Result<(), ConfigError> {
    match values.string_value(&keys::RACK)? {
        Some(rack) if rack.len() > RACK_BYTES_MAX || literal_syntax_hint(rack).is_some() => {
            Err(values.invalid_value_error(&keys::RACK, None))
        }
        _ => Ok(()),
    }
}

fn read_leader_priorities(values: &ConfigValues) -> Result<Vec<(NodeId, i32)>, ConfigError> {
    let parse = |item: &str| {
        let (id, priority) = item.split_once(':')?;
        let id: NodeId = id.parse().ok()?;
        let priority: i32 = priority.parse().ok()?;
        (id >= 0 && (-1..=1000).contains(&priority)).then_some((id, priority))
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

fn read_log_dir(values: &ConfigValues) -> Result<PathBuf, ConfigError> {
    let key = match values.explicit_entry(&keys::METADATA_LOG_DIR) {
        Some(_) => &keys::METADATA_LOG_DIR,
        None => &keys::LOG_DIRS,
    };
    let missing = || both_keys_missing_error(values, &keys::LOG_DIRS, &keys::METADATA_LOG_DIR);
    let text = values.string_value(key)?.ok_or_else(missing)?;
    let dir = with_home(Path::new(text));
    if key.name == keys::LOG_DIRS.name && text.contains(',') {
        Err(values.invalid_value_error(key, None))
    } else if literal_syntax_hint(text).is_some() && !dir.exists() {
        // The node would create this directory, and keep its data outside of the intended volume.
        Err(values.invalid_value_error(key, Some(ValueFault::UnlikelyDirectory)))
    } else {
        Ok(dir)
    }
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
