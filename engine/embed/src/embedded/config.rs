//! Builds an embedded node's configuration from the same keys that a server uses.

use super::directory::EmptyDirectoryAction;
use super::free_port::PortReservation;
use super::recovery::RecoveryOptions;
use quorate_config::sources::Sources;
use quorate_config::{ServerConfig, keys, parse_remote};
use quorate_state::Error;
use std::path::{Path, PathBuf, absolute};

/// The source name that error messages show for keys set in code.
const CODE_SOURCE_NAME: &str = "Config";

const VOTERS_KEY: &str = "controller.quorum.voters";

/// A node's configuration: where it stores its log and how it finds its peers.
/// [`Node::start`](crate::Node::start) validates it.
///
/// A node never creates its log implicitly, because an unmounted volume would look like a new node.
/// The first start therefore needs [`format_if_empty`](Self::format_if_empty),
/// [`restore_if_empty`](Self::restore_if_empty) or `quorate format`.
#[derive(Clone)]
#[must_use]
pub struct Config {
    setting_sources: Sources,
    /// An error in a constructor argument, reported when the node starts.
    argument_error: Option<String>,
    empty_directory_action: EmptyDirectoryAction,
    should_recover: bool,
    recovery_options: RecoveryOptions,
    /// The node id and host of a sole voter that was configured with port 0.
    voter_awaiting_port: Option<(i32, String)>,
    /// Whether all voter ports were freshly assigned by the operating system.
    pub(super) has_ephemeral_ports: bool,
    pub(super) admits_only_voters: bool,
}

/// A validated configuration, ready to start a node.
pub(super) struct ValidatedConfig {
    pub server_config: ServerConfig,
    pub empty_directory_action: EmptyDirectoryAction,
    pub recovery_options: Option<RecoveryOptions>,
    pub has_ephemeral_ports: bool,
    /// The ephemeral port reserved for this run.
    pub reserved_port: Option<PortReservation>,
}

impl std::fmt::Debug for Config {
    /// Leaves the values out, because some are secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Config")
            .field(
                "keys",
                &Vec::from_iter(self.setting_sources.overridden_keys()),
            )
            .finish_non_exhaustive()
    }
}

impl Config {
    /// Configures one of the initial voters. All of them need the same `voters` list, such as
    /// `1@host1:7001,2@host2:7001,3@host3:7001`. The node listens only on its own address in that
    /// list.
    ///
    /// The quorum begins when all of these voters run with empty directories. It stores the voter
    /// set in its log, and from then on the list only supplies addresses.
    ///
    /// A sole voter may use port 0 to get a free port on each start.
    pub fn new(dir: impl AsRef<Path>, id: i32, voters: &str) -> Self {
        let mut entries = voters.split(',').filter_map(|entry| entry.split_once('@'));
        let own = entries.find(|(other, _)| other.trim().parse() == Ok(id));
        let missing = || {
            format!(
                "the voters {voters:?} have no entry {id}@host:port. Add it, or use Config::join \
                 for a node that joins an existing quorum"
            )
        };
        let address = own.map(|(_, address)| address).ok_or_else(missing);
        let host = (address.as_ref().ok()).and_then(|address| address.trim().strip_suffix(":0"));
        match host {
            None => Self::from_listen_address(dir.as_ref(), id, address).set(VOTERS_KEY, voters),
            Some(_) if voters.contains(',') => {
                let fault = "only a quorum of one can use port 0. Give each voter a fixed port";
                Self::from_optional_file(None, Some(fault.to_owned()))
            }
            Some(host) => Self {
                voter_awaiting_port: Some((id, host.to_owned())),
                has_ephemeral_ports: true,
                // Any port will do, because each start replaces it.
                ..Self::from_listen_address(dir.as_ref(), id, Ok(&format!("{host}:1")))
            },
        }
    }

    /// Configures a node that listens on `address` and joins an existing quorum through `others`,
    /// such as `host1:7001,host2:7001`. The node is an observer until promoted, and can already
    /// propose and read.
    pub fn join(dir: impl AsRef<Path>, id: i32, address: &str, others: &str) -> Self {
        let others = others
            .split(',')
            .map(|entry| entry.split_once('@').map_or(entry, |(_, address)| address));
        let others: Vec<&str> = others.collect();
        Self::from_listen_address(dir.as_ref(), id, Ok(address))
            .set("controller.quorum.bootstrap.servers", others.join(","))
    }

    /// Uses a server configuration file, with a server's defaults except for `quorum.founding`.
    pub fn from_file(path: impl AsRef<Path>) -> Self {
        Self::from_optional_file(Some(path.as_ref().to_owned()), None)
    }

    /// Sets a server configuration key, such as `admin.listener`, replacing any earlier value.
    pub fn set(mut self, key: &str, value: impl ToString) -> Self {
        self.setting_sources.set(CODE_SOURCE_NAME, key, value);
        self
    }

    /// Secures all connections with the file from `quorate secret new`, which must be the same on
    /// all nodes. The node reloads the file when it changes.
    ///
    /// A node that listens beyond loopback needs this call, [`insecure`](Self::insecure), or
    /// settings for certificates of your own. Equivalent to setting `quorate.secret.file`.
    pub fn secret(mut self, file: impl AsRef<Path>) -> Self {
        // The program may change its working directory.
        let file = file.as_ref();
        match absolute(file).ok().as_deref().and_then(Path::to_str) {
            Some(text) => self.set(keys::SECRET_FILE.name, text),
            None => {
                let fault = format!("the path {file:?} is empty or is not valid UTF-8");
                self.argument_error.get_or_insert(fault);
                self
            }
        }
    }

    /// Lets the node start although **anyone who reaches its address can read and change the log**.
    /// Use this only on a trusted network.
    ///
    /// Equivalent to `quorate.insecure=true`, or to the variable `QUORATE_INSECURE=true`.
    pub fn insecure(self) -> Self {
        self.set(keys::INSECURE.name, true)
    }

    /// Starts the node as if [`admit_only_nodes`](crate::Node::admit_only_nodes) had named no node.
    #[cfg(feature = "internal")]
    pub fn admit_only_voters(mut self) -> Self {
        self.admits_only_voters = true;
        self
    }

    /// Creates the log if the directory has none. An existing log is left unchanged.
    ///
    /// This is safe on every start, because a voter that has lost its disk returns as an observer.
    /// With `quorum.founding=majority`, use it only on a node's first start: a majority of empty
    /// initial voters then bootstraps a new quorum if it finds none within 2 s.
    pub fn format_if_empty(self) -> Self {
        Self {
            empty_directory_action: EmptyDirectoryAction::Format,
            ..self
        }
    }

    /// Bootstraps a new quorum only when all voters in [`Config::new`] are running and empty. A
    /// node that later starts with an empty directory is only an observer, even if a majority has
    /// lost its disks.
    ///
    /// Equivalent to `quorum.founding=all`. That is the default, so this call only overrides a
    /// configuration file or an earlier [`set`](Self::set).
    pub fn found_with_all(self) -> Self {
        self.set(keys::FOUNDING.name, "all")
    }

    /// Names the quorum, for example `production`. An empty node then never joins a quorum with a
    /// different name, even if given its addresses. Call this on all nodes.
    ///
    /// Equivalent to setting `quorum.name`.
    pub fn name(self, name: &str) -> Self {
        self.set("quorum.name", name)
    }

    /// Restores a file from `quorate snapshot save` if the directory has no log. Every initial
    /// voter needs the same file. The rules of [`format_if_empty`](Self::format_if_empty) apply.
    pub fn restore_if_empty(self, backup: impl AsRef<Path>) -> Self {
        Self {
            empty_directory_action: EmptyDirectoryAction::Restore(backup.as_ref().to_owned()),
            ..self
        }
    }

    /// Forces this node to become the only voter at startup, like `quorate recover`. Use this only
    /// if the majority is permanently lost: **records that this node lacks are lost.** The state
    /// machine then receives [`on_backup_restored`](crate::StateMachine::on_backup_restored).
    ///
    /// Startup fails while another voter responds or keeps a connection open. Has no effect on an
    /// empty directory, or if the node is already the only voter and its log is complete.
    ///
    /// If the directory was copied while its node was writing, this keeps all records from before
    /// the copy began.
    pub fn recover_alone(mut self) -> Self {
        self.should_recover = true;
        self.recovery_options.is_forced = true;
        self
    }

    /// Lets [`recover_alone`](Self::recover_alone) proceed although another program responds at the
    /// address of a lost voter. **If that voter still runs, there can be two quorums.**
    pub fn assume_stopped(mut self) -> Self {
        self.recovery_options.assumes_voters_stopped = true;
        self
    }

    /// Restores the backup that `write` creates, if all initial voters are empty. Unlike with
    /// [`restore_if_empty`](Self::restore_if_empty), a node that meets a voter with a log joins it.
    /// If it had restored the backup by then, it stops with an error and joins at its next start.
    #[cfg(feature = "internal")]
    pub fn restore_on_demand(self, write: std::sync::Arc<crate::internal::BackupWriter>) -> Self {
        Self {
            empty_directory_action: EmptyDirectoryAction::RestoreOnDemand(write),
            ..self.found_with_all()
        }
    }

    /// Like [`recover_alone`](Self::recover_alone), but begins a new history even if the log names
    /// no other voter. Voters that joined after the directory was copied then reject this node.
    #[cfg(feature = "internal")]
    pub fn recover_copied_directory(mut self) -> Self {
        self.recovery_options.is_copied_directory = true;
        self.should_recover = true;
        self
    }

    fn from_optional_file(file: Option<PathBuf>, argument_error: Option<String>) -> Self {
        Self {
            setting_sources: Sources::new(CODE_SOURCE_NAME, file),
            argument_error,
            empty_directory_action: EmptyDirectoryAction::Refuse,
            should_recover: false,
            recovery_options: RecoveryOptions::default(),
            voter_awaiting_port: None,
            has_ephemeral_ports: false,
            admits_only_voters: false,
        }
    }

    fn from_listen_address(dir: &Path, id: i32, address: Result<&str, String>) -> Self {
        let parse = |text: &str| {
            parse_remote(text.trim())
                .map_err(|fault| format!("the address {text:?} is invalid: {fault}"))
        };
        // The slash keeps spaces at the end of the name.
        let whole = absolute(dir).ok();
        let text = whole
            .as_deref()
            .and_then(Path::to_str)
            .map(|text| format!("{text}/"));
        let text = text.ok_or_else(|| format!("the path {dir:?} is empty or is not valid UTF-8"));
        match (address.and_then(parse), text) {
            (Err(fault), _) | (_, Err(fault)) => Self::from_optional_file(None, Some(fault)),
            (Ok(address), Ok(dir)) => Self::from_optional_file(None, None)
                .set("process.roles", "controller")
                .set("node.id", id)
                .set("metadata.log.dir", dir)
                .set("listeners", format!("CONTROLLER://{address}"))
                .set("controller.listener.names", "CONTROLLER")
                .set("admin.listener", "none")
                // A new node needs the whole state, so a fast disk must speed up its catch-up.
                .set(
                    "fetch.catch.up.bytes.per.s",
                    quorate_raft::Pacer::RATE_FROM_DISK_SPEED,
                )
                .set("quorate.connections.max", 256),
        }
    }

    pub(super) fn into_validated(self) -> Result<ValidatedConfig, Error> {
        self.load_and_validate().map_err(Error::Setup)
    }

    pub(super) fn load_and_validate(mut self) -> Result<ValidatedConfig, String> {
        self.argument_error.take().map_or(Ok(()), Err)?;
        if self.setting_sources.get(&keys::FOUNDING)?.is_none() {
            self = self.found_with_all();
        }
        let mut reserved_port = None;
        if let Some((id, host)) = self.voter_awaiting_port.take() {
            let port = PortReservation::reserve(&host)?;
            let address = format!("{host}:{}", port.port());
            self = self
                .set("listeners", format!("CONTROLLER://{address}"))
                .set(VOTERS_KEY, format!("{id}@{address}"));
            reserved_port = Some(port);
        }
        let (mut server_config, warnings) = self.setting_sources.read()?;
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        // The program may change its working directory.
        server_config.log_dir = absolute(&server_config.log_dir)
            .map_err(|error| format!("{}: {error}", server_config.log_dir.display()))?
            .components()
            .collect();
        Ok(ValidatedConfig {
            server_config,
            empty_directory_action: self.empty_directory_action,
            recovery_options: self.should_recover.then_some(self.recovery_options),
            has_ephemeral_ports: self.has_ephemeral_ports,
            reserved_port,
        })
    }
}
