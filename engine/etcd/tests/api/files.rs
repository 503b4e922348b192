//! Tests of valid and corrupt snapshot files in etcd's format. The `judges` tests load such files
//! into a real etcd.

use crate::common::assert_has;
use crate::common::members::Members;
use crate::common::random::Random;
use quorate_etcd::api::messages::PutRequest;
use quorate_etcd::state::backup::{self, PreparedBackup};
use quorate_etcd::state::entry::Entry;
use quorate_etcd::state::store::{Command, Store};
use std::fs;
use std::io::Cursor;

const PAGE: usize = 4096;

fn file_of(store: &Store) -> Vec<u8> {
    let mut file = Vec::new();
    backup::write(store, &mut file).unwrap();
    file
}

fn read(file: &[u8], checks_hash: bool) -> Result<Store, String> {
    let backup = backup::read(Cursor::new(file), checks_hash);
    (backup.map(|backup| backup.store)).map_err(|error| error.to_string())
}

fn filled_store(count: usize, bytes: usize) -> Store {
    let mut store = Store::default();
    for number in 0..count {
        let put = PutRequest {
            key: format!("k{number}").into(),
            value: vec![b'v'; bytes].into(),
            ..PutRequest::default()
        };
        let command = Command::build(|one| (one.put, one.quota) = (Some(put), i64::MAX));
        store.apply(&command).unwrap();
    }
    store
}

fn number(file: &[u8], at: usize, bytes: usize) -> usize {
    let digits = file[at..at + bytes].iter().rev();
    digits.fold(0, |sum, byte| sum << 8 | usize::from(*byte))
}

/// Returns the byte offset and the number of children of each branch page in a bbolt file.
fn branches(file: &[u8]) -> Vec<(usize, usize)> {
    let next = |at: &usize| Some(at + PAGE * (1 + number(file, at + 12, 4)));
    let nodes = std::iter::successors(Some(2 * PAGE), |at| {
        next(at).filter(|at| at + PAGE <= file.len())
    });
    let branches = nodes.filter(|at| number(file, at + 8, 2) == 1);
    branches.map(|at| (at, number(file, at + 10, 2))).collect()
}

#[test]
fn backup_file_preserves_history_leases_and_quota() {
    // A snapshot file omits compacted tombstones, because no request can read them.
    let versions = |store: &Store| -> Vec<Entry> {
        let is_needed = |one: &&Entry| {
            one.is_live() || one.mod_revision() >= store.keys.oldest_watchable_revision
        };
        let mut all: Vec<_> = store
            .keys
            .retained_versions()
            .filter(is_needed)
            .cloned()
            .collect();
        let early =
            all.partition_point(|one| one.mod_revision() < store.keys.oldest_watchable_revision);
        all[..early].sort_by(|a, b| a.key().cmp(b.key()));
        all
    };
    let facts = |store: &Store| {
        let leases = Vec::from_iter(store.leases.values().map(|lease| (lease.id, lease.ttl)));
        let keys = &store.keys;
        (
            keys.revision,
            keys.compact_revision,
            keys.oldest_watchable_revision,
            leases,
        )
    };
    let mut store = Store::default();
    for seed in 0..1500 {
        let revision = store.keys.revision;
        let command = Random { seed, revision }.command();
        let _ = store.apply(&Command {
            quota: i64::MAX,
            ..command
        });
        // An active alarm would reject all further writes.
        store.cluster.alarms.clear();
        if seed % 400 == 399 {
            store.on_restored(0);
        }
        let file = file_of(&store);
        let again = read(&file, true).unwrap();
        assert_eq!(facts(&again), facts(&store), "seed {seed}");
        assert_eq!(versions(&again), versions(&store), "seed {seed}");
        assert_eq!(
            again.used_quota_bytes(),
            store.used_quota_bytes(),
            "seed {seed}"
        );
        assert!(file_of(&again) == file, "seed {seed}");
    }
}

#[test]
fn no_bbolt_branch_page_has_a_single_child() {
    // Each value fills a leaf page, and a branch page holds about a hundred children.
    for count in (1..4).chain(96..104).chain(196..202) {
        let store = filled_store(count, 9000);
        let file = file_of(&store);
        assert_eq!(
            PreparedBackup::from_store(&store).unwrap().file_bytes,
            file.len() as u64
        );
        assert_eq!(branches(&file).is_empty(), count == 1);
        assert!(branches(&file).iter().all(|branch| branch.1 >= 2));
        assert_eq!(read(&file, true).unwrap().keys, store.keys);
    }
}

#[test]
fn damaged_backup_error_names_the_position_and_leaves_the_directory_empty() {
    let members = Members::new(1, "");
    let sound = file_of(&filled_store(3, 9000));
    fs::create_dir(members.path("new")).unwrap();
    let restore = |file: &[u8], more: &str| {
        fs::write(members.path("file"), file).unwrap();
        members.run(&format!("restore file --data-dir new {more}"))
    };
    let fails = |file: &[u8], text: &str| {
        assert_has(&restore(file, "").unwrap_err(), text);
        assert_eq!(fs::read_dir(members.path("new")).unwrap().count(), 0);
    };
    let changed = |at: usize, bytes: &[u8]| {
        let mut file = sound.clone();
        file[at..at + bytes.len()].copy_from_slice(bytes);
        file
    };
    let branch = branches(&sound)[0].0;
    let page = branch / PAGE;
    let [first, second] = [24, 40].map(|at| branch + at);
    let leaf = number(&sound, first, 8) * PAGE;
    let cycle = format!(
        "page {page}, at byte {}: page {page} is used twice",
        branch + 16
    );
    fails(&changed(first, &page.to_le_bytes()), &cycle);
    fails(&changed(first, &[0xff; 8]), "not among the pages");
    fails(&changed(leaf + 12, &[0xff; 4]), "too long");
    fails(&changed(leaf + 10, &[0xff; 2]), "do not fit");
    fails(&changed(leaf + 20, &[0; 4]), "overlaps");
    fails(&changed(leaf + 28, &[0xff; 4]), "leaves its node");
    fails(&changed(leaf + 32, &[0xff]), "out of range");
    fails(&changed(leaf + 39, &[1]), "wrong number");
    let mut swapped = changed(first, &sound[second..second + 8]);
    swapped[second..second + 8].copy_from_slice(&sound[first..first + 8]);
    fails(&swapped, "do not ascend");
    fails(&changed(leaf + 500, b"w"), "does not match");
    fails(&sound[..3 * PAGE + 1], "cut off at byte 12289, in page 3");
    fails(&changed(40, &[1; PAGE]), "pages 0 and 1");
    fails(b"", "page 0 does not begin");
    let bare = &sound[..sound.len() - 32];
    fails(bare, "--skip-hash-check");
    assert_has(&restore(bare, "--skip-hash-check").unwrap(), "3 keys");
}

#[test]
fn import_of_a_large_store_reports_the_required_quota() {
    let old = Members::new(1, "--quota-backend-bytes=10000");
    let new = Members::new(1, "");
    let old = old.started();
    old.session(0).fill(1, 20_000);
    let words = format!("import --no-wait --from {} file", old.url(0));
    let mut import = new.spawn_tool("import", &mut new.command(&new.program, &words));
    assert!(import.wait().unwrap().success());
    assert_has(&new.tool_log("import"), "--quota-backend-bytes=1073741824");
}
