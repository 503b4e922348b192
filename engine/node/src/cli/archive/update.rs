//! `quorate archive update`, which adds a piece to the newest chain, or starts a new one.

use super::continuity::{self, Continuity};
use super::decision::{Facts, NewBase, decide};
use super::increment::Increment;
use super::replacement::{check_move, check_replacement, repeats_restore, shares_an_address};
use super::users::{added_access, user_coverage};
use super::{metrics, prune};
use crate::cli::args::{BootstrapAddresses, UpdateArgs};
use crate::cli::backup_source::BackupSource;
use crate::cli::connect::{client_options, connect, run_client_command};
use crate::cli::error::{CliError, Failure, invalid_request};
use crate::cli::output::{ignore_broken_pipe, print_lines};
use crate::host::signals;
use quorate_archive::progress::Meter;
use quorate_archive::{ArchiveWriter, BatchId, Head, Manifest, UserCoverage, format_time};
use quorate_client::Client;
use quorate_format::wall_clock::unix_ms;
use quorate_format::{BatchHeader, Cleanup, StateMachineBatch};
use quorate_raft::ErrorCode;
use quorate_storage::BackupMetadata;
use std::cell::Cell;
use std::time::Duration;

/// The maximum number of attempts. A run starts again if the quorum changes under it.
const ATTEMPTS_MAX: u32 = 5;

/// The time for which later runs repeat that moments were lost.
const LOSS_WARNING_MS: i64 = 24 * 3_600_000;

/// The addition of one file.
struct Run<'a> {
    args: &'a UpdateArgs,
    writer: &'a ArchiveWriter,
    head: Option<&'a Head>,
    /// Why the file must be a base, although the chain could be continued.
    planned_base: Option<&'static str>,
    /// Why the last file lacks the users and ACLs.
    missing_users: &'a Cell<Option<&'static str>>,
}

pub(super) fn run(args: &UpdateArgs) -> Result<(), Failure> {
    if args.ignore_sigterm {
        signals::ignore_sigterm()?;
    }
    update(args).inspect_err(|_| metrics::record_failure(args))
}

fn update(args: &UpdateArgs) -> Result<(), Failure> {
    let (BootstrapAddresses(bootstrap), kind) = &args.bootstrap.addresses()?;
    let writer = ArchiveWriter::open(&args.dir, args.keep)?;
    let mut head = writer.head()?;
    if let Some(Err(error)) = head.as_ref().map(|head| &head.chain)
        && !error.is_damage()
        && !args.new_base
    {
        return Err(Failure::Refused(format!(
            "{error}. If that file stays unreadable, add --new-base once"
        )));
    }
    let last = head.as_ref().map(|head| head.manifest.clone());
    let mut keep = args.keep;
    if let Some(short) = keep
        && writer.postpones(short, last.as_ref())?
    {
        tracing::warn!(
            "{}. This run prunes nothing, but later ones will remove all older moments",
            prune::describe_short_period(short)
        );
        keep = None;
    }
    let missing_users = Cell::new(None);
    let (added, checked) = run_client_command(async |search| {
        let options = client_options(&args.bootstrap.quorum.topic);
        let mut client = connect(bootstrap, *kind, options, search).await?;
        // A file that cannot be read must not keep the new records out of the archive.
        let checked = head.as_mut().map_or(Ok(()), |head| writer.check(head));
        let run = Run {
            args,
            writer: &writer,
            head: head.as_ref(),
            planned_base: None,
            missing_users: &missing_users,
        };
        Ok((run.add_files(&mut client, keep).await?, checked))
    })?;
    let unchecked = checked.err().filter(|_| added.run > 0);
    let recorded = match &args.metrics_file {
        Some(path) if unchecked.is_none() => {
            metrics::write(path, &args.dir, &added).map_err(|error| {
                format!(
                    "the archive is updated, but not {}: {error}",
                    path.display()
                )
            })
        }
        _ => Ok(()),
    };
    // A loss comes first, because no later run fails for it.
    check_losses(&added, last.as_ref())?;
    recorded.map_err(Failure::Refused)?;
    if let Some(error) = unchecked {
        return Err(Failure::Refused(format!(
            "the new records are archived, but an older file cannot be checked: {error}. If this \
             persists, add --new-base once"
        )));
    }
    if added.upkeep.users == UserCoverage::Lost {
        return Err(Failure::LacksUsers(
            "the new records are archived, but a restore will ask which users to take, because \
             this login can no longer read them. Give it ALTER on the cluster again. To go on \
             without users, add --without-users, and --new-base once"
                .to_owned(),
        ));
    }
    if let Some((last, keep)) = last.as_ref().zip(keep) {
        prune::remove_chains(&writer, &writer.expired_chains(last, keep, unix_ms())?)?;
    }
    match missing_users.get().filter(|_| added.upkeep.lacks_users) {
        None => Ok(()),
        Some(reason) => Err(Failure::LacksUsers(format!(
            "the new records are archived, but not the users and ACLs, because {reason}"
        ))),
    }
}

/// Fails if the run `added` has lost moments since the run `last`, and warns of a recent loss.
fn check_losses(added: &Manifest, last: Option<&Manifest>) -> Result<(), Failure> {
    let before = last.map(|run| run.upkeep.clone()).unwrap_or_default();
    for (event, time_ms, earlier_ms) in [
        ("found a bad file", added.upkeep.damage_ms, before.damage_ms),
        ("left a gap", added.upkeep.gap_ms, before.gap_ms),
    ] {
        if time_ms != earlier_ms {
            return Err(Failure::LostMoments(format!(
                "the archive has the newest state, but this run has {event}, so some earlier \
                 moments may be lost. `quorate archive verify` lists those that can be restored"
            )));
        }
        if time_ms > 0 && added.ended_ms - time_ms < LOSS_WARNING_MS {
            tracing::warn!("the run of {} has {event}", format_time(time_ms));
        }
    }
    Ok(())
}

impl Run<'_> {
    /// Brings the archive up to date. A planned base follows a piece, so that it leaves no gap.
    async fn add_files(
        &self,
        client: &mut Client,
        keep: Option<Duration>,
    ) -> Result<Manifest, CliError> {
        let added = self.add_file(client).await?;
        let chain = self.head.and_then(|head| head.chain.as_ref().ok());
        let reason = match chain.filter(|_| added.run > 0) {
            Some(_) if self.args.new_base => "--new-base was given",
            // Only whole chains can be pruned.
            Some(chain) if keep.is_some_and(|keep| added.outlives(&chain.base, keep)) => {
                "the last one is older than --keep"
            }
            // A restore would no longer compact the chain, and bring back what the log has dropped.
            Some(chain)
                if is_compacted(&chain.metadata)
                    && added.metadata_file.is_none()
                    && !is_compacted(&self.writer.read_metadata(&added)?) =>
            {
                "the log is no longer compacted"
            }
            _ => return Ok(added),
        };
        let head = self.writer.head()?;
        let next = Run {
            head: head.as_ref(),
            planned_base: Some(reason),
            ..*self
        };
        next.add_file(client).await
    }

    async fn add_file(&self, client: &mut Client) -> Result<Manifest, CliError> {
        for _ in 0..ATTEMPTS_MAX {
            match self.try_to_add_file(client).await {
                Ok(Some(added)) => {
                    let previous = self.head.map(|head| &head.manifest);
                    ignore_broken_pipe(print_lines(&describe(&added, previous)))?;
                    return Ok(added);
                }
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

    /// Gathers the facts, and writes what [`decide`] returns for them. Returns `None` if the quorum
    /// has changed meanwhile.
    async fn try_to_add_file(&self, client: &mut Client) -> Result<Option<Manifest>, CliError> {
        // A constant time keeps the metadata equal between runs, so that it is stored only once.
        let chain = self.head.and_then(|head| head.chain.as_ref().ok());
        let chain = chain.filter(|_| self.planned_base.is_none());
        let commit_time_ms = chain.map_or_else(unix_ms, |chain| chain.base.ended_ms);
        let source = BackupSource::read(client, commit_time_ms).await?;
        self.missing_users.set(source.missing_users);
        let Some(head) = self.head else {
            return self.add_base(client, &source, NewBase::default()).await;
        };
        let (old, mut run) = (&head.manifest, self.new_manifest(&source));
        let mut facts = self.initial_facts(head, &source, &run);
        let mut file = self.writer.new_file()?;
        if facts.is_same_history {
            check_move(self.args, old, &run).await?;
            if facts.continuity != Continuity::RolledBack && facts.planned_base.is_none() {
                let is_proven = facts.continuity == Continuity::Proven;
                let meter = &mut Meter::new("archived", self.args.progress);
                let copy = source.copy_increment(client, old, is_proven, &mut file, meter);
                match copy.await? {
                    Increment::Copied { end, last_batch } => {
                        (run.end_offset, run.last_batch) = (end.0, last_batch);
                    }
                    Increment::Removed => facts.lacks_records = true,
                    Increment::RolledBack => facts.continuity = Continuity::RolledBack,
                }
            }
            if !source.has_same_leader(client).await? {
                return Ok(None);
            }
        }
        if let Some(base) = decide(&facts) {
            drop(file);
            return self.add_base(client, &source, base).await;
        }
        (run.start_offset, run.ended_ms) = (old.end_offset, unix_ms());
        let mut metadata = source.metadata;
        if metadata.state.state_machine.is_some() {
            // These describe a snapshot, which only a base has.
            (metadata.state_image, metadata.first_readable_offset) = Default::default();
        }
        Ok(Some(self.writer.add_piece(file, &metadata, run, head)?))
    }

    /// Returns a manifest with the fields that do not depend on the batches.
    fn new_manifest(&self, source: &BackupSource) -> Manifest {
        let voters = source.metadata.voters.voters.iter();
        let listeners = voters.flat_map(|voter| &voter.listeners);
        let mut run = Manifest {
            cluster_id: source.metadata.cluster_id.clone(),
            history_id: source.history_id.cast_unsigned(),
            restore_origin_id: source.restore_origin_id.cast_unsigned(),
            voter_addresses: listeners.map(|one| one.endpoint.to_string()).collect(),
            client_addresses: source.client_addresses.clone(),
            epoch: source.epoch.0,
            log_end: continuity::log_end(&source.epochs),
            ..Manifest::default()
        };
        // With --new-base, the operator accepts that the users are missing.
        let previous = self.head.filter(|_| !self.args.new_base);
        let coverage = previous.map(|head| head.manifest.upkeep.users);
        run.upkeep.users = user_coverage(&source.metadata, coverage.unwrap_or_default());
        run.upkeep.lacks_users = run.upkeep.users == UserCoverage::Lost
            || source.missing_users.is_some() && !self.args.without_users;
        run
    }

    /// Returns the facts that are known before any batch has been read.
    fn initial_facts(&self, head: &Head, source: &BackupSource, new: &Manifest) -> Facts {
        let (old, after) = (&head.manifest, &source.metadata);
        Facts {
            is_same_history: new.has_history_of(old),
            continuity: compare_logs(old, source),
            has_batch_of_last_epoch: old.last_batch.is_some_and(|last| last.epoch == old.epoch),
            shares_an_address: shares_an_address(old, new),
            lacks_records: false,
            adds_access: head.chain.as_ref().is_ok_and(|chain| {
                chain.metadata.state.access_tables != after.state.access_tables
                    && !added_access(&chain.metadata, after).is_empty()
            }),
            damage: head.chain.as_ref().err().map(ToString::to_string),
            planned_base: self.planned_base,
        }
    }

    async fn add_base(
        &self,
        client: &mut Client,
        source: &BackupSource,
        base: NewBase,
    ) -> Result<Option<Manifest>, CliError> {
        let mut run = self.new_manifest(source);
        match self.head.map(|head| &head.manifest) {
            Some(old) if base.is_new_timeline => {
                check_replacement(self.args, old, &run, source.is_restored)?;
            }
            old => run.timeline = old.map_or(0, |old| old.timeline),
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
        (run.reason, run.may_follow_rollback) = (base.reason, base.may_follow_rollback);
        run.ended_ms = unix_ms();
        let last_success = metrics::last_success_seconds(self.args).filter(|time| *time > 0);
        if let (None, Some(seconds)) = (self.head, last_success) {
            tracing::warn!(
                "the archive is empty, although a run succeeded at {}. Its files were deleted, or \
                 its volume is not mounted. This run starts a new archive",
                format_time(seconds.saturating_mul(1000))
            );
            run.upkeep.gap_ms = run.ended_ms;
        }
        if (self.head).is_some_and(|head| repeats_restore(self.args, &head.manifest, &run)) {
            tracing::warn!(
                "the quorum was restored from the same backup as the archived one, so it lacks all \
                 that was written since. If its voters have lost their disks, restore the previous \
                 chain"
            );
            run.upkeep.gap_ms = run.ended_ms;
        }
        let added = self.writer.add_base(file, &source.metadata, run, self.head);
        Ok(Some(added?))
    }
}

fn is_compacted(metadata: &BackupMetadata) -> bool {
    metadata.voters.policy.unwrap_or_default().cleanup == Cleanup::Compact
}

/// Compares the log of `source` with that of the run `old`. Only the leader's epoch can be
/// compared if that run has stored no end of the log, or if the leader lists no epochs.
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
        } else if added.leaves_gap_after(previous) {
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
