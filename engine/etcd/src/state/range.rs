//! Finds, filters and sorts the keys of a Range.

use super::entry::Entry;
use super::keys::{Keys, WorkBudget};
use super::shown::FieldSelection;
use crate::api::error::Result;
use crate::api::interval::Interval;
use crate::api::messages::{RangeRequest, order, sort};

#[derive(Debug, Default, PartialEq)]
pub struct RangeResult {
    pub entries: Vec<Entry>,
    pub shown: FieldSelection,
    pub count: i64,
    pub more: bool,
}

/// Returns whether the Range request needs sorting, because it asks for something other than
/// ascending key order.
pub fn is_sorted(range: &RangeRequest) -> bool {
    range.sort_target != sort::KEY || range.sort_order == order::DESCEND
}

pub fn limit_of(range: &RangeRequest) -> usize {
    usize::try_from(range.limit)
        .ok()
        .filter(|limit| *limit > 0)
        .unwrap_or(usize::MAX)
}

/// Returns an upper bound on the number of entries that [`find`] collects for `range`.
pub fn entries_max(keys: &Keys, range: &RangeRequest) -> usize {
    let interval = Interval(&range.key, &range.range_end);
    let now = (keys.count(interval, keys.revision, &mut WorkBudget(usize::MAX))).expect("no limit");
    let later = match range.revision {
        ..=0 => 0..0,
        revision => keys.positions_from(revision + 1),
    };
    let all = now + (later.end - later.start) as usize;
    match () {
        () if range.count_only => 0,
        () if is_sorted(range) => all,
        () => all.min(limit_of(range).saturating_add(1)),
    }
}

pub fn find(keys: &Keys, range: &RangeRequest, steps: &mut WorkBudget) -> Result<RangeResult> {
    let limit = limit_of(range);
    let is_sorted = is_sorted(range);
    let within = |revision, min, max| revision >= min && (max == 0 || revision <= max);
    let interval = Interval(&range.key, &range.range_end);
    let revision = keys.readable(range.revision)?;
    let mut entries = Vec::new();
    let mut count = 0;
    let mut has_all = !range.count_only;
    if has_all {
        keys.scan(interval, revision, steps, |entry| {
            count += 1;
            if within(
                entry.mod_revision(),
                range.min_mod_revision,
                range.max_mod_revision,
            ) && within(
                entry.create_revision(),
                range.min_create_revision,
                range.max_create_revision,
            ) {
                entries.push(entry.clone());
            }
            has_all = is_sorted || entries.len() <= limit;
            has_all
        })?;
    }
    if !has_all {
        count = keys.count(interval, revision, steps)?;
    }
    if range.sort_target == sort::VALUE {
        steps.take(entries.iter().map(|entry| entry.value().len() >> 14).sum())?;
    }
    if is_sorted {
        entries.sort_by(|one, other| {
            let ascending = match range.sort_target {
                sort::VERSION => one.version().cmp(&other.version()),
                sort::CREATE => one.create_revision().cmp(&other.create_revision()),
                sort::MOD => one.mod_revision().cmp(&other.mod_revision()),
                sort::VALUE => one.value().cmp(other.value()),
                _ => one.key().cmp(other.key()),
            };
            if range.sort_order == order::DESCEND {
                ascending.reverse()
            } else {
                ascending
            }
        });
    }
    let more = entries.len() > limit;
    entries.truncate(limit);
    entries.shrink_to(16);
    let shown = match (range.keys_only, range.sort_target) {
        (false, _) => FieldSelection::All,
        (true, sort::VALUE) => FieldSelection::NoValue,
        (true, _) => FieldSelection::NoValueOrLease,
    };
    Ok(RangeResult {
        entries,
        shown,
        count: count as i64,
        more,
    })
}
