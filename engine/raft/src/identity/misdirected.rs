//! Keeps a quorum apart from a clone of it that has gained voters of its own.
//!
//! The clone of a sole voter runs as a separate quorum, but it keeps the history id and the
//! directory id of its original. If a host name of one side leads to the other side, those ids
//! therefore match. The voter sets do not: the two sides list different addresses, and have added
//! different directories.
//!
//! So each request carries two checksums: one of the address at which the sender's voter set lists
//! the receiver, and one of the members of that set. A voter refuses the request only if both are
//! foreign to it. One difference is normal, because the caller may lag behind a move or a change of
//! the voters. A caller that lags behind both can still seek its leader at the new addresses, and
//! fetch from there.
//!
//! The old addresses may still work, though, as when the voters have only got host names. No leader
//! calls an observer or a removed voter, so it may never learn the new ones. A clone begins with an
//! epoch of its own, so such a caller is accepted if its log ends in an epoch of this quorum (see
//! `rollback`). If the logs no longer allow that comparison, only an observer is accepted.
//!
//! A new voter of the clone also probes the original's own address, which the old records of its
//! log list. That probe must be refused too, or the original would pass for a voter that has moved.

use crate::identity::stamp::SenderMetadata;
use crate::membership::discovery::is_probe_peer_id;
use crate::message::Request;
use crate::raft::Raft;
use quorate_types::{Peer, ReplicaKey};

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

    /// Returns the checksum of the address at which the voter set lists the receiver of `request`,
    /// or 0. `reached` returns the replica that has responded at that peer's address.
    #[inline]
    #[must_use]
    pub fn listed_address_checksum(
        &self,
        to: &Peer,
        request: &Request,
        reached: impl FnOnce() -> Option<ReplicaKey>,
    ) -> u32 {
        let Some(record) = self.voters_record() else {
            return 0;
        };
        let may_be_catching_up = || match is_probe_peer_id(to.id) {
            true => self.are_probes_seeking_leader(),
            false => matches!(request, Request::Fetch(_) | Request::FetchSnapshot(_)),
        };
        // Without that checksum, an observer cannot show that it only lags.
        if !self.is_voter() && may_be_catching_up() && self.fetched_epoch_checksum().is_none() {
            return 0;
        }
        let voters = record.voters.voters();
        if voters.iter().any(|voter| voter.endpoint == to.endpoint) {
            return to.endpoint.checksum();
        }
        if may_be_catching_up() {
            return 0;
        }
        let voter = reached().and_then(|key| voters.iter().find(|voter| voter.key == key));
        voter.map_or(0, |voter| voter.endpoint.checksum())
    }

    /// Returns the metadata to attach to a request to `to`, where the replica `reached` responds.
    #[must_use]
    pub fn sender_metadata_for(
        &self,
        to: &Peer,
        request: &Request,
        reached: Option<ReplicaKey>,
    ) -> SenderMetadata {
        SenderMetadata {
            listed_address_checksum: self.listed_address_checksum(to, request, || reached),
            ..self.sender_metadata()
        }
    }

    /// Returns whether a replica with another voter set has sent its request to an address that is
    /// foreign to this quorum.
    ///
    /// An observer cannot tell. It may lack the record that promotes it, and have moved since.
    #[inline]
    pub(crate) fn is_misdirected(&self, peer: &SenderMetadata) -> bool {
        let own_keys = self.voter_keys_checksum();
        if own_keys == 0 || peer.listed_address_checksum == 0 || !self.is_voter() {
            return false;
        }
        let listed = self.voters().voters().iter().map(|voter| &voter.endpoint);
        let mut known = listed.chain([&self.config.local_endpoint]);
        peer.voter_keys_checksum != own_keys
            && known.all(|address| address.checksum() != peer.listed_address_checksum)
            && !self.may_only_lag(peer)
    }

    /// Returns whether the voter set of `peer` may be an earlier one of this quorum.
    #[cold]
    fn may_only_lag(&self, peer: &SenderMetadata) -> bool {
        let Some(last) = peer.fetched_epoch_checksum else {
            return false;
        };
        let has_epoch = self.has_same_epoch(last);
        match peer.committed_voters_position {
            // The original of a clone may have grown in the last epoch that the two share.
            Some(record) => {
                has_epoch == Some(true)
                    && record.offset < self.log.end_offset_for_epoch(last.epoch).offset
            }
            None => has_epoch != Some(false),
        }
    }
}

impl SenderMetadata {
    /// Returns whether the request was sent to an address that the sender's voter set does not
    /// list, such as a bootstrap server.
    pub(crate) fn is_sent_to_unlisted_address(&self) -> bool {
        self.voter_keys_checksum != 0 && self.listed_address_checksum == 0
    }
}
