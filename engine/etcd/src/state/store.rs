//! The replicated state, and the commands of the log. No command makes it fail.

use super::auth::{Auth, AuthChange};
use super::entry::ITEM_BYTES;
use super::keys::Keys;
use super::rights::{Access, Caller};
use super::roster::{Roster, RosterChange};
use super::sessions::Login;
use super::txn::{Effect, Outcome, Plan};
use crate::api::error::{Error, Result};
use crate::api::messages::{
    Alarm, AlarmRequest, DeleteRequest, GrantRequest, LeaseId, MemberInfo, Op, PutRequest,
    Revision, TxnRequest, action, alarm,
};
use crate::api::schema::messages;
use imbl::OrdMap;

pub const TTL_MIN: i64 = 2;
const TTL_MAX: i64 = 9_000_000_000;
/// The write that reaches the quota may pass it by this much.
const OVERSHOOT_BYTES: i64 = 16 << 20;
const ALARMS_MAX: usize = 64;
/// Revisions that a restore leaves out if its offset does not follow the clock.
const RESTORE_BUMP: i64 = 1_000_000_000;
/// Offsets from here on follow the clock, with four million for each second.
const FIRST_CLOCK_OFFSET: i64 = 2_000_000_000_000_000;
/// So a second has 250,000 revisions. They have 14 digits until 2038, as many as Lua's JSON keeps.
const OFFSETS_PER_REVISION: i64 = 16;
/// A backup that is ahead of the clock rises by up to so much: the revisions of 11 days.
const AHEAD_PERIOD: i64 = 250_000_000_000;

messages! {
    /// The value of a record: one request, and the proposer's quota. Tags 4 to 10 are those of
    /// etcd's own log.
    Command {
        4 put: one(PutRequest), 5 delete: boxed(DeleteRequest), 6 txn: boxed(TxnRequest),
        7 compact: one(Revision), 8 grant: one(GrantRequest), 9 revoke: one(LeaseId),
        10 alarm: one(AlarmRequest), 15 quota: int64, 16 expire: many(Lease),
        17 announce: boxed(Announcement), 18 forget_member: uint64, 19 caller: one(Caller),
        20 auth: boxed(AuthChange), 21 login: boxed(Login), 22 roster: boxed(RosterChange)
    }
    /// The first announcement gives the cluster its id. With `follows_update`, the peer URL is that
    /// of an earlier MemberUpdate, and not the operator's choice.
    Announcement { 1 member: one(MemberInfo), 2 cluster_id: uint64, 3 follows_update: bool }
    /// `serial` tells it from a later lease with the same id.
    Lease { 1 id: int64, 2 ttl: int64, 3 serial: uint64 }
    /// `earlier_terms` are those before a restore or an import. `bump` is for the next restore.
    Cluster {
        1 id: uint64, 2 members: many(MemberInfo), 3 alarms: many(Alarm), 4 grants: uint64,
        5 earlier_terms: uint64, 6 bump: one(int64)
    }
}

impl Command {
    /// The command that `fill` makes of an empty one.
    pub fn with(fill: impl FnOnce(&mut Self)) -> Self {
        let mut command = Self::default();
        fill(&mut command);
        command
    }

    pub fn op(&self) -> Option<Op<'_>> {
        (self.put.as_ref().map(Op::Put))
            .or(self.delete.as_deref().map(Op::Delete))
            .or(self.txn.as_deref().map(Op::Txn))
    }

    /// The version of the state that it needs. Release 0.3 would take a later one for a success.
    pub fn version(&self) -> u16 {
        let freezes = (self.alarm.as_ref())
            .is_some_and(|one| one.alarm == alarm::CORRUPT && one.action == action::ACTIVATE);
        match self.auth.is_some() || self.login.is_some() || self.roster.is_some() || freezes {
            true => 2,
            false => 1,
        }
    }

    /// Whether it can change keys or leases.
    fn writes(&self) -> bool {
        self.op().is_some() || self.compact.is_some() || self.leases().next().is_some()
    }

    /// The leases that it may begin or end.
    pub fn leases(&self) -> impl Iterator<Item = i64> {
        let expired = self.expire.iter().map(|lease| lease.id);
        expired
            .chain(self.grant.as_ref().map(|grant| grant.id))
            .chain(self.revoke.as_ref().map(|lease| lease.id))
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Store {
    pub keys: Keys,
    pub leases: OrdMap<i64, Lease>,
    pub cluster: Cluster,
    /// Version 1 has neither of these two.
    pub auth: Auth,
    pub roster: Roster,
}

impl Store {
    /// The size that counts against the quota.
    pub fn bytes(&self) -> i64 {
        self.keys.bytes + self.leases.len() as i64 * ITEM_BYTES
    }

    /// The alarm CORRUPT stops all changes of keys and leases.
    pub fn is_frozen(&self) -> bool {
        (self.cluster.alarms.iter()).any(|one| one.alarm == alarm::CORRUPT)
    }

    /// Whether the caller of a command may give it now. No client can give the other commands.
    fn check_rights(&self, command: &Command) -> Result<()> {
        let (auth, nobody) = (&self.auth, Caller::default());
        let caller = command.caller.as_ref().unwrap_or(&nobody);
        if let Some(op) = command.op() {
            auth.rights(caller).check_op(op, &self.keys)
        } else if command.grant.is_some() {
            auth.check_login(caller)
        } else if let Some(lease) = &command.revoke {
            auth.check_login(caller)?;
            (auth.rights(caller)).check_lease(Access::Write, lease.id, &self.keys)
        } else if command.compact.is_some()
            || command.alarm.is_some()
            || command.auth.is_some()
            || command.roster.is_some()
        {
            auth.check_root(caller)
        } else {
            Ok(())
        }
    }

    pub fn apply(&mut self, command: &Command) -> Result<Outcome> {
        if self.auth.is_enabled {
            self.check_rights(command)?;
        }
        Error::FROZEN.unless(!self.is_frozen() || !command.writes())?;
        if let Some(op) = command.op() {
            let mut plan = self.plan(op)?;
            self.check_room(plan.growth, command.quota)?;
            return Ok(plan.run(op, &mut self.keys));
        } else if let Some(Revision { revision }) = command.compact {
            Error::COMPACTED.unless(revision > self.keys.compacted)?;
            Error::FUTURE.unless(revision <= self.keys.revision)?;
            self.keys.compact(revision);
        } else if let Some(grant) = &command.grant {
            self.check_room(ITEM_BYTES, command.quota)?;
            self.grant(grant.id, grant.ttl)?;
        } else if let Some(lease) = &command.revoke {
            self.revoke(lease.id)?;
        } else if let Some(request) = &command.alarm {
            self.set_alarm(request)?;
        } else if let Some(announcement) = &command.announce {
            self.announce(announcement);
        } else if let Some(change) = &command.auth {
            self.auth.apply(change)?;
        } else if let Some(login) = &command.login {
            Error::NO_AUTH.unless(self.auth.is_enabled)?;
            let caller = login.caller.as_ref().ok_or(Error::NO_LOGIN)?;
            self.auth.user_of(caller).map_err(|_| Error::WRONG_LOGIN)?;
        } else if let Some(change) = &command.roster {
            self.roster.apply(change, &mut self.cluster.members)?;
        } else {
            (self.roster).forget(command.forget_member, &mut self.cluster.members);
            for lease in &command.expire {
                if self.leases.get(&lease.id) == Some(lease) {
                    self.revoke(lease.id)?;
                }
            }
        }
        Ok(Outcome {
            revision: self.keys.revision,
            effect: Effect::None,
        })
    }

    /// The limit of a plan follows the size of the swept store. Only a plan of millions of steps
    /// needs it exactly, and that one finishes the sweep.
    fn plan(&mut self, op: Op<'_>) -> Result<Plan> {
        loop {
            let has_lease = |id| self.leases.contains_key(&id);
            match Plan::of(op, &self.keys, self.keys.sure_steps(), &has_lease) {
                Err(error) if error == Error::TOO_MANY_OPS && self.keys.unswept() > 0 => {
                    self.keys.sweep(u64::MAX);
                }
                plan => return plan,
            }
        }
    }

    pub fn grant(&mut self, id: i64, ttl: i64) -> Result<()> {
        Error::NO_LEASE.unless(id != 0)?;
        Error::TTL_TOO_LARGE.unless(ttl <= TTL_MAX)?;
        Error::LEASE_EXISTS.unless(!self.leases.contains_key(&id))?;
        self.cluster.grants += 1;
        let (ttl, serial) = (ttl.max(TTL_MIN), self.cluster.grants);
        self.leases.insert(id, Lease { id, ttl, serial });
        Ok(())
    }

    /// The log continues at `offset`. Clients may have seen later revisions, so they must list
    /// again. Revisions rise slower than those of the clock, so no later restore repeats one.
    pub fn on_restored(&mut self, offset: i64) {
        let saved = self.keys.revision;
        let by_clock = (offset - FIRST_CLOCK_OFFSET) / OFFSETS_PER_REVISION;
        let rise = match self.cluster.bump {
            Some(bump) => bump,
            None if by_clock < 0 => RESTORE_BUMP,
            None if by_clock > saved => by_clock - saved,
            None => RESTORE_BUMP + by_clock % AHEAD_PERIOD,
        };
        let revision = saved + rise;
        if std::mem::replace(&mut self.keys.revision, revision) < revision {
            self.keys.compact(revision);
        }
        (self.cluster.bump, self.cluster.members, self.cluster.alarms) = Default::default();
        self.roster = Roster::default();
    }

    fn check_room(&self, growth: i64, quota: i64) -> Result<()> {
        let fits = self.bytes() + (growth - OVERSHOOT_BYTES).max(0) < quota;
        Error::NO_SPACE.unless(growth == 0 || fits && self.cluster.alarms.is_empty())
    }

    fn revoke(&mut self, id: i64) -> Result<()> {
        self.leases.remove(&id).ok_or(Error::NO_LEASE)?;
        let keys: Vec<_> = self.keys.of_lease(id).cloned().collect();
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

    fn announce(&mut self, announcement: &Announcement) {
        if self.cluster.id == 0 {
            self.cluster.id = announcement.cluster_id;
        }
        if let Some(member) = &announcement.member {
            let announced = &mut self.cluster.members;
            (self.roster).announce(member, announcement.follows_update, announced);
        }
    }
}
