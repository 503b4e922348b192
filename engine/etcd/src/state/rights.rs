//! Decides whether a caller may do something. Each check is made on the state that it acts on.

use super::auth::{Auth, ROOT, User};
use super::keys::Keys;
use super::spans::{End, Spans};
use crate::api::error::{Error, Result};
use crate::api::interval::Interval;
use crate::api::messages::{Op, RequestOp};
use crate::api::schema::messages;
use bytes::Bytes;
use std::cell::OnceCell;

/// Each step of a check asks all roles. After so many, one union of them costs less.
const STEPS_BEFORE_UNION: usize = 8;

messages! {
    /// Who makes a call. Without a name it is nobody. `login_revision` is the auth revision of its
    /// token, and 0 for the name in a certificate. A member itself may do everything.
    Caller { 1 name: bytes, 2 login_revision: uint64, 3 is_member: bool }
}

impl Caller {
    pub fn member() -> Self {
        Self {
            is_member: true,
            ..Self::default()
        }
    }
}

#[derive(Clone, Copy, PartialEq)]
pub enum Access {
    Read,
    Write,
}

/// The rights of one caller to keys.
pub enum Rights<'a> {
    All,
    /// With the union of its roles for each [`Access`], if a check has needed that.
    Of(&'a Auth, &'a User, [OnceCell<Spans>; 2]),
    /// Each check fails so.
    None(Error),
}

impl Auth {
    fn is_open_to(&self, caller: &Caller) -> bool {
        !self.is_enabled || caller.is_member
    }

    /// `None`: a certificate has a name that is no user's.
    pub fn user_of(&self, caller: &Caller) -> Result<Option<&User>> {
        Error::NO_LOGIN.unless(!caller.name.is_empty())?;
        let user = str::from_utf8(&caller.name).ok();
        let user = user.and_then(|name| self.user(name).ok());
        let is_current = |user: &User| user.since <= caller.login_revision;
        Error::INVALID_TOKEN.unless(caller.login_revision == 0 || user.is_some_and(is_current))?;
        Ok(user)
    }

    pub fn check_login(&self, caller: &Caller) -> Result<()> {
        match self.is_open_to(caller) {
            true => Ok(()),
            false => self.user_of(caller).map(drop),
        }
    }

    pub fn check_root(&self, caller: &Caller) -> Result<()> {
        if self.is_open_to(caller) {
            return Ok(());
        }
        let user = self.user_of(caller)?.ok_or(Error::NO_USER)?;
        Error::DENIED.unless(user.has_role(ROOT))
    }

    pub fn rights(&self, caller: &Caller) -> Rights<'_> {
        if self.is_open_to(caller) {
            return Rights::All;
        }
        match self.user_of(caller) {
            Ok(Some(user)) if user.has_role(ROOT) => Rights::All,
            Ok(Some(user)) => Rights::Of(self, user, Default::default()),
            Ok(None) => Rights::None(Error::DENIED),
            Err(error) => Rights::None(error),
        }
    }
}

impl Rights<'_> {
    /// An end up to which all keys from `key` on are allowed. `step` counts the calls of one check.
    fn end_from(&self, access: Access, key: &[u8], step: usize) -> Result<&End> {
        let (auth, user, union) = match self {
            Self::All => return Ok(const { &End::Never }),
            Self::Of(auth, user, unions) => (*auth, *user, &unions[access as usize]),
            Self::None(error) => return Err(error.clone()),
        };
        let roles = user.roles.iter().filter_map(|role| auth.reach(role));
        let all = roles.map(|role| match access {
            Access::Read => &role.readable,
            Access::Write => &role.writable,
        });
        let end = match step >= STEPS_BEFORE_UNION || union.get().is_some() {
            true => union.get_or_init(|| Spans::union(all)).end_from(key),
            false => all.filter_map(|spans| spans.end_from(key)).max(),
        };
        end.ok_or(Error::DENIED)
    }

    /// The roles together must cover the whole interval.
    pub fn check_keys(&self, access: Access, keys: Interval<'_>) -> Result<()> {
        let (mut from, mut step) = (keys.0, 0);
        while let End::Before(next) = self.end_from(access, from, step)?
            && keys.has(next)
        {
            (from, step) = (next, step + 1);
        }
        Ok(())
    }

    /// Checks all keys of a lease. It looks at only one of those that the same permission covers.
    pub fn check_lease(&self, access: Access, lease: i64, keys: &Keys) -> Result<()> {
        if lease == 0 || matches!(self, Self::All) {
            return Ok(());
        }
        let (mut from, mut step): (&[u8], _) = (&[], 0);
        while let Some(entry) = keys.of_lease_from(lease, from).next()
            && let End::Before(next) = self.end_from(access, entry.key(), step)?
        {
            (from, step) = (next, step + 1);
        }
        Ok(())
    }

    /// A Txn needs the rights of both its branches, at each depth.
    pub fn check_op(&self, op: Op<'_>, keys: &Keys) -> Result<()> {
        let write = |interval, shows_old: bool| {
            self.check_keys(Access::Write, interval)?;
            match shows_old {
                true => self.check_keys(Access::Read, interval),
                false => Ok(()),
            }
        };
        match op {
            _ if matches!(self, Self::All) => Ok(()),
            Op::Range(range) => {
                self.check_keys(Access::Read, Interval(&range.key, &range.range_end))
            }
            Op::Put(put) => {
                write(Interval(&put.key, &[]), put.prev_kv)?;
                self.check_lease(Access::Write, put.lease, keys)
            }
            Op::Delete(delete) => write(Interval(&delete.key, &delete.range_end), delete.prev_kv),
            Op::Txn(txn) => {
                for compare in &txn.compare {
                    self.check_keys(Access::Read, Interval(&compare.key, &compare.range_end))?;
                }
                let ops = txn.success.iter().chain(&txn.failure);
                (ops.filter_map(RequestOp::op)).try_for_each(|op| self.check_op(op, keys))
            }
        }
    }
}
