//! The arguments of `quorate recover`, and those that it shares with a restore.

use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use quorate_storage::OFFSET_GAP;
use std::path::PathBuf;

#[derive(Debug, Args)]
#[command(after_help = "\
Stop all nodes first, and pass the data directory of every surviving node. The command picks the
directory with the most records, and reports whether committed records may be missing. If so, it
asks for confirmation, and needs --yes without a terminal. The old log is kept next to the new one.

The other directories are not changed, but no node may ever start on their old data again. Empty
those directories, and then add their nodes to the recovered quorum.

Examples:
  quorate recover --dir /var/lib/quorate --config server.properties
  quorate recover --dir data --config data/commands.properties    # after `quorate start`
  quorate recover --dir /mnt/node-1 --dir /mnt/node-2 --plan")]
pub(in crate::cli) struct RecoverArgs {
    /// Data directory of a surviving node. May be given several times
    #[arg(long = "dir", value_name = "DIR", required = true)]
    #[arg(value_parser = PathBufValueParser::new().map(resolve_node_data_dir))]
    pub dirs: Vec<PathBuf>,
    /// Configuration file of the node that has the most records. Required for static voters
    /// (controller.quorum.voters), whose addresses are not stored in the log
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Show the plan and whether records may be missing, without changing anything
    #[arg(long)]
    pub plan: bool,
    /// The same as --plan
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation, even if committed records may be lost
    #[arg(long, short)]
    pub yes: bool,
    /// Skip the check that the other voters have stopped. Use this to make a separate quorum from a
    /// copy, or if another process, such as a proxy, responds at the address of a lost voter
    #[arg(long)]
    pub assume_stopped: bool,
    #[command(flatten)]
    pub gap: Gap,
    /// Name of the log's topic [default: quorum.topic.name of --config, else __cluster_metadata]
    #[arg(long, value_name = "NAME")]
    pub topic: Option<String>,
}

/// Returns the directory with the node's own files, which `quorate-etcd` may keep below `dir`.
fn resolve_node_data_dir(dir: PathBuf) -> PathBuf {
    let of_etcd_member = dir.join("member/wal");
    // If the directory cannot be searched, the command reports that when it reads the files.
    let has_flags = of_etcd_member.join("first-flags.json").try_exists();
    if has_flags.unwrap_or_else(|_| dir.join("member").is_dir()) {
        of_etcd_member
    } else {
        dir
    }
}

impl RecoverArgs {
    /// Returns the name of the dry-run flag that was given (`--plan` or `--dry-run`), if any.
    pub(in crate::cli) fn dry_run_flag(&self) -> Option<&'static str> {
        let plan = self.plan.then_some("--plan");
        plan.or(self.dry_run.then_some("--dry-run"))
    }
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Gap {
    /// Number of offsets to skip after the restored or recovered records, so that no offset is
    /// reused [default: derived from the current time]
    ///
    /// The gap must cover all offsets that the lost quorum and any earlier restore used after these
    /// records. All voters of a restore need the same value.
    #[arg(long, value_name = "COUNT")]
    #[arg(value_parser = clap::value_parser!(i64).range(0..=1000 * OFFSET_GAP))]
    pub offset_gap: Option<i64>,
}
