//! `quorate recover`, which makes one surviving node the only voter after a quorum has permanently
//! lost its majority.
//!
//! The command works offline on the data directories given with `--dir`:
//!
//! 1. It locks and reads them, and rejects logs of different clusters or histories.
//! 2. It selects the log that would win an election. `proof` decides whether committed records may
//!    be missing from that log.
//! 3. It checks that no other voter may still run, because two quorums would diverge.
//! 4. It writes a new log with the same records and a single voter, and keeps the old log.
//!
//! New records start after a gap in offsets and epochs, so that numbers which the lost voters may
//! have used are not reused. An interrupted run can be repeated.

mod proof;

use super::args::RecoverArgs;
use super::error::{CliError, Failure, RecoverError};
use super::output::Output;
use quorate_archive::progress::Meter;
use quorate_config::format::FormatError;
use quorate_config::meta_properties::{DIVERGENCE_MARKER_FILE, FROM_QUORUM, Meta, MetaError};
use quorate_config::{ServerConfig, uuid};
use quorate_format::{LoggedVoter, VoterListener};
use quorate_observe::clock::Clock;
use quorate_raft::{
    DirectoryId, Endpoint, NodeId, OffsetAndEpoch, ReplicaKey, restore_position_from_epoch,
};
use quorate_runtime::start::peer_probe::accepts_connections;
use quorate_storage::{
    DirLock, GapRule, RecoveryError, ReplacementLog, SurvivingLog, finish_swap,
    is_swap_interrupted, lock_dir, lock_log_dir,
};
use quorate_wire::KRAFT_VERSIONS;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};

/// The default of `quorum.topic.id`.
const METADATA_TOPIC_ID: [u8; 16] = 1_u128.to_be_bytes();

const NO_DATA_LOSS_TEXT: &str = "no committed record is missing, unless one of these directories \
    is a backup or another older copy, which this command cannot tell. They are a majority of the \
    voters";

const DAMAGED_LOG_ADVICE: &str = "Start the surviving voters together, so that they repair each \
                            other. Or restore the damaged file from a copy. Otherwise give only \
                            the other directories, or restore a backup: both may lose records";

/// A surviving data directory passed with `--dir`, locked and read.
struct SurvivingDir {
    dir: PathBuf,
    log_dir: PathBuf,
    meta_properties: Meta,
    /// Whether a new identity was generated because `meta.properties` is damaged or missing.
    has_new_identity: bool,
    surviving_log: SurvivingLog,
    _dir_locks: [DirLock; 2],
}

/// Compares the directories, reports possible data loss, and makes the most up-to-date node the
/// only voter.
pub(super) fn run(args: &RecoverArgs) -> Result<(), Failure> {
    let config = args.config.as_deref().map(ServerConfig::from_file);
    let config = config.transpose()?;
    reject_duplicate_dirs(&args.dirs)?;
    if let Some(file) = args
        .dirs
        .iter()
        .map(|dir| dir.join(DIVERGENCE_MARKER_FILE))
        .find(|file| file.symlink_metadata().is_ok())
    {
        return Err(Failure::Refused(format!(
            "{} marks this node's state as wrong. Give another directory. If there is none, remove \
             the file to accept the state",
            file.display()
        )));
    }
    let configured = config.as_ref().map(|config| config.topic_name.as_str());
    let topic = args
        .topic
        .as_deref()
        .or(configured)
        .unwrap_or("__cluster_metadata");
    let given = args
        .dirs
        .iter()
        .map(|dir| read_surviving_dir(dir, topic, args, config.as_ref()));
    let given: Vec<SurvivingDir> = given.collect::<Result<_, _>>()?;
    refuse_unrelated_logs(&given)?;
    given
        .iter()
        .try_for_each(|one| print_line(describe_surviving_dir(one)))?;
    let best = most_up_to_date_dir(&given, config.as_ref())?;
    let loss_warning = proof::data_loss_warning(&given, best);
    print_line(loss_warning.as_deref().unwrap_or(NO_DATA_LOSS_TEXT))?;
    let gap = GapRule::fixed_or_clock_based(args.gap.offset_gap);
    let successor = ReplacementLog {
        dir: &best.log_dir,
        surviving_log: &best.surviving_log,
        log_start: first_new_offset_and_epoch(&given, best, gap)?,
        voter: recovered_voter_entry(best, config.as_ref()),
        cluster_id: Some(&*best.meta_properties.cluster_id).filter(|id| *id != FROM_QUORUM),
        topic_id: (config.as_ref()).map_or(METADATA_TOPIC_ID, |config| config.topic_id),
    };
    let (id, OffsetAndEpoch { offset, epoch }) =
        (best.meta_properties.node_id, successor.log_start);
    print_line(format_args!(
        "plan: node {id} becomes the only voter. Its records keep their offsets, and new records \
         begin at offset {offset}. Its old log stays in {}. The new log needs {} MiB",
        successor.old_log_archive_dir().display(),
        best.surviving_log.estimated_copy_bytes().div_ceil(1 << 20)
    ))?;
    if let Some(option) = args.dry_run_flag() {
        return print_line(format_args!("nothing was changed ({option})"));
    }
    let others = other_voters(best, config.as_ref())?;
    if !args.assume_stopped {
        ensure_voters_stopped(&others)?;
        config
            .iter()
            .try_for_each(ensure_bootstrap_servers_stopped)?;
    }
    if loss_warning.is_some() && !args.yes {
        confirm_loss()?;
    }
    if best.surviving_log.previous_recovery_log_start != Some(successor.log_start)
        || best.has_new_identity
    {
        write_recovered_log(&successor)?;
        gap.wait_for_clock_to_pass_start(successor.log_start);
    }
    if best.has_new_identity {
        best.meta_properties
            .write(&best.dir, Clock::new().read().wall_ms.unsigned_abs() / 1000)?;
    }
    let mut lines = vec![format!(
        "node {id} is the only voter now (offset {offset}, epoch {epoch}). Start it on {}, empty \
         the other nodes, let them join it, and add them with `quorate quorum reassign --voters \
         IDS`. They must list node {id}: in --voters or --join for `quorate start`. Use \
         Config::join in a program, and --initial-cluster-state=existing for quorate-etcd. For \
         `quorate server`, replace controller.quorum.voters by \
         controller.quorum.bootstrap.servers, and format them again",
        best.dir.display()
    )];
    if args.assume_stopped {
        lines.push(
            "if this is a copy of a quorum that still runs, leave the nodes of that quorum as they \
             are. Start the copy at new addresses, list only those, and add new nodes to it"
                .to_owned(),
        );
    }
    let others = given.iter().filter(|one| one.dir != best.dir);
    let replaced = others.filter(|one| one.surviving_log.previous_recovery_log_start.is_some());
    lines.extend(replaced.map(|one| {
        let dir = one.dir.display();
        format!("never start {dir}: an earlier run made it an only voter, so it would lead too")
    }));
    // The recovery has succeeded even if this cannot be printed.
    let _ = print_line(lines.join("\n"));
    Ok(())
}

/// Prints a line. Unlike in other commands, a closed pipe is an error, because the recovery has not
/// happened yet.
fn print_line(line: impl Display) -> Result<(), Failure> {
    let mut out = Output::new();
    let printed = out.write_line(line).and_then(|()| out.flush());
    printed.map_err(|error| Failure::Refused(format!("cannot print the plan: {error}")))
}

/// Fails unless the operator confirms at a terminal that committed records may be lost.
fn confirm_loss() -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::Refused(
            "committed records may be lost, and there is no terminal to confirm that, so nothing \
             was changed. Give the directories of all survivors, or add --yes to accept the loss"
                .to_owned(),
        ));
    }
    let question = "Committed records may be lost. Continue? [y/N] ";
    io::stderr().write_all(question.as_bytes())?;
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    match line.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::Refused(
            "the plan was not confirmed, so nothing was changed".to_owned(),
        )),
    }
}

fn write_recovered_log(successor: &ReplacementLog<'_>) -> Result<(), Failure> {
    let mut meter = Meter::new("copied", false);
    let mut bytes = 0;
    let total = successor.surviving_log.estimated_copy_bytes();
    let written = successor.write(&mut |more| {
        bytes += more;
        meter.tell(bytes, total);
    });
    match written {
        Err(RecoveryError::Storage(error)) if error.is_no_room() => Err(Failure::Refused(format!(
            "{} has too little free space for the new log of {total} bytes. The old log is kept. \
             Free disk space, or copy the data directory to a larger disk. Then run the command \
             again",
            successor.dir.display()
        ))),
        written => Ok(written?),
    }
}

/// Rejects a directory that is given twice, which would otherwise be reported as locked by another
/// process.
fn reject_duplicate_dirs(dirs: &[PathBuf]) -> Result<(), Failure> {
    let mut seen = BTreeSet::new();
    let is_repeated = |dir: &&PathBuf| dir.canonicalize().is_ok_and(|real| !seen.insert(real));
    match dirs.iter().find(is_repeated) {
        None => Ok(()),
        Some(dir) => Err(Failure::Refused(format!(
            "{} is given twice. Give each directory once",
            dir.display()
        ))),
    }
}

/// Returns a directory's identity, and whether it had to be regenerated.
///
/// If `meta.properties` is damaged or missing, the node ID comes from `config` and the directory ID
/// is new. The node later takes the cluster ID from the log, or generates one.
fn load_or_regenerate_identity(
    dir: &Path,
    log_dir: &Path,
    config: Option<&ServerConfig>,
) -> Result<(Meta, bool), Failure> {
    let (state, fault) = match Meta::read(dir) {
        Ok(Some(meta)) => return Ok((meta, false)),
        Ok(None) if !log_dir.is_dir() => {
            let dir = dir.to_owned();
            return Err(RecoverError::NoNode { dir }.into());
        }
        Ok(None) => {
            let dir = dir.display();
            (
                "missing",
                format!("{dir} has a log, but no meta.properties. Restore that file"),
            )
        }
        Err(error @ (MetaError::Read { .. } | MetaError::UnknownVersion { .. })) => {
            return Err(FormatError::from(error).into());
        }
        Err(error) => ("damaged", error.to_string()),
    };
    let is_own =
        |config: &&ServerConfig| config.log_dir.canonicalize().ok() == dir.canonicalize().ok();
    let Some(config) = config.filter(is_own) else {
        return Err(Failure::Refused(format!(
            "{fault}, or name the configuration of this node with --config"
        )));
    };
    print_line(format_args!(
        "meta.properties in {} is {state}. The node gets a new directory id",
        dir.display()
    ))?;
    let meta = Meta {
        cluster_id: FROM_QUORUM.to_owned(),
        node_id: config.node_id,
        directory_id: uuid::random()?,
    };
    Ok((meta, true))
}

fn read_surviving_dir(
    dir: &Path,
    topic: &str,
    args: &RecoverArgs,
    config: Option<&ServerConfig>,
) -> Result<SurvivingDir, Failure> {
    let log_dir = dir.join(format!("{topic}-0"));
    let (meta_properties, has_new_identity) = load_or_regenerate_identity(dir, &log_dir, config)?;
    let locks = [lock_dir(dir)?, lock_log_dir(&log_dir)?];
    if is_swap_interrupted(&log_dir) {
        let dir = dir.display();
        if let Some(option) = args.dry_run_flag() {
            return Err(Failure::Refused(format!(
                "an earlier run was interrupted in {dir}. Run the command without {option}: it \
                 completes that run first"
            )));
        }
        finish_swap(&log_dir)?;
        print_line(format_args!("completed an interrupted run in {dir}"))?;
    }
    let remains =
        SurvivingLog::read_allowing_live_copy(&log_dir, DirectoryId(meta_properties.directory_id));
    if let Err(RecoveryError::Corrupt { .. }) = remains {
        print_line(format_args!(
            "{} is damaged. Do not format it while the quorum has no majority. \
             {DAMAGED_LOG_ADVICE}",
            dir.display()
        ))?;
    }
    let surviving_log = remains?;
    if surviving_log.is_copy_of_running_node {
        print_line(format_args!(
            "{} looks like a copy of a running node, or the journal of its last segment is \
             damaged. Its records before offset {} are kept, and any later ones are dropped. If it \
             is no copy, another voter may still have them",
            dir.display(),
            surviving_log.summary.log_end
        ))?;
    }
    for file in &surviving_log.damaged_state_files {
        print_line(format_args!(
            "{} is damaged. It has no records, so it is left out",
            file.display()
        ))?;
    }
    Ok(SurvivingDir {
        dir: dir.to_owned(),
        surviving_log,
        log_dir,
        meta_properties,
        has_new_identity,
        _dir_locks: locks,
    })
}

/// Rejects directories of different clusters or histories, whose logs cannot be compared.
fn refuse_unrelated_logs(given: &[SurvivingDir]) -> Result<(), Failure> {
    // A node that never reached its quorum has no cluster id.
    let mut members = given
        .iter()
        .filter(|one| one.meta_properties.cluster_id != FROM_QUORUM);
    if let Some(first) = members.next()
        && let Some(other) =
            members.find(|one| one.meta_properties.cluster_id != first.meta_properties.cluster_id)
    {
        return Err(RecoverError::OtherCluster {
            dir: other.dir.clone(),
            found: other.meta_properties.cluster_id.clone(),
            first: first.dir.clone(),
            first_id: first.meta_properties.cluster_id.clone(),
        }
        .into());
    }
    for (place, one) in given.iter().enumerate() {
        let mut earlier = given[..place].iter();
        if let Some(other) =
            earlier.find(|other| !other.surviving_log.may_share_history(&one.surviving_log))
        {
            return Err(Failure::Refused(format!(
                "the logs have different histories, and each may have committed records that the \
                 other lacks ({}; {}). Give only the directories of the history that you want",
                describe_surviving_dir(other),
                describe_surviving_dir(one)
            )));
        }
    }
    Ok(())
}

fn describe_surviving_dir(one: &SurvivingDir) -> String {
    let id = one.meta_properties.node_id;
    let log = &one.surviving_log.summary;
    let dir = match one.surviving_log.previous_recovery_log_start {
        Some(_) => &log.dir,
        None => &one.dir,
    };
    let end = log.log_end;
    let epoch = log.last_epoch;
    let dir = dir.display();
    format!("node {id}: log end {end}, epoch {epoch}, in {dir}")
}

/// Selects an undamaged directory among those with the most up-to-date log. Ties prefer the node
/// that `config` describes, then one that was already recovered.
fn most_up_to_date_dir<'a>(
    given: &'a [SurvivingDir],
    config: Option<&ServerConfig>,
) -> Result<&'a SurvivingDir, Failure> {
    let end = |one: &SurvivingDir| {
        (
            one.surviving_log.summary.last_epoch,
            one.surviving_log.summary.log_end,
        )
    };
    let last = given.iter().map(end).max();
    let mut equal: Vec<&SurvivingDir> = given.iter().filter(|one| Some(end(one)) == last).collect();
    equal.sort_by_key(|one| {
        let is_configured =
            config.is_some_and(|config| config.node_id == one.meta_properties.node_id);
        (
            is_configured,
            one.surviving_log.previous_recovery_log_start.is_some(),
        )
    });
    let mut damage = Vec::new();
    for one in equal.into_iter().rev() {
        if !one.surviving_log.is_initialized() {
            let dir = one.log_dir.clone();
            return Err(CliError::NoLog { dir }.into());
        }
        match one.surviving_log.check_records() {
            Ok(()) => return Ok(one),
            Err(error) => {
                print_line(format_args!("{} is damaged: {error}", one.dir.display()))?;
                damage.push(one.dir.display().to_string());
            }
        }
    }
    Err(Failure::Refused(format!(
        "the longest log is damaged, in {}. Nothing was changed. {DAMAGED_LOG_ADVICE}",
        damage.join(" and ")
    )))
}

/// Returns the offset and epoch at which new records start, leaving a gap after all given logs.
fn first_new_offset_and_epoch(
    given: &[SurvivingDir],
    best: &SurvivingDir,
    gap: GapRule,
) -> Result<OffsetAndEpoch, Failure> {
    let mut end = OffsetAndEpoch::default();
    for log in given.iter().map(|one| &one.surviving_log.summary) {
        end.offset = end.offset.max(log.log_end);
        end.epoch = end.epoch.max(log.quorum_epoch).max(log.last_epoch);
    }
    // An earlier run may have recovered another node, whose offsets and epochs clients have seen.
    let others = given.iter().filter(|one| one.dir != best.dir);
    for start in others.filter_map(|one| one.surviving_log.previous_recovery_log_start) {
        end.epoch = end.epoch.max(start.epoch);
        end.offset = end.offset.max(start.offset);
    }
    // Reuse an earlier run's clock-based start, so that repeating the command changes nothing.
    let is_enough = |start: &OffsetAndEpoch| {
        let is_by_clock = restore_position_from_epoch(start.epoch) == Some(*start);
        let is_after = start.offset > end.offset && start.epoch > end.epoch;
        matches!(gap, GapRule::Clock { .. }) && is_by_clock && is_after
    };
    let earlier = best
        .surviving_log
        .previous_recovery_log_start
        .filter(is_enough);
    earlier.or_else(|| gap.new_log_start(end)).ok_or_else(|| {
        Failure::Refused(format!(
            "too few offsets or epochs are left after offset {} and epoch {}. Give a small \
             --offset-gap, or leave out a directory with a damaged quorum-state",
            end.offset, end.epoch
        ))
    })
}

/// Returns the other voters' addresses from the log, or from `config` if the log has no voter set.
fn other_voters(
    best: &SurvivingDir,
    config: Option<&ServerConfig>,
) -> Result<Vec<(NodeId, Endpoint)>, RecoverError> {
    let own = best.meta_properties.node_id;
    if let Some(config) = config
        && config.node_id != own
    {
        return Err(RecoverError::OtherConfig {
            config: config.path.clone(),
            found: config.node_id,
            dir: best.dir.clone(),
            id: own,
        });
    }
    let mut voters: Vec<(NodeId, Endpoint)> = match (&best.surviving_log.summary.voters, config) {
        (Some(set), _) => {
            let voters = set.voters.voters.iter();
            let addresses = voters.flat_map(|voter| {
                let listeners = voter.listeners.iter();
                listeners.map(|listener| (voter.key.id, listener.endpoint.clone()))
            });
            addresses.collect()
        }
        (None, Some(config)) => {
            let voters = config.voters.voters().iter();
            // A voter without an address may be behind any other bootstrap server.
            let addresses = voters.flat_map(|voter| {
                let places = if voter.endpoint.is_known() {
                    std::slice::from_ref(&voter.endpoint)
                } else {
                    &config.bootstrap_servers[..]
                };
                places.iter().map(|place| (voter.key.id, place.clone()))
            });
            addresses.collect()
        }
        (None, None) => return Err(RecoverError::NoAddresses { id: own }),
    };
    voters.retain(|(id, _)| *id != own);
    Ok(voters)
}

/// Checks that the other voters are stopped.
///
/// # Errors
/// Fails if any of their addresses accepts connections.
fn ensure_voters_stopped(voters: &[(NodeId, Endpoint)]) -> Result<(), RecoverError> {
    for (id, endpoint) in voters {
        if accepts_connections(endpoint) {
            let id = *id;
            let endpoint = endpoint.clone();
            return Err(RecoverError::VoterRuns { id, endpoint });
        }
    }
    Ok(())
}

/// Fails if a bootstrap server accepts connections. This catches voters that moved or joined after
/// the survivor stopped.
fn ensure_bootstrap_servers_stopped(config: &ServerConfig) -> Result<(), Failure> {
    let mut servers = config.bootstrap_servers.iter();
    match servers.find(|endpoint| accepts_connections(endpoint)) {
        None => Ok(()),
        Some(endpoint) => Err(Failure::Refused(format!(
            "the bootstrap server at {endpoint} accepts connections, so the quorum may still run. \
             If it has a leader, start this node as it is. Otherwise stop all nodes first. If \
             another process uses that address, add --assume-stopped"
        ))),
    }
}

/// Builds the voter set entry of the recovered node, with its address from `config` or else the
/// log. The node corrects a stale address once it is the leader.
fn recovered_voter_entry(best: &SurvivingDir, config: Option<&ServerConfig>) -> LoggedVoter {
    let key = ReplicaKey::new(
        best.meta_properties.node_id,
        DirectoryId(best.meta_properties.directory_id),
    );
    let listener = |name: &str, endpoint: Endpoint| VoterListener {
        name: name.to_owned(),
        endpoint,
    };
    let set = best.surviving_log.summary.voters.iter();
    let mut known = set.flat_map(|set| &set.voters.voters);
    let listeners = match (config, known.find(|voter| voter.key.id == key.id)) {
        (Some(config), _) => {
            let own = config.raft_listener();
            vec![listener(&own.name, own.advertised.clone())]
        }
        (None, Some(voter)) => voter.listeners.clone(),
        // The node was removed from the voter set. A placeholder suffices, because it elects itself
        // and then corrects the address.
        (None, None) => {
            let endpoint = Endpoint {
                host: "localhost".into(),
                port: 9093,
            };
            vec![listener("CONTROLLER", endpoint)]
        }
    };
    LoggedVoter {
        key,
        listeners,
        versions: (*KRAFT_VERSIONS.start(), *KRAFT_VERSIONS.end()),
    }
}
