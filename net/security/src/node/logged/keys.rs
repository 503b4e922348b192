//! Computes the keys that a user may read and write, from the ACLs in the log.

use super::view::AccessSnapshot;
use crate::node::change::{RESOURCE_TYPE_KEYS, RESOURCE_TYPE_TOPIC};
use crate::node::guard::Guard;
use crate::node::principal::Principal;
use crate::node::rules::Rights;
use quorate_wire::key_rights::{KeyRights, KeySet};
use quorate_wire::right::{Operation, Resource};
use std::net::IpAddr;
use std::sync::Arc;

/// What a user may do.
#[derive(Clone, Default)]
pub(in crate::node) struct UserRights {
    /// The permissions. READ and WRITE on the topic mean all keys, and records without a key.
    pub permissions: Rights,
    /// The keys of a user who may read or write some, but not all.
    pub keys: Option<Arc<KeyRights>>,
}

impl UserRights {
    /// Returns whether the user may read some keys, but not the whole log.
    pub(in crate::node) fn is_confined_reader(&self) -> bool {
        self.keys.is_some() && !self.permissions.has(Resource::Topic, Operation::Read)
    }

    pub(in crate::node) fn may_read_any_key(&self) -> bool {
        self.permissions.has(Resource::Topic, Operation::Read)
            || (self.keys.as_ref()).is_some_and(|keys| !keys.readable.is_empty())
    }

    /// Returns whether the user may certainly still read all that `earlier` allowed.
    pub(in crate::node) fn keeps_reads_of(&self, earlier: &Self) -> bool {
        let has_same_keys = || {
            let [now, then] = [self, earlier].map(|it| it.keys.as_ref().map(|keys| &keys.readable));
            now == then
        };
        self.permissions.has(Resource::Topic, Operation::Read)
            || !earlier.may_read_any_key()
            || earlier.is_confined_reader() && has_same_keys()
    }
}

impl AccessSnapshot {
    /// Returns the keys on which a user may perform `operation`, by this version of the ACLs.
    fn key_set(&self, user: (&Principal, IpAddr), topic: &str, operation: Operation) -> KeySet {
        let (principal, host) = user;
        let (mut allowed, mut denied) = (Vec::new(), Vec::new());
        if (self.permissions(principal, host, topic)).has(Resource::Topic, operation) {
            allowed.push(&b""[..]);
        }
        let rules = self.tables_view().applicable_rules(principal, host);
        for rule in rules.filter(|rule| [Operation::All, operation].contains(&rule.operation)) {
            match (rule.resource_type, rule.is_deny) {
                (RESOURCE_TYPE_KEYS, false) => allowed.push(rule.resource_name.as_bytes()),
                (RESOURCE_TYPE_KEYS, true) => denied.push(rule.resource_name.as_bytes()),
                (RESOURCE_TYPE_TOPIC, true) => denied.push(b""),
                _ => {}
            }
        }
        KeySet::new(allowed, denied)
    }

    fn has_key_rules(&self, (principal, host): (&Principal, IpAddr)) -> bool {
        let mut rules = self.tables_view().applicable_rules(principal, host);
        rules.any(|rule| rule.resource_type == RESOURCE_TYPE_KEYS)
    }
}

impl Guard {
    /// Returns the rights of a principal, with the ACLs for key prefixes applied.
    pub(super) fn user_rights(&self, user: (&Principal, IpAddr)) -> UserRights {
        // One view for both parts, so that they cannot add up to more than any version allows.
        let view = self.log_access_view.load();
        let mut permissions = self.principal_permissions(&view, user.0, user.1);
        let versions = || view.latest_snapshot.iter().chain(&view.committed_snapshot);
        // Super users have this permission too, and so has everyone without an authorizer.
        let is_exempt = permissions.has(Resource::Cluster, Operation::ClusterAction);
        if is_exempt || !versions().any(|version| version.has_key_rules(user)) {
            let keys = None;
            return UserRights { permissions, keys };
        }
        let mut is_confined = false;
        let [readable, writable] = [Operation::Read, Operation::Write].map(|operation| {
            let is_granted = permissions.has(Resource::Topic, operation)
                || view.committed_snapshot.is_some() && !view.may_be_stale;
            let start = if is_granted {
                KeySet::all()
            } else {
                KeySet::default()
            };
            let keys = versions().fold(start, |keys, version| {
                keys.intersection(&version.key_set(user, &self.settings.topic, operation))
            });
            if !keys.is_all() {
                let on_topic = Rights::for_operation(Resource::Topic, operation);
                permissions = permissions.difference(on_topic);
                is_confined |= !keys.is_empty();
            }
            keys
        });
        let keys = is_confined.then(|| {
            Arc::new(KeyRights {
                principal: user.0.name.clone(),
                readable,
                writable,
            })
        });
        UserRights { permissions, keys }
    }
}
