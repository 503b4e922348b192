//! Reads what a backup or an archive needs from a running quorum, through the client API.
//!
//! Besides the committed records, that is the voters, the log's settings, the offsets of consumer
//! groups, and the users and ACL rules.

use super::connect::client_security;
use super::copy::{
    copy_log, fetch_cleanup_policy, fetch_condition_settings, lowest_fetchable_offset,
};
use super::copy_state::{copy_snapshot_and_log, has_state_machine, incomplete_backup_error};
use super::error::CliError;
use quorate_archive::progress::Meter;
use quorate_client::internal::access_storage_request;
use quorate_client::{Client, OffsetSpec};
use quorate_format::{
    BatchHeader, CleanupPolicy, CommittedOffset, LoggedVoter, LoggedVoters, StateImageMetadata,
    VoterListener,
};
use quorate_raft::{Endpoint, Epoch, ErrorCode, Offset, ReplicaKey};
use quorate_security::{access_tables_for_backup, backup_access_control_flags, has_users_or_acls};
use quorate_storage::{BackupMetadata, DerivedState, GroupOffsets, ProducerLimits};
use quorate_wire::describe_cluster::{ENDPOINT_TYPE_BROKER, LogEpoch};
use quorate_wire::describe_quorum::{DescribeQuorumNode, DescribeQuorumResponse};
use quorate_wire::describe_user_scram_credentials::AccessStatus;
use quorate_wire::fetch_state::{FetchStateRequest, FetchStateResponse};
use std::sync::Arc;

/// The state machine of `quorate-etcd`, whose users are part of its state.
const ETCD_MACHINE_NAME: &str = "etcd";

/// A quorum as it was when a backup began.
pub(super) struct BackupSource {
    pub(super) metadata: BackupMetadata,
    pub(super) history_id: i64,
    pub(super) is_restored: bool,
    pub(super) restore_origin_id: i64,
    /// Why the backup lacks the quorum's users and ACLs, and how to include them.
    pub(super) missing_users: Option<&'static str>,
    /// The client addresses of the nodes, if the backup uses a client listener.
    pub(super) client_addresses: Vec<String>,
    pub(super) epoch: Epoch,
    /// The high watermark. Control records or a restore gap may follow the last record, and their
    /// offsets must not be reused.
    pub(super) committed: Offset,
    /// The newest epochs of the log, which include each change of the users in `metadata`.
    pub(super) epochs: Vec<LogEpoch>,
    pub(super) content: LogContent,
}

/// Where the batches of a backup come from.
pub(super) enum LogContent {
    /// The records that consumers can fetch, from this offset on.
    Records(Offset),
    /// The snapshot of a state machine, and the log after it.
    StateMachine(FetchStateResponse),
}

/// The offsets that a complete copy has.
pub(super) struct CopiedRange {
    /// The lowest offset at which the copy can end. Compaction has mixed the states before it.
    pub(super) exact_from: Offset,
    pub(super) end: Offset,
}

impl BackupSource {
    /// Reads everything but the batches. The group offsets get the commit time `commit_time_ms`.
    pub(super) async fn read(client: &mut Client, commit_time_ms: i64) -> Result<Self, CliError> {
        let cluster = client.describe_cluster().await?;
        let policy = fetch_cleanup_policy(client).await?;
        let status = fetch_users_and_acls(client).await?;
        let is_client_listener = cluster.endpoint_type == ENDPOINT_TYPE_BROKER;
        let has_logged_in = is_client_listener && client_security().user().is_some();
        let nodes = cluster.brokers.iter().filter(|_| is_client_listener);
        let client_endpoints =
            nodes.filter_map(|node| Some(Endpoint::new(&node.host, node.port.try_into().ok()?)));
        let access_control_flags =
            backup_access_control_flags(cluster.security_files, &status, has_logged_in);
        let has_machine = has_state_machine(client).await?;
        if !has_machine {
            // The leader knows its high watermark once it has responded to this.
            client.list_offsets(OffsetSpec::Latest).await?;
        }
        let quorum = client.describe_quorum().await?;
        let (epoch, committed) = epoch_and_high_watermark(&quorum);
        let mut source = Self {
            metadata: BackupMetadata {
                cluster_id: cluster.cluster_id,
                voters: backup_voter_set(&quorum, policy),
                state: DerivedState::new(ProducerLimits::default(), Offset(i64::MAX)),
                state_image: None,
                access_control_flags,
                first_readable_offset: Offset(0),
            },
            history_id: cluster.history_id,
            is_restored: cluster.is_restored,
            restore_origin_id: cluster.restore_origin_id,
            missing_users: None,
            client_addresses: client_endpoints.map(|one| one.to_string()).collect(),
            epoch,
            committed,
            epochs: Vec::new(),
            content: LogContent::Records(Offset(0)),
        };
        if has_machine {
            source.read_state_machine(client).await?;
        } else {
            source.read_log_state(client, commit_time_ms).await?;
        }
        // This comes last, because a deposed leader would seem to be rolled back.
        source.epochs = client.describe_cluster().await?.epochs;
        source.metadata.state.access_tables = access_tables_for_backup(&status)?.map(Arc::new);
        source.missing_users = explain_missing_users(&status, &source.metadata);
        Ok(source)
    }

    async fn read_log_state(&mut self, client: &mut Client, time_ms: i64) -> Result<(), CliError> {
        let metadata = &mut self.metadata;
        // Read the group offsets first, so that none points past the end of the copied records.
        metadata.state.group_offsets = fetch_group_offsets(client, time_ms).await?;
        let start = client.list_offsets(OffsetSpec::Earliest).await?;
        metadata.first_readable_offset = lowest_fetchable_offset(client, start).await?;
        metadata.state.condition_settings = fetch_condition_settings(client).await?;
        self.committed = self.committed.max(start);
        self.content = LogContent::Records(start);
        Ok(())
    }

    async fn read_state_machine(&mut self, client: &mut Client) -> Result<(), CliError> {
        let plan = (client.fetch_state_backup(FetchStateRequest::default())).await?;
        let state = plan.bytes.as_deref();
        let state = state.and_then(DerivedState::decode_from_backup);
        let metadata = &mut self.metadata;
        metadata.state = state.ok_or_else(incomplete_backup_error)?;
        metadata.state_image = (plan.state_end >= Offset(0)).then_some(StateImageMetadata {
            applied_end_offset: plan.state_end,
            version: plan.state_version,
        });
        metadata.first_readable_offset = plan.readable_from;
        (self.epoch, self.committed) = (plan.epoch, plan.committed);
        self.content = LogContent::StateMachine(plan);
        Ok(())
    }

    /// Calls `add` for each batch of a whole backup. Returns `None` if the cleanup policy has
    /// changed meanwhile, which makes the copy useless.
    pub(super) async fn copy_all(
        &self,
        client: &mut Client,
        meter: &mut Meter,
        add: impl FnMut(&BatchHeader, &[u8]) -> Result<(), CliError>,
    ) -> Result<Option<CopiedRange>, CliError> {
        let start = match &self.content {
            LogContent::Records(start) => *start,
            LogContent::StateMachine(plan) => {
                let end = copy_snapshot_and_log(client, plan, meter, add).await?;
                let exact_from = plan.snapshot_end;
                return Ok(Some(CopiedRange { exact_from, end }));
            }
        };
        let policy = self.metadata.voters.policy;
        let (end, last_policy) = copy_log(client, start, policy, meter, add).await?;
        if Some(last_policy) != policy {
            return Ok(None);
        }
        let end = end.max(self.committed);
        let exact_from = self.compacted_end(client, start).await?.unwrap_or(end);
        let exact_from = exact_from.min(end);
        Ok(Some(CopiedRange { exact_from, end }))
    }

    /// Returns the offset from which no record has replaced one that the copy lacks, if the leader
    /// can tell.
    async fn compacted_end(
        &self,
        client: &mut Client,
        start: Offset,
    ) -> Result<Option<Offset>, CliError> {
        let first_segment = client.list_offsets(OffsetSpec::FirstSegment).await?;
        let end = if first_segment <= start {
            Some(start)
        } else {
            let snapshot_end = client.newest_snapshot_end().await.ok();
            snapshot_end.map(|end| end.max(first_segment))
        };
        // An earlier leader may have had a newer snapshot.
        let has_same_leader = self.has_same_leader(client).await?;
        Ok(end.filter(|_| has_same_leader))
    }

    /// Returns whether there has been no election since [`Self::read`].
    pub(super) async fn has_same_leader(&self, client: &mut Client) -> Result<bool, CliError> {
        let (epoch, _) = epoch_and_high_watermark(&client.describe_quorum().await?);
        Ok(epoch == self.epoch)
    }
}

fn epoch_and_high_watermark(quorum: &DescribeQuorumResponse) -> (Epoch, Offset) {
    let mut partitions = quorum.topics.iter().flat_map(|topic| &topic.partitions);
    let partition = partitions.next();
    partition.map_or_else(Default::default, |one| {
        (one.leader_epoch, one.high_watermark)
    })
}

/// Fetches the users and ACL rules stored in the log. Without permission to read them, returns
/// a status that lacks them.
async fn fetch_users_and_acls(client: &mut Client) -> Result<AccessStatus, CliError> {
    let mut request = access_storage_request();
    let mut status = client.access_storage_status(request.clone()).await?;
    if status.is_in_log {
        client.confirm_leader().await?;
        request.wants_tables = true;
        match client.access_storage_status(request).await {
            Err(error) if error.error_code() == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => {}
            whole => status = whole?,
        }
    }
    Ok(status)
}

fn explain_missing_users(status: &AccessStatus, metadata: &BackupMetadata) -> Option<&'static str> {
    let machine = metadata.state.state_machine.as_ref();
    if machine.is_some_and(|machine| machine.name == ETCD_MACHINE_NAME) {
        None
    } else if status.is_in_log {
        status.tables.is_none().then_some(
            "this login may not read them. Give it ALTER on the cluster, or add --without-users",
        )
    } else {
        has_users_or_acls(metadata.access_control_flags).then_some(
            "the quorum keeps them in files. Move them into the log with `quorate security \
             switch`, or keep a copy of those files and add --without-users",
        )
    }
}

/// Fetches the committed offsets of all consumer groups.
async fn fetch_group_offsets(client: &mut Client, time_ms: i64) -> Result<GroupOffsets, CliError> {
    let mut groups = GroupOffsets::default();
    for (group, partition) in client.committed_offsets().await? {
        let offset = CommittedOffset {
            offset: partition.committed_offset,
            epoch: partition.committed_leader_epoch,
            time_ms,
            metadata: partition.metadata.unwrap_or_default(),
        };
        groups.set(group, Some(offset));
    }
    Ok(groups)
}

/// Converts a DescribeQuorum response into the voter set stored in a backup.
fn backup_voter_set(quorum: &DescribeQuorumResponse, policy: CleanupPolicy) -> LoggedVoters {
    let partitions = quorum.topics.iter().flat_map(|topic| &topic.partitions);
    let listeners = |node: &DescribeQuorumNode| {
        let listeners = node.listeners.iter().map(|listener| VoterListener {
            name: listener.name.clone(),
            endpoint: Endpoint::new(&listener.host, listener.port),
        });
        listeners.collect()
    };
    let voters = partitions.flat_map(|partition| &partition.current_voters);
    let voters = voters.map(|voter| {
        let mut nodes = quorum.nodes.iter();
        let node = nodes.find(|node| node.node_id == voter.replica_id);
        LoggedVoter {
            key: ReplicaKey::new(voter.replica_id, voter.replica_directory_id),
            listeners: node.map(listeners).unwrap_or_default(),
            versions: (0, 1),
        }
    });
    LoggedVoters {
        voters: voters.collect(),
        policy: Some(policy),
        ..LoggedVoters::default()
    }
}
