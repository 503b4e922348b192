//! Checks that client histories are linearizable: the order of the log must agree with the
//! real-time order that clients observed.
//!
//! The log is an object with two operations: append a batch, and read the batch at an offset, which
//! blocks until one exists. Every response names an offset, so there is no need to search for an
//! order. A history is linearizable if and only if no client saw a batch as committed before a
//! batch at a lower offset was first sent.

use super::{DeterministicHashMap, LogCopy, Violation};
use crate::world::queue::Nanos;
use quorate_raft::Offset;

/// The times at which clients sent batches and saw them committed.
#[derive(Debug, Default)]
pub struct History {
    /// The time at which each batch was first sent, by content hash.
    batch_send_times: DeterministicHashMap<u64, Nanos>,
    /// The time at which a client first saw each committed batch, by base offset.
    commit_observed_times: DeterministicHashMap<Offset, Nanos>,
}

impl History {
    /// Records that a client starts to append the batch with the content hash `content`.
    pub fn on_sent(&mut self, now: Nanos, content: u64) {
        self.batch_send_times.entry(content).or_insert(now);
    }

    /// Records that a client has seen the committed batch at `base`, through an acknowledgement or
    /// a read.
    pub fn on_known(&mut self, now: Nanos, base: Offset) {
        self.commit_observed_times.entry(base).or_insert(now);
    }

    /// Checks the recorded history against the final committed log.
    ///
    /// # Errors
    /// Fails if the order of the log contradicts what a client observed.
    pub fn on_final(&self, log: &LogCopy) -> Result<(), Violation> {
        let mut newest = (0, Offset(0));
        for batch in log.entries() {
            if let Some(&sent) = self.batch_send_times.get(&batch.content) {
                newest = newest.max((sent, batch.base));
            }
            if self
                .commit_observed_times
                .get(&batch.base)
                .is_some_and(|at| *at < newest.0)
            {
                return Err(Violation::NotLinearizable {
                    known: batch.base,
                    before: newest.1,
                });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::log_copy::tests::{entry, log};
    use super::*;

    fn history(known: &[(i64, Nanos)]) -> Result<(), Violation> {
        let mut history = History::default();
        history.on_sent(10, 7);
        history.on_sent(20, 8);
        history.on_sent(90, 8);
        for &(base, at) in known {
            history.on_known(at, Offset(base));
        }
        // The batch that was sent later comes first in the log.
        history.on_final(&log(&[entry(0, 2, 1, 8), entry(2, 3, 1, 7)]))
    }

    #[test]
    fn log_order_that_contradicts_real_time_order_is_detected() {
        assert_eq!(history(&[]), Ok(()), "nobody saw either");
        assert_eq!(history(&[(0, 25), (2, 20)]), Ok(()));
        let found = history(&[(2, 19)]);
        let known = Offset(2);
        let before = Offset(0);
        assert_eq!(found, Err(Violation::NotLinearizable { known, before }));
    }
}
