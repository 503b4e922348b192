//! Decides whether the surviving directories prove that no committed record is missing.
//!
//! A committed record is stored on a majority of the voters. The real voter set may have one more
//! or one fewer member than the known set, because a membership change needs only a majority of the
//! new set. More than half of the known voters intersect every such majority, but exactly half may
//! not.

use super::SurvivingDir;
use quorate_raft::{DirectoryId, NodeId, ReplicaKey};
use quorate_storage::{LoggedSet, Survivor};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// Explains why the log of `best` may lack committed records, or returns `None` if it provably has
/// all of them.
pub(super) fn data_loss_warning(given: &[SurvivingDir], best: &SurvivingDir) -> Option<String> {
    let survivor = &best.surviving_log.summary;
    let voters: Vec<ReplicaKey> = match &survivor.voters {
        Some(set) => set.voters.voters.iter().map(|voter| voter.key).collect(),
        None => survivor
            .configured
            .iter()
            .copied()
            .map(ReplicaKey::of)
            .collect(),
    };
    let mut counted = BTreeSet::new();
    let mut reasons = Vec::new();
    for one in given {
        match majority_exclusion_reason(one, given, &voters) {
            None => drop(counted.insert(one.meta_properties.node_id)),
            Some(reason) => reasons.push(format!(" {} {reason}.", one.dir.display())),
        }
    }
    let contradicting = given.iter().filter(|one| contradicts_chosen_log(one, best));
    let more = contradicting.map(|one| {
        let dir = one.dir.display();
        let id = best.meta_properties.node_id;
        format!(" {dir} knows of records that node {id} lacks.")
    });
    let more: Vec<String> = more.collect();
    if 2 * counted.len() > voters.len() && more.is_empty() {
        return None;
    }
    let ids = voters.iter().map(|voter| voter.id);
    let absent = ids.filter(|id| !counted.contains(id));
    let absent: Vec<String> = absent.map(|id: NodeId| id.to_string()).collect();
    let who = match absent.len() {
        0 => "other nodes".to_owned(),
        1 => format!("voter {}", absent[0]),
        _ => format!("voters {}", absent.join(", ")),
    };
    Some(format!(
        "committed records may be missing: {who} can have committed records that no given \
         directory has.{} If another directory survives, give it with --dir as well",
        [reasons, more].concat().concat()
    ))
}

/// Returns whether `one` holds evidence that the log of `best` lacks records or diverged from the
/// quorum's.
fn contradicts_chosen_log(one: &SurvivingDir, best: &SurvivingDir) -> bool {
    if best
        .surviving_log
        .lacks_committed_records(&one.surviving_log)
    {
        return true;
    }
    let log = &one.surviving_log.summary;
    let best = &best.surviving_log.summary;
    let named_at = |log: &Survivor| log.voters.as_ref().map(|set| set.offset);
    // Release 0.2.0 recovers without starting a new history, so its single-voter record may occupy
    // an offset at which other logs have data.
    let is_alone = |set: &LoggedSet| set.voters.voters.len() == 1 && log.log_end > set.offset;
    best.voters.as_ref().is_some_and(is_alone) && named_at(log) < named_at(best)
}

/// Returns the reason why `one` does not count towards the majority, if any. It counts only if it
/// provably has all records that its voter acknowledged.
fn majority_exclusion_reason(
    one: &SurvivingDir,
    given: &[SurvivingDir],
    voters: &[ReplicaKey],
) -> Option<&'static str> {
    const REPLACED: &str = "does not count, because its voter had another directory";
    let id = one.meta_properties.node_id;
    let directory = DirectoryId(one.meta_properties.directory_id);
    let Some(voter) = voters.iter().find(|voter| voter.id == id) else {
        return Some("does not count, because it belongs to no known voter");
    };
    if !one.surviving_log.has_records() {
        return Some(match one.surviving_log.summary.log_end.0 {
            0 => "does not count, because its log is empty",
            _ => "does not count, because it has only a snapshot, as an emptied voter may",
        });
    }
    if one.surviving_log.is_copy_of_running_node {
        return Some("does not count, because its last records are missing");
    }
    let is_identity = |file: &PathBuf| file.ends_with("quorate-log");
    if one
        .surviving_log
        .damaged_state_files
        .iter()
        .any(is_identity)
    {
        return Some("does not count, because nothing proves where its log ends");
    }
    if one.surviving_log.history.committed_offset > one.surviving_log.summary.log_end {
        return Some("does not count, because its log is an older copy");
    }
    if one.has_new_identity && (voter.directory_id.is_defined() || given.len() > 1) {
        return Some("does not count, because only its meta.properties could name its voter");
    }
    if voter.directory_id != DirectoryId::UNDEFINED {
        return (voter.directory_id != directory).then_some(REPLACED);
    }
    // The log has no directory IDs for static voters, but the other voters remember them.
    let others = given
        .iter()
        .filter(|other| other.meta_properties.node_id != id);
    let holders = others
        .clone()
        .flat_map(|other| &other.surviving_log.voter_directories);
    let mut known = holders.filter(|holder| holder.id == id).peekable();
    if known.peek().is_none() && others.count() > 0 {
        return Some("does not count, because no other given directory confirms its directory id");
    }
    known
        .any(|holder| holder.directory_id != directory)
        .then_some(REPLACED)
}
