//! Chooses, compares and describes the users and ACLs of an archive's runs.

use super::replacement::shares_an_address;
use quorate_archive::{
    ArchiveError, Catalog, Manifest, RestorePlan, UserCoverage, check_users_continue, format_time,
    is_secured,
};
use quorate_security::{BackupAccessSummary, describe_added_access};
use quorate_storage::BackupMetadata;

/// Gives `plan` the users of the newest run, or of `chosen_chain`, and returns that run.
pub(super) fn choose_users<'a>(
    catalog: &'a Catalog,
    plan: &mut RestorePlan<'a>,
    chosen_chain: Option<u32>,
) -> Result<&'a Manifest, ArchiveError> {
    let users_run = catalog.use_newest_users(plan, chosen_chain, omits_users)?;
    if chosen_chain.is_none() && has_users(&plan.metadata) {
        let chains = catalog.chains_for_users(plan.last_run().chain, Some(users_run.chain))?;
        check_users_continue(chains, |runs, base| {
            doubtful_access(catalog, &runs[runs.len() - 1], base)
        })?;
    }
    Ok(users_run)
}

/// Describes the access that a chain's `base` has added since the run `last`, and that may have
/// come from a rollback or from another cluster.
fn doubtful_access(
    catalog: &Catalog,
    last: &Manifest,
    base: &Manifest,
) -> Result<Vec<String>, ArchiveError> {
    let (before, after) = (catalog.read_metadata(last)?, catalog.read_metadata(base)?);
    let is_replaced = last.timeline != base.timeline;
    if is_replaced && !is_secured(&before) && after.state.access_tables.is_some() {
        return Ok(vec!["the users of a secured quorum".to_owned()]);
    }
    let mut added = added_access(&before, &after);
    let earlier_chains = || {
        catalog
            .chains
            .iter()
            .filter(|chain| chain.number < base.chain)
    };
    let knows_all_users = [&before, &after].into_iter().all(has_users)
        && earlier_chains().all(|chain| chain.faults.is_empty());
    if is_replaced || added.is_empty() || !knows_all_users || !shares_an_address(last, base) {
        return Ok(added);
    }
    // Nothing shows a rollback, and one could only bring back what the quorum has had before. A new
    // password or rule is therefore an ordinary change.
    let mut never_had = added.clone();
    let runs = earlier_chains().flat_map(|chain| &chain.runs);
    for run in runs.filter(|run| run.metadata_file.is_none()) {
        let metadata = catalog.read_metadata(run)?;
        if has_users(&metadata) {
            let lacked = added_access(&metadata, &after);
            never_had.retain(|access| lacked.contains(access));
        }
    }
    added.retain(|access| !never_had.contains(access));
    Ok(added)
}

fn has_users(metadata: &BackupMetadata) -> bool {
    metadata.state.access_tables.is_some() && !lacks_users(metadata)
}

/// Describes what the quorum may admit with the metadata `after`, but not with `before`.
pub(super) fn added_access(before: &BackupMetadata, after: &BackupMetadata) -> Vec<String> {
    if !is_secured(before) {
        return Vec::new();
    }
    let difference = match (&before.state.access_tables, &after.state.access_tables) {
        _ if !is_secured(after) => "no access control",
        // Both quorums keep their users in files, which no restore replaces.
        (None, None) => return Vec::new(),
        (Some(old), Some(new)) if !lacks_users(before) && !lacks_users(after) => {
            return describe_added_access(old, new);
        }
        _ => "possibly any user, because a run lacks the users",
    };
    vec![difference.to_owned()]
}

/// Returns whether `metadata` is that of a secured quorum, but without its users and ACLs.
pub(super) fn lacks_users(metadata: &BackupMetadata) -> bool {
    let tables = metadata.state.access_tables.as_deref();
    let access = BackupAccessSummary::from_tables(tables);
    is_secured(metadata) && (!access.is_stored_in_log || access.is_omitted_from_backup)
}

/// Returns whether the quorum has users in its log, but the login of the run could not read them.
pub(super) fn omits_users(metadata: &BackupMetadata) -> bool {
    let tables = metadata.state.access_tables.as_deref();
    BackupAccessSummary::from_tables(tables).is_omitted_from_backup
}

/// Returns the coverage of a run with `metadata` that follows a run with the coverage `previous`.
pub(super) fn user_coverage(metadata: &BackupMetadata, previous: UserCoverage) -> UserCoverage {
    if has_users(metadata) {
        UserCoverage::Archived
    } else if omits_users(metadata) && previous != UserCoverage::NotExpected {
        UserCoverage::Lost
    } else {
        UserCoverage::NotExpected
    }
}

/// Says which logins a restore brings back. `newest_ms` is the time at which these users were
/// archived. It is `None` if they are the users of the restored moment itself.
pub(super) fn describe_users(plan: &RestorePlan, newest_ms: Option<i64>) -> Option<String> {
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
