//! The log's tables give the rights that a file with the same rules gives.

use super::editor::Editor;
use crate::node::principal::Principal;
use crate::node::rule_ref::RuleRef;
use crate::node::rules::{Rights, Rules, parse_rules};
use quorate_storage::AccessTables;
use quorate_wire::right::Operation;
use std::collections::BTreeSet;

#[test]
fn rights_are_those_of_a_file_while_rules_come_and_go() {
    let mut seed = 7_u64;
    let mut below = |count: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) as usize % count
    };
    let resources = ["cluster", "topic", "topic:log", "topic:l*", "topic:other"];
    let (mut editor, mut in_file) = (Editor::of(&AccessTables::default()), BTreeSet::new());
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
            let rule = parse_rules(&line.join(" ")).unwrap().remove(0);
            editor.add_rule(&RuleRef::from(&rule)).unwrap();
            in_file.insert(rule);
        }
        let file = Rules {
            rules: in_file.iter().cloned().collect(),
            super_users: Vec::new(),
            allows_without_rule: below(2) == 0,
            topic: "log".to_owned(),
        };
        let of_all = Some(editor.read().unnamed("log")).filter(|_| file.allows_without_rule);
        for host in ["10.0.0.1", "::1"].map(|host| host.parse().unwrap()) {
            let user = Principal::user("a");
            let logged = editor.read().rights(&user, host, "log");
            let logged = logged.or(of_all.unwrap_or(Rights::default()));
            assert_eq!(logged, file.rights_of(&user, host), "{in_file:?}");
        }
    }
    assert_eq!(AccessTables::decode(&editor.edits), Some(editor.tables));
}
