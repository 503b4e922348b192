//! The operator-assigned quorum name, which stops empty nodes from joining the wrong quorum through
//! a stale address.
//!
//! The first leader stores its configured name, and followers adopt their leader's name. An unnamed
//! quorum takes a name once all its voters are configured with it. From then on, the stored name
//! takes precedence. Kafka nodes send no name and are not checked.

use crate::identity::stamp::SenderMetadata;
use crate::mutant::Mutant;
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;

/// The placeholder hash for a node with no configured quorum name.
const UNNAMED_QUORUM_HASH: u64 = 1;

/// The hashes of the quorum names that a node sends to its peers. Both are 0 for a Kafka node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuorumNameHashes {
    /// The hash of the persisted quorum name, or 0 if there is none.
    pub stored_hash: u64,
    /// The hash of the quorum name in the node's configuration.
    pub configured_hash: u64,
    /// Whether the node has yet to join a quorum, so that its configured quorum name must match its
    /// peers' name. Set only if the node has a configured name or is listed as an initial voter.
    pub is_new_node: bool,
}

impl QuorumNameHashes {
    /// Returns whether this node is configured with a name that the `other` node has too.
    pub(crate) fn is_same_name(self, other: Self) -> bool {
        self.configured_hash > UNNAMED_QUORUM_HASH
            && [other.stored_hash, other.configured_hash].contains(&self.configured_hash)
    }

    /// Returns whether the names prove that two nodes belong to different quorums. Different names
    /// count only if both are persisted, or if one of the nodes has yet to join a quorum.
    pub(crate) fn conflicts_with(self, other: Self) -> bool {
        let [own, its] = [self, other].map(|names| match names.stored_hash {
            0 => names.configured_hash,
            stored => stored,
        });
        let are_stored = self.stored_hash != 0 && other.stored_hash != 0;
        own != its && own != 0 && its != 0 && (self.is_new_node || other.is_new_node || are_stored)
    }
}

/// Returns the FNV-1a hash of a quorum name. The hash is persisted, so it must not change between
/// releases.
#[must_use]
pub fn hash_quorum_name(name: &str) -> u64 {
    let step = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    name.bytes()
        .fold(0xcbf2_9ce4_8422_2325, step)
        .max(UNNAMED_QUORUM_HASH + 1)
}

impl Raft {
    pub(crate) fn quorum_name_hashes(&self) -> QuorumNameHashes {
        if self.has_planted_bug(Mutant::NameIgnored) {
            return QuorumNameHashes::default();
        }
        let is_listed = || self.config.voters.get(self.local_id()).is_some();
        // A leader may admit a node and send it records before the id and the name are stored.
        let lacks_history = self.bootstrap.formats_own_directory()
            && self.history_id().id == 0
            && !self.is_log_without_joined_epoch();
        QuorumNameHashes {
            stored_hash: self.log_identity.current_identity.quorum_name_hash,
            configured_hash: self
                .bootstrap
                .quorum_name_hash
                .unwrap_or(UNNAMED_QUORUM_HASH),
            is_new_node: (self.awaits_quorum_admission() || lacks_history)
                && (is_listed() || self.bootstrap.quorum_name_hash.is_some()),
        }
    }

    /// Returns whether the sender of a message belongs to a quorum with a different name.
    #[inline]
    pub(crate) fn has_different_quorum_name(&self, stamp: Option<SenderMetadata>) -> bool {
        stamp.is_some_and(|stamp| {
            self.quorum_name_hashes()
                .conflicts_with(stamp.quorum_name_hashes)
        })
    }

    /// Chooses the quorum name to persist, if this replica is the leader and has not stored one
    /// yet.
    ///
    /// A name that another voter has stored takes precedence. Otherwise the leader uses its
    /// configured name after its first commit, provided that it created the quorum or that all
    /// voters are configured with that name.
    #[inline]
    pub(crate) fn maybe_store_quorum_name(&mut self) {
        let (State::Leader(leader), Some(own), 0) = (
            &self.state,
            self.bootstrap.quorum_name_hash,
            self.log_identity.current_identity.quorum_name_hash,
        ) else {
            return;
        };
        let names = |voter: &Progress| voter.sender_metadata.unwrap_or_default().quorum_name_hashes;
        let mut voters = leader.voters.values().map(names);
        if let Some(known) = voters.clone().find(|names| names.stored_hash != 0) {
            self.log_identity.current_identity.quorum_name_hash = known.stored_hash;
        } else if leader.high_watermark.is_some()
            && (self.log_identity.has_created_log()
                || voters.all(|names| names.configured_hash == own))
        {
            self.log_identity.current_identity.quorum_name_hash = own;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_quorum_name_excludes_a_new_voter_but_not_an_existing_member() {
        let names = |stored_hash, configured_hash, is_new_node| QuorumNameHashes {
            stored_hash,
            configured_hash,
            is_new_node,
        };
        let production = names(5, 6, false);
        let kafka = QuorumNameHashes::default();
        for (one, other, contradict) in [
            (production, names(0, 5, true), false),
            (production, names(0, 6, true), true),
            (production, names(0, UNNAMED_QUORUM_HASH, true), true),
            (production, names(0, 7, false), false),
            (production, names(7, 5, false), true),
            (
                names(0, UNNAMED_QUORUM_HASH, false),
                names(0, 7, true),
                true,
            ),
            (names(0, 5, true), names(0, 7, true), true),
            (kafka, names(0, 7, true), false),
        ] {
            assert_eq!(one.conflicts_with(other), contradict, "{one:?} {other:?}");
            assert_eq!(other.conflicts_with(one), contradict, "{other:?} {one:?}");
        }
    }
}
