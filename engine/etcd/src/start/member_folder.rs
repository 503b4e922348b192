//! The folder `member`, in which etcd keeps its data.
//!
//! Installers take `member/wal` for the sign of an earlier start, and remove `member` to wipe a
//! member. So our directories have one too. Its `snap` is a plain file, on which etcd fails before
//! it writes anything.

use super::directory::{self, sync_dir};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

pub const MEMBER: &str = "member";
const UNFINISHED: &str = "member.unfinished";
const NOTE: &str = "This is a data directory of quorate-etcd, on which etcd cannot start. The data \
                    is in the\nfiles beside the folder `member`. If you remove that folder, the \
                    next start moves the data\naside, and the member begins empty.\n";

#[derive(Clone, Copy, PartialEq)]
pub enum Owner {
    /// The folder is missing or empty.
    Nobody,
    Quorate,
    Etcd,
}

pub fn owner(dir: &Path) -> Result<Owner, String> {
    let member = dir.join(MEMBER);
    match member.read_dir().map(|mut names| names.next()) {
        // A link to a disk that is not mounted is no wipe.
        Err(error) if error.kind() == io::ErrorKind::NotFound && !member.is_symlink() => {
            Ok(Owner::Nobody)
        }
        Err(error) => Err(format!("cannot read {}: {error}", member.display())),
        Ok(None) => Ok(Owner::Nobody),
        Ok(_) if member.join("snap").is_file() => Ok(Owner::Quorate),
        Ok(_) => Ok(Owner::Etcd),
    }
}

/// Makes our folder, and then notes that it exists. Release 0.3.0 refuses the directory from now on.
pub fn make(dir: &Path) -> Result<(), String> {
    let Some(mut first) = directory::first_flags(dir)? else {
        return Ok(());
    };
    // If the folder has gone meanwhile, the next start must see that.
    if first.has_member_folder {
        return Ok(());
    }
    if owner(dir)? != Owner::Quorate {
        write(dir).map_err(|error| format!("cannot make {}/{MEMBER}: {error}", dir.display()))?;
    }
    first.has_member_folder = true;
    directory::note_start(dir, &first)
}

fn write(dir: &Path) -> io::Result<()> {
    let new = dir.join(UNFINISHED);
    fs::create_dir_all(new.join("wal"))?;
    for name in ["snap", "wal/quorate-etcd.wal"] {
        let mut file = File::create(new.join(name))?;
        file.write_all(NOTE.as_bytes())?;
        file.sync_all()?;
    }
    sync_dir(&new.join("wal"))?;
    sync_dir(&new)?;
    fs::rename(new, dir.join(MEMBER))?;
    sync_dir(dir)
}
