//! Reads the manifests of a whole archive, and finds the files that are damaged, missing or
//! foreign.

use crate::archive::Archive;
use crate::chains::{Chain, assemble};
use crate::error::ArchiveError;
use crate::file::{StoredFile, read_ahead};
use crate::layout::{archive_id_of, file_directories, files, partition_chain_directories};
use crate::manifest::Manifest;
use crate::time::format_time;
use quorate_storage::BackupMetadata;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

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
        let root = &Archive::open(location)?;
        let mut manifests = BTreeMap::new();
        let mut faults = BTreeMap::new();
        let (mut directories, mut earlier_directories) = partition_chain_directories(root)?;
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
        for chain in directories {
            for directory in file_directories(root, &chain)? {
                let names = files(root, &directory)?;
                let opened = read_ahead(&names, |name| StoredFile::open(root, name));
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
            }
        }
        let bad_file = |path: &str, fault| ArchiveError::bad_file(&root.join(path), fault);
        let chains = assemble(&manifests, faults, bad_file);
        if chains.is_empty() {
            return Err(ArchiveError::Refused(format!(
                "{} has no archive. Name the directory of `quorate archive update`",
                root.display()
            )));
        }
        let root = root.to_owned();
        Ok(Self {
            root,
            chains,
            earlier_directories,
        })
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
