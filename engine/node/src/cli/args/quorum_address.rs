//! The flags that say where a quorum is, and how to get in.

use clap::Args;
use quorate_config::{ValueFault, parse_remotes};
use quorate_raft::Endpoint;
use quorate_wire::ListenerKind;
use std::env;
use std::path::PathBuf;

/// The default of `--bootstrap-server`. An error then names the variable as the wrong value.
pub(super) const FROM_ENVIRONMENT: &str = "$QUORATE_BOOTSTRAP_SERVER";

/// Where `quorate dev` has its first voter.
const LOCAL_SERVER: &str = "127.0.0.1:9092";

/// Bootstrap addresses in one argument.
#[derive(Clone, Debug)]
pub(in crate::cli) struct Addresses(pub Vec<Endpoint>);

pub(super) fn addresses(text: &str) -> Result<Addresses, ValueFault> {
    parse_remotes(text).map(Addresses)
}

pub(super) fn servers(text: &str) -> Result<Addresses, ValueFault> {
    if text != FROM_ENVIRONMENT {
        return addresses(text);
    }
    match env::var_os(&FROM_ENVIRONMENT[1..]).filter(|value| !value.is_empty()) {
        Some(value) => addresses(&value.to_string_lossy()),
        None => addresses(LOCAL_SERVER),
    }
}

/// How to get in.
#[derive(Debug, Default, Args)]
pub(in crate::cli) struct Access {
    /// File with the settings of a Kafka client, such as security.protocol
    #[arg(long, value_name = "FILE")]
    pub command_config: Option<PathBuf>,
}

/// Where a client finds the log.
#[derive(Debug, Args)]
#[group(skip)]
pub(in crate::cli) struct Quorum {
    /// Client listeners of any nodes, to find the leader [default: $QUORATE_BOOTSTRAP_SERVER, else
    /// 127.0.0.1:9092]
    #[arg(long, value_name = "HOST:PORT,..", value_parser = servers)]
    #[arg(default_value = FROM_ENVIRONMENT, hide_default_value = true)]
    pub bootstrap_server: Addresses,
    /// Name of the log's topic [default: the one of the server; __cluster_metadata on a controller
    /// listener]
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

/// Where to find a quorum: listeners of one kind.
#[derive(Debug, Args)]
#[group(skip)]
pub(in crate::cli) struct Bootstrap {
    #[command(flatten)]
    pub quorum: Quorum,
    /// Controller listeners of any nodes, instead of client listeners
    #[arg(long, value_name = "HOST:PORT,..", value_parser = addresses)]
    #[arg(conflicts_with = "bootstrap_server")]
    pub bootstrap_controller: Option<Addresses>,
}

impl Bootstrap {
    pub(in crate::cli) fn addresses(&self) -> (&Addresses, ListenerKind) {
        match &self.bootstrap_controller {
            Some(controllers) => (controllers, ListenerKind::Controller),
            None => (&self.quorum.bootstrap_server, ListenerKind::Client),
        }
    }
}
