//! A small, lossy set of keys that tells whether any of them may begin with a prefix.
//!
//! The summary keeps a *stem* of each key: the bytes that distinguish the key from its neighbours
//! in sorted order, and a few more. A stem stands for every key that begins with it, so a shorter
//! stem can cause a false match, but never a false miss. The stems are front-coded: each stores the
//! length that it shares with the previous one, and only its remaining bytes. A long common prefix
//! therefore costs its length once, and random keys behind it remain distinct.

use super::wanted_keys::WantedKeys;
use bytes::{Buf, BufMut};
use std::ops::Range;

/// The numbers of bytes that a stem may keep beyond its distinguishing byte, in order of
/// preference.
const EXTRA_PREFIX_LENGTH_CHOICES: [usize; 5] = [64, 16, 7, 3, 1];

/// The bit that marks the first byte of a two-byte length.
const TWO_BYTE_LENGTH_FLAG: u8 = 0x80;

/// The number of places in a summary to which a search can jump.
const RESTART_POINT_COUNT: usize = 7;

#[derive(Default)]
pub(super) struct KeyPrefixSummary {
    /// The sorted stems, none of which is a prefix of another.
    encoded_prefixes: Box<[u8]>,
    /// The length of the prefix that all stems share.
    common_prefix_length: usize,
    /// The positions of evenly spaced stems that share only the common prefix with the previous
    /// stem. An unused entry is 0.
    restart_point_positions: [u16; RESTART_POINT_COUNT],
    /// The byte after the common prefix in each of those stems.
    restart_point_first_bytes: [u8; RESTART_POINT_COUNT],
}

impl KeyPrefixSummary {
    /// Summarizes `keys` with the longest stems that fit in about `target_bytes`.
    pub(super) fn new<'a>(keys: impl Iterator<Item = &'a [u8]>, target_bytes: usize) -> Self {
        Self::with_ranks(keys, target_bytes, |_, _| {})
    }

    /// Summarizes like [`Self::new`]. Calls `on_rank` with the index of each key and the *rank* of
    /// its stem, which is the number of stems that sort before it.
    pub(super) fn with_ranks<'a>(
        keys: impl Iterator<Item = &'a [u8]>,
        target_bytes: usize,
        mut on_rank: impl FnMut(usize, usize),
    ) -> Self {
        let (keys, common_length) = sort_keys(keys);
        let mut stems: Vec<KeyToEncode> = Vec::with_capacity(keys.len());
        for (_, key, index) in keys {
            let mut prefix_shared_with_previous = 0;
            if let Some(last) = stems.last_mut() {
                prefix_shared_with_previous = common_prefix_length(last.key, key);
                if prefix_shared_with_previous == last.key.len() {
                    on_rank(index, stems.len() - 1);
                    continue;
                }
                last.longest_shared_prefix_len = last
                    .longest_shared_prefix_len
                    .max(prefix_shared_with_previous);
            }
            on_rank(index, stems.len());
            stems.push(KeyToEncode {
                key,
                prefix_shared_with_previous,
                longest_shared_prefix_len: prefix_shared_with_previous.max(common_length),
            });
        }
        let mean = stems
            .iter()
            .map(|stem| stem.longest_shared_prefix_len)
            .sum::<usize>()
            / stems.len().max(1);
        let mut extra = 0;
        let mut size = 0;
        for candidate in EXTRA_PREFIX_LENGTH_CHOICES {
            extra = candidate;
            let suffixes = stems.iter().map(|stem| stem.suffix_to_store(extra, mean));
            size = suffixes.map(|suffix| 2 + suffix.len()).sum();
            if size <= common_length + target_bytes {
                break;
            }
        }
        let mut encoded = Vec::with_capacity(size);
        let mut restart_point_positions = [0; RESTART_POINT_COUNT];
        let mut restart_point_first_bytes = [0; RESTART_POINT_COUNT];
        let mut restarts = 0;
        for (index, stem) in stems.iter().enumerate() {
            let suffix = stem.suffix_to_store(extra, mean);
            if index * (RESTART_POINT_COUNT + 1) >= (restarts + 1) * stems.len()
                && stem.prefix_shared_with_previous == common_length
                && let Ok(position) = u16::try_from(encoded.len())
            {
                restart_point_positions[restarts] = position;
                restart_point_first_bytes[restarts] = suffix[0];
                restarts += 1;
            }
            write_length(&mut encoded, stem.prefix_shared_with_previous);
            write_length(&mut encoded, suffix.len());
            encoded.extend_from_slice(suffix);
        }
        Self {
            encoded_prefixes: encoded.into(),
            common_prefix_length: common_length,
            restart_point_positions,
            restart_point_first_bytes,
        }
    }

    /// Appends the summary to a saved index.
    pub(super) fn write_to(&self, out: &mut Vec<u8>) {
        for length in [self.encoded_prefixes.len(), self.common_prefix_length] {
            out.put_u32(u32::try_from(length).expect("a small summary"));
        }
        for position in self.restart_point_positions {
            out.put_u16(position);
        }
        out.put_slice(&self.restart_point_first_bytes);
        out.put_slice(&self.encoded_prefixes);
    }

    /// Reads what [`Self::write_to`] has written.
    pub(super) fn read_from(input: &mut &[u8]) -> Option<Self> {
        let length = input.try_get_u32().ok()? as usize;
        let mut summary = Self {
            common_prefix_length: input.try_get_u32().ok()? as usize,
            ..Self::default()
        };
        for position in &mut summary.restart_point_positions {
            *position = input.try_get_u16().ok()?;
        }
        input
            .try_copy_to_slice(&mut summary.restart_point_first_bytes)
            .ok()?;
        summary.encoded_prefixes = input.split_off(..length)?.into();
        let mut positions = summary.restart_point_positions.into_iter();
        let is_inside = summary.common_prefix_length <= length
            && positions.all(|position| usize::from(position) <= length);
        is_inside.then_some(summary)
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.encoded_prefixes.len()
    }

    /// Returns the size without the common prefix, which [`Self::coarsen_to_half_size`] keeps.
    pub(super) fn size_without_common_prefix(&self) -> usize {
        self.encoded_prefixes.len() - self.common_prefix_length
    }

    /// Returns whether a key may begin with `prefix`, and adds the examined stems to `steps`.
    pub(super) fn may_contain_prefix(&self, prefix: &[u8], steps: &mut usize) -> bool {
        // The first stem has the common prefix, so it is never skipped.
        let restart = self.find_restart_point(prefix);
        let first = self.entries(0).take(usize::from(restart > 0));
        self.skip_through_first_match(first.chain(self.entries(restart)), prefix, steps)
    }

    /// Returns the ranks of the stems whose keys may begin with `prefix`. This is slower than
    /// [`Self::may_contain_prefix`], because a jump to a restart point would lose count.
    pub(super) fn matching_ranks(&self, prefix: &[u8], steps: &mut usize) -> Range<usize> {
        let mut entries = self.entries(0);
        let mut examined = 0;
        if !self.skip_through_first_match(&mut entries, prefix, &mut examined) {
            return 0..0;
        }
        let further = entries.take_while(|(shared, _)| *shared >= prefix.len());
        let ranks = examined - 1..examined + further.count();
        *steps += ranks.end;
        ranks
    }

    /// Returns the ranks of the stems whose keys may lie between the bounds of `wanted`.
    pub(super) fn ranks_within_bounds(
        &self,
        wanted: WantedKeys<'_>,
        steps: &mut usize,
    ) -> Range<usize> {
        let start = (wanted.after_key).map_or(0, |after| self.find_rank(after, steps).0);
        let end_key = wanted.end_key.filter(|_| start < usize::MAX);
        let end = end_key.map_or(usize::MAX, |end| {
            let (rank, is_start_of_key) = self.find_rank(end, steps);
            rank + usize::from(is_start_of_key)
        });
        start..end
    }

    /// Returns the rank of the first stem whose keys are not all below `key`, or `usize::MAX`, and
    /// whether `key` begins with that stem. If keys are written in order, the common prefix alone
    /// decides this for nearly all summaries.
    fn find_rank(&self, key: &[u8], steps: &mut usize) -> (usize, bool) {
        // The previous stem sorts before the key, and shares this many bytes with it.
        let mut matched = 0;
        for (rank, (shared, suffix)) in self.entries(0).enumerate() {
            *steps += 1;
            if shared > matched {
                continue;
            }
            if shared < matched {
                return (rank, false);
            }
            let more = common_prefix_length(suffix, &key[matched..]);
            matched += more;
            if more == suffix.len() || key.get(matched) < Some(&suffix[more]) {
                return (rank, more == suffix.len());
            }
            if matched < self.common_prefix_length {
                break;
            }
        }
        (usize::MAX, false)
    }

    /// Returns whether one of `entries` matches `prefix`, and adds the consumed ones to `steps`.
    fn skip_through_first_match<'a>(
        &self,
        entries: impl Iterator<Item = (usize, &'a [u8])>,
        prefix: &[u8],
        steps: &mut usize,
    ) -> bool {
        // The previous stem sorts before the prefix, and shares this many bytes with it.
        let mut matched = 0;
        for (shared, suffix) in entries {
            *steps += 1;
            if shared > matched {
                continue;
            }
            if shared < matched {
                return false;
            }
            let more = common_prefix_length(suffix, &prefix[matched..]);
            matched += more;
            if more == suffix.len() || matched == prefix.len() {
                return true;
            }
            if suffix[more] > prefix[matched] || matched < self.common_prefix_length {
                return false;
            }
        }
        false
    }

    /// Returns the position of the last restart point before which no stem matches `prefix`.
    fn find_restart_point(&self, prefix: &[u8]) -> usize {
        let wanted = prefix.get(self.common_prefix_length).copied();
        let mut points = self
            .restart_point_positions
            .into_iter()
            .zip(self.restart_point_first_bytes);
        let last = points.rfind(|&(position, byte)| position > 0 && Some(byte) <= wanted);
        last.map_or(0, |(position, _)| position.into())
    }

    /// Returns a summary of the keys of both.
    pub(super) fn union(&self, other: &Self) -> Self {
        let mut stems = KeyBuffer::default();
        self.decode_into(&mut stems);
        other.decode_into(&mut stems);
        Self::new(stems.iter(), self.size_bytes() + other.size_bytes())
    }

    /// Returns a coarser summary of the same keys, with at most half the size or half the stems.
    pub(super) fn coarsen_to_half_size(&self) -> Self {
        let target_bytes = self.size_without_common_prefix() / 2;
        let mut buffer = KeyBuffer::default();
        self.decode_into(&mut buffer);
        let shortened = Self::new(buffer.iter(), target_bytes);
        if shortened.size_without_common_prefix() <= target_bytes {
            return shortened;
        }
        let stems: Vec<_> = buffer.iter().collect();
        let mut fewer = Vec::with_capacity(stems.len() / 2);
        coarsen_prefixes(&stems, stems.len().div_ceil(2), &mut fewer);
        Self::new(fewer.into_iter(), target_bytes)
    }

    /// Returns each stem from `position` on as its length in common with the previous one, and its
    /// remaining bytes.
    fn entries(&self, position: usize) -> impl Iterator<Item = (usize, &[u8])> {
        let mut rest = &self.encoded_prefixes[position..];
        std::iter::from_fn(move || {
            let shared = read_length(&mut rest)?;
            let length = read_length(&mut rest)?;
            Some((shared, rest.split_off(..length)?))
        })
    }

    fn decode_into(&self, stems: &mut KeyBuffer) {
        let mut stem = Vec::new();
        for (shared, suffix) in self.entries(0) {
            stem.truncate(shared);
            stem.extend_from_slice(suffix);
            stems.push(&stem);
        }
    }
}

/// A list of keys in one reusable allocation.
#[derive(Default)]
pub(super) struct KeyBuffer {
    bytes: Vec<u8>,
    lengths: Vec<usize>,
}

impl KeyBuffer {
    pub(super) fn push(&mut self, key: &[u8]) {
        self.bytes.extend_from_slice(key);
        self.lengths.push(key.len());
    }

    pub(super) fn len(&self) -> usize {
        self.lengths.len()
    }

    pub(super) fn clear(&mut self) {
        self.bytes.clear();
        self.lengths.clear();
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut end = 0;
        self.lengths.iter().map(move |length| {
            end += length;
            &self.bytes[end - length..end]
        })
    }
}

/// A key that is about to be encoded.
struct KeyToEncode<'a> {
    key: &'a [u8],
    /// The length that the key shares with the previous one.
    prefix_shared_with_previous: usize,
    /// The greatest length that the key shares with either neighbour.
    longest_shared_prefix_len: usize,
}

impl KeyToEncode<'_> {
    /// Returns the bytes to store. A key that differs from the others much earlier than the `mean`
    /// belongs to a rare family of keys, and is worth more bytes.
    fn suffix_to_store(&self, extra: usize, mean: usize) -> &[u8] {
        let is_outlier = 4 * self.longest_shared_prefix_len < mean.saturating_sub(1);
        let extra = if is_outlier { 8 * extra } else { extra };
        &self.key[self.prefix_shared_with_previous
            ..self
                .key
                .len()
                .min(self.longest_shared_prefix_len + 1 + extra)]
    }
}

/// A key, after the eight bytes that follow the common prefix of all keys, and before its index in
/// the input. Those bytes decide most comparisons.
type SortedKey<'a> = (u64, &'a [u8], usize);

/// Sorts `keys`, and returns the length of their common prefix.
fn sort_keys<'a>(keys: impl Iterator<Item = &'a [u8]>) -> (Vec<SortedKey<'a>>, usize) {
    let mut keys: Vec<_> = keys
        .enumerate()
        .map(|(index, key)| (0, key, index))
        .collect();
    let mut common = keys.first().map_or(&[][..], |(_, key, _)| key);
    for (_, key, _) in &keys {
        common = &common[..common_prefix_length(common, key)];
    }
    for (head, key, _) in &mut keys {
        let bytes = key[common.len()..].iter().zip((0..8).rev());
        *head = bytes.fold(0, |head, (byte, at)| head | u64::from(*byte) << (8 * at));
    }
    keys.sort_unstable_by_key(|(head, ..)| *head);
    for equal_heads in keys.chunk_by_mut(|left, right| left.0 == right.0) {
        equal_heads.sort_unstable();
    }
    (keys, common.len())
}

/// Covers the sorted `stems` with at most `count_max` shorter ones. Each branch of their trie gets
/// the same allowance, so large families of keys lose their details before small ones do.
fn coarsen_prefixes<'a>(stems: &[&'a [u8]], count_max: usize, out: &mut Vec<&'a [u8]>) {
    if stems.len() <= count_max {
        return out.extend_from_slice(stems);
    }
    let depth = common_prefix_length(stems[0], stems[stems.len() - 1]);
    let branches = stems.chunk_by(|left, right| left[depth] == right[depth]);
    let mut sizes: Vec<_> = branches.clone().map(<[_]>::len).collect();
    if sizes.len() > count_max {
        return out.push(&stems[0][..depth]);
    }
    sizes.sort_unstable();
    let mut unassigned = count_max;
    let mut allowance = 1;
    for (index, &size) in sizes.iter().enumerate() {
        allowance = unassigned / (sizes.len() - index);
        if size > allowance {
            break;
        }
        unassigned -= size;
    }
    for branch in branches {
        coarsen_prefixes(branch, allowance, out);
    }
}

/// Returns the length of the longest common prefix.
fn common_prefix_length(left: &[u8], right: &[u8]) -> usize {
    let words = left.as_chunks::<8>().0.iter().zip(right.as_chunks::<8>().0);
    let start = 8 * words.take_while(|(left, right)| left == right).count();
    let bytes = left[start..].iter().zip(&right[start..]);
    start + bytes.take_while(|(left, right)| left == right).count()
}

fn write_length(out: &mut Vec<u8>, length: usize) {
    let [high, low] = i16::try_from(length).expect("a short key").to_be_bytes();
    if length >= usize::from(TWO_BYTE_LENGTH_FLAG) {
        out.push(high | TWO_BYTE_LENGTH_FLAG);
    }
    out.push(low);
}

fn read_length(input: &mut &[u8]) -> Option<usize> {
    let first = *input.split_off_first()?;
    if first < TWO_BYTE_LENGTH_FLAG {
        return Some(first.into());
    }
    let low = *input.split_off_first()?;
    Some(u16::from_be_bytes([first - TWO_BYTE_LENGTH_FLAG, low]).into())
}
