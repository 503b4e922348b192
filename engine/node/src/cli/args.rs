//! The clap definitions of all commands and flags. Their doc comments are the help text.

mod archive;
mod group;
mod keys;
mod quorum_address;
mod recover;
mod scripts;
mod secret;
mod security;
mod start;
mod start_archive;

pub(super) use archive::{ArchiveCommand, CopyKeysArgs, MomentArgs, UpdateArgs};
pub(super) use group::{GroupCommand, OffsetResetTarget};
pub(super) use keys::KeyCommand;
use quorum_address::parse_addresses;
pub(super) use quorum_address::{Access, Bootstrap, BootstrapAddresses, Credentials, Quorum};
pub(super) use recover::{Gap, RecoverArgs};
pub(super) use scripts::{HistoryArgs, ImportArgs, LockArgs, TopArgs, TopOrder};
pub(super) use secret::SecretCommand;
pub(super) use security::{
    AclCommand, AddUserArgs, CertsArgs, CopyArgs, RuleArgs, SecurityCommand, UserArgs, UserCommand,
};
pub(super) use start::{StartArgs, StartCommand};
pub(super) use start_archive::StartArchiveArgs;

use crate::logging::Format;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args, Parser, Subcommand, ValueEnum};
use quorate_config::parse_first_voters;
use quorate_raft::{NodeId, VoterSet};
use std::path::PathBuf;

/// A metadata quorum: a small replicated, durable, ordered log that speaks Kafka's protocol.
#[derive(Debug, Parser)]
#[command(
    name = "quorate",
    version = quorate_observe::version::VERSION_AND_BUILD_KIND,
    after_help = "\
Run one node of a quorum (see `quorate start --help`):
  quorate secret new quorum.secret                      once, then copy the file to each node
  quorate start --id 1 --dir /data --voters 1@a:9093,2@b:9093,3@c:9093 --secret quorum.secret

Or try Quorate on this machine:
  quorate dev                      run three voters, then continue in another terminal
  quorate put color blue
  quorate get color
  echo hello | quorate append
  quorate tail
  quorate quorum describe          show the status of the quorum

Commands connect to the addresses in --bootstrap-server or QUORATE_BOOTSTRAP_SERVER, and by default
to `quorate dev`. Kafka producers (acks=all), consumers and consumer groups can connect, too."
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
    #[arg(value_parser = log_format_parser())]
    pub log_format: Format,
}

fn log_format_parser() -> impl TypedValueParser<Value = Format> {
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
    /// Run one node of a quorum. Use the same command for the first start and for restarts
    Start(StartCommand),
    /// Run a local quorum for development, with one process for each voter
    Dev(DevArgs),
    /// Show the status of a quorum, transfer its leadership, or change its voters
    #[command(subcommand)]
    Quorum(QuorumCommand),
    /// Make a surviving node the only voter, after the permanent loss of a majority
    Recover(RecoverArgs),
    #[command(flatten)]
    Key(KeyCommand),
    /// Print the changes of a key that the log still has
    History(HistoryArgs),
    /// Show the users and connections with the most requests and bytes
    Top(TopArgs),
    /// Store the keys that `quorate list --json` has printed, and print their number
    Import(ImportArgs),
    /// Run a command while holding a lock
    Lock(LockArgs),
    /// The process that `lock` starts, and that becomes its command
    #[command(hide = true)]
    LockedProcess {
        /// Process id of `quorate lock`
        parent: i32,
        /// The program and its arguments
        #[arg(last = true, required = true)]
        command: Vec<std::ffi::OsString>,
    },
    /// Append each line of standard input as one record
    Append(AppendArgs),
    /// Print committed records
    Tail(TailArgs),
    /// Export all committed records to a file in Kafka's snapshot format
    Checkpoint(CheckpointArgs),
    /// Back up a running quorum, or inspect a backup
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Back up continuously, and restore an earlier state
    #[command(subcommand)]
    Archive(ArchiveCommand),
    /// Copy the keys that this quorum lacks from another one, to undo a wrong delete
    CopyKeys(CopyKeysArgs),
    /// Dump the log files of a node, or verify those of a stopped node
    #[command(subcommand)]
    Log(LogCommand),
    /// Show, reset or delete consumer groups
    #[command(subcommand)]
    Group(GroupCommand),
    /// Create or replace the secret that secures a quorum
    #[command(subcommand)]
    Secret(SecretCommand),
    /// Add, remove or list the users that can log in
    #[command(subcommand)]
    User(UserCommand),
    /// Add, remove or list ACLs, which grant or deny permissions to users
    #[command(subcommand)]
    Acl(AclCommand),
    /// Move users and ACLs from files into the log, or copy those files from another node
    #[command(subcommand)]
    Security(SecurityCommand),
    /// Create a private CA, and TLS certificates for nodes and clients
    Certs(CertsArgs),
    /// Prepare a data directory for `quorate server`
    Format(FormatArgs),
    /// Print a random id, for use as a cluster id or directory id
    #[command(after_help = "Example:\n  quorate random-uuid")]
    RandomUuid,
    /// Run one node from a configuration file
    Server(ServerArgs),
    /// Print a completion script for a shell
    #[command(after_help = "\
Examples:
  quorate completions bash > /etc/bash_completion.d/quorate
  quorate completions zsh > ~/.zfunc/_quorate
  quorate completions fish > ~/.config/fish/completions/quorate.fish")]
    Completions {
        /// Shell for which to generate the script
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
    pub(super) fn security_args(&self) -> Option<&Access> {
        match self {
            Self::Quorum(command) => Some(match command {
                QuorumCommand::Describe(args) => &args.bootstrap.quorum.access,
                QuorumCommand::Transfer(args) => &args.bootstrap.quorum.access,
                QuorumCommand::Reassign(args) => &args.bootstrap.quorum.access,
                QuorumCommand::AddVoter(args) | QuorumCommand::RemoveVoter(args) => {
                    &args.bootstrap.quorum.access
                }
                QuorumCommand::Upgrade(args) => &args.bootstrap.quorum.access,
                QuorumCommand::Policy(args) => &args.bootstrap.quorum.access,
            }),
            Self::Key(command) => Some(&command.common_args().quorum.access),
            Self::History(args) => Some(&args.shared.quorum.access),
            Self::Top(args) => Some(&args.shared.quorum.access),
            Self::Import(args) => Some(&args.quorum.access),
            Self::Lock(args) => Some(&args.quorum.access),
            Self::Append(args) => Some(&args.quorum.access),
            Self::Tail(args) => Some(&args.quorum.access),
            Self::Checkpoint(args) => Some(&args.quorum.access),
            Self::Snapshot(SnapshotCommand::Save(args)) => Some(&args.bootstrap.quorum.access),
            Self::Archive(ArchiveCommand::Update(args)) => Some(&args.bootstrap.quorum.access),
            Self::CopyKeys(args) => Some(&args.quorum.access),
            Self::Group(command) => Some(&command.quorum_args().access),
            Self::User(command) => Some(&command.quorum_or_file().bootstrap.quorum.access),
            Self::Security(SecurityCommand::Switch(args)) => Some(&args.quorum.access),
            Self::Acl(command) => Some(&command.quorum_or_file().bootstrap.quorum.access),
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
    /// Show the leader, the lag of each node, and the commit latency with its slowest stage
    Describe(DescribeArgs),
    /// Transfer leadership to another voter without failing any writes
    Transfer(TransferArgs),
    /// Change the voter set of a running quorum, one voter at a time
    Reassign(ReassignArgs),
    /// Promote a running observer to a voter
    AddVoter(VoterArgs),
    /// Demote a voter to an observer
    RemoveVoter(VoterArgs),
    /// For existing installations: move static voters into the log, and raise the log version
    #[command(after_help = "\
Static voters are defined by controller.quorum.voters in the configuration of `quorate server`.
After they have moved into the log, replace that setting with controller.quorum.bootstrap.servers at
the next restart of each node.

With --to 5, the quorum also saves the ages of long TTLs, and refuses conditions from producers
without idempotence. A quorum that this release has created with `quorate start` needs neither step.

All nodes must be running, and support the version. The upgrade cannot be undone, and earlier
releases can no longer open the data directories.

Example:
  quorate quorum upgrade --to 5 --bootstrap-server 127.0.0.1:9092")]
    Upgrade(UpgradeArgs),
    /// Show or change the retention policy of the log, and enable conditional writes
    Policy(PolicyArgs),
}

#[derive(Debug, Subcommand)]
pub(super) enum SnapshotCommand {
    /// Back up all committed records of a running quorum to one file
    Save(SaveArgs),
    /// Verify a backup or snapshot file, and summarize its contents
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
The first run creates the quorum in DIR, and later runs reuse its data. Ctrl-C or SIGTERM stops all
voters gracefully. A voter that is killed stays down until you restart it with --only.

All voters listen on 127.0.0.1. By default, voter 1 uses port 9092 for clients, 9142 for HTTP, 9192
for peers and 9242 for its status page. Each further voter adds 1 to these ports, and --base-port
shifts them all.

Voter K keeps its data, server.properties and log.txt in DIR/voter-K. Unless it runs with --only,
its process id is in the file pid there. Any file system is accepted, with a warning if it may lose
records, as tmpfs does.

Examples:
  quorate dev                      three voters, with a live table
  quorate dev --json               for scripts: one JSON line as soon as a leader is elected
  quorate dev --topic purchases    for a Kafka client that expects this topic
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
    /// Create the quorum with TLS and authentication, including certificates and a user
    #[arg(long, conflicts_with_all = ["only", "add_voter", "remove_voter"])]
    pub secure: bool,
    /// Name of the log's topic, which stays for later runs. Default: __cluster_metadata
    #[arg(long, value_name = "NAME", conflicts_with_all = ["only", "add_voter", "remove_voter"])]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub topic: Option<String>,
    /// Set a configuration key on all voters, also for later runs. May be given several times
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
    #[arg(conflicts_with_all = ["only", "add_voter", "remove_voter"])]
    pub set: Vec<(String, String)>,
    /// Print one JSON line with the leader and all addresses instead of a table
    #[arg(long)]
    pub json: bool,
    /// Start only this voter, in the foreground
    #[arg(long, value_name = "ID", conflicts_with_all = ["voters", "base_port", "json"])]
    pub only: Option<NodeId>,
    /// Add a voter to the running quorum in DIR
    #[arg(long, conflicts_with_all = ["voters", "base_port", "json", "only", "remove_voter"])]
    pub add_voter: bool,
    /// Remove this voter from the running quorum in DIR, and keep its data
    #[arg(long, value_name = "ID", conflicts_with_all = ["voters", "base_port", "json", "only"])]
    pub remove_voter: Option<NodeId>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
For a new installation, use `quorate start`, which formats the directory itself.

Format only the directory of a new node, because a voter that returns with an empty directory has
lost its votes and the records that it acknowledged. All nodes need the same cluster id.

To bootstrap a quorum, pass --standalone on one node, or the same --initial-controllers on every
voter. Omit both options for a node that joins later, and for static voters, which are listed in
controller.quorum.voters.

Examples:
  quorate format --config server.properties --standalone                   (the first node)
  quorate format --config server.properties --cluster-id from-quorum       (a node that joins)
  quorate format --config server.properties --cluster-id ID                (each static voter)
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
    #[arg(allow_hyphen_values = true, value_parser = parse_cluster_id)]
    pub cluster_id: Option<String>,
    /// Bootstrap a quorum with this node as its only voter. More voters can be added later
    #[arg(long, short = 's', conflicts_with = "initial_controllers")]
    pub standalone: bool,
    /// Bootstrap a quorum with these voters, each given as ID@HOST:PORT:DIRECTORY_ID
    #[arg(long, short = 'I', value_name = "VOTER,..", value_parser = parse_first_voters)]
    pub initial_controllers: Option<VoterSet>,
    /// Format a node that joins a quorum. This is the default; Kafka's scripts pass the option
    #[arg(long, short = 'N', conflicts_with_all = ["standalone", "initial_controllers"])]
    pub no_initial_controllers: bool,
    /// Restore this backup, made by `quorate snapshot save`, into the new quorum
    ///
    /// Pass the same backup to every initial voter. The quorum gets a new cluster id unless you set
    /// --cluster-id.
    #[arg(long, value_name = "FILE", conflicts_with = "no_initial_controllers")]
    pub from: Option<PathBuf>,
    #[command(flatten)]
    pub gap: Gap,
    /// Succeed if the directory is already formatted for this node and this cluster
    #[arg(long, short = 'g')]
    pub ignore_formatted: bool,
    /// Method for flushing the log. Default: the node compares the methods while it runs
    ///
    /// The node stores the method beside the log and uses it while log.flush.method is auto. A
    /// formatted directory keeps its method as long as it is on the same device.
    #[arg(long, value_name = "METHOD", value_parser = ["parallel", "linked", "dsync", "thread"])]
    pub flush_method: Option<String>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
For a new installation, use `quorate start`, which needs no file and no separate format step.

Run `quorate format` before the first start. The configuration file uses Kafka's keys, such as
node.id, listeners and log.dirs. docs/configuration.md lists the usual, security and expert keys.

Example:
  quorate server --config server.properties")]
pub(super) struct ServerArgs {
    /// The node's configuration file
    #[arg(long, short, value_name = "FILE")]
    pub config: PathBuf,
    /// Stop when the parent process with this id ends
    #[arg(long, hide = true, value_name = "PID")]
    pub die_with_parent: Option<i32>,
    /// Run as a voter of `quorate dev`, also on a file system that may lose records
    #[arg(long, hide = true)]
    pub for_trial: bool,
}

/// Parses `--cluster-id`. An ID may start with a dash, but known options are rejected, so that an
/// empty shell variable does not turn the next option into the ID.
fn parse_cluster_id(text: &str) -> Result<String, &'static str> {
    let name = text.split('=').next().unwrap_or_default();
    let is_named = |option: &clap::Arg| {
        let long = option.get_long().map(|long| format!("--{long}"));
        let short = option.get_short().map(|short| format!("-{short}"));
        [long, short].iter().flatten().any(|known| known == name)
    };
    let mut program = <Cli as clap::CommandFactory>::command();
    program.build();
    let format = program.find_subcommand("format");
    if format.is_some_and(|format| format.get_arguments().any(is_named)) {
        Err("this is an option, so the id is missing")
    } else {
        Ok(text.to_owned())
    }
}

#[derive(Debug, Args)]
#[command(after_help = "\
The log end is the offset after a node's last record, and lag is counted in records. With --json,
timestamps are in milliseconds since the Unix epoch, and -1 means unknown.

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
The leader delays new appends until the target voter has flushed the whole log, and then resigns in
favour of that voter. This normally takes milliseconds. If it takes longer than
controller.quorum.election.timeout.ms, the transfer is abandoned. If quorum.leader.priorities is
set, leadership may move back later, and a voter with priority -1 is refused.

The command must be able to reach the leader's peer address, even with --bootstrap-server.

Example:
  quorate quorum transfer --bootstrap-controller 127.0.0.1:9192 --to 2")]
pub(super) struct TransferArgs {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Id of the new leader
    #[arg(long, value_name = "ID", value_parser = parse_node_id)]
    pub to: NodeId,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("action").required(true).args(["voters", "cancel", "describe"]))]
#[command(after_help = "\
Start each new node first, so that it replicates the log as an observer. The leader promotes each
new voter once it has caught up, and removes the voters that are not listed, one at a time.

During a reassignment, another --voters replaces the target, and --cancel returns to the previous
voter set. A second --cancel stops that rollback and keeps the current voters.

Examples:
  quorate quorum reassign --bootstrap-server 127.0.0.1:9092 --voters 1,4,5 --wait
  quorate quorum reassign --bootstrap-server 127.0.0.1:9092 --describe
  quorate quorum reassign --bootstrap-server 127.0.0.1:9092 --cancel")]
pub(super) struct ReassignArgs {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Ids of all voters in the target voter set
    #[arg(long, value_name = "ID,..", value_delimiter = ',',
        value_parser = parse_node_id)]
    pub voters: Option<Vec<NodeId>>,
    /// Cancel the reassignment, and return to the previous voter set
    #[arg(long)]
    pub cancel: bool,
    /// Show the current voters, the target voters, and what the reassignment is waiting for
    #[arg(long)]
    pub describe: bool,
    /// Print each step until the reassignment completes. Fails if it is cancelled or replaced
    #[arg(long)]
    pub wait: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
If an existing installation has static voters, run `quorate quorum upgrade` first.

Examples:
  quorate quorum add-voter --bootstrap-server 127.0.0.1:9092 --id 4
  quorate quorum remove-voter --bootstrap-server 127.0.0.1:9092 --id 4")]
pub(super) struct VoterArgs {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Id of the node
    #[arg(long, value_name = "ID", value_parser = parse_node_id)]
    pub id: NodeId,
}

/// Parses a `NAME=VALUE` argument.
fn parse_setting(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write it as NAME=VALUE")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

#[derive(Debug, Args)]
#[command(after_help = "\
The setting cleanup.policy selects which records the log retains. With keep, the default, it retains
all records. With compact, it retains the latest record of each key, and a record without a value
deletes its key. Older records stay for min.compaction.lag.ms, so that `quorate history` shows them.
With delete, old records expire according to retention.bytes and retention.ms.

The setting conditions=on enables conditional writes and reads by key, and cannot be combined with
cleanup.policy=delete. All voters must be running when it is first enabled, and Kafka cannot read
the log afterwards.

If an existing installation has static voters, run `quorate quorum upgrade` first.

Examples:
  quorate quorum policy --bootstrap-server 127.0.0.1:9092
  quorate quorum policy --bootstrap-server 127.0.0.1:9092 --set cleanup.policy=compact")]
pub(super) struct PolicyArgs {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Change a setting. May be given several times
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_setting)]
    pub set: Vec<(String, String)>,
}

#[derive(Debug, Args)]
pub(super) struct UpgradeArgs {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Also switch the log to this version
    #[arg(long, value_name = "VERSION", value_parser = ["5"])]
    pub to: Option<String>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The command prints the offset of each record as soon as it is committed, which means that a majority
of the voters has flushed it. Input from a pipe or a file is sent several lines at a time. Even if
the leader fails, each line is appended exactly once and in order.

The input is UTF-8 text, with the line endings of Unix or Windows. Neither they nor a byte-order
mark are stored. Other input is refused, unless you add --raw.

After Ctrl-C or SIGTERM, the command waits up to 5 s for the lines in flight, and reports the line
at which to resume.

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
    /// Accept any bytes, and store every byte of a line except its line feed
    #[arg(long)]
    pub raw: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The printed offsets can have gaps, because control records, such as the first record of each epoch,
are not printed.

The exit code is 7 if the next records are gone, because of retention, compaction or a rollback.
Without --from, the command begins with what compaction has left of the old records.

Examples:
  quorate tail --bootstrap-server 127.0.0.1:9092
  quorate tail --bootstrap-server 127.0.0.1:9092 -n 10 -f
  quorate tail --bootstrap-server 127.0.0.1:9092 --from 100 --follow --json")]
pub(super) struct TailArgs {
    #[command(flatten)]
    pub quorum: Quorum,
    /// First offset to print. Default: the start of the log
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    pub from: Option<i64>,
    /// Begin with the last N records
    #[arg(long, short = 'n', value_name = "N", conflicts_with = "from")]
    #[arg(value_parser = parse_record_count)]
    pub lines: Option<usize>,
    /// Wait for new records at the end of the log
    #[arg(long, short)]
    pub follow: bool,
    /// Skip the overwritten records that compaction has removed, and continue after a restore
    #[arg(long)]
    pub allow_skips: bool,
    /// Print one JSON object per record
    #[arg(long)]
    pub json: bool,
    /// Decode values that are records of Kafka's cluster metadata
    #[arg(long)]
    pub cluster_metadata: bool,
    #[command(flatten)]
    pub source: quorum_address::ReplicaReads,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The file is named <end>-<epoch>.checkpoint, after the end offset and the epoch of the last record.
Kafka's tools and `quorate log dump` can read it. The records are renumbered from offset 0, so use
`quorate snapshot save` for backups instead.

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
The backup contains the committed records with their offsets, the cluster id and the voter set. The
quorum keeps serving clients during the backup, and the file appears under its name only when it is
complete. To restore it into a new quorum, use `quorate start --from FILE`.

The exit code is 8 if the backup is written, but lacks the quorum's users and ACLs.
--bootstrap-controller works only if the log belongs to an embedded state machine.

Example:
  quorate snapshot save --bootstrap-server 127.0.0.1:9092 quorum.snapshot")]
pub(super) struct SaveArgs {
    /// Path of the backup file to write
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// End the backup before the batch that has this offset, if the log still has that state
    #[arg(long, value_name = "OFFSET", value_parser = keys::parse_offset)]
    pub before_offset: Option<quorate_raft::Offset>,
    /// Exit with 0 although the backup lacks the quorum's users and ACLs
    #[arg(long)]
    pub without_users: bool,
    /// Overwrite FILE even if it is not an earlier backup of this quorum
    #[arg(long)]
    pub replace: bool,
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Show progress on standard error even if it is not a terminal
    #[arg(long)]
    pub progress: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The command reads the whole file and verifies all checksums. It accepts a backup made by `quorate
snapshot save`, or a .checkpoint file from a Quorate or Kafka node.

Example:
  quorate snapshot inspect quorum.snapshot")]
pub(super) struct InspectArgs {
    /// Backup or snapshot file to inspect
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
The command verifies all checksums, offsets, epochs, indexes and metadata files, without changing
anything. If it finds damage, it prints the file and the position, and exits with code 1.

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
fn parse_node_id(text: &str) -> Result<NodeId, String> {
    let unpadded = text.strip_prefix("100000").filter(|rest| rest.len() == 10);
    match unpadded.unwrap_or(text).parse() {
        Ok(id @ 0..) => Ok(id),
        _ => Err(format!("a node id is a number in 0..={}", NodeId::MAX)),
    }
}

/// Parses the argument of `tail -n`. With a plus sign, Unix's `tail` would count from the start.
fn parse_record_count(text: &str) -> Result<usize, &'static str> {
    let count = text.parse().ok().filter(|_| !text.starts_with('+'));
    count.ok_or("give a number without a sign, or an offset with --from")
}
