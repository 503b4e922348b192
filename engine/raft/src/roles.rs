//! The six roles of a replica, one per module.
//!
//! ```text
//!            timeout            pre-votes           votes         steps down
//! Unattached ------> Prospective -------> Candidate ----> Leader ----------> Resigned
//!     |                 ^   |
//!     | finds a leader  |   | the leader is alive
//!     v        timeout  |   |
//! Follower -------------+ <-+
//! ```
//!
//! The diagram shows the usual path. In addition, a newer epoch moves any role to Unattached or
//! Follower, which are also the only roles of an observer. `transitions` has the complete table.

pub(crate) mod candidate;
pub(crate) mod follower;
pub(crate) mod leader;
pub(crate) mod prospective;
pub(crate) mod resigned;
pub(crate) mod transitions;
pub(crate) mod unattached;
