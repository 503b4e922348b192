//! The flags of `history`, `import`, `lock` and `top`.

use super::keys::KeyArgs;
use super::quorum_address::Quorum;
use clap::{Args, ValueEnum};
use quorate_archive::parse_duration;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Args)]
#[command(after_help = "\
The node scans its whole log for the key. The times come from the clocks of the writers. The exit
code is 5 if the log has no change of the key.

Example:
  quorate history color")]
pub(in crate::cli) struct HistoryArgs {
    /// Name of the key
    pub key: OsString,
    /// Show progress on standard error even if it is not a terminal
    #[arg(long)]
    pub progress: bool,
    #[command(flatten)]
    pub shared: KeyArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Existing keys get the imported values, and TTLs begin again. The keys of locks are left out. The
import is not atomic, and the exit code is 6 if it has stored only some of the keys.

Examples:
  quorate list config/ --json > config.json
  quorate import config.json")]
pub(in crate::cli) struct ImportArgs {
    /// File with the output of one or more calls of `quorate list --json` [default: standard input]
    pub file: Option<PathBuf>,
    /// Show progress on standard error even if it is not a terminal
    #[arg(long)]
    pub progress: bool,
    #[command(flatten)]
    pub quorum: Quorum,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The exit code is that of the command. It is 4 if the lock was not free in time. It is 10 if the lock
was lost, in which case all processes of the command are ended.

The command gets the fencing token in QUORATE_LOCK_TOKEN, and a condition for --if-other in
QUORATE_LOCK_FENCE.

Examples:
  quorate lock backup -- ./backup.sh
  quorate lock report --no-wait -- make report")]
pub(in crate::cli) struct LockArgs {
    /// Name of the lock
    pub name: OsString,
    /// Time after which another process gets the lock if this one has died, from 100ms to 1d
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration)]
    pub ttl: Duration,
    /// Longest wait for the lock [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub timeout: Option<Duration>,
    /// Run the command only if the lock is free
    #[arg(long, conflicts_with = "timeout")]
    pub no_wait: bool,
    /// Name under which others see the owner [default: HOST:PID]
    #[arg(long, value_name = "NAME")]
    pub owner: Option<OsString>,
    /// The program and its arguments
    #[arg(last = true, required = true)]
    pub command: Vec<OsString>,
    #[command(flatten)]
    pub quorum: Quorum,
}

#[derive(Debug, Args)]
#[command(after_help = "\
The command measures all nodes for one interval. An address without a port stands for connections
that were opened or closed meanwhile. Callers of the HTTP API have the client id \"http from IP\".

Examples:
  quorate top
  watch -n 0.1 quorate top --sort bytes")]
pub(in crate::cli) struct TopArgs {
    /// Time for which to measure
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = parse_duration)]
    pub interval: Duration,
    /// Order of the lines
    #[arg(long, value_enum, default_value_t = TopOrder::Requests)]
    pub sort: TopOrder,
    /// Most users and connections to show
    #[arg(long, value_name = "COUNT", default_value_t = 20)]
    pub limit: usize,
    #[command(flatten)]
    pub shared: KeyArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(in crate::cli) enum TopOrder {
    Requests,
    Bytes,
}
