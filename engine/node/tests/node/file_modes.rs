//! Other users of the machine cannot read records, whatever the mode of the directory is.

use crate::common::{TestResult, run, s, voter, wait_for_log};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

const WARNING: &str = "each user of this machine can read the records";

#[test]
fn new_files_give_others_no_access_and_a_start_warns_of_old_ones() -> TestResult {
    let mut voter = voter().start()?;
    let (dir, log) = (voter.data_dir(1), voter.log_dir(1));
    voter.append("the secret\n")?;
    let (backup, export) = (dir.join("backup"), dir.join("export"));
    fs::create_dir(&export)?;
    for ([first, second], path) in [
        (["snapshot", "save"], &backup),
        (["checkpoint", "--to"], &export),
    ] {
        let command = voter.client(&[first, second, &path.to_string_lossy()]);
        run(command, "", s(60)).expect_success();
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
    assert!(!voter.log(1).contains(WARNING));

    let segment = log.join("00000000000000000000.log");
    for (path, mode) in [(&dir, 0o755), (&log, 0o755), (&segment, 0o644)] {
        fs::set_permissions(path, Permissions::from_mode(mode))?;
    }
    voter.restart(1)?;
    wait_for_log(&voter, 1, &[WARNING, "chmod"]);
    Ok(())
}
