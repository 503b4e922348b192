//! Role-based permission checks.
//!
//! Each check runs against the same state that the operation acts on. Commands carry their
//! [`Caller`] through the log and are checked when applied, so a write cannot take effect after its
//! permission was revoked.

use super::auth::{Auth, ROOT_USER_AND_ROLE, User};
use super::keys::MvccStore;
use super::spans::{KeyRangeSet, RangeEnd};
use crate::api::error::{Error, Result};
use crate::api::interval::KeyRange;
use crate::api::messages::{Op, RequestOp};
use crate::api::schema::messages;
use bytes::Bytes;
use std::cell::OnceCell;

/// The number of per-role lookups after which a permission check merges all of the user's roles
/// into one range set, which is cheaper from then on.
const LOOKUPS_BEFORE_MERGING_ROLES: usize = 8;

messages! {
    /// The identity on whose behalf a call is made.
    ///
    /// An empty `name` means anonymous. `login_revision` is the auth revision of the token, or 0
    /// for a client certificate. `is_member` marks internal calls, which may do everything.
    Caller { 1 name: bytes, 2 login_revision: uint64, 3 is_member: bool }
}

impl Caller {
    pub fn internal() -> Self {
        Self {
            is_member: true,
            ..Self::default()
        }
    }
}

#[derive(Clone, Copy, PartialEq)]
pub enum AccessKind {
    Read,
    Write,
}

/// The key permissions of one caller.
pub enum KeyPermissions<'a> {
    All,
    /// The permissions of a regular user, with a lazily computed union of the user's roles for each
    /// [`AccessKind`] type.
    Of(&'a Auth, &'a User, [OnceCell<KeyRangeSet>; 2]),
    /// The caller has no permissions, and every key check fails with this error.
    None(Error),
}

impl Auth {
    fn is_caller_exempt(&self, caller: &Caller) -> bool {
        !self.is_enabled || caller.is_member
    }

    /// Looks up the caller's user account. Returns `None` if a client certificate names an unknown
    /// user, and fails for an anonymous caller or an outdated token.
    pub fn caller_user(&self, caller: &Caller) -> Result<Option<&User>> {
        Error::NO_LOGIN.unless(!caller.name.is_empty())?;
        let user = str::from_utf8(&caller.name).ok();
        let user = user.and_then(|name| self.user(name).ok());
        let is_current = |user: &User| user.since <= caller.login_revision;
        Error::INVALID_TOKEN.unless(caller.login_revision == 0 || user.is_some_and(is_current))?;
        Ok(user)
    }

    pub fn require_login(&self, caller: &Caller) -> Result<()> {
        if self.is_caller_exempt(caller) {
            Ok(())
        } else {
            self.caller_user(caller).map(drop)
        }
    }

    pub fn require_root_role(&self, caller: &Caller) -> Result<()> {
        if self.is_caller_exempt(caller) {
            return Ok(());
        }
        let user = self.caller_user(caller)?.ok_or(Error::NO_USER)?;
        Error::DENIED.unless(user.has_role(ROOT_USER_AND_ROLE))
    }

    pub fn key_permissions(&self, caller: &Caller) -> KeyPermissions<'_> {
        if self.is_caller_exempt(caller) {
            return KeyPermissions::All;
        }
        match self.caller_user(caller) {
            Ok(Some(user)) if user.has_role(ROOT_USER_AND_ROLE) => KeyPermissions::All,
            Ok(Some(user)) => KeyPermissions::Of(self, user, Default::default()),
            Ok(None) => KeyPermissions::None(Error::DENIED),
            Err(error) => KeyPermissions::None(error),
        }
    }
}

impl KeyPermissions<'_> {
    /// Returns the end of a permitted key range that contains `key`, or fails if `key` is not
    /// permitted. `step` is the number of earlier lookups in the same check.
    fn permitted_range_end(
        &self,
        access: AccessKind,
        key: &[u8],
        step: usize,
    ) -> Result<&RangeEnd> {
        let (auth, user, union) = match self {
            Self::All => return Ok(const { &RangeEnd::Never }),
            Self::Of(auth, user, unions) => (*auth, *user, &unions[access as usize]),
            Self::None(error) => return Err(error.clone()),
        };
        let roles = user.roles.iter().filter_map(|role| auth.indexed_role(role));
        let all = roles.map(|role| match access {
            AccessKind::Read => &role.readable_ranges,
            AccessKind::Write => &role.writable_ranges,
        });
        let end = if step >= LOOKUPS_BEFORE_MERGING_ROLES || union.get().is_some() {
            union
                .get_or_init(|| KeyRangeSet::union(all))
                .containing_range_end(key)
        } else {
            all.filter_map(|spans| spans.containing_range_end(key))
                .max()
        };
        end.ok_or(Error::DENIED)
    }

    /// Checks that the caller's roles together grant `access` to the whole key range.
    ///
    /// A reversed range is empty, and needs only its first key. Another verdict would need a new
    /// state version, because members must replay a stored Txn with the result that it first had.
    pub fn check_keys(&self, access: AccessKind, keys: KeyRange<'_>) -> Result<()> {
        let mut from = keys.0;
        let mut step = 0;
        while let RangeEnd::Before(next) = self.permitted_range_end(access, from, step)?
            && keys.contains_key(next)
        {
            (from, step) = (next, step + 1);
        }
        Ok(())
    }

    /// Checks that the caller has `access` to all keys attached to `lease`. Only one key per
    /// permitted range needs to be examined.
    pub fn check_lease(&self, access: AccessKind, lease: i64, keys: &MvccStore) -> Result<()> {
        if lease == 0 || matches!(self, Self::All) {
            return Ok(());
        }
        let mut from: &[u8] = &[];
        let mut step = 0;
        while let Some(entry) = keys.lease_entries_from_key(lease, from).next()
            && let RangeEnd::Before(next) = self.permitted_range_end(access, entry.key(), step)?
        {
            (from, step) = (next, step + 1);
        }
        Ok(())
    }

    /// Checks that the caller may execute `op`. A Txn needs permission for both branches, including
    /// all nested Txns.
    pub fn check_op(&self, op: Op<'_>, keys: &MvccStore) -> Result<()> {
        let write = |interval, shows_old: bool| {
            self.check_keys(AccessKind::Write, interval)?;
            if shows_old {
                self.check_keys(AccessKind::Read, interval)
            } else {
                Ok(())
            }
        };
        match op {
            _ if matches!(self, Self::All) => Ok(()),
            Op::Range(range) => {
                self.check_keys(AccessKind::Read, KeyRange(&range.key, &range.range_end))
            }
            Op::Put(put) => {
                write(KeyRange(&put.key, &[]), put.prev_kv)?;
                self.check_lease(AccessKind::Write, put.lease, keys)
            }
            Op::Delete(delete) => write(KeyRange(&delete.key, &delete.range_end), delete.prev_kv),
            Op::Txn(txn) => {
                for compare in &txn.compare {
                    self.check_keys(AccessKind::Read, KeyRange(&compare.key, &compare.range_end))?;
                }
                let ops = txn.success.iter().chain(&txn.failure);
                (ops.filter_map(RequestOp::op)).try_for_each(|op| self.check_op(op, keys))
            }
        }
    }
}
