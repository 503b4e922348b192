//! Checks that key reads and conditional writes are linearizable in log order.
//!
//! The condition of a committed write must have held immediately before the write. The result of a
//! read, and the actual offset reported for a failed condition, must have been true at some
//! committed offset between the request and the response.

use super::{DeterministicHashMap, LogCopy, States, Violation};
use quorate_raft::Offset;
use std::ops::RangeInclusive;

/// A key and the offset of its current value, or `None` if the key is absent.
pub type KeyAt = ([u8; 8], Option<Offset>);

/// The condition of each conditional write, by the content hash of its batch.
#[derive(Debug, Default)]
pub struct Keys(DeterministicHashMap<u64, KeyAt>);

impl Keys {
    /// Records a conditional write and the key state that it expects.
    pub fn on_sent(&mut self, content: u64, expected: KeyAt) {
        self.0.insert(content, expected);
    }

    /// Checks a key state that was reported to a client. A value below `removable` may be reported
    /// as absent, because retention may have removed it.
    ///
    /// # Errors
    /// Fails if the key did not have that state at any log end offset in `ends`.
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
        if (from.0..=to.0).any(is_true) {
            Ok(())
        } else {
            Err(Violation::WrongKey { found, from, to })
        }
    }

    /// Checks all conditional writes in the final committed log.
    ///
    /// # Errors
    /// Fails if a write was committed although its condition did not hold.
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
