//! `quorate user`, `quorate acl`, `quorate security` and `quorate certs`.
//!
//! A change to users or ACL rules has one of three destinations. With `--file`, it edits that local
//! file. If the quorum stores them in its log, the leader commits the change (`log`). Otherwise the
//! command updates the files of every node (`files`).

mod copy;
mod files;
mod log;
mod nodes;

use super::CliError;
use super::args::{AclCommand, CertsArgs, RuleArgs, UserArgs, UserCommand};
use super::output::print_lines;
use crate::dev::certs::Authority;
pub(super) use copy::copy_user_and_acl_files;
pub(super) use log::migrate_files_to_log;
use nodes::list_from_any_node;
use quorate_client::Client;
use quorate_format::wall_clock::unix_secs;
use quorate_net::access::{exactly, list_rules, list_users, listed_user};
use quorate_properties::decode_text;
use quorate_security::change::user_changes_from_request;
use quorate_security::{
    Change, Credential, Files, Hash, ITERATIONS, Rule, SecurityError, Users, change_file,
    parse_rules, random,
};
use quorate_wire::ApiRequest;
use quorate_wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramDeletion, ScramUpsertion,
};
use quorate_wire::create_acls::CreateAclsRequest;
use quorate_wire::delete_acls::DeleteAclsRequest;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use std::collections::BTreeMap;
use std::io::{self, BufRead, IsTerminal, Write};
use std::path::Path;

/// The maximum number of ACL rules per request when they are stored in the log.
const RULES_PER_REQUEST: usize = 1_000;

/// Runs `quorate user`, which adds, removes or lists SCRAM users.
pub(super) fn run_user_command(command: &UserCommand) -> Result<(), CliError> {
    let mut request = AlterUserScramCredentialsRequest::default();
    match command {
        UserCommand::Add(args) => {
            let password = read_password()?;
            let upsertion = |hash: Hash| {
                let salt = random::<20>();
                ScramUpsertion {
                    name: args.name.clone(),
                    mechanism: hash.code(),
                    iterations: ITERATIONS.cast_signed(),
                    salt: Some(salt.to_vec().into()),
                    salted_password: Some(hash.salted(&password, &salt, ITERATIONS).into()),
                }
            };
            request.upsertions = Hash::ALL.map(upsertion).to_vec();
            change_user(args, request)
        }
        UserCommand::Remove(args) => {
            let deletion = |hash: Hash| ScramDeletion {
                name: args.name.clone(),
                mechanism: hash.code(),
            };
            request.deletions = Hash::ALL.map(deletion).to_vec();
            change_user(args, request)
        }
        UserCommand::List(place) => print_lines(&match &place.file {
            Some(path) => {
                let users = Users::parse(&Files::default().text(path)?);
                let users = users.map_err(|error| error.at(path.display()))?;
                let line = |(name, of_user): (&str, &BTreeMap<Hash, Credential>)| {
                    listed_user(name, of_user.keys().copied())
                };
                users.iter().map(line).collect()
            }
            None => list_from_any_node(&place.bootstrap, &list_users())?.lines,
        }),
    }
}

fn apply_change_to_file(path: &Path, change: &Change) -> Result<(), CliError> {
    change_file(path, change)?;
    print_lines(&[format!("changed {}", path.display())])
}

fn entry_not_found_error(entry: &str) -> CliError {
    SecurityError::new(format!("check the spelling: the log has no {entry}")).into()
}

fn change_user(
    args: &UserArgs,
    mut request: AlterUserScramCredentialsRequest,
) -> Result<(), CliError> {
    let change = Change::Users(user_changes_from_request(&request)?);
    let bootstrap = &args.place.bootstrap;
    if let Some(path) = &args.place.file {
        return apply_change_to_file(path, &change);
    }
    let for_files = ApiRequest::from(AlterUserScramCredentialsRequest {
        for_this_node: true,
        ..request.clone()
    });
    if !log::fetch_access_status(bootstrap)?.is_in_log {
        return files::apply_change_to_all_nodes(bootstrap, &change, &for_files);
    }
    request.from_command = true;
    let commit = async |client: &mut Client| {
        if client.alter_user(request).await? {
            Ok(())
        } else {
            Err(entry_not_found_error(&format!("user {:?}", args.name)))
        }
    };
    log::commit_change(bootstrap, commit)
}

/// Runs `quorate acl`, which adds, removes or lists ACL rules.
pub(super) fn run_acl_command(command: &AclCommand) -> Result<(), CliError> {
    match command {
        AclCommand::Add(args) => change_acl_rules(args, true),
        AclCommand::Remove(args) => change_acl_rules(args, false),
        AclCommand::List(place) => print_lines(&match &place.file {
            Some(path) => {
                let rules = parse_rules(&Files::default().text(path)?);
                let rules = rules.map_err(|error| error.at(path.display()))?;
                rules.iter().map(ToString::to_string).collect()
            }
            None => list_from_any_node(&place.bootstrap, &list_rules())?.lines,
        }),
    }
}

fn create_acls_request(rules: &[Rule], is_for_files: bool) -> CreateAclsRequest {
    CreateAclsRequest {
        creations: rules.iter().map(Rule::to_wire).collect(),
        for_this_node: is_for_files,
        from_command: !is_for_files,
        ..Default::default()
    }
}

fn delete_acls_request(rules: &[Rule], is_for_files: bool) -> DeleteAclsRequest {
    DeleteAclsRequest {
        filters: rules.iter().map(|rule| exactly(&rule.to_wire())).collect(),
        for_this_node: is_for_files,
        from_command: !is_for_files,
        ..Default::default()
    }
}

fn warn_of_partially_added_acls(count: usize) {
    if count > 1 {
        tracing::warn!("some of the ACLs may have been added. `quorate acl list` shows them");
    }
}

fn change_acl_rules(args: &RuleArgs, adds: bool) -> Result<(), CliError> {
    let rules: Vec<Rule> = args.rules.iter().flat_map(|text| text.0.clone()).collect();
    let bootstrap = &args.place.bootstrap;
    let change = if adds {
        Change::Rules(rules.clone(), Vec::new())
    } else {
        Change::Rules(Vec::new(), rules.clone())
    };
    if let Some(path) = &args.place.file {
        return apply_change_to_file(path, &change);
    }
    let for_files = if adds {
        ApiRequest::from(create_acls_request(&rules, true))
    } else {
        delete_acls_request(&rules, true).into()
    };
    let status = log::fetch_access_status(bootstrap)?;
    if !status.is_in_log {
        return files::apply_change_to_all_nodes(bootstrap, &change, &for_files);
    }
    if !status.has_authorizer {
        tracing::warn!("ACLs take effect only if authorizer.class.name is set on the nodes");
    }
    let commit = async |client: &mut Client| {
        let others = match rules.len() {
            1 => "",
            _ => ". The rules that it had are removed",
        };
        let mut unknown = None;
        for part in rules.chunks(RULES_PER_REQUEST) {
            if adds {
                let added = client.create_acls(create_acls_request(part, false)).await;
                added.inspect_err(|_| warn_of_partially_added_acls(rules.len()))?;
            } else if let Some(at) = client.delete_acls(delete_acls_request(part, false)).await? {
                unknown = unknown.or(part.get(at));
            }
        }
        unknown.map_or(Ok(()), |rule| {
            Err(entry_not_found_error(&format!("rule `{rule}`{others}")))
        })
    };
    log::commit_change(bootstrap, commit)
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

/// Reads until a line has ended, and keeps the bytes that arrive with its end. `read_until` would
/// cut a character of UTF-16 in half.
fn read_past_first_line(mut input: impl BufRead) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    loop {
        let chunk = input.fill_buf()?;
        bytes.extend_from_slice(chunk);
        if chunk.is_empty() || chunk.contains(&b'\n') {
            return Ok(bytes);
        }
        let length = chunk.len();
        input.consume(length);
    }
}

/// Reads a password from one line of standard input, with echo disabled on a terminal.
fn read_password() -> Result<String, CliError> {
    let input = io::stdin();
    let shown = input.is_terminal().then(|| tcgetattr(&input)).transpose();
    let shown = shown.map_err(io::Error::from)?;
    if let Some(shown) = &shown {
        let mut hidden = shown.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        tcsetattr(&input, OptionalActions::Now, &hidden).map_err(io::Error::from)?;
        write!(io::stderr(), "password: ")?;
    }
    let read = read_past_first_line(input.lock());
    if let Some(shown) = &shown {
        tcsetattr(&input, OptionalActions::Now, shown).map_err(io::Error::from)?;
        writeln!(io::stderr())?;
    }
    let first_line = |text: &str| {
        text.split(['\r', '\n'])
            .next()
            .unwrap_or_default()
            .to_owned()
    };
    let text = decode_text(&read?, |text| vec![(1, first_line(text))])?;
    let password = first_line(&text);
    if password.is_empty() {
        Err(CliError::NoPassword)
    } else if password.trim() != password {
        Err(CliError::PaddedPassword)
    } else {
        Ok(password)
    }
}
