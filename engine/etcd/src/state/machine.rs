//! Implements the `StateMachine` trait of `quorate-engine` for the etcd store.
//!
//! The engine calls [`EtcdStateMachine`] to apply committed commands and to save or load snapshots,
//! while RPC handlers read the same [`State`] under a mutex. Applying a command also updates the
//! member's watches, lease deadlines and auth tokens under that lock. Requests that only the leader
//! can answer, such as lease renewals, arrive as a [`Question`] and bypass the log.
//!
//! Only the apply thread holds the mutex for long. Publishing a clone of the store after each
//! command would avoid the lock, but every put would then copy a path in each copy-on-write tree.

use super::deadlines::LeaseDeadlines;
use super::keys::MvccStore;
use super::life_cycle::{Membership, alias_member_ids};
use super::reachability::PeerProbes;
use super::saved::{load_store, save_store};
use super::sessions::SimpleTokenStore;
use super::store::{Command, Store};
use super::txn::OpOutcome;
use super::watches::Watches;
use crate::api::error::Result;
use crate::api::messages::{LeaseResponse, MemberInfo};
use crate::api::schema::messages;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use quorate_engine::internal::AgesRecord;
use quorate_engine::internal::ttl::TtlRules;
use quorate_engine::{Committed, Save, Snapshot, StateMachine, Status};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The number of compacted changes freed per lock acquisition, which bounds how long calls and
/// commands are blocked.
const CHANGES_FREED_PER_SWEEP: u64 = 256;

messages! {
    /// A request to the leader that bypasses the log: a lease query or renewal, a member heartbeat,
    /// a member list query, a request to probe a member's peer URL, or a `handover` of lease ages
    /// from the leader of `handover_epoch` in the cluster `cluster_id`.
    ///
    /// The response is `Renewed` if `renewals` is set, `Listing` if `lists_members` is set,
    /// `Reachability` if `probed_start` is set, and `LeaseResponse` otherwise.
    Question {
        1 lease: int64, 3 member: uint64, 4 renewals: many(int64),
        5 lists_members: bool, 6 probed_start: int64, 7 handover: bytes,
        8 handover_epoch: uint32, 9 cluster_id: uint64
    }
    /// The leader's result of probing a member's peer URL, as one of `reachability::verdict`.
    Reachability { 15 verdict: uint32 }
    /// The leader's response to a member list query from a starting member. `is_removed` says
    /// whether the requester's ID was permanently removed. A joining member of release 0.8.0 reads
    /// `state_version`.
    Listing {
        10 members: many(MemberInfo), 11 is_removed: bool, 12 cluster_id: uint64,
        13 state_version: uint32, 14 leader: int32
    }
    /// The leader's response to a batch of lease renewals. The requester must void the saved ages
    /// of the leases with the serial numbers `saved`, before it confirms the renewals.
    Renewed { 9 ttls: many(int64), 16 saved: many(uint64) }
}

#[derive(Default)]
pub struct State {
    pub store: Store,
    pub watches: Watches,
    pub auth_tokens: SimpleTokenStore,
    pub peer_probes: PeerProbes,
    /// The lease expiry times, present only while this member is the leader.
    pub lease_deadlines: Option<LeaseDeadlines>,
    /// The deadlines of this member's last leadership, until it hands their ages over.
    pub ended_leadership: Option<LeaseDeadlines>,
    /// The first epoch in which this process has known a leader.
    first_epoch_with_leader: Option<u32>,
    /// The IDs and aliases of all members before the last restore or forced recovery, if this
    /// process has applied one.
    pub pre_restore_member_ids: Vec<u64>,
    /// Whether this member has yet to list the members of a recovered cluster of copies. It hides
    /// the cluster ID meanwhile, so that no copy rejoins before it can find its member ID.
    pub is_member_list_incomplete: bool,
    /// The IDs of the voters that this process has seen return without their vote.
    pub wiped_voter_ids: BTreeSet<u64>,
    /// The number of puts that this process has applied.
    pub applied_put_count: u64,
    /// The cluster's state version according to the engine's latest status.
    state_version: u16,
    leader: Option<i32>,
    /// The number of keys that were freed to make room for a snapshot, or `None` if no snapshot is
    /// being loaded. While this is set, only the store's revisions and size remain, and keys must
    /// not be read.
    key_count_before_snapshot_load: Option<usize>,
}

impl State {
    pub fn membership(&self, voters: Vec<u64>) -> Membership {
        Membership {
            roster: self.store.roster.clone(),
            announced_members: self.store.cluster.members.clone(),
            voters,
        }
    }

    /// Notes a former voter that announces itself as an observer.
    fn on_member_announcement(&mut self, new: &MemberInfo) {
        let mut announced = self.store.cluster.members.iter();
        if new.is_learner && announced.any(|old| old.id == new.id && !old.is_learner) {
            self.wiped_voter_ids.insert(new.id);
        }
    }

    pub fn is_loading_snapshot(&self) -> bool {
        self.key_count_before_snapshot_load.is_some()
    }

    /// Returns the number of live keys at the store's current revision.
    pub fn live_key_count(&self) -> usize {
        self.key_count_before_snapshot_load
            .unwrap_or(self.store.keys.live_key_count())
    }
}

/// A handle to the state shared by the engine and the server. The server must hold its lock only
/// briefly.
#[derive(Clone, Default)]
pub struct EtcdStateMachine {
    state: Arc<Mutex<State>>,
    is_auth_enabled: Arc<AtomicBool>,
}

impl EtcdStateMachine {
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
            state.auth_tokens.clear();
        }
    }

    pub fn replace_store(&self, store: Store) {
        let mut state = self.lock();
        let old = std::mem::replace(&mut state.store, store);
        state.key_count_before_snapshot_load = None;
        self.on_auth_changed(&mut state);
        state.watches.on_store_replaced(old.keys.revision);
        let State {
            store,
            lease_deadlines,
            ..
        } = &mut *state;
        if let Some(deadlines) = lease_deadlines {
            deadlines.restart_all(store);
        }
        // Unlock before freeing the old store.
        drop(state);
    }

    /// Frees the current keys before a snapshot is loaded, so that both are never in memory
    /// together.
    fn free_keys_before_snapshot(&self) {
        let mut state = self.lock();
        let keys = &mut state.store.keys;
        let mut empty = MvccStore::empty_at_revision(
            keys.revision,
            keys.compact_revision,
            keys.oldest_watchable_revision,
        );
        empty.used_quota_bytes = keys.used_quota_bytes;
        let old = std::mem::replace(keys, empty);
        state.key_count_before_snapshot_load = Some(old.live_key_count());
        // Unlock before freeing the old keys.
        drop(state);
    }

    /// Frees one batch of compacted data, and returns whether more remains.
    pub fn free_compacted_batch(&self) -> bool {
        let mut state = self.lock();
        state
            .store
            .keys
            .free_compacted_changes(CHANGES_FREED_PER_SWEEP);
        let has_more = state.store.keys.unfreed_change_count() > 0;
        MutexGuard::unlock_fair(state);
        has_more
    }
}

impl StateMachine for EtcdStateMachine {
    const NAME: &'static str = "etcd";
    /// The newest supported state version. Version 2 adds authentication, membership changes and
    /// the CORRUPT alarm. Version 3 adds wide member IDs, and keeps the data in `member`. Version 4
    /// saves the ages of leases.
    const VERSION: u16 = 4;
    const OLDEST_VERSION: Option<u16> = Some(1);
    type Output = Result<OpOutcome>;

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
            state.on_member_announcement(member);
        }
        let State {
            store,
            watches,
            applied_put_count,
            lease_deadlines,
            ..
        } = state;
        let end = |store: &Store| store.keys.history().position_range().end;
        let known = end(store);
        let outcome = store.apply(&command);
        let written = known..end(store);
        let changes = store.keys.history().changes(written.clone());
        *applied_put_count += changes.filter(|change| change.new.is_live()).count() as u64;
        // Sweep one change per write, so that sweeping keeps up even if its background task is
        // starved.
        store
            .keys
            .free_compacted_changes(written.end - written.start);
        watches.on_changes(&store.keys, written);
        if let Some(deadlines) = lease_deadlines {
            command
                .affected_lease_ids()
                .for_each(|id| deadlines.update_lease_tracking(id, store.leases.get(&id)));
            // Proposed ages have now taken effect or never will, but a discarding must succeed.
            if command.lease_ages.is_some() {
                let is_discarded = store.lease_ages.table.range_count() == 0;
                (deadlines.proposed_ages)
                    .take_if(|ages| ages.table.range_count() > 0 || is_discarded);
            }
        }
        match (&outcome, &command.login) {
            (Ok(_), Some(login)) => state.auth_tokens.add(login),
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
        Some(Box::new(move |out| save_store(&view, version, out)))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        self.free_keys_before_snapshot();
        load_store(snapshot).map(|store| self.replace_store(store))
    }

    fn on_backup_restored(&mut self, offset: u64) -> io::Result<()> {
        let mut store = self.lock().store.clone();
        let former = store.roster.member_infos(&store.cluster.members, &[]);
        let ids = former
            .iter()
            .map(|one| one.id)
            .chain(former.iter().flat_map(alias_member_ids));
        self.lock().pre_restore_member_ids =
            ids.chain(store.roster.removed.iter().copied()).collect();
        store.on_restored(offset.cast_signed());
        self.replace_store(store);
        Ok(())
    }

    fn on_status(&mut self, status: &Status) {
        let state = &mut *self.lock();
        (state.state_version, state.leader) = (status.lowest_version, status.leader);
        if status.leader.is_some() {
            state.first_epoch_with_leader.get_or_insert(status.epoch);
        }
        let led = status.leads.then_some(status.epoch);
        let has_ended = |deadlines: &mut LeaseDeadlines| Some(deadlines.leader_epoch) != led;
        if let Some(ended) = state.lease_deadlines.take_if(has_ended) {
            state.ended_leadership = Some(ended);
        }
        if let Some(epoch) = led.filter(|_| state.lease_deadlines.is_none()) {
            // After a stop of all members, their disks may have been rolled back past a renewal.
            let trusts_saved_ages = status.voters.len() == 1
                || state
                    .first_epoch_with_leader
                    .is_some_and(|first| first < epoch);
            let rules = TtlRules::default();
            let deadlines = LeaseDeadlines::new(epoch, rules, &state.store, trusts_saved_ages);
            state.lease_deadlines = Some(deadlines);
        }
    }

    fn on_request(&mut self, request: &[u8]) -> Vec<u8> {
        let question = Question::decode(request).unwrap_or_default();
        let (state, id) = (&mut *self.lock(), question.lease);
        if question.probed_start != 0 {
            let process = (question.member, question.probed_start);
            let verdict = state.peer_probes.get_or_request_result(process);
            return Reachability { verdict }.encode_to_vec();
        }
        if question.lists_members {
            let Store {
                roster, cluster, ..
            } = &state.store;
            let listing = Listing {
                members: state.membership(Vec::new()).list(),
                state_version: state.state_version.into(),
                leader: state.leader.unwrap_or_default(),
                is_removed: roster.removed.contains(&question.member),
                cluster_id: if state.is_member_list_incomplete {
                    0
                } else {
                    cluster.id
                },
            };
            return listing.encode_to_vec();
        }
        let deadlines = state.lease_deadlines.as_mut().expect("this member leads");
        deadlines.record_member_contact(question.member);
        if question.cluster_id == state.store.cluster.id
            && let Some(AgesRecord::Handover(ranges)) =
                AgesRecord::decode_from(&mut &*question.handover)
        {
            deadlines.on_handover(question.handover_epoch, &ranges);
        }
        let mut saved = Vec::new();
        let renew = |id| match state.store.leases.get(&id) {
            Some(lease) if deadlines.time_left(id).is_some() => {
                deadlines.renew(lease);
                saved.extend(
                    deadlines
                        .has_saved_age(lease, &state.store)
                        .then_some(lease.serial),
                );
                lease.ttl
            }
            _ => 0,
        };
        if !question.renewals.is_empty() {
            let ttls = question.renewals.into_iter().map(renew).collect();
            return Renewed { ttls, saved }.encode_to_vec();
        }
        let (ttl, granted_ttl) = match state.store.leases.get(&id) {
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
