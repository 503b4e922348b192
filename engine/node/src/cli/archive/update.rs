//! `quorate archive update`, which adds a piece to the newest chain, or starts a new one.

use super::continuity::{self, Continuity};
use super::increment::Increment;
use super::replacement::{check_move, check_replacement, shares_an_address};
use super::users::{added_access, lacks_users};
use crate::cli::args::{BootstrapAddresses, UpdateArgs};
use crate::cli::backup_source::BackupSource;
use crate::cli::connect::{client_options, connect, run_client_command, unix_ms};
use crate::cli::error::{CliError, invalid_request};
use crate::cli::output::print_lines;
use quorate_archive::{ArchiveWriter, BatchId, Head, Manifest, format_time};
use quorate_client::Client;
use quorate_format::{BatchHeader, StateMachineBatch};
use quorate_raft::ErrorCode;
use quorate_terminal::progress::Meter;
use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{self, Path};

/// The maximum number of attempts. A run starts again if the quorum changes under it.
const ATTEMPTS_MAX: u32 = 5;

const ROLLED_BACK_REASON: &str = "the log differs from the archive, so the quorum was rolled back";
const REMOVED_REASON: &str = "compaction or retention has removed records since the previous run";
const ADDED_ACCESS_REASON: &str =
    "the users or ACLs admit more, and a rollback cannot be ruled out";

/// Why a run starts a new chain.
enum NewChain {
    First,
    /// The log continues the archived one.
    SameTimeline(String),
    /// The log has lost archived records, or has replaced the archived log.
    NewTimeline(&'static str),
}

struct Run<'a> {
    args: &'a UpdateArgs,
    writer: &'a ArchiveWriter,
    head: Option<&'a Head>,
    /// The time from which moments are kept, if older ones are pruned.
    keep_from_ms: Option<i64>,
}

pub(super) fn run(args: &UpdateArgs) -> Result<(), CliError> {
    let (BootstrapAddresses(bootstrap), kind) = &args.bootstrap.addresses()?;
    let writer = ArchiveWriter::open(&args.dir)?;
    let head = writer.head()?;
    let keep_ms = args
        .keep
        .map(|keep| i64::try_from(keep.as_millis()).unwrap_or(i64::MAX));
    let run = Run {
        args,
        writer: &writer,
        head: head.as_ref(),
        keep_from_ms: keep_ms.map(|keep_ms| unix_ms().saturating_sub(keep_ms)),
    };
    // This comes first, because a full disk would otherwise stay full.
    if let Some(keep_from_ms) = run.keep_from_ms {
        let pruned = writer.prune(keep_from_ms)?;
        print_lines(&Vec::from_iter(
            pruned.iter().map(|chain| format!("pruned {chain}")),
        ))?;
    }
    let added = run_client_command(async |search| {
        let options = client_options(&args.bootstrap.quorum.topic);
        let mut client = connect(bootstrap, *kind, options, search).await?;
        run.update(&mut client).await
    })?;
    if let Some(path) = &args.metrics_file {
        write_metrics(path, &args.dir, &added).map_err(|error| {
            let file = path.display();
            invalid_request(format!("the archive is updated, but not {file}: {error}"))
        })?;
    }
    Ok(())
}

impl Run<'_> {
    /// Adds a piece, or a base if that is impossible. Returns `None` if the quorum has changed
    /// meanwhile.
    async fn continue_chain(&self, client: &mut Client) -> Result<Option<Manifest>, CliError> {
        // A constant time keeps the metadata equal between runs, so that it is stored only once.
        let base_ms = self.head.and_then(|head| head.base_ended_ms.as_ref().ok());
        let source = BackupSource::read(client, base_ms.copied().unwrap_or_else(unix_ms)).await?;
        if lacks_users(&source.metadata) {
            tracing::warn!(
                "the archive does not get the users and ACLs of this secured quorum. If they are \
                 in files, keep a copy of those. If they are in the log, give this login ALTER on \
                 the cluster"
            );
        }
        let Some(head) = self.head else {
            return self.add_base(client, &source, NewChain::First).await;
        };
        let (old, mut run) = (&head.manifest, new_manifest(&source));
        if (&old.cluster_id, old.history_id) != (&run.cluster_id, run.history_id) {
            let reason = NewChain::NewTimeline("the quorum was restored or recovered");
            return self.add_base(client, &source, reason).await;
        }
        check_move(self.args, old, &run).await?;
        let mut file = self.writer.new_file()?;
        let increment = match compare_logs(old, &source) {
            Continuity::RolledBack => Increment::RolledBack,
            _ => source.copy_increment(client, old, &mut file).await?,
        };
        if !source.has_same_leader(client).await? {
            return Ok(None);
        }
        let reason = match (increment, &head.base_ended_ms) {
            (Increment::RolledBack, _) => NewChain::NewTimeline(ROLLED_BACK_REASON),
            (_, Err(fault)) => NewChain::SameTimeline(fault.to_string()),
            (Increment::Removed, _) => NewChain::SameTimeline(REMOVED_REASON.to_owned()),
            (Increment::Copied { .. }, Ok(_)) if self.may_revive_access(old, &source)? => {
                NewChain::SameTimeline(ADDED_ACCESS_REASON.to_owned())
            }
            (Increment::Copied { end, last_batch }, Ok(_)) => {
                (run.start_offset, run.end_offset) = (old.end_offset, end.0);
                (run.last_batch, run.ended_ms) = (last_batch, unix_ms());
                let mut metadata = source.metadata;
                if metadata.state.state_machine.is_some() {
                    // These describe a snapshot, which only a base has.
                    (metadata.state_image, metadata.first_readable_offset) = Default::default();
                }
                return Ok(Some(self.writer.add_piece(file, &metadata, run, old)?));
            }
        };
        drop(file);
        self.add_base(client, &source, reason).await
    }

    /// Returns whether a log that has the last batch of the run `old` admits more than in that run,
    /// and may be a copy or have been rolled back. A restore can then choose between two chains.
    fn may_revive_access(&self, old: &Manifest, source: &BackupSource) -> Result<bool, CliError> {
        let is_continued = match compare_logs(old, source) {
            Continuity::Proven => true,
            Continuity::SameEpochNumber => {
                old.last_batch.is_some_and(|last| last.epoch == old.epoch)
            }
            Continuity::Unknown | Continuity::RolledBack => false,
        };
        if is_continued && shares_an_address(old, &new_manifest(source)) {
            return Ok(false);
        }
        let (before, after) = (self.writer.read_metadata(old)?, &source.metadata);
        let has_changed = before.state.access_tables != after.state.access_tables;
        Ok(has_changed && !added_access(&before, after).is_empty())
    }

    /// Returns why a chain that can be continued should be followed by a new one, if it should.
    fn reason_for_planned_base(&self) -> Option<&'static str> {
        let base_ms = *self.head?.base_ended_ms.as_ref().ok()?;
        if self.args.new_base {
            Some("--new-base was given")
        } else {
            // Only whole chains can be pruned.
            (Some(base_ms) < self.keep_from_ms).then_some("the last one is older than --keep")
        }
    }

    /// Repeats `attempt` until it has added a file.
    async fn add_file(
        mut attempt: impl AsyncFnMut() -> Result<Option<Manifest>, CliError>,
    ) -> Result<Manifest, CliError> {
        for _ in 0..ATTEMPTS_MAX {
            match attempt().await {
                Ok(Some(added)) => return Ok(added),
                Ok(None) => {}
                Err(CliError::Client(error))
                    if error.error_code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE) => {}
                Err(error) => return Err(error),
            }
        }
        Err(invalid_request(
            "the leader, the policy or the start of the log changed during each attempt. Run the \
             command again",
        ))
    }

    /// Brings the archive up to date. A planned base follows a piece, so that it leaves no gap.
    async fn update(&self, client: &mut Client) -> Result<Manifest, CliError> {
        let added = Self::add_file(async || self.continue_chain(client).await).await?;
        print_lines(&describe(&added, self.head.map(|head| &head.manifest)))?;
        let Some(reason) = self.reason_for_planned_base().filter(|_| added.run > 0) else {
            return Ok(added);
        };
        let head = self.writer.head()?;
        let next = Run {
            head: head.as_ref(),
            ..*self
        };
        let add_base = async || {
            let source = BackupSource::read(client, unix_ms()).await?;
            if source.history_id.cast_unsigned() != added.history_id {
                return Ok(None);
            }
            let reason = NewChain::SameTimeline(reason.to_owned());
            next.add_base(client, &source, reason).await
        };
        let base = Self::add_file(add_base).await?;
        print_lines(&describe(&base, Some(&added)))?;
        Ok(base)
    }

    async fn add_base(
        &self,
        client: &mut Client,
        source: &BackupSource,
        reason: NewChain,
    ) -> Result<Option<Manifest>, CliError> {
        let head = self.head.map(|head| &head.manifest);
        let mut run = new_manifest(source);
        if let (NewChain::NewTimeline(_), Some(old)) = (&reason, head) {
            check_replacement(self.args, old, &run, source.is_restored)?;
        }
        let mut file = self.writer.new_file()?;
        let mut last_batch = None;
        let add = |header: &BatchHeader, batch: &[u8]| {
            if source.is_comparable(header) && StateMachineBatch::decode(batch).is_none() {
                last_batch = Some(BatchId::from(header));
            }
            Ok(file.add(batch)?)
        };
        let mut meter = Meter::new("archived", self.args.progress);
        let Some(copied) = source.copy_all(client, &mut meter, add).await? else {
            return Ok(None);
        };
        if client.describe_cluster().await?.history_id != source.history_id {
            return Ok(None);
        }
        let before_end = source.read_batch_before(client, copied.end).await?;
        run.last_batch = before_end.or(last_batch);
        (run.start_offset, run.end_offset) = (copied.exact_from.0, copied.end.0);
        (run.reason, run.timeline) = match reason {
            NewChain::First => (None, 0),
            NewChain::SameTimeline(text) => (Some(text), head.map_or(0, |old| old.timeline)),
            NewChain::NewTimeline(text) => (Some(text.to_owned()), 0),
        };
        run.may_follow_rollback = head.is_some_and(|old| {
            compare_logs(old, source) != Continuity::Proven || !shares_an_address(old, &run)
        });
        run.ended_ms = unix_ms();
        Ok(Some(self.writer.add_base(
            file,
            &source.metadata,
            run,
            head,
        )?))
    }
}

/// Returns a manifest with the fields that do not depend on the batches.
fn new_manifest(source: &BackupSource) -> Manifest {
    let voters = source.metadata.voters.voters.iter();
    let listeners = voters.flat_map(|voter| &voter.listeners);
    Manifest {
        cluster_id: source.metadata.cluster_id.clone(),
        history_id: source.history_id.cast_unsigned(),
        voter_addresses: listeners.map(|one| one.endpoint.to_string()).collect(),
        client_addresses: source.client_addresses.clone(),
        epoch: source.epoch.0,
        log_end: continuity::log_end(&source.epochs),
        ..Manifest::default()
    }
}

/// Compares the log of `source` with that of the run `old`. A leader before 0.7.0 reports only its
/// own epoch.
fn compare_logs(old: &Manifest, source: &BackupSource) -> Continuity {
    match old.log_end {
        Some(end) if !source.epochs.is_empty() => continuity::compare(end, &source.epochs),
        _ if old.epoch == source.epoch.0 => Continuity::SameEpochNumber,
        _ => Continuity::Unknown,
    }
}

/// Describes the file that a run has added after `previous`, and any moments that are lost.
fn describe(added: &Manifest, previous: Option<&Manifest>) -> Vec<String> {
    let mut lines = vec![format!(
        "added {}: {} bytes of records. The archive ends at offset {}",
        added.path(),
        added.batch_bytes,
        added.end_offset
    )];
    if let Some((reason, previous)) = added.reason.as_ref().zip(previous) {
        lines.push(format!("started a new base, because {reason}"));
        if added.timeline != previous.timeline {
            lines.push(format!(
                "any records of the previous log from offset {} on, after {}, cannot be restored",
                previous.end_offset,
                format_time(previous.ended_ms)
            ));
        } else if previous.end_offset < added.start_offset {
            lines.push(format!(
                "the states between offset {} at {} and offset {} at {} cannot be restored",
                previous.end_offset,
                format_time(previous.ended_ms),
                added.start_offset,
                format_time(added.ended_ms)
            ));
        }
    }
    lines
}

/// Replaces the file that tells Prometheus when the archive was last updated.
fn write_metrics(path: &Path, dir: &Path, added: &Manifest) -> io::Result<()> {
    const NAME: &str = "quorate_archive_time_seconds";
    let dir = path::absolute(dir)?.display().to_string();
    let label = dir
        .replace('\\', "\\\\")
        .replace('"', "\\\"")
        .replace('\n', "\\n");
    let mut file = tempfile::NamedTempFile::new_in(path::absolute(path)?.with_file_name("."))?;
    writeln!(
        file,
        "# HELP {NAME} When the last successful run of the archive ended."
    )?;
    writeln!(file, "# TYPE {NAME} gauge")?;
    writeln!(
        file,
        "{NAME}{{archive=\"{label}\"}} {}",
        added.ended_ms / 1000
    )?;
    fs::set_permissions(file.path(), Permissions::from_mode(0o644))?;
    Ok(file.persist(path).map(drop)?)
}
