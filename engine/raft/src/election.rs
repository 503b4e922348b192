//! Leader election (KIP-595) with pre-vote (KIP-996).
//!
//! A voter that loses contact with its leader first asks for pre-votes, without changing its epoch.
//! Only if a majority agrees does it increment the epoch and ask for real votes. So a partitioned
//! replica cannot disrupt a healthy leader. Because replication is pull-based, the winner announces
//! itself with BeginQuorumEpoch.
//!
//! Two rules make elections safe. A replica grants at most one vote per epoch, and only to a
//! candidate whose log is at least as up to date as its own (`vote`). No message is sent until the
//! election state behind it is durable (`persistence`).
//!
//! The other modules improve availability. `failure_detector` and `early` replace a dead leader
//! before the fetch timeout, `patience` waits for slow disks, `save_time` spreads the timeouts of
//! voters whose disks are all slow, and `epoch_bound` rejects implausible epochs.

pub(crate) mod announcement;
pub(crate) mod early;
pub(crate) mod epoch_bound;
pub(crate) mod failure_detector;
pub(crate) mod patience;
pub(crate) mod persistence;
pub(crate) mod save_time;
pub(crate) mod vote;
