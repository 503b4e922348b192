//! The commands that show what a commit costs.

pub(crate) mod costs;
pub(crate) mod loops;
pub(crate) mod stages;
