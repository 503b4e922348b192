//! The flags for locating a quorum and authenticating to it.

use clap::Args;
use quorate_config::{ValueFault, parse_remotes};
use quorate_raft::Endpoint;
use quorate_wire::ListenerKind;
use std::path::PathBuf;
use std::{env, io};

/// The environment variable that provides the default for `--bootstrap-server`.
const BOOTSTRAP_SERVER_ENV_VAR: &str = "QUORATE_BOOTSTRAP_SERVER";

/// A list of bootstrap addresses parsed from one comma-separated argument.
#[derive(Clone, Debug)]
pub(in crate::cli) struct BootstrapAddresses(pub Vec<Endpoint>);

pub(super) fn parse_addresses(text: &str) -> Result<BootstrapAddresses, ValueFault> {
    parse_remotes(text).map(BootstrapAddresses)
}

fn invalid_input_error(text: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, text)
}

/// The TLS and authentication settings of a command.
#[derive(Debug, Default, Args)]
pub(in crate::cli) struct Access {
    /// File with TLS and login settings, as Kafka client properties such as security.protocol
    /// [default: $QUORATE_COMMAND_CONFIG]
    #[arg(long, value_name = "FILE")]
    pub command_config: Option<PathBuf>,
    /// Secret file of the quorum, which gives all permissions [default: $QUORATE_SECRET_FILE]
    #[arg(long, value_name = "FILE", conflicts_with = "command_config")]
    pub secret: Option<PathBuf>,
}

/// The file from which a command takes its identity.
pub(in crate::cli) enum Credentials {
    CommandConfig(PathBuf),
    Secret(PathBuf),
}

impl Access {
    /// Returns `bootstrap.servers` of the command config. Loading its login reports a broken file.
    fn saved_bootstrap_servers(&self) -> Option<BootstrapAddresses> {
        let Credentials::CommandConfig(path) = self.credentials()? else {
            return None;
        };
        let text = quorate_security::Files::default().text(&path).ok()?;
        let mut entries = quorate_properties::parse(&text).ok()?.into_iter();
        parse_addresses(&entries.rfind(|it| it.key == "bootstrap.servers")?.value).ok()
    }

    /// Returns the file in a flag, or else in a variable. Of two variables, the one with fewer
    /// permissions wins.
    pub(in crate::cli) fn credentials(&self) -> Option<Credentials> {
        let variable = |name| {
            env::var_os(name)
                .filter(|it| !it.is_empty())
                .map(PathBuf::from)
        };
        (self.command_config.clone().map(Credentials::CommandConfig))
            .or_else(|| self.secret.clone().map(Credentials::Secret))
            .or_else(|| variable("QUORATE_COMMAND_CONFIG").map(Credentials::CommandConfig))
            .or_else(|| variable("QUORATE_SECRET_FILE").map(Credentials::Secret))
    }
}

/// Where a client finds the log.
#[derive(Debug, Args)]
#[group(skip)]
pub(in crate::cli) struct Quorum {
    /// Client addresses of one or more nodes, used to find the leader [default:
    /// $QUORATE_BOOTSTRAP_SERVER, else bootstrap.servers of --command-config, else 127.0.0.1:9092
    /// and the other voters of `quorate dev`]
    #[arg(long, value_name = "HOST:PORT,..", value_parser = parse_addresses)]
    pub bootstrap_server: Option<BootstrapAddresses>,
    /// Name of the log's topic [default: the name that the server reports, or __cluster_metadata
    /// with a peer address]
    #[arg(
        long,
        value_name = "NAME",
        default_value = "",
        hide_default_value = true
    )]
    pub topic: String,
    #[command(flatten)]
    pub access: Access,
}

impl Quorum {
    /// Returns the bootstrap servers from the flag, the environment, the command config or the
    /// `quorate dev` defaults, in that order.
    pub(in crate::cli) fn bootstrap_servers(&self) -> io::Result<BootstrapAddresses> {
        if let Some(servers) = &self.bootstrap_server {
            return Ok(servers.clone());
        }
        match env::var_os(BOOTSTRAP_SERVER_ENV_VAR).filter(|value| !value.is_empty()) {
            Some(value) => parse_addresses(&value.to_string_lossy()).map_err(|fault| {
                invalid_input_error(format!("${BOOTSTRAP_SERVER_ENV_VAR} is wrong: {fault}"))
            }),
            None => Ok((self.access.saved_bootstrap_servers())
                .unwrap_or_else(|| BootstrapAddresses(crate::dev::default_servers()))),
        }
    }
}

/// The choice of the nodes that serve a command's reads.
#[derive(Debug, Args)]
pub(in crate::cli) struct ReplicaReads {
    /// Read from followers and observers instead of the leader, preferably from those whose
    /// broker.rack is RACK
    #[arg(long, value_name = "RACK", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "")]
    pub replicas: Option<String>,
}

/// Where to find a quorum: listeners of one kind.
#[derive(Debug, Args)]
#[group(skip)]
pub(in crate::cli) struct Bootstrap {
    #[command(flatten)]
    pub quorum: Quorum,
    /// Peer addresses (controller listeners) of one or more nodes, instead of --bootstrap-server
    #[arg(long, value_name = "HOST:PORT,..", value_parser = parse_addresses)]
    #[arg(conflicts_with = "bootstrap_server")]
    pub bootstrap_controller: Option<BootstrapAddresses>,
}

impl Bootstrap {
    pub(in crate::cli) fn addresses(&self) -> io::Result<(BootstrapAddresses, ListenerKind)> {
        Ok(match &self.bootstrap_controller {
            Some(controllers) => (controllers.clone(), ListenerKind::Controller),
            None => (self.quorum.bootstrap_servers()?, ListenerKind::Client),
        })
    }
}
