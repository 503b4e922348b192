//! Chooses, compares and describes the users and ACLs of an archive's runs.

use quorate_archive::{
    ArchiveError, Catalog, Manifest, RestorePlan, check_users_continue, format_time, is_secured,
};
use quorate_security::{BackupAccessSummary, describe_added_access};
use quorate_storage::BackupMetadata;

/// Gives `plan` the users of the newest run, or of `chosen_chain`, and returns that run.
pub(super) fn choose_users<'a>(
    catalog: &'a Catalog,
    plan: &mut RestorePlan<'a>,
    chosen_chain: Option<u32>,
) -> Result<&'a Manifest, ArchiveError> {
    let users_run = catalog.use_newest_users(plan, chosen_chain)?;
    if chosen_chain.is_none() && is_secured(&plan.metadata) && !lacks_users(&plan.metadata) {
        let chains = catalog.chains_for_users(plan.last_run().chain, Some(users_run.chain))?;
        check_users_continue(chains, |runs, base| {
            let before = catalog.read_metadata(&runs[runs.len() - 1])?;
            Ok::<_, ArchiveError>(added_access(&before, &catalog.read_metadata(base)?))
        })?;
    }
    Ok(users_run)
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

/// Says which logins a restore brings back. `newest_ms` is the time of the run that they are from,
/// unless they are those of the moment.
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
