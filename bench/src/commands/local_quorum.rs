//! The commands that measure a quorum on this machine.

pub(crate) mod disturbed;
pub(crate) mod failover;
pub(crate) mod reading;
pub(crate) mod scale;
pub(crate) mod secured;
pub(crate) mod settings;
pub(crate) mod slow_voter;
pub(crate) mod transfer;
