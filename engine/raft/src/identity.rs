//! Ensures that only one process acts as each voter.
//!
//! A node id is a line in a configuration file, and is easily copied. So each voter remembers the
//! *holder* of every voter id: the data directory, and the *start id* of the process that
//! uses it. Two rules follow:
//!
//! - **A different directory** is refused. It can replace a lost one under a leader, once the
//!   old process is silent and all other voters are in sync. The id first becomes *vacant*: no
//!   votes or acknowledgements count for it until all other voters have stored the vacancy. So the
//!   old and the new process never count at the same time. A directory that was wiped and formatted
//!   with its old directory id also counts as different, which its start ids reveal.
//!   With only two voters, no leader can be elected without the new directory, so the remaining
//!   voter accepts it as soon as the old process has been silent for long enough.
//! - **A different start id** with the same directory is an ordinary restart if the previous
//!   process is gone. While that process is alive, the new one is refused as a copy. If the two
//!   provably run together, the refusal is final (see `clones`).
//!
//! A replacement waits for the other voters to be in sync because the new directory has neither the
//! records nor the vote of the old one.
//!
//! A start id combines a random number with a number that changes when the directory is emptied. A
//! copy is detected only while both processes are reachable: copies that run one after the other,
//! or on opposite sides of a partition, look like a restart.
//!
//! Voters also compare their configured voter ids, because two different lists can elect two
//! leaders. When the log defines the voters, it also lists their directories, so only copies of a
//! directory remain to be detected here.
//!
//! The input is the [`Introduction`] that a process sends once on each connection, in tagged fields
//! of ApiVersions. Kafka nodes send none, so only their directory is known.
//!
//! This module holds the state, and `admission` makes the decisions. `docs/identity.md` lists all
//! guards in their order.

pub(crate) mod admission;
pub(crate) mod bootstrap;
pub(crate) mod clones;
pub(crate) mod gap;
pub(crate) mod gap_clock;
pub(crate) mod history;
pub(crate) mod joined;
pub(crate) mod misdirected;
pub(crate) mod name;
pub(crate) mod outgrown;
mod quorum_identity;
pub(crate) mod rollback;
pub(crate) mod stamp;
pub(crate) mod unlisted;

use crate::config::Config;
use crate::identity::stamp::SenderMetadata;
use crate::message::Request;
use crate::output::{Outputs, RequestToken};
use crate::raft::Raft;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use quorate_types::{DirectoryId, Endpoint, Epoch, ErrorCode, Holder, Instant, NodeId, ReplicaKey};

/// The time within which a live process is expected to reconnect after its connection closes.
const RECONNECT_GRACE_MS: u64 = 100;

/// The maximum number of refused processes that are remembered.
const REFUSED_PEERS_MAX: usize = 16;

/// The value in the top 16 bits of a [start id](crate#start-id) which signals that the next 24 bits
/// identify the disk.
const HAS_DISK_ID_MARKER: u64 = 0x5164;

/// Builds a start id, which identifies one run of a process.
///
/// `disk` stays the same across restarts and changes when the directory is wiped.
#[must_use]
pub fn new_process_start_id(disk: u32, random: u64) -> u64 {
    const LOW: u64 = 0xff_ffff;
    HAS_DISK_ID_MARKER << 48 | (u64::from(disk) & LOW) << 24 | random & LOW
}

/// Returns whether a [start id](crate#start-id) contains a disk identifier. A Kafka node has the id
/// 0, and an old directory may have stored fully random ids.
pub(crate) fn contains_disk_id(start: u64) -> bool {
    start >> 48 == HAS_DISK_ID_MARKER
}

/// Returns whether two [start ids](crate#start-id) are known to come from different disks.
pub(crate) fn are_on_different_disks(one: u64, other: u64) -> bool {
    contains_disk_id(one) && contains_disk_id(other) && one >> 24 != other >> 24
}

/// The identity that a process sends before its first message on a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Introduction {
    /// The node id and directory id of the process.
    pub replica: ReplicaKey,
    /// The start id: a random, non-zero number that identifies this run of the process.
    pub start: u64,
    /// The voter ids in the process's configuration, ascending. Empty if none are configured.
    pub voters: Vec<NodeId>,
    /// The address of the process's controller listener.
    pub endpoint: Endpoint,
    /// The address of the process's client listener, if it has one.
    pub client_endpoint: Option<Endpoint>,
}

impl Introduction {
    /// Describes a process with this configuration and [start id](crate#start-id) that has no
    /// client listener.
    #[must_use]
    pub fn new(config: &Config, start: u64) -> Self {
        let voters = config.voters.voters().iter();
        Self {
            replica: config.local,
            start,
            voters: voters.map(|voter| voter.key.id).collect(),
            endpoint: config.local_endpoint.clone(),
            client_endpoint: None,
        }
    }
}

/// Why a process is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalReason {
    /// The voter id belongs to another data directory.
    OtherDirectory,
    /// Another process is running with the same data directory.
    CopiedDirectory,
    /// The process has fewer records than its data directory previously acknowledged.
    LostRecords,
    /// The process is configured with different voter ids.
    OtherVoters,
}

/// A process that this replica refuses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedPeer {
    /// The reason for the refusal.
    pub reason: RefusalReason,
    /// The node id and directory id of the refused process.
    pub replica: ReplicaKey,
    /// The id of the refused process's run, or 0 if it did not send one.
    pub start: u64,
    /// The controller listener of the refused process, if known.
    pub endpoint: Option<Endpoint>,
    /// The voter ids in the refused process's configuration.
    pub voters: Vec<NodeId>,
    /// The id of the data directory that is accepted for this voter, for comparison with the
    /// refused process's directory.
    pub holder: DirectoryId,
    /// The controller listener of the process that is accepted as this voter, if known.
    pub holder_endpoint: Option<Endpoint>,
    /// The time of the first refusal.
    pub since: Instant,
    /// The time of the latest refusal.
    pub at: Instant,
}

impl RefusalReason {
    /// Returns a description for log messages.
    pub(crate) fn description(self) -> &'static str {
        match self {
            Self::OtherDirectory => "a process whose voter id belongs to another data directory",
            Self::CopiedDirectory => "a process with a copy of a voter's data directory",
            Self::LostRecords => "a voter that lost records which it had acknowledged",
            Self::OtherVoters => "a process with another list of voters",
        }
    }

    pub(crate) fn error_code(self) -> ErrorCode {
        match self {
            Self::OtherVoters => ErrorCode::INCONSISTENT_VOTER_SET,
            _ => ErrorCode::INVALID_VOTER_KEY,
        }
    }
}

/// The process that currently acts as a given voter, with information on its liveness.
#[derive(Clone, Debug)]
pub(crate) struct VoterProcessEntry {
    pub(crate) process: Holder,
    pub(crate) last_seen_at: Instant,
    /// The time at which the process's connection closed, unless it has been seen since.
    pub(crate) disconnected_at: Option<Instant>,
    pub(crate) endpoint: Option<Endpoint>,
    /// The last time at which a process with a different directory tried to use the voter id.
    pub(crate) replacement_requested_at: Option<Instant>,
    /// The value of `VoterProcessTable::version` when this voter id became vacant, meaning that no
    /// process may act as the voter until its directory is replaced.
    pub(crate) vacant_since_version: u64,
    /// The start id of the last process that a leader has accepted as the voter, or 0.
    leader_accepted_start_id: u64,
    /// The start id of the process that a leader had accepted before that one, or 0.
    superseded_start_id: u64,
}

impl VoterProcessEntry {
    fn new(process: Holder, now: Instant) -> Self {
        Self {
            process,
            last_seen_at: now,
            disconnected_at: None,
            endpoint: None,
            replacement_requested_at: None,
            vacant_since_version: 0,
            leader_accepted_start_id: 0,
            superseded_start_id: 0,
        }
    }

    fn mark_seen(&mut self, now: Instant, endpoint: Option<&Endpoint>) {
        self.last_seen_at = now;
        self.disconnected_at = None;
        if let Some(endpoint) = endpoint {
            endpoint.clone_into_option(&mut self.endpoint);
        }
    }

    /// Records that a leader has accepted the present process.
    pub(crate) fn mark_accepted_by_leader(&mut self) {
        if self.leader_accepted_start_id != self.process.start {
            self.superseded_start_id = self.leader_accepted_start_id;
            self.leader_accepted_start_id = self.process.start;
        }
    }

    pub(crate) fn has_no_accepted_process(&self) -> bool {
        !self.process.directory_id.is_defined()
    }
}

/// This replica's record of which process acts as each voter.
#[derive(Debug)]
pub(crate) struct VoterProcessTable {
    /// Whether this node has lost its stored table of which process acts as each voter. This is
    /// assumed if the table was empty at startup, although the node has been part of a quorum (its
    /// log has a history id).
    pub(crate) has_lost_voter_table: bool,
    pub(crate) own_identity: Introduction,
    /// The process that currently acts as each of the other voters, by node id.
    pub(crate) voter_processes: BTreeMap<NodeId, VoterProcessEntry>,
    /// The version of `voter_processes`, the table of which process acts as each voter. Each change
    /// that must be persisted increments it.
    pub(crate) version: u64,
    pub(crate) stored_version: u64,
    /// The process that responds at each peer's address, and whether its voter list differs from
    /// the local one.
    pub(crate) processes_at_peer_addresses: BTreeMap<NodeId, (Introduction, bool)>,
    /// The epoch of this replica's last vote, and the [start id](crate#start-id) of the process
    /// that received it.
    pub(crate) last_vote_recipient: Option<(Epoch, u64)>,
    /// The time of the last contact with a leader. Such contact implicitly confirms that the local
    /// table of which process acts as each voter is up to date.
    pub(crate) confirmed_by_leader_at: Option<Instant>,
    /// The time at which this replica last became leader.
    pub(crate) became_leader_at: Instant,
    /// The time of the latest accepted request. It serves as an estimate of the current time when a
    /// voter's connection is reported closed, because that report has no timestamp.
    pub(crate) last_request_at: Instant,
    pub(crate) refused_peers: Vec<RefusedPeer>,
    /// The processes that are, or may be, clones of other voters.
    pub(crate) suspected_clones: Vec<clones::SuspectedClone>,
    /// The latest epoch in which this replica is known to have led, or followed a leader.
    pub(crate) leader_epoch: Epoch,
}

impl VoterProcessTable {
    /// Creates an empty table, which [`Raft::load_voter_table`] fills.
    pub(crate) fn new(own_identity: Introduction, now: Instant) -> Self {
        Self {
            has_lost_voter_table: false,
            own_identity,
            voter_processes: BTreeMap::new(),
            version: 1,
            stored_version: 1,
            processes_at_peer_addresses: BTreeMap::new(),
            last_vote_recipient: None,
            confirmed_by_leader_at: None,
            became_leader_at: now,
            last_request_at: now,
            refused_peers: Vec::new(),
            suspected_clones: Vec::new(),
            leader_epoch: Epoch(0),
        }
    }

    pub(crate) fn set_voter_process(
        &mut self,
        id: NodeId,
        now: Instant,
        directory_id: DirectoryId,
        start: u64,
    ) {
        self.clear_suspected_clone(ReplicaKey { id, directory_id }, start);
        let held = self.voter_processes.entry(id);
        let holder = Holder {
            id,
            directory_id,
            start,
        };
        let held = held.or_insert_with(|| VoterProcessEntry::new(holder, now));
        held.process = holder;
        held.last_seen_at = now;
        held.disconnected_at = None;
        self.version += 1;
        if held.has_no_accepted_process() {
            held.vacant_since_version = self.version;
        }
    }

    pub(crate) fn mark_voter_seen(
        &mut self,
        id: NodeId,
        now: Instant,
        endpoint: Option<&Endpoint>,
    ) {
        if let Some(held) = self.voter_processes.get_mut(&id) {
            held.mark_seen(now, endpoint);
        }
    }

    /// Records that the process of voter `id` fetches from this leader.
    pub(crate) fn mark_voter_fetching(
        &mut self,
        id: NodeId,
        now: Instant,
        endpoint: Option<&Endpoint>,
    ) {
        if let Some(held) = self.voter_processes.get_mut(&id) {
            held.mark_seen(now, endpoint);
            held.mark_accepted_by_leader();
        }
    }

    /// Returns whether a leader has replaced `process` with a successor, which was still the voter
    /// less than `memory_ms` ago.
    pub(crate) fn is_superseded(
        &self,
        process: &Introduction,
        now: Instant,
        memory_ms: u64,
    ) -> bool {
        let is_recent = |at: Instant| now.ms_since(at) < memory_ms;
        let held = self.voter_processes.get(&process.replica.id);
        held.is_some_and(|held| {
            process.start != 0
                && held.superseded_start_id == process.start
                && held.process.start != process.start
                && (is_recent(held.last_seen_at)
                    || self.confirmed_by_leader_at.is_some_and(is_recent))
        })
    }

    /// Returns whether the process that acts as voter `id` is presumed to be alive.
    pub(crate) fn is_voter_alive(&self, id: NodeId, now: Instant, fetch_timeout_ms: u64) -> bool {
        let Some(held) = self.voter_processes.get(&id) else {
            return false;
        };
        let is_recent = |at: Instant| now.ms_since(at) < fetch_timeout_ms;
        match held.disconnected_at {
            Some(left_at) => now.ms_since(left_at) < RECONNECT_GRACE_MS,
            None => {
                is_recent(held.last_seen_at) || self.confirmed_by_leader_at.is_some_and(is_recent)
            }
        }
    }

    /// Records a refused process, and returns whether to report it.
    ///
    /// A process that seems to run on a copy of a voter's data directory is reported only after a
    /// fetch timeout, because a restarted voter can briefly look the same.
    pub(crate) fn record_refusal(
        &mut self,
        now: Instant,
        reason: RefusalReason,
        replica: ReplicaKey,
        sender: Option<&Introduction>,
        fetch_timeout_ms: u64,
    ) -> bool {
        let held = self.voter_processes.get(&replica.id);
        let is_own = replica.id == self.own_identity.replica.id;
        let holder = match held {
            Some(held) => held.process.directory_id,
            None if is_own => self.own_identity.replica.directory_id,
            None => DirectoryId::UNDEFINED,
        };
        let holder_endpoint = match held {
            Some(held) => held.endpoint.clone(),
            None => is_own.then(|| self.own_identity.endpoint.clone()),
        };
        let start = sender.map_or(0, |sender| sender.start);
        let is_known = |peer: &RefusedPeer| {
            (peer.replica, peer.start, peer.reason) == (replica, start, reason)
        };
        let known = self.refused_peers.iter().position(is_known);
        let known = known.map(|index| self.refused_peers.remove(index));
        let since = known.map_or(now, |known| known.since);
        if self.refused_peers.len() >= REFUSED_PEERS_MAX {
            self.refused_peers.remove(0);
        }
        self.refused_peers.push(RefusedPeer {
            reason,
            replica,
            start,
            endpoint: sender.map(|sender| sender.endpoint.clone()),
            voters: sender.map_or_else(Vec::new, |sender| sender.voters.clone()),
            holder,
            holder_endpoint,
            since,
            at: now,
        });
        reason != RefusalReason::CopiedDirectory || now.ms_since(since) >= fetch_timeout_ms
    }

    /// Removes a process from the list of refused peers.
    pub(crate) fn clear_refusal(&mut self, replica: ReplicaKey, start: u64) {
        self.refused_peers
            .retain(|refused| (refused.replica, refused.start) != (replica, start));
    }
}

impl Raft {
    /// Fills the table at startup. `holders` is the last persisted result of [`Raft::holders`].
    pub(crate) fn load_voter_table(&mut self, now: Instant, holders: &[Holder]) {
        let local_id = self.local_id();
        let has_history_id = self.history_id().id != 0;
        let leader_epoch = match self.leader_id() {
            Some(_) => self.epoch(),
            None => self.log.last_epoch(),
        };
        let table = &mut self.voter_process_table;
        table.has_lost_voter_table = holders.is_empty() && has_history_id;
        table.leader_epoch = leader_epoch;
        for holder in holders.iter().filter(|holder| holder.id != local_id) {
            if self.voters.current().get(holder.id).is_some() {
                let entry = VoterProcessEntry {
                    vacant_since_version: 1,
                    ..VoterProcessEntry::new(*holder, now)
                };
                table.voter_processes.insert(holder.id, entry);
            } else {
                // The entry of a former voter must disappear from the disk too.
                table.version = table.stored_version + 1;
            }
        }
        self.clear_voter_table_if_observer();
    }

    /// Returns the identity of the local process.
    #[must_use]
    pub fn introduction(&self) -> &Introduction {
        &self.voter_process_table.own_identity
    }

    /// Handles a request if its sender passes the identity checks, and otherwise responds with an
    /// error.
    pub(crate) fn admit_request(
        &mut self,
        now: Instant,
        token: RequestToken,
        sender: Option<&Introduction>,
        request: &Request,
        stamp: Option<&SenderMetadata>,
        out: &mut Outputs,
    ) {
        if let Some((reason, replica)) = self.refusal_reason(now, sender, request, stamp) {
            self.refuse_process(now, reason, replica, sender, out);
            let mut error = reason.error_code();
            if let Some(sender) = sender.filter(|_| reason == RefusalReason::CopiedDirectory) {
                self.probe_if_possible_clone(now, sender);
                if self.must_stop_clone(sender) {
                    error = ErrorCode::DUPLICATE_VOTER;
                }
            }
            self.refuse_request(token, request, error, out);
            self.run_after_input(now, out);
            return;
        }
        self.voter_process_table.last_request_at = now;
        if let Some(sender) = sender {
            self.on_address_advertised(now, sender);
        }
        self.dispatch_request(now, token, request, sender, stamp, out);
        if let (Some(sender), Request::Fetch(fetch)) = (sender, request)
            && sender.replica == fetch.replica
            && self.validate_fetch_request(fetch).is_none()
        {
            self.record_fetcher_identity(now, sender, out);
        }
    }

    /// Records the identity of the process at the address of `peer`. Later responses from `peer`
    /// are attributed to that process.
    pub fn on_introduced(&mut self, now: Instant, peer: NodeId, introduction: &Introduction) {
        let has_other_voters = self.has_conflicting_voters(introduction);
        // Until this replica has records, the processes at these addresses may belong to an earlier
        // quorum.
        if !has_other_voters && !self.must_wait_before_bootstrap() {
            self.check_responding_voter(now, peer, introduction, false, None);
        }
        self.record_probed_process_identity(peer, introduction);
        let identities = &mut self.voter_process_table;
        let known = identities.processes_at_peer_addresses.get(&peer);
        if known.is_none_or(|(known, _)| known != introduction) {
            let responding = (introduction.clone(), has_other_voters);
            identities
                .processes_at_peer_addresses
                .insert(peer, responding);
        }
    }

    /// Returns the identity of the process at the address of `peer`, if it sent one.
    pub(crate) fn process_at_address(&self, peer: NodeId) -> Option<&Introduction> {
        let responding = self
            .voter_process_table
            .processes_at_peer_addresses
            .get(&peer);
        responding.map(|(process, _)| process)
    }

    /// Reports that `sender` closed its connection to this replica.
    pub fn on_sender_left(&mut self, now: Instant, sender: &Introduction) {
        let processes = &mut self.voter_process_table.voter_processes;
        if let Some(held) = processes.get_mut(&sender.replica.id)
            && held.process.start == sender.start
        {
            held.disconnected_at = Some(now);
        }
    }

    /// Returns whether the leader may lack this voter's endpoint and capabilities, because the log
    /// does not list the voter with its current address. Always `false` for an observer.
    #[must_use]
    pub fn is_unknown_to_leader(&self) -> bool {
        let local = &self.config.local_endpoint;
        let listed = self.voters().get(self.local_id());
        let is_listed = listed.is_some_and(|voter| voter.endpoint == *local);
        self.is_voter() && !(self.has_voters_in_log() && is_listed)
    }

    /// Returns the version of [`Raft::holders`], the table of which process acts as each voter.
    /// Whenever the version increases, persist the table and then call [`Raft::on_holders_stored`].
    #[must_use]
    pub fn holders_version(&self) -> u64 {
        self.voter_process_table.version
    }

    /// Returns the latest persisted version of [`Raft::holders`], the table of which process acts
    /// as each voter.
    #[must_use]
    pub fn stored_voter_table_version(&self) -> u64 {
        self.voter_process_table.stored_version
    }

    /// Returns the processes that are known to act as the other voters.
    #[must_use]
    pub fn holders(&self) -> Vec<Holder> {
        let held = self.voter_process_table.voter_processes.values();
        held.map(|held| held.process).collect()
    }

    /// Clears the table of which process acts as each voter, if the voter set in the log does not
    /// include this replica.
    ///
    /// Observers are not told about replaced disks. If this replica later became a voter, a stale
    /// table would make it refuse a legitimate peer.
    pub(crate) fn clear_voter_table_if_observer(&mut self) {
        let is_observer = self.has_voters_in_log() && !self.is_voter();
        let identities = &mut self.voter_process_table;
        if is_observer && !identities.voter_processes.is_empty() {
            identities.voter_processes.clear();
            identities.version += 1;
        }
    }

    /// Reports that the given version of [`Raft::holders`], the table of which process acts as each
    /// voter, is durable.
    pub fn on_holders_stored(&mut self, version: u64) {
        let identities = &mut self.voter_process_table;
        identities.stored_version = identities.stored_version.max(version);
    }

    /// Returns the refused processes, with the most recent last. A suspected copy of a data
    /// directory is included only once it has been refused for a fetch timeout, or is proven.
    pub fn refused_peers(&self) -> impl Iterator<Item = &RefusedPeer> {
        let identities = &self.voter_process_table;
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        identities.refused_peers.iter().filter(move |peer| {
            let proven_at = identities.clone_proven_at(peer.replica, peer.start);
            peer.reason != RefusalReason::CopiedDirectory
                || proven_at.is_some_and(|at| at <= peer.at)
                || peer.at.ms_since(peer.since) >= fetch_timeout_ms
        })
    }
}

impl VoterProcessTable {
    /// Returns whether a process with a different directory recently tried to replace voter `id`.
    pub(crate) fn is_replacement_requested(&self, id: NodeId, now: Instant) -> bool {
        const RECENT_MS: u64 = 5_000;
        let claimed_at = self
            .voter_processes
            .get(&id)
            .and_then(|held| held.replacement_requested_at);
        claimed_at.is_some_and(|at| now.ms_since(at) < RECENT_MS)
    }
}
