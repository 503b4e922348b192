//! Discovery: a replica probes all known addresses to find its peers and the leader (KIP-595).
//!
//! The discovery timer is independent of the role. A round of probes starts when the leader has not
//! responded at its own address for a fetch timeout, or while a voter has no address. Rounds also
//! verify advertised addresses (see `addresses`).
//!
//! A probe is a Fetch in epoch 0. That epoch has no leader, so every node rejects the request and
//! names its own leader, and none treats it as an acknowledgement. Unlike a dedicated request, this
//! also works with Kafka nodes. Each address gets its own peer id, so a probe neither waits for nor
//! replaces a Vote or Fetch. A hung process delays only its own probe.

use crate::identity::Introduction;
use crate::identity::stamp::SenderMetadata;
use crate::membership::addresses::ProbeResult;
use crate::message::{FetchRequest, LeaderInfo, Request};
use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{Raft, Shutdown, State};
use crate::requests::RequestKind;
use crate::transfer::trouble::DiskTrouble;
use alloc::vec::Vec;
use quorate_types::{Endpoint, Epoch, ErrorCode, Instant, NodeId, Offset, Peer};

/// The first peer id used for discovery probes. The ids count down from here, far below those of
/// bootstrap servers.
const FIRST_PROBE_PEER_ID: NodeId = -1_000_000;

/// The maximum number of address hints from other nodes that are remembered.
const ADDRESS_HINTS_MAX: usize = 64;

/// Returns whether a peer id is reserved for discovery probes.
#[must_use]
pub fn is_probe_peer_id(peer: NodeId) -> bool {
    peer <= FIRST_PROBE_PEER_ID
}

fn probe_peer_id(slot: usize) -> NodeId {
    FIRST_PROBE_PEER_ID - NodeId::try_from(slot).expect("few addresses")
}

fn probe_slot(peer: NodeId) -> Option<usize> {
    usize::try_from(FIRST_PROBE_PEER_ID.checked_sub(peer)?).ok()
}

/// An address being probed. Its index in the probe list determines its peer id.
#[derive(Debug)]
struct Probe {
    endpoint: Endpoint,
    is_pending: bool,
    sent_at: Instant,
    /// The identity that the process at the probed address has sent since the last request, if any.
    responder_identity: Option<Introduction>,
}

/// The state of a replica's search for its peers and its leader.
#[derive(Debug, Default)]
pub(crate) struct Discovery {
    probes: Vec<Probe>,
    /// Voter addresses reported by other nodes, each with the time of the last report.
    address_hints: Vec<(Endpoint, Instant)>,
    pub(crate) leader_contact_at: Instant,
    last_probe_round_at: Instant,
    /// The next time to check whether probes are needed, or `None` if discovery is off.
    pub(crate) next_check_at: Option<Instant>,
}

impl Raft {
    pub(crate) fn start_discovery(&mut self, now: Instant) {
        self.discovery.leader_contact_at = now;
        self.discovery.next_check_at = Some(now.plus_ms(1));
    }

    /// Schedules the next round of probes early. Rounds stay one retry backoff apart, so that new
    /// addresses cannot cause a busy loop.
    pub(crate) fn schedule_early_probes(&mut self, now: Instant) {
        let discovery = &mut self.discovery;
        let earliest = discovery
            .last_probe_round_at
            .plus_ms(self.config.retry_backoff_ms);
        let soon = earliest.max(now.plus_ms(1));
        discovery.next_check_at = discovery.next_check_at.map(|due_at| due_at.min(soon));
    }

    /// Records another node's hint that voter `id` is at `endpoint`. The next search probes that
    /// address too.
    pub fn on_address_hint(&mut self, now: Instant, id: NodeId, endpoint: Endpoint) {
        // The hints of another quorum would keep a new node in contact with that quorum.
        if id == self.local_id() || !endpoint.is_known() || self.seeks_quorum_by_host_names() {
            return;
        }
        let is_news = self.voter_address(id) != Some(&endpoint);
        let hints = &mut self.discovery.address_hints;
        if let Some(known) = hints.iter_mut().find(|known| known.0 == endpoint) {
            known.1 = now;
        } else if is_news && hints.len() < ADDRESS_HINTS_MAX {
            hints.push((endpoint, now));
            self.schedule_early_probes(now);
        }
    }

    /// Schedules a probe of a leader that uses this replica's node id, so that the leader learns of
    /// the conflict. `announced` is that leader's address according to another node.
    fn probe_duplicate_leader(&mut self, now: Instant, announced: Option<&Endpoint>) {
        let own = self.voters().get(self.local_id());
        let listed = announced.or(own.map(|voter| &voter.endpoint)).cloned();
        if let Some(endpoint) = listed.filter(|listed| *listed != self.config.local_endpoint) {
            self.on_address_hint(now, FIRST_PROBE_PEER_ID, endpoint);
        }
    }

    /// Returns whether this replica has had no contact with a leader for a fetch timeout.
    fn has_lost_leader_contact(&self, now: Instant) -> bool {
        let silent_ms = now.ms_since(self.discovery.leader_contact_at);
        !matches!(self.state, State::Leader(_)) && silent_ms >= self.config.fetch_timeout_ms
    }

    /// Returns whether this replica had lost its leader when it sent the last round of probes.
    pub(crate) fn are_probes_seeking_leader(&self) -> bool {
        self.has_lost_leader_contact(self.discovery.last_probe_round_at)
    }

    /// Handles the discovery timer, and sends a round of probes if any are needed.
    pub(crate) fn on_discovery_timer(&mut self, now: Instant, out: &mut Outputs) {
        if self.shutdown != Shutdown::NotAsked || self.has_storage_failed {
            self.discovery.next_check_at = None;
            return;
        }
        if let State::Leader(_) = self.state {
            self.discovery.leader_contact_at = now;
        }
        self.end_overdue_probes(now);
        let memory_ms = self.address_ttl_ms();
        let hints = &mut self.discovery.address_hints;
        hints.retain(|(_, at)| now.ms_since(*at) < memory_ms);
        let mut wanted = self.addresses_to_check(now);
        wanted.extend(self.possibly_cloned_voter_addresses(now));
        wanted.extend(self.predecessor_address());
        wanted.extend_from_slice(self.join_addresses_to_probe());
        if self.is_searching_for_peers(now) {
            wanted.extend(self.known_addresses());
        }
        for endpoint in &wanted {
            self.send_probe(now, endpoint, &wanted, out);
        }
        let discovery = &mut self.discovery;
        let silent_at = discovery
            .leader_contact_at
            .plus_ms(self.config.fetch_timeout_ms);
        let mut due_at = now.plus_ms(self.config.election_timeout_ms.max(1));
        if silent_at > now {
            due_at = due_at.min(silent_at);
        }
        (discovery.last_probe_round_at, discovery.next_check_at) = (now, Some(due_at));
    }

    fn is_searching_for_peers(&self, now: Instant) -> bool {
        let is_off = self.has_planted_bug(Mutant::MovedVotersLost)
            || self.has_planted_bug(Mutant::ObserverWaitsForEver) && !self.is_voter();
        let lacks_address = self
            .other_voters()
            .any(|id| self.voter_address(id).is_none());
        lacks_address || self.has_lost_leader_contact(now) && !is_off
    }

    /// Returns all known addresses of other nodes.
    fn known_addresses(&self) -> impl Iterator<Item = Endpoint> {
        let servers = self.config.bootstrap.iter().map(|peer| &peer.endpoint);
        let voters = self.other_voters().filter_map(|id| self.voter_address(id));
        let hints = self
            .discovery
            .address_hints
            .iter()
            .map(|(endpoint, _)| endpoint);
        // A self-formatting node also uses its configured voters as bootstrap servers. So does a
        // node on a new disk whose log ends where its former directory was the only voter.
        let has_nobody_to_ask = !self.is_voter() && self.other_voters().next().is_none();
        let uses_listed = has_nobody_to_ask || self.bootstrap.formats_own_directory();
        let listed = self.config.voters.voters().iter().map(|one| &one.endpoint);
        let listed = listed.filter(move |one| one.is_known() && uses_listed);
        let all = servers
            .chain(voters)
            .chain(listed)
            .chain(&self.leader_endpoint);
        all.chain(hints)
            .filter(|endpoint| **endpoint != self.config.local_endpoint)
            .cloned()
    }

    /// Sends a discovery probe to `endpoint`, unless one is in flight. The probe may take over
    /// another address's entry in the probe list, but not that of an address in `wanted`.
    fn send_probe(
        &mut self,
        now: Instant,
        endpoint: &Endpoint,
        wanted: &[Endpoint],
        out: &mut Outputs,
    ) {
        let probes = &mut self.discovery.probes;
        let is_free = |probe: &Probe| !probe.is_pending && !wanted.contains(&probe.endpoint);
        let own = probes.iter().position(|probe| probe.endpoint == *endpoint);
        let slot = own.or_else(|| probes.iter().position(is_free));
        let slot = slot.unwrap_or(probes.len());
        let id = probe_peer_id(slot);
        self.requests.clear_backoff(id);
        if !self.requests.is_ready(id) {
            return;
        }
        let probe = Probe {
            endpoint: endpoint.clone(),
            is_pending: true,
            sent_at: now,
            responder_identity: None,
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

    fn find_probe_mut(&mut self, peer: NodeId) -> Option<&mut Probe> {
        self.discovery.probes.get_mut(probe_slot(peer)?)
    }

    /// Returns the address that is probed as `peer`, if that is the id of a probe.
    pub(crate) fn probed_address(&self, peer: NodeId) -> Option<&Endpoint> {
        Some(&self.discovery.probes.get(probe_slot(peer)?)?.endpoint)
    }

    /// Marks probes as failed if they timed out or their responses were rejected.
    fn end_overdue_probes(&mut self, now: Instant) {
        for slot in 0..self.discovery.probes.len() {
            let id = probe_peer_id(slot);
            let is_over = self.requests.is_ready(id) || self.requests.is_backing_off(id);
            if is_over && self.discovery.probes[slot].is_pending {
                self.on_probe_failed(now, id);
            }
        }
    }

    /// Records the identity of a probed process. It is used only after the response shows that the
    /// process belongs to this quorum.
    pub(crate) fn record_probed_process_identity(&mut self, peer: NodeId, process: &Introduction) {
        if let Some(probe) = self.find_probe_mut(peer) {
            probe.responder_identity = Some(process.clone());
        }
    }

    pub(crate) fn on_probe_failed(&mut self, now: Instant, peer: NodeId) {
        if let Some(probe) = self.find_probe_mut(peer) {
            probe.is_pending = false;
            let endpoint = probe.endpoint.clone();
            self.on_probe_result(now, &endpoint, ProbeResult::Nobody);
        }
    }

    pub(crate) fn on_probe_response(
        &mut self,
        now: Instant,
        peer: NodeId,
        error: ErrorCode,
        info: &LeaderInfo,
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) {
        let is_of_quorum = [
            ErrorCode::FENCED_LEADER_EPOCH,
            ErrorCode::NOT_LEADER_OR_FOLLOWER,
            // A refused clone must still find the leader, which makes it stop.
            ErrorCode::INVALID_VOTER_KEY,
            ErrorCode::DUPLICATE_VOTER,
        ];
        let Some(probe) = self
            .find_probe_mut(peer)
            .filter(|_| is_of_quorum.contains(&error))
        else {
            return self.on_probe_failed(now, peer);
        };
        probe.is_pending = false;
        let endpoint = probe.endpoint.clone();
        let process = probe.responder_identity.take();
        let sent_at = probe.sent_at;
        if let Some(process) = &process {
            // A clone may name the leader of a quorum of clones.
            if self.is_proven_clone(process.replica, process.start) {
                return;
            }
            self.on_process_alive(now, process, sent_at);
        }
        let found = process.as_ref().map_or(ProbeResult::Unnamed, |process| {
            self.on_address_advertised(now, process);
            ProbeResult::Process(process.replica, process.start)
        });
        self.on_probe_result(now, &endpoint, found);
        // Verifying an address must not depose a working leader.
        let is_heeded =
            self.has_lost_leader_contact(now) || matches!(self.state, State::Unattached(_));
        let Some(leader_id) = info.leader_id.filter(|_| is_heeded) else {
            return;
        };
        if leader_id == self.local_id() {
            self.probe_duplicate_leader(now, info.endpoint.as_ref());
        }
        if !self.apply_response_leader_info(now, peer, info, stamp, out) {
            return;
        }
        // The unreachable leader may have moved. Only its own response can change its address.
        let is_leader = process.is_some_and(|process| process.replica.id == leader_id);
        match self.leader_address(leader_id, info.endpoint.clone()) {
            Some(announced) if is_leader && self.leader_endpoint.is_some() => {
                self.update_leader_endpoint(announced);
            }
            Some(announced) => self.on_address_hint(now, leader_id, announced),
            None => {}
        }
    }
}
