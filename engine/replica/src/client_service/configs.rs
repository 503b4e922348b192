//! Serves Kafka's configuration APIs for the log and this node. Only the log's cleanup policy and
//! condition settings can be changed at runtime.

use super::broker::Broker;
use super::context::{Context, Requester};
use super::refusals::{Refusal, format_node_ids};
use crate::now::Now;
use crate::replica::Replica;
use quorate_format::{
    BATCH_BYTES_MAX, Cleanup, CleanupPolicy, ConditionSettings, ConditionSupport, POLICY_SETTINGS,
    PolicyError,
};
use quorate_raft::{ErrorCode, Offset, Role, VoterChangeError};
use quorate_wire::describe_configs::{
    ConfigSynonym, DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
    DescribeConfigsResult, DescribedConfig, NODE_RESOURCE, TOPIC_RESOURCE,
};
use quorate_wire::describe_log_dirs::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, LogDir, LogDirPartition, LogDirTopic,
};
use quorate_wire::incremental_alter_configs::{
    AlteredConfig, AlteredResource, AlteredResourceResponse, DELETE,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use std::collections::BTreeSet;

/// The IncrementalAlterConfigs operation code that sets a value.
const CONFIG_OPERATION_SET: i8 = 0;

/// Kafka's config source code for a value that was set on the topic.
const TOPIC_CONFIG_SOURCE: i8 = 1;
const DEFAULT_CONFIG_SOURCE: i8 = 5;
const CONFIG_TYPE_STRING: i8 = 2;
const CONFIG_TYPE_LONG: i8 = 5;
const CONFIG_TYPE_LIST: i8 = 7;

/// A prepared response to a policy change, whose result is filled in later.
#[derive(Debug)]
pub(super) struct PolicyChangeResponse {
    response: IncrementalAlterConfigsResponse,
    /// The index of the log's topic among the response's resources.
    resource_index: usize,
}

impl PolicyChangeResponse {
    pub(super) fn to_api_response(
        &self,
        error: ErrorCode,
        message: Option<String>,
    ) -> quorate_wire::ApiResponse {
        let mut response = self.response.clone();
        let result = &mut response.responses[self.resource_index];
        (result.error_code, result.error_message) = (error, message);
        response.into()
    }
}

/// The first log version whose readers honour `min.compaction.lag.ms`.
const COMPACTION_LAG_LOG_VERSION: u8 = 5;

/// The error code and message for a rejected configuration request.
type ConfigRejection = (ErrorCode, String);

/// Validates `configs` and returns the log settings that would result from applying them.
pub(super) fn settings_after_changes(
    replica: &Replica,
    configs: &[AlteredConfig],
) -> Result<(CleanupPolicy, ConditionSettings), ConfigRejection> {
    let mut policy = replica.cleanup_policy();
    let mut settings = replica.condition_settings();
    for config in configs {
        let value = match config.config_operation {
            CONFIG_OPERATION_SET => config.value.as_deref().or(Some("")),
            DELETE => None,
            _ => {
                let name = &config.name;
                let message = format!("{name} takes one value. Set it, or delete it");
                return Err((ErrorCode::INVALID_CONFIG, message));
            }
        };
        let set = if is_condition_setting(config) {
            settings.set(&config.name, value)
        } else {
            policy.set(&config.name, value)
        };
        set.map_err(|error| match error {
            PolicyError::UnknownSetting { .. } => {
                format!("{error}, {}", ConditionSettings::SETTING_NAMES.join(", "))
            }
            PolicyError::InvalidValue { .. } => error.to_string(),
        })
        .map_err(|message| (ErrorCode::INVALID_CONFIG, message))?;
    }
    check_expiry_change(replica, settings)
        .map_err(|text| (ErrorCode::INVALID_CONFIG, text.into()))?;
    if let Some(machine) = replica.state_machine_descriptor() {
        let name = &machine.name;
        let has_keys = settings.support_level == ConditionSupport::On;
        let refusal = |reason| {
            (
                ErrorCode::INVALID_CONFIG,
                format!("the state machine {name:?} {reason}"),
            )
        };
        if policy.cleanup != replica.cleanup_policy().cleanup {
            return Err(refusal(
                "decides what its log keeps, so cleanup.policy cannot change",
            ));
        }
        if has_keys && !machine.is_compacted {
            return Err(refusal(
                "does not keep the latest record of each key, which conditions=on requires",
            ));
        }
    }
    let raises_lag = policy.min_compaction_lag_ms > replica.cleanup_policy().min_compaction_lag_ms;
    if raises_lag && replica.state_machine_descriptor().is_some() {
        let message = "a state machine decides what its log keeps, so min.compaction.lag.ms \
                       cannot be set";
        return Err((ErrorCode::INVALID_CONFIG, message.to_owned()));
    }
    if raises_lag && settings.required_log_version() < COMPACTION_LAG_LOG_VERSION {
        let message = "min.compaction.lag.ms needs log version 5, because older releases would \
                       ignore it. Run: quorate quorum upgrade --to 5";
        return Err((ErrorCode::INVALID_CONFIG, message.to_owned()));
    }
    if settings.support_level == ConditionSupport::On && policy.cleanup == Cleanup::Delete {
        let message = "conditions=on and cleanup.policy=delete exclude each other, because \
                       retention would remove live keys. Set cleanup.policy=compact, or set \
                       conditions=off or conditions=end";
        return Err((ErrorCode::INVALID_CONFIG, message.to_owned()));
    }
    Ok((policy, settings))
}

fn check_expiry_change(replica: &Replica, new: ConditionSettings) -> Result<(), &'static str> {
    match (replica.expiry_start(), new.expiry_start) {
        (Some(_), None) => Err(
            "expiry cannot be switched off, because the owners of keys with a TTL rely on it. Keys \
             without a TTL never expire",
        ),
        (None, Some(_)) if replica.state_machine_descriptor().is_some() => {
            Err("a state machine decides what its log keeps, so its keys cannot expire")
        }
        (None, Some(_)) if new.support_level != ConditionSupport::On => Err(
            "expiry=on needs conditions=on. Set both with: quorate quorum policy --set \
             conditions=on --set expiry=on",
        ),
        _ => Ok(()),
    }
}

/// Returns the log version above that of conditions to which the valid changes `configs` switch.
pub(super) fn raised_log_version(replica: &Replica, configs: &[AlteredConfig]) -> Option<u8> {
    let (_, new) = settings_after_changes(replica, configs).ok()?;
    let current = replica.condition_settings().required_log_version();
    Some(new.required_log_version()).filter(|version| *version > current)
}

fn is_condition_setting(config: &AlteredConfig) -> bool {
    ConditionSettings::SETTING_NAMES.contains(&config.name.trim())
}

/// Returns whether the changes require a condition settings record. Setting the defaults on a log
/// that never used conditions does not, which avoids a log version upgrade.
pub(super) fn changes_condition_settings(replica: &Replica, configs: &[AlteredConfig]) -> bool {
    let is_new = settings_after_changes(replica, configs)
        .is_ok_and(|(_, new)| new != ConditionSettings::default());
    let has_had_them = replica
        .derived_state()
        .is_none_or(|state| state.condition_settings.is_some());
    configs.iter().any(is_condition_setting) && (is_new || has_had_them)
}

/// Refuses changes that must wait, because the voters may differ in what retention has removed.
pub(super) fn check_voters_agree_on_retention(
    cx: &mut Context,
    configs: &[AlteredConfig],
) -> Result<(), Refusal> {
    let (policy, settings) =
        settings_after_changes(cx.replica, configs).expect("they were accepted");
    let awaited = cx
        .replica
        .voters_blocking_policy_change(cx.now, policy, settings.support_level);
    if awaited.is_empty() {
        return Ok(());
    }
    let message = format!(
        "these voters have not confirmed which records retention has removed: {}. Start or remove \
         them, and try again",
        format_node_ids(&awaited)
    );
    Err(Refusal::new(ErrorCode::REQUEST_TIMED_OUT, message))
}

/// Appends the records for changes that [`settings_after_changes`] has just accepted.
pub(super) fn append_config_changes(
    now: Now,
    replica: &mut Replica,
    configs: &[AlteredConfig],
) -> Result<Offset, VoterChangeError> {
    if replica.derived_state().is_none() && replica.raft().role() == Role::Leader {
        return Err(VoterChangeError::NotReady);
    }
    let (policy, settings) = settings_after_changes(replica, configs).expect("they were accepted");
    if let Some(version) = raised_log_version(replica, configs) {
        // An observer that runs Kafka or an older release would stop receiving records.
        let unable = (replica.raft()).followers_below_log_version(now.instant, version);
        if !unable.is_empty() {
            return Err(VoterChangeError::Unsupported(unable));
        }
    }
    if changes_condition_settings(replica, configs) {
        replica.change_condition_settings(now, settings, policy)
    } else {
        replica.change_policy(now, policy)
    }
}

/// Validates an IncrementalAlterConfigs request and returns the changes to append. If there are
/// none, responds immediately and returns `None`.
pub(super) fn validate_policy_change(
    cx: &mut Context,
    requester: Requester,
    request: &IncrementalAlterConfigsRequest,
) -> Option<(Vec<AlteredConfig>, PolicyChangeResponse)> {
    let mut response = IncrementalAlterConfigsResponse {
        responses: request
            .resources
            .iter()
            .map(read_only_resource_response)
            .collect(),
        ..Default::default()
    };
    let is_ours = |one: &AlteredResource| {
        cx.broker
            .is_log_topic(one.resource_type, &one.resource_name)
            && has_policy_settings(one)
    };
    let Some(resource_index) = request.resources.iter().position(is_ours) else {
        cx.respond(requester, response);
        return None;
    };
    let changed = cx
        .broker
        .policy_after_changes(cx.replica, &request.resources[resource_index].configs);
    let result = &mut response.responses[resource_index];
    let policy = match changed {
        Ok(policy) => {
            (result.error_code, result.error_message) = (ErrorCode::NONE, None);
            policy
        }
        Err((error, message)) => {
            (result.error_code, result.error_message) = (error, Some(message));
            cx.respond(requester, response);
            return None;
        }
    };
    // The newest policy may be uncommitted. A leader handles an unchanged policy only after a
    // majority has confirmed its leadership.
    let raft = cx.replica.raft();
    let is_current = raft.role() == Role::Leader
        && (raft.high_watermark().is_some() || !raft.has_voters_in_log());
    let is_set = policy == cx.replica.cleanup_policy()
        && policy == cx.replica.committed_policy()
        && !changes_condition_settings(cx.replica, &request.resources[resource_index].configs);
    if request.validate_only || is_set && is_current {
        cx.respond(requester, response);
        return None;
    }
    let response = PolicyChangeResponse {
        response,
        resource_index,
    };
    let changes = request.resources[resource_index].configs.clone();
    Some((changes, response))
}
impl Broker {
    pub(super) fn is_log_topic(&self, resource_type: i8, name: &str) -> bool {
        resource_type == TOPIC_RESOURCE && name == self.identity.topic_name
    }

    /// Returns whether a request changes the log's cleanup or condition settings.
    pub(super) fn request_changes_policy(&self, request: &IncrementalAlterConfigsRequest) -> bool {
        let mut resources = request.resources.iter();
        resources.any(|one| {
            self.is_log_topic(one.resource_type, &one.resource_name) && has_policy_settings(one)
        })
    }

    /// Returns whether a request sets the cleanup policy to its current value.
    pub(super) fn request_sets_same_policy(
        &self,
        replica: &Replica,
        request: &IncrementalAlterConfigsRequest,
    ) -> bool {
        request.resources.iter().any(|one| {
            self.is_log_topic(one.resource_type, &one.resource_name)
                && has_policy_settings(one)
                && settings_after_changes(replica, &one.configs)
                    .is_ok_and(|(policy, _)| policy == replica.cleanup_policy())
        })
    }

    /// Returns the cleanup policy with `configs` applied, or an error if this log does not allow
    /// it.
    fn policy_after_changes(
        &self,
        replica: &Replica,
        configs: &[AlteredConfig],
    ) -> Result<CleanupPolicy, ConfigRejection> {
        let (policy, settings) = settings_after_changes(replica, configs)?;
        let is_shared = self.options.batch_rules.for_kraft;
        if is_shared && policy.cleanup != Cleanup::Keep {
            let message = "records cannot be removed with records=kraft, because Kafka's nodes \
                           decide what a snapshot contains";
            return Err((ErrorCode::INVALID_CONFIG, message.to_owned()));
        }
        if is_shared && settings != ConditionSettings::default() {
            let message = "with records=kraft there are no conditions, and no log versions \
                           that Kafka's nodes cannot read";
            return Err((ErrorCode::INVALID_CONFIG, message.to_owned()));
        }
        Ok(policy)
    }

    pub(super) fn describe_configs(
        &self,
        replica: &Replica,
        request: &DescribeConfigsRequest,
    ) -> DescribeConfigsResponse {
        let describe = |asked: &DescribeConfigsResource| {
            let mut result = DescribeConfigsResult {
                resource_type: asked.resource_type,
                resource_name: asked.resource_name.clone(),
                ..Default::default()
            };
            match self.resource_configs(replica, asked) {
                Ok(configs) => result.configs = configs,
                Err((error, text)) => {
                    (result.error_code, result.error_message) = (error, Some(text))
                }
            }
            if let Some(keys) = asked
                .configuration_keys
                .as_ref()
                .filter(|keys| !keys.is_empty())
            {
                result.configs.retain(|config| keys.contains(&config.name));
            }
            for config in &mut result.configs {
                config
                    .documentation
                    .take_if(|_| !request.include_documentation);
                config
                    .synonyms
                    .extend(request.include_synonyms.then(|| ConfigSynonym {
                        name: config.name.clone(),
                        value: config.value.clone(),
                        source: config.config_source,
                    }));
            }
            result
        };
        // Skip duplicates, so that a small request cannot cause a huge response.
        let mut seen = BTreeSet::new();
        let resources = request
            .resources
            .iter()
            .filter(|one| seen.insert((one.resource_type, &one.resource_name)));
        DescribeConfigsResponse {
            results: resources.map(describe).collect(),
            ..Default::default()
        }
    }

    fn resource_configs(
        &self,
        replica: &Replica,
        asked: &DescribeConfigsResource,
    ) -> Result<Vec<DescribedConfig>, ConfigRejection> {
        let own = self.identity.node_id;
        let name = &asked.resource_name;
        match asked.resource_type {
            kind if self.is_log_topic(kind, name) => Ok(described_configs(replica)
                .chain(read_only_settings(replica))
                .collect()),
            TOPIC_RESOURCE => Err((
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                "the quorum has no such topic".to_owned(),
            )),
            NODE_RESOURCE if *name == own.to_string() => Ok(self.options.node.configs.clone()),
            NODE_RESOURCE if !name.is_empty() => {
                let text = format!("this is node {own}. Ask each node for its own configuration");
                Err((ErrorCode::INVALID_REQUEST, text))
            }
            _ => Ok(Vec::new()),
        }
    }

    pub(super) fn describe_log_dirs(
        &self,
        replica: &Replica,
        request: &DescribeLogDirsRequest,
    ) -> DescribeLogDirsResponse {
        let name = &self.identity.topic_name;
        let is_asked = request.topics.as_ref().is_none_or(|topics| {
            topics
                .iter()
                .any(|one| one.topic == *name && one.partitions.contains(&0))
        });
        let bytes = replica.log_size().bytes;
        let partition = LogDirPartition {
            partition_size: bytes.cast_signed(),
            ..Default::default()
        };
        let topic = LogDirTopic {
            name: name.clone(),
            partitions: vec![partition],
        };
        let dir = LogDir {
            log_dir: self.options.node.log_dir.clone(),
            topics: is_asked.then_some(topic).into_iter().collect(),
            ..Default::default()
        };
        DescribeLogDirsResponse {
            results: vec![dir],
            ..Default::default()
        }
    }
}

/// Returns the Kafka topic settings that are read-only in Quorate.
fn read_only_settings(replica: &Replica) -> [DescribedConfig; 6] {
    let majority = replica.raft().voters().len() / 2 + 1;
    let keys = [
        ("compression.type", "producer"),
        ("flush.messages", "1"),
        ("max.message.bytes", &BATCH_BYTES_MAX.to_string()),
        ("message.timestamp.type", "CreateTime"),
        ("min.insync.replicas", &majority.to_string()),
        ("unclean.leader.election.enable", "false"),
    ];
    keys.map(|(name, value)| DescribedConfig {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        read_only: true,
        config_source: DEFAULT_CONFIG_SOURCE,
        ..Default::default()
    })
}

fn has_policy_settings(resource: &AlteredResource) -> bool {
    let mut configs = resource.configs.iter();
    configs
        .any(|config| POLICY_SETTINGS.contains(&config.name.trim()) || is_condition_setting(config))
}

fn described_configs(replica: &Replica) -> impl Iterator<Item = DescribedConfig> {
    let all = |policy: CleanupPolicy, conditions: ConditionSettings| {
        policy
            .settings()
            .into_iter()
            .chain(conditions.to_name_value_pairs())
    };
    let defaults = all(CleanupPolicy::default(), ConditionSettings::default());
    let defaults = defaults.chain(std::iter::repeat(Default::default()));
    let settings = all(replica.committed_policy(), replica.condition_settings()).zip(defaults);
    let machine = replica
        .state_machine_descriptor()
        .into_iter()
        .flat_map(|machine| machine.to_name_value_pairs());
    let settings = settings.chain(machine.map(|setting| (setting, Default::default())));
    settings.map(|((name, value), (_, default))| DescribedConfig {
        name: name.to_owned(),
        config_source: if value == default {
            DEFAULT_CONFIG_SOURCE
        } else {
            TOPIC_CONFIG_SOURCE
        },
        config_type: if name == POLICY_SETTINGS[0] {
            CONFIG_TYPE_LIST
        } else if [
            ConditionSettings::SETTING_NAMES[0],
            ConditionSettings::SETTING_NAMES[2],
            quorate_format::STATE_MACHINE_NAME_SETTING,
        ]
        .contains(&name)
        {
            CONFIG_TYPE_STRING
        } else {
            CONFIG_TYPE_LONG
        },
        value: Some(value),
        ..Default::default()
    })
}

/// Builds the result for a resource without dynamic settings: setting a key fails, and deleting one
/// is a no-op.
fn read_only_resource_response(resource: &AlteredResource) -> AlteredResourceResponse {
    let mut configs = resource.configs.iter();
    let set = configs.find(|config| config.config_operation != DELETE);
    let message = set.map(|config| match config.name.contains("throttle") {
        true => "replication cannot be throttled in a quorum, so leave --throttle out. The only \
                 dynamic configuration is that of the log's topic, such as cleanup.policy"
            .to_owned(),
        false
            if POLICY_SETTINGS.contains(&&*config.name)
                || ConditionSettings::SETTING_NAMES.contains(&&*config.name) =>
        {
            format!(
                "{} cannot be set here. Name the log's topic (--topic), not \"{:.100}\"",
                config.name, resource.resource_name
            )
        }
        false => format!(
            "{:.100} cannot be set here. A quorum supports only these settings, which belong to \
             the log's topic: {}",
            config.name,
            [&POLICY_SETTINGS[..], &ConditionSettings::SETTING_NAMES]
                .concat()
                .join(", ")
        ),
    });
    AlteredResourceResponse {
        error_code: match message {
            None => ErrorCode::NONE,
            Some(_) => ErrorCode::INVALID_CONFIG,
        },
        error_message: message,
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
    }
}
