//! Lists the releases, and packs and unpacks their data directories that the repository keeps.

use std::fs;
use std::io;
use std::path::Path;
use std::process::Command;

/// The commit of each release, oldest first.
pub const RELEASES: [&str; 7] = [
    "ed5a09c", "ab2ce7c", "a60afe8", "8a29883e", "e9249222", "3b89bb2f", "5262d064",
];

/// The commit of the release from which most users upgrade.
pub const LAST_RELEASE: &str = RELEASES[RELEASES.len() - 1];

/// Stores the contents of `directory` in a gzipped tar file.
///
/// # Errors
/// Fails if `tar` does.
pub fn pack(directory: &Path, archive: &Path) -> io::Result<()> {
    run_tar("--create", archive, directory)
}

/// Creates `directory` with the contents of an archive from [`pack`].
///
/// # Errors
/// Fails if `tar` does.
pub fn unpack(archive: &Path, directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    run_tar("--extract", archive, directory)
}

fn run_tar(operation: &str, archive: &Path, directory: &Path) -> io::Result<()> {
    let mut tar = Command::new("tar");
    tar.args([operation, "--gzip", "--sparse", "--numeric-owner", "--file"]);
    tar.arg(archive).arg("--directory").arg(directory).arg(".");
    if tar.status()?.success() {
        Ok(())
    } else {
        Err(io::Error::other(format!("{tar:?} has failed")))
    }
}
