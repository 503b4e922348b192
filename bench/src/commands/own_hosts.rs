//! The commands that measure the user's own hosts.

pub(crate) mod commit;
pub(crate) mod flame;
pub(crate) mod floor;
pub(crate) mod hosts;
pub(crate) mod soak;
