//! The `etcd` benchmark, which compares `quorate-etcd` with etcd.

#[cfg(feature = "peers")]
mod scenario;

use crate::measure::names;
#[cfg(feature = "peers")]
pub(crate) use scenario::run;
use std::path::PathBuf;

pub(crate) const SYSTEMS: [&str; 2] = [names::QUORATE_ETCD, names::ETCD];

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Duration of one block
    #[arg(long, default_value_t = 600, value_parser = clap::value_parser!(u32).range(100..))]
    pub(crate) millis: u32,
    /// Number of blocks of each call
    #[arg(long, default_value_t = 5)]
    pub(crate) rounds: usize,
    /// Number of kills, of hangs, and of starts at each size
    #[arg(long, default_value_t = 3)]
    pub(crate) faults: usize,
    /// Sizes of the store, ascending
    #[arg(long, value_delimiter = ',', default_value = "100000,1000000")]
    pub(crate) keys: Vec<usize>,
    /// Directory in which `bench/peers/get` stored the other systems
    #[arg(long, default_value = "target/peers")]
    pub(crate) peers_dir: PathBuf,
    /// Where the members keep their data; must be on the disk that is meant
    #[arg(long, default_value = ".")]
    pub(crate) dir: PathBuf,
    /// Print one JSON array
    #[arg(long)]
    pub(crate) json: bool,
}

#[cfg(not(feature = "peers"))]
pub(crate) fn run(_: &Arguments) -> crate::measure::Outcome<()> {
    crate::clients::require_peers()
}
