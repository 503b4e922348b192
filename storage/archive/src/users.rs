//! Chooses the users of a restored moment, so that a revoked login does not return.

use crate::catalog::{Catalog, Chain};
use crate::error::ArchiveError;
use crate::manifest::Manifest;
use crate::restore::RestorePlan;

impl Catalog {
    /// Gives `plan` the users, the ACLs and the protection of the newest run, and returns that run.
    /// A login that was revoked after the moment then stays revoked. If `chosen_chain` is given,
    /// the later chains do not count.
    ///
    /// The moment never loses protection. If the quorum was opened or replaced by an open one
    /// later, the users are those of the last run that had any.
    ///
    /// # Errors
    /// Fails if the quorum has users, and a bad file may have their newest state. Unless a chain
    /// is chosen, it also fails if a restore or a rollback has replaced them since the moment.
    pub fn use_newest_users<'a>(
        &'a self,
        plan: &mut RestorePlan<'a>,
        chosen_chain: Option<u32>,
    ) -> Result<&'a Manifest, ArchiveError> {
        let chains = self.chains_for_users(plan.last_run().chain, chosen_chain)?;
        let runs = (chains.iter()).flat_map(|chain| chain.runs.iter().chain(&chain.later_runs));
        let (mut users_run, mut fault) = (plan.last_run(), None);
        let had_users = plan.metadata.state.access_tables.is_some();
        for run in runs.rev() {
            match self.read_metadata(run) {
                Ok(open) if had_users && open.state.access_tables.is_none() => {}
                Ok(newest) => {
                    plan.metadata.state.access_tables = newest.state.access_tables;
                    plan.metadata.access_control_flags |= newest.access_control_flags;
                    users_run = run;
                    break;
                }
                Err(error) => fault = Some(error),
            }
        }
        let fault = (fault.as_ref()).or_else(|| first_fault_after(chains, users_run));
        if let Some(fault) = fault.filter(|_| plan.metadata.state.access_tables.is_some()) {
            return Err(fault.hides_newest_users());
        }
        if chosen_chain.is_none() && plan.metadata.state.access_tables.is_some() {
            let count = chains.partition_point(|chain| chain.number <= users_run.chain);
            check_users_continue(&chains[..count], |runs| {
                let metadata = self.read_metadata(&runs[runs.len() - 1])?;
                // A quorum whose users are in files has protection, but no tables.
                let tables = metadata.state.access_tables;
                let is_secured = tables.is_some() || metadata.access_control_flags != 0;
                Ok::<_, ArchiveError>(is_secured.then_some(tables))
            })?;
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

/// Returns the fault of the first bad file in `chains` that is newer than `run`, if there is one.
#[must_use]
pub fn first_fault_after<'a>(chains: &'a [Chain], run: &Manifest) -> Option<&'a ArchiveError> {
    let mut faults = chains.iter().flat_map(|chain| &chain.faults);
    let newer = faults.find(|(path, _)| **path > run.path());
    newer.map(|(_, fault)| fault)
}

/// Checks that each restore or rollback within `chains` has kept the users. Otherwise either side
/// may have a login that the other one has revoked, or has never had.
///
/// `users_after` returns the users after the first runs of a chain, or `None` if it is open.
///
/// # Errors
/// Fails if the users may have changed in that way, or if `users_after` fails.
pub fn check_users_continue<Users: PartialEq, Error: From<ArchiveError>>(
    chains: &[Chain],
    users_after: impl Fn(&[Manifest]) -> Result<Option<Users>, Error>,
) -> Result<(), Error> {
    let readable = Vec::from_iter(chains.iter().filter(|chain| !chain.runs.is_empty()));
    for (old, new) in readable.iter().zip(readable.iter().skip(1)) {
        if old.runs[0].timeline == new.runs[0].timeline {
            continue;
        }
        let Some(old_users) = users_after(&old.runs)? else {
            continue;
        };
        let may_hide_a_change = |chain: &Chain| {
            (old.number..new.number).contains(&chain.number) && !chain.faults.is_empty()
        };
        if chains.iter().any(may_hide_a_change) || users_after(&new.runs[..1])? != Some(old_users) {
            return Err(replaced_users_error(old.number, new.number, chains).into());
        }
    }
    Ok(())
}

fn replaced_users_error(old: u32, new: u32, chains: &[Chain]) -> ArchiveError {
    let newest = chains[chains.len() - 1].number;
    ArchiveError::Refused(format!(
        "the quorum was restored or rolled back between the chains {old} and {new}, which may have \
         brought back a revoked login, or the users of another cluster. Choose the users with \
         --users-of-chain {old} for the last ones before that, or --users-of-chain {newest} for \
         the newest ones"
    ))
}
