//! The replicated store, and the log commands that change it.
//!
//! [`Store::apply`] must give the same result on every member, so it depends only on the store and
//! the [`Command`]. Anything else that matters, such as the proposer's quota and the caller's
//! identity, travels inside the command. Commands originate from clients: an invalid one yields an
//! error for its caller, and must never stop the state machine.

use super::auth::{Auth, AuthChange};
use super::entry::ITEM_OVERHEAD_BYTES;
use super::keys::MvccStore;
use super::rights::{AccessKind, Caller};
use super::roster::{Roster, RosterChange};
use super::sessions::Login;
use super::txn::{ExecutionPlan, OpOutcome, OpResult};
use crate::api::error::{Error, Result};
use crate::api::messages::{
    Alarm, AlarmRequest, DeleteRequest, GrantRequest, LeaseId, MemberInfo, Op, PutRequest,
    Revision, TxnRequest, action, alarm,
};
use crate::api::schema::messages;
use bytes::Bytes;
use imbl::OrdMap;
use quorate_engine::internal::AgesRecord;
use quorate_engine::internal::SavedAges;

pub const LEASE_TTL_S_MIN: i64 = 2;
/// The state version that saves the ages of leases.
pub const LEASE_AGES_STATE_VERSION: u16 = 4;
const LEASE_TTL_S_MAX: i64 = 9_000_000_000;
/// The number of bytes by which the last accepted write may exceed the storage quota.
const QUOTA_OVERSHOOT_BYTES_MAX: i64 = 16 << 20;
const ALARMS_MAX: usize = 64;
/// The number of revisions that a restore skips when the new revision cannot be derived from the
/// wall clock.
const RESTORE_REVISION_BUMP: i64 = 1_000_000_000;
/// The lowest log offset that a restore derives from the wall clock. Such offsets advance by four
/// million per second.
const CLOCK_DERIVED_OFFSET_MIN: i64 = 2_000_000_000_000_000;
/// The divisor that converts a clock-derived log offset to a revision after a restore.
///
/// It gives 250,000 revisions per second, which stay within 14 digits, the precision of Lua's JSON
/// encoder, until 2038.
const CLOCK_OFFSETS_PER_REVISION: i64 = 16;
/// The maximum additional revision bump when a restored backup is already ahead of the
/// clock-derived revision. It corresponds to about 11 days.
const EXTRA_REVISION_BUMP_MAX: i64 = 250_000_000_000;
/// The lowest revision that a restore can have derived from the clock.
pub const CLOCK_DERIVED_REVISION_MIN: i64 = 1_000_000_000_000;
/// The values of `--bump-revision` that are a guess at how far the lost cluster has come.
///
/// That cluster may have jumped to the clock's revision, which no such guess reaches, so the
/// restore follows the clock instead. Adding the guess on top would put the revision ahead of the
/// clock, and the next restore below it.
pub const GUESSED_REVISION_BUMP_RANGE: std::ops::Range<i64> = 1_000_000..CLOCK_DERIVED_REVISION_MIN;

messages! {
    /// The payload of a log record: one request, plus the proposer's storage quota and the caller.
    /// Tags 4 to 10 match etcd's own log format.
    Command {
        4 put: one(PutRequest), 5 delete: boxed(DeleteRequest), 6 txn: boxed(TxnRequest),
        7 compact: one(Revision), 8 grant: one(GrantRequest), 9 revoke: one(LeaseId),
        10 alarm: one(AlarmRequest), 15 quota: int64, 16 expire: many(Lease),
        17 announce: boxed(Announcement), 18 forget_member: uint64, 19 caller: one(Caller),
        20 auth: boxed(AuthChange), 21 login: boxed(Login), 22 roster: boxed(RosterChange),
        23 lease_ages: boxed(LeaseAgesChange)
    }
    /// A command that saves or voids the ages of leases. `record` is an encoded `AgesRecord`.
    ///
    /// New ages take effect only if the store is still at `generation`, because the voiding of one
    /// of them may have overtaken them.
    LeaseAgesChange { 1 record: bytes, 2 generation: uint64 }
    /// A command in which a member publishes its name and URLs. The first announcement also sets
    /// the cluster ID.
    ///
    /// `follows_update` means that the peer URL comes from an earlier MemberUpdate instead of the
    /// flags.
    Announcement { 1 member: one(MemberInfo), 2 cluster_id: uint64, 3 follows_update: bool }
    /// A granted lease. `serial` distinguishes it from a later lease that reuses the ID.
    Lease { 1 id: int64, 2 ttl: int64, 3 serial: uint64 }
    /// Replicated cluster metadata. `earlier_terms` is the Raft term reached before a restore or
    /// import, and `bump` is the amount by which the next restore raises the revision.
    Cluster {
        1 id: uint64, 2 members: many(MemberInfo), 3 alarms: many(Alarm), 4 grants: uint64,
        5 earlier_terms: uint64, 6 bump: one(int64)
    }
}

impl Lease {
    pub fn ttl_ms(&self) -> u64 {
        self.ttl.unsigned_abs().saturating_mul(1_000)
    }
}

impl LeaseAgesChange {
    pub fn new(record: &AgesRecord, generation: u64) -> Box<Self> {
        let record = record.encode().into();
        Box::new(Self { record, generation })
    }
}

impl Command {
    /// Creates an empty command and lets `fill` set its fields.
    pub fn build(fill: impl FnOnce(&mut Self)) -> Self {
        let mut command = Self::default();
        fill(&mut command);
        command
    }

    pub fn op(&self) -> Option<Op<'_>> {
        (self.put.as_ref().map(Op::Put))
            .or(self.delete.as_deref().map(Op::Delete))
            .or(self.txn.as_deref().map(Op::Txn))
    }

    /// Returns the lowest state version that supports this command. A snapshot of a lower version
    /// could not hold its effect.
    pub fn required_state_version(&self) -> u16 {
        let freezes = (self.alarm.as_ref())
            .is_some_and(|one| one.alarm == alarm::CORRUPT && one.action == action::ACTIVATE);
        if self.lease_ages.is_some() {
            LEASE_AGES_STATE_VERSION
        } else if self.auth.is_some() || self.login.is_some() || self.roster.is_some() || freezes {
            2
        } else {
            1
        }
    }

    /// Returns whether the command can modify keys or leases.
    fn modifies_keys_or_leases(&self) -> bool {
        self.op().is_some() || self.compact.is_some() || self.affected_lease_ids().next().is_some()
    }

    /// Returns the IDs of the leases that the command may grant, revoke or expire.
    pub fn affected_lease_ids(&self) -> impl Iterator<Item = i64> {
        let expired = self.expire.iter().map(|lease| lease.id);
        expired
            .chain(self.grant.as_ref().map(|grant| grant.id))
            .chain(self.revoke.as_ref().map(|lease| lease.id))
    }
}

/// The state that is replicated on all members and saved in snapshots.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Store {
    pub keys: MvccStore,
    pub leases: OrdMap<i64, Lease>,
    pub cluster: Cluster,
    /// The users and roles. Like `roster`, this is always empty at state version 1.
    pub auth: Auth,
    pub roster: Roster,
    /// The saved ages of long leases, which need state version 4.
    pub lease_ages: SavedAges,
    /// The number of changes that `lease_ages` has had.
    pub lease_ages_generation: u64,
}

impl Store {
    /// Returns the size of the store as charged against the storage quota.
    pub fn used_quota_bytes(&self) -> i64 {
        self.keys.used_quota_bytes + self.leases.len() as i64 * ITEM_OVERHEAD_BYTES
    }

    /// Returns whether the CORRUPT alarm is active, which blocks all changes to keys and leases.
    pub fn has_corrupt_alarm(&self) -> bool {
        (self.cluster.alarms.iter()).any(|one| one.alarm == alarm::CORRUPT)
    }

    /// Checks that the command's caller is currently permitted to execute it. Internal commands
    /// always pass, because clients cannot submit them.
    fn check_permissions(&self, command: &Command) -> Result<()> {
        let auth = &self.auth;
        let nobody = Caller::default();
        let caller = command.caller.as_ref().unwrap_or(&nobody);
        if let Some(op) = command.op() {
            auth.key_permissions(caller).check_op(op, &self.keys)
        } else if command.grant.is_some() {
            auth.require_login(caller)
        } else if let Some(lease) = &command.revoke {
            auth.require_login(caller)?;
            (auth.key_permissions(caller)).check_lease(AccessKind::Write, lease.id, &self.keys)
        } else if command.compact.is_some()
            || command.alarm.is_some()
            || command.auth.is_some()
            || command.roster.is_some()
        {
            auth.require_root_role(caller)
        } else {
            Ok(())
        }
    }

    pub fn apply(&mut self, command: &Command) -> Result<OpOutcome> {
        if self.auth.is_enabled {
            self.check_permissions(command)?;
        }
        Error::FROZEN.unless(!self.has_corrupt_alarm() || !command.modifies_keys_or_leases())?;
        if let Some(op) = command.op() {
            let mut plan = self.plan_op(op)?;
            self.check_quota(plan.quota_bytes_needed, command.quota)?;
            return Ok(plan.run(op, &mut self.keys));
        } else if let Some(Revision { revision }) = command.compact {
            Error::COMPACTED.unless(revision > self.keys.compact_revision)?;
            Error::FUTURE.unless(revision <= self.keys.revision)?;
            self.keys.compact(revision);
        } else if let Some(grant) = &command.grant {
            self.check_quota(ITEM_OVERHEAD_BYTES, command.quota)?;
            self.grant_lease(grant.id, grant.ttl)?;
        } else if let Some(lease) = &command.revoke {
            self.revoke_lease(lease.id)?;
        } else if let Some(request) = &command.alarm {
            self.set_alarm(request)?;
        } else if let Some(announcement) = &command.announce {
            self.apply_member_announcement(announcement);
        } else if let Some(change) = &command.auth {
            self.auth.apply(change)?;
        } else if let Some(login) = &command.login {
            Error::NO_AUTH.unless(self.auth.is_enabled)?;
            let caller = login.caller.as_ref().ok_or(Error::NO_LOGIN)?;
            self.auth
                .caller_user(caller)
                .map_err(|_| Error::WRONG_LOGIN)?;
        } else if let Some(change) = &command.roster {
            self.roster.apply(change, &mut self.cluster.members)?;
        } else if let Some(change) = &command.lease_ages {
            self.change_lease_ages(change);
        } else {
            (self.roster)
                .drop_unresponsive_member(command.forget_member, &mut self.cluster.members);
            for lease in &command.expire {
                if self.leases.get(&lease.id) == Some(lease) {
                    self.revoke_lease(lease.id)?;
                }
            }
        }
        Ok(OpOutcome {
            revision: self.keys.revision,
            result: OpResult::None,
        })
    }

    /// Plans `op` under a work limit that is the same on all members.
    ///
    /// The exact limit depends on the store's size after all compacted data is freed. A lower bound
    /// is tried first, and only an operation that exceeds it (over a million steps) forces that
    /// cleanup.
    fn plan_op(&mut self, op: Op<'_>) -> Result<ExecutionPlan> {
        loop {
            let has_lease = |id| self.leases.contains_key(&id);
            match ExecutionPlan::for_op(
                op,
                &self.keys,
                self.keys.conservative_work_budget(),
                &has_lease,
            ) {
                Err(error)
                    if error == Error::TOO_MANY_OPS && self.keys.unfreed_change_count() > 0 =>
                {
                    self.keys.free_compacted_changes(u64::MAX);
                }
                plan => return plan,
            }
        }
    }

    pub fn grant_lease(&mut self, id: i64, ttl: i64) -> Result<()> {
        Error::NO_LEASE.unless(id != 0)?;
        Error::TTL_TOO_LARGE.unless(ttl <= LEASE_TTL_S_MAX)?;
        Error::LEASE_EXISTS.unless(!self.leases.contains_key(&id))?;
        self.cluster.grants += 1;
        let ttl = ttl.max(LEASE_TTL_S_MIN);
        let serial = self.cluster.grants;
        self.leases.insert(id, Lease { id, ttl, serial });
        Ok(())
    }

    fn change_lease_ages(&mut self, change: &LeaseAgesChange) {
        let is_current = |record: &AgesRecord| match record {
            AgesRecord::Save { ranges, .. } => {
                ranges.is_empty() || change.generation == self.lease_ages_generation
            }
            _ => true,
        };
        if let Some(record) = AgesRecord::decode_from(&mut &*change.record).filter(is_current) {
            self.lease_ages.apply(&record);
            self.lease_ages_generation += 1;
        }
    }

    /// Adjusts the store after a restore in which the log resumes at `offset`, and clears the
    /// members, the alarms and the ages of leases.
    ///
    /// Clients may have seen later revisions, so by default the revision is raised and compacted,
    /// which makes them list again. The new revision is derived from the clock, which outpaces real
    /// writes, so a later restore never reuses a revision.
    pub fn on_restored(&mut self, offset: i64) {
        let saved = self.keys.revision;
        let by_clock = (offset - CLOCK_DERIVED_OFFSET_MIN) / CLOCK_OFFSETS_PER_REVISION;
        let rise = match self.cluster.bump {
            Some(bump) => bump,
            None if by_clock < 0 => RESTORE_REVISION_BUMP,
            None if by_clock > saved => by_clock - saved,
            None => RESTORE_REVISION_BUMP + by_clock % EXTRA_REVISION_BUMP_MAX,
        };
        let revision = saved + rise;
        if std::mem::replace(&mut self.keys.revision, revision) < revision {
            self.keys.compact(revision);
        }
        (self.cluster.bump, self.cluster.members, self.cluster.alarms) = Default::default();
        self.roster = Roster::default();
        self.lease_ages = SavedAges::default();
    }

    fn check_quota(&self, growth: i64, quota: i64) -> Result<()> {
        let fits = self.used_quota_bytes() + (growth - QUOTA_OVERSHOOT_BYTES_MAX).max(0) < quota;
        Error::NO_SPACE.unless(growth == 0 || fits && self.cluster.alarms.is_empty())
    }

    fn revoke_lease(&mut self, id: i64) -> Result<()> {
        self.leases.remove(&id).ok_or(Error::NO_LEASE)?;
        let keys: Vec<_> = self.keys.lease_entries(id).cloned().collect();
        let revision = self.keys.revision + 1;
        for entry in keys {
            self.keys.delete(entry.key(), revision);
        }
        Ok(())
    }

    fn set_alarm(&mut self, request: &AlarmRequest) -> Result<()> {
        let alarms = &mut self.cluster.alarms;
        let named = Alarm {
            member_id: request.member_id,
            alarm: request.alarm,
        };
        alarms.retain(|other| *other != named);
        if request.action == action::ACTIVATE
            && [alarm::NOSPACE, alarm::CORRUPT].contains(&request.alarm)
        {
            Error::BUSY.unless(alarms.len() < ALARMS_MAX)?;
            alarms.push(named);
        }
        Ok(())
    }

    fn apply_member_announcement(&mut self, announcement: &Announcement) {
        if self.cluster.id == 0 {
            self.cluster.id = announcement.cluster_id;
        }
        if let Some(member) = &announcement.member {
            let announced = &mut self.cluster.members;
            (self.roster).record_announcement(member, announcement.follows_update, announced);
        }
    }

    /// Panics if the keys, leases, users or member list are inconsistent.
    ///
    /// Every command preserves these invariants. The check is only for tests, because it visits the
    /// whole store, and because an imported file need not satisfy all of them.
    pub fn check_invariants(&self) {
        self.keys.check_invariants();
        self.auth.check_invariants();
        self.roster.check_invariants(&self.cluster.members);
        assert!(self.cluster.alarms.len() <= ALARMS_MAX);
        for (&id, lease) in &self.leases {
            assert!(id != 0 && id == lease.id);
            assert!((LEASE_TTL_S_MIN..=LEASE_TTL_S_MAX).contains(&lease.ttl));
            assert!((1..=self.cluster.grants).contains(&lease.serial));
        }
        for entry in self.keys.live_entries() {
            assert!(
                entry.lease() == 0 || self.leases.contains_key(&entry.lease()),
                "no key outlives its lease"
            );
        }
    }
}
