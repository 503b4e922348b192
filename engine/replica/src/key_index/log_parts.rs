//! Tells a list of keys which records of the log it has to read.
//!
//! The values are divided into parts of consecutive offsets. Each part has the offsets of its live
//! values, and a summary of their keys (`key_summary.rs`). A list reads the live values of a part
//! only if the summary may match its prefix and its page. A part whose values have all been
//! overwritten or deleted is forgotten, and tombstones are not recorded at all. A list never
//! receives a value that was already dead when the list began, so it needs no earlier tombstone.
//!
//! A new part also has a byte for each value that tells which stem of the summary covers its key,
//! so a list reads only the matching values. These *stem ranks* are optional. A part gives them up
//! before its summary is coarsened or merged.
//!
//! A summary may cover more keys than its part has, so neither a truncation nor an overwrite has to
//! change it. Memory is bounded by the number of live keys instead of the length of the log. Above
//! that budget, a sweep coarsens the summaries of the parts with too few live values, and merges
//! such parts with their successors.

use super::key_summary::{KeyBuffer, KeyPrefixSummary};
use super::wanted_keys::WantedKeys;
use quorate_raft::Offset;
use std::collections::BTreeMap;
use std::ops::Range;

/// The number of keys, and the size in the log, at which a part is complete. A stem rank must fit
/// in a byte.
const PART_KEYS_MAX: usize = 256;
const PART_BYTES_MAX: u64 = 128 << 10;

/// The memory budget for each live key.
const MEMORY_BUDGET_BYTES_PER_KEY: usize = 23;

/// The memory budget that does not depend on the number of keys.
pub(super) const BASE_MEMORY_BUDGET_BYTES: usize = 4 << 20;

/// The memory of a part without its summary and its offsets, in a half-empty node of the tree.
const PART_OVERHEAD_BYTES: usize = 272;

/// The size of a new summary for each key. The rest of the budget pays for the key's offset, its
/// stem rank and the overhead.
const SUMMARY_BYTES_PER_KEY: usize = 12;

/// The size below which a summary is not coarsened.
const SUMMARY_BYTES_MIN: usize = 192;

/// The assumed size of a tombstone, or of a record without a key.
const OTHER_RECORD_BYTES: u64 = 128;

/// The longest stretch of dead records that a slice includes. Reading more costs as much as
/// starting another read.
const SLICE_GAP_BYTES_MAX: u64 = 32 << 10;

/// The number of stems after which a search stops, so that it cannot stall the raft loop.
const SEARCH_STEPS_MAX: usize = 1 << 16;

/// The most slices that a list reads at once, which limits how long it occupies the disk.
const SLICES_PER_READ_MAX: usize = 32;

/// The cost of visiting a part, in stems.
const SEARCH_STEPS_PER_PART: usize = 8;

/// Tells for each stem rank whether it belongs to the set.
type RankSet = [bool; PART_KEYS_MAX];

#[derive(Default)]
pub(super) struct LogPart {
    /// The offsets of the live values, ascending.
    pub(super) live_offsets: Vec<Offset>,
    /// The rank in `key_summary` of each live value's stem, or empty if the ranks are unknown. The
    /// active part has the indexes of its keys here instead.
    pub(super) stem_ranks: Vec<u8>,
    /// The estimated average size of the records in and between the values.
    pub(super) record_bytes: u64,
    pub(super) key_summary: KeyPrefixSummary,
}

impl LogPart {
    fn memory_bytes(&self) -> usize {
        PART_OVERHEAD_BYTES
            + self.key_summary.size_bytes()
            + size_of::<Offset>() * self.live_offsets.capacity()
            + self.stem_ranks.capacity()
    }

    fn live_offsets_from(&self, from: Offset) -> &[Offset] {
        &self.live_offsets[self.live_offsets.partition_point(|offset| *offset < from)..]
    }

    fn remove_value(&mut self, offset: Offset) {
        let index = self.live_offsets.binary_search(&offset);
        let index = index.expect("a live value is in its part");
        self.live_offsets.remove(index);
        if !self.stem_ranks.is_empty() {
            self.stem_ranks.remove(index);
        }
    }

    /// Returns the ranks of the stems that may be wanted, or `None` if no stem is.
    fn matching_ranks(&self, wanted: WantedKeys<'_>, steps: &mut usize) -> Option<RankSet> {
        let (summary, prefix) = (&self.key_summary, wanted.prefix);
        let bounded = summary.ranks_within_bounds(wanted, steps);
        if bounded.is_empty() || !summary.may_contain_prefix(prefix, steps) {
            return None;
        }
        let mut ranks = [false; PART_KEYS_MAX];
        if wanted.has_bounds() || !self.stem_ranks.is_empty() {
            let matching = summary.matching_ranks(prefix, steps);
            let both = matching.start.max(bounded.start)..matching.end.min(bounded.end);
            if both.is_empty() {
                return None;
            }
            // A merged part can have more stems, but has no ranks.
            ranks.get_mut(both).unwrap_or_default().fill(true);
        }
        Some(ranks)
    }

    /// Returns the offsets from `from` on of the live values whose stems may be among `ranks`.
    fn offsets_with_ranks(&self, from: Offset, ranks: RankSet) -> impl Iterator<Item = Offset> {
        let first = self.live_offsets.partition_point(|offset| *offset < from);
        let is_wanted = move |index: &usize| {
            let rank = self.stem_ranks.get(*index);
            rank.is_none_or(|rank| ranks[usize::from(*rank)])
        };
        let indexes = (first..self.live_offsets.len()).filter(is_wanted);
        indexes.map(|index| self.live_offsets[index])
    }
}

/// The next piece of the log that a list has to read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SliceToScan {
    pub start_offset: Offset,
    /// The estimated size of the piece.
    pub estimated_bytes: usize,
}

/// A slice to which a search is adding live values.
struct GrowingSlice {
    start_offset: Offset,
    end_offset: Offset,
    bytes: u64,
    value_count: usize,
}

impl GrowingSlice {
    fn empty_at(offset: Offset) -> Self {
        Self {
            start_offset: offset,
            end_offset: offset,
            bytes: 0,
            value_count: 0,
        }
    }

    /// Extends the slice over the value at `offset`. Returns `false` if another read should fetch
    /// that value instead.
    fn extend_to(&mut self, offset: Offset, record_bytes: u64, bytes_max: usize) -> bool {
        let gap_bytes = record_bytes.saturating_mul(offset.0.abs_diff(self.end_offset.0));
        let fits = gap_bytes <= SLICE_GAP_BYTES_MAX && self.bytes < bytes_max as u64;
        if fits {
            self.bytes += gap_bytes + record_bytes;
            self.end_offset = offset + 1;
            self.value_count += 1;
        }
        fits
    }
}

#[derive(Default)]
pub(super) struct LogPartIndex {
    /// The complete parts that are still needed, by their first offset.
    sealed_parts: BTreeMap<Offset, LogPart>,
    /// The memory of the complete parts.
    sealed_parts_memory_bytes: usize,
    base_memory_budget_bytes: usize,
    live_value_count: usize,
    /// The part that receives new values. It has `active_part_keys` instead of a summary.
    active_part: LogPart,
    active_part_start_offset: Offset,
    /// The offset after the newest value.
    active_part_end_offset: Offset,
    /// The estimated size of the active part in the log.
    active_part_bytes: u64,
    active_part_keys: KeyBuffer,
    /// The offset at which the sweep continues.
    next_sweep_offset: Offset,
    /// The memory that the current pass of the sweep has freed.
    bytes_freed_in_sweep: usize,
    /// The number of live values that a merged part may have, which keeps the sizes similar.
    merged_part_values_max: usize,
}

impl LogPartIndex {
    pub(super) fn new(base_memory_budget_bytes: usize) -> Self {
        Self {
            base_memory_budget_bytes,
            merged_part_values_max: 2,
            ..Self::default()
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.sealed_parts_memory_bytes
    }

    /// Adds the value at `offset`, which takes about `bytes` in the log.
    pub(super) fn add_value(&mut self, offset: Offset, stem: &[u8], bytes: u64) {
        let others = offset.0.abs_diff(self.active_part_end_offset.0);
        let gap_bytes = others.saturating_mul(OTHER_RECORD_BYTES);
        let is_complete = self.active_part_keys.len() == PART_KEYS_MAX
            || self.active_part_bytes.saturating_add(gap_bytes) >= PART_BYTES_MAX;
        if is_complete || self.active_part.live_offsets.is_empty() {
            self.start_part(offset);
        } else {
            self.active_part_bytes += gap_bytes;
        }
        self.active_part_end_offset = offset + 1;
        self.active_part_bytes += bytes;
        self.active_part.live_offsets.push(offset);
        let key_index = u8::try_from(self.active_part_keys.len()).expect("a full part is sealed");
        self.active_part.stem_ranks.push(key_index);
        self.active_part_keys.push(stem);
        self.live_value_count += 1;
    }

    /// Seals the active part, and starts an empty one at `start`.
    pub(super) fn start_part(&mut self, start: Offset) {
        if !self.active_part.live_offsets.is_empty() {
            let target_bytes =
                SUMMARY_BYTES_MIN + SUMMARY_BYTES_PER_KEY * self.active_part_keys.len();
            let mut ranks = [0; PART_KEYS_MAX];
            let keys = self.active_part_keys.iter();
            let key_summary = KeyPrefixSummary::with_ranks(keys, target_bytes, |key, rank| {
                ranks[key] = u8::try_from(rank).expect("no more stems than keys");
            });
            let key_indexes = self.active_part.stem_ranks.iter();
            let part = LogPart {
                live_offsets: self.active_part.live_offsets.clone(),
                stem_ranks: key_indexes.map(|key| ranks[usize::from(*key)]).collect(),
                record_bytes: self.active_part_record_bytes(),
                key_summary,
            };
            self.insert(self.active_part_start_offset, part);
        }
        self.active_part.live_offsets.clear();
        self.active_part.stem_ranks.clear();
        self.active_part_keys.clear();
        self.active_part_start_offset = start;
        self.active_part_end_offset = start;
        self.active_part_bytes = 0;
    }

    fn active_part_record_bytes(&self) -> u64 {
        let records = self.active_part_end_offset.0 - self.active_part_start_offset.0;
        self.active_part_bytes
            .div_ceil(records.max(1).unsigned_abs())
    }

    /// Forgets the value at `offset`, because it was overwritten, deleted or truncated.
    pub(super) fn remove_value(&mut self, offset: Offset) {
        self.live_value_count -= 1;
        if offset >= self.active_part_start_offset {
            return self.active_part.remove_value(offset);
        }
        let containing = self.sealed_parts.range_mut(..=offset).next_back();
        let (&start, part) = containing.expect("a live value has a part");
        part.remove_value(offset);
        if part.live_offsets.is_empty() {
            self.remove(start);
        }
    }

    /// Cuts the parts at `end`, after all values from there on have been removed.
    pub(super) fn truncate(&mut self, end: Offset) {
        self.active_part_start_offset = self.active_part_start_offset.min(end);
        self.active_part_end_offset = self.active_part_end_offset.min(end);
    }

    /// Returns the sealed parts that may have offsets from `from` on, with their first offsets.
    pub(super) fn sealed_parts_from(
        &self,
        from: Offset,
    ) -> impl Iterator<Item = (Offset, &LogPart)> {
        let containing = self.sealed_parts.range(..=from).next_back();
        let first = containing.map_or(from, |(start, _)| *start);
        let parts = self.sealed_parts.range(first..);
        parts.map(|(start, part)| (*start, part))
    }

    /// Adds a part of a saved index. The parts must not overlap.
    pub(super) fn add_saved_part(&mut self, start: Offset, part: LogPart) {
        self.live_value_count += part.live_offsets.len();
        self.insert(start, part);
    }

    /// Returns the offsets of the live values from `from` on, ascending.
    pub(super) fn live_offsets_from(&self, from: Offset) -> impl Iterator<Item = Offset> {
        let sealed = self.sealed_parts_from(from).map(|(_, part)| part);
        let parts = sealed.chain([&self.active_part]);
        parts.flat_map(move |part| part.live_offsets_from(from).iter().copied())
    }

    /// Returns the first slice at or after `from` that may have a wanted live value. The
    /// slice includes the further matches that follow closely and begin within `bytes_max`.
    pub(super) fn next_slice_to_scan(
        &self,
        from: Offset,
        wanted: WantedKeys<'_>,
        bytes_max: usize,
    ) -> Option<SliceToScan> {
        let found = self.find_slice(from, wanted, bytes_max, &mut 0);
        found.map(|slice| SliceToScan {
            start_offset: slice.start_offset,
            estimated_bytes: slice.bytes as usize,
        })
    }

    /// Returns the first slices within `offsets` that may have a wanted live value, about
    /// `bytes_max` in all. There is no such value before or between them.
    pub(super) fn next_ranges_to_scan(
        &self,
        mut offsets: Range<Offset>,
        mut wanted: WantedKeys<'_>,
        mut bytes_max: usize,
    ) -> Vec<Range<Offset>> {
        let mut ranges = Vec::new();
        let mut steps = 0;
        while ranges.len() < SLICES_PER_READ_MAX
            && let Some(slice) = self.find_slice(offsets.start, wanted, bytes_max, &mut steps)
            && slice.start_offset < slice.end_offset.min(offsets.end)
        {
            ranges.push(slice.start_offset..slice.end_offset.min(offsets.end));
            offsets.start = slice.end_offset;
            bytes_max = bytes_max.saturating_sub(slice.bytes as usize);
            wanted.count_max = wanted.count_max.map(|count| count - slice.value_count);
        }
        ranges
    }

    /// Searches like [`Self::next_slice_to_scan`], and adds its work to `steps`. The slice is empty
    /// if the search has run out of steps before it found a match, or if a limit is 0.
    fn find_slice(
        &self,
        from: Offset,
        wanted: WantedKeys<'_>,
        bytes_max: usize,
        steps: &mut usize,
    ) -> Option<GrowingSlice> {
        let active = (self.active_part_start_offset, &self.active_part);
        let mut found: Option<GrowingSlice> = None;
        'search: for (start, part) in self.sealed_parts_from(from).chain([active]) {
            // Most parts are only passed, and their offsets are not in the processor's cache.
            let first = if start >= from && !part.live_offsets.is_empty() {
                start
            } else if let Some(first) = part.live_offsets_from(from).first() {
                *first
            } else {
                continue;
            };
            *steps += SEARCH_STEPS_PER_PART;
            if *steps > SEARCH_STEPS_MAX {
                // The search continues after a minimal read, in a later iteration of the loop.
                found.get_or_insert(GrowingSlice::empty_at(first));
                break;
            }
            let (ranks, record_bytes) = if start == self.active_part_start_offset {
                (
                    self.matching_active_keys(wanted),
                    self.active_part_record_bytes(),
                )
            } else {
                (part.matching_ranks(wanted, steps), part.record_bytes)
            };
            if let Some(ranks) = ranks {
                for offset in part.offsets_with_ranks(from, ranks) {
                    let slice = found.get_or_insert(GrowingSlice::empty_at(offset));
                    if Some(slice.value_count) == wanted.count_max
                        || !slice.extend_to(offset, record_bytes, bytes_max)
                    {
                        break 'search;
                    }
                }
            } else if found.as_ref().is_some_and(|slice| {
                let gap = first.0.abs_diff(slice.end_offset.0);
                record_bytes.saturating_mul(gap) > SLICE_GAP_BYTES_MAX
            }) {
                break;
            }
        }
        found
    }

    /// Returns the indexes of the active part's keys that may be wanted, if any may.
    fn matching_active_keys(&self, wanted: WantedKeys<'_>) -> Option<RankSet> {
        let mut matches = [false; PART_KEYS_MAX];
        for (is_match, stem) in matches.iter_mut().zip(self.active_part_keys.iter()) {
            *is_match = wanted.may_begin_with(stem);
        }
        matches.contains(&true).then_some(matches)
    }

    /// Sweeps over the parts until their memory is within the budget. That always ends, because
    /// the shares of all parts add up to less.
    #[inline]
    pub(super) fn enforce_memory_budget(&mut self) {
        while self.sealed_parts_memory_bytes
            > self.base_memory_budget_bytes + MEMORY_BUDGET_BYTES_PER_KEY * self.live_value_count
        {
            self.shrink_next_part();
        }
    }

    #[cold]
    fn shrink_next_part(&mut self) {
        let mut parts = self.sealed_parts.range(self.next_sweep_offset..);
        let Some((&start, part)) = parts.next() else {
            if self.bytes_freed_in_sweep < self.base_memory_budget_bytes / 8 {
                self.merged_part_values_max = self.merged_part_values_max.saturating_mul(2);
            }
            self.next_sweep_offset = Offset(0);
            self.bytes_freed_in_sweep = 0;
            return;
        };
        self.next_sweep_offset = start + 1;
        let value_count = part.live_offsets.len();
        let fixed_share = self.base_memory_budget_bytes / 2 / self.sealed_parts.len();
        if part.memory_bytes() <= fixed_share + MEMORY_BUDGET_BYTES_PER_KEY * value_count {
            return;
        }
        let before = self.sealed_parts_memory_bytes;
        if part.live_offsets.capacity() > value_count {
            let mut part = self.remove(start);
            part.live_offsets.shrink_to_fit();
            part.stem_ranks.shrink_to_fit();
            self.insert(start, part);
        } else if !part.stem_ranks.is_empty() {
            // The next step changes the stems, so the ranks would become wrong.
            let mut part = self.remove(start);
            part.stem_ranks = Vec::new();
            self.insert(start, part);
        } else if part.key_summary.size_without_common_prefix() > SUMMARY_BYTES_MIN {
            let mut part = self.remove(start);
            part.key_summary = part.key_summary.coarsen_to_half_size();
            self.insert(start, part);
        } else if let Some((&next_start, next)) = parts.next()
            && value_count + next.live_offsets.len() <= self.merged_part_values_max
        {
            self.merge_parts(start, next_start);
        }
        self.bytes_freed_in_sweep += before.saturating_sub(self.sealed_parts_memory_bytes);
    }

    fn merge_parts(&mut self, first_start: Offset, second_start: Offset) {
        let first = self.remove(first_start);
        let second = self.remove(second_start);
        let merged = LogPart {
            live_offsets: [first.live_offsets, second.live_offsets].concat(),
            stem_ranks: Vec::new(),
            record_bytes: first.record_bytes.midpoint(second.record_bytes),
            key_summary: first.key_summary.union(&second.key_summary),
        };
        self.insert(first_start, merged);
    }

    fn insert(&mut self, start: Offset, part: LogPart) {
        self.sealed_parts_memory_bytes += part.memory_bytes();
        let replaced = self.sealed_parts.insert(start, part);
        assert!(replaced.is_none(), "two parts begin at {start}");
    }

    fn remove(&mut self, start: Offset) -> LogPart {
        let part = self.sealed_parts.remove(&start).expect("the part exists");
        self.sealed_parts_memory_bytes -= part.memory_bytes();
        part
    }
}
