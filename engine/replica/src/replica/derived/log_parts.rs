//! Tells a list of keys which parts of the log it has to read.
//!
//! The keyed records are divided into parts of consecutive offsets. Each part counts its live
//! values and its tombstones, and has a summary of their keys (`key_summary.rs`). A list reads a
//! part only if the summary may match its prefix. A part whose values have all been overwritten is
//! forgotten. The client then reads on to the latest offset without skipping, so that it receives
//! the records that replaced the skipped ones. Tombstones always count, because a list may have
//! read the deleted value next to a live one.
//!
//! A summary may cover more keys than its part has, so neither a truncation nor an overwrite has to
//! change it. Memory is bounded by the number of live keys instead of the length of the log. Above
//! that budget, a sweep coarsens the summaries of the parts with too few live values, and merges
//! such parts with their successors.

use super::key_summary::{KeyBuffer, KeyPrefixSummary};
use quorate_raft::Offset;
use std::collections::BTreeMap;
use std::ops::Range;

/// The number of keys, and the size in the log, at which a part is complete.
const PART_KEYS_MAX: usize = 256;
const PART_BYTES_MAX: u64 = 128 << 10;

/// The memory budget for each live key.
const MEMORY_BUDGET_BYTES_PER_KEY: usize = 15;

/// The memory budget that does not depend on the number of keys.
pub(super) const BASE_MEMORY_BUDGET_BYTES: usize = 4 << 20;

/// The memory of a part without its summary, in a half-empty node of the tree.
const PART_OVERHEAD_BYTES: usize = 224;

/// The size of a new summary for each key. The rest of the budget pays for the overhead.
const SUMMARY_BYTES_PER_KEY: usize = 12;

/// The size below which a summary is not coarsened.
const SUMMARY_BYTES_MIN: usize = 192;

/// The assumed size of a record without a key.
const KEYLESS_RECORD_BYTES: u64 = 128;

/// The number of stems after which a search stops, so that it cannot stall the raft loop.
const SEARCH_STEPS_MAX: usize = 1 << 16;

/// The cost of visiting a part, in stems.
const SEARCH_STEPS_PER_PART: usize = 8;

#[derive(Default)]
struct LogPart {
    /// The offset after the part's last keyed record.
    end_offset: Offset,
    /// The estimated byte positions in the log.
    byte_range: Range<u64>,
    live_value_count: usize,
    tombstone_count: usize,
    key_summary: KeyPrefixSummary,
}

impl LogPart {
    fn has_values_or_tombstones(&self) -> bool {
        self.live_value_count + self.tombstone_count > 0
    }

    fn memory_bytes(&self) -> usize {
        PART_OVERHEAD_BYTES + self.key_summary.size_bytes()
    }

    fn record_counter_mut(&mut self, has_value: bool) -> &mut usize {
        if has_value {
            &mut self.live_value_count
        } else {
            &mut self.tombstone_count
        }
    }
}

/// The next piece of the log that a list has to read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SliceToScan {
    pub start_offset: Offset,
    /// The estimated size of the piece.
    pub estimated_bytes: usize,
}

#[derive(Default)]
pub(super) struct LogPartIndex {
    /// The complete parts that are still needed, by their first offset.
    sealed_parts: BTreeMap<Offset, LogPart>,
    /// The memory of the complete parts.
    sealed_parts_memory_bytes: usize,
    base_memory_budget_bytes: usize,
    live_value_count: usize,
    /// The part that receives new records. It has `active_part_keys` instead of a summary.
    active_part: LogPart,
    active_part_start_offset: Offset,
    active_part_keys: KeyBuffer,
    /// The offset at which the sweep continues.
    next_sweep_offset: Offset,
    /// The memory that the current pass of the sweep has freed.
    bytes_freed_in_sweep: usize,
    /// The largest size in the log that a merged part may have, which keeps the sizes similar.
    merged_part_bytes_max: u64,
}

impl LogPartIndex {
    pub(super) fn new(base_memory_budget_bytes: usize) -> Self {
        Self {
            base_memory_budget_bytes,
            merged_part_bytes_max: PART_BYTES_MAX,
            ..Self::default()
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.sealed_parts_memory_bytes
    }

    /// Adds the keyed record at `offset`, which takes about `bytes` in the log.
    pub(super) fn add_record(&mut self, offset: Offset, stem: &[u8], has_value: bool, bytes: u64) {
        // The gap of a restore would overflow the positions.
        let keyless = (offset.0 - self.active_part.end_offset.0).clamp(0, 1 << 24);
        let position =
            self.active_part.byte_range.end + keyless.unsigned_abs() * KEYLESS_RECORD_BYTES;
        let is_complete = self.active_part_keys.len() == PART_KEYS_MAX
            || position - self.active_part.byte_range.start >= PART_BYTES_MAX;
        if is_complete || !self.active_part.has_values_or_tombstones() {
            self.seal_active_part();
            self.active_part_start_offset = offset;
            self.active_part.byte_range.start = position;
        }
        self.active_part.end_offset = offset + 1;
        self.active_part.byte_range.end = position + bytes;
        *self.active_part.record_counter_mut(has_value) += 1;
        self.live_value_count += usize::from(has_value);
        self.active_part_keys.push(stem);
    }

    fn seal_active_part(&mut self) {
        let mut part = std::mem::take(&mut self.active_part);
        if part.has_values_or_tombstones() {
            let target_bytes =
                SUMMARY_BYTES_MIN + SUMMARY_BYTES_PER_KEY * self.active_part_keys.len();
            part.key_summary = KeyPrefixSummary::new(self.active_part_keys.iter(), target_bytes);
            self.insert(self.active_part_start_offset, part);
        }
        self.active_part_keys.clear();
    }

    /// Stops counting the record at `offset`, because it was overwritten or truncated.
    pub(super) fn remove_record(&mut self, offset: Offset, has_value: bool) {
        self.live_value_count -= usize::from(has_value);
        if offset >= self.active_part_start_offset {
            *self.active_part.record_counter_mut(has_value) -= 1;
            return;
        }
        let containing = self.sealed_parts.range_mut(..=offset).next_back();
        let (&start, part) = containing.expect("a counted record has a part");
        *part.record_counter_mut(has_value) -= 1;
        if !part.has_values_or_tombstones() {
            self.remove(start);
        }
    }

    /// Cuts the parts at `end`, after all records from there on have been discounted.
    pub(super) fn truncate(&mut self, end: Offset) {
        self.active_part_start_offset = self.active_part_start_offset.min(end);
        self.active_part.end_offset = self.active_part.end_offset.min(end);
        if let Some(last) = self.sealed_parts.values_mut().next_back() {
            last.end_offset = last.end_offset.min(end);
        }
    }

    /// Returns the first slice at or after `from` that may have a live value or a tombstone with
    /// `prefix`. The slice includes the further matches that begin within `bytes_max`.
    pub(super) fn next_slice_to_scan(
        &self,
        from: Offset,
        prefix: &[u8],
        bytes_max: usize,
    ) -> Option<SliceToScan> {
        let containing = self.sealed_parts.range(..=from).next_back();
        let sealed = self
            .sealed_parts
            .range(containing.map_or(from, |part| *part.0)..);
        let open = Some((&self.active_part_start_offset, &self.active_part))
            .filter(|_| self.active_part.has_values_or_tombstones());
        let mut found: Option<(Offset, Range<u64>)> = None;
        let mut steps = 0;
        for (&start, part) in sealed
            .chain(open)
            .filter(|(_, part)| part.end_offset > from)
        {
            if let Some((_, positions)) = &found
                && part.byte_range.start - positions.start >= bytes_max as u64
            {
                break;
            }
            steps += SEARCH_STEPS_PER_PART;
            if steps > SEARCH_STEPS_MAX {
                // The search continues after a minimal read, in a later iteration of the loop.
                found.get_or_insert((start, 0..0));
                break;
            }
            let may_match = if start == self.active_part_start_offset {
                let mut stems = self.active_part_keys.iter();
                stems.any(|stem| stem.starts_with(prefix) || prefix.starts_with(stem))
            } else {
                part.key_summary.may_contain_prefix(prefix, &mut steps)
            };
            if may_match {
                let (_, positions) = found.get_or_insert((start, part.byte_range.clone()));
                positions.end = part.byte_range.end;
            }
        }
        found.map(|(start, positions)| SliceToScan {
            start_offset: start.max(from),
            estimated_bytes: (positions.end - positions.start) as usize,
        })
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
                self.merged_part_bytes_max = self.merged_part_bytes_max.saturating_mul(2);
            }
            self.next_sweep_offset = Offset(0);
            self.bytes_freed_in_sweep = 0;
            return;
        };
        self.next_sweep_offset = start + 1;
        let fixed_share = self.base_memory_budget_bytes / 2 / self.sealed_parts.len();
        if part.memory_bytes() <= fixed_share + MEMORY_BUDGET_BYTES_PER_KEY * part.live_value_count
        {
            return;
        }
        let before = self.sealed_parts_memory_bytes;
        if part.key_summary.size_without_common_prefix() > SUMMARY_BYTES_MIN {
            let mut part = self.remove(start);
            part.key_summary = part.key_summary.coarsen_to_half_size();
            self.insert(start, part);
        } else if let Some((&next_start, next)) = parts.next()
            && next.byte_range.end - part.byte_range.start <= self.merged_part_bytes_max
        {
            self.merge_parts(start, next_start);
        }
        self.bytes_freed_in_sweep += before.saturating_sub(self.sealed_parts_memory_bytes);
    }

    fn merge_parts(&mut self, first_start: Offset, second_start: Offset) {
        let first = self.remove(first_start);
        let second = self.remove(second_start);
        let merged = LogPart {
            end_offset: second.end_offset,
            byte_range: first.byte_range.start..second.byte_range.end,
            live_value_count: first.live_value_count + second.live_value_count,
            tombstone_count: first.tombstone_count + second.tombstone_count,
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
