//! Tests that other users of the machine cannot read records, regardless of the directory's mode.

use crate::common::{TestResult, WAIT_TIMEOUT, run, voter};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

const WARNING: &str = "each user of this machine can read the records";

#[test]
fn new_files_are_private_and_startup_warns_of_world_readable_files() -> TestResult {
    let mut voter = voter().start()?;
    let dir = voter.data_dir(1);
    let log = voter.log_dir(1);
    voter.append("the secret\n")?;
    let backup = dir.join("backup");
    let export = dir.join("export");
    fs::create_dir(&export)?;
    for ([first, second], path) in [
        (["snapshot", "save"], &backup),
        (["checkpoint", "--to"], &export),
    ] {
        let command = voter.client(&[first, second, &path.to_string_lossy()]);
        run(command, "", WAIT_TIMEOUT).expect_success();
    }
    voter.stop(1)?;
    let entries = [&dir, &log, &export].map(|folder| folder.read_dir().expect("a folder"));
    let files = entries
        .into_iter()
        .flatten()
        .flatten()
        .map(|one| one.path());
    let has_secret = |path: &PathBuf| {
        fs::read(path).is_ok_and(|bytes| bytes.windows(10).any(|part| part == b"the secret"))
    };
    let files: Vec<_> = files.filter(has_secret).collect();
    assert_eq!(files.len(), 3, "{files:?}");
    for file in &files {
        assert_eq!(
            fs::metadata(file)?.permissions().mode() & 0o7,
            0,
            "{file:?}"
        );
    }

    // The node checks the modes at startup, so only a restart examines the new files.
    for path in [&dir, &log] {
        fs::set_permissions(path, Permissions::from_mode(0o755))?;
    }
    voter.restart(1)?;
    voter.stop(1)?;
    assert!(!voter.log(1).contains(WARNING));

    let segment = log.join("00000000000000000000.log");
    fs::set_permissions(segment, Permissions::from_mode(0o644))?;
    voter.restart(1)?;
    voter.wait_for_log(1, &[WARNING, "chmod"]);
    Ok(())
}
