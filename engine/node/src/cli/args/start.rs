//! The flags of `quorate start`.

use super::parse_setting;
use super::start_archive::StartArchiveArgs;
use clap::Args;
use quorate_config::parse_endpoint;
use quorate_raft::{Endpoint, NodeId};
use std::path::PathBuf;

#[derive(Debug, Args)]
#[command(after_help = "\
Use the same command for the first start and all later ones. It initializes the data directory if
that is empty. A new quorum is created only when all listed voters run with empty directories. A
node that has lost its disk joins as an observer, and regains its vote once it has caught up at its
old address. So the command is safe in a unit file or a container, as long as one listed voter keeps
its disk. Keep --voters up to date for that reason.

A node that listens beyond loopback needs --secret, certificates of your own, or --insecure.

Other settings (docs/configuration.md) come from --set, environment variables and --config, in that
order of precedence. For example, QUORATE_LOG_MAX_BYTES sets log.max.bytes.

Examples:
  quorate start --id 1 --dir /data --voters 1@a:9093,2@b:9093,3@c:9093 --secret quorum.secret
  quorate start --id 4 --dir /data --join a:9093,b:9093 --listen d:9092 --secret quorum.secret
  quorate start --id 1 --dir /data --voters 1@localhost:9093             (a quorum of one)")]
pub(in crate::cli) struct StartCommand {
    #[command(flatten)]
    pub node: StartArgs,
    /// Restore this backup if all listed voters are empty and have the same file. The flag has no
    /// effect once this node or another voter has a log
    #[arg(
        long,
        value_name = "BACKUP",
        env = "QUORATE_FROM",
        conflicts_with = "join"
    )]
    pub from: Option<PathBuf>,
    #[command(flatten)]
    pub archive: StartArchiveArgs,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct StartArgs {
    /// Id of this node
    #[arg(
        long,
        value_name = "ID",
        env = "QUORATE_ID",
        allow_negative_numbers = true
    )]
    #[arg(value_parser = clap::value_parser!(NodeId).range(0..))]
    pub id: Option<NodeId>,
    /// Data directory
    #[arg(long, value_name = "DIR", env = "QUORATE_DIR")]
    pub dir: Option<PathBuf>,
    /// The voters with their peer addresses. All nodes need the same list
    #[arg(long, value_name = "ID@HOST:PORT,..", env = "QUORATE_VOTERS")]
    pub voters: Option<String>,
    /// Join the quorum at these peer addresses, as an observer
    #[arg(
        long,
        value_name = "HOST:PORT,..",
        env = "QUORATE_JOIN",
        conflicts_with = "voters"
    )]
    pub join: Option<String>,
    /// Address for clients. An empty host means all interfaces [default: the host for peers, and
    /// port 9092]
    #[arg(long, value_name = "HOST:PORT", env = "QUORATE_LISTEN", value_parser = parse_endpoint)]
    pub listen: Option<Endpoint>,
    /// Address for peers [default: this node's entry in --voters, else the host of --listen and
    /// port 9093]
    #[arg(long, value_name = "HOST:PORT", env = "QUORATE_LISTEN_PEERS")]
    #[arg(value_parser = parse_endpoint)]
    pub listen_peers: Option<Endpoint>,
    /// Address of the HTTP API for keys, locks and the log, such as localhost:9142 [default: none]
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_endpoint)]
    pub http: Option<Endpoint>,
    /// Name of the log's topic, the same on all nodes and at every start [default:
    /// __cluster_metadata]
    #[arg(long, value_name = "NAME")]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub topic: Option<String>,
    /// File from `quorate secret new`, the same on all nodes. It turns on TLS, logins and ACLs
    /// [env: QUORATE_SECRET_FILE]
    #[arg(long, value_name = "FILE")]
    pub secret: Option<PathBuf>,
    /// Start although anyone on the network can read and change the log. Only for trusted networks
    /// [env: QUORATE_INSECURE=true]
    #[arg(long)]
    pub insecure: bool,
    /// Set a configuration key. May be given several times
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
    pub set: Vec<(String, String)>,
    /// File with further configuration keys
    #[arg(long, short, value_name = "FILE", env = "QUORATE_CONFIG")]
    pub config: Option<PathBuf>,
}

impl StartArgs {
    /// Returns the `--config` path if it is the only flag given.
    pub(in crate::cli) fn config_path_if_only_flag(&self) -> Option<&PathBuf> {
        let has_others = self.id.is_some()
            || self.dir.is_some()
            || self.voters.is_some()
            || self.join.is_some()
            || self.listen.is_some()
            || self.listen_peers.is_some()
            || self.http.is_some()
            || self.topic.is_some()
            || self.secret.is_some()
            || self.insecure
            || !self.set.is_empty();
        self.config.as_ref().filter(|_| !has_others)
    }

    /// The environment variables of command-line flags and of the manual's recipes, which are no
    /// configuration keys.
    pub(in crate::cli) const FLAG_ENV_VARS: &[&str] = &[
        "QUORATE_ID",
        "QUORATE_DIR",
        "QUORATE_VOTERS",
        "QUORATE_OWN_ARCHIVE",
        "QUORATE_JOIN",
        "QUORATE_FROM",
        "QUORATE_LISTEN",
        "QUORATE_LISTEN_PEERS",
        "QUORATE_CONFIG",
        "QUORATE_BOOTSTRAP_SERVER",
        "QUORATE_COMMAND_CONFIG",
        "QUORATE_URLS",
        "QUORATE_LOGIN",
    ];
}
