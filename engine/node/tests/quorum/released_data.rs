//! Tests that the data of every release opens whole. Each release has left the directory of a
//! killed voter in `stored`. With `REWRITE=1`, the test writes the directories that are missing.

use super::older_releases::{FIRST, SECOND, release};
use super::restoring::{SMALL, compact_past, put, run_client, upgrade};
use crate::common::{TestResult, fixed_voters, read_all};
use quorate_testbed::{Voters, archives};
use std::path::Path;

const KEYS: usize = 40;

/// Writes [`KEYS`] keys with the release `commit`. Half of them end up in a snapshot, if the
/// release can compact.
fn store_directory(commit: &str, archive: &Path) -> TestResult {
    let compacts = commit != FIRST;
    let settings = if compacts {
        SMALL
    } else {
        "metadata.log.segment.bytes=8388608"
    };
    let mut voter = Voters::of(1)
        .program(release(commit))
        .setting(settings)
        .start()?;
    if compacts {
        upgrade(&voter);
        run_client(
            &voter,
            &["quorum", "policy", "--set", "cleanup.policy=compact"],
        );
    }
    if ![FIRST, SECOND].contains(&commit) {
        run_client(&voter, &["quorum", "policy", "--set", "conditions=on"]);
    }
    for number in 0..KEYS {
        let text = format!("key {number}");
        let offset = put(&voter, &text, Some(text.as_bytes()))?;
        if compacts && number == KEYS / 2 {
            compact_past(&voter, offset);
        }
    }
    voter.kill(1)?;
    Ok(archives::pack(&voter.data_dir(1), archive)?)
}

#[test]
fn stored_directory_of_each_earlier_release_opens_intact_and_accepts_writes() -> TestResult {
    for commit in archives::RELEASES {
        let name = format!("tests/quorum/stored/{commit}.tar.gz");
        let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
        if std::env::var_os("REWRITE").is_some() && !archive.exists() {
            store_directory(commit, &archive)?;
        }
        let mut voter = fixed_voters(1).configure()?;
        archives::unpack(&archive, &voter.data_dir(1))?;
        voter.start_all()?;
        put(&voter, "new", Some(format!("key {KEYS}").as_bytes()))?;
        let values = read_all(&voter.bootstrap())
            .into_iter()
            .filter_map(|record| record.value);
        let found = Vec::from_iter(values.filter(|value| value.starts_with(b"key")));
        let expected = (0..=KEYS).map(|number| format!("key {number}").into_bytes());
        assert_eq!(found, Vec::from_iter(expected), "{commit}");
    }
    Ok(())
}
