//! Tracks voter addresses, and verifies a new address before it is used.
//!
//! The log or the configuration lists a voter with an address, or only by id. Each process also
//! advertises an address. If the two differ, the advertised one is a *claim*: the voter may have
//! moved, or may be misconfigured. A probe verifies the claim (see `discovery`). Until then, no
//! other request is sent there, and no leader announces the address or writes it to the log.
//! Otherwise a wrong address would go unnoticed until the next election.
//!
//! A leader that has moved probes its own new address. That probe cannot detect a firewall that
//! blocks only other machines.

use crate::identity::Introduction;
use crate::mutant::Mutant;
use crate::raft::{Raft, State};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use quorate_types::{Endpoint, Instant, NodeId, ReplicaKey, Voter, VoterSet};

/// The maximum number of advertised addresses being verified at once. Further ones are ignored
/// until they are advertised again.
const UNVERIFIED_ADDRESSES_MAX: usize = 64;

/// The result of probing an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProbeResult {
    /// No node of this quorum responded.
    Nobody,
    /// A node responded without identifying itself, as Kafka nodes do.
    Unnamed,
    /// A process responded and identified itself with this replica key and this id of its current
    /// run.
    Process(ReplicaKey, u64),
}

/// A new address that a process advertises for itself, and that this replica does not use yet.
#[derive(Debug)]
struct UnverifiedAddress {
    replica: ReplicaKey,
    /// The id of the advertising process's current run, or 0 if unknown.
    process_start_id: u64,
    endpoint: Endpoint,
    last_advertised_at: Instant,
    /// Whether the last probe found the process at the advertised address. `None` until a probe
    /// completes.
    is_reachable: Option<bool>,
    /// Whether a probe confirmed that no other process of this replica runs at the old address.
    is_old_address_unused: bool,
}

/// A verified voter address that differs from the one in the voter set.
#[derive(Debug)]
struct AddressChange {
    replica: ReplicaKey,
    /// The address that the voter set listed when the voter's new address was verified. The new
    /// address is forgotten when the listed one changes.
    address_in_voter_set: Endpoint,
    new_endpoint: Endpoint,
}

/// The voter addresses learned at runtime, in addition to those in the log and the configuration.
#[derive(Debug, Default)]
pub(crate) struct LearnedAddresses {
    unverified_addresses: Vec<UnverifiedAddress>,
    /// The verified new addresses of voters. They apply before they are logged, because there is no
    /// leader if all voters move at once.
    verified_changes: BTreeMap<NodeId, AddressChange>,
}

impl Raft {
    /// Returns the current address of voter `id`, if known.
    #[must_use]
    pub fn voter_address(&self, id: NodeId) -> Option<&Endpoint> {
        let voter = self.voters().get(id)?;
        let holds = |one: &&AddressChange| {
            voter.key.matches(one.replica) && one.address_in_voter_set == voter.endpoint
        };
        let moved = self
            .learned_addresses
            .verified_changes
            .get(&id)
            .filter(holds);
        let endpoint = moved.map_or(&voter.endpoint, |moved| &moved.new_endpoint);
        endpoint.is_known().then_some(endpoint)
    }

    /// Returns the voter set with each voter's current address, where known.
    #[must_use]
    pub fn voters_with_current_addresses(&self) -> VoterSet {
        self.with_current_addresses(self.voters().voters().to_vec())
    }

    /// Returns the replicas that could not be reached at their advertised addresses.
    pub fn unreachable_addresses(&self) -> impl Iterator<Item = (NodeId, &Endpoint)> {
        self.failed_claims()
            .map(|claim| (claim.replica.id, &claim.endpoint))
    }

    /// Returns the advertised addresses at which a probe has failed. A leader also seeks an emptied
    /// voter at its old address, which does not count.
    fn failed_claims(&self) -> impl Iterator<Item = &UnverifiedAddress> {
        let is_search_at_old_address = |claim: &UnverifiedAddress| {
            self.voter_address(claim.replica.id) == Some(&claim.endpoint)
                && matches!(&self.state, State::Leader(leader)
                    if leader.replica_progress(claim.replica)
                        .is_some_and(|known| known.endpoint.as_ref() != Some(&claim.endpoint)))
        };
        let claims = self.learned_addresses.unverified_addresses.iter();
        claims.filter(move |claim| {
            claim.is_reachable == Some(false) && !is_search_at_old_address(claim)
        })
    }

    /// Returns whether an observer cannot become a voter because a probe has not reached it, or
    /// has not reached this leader, at the address that it advertises.
    #[must_use]
    pub fn is_promotion_blocked_by_address(&self, observer: ReplicaKey) -> bool {
        let mut failed = self.failed_claims();
        let is_own_address_needed = !self.is_own_listed_address_valid_for(observer);
        !self.voters().contains(observer)
            && failed.any(|claim| {
                claim.replica == observer
                    || claim.replica == self.config.local && is_own_address_needed
            })
    }

    /// Builds a voter set from `voters`, replacing each endpoint with the address in use.
    pub(crate) fn with_current_addresses(&self, mut voters: Vec<Voter>) -> VoterSet {
        for voter in voters
            .iter_mut()
            .filter(|_| !self.has_planted_bug(Mutant::UnreachedAddressCounts))
        {
            let in_use = if voter.key.id == self.local_id() {
                Some(self.verified_own_address())
            } else {
                self.voter_address(voter.key.id)
            };
            if let Some(endpoint) = in_use {
                voter.endpoint = endpoint.clone();
            }
        }
        VoterSet::new(voters)
    }

    /// Returns the address that this replica announces as leader.
    ///
    /// A sole voter skips verification, because no election depends on its address, and observers
    /// may reach it where it cannot reach itself.
    pub(crate) fn own_address(&self) -> &Endpoint {
        if self.voters().len() > 1 {
            self.verified_own_address()
        } else {
            &self.config.local_endpoint
        }
    }

    /// Returns the local address to write to the log. It is verified even for a sole voter, because
    /// it stays in the log when voters are added.
    fn verified_own_address(&self) -> &Endpoint {
        let in_use = self.voter_address(self.local_id());
        let in_use = in_use.filter(|_| !self.has_planted_bug(Mutant::UnreachedAddressCounts));
        in_use.unwrap_or(&self.config.local_endpoint)
    }

    /// Returns the address at which to fetch from leader `id`.
    ///
    /// `announced` is the leader's address according to a message, and is used if it differs from
    /// the address in the voter set. Otherwise this returns the locally known address, which may be
    /// newer: a leader that has moved keeps announcing its old address until it has verified the
    /// new one.
    pub(crate) fn leader_address(
        &self,
        id: NodeId,
        announced: Option<Endpoint>,
    ) -> Option<Endpoint> {
        let listed = self.voters().get(id).map(|voter| &voter.endpoint);
        match announced {
            Some(announced) if Some(&announced) != listed => Some(announced),
            _ => self.voter_endpoint(id),
        }
    }

    /// Returns a voter whose new address this leader must write to the log, if any.
    pub(crate) fn voter_with_changed_address(&self) -> Option<Voter> {
        let (State::Leader(leader), true) = (&self.state, self.has_voters_in_log()) else {
            return None;
        };
        let own = (self.config.local, self.verified_own_address());
        let moves = self
            .learned_addresses
            .verified_changes
            .values()
            .filter(|moved| {
                let advertised = leader
                    .replica_progress(moved.replica)
                    .map(|known| &known.endpoint);
                advertised.and_then(Option::as_ref) == Some(&moved.new_endpoint)
                    && self.voter_address(moved.replica.id) == Some(&moved.new_endpoint)
            });
        let others = moves.map(|moved| (moved.replica, &moved.new_endpoint));
        let mut all = [own].into_iter().chain(others);
        let (key, endpoint) = all.find(|(key, endpoint)| {
            let listed = self.voters().get(key.id);
            listed.is_some_and(|listed| listed.endpoint != **endpoint)
        })?;
        let endpoint = endpoint.clone();
        Some(Voter { key, endpoint })
    }

    /// Returns whether the voter's endpoint is verified, and so may be written to the log.
    pub(crate) fn is_address_verified(&self, voter: &Voter) -> bool {
        if self.has_planted_bug(Mutant::UnreachedAddressCounts) {
            return true;
        }
        if self.voters().contains(voter.key) {
            return self.voter_address(voter.key.id) == Some(&voter.endpoint);
        }
        let mut claims = self.learned_addresses.unverified_addresses.iter();
        claims.any(|claim| {
            (claim.replica, &claim.endpoint) == (voter.key, &voter.endpoint)
                && claim.is_reachable == Some(true)
        }) && self.is_own_listed_address_valid_for(voter.key)
    }

    /// Returns whether the voter's endpoint is verified. If not, a leader starts to verify it.
    pub fn check_address(&mut self, now: Instant, voter: &Voter) -> bool {
        let is_reached = self.is_address_verified(voter);
        let is_in_use = self.voter_address(voter.key.id) == Some(&voter.endpoint);
        if let State::Leader(leader) = &self.state
            && !(is_reached && is_in_use)
        {
            let start = leader
                .replica_progress(voter.key)
                .map_or(0, |known| known.process_start_id);
            self.add_unverified_address(now, voter.key, start, &voter.endpoint);
        }
        is_reached
    }

    /// Schedules verification of the address that `process` advertises, if it is another voter and
    /// the address is new. A leader also verifies the addresses of observers that a reassignment
    /// will promote.
    pub(crate) fn on_address_advertised(&mut self, now: Instant, process: &Introduction) {
        let replica = process.replica;
        let is_news = if self.voters().contains(replica) {
            replica.id != self.local_id()
                && self.voter_address(replica.id) != Some(&process.endpoint)
        } else {
            let reassignment = self.voters_record().and_then(|it| it.reassignment.as_ref());
            matches!(self.state, State::Leader(_))
                && reassignment.is_some_and(|it| it.target.contains(&replica))
        };
        if is_news {
            self.probe_if_possible_clone(now, process);
            self.add_unverified_address(now, replica, process.start, &process.endpoint);
        }
    }

    fn add_unverified_address(
        &mut self,
        now: Instant,
        replica: ReplicaKey,
        process_start_id: u64,
        endpoint: &Endpoint,
    ) {
        let claims = &mut self.learned_addresses.unverified_addresses;
        let is_it = |claim: &&mut UnverifiedAddress| {
            (claim.replica, claim.process_start_id, &claim.endpoint)
                == (replica, process_start_id, endpoint)
        };
        if let Some(known) = claims.iter_mut().find(is_it) {
            known.last_advertised_at = now;
        } else if claims.len() < UNVERIFIED_ADDRESSES_MAX && endpoint.is_known() {
            claims.push(UnverifiedAddress {
                replica,
                process_start_id,
                endpoint: endpoint.clone(),
                last_advertised_at: now,
                is_reachable: None,
                is_old_address_unused: false,
            });
            self.schedule_early_probes(now);
        }
    }

    /// Returns how long an address that a node reported for itself or for another voter is
    /// remembered, unless it is reported again.
    pub(crate) fn address_ttl_ms(&self) -> u64 {
        self.config.fetch_timeout_ms + 2 * self.config.request_timeout_ms
    }

    /// Returns the addresses to probe in order to verify advertised addresses, including this
    /// replica's own.
    pub(crate) fn addresses_to_check(&mut self, now: Instant) -> Vec<Endpoint> {
        let own = self.config.local_endpoint.clone();
        if self.is_voter() && *self.verified_own_address() != own {
            let start = self.introduction().start;
            self.add_unverified_address(now, self.config.local, start, &own);
        }
        let memory_ms = self.address_ttl_ms();
        let mut claims = core::mem::take(&mut self.learned_addresses.unverified_addresses);
        claims.retain(|claim| {
            now.ms_since(claim.last_advertised_at) < memory_ms && !self.is_address_in_use(claim)
        });
        let mut wanted = Vec::new();
        for claim in &claims {
            if self.voters().contains(claim.replica) {
                let in_use = self.voter_address(claim.replica.id);
                wanted.extend(
                    in_use
                        .filter(|_| !self.is_from_accepted_process(claim))
                        .cloned(),
                );
            } else if claim.is_reachable == Some(true) {
                continue;
            }
            wanted.push(claim.endpoint.clone());
        }
        self.learned_addresses.unverified_addresses = claims;
        wanted
    }

    fn is_address_in_use(&self, claim: &UnverifiedAddress) -> bool {
        self.voters().contains(claim.replica)
            && self.voter_address(claim.replica.id) == Some(&claim.endpoint)
    }

    /// Applies the result of probing `endpoint` to the addresses that await verification.
    pub(crate) fn on_probe_result(
        &mut self,
        now: Instant,
        endpoint: &Endpoint,
        found: ProbeResult,
    ) {
        self.note_predecessor_probe(endpoint, found);
        for mut claim in core::mem::take(&mut self.learned_addresses.unverified_addresses) {
            if claim.endpoint == *endpoint {
                let is_it = found == ProbeResult::Process(claim.replica, claim.process_start_id)
                    || found == ProbeResult::Unnamed && claim.process_start_id == 0;
                claim.is_reachable = Some(is_it && !self.advertises_only_loopback(&claim));
            } else if self.voter_address(claim.replica.id) == Some(endpoint) {
                claim.is_old_address_unused = !matches!(found, ProbeResult::Process(replica, start)
                    if replica == claim.replica && start != claim.process_start_id);
            }
            if claim.is_reachable == Some(true) && self.may_change_voter_address(now, &claim) {
                self.change_voter_address(claim.replica, claim.endpoint);
            } else {
                self.learned_addresses.unverified_addresses.push(claim);
            }
        }
    }

    /// Returns whether this replica advertises a loopback address that voters on other machines
    /// cannot reach.
    fn advertises_only_loopback(&self, claim: &UnverifiedAddress) -> bool {
        let is_loopback = |endpoint: &Endpoint| {
            matches!(&*endpoint.host, "localhost" | "::1") || endpoint.host.starts_with("127.")
        };
        let mut others = self.other_voters().filter_map(|id| self.voter_address(id));
        claim.replica == self.config.local
            && self.voters().len() > 1
            && is_loopback(&claim.endpoint)
            && !others.any(is_loopback)
    }

    /// Returns whether the process that advertises a new address is already accepted as the voter
    /// that it claims to be.
    fn is_from_accepted_process(&self, claim: &UnverifiedAddress) -> bool {
        let held = self
            .voter_process_table
            .voter_processes
            .get(&claim.replica.id);
        let process = (claim.replica.directory_id, claim.process_start_id);
        claim.replica == self.config.local
            || held.is_some_and(|held| (held.process.directory_id, held.process.start) == process)
    }

    /// Returns whether the process found at a new address really is the voter.
    ///
    /// It is accepted if it is already known to be that voter, or if the voter has no address yet.
    /// Otherwise it must have the voter's directory id, and the previous process must be gone,
    /// because the directory could be a copy.
    fn may_change_voter_address(&self, now: Instant, claim: &UnverifiedAddress) -> bool {
        let ReplicaKey { id, directory_id } = claim.replica;
        if !self.voters().contains(claim.replica) {
            return false;
        }
        if self.voter_address(id).is_none() || self.is_from_accepted_process(claim) {
            return true;
        }
        let identities = &self.voter_process_table;
        let held = identities.voter_processes.get(&id);
        let has_directory = self.has_voters_in_log()
            || held.is_some_and(|held| held.process.directory_id == directory_id);
        has_directory
            && claim.is_old_address_unused
            && !self.is_proven_clone(claim.replica, claim.process_start_id)
            && !identities.is_voter_alive(id, now, self.config.fetch_timeout_ms)
            && !self.has_planted_bug(Mutant::MovedVotersLost)
    }

    pub(super) fn change_voter_address(&mut self, replica: ReplicaKey, new_endpoint: Endpoint) {
        let id = replica.id;
        let Some(address_in_voter_set) = self.voters().get(id).map(|voter| voter.endpoint.clone())
        else {
            return;
        };
        if self.leader_id() == Some(id) && self.leader_endpoint.is_some() {
            self.update_leader_endpoint(new_endpoint.clone());
        }
        let moved = AddressChange {
            replica,
            address_in_voter_set,
            new_endpoint,
        };
        let voters = self.voters.current();
        let moves = &mut self.learned_addresses.verified_changes;
        moves.retain(|id, _| voters.get(*id).is_some());
        moves.insert(id, moved);
        self.on_voter_reachable(id);
        self.requests.clear_backoff(id);
    }
}
