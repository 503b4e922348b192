//! Finds the newest run of an archive, and adds the file of the next one.

use crate::archive::Archive;
use crate::check::check_chain;
use crate::error::{ArchiveError, MISSING};
use crate::file::{NewFile, StoredFile};
use crate::layout::{chain_directories, file_directories, files, first_file};
use crate::manifest::{FILES_PER_DIRECTORY, Manifest};
use crate::names::{archive_id_of, is_later, leading_number};
use crate::upkeep::{CheckPosition, SHORT_PERIOD, Upkeep};
use quorate_storage::BackupMetadata;
use std::path::Path;
use std::time::Duration;

/// The step to the first chain of a restored quorum. If that quorum continues a copy that lags, the
/// old quorum's remaining chains can arrive later. They must not sort after those of its successor.
const CHAINS_PER_RESTORE: u32 = 1_000;

/// The newest run of an archive whose manifest can be read.
#[derive(Debug)]
pub struct Head {
    /// The manifest of that run.
    pub manifest: Manifest,
    /// What a piece builds on, or why that cannot be read. Only proven damage ends the chain.
    pub chain: Result<IntactChain, ArchiveError>,
}

/// A chain in which no damage was found.
#[derive(Debug)]
pub struct IntactChain {
    /// The manifest of its base.
    pub base: Manifest,
    /// The settings, users and ACLs of its newest run.
    pub metadata: BackupMetadata,
    next_check: Option<CheckPosition>,
}

/// The right to change an archive.
#[derive(Debug)]
pub struct ArchiveWriter {
    pub(crate) root: Archive,
    keep: Option<Duration>,
    /// The file of the last run, if the store knows of it although it is lost.
    lost_file: Option<String>,
}

impl ArchiveWriter {
    /// Begins a run with the period `keep`, and creates the archive's directory if necessary.
    ///
    /// # Errors
    /// Fails if another run has the lock, or the archive cannot be written.
    pub fn open(location: &Path, keep: Option<Duration>) -> Result<Self, ArchiveError> {
        Self::begin(Archive::open(location)?, keep)
    }

    /// Works like [`Self::open`], for a place that is already open.
    ///
    /// # Errors
    /// Fails like that function.
    pub fn begin(root: Archive, keep: Option<Duration>) -> Result<Self, ArchiveError> {
        let lost_file = root.store.begin_additions(keep.is_some())?;
        Ok(Self {
            root,
            keep,
            lost_file,
        })
    }

    /// Opens an archive that must exist, only to prune it, and returns its newest run.
    ///
    /// # Errors
    /// Fails like [`Self::open`], or if there is no archive.
    pub fn open_existing(location: &Path) -> Result<(Self, Manifest), ArchiveError> {
        Self::begin_pruning(Archive::open(location)?)
    }

    /// Works like [`Self::open_existing`], for a place that is already open.
    ///
    /// # Errors
    /// Fails like that function.
    pub fn begin_pruning(root: Archive) -> Result<(Self, Manifest), ArchiveError> {
        let text = format!("{} has no archive", root.display());
        let absent = || ArchiveError::Refused(text.clone());
        chain_directories(&root)?.first().ok_or_else(absent)?;
        root.store.begin_removals()?;
        let writer = Self {
            root,
            keep: None,
            lost_file: None,
        };
        let head = writer.head()?.ok_or_else(absent)?;
        Ok((writer, head.manifest))
    }

    /// Finds the newest run, or returns `None` for an empty archive. In an intact archive, this
    /// lists three directories, and opens three files.
    ///
    /// # Errors
    /// Fails if the archive cannot be read.
    pub fn head(&self) -> Result<Option<Head>, ArchiveError> {
        let mut newer_fault = None;
        for chain in chain_directories(&self.root)?.iter().rev() {
            for directory in file_directories(&self.root, chain)?.iter().rev() {
                let names = files(&self.root, directory)?;
                for name in names.iter().rev() {
                    let manifest = match StoredFile::open(&self.root, name) {
                        Err(fault) if fault.is_damage() => {
                            newer_fault = Some(fault);
                            continue;
                        }
                        file => file?.manifest,
                    };
                    let read = || self.read_chain(&manifest, directory, names.len());
                    let lost = (self.lost_file.as_ref()).filter(|lost| is_later(lost, name));
                    let lost =
                        lost.map(|lost| ArchiveError::bad_file(&self.root.join(lost), MISSING));
                    let chain = newer_fault.or(lost).map_or_else(read, Err);
                    return Ok(Some(Head { manifest, chain }));
                }
            }
        }
        Ok(None)
    }

    /// Reads the base and the metadata of the `newest` run, and checks the number of files in its
    /// `directory`.
    fn read_chain(
        &self,
        newest: &Manifest,
        directory: &str,
        file_count: usize,
    ) -> Result<IntactChain, ArchiveError> {
        if file_count <= (newest.run % FILES_PER_DIRECTORY) as usize {
            let fault = "has a file that is missing. `quorate archive verify` names it";
            return Err(ArchiveError::bad_file(&self.root.join(directory), fault));
        }
        Ok(IntactChain {
            base: match &newest.base {
                Some(link) => StoredFile::open_linked(&self.root, link)?.manifest,
                None => newest.clone(),
            },
            metadata: self.read_metadata(newest)?,
            next_check: newest.upkeep.next_check.clone(),
        })
    }

    /// Reads the settings, users and ACLs that the quorum had in `run`.
    ///
    /// # Errors
    /// Fails if the file that has them cannot be read.
    pub fn read_metadata(&self, run: &Manifest) -> Result<BackupMetadata, ArchiveError> {
        StoredFile::open_linked(&self.root, &run.metadata_link())?.read_metadata()
    }

    /// Checks the next part of the chain of `head`, and records any damage there.
    ///
    /// # Errors
    /// Fails if a file cannot be read. The chain can still be continued, and the next run repeats
    /// the check.
    pub fn check(&self, head: &mut Head) -> Result<(), ArchiveError> {
        if let Ok(chain) = &mut head.chain {
            match check_chain(&self.root, &head.manifest) {
                Err(fault) if fault.is_damage() => head.chain = Err(fault),
                next => chain.next_check = next?,
            }
        }
        Ok(())
    }

    /// Starts the file of this run.
    ///
    /// # Errors
    /// Fails if the file cannot be created.
    pub fn new_file(&self) -> Result<NewFile<'_>, ArchiveError> {
        NewFile::create(&self.root)
    }

    /// Links `run` to the `previous` one, and takes over its upkeep.
    fn succeed(&self, run: &mut Manifest, previous: Option<&Manifest>) {
        if let Some(previous) = previous {
            run.previous = Some(previous.link());
            run.upkeep = Upkeep {
                users: run.upkeep.users,
                lacks_users: run.upkeep.lacks_users,
                gap_ms: match run.upkeep.gap_ms {
                    0 => previous.upkeep.gap_ms,
                    own_ms => own_ms,
                },
                ..previous.upkeep.clone()
            };
            run.upkeep.advance(previous.ended_ms, run.ended_ms);
            run.upkeep.next_check = None;
            if run.leaves_gap_after(previous) && run.has_history_of(previous) {
                run.upkeep.gap_ms = run.ended_ms;
            }
        }
        if let Some(keep) = self.keep {
            run.upkeep.keep_ms = keep.as_millis().try_into().ok();
            let since_ms = run.upkeep.short_keep_since_ms.unwrap_or(run.steady_ms());
            run.upkeep.short_keep_since_ms = (keep < SHORT_PERIOD).then_some(since_ms);
        }
    }

    /// Stores `file` as the base of a new chain, and returns its complete manifest.
    ///
    /// # Errors
    /// Fails if the archive cannot be written, or another run has added a file.
    pub fn add_base(
        &self,
        file: NewFile,
        metadata: &BackupMetadata,
        mut run: Manifest,
        head: Option<&Head>,
    ) -> Result<Manifest, ArchiveError> {
        let newest = chain_directories(&self.root)?.pop();
        run.archive_id = (newest.as_deref().and_then(archive_id_of)).unwrap_or(run.ended_ms);
        let is_other_log = head.is_some_and(|head| !run.has_history_of(&head.manifest));
        let step = if is_other_log { CHAINS_PER_RESTORE } else { 1 };
        run.chain = newest.as_deref().and_then(leading_number).unwrap_or(0) + step;
        if run.timeline == 0 {
            run.timeline = run.chain;
        }
        self.succeed(&mut run, head.map(|head| &head.manifest));
        let is_damaged = match (head, newest) {
            (Some(head), _) => head.chain.is_err(),
            // No manifest can be read, so each file is a bad one.
            (None, Some(chain)) if first_file(&self.root, &chain)?.is_some() => true,
            (None, _) => self.lost_file.is_some(),
        };
        if is_damaged {
            run.upkeep.damage_ms = run.ended_ms;
        }
        let metadata = metadata.encode();
        run.metadata_checksum = crc32c::crc32c(&metadata);
        file.publish(&metadata, run)
    }

    /// Stores `file` as the piece after `head`, and returns its complete manifest.
    ///
    /// # Errors
    /// Fails if the archive cannot be written, or another run has added a file.
    ///
    /// # Panics
    /// Panics if the chain is damaged.
    pub fn add_piece(
        &self,
        file: NewFile,
        metadata: &BackupMetadata,
        mut run: Manifest,
        head: &Head,
    ) -> Result<Manifest, ArchiveError> {
        let chain = head.chain.as_ref().expect("an intact chain");
        let head = &head.manifest;
        (run.chain, run.run, run.timeline) = (head.chain, head.run + 1, head.timeline);
        run.archive_id = head.archive_id;
        run.base = Some(chain.base.link());
        self.succeed(&mut run, Some(head));
        run.upkeep.next_check.clone_from(&chain.next_check);
        let mut metadata = metadata.encode();
        run.metadata_checksum = crc32c::crc32c(&metadata);
        // A checksum alone could hide a removed user.
        if chain.metadata.encode() == metadata {
            run.metadata_file = Some(head.metadata_link());
            metadata.clear();
        }
        file.publish(&metadata, run)
    }
}
