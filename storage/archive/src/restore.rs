//! Writes a moment of an archive as an ordinary backup file.
//!
//! The backup of a compacted log has only the newest record of each key, so its size is that of the
//! state, however long the chain is. The same moment always gives the same records, because the
//! voters of a new quorum may each restore it on their own.

use crate::catalog::Catalog;
use crate::chains::Chain;
use crate::error::ArchiveError;
use crate::file::StoredFile;
use crate::manifest::Manifest;
use crate::moment::{BAD_FILE_ADVICE, Moment, select};
use crate::time::{format_time, now_ms};
use quorate_format::{
    BatchError, BatchHeader, BatchRecordFilter, Cleanup, KeyedRecord, StateMachineBatch,
    StateMachineRecord, batches,
};
use quorate_storage::{Backup, BackupMetadata, SupersededRecords};
use quorate_types::{Epoch, Offset};
use std::path::Path;

/// A backup that is about to be written from an archive.
#[derive(Debug)]
pub struct RestorePlan<'a> {
    catalog: &'a Catalog,
    /// The base and the pieces up to the one that has the moment.
    pub(crate) runs: &'a [Manifest],
    /// The runs of other chains that have the moment too, in case a file of `runs` is damaged.
    fallbacks: Vec<&'a [Manifest]>,
    /// The offset below which the backup has all records. It has none from there on. A plan ends
    /// between two batches, but the caller may raise this to an offset within the next batch.
    pub end_offset: i64,
    /// The metadata of the last run that the moment includes, or else that of the base.
    pub metadata: BackupMetadata,
    /// Reasons for which the operator may not expect this backup.
    pub warnings: Vec<String>,
}

/// Calls `attempt` for each of `sources` until one has no bad file.
fn try_each_source<Source, Done>(
    sources: impl IntoIterator<Item = Source>,
    mut attempt: impl FnMut(Source) -> Result<Done, ArchiveError>,
) -> Result<Done, ArchiveError> {
    let mut first_fault = None;
    for source in sources {
        match attempt(source) {
            Err(ArchiveError::BadFile { path, fault }) => {
                let fault = format!("{fault}. {BAD_FILE_ADVICE}");
                first_fault.get_or_insert(ArchiveError::BadFile { path, fault });
            }
            done => return done,
        }
    }
    Err(first_fault.expect("there is a source"))
}

impl Catalog {
    /// Plans the restore of `moment`, from the chain with the number `chain` if that is given.
    ///
    /// # Errors
    /// Fails if the archive lacks the moment, has it twice, or has a bad file that it needs.
    pub fn plan(
        &self,
        moment: Moment,
        chain: Option<u32>,
    ) -> Result<RestorePlan<'_>, ArchiveError> {
        let mut chains = self.selected_chains(chain)?;
        chains.reverse();
        let selection = select(&chains, moment, now_ms())?;
        try_each_source(0..selection.sources.len(), |index| {
            Ok(RestorePlan {
                fallbacks: selection.sources[index + 1..].to_vec(),
                warnings: selection.warnings.clone(),
                ..self.plan_runs(selection.sources[index], selection.end_offset)?
            })
        })
    }

    /// Returns the chain with the number `wanted`, or all chains, newest first.
    ///
    /// # Errors
    /// Fails if there is no such chain.
    pub fn selected_chains(&self, wanted: Option<u32>) -> Result<Vec<&Chain>, ArchiveError> {
        let is_wanted = |chain: &&Chain| wanted.is_none_or(|number| chain.number == number);
        let chains = Vec::from_iter(self.chains.iter().rev().filter(is_wanted));
        if chains.is_empty() {
            let advice = "the archive has no such chain. `quorate archive verify` lists the chains";
            return Err(ArchiveError::Refused(advice.to_owned()));
        }
        Ok(chains)
    }

    /// Plans the restore of the first `runs` of a chain, up to the batch that has `end_offset`.
    ///
    /// # Errors
    /// Fails if one of their files is bad.
    pub fn plan_runs<'a>(
        &'a self,
        runs: &'a [Manifest],
        mut end_offset: i64,
    ) -> Result<RestorePlan<'a>, ArchiveError> {
        let (base, last) = (&runs[0], &runs[runs.len() - 1]);
        let included = runs.iter().rfind(|run| run.end_offset <= end_offset);
        let mut metadata = self.read_metadata(included.unwrap_or(base))?;
        if let Some(machine) = &mut metadata.state.state_machine {
            let of_base = self.read_metadata(base)?;
            metadata.state_image = of_base.state_image;
            metadata.first_readable_offset = of_base.first_readable_offset;
            // A command may need a version that was reached after its run had read the metadata.
            self.open(last)?.for_each_batch(|header, batch| {
                let record = StateMachineRecord::from_control_batch(batch);
                if let Some(record) = record.filter(|_| header.base_offset.0 < end_offset) {
                    let version = &mut machine.lowest_voter_version;
                    *version = record.lowest_voter_version.max(*version);
                }
                Ok(())
            })?;
        }
        if end_offset < last.end_offset {
            self.open(last)?.for_each_batch(|header, batch| {
                if StateMachineBatch::decode(batch).is_none() && end_offset < header.end_offset().0
                {
                    end_offset = end_offset.min(header.base_offset.0);
                }
                Ok(())
            })?;
        }
        self.include_expiry_switch(&mut metadata, last, Offset(end_offset))?;
        Ok(RestorePlan {
            catalog: self,
            runs,
            fallbacks: Vec::new(),
            end_offset,
            metadata,
            warnings: Vec::new(),
        })
    }

    /// Takes the log's settings from the run `last` or the next one, if expiry was switched on
    /// after `metadata` was read but before `end`. Otherwise the moment's keys with a TTL would
    /// stay for ever.
    fn include_expiry_switch(
        &self,
        metadata: &mut BackupMetadata,
        last: &Manifest,
        end: Offset,
    ) -> Result<(), ArchiveError> {
        let expiry_start = |of: &BackupMetadata| of.state.condition_settings?.expiry_start;
        if expiry_start(metadata).is_some() {
            return Ok(());
        }
        let mut runs = self.chains.iter().flat_map(Chain::readable_runs);
        let next = runs.find(|run| run.chain == last.chain && run.run > last.run);
        for run in [last].into_iter().chain(next) {
            match self.read_metadata(run) {
                Ok(later) if expiry_start(&later).is_some_and(|start| start < end) => {
                    // These two must fit together.
                    metadata.state.condition_settings = later.state.condition_settings;
                    metadata.voters.policy = later.voters.policy;
                    break;
                }
                Ok(_) | Err(ArchiveError::BadFile { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl<'a> RestorePlan<'a> {
    /// Returns the run that has the moment.
    #[must_use]
    pub fn last_run(&self) -> &'a Manifest {
        &self.runs[self.runs.len() - 1]
    }

    /// Says which state the backup has.
    #[must_use]
    pub fn describe(&self) -> String {
        let run = self.last_run();
        let relation = match self.end_offset == run.end_offset {
            true => "the end of",
            false => "within",
        };
        format!(
            "the state before offset {} of chain {}, {relation} the run of {}",
            self.end_offset,
            run.chain,
            format_time(run.ended_ms)
        )
    }

    /// Writes the backup. The file appears only when it is complete.
    ///
    /// # Errors
    /// Fails if a file of the archive is bad, or the backup cannot be written.
    pub fn write(&self, path: &Path) -> Result<(), ArchiveError> {
        let fallbacks = self.fallbacks.iter().copied().map(Some);
        try_each_source([None].into_iter().chain(fallbacks), |fallback| {
            let Some(runs) = fallback else {
                return self.write_from_own_runs(path);
            };
            // The settings and the users stay those of this plan.
            let mut other = self.catalog.plan_runs(runs, self.end_offset)?;
            other.end_offset = self.end_offset;
            other.metadata = BackupMetadata {
                state_image: other.metadata.state_image,
                first_readable_offset: other.metadata.first_readable_offset,
                ..self.metadata.clone()
            };
            other.write_from_own_runs(path)
        })
    }

    fn write_from_own_runs(&self, path: &Path) -> Result<(), ArchiveError> {
        let last = self.last_run();
        let mut metadata = self.metadata.clone();
        let end = Offset(self.end_offset);
        metadata.first_readable_offset = metadata.first_readable_offset.min(end);
        let policy = metadata.voters.policy.unwrap_or_default();
        let mut backup = metadata.begin_backup(path, last.ended_ms)?;
        backup.set_quorum_epoch(Epoch(last.epoch));
        let copied = match policy.cleanup {
            Cleanup::Compact => self.copy_compacted(&mut backup, policy.delete_retention_ms),
            _ => self.for_each_batch(|_, batch| Ok(backup.add(batch).map(|()| true)?)),
        };
        match copied {
            Ok(()) => Ok(backup.finish(end).map(drop)?),
            Err(error) => {
                backup.give_up();
                Err(error)
            }
        }
    }

    /// Copies the newest record of each key. Consumers may still need the tombstones that are
    /// younger than `retention_ms`, so those stay.
    fn copy_compacted(&self, backup: &mut Backup, retention_ms: i64) -> Result<(), ArchiveError> {
        let mut last_batch_offset = Offset(0);
        let mut superseded = SupersededRecords::find(|visit| {
            self.for_each_batch(|header, batch| {
                if header.is_control() {
                    return Ok(true);
                }
                last_batch_offset = last_batch_offset.max(header.base_offset);
                visit(header, batch).map_err(|error| malformed_batch_error(header, &error))
            })
        })?;
        let expiry_ms = self.last_run().ended_ms.saturating_sub(retention_ms);
        let expired = self.runs.iter().take_while(|run| run.ended_ms < expiry_ms);
        let expired_end = Offset(expired.last().map_or(0, |run| run.end_offset));
        // Readers wait for the last record, so it stays even as a tombstone.
        let tombstones_from = expired_end.min(last_batch_offset);
        let stays = |record: KeyedRecord<'_>| {
            record.has_value || record.key.is_none() || record.offset >= tombstones_from
        };
        self.for_each_batch(|header, batch| {
            if header.is_control() {
                return Ok(backup.add(batch).map(|()| true)?);
            }
            let malformed = |error| malformed_batch_error(header, &error);
            let latest = (superseded.remove_from(header, batch, stays)).map_err(malformed)?;
            for part in batches(&latest) {
                backup.add(&latest[part.map_err(malformed)?.1])?;
            }
            Ok(true)
        })
    }

    /// Calls `visit` for each batch of the moment, until it returns `false`. The files that have
    /// none of these batches are not read, so they may be damaged.
    fn for_each_batch(
        &self,
        mut visit: impl FnMut(&BatchHeader, &[u8]) -> Result<bool, ArchiveError>,
    ) -> Result<(), ArchiveError> {
        // Retention had removed the earlier records by the moment.
        let start = match self.metadata.state.state_machine {
            Some(_) => 0,
            None => self.metadata.first_readable_offset.0,
        };
        let (offsets, end) = (start + 1..=self.end_offset, Offset(self.end_offset));
        let is_needed = |run: &&Manifest| run.batch_bytes > 0 && start < run.end_offset;
        let (mut wants_more, mut next_offset) = (true, Offset(0));
        let runs = Vec::from_iter(self.runs.iter().filter(is_needed).cloned());
        for (run, file) in runs
            .iter()
            .zip(StoredFile::open_each(&self.catalog.root, &runs))
        {
            let mut visit_if_wanted = |header: &BatchHeader, batch: &[u8]| {
                let is_state = StateMachineBatch::decode(batch).is_some();
                if !wants_more || !is_state && !offsets.contains(&header.end_offset().0) {
                    return Ok(());
                }
                if !header.is_control() {
                    // A damaged offset shows only in the checksum at the end of its file.
                    if header.base_offset < next_offset {
                        let path = self.catalog.root.join(run.path());
                        return Err(ArchiveError::bad_file(&path, "has offsets out of order"));
                    }
                    next_offset = header.end_offset();
                }
                wants_more = visit(header, batch)?;
                Ok(())
            };
            file?.for_each_batch(|header, batch| {
                if header.is_control() || end <= header.base_offset || header.end_offset() <= end {
                    return visit_if_wanted(header, batch);
                }
                let malformed = |error| malformed_batch_error(header, &error);
                let kept =
                    (BatchRecordFilter::default().truncate(batch, end)).map_err(malformed)?;
                for part in batches(&kept) {
                    let (header, range) = part.map_err(malformed)?;
                    visit_if_wanted(&header, &kept[range])?;
                }
                Ok(())
            })?;
            if !wants_more {
                break;
            }
        }
        Ok(())
    }
}

fn malformed_batch_error(header: &BatchHeader, error: &BatchError) -> ArchiveError {
    let offset = header.base_offset;
    ArchiveError::Refused(format!(
        "the archived batch at offset {offset} cannot be read: {error}. Choose a moment \
         before it with --before-offset"
    ))
}
