//! The code for quorums whose nodes keep all users and rules in their files. Such nodes have no
//! common truth, so they compare their files, and lock themselves if one is missing.

mod changes;
mod lockout;
pub(super) mod missing;
mod requests;
