//! Makes a starting node the only voter of its quorum, as `quorate recover` does.

use super::start_error::{StartError, StartErrorCause};
use quorate_config::ServerConfig;
use quorate_config::meta_properties::{FROM_QUORUM, Meta};
use quorate_format::{LoggedVoter, VoterListener};
use quorate_raft::{DirectoryId, Endpoint, NodeId, OffsetAndEpoch, ReplicaKey};
use quorate_runtime::start::error::log_open_error;
use quorate_runtime::start::peer_probe::accepts_connections;
use quorate_storage::{
    GapRule, ReplacementLog, SurvivingLog, finish_swap, is_swap_interrupted, lock_dir, lock_log_dir,
};
use quorate_wire::KRAFT_VERSIONS;

/// The options of a recovery.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RecoveryOptions {
    /// Whether to skip the check that the other voters have stopped.
    pub assumes_voters_stopped: bool,
    /// Whether the directory is an old copy, which may be wrong about being the only voter.
    pub is_copied_directory: bool,
    /// Whether the operator has asked for the recovery. Only then may it leave out what could also
    /// be damage.
    pub is_forced: bool,
}

pub(super) fn recover(
    config: &ServerConfig,
    meta: &Meta,
    options: RecoveryOptions,
) -> Result<(), StartError> {
    let log_dir = config.topic_dir();
    if meta.node_id != config.node_id || !log_dir.is_dir() {
        // Normal startup will reject the directory or create its log.
        return Ok(());
    }
    let _locks = [lock_dir(&config.log_dir)?, lock_log_dir(&log_dir)?];
    if is_swap_interrupted(&log_dir) {
        finish_swap(&log_dir).map_err(StartError::other)?;
    }
    let key = ReplicaKey::new(meta.node_id, DirectoryId(meta.directory_id));
    let remains = if options.is_forced {
        SurvivingLog::read_allowing_live_copy(&log_dir, key.directory_id)?
    } else {
        SurvivingLog::read(&log_dir, key.directory_id)
            .map_err(|fault| log_open_error(&log_dir, fault))?
    };
    let can_open =
        !remains.is_copy_of_running_node || remains.previous_recovery_log_start.is_some();
    let voters = logged_or_configured_voters(config, &remains);
    if can_open
        && !options.is_copied_directory
        && matches!(voters[..], [(only, _)] if only.matches(key))
    {
        return Ok(());
    }
    if !remains.is_initialized() {
        let dir = config.log_dir.display();
        return Err(StartError::other(format!(
            "{dir} has no records to recover. Use another node"
        )));
    }
    if !options.assumes_voters_stopped {
        ensure_voters_stopped(&voters, key.id)?;
    }
    remains.check_records()?;
    let log = &remains.summary;
    let gap = GapRule::fixed_or_clock_based(None);
    let end = OffsetAndEpoch {
        offset: log.log_end,
        epoch: log.quorum_epoch.max(log.last_epoch),
    };
    let own = config.raft_listener();
    let successor = ReplacementLog {
        dir: &log_dir,
        surviving_log: &remains,
        log_start: gap
            .new_log_start(end)
            .ok_or("cannot recover the log, because too few offsets are left for the offset gap")
            .map_err(StartError::other)?,
        voter: LoggedVoter {
            key,
            listeners: vec![VoterListener {
                name: own.name.clone(),
                endpoint: own.advertised.clone(),
            }],
            versions: (*KRAFT_VERSIONS.start(), *KRAFT_VERSIONS.end()),
        },
        cluster_id: Some(&*meta.cluster_id).filter(|id| *id != FROM_QUORUM),
        topic_id: config.topic_id,
    };
    let kept = successor.old_log_archive_dir();
    successor.write(&mut drop).map_err(StartError::other)?;
    gap.wait_for_clock_to_pass_start(successor.log_start);
    if remains.is_copy_of_running_node {
        tracing::warn!(
            "the log looks like a copy of a running node. Its records before offset {} are kept. \
             The files do not show how many later records the node had",
            log.log_end
        );
    }
    tracing::warn!(
        kept_before_offset = %log.log_end,
        old_log = %kept.display(),
        "this node is the only voter now. Records that only other nodes had are lost. Move the \
         directories of all other nodes aside before they start"
    );
    Ok(())
}

/// Returns the voters stored in the log, falling back to the configured ones.
fn logged_or_configured_voters(
    config: &ServerConfig,
    remains: &SurvivingLog,
) -> Vec<(ReplicaKey, Option<Endpoint>)> {
    let Some(set) = &remains.summary.voters else {
        let listed = config.voters.voters().iter();
        return Vec::from_iter(listed.map(|voter| (voter.key, Some(voter.endpoint.clone()))));
    };
    let address = |voter: &LoggedVoter| voter.listeners.first().map(|one| one.endpoint.clone());
    let logged = set.voters.voters.iter();
    logged.map(|voter| (voter.key, address(voter))).collect()
}

fn ensure_voters_stopped(
    voters: &[(ReplicaKey, Option<Endpoint>)],
    own: NodeId,
) -> Result<(), StartError> {
    for (ReplicaKey { id, .. }, address) in voters.iter().filter(|(key, _)| key.id != own) {
        if let Some(address) = address.as_ref().filter(|one| accepts_connections(one)) {
            let message = format!(
                "voter {id} still runs at {address}, so Config::recover_alone could split the \
                 quorum. Stop all other voters, or start this node without that option. If an \
                 unrelated process uses that address, add Config::assume_stopped"
            );
            let cause = StartErrorCause::VoterRunning(*id, address.clone());
            return Err(StartError { message, cause });
        }
    }
    Ok(())
}
