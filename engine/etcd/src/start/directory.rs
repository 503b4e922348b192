//! The files of this program in a data directory, beside those of the engine.

use serde::{Deserialize, Serialize};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, absolute};

/// The first start begins the log with it, and removes it.
pub const BACKUP: &str = "restore.backup";
/// The members that `etcdutl snapshot restore` has named. The first start removes it too.
pub const FOUNDERS: &str = "restore.json";
/// A folder that exists while `restore` runs.
pub const RESTORING: &str = "restore.unfinished";
pub const FIRST_FLAGS: &str = "first-flags.json";

/// It ties the folder `member` to the data beside it.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Mark {
    pub random: i64,
    /// It rises with each start, so an older copy of the folder shows.
    pub starts: u64,
}

impl Mark {
    /// The folder gets a new mark before the stored flags do.
    pub fn follows(self, noted: Self) -> bool {
        self.random == noted.random && self.starts >= noted.starts
    }
}

/// As with etcd, later starts need not repeat them.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct FirstFlags {
    pub name: String,
    pub cluster: String,
    pub joins: bool,
    /// The node id that the cluster has given. Otherwise it is derived from `name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<i32>,
    /// MemberUpdate has replaced the first of these peer URLs by the second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved: Option<[String; 2]>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_removed: bool,
    /// That of its responses, once it has served.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<u64>,
    /// The mark in the folder `member` that this program has made. A directory without that folder
    /// has been wiped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_folder: Option<Mark>,
    /// The peer URLs that the member calls have given to the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<String>,
}

/// `None` before the first start.
pub fn first_flags(dir: &Path) -> Result<Option<FirstFlags>, String> {
    read_flags(&dir.join(FIRST_FLAGS))
}

/// `None` if the file is missing.
pub fn read_flags(path: &Path) -> Result<Option<FirstFlags>, String> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("cannot read {}: {error}", path.display())),
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
            format!(
                "{}: {error}. Remove it, and start with the first flags",
                path.display()
            )
        }),
    }
}

/// Only its owner can read the keys.
pub fn create(dir: &Path) -> Result<(), String> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)
        .map_err(|error| format!("cannot create {}: {error}", dir.display()))
}

/// The engine has its log now.
pub fn note_start(dir: &Path, flags: &FirstFlags) -> Result<(), String> {
    write_whole(&dir.join(FIRST_FLAGS), |file| {
        if dir.join(BACKUP).exists() {
            fs::remove_file(dir.join(BACKUP))?;
        }
        Ok(serde_json::to_writer(file, flags)?)
    })?;
    // Nothing reads it from now on.
    let _ = fs::remove_file(dir.join(FOUNDERS));
    Ok(())
}

/// Changes the stored flags of a member that has started.
pub fn update(dir: &Path, change: impl FnOnce(&mut FirstFlags)) -> Result<(), String> {
    static ONE_AT_A_TIME: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
    let (_turn, path) = (ONE_AT_A_TIME.lock(), dir.join(FIRST_FLAGS));
    let read = || io::Result::Ok(serde_json::from_slice(&fs::read(&path)?)?);
    let mut flags = read().map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    change(&mut flags);
    write_whole(&path, |file| Ok(serde_json::to_writer(file, &flags)?))
}

/// The file is whole and durable, or as it was.
pub fn write_whole(path: &Path, write: impl FnOnce(&File) -> io::Result<()>) -> Result<(), String> {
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

pub fn sync_dir(dir: &Path) -> io::Result<()> {
    match File::open(dir)?.sync_all() {
        // Shared folders of virtual machines have no fsync for directories.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
        synced => synced,
    }
}
