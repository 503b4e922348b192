//! The replicated member list and its pending changes.
//!
//! The engine owns the voter set, which `quorate quorum` can also change. The state machine
//! therefore records only the role requested for a member (its *wish*), and the leader carries out
//! the change. `life_cycle` combines the [`Seat`]s created by membership RPCs with the engine's
//! voters, and with the names and URLs that members have announced.
//!
//! An ID has at most one seat and one announcement. A removed ID has neither, and can never return.

use crate::api::error::{Error, RESOURCE_EXHAUSTED, Result};
use crate::api::messages::MemberInfo;
use crate::api::schema::messages;
use std::collections::BTreeSet;

const MEMBERS_MAX: usize = 128;

/// The roles that can be requested for a member in [`Seat::wish`]. The value 0 means that no change
/// is pending.
pub mod wish {
    /// The member should remain listed as a non-voting learner.
    pub const STAY_LEARNER: i32 = 1;
    pub const BECOME_VOTER: i32 = 2;
    pub const LEAVE_CLUSTER: i32 = 3;
}

messages! {
    /// The requested role and peer URLs of one member, as set by membership RPCs. Non-empty URLs
    /// override those that the member announced.
    Seat { 1 id: uint64, 2 peer_urls: many(string), 3 wish: int32 }
    /// The replicated results of membership RPCs. `removed` lists the member IDs that may never
    /// rejoin.
    Roster { 1 seats: many(Seat), 2 removed: many(uint64) }
    /// A replicated membership change, with exactly one of the first five fields set.
    /// `settle` clears a member's pending role request, unless that request has changed
    /// in the meantime.
    RosterChange {
        1 add: one(Seat), 2 set_wish: one(Seat), 3 set_urls: one(Seat), 4 settle: one(Seat),
        5 remove: uint64, 6 learners_max: uint32
    }
}

impl RosterChange {
    pub fn request_role(id: u64, wish: i32) -> Self {
        assert!(
            (wish::STAY_LEARNER..=wish::LEAVE_CLUSTER).contains(&wish),
            "a known role is requested"
        );
        let seat = Seat {
            id,
            wish,
            ..Seat::default()
        };
        Self {
            set_wish: Some(seat),
            ..Self::default()
        }
    }

    pub fn clear_role_request(id: u64, wish: i32) -> Self {
        Self {
            settle: Self::request_role(id, wish).set_wish,
            ..Self::default()
        }
    }

    pub fn remove(id: u64) -> Self {
        Self {
            remove: id,
            ..Self::default()
        }
    }
}

impl Roster {
    pub fn member_record(&self, id: u64) -> Option<&Seat> {
        self.seats.iter().find(|seat| seat.id == id)
    }

    pub fn requested_role(&self, id: u64) -> i32 {
        self.member_record(id).map_or(0, |seat| seat.wish)
    }

    /// Returns the names and URLs of all members, sorted by ID, without deciding their roles.
    pub fn member_infos(&self, announced: &[MemberInfo], voters: &[u64]) -> Vec<MemberInfo> {
        let ids = self.seats.iter().map(|seat| &seat.id).chain(voters);
        let nameless = ids.map(|&id| MemberInfo {
            id,
            ..MemberInfo::default()
        });
        let mut all = Vec::from_iter(announced.iter().cloned().chain(nameless));
        all.retain(|one| !self.removed.contains(&one.id));
        all.sort_by_key(|one| one.id);
        all.dedup_by_key(|one| one.id);
        for one in &mut all {
            if let Some(seat) = self
                .member_record(one.id)
                .filter(|seat| !seat.peer_urls.is_empty())
            {
                one.peer_urls.clone_from(&seat.peer_urls);
            }
        }
        all
    }

    pub fn check_learner_limit(&self, new: &Seat, learners_max: u32) -> Result<()> {
        let learners = self
            .seats
            .iter()
            .filter(|seat| seat.wish == wish::STAY_LEARNER);
        let has_room = learners.count() < learners_max as usize;
        Error::TOO_MANY_LEARNERS.unless(new.wish != wish::STAY_LEARNER || has_room)
    }

    pub fn apply(&mut self, change: &RosterChange, announced: &mut Vec<MemberInfo>) -> Result<()> {
        if let Some(new) = &change.add {
            let listed = self.member_infos(announced, &[]);
            let is_used =
                self.removed.contains(&new.id) || listed.iter().any(|one| one.id == new.id);
            Error::MEMBER_EXISTS.unless(!is_used)?;
            check_peer_urls_unused(new, &listed)?;
            self.check_learner_limit(new, change.learners_max)?;
            assert!(
                self.member_record(new.id).is_none(),
                "an addition overwrites no seat"
            );
            self.get_or_insert_member(new.id)?.clone_from(new);
        } else if let Some(new) = &change.set_wish {
            Error::NO_MEMBER.unless(
                self.requested_role(new.id) != wish::LEAVE_CLUSTER
                    || new.wish == wish::LEAVE_CLUSTER,
            )?;
            self.get_or_insert_member(new.id)?.wish = new.wish;
        } else if let Some(new) = &change.set_urls {
            check_peer_urls_unused(new, &self.member_infos(announced, &[]))?;
            self.get_or_insert_member(new.id)?
                .peer_urls
                .clone_from(&new.peer_urls);
        } else if let Some(done) = &change.settle {
            let is_it = |seat: &&mut Seat| (seat.id, seat.wish) == (done.id, done.wish);
            if let Some(seat) = self.seats.iter_mut().find(is_it) {
                seat.wish = 0;
            }
        } else if !self.removed.contains(&change.remove) {
            self.removed.push(change.remove);
            self.seats.retain(|seat| seat.id != change.remove);
            announced.retain(|one| one.id != change.remove);
        }
        Ok(())
    }

    /// Records the name and URLs that a member has announced. If its flags have changed its peer
    /// URL, the new URL replaces any set by a membership RPC.
    pub fn record_announcement(
        &mut self,
        new: &MemberInfo,
        follows_update: bool,
        announced: &mut Vec<MemberInfo>,
    ) {
        if self.removed.contains(&new.id) {
            return;
        }
        let has_moved = |old: &MemberInfo| old.id == new.id && old.peer_urls != new.peer_urls;
        let seat = self.seats.iter_mut().find(|seat| seat.id == new.id);
        if let Some(seat) = seat.filter(|_| !follows_update && announced.iter().any(has_moved))
            && !new.peer_urls.iter().all(|url| seat.peer_urls.contains(url))
        {
            seat.peer_urls.clear();
        }
        announced.retain(|other| other.id != new.id);
        announced.push(new.clone());
    }

    /// Drops an unresponsive non-voter from the member list, unless a membership RPC has requested
    /// a role for it.
    pub fn drop_unresponsive_member(&mut self, id: u64, announced: &mut Vec<MemberInfo>) {
        if self.requested_role(id) == 0 {
            self.seats.retain(|seat| seat.id != id);
            announced.retain(|member| member.id != id);
        }
    }

    fn get_or_insert_member(&mut self, id: u64) -> Result<&mut Seat> {
        Error::NO_MEMBER.unless(!self.removed.contains(&id))?;
        if self.member_record(id).is_none() {
            let full = format!("a cluster has at most {MEMBERS_MAX} members. Remove some");
            Error::new(RESOURCE_EXHAUSTED, full).unless(self.seats.len() < MEMBERS_MAX)?;
            self.seats.push(Seat {
                id,
                ..Seat::default()
            });
        }
        let seat = self.seats.iter_mut().find(|seat| seat.id == id);
        Ok(seat.expect("it was just added"))
    }

    /// Panics unless each ID has at most one seat and one announcement, and removed IDs have
    /// neither.
    pub(super) fn check_invariants(&self, announced: &[MemberInfo]) {
        let seated = BTreeSet::from_iter(self.seats.iter().map(|seat| seat.id));
        let started = BTreeSet::from_iter(announced.iter().map(|member| member.id));
        let removed = BTreeSet::from_iter(self.removed.iter().copied());
        assert_eq!(seated.len(), self.seats.len(), "seats are unique");
        assert_eq!(started.len(), announced.len(), "announcements are unique");
        assert_eq!(removed.len(), self.removed.len(), "removed IDs are unique");
        assert!(
            removed.is_disjoint(&seated) && removed.is_disjoint(&started),
            "a removed member never returns"
        );
        assert!(self.seats.len() <= MEMBERS_MAX);
        for seat in &self.seats {
            assert!((0..=wish::LEAVE_CLUSTER).contains(&seat.wish));
        }
    }
}

pub fn check_peer_urls_unused(new: &Seat, listed: &[MemberInfo]) -> Result<()> {
    let others = listed.iter().filter(|one| one.id != new.id);
    let mut used = others.flat_map(|one| &one.peer_urls);
    Error::URL_EXISTS.unless(!used.any(|url| new.peer_urls.contains(url)))
}
