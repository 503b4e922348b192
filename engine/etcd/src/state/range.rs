//! Finds, filters and sorts the keys of a Range.

use super::keys::{Entry, Keys, Steps};
use crate::api::error::Result;
use crate::api::interval::Interval;
use crate::api::messages::{KeyValue, RangeRequest, order, sort};
use bytes::Bytes;
use std::borrow::Cow;

#[derive(Debug, Default, PartialEq)]
pub struct Found {
    pub entries: Vec<Entry>,
    pub shown: Shown,
    pub count: i64,
    pub more: bool,
}

/// The fields of a key that a response has.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Shown {
    #[default]
    All,
    NoValue,
    NoValueOrLease,
}

impl Shown {
    pub fn of(self, entry: &Entry) -> Cow<'_, KeyValue> {
        let lease = match self {
            Self::All => return Cow::Borrowed(&entry.kv),
            Self::NoValue => entry.lease,
            Self::NoValueOrLease => 0,
        };
        Cow::Owned(KeyValue {
            key: entry.key.clone(),
            value: Bytes::new(),
            lease,
            ..entry.kv
        })
    }
}

pub fn find(keys: &Keys, range: &RangeRequest, steps: &mut Steps) -> Result<Found> {
    let limit = usize::try_from(range.limit)
        .ok()
        .filter(|limit| *limit > 0)
        .unwrap_or(usize::MAX);
    let is_sorted = range.sort_target != sort::KEY || range.sort_order == order::DESCEND;
    let within = |revision, min, max| revision >= min && (max == 0 || revision <= max);
    let (mut entries, mut count) = (Vec::new(), 0);
    let (interval, revision) = (
        Interval(&range.key, &range.range_end),
        keys.readable(range.revision)?,
    );
    keys.scan(interval, revision, steps, |entry| {
        count += 1;
        if !range.count_only
            && (is_sorted || entries.len() <= limit)
            && within(
                entry.mod_revision,
                range.min_mod_revision,
                range.max_mod_revision,
            )
            && within(
                entry.create_revision,
                range.min_create_revision,
                range.max_create_revision,
            )
        {
            entries.push(entry.clone());
        }
    })?;
    if range.sort_target == sort::VALUE {
        steps.take(entries.iter().map(|entry| entry.value.len() >> 14).sum())?;
    }
    if is_sorted {
        entries.sort_by(|one, other| {
            let ascending = match range.sort_target {
                sort::VERSION => one.version.cmp(&other.version),
                sort::CREATE => one.create_revision.cmp(&other.create_revision),
                sort::MOD => one.mod_revision.cmp(&other.mod_revision),
                sort::VALUE => one.value.cmp(&other.value),
                _ => one.key.cmp(&other.key),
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
        (false, _) => Shown::All,
        (true, sort::VALUE) => Shown::NoValue,
        (true, _) => Shown::NoValueOrLease,
    };
    Ok(Found {
        entries,
        shown,
        count,
        more,
    })
}
