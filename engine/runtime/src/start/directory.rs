//! The data directory of a node that formats itself: `quorate start`, or an embedded node.

use super::error::ServerError;
use super::ports;
use super::security::security_error;
use crate::machine::file_system::{FileSystem, check_data_dirs};
use quorate_config::format::{
    BackupSource, FirstVoters, FormatError, FormatRequest, Meta, format_with_offset_gap,
};
use quorate_config::meta_properties::{FROM_QUORUM, write_durably};
use quorate_config::{ServerConfig, uuid};
use quorate_observe::clock::Clock;
use quorate_security::{
    BackupAccessSummary, load_node_client_security, prepare_restore, remove_restore_markers,
};
use quorate_storage::{
    BackupError, ENFORCED_ACCESS_FILE_NAME, GapRule, is_log_dir, lock_dir, switch_copy_on_write_off,
};
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Name of the generated configuration file for offline commands such as `quorate recover`.
const OFFLINE_CONFIG_FILE: &str = "commands.properties";

/// Formats the data directory unless it is already formatted, restoring `backup` if given. Changes
/// nothing if the file system or a certificate is unsuitable, or if a port is in use.
pub fn format_if_empty(config: &ServerConfig, backup: Option<&Path>) -> Result<(), ServerError> {
    let progress = &mut drop;
    format_from_source(config, backup.map(|path| BackupSource { path, progress }))
}

/// Acts like [`format_if_empty`], and reports each batch of the backup.
pub(super) fn format_from_source(
    config: &ServerConfig,
    backup: Option<BackupSource<'_>>,
) -> Result<(), ServerError> {
    let dir = &config.log_dir;
    let takes_any = config.allows_any_file_system;
    if Meta::read(dir).map_err(FormatError::from)?.is_some() {
        return Ok(());
    }
    if config.knows_only_itself() {
        let config = config.path.clone();
        return Err(FormatError::OnlyItself { config }.into());
    }
    if is_log_dir(dir) {
        let text = format!(
            "{} is a log directory, not a data directory. Use its parent directory",
            dir.display()
        );
        return Err(ServerError::wrap_io_error("use this directory")(
            io::Error::other(text),
        ));
    }
    FileSystem::check_nearest_ancestor(dir, takes_any)?;
    ports::check_ports_free(config)?;
    load_node_client_security(&config.security).map_err(security_error(config))?;
    create(dir)?;
    // If this fails, the check names copy-on-write and its remedy.
    let _ = switch_copy_on_write_off(dir);
    check_data_dirs(config, takes_any)?;
    let _lock = lock_dir(dir)?;
    // Formatting reports a backup that cannot be read.
    let saved =
        (backup.as_ref()).and_then(|from| BackupAccessSummary::from_backup_file(from.path).ok());
    if let Some(saved) = &saved {
        prepare_restore(&config.security, dir, saved)
            .map_err(ServerError::wrap_io_error("restore a backup"))?;
    }
    let request = FormatRequest {
        cluster_id: Some(FROM_QUORUM),
        ignore_formatted: true,
        now_s: Clock::new().read().wall_ms.unsigned_abs() / 1000,
    };
    let from = backup.map(|from| (from, GapRule::fixed_or_clock_based(None)));
    let formatted = format_with_offset_gap(config, request, &FirstVoters::Configured, from);
    if saved.is_some()
        && matches!(
            formatted,
            Err(FormatError::Backup(BackupError::Damaged { .. }))
        )
    {
        // Damage shows only during the copy. The next attempt may have another backup, or none.
        let _ = remove_restore_markers(dir);
        let _ = fs::remove_file(config.topic_dir().join(ENFORCED_ACCESS_FILE_NAME));
    }
    formatted?;
    if let Some(saved) = saved.filter(|saved| saved.is_stored_in_log) {
        if saved.is_omitted_from_backup {
            tracing::info!("{}", saved.restore_message())
        } else {
            tracing::info!(
                users = ?saved.user_names,
                "restored the users and ACLs of the backup. Repeat any later removals"
            )
        }
    }
    Ok(())
}

/// Refuses to format a directory that holds the data of an etcd member.
pub(super) fn refuse_etcd_data(dir: &Path) -> Result<(), ServerError> {
    if !dir.join("member/snap").is_dir() || matches!(Meta::read(dir), Ok(Some(_))) {
        return Ok(());
    }
    let text = format!(
        "{} is a data directory of etcd. Use an empty directory, or see docs/etcd-migration.md \
         to move the keys to quorate-etcd",
        dir.display()
    );
    Err(ServerError::wrap_io_error("use this directory")(
        io::Error::other(text),
    ))
}

/// Creates the data directory with mode 0750, so that records are not world-readable.
pub(super) fn create(dir: &Path) -> Result<(), FormatError> {
    let parent = dir.parent().map_or(Ok(()), fs::create_dir_all);
    let created = parent.and_then(|()| DirBuilder::new().recursive(true).mode(0o750).create(dir));
    created.map_err(|source| FormatError::Io {
        operation: "create the directory",
        path: dir.to_owned(),
        source,
    })
}

/// Writes the configuration that offline commands need, since the node may have no configuration
/// file.
pub(super) fn write_offline_config(config: &ServerConfig) {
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
        (
            "log.dirs.any.file.system",
            if config.allows_any_file_system {
                "true"
            } else {
                ""
            },
        ),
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
    if fs::read_to_string(config.log_dir.join(OFFLINE_CONFIG_FILE))
        .ok()
        .as_ref()
        != Some(&text)
        && let Err(error) = write_durably(&config.log_dir, OFFLINE_CONFIG_FILE, text.as_bytes())
    {
        tracing::warn!(%error, "cannot write {OFFLINE_CONFIG_FILE}. The next start tries again");
    }
}
