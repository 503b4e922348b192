//! Tests of the store's algorithmic complexity, which count steps instead of measuring time.

use crate::common::random::Random;
use crate::common::script::message;
use bytes::Bytes;
use quorate_etcd::api::error::Error;
use quorate_etcd::api::interval::KeyRange;
use quorate_etcd::api::messages::*;
use quorate_etcd::state::catch_up::{HistoryRead, LaggingWatchPosition, Watch};
use quorate_etcd::state::keys::{MvccStore, WorkBudget};
use quorate_etcd::state::machine::EtcdStateMachine;
use quorate_etcd::state::range::{RangeResult, execute_range};
use quorate_etcd::state::store::{Command, Store};
use quorate_etcd::state::watch_index::WatchIndex;
use std::sync::Arc;

fn put(keys: &mut MvccStore, key: &str) {
    let old = keys.get(key.as_bytes());
    let revision = keys.revision + 1;
    keys.import_version(&KeyValue {
        key: key.to_owned().into(),
        create_revision: old.map_or(revision, |old| old.create_revision()),
        mod_revision: revision,
        version: old.map_or(1, |old| old.version() + 1),
        ..KeyValue::default()
    });
}

fn filled_keys(count: usize) -> MvccStore {
    let mut keys = MvccStore::default();
    (0..count).for_each(|number| put(&mut keys, &format!("k{number:06}")));
    keys
}

fn find_counting_steps(keys: &MvccStore, range: &RangeRequest) -> (RangeResult, usize) {
    let mut steps = WorkBudget(usize::MAX);
    (
        execute_range(keys, range, &mut steps).unwrap(),
        usize::MAX - steps.0,
    )
}

/// Lists `count` keys in pages of 100, and returns the number of steps that each page took.
fn list(keys: &MvccStore, revision: i64, count: usize) -> Vec<usize> {
    let mut range: RangeRequest = message("{key: k, end: l, limit: 100}");
    range.revision = revision;
    let pages = (0..count / 100).map(|page| {
        let (found, steps) = find_counting_steps(keys, &range);
        assert_eq!(found.count as usize, count - 100 * page);
        range.key = [found.entries[99].key(), &[0]].concat().into();
        steps
    });
    pages.collect()
}

#[test]
fn paginated_list_cost_is_linear_in_its_keys() {
    let [few, many] = [3000, 30_000].map(|count| {
        let mut keys = filled_keys(count);
        let revision = keys.revision;
        let now = list(&keys, 0, count);
        assert!(now.iter().all(|steps| *steps < 300), "{now:?}");
        // Simulate deletions and insertions across the whole range during a paginated list.
        for number in (0..count).step_by(10) {
            keys.delete(format!("k{number:06}").as_bytes(), keys.revision + 1);
            put(&mut keys, &format!("k{number:06}+"));
        }
        [now, list(&keys, revision, count)].map(|pages| pages.iter().sum::<usize>())
    });
    assert!(many[0] <= 15 * few[0], "{few:?} {many:?}");
    assert!(many[1] <= 15 * few[1], "{few:?} {many:?}");
}

#[test]
fn last_keys_of_a_range_cost_a_few_steps() {
    let mut keys = filled_keys(30_000);
    let revision = keys.revision;
    keys.delete(b"k029999", revision + 1);
    for (revision, last) in [(0, "k029998"), (revision, "k029999")] {
        let mut range: RangeRequest = message("{key: k, end: l, limit: 2}");
        (range.revision, range.sort_order) = (revision, order::DESCEND);
        let (found, steps) = find_counting_steps(&keys, &range);
        assert_eq!(found.entries[0].key(), last.as_bytes());
        assert!(found.more && steps < 300, "{steps} steps");
    }
}

#[test]
fn historical_read_cost_is_logarithmic_in_the_number_of_versions() {
    let mut keys = MvccStore::default();
    let mut range = message::<RangeRequest>("{key: a}");
    for round in 1..=2 {
        (0..20_000).for_each(|_| put(&mut keys, "a"));
        for revision in (keys.compact_revision.max(2)..=keys.revision).step_by(7) {
            range.revision = revision;
            let (found, steps) = find_counting_steps(&keys, &range);
            assert_eq!(found.entries[0].mod_revision(), revision);
            assert!(steps <= 3 * 15, "{steps} steps at {revision}");
        }
        keys.compact(12_345 * round);
        keys.free_compacted_changes(u64::MAX);
    }
}

#[test]
fn compaction_defers_freeing_to_an_incremental_sweep() {
    let mut store = Store {
        keys: filled_keys(5000),
        ..Store::default()
    };
    let delete = message::<DeleteRequest>("{key: k, end: l}").into();
    (store.apply(&Command::build(|command| command.delete = Some(delete)))).unwrap();
    put(&mut store.keys, "a");
    let revision = store.keys.revision;
    let held = store.keys.full_scan_steps();
    let compact = Command::build(|command| command.compact = Some(Revision { revision }));
    store.apply(&compact).unwrap();
    assert_eq!(
        (store.keys.full_scan_steps(), store.used_quota_bytes()),
        (held, 257)
    );
    let machine = EtcdStateMachine::default();
    machine.replace_store(store);
    let left = || machine.lock().store.keys.full_scan_steps();
    let mut before = held;
    let mut has_more = true;
    while has_more {
        has_more = machine.free_compacted_batch();
        assert!(before - left() <= 2 * 256);
        before = left();
    }
    assert_eq!(left(), 2);
}

/// The work limit of a Txn depends on the retained history, and ignores compacted versions that
/// have not been freed yet.
#[test]
fn txn_work_limit_ignores_compacted_versions_not_yet_freed() {
    let mut keys = filled_keys(10_000);
    keys.compact(5002);
    // The limit is 4 * (10,000 + 5,000) + 1,000,000.
    for (scans, error) in [(106, None), (107, Some(Error::TOO_MANY_OPS))] {
        let txn = TxnRequest {
            compare: vec![message("{key: a, end: z}"); scans],
            ..TxnRequest::default()
        };
        let mut store = Store {
            keys: keys.clone(),
            ..Store::default()
        };
        let outcome = store.apply(&Command::build(|command| command.txn = Some(txn.into())));
        assert_eq!(outcome.err(), error);
    }
}

#[test]
fn cost_of_resuming_a_watch_depends_only_on_its_own_events() {
    let mut keys = filled_keys(20_000);
    let start = keys.revision + 1;
    (0..30_000).for_each(|number| put(&mut keys, &format!("other/{}", number % 3000)));
    put(&mut keys, "k000007");
    for request in ["{key: k000007}", "{key: k, end: l}"] {
        let watch = Arc::new(Watch(message(request)));
        let span = HistoryRead::new(
            watch,
            keys.clone(),
            LaggingWatchPosition::from_revision(start),
        );
        let (events, behind) = span.read(&mut WorkBudget(300)).expect(request);
        assert_eq!((events.len(), behind.next_revision), (1, keys.revision + 1));
    }
}

#[test]
fn a_write_visits_only_the_watches_of_its_key() {
    let mut random = Random {
        seed: 1,
        revision: 0,
    };
    let mut key = |length_min| {
        let bytes =
            (0..length_min + random.below(4)).map(|_| [0, 1, 2, 255][random.below(4) as usize]);
        bytes.collect::<Vec<u8>>().into()
    };
    let mut watches: Vec<(Bytes, Bytes)> = (0..3000).map(|_| (key(1), key(0))).collect();
    watches.retain(|(key, end)| KeyRange(key, end).contains_key(key));
    let mut index = WatchIndex::default();
    let ids = 0..watches.len();
    for (is_listed, step) in [(true, 1), (false, 2), (false, 1)] {
        for id in ids.clone().step_by(step) {
            index.insert_or_remove(&watches[id].0, &watches[id].1, (0, id as i64), is_listed);
        }
        for key in (0..100).map(|_| key(1)) {
            let mut found = Vec::from_iter(index.watches_for_key(&key).map(|(_, id)| id as usize));
            found.sort_unstable();
            let listed = ids.clone().filter(|id| is_listed || id % step != 0);
            let wanted =
                listed.filter(|id| KeyRange(&watches[*id].0, &watches[*id].1).contains_key(&key));
            assert!(wanted.eq(found), "{key:?}");
        }
    }
    assert!(index.is_empty());
}
