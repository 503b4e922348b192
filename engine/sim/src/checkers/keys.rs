//! Reads by key and conditional writes are linearizable, in the order of the log.
//!
//! The condition of a committed write held just before it. A read, and the actual offset in a
//! refusal, were true at some committed offset between the request and the response.

use super::{LogCopy, SameMap, States, Violation};
use quorate_raft::Offset;
use std::ops::RangeInclusive;

/// A key, and the offset of its value. `None`: it is absent.
pub type KeyAt = ([u8; 8], Option<Offset>);

/// The conditions of all writes, by their content.
#[derive(Debug, Default)]
pub struct Keys(SameMap<u64, KeyAt>);

impl Keys {
    /// A client sends a write that expects this state.
    pub fn on_sent(&mut self, content: u64, expected: KeyAt) {
        self.0.insert(content, expected);
    }

    /// A client hears of a state. Retention may have removed the values before `removable`.
    ///
    /// # Errors
    /// If the key had it at none of these ends of the committed log.
    pub fn check(
        (key, found): KeyAt,
        ends: RangeInclusive<Offset>,
        states: &States,
        removable: Offset,
    ) -> Result<(), Violation> {
        let (from, to) = ends.into_inner();
        let is_true = |end| {
            let live = states.value_before(&key, Offset(end));
            live == found || found.is_none() && live < Some(removable)
        };
        match (from.0..=to.0).any(is_true) {
            true => Ok(()),
            false => Err(Violation::WrongKey { found, from, to }),
        }
    }

    /// The committed log as it is in the end.
    ///
    /// # Errors
    /// If it has a write whose condition did not hold.
    pub fn on_final(
        &self,
        log: &LogCopy,
        states: &States,
        removable: Offset,
    ) -> Result<(), Violation> {
        log.entries()
            .iter()
            .try_for_each(|batch| match self.0.get(&batch.content) {
                Some(expected) => {
                    Self::check(*expected, batch.base..=batch.base, states, removable)
                }
                None => Ok(()),
            })
    }
}
