//! The changes of rights that the administrator has sent, and those that were acknowledged.

use crate::clients::door::CLIENTS;
use crate::world::queue::Nanos;
use std::collections::BTreeMap;

/// A request whose response matters.
pub(crate) enum Asked {
    Switch,
    /// The removal of a client's right, after so many grants.
    Removal(usize, u64),
    /// A Fetch of a client whose right was removed at this time.
    LateRead(usize, Nanos),
}

/// The knowledge of the administrator.
#[derive(Default)]
pub(crate) struct Rights {
    pub(crate) is_switched: bool,
    pub(crate) grants: [u64; CLIENTS],
    /// When the removal was acknowledged, unless a grant was sent since it was.
    pub(crate) removed_at: [Option<Nanos>; CLIENTS],
    /// The batches that a client has sent since then.
    pub(crate) forbidden: [Vec<u64>; CLIENTS],
    /// The end of the long partition, if there was one. A right stays removed until then.
    pub(crate) long_partition_ends: Option<Nanos>,
    pub(crate) asked: BTreeMap<u64, Asked>,
}
