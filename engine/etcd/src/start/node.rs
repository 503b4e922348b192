//! Configures and starts the `quorate-engine` node.

use super::cluster::Cluster;
use super::flags::Flags;
use super::layout::Layout;
use super::{directory, peer_tls, ports, problems};
use crate::state::machine::Machine;
use quorate_engine::{Config, Node};
use std::error::Error;
use std::path::Path;

pub const BOOTSTRAP: &str = "controller.quorum.bootstrap.servers";
const ANY_FILE_SYSTEM: &str = "log.dirs.any.file.system";
/// The end of each message of the engine about files that do not fit together.
const DAMAGE_ADVICE: &str = "in docs/repair.md)";
const MIXED_COPY: &str = "If you copied a backup over this directory, newer files are still mixed \
                          with it. Move the directory away, and put the backup into an empty one";

/// The engine configuration and peer TLS state, before deciding whether to format or restore an
/// empty data directory.
pub struct Setup {
    pub config: Config,
    pub peers: peer_tls::Peers,
}

pub fn configure(flags: &Flags, dir: &Path, cluster: &Cluster) -> Result<Setup, Box<dyn Error>> {
    let own = cluster.advertised.address();
    let joins = cluster.first.joins;
    let backup = dir.join(directory::BACKUP);
    if backup.exists() && (joins || !cluster.is_first_start) {
        return Err(format!(
            "restoring {} needs an empty directory and --initial-cluster-state=new. Give all \
             members the same --initial-cluster",
            backup.display()
        )
        .into());
    }
    let listed = cluster.voter_list();
    let config = match joins {
        _ if cluster.takes_free_port() => {
            let own = cluster.listener.reachable().address();
            Config::new(dir, cluster.id, &format!("{}@{own}", cluster.id))
        }
        true => Config::join(dir, cluster.id, &own, &listed),
        false => Config::new(dir, cluster.id, &listed),
    };
    // Like etcd, accept any file system.
    let mut config = config.set(ANY_FILE_SYSTEM, true);
    if !cluster.takes_free_port() {
        let listener = ports::peer_address(&cluster.listener);
        config = config
            .set("listeners", format!("CONTROLLER://{listener}"))
            .set("advertised.listeners", format!("CONTROLLER://{own}"));
    }
    // The peer addresses in the log may all be outdated.
    if !cluster.first.peers.is_empty() {
        config = config.set(BOOTSTRAP, Vec::from_iter(cluster.addresses()).join(","));
    }
    // Later starts often lack the flag, so etcd's default must mean the same as none.
    match flags.text("initial-cluster-token") {
        "" | "etcd-cluster" => {}
        token => config = config.name(token),
    }
    let (mut config, mut peers) = peer_tls::configure(config, flags, dir, cluster)?;
    // The store already holds the same data, so keep the log's in-memory tail minimal.
    config = config.set("log.tail.bytes", 16 << 20);
    for setting in &flags.engine {
        // As in a properties file, a colon also works, because some tools truncate a variable's
        // value at `=`.
        let (key, value) = setting
            .split_once(['=', ':'])
            .ok_or("--quorate needs KEY=VALUE")?;
        if key.trim() == "quorate.plaintext.peers" && !value.trim().eq_ignore_ascii_case("false") {
            peers.need_certificate = false;
        }
        config = config.set(key, value);
    }
    Ok(Setup { config, peers })
}

pub fn start(
    dir: &Path,
    layout: Layout,
    cluster: &Cluster,
    Setup { mut config, peers }: Setup,
    machine: Machine,
) -> Result<Node<Machine>, Box<dyn Error>> {
    let files = layout.files(dir);
    config = config.set("node.id", cluster.id);
    if layout == Layout::Nested {
        config = config.set("metadata.log.dir", std::path::absolute(&files)?.display());
    }
    let backup = dir.join(directory::BACKUP);
    config = match (cluster.is_first_start, backup.exists()) {
        (true, true) => config.restore_if_empty(backup),
        (true, false) => config.format_if_empty(),
        (false, _) => config,
    };
    layout.create(dir)?;
    problems::note_empty_start(dir, &files, cluster)?;
    let node =
        Node::start(config, machine).map_err(|error| with_etcd_flag_names(&error.to_string()))?;
    peers.save_certificate();
    if cluster.is_first_start {
        directory::record_first_start(dir, &files, &cluster.first)?;
    } else if cluster.first.is_removed {
        directory::update(&files, |first| first.is_removed = false)?;
    }
    // The file is usually absent, and is never read once the flags are stored.
    let _ = std::fs::remove_file(dir.join(directory::INITIAL_MEMBERS));
    Ok(node)
}

/// Replaces the engine's setting names in an error message with the corresponding etcd flags.
fn with_etcd_flag_names(message: &str) -> String {
    let message = message.replace(DAMAGE_ADVICE, &format!("{DAMAGE_ADVICE}. {MIXED_COPY}"));
    let message = message.replace("Config::format_if_empty", "an empty directory");
    let message = message.replace("`quorate recover` or Config::", "Config::");
    let message = message.replace("Config::recover_alone", "--force-new-cluster");
    let message = message.replace("Config::assume_stopped", "--assume-stopped");
    let parts = message.split(ANY_FILE_SYSTEM);
    let parts: Vec<_> = parts
        .map(|part| part.replace("log.dirs", "--data-dir"))
        .collect();
    parts.join(&format!("--quorate {ANY_FILE_SYSTEM}"))
}
