//! Tracks the ACL changes that the simulated administrator has sent and seen acknowledged.

use crate::clients::access_control::ACL_CLIENT_COUNT;
use crate::world::queue::Nanos;
use std::collections::{BTreeMap, BTreeSet};

/// A pending request whose response the access control checks need.
pub(crate) enum AclRequest {
    Switch,
    /// A revocation, with the client's index and the number of grants it had received until then.
    Removal(usize, u64),
    /// A Fetch from the client with this index.
    Read {
        client: usize,
        /// The time of the revocation, if it is so long ago that the Fetch must be denied.
        late: Option<Nanos>,
    },
}

/// The administrator's view of each client's permissions.
#[derive(Default)]
pub(crate) struct Permissions {
    pub(crate) is_access_control_enabled: bool,
    /// The content hashes of all batches that change ACL rules.
    pub(crate) acl_batch_hashes: BTreeSet<u64>,
    pub(crate) grant_counts: [u64; ACL_CLIENT_COUNT],
    /// The time at which each client's revocation was acknowledged. Sending a new grant clears it.
    pub(crate) revoked_at: [Option<Nanos>; ACL_CLIENT_COUNT],
    /// The end of the committed log at each client's `revoked_at`.
    pub(crate) revoked_below: [quorate_raft::Offset; ACL_CLIENT_COUNT],
    /// The content hashes of the batches that each client has sent since its permission was
    /// revoked.
    pub(crate) unauthorized_batch_hashes: [Vec<u64>; ACL_CLIENT_COUNT],
    /// The offset up to which the committed log has no forbidden batch.
    pub(crate) checked_end_offset: quorate_raft::Offset,
    /// The end time of the run's long network partition, if one has begun. One client's permission
    /// stays revoked until then.
    pub(crate) long_partition_ends_at: Option<Nanos>,
    pub(crate) pending_requests: BTreeMap<u64, AclRequest>,
}
