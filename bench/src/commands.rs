//! The subcommands, grouped as in `--help`. Each has its flags and the type of its result rows.

pub(crate) mod commit_cost;
pub(crate) mod comparisons;
pub(crate) mod help;
pub(crate) mod local_quorum;
pub(crate) mod own_hosts;
pub(crate) mod storage;

use crate::systems::quorate::Setup;
use std::path::PathBuf;

/// The flags of every command that starts voters on this machine.
#[derive(clap::Args)]
struct CommonArguments {
    /// Directory for the data of all nodes, on the disk to measure
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Program of the voters. Default: `quorate` beside this program, built if necessary
    #[arg(long, value_name = "PATH")]
    quorate: Option<PathBuf>,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
}

impl CommonArguments {
    /// Returns a default quorum setup that uses this directory and binary.
    fn setup(&self) -> Setup {
        Setup::new(self.quorate.as_deref(), &self.dir)
    }
}

fn at_least_one(text: &str) -> Result<usize, String> {
    let number = text.parse().map_err(|error| format!("{error}"))?;
    (number > 0).then_some(number).ok_or("at least 1".into())
}
