//! Derives each component's settings from the node's configuration.

use super::{Node, Purpose};
use crate::machine::own_address::describe_loopback_hostname;
use quorate_config::meta_properties::FROM_QUORUM;
use quorate_config::{ServerConfig, uuid};
use quorate_format::{ConditionSettings, ConditionSupport};
use quorate_net::Limits;
use quorate_net::connection_set::{AnswerBudget, ConnectionCount, RequestBudget, SetLimits};
use quorate_net::raft_wire::Identity;
use quorate_raft::{BootstrapPolicy, DirectoryId, NodeId, Peer, Raft, ReplicaKey};
use quorate_replica::client_service::{NodeDescription, ServiceOptions};
use quorate_replica::replica::{ReplicaOptions, segment_bytes_for_quota};
use quorate_state::driver;
use quorate_storage::LogConfig;
use quorate_wire::problems::{Problem, ProblemKind};
use std::io;
use std::sync::Arc;

/// Maximum number of requests in progress per connection. Further requests wait in the socket.
const REQUESTS_IN_FLIGHT_MAX: usize = 1024;
/// Number of unsent response bytes above which a connection is no longer read.
const UNSENT_RESPONSE_BYTES_MAX: usize = 1024 * 1024;
/// Largest request that is not a Produce.
const NON_PRODUCE_REQUEST_BYTES_MAX: usize = 64 * 1024;
/// Least growth of the log after which the key index is saved. A start replays that much in about
/// 10 ms.
const KEY_INDEX_SAVE_BYTES_MIN: u64 = 4 << 20;

/// Returns the settings of a new quorum of `quorate start` or `quorate dev`.
fn initial_condition_settings() -> ConditionSettings {
    ConditionSettings {
        support_level: ConditionSupport::On,
        expiry_start: Some(quorate_raft::Offset(0)),
        has_log_version_5: true,
        ..ConditionSettings::default()
    }
}

impl Node {
    pub(super) fn connection_limits(
        &self,
        connections_max: usize,
        kept_bytes_max: usize,
        fetches_in_flight_max: usize,
    ) -> SetLimits {
        SetLimits {
            connections: ConnectionCount::new(connections_max),
            requests: RequestBudget::new(self.config.in_flight_bytes_max),
            answers: AnswerBudget::new(self.config.answers_bytes_max),
            idle_ms: self.config.connection_idle_ms,
            connection: Limits {
                frame_bytes_max: self.config.frame_bytes_max,
                question_bytes_max: NON_PRODUCE_REQUEST_BYTES_MAX,
                requests_in_flight_max: REQUESTS_IN_FLIGHT_MAX,
                fetches_in_flight_max,
                output_bytes_max: UNSENT_RESPONSE_BYTES_MAX,
                kept_bytes_max,
            },
        }
    }

    pub(super) fn can_auto_format(&self) -> bool {
        self.start_mode == Purpose::Start || self.state_machine_channels.is_some()
    }

    pub(super) fn bootstrap_rule(&self) -> BootstrapPolicy {
        match (
            self.config.bootstrap_needs_all_voters,
            self.can_auto_format(),
        ) {
            (true, _) => BootstrapPolicy::All,
            (false, true) => BootstrapPolicy::Majority,
            (false, false) => BootstrapPolicy::Ordered,
        }
    }

    pub(super) fn replica_options(&self, raft: &Raft) -> io::Result<ReplicaOptions> {
        let config = &self.config;
        let serves_conditions = match self.start_mode {
            Purpose::Production => false,
            Purpose::Trial => true,
            Purpose::Start => raft.took_part_in_bootstrap(),
        };
        Ok(ReplicaOptions {
            tail_bytes_max: config.tail_bytes,
            listener: config.raft_listener().name.clone(),
            cluster_id: Some(proposed_cluster_id(&self.meta_properties.cluster_id)?),
            producer_limits: config.producers,
            snapshot_interval_bytes: config.snapshot_interval_bytes,
            log_bytes_max: config.log_bytes_max,
            catch_up_bytes_per_s: config.catch_up_bytes_per_s,
            initial_condition_settings: serves_conditions.then(initial_condition_settings),
            // A majority elects the first leader of `quorate dev`, which runs all voters itself.
            has_voters_of_this_release: self.start_mode == Purpose::Trial,
            key_index_save_bytes_min: Some(KEY_INDEX_SAVE_BYTES_MIN.min(config.segment_bytes)),
            ..ReplicaOptions::default()
        })
    }

    /// Returns the settings that limit the key index, given those in the log, if there is an index.
    pub(super) fn key_index_settings(
        &self,
        logged: Option<ConditionSettings>,
    ) -> Option<ConditionSettings> {
        let initial = (self.start_mode != Purpose::Production).then(initial_condition_settings);
        let settings = logged.or(initial)?;
        let has_index = settings.support_level == ConditionSupport::On;
        (has_index && self.state_machine_channels.is_none()).then_some(settings)
    }

    /// Returns a problem if peers cannot reach the addresses of the controller listener.
    pub(super) fn listener_problem(&self) -> Option<Problem> {
        let text =
            describe_loopback_hostname(&self.config, &self.controller_listeners.addresses())?;
        let address = &self.config.raft_listener().advertised;
        Some(Problem::new(
            ProblemKind::Unreachable,
            self.config.node_id,
            address,
            text,
        ))
    }

    pub(super) fn client_service_options(&self) -> ServiceOptions {
        ServiceOptions {
            node: NodeDescription {
                configs: self.config.described.clone(),
                log_dir: self.config.log_dir.display().to_string(),
            },
            observer_lag_max_ms: self.config.observer_lag_max_ms,
            problems: self.admin_state.problems.clone(),
            access_control: Some(Arc::clone(&self.node_security)),
            is_scratch_quorum: self.config.is_scratch_quorum,
            ..ServiceOptions::with_rules(self.config.batch_rules)
        }
    }

    pub(super) fn identity(&self) -> Identity {
        Identity {
            node_id: self.config.node_id,
            directory_id: DirectoryId(self.meta_properties.directory_id),
            cluster_id: self.meta_properties.cluster_id.clone(),
            cluster_id_strict: self.config.cluster_id_strict,
            topic_name: self.config.topic_name.clone(),
            topic_id: self.config.topic_id,
            listener_name: self.config.raft_listener().name.clone(),
            voters: self.config.voters.clone(),
        }
    }

    pub(super) fn raft_config(&self, seed: u64) -> quorate_raft::Config {
        let config = &self.config;
        let own = &config.raft_listener().advertised;
        let bootstrap = config
            .bootstrap_servers
            .iter()
            .filter(|server| *server != own);
        quorate_raft::Config {
            local: ReplicaKey::new(
                config.node_id,
                DirectoryId(self.meta_properties.directory_id),
            ),
            voters: config.voters.clone(),
            // Kafka numbers bootstrap servers -2, -3, ...
            bootstrap: (2..)
                .zip(bootstrap)
                .map(|(number, endpoint): (NodeId, _)| Peer {
                    id: -number,
                    endpoint: endpoint.clone(),
                })
                .collect(),
            local_endpoint: own.clone(),
            election_timeout_ms: config.election_timeout_ms,
            fetch_timeout_ms: config.fetch_timeout_ms,
            progress_timeout_ms: config.progress_timeout_ms,
            election_backoff_max_ms: config.election_backoff_max_ms,
            election_early_jitter_ms: config.election_early_jitter_ms,
            hand_over: config.hand_over.clone(),
            request_timeout_ms: config.request_timeout_ms,
            retry_backoff_ms: config.retry_backoff_ms,
            retry_backoff_max_ms: config.retry_backoff_max_ms,
            fetch_max_wait_ms: fetch_max_wait_ms(config),
            fetch_max_bytes: config.fetch_bytes_max,
            fetch_pipeline_depth: config.fetch_pipeline_depth,
            fetch_hw_linger_ms: config.fetch_hw_linger_ms,
            response_rate_min: quorate_raft::RESPONSE_RATE_MIN,
            seed: seed ^ (u64::from(config.node_id.unsigned_abs()) << 48),
        }
    }

    pub(super) fn state_machine_limits(&self) -> driver::Limits {
        driver::Limits {
            frame_bytes_max: self.config.frame_bytes_max,
            unflushed_bytes_max: self.config.unflushed_bytes_max,
        }
    }
}

/// Returns the formatted cluster id, or a random proposal if the quorum has yet to agree on one.
fn proposed_cluster_id(formatted: &str) -> io::Result<String> {
    match formatted {
        FROM_QUORUM => Ok(uuid::encode(uuid::random()?)),
        id => Ok(id.to_owned()),
    }
}

/// Returns the long-poll time of a follower's Fetch: Kafka's 500 ms, or less with short timeouts.
/// The leader measures liveness from the second-to-last Fetch, so two must fit well within the
/// fetch timeout.
fn fetch_max_wait_ms(config: &ServerConfig) -> i32 {
    let longest = (config.fetch_timeout_ms / 4).min(config.request_timeout_ms / 2);
    i32::try_from(longest.clamp(1, 500)).unwrap_or(500)
}

/// Returns the segment size. Segments are preallocated, so the size is reduced to fit a small
/// volume or log size limit.
fn segment_bytes(config: &ServerConfig) -> u64 {
    let volume = rustix::fs::statvfs(&config.log_dir).ok();
    let volume = volume.filter(|_| !config.is_segment_size_explicit);
    let half = volume.map(|volume| volume.f_blocks.saturating_mul(volume.f_frsize) / 2);
    let bytes = segment_bytes_for_quota(half, config.segment_bytes);
    segment_bytes_for_quota(config.log_bytes_max, bytes)
}

pub(super) fn log_config(config: &ServerConfig) -> LogConfig {
    LogConfig {
        dir: config.topic_dir(),
        topic_id: config.topic_id,
        segment_bytes: segment_bytes(config),
        journal_bytes: None,
        group_bytes_max: config.group_bytes_max,
        index_interval_bytes: 4096,
        producers: config.producers,
    }
}
