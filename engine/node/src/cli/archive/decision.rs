//! Decides what a run writes, from the facts that it has gathered.

use super::continuity::Continuity;

const RESTORED_REASON: &str = "the quorum was restored or recovered";
const ROLLED_BACK_REASON: &str = "the log differs from the archive, so the quorum was rolled back";
const REMOVED_REASON: &str = "compaction or retention has removed records since the previous run";
const ADDED_ACCESS_REASON: &str =
    "the users or ACLs admit more, and a rollback cannot be ruled out";

/// How the live quorum relates to the newest run of the archive.
#[derive(Clone, Debug)]
pub(super) struct Facts {
    /// Whether the cluster id and the history id are the archived ones.
    pub(super) is_same_history: bool,
    /// What the epochs and the batches of the log show.
    pub(super) continuity: Continuity,
    /// Whether the last archived batch is from the epoch in which its run ended.
    pub(super) has_batch_of_last_epoch: bool,
    /// Whether a voter still has one of the archived addresses.
    pub(super) shares_an_address: bool,
    /// Whether the log has lost some of the records since that run.
    pub(super) lacks_records: bool,
    /// Whether the users or ACLs admit more than the archived ones.
    pub(super) adds_access: bool,
    /// The proven damage in the newest chain.
    pub(super) damage: Option<String>,
    /// Why the operator wants a new base.
    pub(super) planned_base: Option<&'static str>,
}

/// A run that starts a chain.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct NewBase {
    /// Why the previous chain ends, if there is one.
    pub(super) reason: Option<String>,
    /// Whether the log has lost archived records, or has replaced the archived log.
    pub(super) is_new_timeline: bool,
    pub(super) may_follow_rollback: bool,
}

/// Returns the base that the run must write, or `None` if it adds a piece.
pub(super) fn decide(facts: &Facts) -> Option<NewBase> {
    let is_proven = facts.continuity == Continuity::Proven;
    // A rollback that reuses an epoch would have changed that epoch's last archived batch.
    let is_compared =
        facts.continuity == Continuity::SameEpochNumber && facts.has_batch_of_last_epoch;
    let is_continued = (is_proven || is_compared) && facts.shares_an_address;
    let (reason, is_new_timeline) = if !facts.is_same_history {
        (RESTORED_REASON, true)
    } else if facts.continuity == Continuity::RolledBack {
        (ROLLED_BACK_REASON, true)
    } else if let Some(reason) = facts.damage.as_deref().or(facts.planned_base) {
        (reason, false)
    } else if facts.lacks_records {
        (REMOVED_REASON, false)
    } else if facts.adds_access && !is_continued {
        // A revoked login may have returned. With two chains, a restore can choose the users.
        (ADDED_ACCESS_REASON, false)
    } else {
        return None;
    };
    Some(NewBase {
        reason: Some(reason.to_owned()),
        is_new_timeline,
        may_follow_rollback: !(is_proven && facts.shares_an_address),
    })
}

#[cfg(test)]
mod tests {
    use super::Continuity::{Proven, RolledBack, SameEpochNumber, Unknown};
    use super::*;

    #[test]
    fn each_combination_of_facts_gets_its_piece_or_base() {
        // The reason of a base, whether it begins a timeline, and whether it may follow a rollback.
        let table = [
            (Proven, "", None),
            (Unknown, "", None),
            (Proven, "moved", None),
            (Proven, "access", None),
            (SameEpochNumber, "access batch", None),
            (SameEpochNumber, "access", Some(("admit more", false, true))),
            (Unknown, "access batch", Some(("admit more", false, true))),
            (Proven, "access moved", Some(("admit more", false, true))),
            (Proven, "removed", Some(("compaction", false, false))),
            (Unknown, "removed access", Some(("compaction", false, true))),
            (Proven, "planned", Some(("--new-base", false, false))),
            (
                Proven,
                "damage planned removed",
                Some(("bad", false, false)),
            ),
            (RolledBack, "damage", Some(("rolled back", true, true))),
            (RolledBack, "planned", Some(("rolled back", true, true))),
            (RolledBack, "restored", Some(("restored", true, true))),
        ];
        for (continuity, words, expected) in table {
            let has = |word| words.split(' ').any(|other| other == word);
            let facts = Facts {
                is_same_history: !has("restored"),
                continuity,
                has_batch_of_last_epoch: has("batch"),
                shares_an_address: !has("moved"),
                lacks_records: has("removed"),
                adds_access: has("access"),
                damage: has("damage").then(|| "a bad file".to_owned()),
                planned_base: has("planned").then_some("--new-base"),
            };
            let base = decide(&facts);
            assert_eq!(base.is_some(), expected.is_some(), "{facts:?}");
            if let Some((base, (reason, is_new, is_doubtful))) = base.zip(expected) {
                let found = (base.is_new_timeline, base.may_follow_rollback);
                assert_eq!(found, (is_new, is_doubtful), "{facts:?}");
                assert!(
                    base.reason.is_some_and(|text| text.contains(reason)),
                    "{facts:?}"
                );
            }
        }
    }
}
