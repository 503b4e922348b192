//! Records which members a follower sees, and which of them it has seen vanish.

use crate::clients::readers::monotonic_ns;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// One registration of a worker.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Member {
    pub(super) id: usize,
    /// The offset or the revision, which changes when the worker registers again.
    pub(super) token: i64,
}

/// A registration that has vanished for at least one follower.
#[derive(Serialize, Deserialize)]
pub(crate) struct Departure {
    pub(crate) id: usize,
    /// The time at which the last follower noticed it.
    pub(crate) noticed_at_ns: u64,
}

#[derive(Default)]
pub(super) struct View {
    /// The members in ascending order, or `None` before the first list.
    members: Option<Vec<Member>>,
    departures: Vec<(Member, u64)>,
}

impl View {
    pub(super) fn member_count(&self) -> Option<usize> {
        self.members.as_ref().map(Vec::len)
    }

    pub(super) fn update(&mut self, members: Vec<Member>) {
        assert!(members.is_sorted(), "the members must be sorted by id");
        let now = monotonic_ns();
        let before = self.members.iter().flatten();
        let gone = before.filter(|member| members.binary_search(member).is_err());
        self.departures.extend(gone.map(|member| (*member, now)));
        self.members = Some(members);
    }
}

/// Removes the departures from all `views`, and returns one for each registration.
pub(super) fn take_departures(views: &[Rc<RefCell<View>>]) -> Vec<Departure> {
    let mut latest = BTreeMap::new();
    for view in views {
        for (member, at_ns) in view.borrow_mut().departures.drain(..) {
            let latest_ns = latest.entry(member).or_insert(at_ns);
            *latest_ns = at_ns.max(*latest_ns);
        }
    }
    let departure = |(Member { id, .. }, noticed_at_ns)| Departure { id, noticed_at_ns };
    latest.into_iter().map(departure).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registration_that_vanishes_or_is_replaced_departs_once_for_all_followers() {
        let members = |all: [(usize, i64); 3]| all.map(|(id, token)| Member { id, token }).to_vec();
        let views = [(); 2].map(|()| Rc::<RefCell<View>>::default());
        for view in &views {
            view.borrow_mut().update(members([(1, 1), (2, 2), (3, 3)]));
            view.borrow_mut().update(members([(1, 1), (2, 7), (4, 8)]));
        }
        let ids = || Vec::from_iter(take_departures(&views).iter().map(|one| one.id));
        assert_eq!(ids(), [2, 3]);
        assert!(ids().is_empty());
    }
}
