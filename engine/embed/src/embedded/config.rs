//! The configuration of an embedded node: the keys of a server, set by a program.

use super::directory::IfEmpty;
use super::free_port::FreePort;
use quorate_config::sources::Sources;
use quorate_config::{ServerConfig, parse_remote};
use quorate_state::Error;
use std::path::{Path, PathBuf, absolute};

/// Stands for the program's own settings in messages.
const SOURCE: &str = "Config";

const VOTERS: &str = "controller.quorum.voters";

/// Where a node keeps its log, and how it finds the others. [`Node::start`](crate::Node::start)
/// checks it.
///
/// A node never creates its log by itself, because an unmounted volume would look like a new node.
/// So a first start needs [`format_if_empty`](Self::format_if_empty),
/// [`restore_if_empty`](Self::restore_if_empty) or `quorate format`.
#[derive(Clone)]
#[must_use]
pub struct Config {
    sources: Sources,
    /// A wrong argument of a constructor.
    fault: Option<String>,
    if_empty: IfEmpty,
    recovers: bool,
    /// The id and the host of an only voter with port 0.
    needs_port: Option<(i32, String)>,
    /// The system has just chosen the ports of all voters.
    pub(super) has_new_addresses: bool,
}

/// A checked configuration, for one start.
pub(super) struct Setup {
    pub server: ServerConfig,
    pub if_empty: IfEmpty,
    pub recovers: bool,
    pub has_new_addresses: bool,
    /// The port that the system has chosen for this start.
    pub reserved: Option<FreePort>,
}

impl std::fmt::Debug for Config {
    /// Leaves the values out, because some are secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Config")
            .field("keys", &Vec::from_iter(self.sources.keys()))
            .finish_non_exhaustive()
    }
}

impl Config {
    /// One of the first voters, such as `1@host1:7001,2@host2:7001,3@host3:7001`. All of them need
    /// the same list. The node listens at its own address there, and has no other listener.
    ///
    /// A majority of them starts the quorum, unless they [wait for all](Self::found_with_all). Once
    /// all have been up together, the log names the voters, and the list only gives addresses.
    ///
    /// An only voter may have port 0. It then takes a free port at each start.
    pub fn new(dir: impl AsRef<Path>, id: i32, voters: &str) -> Self {
        let mut entries = voters.split(',').filter_map(|entry| entry.split_once('@'));
        let own = entries.find(|(other, _)| other.trim().parse() == Ok(id));
        let missing = || {
            format!(
                "the voters {voters:?} have no entry {id}@host:port. Add it, or use Config::join \
                 for a node that comes later"
            )
        };
        let address = own.map(|(_, address)| address).ok_or_else(missing);
        let host = (address.as_ref().ok()).and_then(|address| address.trim().strip_suffix(":0"));
        match host {
            None => Self::listening(dir.as_ref(), id, address).set(VOTERS, voters),
            Some(_) if voters.contains(',') => {
                let fault = "only a quorum of one can use port 0. Give each voter a fixed port";
                Self::of(None, Some(fault.to_owned()))
            }
            Some(host) => Self {
                needs_port: Some((id, host.to_owned())),
                has_new_addresses: true,
                // Any port will do, because each start replaces it.
                ..Self::listening(dir.as_ref(), id, Ok(&format!("{host}:1")))
            },
        }
    }

    /// A node that listens at `address`, and finds its quorum through `others`, such as
    /// `host1:7001,host2:7001`. It proposes and reads as an observer, until it is made a voter.
    pub fn join(dir: impl AsRef<Path>, id: i32, address: &str, others: &str) -> Self {
        let others = others
            .split(',')
            .map(|entry| entry.split_once('@').map_or(entry, |(_, address)| address));
        let others: Vec<&str> = others.collect();
        Self::listening(dir.as_ref(), id, Ok(address))
            .set("controller.quorum.bootstrap.servers", others.join(","))
    }

    /// The configuration file of a server, with its defaults.
    pub fn from_file(path: impl AsRef<Path>) -> Self {
        Self::of(Some(path.as_ref().to_owned()), None)
    }

    /// Sets a key of docs/configuration.md. The last value counts.
    pub fn set(mut self, key: &str, value: impl ToString) -> Self {
        self.sources.set(SOURCE, key, value);
        self
    }

    /// Creates the log if the directory has none. A directory with a log stays as it is.
    ///
    /// With [`found_with_all`](Self::found_with_all), each start can ask for this. Otherwise only
    /// a node's first start may: a majority of empty first voters begins a quorum if it hears of
    /// none for 2 s.
    pub fn format_if_empty(self) -> Self {
        Self {
            if_empty: IfEmpty::Format,
            ..self
        }
    }

    /// Begins a new quorum only when all voters of [`Config::new`] run and are empty. A later empty
    /// directory only observes, also if a majority has lost its disks. Call it on all first voters.
    ///
    /// It sets `quorum.founding=all`.
    pub fn found_with_all(self) -> Self {
        self.set("quorum.founding", "all")
    }

    /// Gives the quorum a name, such as `production`. An empty node then follows no quorum
    /// with another name, whatever addresses it lists. Call it on all nodes.
    ///
    /// It sets `quorum.name`.
    pub fn name(self, name: &str) -> Self {
        self.set("quorum.name", name)
    }

    /// As [`format_if_empty`](Self::format_if_empty), but the log begins with a file of
    /// `quorate snapshot save`. Each first voter of the new quorum needs the same file.
    pub fn restore_if_empty(self, backup: impl AsRef<Path>) -> Self {
        Self {
            if_empty: IfEmpty::Restore(backup.as_ref().to_owned()),
            ..self
        }
    }

    /// Makes this node the only voter before it starts, as `quorate recover` does. Use it only if
    /// the majority is lost for good: **it loses the records that this node lacks.** The state then
    /// gets [`on_backup_restored`](crate::StateMachine::on_backup_restored).
    ///
    /// The start fails while another voter accepts connections. An empty directory, and a node that
    /// is the only voter already, stay as they are.
    pub fn recover_alone(self) -> Self {
        Self {
            recovers: true,
            ..self
        }
    }

    fn of(file: Option<PathBuf>, fault: Option<String>) -> Self {
        Self {
            sources: Sources::new(SOURCE, file),
            fault,
            if_empty: IfEmpty::Refuse,
            recovers: false,
            needs_port: None,
            has_new_addresses: false,
        }
    }

    fn listening(dir: &Path, id: i32, address: Result<&str, String>) -> Self {
        let parse = |text: &str| {
            parse_remote(text.trim())
                .map_err(|fault| format!("the address {text:?} is wrong: {fault}"))
        };
        // The slash keeps spaces at the end of the name.
        let whole = absolute(dir).ok();
        let text = whole
            .as_deref()
            .and_then(Path::to_str)
            .map(|text| format!("{text}/"));
        let text = text.ok_or_else(|| format!("the path {dir:?} is empty or no UTF-8"));
        match (address.and_then(parse), text) {
            (Err(fault), _) | (_, Err(fault)) => Self::of(None, Some(fault)),
            (Ok(address), Ok(dir)) => Self::of(None, None)
                .set("process.roles", "controller")
                .set("node.id", id)
                .set("metadata.log.dir", dir)
                .set("listeners", format!("CONTROLLER://{address}"))
                .set("controller.listener.names", "CONTROLLER")
                .set("admin.listener", "none")
                .set("quorate.connections.max", 256),
        }
    }

    pub(super) fn read(self) -> Result<Setup, Error> {
        self.check().map_err(Error::Setup)
    }

    fn check(mut self) -> Result<Setup, String> {
        self.fault.take().map_or(Ok(()), Err)?;
        let mut reserved = None;
        if let Some((id, host)) = self.needs_port.take() {
            let port = FreePort::reserve(&host)?;
            let address = format!("{host}:{}", port.number());
            self = self
                .set("listeners", format!("CONTROLLER://{address}"))
                .set(VOTERS, format!("{id}@{address}"));
            reserved = Some(port);
        }
        let (mut server, warnings) = self.sources.read()?;
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        // The program may change its working directory.
        server.log_dir = absolute(&server.log_dir)
            .map_err(|error| format!("{}: {error}", server.log_dir.display()))?
            .components()
            .collect();
        Ok(Setup {
            server,
            if_empty: self.if_empty,
            recovers: self.recovers,
            has_new_addresses: self.has_new_addresses,
            reserved,
        })
    }
}
