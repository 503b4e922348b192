//! A leader that no majority follows gives up, so that clients look for another one.
//!
//! How long it may take is known from outside: within twice its patience (1.5 fetch timeouts) so
//! many voters must have fetched that they are a majority with the leader.

use super::Violation;
use quorate_raft::{Epoch, Instant, NodeId};
use std::collections::BTreeMap;

/// Who leads, and when voters fetched from it, by its own clock.
#[derive(Debug, Default)]
pub struct Leaderships {
    by_leader: BTreeMap<NodeId, Leadership>,
}

#[derive(Debug)]
struct Leadership {
    epoch: Epoch,
    since: Instant,
    fetched: BTreeMap<NodeId, Instant>,
}

impl Leaderships {
    /// `voter` fetched from `leader`.
    pub fn on_fetch(&mut self, now: Instant, leader: NodeId, voter: NodeId) {
        if let Some(leadership) = self.by_leader.get_mut(&leader) {
            leadership.fetched.insert(voter, now);
        }
    }

    /// `node` stopped. One that had not begun its epoch may win it again.
    pub fn on_stopped(&mut self, node: NodeId) {
        self.by_leader.remove(&node);
    }

    /// After a turn, `leader` is in office in `epoch`. Of the other voters `others_needed` make a
    /// majority with it; `patience_ms` is how long it waits for them.
    ///
    /// # Errors
    /// If it should have given up.
    pub fn on_leads(
        &mut self,
        now: Instant,
        leader: NodeId,
        epoch: Epoch,
        others_needed: usize,
        patience_ms: u64,
    ) -> Result<(), Violation> {
        let leadership = self.by_leader.entry(leader).or_insert_with(|| Leadership {
            epoch,
            since: now,
            fetched: BTreeMap::new(),
        });
        if leadership.epoch != epoch {
            leadership.epoch = epoch;
            leadership.since = now;
            leadership.fetched.clear();
        }
        let is_recent = |at: Instant| now.ms_since(at) <= 2 * patience_ms + 1;
        let followers = || {
            leadership
                .fetched
                .values()
                .filter(|at| is_recent(**at))
                .count()
        };
        if is_recent(leadership.since) || followers() >= others_needed {
            return Ok(());
        }
        Err(Violation::LeadsAlone { leader, epoch })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_without_a_majority_is_found_when_it_should_have_given_up() {
        let mut leaderships = Leaderships::default();
        let ms = |ms| Instant::default().plus_ms(ms);
        let mut leads = |now, voter| {
            if let Some(voter) = voter {
                leaderships.on_fetch(ms(now), 1, voter);
            }
            leaderships.on_leads(ms(now), 1, Epoch(3), 2, 100)
        };
        assert_eq!(leads(10, None), Ok(()));
        assert_eq!(leads(200, Some(2)), Ok(()));
        assert_eq!(leads(211, Some(3)), Ok(()));
        assert_eq!(leads(401, None), Ok(()));
        assert!(leads(402, None).is_err(), "voter 2 is gone");
        assert_eq!(leads(403, Some(2)), Ok(()));
    }
}
