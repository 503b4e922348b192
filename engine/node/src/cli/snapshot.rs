//! `quorate snapshot save` and `inspect`, which back up a running quorum and describe a backup.
//!
//! A backup is read while the quorum keeps running (`backup_source`). The finished file is read
//! back and verified.

use super::CliError;
use super::args::{BootstrapAddresses, InspectArgs, SaveArgs};
use super::backup_source::BackupSource;
use super::connect::{client_options, connect, run_client_command as run_on_quorum};
use super::error::{Failure, invalid_request};
use super::output::{Output, ignore_broken_pipe};
use quorate_archive::progress::Meter;
use quorate_client::{Client, Search};
use quorate_config::meta_properties::java_date;
use quorate_format::wall_clock::unix_ms;
use quorate_format::{BatchHeader, StateMachineBatch};
use quorate_raft::{ErrorCode, Offset};
use quorate_security::BackupAccessSummary;
use quorate_storage::{
    Backup, FileDisk, SnapshotContents, derived_state_in_snapshot, inspect_snapshot, open_snapshot,
};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::path::Path;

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
    let Some(source) = written? else {
        return Err(Failure::Refused(
            "the policy changed during each attempt, so no backup was made. Try again when the \
             policy is no longer being changed"
                .to_owned(),
        ));
    };
    ignore_broken_pipe(print_summary(&args.file, false, false))?;
    match source.missing_users.filter(|_| !args.without_users) {
        None => Ok(()),
        Some(reason) => Err(Failure::LacksUsers(format!(
            "the backup is written, but lacks the users and ACLs, because {reason}"
        ))),
    }
}

/// Verifies a snapshot file and prints a summary.
pub(super) fn inspect(args: &InspectArgs) -> Result<(), CliError> {
    print_summary(&args.file, args.json, args.progress)
}

/// Writes the backup in up to [`BACKUP_ATTEMPTS_MAX`] attempts. Returns its source, or `None` if
/// the cleanup policy changed during the last attempt.
async fn write_backup_with_retries(
    args: &SaveArgs,
    file: &Path,
    search: Search,
) -> Result<Option<BackupSource>, CliError> {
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
            Ok(None) if attempt < BACKUP_ATTEMPTS_MAX => {
                tracing::warn!("the policy has changed during the copy: starting again");
                attempt += 1;
            }
            written => return written,
        }
    }
}

/// Makes one backup attempt. Returns `None`, without a backup, if the cleanup policy changed
/// during the copy.
async fn try_write_backup(
    args: &SaveArgs,
    file: &Path,
    client: &mut Client,
) -> Result<Option<BackupSource>, CliError> {
    let now_ms = unix_ms();
    let source = BackupSource::read(client, now_ms).await?;
    if !args.replace {
        check_replaceable(file, &source)?;
    }
    let mut backup = source.metadata.clone().begin_backup(file, now_ms)?;
    backup.set_quorum_epoch(source.epoch);
    match copy_batches(args, &source, client, &mut backup).await {
        Ok(Some(end)) => Ok(backup.finish(end).map(|_| Some(source))?),
        failed => {
            backup.give_up();
            failed.map(|_| None)
        }
    }
}

/// Fails if `file` has content other than an earlier backup of `source`. A scheduled save must not
/// replace the only backup of a lost quorum with one of the empty quorum at its address. A restored
/// quorum has a new cluster id too, but it continues the data.
fn check_replaceable(file: &Path, source: &BackupSource) -> Result<(), CliError> {
    if !fs::metadata(file).is_ok_and(|found| found.is_file() && found.len() > 0) {
        return Ok(());
    }
    let own = &source.metadata.cluster_id;
    let cause = match open_snapshot(&FileDisk, file).map(|info| info.cluster_id) {
        Ok(Some(id)) if id == *own || source.is_restored => return Ok(()),
        Ok(Some(id)) => format!("is a backup of cluster {id}, but this is cluster {own}"),
        _ => "exists, and is not a readable backup".to_owned(),
    };
    Err(invalid_request(format!(
        "{} {cause}. Name another file, or add --replace to overwrite it",
        file.display()
    )))
}

/// Copies the batches that `args` select, and returns the end of the backup, or `None` if the
/// cleanup policy has changed.
async fn copy_batches(
    args: &SaveArgs,
    source: &BackupSource,
    client: &mut Client,
    backup: &mut Backup<'_>,
) -> Result<Option<Offset>, CliError> {
    let mut end = args.before_offset.unwrap_or(Offset(i64::MAX));
    let add = |header: &BatchHeader, batch: &[u8]| {
        if header.end_offset() <= end || StateMachineBatch::decode(batch).is_some() {
            return Ok(backup.add(batch)?);
        }
        end = end.min(header.base_offset);
        Ok(())
    };
    let mut meter = Meter::new("saved", args.progress);
    let Some(copied) = source.copy_all(client, &mut meter, add).await? else {
        return Ok(None);
    };
    match args.before_offset {
        None => Ok(Some(copied.end)),
        Some(_) if (copied.exact_from..=copied.end).contains(&end) => Ok(Some(end)),
        Some(offset) => Err(invalid_request(format!(
            "the log has the states before the offsets {} to {}, but not before {offset}. An \
             archive may have an older one: see `quorate archive restore --help`",
            copied.exact_from, copied.end
        ))),
    }
}

fn print_summary(path: &Path, as_json: bool, always: bool) -> Result<(), CliError> {
    let bytes_total = fs::metadata(path).map_or(0, |file| file.len());
    let mut meter = Meter::new("checked", always);
    let mut bytes = 0;
    let contents = inspect_snapshot(path, &mut |batch| {
        bytes += batch.size as u64;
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
