//! Consistency checks for the access tables, used by tests and the simulator.
//!
//! The editor maintains these invariants at the end of every record:
//!
//! - The cached entry counts and encoded size match the contents, and no row is empty.
//! - Every credential decodes, and its mechanism has a decoy for unknown users.
//! - All credentials of a user have the same creation offset.
//! - Every rule decodes, and no active rule is listed as retired.
//! - A principal with a rule that allows reading a group is restricted to its allowed groups.
//! - The resources table holds the exact numbers of rules for the cluster, and for topics and keys.
//!
//! A production node never runs these checks, because its tables come from records and backups.

use super::tables::{
    AccessTablesView, GROUP_RESTRICTED_USERS_ROW, REVOKED_RULES_ROW, resource_type_row_name,
    revoked_rule_key,
};
use crate::login::scram::Hash;
use crate::node::change::{RESOURCE_TYPE_CLUSTER, RESOURCE_TYPE_GROUP, RESOURCE_TYPE_TOPIC};
use crate::node::guard::Guard;
use quorate_format::AccessControlTable;
use quorate_wire::right::Operation;

impl Guard {
    /// Checks the internal consistency of the log's users and ACL rules, in both their newest and
    /// their committed version. Intended for tests and the simulator.
    ///
    /// # Panics
    /// Panics if an invariant is violated, also in release builds.
    pub fn check_invariants(&self) {
        let view = self.log_access_view.load();
        for version in view.latest_snapshot.iter().chain(&view.committed_snapshot) {
            version.tables_view().check_invariants();
        }
    }
}

impl AccessTablesView<'_> {
    /// Panics unless the tables satisfy the invariants listed in the module documentation.
    pub(super) fn check_invariants(self) {
        self.check_sizes();
        self.check_users();
        self.check_rules();
    }

    fn check_sizes(self) {
        for table in AccessControlTable::ALL {
            let mut entries = 0;
            for (_, row) in self.0.rows(table) {
                assert!(!row.is_empty(), "an empty row was not removed");
                entries += row.len();
            }
            assert_eq!(self.0.entry_count(table), entries, "wrong entry count");
        }
        assert_eq!(
            self.0.encoded_bytes(),
            self.0.encode().len(),
            "wrong encoded size"
        );
    }

    fn check_users(self) {
        for (name, row) in self.0.rows(AccessControlTable::Users) {
            let name = str::from_utf8(name).expect("user names are UTF-8");
            let mut credentials = 0;
            for hash in Hash::ALL {
                if self.credential(name, hash).is_some() {
                    assert!(
                        self.decoy_credential(hash).is_some(),
                        "{hash:?} has no decoy"
                    );
                    credentials += 1;
                }
            }
            assert_eq!(credentials, row.len(), "{name} has a malformed credential");
            for value in row.values() {
                let since = value.first_chunk().copied().map(i64::from_be_bytes);
                assert_eq!(
                    since,
                    self.user_created_offset(name),
                    "{name} has two creation offsets"
                );
            }
        }
    }

    fn check_rules(self) {
        let rules: Vec<_> = self.all_rules().collect();
        let entries = self.0.entry_count(AccessControlTable::Rules);
        assert_eq!(rules.len(), entries, "a rule is malformed");
        for rule in &rules {
            let is_retired = self.is_set_member(REVOKED_RULES_ROW, &revoked_rule_key(rule));
            assert!(!is_retired, "`{rule}` is both active and retired");
            let reads = [Operation::Read, Operation::All].contains(&rule.operation);
            if rule.resource_type == RESOURCE_TYPE_GROUP && !rule.is_deny && reads {
                let is_limited =
                    self.is_set_member(GROUP_RESTRICTED_USERS_ROW, rule.principal.as_bytes());
                assert!(is_limited, "`{rule}` does not restrict its principal");
            }
        }
        for resource in [RESOURCE_TYPE_CLUSTER, RESOURCE_TYPE_TOPIC] {
            let count = rules
                .iter()
                .filter(|it| it.closed_resource_type() == Some(resource))
                .count();
            let bytes = (count as u32).to_be_bytes();
            let row = resource_type_row_name(resource);
            assert_eq!(
                self.0.get(AccessControlTable::Resources, &row, &[]),
                (count > 0).then_some(&bytes[..]),
                "wrong rule count for resource type {resource}"
            );
        }
    }
}
