//! The six states of a replica, one in each file, and the transitions between them.

pub(crate) mod candidate;
pub(crate) mod follower;
pub(crate) mod leader;
pub(crate) mod prospective;
pub(crate) mod resigned;
pub(crate) mod transitions;
pub(crate) mod unattached;
