//! Adds files to an archive, and prunes its old chains.
//!
//! A run holds a lock, writes under a temporary name, and renames its file when that is durable.
//! A chain is renamed before its files are deleted. So a kill or a full disk leaves only temporary
//! names behind, which readers ignore and the next run removes.

use crate::error::ArchiveError;
use crate::file::{FILE_MODE, NewFile, StoredFile};
use crate::layout::{archive_id_of, chain_directories, file_directories, files, leading_number};
use crate::manifest::{FILES_PER_DIRECTORY, Manifest};
use crate::time::now_ms;
use quorate_storage::BackupMetadata;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, lchown};
use std::path::{Path, PathBuf};

const LOCK_FILE_NAME: &str = ".lock";
const NEW_FILE_NAME: &str = ".partial";
const PRUNED_DIRECTORY_NAME: &str = ".pruned";
const DIRECTORY_MODE: u32 = 0o770;

/// The newest run of an archive whose manifest can be read.
#[derive(Debug)]
pub struct Head {
    /// The manifest of that run.
    pub manifest: Manifest,
    /// When the base of its chain was made, or why the chain cannot be continued.
    pub base_ended_ms: Result<i64, ArchiveError>,
}

/// The exclusive right to change an archive.
#[derive(Debug)]
pub struct ArchiveWriter {
    root: PathBuf,
    _lock: File,
}

impl ArchiveWriter {
    /// Locks the archive in `root`, and creates that directory if necessary.
    ///
    /// # Errors
    /// Fails if another run has the lock, or the directory cannot be written.
    pub fn open(root: &Path) -> Result<Self, ArchiveError> {
        create_directories(root)?;
        let path = root.join(LOCK_FILE_NAME);
        let mut options = File::options();
        let lock = options
            .append(true)
            .create(true)
            .mode(FILE_MODE)
            .open(&path);
        let lock = lock.map_err(ArchiveError::io("open", &path))?;
        give_to_archive_owner(root, &path);
        lock.try_lock().map_err(|error| match error {
            TryLockError::Error(error) => ArchiveError::io("lock", &path)(error),
            TryLockError::WouldBlock => ArchiveError::Refused(format!(
                "another run is updating {}. Wait until it ends",
                root.display()
            )),
        })?;
        remove_if_present(&root.join(NEW_FILE_NAME), |path| fs::remove_file(path))?;
        remove_if_present(&root.join(PRUNED_DIRECTORY_NAME), |path| {
            fs::remove_dir_all(path)
        })?;
        Ok(Self {
            root: root.to_owned(),
            _lock: lock,
        })
    }

    /// Finds the newest run, or returns `None` for an empty archive. In an intact archive, this
    /// lists three directories, and reads the newest file and three more manifests.
    ///
    /// # Errors
    /// Fails if the archive cannot be read.
    pub fn head(&self) -> Result<Option<Head>, ArchiveError> {
        let mut newer_fault = None;
        for chain in chain_directories(&self.root)?.iter().rev() {
            for directory in file_directories(&self.root, chain)?.iter().rev() {
                let names = files(&self.root, directory)?;
                for name in names.iter().rev() {
                    match StoredFile::open(&self.root, name) {
                        Ok(file) => {
                            let base_ended_ms = match newer_fault {
                                Some(fault) => Err(fault),
                                None => self.check_chain_of(&file, directory, names.len()),
                            };
                            return Ok(Some(Head {
                                manifest: file.manifest,
                                base_ended_ms,
                            }));
                        }
                        Err(fault @ ArchiveError::BadFile { .. }) => newer_fault = Some(fault),
                        Err(error) => return Err(error),
                    }
                }
            }
        }
        Ok(None)
    }

    /// Checks the newest file, the files to which it links, and the number of files in its
    /// `directory`. Returns when its base was made.
    fn check_chain_of(
        &self,
        newest: &StoredFile,
        directory: &str,
        file_count: usize,
    ) -> Result<i64, ArchiveError> {
        newest.check_content()?;
        let head = &newest.manifest;
        if file_count <= (head.run % FILES_PER_DIRECTORY) as usize {
            let fault = "has a file that is missing. `quorate archive verify` names it";
            return Err(ArchiveError::bad_file(&self.root.join(directory), fault));
        }
        let Some(base) = &head.base else {
            return Ok(head.ended_ms);
        };
        for link in [&head.previous, &head.metadata_file].into_iter().flatten() {
            StoredFile::open_linked(&self.root, link)?;
        }
        Ok(StoredFile::open_linked(&self.root, base)?.manifest.ended_ms)
    }

    /// Reads the settings, users and ACLs that the quorum had in an earlier `run`.
    ///
    /// # Errors
    /// Fails if the file that has them is bad.
    pub fn read_metadata(&self, run: &Manifest) -> Result<BackupMetadata, ArchiveError> {
        StoredFile::open_linked(&self.root, &run.metadata_link())?.read_metadata()
    }

    /// Starts the file of this run.
    ///
    /// # Errors
    /// Fails if the file cannot be created.
    pub fn new_file(&self) -> Result<NewFile, ArchiveError> {
        NewFile::create(self.root.join(NEW_FILE_NAME))
    }

    /// Stores `file` as the base of a new chain, and returns its complete manifest.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub fn add_base(
        &self,
        file: NewFile,
        metadata: &BackupMetadata,
        mut run: Manifest,
        head: Option<&Manifest>,
    ) -> Result<Manifest, ArchiveError> {
        let newest = chain_directories(&self.root)?.pop();
        run.archive_id = (newest.as_deref().and_then(archive_id_of)).unwrap_or(run.ended_ms);
        run.chain = newest.and_then(|name| leading_number(&name)).unwrap_or(0) + 1;
        if run.timeline == 0 {
            run.timeline = run.chain;
        }
        run.previous = head.map(Manifest::link);
        let metadata = metadata.encode();
        run.metadata_checksum = crc32c::crc32c(&metadata);
        self.publish(file, &metadata, run)
    }

    /// Stores `file` as the piece after `head`, and returns its complete manifest.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub fn add_piece(
        &self,
        file: NewFile,
        metadata: &BackupMetadata,
        mut run: Manifest,
        head: &Manifest,
    ) -> Result<Manifest, ArchiveError> {
        (run.chain, run.run, run.timeline) = (head.chain, head.run + 1, head.timeline);
        run.archive_id = head.archive_id;
        run.previous = Some(head.link());
        run.base = head.base.clone().or_else(|| Some(head.link()));
        let mut metadata = metadata.encode();
        run.metadata_checksum = crc32c::crc32c(&metadata);
        // A checksum alone could hide a removed user.
        let earlier = StoredFile::open_linked(&self.root, &head.metadata_link())?;
        if earlier
            .read_metadata()
            .is_ok_and(|old| old.encode() == metadata)
        {
            run.metadata_file = Some(head.metadata_link());
            metadata.clear();
        }
        self.publish(file, &metadata, run)
    }

    fn publish(
        &self,
        mut file: NewFile,
        metadata: &[u8],
        mut run: Manifest,
    ) -> Result<Manifest, ArchiveError> {
        let temporary = file.finish(metadata, &mut run)?;
        let path = self.root.join(run.path());
        create_directories(path.parent().expect("a file has a directory"))?;
        for new in path.ancestors().skip(1).take(2).chain([temporary]) {
            give_to_archive_owner(&self.root, new);
        }
        fs::rename(temporary, &path).map_err(ArchiveError::io("create", &path))?;
        for directory in path.ancestors().skip(1).take(3) {
            sync_directory(directory)?;
        }
        Ok(run)
    }

    /// Removes the oldest chains that no moment from `keep_from_ms` on needs, and returns their
    /// directories. A chain goes only if it and the next one's intact base are that old.
    ///
    /// # Errors
    /// Fails if the archive cannot be read or changed.
    pub fn prune(&self, keep_from_ms: i64) -> Result<Vec<String>, ArchiveError> {
        let mut chains = chain_directories(&self.root)?;
        let mut pruned_count = 0;
        for (index, chain) in chains.iter().enumerate().skip(1) {
            let Some(base) = self.open_base(chain)? else {
                continue;
            };
            if base.manifest.ended_ms > keep_from_ms {
                break;
            }
            if base.check_content().is_ok() {
                pruned_count = index;
            }
        }
        chains.truncate(pruned_count);
        // The clock may have been behind when the next base was made.
        let kept_period = keep_from_ms + 1..=now_ms();
        for index in 0..chains.len() {
            let ended_ms = self.last_run_ended_ms(&chains[index])?;
            if ended_ms.is_some_and(|ms| kept_period.contains(&ms)) {
                chains.truncate(index);
                break;
            }
        }
        let pruned = self.root.join(PRUNED_DIRECTORY_NAME);
        for chain in &chains {
            let path = self.root.join(chain);
            fs::rename(&path, &pruned).map_err(ArchiveError::io("remove", &path))?;
            sync_directory(&self.root)?;
            fs::remove_dir_all(&pruned).map_err(ArchiveError::io("remove", &pruned))?;
        }
        Ok(chains)
    }

    fn last_run_ended_ms(&self, chain: &str) -> Result<Option<i64>, ArchiveError> {
        let Some(directory) = file_directories(&self.root, chain)?.pop() else {
            return Ok(None);
        };
        let last = files(&self.root, &directory)?.pop();
        let last = last.and_then(|name| StoredFile::open(&self.root, &name).ok());
        Ok(last.map(|file| file.manifest.ended_ms))
    }

    fn open_base(&self, chain: &str) -> Result<Option<StoredFile>, ArchiveError> {
        let Some(directory) = file_directories(&self.root, chain)?.into_iter().next() else {
            return Ok(None);
        };
        let first = files(&self.root, &directory)?.into_iter().next();
        let first = first.and_then(|name| StoredFile::open(&self.root, &name).ok());
        Ok(first.filter(|file| file.manifest.run == 0))
    }
}

fn create_directories(path: &Path) -> Result<(), ArchiveError> {
    let mut builder = DirBuilder::new();
    let created = builder.recursive(true).mode(DIRECTORY_MODE).create(path);
    created.map_err(ArchiveError::io("create", path))
}

/// Lets the usual user of an archive go on after a run as root. Other users cannot change owners,
/// and share an archive through its group.
fn give_to_archive_owner(root: &Path, path: &Path) {
    if let (Ok(archive), Ok(new)) = (fs::metadata(root), fs::symlink_metadata(path))
        && new.uid() != archive.uid()
    {
        let _ = lchown(path, Some(archive.uid()), Some(archive.gid()));
    }
}

fn sync_directory(path: &Path) -> Result<(), ArchiveError> {
    let synced = File::open(path).and_then(|directory| directory.sync_all());
    synced.map_err(ArchiveError::io("flush", path))
}

fn remove_if_present(path: &Path, remove: fn(&Path) -> io::Result<()>) -> Result<(), ArchiveError> {
    match remove(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(ArchiveError::io("remove", path)),
    }
}
