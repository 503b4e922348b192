//! What the operator has done wrong in a sequence, from which `cases` explains its outcome.

use quorate_raft::NodeId;
use std::collections::BTreeSet;

/// The mistakes of the operator so far.
#[derive(Default)]
pub(super) struct Mistakes {
    pub(super) original_history_id: u64,
    /// Whether the last voter with a log has been wiped.
    pub(super) has_wiped_all_voters: bool,
    /// Whether all voters have been rolled back.
    pub(super) has_rolled_back_all_voters: bool,
    /// Whether a majority of the voters has lacked writes while one of them was rolled back.
    pub(super) has_forgetful_majority: bool,
    /// Whether an unreachable voter has been rolled back to when it was the only voter.
    pub(super) has_unreachable_sole_voter: bool,
    /// Whether a sole voter has been rolled back to when there were other voters.
    pub(super) has_restored_removed_voters: bool,
    /// The nodes that were unreachable at their address when their copy started.
    pub(super) unseen_originals: BTreeSet<NodeId>,
    /// Whether several voters have been copied together.
    pub(super) has_copied_majority: bool,
    /// The hosts that have joined the unrelated quorum.
    pub(super) wrong_joiners: BTreeSet<usize>,
}
