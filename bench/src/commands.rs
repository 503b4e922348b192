//! The subcommands, grouped as in `--help`. Each has its flags and the type of its result rows.

pub(crate) mod commit_cost;
pub(crate) mod comparisons;
pub(crate) mod help;
pub(crate) mod local_quorum;
pub(crate) mod own_hosts;
pub(crate) mod storage;
