//! The files that quorate-etcd keeps in a data directory in addition to the engine's.

use serde::{Deserialize, Serialize};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, absolute};

/// The name of the backup file that the first start restores into the log and then deletes.
pub const RESTORE_BACKUP_FILE: &str = "restore.backup";
/// The name of the file with the cluster settings for a first start that must ignore its flags,
/// after `etcdutl snapshot restore` or before a member rejoins. That start deletes it.
pub const INITIAL_MEMBERS_FILE: &str = "restore.json";
/// The name of a marker directory that exists while the `restore` command runs.
pub const RESTORE_IN_PROGRESS_MARKER: &str = "restore.unfinished";
pub const STORED_FLAGS_FILE: &str = "first-flags.json";
/// The name of the file outside `member` by which a start recognizes a copy of that directory.
pub const COPY_DETECTION_FILE: &str = "member-mark.json";

/// An identifier that ties the `member` directory to its data directory.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Mark {
    pub random: i64,
    /// A counter incremented on every start, used to detect an outdated copy of the `member`
    /// directory.
    pub starts: u64,
}

impl Mark {
    /// Returns whether this identifier belongs to the same data directory as `noted`, and has an
    /// equal or higher start count.
    ///
    /// `self` comes from the `member` subdirectory, and `noted` is the copy outside of it.
    /// The subdirectory is updated first, so its count can be ahead after a crash.
    pub fn is_same_or_newer(self, noted: Self) -> bool {
        self.random == noted.random && self.starts >= noted.starts
    }
}

/// The cluster settings persisted at a member's first start, so that, as with etcd, later starts
/// need not repeat the flags.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct FirstFlags {
    pub name: String,
    pub cluster: String,
    pub joins: bool,
    /// The node ID assigned by the cluster, or `None` if the ID is derived from `name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<i32>,
    /// This member's peer URL before and after a MemberUpdate, as `[old, new]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved: Option<[String; 2]>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_removed: bool,
    /// The cluster ID reported in response headers, stored once the member is ready to serve.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<u64>,
    /// The identifier of the flat layout's placeholder `member` directory. If this is set but
    /// that directory is missing, the member has been wiped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_folder: Option<Mark>,
    /// The peer URLs of other members, as set by membership RPCs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<String>,
    /// The identifier of the `member` directory, if this file is inside it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_mark: Option<Mark>,
    /// The peer URLs of all other members that this member last saw in the list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<String>,
    /// The members to list again, while this member recovers a cluster of copies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept_members: Vec<KeptMember>,
}

/// The node ID, peer URL and role that a member keeps when a cluster of copies recovers.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct KeptMember {
    pub id: i32,
    pub url: String,
    pub is_voter: bool,
}

/// Reads the settings stored at the first start. Returns `None` if the member has never started.
pub fn read_stored_flags(dir: &Path) -> Result<Option<FirstFlags>, String> {
    read_flags_file(&dir.join(STORED_FLAGS_FILE))
}

/// Reads stored cluster settings from `path`. Returns `None` if the file does not exist.
pub fn read_flags_file(path: &Path) -> Result<Option<FirstFlags>, String> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("cannot read {}: {error}", path.display())),
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
            format!(
                "cannot parse {}: {error}. Remove the file, and start the member with its original \
                 flags",
                path.display()
            )
        }),
    }
}

/// Reads a text file. Returns `None` only if it does not exist.
pub fn read_file_if_exists(path: &Path) -> Result<Option<String>, String> {
    use io::ErrorKind::{NotADirectory, NotFound};
    match fs::read(path) {
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Ok(None),
        Err(error) => Err(format!(
            "cannot read {}: {error}. Check the owner and mode of the file and its directories",
            path.display()
        )),
    }
}

/// Creates `dir` and its parents with mode 0700, so that only the owner can read the data.
pub fn create_private_dir(dir: &Path) -> Result<(), String> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)
        .map_err(|error| format!("cannot create {}: {error}", dir.display()))
}

/// Persists the flags of the first start in `files`, and deletes the restored backup in `dir`. Call
/// this once the engine has created its log.
pub fn record_first_start(dir: &Path, files: &Path, flags: &FirstFlags) -> Result<(), String> {
    write_atomically(&files.join(STORED_FLAGS_FILE), |file| {
        if dir.join(RESTORE_BACKUP_FILE).exists() {
            fs::remove_file(dir.join(RESTORE_BACKUP_FILE))?;
            sync_dir(dir)?;
        }
        Ok(serde_json::to_writer(file, flags)?)
    })
}

/// Changes the stored flags of a member that has started.
pub fn update_stored_flags(dir: &Path, change: impl FnOnce(&mut FirstFlags)) -> Result<(), String> {
    static ONE_AT_A_TIME: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
    let (_guard, path) = (ONE_AT_A_TIME.lock(), dir.join(STORED_FLAGS_FILE));
    let read = || io::Result::Ok(serde_json::from_slice(&fs::read(&path)?)?);
    let mut flags = read().map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    change(&mut flags);
    write_atomically(&path, |file| Ok(serde_json::to_writer(file, &flags)?))
}

/// Atomically and durably replaces the file at `path` with the output of `write`.
pub fn write_atomically(
    path: &Path,
    write: impl FnOnce(&File) -> io::Result<()>,
) -> Result<(), String> {
    let replace = || {
        let dir = absolute(path)?.with_file_name(".");
        let file = tempfile::NamedTempFile::new_in(&dir)?;
        write(file.as_file())?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        sync_dir(&dir)
    };
    replace().map_err(|error| format!("cannot write {}: {error}", path.display()))
}

/// Stores the flags that the first start in `dir` uses instead of its own.
pub fn write_initial_members(dir: &Path, flags: &FirstFlags) -> Result<(), String> {
    write_atomically(&dir.join(INITIAL_MEMBERS_FILE), |file| {
        Ok(serde_json::to_writer(file, flags)?)
    })
}

pub fn sync_dir(dir: &Path) -> io::Result<()> {
    match File::open(dir)?.sync_all() {
        // Some VM shared file systems do not support fsync on directories.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
        synced => synced,
    }
}
