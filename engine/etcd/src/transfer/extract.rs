//! The `extract` subcommand, which turns one moment of an archive into a snapshot file of etcd.
//!
//! An archive knows offsets and times, but no revisions. So the command replays the chains into a
//! store, newest first, until one passes through the revision.

use super::restore::{describe_auth, describe_store};
use crate::start::directory;
use crate::state::auth::Auth;
use crate::state::backup;
use crate::state::machine::EtcdStateMachine;
use crate::state::store::Store;
use clap::Args;
use quorate_archive::{
    ArchiveError, Catalog, ChainCheck, Manifest, Moment, RestorePlan, check_users_continue,
    first_fault_after, format_time, parse_time,
};
use quorate_engine::StateMachine;
use quorate_engine::internal::replay_backup;
use std::error::Error;
use std::io::BufWriter;
use std::path::{Path, PathBuf, absolute};
use std::slice;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

#[derive(Args)]
pub struct ExtractArgs {
    /// Directory of the archive, or s3://BUCKET/PREFIX
    archive: PathBuf,
    /// The snapshot file to create
    file: PathBuf,
    /// Select the store at this revision
    #[arg(long, group = "moment", value_parser = clap::value_parser!(i64).range(1..))]
    revision: Option<i64>,
    /// Select the last run that had ended by this time, such as '2027-01-31 14:05' or '10m ago'
    #[arg(long, group = "moment", value_parser = parse_time)]
    time: Option<i64>,
    /// Select the store before the command at this offset of the log
    #[arg(long, group = "moment", value_name = "OFFSET")]
    #[arg(value_parser = clap::value_parser!(i64).range(0..))]
    before_offset: Option<i64>,
    /// Use only this chain, if a restore or a rollback has used the revision twice
    #[arg(long, value_name = "NUMBER")]
    chain: Option<u32>,
    /// Read this earlier archive in the same place, instead of the newest one
    #[arg(long, value_name = "ID")]
    archive_id: Option<i64>,
    /// Keep the users and roles of that moment, including those that were removed since. The
    /// default is those of the archive's newest run
    #[arg(long)]
    old_users: bool,
    /// Keep the last users and roles of this chain, if a later restore may have added access
    #[arg(long, value_name = "NUMBER", conflicts_with = "old_users")]
    users_of_chain: Option<u32>,
}

/// An archive, and a file for the backups that are replayed from it.
struct Replayer {
    catalog: Catalog,
    scratch_file: PathBuf,
}

pub fn extract(args: &ExtractArgs, check: ChainCheck<'_>) -> Result<()> {
    let file = &args.file;
    if file.exists() {
        return Err(format!(
            "{} exists. Choose a name that is not in use",
            file.display()
        )
        .into());
    }
    let scratch = absolute(file).and_then(|file| tempfile::tempdir_in(file.with_file_name(".")));
    let scratch = scratch.map_err(|error| format!("cannot write {}: {error}", file.display()))?;
    let (store, users) = match select_store(args, scratch.path(), false, check) {
        // The search for a revision or for the users may have read more than the moment needs.
        Err(error) if is_bad_file(&*error) => {
            eprintln!("warning: a file is damaged, so all files are checked first");
            select_store(args, scratch.path(), true, check)?
        }
        selected => selected?,
    };
    write_snapshot(&store, file, &users)
}

fn is_bad_file(error: &(dyn Error + 'static)) -> bool {
    matches!(error.downcast_ref(), Some(ArchiveError::BadFile { .. }))
}

/// Returns the store that the flags name, and a description of the time of its users.
fn select_store(
    args: &ExtractArgs,
    scratch: &Path,
    checks_content: bool,
    check: ChainCheck<'_>,
) -> Result<(Store, String)> {
    let replayer = Replayer {
        catalog: Catalog::read_by_id(&args.archive, args.archive_id, checks_content)?,
        scratch_file: scratch.join("backup"),
    };
    if let Some(warning) = replayer.catalog.earlier_archives_warning() {
        eprintln!("warning: {warning}");
    }
    let (chain, mut store) = match args.revision {
        Some(revision) => replayer.store_at_revision(revision, args.chain)?,
        None => {
            let moment = (args.time.map(Moment::Time))
                .or(args.before_offset.map(Moment::BeforeOffset))
                .unwrap_or(Moment::Newest);
            let plan = replayer.catalog.plan(moment, args.chain)?;
            for warning in &plan.warnings {
                eprintln!("warning: {warning}");
            }
            println!("selected {}", plan.describe());
            (plan.last_run().chain, replayer.replay(&plan, i64::MAX)?)
        }
    };
    check(&replayer.catalog, chain)?;
    let users = if args.old_users {
        "that moment, so logins that were revoked since work again".to_owned()
    } else {
        let run = replayer.use_newest_users(&mut store, chain, args.users_of_chain)?;
        let time = format_time(run.ended_ms);
        format!("{time}. Repeat any later removal or password change")
    };
    Ok((store, users))
}

fn write_snapshot(store: &Store, file: &Path, users: &str) -> Result<()> {
    directory::write_atomically(file, |out| backup::write(store, BufWriter::new(out)))?;
    let auth = describe_auth(store);
    println!("{} has {}{auth}", file.display(), describe_store(store));
    if !auth.is_empty() {
        println!("the users and roles are as of {users}");
    }
    Ok(())
}

/// Describes what a cluster may admit with the users and roles `after`, but not with `before`.
fn added_access(before: &Auth, after: &Auth) -> Vec<String> {
    let mut added = Vec::new();
    if before.is_enabled && !after.is_enabled {
        added.push("no authentication".to_owned());
    }
    for user in after.users() {
        let name = &user.name;
        let Ok(old) = before.user(name) else {
            added.push(format!("the user {name:?}"));
            continue;
        };
        if old.hash != user.hash {
            added.push(format!("a password of {name:?}"));
        }
        let roles = user.roles.iter().filter(|role| !old.has_role(role));
        added.extend(roles.map(|role| format!("the role {role:?} of {name:?}")));
    }
    for role in after.roles() {
        let old = before
            .role(&role.name)
            .map_or(&[][..], |old| &old.permissions);
        if role.permissions.iter().any(|one| !old.contains(one)) {
            added.push(format!("a permission of the role {:?}", role.name));
        }
    }
    added
}

impl Replayer {
    /// Replays `plan`, but no further than the first state whose revision has reached `revision`.
    fn replay(&self, plan: &RestorePlan, revision: i64) -> Result<Store> {
        let machine = plan.metadata.state.state_machine.as_ref();
        if machine.is_none_or(|machine| machine.name != EtcdStateMachine::NAME) {
            return Err(
                "the archive is not from quorate-etcd. Use `quorate archive restore`".into(),
            );
        }
        plan.write(&self.scratch_file)?;
        let mut machine = EtcdStateMachine::default();
        let is_done = |machine: &EtcdStateMachine| machine.lock().store.keys.revision >= revision;
        replay_backup(&mut machine, &self.scratch_file, is_done)?;
        let mut store = std::mem::take(&mut machine.lock().store);
        store.cluster.earlier_terms += u64::from(plan.last_run().epoch.unsigned_abs());
        Ok(store)
    }

    fn replay_runs(&self, runs: &[Manifest], revision: i64) -> Result<Store> {
        let end_offset = runs[runs.len() - 1].end_offset;
        self.replay(&self.catalog.plan_runs(runs, end_offset)?, revision)
    }

    /// Returns the number of the chain that has `revision`, and the store at that revision.
    fn store_at_revision(&self, revision: i64, chain: Option<u32>) -> Result<(u32, Store)> {
        let chains = self.catalog.selected_chains(chain)?;
        let mut found: Option<(u32, Store)> = None;
        let mut searched_timeline = None;
        let mut reason = "it is older than the archive".to_owned();
        let mut advice = "If it is newer, run `quorate archive update` first";
        for chain in &chains {
            let timeline = chain.runs.first().map(|base| base.timeline);
            if timeline.is_none() || timeline == searched_timeline {
                continue;
            }
            let store = self.replay_runs(&chain.runs, revision)?;
            let reached = store.keys.revision;
            if reached > revision {
                advice = "A later state may have it in its history: extract that state, restore it \
                          in a scratch cluster, and use `etcdctl get --rev`";
                continue;
            }
            // The older chains of this timeline end at lower revisions.
            searched_timeline = timeline;
            if reached < revision {
                reason = format!("chain {} ends at revision {reached}", chain.number);
            } else if let Some((other, _)) = found.replace((chain.number, store)) {
                return Err(format!(
                    "the chains {} and {other} both have revision {revision}, because the cluster \
                     was restored or rolled back between them. Choose one with --chain",
                    chain.number
                )
                .into());
            }
        }
        if let Some(fault) = chains.iter().find_map(|chain| chain.faults.values().next()) {
            reason = format!("{reason}, and {fault}");
        }
        let error = format!("the archive lacks revision {revision}: {reason}. {advice}");
        Ok(found.ok_or(error)?)
    }

    /// Gives `store` the users and roles of the newest run that can be restored, and returns it.
    /// If `chosen_chain` is given, the later chains do not count.
    fn use_newest_users(
        &self,
        store: &mut Store,
        moment_chain: u32,
        chosen_chain: Option<u32>,
    ) -> Result<&Manifest> {
        let chains = self.catalog.chains_for_users(moment_chain, chosen_chain)?;
        let newest = chains.iter().rfind(|chain| !chain.runs.is_empty());
        let runs = &newest.expect("a moment has been restored").runs;
        let advice = |error: Box<dyn Error>| match is_bad_file(&*error) {
            true => error,
            false => format!("cannot read the newest users: {error}. See --old-users").into(),
        };
        let auth = self.replay_runs(runs, i64::MAX).map_err(advice)?.auth;
        if store.auth.is_enabled && !auth.is_enabled {
            let text = "authentication was on at that moment, but is off in the newest run, so \
                        the file would be unprotected. If a restore has turned it off, name the \
                        chain before that with --users-of-chain. --old-users keeps the users of \
                        the moment, including any that were revoked since";
            return Err(text.into());
        }
        if chosen_chain.is_none() && auth.users().next().is_some() {
            check_users_continue(chains, |runs, base| -> Result<_> {
                let before = self.replay_runs(runs, i64::MAX)?.auth;
                // The first users cannot have been revoked, but may belong to another cluster.
                if before.users().next().is_none() && runs[0].timeline == base.timeline {
                    return Ok(Vec::new());
                }
                let after = self.replay_runs(slice::from_ref(base), i64::MAX)?.auth;
                Ok(added_access(&before, &after))
            })?;
        }
        store.auth = auth;
        let run = &runs[runs.len() - 1];
        match first_fault_after(chains, run) {
            Some(fault) if store.auth.users().count() > 0 => Err(fault.hides_newest_users().into()),
            _ => Ok(run),
        }
    }
}
