//! `quorate snapshot save` and `inspect`, which back up a running quorum and describe a backup.
//!
//! A backup is read through the client API while the quorum keeps running. Besides the committed
//! records, it holds the voters, log settings, consumer group offsets, users and ACL rules. The
//! finished file is read back and verified.

use super::CliError;
use super::args::{BootstrapAddresses, InspectArgs, SaveArgs};
use super::connect::{
    client_options, client_security, connect, run_client_command as run_on_quorum, unix_ms,
};
use super::copy::{
    copy_log, fetch_cleanup_policy, fetch_condition_settings, lowest_fetchable_offset,
};
use super::copy_state::{has_state_machine, save_state_machine_backup};
use super::error::Failure;
use super::output::Output;
use quorate_client::{Client, ClientError, OffsetSpec, Search, access_storage_request};
use quorate_config::meta_properties::java_date;
use quorate_format::{
    BatchHeader, CleanupPolicy, CommittedOffset, LoggedVoter, LoggedVoters, VoterListener,
};
use quorate_raft::{Endpoint, ErrorCode, Offset, ReplicaKey};
use quorate_security::{
    BackupAccessSummary, access_tables_for_backup, backup_access_control_flags,
};
use quorate_storage::{
    Backup, DerivedState, FileDisk, GroupOffsets, ProducerLimits, SnapshotContents,
    derived_state_in_snapshot, inspect_snapshot,
};
use quorate_terminal::progress::Meter;
use quorate_wire::describe_cluster::ENDPOINT_TYPE_BROKER;
use quorate_wire::describe_quorum::{DescribeQuorumNode, DescribeQuorumResponse};
use quorate_wire::describe_user_scram_credentials::AccessStatus;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::path::Path;
use std::sync::Arc;

/// The maximum number of backup attempts. A backup restarts if retention removes unread records or
/// the cleanup policy changes.
const BACKUP_ATTEMPTS_MAX: u32 = 3;

/// Writes a backup, verifies it by reading it back, and prints a summary.
pub(super) fn save(args: &SaveArgs) -> Result<(), Failure> {
    // Write to the target of a symbolic link instead of replacing the link.
    let file = fs::canonicalize(&args.file).unwrap_or_else(|_| args.file.clone());
    let mut lock_path = file.clone().into_os_string();
    lock_path.push(".lock");
    // If the lock file cannot be created, continue without it. The backup reports its own errors.
    let lock = File::create(&lock_path).ok();
    if let Some(Err(TryLockError::WouldBlock)) = lock.as_ref().map(File::try_lock) {
        return Err(Failure::Refused(format!(
            "another save writes {}. Wait until it ends, or name another file",
            file.display()
        )));
    }
    let written =
        run_on_quorum(async |search| write_backup_with_retries(args, &file, search).await);
    let _ = fs::remove_file(lock_path);
    if !written? {
        return Err(Failure::Refused(
            "the policy changed during each attempt, so no backup was made. Try again when the \
             policy is no longer being changed"
                .to_owned(),
        ));
    }
    Ok(print_summary(&args.file, false, false)?)
}

/// Verifies a snapshot file and prints a summary.
pub(super) fn inspect(args: &InspectArgs) -> Result<(), CliError> {
    print_summary(&args.file, args.json, args.progress)
}

/// Writes the backup in up to [`BACKUP_ATTEMPTS_MAX`] attempts. Returns false if the cleanup policy
/// changed during the last one.
async fn write_backup_with_retries(
    args: &SaveArgs,
    file: &Path,
    search: Search,
) -> Result<bool, CliError> {
    let (BootstrapAddresses(bootstrap), kind) = &args.bootstrap.addresses()?;
    let options = client_options(&args.bootstrap.quorum.topic);
    let mut client = connect(bootstrap, *kind, options, search).await?;
    let mut attempt = 1;
    loop {
        match try_write_backup(args, file, &mut client).await {
            Err(CliError::Client(error))
                if error.error_code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE)
                    && attempt < BACKUP_ATTEMPTS_MAX =>
            {
                tracing::warn!("the leader has removed data that was not saved: starting again");
                attempt += 1;
            }
            Ok(false) if attempt < BACKUP_ATTEMPTS_MAX => {
                tracing::warn!("the policy has changed during the copy: starting again");
                attempt += 1;
            }
            written => return written,
        }
    }
}

/// Makes one backup attempt. Returns false, without a backup, if the cleanup policy changed during
/// the copy.
async fn try_write_backup(
    args: &SaveArgs,
    file: &Path,
    client: &mut Client,
) -> Result<bool, CliError> {
    let cluster = client.describe_cluster().await?;
    let policy = fetch_cleanup_policy(client).await?;
    let status = fetch_users_and_acls(client).await?;
    let access = access_tables_for_backup(&status)?.map(Arc::new);
    let has_logged_in =
        cluster.endpoint_type == ENDPOINT_TYPE_BROKER && client_security().user().is_some();
    let protection = backup_access_control_flags(cluster.security_files, &status, has_logged_in);
    let cluster_id = cluster.cluster_id;
    if has_state_machine(client).await? {
        let voters = backup_voter_set(&client.describe_quorum().await?, policy);
        let meter = Meter::new("saved", args.progress);
        return save_state_machine_backup(
            client,
            file,
            &cluster_id,
            (voters, access),
            protection,
            meter,
        )
        .await
        .map(|()| true);
    }
    // The leader knows its high watermark once it has responded to this.
    client.list_offsets(OffsetSpec::Latest).await?;
    let quorum = client.describe_quorum().await?;
    let voters = backup_voter_set(&quorum, policy);
    // Read the group offsets first, so that none points past the end of the copied records.
    let groups = fetch_group_offsets(client).await?;
    let mut meter = Meter::new("saved", args.progress);
    let start = client.list_offsets(OffsetSpec::Earliest).await?;
    let served = lowest_fetchable_offset(client, start).await?;
    let mut state = DerivedState::new(ProducerLimits::default(), Offset(i64::MAX));
    (state.group_offsets, state.access_tables) = (groups, access);
    state.condition_settings = fetch_condition_settings(client).await?;
    let state = (state, None);
    let now_ms = unix_ms();
    let mut backup = Backup::begin_with_state(
        &FileDisk,
        file,
        served,
        &cluster_id,
        voters,
        state,
        protection,
        now_ms,
    )?;
    // Control records or a restore gap may follow the last record, and their offsets must not be
    // reused.
    let mut used = start;
    for partition in quorum.topics.iter().flat_map(|topic| &topic.partitions) {
        backup.set_quorum_epoch(partition.leader_epoch);
        used = used.max(partition.high_watermark);
    }
    let add = |_: &BatchHeader, batch: &[u8]| Ok(backup.add(batch)?);
    match copy_log(client, start, policy, &mut meter, add).await {
        Ok((end, last_policy)) if last_policy == policy => {
            backup.finish(end.max(used))?;
            Ok(true)
        }
        failed => {
            backup.give_up();
            failed.map(|_| false)
        }
    }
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
            Err(error) if error.error_code() == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => {
                tracing::warn!(
                    "the backup will lack the users and ACLs. To include them, log in as a user \
                     with the ALTER permission on the cluster"
                );
            }
            whole => status = whole?,
        }
    }
    Ok(status)
}

/// Fetches the committed offsets of all consumer groups. The result is empty for releases without
/// groups.
async fn fetch_group_offsets(client: &mut Client) -> Result<GroupOffsets, CliError> {
    let mut groups = GroupOffsets::default();
    let committed = match client.committed_offsets().await {
        Err(ClientError::Unsupported { .. }) => Vec::new(),
        committed => committed?,
    };
    for (group, partition) in committed {
        let offset = CommittedOffset {
            offset: partition.committed_offset,
            epoch: partition.committed_leader_epoch,
            time_ms: unix_ms(),
            metadata: partition.metadata.unwrap_or_default(),
        };
        groups.set(group, Some(offset));
    }
    Ok(groups)
}

/// Converts a DescribeQuorum response into the voter set stored in a backup.
fn backup_voter_set(
    quorum: &DescribeQuorumResponse,
    policy: Option<CleanupPolicy>,
) -> LoggedVoters {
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
        policy,
        ..LoggedVoters::default()
    }
}

fn print_summary(path: &Path, as_json: bool, always: bool) -> Result<(), CliError> {
    let bytes_total = fs::metadata(path).map_or(0, |file| file.len());
    let mut meter = Meter::new("checked", always);
    let mut bytes = 0;
    let contents = inspect_snapshot(path, &mut |more| {
        bytes += more;
        meter.tell(bytes, bytes_total);
    })?;
    let mut shown = SnapshotSummary::from_contents(&contents);
    let state = derived_state_in_snapshot(path, contents.info.id.offset)?;
    let access = BackupAccessSummary::from_tables(
        state
            .as_ref()
            .and_then(|state| state.access_tables.as_deref()),
    );
    shown.lacks_users = !access.is_stored_in_log || access.is_omitted_from_backup;
    (shown.users, shown.rules) = (access.user_names, access.rule_count);
    if let Some(machine) = state
        .as_ref()
        .and_then(|state| state.state_machine.as_ref())
    {
        shown.settings.extend(machine.to_name_value_pairs());
    }
    if let Some(saved) = contents.info.state {
        shown
            .settings
            .insert("state.saved.offset", saved.applied_end_offset.to_string());
        shown
            .settings
            .insert("state.saved.version", saved.version.to_string());
    }
    if let Some(conditions) = state.and_then(|state| state.condition_settings) {
        shown.settings.extend(conditions.to_name_value_pairs());
    }
    let mut out = Output::new();
    if as_json {
        out.write_json(&shown)?;
    } else {
        for line in shown.format_lines(path) {
            out.write_line(line)?;
        }
    }
    Ok(out.flush()?)
}

/// The summary of a snapshot file, printed as text or JSON.
#[derive(Serialize)]
struct SnapshotSummary<'a> {
    cluster_id: Option<&'a str>,
    /// The exclusive end offset of the snapshot.
    end_offset: i64,
    epoch: i32,
    /// The first readable offset, or `None` if the file does not preserve the log's offsets.
    start_offset: Option<i64>,
    made_ms: Option<i64>,
    records: u64,
    batches: u64,
    bytes: u64,
    voters: Vec<VoterSummary>,
    settings: BTreeMap<&'static str, String>,
    /// Whether users and ACL rules are missing, because the quorum kept them in files or the backup
    /// lacked permission to read them.
    lacks_users: bool,
    users: Vec<String>,
    rules: usize,
}

#[derive(Serialize)]
struct VoterSummary {
    id: i32,
    endpoint: Option<String>,
}

impl<'a> SnapshotSummary<'a> {
    fn from_contents(contents: &'a SnapshotContents) -> Self {
        let info = &contents.info;
        let voters = info.voters.as_ref().map(|set| &set.voters);
        let shown = voters.iter().flat_map(|set| &set.voters);
        let shown = shown.map(|voter| VoterSummary {
            id: voter.key.id,
            endpoint: voter.listeners.first().map(|one| one.endpoint.to_string()),
        });
        let policy = voters.and_then(|set| set.policy);
        Self {
            cluster_id: info.cluster_id.as_deref(),
            end_offset: info.id.offset.0,
            epoch: info.id.epoch.0,
            start_offset: info.readable_from.map(|offset| offset.0),
            made_ms: info.made_ms(),
            records: contents.records,
            batches: contents.batches,
            bytes: info.bytes,
            voters: shown.collect(),
            settings: policy.map_or_else(BTreeMap::new, |policy| policy.settings().into()),
            lacks_users: true,
            users: Vec::new(),
            rules: 0,
        }
    }

    fn format_lines(&self, path: &Path) -> Vec<String> {
        let mut lines = vec![format!(
            "{}: sound, {} records in {} batches, {} bytes",
            path.display(),
            self.records,
            self.batches,
            self.bytes
        )];
        if self.settings.contains_key("state.saved.offset") {
            lines.push("it also holds the saved state from before these records".to_owned());
        }
        if let Some(id) = self.cluster_id {
            lines.push(format!("cluster id: {id}"));
        }
        let start = self.start_offset.map(|start| format!("{start} to "));
        lines.push(format!(
            "offsets: {}{} (exclusive), epoch {}",
            start.unwrap_or_default(),
            self.end_offset,
            self.epoch
        ));
        if let Some(made_ms) = self.made_ms.and_then(|ms| u64::try_from(ms).ok()) {
            lines.push(format!("made: {}", java_date(made_ms / 1000)));
        }
        let voters = self.voters.iter().map(|voter| match &voter.endpoint {
            Some(endpoint) => format!("{}@{endpoint}", voter.id),
            None => voter.id.to_string(),
        });
        let voters: Vec<String> = voters.collect();
        if !voters.is_empty() {
            lines.push(format!("voters: {}", voters.join(", ")));
        }
        let counts = format!("{} users, {} rules", self.users.len(), self.rules);
        lines.push(match self.lacks_users {
            false => format!("users and rules: {counts}"),
            true if self.users.len() + self.rules == 0 => {
                "users and rules: not in this file".into()
            }
            true => format!("users and rules: {counts}, but not those from before a restore"),
        });
        let settings = self.settings.iter();
        lines.extend(settings.map(|(name, value)| format!("{name}={value}")));
        lines
    }
}
