//! The arguments of the commands for consumer groups.

use super::Quorum;
use clap::{Args, Subcommand};
use quorate_raft::Offset;

#[derive(Debug, Subcommand)]
pub(in super::super) enum GroupCommand {
    /// Print all consumer groups with their offset and lag
    List(ListArgs),
    /// Print one consumer group with its members
    Describe(DescribeArgs),
    /// Set the offset of a consumer group without members
    Reset(ResetArgs),
    /// Delete consumer groups without members, with their offsets
    Delete(DeleteArgs),
}

impl GroupCommand {
    pub(in super::super) fn quorum(&self) -> &Quorum {
        match self {
            Self::List(args) => &args.quorum,
            Self::Describe(args) => &args.quorum,
            Self::Reset(args) => &args.quorum,
            Self::Delete(args) => &args.quorum,
        }
    }
}

#[derive(Debug, Args)]
#[command(after_help = "\
The lag counts offsets, so it includes control records and compacted ones.

Example:
  quorate group list --bootstrap-server 127.0.0.1:9092")]
pub(in super::super) struct ListArgs {
    #[command(flatten)]
    pub quorum: Quorum,
    /// Print one JSON object for each group
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  quorate group describe billing --bootstrap-server 127.0.0.1:9092")]
pub(in super::super) struct DescribeArgs {
    /// Name of the group
    #[arg(value_name = "GROUP")]
    pub group: String,
    #[command(flatten)]
    pub quorum: Quorum,
    /// Print a JSON object
    #[arg(long)]
    pub json: bool,
}

/// Where a group continues.
#[derive(Clone, Copy, Debug)]
pub(in super::super) enum Target {
    Earliest,
    Latest,
    At(Offset),
}

fn target(text: &str) -> Result<Target, &'static str> {
    match (&*text.to_lowercase(), text.parse()) {
        ("earliest", _) => Ok(Target::Earliest),
        ("latest", _) => Ok(Target::Latest),
        (_, Ok(offset @ 0..)) => Ok(Target::At(Offset(offset))),
        _ => Err("it is not earliest, latest or an offset"),
    }
}

#[derive(Debug, Args)]
#[command(after_help = "\
Stop the consumers of the group first. A group that does not exist yet is created.

Example:
  quorate group reset billing --to earliest --bootstrap-server 127.0.0.1:9092")]
pub(in super::super) struct ResetArgs {
    /// Name of the group
    #[arg(value_name = "GROUP")]
    pub group: String,
    /// The next record that the group reads: earliest, latest or an offset
    #[arg(long, value_name = "OFFSET", value_parser = target)]
    pub to: Target,
    #[command(flatten)]
    pub quorum: Quorum,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  quorate group delete billing audit --bootstrap-server 127.0.0.1:9092")]
pub(in super::super) struct DeleteArgs {
    /// Names of the groups
    #[arg(value_name = "GROUP", required = true)]
    pub groups: Vec<String>,
    #[command(flatten)]
    pub quorum: Quorum,
}
