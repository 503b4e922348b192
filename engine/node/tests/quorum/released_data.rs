//! Tests that the data of every release opens whole, with the fixtures in `stored`.
//!
//! Each kind of data has a fixture of the first release that could write it, of each release that
//! changed its format, and of the last release. `quorate_testbed::releases` says how to add one.

mod embedded;
mod quorums;
mod users;
mod without_history;

use super::archives::copy_tree;
use super::last_release::last_release;
use super::restoring::{SMALL, compact_past, put, set_compact};
use crate::common::keys::with_conditions;
use crate::common::{TestResult, fixed_voter, read_all};
use quorate_testbed::releases::Fixtures;
use std::fs;
use std::path::Path;

const SINGLE_VOTER_KEYS: usize = 40;

fn fixtures(kind: &str) -> Fixtures {
    let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/quorum/stored");
    Fixtures {
        directory: Path::new(stored).join(kind),
        scratch: env!("CARGO_TARGET_TMPDIR").into(),
    }
}

/// Stores the directory of a killed voter. Half of its keys are in a snapshot.
fn write_single_voter(fixture: &Path) -> TestResult {
    let voter = fixed_voter().program(last_release()).setting(SMALL);
    let mut voter = with_conditions(voter.start()?);
    set_compact(&voter, "86400000");
    for number in 0..SINGLE_VOTER_KEYS {
        let text = format!("key {number}");
        let offset = put(&voter, &text, Some(text.as_bytes()))?;
        if number == SINGLE_VOTER_KEYS / 2 {
            compact_past(&voter, offset);
        }
    }
    voter.kill(1)?;
    copy_tree(&voter.data_dir(1), fixture)
}

#[test]
fn single_voter_of_each_release_opens_whole_and_accepts_writes() -> TestResult {
    for fixture in fixtures("single-voter").unpack_each(|to| write_single_voter(to).unwrap()) {
        let mut voter = fixed_voter().configure()?;
        fs::rename(&fixture, voter.data_dir(1))?;
        voter.start_all()?;
        let newest = format!("key {SINGLE_VOTER_KEYS}");
        put(&voter, &newest, Some(newest.as_bytes()))?;
        let mut records = read_all(&voter.bootstrap());
        records.retain(|record| record.key.as_deref() != Some(b"filler"));
        let found = Vec::from_iter(records.into_iter().map(|one| [one.key, one.value]));
        let record = |number| [(); 2].map(|()| Some(format!("key {number}").into_bytes()));
        assert_eq!(found, Vec::from_iter((0..=SINGLE_VOTER_KEYS).map(record)));
    }
    Ok(())
}
