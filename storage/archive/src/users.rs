//! Chooses the users of a restored moment, so that a revoked login does not return.

use crate::catalog::Catalog;
use crate::chains::Chain;
use crate::error::ArchiveError;
use crate::manifest::Manifest;
use crate::restore::RestorePlan;
use crate::time::format_time;
use quorate_storage::BackupMetadata;

/// The number of differences that a refusal names.
const NAMED_DIFFERENCES_MAX: usize = 10;

/// Returns whether `metadata` is that of a secured quorum. One whose users are in files has
/// protection, but no tables.
#[must_use]
pub fn is_secured(metadata: &BackupMetadata) -> bool {
    metadata.state.access_tables.is_some() || metadata.access_control_flags != 0
}

impl Catalog {
    /// Gives `plan` the users, the ACLs and the protection of the newest run, and returns that run.
    /// A login that was revoked after the moment then stays revoked. If `chosen_chain` is given,
    /// the later chains do not count.
    ///
    /// The moment never loses protection. If the quorum was opened or replaced by an open one
    /// later, the users are those of the last run that had any.
    ///
    /// `omits_users` recognizes the metadata of a run whose login could not read the users.
    ///
    /// # Errors
    /// Fails if the quorum has users, and a bad file may have their newest state. Unless a chain is
    /// chosen, also fails if only older runs have the users, because the newer ones omit them.
    pub fn use_newest_users<'a>(
        &'a self,
        plan: &mut RestorePlan<'a>,
        chosen_chain: Option<u32>,
        omits_users: impl Fn(&BackupMetadata) -> bool,
    ) -> Result<&'a Manifest, ArchiveError> {
        let chains = self.chains_for_users(plan.last_run().chain, chosen_chain)?;
        let mut runs = Vec::from_iter(chains.iter().flat_map(Chain::readable_runs).rev());
        runs.dedup_by_key(|run| run.metadata_link());
        let had_users = plan.metadata.state.access_tables.is_some();
        // This avoids reading every file of an archive whose login has never had the permission.
        let never_got_users = omits_users(&plan.metadata)
            && (self.read_metadata(&plan.runs[0])).is_ok_and(|base| omits_users(&base));
        let (mut newest, mut omitting, mut fault) = (None, None, None);
        for run in runs {
            match self.read_metadata(run) {
                Ok(open) if had_users && open.state.access_tables.is_none() => {}
                Ok(metadata) if omits_users(&metadata) && !never_got_users => {
                    omitting = omitting.or(Some((run, metadata)));
                }
                Ok(metadata) => {
                    newest = Some((run, metadata));
                    break;
                }
                Err(error @ ArchiveError::BadFile { .. }) => fault = Some(error),
                Err(error) => return Err(error),
            }
        }
        let has_users =
            |(_, metadata): &(_, BackupMetadata)| metadata.state.access_tables.is_some();
        if let Some((_, metadata)) = &omitting {
            plan.metadata.access_control_flags |= metadata.access_control_flags;
            newest = newest.filter(has_users);
            if let (Some((run, _)), None) = (&newest, chosen_chain) {
                return Err(omitted_users_error(run));
            }
        }
        let mut users_run = plan.last_run();
        if let Some((run, metadata)) = newest.or(omitting) {
            plan.metadata.state.access_tables = metadata.state.access_tables;
            plan.metadata.access_control_flags |= metadata.access_control_flags;
            users_run = run;
        }
        let fault = (fault.as_ref()).or_else(|| first_fault_after(chains, users_run));
        if let Some(fault) = fault.filter(|_| plan.metadata.state.access_tables.is_some()) {
            return Err(fault.hides_newest_users());
        }
        Ok(users_run)
    }

    /// Returns the chains from that of the moment to the chosen or the newest one.
    ///
    /// # Errors
    /// Fails if the chosen chain does not exist, or is older than the moment.
    pub fn chains_for_users(
        &self,
        moment_chain: u32,
        chosen_chain: Option<u32>,
    ) -> Result<&[Chain], ArchiveError> {
        let last = self.selected_chains(chosen_chain)?[0].number;
        if last < moment_chain {
            return Err(ArchiveError::Refused(format!(
                "chain {last} is older than the moment. Give --users-of-chain {moment_chain} or a \
                 later chain"
            )));
        }
        let chains = &self.chains;
        let start = chains.partition_point(|chain| chain.number < moment_chain);
        Ok(&chains[start..chains.partition_point(|chain| chain.number <= last)])
    }
}

fn omitted_users_error(last_with_users: &Manifest) -> ArchiveError {
    ArchiveError::Refused(format!(
        "the runs after {} lack the users and ACLs, because the archiver's login has lost ALTER on \
         the cluster. Give it that permission and run `quorate archive update`, or pass \
         --users-of-chain {} for the users of that time, including any that were revoked since",
        format_time(last_with_users.ended_ms),
        last_with_users.chain
    ))
}

/// Returns the fault of the first bad file in `chains` that is newer than `run`, if there is one.
#[must_use]
pub fn first_fault_after<'a>(chains: &'a [Chain], run: &Manifest) -> Option<&'a ArchiveError> {
    let mut faults = chains.iter().flat_map(|chain| &chain.faults);
    let newer = faults.find(|(path, _)| **path > run.path());
    newer.map(|(_, fault)| fault)
}

/// Checks that no restore or rollback within `chains` has added access. A login or a permission
/// that comes with one may have been revoked before, or may belong to another cluster.
///
/// `added_access` gets the runs of a chain and the base of the next one, and describes what only
/// the base admits.
///
/// # Errors
/// Fails if access may have been added in that way, or if `added_access` fails.
pub fn check_users_continue<Error: From<ArchiveError>>(
    chains: &[Chain],
    added_access: impl Fn(&[Manifest], &Manifest) -> Result<Vec<String>, Error>,
) -> Result<(), Error> {
    let readable = Vec::from_iter(chains.iter().filter(|chain| !chain.runs.is_empty()));
    for (old, new) in readable.iter().zip(readable.iter().skip(1)) {
        let base = &new.runs[0];
        let is_replaced = old.runs[0].timeline != base.timeline;
        if !is_replaced && !base.may_follow_rollback {
            continue;
        }
        let mut added = added_access(&old.runs, base)?;
        let may_hide_a_change = |chain: &Chain| {
            (old.number..new.number).contains(&chain.number) && !chain.faults.is_empty()
        };
        if is_replaced && chains.iter().any(may_hide_a_change) {
            added.push("whatever a bad file of the archive has revoked".to_owned());
        }
        if added.is_empty() {
            continue;
        }
        let event = match is_replaced {
            true => "was restored or rolled back",
            false => "may have been rolled back or copied",
        };
        let (old, new, newest) = (old.number, new.number, chains[chains.len() - 1].number);
        let error = ArchiveError::Refused(format!(
            "the quorum {event} between the chains {old} and {new}, and then had more access than \
             before: {}. That may have been revoked, or belong to another cluster. Choose the \
             users with --users-of-chain {old} for the last ones before that, or \
             --users-of-chain {newest} for the newest ones",
            join_first_differences(added)
        ));
        return Err(error.into());
    }
    Ok(())
}

fn join_first_differences(mut differences: Vec<String>) -> String {
    if differences.len() > NAMED_DIFFERENCES_MAX {
        let others = differences.split_off(NAMED_DIFFERENCES_MAX);
        differences.push(format!("and {} more", others.len()));
    }
    differences.join(", ")
}
