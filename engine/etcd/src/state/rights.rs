//! Role-based permission checks.
//!
//! Each check runs against the same state that the operation acts on. Commands carry their
//! [`Caller`] through the log and are checked when applied, so a write cannot take effect after its
//! permission was revoked.

use super::auth::{Auth, ROOT, User};
use super::keys::Keys;
use super::spans::{End, Spans};
use crate::api::error::{Error, Result};
use crate::api::interval::Interval;
use crate::api::messages::{Op, RequestOp};
use crate::api::schema::messages;
use bytes::Bytes;
use std::cell::OnceCell;

/// The number of per-role lookups after which a permission check merges all of the user's roles
/// into one range set, which is cheaper from then on.
const STEPS_BEFORE_UNION: usize = 8;

messages! {
    /// The identity on whose behalf a call is made.
    ///
    /// An empty `name` means anonymous. `login_revision` is the auth revision of the token, or 0
    /// for a client certificate. `is_member` marks internal calls, which may do everything.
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

/// The key permissions of one caller.
pub enum Rights<'a> {
    All,
    /// The permissions of a regular user, with a lazily computed union of the user's roles for each
    /// [`Access`] type.
    Of(&'a Auth, &'a User, [OnceCell<Spans>; 2]),
    /// The caller has no permissions, and every key check fails with this error.
    None(Error),
}

impl Auth {
    fn is_open_to(&self, caller: &Caller) -> bool {
        !self.is_enabled || caller.is_member
    }

    /// Looks up the caller's user account. Returns `None` if a client certificate names an unknown
    /// user, and fails for an anonymous caller or an outdated token.
    pub fn user_of(&self, caller: &Caller) -> Result<Option<&User>> {
        Error::NO_LOGIN.unless(!caller.name.is_empty())?;
        let user = str::from_utf8(&caller.name).ok();
        let user = user.and_then(|name| self.user(name).ok());
        let is_current = |user: &User| user.since <= caller.login_revision;
        Error::INVALID_TOKEN.unless(caller.login_revision == 0 || user.is_some_and(is_current))?;
        Ok(user)
    }

    pub fn check_login(&self, caller: &Caller) -> Result<()> {
        if self.is_open_to(caller) {
            Ok(())
        } else {
            self.user_of(caller).map(drop)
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
    /// Returns the end of a permitted key range that contains `key`, or fails if `key` is not
    /// permitted. `step` is the number of earlier lookups in the same check.
    fn end_from(&self, access: Access, key: &[u8], step: usize) -> Result<&End> {
        let (auth, user, union) = match self {
            Self::All => return Ok(const { &End::Never }),
            Self::Of(auth, user, unions) => (*auth, *user, &unions[access as usize]),
            Self::None(error) => return Err(error.clone()),
        };
        let roles = user.roles.iter().filter_map(|role| auth.indexed_role(role));
        let all = roles.map(|role| match access {
            Access::Read => &role.readable,
            Access::Write => &role.writable,
        });
        let end = if step >= STEPS_BEFORE_UNION || union.get().is_some() {
            union.get_or_init(|| Spans::union(all)).end_from(key)
        } else {
            all.filter_map(|spans| spans.end_from(key)).max()
        };
        end.ok_or(Error::DENIED)
    }

    /// Checks that the caller's roles together grant `access` to the whole key range.
    ///
    /// A reversed range is empty, and needs only its first key. Another verdict would need a new
    /// state version, because members must apply a logged Txn as every earlier release did.
    pub fn check_keys(&self, access: Access, keys: Interval<'_>) -> Result<()> {
        let mut from = keys.0;
        let mut step = 0;
        while let End::Before(next) = self.end_from(access, from, step)?
            && keys.has(next)
        {
            (from, step) = (next, step + 1);
        }
        Ok(())
    }

    /// Checks that the caller has `access` to all keys attached to `lease`. Only one key per
    /// permitted range needs to be examined.
    pub fn check_lease(&self, access: Access, lease: i64, keys: &Keys) -> Result<()> {
        if lease == 0 || matches!(self, Self::All) {
            return Ok(());
        }
        let mut from: &[u8] = &[];
        let mut step = 0;
        while let Some(entry) = keys.of_lease_from(lease, from).next()
            && let End::Before(next) = self.end_from(access, entry.key(), step)?
        {
            (from, step) = (next, step + 1);
        }
        Ok(())
    }

    /// Checks that the caller may execute `op`. A Txn needs permission for both branches, including
    /// all nested Txns.
    pub fn check_op(&self, op: Op<'_>, keys: &Keys) -> Result<()> {
        let write = |interval, shows_old: bool| {
            self.check_keys(Access::Write, interval)?;
            if shows_old {
                self.check_keys(Access::Read, interval)
            } else {
                Ok(())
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
