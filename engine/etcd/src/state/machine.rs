//! Implements the `StateMachine` trait of `quorate-engine` for the etcd store.
//!
//! The engine calls [`Machine`] to apply committed commands and to save or load snapshots, while
//! RPC handlers read the same [`State`] under a mutex. Applying a command also updates the member's
//! watches, lease deadlines and auth tokens under that lock. Requests that only the leader can
//! answer, such as lease renewals, arrive as a [`Question`] and bypass the log.
//!
//! Only the apply thread holds the mutex for long. Publishing a clone of the store after each
//! command would avoid the lock, but every put would then copy a path in each copy-on-write tree.

use super::deadlines::Deadlines;
use super::keys::Keys;
use super::life_cycle::{Membership, aliases};
use super::reachability::PeerProbes;
use super::saved::{load, save};
use super::sessions::Sessions;
use super::store::{Command, Store};
use super::txn::Outcome;
use super::watches::Watches;
use crate::api::error::Result;
use crate::api::messages::{LeaseResponse, MemberInfo};
use crate::api::schema::messages;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use quorate_engine::{Committed, Save, Snapshot, StateMachine, Status};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The number of compacted changes freed per lock acquisition, which bounds how long calls and
/// commands are blocked.
const SWEEP_CHANGES: u64 = 256;

messages! {
    /// A request to the leader that bypasses the log: a lease query or renewal, a member heartbeat,
    /// a member list query, or a request to probe a member's peer URL.
    ///
    /// The response is `Renewed` if `renewals` is set, `Listing` if `lists_members` is set,
    /// `Reachability` if `probed_start` is set, and `LeaseResponse` otherwise.
    Question {
        1 lease: int64, 2 renews: bool, 3 member: uint64, 4 renewals: many(int64),
        5 lists_members: bool, 6 probed_start: int64
    }
    /// The leader's result of probing a member's peer URL, as one of `reachability::verdict`.
    Reachability { 15 verdict: uint32 }
    /// The leader's response to a member list query from a starting member. `is_removed` says
    /// whether the requester's ID was permanently removed.
    Listing {
        10 members: many(MemberInfo), 11 is_removed: bool, 12 cluster_id: uint64,
        13 state_version: uint32, 14 leader: int32
    }
    /// The leader's response to a batch of lease renewals. `ttls` is empty if the leader runs
    /// release 0.3.0, which does not support batches.
    Renewed { 9 ttls: many(int64) }
}

#[derive(Default)]
pub struct State {
    pub store: Store,
    pub watches: Watches,
    pub sessions: Sessions,
    pub peer_probes: PeerProbes,
    /// The lease expiry times, present only while this member is the leader.
    pub deadlines: Option<Deadlines>,
    /// The IDs and aliases of all members before the last restore or forced recovery, if this
    /// process has applied one.
    pub former_members: Vec<u64>,
    /// Whether this member has yet to list the members of a recovered cluster of copies. It hides
    /// the cluster ID meanwhile, so that no copy rejoins before it can find its member ID.
    pub is_list_incomplete: bool,
    /// The IDs of the voters that this process has seen return without their vote.
    pub returned_members: BTreeSet<u64>,
    /// The number of puts that this process has applied.
    pub puts: u64,
    /// The cluster's state version according to the engine's latest status.
    version: u16,
    leader: Option<i32>,
    /// The number of keys that were freed to make room for a snapshot, or `None` if no snapshot is
    /// being loaded. While this is set, only the store's revisions and size remain, and keys must
    /// not be read.
    freed_keys: Option<usize>,
}

impl State {
    pub fn membership(&self, voters: Vec<u64>) -> Membership {
        Membership {
            roster: self.store.roster.clone(),
            announced: self.store.cluster.members.clone(),
            voters,
        }
    }

    /// Notes a former voter that announces itself as an observer.
    fn on_announcing(&mut self, new: &MemberInfo) {
        let mut announced = self.store.cluster.members.iter();
        if new.is_learner && announced.any(|old| old.id == new.id && !old.is_learner) {
            self.returned_members.insert(new.id);
        }
    }

    pub fn is_loading(&self) -> bool {
        self.freed_keys.is_some()
    }

    /// Returns the number of live keys at the store's current revision.
    pub fn live_keys(&self) -> usize {
        self.freed_keys.unwrap_or(self.store.keys.live())
    }
}

/// A handle to the state shared by the engine and the server. The server must hold its lock only
/// briefly.
#[derive(Clone, Default)]
pub struct Machine {
    state: Arc<Mutex<State>>,
    is_auth_enabled: Arc<AtomicBool>,
}

impl Machine {
    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Returns whether authentication is enabled. This is lock-free, so that proposing a write
    /// needs no lock while authentication is off.
    pub fn is_auth_enabled(&self) -> bool {
        self.is_auth_enabled.load(Ordering::Acquire)
    }

    /// Reacts to a change of the auth state: updates the enabled flag, wakes watch streams to
    /// recheck permissions, and drops all tokens if authentication is off.
    fn on_auth_changed(&self, state: &mut State) {
        let is_enabled = state.store.auth.is_enabled;
        self.is_auth_enabled.store(is_enabled, Ordering::Release);
        state.watches.wake_all();
        if !is_enabled {
            state.sessions.clear();
        }
    }

    pub fn replace(&self, store: Store) {
        let mut state = self.lock();
        let old = std::mem::replace(&mut state.store, store);
        state.freed_keys = None;
        self.on_auth_changed(&mut state);
        state.watches.on_replaced(old.keys.revision);
        state.deadlines = state
            .deadlines
            .take()
            .map(|old| Deadlines::new(old.epoch, state.store.leases.values()));
        // Unlock before freeing the old store.
        drop(state);
    }

    /// Frees the current keys before a snapshot is loaded, so that both are never in memory
    /// together.
    fn free_keys(&self) {
        let mut state = self.lock();
        let keys = &mut state.store.keys;
        let mut empty = Keys::at(keys.revision, keys.compacted, keys.history_from);
        empty.bytes = keys.bytes;
        let old = std::mem::replace(keys, empty);
        state.freed_keys = Some(old.live());
        // Unlock before freeing the old keys.
        drop(state);
    }

    /// Frees one batch of compacted data, and returns whether more remains.
    pub fn sweep(&self) -> bool {
        let mut state = self.lock();
        state.store.keys.sweep(SWEEP_CHANGES);
        let has_more = state.store.keys.unswept() > 0;
        MutexGuard::unlock_fair(state);
        has_more
    }
}

impl StateMachine for Machine {
    const NAME: &'static str = "etcd";
    /// The newest supported state version. Version 2 adds authentication, membership changes and
    /// the CORRUPT alarm. Version 3 adds wide member IDs, and keeps the data in `member`.
    const VERSION: u16 = 3;
    const OLDEST_VERSION: Option<u16> = Some(1);
    type Output = Result<Outcome>;

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<Self::Output> {
        let command = match Command::decode(Bytes::copy_from_slice(batch.value)) {
            Ok(command) => command,
            Err(error) => return Ok(Err(error.into())),
        };
        let state = &mut *self.lock();
        if let Some(member) = command
            .announce
            .as_ref()
            .and_then(|one| one.member.as_ref())
        {
            state.on_announcing(member);
        }
        let State {
            store,
            watches,
            puts,
            deadlines,
            ..
        } = state;
        let end = |store: &Store| store.keys.history().positions().end;
        let known = end(store);
        let outcome = store.apply(&command);
        let written = known..end(store);
        let changes = store.keys.history().changes(written.clone());
        *puts += changes.filter(|change| change.new.is_live()).count() as u64;
        // Sweep one change per write, so that sweeping keeps up even if its background task is
        // starved.
        store.keys.sweep(written.end - written.start);
        watches.on_changes(&store.keys, written);
        if let Some(deadlines) = deadlines {
            command
                .leases()
                .for_each(|id| deadlines.sync_lease(id, store.leases.get(&id)));
        }
        match (&outcome, &command.login) {
            (Ok(_), Some(login)) => state.sessions.add(login),
            (Ok(_), None) if command.auth.is_some() => self.on_auth_changed(state),
            _ => {}
        }
        Ok(outcome)
    }

    fn snapshot(&self) -> Option<Save> {
        self.snapshot_as(Self::VERSION)
    }

    fn snapshot_as(&self, version: u16) -> Option<Save> {
        let view = self.lock().store.clone();
        Some(Box::new(move |out| save(&view, version, out)))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        self.free_keys();
        load(snapshot).map(|store| self.replace(store))
    }

    fn on_backup_restored(&mut self, offset: u64) -> io::Result<()> {
        let mut store = self.lock().store.clone();
        let former = store.roster.entries(&store.cluster.members, &[]);
        let ids = former
            .iter()
            .map(|one| one.id)
            .chain(former.iter().flat_map(aliases));
        self.lock().former_members = ids.chain(store.roster.removed.iter().copied()).collect();
        store.on_restored(offset.cast_signed());
        self.replace(store);
        Ok(())
    }

    fn on_status(&mut self, status: &Status) {
        let state = &mut *self.lock();
        (state.version, state.leader) = (status.lowest_version, status.leader);
        let led = status.leads.then_some(status.epoch);
        if led != state.deadlines.as_ref().map(|deadlines| deadlines.epoch) {
            state.deadlines = led.map(|epoch| Deadlines::new(epoch, state.store.leases.values()));
        }
    }

    fn on_request(&mut self, request: &[u8]) -> Vec<u8> {
        let question = Question::decode(request).unwrap_or_default();
        let (state, id) = (&mut *self.lock(), question.lease);
        if question.probed_start != 0 {
            let process = (question.member, question.probed_start);
            let verdict = state.peer_probes.verdict(process);
            return Reachability { verdict }.encode_to_vec();
        }
        if question.lists_members {
            let Store {
                roster, cluster, ..
            } = &state.store;
            let listing = Listing {
                members: state.membership(Vec::new()).list(),
                state_version: state.version.into(),
                leader: state.leader.unwrap_or_default(),
                is_removed: roster.removed.contains(&question.member),
                cluster_id: if state.is_list_incomplete {
                    0
                } else {
                    cluster.id
                },
            };
            return listing.encode_to_vec();
        }
        let deadlines = state.deadlines.as_mut().expect("this member leads");
        deadlines.record_contact(question.member);
        let mut renew = |id| match state.store.leases.get(&id) {
            Some(lease) if deadlines.time_left(id).is_some() => {
                deadlines.renew(lease);
                lease.ttl
            }
            _ => 0,
        };
        if !question.renewals.is_empty() {
            let ttls = question.renewals.into_iter().map(renew).collect();
            return Renewed { ttls }.encode_to_vec();
        }
        let (ttl, granted_ttl) = match state.store.leases.get(&id) {
            _ if question.renews => (renew(id), 0),
            Some(lease) => (
                deadlines.time_left(id).unwrap_or_default().as_secs() as i64,
                lease.ttl,
            ),
            None => (-1, 0),
        };
        LeaseResponse {
            id,
            ttl,
            granted_ttl,
            ..LeaseResponse::default()
        }
        .encode_to_vec()
    }
}
