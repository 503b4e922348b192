//! Compares the rights of a user that `quorate user add` has added with the ACLs that were there.

use super::nodes::list_from_any_node;
use super::{add_rules, log};
use crate::cli::CliError;
use crate::cli::args::UserArgs;
use quorate_net::access::list_rules;
use quorate_security::principal::Principal;
use quorate_security::{Pattern, Rule, parse_acl_line};
use quorate_wire::right::Operation;

/// Returns the ACLs of the quorum. There are none for a file, or without an authorizer.
pub(super) fn stored_rules(user: &UserArgs) -> Vec<Rule> {
    if user.place.file.is_some() {
        return Vec::new();
    }
    let lines = list_from_any_node(&user.place.bootstrap, &list_rules()).unwrap_or_default();
    lines
        .iter()
        .flat_map(|line| parse_acl_line(line))
        .flatten()
        .collect()
}

/// Names the rights that the user has from earlier ACLs, because the flags take none away.
pub(super) fn warn_of_other_rights(user: &UserArgs, before: &[Rule], requested: &[Rule]) {
    let principal = Principal::from_user_name(&user.name).name;
    let own = before.iter().filter(|rule| rule.principal == principal);
    for rule in own.filter(|rule| !rule.is_deny && group_name(rule).is_none()) {
        if !requested.contains(rule) {
            tracing::warn!("the user keeps the earlier ACL `{rule}`");
        }
    }
}

fn group_name(rule: &Rule) -> Option<&str> {
    match &rule.pattern {
        Pattern::Group(name) | Pattern::GroupPrefix(name) => Some(name),
        _ => None,
    }
}

/// If the user has just got the groups that begin with its name, takes those away again that an
/// earlier ACL gives to somebody else.
pub(super) fn deny_groups_of_others(user: &UserArgs, before: &[Rule]) -> Result<(), CliError> {
    let own_groups = Rule {
        is_deny: false,
        operation: Operation::All,
        pattern: Pattern::GroupPrefix(user.name.clone()),
        host: None,
        principal: Principal::from_user_name(&user.name).name,
    };
    let belongs_to_another = |rule: &&Rule| {
        !rule.is_deny
            && ![&*own_groups.principal, "User:*"].contains(&&*rule.principal)
            && group_name(rule).is_some_and(|name| name.starts_with(&user.name))
    };
    let denial = |rule: &Rule| Rule {
        is_deny: true,
        pattern: rule.pattern.clone(),
        ..own_groups.clone()
    };
    let denials = Vec::from_iter(before.iter().filter(belongs_to_another).map(denial));
    if denials.is_empty()
        || before.contains(&own_groups)
        || !stored_rules(user).contains(&own_groups)
    {
        return Ok(());
    }
    log::with_leader(&user.place.bootstrap, async |client| {
        add_rules(client, &denials).await
    })
}
