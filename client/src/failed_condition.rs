//! The condition that has kept a write from being stored, with its key.
//!
//! The leader names only the record and the kind of condition, because it keeps hashes of keys. The
//! client finds the key in the batch that it has sent.

use bytes::Bytes;
use quorate_format::{Condition, Decompressor, Record};
use quorate_types::Offset;
use std::fmt;

/// The first condition of a write that does not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailedCondition {
    /// The zero-based index of the record in its write.
    pub record: u32,
    /// The name of the condition's header, such as `quorate.if.offset`.
    pub name: &'static str,
    /// The offset that the leader has found: that of the key's newest record, or for
    /// [`Condition::End`] the end of the log's data. `None` if the key is absent.
    pub actual: Option<Offset>,
    /// The key that the condition is about. For a fence or another [`Condition::Other`], that is
    /// not the key of the record. `None` if the condition has no key, or if the record has several
    /// conditions on other keys that the client could not read.
    pub key: Option<Bytes>,
    /// The record's conditions on other keys, while it is open which of them has failed.
    pub(crate) candidates: Vec<(Bytes, Offset)>,
}

impl FailedCondition {
    /// Completes the leader's description of a failure with what `batch` says.
    pub(crate) fn in_batch(failed: quorate_format::FailedCondition, batch: &[u8]) -> Self {
        let mut decompressor = Decompressor::new();
        let records = decompressor.records(batch).ok();
        let record = records.and_then(|mut all| all.nth(failed.record as usize)?.ok());
        let mut candidates = record.map_or_else(Vec::new, |it| conditions_named(&it, failed.name));
        let key = (candidates.len() == 1).then(|| candidates.remove(0).0);
        Self {
            record: failed.record,
            name: failed.name,
            actual: failed.actual,
            key,
            candidates,
        }
    }
}

/// Returns the key and the expected offset of each condition of `record` with the header `name`.
fn conditions_named(record: &Record, name: &str) -> Vec<(Bytes, Offset)> {
    let own_key = || record.key.map(Bytes::copy_from_slice);
    let headers = record.headers.iter();
    let named = headers.filter(|(header, _)| *header == name.as_bytes());
    let mut conditions = Vec::from_iter(named.filter_map(|(header, value)| {
        match Condition::parse(header, value.unwrap_or_default(), Bytes::copy_from_slice)?.ok()? {
            Condition::Other(key, offset) => Some((key, offset)),
            Condition::Offset(offset) => Some((own_key()?, offset)),
            Condition::Absent => Some((own_key()?, Offset(-1))),
            _ => None,
        }
    }));
    conditions.dedup_by(|later, earlier| later.0 == earlier.0);
    conditions
}

impl fmt::Display for FailedCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        quorate_format::FailedCondition::new(self.record, self.name, self.actual).fmt(f)?;
        match &self.key {
            Some(key) => write!(f, " (key {:?})", String::from_utf8_lossy(key)),
            None => Ok(()),
        }
    }
}
