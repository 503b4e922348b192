//! Distinguishes a node that has moved from a clone, before the node listens.
//!
//! Both start with a known directory at a new address. So the node asks who runs at its old
//! address. It holds the lock of its directory by then, so a process that responds with the same
//! directory must have a copy, and the node is a clone. Anything else, including silence, counts as
//! a move, and the leader decides if the original appears later.
//!
//! There are two sources for the old address. The directory records that of the last start, which
//! also covers observers and static voters. The log has the one that the quorum has accepted, which
//! also covers directories of releases that recorded none.
//!
//! The original may itself have moved since the copy was taken. So the node also asks the other
//! voters for its address.
//!
//! A sole voter that knows no other node asks nothing, because its clone is a quorum of its own.
//!
//! This module only decides. The server and the simulator each ask in their own way.

use quorate_raft::{Endpoint, Introduction, ReplicaKey, VoterSet};

/// What a starting node knows about its addresses, from its directory and its configuration.
#[derive(Clone, Copy, Debug)]
pub struct StartingNode<'a> {
    /// The node's id and the id of its directory.
    pub replica: ReplicaKey,
    /// The start id of any process of this directory.
    pub start_id: u64,
    /// The peer address that the node is going to advertise.
    pub address: &'a Endpoint,
    /// The peer address of the last start, if the directory has recorded it.
    pub recorded_address: Option<&'a Endpoint>,
    /// The newest voter set in the log.
    pub logged_voters: Option<&'a VoterSet>,
    /// The voters in the configuration.
    pub configured_voters: &'a VoterSet,
    /// The bootstrap servers in the configuration.
    pub bootstrap_servers: &'a [Endpoint],
}

/// The addresses at which a node at a new address looks for its original.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct OldAddresses {
    /// The addresses that the node has had.
    pub own_addresses: Vec<Endpoint>,
    /// The voters that may know a newer address of the original.
    pub other_voters: Vec<Endpoint>,
}

impl StartingNode<'_> {
    /// Returns where the node must look for its original. Both lists are empty if it need not.
    #[must_use]
    pub fn old_addresses(&self) -> OldAddresses {
        let own = self.replica;
        let listed = self.logged_voters.and_then(|voters| voters.get(own.id));
        let listed = listed.filter(|voter| voter.key.matches(own));
        let mut addresses = Vec::from_iter(self.recorded_address.cloned());
        addresses.extend(listed.map(|voter| voter.endpoint.clone()));
        addresses.retain(|address| address != self.address);
        addresses.dedup();
        let voters = self
            .logged_voters
            .unwrap_or(self.configured_voters)
            .voters();
        let is_own = |server: &Endpoint| server == self.address || addresses.contains(server);
        let is_alone = matches!(voters, [only] if only.key.matches(own))
            && self.bootstrap_servers.iter().all(is_own);
        if is_alone || addresses.is_empty() {
            return OldAddresses::default();
        }
        let others = voters
            .iter()
            .filter(|voter| voter.key.id != own.id && voter.endpoint.is_known());
        OldAddresses {
            own_addresses: addresses,
            other_voters: others.map(|voter| voter.endpoint.clone()).collect(),
        }
    }

    /// Returns the address of the original if this node is a clone, given the processes that have
    /// responded at its old addresses.
    pub fn find_original(
        &self,
        responses: impl IntoIterator<Item = (Endpoint, Introduction)>,
    ) -> Option<Endpoint> {
        responses
            .into_iter()
            .find(|(_, process)| process.shares_directory_with(self.replica, self.start_id))
            .map(|(address, _)| address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_raft::{DirectoryId, NodeId, Voter, new_process_start_id};

    fn address(port: u16) -> Endpoint {
        Endpoint {
            host: "host".into(),
            port,
        }
    }

    fn key(id: NodeId) -> ReplicaKey {
        ReplicaKey::new(id, DirectoryId([7; 16]))
    }

    /// Calls `check` with node 1 at `port`, whose log lists each of `voters` at the port of its id.
    fn start(port: u16, voters: &[u16], servers: &[u16], check: impl FnOnce(StartingNode<'_>)) {
        let voter = |id: &u16| Voter {
            key: key((*id).into()),
            endpoint: address(*id),
        };
        check(StartingNode {
            replica: key(1),
            start_id: new_process_start_id(5, 0),
            address: &address(port),
            recorded_address: Some(&address(1)),
            logged_voters: Some(&VoterSet::new(voters.iter().map(voter).collect())),
            configured_voters: &VoterSet::default(),
            bootstrap_servers: &Vec::from_iter(servers.iter().copied().map(address)),
        });
    }

    #[test]
    fn node_asks_only_if_it_has_a_new_address_and_knows_another_node() {
        let check = |port, voters: &[u16], servers: &[u16], own: &[u16], others: &[u16]| {
            let expected = OldAddresses {
                own_addresses: own.iter().copied().map(address).collect(),
                other_voters: others.iter().copied().map(address).collect(),
            };
            start(port, voters, servers, |node| {
                assert_eq!(node.old_addresses(), expected);
            });
        };
        check(1, &[1, 2, 3], &[], &[], &[]);
        check(11, &[1, 2, 3], &[], &[1], &[2, 3]);
        check(11, &[2, 3], &[], &[1], &[2, 3]);
        check(11, &[1], &[1, 11], &[], &[]);
        check(11, &[1], &[2], &[1], &[]);
    }

    #[test]
    fn node_is_a_clone_only_if_a_process_of_its_own_disk_responds() {
        for (id, disk, is_clone) in [(1, 5, true), (1, 6, false), (2, 5, false)] {
            let process = Introduction {
                replica: key(id),
                start: new_process_start_id(disk, 9),
                voters: Vec::new(),
                endpoint: address(1),
                client_endpoint: None,
            };
            start(11, &[1, 2, 3], &[], |node| {
                let original = node.find_original([(address(1), process)]);
                assert_eq!(original, is_clone.then(|| address(1)));
            });
        }
    }
}
