//! The arguments of the commands that manage users, ACL rules and certificates.

use super::{Access, Addresses, Bootstrap, StartArgs, addresses};
use clap::{Args, Subcommand};
use quorate_security::{Rule, parse_rules, user_name};
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub(in super::super) enum UserCommand {
    /// Add a user, or change a password. The password is one line of standard input
    Add(UserArgs),
    /// Remove a user
    Remove(UserArgs),
    /// Print all users with their mechanisms
    #[command(after_help = "\
Example:
  quorate user list --bootstrap-server 127.0.0.1:9092 --command-config admin.properties")]
    List(Place),
}

impl UserCommand {
    /// Returns the quorum or file that this command operates on.
    pub(in super::super) fn place(&self) -> &Place {
        match self {
            Self::Add(args) | Self::Remove(args) => &args.place,
            Self::List(place) => place,
        }
    }
}

#[derive(Debug, Subcommand)]
pub(in super::super) enum AclCommand {
    /// Add access rules
    Add(RuleArgs),
    /// Remove access rules
    Remove(RuleArgs),
    /// Print all access rules
    #[command(after_help = "\
Example:
  quorate acl list --bootstrap-server 127.0.0.1:9092 --command-config admin.properties")]
    List(Place),
}

impl AclCommand {
    /// Returns the quorum or file that this command operates on.
    pub(in super::super) fn place(&self) -> &Place {
        match self {
            Self::Add(args) | Self::Remove(args) => &args.place,
            Self::List(place) => place,
        }
    }
}

#[derive(Debug, Subcommand)]
pub(in super::super) enum SecurityCommand {
    /// Move the users and access rules from the files of the nodes into the log
    #[command(after_help = "\
All voters must run, with release 0.4.0 or later and with the same files. Older releases cannot open
the data directories afterwards.

Example:
  quorate security switch --bootstrap-server 127.0.0.1:9092 --command-config admin.properties")]
    Switch(Bootstrap),
    /// Copy the users and access rules of another node to this one, over TLS
    Copy(Box<CopyArgs>),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Run it on the node that lacks the files, for example after a new disk. The command connects as that
node does. A running node loads the files by itself. Choose a node that has all changes: an older
copy brings removed users back. Give it the file of `quorate server`, or the flags of
`quorate start`.

Examples:
  quorate security copy --config server.properties --from two.example:9093
  quorate security copy --id 1 --dir /data --join b:9093 --listen a:9092 -c FILE --from b:9093")]
pub(in super::super) struct CopyArgs {
    #[command(flatten)]
    pub node: StartArgs,
    /// The controller listener of the node that has the files
    #[arg(long, value_name = "HOST:PORT", value_parser = addresses)]
    pub from: Addresses,
    /// Overwrite files that differ
    #[arg(long)]
    pub replace: bool,
    #[command(flatten)]
    pub access: Access,
}

/// A running quorum, or one file.
#[derive(Debug, Args)]
#[group(skip)]
pub(in super::super) struct Place {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// A file of users or rules, instead of a running quorum
    #[arg(long, value_name = "FILE")]
    #[arg(conflicts_with_all = ["bootstrap_server", "bootstrap_controller"])]
    pub file: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The change is done when it is committed. Before `quorate security switch`, the command changes the
files of all nodes instead, and names those that it misses: repeat it when they run.

Examples:
  quorate user add alice --bootstrap-server 127.0.0.1:9092 --command-config admin.properties
  quorate user add alice --file users.txt < password.txt
  quorate user remove alice --bootstrap-server 127.0.0.1:9092 --command-config admin.properties")]
pub(in super::super) struct UserArgs {
    /// Name of the user
    #[arg(value_name = "NAME", value_parser = user_name)]
    pub name: String,
    #[command(flatten)]
    pub place: Place,
}

/// The ACL rules parsed from one command-line argument.
#[derive(Clone, Debug)]
pub(in super::super) struct RuleText(pub Vec<Rule>);

fn rule(text: &str) -> Result<RuleText, String> {
    let rules = parse_rules(text).map_err(|error| error.to_string())?;
    match rules.is_empty() {
        true => Err("it has no rule".to_owned()),
        false => Ok(RuleText(rules)),
    }
}

#[derive(Debug, Args)]
#[command(after_help = "\
A rule is allow or deny, then operations, a resource, an address or *, and a user. The resource is
cluster, topic, or topic:NAME. The operations are Kafka's: READ, WRITE, DESCRIBE, ALTER,
DELETE, CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS and ALL. The change is done when it is
committed. Before `quorate security switch`, the command changes the files of all nodes instead,
and names those that it misses: repeat it when they run.

Examples:
  quorate acl add 'allow READ,WRITE topic * User:alice' --bootstrap-server 127.0.0.1:9092 \\
      --command-config admin.properties
  quorate acl remove 'allow WRITE topic * User:alice' --file acls.txt")]
pub(in super::super) struct RuleArgs {
    /// The rules, each in quotes
    #[arg(value_name = "RULE", required = true, value_parser = rule)]
    pub rules: Vec<RuleText>,
    #[command(flatten)]
    pub place: Place,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The first call makes ca.pem, which all nodes and clients trust, and ca-key.pem, which signs
certificates. Keep ca-key.pem on no node. Each other file has a certificate and its private key
(ssl.keystore.location).

Examples:
  quorate certs --dir certs --node one.example --node two.example --node three.example
  quorate certs --dir certs --client alice")]
pub(in super::super) struct CertsArgs {
    /// Directory for the files
    #[arg(long, value_name = "DIR", default_value = "certs")]
    pub dir: PathBuf,
    /// Host name or address of a node. Further names of the same node follow after commas
    #[arg(long, value_name = "HOST,..")]
    pub node: Vec<String>,
    /// Name of a client
    #[arg(long, value_name = "NAME")]
    pub client: Vec<String>,
    /// Days for which the certificates count
    #[arg(long, value_name = "DAYS", default_value_t = 825)]
    pub days: u64,
}
