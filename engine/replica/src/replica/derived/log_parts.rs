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

use super::key_summary::{KeyBuffer, KeySummary};
use quorate_raft::Offset;
use std::collections::BTreeMap;
use std::ops::Range;

/// The number of keys, and the size in the log, at which a part is complete.
const PART_KEYS_MAX: usize = 256;
const PART_BYTES_MAX: u64 = 128 << 10;

/// The memory budget for each live key.
const BYTES_PER_KEY: usize = 15;

/// The memory budget that does not depend on the number of keys.
pub(super) const FIXED_BYTES: usize = 4 << 20;

/// The memory of a part without its summary, in a half-empty node of the tree.
const PART_OVERHEAD_BYTES: usize = 224;

/// The size of a new summary for each key. The rest of the budget pays for the overhead.
const STEM_BYTES: usize = 12;

/// The size below which a summary is not coarsened.
const SUMMARY_BYTES_MIN: usize = 192;

/// The assumed size of a record without a key.
const KEYLESS_RECORD_BYTES: u64 = 128;

/// The number of stems after which a search stops, so that it cannot stall the raft loop.
const SEARCH_STEPS_MAX: usize = 1 << 16;

/// The cost of visiting a part, in stems.
const STEPS_PER_PART: usize = 8;

#[derive(Default)]
struct Part {
    /// The offset after the part's last keyed record.
    end: Offset,
    /// The estimated byte positions in the log.
    positions: Range<u64>,
    live_values: usize,
    tombstones: usize,
    summary: KeySummary,
}

impl Part {
    fn is_needed(&self) -> bool {
        self.live_values + self.tombstones > 0
    }

    fn memory(&self) -> usize {
        PART_OVERHEAD_BYTES + self.summary.bytes()
    }

    fn count_of(&mut self, has_value: bool) -> &mut usize {
        if has_value {
            &mut self.live_values
        } else {
            &mut self.tombstones
        }
    }
}

/// The next piece of the log that a list has to read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NeededSlice {
    pub start: Offset,
    /// The estimated size of the piece.
    pub bytes: usize,
}

#[derive(Default)]
pub(super) struct LogParts {
    /// The complete parts that are still needed, by their first offset.
    sealed: BTreeMap<Offset, Part>,
    /// The memory of the complete parts.
    memory: usize,
    fixed_bytes: usize,
    live_values: usize,
    /// The part that receives new records. It has `open_keys` instead of a summary.
    open: Part,
    open_start: Offset,
    open_keys: KeyBuffer,
    /// The offset at which the sweep continues.
    sweep_from: Offset,
    /// The memory that the current pass of the sweep has freed.
    freed_by_pass: usize,
    /// The largest size in the log that a merged part may have, which keeps the sizes similar.
    merged_bytes_max: u64,
}

impl LogParts {
    pub(super) fn new(fixed_bytes: usize) -> Self {
        Self {
            fixed_bytes,
            merged_bytes_max: PART_BYTES_MAX,
            ..Self::default()
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.memory
    }

    /// Adds the keyed record at `offset`, which takes about `bytes` in the log.
    pub(super) fn push(&mut self, offset: Offset, stem: &[u8], has_value: bool, bytes: u64) {
        // The gap of a restore would overflow the positions.
        let keyless = (offset.0 - self.open.end.0).clamp(0, 1 << 24);
        let position = self.open.positions.end + keyless.unsigned_abs() * KEYLESS_RECORD_BYTES;
        let is_complete = self.open_keys.len() == PART_KEYS_MAX
            || position - self.open.positions.start >= PART_BYTES_MAX;
        if is_complete || !self.open.is_needed() {
            self.seal();
            self.open_start = offset;
            self.open.positions.start = position;
        }
        self.open.end = offset + 1;
        self.open.positions.end = position + bytes;
        *self.open.count_of(has_value) += 1;
        self.live_values += usize::from(has_value);
        self.open_keys.push(stem);
    }

    fn seal(&mut self) {
        let mut part = std::mem::take(&mut self.open);
        if part.is_needed() {
            let target_bytes = SUMMARY_BYTES_MIN + STEM_BYTES * self.open_keys.len();
            part.summary = KeySummary::new(self.open_keys.iter(), target_bytes);
            self.insert(self.open_start, part);
        }
        self.open_keys.clear();
    }

    /// Stops counting the record at `offset`, because it was overwritten or truncated.
    pub(super) fn remove_record(&mut self, offset: Offset, has_value: bool) {
        self.live_values -= usize::from(has_value);
        if offset >= self.open_start {
            *self.open.count_of(has_value) -= 1;
            return;
        }
        let containing = self.sealed.range_mut(..=offset).next_back();
        let (&start, part) = containing.expect("a counted record has a part");
        *part.count_of(has_value) -= 1;
        if !part.is_needed() {
            self.remove(start);
        }
    }

    /// Cuts the parts at `end`, after all records from there on have been discounted.
    pub(super) fn truncate(&mut self, end: Offset) {
        self.open_start = self.open_start.min(end);
        self.open.end = self.open.end.min(end);
        if let Some(last) = self.sealed.values_mut().next_back() {
            last.end = last.end.min(end);
        }
    }

    /// Returns the first slice at or after `from` that may have a live value or a tombstone with
    /// `prefix`. The slice includes the further matches that begin within `bytes_max`.
    pub(super) fn next_slice(
        &self,
        from: Offset,
        prefix: &[u8],
        bytes_max: usize,
    ) -> Option<NeededSlice> {
        let containing = self.sealed.range(..=from).next_back();
        let sealed = self.sealed.range(containing.map_or(from, |part| *part.0)..);
        let open = Some((&self.open_start, &self.open)).filter(|_| self.open.is_needed());
        let mut found: Option<(Offset, Range<u64>)> = None;
        let mut steps = 0;
        for (&start, part) in sealed.chain(open).filter(|(_, part)| part.end > from) {
            if let Some((_, positions)) = &found
                && part.positions.start - positions.start >= bytes_max as u64
            {
                break;
            }
            steps += STEPS_PER_PART;
            if steps > SEARCH_STEPS_MAX {
                // The search continues after a minimal read, in a later iteration of the loop.
                found.get_or_insert((start, 0..0));
                break;
            }
            let may_match = if start == self.open_start {
                let mut stems = self.open_keys.iter();
                stems.any(|stem| stem.starts_with(prefix) || prefix.starts_with(stem))
            } else {
                part.summary.may_match(prefix, &mut steps)
            };
            if may_match {
                let (_, positions) = found.get_or_insert((start, part.positions.clone()));
                positions.end = part.positions.end;
            }
        }
        found.map(|(start, positions)| NeededSlice {
            start: start.max(from),
            bytes: (positions.end - positions.start) as usize,
        })
    }

    /// Sweeps over the parts until their memory is within the budget. That always ends, because
    /// the shares of all parts add up to less.
    #[inline]
    pub(super) fn limit_memory(&mut self) {
        while self.memory > self.fixed_bytes + BYTES_PER_KEY * self.live_values {
            self.sweep_next_part();
        }
    }

    #[cold]
    fn sweep_next_part(&mut self) {
        let mut parts = self.sealed.range(self.sweep_from..);
        let Some((&start, part)) = parts.next() else {
            if self.freed_by_pass < self.fixed_bytes / 8 {
                self.merged_bytes_max = self.merged_bytes_max.saturating_mul(2);
            }
            self.sweep_from = Offset(0);
            self.freed_by_pass = 0;
            return;
        };
        self.sweep_from = start + 1;
        let fixed_share = self.fixed_bytes / 2 / self.sealed.len();
        if part.memory() <= fixed_share + BYTES_PER_KEY * part.live_values {
            return;
        }
        let before = self.memory;
        if part.summary.reducible_bytes() > SUMMARY_BYTES_MIN {
            let mut part = self.remove(start);
            part.summary = part.summary.halved();
            self.insert(start, part);
        } else if let Some((&next_start, next)) = parts.next()
            && next.positions.end - part.positions.start <= self.merged_bytes_max
        {
            self.merge(start, next_start);
        }
        self.freed_by_pass += before.saturating_sub(self.memory);
    }

    fn merge(&mut self, first_start: Offset, second_start: Offset) {
        let first = self.remove(first_start);
        let second = self.remove(second_start);
        let merged = Part {
            end: second.end,
            positions: first.positions.start..second.positions.end,
            live_values: first.live_values + second.live_values,
            tombstones: first.tombstones + second.tombstones,
            summary: first.summary.union(&second.summary),
        };
        self.insert(first_start, merged);
    }

    fn insert(&mut self, start: Offset, part: Part) {
        self.memory += part.memory();
        let replaced = self.sealed.insert(start, part);
        assert!(replaced.is_none(), "two parts begin at {start}");
    }

    fn remove(&mut self, start: Offset) -> Part {
        let part = self.sealed.remove(&start).expect("the part exists");
        self.memory -= part.memory();
        part
    }
}
