//! `quorate archive`: a continuous backup, and the restore of any of its moments.

mod continuity;
mod decision;
mod increment;
mod metrics;
mod moment;
mod prune;
mod replacement;
mod scratch;
mod update;
mod users;
mod verify;

pub(super) use metrics::record_failure;
pub(super) use scratch::ServedMoment;

use super::args::{ArchiveCommand, MomentArgs, StartArchiveArgs};
use super::error::Failure;
use super::output::print_lines;
use moment::{plan_moment, read_catalog};
use quorate_archive::{ChainCheck, is_bucket};
use quorate_runtime::start::restore::BackupWriter;
use std::path::Path;
use std::sync::Arc;
use users::{choose_users, describe_users};

pub(super) fn run(command: &ArchiveCommand) -> Result<(), Failure> {
    match command {
        ArchiveCommand::Update(args) => update::run(args),
        ArchiveCommand::Prune { dir, keep, yes } => Ok(prune::run(dir, *keep, *yes)?),
        ArchiveCommand::Verify {
            dir,
            archive_id,
            json,
        } => verify::run(dir, *archive_id, *json),
        ArchiveCommand::Restore {
            moment,
            file,
            old_users,
            users_of_chain,
        } => restore(moment, file, *old_users, *users_of_chain, &|_, _| Ok(())),
        ArchiveCommand::Open { moment, json } => scratch::run(moment, *json),
    }
}

/// Returns the function that writes the backup of `quorate start --from-archive`, if that flag is
/// set.
pub(super) fn backup_writer_for_start(args: &StartArchiveArgs) -> Option<Arc<BackupWriter>> {
    let archive = args.from_archive.clone()?;
    let args = args.clone();
    Some(Arc::new(move |file: &Path| {
        let moment = args.moment_args(&archive)?;
        let own = (args.own_archive.as_deref()).map(quorate_properties::with_home);
        let check: ChainCheck<'_> = &|catalog, chain| {
            catalog.check_not_replaced(chain, own.as_deref(), args.replace_cluster.as_deref())
        };
        restore(&moment, file, args.old_users, args.users_of_chain, check)
            .map_err(|failure| failure.code_and_message().1)
    }))
}

fn restore(
    args: &MomentArgs,
    file: &Path,
    has_old_users: bool,
    users_chain: Option<u32>,
    check: ChainCheck<'_>,
) -> Result<(), Failure> {
    if is_bucket(file) {
        let text = "the backup cannot be written to a bucket. Name a local file";
        return Err(Failure::Refused(text.to_owned()));
    }
    if file.exists() {
        let text = format!(
            "{} exists. Choose a name that is not in use",
            file.display()
        );
        return Err(Failure::Refused(text));
    }
    let catalog = read_catalog(args)?;
    let mut plan = plan_moment(&catalog, args)?;
    check(&catalog, plan.last_run().chain)?;
    let users_run = (!has_old_users).then(|| choose_users(&catalog, &mut plan, users_chain));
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
