//! `quorate start`, which merges flags, environment variables and a file into one configuration,
//! and runs the node.
//!
//! Each flag is shorthand for configuration keys. If another source gives such a key a different
//! value, the command fails instead of choosing one, because the overridden value might be the one
//! that enables encryption.

use super::archive;
use super::args::{StartArgs, StartCommand};
use super::error::Failure;
use crate::host::{ProcessRestarter, run_node};
use quorate_config::format::FormatError;
use quorate_config::keys::{self, Key};
use quorate_config::sources::Sources;
use quorate_config::{ServerConfig, parse_remotes, parse_voters};
use quorate_raft::{Endpoint, NodeId};
use quorate_runtime::loops::raft_loop::LoopError;
use quorate_runtime::start::restore::{self, RestoreSource};
use quorate_runtime::start::server::{Purpose, ServerError};
use std::path::{Path, absolute};

/// The name by which error messages refer to the command line as a configuration source.
const COMMAND_LINE_SOURCE_NAME: &str = "the command";

const CLIENT_PORT: u16 = 9092;
const PEER_PORT: u16 = 9093;

pub(super) fn run(command: &StartCommand) -> Result<(), Failure> {
    let args = &command.node;
    let config = build_config(args).map_err(Failure::Refused)?;
    (config.check_closed_to_network()).map_err(super::CliError::from)?;
    let has_own_listeners = args.listen.is_some() || args.config.is_none();
    let dir = config.log_dir.clone();
    let backup = command.from.as_deref().map(quorate_properties::with_home);
    let write_backup = archive::backup_writer_for_start(&command.archive);
    let source = match &write_backup {
        Some(write) => Some(RestoreSource::OnDemand(write)),
        None => backup.as_deref().map(RestoreSource::File),
    };
    if let Some(source) = source.filter(|_| !config.is_voter()) {
        return Err(Failure::Refused(format!(
            "only the nodes in --voters restore a backup. Remove {} on this node",
            source.flag()
        )));
    }
    let restart = ProcessRestarter::capture_process_state();
    let result = restore::restore_from_source(&config, source, None)
        .and_then(|()| run_node(config, Purpose::Start));
    result.map_err(|error| match error {
        error if restore::has_met_existing_quorum(&dir, &error) => {
            abandon_restore_and_restart(&dir, restart)
        }
        ServerError::Format(FormatError::OtherNode {
            path,
            found,
            configured,
            ..
        }) => Failure::Refused(format!(
            "{} has node.id={found}, so the data directory belongs to another node than \
             {configured}. Correct --id or --dir",
            path.display()
        )),
        ServerError::Format(FormatError::LogMissing { .. })
            if let Some(stored) = crate::dev::stored_topic(&dir) =>
        {
            Failure::Refused(format!(
                "the log in {} has the topic {stored}, and quorum.topic.name differs. Start the \
                 node with --topic {stored}, or create a new quorum in another --dir",
                dir.display()
            ))
        }
        ServerError::Format(FormatError::OnlyItself { .. }) => Failure::Refused(
            "--join lists only this node. List other nodes, or begin a quorum with --voters".into(),
        ),
        ServerError::Loop(LoopError::WrongCluster { cluster_id, .. }) => Failure::Refused(format!(
            "{} belongs to cluster {cluster_id}, but the listed nodes belong to another cluster. \
             Correct --dir, or the addresses in --voters or --join",
            dir.display()
        )),
        ServerError::Listen {
            name,
            address,
            source,
        } if has_own_listeners => Failure::Refused(format!(
            "cannot listen on {address}: {source}. Correct {}, or stop the process that uses the \
             port",
            match &*name {
                "CLIENT" => "--listen",
                "HTTP" => "--http",
                "CONTROLLER" => "this node's entry in --voters, or --listen-peers",
                _ => "listeners",
            }
        )),
        error => super::CliError::from(error).into(),
    })
}

/// Abandons a tentative restore, and starts the node again. Returns only if that fails.
fn abandon_restore_and_restart(dir: &Path, restart: ProcessRestarter) -> Failure {
    let error = restore::mark_restore_abandoned(dir)
        .err()
        .unwrap_or_else(|| restart.exec());
    Failure::Refused(format!(
        "cannot restart the node in {}: {error}. Start it again",
        dir.display()
    ))
}

pub(super) fn build_config(args: &StartArgs) -> Result<ServerConfig, String> {
    let mut sources = Sources::new(COMMAND_LINE_SOURCE_NAME, args.config.clone());
    let ignored = sources.apply_env_variables(std::env::vars_os(), StartArgs::FLAG_ENV_VARS)?;
    for (at, (key, value)) in args.set.iter().enumerate() {
        if (args.set[..at].iter()).any(|earlier| earlier.0 == *key && earlier.1 != *value) {
            return Err(format!("--set gives {key} two values. Remove one of them"));
        }
        sources.set("--set", key, value);
    }
    let mut keys = ConfigBuilder(sources);
    let id = keys.set_node_id(args.id)?;
    keys.set_dir(args.dir.as_deref())?;
    if let Some(topic) = &args.topic {
        keys.set_from_flag("--topic", &keys::TOPIC_NAME, topic)?;
    }
    if let Some(address) = &args.http {
        keys.set_from_flag("--http", &keys::HTTP_LISTENER, &address.to_string())?;
    }
    if let Some(file) = &args.secret {
        // The flag wins, because a shell may have the variable for its commands.
        (keys.0).set(
            "--secret",
            keys::SECRET_FILE.name,
            path_text("--secret", file)?,
        );
    }
    if args.insecure {
        keys.set_from_flag("--insecure", &keys::INSECURE, "true")?;
    }
    let own = keys.set_voters_or_join(args, id)?;
    keys.set_listeners(args, own)?;
    keys.set_default(&keys::PROCESS_ROLES, "controller")?;
    keys.set_from_flag("quorate start", &keys::FOUNDING, "all")?;
    let (config, warnings) = keys.0.read()?;
    for warning in ignored.into_iter().chain(warnings) {
        tracing::warn!("{warning}");
    }
    Ok(config)
}

/// The configuration being assembled, with the source of each key.
struct ConfigBuilder(Sources);

impl ConfigBuilder {
    fn get(&self, key: &Key) -> Result<Option<String>, String> {
        Ok(self.0.get(key)?.map(|(value, _)| value))
    }

    fn set_default(&mut self, key: &Key, value: &str) -> Result<(), String> {
        if self.get(key)?.is_none() {
            self.0.set(COMMAND_LINE_SOURCE_NAME, key.name, value);
        }
        Ok(())
    }

    fn set_from_flag(&mut self, flag: &str, key: &Key, value: &str) -> Result<(), String> {
        if let Some((other, source)) = self.0.get(key)?.filter(|(other, _)| other != value) {
            return Err(format!(
                "{flag} means {}={value}, but {source} sets the key to {other}. Remove one of them",
                key.name
            ));
        }
        self.0.set(flag, key.name, value);
        Ok(())
    }

    /// Applies `--id` and returns the node ID. Returns `None` for a malformed ID, which later
    /// validation reports.
    fn set_node_id(&mut self, flag: Option<NodeId>) -> Result<Option<NodeId>, String> {
        if let Some(id) = flag {
            self.set_from_flag("--id", &keys::NODE_ID, &id.to_string())?;
        }
        let id = self.get(&keys::NODE_ID)?;
        let id = id.ok_or("--id is missing. Give each node a number of its own")?;
        Ok(id.parse().ok())
    }

    fn set_dir(&mut self, flag: Option<&Path>) -> Result<(), String> {
        let key = match self.get(&keys::METADATA_LOG_DIR)? {
            Some(_) => &keys::METADATA_LOG_DIR,
            None if self.get(&keys::LOG_DIRS)?.is_some() => &keys::LOG_DIRS,
            None if flag.is_some() => &keys::METADATA_LOG_DIR,
            None => return Err("--dir is missing. Name the directory for the data".to_owned()),
        };
        let Some(dir) = flag else {
            return Ok(());
        };
        self.set_from_flag("--dir", key, &path_text("--dir", dir)?)
    }

    /// Applies `--voters` or `--join`, and returns this node's address in the voter list, if any.
    fn set_voters_or_join(
        &mut self,
        args: &StartArgs,
        id: Option<NodeId>,
    ) -> Result<Option<Endpoint>, String> {
        if let Some(others) = &args.join {
            // Strip any `ID@` prefixes, so that a `--voters` list is also valid for `--join`.
            let addresses = others.split(',').filter_map(|one| one.rsplit('@').next());
            let addresses = Vec::from_iter(addresses).join(",");
            parse_remotes(&addresses).map_err(|fault| format!("--join is wrong: {fault}"))?;
            self.set_from_flag("--join", &keys::BOOTSTRAP_SERVERS, &addresses)?;
            return match self.0.get(&keys::VOTERS)? {
                Some((_, source)) => Err(format!(
                    "--join is for a later node, but {source} lists the first voters. Remove one \
                     of them"
                )),
                None => Ok(None),
            };
        }
        if let Some(voters) = &args.voters {
            self.set_from_flag("--voters", &keys::VOTERS, voters.trim())?;
        }
        let Some((voters, source)) = self.0.get(&keys::VOTERS)? else {
            return match self.get(&keys::BOOTSTRAP_SERVERS)? {
                Some(_) => Ok(None),
                None => Err("--voters is missing. List the first voters, or give --join".into()),
            };
        };
        let voters =
            parse_voters(&voters).map_err(|fault| format!("{source} is wrong: {fault}"))?;
        let own = id.and_then(|id| voters.get(id));
        if let (Some(id), None, Some(_)) = (id, own, &args.voters) {
            return Err(format!(
                "--voters has no entry {id}@HOST:PORT. Add it, or use --join for a later node"
            ));
        }
        Ok(own
            .map(|own| own.endpoint.clone())
            .filter(Endpoint::is_known))
    }

    fn set_listeners(&mut self, args: &StartArgs, own: Option<Endpoint>) -> Result<(), String> {
        self.set_default(&keys::CONTROLLER_LISTENER_NAMES, "CONTROLLER")?;
        let has_flags = args.listen.is_some() || args.listen_peers.is_some();
        if !has_flags && self.get(&keys::LISTENERS)?.is_some() {
            return Ok(());
        }
        let beside = |other: &Endpoint, port| Endpoint {
            host: other.host.clone(),
            port,
        };
        let peers = (args.listen_peers.clone().or(own.clone()))
            .or_else(|| Some(beside(args.listen.as_ref()?, PEER_PORT)))
            .ok_or("--listen is missing. Name the address of this node, such as HOST:9092")?;
        let clients = (args.listen.clone()).unwrap_or_else(|| beside(&peers, CLIENT_PORT));
        if clients == peers {
            return Err(format!(
                "{clients} is the address for clients and for peers. Give --listen another port"
            ));
        }
        let listeners = format!("CLIENT://{clients},CONTROLLER://{peers}");
        self.set_from_flag("--listen", &keys::LISTENERS, &listeners)?;
        // Advertise the name from the voter list, regardless of the interfaces that the node binds.
        let named = own
            .clone()
            .or(Some(peers).filter(|peers| !is_wildcard(peers)));
        let for_clients = named.filter(|_| is_wildcard(&clients));
        let advertised = [
            for_clients.map(|named| format!("CLIENT://{}", beside(&named, clients.port))),
            own.map(|own| format!("CONTROLLER://{own}")),
        ];
        self.add_advertised_listeners(advertised.into_iter().flatten())
    }

    /// Appends `entries` to `advertised.listeners`, skipping listeners that it already names.
    fn add_advertised_listeners(
        &mut self,
        entries: impl Iterator<Item = String>,
    ) -> Result<(), String> {
        let (given, source) = self.0.get(&keys::ADVERTISED_LISTENERS)?.unzip();
        let name = |entry: &str| {
            entry
                .split(':')
                .next()
                .map(|name| name.trim().to_uppercase())
        };
        let names: Vec<_> = (given.iter().flat_map(|all| all.split(',')).map(name)).collect();
        let missing = entries.filter(|entry| !names.contains(&name(entry)));
        let all = Vec::from_iter(given.clone().into_iter().chain(missing)).join(",");
        let source = source.as_deref().unwrap_or("--voters");
        self.0.set(source, keys::ADVERTISED_LISTENERS.name, all);
        Ok(())
    }
}

/// Returns the absolute form of `path` as the value of a configuration key.
fn path_text(flag: &str, path: &Path) -> Result<String, String> {
    let whole = absolute(quorate_properties::with_home(path)).ok();
    let text = whole.as_deref().and_then(Path::to_str);
    let text = text.filter(|text| text.trim_end() == *text);
    text.map(str::to_owned).ok_or_else(|| {
        format!("{flag} {path:?} is not UTF-8, or ends with a space. Choose another name")
    })
}

fn is_wildcard(address: &Endpoint) -> bool {
    quorate_config::is_wildcard(&address.host)
}
