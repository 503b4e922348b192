//! Handles requests that reconfigure the quorum: single voter changes (KIP-853), reassignments
//! (KIP-455), the upgrade that moves the voter set into the log (KIP-584), and log settings.
//!
//! The Raft core decides whether a change is allowed. A change that it cannot accept yet is retried
//! until the request times out. An accepted change is normally acknowledged after its commit.

use super::broker::Broker;
use super::configs::{
    PolicyChangeResponse, append_config_changes, changes_condition_settings,
    check_voters_agree_on_retention, raised_log_version, settings_after_changes,
    validate_policy_change,
};
use super::context::{Context, PendingRequests, Requester};
use super::refusals::{
    Refusal, add_voter_response, error_code_and_message, format_node_ids, not_leader_refusal,
    not_ready_message, reassignment_response, remove_voter_response, static_voters_refusal,
    target_errors, update_features_response,
};
use crate::now::Now;
use crate::replica::Replica;
use crate::work::response::Answer;
use quorate_format::{LoggedVoter, VoterListener};
use quorate_raft::{
    ErrorCode, Instant, NodeId, Obstacle, Offset, ReplicaKey, Role, Voter, VoterChange,
    VoterChangeError,
};
use quorate_wire::add_raft_voter::AddRaftVoterRequest;
use quorate_wire::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    ReassignedPartitionResponse, ReassignedTopicResponse,
};
use quorate_wire::incremental_alter_configs::{AlteredConfig, IncrementalAlterConfigsRequest};
use quorate_wire::remove_raft_voter::RemoveRaftVoterRequest;
use quorate_wire::update_features::UpdateFeaturesRequest;
use quorate_wire::{KRAFT_VERSION_FEATURE, KRAFT_VERSIONS};

/// Upper limit on a request's timeout, chosen to be shorter than clients wait for a response.
const REQUEST_TIMEOUT_MAX_MS: u64 = 20_000;

/// Timeout for requests that do not specify one.
const DEFAULT_TIMEOUT_MS: u64 = 10_000;

/// Timeout for a policy change. It is below the CLI's 5 s, so that the user sees what blocked the
/// change.
const POLICY_CHANGE_TIMEOUT_MS: u64 = 4_000;

/// Interval at which pending changes are retried.
const RETRY_INTERVAL_MS: u64 = 50;

/// Maximum number of pending requests.
const PENDING_CHANGES_MAX: usize = 64;

/// The reconfiguration that a client requested.
#[derive(Debug)]
enum ChangeKind {
    /// Add, remove or update one voter. If `acks_early` is set, the response does not wait for the
    /// commit.
    Change {
        change: VoterChange,
        acks_early: bool,
    },
    /// Move the voter set into the log (`kraft.version` 1).
    Upgrade { feature: String },
    /// Replace the voter set with `target`.
    Reassign { topic: String, target: Vec<NodeId> },
    /// Cancel the reassignment and return to the previous voter set.
    Cancel { topic: String },
    /// Change the log's cleanup or condition settings. Only the changed keys are kept, because
    /// another request may change other settings in the meantime.
    Policy {
        changes: Vec<AlteredConfig>,
        response: PolicyChangeResponse,
    },
}

/// A pending reconfiguration request.
#[derive(Debug)]
struct PendingReconfiguration {
    requester: Requester,
    kind: ChangeKind,
    deadline: Instant,
    /// The offset of the record that makes the change, once it is appended.
    record_offset: Option<Offset>,
}

/// All pending reconfiguration requests.
#[derive(Debug, Default)]
pub(super) struct Reconfigurations {
    pending_changes: Vec<PendingReconfiguration>,
    retry_at: Option<Instant>,
}

impl PendingRequests for Reconfigurations {
    fn needs_polling(&self) -> bool {
        !self.pending_changes.is_empty()
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.pending_changes
            .retain(|change| !is_gone(change.requester));
    }

    fn deadline(&self) -> Option<Instant> {
        self.retry_at.filter(|_| !self.pending_changes.is_empty())
    }

    fn on_leadership_lost(&mut self, _: &Broker, _: &Replica, responses: &mut Vec<Answer>) {
        responses.extend(
            self.pending_changes
                .drain(..)
                .map(|change| change.respond(Err(not_leader_refusal()))),
        );
    }
}

impl Reconfigurations {
    pub(super) fn add_voter(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &AddRaftVoterRequest,
    ) {
        let key = ReplicaKey::new(request.voter_id, request.voter_directory_id);
        let listeners = request.listeners.iter().map(|listener| VoterListener {
            name: listener.name.clone(),
            endpoint: quorate_raft::Endpoint {
                host: listener.host.as_str().into(),
                port: listener.port,
            },
        });
        let listeners: Vec<VoterListener> = listeners.collect();
        let is_ours = |listener: &&VoterListener| {
            let name = &cx.broker.identity.listener_name;
            listener.name.eq_ignore_ascii_case(name)
        };
        let endpoint = listeners.iter().find(is_ours).or(listeners.first());
        let refuse = |error, message: &str| {
            let refusal = Refusal::new(error, message);
            requester.to_client_response(add_voter_response(Err(refusal)))
        };
        let hopeless = match cx.replica.raft().role() {
            Role::Leader if cx.replica.raft().has_voters_in_log() => None,
            Role::Leader => Some(static_voters_refusal()),
            _ => Some(not_leader_refusal()),
        };
        if let Some(refusal) = hopeless {
            return cx.respond(requester, add_voter_response(Err(refusal)));
        }
        let told = endpoint.map(|listener| listener.endpoint.clone());
        let Some(endpoint) = told.or_else(|| cx.replica.raft().endpoint_of(key)) else {
            let message = "the request does not name the controller listener of the new voter, and \
                           the leader does not know it";
            return cx
                .responses
                .push(refuse(ErrorCode::INVALID_REQUEST, message));
        };
        if key.id < 0 || !key.directory_id.is_defined() {
            let message = "the request lacks a node id or a directory id";
            return cx
                .responses
                .push(refuse(ErrorCode::INVALID_REQUEST, message));
        }
        if cx.broker.is_other_cluster(request.cluster_id.as_deref()) {
            let message = "the request is for another cluster";
            return cx
                .responses
                .push(refuse(ErrorCode::INCONSISTENT_CLUSTER_ID, message));
        }
        if !listeners.is_empty() {
            cx.replica.note_voters(&[LoggedVoter {
                key,
                listeners,
                versions: (*KRAFT_VERSIONS.start(), *KRAFT_VERSIONS.end()),
            }]);
        }
        let kind = ChangeKind::Change {
            change: VoterChange::Add(Voter { key, endpoint }),
            acks_early: !request.ack_when_committed,
        };
        let wait_ms = u64::try_from(request.timeout_ms).unwrap_or(0);
        self.accept_change(cx, requester, kind, wait_ms);
    }

    pub(super) fn remove_voter(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &RemoveRaftVoterRequest,
    ) {
        if cx.broker.is_other_cluster(request.cluster_id.as_deref()) {
            let message = "the request is for another cluster";
            let refusal = Refusal::new(ErrorCode::INCONSISTENT_CLUSTER_ID, message);
            return cx.respond(requester, remove_voter_response(Err(refusal)));
        }
        let key = ReplicaKey::new(request.voter_id, request.voter_directory_id);
        let kind = ChangeKind::Change {
            change: VoterChange::Remove(key),
            acks_early: false,
        };
        self.accept_change(cx, requester, kind, DEFAULT_TIMEOUT_MS);
    }

    pub(super) fn update_features(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &UpdateFeaturesRequest,
    ) {
        let names: Vec<&str> = request
            .feature_updates
            .iter()
            .map(|update| &*update.feature)
            .collect();
        let current = i16::from(cx.replica.raft().has_voters_in_log());
        let refuse = |message: &str| {
            let refusal = Refusal::new(ErrorCode::INVALID_UPDATE_VERSION, message);
            requester.to_client_response(update_features_response(&names, Err(refusal)))
        };
        let [update] = &request.feature_updates[..] else {
            return cx
                .responses
                .push(refuse("the request must name one feature: kraft.version"));
        };
        let level = update.max_version_level;
        if update.feature != KRAFT_VERSION_FEATURE {
            return cx
                .responses
                .push(refuse("the only feature of this cluster is kraft.version"));
        }
        if !KRAFT_VERSIONS.contains(&level) {
            return cx.responses.push(refuse("kraft.version can be 0 or 1"));
        }
        if level < current {
            let message = "kraft.version cannot be downgraded, because the voter set is already \
                           stored in the log, and a release without that feature could not read \
                           it";
            return cx.responses.push(refuse(message));
        }
        // A repeated request waits for the commit, as the first one did.
        let record = cx.replica.raft().voters_record();
        let is_committed =
            record.is_none_or(|one| Some(one.offset) < cx.replica.raft().high_watermark());
        if level == current && is_committed || request.validate_only {
            return cx.respond(requester, update_features_response(&names, Ok(())));
        }
        let kind = ChangeKind::Upgrade {
            feature: update.feature.clone(),
        };
        let wait_ms = u64::try_from(request.timeout_ms).unwrap_or(0);
        self.accept_change(cx, requester, kind, wait_ms);
    }

    pub(super) fn alter_reassignment(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: AlterPartitionReassignmentsRequest,
    ) {
        let name = &cx.broker.identity.topic_name;
        let is_log = match &request.topics[..] {
            [topic] => match &topic.partitions[..] {
                [partition] => topic.name == *name && partition.partition_index == 0,
                _ => false,
            },
            _ => false,
        };
        if !is_log {
            let message = "the only partition of this cluster is its log";
            let error = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
            let topics = request.topics.iter();
            let responses = topics.map(|topic| ReassignedTopicResponse {
                name: topic.name.clone(),
                partitions: topic
                    .partitions
                    .iter()
                    .map(|partition| ReassignedPartitionResponse {
                        partition_index: partition.partition_index,
                        error_code: error,
                        error_message: Some(message.to_owned()),
                        target_errors: Vec::new(),
                    })
                    .collect(),
            });
            let response = AlterPartitionReassignmentsResponse {
                responses: responses.collect(),
                ..Default::default()
            };
            return cx.respond(requester, response);
        }
        let wait_ms = u64::try_from(request.timeout_ms).unwrap_or(0);
        let topic = request.topics.into_iter().next();
        let topic = topic.expect("it was checked");
        let partition = topic.partitions.into_iter().next();
        let kind = match partition.and_then(|partition| partition.replicas) {
            Some(target) => ChangeKind::Reassign {
                topic: topic.name,
                target,
            },
            None => ChangeKind::Cancel { topic: topic.name },
        };
        self.accept_change(cx, requester, kind, wait_ms);
    }

    pub(super) fn alter_configs(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &IncrementalAlterConfigsRequest,
    ) {
        if let Some((changes, response)) = validate_policy_change(cx, requester, request) {
            self.accept_change(
                cx,
                requester,
                ChangeKind::Policy { changes, response },
                POLICY_CHANGE_TIMEOUT_MS,
            );
        }
    }

    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        if self.deadline().is_some_and(|at| at <= cx.now.instant) {
            self.retry_pending_changes(cx);
        }
    }

    fn accept_change(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        kind: ChangeKind,
        wait_ms: u64,
    ) {
        let wait_ms = match wait_ms {
            _ if self.pending_changes.len() >= PENDING_CHANGES_MAX => 0,
            _ => wait_ms.min(REQUEST_TIMEOUT_MAX_MS),
        };
        let change = PendingReconfiguration {
            requester,
            kind,
            deadline: cx.now.instant.plus_ms(wait_ms),
            record_offset: None,
        };
        cx.replica.on_reconfiguration_requested();
        self.try_submit_change(cx, change);
    }

    /// Submits a change to the Raft core unless it is already appended. Then responds, or keeps the
    /// request for a retry.
    fn try_submit_change(&mut self, cx: &mut Context, mut change: PendingReconfiguration) {
        if change.record_offset.is_none() {
            // Another request may have made a conflicting change in the meantime.
            if let ChangeKind::Policy { changes, .. } = &change.kind
                && let Err((error, message)) = settings_after_changes(cx.replica, changes)
            {
                return cx
                    .responses
                    .push(change.respond(Err(Refusal::new(error, message))));
            }
            let written = check_voters_ready(cx, &change.kind).and_then(|()| {
                submit_reconfiguration(cx.now, cx.replica, &change.kind)
                    .map_err(|error| to_client_error(cx.now, cx.replica, &change.kind, error))
            });
            match written {
                Ok(offset) => change.record_offset = Some(offset),
                Err((refusal, may_wait)) => {
                    if !may_wait || change.deadline <= cx.now.instant {
                        cx.responses.push(change.respond(Err(refusal)));
                    } else {
                        self.queue_for_retry(cx.now, change);
                    }
                    return;
                }
            }
        }
        let committed = cx.replica.raft().high_watermark();
        let acks_early = matches!(
            change.kind,
            ChangeKind::Change {
                acks_early: true,
                ..
            }
        );
        if acks_early || change.record_offset < committed {
            cx.responses.push(change.respond(Ok(())));
        } else if change.deadline <= cx.now.instant {
            let message = "the change is in the log, but a majority has not stored it yet. It \
                           takes effect when it is committed";
            let refusal = Refusal::new(ErrorCode::REQUEST_TIMED_OUT, message);
            cx.responses.push(change.respond(Err(refusal)));
        } else {
            self.queue_for_retry(cx.now, change);
        }
    }

    fn queue_for_retry(&mut self, now: Now, change: PendingReconfiguration) {
        let retry_at = now.instant.plus_ms(RETRY_INTERVAL_MS);
        self.retry_at.get_or_insert(retry_at);
        self.pending_changes.push(change);
        assert!(
            self.pending_changes.len() <= PENDING_CHANGES_MAX,
            "a further change has no time to wait"
        );
    }

    /// Retries all pending requests, after a commit or when the retry timer fires.
    pub(super) fn retry_pending_changes(&mut self, cx: &mut Context) {
        if self.pending_changes.is_empty() {
            return;
        }
        self.retry_at = None;
        for change in std::mem::take(&mut self.pending_changes) {
            self.try_submit_change(cx, change);
        }
    }
}

/// Makes a change wait until the voters agree on retention, or would admit a new voter.
fn check_voters_ready(cx: &mut Context, kind: &ChangeKind) -> Result<(), (Refusal, bool)> {
    if let ChangeKind::Policy { changes, .. } = kind {
        return check_voters_agree_on_retention(cx, changes).map_err(|refusal| (refusal, true));
    }
    if let ChangeKind::Change {
        change: VoterChange::Add(voter),
        ..
    } = kind
        && cx.replica.raft().voters().get(voter.key.id).is_none()
        && let Some(message) = cx
            .broker
            .promotion_blocked_reason(cx.now, cx.replica, voter.key.id)
    {
        return Err((
            Refusal::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message),
            true,
        ));
    }
    Ok(())
}

fn submit_reconfiguration(
    now: Now,
    replica: &mut Replica,
    kind: &ChangeKind,
) -> Result<Offset, VoterChangeError> {
    match kind {
        ChangeKind::Change { change, .. } => replica.change_voters(now, change),
        ChangeKind::Upgrade { .. } => match replica.upgrade_voters(now) {
            // The core returns this error only once the upgrade is committed.
            Err(VoterChangeError::LoggedVoters) => Ok(Offset(0)),
            written => written,
        },
        ChangeKind::Cancel { .. } => replica.cancel_reassignment(now),
        ChangeKind::Policy { changes, .. } => append_config_changes(now, replica, changes),
        ChangeKind::Reassign { target, .. } => {
            let raft = replica.raft();
            // A mistyped target must not cause a voter to lose its vote.
            if (target.iter()).all(|id| raft.replica_with_id(now.instant, *id).is_some()) {
                replica.ensure_dynamic_voters(now, |id| target.contains(&id))?;
            }
            let raft = replica.raft();
            if target
                .iter()
                .any(|id| raft.has_two_directories(now.instant, *id))
                || !nodes_lacking_access_tables(now, replica, kind).is_empty()
            {
                return Err(VoterChangeError::NotCaughtUp);
            }
            let key_of = |id: &NodeId| raft.replica_with_id(now.instant, *id);
            let keys: Option<Vec<ReplicaKey>> = target.iter().map(key_of).collect();
            let keys = match keys {
                Some(keys) => keys,
                None if raft.role() != Role::Leader => {
                    return Err(VoterChangeError::NotLeader(raft.leader_info()));
                }
                None => return Err(VoterChangeError::InvalidVoters),
            };
            let lacks_address = |key: &&ReplicaKey| {
                raft.obstacle(now.instant, **key) == Some(Obstacle::Unsupported)
            };
            let ids = Vec::from_iter(keys.iter().filter(lacks_address).map(|key| key.id));
            if !ids.is_empty() && raft.has_voters_in_log() {
                return Err(VoterChangeError::Unsupported(ids));
            }
            replica.reassign_voters(now, &keys)
        }
    }
}

/// Returns the locked nodes that a change would add or leave as the only voters. A locked node
/// cannot lead, because it lacks users or ACL rules.
fn nodes_lacking_access_tables(now: Now, replica: &Replica, kind: &ChangeKind) -> Vec<NodeId> {
    let raft = replica.raft();
    let keys: Vec<ReplicaKey> = match kind {
        ChangeKind::Change {
            change: VoterChange::Add(voter),
            ..
        } => vec![voter.key],
        ChangeKind::Reassign { target, .. } => (target.iter())
            .filter_map(|id| raft.replica_with_id(now.instant, *id))
            .collect(),
        _ => Vec::new(),
    };
    let are_all = keys.iter().all(|key| raft.is_ineligible_to_lead(*key));
    let counts = |key: &ReplicaKey| {
        are_all || raft.is_ineligible_to_lead(*key) && !raft.voters().contains(*key)
    };
    keys.into_iter().filter(counts).map(|key| key.id).collect()
}

/// Converts a Raft error into the error for the client, and a flag that says whether a retry may
/// succeed.
fn to_client_error(
    now: Now,
    replica: &Replica,
    kind: &ChangeKind,
    error: VoterChangeError,
) -> (Refusal, bool) {
    if let (VoterChangeError::NotCaughtUp, ChangeKind::Change { change, .. }) = (&error, kind)
        && let VoterChange::Add(Voter { key, endpoint }) = change
        && (replica.raft().unreachable_addresses()).any(|one| one == (key.id, endpoint))
    {
        let message = format!(
            "the leader does not reach node {} at {endpoint}. Correct advertised.listeners of \
             that node, and try again",
            key.id
        );
        return (Refusal::new(ErrorCode::REQUEST_TIMED_OUT, message), true);
    }
    let locked = nodes_lacking_access_tables(now, replica, kind);
    let (code, may_wait, message) = match error {
        VoterChangeError::NotCaughtUp if !locked.is_empty() => (
            ErrorCode::INVALID_REPLICA_ASSIGNMENT,
            true,
            format!(
                "these nodes are locked, so they could not lead: {}. Their log output says which \
                 users or ACLs they lack. Run quorate security copy on those nodes, and try again",
                format_node_ids(&locked)
            ),
        ),
        VoterChangeError::NotLeader(_) => return (not_leader_refusal(), false),
        VoterChangeError::ConfiguredVoters => return (static_voters_refusal(), false),
        VoterChangeError::LoggedVoters => (
            ErrorCode::INVALID_UPDATE_VERSION,
            false,
            "the voter set is already stored in the log, so no upgrade is needed".to_owned(),
        ),
        VoterChangeError::Unsupported(ids) => {
            return unsupported_change_refusal(replica, kind, &ids);
        }
        VoterChangeError::NotReady => (
            ErrorCode::REQUEST_TIMED_OUT,
            true,
            not_ready_message(now, replica),
        ),
        VoterChangeError::Reassigning => (
            ErrorCode::REASSIGNMENT_IN_PROGRESS,
            false,
            "a reassignment is in progress. Wait until it ends, or cancel it".to_owned(),
        ),
        VoterChangeError::NotReassigning => (
            ErrorCode::NO_REASSIGNMENT_IN_PROGRESS,
            false,
            "no reassignment is in progress".to_owned(),
        ),
        VoterChangeError::AlreadyVoter => (
            ErrorCode::DUPLICATE_VOTER,
            false,
            "a voter already has this node id. To replace its data directory, remove that voter \
             first"
                .to_owned(),
        ),
        VoterChangeError::NotVoter => (
            ErrorCode::VOTER_NOT_FOUND,
            false,
            "no voter has this node id and directory id. quorate quorum describe --json lists them"
                .to_owned(),
        ),
        VoterChangeError::NotCaughtUp if matches!(kind, ChangeKind::Reassign { .. }) => (
            ErrorCode::INVALID_REPLICA_ASSIGNMENT,
            true,
            ambiguous_target_message(now, replica, kind),
        ),
        VoterChangeError::NotCaughtUp => (
            ErrorCode::REQUEST_TIMED_OUT,
            true,
            "the node does not fetch from the leader, or has not caught up. Start it, and try \
             again when quorate quorum describe shows it without lag"
                .to_owned(),
        ),
        VoterChangeError::NoMajority => (
            ErrorCode::INVALID_REQUEST,
            false,
            "fewer than a majority of these voters fetch from the leader, so the quorum would \
             stop. Start them, or remove a voter that is down first"
                .to_owned(),
        ),
        VoterChangeError::InvalidVoters => return invalid_voters_refusal(now, replica, kind),
        VoterChangeError::HandingOver => (
            ErrorCode::REQUEST_TIMED_OUT,
            true,
            "a leadership transfer is in progress. Try again".to_owned(),
        ),
        VoterChangeError::NoSuccessor => (
            ErrorCode::REQUEST_TIMED_OUT,
            true,
            "the leader is to be removed, and no other voter can take over leadership. Start \
             another voter, and try again"
                .to_owned(),
        ),
    };
    (Refusal::new(code, message), may_wait)
}

/// Returns the error message for a reassignment in which a target node's data directory is
/// ambiguous.
fn ambiguous_target_message(now: Now, replica: &Replica, kind: &ChangeKind) -> String {
    let has_two = |id: &NodeId| replica.raft().has_two_directories(now.instant, *id);
    match kind {
        ChangeKind::Reassign { target, .. } if target.iter().any(has_two) => {
            "two data directories use the id of one of these nodes. Stop the old node, and try \
             again"
        }
        _ => {
            "these nodes are the voters already, but one of them does not fetch from the leader. \
             If it has a new data directory, start it, and try again"
        }
    }
    .to_owned()
}

fn unsupported_change_refusal(
    replica: &Replica,
    kind: &ChangeKind,
    ids: &[NodeId],
) -> (Refusal, bool) {
    let named = format_node_ids(ids);
    let is_upgrade = match kind {
        ChangeKind::Reassign { .. } => !replica.raft().has_voters_in_log(),
        _ => matches!(kind, ChangeKind::Upgrade { .. }),
    };
    let (code, message) = match kind {
        // The voters may just not have introduced themselves to a new leader yet.
        _ if is_upgrade => (
            ErrorCode::INVALID_UPDATE_VERSION,
            format!(
                "these voters have not confirmed that they support kraft.version 1: {named}. Check \
                 that they are running, and try again"
            ),
        ),
        ChangeKind::Reassign { .. } => (
            ErrorCode::INVALID_REPLICA_ASSIGNMENT,
            format!(
                "nodes {named} cannot be voters, because the leader does not know their address. \
                 Add Kafka's nodes with kafka-metadata-quorum.sh add-controller"
            ),
        ),
        ChangeKind::Policy { changes, .. }
            if let Some(version) = raised_log_version(replica, changes) =>
        {
            (
                ErrorCode::UNSUPPORTED_VERSION,
                format!(
                    "these nodes have not confirmed that they support log version {version}: \
                     {named}. Check that they are running this release of Quorate, and try again"
                ),
            )
        }
        ChangeKind::Policy { changes, .. } if changes_condition_settings(replica, changes) => (
            ErrorCode::UNSUPPORTED_VERSION,
            format!(
                "these nodes have not confirmed that they support conditions: {named}. Check that \
                 they are running Quorate and not Kafka, and try again"
            ),
        ),
        ChangeKind::Policy { .. } => (
            ErrorCode::UNSUPPORTED_VERSION,
            format!(
                "nodes {named} have not confirmed that they can load a snapshot. Check that they \
                 are running. A node of Kafka cannot take part in a quorum that removes records"
            ),
        ),
        _ => (
            ErrorCode::UNSUPPORTED_VERSION,
            format!("node {named} cannot read the log version of this quorum. Upgrade it first"),
        ),
    };
    let mut refusal = Refusal::new(code, message);
    refusal.target_errors = target_errors(ids, ErrorCode::UNSUPPORTED_VERSION);
    let may_wait = is_upgrade || matches!(kind, ChangeKind::Policy { .. });
    (refusal, may_wait)
}

fn invalid_voters_refusal(now: Now, replica: &Replica, kind: &ChangeKind) -> (Refusal, bool) {
    let ChangeKind::Reassign { target, .. } = kind else {
        let message = "cannot remove this voter, because it is the only one";
        return (Refusal::new(ErrorCode::INVALID_REQUEST, message), false);
    };
    let is_unknown = |id: &&NodeId| replica.raft().replica_with_id(now.instant, **id).is_none();
    let unknown: Vec<NodeId> = target.iter().filter(is_unknown).copied().collect();
    let message = if target.is_empty() {
        "the list of new voters is empty".to_owned()
    } else if unknown.is_empty() {
        format!(
            "the list of new voters has an id twice: {}",
            format_node_ids(target)
        )
    } else {
        format!(
            "nodes {} do not fetch from the leader. Start them first, with the cluster id of this \
             quorum",
            format_node_ids(&unknown)
        )
    };
    let mut refusal = Refusal::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message);
    refusal.target_errors = target_errors(&unknown, ErrorCode::VOTER_NOT_FOUND);
    (refusal, false)
}

impl PendingReconfiguration {
    fn respond(&self, outcome: Result<(), Refusal>) -> Answer {
        let response = match &self.kind {
            ChangeKind::Change { change, .. } => match change {
                VoterChange::Remove(_) => remove_voter_response(outcome),
                VoterChange::Add(_) | VoterChange::Update(_) => add_voter_response(outcome),
            },
            ChangeKind::Upgrade { feature, .. } => update_features_response(&[feature], outcome),
            ChangeKind::Reassign { topic, .. } | ChangeKind::Cancel { topic } => {
                reassignment_response(topic, outcome)
            }
            ChangeKind::Policy { response, .. } => {
                let (error, message) = error_code_and_message(outcome);
                response.to_api_response(error, message)
            }
        };
        self.requester.to_client_response(response)
    }
}
