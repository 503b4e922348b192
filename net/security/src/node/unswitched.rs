//! Support for quorums that keep users and ACL rules in per-node files. There is no single source
//! of truth, so nodes compare their files, and a node stops serving if one is missing.

mod lockout;
pub(super) mod missing;
mod requests;
