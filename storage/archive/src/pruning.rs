//! Removes the chains that no kept moment needs.
//!
//! A chain goes only if the base of a later one is intact, and older than the kept period by two
//! clocks: the archiver's and the [steady one](crate::upkeep). Both are taken from a run that has
//! already succeeded, so a single run with a wrong clock removes nothing.
//!
//! A prune that was interrupted needs no record, because the same rules choose its chain again.

use crate::error::ArchiveError;
use crate::file::StoredFile;
use crate::layout::{chain_directories, chain_files, first_file};
use crate::manifest::Manifest;
use crate::store::old_pruning_marker;
use crate::upkeep::SHORT_PERIOD;
use crate::writer::ArchiveWriter;
use std::time::Duration;

/// How long a very short period waits before it removes a longer history.
const SHORT_PERIOD_DELAY_MS: i64 = 24 * 3_600_000;

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// Turns proven damage into `None`, and keeps the errors that prove nothing.
fn unless_damaged<T>(result: Result<T, ArchiveError>) -> Result<Option<T>, ArchiveError> {
    match result {
        Err(error) if error.is_damage() => Ok(None),
        result => result.map(Some),
    }
}

impl Manifest {
    /// Returns whether the `base` of this run's chain is older than `keep`. A base from the future
    /// counts as old, because its chain would otherwise never end.
    #[must_use]
    pub fn outlives(&self, base: &Self, keep: Duration) -> bool {
        !(0..=millis(keep)).contains(&(self.steady_ms() - base.steady_ms()))
    }

    /// Returns this manifest as if its run had ended at `now_ms`.
    #[must_use]
    pub fn moved_to(mut self, now_ms: i64) -> Self {
        self.upkeep.advance(self.ended_ms, now_ms);
        self.ended_ms = now_ms;
        self
    }
}

impl ArchiveWriter {
    /// Returns whether `keep` is so short, and so new, that the operator should be warned before it
    /// removes anything. That takes one run, or a day if the archive has a longer history.
    ///
    /// # Errors
    /// Fails if the archive cannot be read.
    pub fn postpones(&self, keep: Duration, last: Option<&Manifest>) -> Result<bool, ArchiveError> {
        if keep >= SHORT_PERIOD {
            return Ok(false);
        }
        let Some((last, since_ms)) = last.zip(last.and_then(|run| run.upkeep.short_keep_since_ms))
        else {
            return Ok(true);
        };
        if last.steady_ms() - since_ms >= SHORT_PERIOD_DELAY_MS {
            return Ok(false);
        }
        for chain in self.remaining_chains()?.0 {
            if let Some(oldest) = self.open_base(&chain)? {
                return Ok(since_ms - oldest.manifest.steady_ms() > millis(SHORT_PERIOD));
            }
        }
        Ok(false)
    }

    /// Returns the directories of the oldest chains, which no moment needs from `keep` before the
    /// run `last` on.
    ///
    /// # Errors
    /// Fails if the archive cannot be read.
    pub fn expired_chains(
        &self,
        last: &Manifest,
        keep: Duration,
        now_ms: i64,
    ) -> Result<Vec<String>, ArchiveError> {
        // A time after `now_ms` is known to be wrong, and protects nothing.
        let kept_times = last.ended_ms.min(now_ms).saturating_sub(millis(keep)) + 1..=now_ms;
        let (mut chains, is_partly_pruned) = self.remaining_chains()?;
        let mut expired_count = usize::from(is_partly_pruned);
        for (index, chain) in chains.iter().enumerate().skip(1) {
            let Some(base) = self.open_base(chain)? else {
                continue;
            };
            let age_ms = last.steady_ms() - base.manifest.steady_ms();
            if age_ms < 0 {
                continue;
            }
            if age_ms < millis(keep) || kept_times.contains(&base.manifest.ended_ms) {
                break;
            }
            if unless_damaged(base.check_content())?.is_some() {
                expired_count = index;
            }
        }
        chains.truncate(expired_count);
        // The clock may have been behind when the next base was made.
        for index in usize::from(is_partly_pruned)..chains.len() {
            let ended_ms = self.last_run_ended_ms(&chains[index])?;
            if ended_ms.is_some_and(|ms| kept_times.contains(&ms)) {
                chains.truncate(index);
                break;
            }
        }
        Ok(chains)
    }

    /// Removes one of the [`Self::expired_chains`], which must go in their order.
    ///
    /// # Errors
    /// Fails if the archive cannot be changed.
    pub fn remove_chain(&self, directory: &str) -> Result<(), ArchiveError> {
        let files = chain_files(&self.root, directory)?;
        self.root.store.remove_chain(directory, &files)
    }

    /// Returns the chains from the oldest one that has files, and whether release 0.8.0 has begun
    /// to prune that one. It has if it has left a marker, and the base is gone.
    fn remaining_chains(&self) -> Result<(Vec<String>, bool), ArchiveError> {
        let (store, mut chains) = (&self.root.store, chain_directories(&self.root)?);
        while let [oldest, next, ..] = &chains[..] {
            if let Some(first) = first_file(&self.root, oldest)? {
                let is_partly_pruned = first.ends_with(".piece")
                    && store.list("")?.contains(&old_pruning_marker(oldest));
                return Ok((chains, is_partly_pruned));
            }
            let bound = store.skip_empty(next)?;
            chains.remove(0);
            // The tilde sorts after the name of each file.
            let reaches = |chain: &String, bound: &String| format!("{chain}/~") > *bound;
            chains.retain(|chain| bound.as_ref().is_some_and(|bound| reaches(chain, bound)));
        }
        Ok((chains, false))
    }

    fn open_intact(&self, name: Option<&String>) -> Result<Option<StoredFile>, ArchiveError> {
        name.map_or(Ok(None), |name| {
            unless_damaged(StoredFile::open(&self.root, name))
        })
    }

    fn last_run_ended_ms(&self, chain: &str) -> Result<Option<i64>, ArchiveError> {
        let last = self.open_intact(chain_files(&self.root, chain)?.last())?;
        Ok(last.map(|file| file.manifest.ended_ms))
    }

    fn open_base(&self, chain: &str) -> Result<Option<StoredFile>, ArchiveError> {
        let first = self.open_intact(first_file(&self.root, chain)?.as_ref())?;
        Ok(first.filter(|file| file.manifest.run == 0))
    }
}
