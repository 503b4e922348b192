//! Finds, filters and sorts the keys of a Range.

use super::entry::Entry;
use super::keys::{MvccStore, WorkBudget};
use super::shown::FieldSelection;
use super::tree::KeyOrder;
use crate::api::error::Result;
use crate::api::interval::KeyRange;
use crate::api::messages::{RangeRequest, order, sort};

/// The entries that a sorted Range collects beyond twice its limit, before it drops the last ones.
const SPARE_CANDIDATES: usize = 16;

#[derive(Debug, Default, PartialEq)]
pub struct RangeResult {
    pub entries: Vec<Entry>,
    pub field_selection: FieldSelection,
    pub count: i64,
    pub more: bool,
}

/// Returns whether the Range request needs sorting, because it asks for something other than
/// ascending key order.
pub fn needs_sorting(range: &RangeRequest) -> bool {
    range.sort_target != sort::KEY || range.sort_order == order::DESCEND
}

pub fn effective_limit(range: &RangeRequest) -> usize {
    usize::try_from(range.limit)
        .ok()
        .filter(|limit| *limit > 0)
        .unwrap_or(usize::MAX)
}

fn sort_candidates_max(range: &RangeRequest) -> usize {
    (effective_limit(range).saturating_mul(2)).saturating_add(SPARE_CANDIDATES)
}

/// Returns an upper bound on the number of entries that [`execute_range`] collects for `range`.
pub fn result_entries_max(keys: &MvccStore, range: &RangeRequest) -> usize {
    let interval = KeyRange(&range.key, &range.range_end);
    let now = (keys.count(interval, keys.revision, &mut WorkBudget(usize::MAX))).expect("no limit");
    let later = match range.revision {
        ..=0 => 0..0,
        revision => keys.positions_since_revision(revision + 1),
    };
    let all = now + (later.end - later.start) as usize;
    match () {
        () if range.count_only => 0,
        () if range.sort_target != sort::KEY => all.min(sort_candidates_max(range)),
        () => all.min(effective_limit(range).saturating_add(1)),
    }
}

/// Sorts stably, so entries that compare as equal stay in the order of their keys.
fn sort_entries(entries: &mut [Entry], range: &RangeRequest) {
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

pub fn execute_range(
    keys: &MvccStore,
    range: &RangeRequest,
    steps: &mut WorkBudget,
) -> Result<RangeResult> {
    let limit = effective_limit(range);
    let is_sorted = range.sort_target != sort::KEY;
    let key_order = match range.sort_order {
        order::DESCEND if !is_sorted => KeyOrder::Descending,
        _ => KeyOrder::Ascending,
    };
    let within = |revision, min, max| revision >= min && (max == 0 || revision <= max);
    let interval = KeyRange(&range.key, &range.range_end);
    let revision = keys.resolve_read_revision(range.revision)?;
    let mut entries = Vec::new();
    let mut count = 0;
    let mut value_comparison_steps = 0;
    let candidates_max = sort_candidates_max(range);
    let mut has_all = !range.count_only;
    if has_all {
        keys.scan(interval, revision, key_order, steps, |entry| {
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
                value_comparison_steps += entry.value().len() >> 14;
                entries.push(entry.clone());
            }
            if is_sorted && entries.len() >= candidates_max {
                sort_entries(&mut entries, range);
                entries.truncate(limit + 1);
            }
            // One entry beyond the limit shows that there are more.
            has_all = is_sorted || entries.len() <= limit;
            has_all
        })?;
    }
    if !has_all {
        count = keys.count(interval, revision, steps)?;
    }
    if range.sort_target == sort::VALUE {
        steps.consume(value_comparison_steps)?;
    }
    if is_sorted {
        sort_entries(&mut entries, range);
    }
    let more = entries.len() > limit;
    entries.truncate(limit);
    entries.shrink_to(16);
    let field_selection = match (range.keys_only, range.sort_target) {
        (false, _) => FieldSelection::All,
        (true, sort::VALUE) => FieldSelection::NoValue,
        (true, _) => FieldSelection::NoValueOrLease,
    };
    Ok(RangeResult {
        entries,
        field_selection,
        count: count as i64,
        more,
    })
}
