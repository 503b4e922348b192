//! Reads the manifests of a whole archive, and finds the files that are damaged, missing or
//! foreign.

use crate::archive::{Archive, is_bucket};
use crate::chains::{Chain, assemble};
use crate::commit::Commit;
use crate::error::{ArchiveError, MISSING};
use crate::file::{StoredFile, read_ahead};
use crate::layout::{chain_files, partition_chain_directories};
use crate::manifest::Manifest;
use crate::names::{archive_id_of, archive_id_of_file, is_later};
use crate::time::format_time;
use quorate_storage::BackupMetadata;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

/// The chains of an archive, oldest first.
#[derive(Debug)]
pub struct Catalog {
    pub(crate) root: Archive,
    /// The chains. There is at least one.
    pub chains: Vec<Chain>,
    /// The chain directories of earlier archives in the same place, which are not read.
    pub earlier_directories: Vec<String>,
}

impl Catalog {
    /// Reads all manifests in a directory or a bucket, and all content too if `checks_content`.
    ///
    /// # Errors
    /// Fails if the directory cannot be listed or has no archive.
    pub fn read(location: &Path, checks_content: bool) -> Result<Self, ArchiveError> {
        Self::read_by_id(location, None, checks_content)
    }

    /// Works like [`Self::read`], but reads the archive `archive_id` instead of the newest one, if
    /// that is given.
    ///
    /// # Errors
    /// Also fails if `location` has no archive with that id.
    pub fn read_by_id(
        location: &Path,
        archive_id: Option<i64>,
        checks_content: bool,
    ) -> Result<Self, ArchiveError> {
        Self::read_from(Archive::open(location)?, archive_id, checks_content)
    }

    /// Works like [`Self::read_by_id`], for a place that is already open.
    ///
    /// # Errors
    /// Fails like that function.
    pub fn read_from(
        mut root: Archive,
        archive_id: Option<i64>,
        checks_content: bool,
    ) -> Result<Self, ArchiveError> {
        root.small_files = (is_bucket(&root.location) && !checks_content).then(Arc::default);
        let mut manifests = BTreeMap::new();
        let mut faults = BTreeMap::new();
        let (mut directories, mut earlier_directories) = partition_chain_directories(&root)?;
        if let Some(id) = archive_id {
            directories.append(&mut earlier_directories);
            directories.retain(|name| archive_id_of(name) == archive_id);
            if directories.is_empty() {
                return Err(ArchiveError::Refused(format!(
                    "{} has no archive with the id {id}. Without --archive-id, the command names \
                     the earlier archives",
                    root.display()
                )));
            }
        }
        // The commit is read first, so that the listings have all files before its own.
        let commit = root.last_commit();
        let mut names = Vec::new();
        for chain in directories {
            names.extend(chain_files(&root, &chain)?);
        }
        let is_unlisted = |commit: &Commit| match names.last() {
            Some(last) => is_later(&commit.name, last),
            None => archive_id.is_none() || archive_id == archive_id_of_file(&commit.name),
        };
        root.unlisted = commit.filter(is_unlisted).map(Arc::new);
        names.extend(root.unlisted.iter().map(|commit| commit.name.clone()));
        let opened = read_ahead(&names, |name| StoredFile::open(&root, name));
        for (name, file) in names.iter().zip(opened) {
            let checked = file.and_then(|file| {
                manifests.insert(name.clone(), file.manifest.clone());
                checks_content.then(|| file.check_content()).transpose()
            });
            match checked {
                Err(error @ ArchiveError::Request(_)) => return Err(error),
                checked => faults.extend(checked.err().map(|error| (name.clone(), error))),
            }
        }
        if let Some(commit) = (root.unlisted.as_ref()).filter(|one| !faults.contains_key(&one.name))
        {
            tracing::warn!(
                "{} is not listed, so it is read through .commit. Unless its run is still \
                 writing it, the next `quorate archive update` of the bucket does",
                root.join(&commit.name).display()
            );
        }
        let bad_file = |path: &str, fault| ArchiveError::bad_file(&root.join(path), fault);
        let chains = assemble(&manifests, faults, bad_file);
        if chains.is_empty() {
            return Err(ArchiveError::Refused(format!(
                "{} has no archive. Name the directory of `quorate archive update`",
                root.display()
            )));
        }
        Ok(Self {
            root,
            chains,
            earlier_directories,
        })
    }

    /// Returns the faults of all chains, apart from one that an unfinished prune explains.
    pub fn bad_files(&self) -> impl Iterator<Item = &ArchiveError> {
        let pruned = self.first_pruned_file();
        let faults = self.chains.iter().flat_map(|chain| &chain.faults);
        faults.filter_map(move |(path, fault)| (Some(path) != pruned).then_some(fault))
    }

    /// Returns the last file of the oldest chain, if it is missing from a bucket, and the archiver
    /// keeps no moment of that chain. Pruning deletes that file first.
    fn first_pruned_file(&self) -> Option<&String> {
        let (oldest, next_base) = (self.chains.first()?, self.chains.get(1)?.runs.first()?);
        let newest = self.chains.last()?.readable_runs().next_back()?;
        let is_expired = newest.steady_ms() - next_base.steady_ms() >= newest.upkeep.keep_ms?;
        let path = &next_base.previous.as_ref()?.path;
        let fault = oldest.faults.get(path)?;
        let is_missing = matches!(fault, ArchiveError::BadFile { fault, .. } if fault == MISSING);
        (is_missing && is_expired && is_bucket(&self.root.location)).then_some(path)
    }

    /// Returns a warning if the same place has earlier archives, which the operator may have meant.
    #[must_use]
    pub fn earlier_archives_warning(&self) -> Option<String> {
        let names = self.earlier_directories.iter();
        let ids = BTreeSet::from_iter(names.filter_map(|name| archive_id_of(name)));
        let flag = |id: &i64| match id {
            0 => "--archive-id 0".to_owned(),
            _ => format!("--archive-id {id} (begun at {})", format_time(*id)),
        };
        let flags = Vec::from_iter(ids.iter().rev().map(flag)).join(" or ");
        (!ids.is_empty()).then(|| {
            format!(
                "{} also has an earlier archive, which is not read. If the quorum began again \
                 after a loss, only that one has the old data. Choose it with {flags}",
                self.root.display()
            )
        })
    }

    pub(crate) fn open(&self, run: &Manifest) -> Result<StoredFile, ArchiveError> {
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
