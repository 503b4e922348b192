//! The configuration of an embedded node: the keys of a server, set by a program.

use super::directory::IfEmpty;
use quorate_config::{ServerConfig, parse_remote};
use quorate_properties as properties;
use quorate_state::Error;
use std::fs;
use std::path::{Path, PathBuf, absolute};

/// Where a node keeps its log, and how it finds the others. [`Node::start`](crate::Node::start)
/// checks it.
///
/// A node never creates its log by itself, because an unmounted volume would look like a new node.
/// So a first start needs [`format_if_empty`](Self::format_if_empty),
/// [`restore_if_empty`](Self::restore_if_empty) or `quorate format`.
#[derive(Clone)]
#[must_use]
pub struct Config {
    file: Option<PathBuf>,
    keys: Vec<(String, String)>,
    /// A wrong argument of a constructor.
    fault: Option<String>,
    pub(super) if_empty: IfEmpty,
}

impl std::fmt::Debug for Config {
    /// Leaves the values out, because some are secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let keys: Vec<&String> = self.keys.iter().map(|(key, _)| key).collect();
        f.debug_struct("Config")
            .field("file", &self.file)
            .field("keys", &keys)
            .finish_non_exhaustive()
    }
}

impl Config {
    /// One of the first voters, such as `1@host1:7001,2@host2:7001,3@host3:7001`. All of them need
    /// the same list. The node listens at its own address there, and has no other listener.
    ///
    /// A majority of them starts the quorum. Once all have been up together, the log names the
    /// voters. The list then only gives the node its address, and can stay as it is.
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
        Self::listening(dir.as_ref(), id, address).set("controller.quorum.voters", voters)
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
        self.keys.retain(|(other, _)| other != key);
        self.keys.push((key.to_owned(), value.to_string()));
        self
    }

    /// Creates the log if the directory has none. A directory with a log stays as it is.
    ///
    /// Ask for this only at a node's first start. An empty voter listens for 2 s, and begins no
    /// quorum if it hears of one. If all nodes with a log are out of reach, a majority of empty
    /// first voters begins a second quorum.
    pub fn format_if_empty(self) -> Self {
        Self {
            if_empty: IfEmpty::Format,
            ..self
        }
    }

    /// The same, but the log begins with a file of `quorate snapshot save`. Each first voter of
    /// the new quorum needs the same file.
    pub fn restore_if_empty(self, backup: impl AsRef<Path>) -> Self {
        Self {
            if_empty: IfEmpty::Restore(backup.as_ref().to_owned()),
            ..self
        }
    }

    fn of(file: Option<PathBuf>, fault: Option<String>) -> Self {
        Self {
            file,
            keys: Vec::new(),
            fault,
            if_empty: IfEmpty::Refuse,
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

    pub(super) fn read(&self) -> Result<ServerConfig, Error> {
        self.fault
            .clone()
            .map_or(Ok(()), Err)
            .and_then(|()| self.parse())
            .map_err(Error::Setup)
    }

    /// Keys that the program has set stand in no line of a file.
    fn without_lines(&self, path: &Path, error: &str) -> String {
        if self.keys.is_empty() {
            return error.to_owned();
        }
        let place = format!("{}:", path.display());
        let parts = error
            .split(&place)
            .map(|part| part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ':'));
        parts.collect::<Vec<_>>().join(&place)
    }

    fn parse(&self) -> Result<ServerConfig, String> {
        let path = self.file.as_deref().unwrap_or(Path::new("Config"));
        let at_path = |error: &dyn std::error::Error| format!("{}: {error}", path.display());
        let content = self
            .file
            .as_ref()
            .map(fs::read)
            .transpose()
            .map_err(|error| at_path(&error))?;
        let mut text = properties::text_of(&content.unwrap_or_default());
        if !self.keys.is_empty() {
            let of_file = properties::parse(&text).map_err(|error| at_path(&error))?;
            let of_file = of_file.iter().map(|entry| (&*entry.key, &*entry.value));
            let mut all: Vec<_> = of_file
                .filter(|(key, _)| self.keys.iter().all(|(own, _)| own != key))
                .collect();
            all.extend(self.keys.iter().map(|(key, value)| (&**key, &**value)));
            text = properties::write(&[], &all);
        }
        let (mut config, warnings) = ServerConfig::on_this_host(path, &text)
            .map_err(|error| self.without_lines(path, &error.to_string()))?;
        warnings
            .iter()
            .for_each(|warning| tracing::warn!("{warning}"));
        // The program may change its working directory.
        config.log_dir = absolute(&config.log_dir)
            .map_err(|error| at_path(&error))?
            .components()
            .collect();
        Ok(config)
    }
}
