//! Compares the rights of a user that `quorate user add` has added with the ACLs that were there.

use super::nodes::list_from_any_node;
use crate::cli::args::UserArgs;
use quorate_net::access::list_rules;
use quorate_security::principal::Principal;
use quorate_security::{Pattern, Rule, parse_acl_line};

/// Names the rights that the user has beyond the `requested` ones, because the flags take none
/// away.
pub(super) fn warn_of_other_rights(user: &UserArgs, requested: &[Rule]) {
    if requested.is_empty() || user.place.file.is_some() {
        return;
    }
    let lines = match list_from_any_node(&user.place.bootstrap, &list_rules()) {
        Ok(lines) => lines,
        Err(error) => return tracing::warn!("cannot list the user's earlier ACLs: {error}"),
    };
    let principal = Principal::from_user_name(&user.name).name;
    for rule in lines.iter().flat_map(|line| parse_acl_line(line)).flatten() {
        let is_of_group = matches!(rule.pattern, Pattern::Group(_) | Pattern::GroupPrefix(_));
        if rule.principal == principal
            && !rule.is_deny
            && !is_of_group
            && !requested.contains(&rule)
        {
            tracing::warn!("the user keeps the earlier ACL `{rule}`");
        }
    }
}
