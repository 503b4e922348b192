//! Tests that the access tables grant the same permissions as files, and that the newer password
//! wins.

use super::editor::Editor;
use super::local::Local;
use super::tables::resource_row;
use crate::login::scram::{Credential, Hash};
use crate::login::users::Users;
use crate::node::change::TOPIC;
use crate::node::principal::Principal;
use crate::node::rule_ref::{GROUP, RuleRef};
use crate::node::rules::{Rights, Rules, parse_rules};
use quorate_format::{AccessEdit, AccessTable};
use quorate_storage::AccessTables;
use quorate_wire::right::{Operation, Resource};
use std::collections::BTreeSet;

#[test]
fn logged_acls_grant_the_same_permissions_as_a_file_across_edits() {
    let mut seed = 7_u64;
    let mut below = |count: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) as usize % count
    };
    let resources = ["cluster", "topic", "topic:log", "topic:l*", "topic:other"];
    let mut editor = Editor::of(&AccessTables::default());
    let mut in_file = BTreeSet::new();
    for _ in 0..3_000 {
        if in_file.len() > below(8) {
            let gone = in_file.iter().nth(below(in_file.len())).cloned().unwrap();
            editor.remove_rule(&RuleRef::from(&gone));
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
            editor.add_rule(&RuleRef::from(&rule)).unwrap();
            in_file.insert(rule);
        }
        editor.read().check_invariants();
        let file = Rules {
            rules: in_file.iter().cloned().collect(),
            super_users: Vec::new(),
            allows_without_rule: below(2) == 0,
            topic: "log".to_owned(),
        };
        let of_all = Some(editor.read().default_permissions()).filter(|_| file.allows_without_rule);
        let topics = || {
            in_file
                .iter()
                .map(RuleRef::from)
                .filter(|it| it.resource == TOPIC)
        };
        // A node refuses a file that names only other topics, since it would leave the log open.
        let is_refused = topics().count() > 0 && !topics().any(|it| it.covers(TOPIC, "log"));
        for host in ["10.0.0.1", "::1", "0.0.0.0"].map(|host| host.parse().unwrap()) {
            let user = Principal::user("a");
            let logged = editor.read().rights(&user, host, "log");
            let logged = logged.or(of_all.unwrap_or_default());
            let mut expected = file.rights_of(&user, host);
            if is_refused {
                expected = expected.without(Rights::of(Resource::Topic, Operation::All));
            }
            assert_eq!(logged, expected, "{in_file:?}");
        }
    }
    assert_eq!(AccessTables::decode(&editor.edits), Some(editor.tables));
}

#[test]
fn password_in_a_file_applies_only_if_newer_than_the_log() {
    let credential = Credential::of_password(Hash::Sha256, "secret");
    let counts = |comment: &str, editor: &Editor| {
        let users = Users::parse(&format!("SCRAM-SHA-256 {credential} root\n{comment}")).unwrap();
        let local = Local::of(&["User:root".to_owned()], (&users, &[]), None);
        local.passwords(editor.read(), "root").is_some()
    };
    let mut editor = Editor::of(&AccessTables::default());
    assert!(counts("", &editor));
    editor.note_change("", 100);
    assert!(!counts("", &editor) && !counts("# set at 100: root", &editor));
    assert!(counts("# set at 101: root", &editor) && !counts("# set at 101: other", &editor));
    editor.note_change("root", 200);
    editor.note_change("other", 300);
    assert!(!counts("# set at 101: root", &editor) && counts("# set at 201: root", &editor));
    editor.clear_change_times();
    assert!(counts("", &editor));
}

#[test]
fn removal_of_one_password_ends_the_logins_of_its_user() {
    let mut editor = Editor::of(&AccessTables::default());
    for hash in Hash::ALL {
        let credential = Credential::of_password(hash, "secret");
        editor.set_password(("ann", hash), &credential, 5).unwrap();
        editor.read().check_invariants();
    }
    editor.remove_password(("ann", Hash::Sha256), 9);
    editor.read().check_invariants();
    assert_eq!(editor.read().user_created_offset("ann"), Some(9));
    assert!(editor.read().credential("ann", Hash::Sha512).is_some());
}

#[test]
fn group_restriction_outlasts_the_last_rule_while_the_user_can_have_permissions() {
    let line = parse_rules("allow READ topic:mine * ann")
        .unwrap()
        .remove(0);
    let rule = RuleRef {
        resource: GROUP,
        ..RuleRef::from(&line)
    };
    let ann = Principal::user("ann");
    let host = "::1".parse().unwrap();
    for (allows_without_rule, has_password) in [(true, false), (false, true), (false, false)] {
        let mut editor = Editor::of(&AccessTables::default());
        editor.allows_without_rule = allows_without_rule;
        if has_password {
            let credential = Credential::of_password(Hash::Sha256, "secret");
            editor
                .set_password(("ann", Hash::Sha256), &credential, 1)
                .unwrap();
        }
        editor.add_rule(&rule).unwrap();
        editor.read().check_invariants();
        editor.remove_rule(&rule);
        editor.read().check_invariants();
        let is_free = editor
            .read()
            .allows_group((&ann, host), "other", Operation::Read);
        assert_eq!(is_free, !allows_without_rule && !has_password);
    }
}

#[test]
fn only_the_removal_of_a_deny_rule_opens_a_resource_again() {
    for (name, resource) in [("topic", Resource::Topic), ("cluster", Resource::Cluster)] {
        for (effects, opens) in [("deny", true), ("allow", false), ("allow deny", false)] {
            let mut editor = Editor::of(&AccessTables::default());
            editor.allows_without_rule = true;
            let lines = (effects.split(' ')).map(|it| format!("{it} DESCRIBE {name} * ann\n"));
            let rules = parse_rules(&String::from_iter(lines)).unwrap();
            for rule in &rules {
                editor.add_rule(&rule.into()).unwrap();
            }
            for rule in &rules {
                editor.remove_rule(&rule.into());
                editor.read().check_invariants();
            }
            let is_open = editor
                .read()
                .default_permissions()
                .has(resource, Operation::Describe);
            assert_eq!(is_open, opens, "{effects} on the {name}");
        }
    }
}

#[test]
fn deny_rule_still_applies_after_the_topic_is_renamed() {
    let mut editor = Editor::of(&AccessTables::default());
    for rule in parse_rules("allow READ topic * User:*\ndeny ALL topic:old * bob").unwrap() {
        editor.add_rule(&RuleRef::from(&rule)).unwrap();
    }
    let bob = Principal::user("bob");
    let host = "::1".parse().unwrap();
    assert_eq!(editor.read().rights(&bob, host, "new"), Rights::default());
}

#[test]
fn node_acl_that_was_not_imported_into_the_log_grants_nothing() {
    let rules = parse_rules("allow CLUSTER_ACTION cluster * gone").unwrap();
    let local = Local::of(&[], (&Users::default(), &rules), None);
    let gone = Principal::user("gone");
    let host = "::1".parse().unwrap();
    let mut editor = Editor::of(&AccessTables::default());
    let at_switch = BTreeSet::from_iter(rules.clone());
    assert!(local.is_node(&editor.tables, (&gone, host), &at_switch));
    editor.note_change("", 100);
    assert!(!local.is_node(&editor.tables, (&gone, host), &at_switch));
    assert!(local.is_node(&editor.tables, (&gone, host), &BTreeSet::new()));
}

#[test]
#[should_panic(expected = "wrong rule count")]
fn missing_rule_count_violates_the_invariants() {
    let mut editor = Editor::of(&AccessTables::default());
    let rules = parse_rules("allow READ topic * ann").unwrap();
    editor.add_rule(&RuleRef::from(&rules[0])).unwrap();
    editor.apply(AccessEdit::Set {
        table: AccessTable::Resources,
        row: &resource_row(TOPIC),
        key: &[],
        value: None,
    });
    editor.read().check_invariants();
}
