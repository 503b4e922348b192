//! Checks that each proposal is committed at most once, in the order in which its process proposed
//! it, and that the caller receives the correct result. Each proposal has a unique timestamp, which
//! identifies its batch in the log.
//!
//! There is no order across a restart, because the network can deliver a dead process's request
//! after those of its successor.

use quorate_state::Error;
use std::collections::BTreeMap;

/// A node's index and incarnation number.
type Process = (usize, u64);

#[derive(Debug)]
struct TrackedProposal {
    process: Process,
    required_epoch: Option<u32>,
    offset: Option<u64>,
    is_refused: bool,
}

/// Tracks every proposal and its outcome.
#[derive(Debug, Default)]
pub(crate) struct ProposalChecker {
    proposals_by_timestamp: BTreeMap<i64, TrackedProposal>,
    /// The timestamp of each process's last committed proposal.
    last_committed_by_process: BTreeMap<Process, i64>,
}

impl ProposalChecker {
    /// Registers a proposal and returns the unique timestamp that identifies it, which is at least
    /// `now_ms`.
    pub(crate) fn on_proposed(
        &mut self,
        process: Process,
        required_epoch: Option<u32>,
        now_ms: i64,
    ) -> i64 {
        let time = self
            .proposals_by_timestamp
            .last_key_value()
            .map_or(now_ms, |(last, _)| now_ms.max(last + 1));
        self.proposals_by_timestamp.insert(
            time,
            TrackedProposal {
                process,
                required_epoch,
                offset: None,
                is_refused: false,
            },
        );
        time
    }

    pub(crate) fn on_committed(
        &mut self,
        time: i64,
        offset: u64,
        epoch: u32,
    ) -> Result<(), String> {
        let fault = |text| Err(format!("the proposal at offset {offset} {text}"));
        let Some(proposed) = self.proposals_by_timestamp.get_mut(&time) else {
            return fault("was never made");
        };
        if proposed.offset.replace(offset).is_some() {
            fault("is committed twice")
        } else if proposed.is_refused {
            fault("was reported as not committed")
        } else if proposed.required_epoch.is_some_and(|only| only != epoch) {
            fault("is committed in another epoch than it has named")
        } else if self
            .last_committed_by_process
            .insert(proposed.process, time)
            > Some(time)
        {
            fault("follows a later one of its process")
        } else {
            Ok(())
        }
    }

    pub(crate) fn on_result(
        &mut self,
        time: i64,
        result: &Result<u64, Error>,
    ) -> Result<(), String> {
        let proposed = self
            .proposals_by_timestamp
            .get_mut(&time)
            .expect("it was made");
        if matches!(result, Err(Error::Unknown(_))) {
            return Ok(());
        }
        proposed.is_refused = result.is_err();
        if proposed.offset == result.as_ref().ok().copied() {
            Ok(())
        } else {
            Err(format!(
                "a proposal got {result:?}, but its offset is {:?}",
                proposed.offset
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proposal_of_a_dead_process_may_follow_one_of_its_successor() {
        let mut all = ProposalChecker::default();
        let [old, new] = [(1, 1), (1, 2)].map(|process| all.on_proposed(process, None, 0));
        assert_eq!(all.on_committed(new, 5, 1), Ok(()));
        assert_eq!(all.on_committed(old, 6, 1), Ok(()));
    }

    #[test]
    fn each_violated_proposal_guarantee_is_detected() {
        let mut all = ProposalChecker::default();
        let [early, good, refused, fenced] =
            [None, None, None, Some(7)].map(|only| all.on_proposed((1, 1), only, 0));
        assert!(all.on_result(good, &Ok(5)).is_err());
        assert_eq!(all.on_committed(good, 5, 1), Ok(()));
        assert_eq!(all.on_result(good, &Ok(5)), Ok(()));
        assert_eq!(all.on_result(refused, &Err(Error::Busy)), Ok(()));
        for (time, words) in [
            (good, "twice"),
            (early, "later one"),
            (refused, "not committed"),
            (fenced, "another epoch"),
        ] {
            assert!(
                all.on_committed(time, 6, 1).unwrap_err().contains(words),
                "{words}"
            );
        }
    }
}
