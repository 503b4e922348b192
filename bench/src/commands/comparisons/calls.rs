//! The `calls` benchmark, which measures what single calls cost as users make them.
//!
//! Each system has one node, and is measured with a small store and with one that is 100 times as
//! large. `commands`, `client`, `kafka` and `etcd` make the calls of one interface each. Every call
//! names what it is compared with, and `ratios` lists those comparisons with the worst first.

mod client;
mod commands;
pub(crate) mod cost;
#[cfg(feature = "peers")]
mod etcd;
#[cfg(feature = "peers")]
mod kafka;
pub(crate) mod ratios;
mod store;

use crate::clients::require_peers;
use crate::commands::CommonArguments;
use crate::measure::sweep::parse_seconds;
use crate::measure::{Outcome, output};
use cost::Recorder;
use std::path::PathBuf;
use store::Store;

/// The factor between the two stores.
const SIZE_FACTOR: usize = 100;

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
enum Interface {
    /// The commands of `quorate`, beside `cat -n` of their output
    Commands,
    /// The Rust client
    Client,
    /// A consumer of librdkafka with its defaults
    Kafka,
    /// `quorate-etcd`, beside etcd
    Etcd,
}

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The interfaces. `kafka` and `etcd` need a build with `--features peers`
    #[arg(long, value_delimiter = ',')]
    #[arg(default_value = "commands,client,kafka,etcd")]
    interfaces: Vec<Interface>,
    /// Number of keys in each of the two prefixes of the large store
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u32).range(20_000..))]
    keys: u32,
    /// Time for which each call is repeated
    #[arg(long, default_value_t = 0.3, value_parser = parse_seconds)]
    seconds: f64,
    /// Directory in which `bench/peers/get` stored etcd
    #[arg(long, default_value = "target/peers")]
    peers_dir: PathBuf,
    #[command(flatten)]
    common: CommonArguments,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let includes = |interface| arguments.interfaces.contains(&interface);
    if includes(Interface::Kafka) || includes(Interface::Etcd) {
        require_peers()?;
    }
    let setup = arguments.common.setup().like_production();
    let mut rows = Vec::new();
    for keys in [
        arguments.keys as usize / SIZE_FACTOR,
        arguments.keys as usize,
    ] {
        let recorder = &mut Recorder::new(keys, arguments.seconds, &mut rows);
        #[cfg(feature = "peers")]
        if includes(Interface::Etcd) {
            etcd::measure(recorder, &arguments.peers_dir, &setup.site)?;
        }
        if arguments.interfaces == [Interface::Etcd] {
            continue;
        }
        let store = &mut Store::create(&setup, keys)?;
        if includes(Interface::Client) {
            client::measure(recorder, store)?;
        }
        #[cfg(feature = "peers")]
        if includes(Interface::Kafka) {
            kafka::measure(recorder, store)?;
        }
        if includes(Interface::Commands) {
            commands::measure(recorder, store, &setup)?;
        }
    }
    let tables = [ratios::table(&rows), cost::table(&rows)];
    output::print_line(arguments.common.json, tables.join("\n"));
    output::print_json(arguments.common.json, &rows)
}
