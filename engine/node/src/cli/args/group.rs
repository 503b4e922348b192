//! The arguments of the commands for consumer groups.

use super::Quorum;
use clap::Subcommand;
use quorate_raft::Offset;

#[derive(Debug, Subcommand)]
pub(in super::super) enum GroupCommand {
    /// Print all consumer groups with their offset and lag
    #[command(after_help = "\
The lag is a difference of offsets, so it includes control records and records that compaction has
removed.

Example:
  quorate group list --bootstrap-server 127.0.0.1:9092")]
    List {
        #[command(flatten)]
        quorum: Quorum,
        /// Print one JSON object for each group
        #[arg(long)]
        json: bool,
    },
    /// Print one consumer group with its members
    #[command(after_help = "\
Example:
  quorate group describe billing --bootstrap-server 127.0.0.1:9092")]
    Describe {
        /// Name of the group
        #[arg(value_name = "GROUP")]
        group: String,
        #[command(flatten)]
        quorum: Quorum,
        /// Print a JSON object
        #[arg(long)]
        json: bool,
    },
    /// Set the committed offset of a consumer group that has no active members
    #[command(after_help = "\
Stop the consumers of the group first. A group that does not exist yet is created.

Example:
  quorate group reset billing --to earliest --bootstrap-server 127.0.0.1:9092")]
    Reset {
        /// Name of the group
        #[arg(value_name = "GROUP")]
        group: String,
        /// The next record that the group reads: earliest, latest or an offset
        #[arg(long, value_name = "OFFSET", value_parser = parse_reset_target)]
        to: OffsetResetTarget,
        #[command(flatten)]
        quorum: Quorum,
    },
    /// Delete consumer groups that have no active members, including their committed offsets
    #[command(after_help = "\
Example:
  quorate group delete billing audit --bootstrap-server 127.0.0.1:9092")]
    Delete {
        /// Names of the groups
        #[arg(value_name = "GROUP", required = true)]
        groups: Vec<String>,
        #[command(flatten)]
        quorum: Quorum,
    },
}

impl GroupCommand {
    pub(in super::super) fn quorum_args(&self) -> &Quorum {
        match self {
            Self::List { quorum, .. }
            | Self::Describe { quorum, .. }
            | Self::Reset { quorum, .. }
            | Self::Delete { quorum, .. } => quorum,
        }
    }
}

/// The position to which a consumer group's offset is reset.
#[derive(Clone, Copy, Debug)]
pub(in super::super) enum OffsetResetTarget {
    Earliest,
    Latest,
    At(Offset),
}

fn parse_reset_target(text: &str) -> Result<OffsetResetTarget, &'static str> {
    match (&*text.to_lowercase(), text.parse()) {
        ("earliest", _) => Ok(OffsetResetTarget::Earliest),
        ("latest", _) => Ok(OffsetResetTarget::Latest),
        (_, Ok(offset @ 0..)) => Ok(OffsetResetTarget::At(Offset(offset))),
        _ => Err("expected earliest, latest or an offset"),
    }
}
