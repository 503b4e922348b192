//! `quorate secret`, `quorate user`, `quorate acl`, `quorate security` and `quorate certs`.
//!
//! The leader commits a change to users or ACL rules (`log`). With `--file`, the change edits that
//! local file instead.

mod client_files;
mod copy;
mod log;
mod nodes;
mod password;
mod secret;
mod user_rules;
mod users;

pub(super) use copy::copy_user_and_acl_files;
pub(super) use log::migrate_files_to_log;
pub(super) use secret::run_secret_command;
pub(super) use users::run_user_command;

use super::CliError;
use super::args::{AclCommand, CertsArgs, RuleArgs};
use super::output::print_lines;
use crate::dev::certs::Authority;
use nodes::list_from_any_node;
use quorate_client::Client;
use quorate_format::wall_clock::unix_secs;
use quorate_net::access::{exactly, list_rules};
use quorate_security::{Change, Files, Pattern, Rule, SecurityError, change_file, parse_rules};
use quorate_wire::create_acls::CreateAclsRequest;
use quorate_wire::delete_acls::DeleteAclsRequest;
use std::path::Path;

/// The maximum number of ACL rules per request.
const RULES_PER_REQUEST: usize = 1_000;

fn apply_change_to_file(path: &Path, change: &Change) -> Result<(), CliError> {
    change_file(path, change)?;
    print_lines(&[format!("changed {}", path.display())])
}

fn entry_not_found_error(entry: &str) -> CliError {
    SecurityError::new(format!("check the spelling: the log has no {entry}")).into()
}

/// Runs `quorate acl`, which adds, removes or lists ACL rules.
pub(super) fn run_acl_command(command: &AclCommand) -> Result<(), CliError> {
    match command {
        AclCommand::Add(args) => {
            let rules = all_rules(args);
            rules.iter().try_for_each(Rule::check_has_effect)?;
            rules.iter().try_for_each(check_denies_no_list)?;
            match &args.place.file {
                Some(path) => apply_change_to_file(path, &Change::Rules(rules, Vec::new())),
                None => log::commit_change(&args.place.bootstrap, async |client| {
                    add_rules(client, &rules).await
                }),
            }
        }
        AclCommand::Remove(args) => {
            let rules = all_rules(args);
            match &args.place.file {
                Some(path) => apply_change_to_file(path, &Change::Rules(Vec::new(), rules)),
                None => log::commit_change(&args.place.bootstrap, async |client| {
                    remove_rules(client, &rules).await
                }),
            }
        }
        AclCommand::List(place) => print_lines(&match &place.file {
            Some(path) => {
                let rules = parse_rules(&Files::default().text(path)?);
                let rules = rules.map_err(|error| error.at(path.display()))?;
                rules.iter().map(ToString::to_string).collect()
            }
            None => list_from_any_node(&place.bootstrap, &list_rules())?,
        }),
    }
}

/// Refuses a deny rule whose resource looks like a list, because it would deny none of its parts.
fn check_denies_no_list(rule: &Rule) -> Result<(), SecurityError> {
    match &rule.pattern {
        Pattern::Keys(name) | Pattern::Group(name) | Pattern::GroupPrefix(name)
            if rule.is_deny && name.contains(',') =>
        {
            Err(SecurityError::new(format!(
                "an ACL names one resource, so `{rule}` would deny none of those that it lists. \
                 Add an ACL for each"
            )))
        }
        _ => Ok(()),
    }
}

fn all_rules(args: &RuleArgs) -> Vec<Rule> {
    args.rules.iter().flat_map(|text| text.0.clone()).collect()
}

async fn add_rules(client: &mut Client, rules: &[Rule]) -> Result<(), CliError> {
    for part in rules.chunks(RULES_PER_REQUEST) {
        let request = CreateAclsRequest {
            creations: part.iter().map(Rule::to_wire).collect(),
            from_command: true,
            ..Default::default()
        };
        client.create_acls(request).await.inspect_err(|_| {
            if rules.len() > 1 {
                tracing::warn!("an ACL was refused. `quorate acl list` shows which others exist");
            }
        })?;
    }
    Ok(())
}

async fn remove_rules(client: &mut Client, rules: &[Rule]) -> Result<(), CliError> {
    let mut unknown = None;
    for part in rules.chunks(RULES_PER_REQUEST) {
        let request = DeleteAclsRequest {
            filters: part.iter().map(|rule| exactly(&rule.to_wire())).collect(),
            from_command: true,
            ..Default::default()
        };
        if let Some(at) = client.delete_acls(request).await? {
            unknown = unknown.or(part.get(at));
        }
    }
    let others = match rules.len() {
        1 => "",
        _ => ". The rules that it had are removed",
    };
    unknown.map_or(Ok(()), |rule| {
        Err(entry_not_found_error(&format!("rule `{rule}`{others}")))
    })
}

/// Runs `quorate certs`, which issues node and client certificates and creates a CA if necessary.
pub(super) fn run_certs_command(args: &CertsArgs) -> Result<(), CliError> {
    let authority = Authority::open(&args.dir, unix_secs())?;
    let mut lines = vec![format!(
        "{} is what nodes and clients trust",
        authority.path().display()
    )];
    for node in &args.node {
        let hosts: Vec<String> = node.split(',').map(|host| host.trim().to_owned()).collect();
        let path = authority.issue(&hosts[0], &hosts, args.days)?;
        lines.push(format!("{} is for node {}", path.display(), hosts[0]));
    }
    for client in &args.client {
        let path = authority.issue(client, &[], args.days)?;
        lines.push(format!("{} is for client {client}", path.display()));
    }
    print_lines(&lines)
}
