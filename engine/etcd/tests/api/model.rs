//! Randomized tests that compare the store with a simple reference model, and with copies that free
//! compacted versions at different rates.

use crate::common::random::Random;
use prost::Message;
use quorate_etcd::api::framing::WireFormat;
use quorate_etcd::api::interval::KeyRange;
use quorate_etcd::api::messages::*;
use quorate_etcd::api::reply::{Field, Reply};
use quorate_etcd::api::schema::Json;
use quorate_etcd::state::catch_up::{HistoryRead, LaggingWatchPosition, Watch};
use quorate_etcd::state::entry::Entry;
use quorate_etcd::state::history::Change;
use quorate_etcd::state::keys::{MvccStore, WorkBudget};
use quorate_etcd::state::range::execute_range;
use quorate_etcd::state::saved::{load_store, save_store};
use quorate_etcd::state::shown::WatchEventEncoder;
use quorate_etcd::state::store::{Command, Store};
use std::collections::BTreeMap;
use std::sync::Arc;

fn snapshot_bytes(store: &Store) -> Vec<u8> {
    let mut bytes = Vec::new();
    save_store(store, 1, &mut bytes).unwrap();
    bytes
}

#[test]
fn compaction_sweep_timing_does_not_affect_results_sizes_or_snapshots() {
    for seed in 0..8 {
        let mut random = Random { seed, revision: 1 };
        let [mut eager, mut slow, mut lazy] = [(); 3].map(|()| Store::default());
        for round in 0..600 {
            random.revision = eager.keys.revision;
            let command = Command {
                quota: 40_000,
                ..random.command()
            };
            let outcome = eager.apply(&command);
            eager.keys.free_compacted_changes(u64::MAX);
            eager.check_invariants();
            slow.keys.free_compacted_changes(random.below(3) as u64);
            for other in [&mut slow, &mut lazy] {
                assert_eq!(other.apply(&command), outcome, "seed {seed}");
                other.check_invariants();
                assert_eq!(
                    other.used_quota_bytes(),
                    eager.used_quota_bytes(),
                    "seed {seed}"
                );
                assert!(
                    snapshot_bytes(other) == snapshot_bytes(&eager),
                    "seed {seed}"
                );
            }
            if round % 100 == 99 {
                slow = load_store(&mut &snapshot_bytes(&slow)[..]).unwrap();
            }
        }
        assert!(lazy.keys.unfreed_change_count() > 100);
        lazy.keys.free_compacted_changes(u64::MAX);
        assert_eq!(lazy.keys.full_scan_steps(), eager.keys.full_scan_steps());
    }
}

/// A reference model of the store, which keeps every version of every key.
#[derive(Default)]
struct Model(BTreeMap<Vec<u8>, Vec<KeyValue>>);

impl Model {
    fn write(&mut self, keys: &mut MvccStore, key: Vec<u8>, is_put: bool) {
        let versions = self.0.entry(key.clone()).or_default();
        let revision = keys.revision + 1;
        let live = versions.last().filter(|last| last.version > 0);
        let mut kv = KeyValue {
            key: key.into(),
            mod_revision: revision,
            ..KeyValue::default()
        };
        if is_put {
            kv.create_revision = live.map_or(revision, |live| live.create_revision);
            kv.version = live.map_or(1, |live| live.version + 1);
        } else if live.is_none() {
            return;
        }
        keys.import_version(&kv);
        versions.push(kv);
    }

    fn within(&self, keys: KeyRange<'_>) -> impl Iterator<Item = &Vec<KeyValue>> {
        self.0.range::<[u8], _>(keys).map(|(_, versions)| versions)
    }

    fn at(&self, keys: KeyRange<'_>, revision: i64) -> Vec<KeyValue> {
        let latest = self.within(keys).filter_map(|versions| {
            (versions.iter()).rfind(|version| version.mod_revision <= revision)
        });
        latest.filter(|kv| kv.version > 0).cloned().collect()
    }
}

fn key(number: i64) -> Vec<u8> {
    format!("k{number:05}").into()
}

/// Checks a sorted page. Keys of the same revision must stay in their order.
fn check_newest_first(keys: &MvccStore, range: &RangeRequest, all: &[KeyValue]) {
    let sorted = RangeRequest {
        sort_target: sort::MOD,
        sort_order: order::DESCEND,
        ..range.clone()
    };
    let found = execute_range(keys, &sorted, &mut WorkBudget(usize::MAX)).unwrap();
    let mut expected = all.to_vec();
    expected.sort_by_key(|entry| -entry.mod_revision);
    expected.truncate(range.limit as usize);
    assert_eq!(found.more, expected.len() < all.len());
    assert!(found.entries.iter().map(Entry::to_key_value).eq(expected));
}

/// Lists a key range with a random revision and page size, and compares each page with the model.
fn check_list(keys: &MvccStore, model: &Model, random: &mut Random, interval: KeyRange<'_>) {
    let first = keys.compact_revision.max(1);
    let mut range = RangeRequest {
        key: interval.0.to_vec().into(),
        range_end: interval.1.to_vec().into(),
        revision: first + random.below(keys.revision - first + 1),
        limit: 1 + random.below(300),
        ..RangeRequest::default()
    };
    let all = model.at(interval, range.revision);
    check_newest_first(keys, &range, &all);
    let mut rest = &all[..];
    loop {
        let found = execute_range(keys, &range, &mut WorkBudget(usize::MAX)).unwrap();
        assert_eq!(found.count as usize, rest.len());
        let page = rest.split_off(..rest.len().min(range.limit as usize));
        assert!(
            found
                .entries
                .iter()
                .map(Entry::to_key_value)
                .eq(page.unwrap().to_vec())
        );
        assert_eq!(found.more, !rest.is_empty());
        let Some(last) = found.entries.last().filter(|_| found.more) else {
            return;
        };
        range.key = [last.key(), &[0]].concat().into();
    }
}

fn check_watch(keys: &MvccStore, model: &Model, random: &mut Random, interval: KeyRange<'_>) {
    let first = keys.oldest_watchable_revision.max(1);
    let start = first + random.below(keys.revision - first + 1);
    let watch = Arc::new(Watch(WatchCreate {
        key: interval.0.to_vec().into(),
        range_end: interval.1.to_vec().into(),
        ..WatchCreate::default()
    }));
    let mut behind = LaggingWatchPosition::from_revision(start);
    let mut events = Vec::new();
    while behind.next_revision <= keys.revision {
        let span = HistoryRead::new(Arc::clone(&watch), keys.clone(), behind);
        let (changes, next) = span.read(&mut WorkBudget(usize::MAX)).unwrap();
        events.extend(changes.iter().map(|change| change.new.to_key_value()));
        behind = next;
    }
    let mut wanted: Vec<_> = model.within(interval).flatten().cloned().collect();
    wanted.retain(|kv| kv.mod_revision >= start);
    wanted.sort_by_key(|kv| kv.mod_revision);
    assert!(events == wanted);
}

/// Uses enough keys to grow the B+ tree to three levels, and then shrinks it again.
#[test]
fn range_count_and_watch_results_match_a_reference_model() {
    for seed in 0..2 {
        let mut keys = MvccStore::default();
        let mut model = Model::default();
        let mut random = Random { seed, revision: 0 };
        for round in 0..30 {
            let view = (keys.clone(), keys.revision);
            let first = random.below(3000);
            let is_put = round % 10 < 6;
            for number in first..first + random.below(1500) {
                model.write(&mut keys, key(number), is_put);
            }
            for _ in 0..300 {
                let keys_max = [3, 4000][random.below(2) as usize];
                let number = random.below(keys_max);
                model.write(&mut keys, key(number), random.below(4) > 0);
            }
            if round % 4 == 3 {
                keys.compact(keys.revision - random.below(100));
            }
            keys.free_compacted_changes(random.below(3000) as u64);
            keys.check_invariants();
            for length in [0, 5, 4000] {
                let first = random.below(3000) * i64::from(random.below(3) > 0);
                let end = if length > 0 {
                    key(first + length)
                } else {
                    Vec::new()
                };
                let key = &key(first);
                let end = &end;
                check_list(&keys, &model, &mut random, KeyRange(key, end));
                check_watch(&keys, &model, &mut random, KeyRange(key, end));
            }
            let all = model.at(KeyRange(&[0], &[0]), view.1);
            assert!(view.0.live_entries().map(Entry::to_key_value).eq(all));
        }
        for number in 0..5000 {
            model.write(&mut keys, key(number), number == 4999);
        }
        keys.compact(keys.revision);
        keys.free_compacted_changes(u64::MAX);
        keys.check_invariants();
        assert_eq!((keys.live_key_count(), keys.full_scan_steps()), (1, 2));
    }
}

#[test]
fn reply_encoding_is_identical_for_any_chunk_size() {
    let mut random = Random {
        seed: 1,
        revision: 0,
    };
    let entry = |random: &mut Random| {
        let [key, value] = [(); 2].map(|()| {
            let bytes_max = [10, 3000, 9000][random.below(3) as usize];
            vec![b'x'; random.below(bytes_max) as usize].into()
        });
        let version = random.below(2);
        let lease = random.below(3) - 1;
        let kv = KeyValue {
            key,
            value,
            version,
            lease,
            mod_revision: 300,
            create_revision: 2,
        };
        Entry::new((&kv).into(), 0)
    };
    for _ in 0..60 {
        let changes = Vec::from_iter((0..random.below(6)).map(|_| Change {
            new: entry(&mut random),
            old: (random.below(2) == 0).then(|| entry(&mut random)),
        }));
        let events = changes.iter().map(|change| Event {
            kind: i32::from(!change.new.is_live()),
            kv: Some(change.new.to_key_value()),
            prev_kv: change.old.as_ref().map(Entry::to_key_value),
        });
        let whole = WatchResponse {
            events: events.collect(),
            ..WatchResponse::default()
        };
        for format in [WireFormat::Grpc, WireFormat::Json] {
            let field = Field::Many(11, "events");
            let mut reply = Reply::from_message(format, &Empty {}).with_list_field(
                field,
                changes.clone(),
                WatchEventEncoder,
            );
            let length = reply.remaining_bytes();
            let mut bytes = Vec::new();
            while !reply.is_sent() {
                let wanted = 1 + random.below(5000) as usize;
                let due = wanted.min(reply.remaining_bytes());
                let chunk = reply.next_chunk(wanted);
                assert_eq!(chunk.len(), due);
                bytes.extend(chunk);
            }
            assert_eq!(bytes.len(), length);
            let read = match format {
                WireFormat::Grpc => WatchResponse::decode(&bytes[..]).unwrap(),
                WireFormat::Json => {
                    Json::read(&serde_json::from_slice(&bytes).unwrap(), &[]).unwrap()
                }
            };
            assert!(read == whole);
        }
    }
}
