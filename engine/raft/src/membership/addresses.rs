//! Where the voters are reached. An address counts only once somebody has reached it.
//!
//! The log or the configuration lists an address for a voter, or only its id. A process also
//! advertises an address. If the two differ, that is a claim: the voter may have moved, or its
//! configuration may be wrong. A probe checks the claim (see `discovery`). Until then no request
//! goes there, no leader announces the address, and no leader writes it into the log.
//!
//! Without [`Raft::identify`] no process says who it is, so every address counts as it is told.

use crate::identity::Introduction;
use crate::mutant::Mutant;
use crate::raft::{Raft, State};
use crate::types::{Endpoint, Instant, NodeId, ReplicaKey, Voter, VoterSet};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Claims that are checked at once. Further ones wait until their processes say them again.
const CLAIMS_MAX: usize = 64;

/// Who responded at an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// No node of this quorum.
    Nobody,
    /// A node that does not introduce itself, such as Kafka's.
    Unnamed,
    /// This replica, in this start.
    Process(ReplicaKey, u64),
}

/// An address that a process advertises, and that is not in use for it.
#[derive(Debug)]
struct Claim {
    replica: ReplicaKey,
    /// 0 if the process did not say.
    start: u64,
    endpoint: Endpoint,
    heard_at: Instant,
    /// Whether the last probe found the process there. `None`: no probe has ended.
    is_reached: Option<bool>,
    /// A probe found no other start of this replica at the address in use.
    is_alone: bool,
}

/// A voter that was reached elsewhere than it is listed.
#[derive(Debug)]
struct Move {
    replica: ReplicaKey,
    /// A newer entry of the log ends the move.
    listed: Endpoint,
    endpoint: Endpoint,
}

/// What a replica knows of addresses beyond its log and its configuration.
#[derive(Debug, Default)]
pub(crate) struct Addresses {
    claims: Vec<Claim>,
    /// All voters may move at once, and then no leader can write it.
    moves: BTreeMap<NodeId, Move>,
}

impl Raft {
    /// Where voter `id` is reached, if that is known.
    #[doc(hidden)]
    #[must_use]
    pub fn address_of(&self, id: NodeId) -> Option<&Endpoint> {
        let voter = self.voters().get(id)?;
        let holds = |one: &&Move| voter.key.matches(one.replica) && one.listed == voter.endpoint;
        let moved = self.addresses.moves.get(&id).filter(holds);
        let endpoint = moved.map_or(&voter.endpoint, |moved| &moved.endpoint);
        endpoint.is_known().then_some(endpoint)
    }

    /// The voters, each with the address at which it is reached if that is known.
    #[doc(hidden)]
    #[must_use]
    pub fn located_voters(&self) -> VoterSet {
        self.located(self.voters().voters().to_vec())
    }

    /// Replicas that were not found at the addresses that they advertise.
    #[doc(hidden)]
    pub fn unreached_addresses(&self) -> impl Iterator<Item = (NodeId, &Endpoint)> {
        let claims = self.addresses.claims.iter();
        let failed = claims.filter(|claim| claim.is_reached == Some(false));
        failed.map(|claim| (claim.replica.id, &claim.endpoint))
    }

    /// Gives these voters the addresses that are in use for them.
    pub(crate) fn located(&self, mut voters: Vec<Voter>) -> VoterSet {
        for voter in voters.iter_mut().filter(|_| self.checks_addresses()) {
            let in_use = match voter.key.id == self.local_id() {
                true => Some(self.reached_own_address()),
                false => self.address_of(voter.key.id),
            };
            if let Some(endpoint) = in_use {
                voter.endpoint = endpoint.clone();
            }
        }
        VoterSet::new(voters)
    }

    fn checks_addresses(&self) -> bool {
        self.identities.is_some() && !self.is_mutant(Mutant::UnreachedAddressCounts)
    }

    /// The address that this replica announces as a leader. No election depends on that of an
    /// only voter, and observers may reach it where it cannot reach itself.
    pub(crate) fn own_address(&self) -> &Endpoint {
        match self.voters().len() > 1 {
            true => self.reached_own_address(),
            false => &self.config.local_endpoint,
        }
    }

    /// The address that this replica writes into the log. It stays there when voters are added.
    fn reached_own_address(&self) -> &Endpoint {
        let in_use = self.address_of(self.local_id());
        let in_use = in_use.filter(|_| self.checks_addresses());
        in_use.unwrap_or(&self.config.local_endpoint)
    }

    /// Where to fetch from a leader that is said to be at `told`. A leader that could not check its
    /// new address announces the listed one, and this replica may know better.
    pub(crate) fn address_of_leader(&self, id: NodeId, told: Option<Endpoint>) -> Option<Endpoint> {
        let listed = self.voters().get(id).map(|voter| &voter.endpoint);
        match told {
            Some(told) if Some(&told) != listed => Some(told),
            _ => self.voter_endpoint(id),
        }
    }

    /// A voter whose new address this leader must write into the log.
    pub(crate) fn moved_voter(&self) -> Option<Voter> {
        let (State::Leader(leader), true) = (&self.state, self.has_voters_in_log()) else {
            return None;
        };
        let own = (self.config.local, self.reached_own_address());
        let moves = self.addresses.moves.values().filter(|moved| {
            let advertised = leader.known(moved.replica).map(|known| &known.endpoint);
            advertised.and_then(Option::as_ref) == Some(&moved.endpoint)
                && self.address_of(moved.replica.id) == Some(&moved.endpoint)
        });
        let others = moves.map(|moved| (moved.replica, &moved.endpoint));
        let mut all = [own].into_iter().chain(others);
        let (key, endpoint) = all.find(|(key, endpoint)| {
            let listed = self.voters().get(key.id);
            listed.is_some_and(|listed| listed.endpoint != **endpoint)
        })?;
        let endpoint = endpoint.clone();
        Some(Voter { key, endpoint })
    }

    /// Whether the log may have this address for this replica.
    pub(crate) fn is_reached_at(&self, voter: &Voter) -> bool {
        if !self.checks_addresses() {
            return true;
        }
        if self.voters().contains(voter.key) {
            return self.address_of(voter.key.id) == Some(&voter.endpoint);
        }
        let mut claims = self.addresses.claims.iter();
        claims.any(|claim| {
            (claim.replica, &claim.endpoint) == (voter.key, &voter.endpoint)
                && claim.is_reached == Some(true)
        })
    }

    /// The same for a leader that is asked to write the address. If it may not yet, it checks it.
    #[doc(hidden)]
    pub fn check_address(&mut self, now: Instant, voter: &Voter) -> bool {
        let is_reached = self.is_reached_at(voter);
        let is_in_use = self.address_of(voter.key.id) == Some(&voter.endpoint);
        if let State::Leader(leader) = &self.state
            && !(is_reached && is_in_use)
        {
            let start = leader.known(voter.key).map_or(0, |known| known.start);
            self.claim(now, voter.key, start, &voter.endpoint);
        }
        is_reached
    }

    /// A process introduced itself. Its address matters if it is a voter, or is to become one.
    pub(crate) fn note_address(&mut self, now: Instant, process: &Introduction) {
        let replica = process.replica;
        let is_news = match self.voters().contains(replica) {
            true => {
                replica.id != self.local_id()
                    && self.address_of(replica.id) != Some(&process.endpoint)
            }
            false => {
                let reassignment = self.voters_record().and_then(|it| it.reassignment.as_ref());
                matches!(self.state, State::Leader(_))
                    && reassignment.is_some_and(|it| it.target.contains(&replica))
            }
        };
        if is_news {
            self.claim(now, replica, process.start, &process.endpoint);
        }
    }

    fn claim(&mut self, now: Instant, replica: ReplicaKey, start: u64, endpoint: &Endpoint) {
        let claims = &mut self.addresses.claims;
        let is_it = |claim: &&mut Claim| {
            (claim.replica, claim.start, &claim.endpoint) == (replica, start, endpoint)
        };
        if let Some(known) = claims.iter_mut().find(is_it) {
            known.heard_at = now;
        } else if claims.len() < CLAIMS_MAX && endpoint.is_known() && self.identities.is_some() {
            claims.push(Claim {
                replica,
                start,
                endpoint: endpoint.clone(),
                heard_at: now,
                is_reached: None,
                is_alone: false,
            });
            self.hurry_discovery(now);
        }
    }

    /// A claim or a hint that nobody repeats for this long is forgotten.
    pub(crate) fn address_memory_ms(&self) -> u64 {
        self.config.fetch_timeout_ms + 2 * self.config.request_timeout_ms
    }

    /// The addresses that a round must ask to settle the claims, this replica's own among them.
    pub(crate) fn addresses_to_check(&mut self, now: Instant) -> Vec<Endpoint> {
        let own = self.config.local_endpoint.clone();
        if self.is_voter() && *self.reached_own_address() != own {
            let start = self.introduction().map_or(0, |process| process.start);
            self.claim(now, self.config.local, start, &own);
        }
        let memory_ms = self.address_memory_ms();
        let mut claims = core::mem::take(&mut self.addresses.claims);
        claims.retain(|claim| now.ms_since(claim.heard_at) < memory_ms && !self.is_in_use(claim));
        let mut wanted = Vec::new();
        for claim in &claims {
            if self.voters().contains(claim.replica) {
                let in_use = self.address_of(claim.replica.id);
                wanted.extend(in_use.filter(|_| !self.is_accepted(claim)).cloned());
            } else if claim.is_reached == Some(true) {
                continue;
            }
            wanted.push(claim.endpoint.clone());
        }
        self.addresses.claims = claims;
        wanted
    }

    fn is_in_use(&self, claim: &Claim) -> bool {
        self.voters().contains(claim.replica)
            && self.address_of(claim.replica.id) == Some(&claim.endpoint)
    }

    /// A probe of `endpoint` has ended.
    pub(crate) fn on_found(&mut self, now: Instant, endpoint: &Endpoint, found: Found) {
        for mut claim in core::mem::take(&mut self.addresses.claims) {
            if claim.endpoint == *endpoint {
                let is_it = found == Found::Process(claim.replica, claim.start)
                    || found == Found::Unnamed && claim.start == 0;
                claim.is_reached = Some(is_it && !self.is_only_local(&claim));
            } else if self.address_of(claim.replica.id) == Some(endpoint) {
                claim.is_alone = !matches!(found, Found::Process(replica, start)
                    if replica == claim.replica && start != claim.start);
            }
            if claim.is_reached == Some(true) && self.may_move(now, &claim) {
                self.move_voter(claim);
            } else {
                self.addresses.claims.push(claim);
            }
        }
    }

    /// A node reaches itself at a loopback address, but voters on other machines do not.
    fn is_only_local(&self, claim: &Claim) -> bool {
        let is_loopback = |endpoint: &Endpoint| {
            matches!(&*endpoint.host, "localhost" | "::1") || endpoint.host.starts_with("127.")
        };
        let mut others = self.other_voters().filter_map(|id| self.address_of(id));
        claim.replica == self.config.local
            && self.voters().len() > 1
            && is_loopback(&claim.endpoint)
            && !others.any(is_loopback)
    }

    /// Whether the process of a claim is the one that counts for its voter id already.
    fn is_accepted(&self, claim: &Claim) -> bool {
        let identities = self.identities.as_ref();
        let held = identities.and_then(|identities| identities.held.get(&claim.replica.id));
        let process = (claim.replica.directory_id, claim.start);
        claim.replica == self.config.local
            || held.is_some_and(|held| (held.holder.directory_id, held.holder.start) == process)
    }

    /// Whether a process that was reached is the voter. Another directory does not move a voter,
    /// and neither does a copy of its directory while the voter lives.
    fn may_move(&self, now: Instant, claim: &Claim) -> bool {
        let ReplicaKey { id, directory_id } = claim.replica;
        let (Some(identities), true) = (&self.identities, self.voters().contains(claim.replica))
        else {
            return false;
        };
        if self.address_of(id).is_none() || self.is_accepted(claim) {
            return true;
        }
        let held = identities.held.get(&id);
        let has_directory = self.has_voters_in_log()
            || held.is_some_and(|held| held.holder.directory_id == directory_id);
        has_directory
            && claim.is_alone
            && !identities.is_alive(id, now, self.config.fetch_timeout_ms)
            && !self.is_mutant(Mutant::MovedVotersLost)
    }

    fn move_voter(&mut self, claim: Claim) {
        let id = claim.replica.id;
        let Some(listed) = self.voters().get(id).map(|voter| voter.endpoint.clone()) else {
            return;
        };
        if self.leader_id() == Some(id) && self.leader_endpoint.is_some() {
            self.on_leader_endpoint(claim.endpoint.clone());
        }
        let moved = Move {
            replica: claim.replica,
            listed,
            endpoint: claim.endpoint,
        };
        let voters = self.voters.current();
        let moves = &mut self.addresses.moves;
        moves.retain(|id, _| voters.get(*id).is_some());
        moves.insert(id, moved);
        self.on_voter_there(id);
        self.requests.end_pause(id);
    }
}
