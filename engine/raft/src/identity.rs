//! Which process speaks for a voter id: the one with the voter's data directory, in its latest
//! start.
//!
//! An id is a line in a file that people copy. So each voter remembers the directory that belongs
//! to each voter id, and the random start id of the process that uses it. Two rules follow:
//!
//! - **Another directory** is refused. It may take the place of a lost one only under a leader,
//!   once the old process is silent and all other voters are in sync. The id is vacant first:
//!   nobody's votes and acknowledgements count for it until all other voters have stored that. So
//!   the old and the new process never count at the same time. A directory that was emptied and
//!   formatted with its old directory id is another directory too: its start ids show that.
//! - **Another start** of the same directory is an ordinary restart if the process before it is
//!   gone. While that lives, the other one is a copy and is refused.
//!
//! Voters also compare the ids in their voter lists: two lists can elect two leaders.
//!
//! What a process says of itself comes beside its messages ([`Introduction`]). Kafka's nodes do not
//! say it: of them only the directory is known. Nothing here is active before [`Raft::identify`].
//!
//! Here is what a replica knows of processes; `admission` decides which of them are heard.

pub(crate) mod admission;
pub(crate) mod founding;
pub(crate) mod gap;
pub(crate) mod gap_clock;
pub(crate) mod history;
pub(crate) mod name;
pub(crate) mod stamp;

use crate::error_code::ErrorCode;
use crate::message::Request;
use crate::output::{Outputs, RequestToken};
use crate::raft::Raft;
use crate::types::{DirectoryId, Endpoint, Epoch, Instant, NodeId, ReplicaKey};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// A process whose connection closed and that still lives is back within this time.
const RECONNECT_MS: u64 = 100;

/// Refused processes that are remembered.
const REFUSED_MAX: usize = 16;

/// The highest 16 bits of a start id that names its disk in the next 24.
const NAMES_DISK: u64 = 0x5164;

/// The start id of a process. `disk` is the same for all starts on one log, and differs after the
/// directory was emptied. Older releases store and pass on such ids like any others.
#[doc(hidden)]
#[must_use]
pub fn start_id(disk: u32, random: u64) -> u64 {
    const LOW: u64 = 0xff_ffff;
    NAMES_DISK << 48 | (u64::from(disk) & LOW) << 24 | random & LOW
}

/// Whether [`start_id`] has made this id. Older releases draw all its bits.
pub(crate) fn names_disk(start: u64) -> bool {
    start >> 48 == NAMES_DISK
}

/// Whether two starts surely ran on different logs.
pub(crate) fn are_on_other_disks(one: u64, other: u64) -> bool {
    names_disk(one) && names_disk(other) && one >> 24 != other >> 24
}

/// What a process says of itself before its first request or response on a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Introduction {
    /// Its node id and data directory.
    pub replica: ReplicaKey,
    /// Drawn at random at each start, never 0.
    pub start: u64,
    /// The voter ids of its configuration, ascending. Empty: it knows no voters.
    pub voters: Vec<NodeId>,
    /// Its controller listener.
    pub endpoint: Endpoint,
    /// Where it serves clients, if it does.
    pub client_endpoint: Option<Endpoint>,
    /// The highest kraft.version that it supports. From 1 on it follows changes of the voters.
    pub kraft_version: i16,
    /// Whether it can go on from a snapshot.
    pub loads_snapshots: bool,
}

/// The process that holds a voter id, as voters store it and tell each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The voter.
    pub id: NodeId,
    /// Its data directory. Undefined: the id is vacant, and no process counts for it.
    pub directory_id: DirectoryId,
    /// Its start id; 0 if it did not say one.
    pub start: u64,
}

/// Why a process is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalReason {
    /// The voter id belongs to another data directory.
    OtherDirectory,
    /// Another process with the same data directory lives.
    CopiedDirectory,
    /// It has fewer records than its data directory has acknowledged.
    LostRecords,
    /// Its list of voters has other ids.
    OtherVoters,
}

/// A process that this replica refuses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedPeer {
    /// Why.
    pub reason: RefusalReason,
    /// The process.
    pub replica: ReplicaKey,
    /// Its start id; 0 if it did not say one.
    pub start: u64,
    /// Its controller listener, if it said so.
    pub endpoint: Option<Endpoint>,
    /// The voter ids of its configuration.
    pub voters: Vec<NodeId>,
    /// The data directory that the id belongs to.
    pub holder: DirectoryId,
    /// The controller listener of the process with that directory, if known.
    pub holder_endpoint: Option<Endpoint>,
    /// When it was refused first.
    pub since: Instant,
    /// When it was refused last.
    pub at: Instant,
}

impl RefusalReason {
    /// For the log.
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::OtherDirectory => "a process whose voter id belongs to another data directory",
            Self::CopiedDirectory => "a process with a copy of a voter's data directory",
            Self::LostRecords => "a voter that lost records which it had acknowledged",
            Self::OtherVoters => "a process with another list of voters",
        }
    }

    pub(crate) fn error(self) -> ErrorCode {
        match self {
            Self::OtherVoters => ErrorCode::INCONSISTENT_VOTER_SET,
            _ => ErrorCode::INVALID_VOTER_KEY,
        }
    }
}

/// The holder of a voter id, and when it was last there.
#[derive(Clone, Debug)]
pub(crate) struct Held {
    pub(crate) holder: Holder,
    pub(crate) seen_at: Instant,
    /// Its connection closed then.
    pub(crate) left_at: Option<Instant>,
    pub(crate) endpoint: Option<Endpoint>,
    /// A process with another directory asked for the id then.
    pub(crate) claimed_at: Option<Instant>,
    /// The id is vacant since this version.
    pub(crate) vacant_since: u64,
}

impl Held {
    fn new(holder: Holder, now: Instant) -> Self {
        Self {
            holder,
            seen_at: now,
            left_at: None,
            endpoint: None,
            claimed_at: None,
            vacant_since: 0,
        }
    }

    pub(crate) fn is_vacant(&self) -> bool {
        !self.holder.directory_id.is_defined()
    }
}

/// What this replica knows of the processes behind the voter ids.
#[derive(Debug)]
pub(crate) struct Identities {
    /// The log has a history id, so its node has met other voters. It started without their list.
    pub(crate) has_lost_holders: bool,
    pub(crate) own: Introduction,
    /// Other voters.
    pub(crate) held: BTreeMap<NodeId, Held>,
    /// Counts the changes that have to be stored, and how many of them are.
    pub(crate) version: u64,
    pub(crate) stored: u64,
    /// Who responds where a peer is configured to be, and whether it has other voters.
    pub(crate) responding: BTreeMap<NodeId, (Introduction, bool)>,
    /// The start of the process whose request is handled; 0 if it did not say.
    pub(crate) asking: u64,
    /// The start that has this replica's vote.
    pub(crate) voted: Option<(Epoch, u64)>,
    /// A leader confirmed the holders then.
    pub(crate) vouched_at: Option<Instant>,
    /// This replica leads since then.
    pub(crate) leads_since: Instant,
    pub(crate) latest: Instant,
    pub(crate) refused: Vec<RefusedPeer>,
}

impl Identities {
    pub(crate) fn change(
        &mut self,
        id: NodeId,
        now: Instant,
        directory_id: DirectoryId,
        start: u64,
    ) {
        let held = self.held.entry(id);
        let holder = Holder {
            id,
            directory_id,
            start,
        };
        let held = held.or_insert_with(|| Held::new(holder, now));
        held.holder = holder;
        held.seen_at = now;
        held.left_at = None;
        self.version += 1;
        if held.is_vacant() {
            held.vacant_since = self.version;
        }
    }

    pub(crate) fn on_seen(&mut self, id: NodeId, now: Instant, endpoint: Option<&Endpoint>) {
        if let Some(held) = self.held.get_mut(&id) {
            held.seen_at = now;
            held.left_at = None;
            if let Some(endpoint) = endpoint {
                endpoint.store_in(&mut held.endpoint);
            }
        }
    }

    /// Whether the process that holds `id` was there a moment ago.
    pub(crate) fn is_alive(&self, id: NodeId, now: Instant, fetch_timeout_ms: u64) -> bool {
        let Some(held) = self.held.get(&id) else {
            return false;
        };
        let is_recent = |at: Instant| now.ms_since(at) < fetch_timeout_ms;
        match held.left_at {
            Some(left_at) => now.ms_since(left_at) < RECONNECT_MS,
            None => is_recent(held.seen_at) || self.vouched_at.is_some_and(is_recent),
        }
    }

    /// Takes note of a refused process. Whether that is to be reported: a process that was just
    /// restarted may look like a copy for a moment.
    pub(crate) fn refuse(
        &mut self,
        now: Instant,
        reason: RefusalReason,
        replica: ReplicaKey,
        sender: Option<&Introduction>,
        fetch_timeout_ms: u64,
    ) -> bool {
        let held = self.held.get(&replica.id);
        let is_own = replica.id == self.own.replica.id;
        let holder = match held {
            Some(held) => held.holder.directory_id,
            None if is_own => self.own.replica.directory_id,
            None => DirectoryId::UNDEFINED,
        };
        let holder_endpoint = match held {
            Some(held) => held.endpoint.clone(),
            None => is_own.then(|| self.own.endpoint.clone()),
        };
        let start = sender.map_or(0, |sender| sender.start);
        let is_known = |peer: &RefusedPeer| {
            (peer.replica, peer.start, peer.reason) == (replica, start, reason)
        };
        let known = self.refused.iter().position(is_known);
        let known = known.map(|index| self.refused.remove(index));
        let since = known.map_or(now, |known| known.since);
        if self.refused.len() >= REFUSED_MAX {
            self.refused.remove(0);
        }
        self.refused.push(RefusedPeer {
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

    /// A process that was refused is not any more.
    pub(crate) fn accept(&mut self, replica: ReplicaKey, start: u64) {
        self.refused
            .retain(|refused| (refused.replica, refused.start) != (replica, start));
    }
}

/// Public calls. All are optional: without [`Raft::identify`] only ids count, as in Kafka.
impl Raft {
    /// Makes this replica tell processes apart. `own` is what it says of itself; `holders` is what
    /// it stored of the voters at its last start. Call it once, before the first message.
    pub fn identify(&mut self, now: Instant, own: Introduction, holders: &[Holder]) {
        let is_other = |holder: &&Holder| {
            holder.id != own.replica.id && self.voters().get(holder.id).is_some()
        };
        let held = holders.iter().filter(is_other).map(|holder| {
            let held = Held {
                vacant_since: 1,
                ..Held::new(*holder, now)
            };
            (holder.id, held)
        });
        let held: BTreeMap<NodeId, Held> = held.collect();
        let is_former = |one: &Holder| one.id != own.replica.id && !held.contains_key(&one.id);
        let has_former_voters = holders.iter().any(is_former);
        self.identities = Some(Identities {
            has_lost_holders: holders.is_empty() && self.history().id != 0,
            held,
            own,
            version: 1 + u64::from(has_former_voters),
            stored: 1,
            responding: BTreeMap::new(),
            asking: 0,
            voted: None,
            vouched_at: None,
            leads_since: now,
            latest: now,
            refused: Vec::new(),
        });
        self.forget_holders_as_observer();
        self.start_discovery(now);
    }

    /// What this replica says of itself, if [`Raft::identify`] was called.
    #[must_use]
    pub fn introduction(&self) -> Option<&Introduction> {
        self.identities.as_ref().map(|identities| &identities.own)
    }

    /// Serves a request, unless its process is refused. A refused request changes nothing.
    pub(crate) fn admit_request(
        &mut self,
        now: Instant,
        token: RequestToken,
        sender: Option<&Introduction>,
        request: &Request,
        out: &mut Outputs,
    ) {
        if let Some((reason, replica)) = self.why_refused(now, sender, request) {
            self.refuse_process(now, reason, replica, sender, out);
            self.refuse_request(token, request, reason, out);
            self.settle(now, out);
            return;
        }
        if let Some(identities) = &mut self.identities {
            identities.asking = sender.map_or(0, |sender| sender.start);
            identities.latest = now;
        }
        if let Some(sender) = sender {
            self.note_address(now, sender);
        }
        self.dispatch_request(now, token, request, out);
        if let (Some(sender), Request::Fetch(fetch)) = (sender, request)
            && sender.replica == fetch.replica
            && self.check_fetch(fetch).is_none()
        {
            self.on_fetched_by(now, sender, out);
        }
        if let Some(identities) = &mut self.identities {
            identities.asking = 0;
        }
    }

    /// The process at the address of `peer` introduced itself. Each response of `peer` from now on
    /// comes from that process.
    pub fn on_introduced(&mut self, now: Instant, peer: NodeId, introduction: &Introduction) {
        let has_other_voters = self.has_other_voters(introduction);
        // Before its first record, the processes at these addresses may be of an earlier quorum.
        if !has_other_voters && !self.listens_first() {
            self.check_voter(now, peer, introduction, false);
        }
        self.on_probe_introduced(peer, introduction);
        if let Some(identities) = &mut self.identities {
            let known = identities.responding.get(&peer);
            if known.is_none_or(|(known, _)| known != introduction) {
                let responding = (introduction.clone(), has_other_voters);
                identities.responding.insert(peer, responding);
            }
        }
    }

    /// The process that responds at the address of `peer`, if it has introduced itself.
    pub(crate) fn process_behind(&self, peer: NodeId) -> Option<&Introduction> {
        let responding = self.identities.as_ref()?.responding.get(&peer);
        responding.map(|(process, _)| process)
    }

    /// A process that introduced itself closed its connection to this replica.
    pub fn on_sender_left(&mut self, now: Instant, sender: &Introduction) {
        if let Some(identities) = &mut self.identities
            && let Some(held) = identities.held.get_mut(&sender.replica.id)
            && held.holder.start == sender.start
        {
            held.left_at = Some(now);
        }
    }

    /// Whether a leader may not know where this voter is reached, and what it supports: the log
    /// does not say it, or something else.
    #[must_use]
    pub fn is_unknown_to_leader(&self) -> bool {
        let local = &self.config.local_endpoint;
        let listed = self.voters().get(self.local_id());
        let is_listed = listed.is_some_and(|voter| voter.endpoint == *local);
        self.is_voter() && !(self.has_voters_in_log() && is_listed)
    }

    /// Counts the changes of [`Raft::holders`]. Store them whenever it rises, then report it by
    /// [`Raft::on_holders_stored`].
    #[must_use]
    pub fn holders_version(&self) -> u64 {
        self.identities
            .as_ref()
            .map_or(0, |identities| identities.version)
    }

    /// The newest version of the holders that the disk has.
    #[doc(hidden)]
    #[must_use]
    pub fn stored_holders_version(&self) -> u64 {
        let identities = self.identities.as_ref();
        identities.map_or(0, |identities| identities.stored)
    }

    /// The processes that hold the ids of the other voters, as far as they are known.
    #[must_use]
    pub fn holders(&self) -> Vec<Holder> {
        let identities = self.identities.iter();
        let held = identities.flat_map(|identities| identities.held.values());
        held.map(|held| held.holder).collect()
    }

    /// An observer keeps no holders. No leader tells it of a replaced disk, so as a new voter it
    /// would refuse a voter that counts.
    pub(crate) fn forget_holders_as_observer(&mut self) {
        let is_observer = self.has_voters_in_log() && !self.is_voter();
        if let Some(identities) = self.identities.as_mut().filter(|_| is_observer)
            && !identities.held.is_empty()
        {
            identities.held.clear();
            identities.version += 1;
        }
    }

    /// The holders of `version` are on stable storage.
    pub fn on_holders_stored(&mut self, version: u64) {
        if let Some(identities) = &mut self.identities {
            identities.stored = identities.stored.max(version);
        }
    }

    /// Processes that are refused, the latest last.
    pub fn refused_peers(&self) -> impl Iterator<Item = &RefusedPeer> {
        let refused = self.identities.iter();
        let refused = refused.flat_map(|identities| &identities.refused);
        let fetch_timeout_ms = self.config.fetch_timeout_ms;
        refused.filter(move |peer| {
            peer.reason != RefusalReason::CopiedDirectory
                || peer.at.ms_since(peer.since) >= fetch_timeout_ms
        })
    }
}

impl Identities {
    /// Whether a process with another directory waits to take the place of `id`.
    pub(crate) fn is_claimed(&self, id: NodeId, now: Instant) -> bool {
        const RECENT_MS: u64 = 5_000;
        let claimed_at = self.held.get(&id).and_then(|held| held.claimed_at);
        claimed_at.is_some_and(|at| now.ms_since(at) < RECENT_MS)
    }
}
