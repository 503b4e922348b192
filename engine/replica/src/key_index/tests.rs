//! Tests the key index and the slices that it gives to lists, against a plain log.

use super::*;
use crate::key_index::batch_keys::KeyHasher;
use crate::key_index::saved::{IndexDecoder, IndexEncoder};
use fastrand::Rng;
use std::collections::BTreeMap;

const RECORD_BYTES: usize = 1024;

fn with_prefix(prefix: &[u8]) -> WantedKeys<'_> {
    WantedKeys {
        prefix,
        ..WantedKeys::default()
    }
}

/// An index together with the records that it has seen.
struct IndexedLog {
    index: KeyIndex,
    hasher: KeyHasher,
    /// The key of each record, and whether the record has a value.
    records: Vec<(Vec<u8>, bool)>,
}

impl IndexedLog {
    fn new() -> Self {
        Self {
            index: KeyIndex::new(Offset(0)),
            hasher: KeyHasher::default(),
            records: Vec::new(),
        }
    }

    fn write(&mut self, key: impl AsRef<[u8]>, has_value: bool) {
        let mut batch = BatchKeys::default();
        batch.average_record_bytes = RECORD_BYTES as u64;
        let ttl_ms = Self::has_ttl(self.records.len()).then_some(1_000);
        batch.push(self.hasher, key.as_ref(), 0, has_value, ttl_ms);
        self.index
            .apply_key_changes(self.index.indexed_end_offset(), &batch, &batch.key_changes);
        self.index
            .advance_indexed_end(self.index.indexed_end_offset());
        self.records.push((key.as_ref().to_vec(), has_value));
    }

    fn has_ttl(offset: usize) -> bool {
        offset.is_multiple_of(3)
    }

    fn assert_ttls_are_right(&self) {
        let is_live = |offset: usize, key: &[u8]| {
            self.index.get(self.hasher.hash(key)) == Some(Offset(offset as i64))
        };
        let keys = self.records.iter().map(|(key, _)| &key[..]).enumerate();
        let expected = keys.filter(|&(at, key)| is_live(at, key) && Self::has_ttl(at));
        let values = self.index.expiring.values_in(Offset(0)..Offset(i64::MAX));
        let actual = values.map(|(offset, value)| (offset.0 as usize, &*value.key));
        assert_eq!(Vec::from_iter(actual), Vec::from_iter(expected));
    }

    fn commit(&mut self) {
        self.index.trim_undo_log(self.index.indexed_end_offset());
    }

    fn truncate(&mut self, end: usize) {
        assert!(self.index.truncate(Offset(end as i64)));
        self.records.truncate(end);
    }

    /// Returns the live keys with `prefix`, as a list finds them.
    fn list(&self, prefix: &[u8], records_max: usize) -> BTreeMap<&[u8], usize> {
        let live: Vec<_> = self.index.live_offsets_from(Offset(0)).collect();
        let mut offsets = self.offsets_read(prefix, records_max);
        offsets.retain(|offset| live.binary_search(&Offset(*offset as i64)).is_ok());
        self.replay(prefix, offsets)
    }

    fn assert_lists_are_right(&self, random: &mut Rng) {
        self.assert_ttls_are_right();
        for _ in 0..4 {
            let mut prefix = random_key(random);
            prefix.truncate(prefix.len().saturating_sub(random.usize(..3)));
            let expected = self.replay(&prefix, 0..self.records.len());
            assert_eq!(self.list(&prefix, random.usize(20..300)), expected);
            let mut offsets = self.offsets_in_ranges(&prefix, random.usize(20..300));
            let live: Vec<_> = self.index.live_offsets_from(Offset(0)).collect();
            offsets.retain(|offset| live.binary_search(&Offset(*offset as i64)).is_ok());
            assert_eq!(self.replay(&prefix, offsets), expected);
        }
    }

    fn write_random_records(&mut self, random: &mut Rng, count_max: usize) {
        let value_percent = random.choice([5, 50, 100]).unwrap();
        for _ in 0..random.usize(1..count_max) {
            self.write(random_key(random), random.u8(..100) < value_percent);
        }
    }

    /// Returns the offsets that a list of `prefix` reads, in slices of at most `records_max`.
    fn offsets_read(&self, prefix: &[u8], records_max: usize) -> Vec<usize> {
        let mut offsets = Vec::new();
        let mut next = 0;
        while next < self.records.len() {
            let from = Offset(next as i64);
            let slice = self.index.next_slice_to_scan(
                from,
                with_prefix(prefix),
                records_max * RECORD_BYTES,
            );
            let start = slice.start_offset.0 as usize;
            next = start + (slice.estimated_bytes / RECORD_BYTES).clamp(1, records_max);
            offsets.extend(start..next.min(self.records.len()));
        }
        offsets
    }

    /// Returns the offsets that a list of `prefix` reads if it takes several ranges at a time.
    fn offsets_in_ranges(&self, prefix: &[u8], records_max: usize) -> Vec<usize> {
        self.offsets_of_page(with_prefix(prefix), records_max)
    }

    fn offsets_of_page(&self, wanted: WantedKeys<'_>, records_max: usize) -> Vec<usize> {
        let mut offsets = Vec::new();
        let mut unread = Offset(0)..self.index.indexed_end_offset();
        loop {
            let bytes_max = records_max * RECORD_BYTES;
            let ranges = (self.index).next_ranges_to_scan(unread.clone(), wanted, bytes_max);
            let Some(last) = ranges.last() else {
                return offsets;
            };
            unread.start = last.end;
            offsets.extend(
                ranges
                    .iter()
                    .flat_map(|one| one.start.0 as usize..one.end.0 as usize),
            );
        }
    }

    /// Returns the live keys with `prefix` for a reader of only these offsets.
    fn replay(
        &self,
        prefix: &[u8],
        offsets: impl IntoIterator<Item = usize>,
    ) -> BTreeMap<&[u8], usize> {
        let mut live = BTreeMap::new();
        for offset in offsets {
            let (key, has_value) = &self.records[offset];
            if key.starts_with(prefix) && *has_value {
                live.insert(&key[..], offset);
            } else if key.starts_with(prefix) {
                live.remove(&key[..]);
            }
        }
        live
    }
}

/// Returns a key from families that overlap, and that include empty, binary and very long keys.
fn random_key(random: &mut Rng) -> Vec<u8> {
    let mut key = vec![b'a'; [0, 0, 1, 9, 9, 130, 510][random.usize(..7)]];
    for _ in 0..random.usize(..5) {
        let byte = [0, b'/', b'a', 0xff][random.usize(..4)];
        key.extend([byte].repeat(if byte == b'/' { 20 } else { 1 }));
    }
    key
}

#[test]
fn prefix_listing_stays_correct_and_within_its_memory_budget_across_truncations() {
    for seed in 0..3 {
        let mut random = Rng::with_seed(seed);
        let mut log = IndexedLog::new();
        let fixed_bytes = [BASE_MEMORY_BUDGET_BYTES, 20_000, 2_000][seed as usize];
        log.index.log_part_index = LogPartIndex::new(fixed_bytes);
        for _ in 0..50 {
            let committed = log.records.len();
            log.write_random_records(&mut random, 500);
            log.index.trim_undo_log(Offset(committed as i64));
            if random.bool() {
                log.truncate(random.usize(committed..log.records.len()));
            }
            log.commit();
            let memory = log.index.log_part_index.memory_bytes();
            assert!(memory <= fixed_bytes + 24 * log.index.key_count());
            log.assert_lists_are_right(&mut random);
        }
    }
}

#[test]
fn index_that_changes_while_it_is_saved_is_complete_after_a_replay() {
    for seed in 0..6 {
        let mut random = Rng::with_seed(seed);
        let mut log = IndexedLog::new();
        log.index.log_part_index = LogPartIndex::new([2_000, 20_000][seed as usize % 2]);
        for _ in 0..10 {
            log.write_random_records(&mut random, 500);
            log.commit();
        }
        let mut encoder = IndexEncoder::new(&mut log.index);
        let mut chunks = Vec::new();
        while let Some(chunk) = encoder.next_chunk(&log.index, 300) {
            chunks.push(chunk);
            log.write_random_records(&mut random, 10);
            log.commit();
        }
        let replay_offset = encoder.replay_offset();
        let mut decoder = IndexDecoder::new(replay_offset, log.index.indexed_end_offset());
        for chunk in &chunks {
            decoder.add_chunk(chunk).unwrap();
        }
        let mut loaded = IndexedLog {
            index: decoder.finish().unwrap(),
            hasher: log.hasher,
            records: log.records[..replay_offset.0 as usize].to_vec(),
        };
        for (key, has_value) in &log.records[replay_offset.0 as usize..] {
            loaded.write(key, *has_value);
        }
        loaded.commit();
        for (key, _) in &log.records {
            let key = log.hasher.hash(key);
            assert_eq!(loaded.index.get(key), log.index.get(key), "seed {seed}");
        }
        assert_eq!(loaded.index.key_count(), log.index.key_count());
        loaded.assert_lists_are_right(&mut random);
    }
}

#[test]
fn listing_a_queue_reads_only_the_jobs_that_are_left() {
    let mut log = IndexedLog::new();
    for number in 0..50_000 {
        let key = format!("jobs/{number}");
        log.write(&key, true);
        if number % 5_000 != 0 {
            log.write(&key, false);
        }
        log.commit();
    }
    assert_eq!(log.offsets_read(b"jobs/", 1024).len(), 10);
    assert_eq!(log.list(b"jobs/", 1024).len(), 10);
}

#[test]
fn page_of_keys_that_were_written_in_order_reads_only_that_page() {
    let mut log = IndexedLog::new();
    for number in 0..20_000 {
        log.write(format!("key/{number:05}"), true);
    }
    log.commit();
    let page = WantedKeys {
        prefix: b"key/",
        after_key: Some(b"key/09999"),
        end_key: Some(b"key/10100"),
        count_max: None,
    };
    // The stem of the lower bound also stands for longer keys.
    assert_eq!(
        log.offsets_of_page(page, 1024),
        Vec::from_iter(9_999..10_100)
    );
}

#[test]
fn loaded_index_does_not_read_a_part_for_a_value_that_was_overwritten() {
    let mut log = IndexedLog::new();
    for number in 0..5_000 {
        log.write(format!("key/{number:05}"), true);
        log.write("key/z", true);
    }
    log.commit();
    let mut encoder = IndexEncoder::new(&mut log.index);
    let mut decoder = IndexDecoder::new(encoder.replay_offset(), encoder.replay_offset());
    while let Some(chunk) = encoder.next_chunk(&log.index, 300) {
        decoder.add_chunk(&chunk).unwrap();
    }
    log.index = decoder.finish().unwrap();
    assert_eq!(log.offsets_read(b"key/z", 1024), [9_999]);
}

#[test]
fn page_misses_no_live_key_even_if_the_summaries_are_coarse() {
    let mut random = Rng::with_seed(1);
    for budget_bytes in [5_000, 1 << 20] {
        let mut log = IndexedLog::new();
        log.index.log_part_index = LogPartIndex::new(budget_bytes);
        for _ in 0..20 {
            log.write_random_records(&mut random, 1000);
            log.commit();
            let [after, end] = [(); 2].map(|()| random_key(&mut random));
            let page = WantedKeys {
                prefix: &after[..after.len().min(random.usize(..2))],
                after_key: random.bool().then_some(&after[..]),
                end_key: random.bool().then_some(&end[..]),
                count_max: None,
            };
            let read = log.offsets_of_page(page, 64);
            for (key, offset) in log.replay(page.prefix, 0..log.records.len()) {
                let is_wanted = page.after_key.is_none_or(|after| key > after)
                    && page.end_key.is_none_or(|end| key < end);
                assert!(!is_wanted || read.contains(&offset), "{key:?} {page:?}");
            }
        }
    }
}

#[test]
fn listing_scattered_keys_reads_only_those_keys() {
    let mut log = IndexedLog::new();
    for number in 0..20_000 {
        log.write(
            format!("owner/{:03}/{}", number % 1000, number / 1000),
            true,
        );
        // An overwritten value shifts the later ones within their part.
        log.write("busy", true);
        log.commit();
    }
    for owner in [0, 127, 128, 555, 999] {
        let prefix = format!("owner/{owner:03}/");
        let own = Vec::from_iter((0..20).map(|key| 2 * (1000 * key + owner)));
        assert_eq!(log.offsets_in_ranges(prefix.as_bytes(), 1024), own);
        assert_eq!(log.offsets_read(prefix.as_bytes(), 1024), own);
    }
}

#[test]
fn prefix_listing_reads_only_matching_ranges_despite_a_long_common_key_prefix() {
    let mut random = Rng::with_seed(1);
    let mut log = IndexedLog::new();
    log.index.log_part_index = LogPartIndex::new(20_000);
    let common = "/registry".repeat(10);
    let prefix = format!("{common}/{:032x}/", random.u128(..));
    for number in 0..50_000 {
        if number % 5_000 == 0 {
            log.write(format!("{prefix}{number}"), true);
        }
        log.write(format!("{common}/{:032x}/0", random.u128(..)), true);
    }
    log.commit();
    let offsets = log.offsets_read(prefix.as_bytes(), 1024);
    assert!(offsets.len() <= 10 * 128, "{} records", offsets.len());
    assert_eq!(log.replay(prefix.as_bytes(), offsets).len(), 10);
}

#[test]
fn listing_a_rare_prefix_skips_deleted_keys_even_after_the_index_is_shrunk() {
    let mut random = Rng::with_seed(1);
    let mut log = IndexedLog::new();
    log.index.log_part_index = LogPartIndex::new(50_000);
    log.write("app/config/color", true);
    for _ in 0..30_000 {
        let key = format!("app/jobs/{:016x}", random.u64(..));
        log.write(&key, true);
        log.write(&key, false);
        log.commit();
    }
    assert!(log.index.log_part_index.memory_bytes() <= 50_024);
    let offsets = log.offsets_read(b"app/config/", 1024);
    assert!(
        (1..3_000).contains(&offsets.len()),
        "{} records",
        offsets.len()
    );
}

#[test]
fn hash_tables_take_at_most_64_bytes_per_key_while_keys_come_and_go() {
    let mut log = IndexedLog::new();
    for step in 0..500_000_i32 {
        if step < 300_000 {
            log.write(step.to_be_bytes(), true);
        }
        log.write((step - 200_000).to_be_bytes(), false);
        if step % 1000 == 0 {
            let count = log.index.key_count();
            let spare = if count < 30_000 {
                SHARD_COUNT * SHARD_BYTES_MIN
            } else {
                0
            };
            assert!(
                log.index.hash_table_bytes() <= 64 * count + spare,
                "at {step}"
            );
        }
    }
    assert_eq!(log.index.key_count(), 0);
    assert!(!log.index.truncate(Offset(5)), "that is too far back");
}

#[test]
fn prefix_listing_skips_an_overwritten_value_only_after_the_overwrite_commits() {
    let mut log = IndexedLog::new();
    let first_read = |log: &IndexedLog| {
        log.index
            .next_slice_to_scan(Offset(0), WantedKeys::default(), 1)
            .start_offset
    };
    (0..200).for_each(|_| log.write("key", true));
    assert_eq!(first_read(&log), Offset(0));
    log.index.trim_undo_log(Offset(129));
    assert_eq!(first_read(&log), Offset(128));
    assert!(log.index.hides_values_replaced_below(Offset(129)));
    assert!(!log.index.hides_values_replaced_below(Offset(130)));
    // A change that has left the undo log hides a value although it is not committed.
    (0..UNDO_LOG_ENTRIES_MAX).for_each(|_| log.write("key", true));
    assert_eq!(log.index.hiding_changes_end_offset(), Offset(200));
}

#[test]
fn truncation_brings_replaced_and_deleted_keys_back() {
    let mut log = IndexedLog::new();
    for (key, has_value) in [
        ("a", true),
        ("b", true),
        ("a", true),
        ("b", false),
        ("c", true),
    ] {
        log.write(key, has_value);
    }
    let keys = [b"a", b"b", b"c"].map(|key| log.hasher.hash(key));
    let offsets = |index: &KeyIndex| keys.map(|key| index.get(key).map(|offset| offset.0));
    assert_eq!(offsets(&log.index), [Some(2), None, Some(4)]);
    log.index.trim_undo_log(Offset(2));
    log.truncate(2);
    assert_eq!(offsets(&log.index), [Some(0), Some(1), None]);
    assert_eq!(log.index.key_count(), 2);
}
