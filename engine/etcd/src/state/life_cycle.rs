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
//! votes. So a new leader resumes any change, and release 0.4.0 applies the same commands.
//!
//! Every voter of the engine is listed as a voter, and a listed voter is healthy only if its vote
//! counts. So whenever most listed voters are healthy, the engine has a majority.

use super::ids::{member_id, node_id};
use super::roster::{Roster, RosterChange, wish};
use crate::api::messages::MemberInfo;
use crate::url::Url;
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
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
pub struct Contact {
    /// Whether the data directory that holds the member's vote has stopped fetching.
    pub is_voter_silent: bool,
    /// Whether a data directory without a vote fetches under the member's ID.
    pub has_observer: bool,
    /// Whether the member's removal has taken too long.
    pub is_removal_overdue: bool,
}

/// The leader's next action for one member.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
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
    pub announced: Vec<MemberInfo>,
    /// The engine's voters. A new member knows none until the log names them.
    pub voters: Vec<u64>,
}

impl Membership {
    pub fn announcement(&self, id: u64) -> Option<&MemberInfo> {
        self.announced.iter().find(|one| one.id == id)
    }

    /// Returns whether the engine has a voter with this ID, whatever its data directory.
    fn has_vote(&self, id: u64) -> bool {
        if self.voters.is_empty() {
            self.announcement(id).is_some_and(|own| !own.is_learner)
        } else {
            self.voters.contains(&id)
        }
    }

    pub fn phase(&self, id: u64) -> Phase {
        let is_observer = self.announcement(id).is_some_and(|own| own.is_learner);
        match (self.roster.wish_of(id), self.has_vote(id)) {
            _ if self.roster.removed.contains(&id) => Phase::Removed,
            (wish::LEAVE, _) => Phase::Leaving,
            (wish::VOTE, _) => Phase::Joining,
            (_, true) if is_observer => Phase::Emptied,
            (_, true) => Phase::Voter,
            (wish::LEARN, false) => Phase::Learner,
            (_, false) => Phase::Guest,
        }
    }

    fn is_listed_as_voter(&self, id: u64) -> bool {
        match self.phase(id) {
            Phase::Joining | Phase::Voter | Phase::Emptied => true,
            Phase::Leaving => self.has_vote(id),
            Phase::Guest | Phase::Learner | Phase::Removed => false,
        }
    }

    /// Returns all members, sorted by ID. A member that has never started has an empty name.
    pub fn list(&self) -> Vec<MemberInfo> {
        let mut all = self.roster.entries(&self.announced, &self.voters);
        for one in &mut all {
            one.is_learner = !self.is_listed_as_voter(one.id);
        }
        all
    }

    /// Returns whether a member must fail its health checks, because it is listed with a vote that
    /// does not count yet. `directory_votes` is the member's own knowledge of its data directory.
    pub fn lacks_vote(&self, id: u64, directory_votes: bool) -> bool {
        self.is_listed_as_voter(id) && (!directory_votes || self.phase(id) == Phase::Joining)
    }

    /// Returns the members for which the leader may have a step to take.
    pub fn members_needing_action(&self) -> Vec<u64> {
        let seated = self.roster.seats.iter().map(|seat| &seat.id);
        let mut ids = Vec::from_iter(BTreeSet::from_iter(seated.chain(&self.voters).copied()));
        ids.retain(|id| {
            self.roster.wish_of(*id) != 0 || self.has_vote(*id) && self.phase(*id) != Phase::Voter
        });
        // New voters come first, so that the last old one can leave.
        ids.sort_by_key(|id| self.phase(*id) == Phase::Leaving);
        ids
    }

    /// Returns the leader's next step for a member, or `None` if there is nothing to do now.
    pub fn next_step(&self, id: u64, contact: Contact) -> Option<Step> {
        let propose = |change| Some(Step::Propose(Box::new(change)));
        let wish = self.roster.wish_of(id);
        let has_vote = self.has_vote(id);
        let own = self.announcement(id);
        // A member announces itself only after it has caught up.
        let is_candidate = contact.has_observer && own.is_some_and(|own| own.is_learner);
        let replaces_voter = is_candidate && contact.is_voter_silent;
        match self.phase(id) {
            // The request outlasts the removal of the lost directory, and a change of the leader.
            Phase::Emptied if replaces_voter => propose(RosterChange::wish(id, wish::VOTE)),
            Phase::Joining if has_vote && replaces_voter => Some(Step::RemoveVoter),
            Phase::Joining if !has_vote && is_candidate => Some(Step::AddVoter),
            // The announcement is still that of the lost directory.
            Phase::Joining if contact.has_observer && contact.is_voter_silent => None,
            Phase::Joining | Phase::Voter
                if wish != 0 && has_vote && own.is_some_and(|own| !own.is_learner) =>
            {
                propose(RosterChange::settle(id, wish))
            }
            Phase::Joining | Phase::Learner if !has_vote && !contact.has_observer => {
                Some(Step::Invite)
            }
            Phase::Leaving if !has_vote => propose(RosterChange::remove(self.next_to_ban(id))),
            Phase::Leaving if contact.is_removal_overdue => propose(RosterChange::settle(id, wish)),
            // `quorate quorum` may have made a removed member a voter again.
            Phase::Leaving | Phase::Removed if has_vote && self.voters.len() > 1 => {
                Some(Step::RemoveVoter)
            }
            _ => None,
        }
    }

    /// Returns the next ID to ban for a leaving member. Its own ID comes last, because that ends
    /// the removal.
    fn next_to_ban(&self, id: u64) -> u64 {
        let all = self.list();
        let is_unused = |alias: &u64| {
            !self.roster.removed.contains(alias) && all.iter().all(|one| one.id != *alias)
        };
        let own = all.iter().filter(|one| one.id == id);
        own.flat_map(aliases).find(is_unused).unwrap_or(id)
    }
}

/// Returns the IDs by which a removed member is recognized after it has lost its disk, and its
/// assigned ID with it. They derive from its name, or from its peer URLs if it has never started.
pub fn aliases(member: &MemberInfo) -> Vec<u64> {
    if !member.name.is_empty() {
        return vec![member_id(node_id(&member.name))];
    }
    let urls = member
        .peer_urls
        .iter()
        .filter_map(|url| url.parse::<Url>().ok());
    urls.map(|url| member_id(node_id(&url.address()))).collect()
}
