//! Prepares the data directory of an embedded node.

use quorate_config::format::{BackupSource, FirstVoters, FormatRequest, Meta, format_directory};
use quorate_config::meta_properties::{DIFFERS_FILE, FROM_QUORUM, write_durably};
use quorate_config::{ServerConfig, uuid};
use quorate_observe::clock::Clock;
use quorate_security::demand_rules;
use quorate_state::driver::Spec;
use quorate_storage::{OFFSET_GAP, check_data_dir, inspect_snapshot, lock_dir, state_in_snapshot};
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

/// The configuration for commands that work on the directory, such as `quorate recover`.
const COMMANDS_FILE: &str = "commands.properties";

/// The choice of a start for a directory that has no log.
#[derive(Clone, Debug)]
pub(super) enum IfEmpty {
    Refuse,
    Format,
    Restore(PathBuf),
}

pub(super) fn prepare(
    config: &ServerConfig,
    if_empty: &IfEmpty,
    spec: &Spec,
    next_offset: u64,
) -> Result<(), Box<dyn Error>> {
    let dir = &config.log_dir;
    if let Ok(reason) = fs::read_to_string(dir.join(DIFFERS_FILE)) {
        return Err(format!("{} says: {reason}", dir.join(DIFFERS_FILE).display()).into());
    }
    let backup = match if_empty {
        _ if Meta::read(dir)?.is_some() => return Ok(()),
        IfEmpty::Refuse => {
            return Err(format!(
                "{} has no log. If this node ran before, check that its volume is mounted. A new \
                 node needs Config::format_if_empty",
                dir.display()
            )
            .into());
        }
        _ if next_offset > 0 => {
            return Err(format!(
                "{} has no log, but next_offset of the state is {next_offset}. Mount the log's \
                 volume, or remove the state's own files",
                dir.display()
            )
            .into());
        }
        IfEmpty::Format => None,
        IfEmpty::Restore(_) if !config.is_voter() => {
            return Err(
                "only the first voters of Config::new restore a backup. A node that joins \
                        needs Config::format_if_empty"
                    .into(),
            );
        }
        IfEmpty::Restore(path) => Some(path),
    };
    backup.map_or(Ok(()), |path| check_backup(path, spec))?;
    fs::create_dir_all(dir).map_err(|error| format!("cannot create {}: {error}", dir.display()))?;
    check_data_dir(dir)?;
    let _lock = lock_dir(dir)?;
    if backup.is_some() {
        demand_rules(&config.security, dir)?;
    }
    let now_s = Clock::new().read().wall_ms.unsigned_abs() / 1000;
    let request = FormatRequest {
        cluster_id: Some(FROM_QUORUM),
        ignore_formatted: true,
        now_s,
    };
    let progress = &mut drop;
    let from = backup.map(|path| (BackupSource { path, progress }, OFFSET_GAP));
    Ok(format_directory(config, request, &FirstVoters::Configured, from).map(drop)?)
}

pub(super) fn note_difference(dir: &Path, reason: &str) {
    if let Err(error) = write_durably(dir, DIFFERS_FILE, reason.as_bytes()) {
        tracing::error!(%error, "cannot write {DIFFERS_FILE}. Do not start this node again");
    }
}

/// A wrong file must leave the directory empty, so that the next start can take the right one.
fn check_backup(path: &Path, spec: &Spec) -> Result<(), Box<dyn Error>> {
    let unusable = |cause: String| format!("cannot restore {}: {cause}", path.display());
    let info = inspect_snapshot(path, &mut drop)?.info;
    let log = state_in_snapshot(path, info.id.offset)?.filter(|log| log.machine.is_some());
    let log = log.ok_or_else(|| unusable("it is no backup of a state machine".to_owned()))?;
    Ok(Spec::check(Some(spec), &log).map_err(unusable)?)
}

/// Writes the keys that offline commands need. A program has no configuration file for them.
pub(super) fn describe(config: &ServerConfig) {
    let own = config.raft_listener();
    let voters = config
        .voters
        .voters()
        .iter()
        .filter(|voter| voter.endpoint.is_known());
    let voters: Vec<_> = voters
        .map(|voter| format!("{}@{}", voter.key.id, voter.endpoint))
        .collect();
    let servers: Vec<_> = config
        .bootstrap_servers
        .iter()
        .map(ToString::to_string)
        .collect();
    let keys = [
        ("process.roles", "controller"),
        ("node.id", &config.node_id.to_string()),
        ("metadata.log.dir", &config.log_dir.to_string_lossy()),
        ("listeners", &format!("{}://{}", own.name, own.advertised)),
        ("controller.listener.names", &own.name),
        (
            "listener.security.protocol.map",
            &format!("{}:PLAINTEXT", own.name),
        ),
        ("controller.quorum.voters", &voters.join(",")),
        ("controller.quorum.bootstrap.servers", &servers.join(",")),
        ("quorum.topic.name", &config.topic_name),
        ("quorum.topic.id", &uuid::encode(config.topic_id)),
    ];
    let keys: Vec<_> = keys
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .collect();
    let text = quorate_properties::write(
        &[" For --config of `quorate recover`. Each start writes this file."],
        &keys,
    );
    if fs::read_to_string(config.log_dir.join(COMMANDS_FILE))
        .ok()
        .as_ref()
        != Some(&text)
        && let Err(error) = write_durably(&config.log_dir, COMMANDS_FILE, text.as_bytes())
    {
        tracing::warn!(%error, "cannot write {COMMANDS_FILE}. The next start tries again");
    }
}
