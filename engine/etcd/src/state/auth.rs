//! The replicated users and roles, and the commands that change them. Permission checks are in
//! `rights.rs`.

use super::spans::KeyRangeSet;
use crate::api::error::{Error, Result};
use crate::api::interval::KeyRange;
use crate::api::messages::{
    Name, Permission, PermissionGrant, PermissionRevoke, RoleGrant, RoleName, RoleRevoke,
    UserOptions, access,
};
use crate::api::schema::messages;
use bytes::Bytes;
use imbl::OrdMap;
use prost::Message;
use std::sync::Arc;

/// The name of both the administrator user and the role that permits everything.
pub const ROOT_USER_AND_ROLE: &str = "root";
const AUTH_QUOTA_BYTES: usize = 32 << 20;
/// The fixed overhead charged against the auth quota for each user, role and permission.
const ITEM_OVERHEAD_BYTES: usize = 128;
/// The maximum length of a user or role name, which is the key size limit of etcd's database.
const NAME_BYTES_MAX: usize = 32 << 10;

messages! {
    /// A user account. Tags 1 to 4 match etcd's database format, and `roles` is sorted.
    ///
    /// `since` is the auth revision at which the password was set. Earlier logins are invalid.
    User {
        1 name: string, 2 hash: bytes, 3 roles: many(string), 4 options: one(UserOptions),
        15 since: uint64
    }
    /// A role and its key permissions, in etcd's database format.
    Role { 1 name: string, 2 permissions: many(Permission) }
    /// A replicated change to the auth state, with exactly one field set. Passwords appear only as
    /// hashes.
    AuthChange {
        1 enable: bool, 2 disable: bool, 3 add_user: one(User), 4 delete_user: one(Name),
        5 set_password: one(User), 6 grant_role: one(RoleGrant), 7 revoke_role: one(RoleRevoke),
        8 add_role: one(Name), 9 delete_role: one(RoleName),
        10 grant_permission: one(PermissionGrant), 11 revoke_permission: one(PermissionRevoke)
    }
}

impl User {
    pub fn has_role(&self, role: &str) -> bool {
        let found = self.roles.binary_search_by(|own| own.as_str().cmp(role));
        found.is_ok()
    }

    pub fn has_password(&self) -> bool {
        !self.options.as_ref().is_some_and(|all| all.no_password)
    }

    fn quota_bytes(&self) -> usize {
        let roles = self
            .roles
            .iter()
            .map(|role| ITEM_OVERHEAD_BYTES / 4 + role.len());
        ITEM_OVERHEAD_BYTES + self.name.len() + self.hash.len() + roles.sum::<usize>()
    }
}

impl Role {
    fn quota_bytes(&self) -> usize {
        ITEM_OVERHEAD_BYTES * (1 + self.permissions.len()) + self.encoded_len()
    }
}

/// A role, with its readable and writable key ranges precomputed.
#[derive(Debug, PartialEq)]
pub(super) struct IndexedRole {
    role: Role,
    pub readable_ranges: KeyRangeSet,
    pub writable_ranges: KeyRangeSet,
}

impl IndexedRole {
    fn from_role(role: Role) -> Arc<Self> {
        let spans = |wanted| {
            // Old etcd releases stored permissions with an empty key. As in etcd, they grant
            // nothing.
            let all = role.permissions.iter().filter(|one| !one.key.is_empty());
            let fitting = all.filter(|one| [wanted, access::READWRITE].contains(&one.access));
            KeyRangeSet::from_ranges(fitting.map(|one| (&one.key, &one.range_end)))
        };
        Arc::new(Self {
            readable_ranges: spans(access::READ),
            writable_ranges: spans(access::WRITE),
            role,
        })
    }
}

/// The replicated authentication state, including all users and roles. Clones are cheap because
/// they share memory.
#[derive(Clone, Debug, PartialEq)]
pub struct Auth {
    pub is_enabled: bool,
    /// The auth revision, which starts at 1 and is incremented by every change except enabling
    /// authentication.
    pub revision: u64,
    users: OrdMap<String, Arc<User>>,
    roles: OrdMap<String, Arc<IndexedRole>>,
    used_quota_bytes: usize,
}

impl Default for Auth {
    fn default() -> Self {
        Self::from_parts(false, 1, Vec::new(), Vec::new())
    }
}

impl Auth {
    pub fn from_parts(is_enabled: bool, revision: u64, users: Vec<User>, roles: Vec<Role>) -> Self {
        let users = users.into_iter().map(|mut user| {
            user.roles.sort();
            (user.name.clone(), Arc::new(user))
        });
        let roles =
            (roles.into_iter()).map(|role| (role.name.clone(), IndexedRole::from_role(role)));
        let mut auth = Self {
            is_enabled,
            revision: revision.max(1),
            users: users.collect(),
            roles: roles.collect(),
            used_quota_bytes: 0,
        };
        let all = (auth.users().map(User::quota_bytes)).chain(auth.roles().map(Role::quota_bytes));
        auth.used_quota_bytes = all.sum();
        auth
    }

    pub fn users(&self) -> impl Iterator<Item = &User> {
        self.users.values().map(|user| &**user)
    }

    pub fn roles(&self) -> impl Iterator<Item = &Role> {
        self.roles.values().map(|indexed_role| &indexed_role.role)
    }

    pub fn user(&self, name: &str) -> Result<&User> {
        (self.users.get(name).map(|user| &**user)).ok_or(Error::NO_USER)
    }

    pub fn role(&self, name: &str) -> Result<&Role> {
        (self
            .indexed_role(name)
            .map(|indexed_role| &indexed_role.role))
        .ok_or(Error::NO_ROLE)
    }

    pub(super) fn indexed_role(&self, role: &str) -> Option<&IndexedRole> {
        self.roles.get(role).map(|indexed_role| &**indexed_role)
    }

    /// Returns a value that changes whenever the auth state changes.
    pub fn auth_version(&self) -> (bool, u64) {
        (self.is_enabled, self.revision)
    }

    pub fn apply(&mut self, change: &AuthChange) -> Result<()> {
        let has_changed = if change.enable {
            let root = self
                .user(ROOT_USER_AND_ROLE)
                .map_err(|_| Error::NO_ROOT_USER)?;
            Error::NO_ROOT_ROLE.unless(self.is_enabled || root.has_role(ROOT_USER_AND_ROLE))?;
            self.is_enabled = true;
            false
        } else if change.disable {
            std::mem::take(&mut self.is_enabled)
        } else if let Some(grant) = &change.grant_role {
            self.grant_role(grant)?
        } else {
            self.change_user_or_role(change)?;
            true
        };
        self.revision = self.revision.saturating_add(has_changed.into());
        Ok(())
    }

    fn change_user_or_role(&mut self, change: &AuthChange) -> Result<()> {
        let since = self.revision.saturating_add(1);
        if let Some(new) = &change.add_user {
            Error::NO_LOGIN.unless(!new.name.is_empty())?;
            Error::USER_EXISTS.unless(self.user(&new.name).is_err())?;
            self.put_user(User {
                roles: Vec::new(),
                since,
                // A slice would keep the whole command in memory.
                hash: Bytes::copy_from_slice(&new.hash),
                ..new.clone()
            })
        } else if let Some(Name { name }) = &change.delete_user {
            Error::INVALID_AUTH_CHANGE.unless(!self.is_enabled || name != ROOT_USER_AND_ROLE)?;
            self.used_quota_bytes -= self.users.remove(name).ok_or(Error::NO_USER)?.quota_bytes();
            Ok(())
        } else if let Some(new) = &change.set_password {
            let old = self.user(&new.name)?.clone();
            let hash = if old.has_password() {
                Bytes::copy_from_slice(&new.hash)
            } else {
                Bytes::new()
            };
            self.put_user(User { hash, since, ..old })
        } else if let Some(RoleRevoke { name, role }) = &change.revoke_role {
            Error::INVALID_AUTH_CHANGE.unless(
                !self.is_enabled || name != ROOT_USER_AND_ROLE || role != ROOT_USER_AND_ROLE,
            )?;
            self.revoke_role(name, role)
        } else if let Some(Name { name }) = &change.add_role {
            Error::EMPTY_ROLE.unless(!name.is_empty())?;
            Error::ROLE_EXISTS.unless(self.role(name).is_err())?;
            self.put_role(Role {
                name: name.clone(),
                permissions: Vec::new(),
            })
        } else if let Some(RoleName { role }) = &change.delete_role {
            self.delete_role(role)
        } else if let Some(grant) = &change.grant_permission {
            self.grant_permission(grant)
        } else if let Some(revoke) = &change.revoke_permission {
            self.revoke_permission(revoke)
        } else {
            Err(Error::INVALID_AUTH_CHANGE)
        }
    }

    /// Grants a role to a user. Returns `false` if the user already had it.
    fn grant_role(&mut self, RoleGrant { user, role }: &RoleGrant) -> Result<bool> {
        let mut user = self.user(user)?.clone();
        Error::NO_ROLE.unless(role == ROOT_USER_AND_ROLE || self.role(role).is_ok())?;
        let Err(place) = user.roles.binary_search(role) else {
            return Ok(false);
        };
        user.roles.insert(place, role.clone());
        self.put_user(user).map(|()| true)
    }

    fn revoke_role(&mut self, name: &str, role: &str) -> Result<()> {
        let mut user = self.user(name)?.clone();
        Error::ROLE_NOT_GRANTED.unless(user.has_role(role))?;
        user.roles.retain(|own| own != role);
        self.put_user(user)
    }

    fn delete_role(&mut self, role: &str) -> Result<()> {
        Error::INVALID_AUTH_CHANGE.unless(!self.is_enabled || role != ROOT_USER_AND_ROLE)?;
        self.used_quota_bytes -= self
            .roles
            .remove(role)
            .ok_or(Error::NO_ROLE)?
            .role
            .quota_bytes();
        let holders = self.users().filter(|user| user.has_role(role));
        for name in Vec::from_iter(holders.map(|user| user.name.clone())) {
            self.revoke_role(&name, role)?;
        }
        Ok(())
    }

    fn grant_permission(&mut self, PermissionGrant { name, perm }: &PermissionGrant) -> Result<()> {
        let new = perm.as_ref().ok_or(Error::NO_PERMISSION)?;
        let has_keys =
            !new.key.is_empty() && KeyRange(&new.key, &new.range_end).contains_key(&new.key);
        Error::INVALID_AUTH_CHANGE.unless(has_keys)?;
        let mut role = self.role(name)?.clone();
        let all = &mut role.permissions;
        let is_same =
            |one: &&mut Permission| (&one.key, &one.range_end) == (&new.key, &new.range_end);
        match all.iter_mut().find(is_same) {
            Some(old) => old.access = new.access,
            None => {
                // A slice would keep the whole command in memory.
                let copy = Permission {
                    key: Bytes::copy_from_slice(&new.key),
                    range_end: Bytes::copy_from_slice(&new.range_end),
                    access: new.access,
                };
                all.insert(all.partition_point(|one| one.key <= new.key), copy);
            }
        }
        self.put_role(role)
    }

    fn revoke_permission(&mut self, revoke: &PermissionRevoke) -> Result<()> {
        let mut role = self.role(&revoke.role)?.clone();
        let before = role.permissions.len();
        (role.permissions).retain(|one| one.key != revoke.key || one.range_end != revoke.range_end);
        Error::PERMISSION_NOT_GRANTED.unless(role.permissions.len() < before)?;
        self.put_role(role)
    }

    fn put_user(&mut self, user: User) -> Result<()> {
        let old = self.user(&user.name).map_or(0, User::quota_bytes);
        self.update_quota_usage(&user.name, old, user.quota_bytes())?;
        self.users.insert(user.name.clone(), Arc::new(user));
        Ok(())
    }

    fn put_role(&mut self, role: Role) -> Result<()> {
        let old = self.role(&role.name).map_or(0, Role::quota_bytes);
        self.update_quota_usage(&role.name, old, role.quota_bytes())?;
        self.roles
            .insert(role.name.clone(), IndexedRole::from_role(role));
        Ok(())
    }

    /// Updates the auth quota usage for a user or role that changes from `old` to `new` bytes.
    /// Growth beyond the limits fails, but shrinking always succeeds.
    fn update_quota_usage(&mut self, name: &str, old: usize, new: usize) -> Result<()> {
        let bytes = self.used_quota_bytes - old + new;
        Error::TOO_LARGE.unless(new <= old || name.len() <= NAME_BYTES_MAX)?;
        Error::AUTH_FULL.unless(new <= old || bytes <= AUTH_QUOTA_BYTES)?;
        self.used_quota_bytes = bytes;
        Ok(())
    }

    /// Panics unless the auth quota usage is exact and each user's roles are sorted.
    pub(super) fn check_invariants(&self) {
        let users: usize = self.users().map(User::quota_bytes).sum();
        let roles: usize = self.roles().map(Role::quota_bytes).sum();
        assert_eq!(self.used_quota_bytes, users + roles);
        assert!(self.users().all(|user| user.roles.is_sorted()));
    }
}
