//! Discovery: a replica asks all addresses that it knows who is there, and who leads (KIP-595).
//!
//! Every replica that does not lead has this timer, whatever its role. A round begins when no
//! leader was heard at its own address for a fetch timeout, or while a voter has no address. Rounds
//! also check what processes claim of their addresses (see `addresses`).
//!
//! A probe is a Fetch of epoch 0. That epoch has no leader, so every node refuses it and names its
//! leader, and no node counts it. Each address has a peer id of its own, so a probe neither waits
//! for a vote or a Fetch nor replaces one. A process that hangs delays only the probe sent to it.
//!
//! Nothing here is active before [`Raft::identify`].

use crate::error_code::ErrorCode;
use crate::handover::trouble::DiskTrouble;
use crate::identity::Introduction;
use crate::identity::founding::Founding;
use crate::membership::addresses::Found;
use crate::message::{FetchRequest, LeaderInfo, Request};
use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{Raft, Shutdown, State};
use crate::requests::RequestKind;
use crate::types::{Endpoint, Epoch, Instant, NodeId, Offset, Peer};
use alloc::vec::Vec;

/// Peer ids of probes count down from here, far below those of bootstrap servers.
const FIRST_PROBE: NodeId = -1_000_000;

/// Addresses named by other nodes that are kept at once.
const HINTS_MAX: usize = 64;

/// Whether requests to this peer id are probes.
#[doc(hidden)]
#[must_use]
pub fn is_probe(peer: NodeId) -> bool {
    peer <= FIRST_PROBE
}

fn probe_id(slot: usize) -> NodeId {
    FIRST_PROBE - NodeId::try_from(slot).expect("few addresses")
}

/// An address that is asked. Its place in the list gives its peer id.
#[derive(Debug)]
struct Probe {
    endpoint: Endpoint,
    is_pending: bool,
    /// The process that introduced itself since the last request.
    process: Option<Introduction>,
}

/// The rounds of one replica.
#[derive(Debug, Default)]
pub(crate) struct Discovery {
    probes: Vec<Probe>,
    /// Addresses of voters as other nodes know them, and when one last said so.
    hints: Vec<(Endpoint, Instant)>,
    pub(crate) leader_heard_at: Instant,
    round_at: Instant,
    /// When to check whether a round is needed. `None`: never.
    pub(crate) due_at: Option<Instant>,
}

impl Raft {
    pub(crate) fn start_discovery(&mut self, now: Instant) {
        self.discovery.leader_heard_at = now;
        self.discovery.due_at = Some(now.plus_ms(1));
    }

    /// There is a new address to ask. Rounds keep a distance, so that news cannot make them spin.
    pub(crate) fn hurry_discovery(&mut self, now: Instant) {
        let discovery = &mut self.discovery;
        let earliest = discovery.round_at.plus_ms(self.config.retry_backoff_ms);
        let soon = earliest.max(now.plus_ms(1));
        discovery.due_at = discovery.due_at.map(|due_at| due_at.min(soon));
    }

    /// Another node knows voter `id` at `endpoint`. The next search asks there too.
    #[doc(hidden)]
    pub fn on_address_hint(&mut self, now: Instant, id: NodeId, endpoint: Endpoint) {
        if id == self.local_id() || !endpoint.is_known() {
            return;
        }
        let is_news = self.address_of(id) != Some(&endpoint);
        let hints = &mut self.discovery.hints;
        if let Some(known) = hints.iter_mut().find(|known| known.0 == endpoint) {
            known.1 = now;
        } else if is_news && hints.len() < HINTS_MAX {
            hints.push((endpoint, now));
            self.hurry_discovery(now);
        }
    }

    /// Others follow a leader with this replica's id. A probe tells that leader of the conflict.
    fn look_for_namesake(&mut self, now: Instant) {
        let listed = self
            .voters()
            .get(self.local_id())
            .map(|voter| voter.endpoint.clone());
        if let Some(endpoint) = listed.filter(|listed| *listed != self.config.local_endpoint) {
            self.on_address_hint(now, FIRST_PROBE, endpoint);
        }
    }

    /// Whether no leader was heard for a fetch timeout.
    fn misses_leader(&self, now: Instant) -> bool {
        let silent_ms = now.ms_since(self.discovery.leader_heard_at);
        !matches!(self.state, State::Leader(_)) && silent_ms >= self.config.fetch_timeout_ms
    }

    /// The timer is due: sends a round of probes, if there is something to find out.
    pub(crate) fn discover(&mut self, now: Instant, out: &mut Outputs) {
        if self.shutdown != Shutdown::NotAsked || self.has_storage_failed {
            self.discovery.due_at = None;
            return;
        }
        if let State::Leader(_) = self.state {
            self.discovery.leader_heard_at = now;
        }
        self.end_overdue_probes(now);
        let memory_ms = self.address_memory_ms();
        let hints = &mut self.discovery.hints;
        hints.retain(|(_, at)| now.ms_since(*at) < memory_ms);
        let mut wanted = self.addresses_to_check(now);
        if self.is_searching(now) {
            wanted.extend(self.known_addresses());
        }
        for endpoint in &wanted {
            self.probe(now, endpoint, &wanted, out);
        }
        let discovery = &mut self.discovery;
        let silent_at = discovery
            .leader_heard_at
            .plus_ms(self.config.fetch_timeout_ms);
        let mut due_at = now.plus_ms(self.config.election_timeout_ms.max(1));
        if silent_at > now {
            due_at = due_at.min(silent_at);
        }
        (discovery.round_at, discovery.due_at) = (now, Some(due_at));
    }

    fn is_searching(&self, now: Instant) -> bool {
        let is_off = self.is_mutant(Mutant::MovedVotersLost)
            || self.is_mutant(Mutant::ObserverWaitsForEver) && !self.is_voter();
        let lacks_address = self.other_voters().any(|id| self.address_of(id).is_none());
        lacks_address || self.misses_leader(now) && !is_off
    }

    /// Every address at which another node may be.
    fn known_addresses(&self) -> impl Iterator<Item = Endpoint> {
        let servers = self.config.bootstrap.iter().map(|peer| &peer.endpoint);
        let voters = self.other_voters().filter_map(|id| self.address_of(id));
        let hints = self.discovery.hints.iter().map(|(endpoint, _)| endpoint);
        // The list of a node that formats itself also serves it as bootstrap servers.
        let listed = self.config.voters.voters().iter().map(|one| &one.endpoint);
        let listed = listed.filter(|one| one.is_known() && self.founders.rule != Founding::Ordered);
        let all = servers
            .chain(voters)
            .chain(listed)
            .chain(&self.leader_endpoint);
        all.chain(hints)
            .filter(|endpoint| **endpoint != self.config.local_endpoint)
            .cloned()
    }

    /// Asks `endpoint`, unless a probe is on its way there. Slots of `wanted` keep their addresses.
    fn probe(&mut self, now: Instant, endpoint: &Endpoint, wanted: &[Endpoint], out: &mut Outputs) {
        let probes = &mut self.discovery.probes;
        let is_free = |probe: &Probe| !probe.is_pending && !wanted.contains(&probe.endpoint);
        let own = probes.iter().position(|probe| probe.endpoint == *endpoint);
        let slot = own.or_else(|| probes.iter().position(is_free));
        let slot = slot.unwrap_or(probes.len());
        let id = probe_id(slot);
        self.requests.end_pause(id);
        if !self.requests.is_ready(id) {
            return;
        }
        let probe = Probe {
            endpoint: endpoint.clone(),
            is_pending: true,
            process: None,
        };
        match probes.get_mut(slot) {
            Some(before) => *before = probe,
            None => probes.push(probe),
        }
        let request = Request::Fetch(FetchRequest {
            replica: self.config.local,
            current_leader_epoch: Epoch(0),
            fetch_offset: Offset(0),
            last_fetched_epoch: Epoch(0),
            max_wait_ms: 0,
            max_bytes: self.config.fetch_max_bytes,
            high_watermark: Some(Offset(-1)),
            wants_lag: false,
            cleanup: None,
            session: None,
            trouble: DiskTrouble::default(),
            connection: 0,
        });
        let endpoint = endpoint.clone();
        self.send(now, Peer { id, endpoint }, RequestKind::Probe, request, out);
    }

    fn probe_of(&mut self, peer: NodeId) -> Option<&mut Probe> {
        let slot = usize::try_from(FIRST_PROBE.checked_sub(peer)?).ok()?;
        self.discovery.probes.get_mut(slot)
    }

    /// Probes that timed out, or whose responses were not believed, found nobody.
    fn end_overdue_probes(&mut self, now: Instant) {
        for slot in 0..self.discovery.probes.len() {
            let id = probe_id(slot);
            let is_over = self.requests.is_ready(id) || self.requests.is_backing_off(id);
            if is_over && self.discovery.probes[slot].is_pending {
                self.on_probe_failed(now, id);
            }
        }
    }

    /// The process that responds to `peer` introduced itself. It counts with its response, which
    /// shows whether it belongs to this quorum.
    pub(crate) fn on_probe_introduced(&mut self, peer: NodeId, process: &Introduction) {
        if let Some(probe) = self.probe_of(peer) {
            probe.process = Some(process.clone());
        }
    }

    pub(crate) fn on_probe_failed(&mut self, now: Instant, peer: NodeId) {
        if let Some(probe) = self.probe_of(peer) {
            probe.is_pending = false;
            let endpoint = probe.endpoint.clone();
            self.on_found(now, &endpoint, Found::Nobody);
        }
    }

    pub(crate) fn on_probe_response(
        &mut self,
        now: Instant,
        peer: NodeId,
        error: ErrorCode,
        info: &LeaderInfo,
        out: &mut Outputs,
    ) {
        let is_of_quorum = [
            ErrorCode::FENCED_LEADER_EPOCH,
            ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ];
        let Some(probe) = self
            .probe_of(peer)
            .filter(|_| is_of_quorum.contains(&error))
        else {
            return self.on_probe_failed(now, peer);
        };
        probe.is_pending = false;
        let (endpoint, process) = (probe.endpoint.clone(), probe.process.take());
        let found = process.as_ref().map_or(Found::Unnamed, |process| {
            self.note_address(now, process);
            Found::Process(process.replica, process.start)
        });
        self.on_found(now, &endpoint, found);
        // A check of an address must not depose a leader that serves.
        let is_heeded = self.misses_leader(now) || matches!(self.state, State::Unattached(_));
        let Some(leader_id) = info.leader_id.filter(|_| is_heeded) else {
            return;
        };
        if leader_id == self.local_id() {
            self.look_for_namesake(now);
        }
        if !self.is_of_this_epoch(now, peer, info, out) {
            return;
        }
        // The leader that this replica misses may be elsewhere. Only its own word counts.
        let is_leader = process.is_some_and(|process| process.replica.id == leader_id);
        match self.address_of_leader(leader_id, info.endpoint.clone()) {
            Some(told) if is_leader && self.leader_endpoint.is_some() => {
                self.on_leader_endpoint(told);
            }
            Some(told) => self.on_address_hint(now, leader_id, told),
            None => {}
        }
    }
}
