//! `quorate recover`: one surviving directory becomes the only voter of its quorum.

mod proof;

use super::args::RecoverArgs;
use super::error::{CliError, Failure, RecoverError};
use super::output::Output;
use quorate_config::format::FormatError;
use quorate_config::meta_properties::{DIFFERS_FILE, FROM_QUORUM, Meta, MetaError};
use quorate_config::{ServerConfig, uuid};
use quorate_engine::accepts_connections;
use quorate_format::{LoggedVoter, VoterListener};
use quorate_observe::clock::Clock;
use quorate_raft::{DirectoryId, Endpoint, NodeId, OffsetAndEpoch, ReplicaKey, start_of_epoch};
use quorate_storage::{
    DirLock, GapRule, RecoveryError, Remains, Successor, finish_swap, is_swap_interrupted,
    lock_dir, lock_log_dir,
};
use quorate_terminal::progress::Meter;
use quorate_wire::KRAFT_VERSIONS;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};

/// The default of `quorum.topic.id`.
const METADATA_TOPIC_ID: [u8; 16] = 1_u128.to_be_bytes();

const PROVEN: &str = "no committed record is missing: these directories are a majority of the \
                      voters. This holds only if none of them is an older copy";

const AFTER_DAMAGE: &str = "Start the surviving voters together, so that they repair each other. \
                            Or restore the damaged file from a copy. Otherwise give only the other \
                            directories, or restore a backup: both may lose records";

/// A data directory that is given.
struct Given {
    dir: PathBuf,
    log_dir: PathBuf,
    meta: Meta,
    /// Its meta.properties is damaged or missing.
    has_new_identity: bool,
    remains: Remains,
    _locks: [DirLock; 2],
}

/// Compares the directories, says what may be missing, and makes the best one the only voter.
pub(super) fn run(args: &RecoverArgs) -> Result<(), Failure> {
    let config = args.config.as_deref().map(ServerConfig::from_file);
    let config = config.transpose()?;
    refuse_repeats(&args.dirs)?;
    if let Some(file) = args
        .dirs
        .iter()
        .map(|dir| dir.join(DIFFERS_FILE))
        .find(|file| file.exists())
    {
        return Err(Failure::Refused(format!(
            "{} says that this state is wrong. Give another directory. If there is none, remove \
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
        .map(|dir| read(dir, topic, args, config.as_ref()));
    let given: Vec<Given> = given.collect::<Result<_, _>>()?;
    refuse_strangers(&given)?;
    given.iter().try_for_each(|one| say(summary(one)))?;
    let best = longest(&given, config.as_ref())?;
    let doubt = proof::doubt(&given, best);
    say(doubt.as_deref().unwrap_or(PROVEN))?;
    let gap = GapRule::or_clock(args.gap.offset_gap);
    let successor = Successor {
        dir: &best.log_dir,
        remains: &best.remains,
        start: new_start(&given, best, gap)?,
        voter: own_voter(best, config.as_ref()),
        cluster_id: Some(&*best.meta.cluster_id).filter(|id| *id != FROM_QUORUM),
        topic_id: (config.as_ref()).map_or(METADATA_TOPIC_ID, |config| config.topic_id),
    };
    let (id, OffsetAndEpoch { offset, epoch }) = (best.meta.node_id, successor.start);
    say(format_args!(
        "plan: node {id} becomes the only voter. Its records keep their offsets, and new records \
         begin at offset {offset}. Its old log stays in {}. The new log needs {} MiB",
        successor.kept().display(),
        best.remains.bytes().div_ceil(1 << 20)
    ))?;
    if let Some(option) = args.only_plan() {
        return say(format_args!("nothing was changed ({option})"));
    }
    refuse_running(&other_voters(best, config.as_ref())?)?;
    config.iter().try_for_each(refuse_running_bootstrap)?;
    if doubt.is_some() && !args.yes && io::stdin().is_terminal() {
        confirm()?;
    }
    if best.remains.recovered != Some(successor.start) || best.has_new_identity {
        write(&successor)?;
        gap.wait_until_after(successor.start);
    }
    if best.has_new_identity {
        best.meta
            .write(&best.dir, Clock::new().read().wall_ms.unsigned_abs() / 1000)?;
    }
    let mut lines = vec![format!(
        "node {id} is the only voter now (offset {offset}, epoch {epoch}). Start it on {}, empty \
         the other nodes, let them join it, and add them with `quorate quorum add-voter`. They \
         must list node {id}: in --voters or --join for `quorate start`. Use Config::join in a \
         program, and --initial-cluster-state=existing for quorate-etcd. For `quorate server`, \
         replace controller.quorum.voters by controller.quorum.bootstrap.servers, and format them \
         again",
        best.dir.display()
    )];
    let others = given.iter().filter(|one| one.dir != best.dir);
    let replaced = others.filter(|one| one.remains.recovered.is_some());
    lines.extend(replaced.map(|one| {
        let dir = one.dir.display();
        format!("never start {dir}: an earlier run made it an only voter, so it would lead too")
    }));
    // The work is done, also if nobody reads this.
    let _ = say(lines.join("\n"));
    Ok(())
}

/// Prints a line. Unlike in other commands, a closed pipe is a failure: the work is still to do.
fn say(line: impl Display) -> Result<(), Failure> {
    let mut out = Output::new();
    let said = out.line(line).and_then(|()| out.flush());
    said.map_err(|error| Failure::Refused(format!("cannot print the plan: {error}")))
}

fn confirm() -> Result<(), Failure> {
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

fn write(successor: &Successor<'_>) -> Result<(), Failure> {
    let mut meter = Meter::new("copied", false);
    let (mut bytes, total) = (0, successor.remains.bytes());
    let written = successor.write(&mut |more| {
        bytes += more;
        meter.tell(bytes, total);
    });
    match written {
        Err(RecoveryError::Storage(error)) if error.is_no_room() => Err(Failure::Refused(format!(
            "{} has no room for the new log of {total} bytes. The old log is kept. Free disk \
             space, or copy the data directory to a larger disk. Then run the command again",
            successor.dir.display()
        ))),
        written => Ok(written?),
    }
}

/// The lock of a directory would otherwise blame another process.
fn refuse_repeats(dirs: &[PathBuf]) -> Result<(), Failure> {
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

/// The identity of a directory, and whether it is made anew. The configuration names the node if
/// its file is damaged or missing. The log names the cluster, or else the node draws an id.
fn identity(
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
    say(format_args!(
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

fn read(
    dir: &Path,
    topic: &str,
    args: &RecoverArgs,
    config: Option<&ServerConfig>,
) -> Result<Given, Failure> {
    let log_dir = dir.join(format!("{topic}-0"));
    let (meta, has_new_identity) = identity(dir, &log_dir, config)?;
    let locks = [lock_dir(dir)?, lock_log_dir(&log_dir)?];
    if is_swap_interrupted(&log_dir) {
        let dir = dir.display();
        if let Some(option) = args.only_plan() {
            return Err(Failure::Refused(format!(
                "an earlier run was interrupted in {dir}. Run the command without {option}: it \
                 completes that run first"
            )));
        }
        finish_swap(&log_dir)?;
        say(format_args!("completed an interrupted run in {dir}"))?;
    }
    let remains = Remains::read(&log_dir, DirectoryId(meta.directory_id));
    if let Err(RecoveryError::Corrupt { .. }) = remains {
        say(format_args!(
            "{} is damaged. Do not format it while the quorum has no majority. {AFTER_DAMAGE}",
            dir.display()
        ))?;
    }
    let remains = remains?;
    for file in &remains.damaged {
        say(format_args!(
            "{} is damaged. It has no records, so it is left out",
            file.display()
        ))?;
    }
    Ok(Given {
        dir: dir.to_owned(),
        remains,
        log_dir,
        meta,
        has_new_identity,
        _locks: locks,
    })
}

/// Logs of different clusters or histories cannot be compared.
fn refuse_strangers(given: &[Given]) -> Result<(), Failure> {
    // A node that never reached its quorum has no cluster id.
    let mut members = given
        .iter()
        .filter(|one| one.meta.cluster_id != FROM_QUORUM);
    if let Some(first) = members.next()
        && let Some(other) = members.find(|one| one.meta.cluster_id != first.meta.cluster_id)
    {
        return Err(RecoverError::OtherCluster {
            dir: other.dir.clone(),
            found: other.meta.cluster_id.clone(),
            first: first.dir.clone(),
            first_id: first.meta.cluster_id.clone(),
        }
        .into());
    }
    for (place, one) in given.iter().enumerate() {
        let mut earlier = given[..place].iter();
        if let Some(other) = earlier.find(|other| !other.remains.is_comparable(&one.remains)) {
            return Err(Failure::Refused(format!(
                "the logs have different histories, and each may have committed records that the \
                 other lacks ({}; {}). Give only the directories of the history that you want",
                summary(other),
                summary(one)
            )));
        }
    }
    Ok(())
}

fn summary(one: &Given) -> String {
    let (id, log) = (one.meta.node_id, &one.remains.survivor);
    let dir = match one.remains.recovered {
        Some(_) => &log.dir,
        None => &one.dir,
    };
    let (end, epoch, dir) = (log.log_end, log.last_epoch, dir.display());
    format!("node {id}: log end {end}, epoch {epoch}, in {dir}")
}

/// The directory that would win an election. Among equal ones it must be sound, and the one that
/// needs no other command comes first.
fn longest<'a>(given: &'a [Given], config: Option<&ServerConfig>) -> Result<&'a Given, Failure> {
    let end = |one: &Given| {
        (
            one.remains.survivor.last_epoch,
            one.remains.survivor.log_end,
        )
    };
    let last = given.iter().map(end).max();
    let mut equal: Vec<&Given> = given.iter().filter(|one| Some(end(one)) == last).collect();
    equal.sort_by_key(|one| {
        let is_configured = config.is_some_and(|config| config.node_id == one.meta.node_id);
        (is_configured, one.remains.recovered.is_some())
    });
    let mut damage = Vec::new();
    for one in equal.into_iter().rev() {
        if !one.remains.is_log() {
            let dir = one.log_dir.clone();
            return Err(CliError::NoLog { dir }.into());
        }
        match one.remains.check_records() {
            Ok(()) => return Ok(one),
            Err(error) => {
                say(format_args!("{} is damaged: {error}", one.dir.display()))?;
                damage.push(one.dir.display().to_string());
            }
        }
    }
    Err(Failure::Refused(format!(
        "the longest log is damaged, in {}. Nothing was changed. {AFTER_DAMAGE}",
        damage.join(" and ")
    )))
}

/// Where the new log begins: a gap after all offsets and epochs of the given logs.
fn new_start(given: &[Given], best: &Given, gap: GapRule) -> Result<OffsetAndEpoch, Failure> {
    let mut end = OffsetAndEpoch::default();
    for log in given.iter().map(|one| &one.remains.survivor) {
        end.offset = end.offset.max(log.log_end);
        end.epoch = end.epoch.max(log.quorum_epoch).max(log.last_epoch);
    }
    // Clients may have seen the first epochs of a log that an earlier run made of another node.
    let others = given.iter().filter(|one| one.dir != best.dir);
    for start in others.filter_map(|one| one.remains.recovered) {
        end.epoch = end.epoch.max(start.epoch);
        end.offset = end.offset.max(start.offset);
    }
    // A repeated command changes nothing, unless its first run was not by the clock.
    let is_enough = |start: &OffsetAndEpoch| {
        let is_by_clock = start_of_epoch(start.epoch) == Some(*start);
        let is_after = start.offset > end.offset && start.epoch > end.epoch;
        matches!(gap, GapRule::Clock { .. }) && is_by_clock && is_after
    };
    let earlier = best.remains.recovered.filter(is_enough);
    earlier.or_else(|| gap.start_after(end)).ok_or_else(|| {
        Failure::Refused(format!(
            "too few numbers are left after offset {} and epoch {}. Give a small --offset-gap, or \
             leave out a directory with a damaged quorum-state",
            end.offset, end.epoch
        ))
    })
}

/// Where the other voters are reached: as the log names them, or else the configuration.
fn other_voters(
    best: &Given,
    config: Option<&ServerConfig>,
) -> Result<Vec<(NodeId, Endpoint)>, RecoverError> {
    let own = best.meta.node_id;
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
    let mut voters: Vec<(NodeId, Endpoint)> = match (&best.remains.survivor.voters, config) {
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
                let places = match voter.endpoint.is_known() {
                    true => std::slice::from_ref(&voter.endpoint),
                    false => &config.bootstrap_servers[..],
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

/// # Errors
/// If somebody listens where another voter is reached.
fn refuse_running(voters: &[(NodeId, Endpoint)]) -> Result<(), RecoverError> {
    for (id, endpoint) in voters {
        if accepts_connections(endpoint) {
            let (id, endpoint) = (*id, endpoint.clone());
            return Err(RecoverError::VoterRuns { id, endpoint });
        }
    }
    Ok(())
}

/// The voters may have moved or changed since the survivor stopped.
fn refuse_running_bootstrap(config: &ServerConfig) -> Result<(), Failure> {
    let mut servers = config.bootstrap_servers.iter();
    match servers.find(|endpoint| accepts_connections(endpoint)) {
        None => Ok(()),
        Some(endpoint) => Err(Failure::Refused(format!(
            "the bootstrap server at {endpoint} accepts connections, so the quorum may still run. \
             If it has a leader, start this node as it is. Otherwise stop all nodes first"
        ))),
    }
}

/// As the log or the configuration has it; a node that leads corrects its address.
fn own_voter(best: &Given, config: Option<&ServerConfig>) -> LoggedVoter {
    let key = ReplicaKey::new(best.meta.node_id, DirectoryId(best.meta.directory_id));
    let listener = |name: &str, endpoint: Endpoint| VoterListener {
        name: name.to_owned(),
        endpoint,
    };
    let set = best.remains.survivor.voters.iter();
    let mut known = set.flat_map(|set| &set.voters.voters);
    let listeners = match (config, known.find(|voter| voter.key.id == key.id)) {
        (Some(config), _) => {
            let own = config.raft_listener();
            vec![listener(&own.name, own.advertised.clone())]
        }
        (None, Some(voter)) => voter.listeners.clone(),
        // A voter that was removed. It leads alone, so nobody needs the address before it corrects
        // it.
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
