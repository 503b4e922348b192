//! The on-disk layout of a `quorate dev` quorum.
//!
//! ```text
//! <dir>/voter-<id>/       data, server.properties, log.txt and log.txt.1 of one voter
//! <dir>/certs/            certificates and client settings, with --secure
//! <dir>/removed-voters    IDs of former voters, which are never reused
//! ```
//!
//! The files are generated on first use, and the user may edit them. When the base port changes or
//! the directory moves, the configurations are regenerated, but an edited file is never
//! overwritten. A voter that lost its data is never reformatted, because it would have forgotten
//! its votes.

use super::access_files::UserAndAclFiles;
use super::plan::{ConfigTemplate, VOTER_ID_MAX, check_ports, voter_dir};
use super::settings::{self, Setting};
use super::{DevError, DevOptions, secure, topic};
use quorate_config::format::{self, FirstVoters, FormatError, FormatRequest};
use quorate_config::{ServerConfig, meta_properties, uuid};
use quorate_raft::{DirectoryId, Endpoint, NodeId, ReplicaKey, Voter, VoterSet};
use quorate_storage::{LockError, check_trial_dir, lock_dir, switch_copy_on_write_off};
use quorate_wire::ListenerKind;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

const DEFAULT_VOTER_COUNT: u8 = 3;
pub(super) const BASE_PORT: u16 = 9092;
const CONFIG_FILE_NAME: &str = "server.properties";
/// The name of the file in the quorum's directory that lists the removed voters' IDs, one per line.
const REMOVED_VOTERS_FILE: &str = "removed-voters";

/// The ID, directory and configuration of one voter.
#[derive(Clone, Debug)]
pub(super) struct VoterSpec {
    pub id: NodeId,
    pub dir: PathBuf,
    pub config: ServerConfig,
}

impl VoterSpec {
    /// Returns the voter's advertised client address, if it has a client listener.
    pub(super) fn client_address(&self) -> Option<&Endpoint> {
        let listener = self.config.client_listeners.first();
        listener.map(|listener| &listener.advertised)
    }

    /// Returns the voter's advertised address for Raft traffic.
    pub(super) fn peer_address(&self) -> &Endpoint {
        &self.config.raft_listener().advertised
    }

    /// Returns the URL of the voter's status page, if it has an admin listener.
    pub(super) fn status_page_url(&self) -> Option<String> {
        let listener = self.config.admin_listener.as_ref();
        listener.map(|endpoint| format!("http://{endpoint}/"))
    }

    /// Returns the URL of the voter's HTTP API, if it has one.
    pub(super) fn http_url(&self) -> Option<String> {
        let mut listeners = self.config.security.listeners.iter();
        let clients = listeners.find(|listener| listener.kind == ListenerKind::Client)?;
        let scheme = if clients.protocol.is_encrypted() {
            "https"
        } else {
            "http"
        };
        Some(format!(
            "{scheme}://{}",
            self.config.http_listener.as_ref()?
        ))
    }

    /// Returns the path of the file that receives the voter's log messages.
    pub(super) fn output_log_path(&self) -> PathBuf {
        self.dir.join("log.txt")
    }
}

/// A validated quorum directory whose voters are ready to start.
#[derive(Clone, Debug)]
pub(super) struct QuorumLayout {
    pub dir: PathBuf,
    pub cluster_id: String,
    /// The voters, sorted by ID.
    pub voters: Vec<VoterSpec>,
}

impl QuorumLayout {
    /// Loads the stopped quorum in `options.dir` with `settings`, creating it if it does not exist.
    pub(super) fn load_or_create(
        options: &DevOptions,
        is_secure: bool,
        settings: &[Setting],
    ) -> Result<Self, DevError> {
        if !has_voters(&options.dir)? {
            let count = options.voters.unwrap_or(DEFAULT_VOTER_COUNT);
            let base_port = options.base_port.unwrap_or(BASE_PORT);
            check_ports(base_port, count.into())?;
            fs::create_dir_all(&options.dir)
                .map_err(DevError::io("create the directory", &options.dir))?;
            check_trial_dir(&options.dir)?;
            create_cluster(
                &options.dir,
                base_port,
                count,
                options.now_s,
                is_secure,
                settings,
            )?;
        }
        let (dir, ids) = find_voters(options)?;
        apply_settings(&dir, &ids, settings)?;
        let layout = Self::load(dir, ids)?;
        if is_secure && !layout.is_secure() {
            return Err(DevError::NotSecured { dir: layout.dir });
        }
        Ok(layout)
    }

    /// Returns whether any voter has a secured listener.
    pub(super) fn is_secure(&self) -> bool {
        self.voters
            .iter()
            .any(|voter| voter.config.security.is_secured())
    }

    /// Returns the ID of a running voter, if any.
    pub(super) fn find_running_voter(&self) -> Option<NodeId> {
        let in_use = self.voters.iter().find(|voter| is_running(&voter.config));
        in_use.map(|voter| voter.id)
    }

    /// Loads the existing quorum in `options.dir`, updating its configuration files if the path or
    /// base port changed.
    pub(super) fn load_existing(options: &DevOptions) -> Result<Self, DevError> {
        let (dir, ids) = find_voters(options)?;
        Self::load(dir, ids)
    }

    fn load(dir: PathBuf, ids: Vec<NodeId>) -> Result<Self, DevError> {
        let mut voters = Vec::new();
        let mut cluster_id = String::new();
        for id in ids {
            let plan = VoterSpec {
                id,
                dir: voter_dir(&dir, id),
                config: read_config(&dir, id)?,
            };
            cluster_id = read_cluster_id(&dir, &plan)?;
            voters.push(plan);
        }
        Ok(Self {
            dir,
            cluster_id,
            voters,
        })
    }

    /// Returns the ID for a new voter, which is higher than that of any current or removed voter.
    pub(super) fn next_voter_id(&self) -> Result<NodeId, DevError> {
        let known = self.voters.iter().map(|voter| voter.id);
        let last = known.chain(removed_voter_ids(&self.dir)?).max();
        let next = last.unwrap_or_default() + 1;
        if next > VOTER_ID_MAX {
            let dir = self.dir.clone();
            return Err(DevError::NoIdLeft {
                dir,
                last: VOTER_ID_MAX,
            });
        }
        Ok(next)
    }

    /// Returns the users and ACL rules to copy to `node`, or `None` if the quorum is not secured.
    pub(super) fn user_and_acl_files(
        &self,
        node: &ServerConfig,
    ) -> Result<Option<UserAndAclFiles>, DevError> {
        let voters: Vec<_> = self.voters.iter().map(|voter| &voter.config).collect();
        let shared = || UserAndAclFiles::read_from_voters(&voters, &node.security);
        self.is_secure().then(shared).transpose()
    }

    /// Creates and formats the directory of an additional node, which is an observer until the
    /// quorum adds it as a voter.
    pub(super) fn create_additional_node(&self, now_s: u64) -> Result<VoterSpec, DevError> {
        let id = self.next_voter_id()?;
        let first = self
            .voters
            .first()
            .and_then(|voter| ConfigTemplate::from_config(&voter.config));
        let base_port = first.map_or(BASE_PORT, |plan| plan.base_port);
        check_ports(base_port, id)?;
        let known = self.voters.iter().map(|voter| voter.id);
        let plan = ConfigTemplate {
            dir: self.dir.clone(),
            base_port,
            voter_ids: known.chain([id]).collect(),
            has_static_voters: false,
            is_secure: self.is_secure(),
        };
        let path = properties_path(&self.dir, id);
        let template = read_properties(&self.dir, self.voters[0].id)?;
        let text = plan.render_properties(id)? + settings::split_at_settings_header(&template).1;
        let config = ServerConfig::from_text(&path, &text, "localhost")?;
        let files = self.user_and_acl_files(&config)?;
        create_voter_dir(&self.dir, id)?;
        if let Some(files) = files {
            files.write_to_node(&config.security)?;
        }
        write_properties(&self.dir, id, &text)?;
        let request = FormatRequest {
            cluster_id: Some(&self.cluster_id),
            ignore_formatted: false,
            now_s,
        };
        format::format_directory(&config, request, &FirstVoters::Configured, None)?;
        Ok(VoterSpec {
            id,
            dir: voter_dir(&self.dir, id),
            config,
        })
    }
}

/// Returns the absolute directory and the voters of an existing quorum, whose configuration files
/// it adapts to a new path or base port.
fn find_voters(options: &DevOptions) -> Result<(PathBuf, Vec<NodeId>), DevError> {
    if !has_voters(&options.dir)? {
        let dir = options.dir.clone();
        return Err(DevError::NothingThere { dir });
    }
    let dir = absolute_path(&options.dir)?;
    let ids = voter_ids(&dir)?;
    let found = ids.len();
    match options.voters.map(usize::from) {
        Some(asked) if asked != found => {
            return Err(DevError::OtherVoters { dir, found, asked });
        }
        _ => {}
    }
    regenerate_configs(&dir, &ids, options.base_port)?;
    Ok((dir, ids))
}

/// Returns whether a process has locked a voter's directory. Other lock errors are left for the
/// voter to report.
pub(super) fn is_running(config: &ServerConfig) -> bool {
    matches!(lock_dir(&config.log_dir), Err(LockError::InUse { .. }))
}

/// Stores `settings` for all voters, and renames their logs if the topic has changed. Fails without
/// a change if a voter is running or a setting is invalid.
fn apply_settings(dir: &Path, ids: &[NodeId], settings: &[Setting]) -> Result<(), DevError> {
    let mut changes = Vec::new();
    for &id in ids {
        if is_running(&read_config(dir, id)?) {
            let dir = dir.to_owned();
            return Err(DevError::InUse { dir, id });
        }
        let text = read_properties(dir, id)?;
        let merged = settings::merge(&properties_path(dir, id), &text, settings)?;
        if merged != text {
            changes.push((id, merged));
        }
    }
    for (id, text) in changes {
        write_properties(dir, id, &text)?;
    }
    let configs: Result<Vec<_>, _> = ids.iter().map(|id| read_config(dir, *id)).collect();
    topic::rename_logs(&configs?)
}

/// Records that voter `id` was removed, without deleting its data.
pub(super) fn mark_voter_removed(dir: &Path, id: NodeId) -> Result<(), DevError> {
    let mut ids = removed_voter_ids(dir)?;
    ids.insert(id);
    let text: String = ids.iter().map(|id| format!("{id}\n")).collect();
    meta_properties::write_durably(dir, REMOVED_VOTERS_FILE, text.as_bytes())
        .map_err(DevError::io("write removed-voters in", dir))
}

/// Returns the IDs of all removed voters.
pub(super) fn removed_voter_ids(dir: &Path) -> Result<BTreeSet<NodeId>, DevError> {
    let path = dir.join(REMOVED_VOTERS_FILE);
    match fs::read_to_string(&path) {
        Ok(text) => Ok(text
            .lines()
            .filter_map(|id| id.trim().parse().ok())
            .collect()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
        Err(error) => Err(DevError::io("read", path)(error)),
    }
}

/// Finds a newly added voter: one that is neither in `known` nor removed, and whose directory is
/// fully formatted.
pub(super) fn find_added_voter(
    dir: &Path,
    known: &[NodeId],
) -> Result<Option<VoterSpec>, DevError> {
    let removed = removed_voter_ids(dir)?;
    for id in scan_voter_dir_ids(dir)? {
        if known.contains(&id) || removed.contains(&id) {
            continue;
        }
        let Ok(config) = read_config(dir, id) else {
            continue;
        };
        if format::check_formatted(&config).is_ok() {
            let dir = voter_dir(dir, id);
            return Ok(Some(VoterSpec { id, dir, config }));
        }
    }
    Ok(None)
}

/// Creates a new cluster with a dynamic voter set, by writing each voter's configuration and
/// formatting its directory.
fn create_cluster(
    dir: &Path,
    base_port: u16,
    count: u8,
    now_s: u64,
    is_secure: bool,
    settings: &[Setting],
) -> Result<(), DevError> {
    let random = || uuid::random().map_err(DevError::io("generate a random id for", dir));
    let cluster_id = uuid::encode(random()?);
    let plan = ConfigTemplate {
        dir: absolute_path(dir)?,
        base_port,
        voter_ids: (1..=NodeId::from(count)).collect(),
        has_static_voters: false,
        is_secure,
    };
    if plan.is_secure {
        secure::create_security_files(&plan.dir, now_s)?;
    }
    let mut voters = Vec::new();
    for id in &plan.voter_ids {
        let directory_id = DirectoryId(random()?);
        voters.push(Voter {
            key: ReplicaKey::new(*id, directory_id),
            endpoint: plan.peer_endpoint(*id),
        });
    }
    let voters = FirstVoters::These(VoterSet::new(voters));
    for id in &plan.voter_ids {
        let path = properties_path(&plan.dir, *id);
        let text = settings::merge(&path, &plan.render_properties(*id)?, settings)?;
        create_voter_dir(&plan.dir, *id)?;
        if plan.is_secure {
            secure::install_users(&plan.dir, &voter_dir(&plan.dir, *id))?;
        }
        write_properties(&plan.dir, *id, &text)?;
        let request = FormatRequest {
            cluster_id: Some(&cluster_id),
            ignore_formatted: false,
            now_s,
        };
        format::format_directory(&read_config(&plan.dir, *id)?, request, &voters, None)?;
    }
    Ok(())
}

fn create_voter_dir(dir: &Path, id: NodeId) -> Result<(), DevError> {
    let dir = voter_dir(dir, id);
    fs::create_dir_all(&dir).map_err(DevError::io("create the directory", &dir))?;
    // A failure is not fatal, and every start warns if copy-on-write is still enabled.
    let _ = switch_copy_on_write_off(&dir);
    Ok(())
}

fn read_properties(dir: &Path, id: NodeId) -> Result<String, DevError> {
    Ok(quorate_config::read_config_file(&properties_path(dir, id))?)
}

fn write_properties(dir: &Path, id: NodeId, text: &str) -> Result<(), DevError> {
    let dir = voter_dir(dir, id);
    meta_properties::write_durably(&dir, CONFIG_FILE_NAME, text.as_bytes())
        .map_err(DevError::io("write server.properties in", &dir))
}

/// Returns the sorted IDs of the formatted voters and of all voters named in their configurations.
/// Removed voters are skipped. So are half-created directories, unless no voter is formatted.
fn voter_ids(dir: &Path) -> Result<Vec<NodeId>, DevError> {
    let removed = removed_voter_ids(dir)?;
    let found = scan_voter_dir_ids(dir)?;
    let mut ids = BTreeSet::new();
    for id in found.difference(&removed) {
        if !properties_path(dir, *id).exists() {
            continue;
        }
        let config = read_config(dir, *id)?;
        let formatted = format::check_formatted(&config);
        if !matches!(formatted, Err(FormatError::NotFormatted { .. })) {
            ids.insert(*id);
            let named = ConfigTemplate::from_config(&config).map(|plan| plan.voter_ids);
            ids.extend(named.into_iter().flatten());
        }
    }
    let ids = if ids.is_empty() { &found } else { &ids };
    Ok(ids.difference(&removed).copied().collect())
}

/// Regenerates the configuration files if the base port changed, the directory moved, or they
/// lack a newer listener. Fails if an edited file would have to change.
fn regenerate_configs(dir: &Path, ids: &[NodeId], base_port: Option<u16>) -> Result<(), DevError> {
    let Some(first) = ids.first() else {
        return Ok(());
    };
    // The file no longer resembles a generated one, so leave everything unchanged.
    let Some(old) = ConfigTemplate::from_config(&read_config(dir, *first)?) else {
        return Ok(());
    };
    let is_moved = old.dir != dir;
    let port = base_port.unwrap_or(old.base_port);
    let must_change = is_moved || port != old.base_port;
    if must_change {
        check_ports(port, ids.iter().copied().max().unwrap_or(1))?;
    }
    let mut changes = Vec::new();
    for id in ids {
        let config = read_config(dir, *id)?;
        let path = properties_path(dir, *id);
        let whole = read_properties(dir, *id)?;
        let (text, settings) = settings::split_at_settings_header(&whole);
        let made = ConfigTemplate::from_config(&config);
        let made = made.filter(|plan| plan.is_unedited(*id, text).unwrap_or(false));
        let Some(made) = made else {
            if must_change {
                let reason = if is_moved {
                    "the new path of the directory"
                } else {
                    "--base-port"
                };
                return Err(DevError::Edited { path, reason });
            }
            continue;
        };
        let plan = ConfigTemplate {
            dir: dir.to_owned(),
            base_port: port,
            ..made
        };
        let generated = plan.render_properties(*id)?;
        if generated != text {
            changes.push((*id, generated + settings));
        }
    }
    // Write the first voter's file last, because the next start uses it to detect changes.
    for (id, text) in changes.iter().rev() {
        write_properties(dir, *id, text)?;
    }
    Ok(())
}

fn properties_path(dir: &Path, id: NodeId) -> PathBuf {
    voter_dir(dir, id).join(CONFIG_FILE_NAME)
}

fn absolute_path(dir: &Path) -> Result<PathBuf, DevError> {
    fs::canonicalize(dir).map_err(DevError::io("find the directory", dir))
}

/// Returns whether `dir` contains any voter directory.
fn has_voters(dir: &Path) -> Result<bool, DevError> {
    scan_voter_dir_ids(dir).map(|ids| !ids.is_empty())
}

/// Returns the IDs of all `voter-<id>` directories in `dir`.
fn scan_voter_dir_ids(dir: &Path) -> Result<BTreeSet<NodeId>, DevError> {
    let mut ids = BTreeSet::new();
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(ids),
        Err(error) => return Err(DevError::io("read the directory", dir)(error)),
    };
    for entry in entries {
        let entry = entry.map_err(DevError::io("read the directory", dir))?;
        let name = entry.file_name();
        let id = name.to_str().and_then(|name| name.strip_prefix("voter-"));
        if let Some(Ok(id)) = id.map(str::parse::<NodeId>)
            && (1..=VOTER_ID_MAX).contains(&id)
            && entry.path().is_dir()
        {
            ids.insert(id);
        }
    }
    Ok(ids)
}

fn read_config(dir: &Path, id: NodeId) -> Result<ServerConfig, DevError> {
    let path = properties_path(dir, id);
    if !path.exists() {
        let dir = dir.to_owned();
        return Err(DevError::Incomplete { dir, missing: path });
    }
    Ok(ServerConfig::from_file(&path)?)
}

/// Returns a voter's cluster ID, or an error if its data directory is incomplete.
fn read_cluster_id(dir: &Path, voter: &VoterSpec) -> Result<String, DevError> {
    match format::check_formatted(&voter.config) {
        Ok(meta) => Ok(meta.cluster_id),
        Err(FormatError::NotFormatted { .. }) => Err(DevError::Incomplete {
            dir: dir.to_owned(),
            missing: voter.config.log_dir.join(meta_properties::FILE_NAME),
        }),
        Err(FormatError::LogMissing { missing, .. }) => Err(DevError::Incomplete {
            dir: dir.to_owned(),
            missing,
        }),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests;
