//! Selects a moment of an archive, and writes it as an ordinary backup file.

use crate::archive::Archive;
use crate::catalog::{Catalog, Chain};
use crate::error::ArchiveError;
use crate::file::StoredFile;
use crate::manifest::Manifest;
use crate::time::{format_time, now_ms};
use quorate_format::{StateMachineBatch, StateMachineRecord};
use quorate_raft::{Epoch, Offset};
use quorate_storage::BackupMetadata;
use std::path::Path;

/// The state of the log that a restore returns to.
#[derive(Clone, Copy, Debug)]
pub enum Moment {
    /// The end of the newest run.
    Newest,
    /// The state before the batch that has this offset.
    BeforeOffset(i64),
    /// The end of the last run that had ended by this time, in milliseconds since the Unix epoch.
    Time(i64),
}

/// A backup that is about to be written from an archive.
#[derive(Debug)]
pub struct RestorePlan<'a> {
    root: &'a Archive,
    /// The base and the pieces up to the one that has the moment.
    runs: &'a [Manifest],
    /// The offset below which the backup has all records. It has none from there on.
    pub end_offset: i64,
    /// The metadata of the last run that the moment includes, or else that of the base.
    pub metadata: BackupMetadata,
}

impl Chain {
    /// Returns the error for a moment that is behind this chain's first bad file, if it has one.
    fn fault_error(&self) -> Option<ArchiveError> {
        let (_, fault) = self.faults.first_key_value()?;
        Some(ArchiveError::Refused(format!(
            "{fault}. Get that file from another copy of the archive, or choose another moment. \
             `quorate archive verify` lists those that can be restored"
        )))
    }

    fn runs_before_offset(&self, offset: i64) -> Option<&[Manifest]> {
        let last = self.runs.iter().position(|run| offset <= run.end_offset)?;
        (self.runs[0].start_offset <= offset).then(|| &self.runs[..=last])
    }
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
        let chains = self.selected_chains(chain)?;
        let runs = match moment {
            Moment::Newest => runs_until_time(&chains, i64::MAX)?,
            Moment::Time(time_ms) => {
                let runs = runs_until_time(&chains, time_ms)?;
                check_clock_order(&chains, &runs[runs.len() - 1], now_ms())?;
                runs
            }
            Moment::BeforeOffset(offset) => runs_before_offset(&chains, offset)?,
        };
        let end_offset = match moment {
            Moment::BeforeOffset(offset) => offset,
            _ => runs[runs.len() - 1].end_offset,
        };
        self.plan_runs(runs, end_offset)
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
        Ok(RestorePlan {
            root: &self.root,
            runs,
            end_offset,
            metadata,
        })
    }

    fn open(&self, run: &Manifest) -> Result<StoredFile, ArchiveError> {
        StoredFile::open_linked(&self.root, &run.link())
    }

    /// Reads the settings, users and ACLs that the quorum had in `run`.
    ///
    /// # Errors
    /// Fails if the file that has them is bad.
    pub fn read_metadata(&self, run: &Manifest) -> Result<BackupMetadata, ArchiveError> {
        StoredFile::open_linked(&self.root, &run.metadata_link())?.read_metadata()
    }
}

/// `chains` must be in order, newest first.
fn runs_until_time<'a>(chains: &[&'a Chain], time_ms: i64) -> Result<&'a [Manifest], ArchiveError> {
    // A bad file may be the right one, unless a run before it has already ended too late.
    let mut doubt = None;
    for chain in chains {
        let has_ended = |run: &Manifest| run.ended_ms <= time_ms;
        if chain.runs.last().is_some_and(|run| run.ended_ms >= time_ms) {
            doubt = None;
        }
        if let Some(error) = chain.fault_error()
            && chain.runs.last().is_none_or(|run| run.ended_ms < time_ms)
        {
            doubt = Some(error);
        }
        if let Some(last) = chain.runs.iter().rposition(has_ended) {
            return doubt.map_or(Ok(&chain.runs[..=last]), Err);
        }
    }
    let first = chains.iter().rev().find_map(|chain| chain.runs.first());
    Err(doubt.unwrap_or_else(|| {
        let first = first.map_or_else(String::new, |run| format_time(run.ended_ms));
        ArchiveError::Refused(format!(
            "no run had ended by {}. The earliest time is {first}",
            format_time(time_ms)
        ))
    }))
}

/// Refuses a run that was chosen by its time, if an earlier run has a later time. One of the two
/// times is wrong then. A time after `now_ms` is known to be the wrong one.
fn check_clock_order(
    chains: &[&Chain],
    chosen: &Manifest,
    now_ms: i64,
) -> Result<(), ArchiveError> {
    let mut runs = chains.iter().flat_map(|chain| chain.runs.iter().rev());
    let contradicts = |run: &&Manifest| {
        (run.chain, run.run) < (chosen.chain, chosen.run)
            && (chosen.ended_ms + 1..=now_ms).contains(&run.ended_ms)
    };
    let Some(earlier) = runs.find(contradicts) else {
        return Ok(());
    };
    Err(ArchiveError::Refused(format!(
        "the time is ambiguous, because the archiver's clock went back. The run of {} ends at \
         offset {}, and a later run of {} at offset {}. Choose the moment with --before-offset",
        format_time(earlier.ended_ms),
        earlier.end_offset,
        format_time(chosen.ended_ms),
        chosen.end_offset
    )))
}

/// Selects the oldest chain that has the offset, because a later base has later settings.
fn runs_before_offset<'a>(
    chains: &[&'a Chain],
    offset: i64,
) -> Result<&'a [Manifest], ArchiveError> {
    let mut found = chains
        .iter()
        .rev()
        .filter_map(|chain| chain.runs_before_offset(offset));
    let Some(oldest) = found.next() else {
        let may_have_it =
            |chain: &&&Chain| (chain.runs.last()).is_none_or(|run| run.end_offset < offset);
        let fault = chains
            .iter()
            .filter(may_have_it)
            .find_map(|chain| chain.fault_error());
        return Err(fault.unwrap_or_else(|| {
            let ranges = chains.iter().rev().filter_map(|chain| {
                let (first, last) = chain.runs.first().zip(chain.runs.last())?;
                Some(format!("{} to {}", first.start_offset, last.end_offset))
            });
            let newest_run = chains.iter().find_map(|chain| chain.runs.last());
            let advice = if newest_run.is_some_and(|run| run.end_offset < offset) {
                "Run `quorate archive update` first"
            } else {
                "Choose one of those"
            };
            ArchiveError::Refused(format!(
                "the archive cannot restore the state before offset {offset}, but only before the \
                 offsets {}. {advice}",
                Vec::from_iter(ranges).join(", ")
            ))
        }));
    };
    // A log that was rolled back later has used the offset again, even if no chain has that state.
    let reuses_offset = |run: &&Manifest| {
        run.chain > oldest[0].chain
            && run.history_id == oldest[0].history_id
            && offset <= run.end_offset
    };
    let last_runs = chains.iter().filter_map(|chain| chain.runs.last());
    let mut others = found
        .map(|runs| &runs[0])
        .chain(last_runs.filter(reuses_offset));
    match others.find(|other| other.timeline != oldest[0].timeline) {
        None => Ok(oldest),
        Some(other) => Err(ArchiveError::Refused(format!(
            "the logs of the chains {} and {} both have offset {offset}, because the quorum was \
             rolled back between them. Choose one with --chain",
            oldest[0].chain, other.chain
        ))),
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
        let last = self.last_run();
        let mut metadata = self.metadata.clone();
        let end = Offset(self.end_offset);
        // Retention had removed the earlier records by the moment.
        let start = match metadata.state.state_machine {
            Some(_) => Offset(0),
            None => metadata.first_readable_offset,
        };
        metadata.first_readable_offset = metadata.first_readable_offset.min(end);
        let mut backup = metadata.begin_backup(path, last.ended_ms)?;
        backup.set_quorum_epoch(Epoch(last.epoch));
        let copied = StoredFile::open_each(self.root, self.runs).try_for_each(|file| {
            file?.for_each_batch(|header, batch| {
                let is_state = StateMachineBatch::decode(batch).is_some();
                if is_state || start < header.end_offset() && header.end_offset() <= end {
                    backup.add(batch)?;
                }
                Ok(())
            })
        });
        match copied {
            Ok(()) => Ok(backup.finish(end).map(drop)?),
            Err(error) => {
                backup.give_up();
                Err(error)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_ambiguous_only_for_a_run_that_ended_before_an_earlier_one() {
        let now_ms = 100;
        let run = |(run, ended_ms)| Manifest {
            run,
            ended_ms,
            ..Manifest::default()
        };
        // The clock was far ahead in run 1, and behind in run 3.
        let chain = Chain {
            number: 0,
            runs: (0..).zip([10, 9000, 30, 5, 50]).map(run).collect(),
            later_runs: Vec::new(),
            faults: Default::default(),
        };
        let is_refused = |run: &&Manifest| check_clock_order(&[&chain], run, now_ms).is_err();
        let refused = chain.runs.iter().filter(is_refused).map(|run| run.run);
        assert_eq!(Vec::from_iter(refused), [3]);
    }
}
