//! Clients' histories are linearizable: there is one order of all appends, that of the log, which
//! agrees with the clocks of those who watched.
//!
//! The log is an object with two operations: append a batch, and read the batch at an offset, which
//! waits until there is one. Since every response names an offset, no search for an order is
//! needed: a history is linearizable if and only if no batch was known to a client, as committed,
//! before one that stands in front of it was even sent.

use super::{LogCopy, SameMap, Violation};
use crate::world::queue::Nanos;
use quorate_raft::Offset;

/// When clients did and learnt what.
#[derive(Debug, Default)]
pub struct History {
    /// By content: when a client first sent it.
    sent: SameMap<u64, Nanos>,
    /// By the offset where a batch begins: when a client first knew that it is there.
    known: SameMap<Offset, Nanos>,
}

impl History {
    /// A client begins to append a batch with this content.
    pub fn on_sent(&mut self, now: Nanos, content: u64) {
        self.sent.entry(content).or_insert(now);
    }

    /// A client was told of the committed batch at `base`, as its own or as a reader.
    pub fn on_known(&mut self, now: Nanos, base: Offset) {
        self.known.entry(base).or_insert(now);
    }

    /// The committed log as it is in the end.
    ///
    /// # Errors
    /// If it is in an order that contradicts what a client saw.
    pub fn on_final(&self, log: &LogCopy) -> Result<(), Violation> {
        let mut newest = (0, Offset(0));
        for batch in log.entries() {
            if let Some(&sent) = self.sent.get(&batch.content) {
                newest = newest.max((sent, batch.base));
            }
            if self.known.get(&batch.base).is_some_and(|at| *at < newest.0) {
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
        // The batch that was sent later stands first.
        history.on_final(&log(&[entry(0, 2, 1, 8), entry(2, 3, 1, 7)]))
    }

    #[test]
    fn batch_that_was_known_before_the_one_in_front_of_it_was_sent_is_found() {
        assert_eq!(history(&[]), Ok(()), "nobody saw either");
        assert_eq!(history(&[(0, 25), (2, 20)]), Ok(()));
        let found = history(&[(2, 19)]);
        let (known, before) = (Offset(2), Offset(0));
        assert_eq!(found, Err(Violation::NotLinearizable { known, before }));
    }
}
