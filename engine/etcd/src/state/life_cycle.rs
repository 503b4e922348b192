//! The life cycle of a member, from which the member list, the health checks and the leader's next
//! step are all derived.
//!
//! ```text
//!             add --learner           promote
//! (unknown) ----------------> Learner --------> Joining ----> Voter ----> Leaving ----> Removed
//!     |                                          ^   ^          |
//!     | starts                      add          |   |          | returns with an empty disk
//!     +-------> Guest ---------------------------+   +------ Emptied
//! ```
//!
//! `add` leads from an unknown member or a guest to Learner or Joining, and `remove` from any phase
//! to Leaving. `quorate quorum` moves a member directly between Guest and Voter.
//!
//! A phase is not stored. It follows from three replicated facts: the role requested in the
//! [`Roster`], the engine's voters, and whether the member has announced that its data directory
//! votes. So a new leader resumes any change.
//!
//! Every voter of the engine is listed as a voter, and a listed voter is healthy only if its vote
//! counts. So whenever most listed voters are healthy, the engine has a majority.

use super::ids::{member_id, node_id};
use super::roster::{Roster, RosterChange, wish};
use crate::api::messages::MemberInfo;
use crate::url::Url;
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberPhase {
    /// A member that follows the log, although no role was requested for it. It is listed as a
    /// learner for as long as it runs.
    Guest,
    Learner,
    /// A listed voter that gets its vote once it has started and caught up.
    Joining,
    Voter,
    /// A listed voter whose vote belongs to a data directory that it has lost.
    Emptied,
    Leaving,
    Removed,
}

/// What the leader currently observes of one member.
#[derive(Clone, Copy, Debug, Default)]
pub struct MemberObservation {
    /// Whether the data directory that holds the member's vote has stopped fetching.
    pub has_voter_stopped_fetching: bool,
    /// Whether a data directory without a vote fetches under the member's ID.
    pub is_fetching_as_observer: bool,
    /// Whether the member's removal has taken too long.
    pub is_removal_overdue: bool,
}

/// The leader's next action for one member.
#[derive(Clone, Debug, PartialEq)]
pub enum ReconcileAction {
    Propose(Box<RosterChange>),
    AddVoter,
    RemoveVoter,
    /// Announce the leader to the member, which may know none of the current voters.
    Invite,
}

/// One member's view of the replicated facts about all members.
#[derive(Clone, Debug, Default)]
pub struct Membership {
    pub roster: Roster,
    pub announced_members: Vec<MemberInfo>,
    /// The engine's voters. A new member knows none until the log names them.
    pub voters: Vec<u64>,
}

impl Membership {
    pub fn announced_member_info(&self, id: u64) -> Option<&MemberInfo> {
        self.announced_members.iter().find(|one| one.id == id)
    }

    /// Returns whether the engine has a voter with this ID, whatever its data directory.
    fn is_raft_voter(&self, id: u64) -> bool {
        if self.voters.is_empty() {
            self.announced_member_info(id)
                .is_some_and(|own| !own.is_learner)
        } else {
            self.voters.contains(&id)
        }
    }

    pub fn member_phase(&self, id: u64) -> MemberPhase {
        let is_observer = self
            .announced_member_info(id)
            .is_some_and(|own| own.is_learner);
        match (self.roster.requested_role(id), self.is_raft_voter(id)) {
            _ if self.roster.removed.contains(&id) => MemberPhase::Removed,
            (wish::LEAVE_CLUSTER, _) => MemberPhase::Leaving,
            (wish::BECOME_VOTER, _) => MemberPhase::Joining,
            (_, true) if is_observer => MemberPhase::Emptied,
            (_, true) => MemberPhase::Voter,
            (wish::STAY_LEARNER, false) => MemberPhase::Learner,
            (_, false) => MemberPhase::Guest,
        }
    }

    fn is_listed_as_voter(&self, id: u64) -> bool {
        match self.member_phase(id) {
            MemberPhase::Joining | MemberPhase::Voter | MemberPhase::Emptied => true,
            MemberPhase::Leaving => self.is_raft_voter(id),
            MemberPhase::Guest | MemberPhase::Learner | MemberPhase::Removed => false,
        }
    }

    /// Returns all members, sorted by ID. A member that has never started has an empty name.
    pub fn list(&self) -> Vec<MemberInfo> {
        let mut all = self
            .roster
            .member_infos(&self.announced_members, &self.voters);
        for one in &mut all {
            one.is_learner = !self.is_listed_as_voter(one.id);
        }
        all
    }

    /// Returns whether a member must fail its health checks, because it is listed with a vote that
    /// does not count yet. `directory_votes` is the member's own knowledge of its data directory.
    pub fn is_pending_voter(&self, id: u64, directory_votes: bool) -> bool {
        self.is_listed_as_voter(id)
            && (!directory_votes || self.member_phase(id) == MemberPhase::Joining)
    }

    /// Returns the members for which the leader may have a step to take.
    pub fn members_needing_action(&self) -> Vec<u64> {
        let seated = self.roster.seats.iter().map(|seat| &seat.id);
        let mut ids = Vec::from_iter(BTreeSet::from_iter(seated.chain(&self.voters).copied()));
        ids.retain(|id| {
            self.roster.requested_role(*id) != 0
                || self.is_raft_voter(*id) && self.member_phase(*id) != MemberPhase::Voter
        });
        // New voters come first, so that the last old one can leave.
        ids.sort_by_key(|id| self.member_phase(*id) == MemberPhase::Leaving);
        ids
    }

    /// Returns the leader's next step for a member, or `None` if there is nothing to do now.
    pub fn next_reconcile_action(
        &self,
        id: u64,
        contact: MemberObservation,
    ) -> Option<ReconcileAction> {
        let propose = |change| Some(ReconcileAction::Propose(Box::new(change)));
        let wish = self.roster.requested_role(id);
        let has_vote = self.is_raft_voter(id);
        let own = self.announced_member_info(id);
        // A member announces itself only after it has caught up.
        let is_candidate = contact.is_fetching_as_observer && own.is_some_and(|own| own.is_learner);
        let replaces_voter = is_candidate && contact.has_voter_stopped_fetching;
        match self.member_phase(id) {
            // The request outlasts the removal of the lost directory, and a change of the leader.
            MemberPhase::Emptied if replaces_voter => {
                propose(RosterChange::request_role(id, wish::BECOME_VOTER))
            }
            MemberPhase::Joining if has_vote && replaces_voter => {
                Some(ReconcileAction::RemoveVoter)
            }
            MemberPhase::Joining if !has_vote && is_candidate => Some(ReconcileAction::AddVoter),
            // The announcement is still that of the lost directory.
            MemberPhase::Joining
                if contact.is_fetching_as_observer && contact.has_voter_stopped_fetching =>
            {
                None
            }
            MemberPhase::Joining | MemberPhase::Voter
                if wish != 0 && has_vote && own.is_some_and(|own| !own.is_learner) =>
            {
                propose(RosterChange::clear_role_request(id, wish))
            }
            MemberPhase::Joining | MemberPhase::Learner
                if !has_vote && !contact.is_fetching_as_observer =>
            {
                Some(ReconcileAction::Invite)
            }
            MemberPhase::Leaving if !has_vote => {
                propose(RosterChange::remove(self.next_id_to_ban(id)))
            }
            MemberPhase::Leaving if contact.is_removal_overdue => {
                propose(RosterChange::clear_role_request(id, wish))
            }
            // `quorate quorum` may have made a removed member a voter again.
            MemberPhase::Leaving | MemberPhase::Removed if has_vote && self.voters.len() > 1 => {
                Some(ReconcileAction::RemoveVoter)
            }
            _ => None,
        }
    }

    /// Returns the next ID to ban for a leaving member. Its own ID comes last, because that ends
    /// the removal.
    fn next_id_to_ban(&self, id: u64) -> u64 {
        let all = self.list();
        let is_unused = |alias: &u64| {
            !self.roster.removed.contains(alias) && all.iter().all(|one| one.id != *alias)
        };
        let own = all.iter().filter(|one| one.id == id);
        own.flat_map(alias_member_ids).find(is_unused).unwrap_or(id)
    }
}

/// Returns the IDs by which a removed member is recognized after it has lost its disk, and its
/// assigned ID with it. They derive from its name, or from its peer URLs if it has never started.
pub fn alias_member_ids(member: &MemberInfo) -> Vec<u64> {
    if !member.name.is_empty() {
        return vec![member_id(node_id(&member.name))];
    }
    let urls = member
        .peer_urls
        .iter()
        .filter_map(|url| url.parse::<Url>().ok());
    urls.map(|url| member_id(node_id(&url.address()))).collect()
}
