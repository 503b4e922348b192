//! Tests that the access tables grant the same permissions as files, and that the newer password
//! wins.

use super::backups::describe_added_access;
use super::editor::AccessTablesEditor;
use super::local::LocalFileEntries;
use super::tables::resource_type_row_name;
use crate::login::scram::{Credential, Hash};
use crate::login::users::Users;
use crate::node::change::{RESOURCE_TYPE_GROUP, RESOURCE_TYPE_TOPIC};
use crate::node::principal::Principal;
use crate::node::rule_ref::AclRuleRef;
use crate::node::rules::{Rights, Rules, parse_rules};
use quorate_format::{AccessControlEdit, AccessControlTable};
use quorate_storage::AccessTables;
use quorate_wire::right::{Operation, Resource};
use std::collections::BTreeSet;

#[test]
fn acls_in_the_log_and_in_a_file_grant_equal_permissions_after_edits() {
    let mut seed = 7_u64;
    let mut below = |count: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) as usize % count
    };
    let resources = ["cluster", "topic", "topic:log", "topic:l*", "topic:other"];
    let mut editor = AccessTablesEditor::from_tables(&AccessTables::default());
    let mut in_file = BTreeSet::new();
    for _ in 0..3_000 {
        if in_file.len() > below(8) {
            let gone = in_file.iter().nth(below(in_file.len())).cloned().unwrap();
            editor.remove_rule(&AclRuleRef::from(&gone));
            in_file.remove(&gone);
        } else {
            let line = [
                ["allow", "allow", "deny"][below(3)],
                Operation::EACH[below(Operation::EACH.len())].name(),
                resources[below(resources.len())],
                ["*", "10.0.0.1", "::1"][below(3)],
                ["User:*", "User:a", "User:b"][below(3)],
            ];
            if line[0] == "deny" && line[2] == "topic:other" {
                continue; // a node refuses it
            }
            let rule = parse_rules(&line.join(" ")).unwrap().remove(0);
            editor.add_rule(&AclRuleRef::from(&rule)).unwrap();
            in_file.insert(rule);
        }
        editor.tables_view().check_invariants();
        let file = Rules {
            rules: in_file.iter().cloned().collect(),
            super_users: Vec::new(),
            allows_without_rule: below(2) == 0,
            topic: "log".to_owned(),
        };
        let of_all = file
            .allows_without_rule
            .then(|| editor.tables_view().default_permissions());
        let topics = || {
            in_file
                .iter()
                .map(AclRuleRef::from)
                .filter(|it| it.resource_type == RESOURCE_TYPE_TOPIC)
        };
        // A node refuses a file that names only other topics, since it would leave the log open.
        let is_refused = topics().count() > 0
            && !topics().any(|it| it.matches_resource(RESOURCE_TYPE_TOPIC, "log"));
        for host in ["10.0.0.1", "::1", "0.0.0.0"].map(|host| host.parse().unwrap()) {
            let user = Principal::from_user_name("a");
            let logged = editor.tables_view().permissions(&user, host, "log");
            let logged = logged.union(of_all.unwrap_or_default());
            let mut expected = file.principal_permissions(&user, host);
            if is_refused {
                expected =
                    expected.difference(Rights::for_operation(Resource::Topic, Operation::All));
            }
            assert_eq!(logged, expected, "{in_file:?}");
        }
    }
    assert_eq!(
        AccessTables::decode(&editor.encoded_edits),
        Some(editor.tables)
    );
}

#[test]
fn users_file_password_applies_only_if_set_after_the_last_logged_change() {
    let credential = Credential::of_password(Hash::Sha256, "secret");
    let counts = |comment: &str, editor: &AccessTablesEditor| {
        let users = Users::parse(&format!("SCRAM-SHA-256 {credential} root\n{comment}")).unwrap();
        let local = LocalFileEntries::from_files(&["User:root".to_owned()], (&users, &[]), None);
        local
            .effective_credentials(editor.tables_view(), "root")
            .is_some()
    };
    let mut editor = AccessTablesEditor::from_tables(&AccessTables::default());
    assert!(counts("", &editor));
    editor.record_user_change_time("", 100);
    assert!(!counts("", &editor) && !counts("# set at 100: root", &editor));
    assert!(counts("# set at 101: root", &editor) && !counts("# set at 101: other", &editor));
    editor.record_user_change_time("root", 200);
    editor.record_user_change_time("other", 300);
    assert!(!counts("# set at 101: root", &editor) && counts("# set at 201: root", &editor));
    editor.clear_user_change_times();
    assert!(counts("", &editor));
}

#[test]
fn removing_one_scram_credential_invalidates_the_users_sessions() {
    let mut editor = AccessTablesEditor::from_tables(&AccessTables::default());
    for hash in Hash::ALL {
        let credential = Credential::of_password(hash, "secret");
        editor.set_password(("ann", hash), &credential, 5).unwrap();
        editor.tables_view().check_invariants();
    }
    editor.remove_password(("ann", Hash::Sha256), 9);
    editor.tables_view().check_invariants();
    assert_eq!(editor.tables_view().user_created_offset("ann"), Some(9));
    assert!(
        editor
            .tables_view()
            .credential("ann", Hash::Sha512)
            .is_some()
    );
}

#[test]
fn user_with_permissions_stays_group_restricted_after_last_group_acl_is_removed() {
    let line = parse_rules("allow READ topic:mine * ann")
        .unwrap()
        .remove(0);
    let rule = AclRuleRef {
        resource_type: RESOURCE_TYPE_GROUP,
        ..AclRuleRef::from(&line)
    };
    let ann = Principal::from_user_name("ann");
    let host = "::1".parse().unwrap();
    for (allows_without_rule, has_password) in [(true, false), (false, true), (false, false)] {
        let mut editor = AccessTablesEditor::from_tables(&AccessTables::default());
        editor.allow_if_no_acl_found = allows_without_rule;
        if has_password {
            let credential = Credential::of_password(Hash::Sha256, "secret");
            editor
                .set_password(("ann", Hash::Sha256), &credential, 1)
                .unwrap();
        }
        editor.add_rule(&rule).unwrap();
        editor.tables_view().check_invariants();
        editor.remove_rule(&rule);
        editor.tables_view().check_invariants();
        let is_free = editor
            .tables_view()
            .allows_group((&ann, host), "other", Operation::Read);
        assert_eq!(is_free, !allows_without_rule && !has_password);
    }
}

#[test]
fn removing_all_acls_restores_default_allow_only_if_all_were_deny_rules() {
    for (name, resource) in [("topic", Resource::Topic), ("cluster", Resource::Cluster)] {
        for (effects, opens) in [("deny", true), ("allow", false), ("allow deny", false)] {
            let mut editor = AccessTablesEditor::from_tables(&AccessTables::default());
            editor.allow_if_no_acl_found = true;
            let lines = (effects.split(' ')).map(|it| format!("{it} DESCRIBE {name} * ann\n"));
            let rules = parse_rules(&String::from_iter(lines)).unwrap();
            for rule in &rules {
                editor.add_rule(&rule.into()).unwrap();
            }
            for rule in &rules {
                editor.remove_rule(&rule.into());
                editor.tables_view().check_invariants();
            }
            let is_open = editor
                .tables_view()
                .default_permissions()
                .has(resource, Operation::Describe);
            assert_eq!(is_open, opens, "{effects} on the {name}");
        }
    }
}

#[test]
fn deny_rule_still_applies_after_the_topic_is_renamed() {
    let mut editor = AccessTablesEditor::from_tables(&AccessTables::default());
    for rule in parse_rules("allow READ topic * User:*\ndeny ALL topic:old * bob").unwrap() {
        editor.add_rule(&AclRuleRef::from(&rule)).unwrap();
    }
    let bob = Principal::from_user_name("bob");
    let host = "::1".parse().unwrap();
    assert_eq!(
        editor.tables_view().permissions(&bob, host, "new"),
        Rights::default()
    );
}

#[test]
fn cluster_action_acl_left_out_of_the_log_import_grants_nothing() {
    let rules = parse_rules("allow CLUSTER_ACTION cluster * gone").unwrap();
    let local = LocalFileEntries::from_files(&[], (&Users::default(), &rules), None);
    let gone = Principal::from_user_name("gone");
    let host = "::1".parse().unwrap();
    let mut editor = AccessTablesEditor::from_tables(&AccessTables::default());
    let at_switch = BTreeSet::from_iter(rules.clone());
    assert!(local.grants_cluster_action(&editor.tables, (&gone, host), &at_switch));
    editor.record_user_change_time("", 100);
    assert!(!local.grants_cluster_action(&editor.tables, (&gone, host), &at_switch));
    assert!(local.grants_cluster_action(&editor.tables, (&gone, host), &BTreeSet::new()));
}

#[test]
#[should_panic(expected = "wrong rule count")]
fn invariant_check_panics_if_the_acl_count_is_missing() {
    let mut editor = AccessTablesEditor::from_tables(&AccessTables::default());
    let rules = parse_rules("allow READ topic * ann").unwrap();
    editor.add_rule(&AclRuleRef::from(&rules[0])).unwrap();
    editor.apply_edit(AccessControlEdit::Set {
        table: AccessControlTable::Resources,
        row: &resource_type_row_name(RESOURCE_TYPE_TOPIC),
        key: &[],
        value: None,
    });
    editor.tables_view().check_invariants();
}

#[test]
fn undoing_any_revocation_adds_access_but_making_it_does_not() {
    let rules = "allow READ topic * ann\nallow WRITE topic * ann\ndeny WRITE topic * bob\n";
    let rules = parse_rules(rules).unwrap();
    let password = |text| Credential::of_password(Hash::Sha256, text);
    let mut original = AccessTablesEditor::from_tables(&AccessTables::default());
    for rule in &rules[..2] {
        original.add_rule(&rule.into()).unwrap();
    }
    let login = ("ann", Hash::Sha256);
    original.set_password(login, &password("old"), 5).unwrap();
    let added_by_edit_and_undo = |edit: &dyn Fn(&mut AccessTablesEditor)| {
        let mut edited = AccessTablesEditor::from_tables(&original.tables);
        edit(&mut edited);
        let (old, new) = (&original.tables, &edited.tables);
        [(old, new), (new, old)].map(|(from, to)| describe_added_access(from, to).join(", "))
    };
    let ann = "a password of \"ann\"";
    let removed = added_by_edit_and_undo(&|tables| tables.remove_password(login, 9));
    assert_eq!(removed, ["", ann]);
    let new = password("new");
    let changed = added_by_edit_and_undo(&|tables| tables.set_password(login, &new, 9).unwrap());
    assert_eq!(changed, [ann, ann]);
    let [made, undone] = added_by_edit_and_undo(&|tables| tables.remove_rule(&(&rules[1]).into()));
    assert!(
        made.is_empty() && undone.starts_with("the rule `allow WRITE"),
        "{undone}"
    );
    let deny = AclRuleRef::from(&rules[2]);
    let [made, undone] = added_by_edit_and_undo(&|tables| tables.add_rule(&deny).unwrap());
    assert!(
        made.is_empty() && undone.contains("removal of the rule `deny"),
        "{undone}"
    );
    let [made, undone] = added_by_edit_and_undo(&|tables| tables.revoke_password(&new));
    assert!(
        made.is_empty() && undone.contains("retired passwords"),
        "{undone}"
    );
}
