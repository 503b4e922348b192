//! Keeps a quorum apart from a clone of it that has gained voters of its own.
//!
//! The clone of a sole voter runs as a separate quorum, but it keeps the history id and the
//! directory id of its original. If a host name of one side leads to the other side, those ids
//! therefore match. The voter sets do not: the two sides list different addresses, and have added
//! different directories.
//!
//! So each request carries two checksums: one of the listed address that the sender has called,
//! and one of the members of the sender's voter set. A replica refuses the request only if both
//! are foreign to it. One difference is normal, because the caller may lag behind a move or a
//! change of the voters. A caller that lags behind both is refused only at the old address, and
//! learns the new one from the leader or from a bootstrap server.

use crate::identity::stamp::SenderMetadata;
use crate::raft::Raft;
use crate::types::Endpoint;

impl Raft {
    /// Returns the checksum of the members of the voter set, or 0 unless the log defines it.
    #[inline]
    pub(crate) fn voter_keys_checksum(&self) -> u32 {
        if self.has_voters_in_log() {
            self.voters.keys_checksum()
        } else {
            0
        }
    }

    /// Returns whether the voter set lists a voter at `address`.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn is_listed_address(&self, address: &Endpoint) -> bool {
        let voters = self.voters().voters();
        voters.iter().any(|voter| voter.endpoint == *address)
    }

    /// Returns the metadata to attach to a request that is sent to `address`.
    #[doc(hidden)]
    #[must_use]
    pub fn sender_metadata_for(&self, address: &Endpoint) -> Option<SenderMetadata> {
        let stamp = self.sender_metadata()?;
        if self.is_listed_address(address) {
            Some(stamp.for_listed_address(address.checksum()))
        } else {
            Some(stamp)
        }
    }

    /// Returns whether a replica with another voter set has sent its request to an address that is
    /// foreign to this quorum.
    #[inline]
    pub(crate) fn is_misdirected(&self, peer: &SenderMetadata) -> bool {
        let own_keys = self.voter_keys_checksum();
        if own_keys == 0 || peer.listed_address_checksum == 0 {
            return false;
        }
        let listed = self.voters().voters().iter().map(|voter| &voter.endpoint);
        let mut known = listed.chain([&self.config.local_endpoint]);
        peer.voter_keys_checksum != own_keys
            && known.all(|address| address.checksum() != peer.listed_address_checksum)
    }
}

impl SenderMetadata {
    /// Returns this metadata for a request to an address that the sender's voter set lists. Static
    /// voters do not report that address.
    #[inline]
    #[must_use]
    pub fn for_listed_address(mut self, address_checksum: u32) -> Self {
        if self.voter_keys_checksum != 0 {
            self.listed_address_checksum = address_checksum;
        }
        self
    }

    /// Returns whether the request was sent to an address that the sender's voter set does not
    /// list, such as a bootstrap server. Older releases do not tell.
    pub(crate) fn is_sent_to_unlisted_address(&self) -> bool {
        self.voter_keys_checksum != 0 && self.listed_address_checksum == 0
    }
}
