//! The arguments of the commands that manage users, ACL rules and certificates.

use super::{Bootstrap, BootstrapAddresses, StartArgs, parse_addresses};
use clap::{Args, Subcommand};
use quorate_security::{Pattern, Rule, parse_acl_line, user_name};
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub(in super::super) enum UserCommand {
    /// Add a user, or change a password. Without --save, reads the password from standard input
    Add(AddUserArgs),
    /// Remove a user. Its ACLs stay
    #[command(after_help = "\
Example:
  quorate user remove alice --bootstrap-server one.example:9092 --secret quorum.secret")]
    Remove(UserArgs),
    /// Print all users with their SASL mechanisms
    #[command(after_help = "\
Example:
  quorate user list --bootstrap-server 127.0.0.1:9092 --command-config admin.properties")]
    List(Place),
}

impl UserCommand {
    /// Returns the quorum or file that this command operates on.
    pub(in super::super) fn quorum_or_file(&self) -> &Place {
        match self {
            Self::Add(args) => &args.user.place,
            Self::Remove(args) => &args.place,
            Self::List(place) => place,
        }
    }
}

#[derive(Debug, Subcommand)]
pub(in super::super) enum AclCommand {
    /// Add ACLs
    Add(RuleArgs),
    /// Remove ACLs
    Remove(RuleArgs),
    /// Print all ACLs
    #[command(after_help = "\
Example:
  quorate acl list --bootstrap-server 127.0.0.1:9092 --command-config admin.properties")]
    List(Place),
}

impl AclCommand {
    /// Returns the quorum or file that this command operates on.
    pub(in super::super) fn quorum_or_file(&self) -> &Place {
        match self {
            Self::Add(args) | Self::Remove(args) => &args.place,
            Self::List(place) => place,
        }
    }
}

#[derive(Debug, Subcommand)]
pub(in super::super) enum SecurityCommand {
    /// Move the users and ACLs from the nodes' files into the log
    #[command(after_help = "\
All voters must be running, and must have the same user and ACL files. Kafka cannot read the log
afterwards.

Example:
  quorate security switch --bootstrap-server 127.0.0.1:9092 --command-config admin.properties")]
    Switch(Bootstrap),
    /// Copy the user and ACL files from another node to this node, over TLS
    Copy(Box<CopyArgs>),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Run this command on the node that lacks the files, for example after replacing its disk. Pass that
node's `quorate start` flags or its configuration file, because the command connects with the node's
credentials. A running node loads the copied files automatically.

Copy from a node that is up to date, because outdated files would bring back removed users.

Examples:
  quorate security copy --config server.properties --from two.example:9093
  quorate security copy --id 1 --dir /data --join b:9093 --listen a:9092 -c FILE --from b:9093")]
pub(in super::super) struct CopyArgs {
    #[command(flatten)]
    pub node: StartArgs,
    /// Peer address of the node that has the files
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_addresses)]
    pub from: BootstrapAddresses,
    /// Overwrite files that differ
    #[arg(long)]
    pub replace: bool,
    /// File with the TLS and login settings to use instead of those of the node
    #[arg(long, value_name = "FILE")]
    pub command_config: Option<PathBuf>,
}

/// A running quorum, or one file.
#[derive(Debug, Args)]
#[group(skip)]
pub(in super::super) struct Place {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Operate on this user or ACL file instead of a running quorum
    #[arg(long, value_name = "FILE")]
    #[arg(conflicts_with_all = ["bootstrap_server", "bootstrap_controller"])]
    pub file: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The command returns once the change is committed. A new user also gets the consumer groups whose
names begin with its own.

Examples:
  quorate user add alice --keys alice/ --save alice --secret quorum.secret
  quorate user add worker --keys workers/ --read-keys config/ --save worker --secret quorum.secret
  quorate user add admin --file users.txt < password.txt")]
pub(in super::super) struct AddUserArgs {
    #[command(flatten)]
    pub user: UserArgs,
    /// Allow the user to read and write the keys with this prefix. May be given several times
    #[arg(long, value_name = "PREFIX", value_parser = parse_key_prefix, conflicts_with = "file")]
    pub keys: Vec<Pattern>,
    /// Allow the user to read the keys with this prefix. May be given several times
    #[arg(long, value_name = "PREFIX", value_parser = parse_key_prefix, conflicts_with = "file")]
    pub read_keys: Vec<Pattern>,
    /// Allow the user to save backups and archives, which includes changing users and ACLs
    #[arg(long, conflicts_with = "file")]
    pub backup: bool,
    /// Generate the password, and write ready configuration files for clients into this directory
    #[arg(long, value_name = "DIR", conflicts_with = "file")]
    pub save: Option<PathBuf>,
    /// Let --save replace the password of an existing user, and existing files
    #[arg(long, requires = "save")]
    pub replace: bool,
}

#[derive(Debug, Args)]
pub(in super::super) struct UserArgs {
    /// Name of the user
    #[arg(value_name = "NAME", value_parser = user_name)]
    pub name: String,
    #[command(flatten)]
    pub place: Place,
}

/// The ACL rules parsed from one command-line argument.
#[derive(Clone, Debug)]
pub(in super::super) struct ParsedAclRules(pub Vec<Rule>);

fn parse_key_prefix(text: &str) -> Result<Pattern, String> {
    if text.contains(',') {
        let advice = "repeat the flag for each prefix. For one with a comma, add an ACL";
        return Err(advice.to_owned());
    }
    Pattern::keys(text).map_err(|error| error.to_string())
}

fn parse_acl_rules(text: &str) -> Result<ParsedAclRules, String> {
    let lines = text.lines().map(str::trim);
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    let rules = lines
        .map(parse_acl_line)
        .collect::<Result<Vec<_>, _>>()?
        .concat();
    if rules.is_empty() {
        Err("it has no rule".to_owned())
    } else {
        Ok(ParsedAclRules(rules))
    }
}

#[derive(Debug, Args)]
#[command(after_help = "\
An ACL has five parts: allow or deny, a list of operations, a resource, a client address or *, and a
user. The resource is cluster, topic, keys:PREFIX, group:NAME or group:PREFIX*. The operations are
Kafka's: READ, WRITE, DESCRIBE, ALTER, DELETE, CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS and
ALL. The command returns once the change is committed.

Examples:
  quorate acl add 'allow READ,WRITE keys:orders/ * User:alice' --secret quorum.secret
  quorate acl add 'allow READ topic * User:audit' --command-config admin.properties
  quorate acl remove 'allow WRITE topic * User:alice' --file acls.txt")]
pub(in super::super) struct RuleArgs {
    /// The ACLs, each as one quoted argument
    #[arg(value_name = "RULE", required = true, value_parser = parse_acl_rules)]
    pub rules: Vec<ParsedAclRules>,
    #[command(flatten)]
    pub place: Place,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The first run creates a CA. All nodes and clients need its certificate, ca.pem, as their trust
store. Its private key, ca-key.pem, signs certificates and should not be stored on any node. Every
other file contains one certificate with its private key, for use as ssl.keystore.location.

Examples:
  quorate certs --dir certs --node one.example --node two.example --node three.example
  quorate certs --dir certs --client alice")]
pub(in super::super) struct CertsArgs {
    /// Directory for the files
    #[arg(long, value_name = "DIR", default_value = "certs")]
    pub dir: PathBuf,
    /// Create a node certificate for this host name or IP address. Separate several names of one
    /// node with commas
    #[arg(long, value_name = "HOST,..")]
    pub node: Vec<String>,
    /// Create a client certificate with this name
    #[arg(long, value_name = "NAME")]
    pub client: Vec<String>,
    /// Validity period of the certificates, in days
    #[arg(long, value_name = "DAYS", default_value_t = 825)]
    pub days: u64,
}
