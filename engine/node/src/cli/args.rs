//! The clap definitions of all commands and flags. Their doc comments are the help text.

mod group;
mod keys;
mod quorum_address;
mod recover;
mod security;
mod start;

pub(super) use group::{GroupCommand, Target};
pub(super) use keys::KeyCommand;
use quorum_address::addresses;
pub(super) use quorum_address::{Access, Addresses, Bootstrap, Quorum};
pub(super) use recover::{Gap, RecoverArgs};
pub(super) use security::{
    AclCommand, CertsArgs, CopyArgs, RuleArgs, SecurityCommand, UserArgs, UserCommand,
};
pub(super) use start::{StartArgs, StartCommand};

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args, Parser, Subcommand, ValueEnum};
use quorate_config::parse_first_voters;
use quorate_raft::{NodeId, VoterSet};
use quorate_terminal::logging::Format;
use std::path::PathBuf;

/// A metadata quorum: a small replicated, durable, ordered log that speaks Kafka's protocol.
#[derive(Debug, Parser)]
#[command(
    name = "quorate",
    version = quorate_observe::version::VERSION,
    after_help = "\
Start here:
  quorate dev                                        run three voters on this machine
  quorate put color blue
  quorate get color
  echo hello | quorate append
  quorate tail
  quorate start --help                               run one node of a real quorum

Commands find a quorum at --bootstrap-server, else at QUORATE_BOOTSTRAP_SERVER, else at the voters
of `quorate dev`. Kafka producers (acks=all), consumers and consumer groups can connect, too."
)]
pub(super) struct Cli {
    /// The command.
    #[command(subcommand)]
    pub command: Command,
    /// Log level on standard error. Default: RUST_LOG, else info for nodes and warn for commands
    #[arg(long, global = true, value_name = "LEVEL")]
    pub log_level: Option<LogLevel>,
    /// Format of log lines
    #[arg(long, global = true, value_name = "FORMAT", default_value = "text")]
    #[arg(value_parser = log_format())]
    pub log_format: Format,
}

fn log_format() -> impl TypedValueParser<Value = Format> {
    PossibleValuesParser::new([Format::Text.name(), Format::Json.name()]).map(|name| {
        if name == Format::Json.name() {
            Format::Json
        } else {
            Format::Text
        }
    })
}

/// Least severe level that is logged.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum LogLevel {
    Off,
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

impl LogLevel {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Error => "error",
            Self::Warn => "warn",
            Self::Info => "info",
            Self::Debug => "debug",
            Self::Trace => "trace",
        }
    }
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Run several voters on this machine, one process each. The first run creates them
    Dev(DevArgs),
    /// Run one node of a quorum. The same command serves its first start and all later ones
    Start(StartCommand),
    /// Prepare the data directory of a new node for `quorate server`
    Format(FormatArgs),
    /// Print a random id for a new cluster
    #[command(after_help = "Example:\n  quorate random-uuid")]
    RandomUuid,
    /// Run one node from a configuration file, on a formatted directory
    Server(ServerArgs),
    /// Show a quorum, move its leadership, or change its voters
    #[command(subcommand)]
    Quorum(QuorumCommand),
    /// Make one surviving node the only voter, after a quorum has lost its majority for good
    Recover(RecoverArgs),
    #[command(flatten)]
    Key(KeyCommand),
    /// Append each line of standard input as one record
    Append(AppendArgs),
    /// Print committed records
    Tail(TailArgs),
    /// Write all committed records into one file in the format of Kafka's snapshots
    Checkpoint(CheckpointArgs),
    /// Back up a running quorum, or look at a backup
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Show or check the log files of a stopped node
    #[command(subcommand)]
    Log(LogCommand),
    /// Show, reset or delete consumer groups
    #[command(subcommand)]
    Group(GroupCommand),
    /// Add, remove or list the users that can log in
    #[command(subcommand)]
    User(UserCommand),
    /// Add, remove or list the access rules
    #[command(subcommand)]
    Acl(AclCommand),
    /// Move users and access rules into the log, or copy the files of another node
    #[command(subcommand)]
    Security(SecurityCommand),
    /// Make certificates for nodes and clients, signed by an authority of your own
    Certs(CertsArgs),
    /// Print a completion script for a shell
    #[command(after_help = "\
Examples:
  quorate completions bash > /etc/bash_completion.d/quorate
  quorate completions zsh > ~/.zfunc/_quorate
  quorate completions fish > ~/.config/fish/completions/quorate.fish")]
    Completions {
        /// The shell
        #[arg(value_name = "SHELL")]
        shell: clap_complete::Shell,
    },
    /// Print the manual page, or write one page for each command
    #[command(after_help = "\
Examples:
  quorate man | man -l -
  quorate man --dir /usr/local/share/man/man1      (quorate.1, quorate-server.1, ...)")]
    Man {
        /// Write one page for each command into this directory
        #[arg(long, value_name = "DIR")]
        dir: Option<PathBuf>,
    },
}

impl Command {
    /// Returns the client security options of this command, if it connects to a quorum.
    pub(super) fn access(&self) -> Option<&Access> {
        match self {
            Self::Quorum(command) => Some(match command {
                QuorumCommand::Describe(args) => &args.bootstrap.quorum.access,
                QuorumCommand::Transfer(args) => &args.bootstrap.quorum.access,
                QuorumCommand::Reassign(args) => &args.bootstrap.quorum.access,
                QuorumCommand::AddVoter(args) | QuorumCommand::RemoveVoter(args) => {
                    &args.bootstrap.quorum.access
                }
                QuorumCommand::Upgrade(bootstrap) => &bootstrap.quorum.access,
                QuorumCommand::Policy(args) => &args.bootstrap.quorum.access,
            }),
            Self::Key(command) => Some(&command.shared().quorum.access),
            Self::Append(args) => Some(&args.quorum.access),
            Self::Tail(args) => Some(&args.quorum.access),
            Self::Checkpoint(args) => Some(&args.quorum.access),
            Self::Snapshot(SnapshotCommand::Save(args)) => Some(&args.bootstrap.quorum.access),
            Self::Group(command) => Some(&command.quorum().access),
            Self::User(command) => Some(&command.place().bootstrap.quorum.access),
            Self::Security(SecurityCommand::Copy(args)) => Some(&args.access),
            Self::Security(SecurityCommand::Switch(args)) => Some(&args.quorum.access),
            Self::Acl(command) => Some(&command.place().bootstrap.quorum.access),
            _ => None,
        }
    }

    /// Returns whether this command runs a node in the current process.
    pub(super) fn runs_a_node(&self) -> bool {
        match self {
            Self::Server(_) | Self::Start(_) => true,
            Self::Dev(args) => args.only.is_some(),
            _ => false,
        }
    }
}

#[derive(Debug, Subcommand)]
pub(super) enum QuorumCommand {
    /// Print leader, epoch, high watermark, and the lag of each voter and observer
    Describe(DescribeArgs),
    /// Move leadership to another voter without failed writes
    Transfer(TransferArgs),
    /// Replace the voters by others, step by step, while the quorum runs
    Reassign(ReassignArgs),
    /// Make a node that replicates the log a voter
    AddVoter(VoterArgs),
    /// Make a voter an observer
    RemoveVoter(VoterArgs),
    /// Move the voters from the configuration files into the log, so that they can change
    #[command(after_help = "\
All voters must run a release that supports it. Earlier releases can no longer start on these data
directories, and there is no way back. Afterwards, replace controller.quorum.voters by
controller.quorum.bootstrap.servers on each node, with its next restart.

Example:
  quorate quorum upgrade --bootstrap-server 127.0.0.1:9092")]
    Upgrade(Bootstrap),
    /// Show or change how much of the log is kept, and whether it serves conditions
    Policy(PolicyArgs),
}

#[derive(Debug, Subcommand)]
pub(super) enum SnapshotCommand {
    /// Save all committed records of a running quorum in one file
    Save(SaveArgs),
    /// Check a snapshot file and say what it holds
    Inspect(InspectArgs),
}

#[derive(Debug, Subcommand)]
pub(super) enum LogCommand {
    /// Print the batches of a segment file, a checkpoint file or a whole log, one line each
    Dump(DumpArgs),
    /// Check all files of a log for damage
    Verify(VerifyArgs),
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Voter K listens on 127.0.0.1. Clients use port BASE+K-1, peers use BASE+99+K, and browsers find a
status page on BASE+149+K. The data, server.properties and log.txt of voter K are in DIR/voter-K.
Ctrl-C or SIGTERM stops all voters gracefully. Their data stays for the next start. A killed voter
stays down until --only starts it again. DIR may be on any file system. A warning names file systems
that may lose records, such as tmpfs.

Examples:
  quorate dev                      three voters, with a live table
  quorate dev --json               for scripts: one JSON line as soon as a leader is elected
  quorate dev --voters 5 --dir /data/five --base-port 19092
  quorate dev --only 2             start voter 2 again, from another terminal
  quorate dev --add-voter          grow the quorum, from another terminal
  quorate dev --secure --dir ./secured     with encryption and a user")]
pub(super) struct DevArgs {
    /// Number of voters, 1 to 15. Default: 3, or the number of voters in DIR
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=15))]
    pub voters: Option<u8>,
    /// Directory for the data of the voters
    #[arg(long, value_name = "DIR", default_value = "./quorate-data")]
    pub dir: PathBuf,
    /// Client port of voter 1. Default: 9092, or the port in DIR
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65_000))]
    pub base_port: Option<u16>,
    /// Encrypt the listeners of a new quorum, and make certificates and a user
    #[arg(long, conflicts_with_all = ["only", "add_voter", "remove_voter"])]
    pub secure: bool,
    /// Print one JSON line with the leader and all addresses instead of a table
    #[arg(long)]
    pub json: bool,
    /// Start only this voter, in the foreground
    #[arg(long, value_name = "ID", conflicts_with_all = ["voters", "base_port", "json"])]
    pub only: Option<NodeId>,
    /// Add a voter to the running quorum in DIR
    #[arg(long, conflicts_with_all = ["voters", "base_port", "json", "only", "remove_voter"])]
    pub add_voter: bool,
    /// Remove this voter from the running quorum in DIR. Its data stays
    #[arg(long, value_name = "ID", conflicts_with_all = ["voters", "base_port", "json", "only"])]
    pub remove_voter: Option<NodeId>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Format only the directory of a new node. A voter with an empty directory has forgotten its votes and
the records that it acknowledged. All nodes of a cluster need the same cluster id.

Begin a quorum with --standalone on one node, or with the same --initial-controllers on each of its
voters. Format nodes that join later without these options. For fixed voters, set
controller.quorum.voters in the configuration, and give neither option.

Examples:
  quorate format --config server.properties --standalone                   (the first node)
  quorate format --config server.properties --cluster-id from-quorum       (a node that joins)
  quorate format --config server.properties --cluster-id ID                (each fixed voter)
  quorate format --config server.properties --standalone --from quorum.snapshot")]
pub(super) struct FormatArgs {
    /// The node's configuration file
    #[arg(long, short, value_name = "FILE")]
    pub config: PathBuf,
    /// Id of the cluster, the same on all nodes. Default: a random id
    ///
    /// With from-quorum, the node takes the id from its quorum, and a new quorum agrees on a random
    /// one.
    #[arg(long, short = 't', value_name = "ID")]
    #[arg(allow_hyphen_values = true, value_parser = cluster_id)]
    pub cluster_id: Option<String>,
    /// Begin a quorum with this node as its only voter. Others can be added
    #[arg(long, short = 's', conflicts_with = "initial_controllers")]
    pub standalone: bool,
    /// Begin a quorum with these voters, each as ID@HOST:PORT:DIRECTORY_ID
    #[arg(long, short = 'I', value_name = "VOTER,..", value_parser = parse_first_voters)]
    pub initial_controllers: Option<VoterSet>,
    /// Format a node that joins a quorum. This is the default; Kafka's scripts pass the option
    #[arg(long, short = 'N', conflicts_with_all = ["standalone", "initial_controllers"])]
    pub no_initial_controllers: bool,
    /// Begin the new quorum with the records of this backup (`quorate snapshot save`)
    ///
    /// Give it to each of the first voters. The quorum gets a new cluster id unless --cluster-id
    /// names one.
    #[arg(long, value_name = "FILE", conflicts_with = "no_initial_controllers")]
    pub from: Option<PathBuf>,
    #[command(flatten)]
    pub gap: Gap,
    /// Succeed if the directory is already formatted for this node and this cluster
    #[arg(long, short = 'g')]
    pub ignore_formatted: bool,
    /// Method that flushes the log. Default: the best one, measured in less than two seconds
    ///
    /// The node stores the method beside the log and uses it while log.flush.method is auto. A
    /// formatted directory keeps its method as long as it is on the same device.
    #[arg(long, value_name = "METHOD", value_parser = ["parallel", "linked", "dsync", "thread"])]
    pub flush_method: Option<String>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The file uses Kafka's keys (node.id, listeners, controller.quorum.voters, log.dirs, ...).
docs/configuration.md lists all keys. Run `quorate format` before the first start.

Example:
  quorate server --config server.properties")]
pub(super) struct ServerArgs {
    /// The node's configuration file
    #[arg(long, short, value_name = "FILE")]
    pub config: PathBuf,
    /// Stop when the parent process with this id ends
    #[arg(long, hide = true, value_name = "PID")]
    pub die_with_parent: Option<i32>,
    /// Accept a file system that may lose records, for `quorate dev`
    #[arg(long, hide = true)]
    pub for_trial: bool,
}

/// Parses `--cluster-id`. An ID may start with a dash, but known options are rejected, so that an
/// empty shell variable does not turn the next option into the ID.
fn cluster_id(text: &str) -> Result<String, &'static str> {
    let name = text.split('=').next().unwrap_or_default();
    let is_named = |option: &clap::Arg| {
        let long = option.get_long().map(|long| format!("--{long}"));
        let short = option.get_short().map(|short| format!("-{short}"));
        [long, short].iter().flatten().any(|known| known == name)
    };
    let mut program = <Cli as clap::CommandFactory>::command();
    program.build();
    let format = program.find_subcommand("format");
    match format.is_some_and(|format| format.get_arguments().any(is_named)) {
        true => Err("this is an option, so the id is missing"),
        false => Ok(text.to_owned()),
    }
}

#[derive(Debug, Args)]
#[command(after_help = "\
The log end is exclusive. Lag is in records. With --json, timestamps are in ms since 1970, and -1
means unknown.

Examples:
  quorate quorum describe --bootstrap-server 127.0.0.1:9092,127.0.0.1:9093
  quorate quorum describe --bootstrap-controller 127.0.0.1:9192 --json")]
pub(super) struct DescribeArgs {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The leader holds new appends until the other voter has flushed the whole log, then resigns in its
favour. This takes some milliseconds. If it takes longer than controller.quorum.election.timeout.ms,
the leader stays. quorum.leader.priorities may move leadership back later. The order goes to the
leader's controller listener, also with --bootstrap-server.

Example:
  quorate quorum transfer --bootstrap-controller 127.0.0.1:9192 --to 2")]
pub(super) struct TransferArgs {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Id of the new leader
    #[arg(long, value_name = "ID", value_parser = node_id)]
    pub to: NodeId,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("action").required(true).args(["voters", "cancel", "describe"]))]
#[command(after_help = "\
The leader adds each new voter when it has all records, and removes the others, one at a time. A new
voter must run first and replicate the log. A second --voters replaces the target. --cancel leads
back to the voters before; a second --cancel stops where things stand.

Examples:
  quorate quorum reassign --bootstrap-server 127.0.0.1:9092 --voters 1,4,5 --wait
  quorate quorum reassign --bootstrap-server 127.0.0.1:9092 --describe
  quorate quorum reassign --bootstrap-server 127.0.0.1:9092 --cancel")]
pub(super) struct ReassignArgs {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Ids of all voters at the end
    #[arg(long, value_name = "ID,..", value_delimiter = ',',
        value_parser = node_id)]
    pub voters: Option<Vec<NodeId>>,
    /// Go back to the voters before the reassignment
    #[arg(long)]
    pub cancel: bool,
    /// Show the voters, the target and what it waits for
    #[arg(long)]
    pub describe: bool,
    /// Print each step until the target is reached. Fails if it is cancelled or replaced
    #[arg(long)]
    pub wait: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
A quorum whose voters stand in controller.quorum.voters needs `quorate quorum upgrade` first.

Examples:
  quorate quorum add-voter --bootstrap-server 127.0.0.1:9092 --id 4
  quorate quorum remove-voter --bootstrap-server 127.0.0.1:9092 --id 4")]
pub(super) struct VoterArgs {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Id of the node
    #[arg(long, value_name = "ID", value_parser = node_id)]
    pub id: NodeId,
}

/// Parses a `NAME=VALUE` argument.
fn setting(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write it as NAME=VALUE")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

#[derive(Debug, Args)]
#[command(after_help = "\
cleanup.policy=keep keeps all records. This is the default. With compact, the log keeps the latest
record of each key, and a record without a value deletes its key. With delete, old records go by
retention.bytes and retention.ms. A quorum whose voters stand in controller.quorum.voters needs
`quorate quorum upgrade` first.

conditions=on serves conditional writes and reads by key. All voters must run for the first switch,
and release 0.2.0 cannot start on their data afterwards. It excludes cleanup.policy=delete.

Examples:
  quorate quorum policy --bootstrap-server 127.0.0.1:9092
  quorate quorum policy --bootstrap-server 127.0.0.1:9092 --set cleanup.policy=compact")]
pub(super) struct PolicyArgs {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Change a setting. May be given several times
    #[arg(long, value_name = "NAME=VALUE", value_parser = setting)]
    pub set: Vec<(String, String)>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The command prints a line as soon as its record is committed, which means that a majority of the
voters has flushed it. From a pipe or a file, it sends several lines at a time. If the leader fails
meanwhile, each line is still appended once and in order.

A record has all bytes of its line except the line feed. Convert text from Windows with dos2unix.

Examples:
  echo hello | quorate append --bootstrap-server 127.0.0.1:9092
  quorate append --bootstrap-server 127.0.0.1:9092 --key config --atomic < changes.txt")]
pub(super) struct AppendArgs {
    #[command(flatten)]
    pub quorum: Quorum,
    /// Key of all records. Default: no key
    #[arg(long, value_name = "KEY")]
    pub key: Option<String>,
    /// Commit all lines as one batch, so that readers see all of them or none
    #[arg(long)]
    pub atomic: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Control records, such as the first one of each epoch, have offsets but are not printed.

Examples:
  quorate tail --bootstrap-server 127.0.0.1:9092
  quorate tail --bootstrap-server 127.0.0.1:9092 --from 100 --follow --json")]
pub(super) struct TailArgs {
    #[command(flatten)]
    pub quorum: Quorum,
    /// First offset to print. Default: the start of the log
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    pub from: Option<i64>,
    /// Wait for new records at the end of the log
    #[arg(long)]
    pub follow: bool,
    /// Print one JSON object per record
    #[arg(long)]
    pub json: bool,
    /// Decode values that are records of Kafka's cluster metadata
    #[arg(long)]
    pub cluster_metadata: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The file is called <end>-<epoch>.checkpoint, after the end offset and the epoch of the last record.
Kafka's tools and `quorate log dump` can read it. Its records have new offsets, from 0 on. To back
up a quorum, use `quorate snapshot save`.

Example:
  quorate checkpoint --bootstrap-server 127.0.0.1:9092 --to /backup")]
pub(super) struct CheckpointArgs {
    #[command(flatten)]
    pub quorum: Quorum,
    /// Directory for the file
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub to: PathBuf,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The file holds the records that are committed when the command reads their end, with their offsets,
the cluster id and the voters. It gets its name when it is whole. The quorum goes on meanwhile.
`quorate format --from FILE` begins a new quorum with it. --bootstrap-controller works only for
the log of a state machine.

Example:
  quorate snapshot save --bootstrap-server 127.0.0.1:9092 quorum.snapshot")]
pub(super) struct SaveArgs {
    /// The file to write
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Show progress on standard error even if it is not a terminal
    #[arg(long)]
    pub progress: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The command reads the whole file and checks all checksums. The file is one of `quorate snapshot
save` or a .checkpoint file of a node, also of Kafka's.

Example:
  quorate snapshot inspect quorum.snapshot")]
pub(super) struct InspectArgs {
    /// The file
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
    /// Show progress on standard error even if it is not a terminal
    #[arg(long)]
    pub progress: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  quorate log dump quorate-data/voter-1/__cluster_metadata-0
  quorate log dump quorate-data/voter-1/__cluster_metadata-0/00000000000000000000.log --json")]
pub(super) struct DumpArgs {
    /// A segment (.log), a .checkpoint file, or the directory of a log
    #[arg(value_name = "PATH")]
    pub path: PathBuf,
    /// Print one JSON object per batch
    #[arg(long)]
    pub json: bool,
    /// Print the records of each batch, too
    #[arg(long)]
    pub records: bool,
    /// Decode records of Kafka's cluster metadata
    #[arg(long)]
    pub cluster_metadata: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The command checks all checksums, offsets and epochs, the indexes, and the small files beside the
segments. It changes nothing. If it finds damage, it names the file and the position, and exits with
code 1.

Example:
  quorate log verify quorate-data/voter-1/__cluster_metadata-0")]
pub(super) struct VerifyArgs {
    /// Directory of the log
    #[arg(value_name = "DIR")]
    pub dir: PathBuf,
    /// Print the result as one JSON object
    #[arg(long)]
    pub json: bool,
    /// Show progress on standard error even if it is not a terminal
    #[arg(long)]
    pub progress: bool,
}

/// Parses a node id. `quorate-etcd` pads ids of ten digits with a prefix, which is dropped here.
fn node_id(text: &str) -> Result<NodeId, String> {
    let unpadded = text.strip_prefix("100000").filter(|rest| rest.len() == 10);
    match unpadded.unwrap_or(text).parse() {
        Ok(id @ 0..) => Ok(id),
        _ => Err(format!("a node id is a number in 0..={}", NodeId::MAX)),
    }
}
