//! The arguments of `quorate recover`, and those that it shares with a restore.

use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use quorate_storage::OFFSET_GAP;
use std::path::PathBuf;

#[derive(Debug, Args)]
#[command(after_help = "\
All nodes of the quorum must be stopped. Give the data directories of all nodes that survive: the
command takes the one with the most records, and says whether committed records can be missing. If
they can, it asks at a terminal before it writes. It keeps the old log beside the new one.

The directories of the others are not changed. Never start them again: empty them, and add their
nodes.

Examples:
  quorate recover --dir /var/lib/quorate --config server.properties
  quorate recover --dir data --config data/commands.properties    # after `quorate start`
  quorate recover --dir /mnt/node-1 --dir /mnt/node-2 --plan")]
pub(in crate::cli) struct RecoverArgs {
    /// Data directory of a node (log.dirs). May be given several times
    #[arg(long = "dir", value_name = "DIR", required = true)]
    #[arg(value_parser = PathBufValueParser::new().map(engine_directory))]
    pub dirs: Vec<PathBuf>,
    /// Configuration file of the node that has the most records. Needed for fixed voters
    /// (controller.quorum.voters), whose addresses the log does not name
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Only show the plan, and what may be missing
    #[arg(long)]
    pub plan: bool,
    /// The same as --plan
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask at a terminal, even if committed records may be lost
    #[arg(long, short)]
    pub yes: bool,
    /// Do not check that the other voters have stopped. Use it only if another program, such as a
    /// proxy, responds at the address of a lost voter
    #[arg(long)]
    pub assume_stopped: bool,
    #[command(flatten)]
    pub gap: Gap,
    /// Name of the log's topic [default: quorum.topic.name of --config, else __cluster_metadata]
    #[arg(long, value_name = "NAME")]
    pub topic: Option<String>,
}

/// Returns the directory with the node's own files, which `quorate-etcd` may keep below `dir`.
fn engine_directory(dir: PathBuf) -> PathBuf {
    let of_etcd_member = dir.join("member/wal");
    match of_etcd_member.join("first-flags.json").exists() {
        true => of_etcd_member,
        false => dir,
    }
}

impl RecoverArgs {
    /// Returns the name of the dry-run flag that was given (`--plan` or `--dry-run`), if any.
    pub(in crate::cli) fn only_plan(&self) -> Option<&'static str> {
        let plan = self.plan.then_some("--plan");
        plan.or(self.dry_run.then_some("--dry-run"))
    }
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Gap {
    /// Offsets that stay unused between the restored or recovered records and the new ones
    /// [default: a gap that follows the clock]
    ///
    /// The gap must cover all offsets that the lost quorum and any earlier restore used after these
    /// records. All voters of a restore need the same value.
    #[arg(long, value_name = "COUNT")]
    #[arg(value_parser = clap::value_parser!(i64).range(0..=1000 * OFFSET_GAP))]
    pub offset_gap: Option<i64>,
}
