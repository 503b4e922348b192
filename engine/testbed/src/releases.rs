//! Provides the binaries of the last release, and the data that each release has stored.
//!
//! Only the last release is ever built, because no older one may run in a quorum with this build.
//! The data of all releases must still open, so the repository keeps it as fixtures. Each kind of
//! data has a directory with one file `COMMIT.tar.gz` for each release that has written it.
//!
//! After a release, change [`LAST_RELEASE`] and run the tests `released_data::` of `quorate` and
//! `quorate-etcd` with `REWRITE=1`. They write the missing fixtures with the release's binaries.

use crate::MachineLock;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};
use tempfile::TempDir;

/// The commit of the last release, 0.8.0.
pub const LAST_RELEASE: &str = "f7634c5b";

/// Returns the path of a binary of the last release, and first builds it below `target_tmp` if
/// necessary. The script `build-last-release` lists the possible values of `suffix`.
///
/// # Panics
/// Panics if the build fails.
#[must_use]
pub fn last_release_binary(target_tmp: &str, suffix: &str) -> PathBuf {
    // The build must not run during a test that needs the whole machine.
    let _machine = MachineLock::acquire().expect("a share of the machine");
    let directory = Path::new(target_tmp).join("releases");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/build-last-release");
    run(Command::new(script).arg(&directory));
    directory.join(format!("{LAST_RELEASE}{suffix}"))
}

/// The fixtures of one kind of stored data.
pub struct Fixtures {
    /// The directory in the repository that has the fixtures.
    pub directory: PathBuf,
    /// The directory in which they are unpacked. It must be on the file system of the test's nodes.
    pub scratch: PathBuf,
}

impl Fixtures {
    /// Unpacks each fixture in turn. With `REWRITE=1`, a missing fixture of the last release is
    /// first made from the files that `write` puts into an empty directory.
    ///
    /// # Panics
    /// Panics if the last release has no fixture, or if a file cannot be packed or unpacked.
    pub fn unpack_each(&self, write: impl FnOnce(&Path)) -> impl Iterator<Item = TempDir> {
        let newest = self.file_of(LAST_RELEASE);
        if env::var_os("REWRITE").is_some() && !newest.exists() {
            let contents = TempDir::new_in(&self.scratch).expect("a temporary directory");
            write(contents.path());
            run(&mut tar("--create", &newest, contents.path()));
        }
        assert!(
            newest.exists(),
            "{} is missing. Run this test with REWRITE=1",
            newest.display()
        );
        let files = fs::read_dir(&self.directory).expect("the directory of the fixtures");
        files.map(|file| self.unpack_file(&file.expect("a fixture").path()))
    }

    /// Unpacks the fixture of the release `commit`.
    ///
    /// # Panics
    /// Panics if there is no such fixture.
    #[must_use]
    pub fn unpack(&self, commit: &str) -> TempDir {
        self.unpack_file(&self.file_of(commit))
    }

    fn file_of(&self, commit: &str) -> PathBuf {
        self.directory.join(format!("{commit}.tar.gz"))
    }

    fn unpack_file(&self, file: &Path) -> TempDir {
        println!("unpacking {}", file.display());
        let contents = TempDir::new_in(&self.scratch).expect("a temporary directory");
        run(&mut tar("--extract", file, contents.path()));
        contents
    }
}

fn tar(operation: &str, file: &Path, directory: &Path) -> Command {
    let mut tar = Command::new("tar");
    tar.args([operation, "--gzip", "--sparse", "--numeric-owner"]);
    if operation == "--create" {
        // A node writes both files anew. One is incompressible, and the other has absolute paths.
        tar.args(["--exclude=space.reserve", "--exclude=commands.properties"]);
    }
    tar.arg("--file").arg(file);
    tar.arg("--directory").arg(directory).arg(".");
    tar
}

fn run(command: &mut Command) {
    let status = command.status();
    assert!(
        status.as_ref().is_ok_and(|status| status.success()),
        "{command:?} has failed: {status:?}"
    );
}
