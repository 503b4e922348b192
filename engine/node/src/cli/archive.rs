//! `quorate archive`: a continuous backup, and the restore of any of its moments.

mod increment;
mod replacement;
mod scratch;
mod update;
mod verify;

use super::args::{ArchiveCommand, MomentArgs};
use super::error::Failure;
use super::output::print_lines;
use quorate_archive::{Catalog, RestorePlan, format_time};
use quorate_security::BackupAccessSummary;
use quorate_storage::BackupMetadata;
use std::path::Path;

pub(super) fn run(command: &ArchiveCommand) -> Result<(), Failure> {
    match command {
        ArchiveCommand::Update(args) => Ok(update::run(args)?),
        ArchiveCommand::Verify { dir, json } => verify::run(dir, *json),
        ArchiveCommand::Restore {
            moment,
            file,
            old_users,
            users_of_chain,
        } => restore(moment, file, *old_users, *users_of_chain),
        ArchiveCommand::Open { moment, json } => scratch::run(moment, *json),
    }
}

fn restore(
    args: &MomentArgs,
    file: &Path,
    has_old_users: bool,
    users_chain: Option<u32>,
) -> Result<(), Failure> {
    if file.exists() {
        let text = format!(
            "{} exists. Choose a name that is not in use",
            file.display()
        );
        return Err(Failure::Refused(text));
    }
    let catalog = Catalog::read(&args.dir, false)?;
    let mut plan = catalog.plan(args.moment(), args.chain)?;
    let users_run = (!has_old_users).then(|| catalog.use_newest_users(&mut plan, users_chain));
    let users_run = users_run.transpose()?;
    plan.write(file)?;
    let mut lines = vec![format!("{}: {}", file.display(), plan.describe())];
    lines.extend(describe_users(&plan, users_run.map(|run| run.ended_ms)));
    if let Some(machine) = &plan.metadata.state.state_machine {
        lines.push(format!(
            "the state of {:?} is that of the moment, including any logins that it keeps itself. \
             For quorate-etcd, `quorate-etcd extract` keeps later revocations",
            machine.name
        ));
    }
    Ok(print_lines(&lines)?)
}

/// Returns whether `metadata` is that of a secured quorum, but without its users and ACLs.
fn lacks_users(metadata: &BackupMetadata) -> bool {
    let tables = metadata.state.access_tables.as_deref();
    let access = BackupAccessSummary::from_tables(tables);
    let is_secured = tables.is_some() || metadata.access_control_flags != 0;
    is_secured && (!access.is_stored_in_log || access.is_omitted_from_backup)
}

/// Says which logins a restore brings back. `newest_ms` is the time of the run that they are from,
/// unless they are those of the moment.
fn describe_users(plan: &RestorePlan, newest_ms: Option<i64>) -> Option<String> {
    let tables = plan.metadata.state.access_tables.as_deref();
    let access = BackupAccessSummary::from_tables(tables);
    if !access.is_stored_in_log || access.is_omitted_from_backup {
        return lacks_users(&plan.metadata).then(|| "users and rules: not in this file".to_owned());
    }
    let counts = format!(
        "{} users, {} rules",
        access.user_names.len(),
        access.rule_count
    );
    Some(match newest_ms {
        Some(time_ms) => format!(
            "users and rules: {counts}, as of {}. Repeat any later removal or password change",
            format_time(time_ms)
        ),
        None => format!(
            "users and rules: {counts}, as of that moment. Any of these logins that was revoked \
             since works again: {}",
            access.user_names.join(", ")
        ),
    })
}
