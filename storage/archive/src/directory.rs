//! Stores an archive in a directory.
//!
//! A run holds a lock, writes under a temporary name, and renames its file when that is durable.
//! A chain is renamed before its files are deleted. So a kill or a full disk leaves only temporary
//! names behind, which readers ignore and the next run removes.

use crate::error::ArchiveError;
use crate::names::is_file_of_run;
use crate::store::{Store, Tail, Upload};
use crate::time::now_ms;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{BufWriter, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, lchown};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

const LOCK_FILE_NAME: &str = ".lock";
const NEW_FILE_NAME: &str = ".partial";
const PRUNED_DIRECTORY_NAME: &str = ".pruned";
const BUFFER_BYTES: usize = 1 << 20;

/// The mode of a backup file, which the umask reduces.
const FILE_MODE: u32 = 0o660;
const DIRECTORY_MODE: u32 = 0o770;

#[derive(Debug)]
pub(crate) struct Directory {
    root: PathBuf,
    lock: OnceLock<File>,
}

impl Directory {
    pub(crate) fn new(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
            lock: OnceLock::new(),
        }
    }

    /// Deletes the files of the chain that is being pruned, if there is one. If its directory also
    /// has the files of others, it is then renamed to `rest`.
    fn clear_pruned_directory(&self, rest: &Path) -> Result<(), ArchiveError> {
        let pruned = self.root.join(PRUNED_DIRECTORY_NAME);
        if !pruned.exists() {
            return Ok(());
        }
        let entries = self.list(PRUNED_DIRECTORY_NAME)?;
        for entry in entries.iter().filter(|entry| pruned.join(entry).is_dir()) {
            let directory = pruned.join(entry);
            let names = self.list(&format!("{PRUNED_DIRECTORY_NAME}/{entry}"))?;
            for name in names.iter().filter(|name| is_file_of_run(name)) {
                remove_if_present(&directory.join(name))?;
            }
            // This fails if other files are left.
            let _ = fs::remove_dir(directory);
        }
        (fs::remove_dir(&pruned).or_else(|_| fs::rename(&pruned, rest)))
            .map_err(ArchiveError::io("remove", &pruned))
    }
}

impl Store for Directory {
    fn list(&self, directory: &str) -> Result<Vec<String>, ArchiveError> {
        let path = self.root.join(directory);
        let failed = ArchiveError::io("list", &path);
        let entries = match fs::read_dir(&path) {
            // A run may be pruning the chain.
            Err(error) if error.kind() == ErrorKind::NotFound && !directory.is_empty() => {
                return Ok(Vec::new());
            }
            entries => entries.map_err(&failed)?,
        };
        let mut names = Vec::new();
        for entry in entries {
            names.extend(entry.map_err(&failed)?.file_name().into_string());
        }
        Ok(names)
    }

    fn read_tail(&self, name: &str, count: u64) -> Result<Option<Tail>, ArchiveError> {
        let path = self.root.join(name);
        let file = match File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            file => file.map_err(ArchiveError::io("open", &path))?,
        };
        let failed = ArchiveError::io("read", &path);
        let size = file.metadata().map_err(&failed)?.len();
        let offset = size.saturating_sub(count);
        let mut bytes = vec![0; (size - offset) as usize];
        file.read_exact_at(&mut bytes, offset).map_err(&failed)?;
        Ok(Some(Tail { offset, bytes }))
    }

    fn read(&self, name: &str, range: Range<u64>) -> Result<Box<dyn Read + '_>, ArchiveError> {
        let path = self.root.join(name);
        let failed = ArchiveError::io("read", &path);
        let mut file = File::open(&path).map_err(&failed)?;
        file.seek(SeekFrom::Start(range.start)).map_err(&failed)?;
        Ok(Box::new(file.take(range.end - range.start)))
    }

    fn begin_additions(&self, _prunes: bool) -> Result<Option<String>, ArchiveError> {
        self.begin_removals().map(|()| None)
    }

    fn begin_removals(&self) -> Result<(), ArchiveError> {
        let root = &self.root;
        create_directories(root)?;
        let path = root.join(LOCK_FILE_NAME);
        let mut options = File::options();
        let lock = options.append(true).create(true).mode(FILE_MODE);
        let lock = lock.open(&path).map_err(ArchiveError::io("open", &path))?;
        give_to_archive_owner(root, &path);
        lock.try_lock().map_err(|error| match error {
            TryLockError::Error(error) => ArchiveError::io("lock", &path)(error),
            TryLockError::WouldBlock => ArchiveError::Refused(format!(
                "another run is updating {}. Wait until it ends",
                root.display()
            )),
        })?;
        self.lock.get_or_init(|| lock);
        remove_if_present(&root.join(NEW_FILE_NAME))?;
        // The chain's own name is no longer known.
        let name_of_rest = format!("left-by-prune-{}", now_ms());
        self.clear_pruned_directory(&root.join(name_of_rest))
    }

    fn create(&self) -> Result<Box<dyn Upload + '_>, ArchiveError> {
        let path = self.root.join(NEW_FILE_NAME);
        let mut options = File::options();
        let file = options.write(true).create_new(true).mode(FILE_MODE);
        let file = (file.open(&path)).map_err(ArchiveError::io("create", &path))?;
        Ok(Box::new(TemporaryFile {
            root: &self.root,
            path,
            writer: BufWriter::with_capacity(BUFFER_BYTES, file),
        }))
    }

    fn remove_chain(&self, directory: &str, _files: &[String]) -> Result<(), ArchiveError> {
        let path = self.root.join(directory);
        let pruned = self.root.join(PRUNED_DIRECTORY_NAME);
        fs::rename(&path, &pruned).map_err(ArchiveError::io("remove", &path))?;
        sync_directory(&self.root)?;
        self.clear_pruned_directory(&path)
    }
}

#[derive(Debug)]
struct TemporaryFile<'a> {
    root: &'a Path,
    path: PathBuf,
    writer: BufWriter<File>,
}

impl Upload for TemporaryFile<'_> {
    fn write(&mut self, bytes: &[u8]) -> Result<(), ArchiveError> {
        let written = self.writer.write_all(bytes);
        written.map_err(ArchiveError::io("write", &self.path))
    }

    fn publish(mut self: Box<Self>, name: &str) -> Result<(), ArchiveError> {
        (self.writer.flush())
            .and_then(|()| self.writer.get_ref().sync_all())
            .map_err(ArchiveError::io("write", &self.path))?;
        let path = self.root.join(name);
        create_directories(path.parent().expect("a file has a directory"))?;
        for new in path.ancestors().skip(1).take(2).chain([&*self.path]) {
            give_to_archive_owner(self.root, new);
        }
        fs::rename(&self.path, &path).map_err(ArchiveError::io("create", &path))?;
        let mut directories = path.ancestors().skip(1).take(3);
        directories.try_for_each(sync_directory)
    }
}

impl Drop for TemporaryFile<'_> {
    fn drop(&mut self) {
        // A published file has another name by now, and the next run removes what stays.
        let _ = fs::remove_file(&self.path);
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
    match File::open(path).and_then(|directory| directory.sync_all()) {
        // Some network file systems have no fsync for directories.
        Err(error) if [ErrorKind::InvalidInput, ErrorKind::Unsupported].contains(&error.kind()) => {
            Ok(())
        }
        synced => synced.map_err(ArchiveError::io("flush", path)),
    }
}

fn remove_if_present(path: &Path) -> Result<(), ArchiveError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(ArchiveError::io("remove", path)),
    }
}
