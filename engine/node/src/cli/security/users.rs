//! `quorate user`, which adds, removes and lists the users that log in with SCRAM.

use super::client_files::{CLIENT_FILE_NAME, LIBRDKAFKA_FILE_NAME, PendingClientFiles};
use super::nodes::list_from_any_node;
use super::password::{generate_password, read_password};
use super::{add_rules, apply_change_to_file, entry_not_found_error, log, user_rules};
use crate::cli::CliError;
use crate::cli::args::{AddUserArgs, UserArgs, UserCommand};
use crate::cli::connect::client_security;
use crate::cli::output::print_lines;
use quorate_client::Client;
use quorate_net::access::{list_users, listed_user};
use quorate_properties::with_home;
use quorate_security::change::user_changes_from_request;
use quorate_security::principal::Principal;
use quorate_security::{
    Change, Credential, Files, Hash, ITERATIONS, Pattern, Rule, SecurityError, Users, random,
};
use quorate_wire::ListenerKind;
use quorate_wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramDeletion, ScramUpsertion,
};
use quorate_wire::right::Operation;
use std::collections::BTreeMap;
use std::path::Path;

pub(in crate::cli) fn run_user_command(command: &UserCommand) -> Result<(), CliError> {
    match command {
        UserCommand::Add(args) => add_user(args),
        UserCommand::Remove(args) => {
            let deletion = |hash: Hash| ScramDeletion {
                name: args.name.clone(),
                mechanism: hash.code(),
            };
            let request = AlterUserScramCredentialsRequest {
                deletions: Hash::ALL.map(deletion).to_vec(),
                ..Default::default()
            };
            change_user(args, request, &[])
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
            None => list_from_any_node(&place.bootstrap, &[list_users()])?,
        }),
    }
}

fn add_user(args: &AddUserArgs) -> Result<(), CliError> {
    let rules = requested_rules(args)?;
    let Some(dir) = &args.save else {
        return set_password(&args.user, &read_password()?, &rules);
    };
    if !args.replace {
        check_nothing_is_replaced(&args.user, &with_home(dir))?;
    }
    let password = generate_password();
    let (addresses, kind) = args.user.place.bootstrap.addresses()?;
    let servers = Vec::from_iter(addresses.0.iter().map(ToString::to_string)).join(",");
    let servers = (kind == ListenerKind::Client).then_some(&*servers);
    // The files come first, so that a directory without space cannot lose a valid password.
    let login = (&*args.user.name, &*password);
    let files = PendingClientFiles::write(&with_home(dir), login, servers, &client_security())?;
    set_password(&args.user, &password, &rules)?;
    files.publish()?;
    let [client, librdkafka] = [CLIENT_FILE_NAME, LIBRDKAFKA_FILE_NAME].map(|it| dir.join(it));
    print_lines(&[
        format!(
            "{} is for --command-config, Rust and Java",
            client.display()
        ),
        format!("{} is for clients on librdkafka", librdkafka.display()),
    ])
}

/// Adds the user or changes its password, and reviews the ACLs that it then has.
fn set_password(user: &UserArgs, password: &str, rules: &[Rule]) -> Result<(), CliError> {
    change_user(user, set_password_request(&user.name, password), rules)?;
    user_rules::warn_of_other_rights(user, rules);
    Ok(())
}

/// Fails if a generated password would lock out running clients, or overwrite saved files.
fn check_nothing_is_replaced(user: &UserArgs, dir: &Path) -> Result<(), CliError> {
    let listed = list_from_any_node(&user.place.bootstrap, &[list_users()])?;
    let start = listed_user(&user.name, [].into_iter());
    let why = if listed.iter().any(|line| line.starts_with(&start)) {
        format!(
            "the user {:?} exists, and a new password would lock its clients out. Change its keys \
             with `quorate acl`",
            user.name
        )
    } else if dir.join(CLIENT_FILE_NAME).exists() {
        format!(
            "{} has the files of a user. Name another directory",
            dir.display()
        )
    } else {
        return Ok(());
    };
    Err(SecurityError::new(format!("{why}, or add --replace")).into())
}

/// Returns the ACLs that `--keys`, `--read-keys` and `--backup` stand for.
fn requested_rules(args: &AddUserArgs) -> Result<Vec<Rule>, SecurityError> {
    use Operation::{Alter, Describe, DescribeConfigs, Read, Write};
    let topic = Pattern::Topic("*".to_owned());
    let mut grants = Vec::new();
    grants.extend(
        args.keys
            .iter()
            .flat_map(|keys| [(Read, keys), (Write, keys)]),
    );
    grants.extend(args.read_keys.iter().map(|keys| (Read, keys)));
    if args.backup {
        grants.extend([(Read, &topic), (DescribeConfigs, &topic)]);
        grants.extend([(Describe, &Pattern::Cluster), (Alter, &Pattern::Cluster)]);
    }
    if args.user.name == "*" && !grants.is_empty() {
        return Err(SecurityError::new(
            "in an ACL, the name * means all users. Choose another name",
        ));
    }
    let rule = |(operation, pattern): (Operation, &Pattern)| Rule {
        is_deny: false,
        operation,
        pattern: pattern.clone(),
        host: None,
        principal: Principal::from_user_name(&args.user.name).name,
    };
    Ok(grants.into_iter().map(rule).collect())
}

fn set_password_request(name: &str, password: &str) -> AlterUserScramCredentialsRequest {
    let upsertion = |hash: Hash| {
        let salt = random::<20>();
        ScramUpsertion {
            name: name.to_owned(),
            mechanism: hash.code(),
            iterations: ITERATIONS.cast_signed(),
            salt: Some(salt.to_vec().into()),
            salted_password: Some(hash.salted(password, &salt, ITERATIONS).into()),
        }
    };
    AlterUserScramCredentialsRequest {
        upsertions: Hash::ALL.map(upsertion).to_vec(),
        ..Default::default()
    }
}

/// Sends `request`, after adding the user's `rules`. A refused rule then leaves the password as is.
fn change_user(
    args: &UserArgs,
    mut request: AlterUserScramCredentialsRequest,
    rules: &[Rule],
) -> Result<(), CliError> {
    let change = Change::Users(user_changes_from_request(&request)?);
    if let Some(path) = &args.place.file {
        return apply_change_to_file(path, &change);
    }
    request.from_command = true;
    let commit = async |client: &mut Client| {
        add_rules(client, rules).await?;
        if client.alter_user(request).await? {
            Ok(())
        } else {
            Err(entry_not_found_error(&format!("user {:?}", args.name)))
        }
    };
    log::commit_change(&args.place.bootstrap, commit)
}
