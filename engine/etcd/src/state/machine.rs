//! Connects the state to `quorate-engine`.

use super::deadlines::Deadlines;
use super::keys::Keys;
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
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Calls and commands wait for one such slice of the sweep at most.
const SWEEP_CHANGES: u64 = 256;

messages! {
    /// A request to the leader: about a lease, or a sign of life of a member. With `renewals`, its
    /// response is `Renewed`, and with `lists_members` it is `Listing`.
    Question {
        1 lease: int64, 2 renews: bool, 3 member: uint64, 4 renewals: many(int64),
        5 lists_members: bool
    }
    /// For a member that is about to join. `is_removed` says whether the asking one's id is banned.
    Listing { 10 members: many(MemberInfo), 11 is_removed: bool, 12 cluster_id: uint64 }
    /// A leader of release 0.3.0 does not know `renewals`, and its response lacks this tag.
    Renewed { 9 ttls: many(int64) }
}

#[derive(Default)]
pub struct State {
    pub store: Store,
    pub watches: Watches,
    pub sessions: Sessions,
    /// Only a leader has them.
    pub deadlines: Option<Deadlines>,
    /// The ids of the members before the last recovery, if this process has applied it.
    pub former_members: Vec<u64>,
    /// So many keys have made room for those of a snapshot. Only their revisions and their size are
    /// left, and nothing may read them.
    freed_keys: Option<usize>,
}

impl State {
    pub fn is_loading(&self) -> bool {
        self.freed_keys.is_some()
    }

    /// The number of keys at the store's revision.
    pub fn live_keys(&self) -> usize {
        self.freed_keys.unwrap_or(self.store.keys.live())
    }
}

/// The engine and the server share the state. The server holds its lock only for short steps.
#[derive(Clone, Default)]
pub struct Machine {
    state: Arc<Mutex<State>>,
    is_guarded: Arc<AtomicBool>,
}

impl Machine {
    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Whether authentication is enabled. It takes no lock, so a write without it needs none.
    pub fn is_guarded(&self) -> bool {
        self.is_guarded.load(Ordering::Acquire)
    }

    /// Users or roles may have changed.
    fn on_auth_changed(&self, state: &mut State) {
        let is_enabled = state.store.auth.is_enabled;
        self.is_guarded.store(is_enabled, Ordering::Release);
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
        // Freeing the old store needs no lock.
        drop(state);
    }

    /// Frees the keys, so that those of a snapshot take their memory.
    fn make_room(&self) {
        let mut state = self.lock();
        let keys = &mut state.store.keys;
        let mut empty = Keys::at(keys.revision, keys.compacted, keys.history_from);
        empty.bytes = keys.bytes;
        let old = std::mem::replace(keys, empty);
        state.freed_keys = Some(old.live());
        // Freeing them needs no lock.
        drop(state);
    }

    /// Frees a slice of what Compact has given up. Returns whether more is left.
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
    /// Version 2 has users, the member calls and the alarm CORRUPT.
    const VERSION: u16 = 2;
    const OLDEST_VERSION: Option<u16> = Some(1);
    type Output = Result<Outcome>;

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<Self::Output> {
        let command = match Command::decode(Bytes::copy_from_slice(batch.value)) {
            Ok(command) => command,
            Err(error) => return Ok(Err(error.into())),
        };
        let state = &mut *self.lock();
        let State {
            store,
            watches,
            deadlines,
            ..
        } = state;
        let end = |store: &Store| store.keys.history().positions().end;
        let (known, outcome) = (end(store), store.apply(&command));
        let written = known..end(store);
        // So the sweep keeps up with the writes, however little time its own task gets.
        store.keys.sweep(written.end - written.start);
        watches.on_changes(&store.keys, written);
        if let Some(deadlines) = deadlines {
            command
                .leases()
                .for_each(|id| deadlines.follow(id, store.leases.get(&id)));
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
        self.make_room();
        load(snapshot).map(|store| self.replace(store))
    }

    fn on_backup_restored(&mut self, offset: u64) -> io::Result<()> {
        let mut store = self.lock().store.clone();
        let former = store.roster.list(&store.cluster.members, &[]);
        self.lock().former_members = former.iter().map(|one| one.id).collect();
        store.on_restored(offset.cast_signed());
        self.replace(store);
        Ok(())
    }

    fn on_status(&mut self, status: &Status) {
        let state = &mut *self.lock();
        let led = status.leads.then_some(status.epoch);
        if led != state.deadlines.as_ref().map(|deadlines| deadlines.epoch) {
            state.deadlines = led.map(|epoch| Deadlines::new(epoch, state.store.leases.values()));
        }
    }

    fn on_request(&mut self, request: &[u8]) -> Vec<u8> {
        let question = Question::decode(request).unwrap_or_default();
        let (state, id) = (&mut *self.lock(), question.lease);
        if question.lists_members {
            let Store {
                roster, cluster, ..
            } = &state.store;
            let listing = Listing {
                members: roster.list(&cluster.members, &[]),
                is_removed: roster.removed.contains(&question.member),
                cluster_id: cluster.id,
            };
            return listing.encode_to_vec();
        }
        let deadlines = state.deadlines.as_mut().expect("this member leads");
        deadlines.hear(question.member);
        let mut renew = |id| match state.store.leases.get(&id) {
            Some(lease) if deadlines.left(id).is_some() => {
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
                deadlines.left(id).unwrap_or_default().as_secs() as i64,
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
