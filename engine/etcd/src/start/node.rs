//! Configures and starts the `quorate-engine` node.

use super::cluster::ClusterConfig;
use super::engine_errors::describe_with_etcd_flags;
use super::flags::Flags;
use super::{directory, layout, peer_tls, ports, problems};
use crate::state::machine::EtcdStateMachine;
use quorate_engine::internal::{BackupWriter, is_insecure_by_variable};
use quorate_engine::{Config, Node};
use std::error::Error;
use std::path::Path;
use std::sync::Arc;

pub const BOOTSTRAP_SERVERS_SETTING: &str = "controller.quorum.bootstrap.servers";
const ANY_FILE_SYSTEM_SETTING: &str = "log.dirs.any.file.system";

/// The engine configuration and peer TLS state, before deciding whether to format or restore an
/// empty data directory.
pub struct EngineSetup {
    pub config: Config,
    pub peer_tls: peer_tls::PeerTls,
    /// Whether the peer port may stay open although authentication is on.
    pub is_insecure: bool,
}

pub fn configure(
    flags: &Flags,
    dir: &Path,
    cluster: &ClusterConfig,
) -> Result<EngineSetup, Box<dyn Error>> {
    let own = cluster.advertised_peer_url.address();
    let joins = cluster.stored_flags.joins;
    let backup = dir.join(directory::RESTORE_BACKUP_FILE);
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
        _ if cluster.has_ephemeral_peer_port() => {
            let own = cluster.listen_peer_url.wildcard_to_loopback().address();
            Config::new(dir, cluster.node_id, &format!("{}@{own}", cluster.node_id))
        }
        true => Config::join(dir, cluster.node_id, &own, &listed),
        false => Config::new(dir, cluster.node_id, &listed),
    };
    // Like etcd, accept any file system, and start with an open peer port.
    let mut config = config.set(ANY_FILE_SYSTEM_SETTING, true).insecure();
    if !cluster.has_ephemeral_peer_port() {
        let listener = ports::peer_listen_address(&cluster.listen_peer_url);
        config = config
            .set("listeners", format!("CONTROLLER://{listener}"))
            .set("advertised.listeners", format!("CONTROLLER://{own}"));
    }
    // The peer addresses in the log may all be outdated.
    if !cluster.stored_flags.peers.is_empty() {
        config = config.set(
            BOOTSTRAP_SERVERS_SETTING,
            Vec::from_iter(cluster.other_peer_addresses()).join(","),
        );
    }
    // Later starts often lack the flag, so etcd's default must mean the same as none.
    match flags.get_str("initial-cluster-token") {
        "" | "etcd-cluster" => {}
        token => config = config.name(token),
    }
    let (mut config, mut peers) = peer_tls::configure(config, flags, dir, cluster)?;
    // The store already holds the same data, so keep the log's in-memory tail minimal.
    config = config.set("log.tail.bytes", 16 << 20);
    for setting in &flags.engine_settings {
        // As in a properties file, a colon also works, because some tools truncate a variable's
        // value at `=`.
        let (key, value) = setting
            .split_once(['=', ':'])
            .ok_or("--quorate needs KEY=VALUE")?;
        if key.trim() == "quorate.plaintext.peers" && !value.trim().eq_ignore_ascii_case("false") {
            peers.requires_client_cert = false;
        }
        if let Some(flag) = ["secret", "insecure"]
            .iter()
            .find(|flag| key.trim().starts_with(&format!("quorate.{flag}")))
        {
            return Err(format!("--quorate cannot set {key}. Use --{flag}").into());
        }
        config = config.set(key, value);
    }
    Ok(EngineSetup {
        config,
        peer_tls: peers,
        is_insecure: flags
            .get_bool("insecure")?
            .unwrap_or_else(is_insecure_by_variable),
    })
}

pub fn start(
    dir: &Path,
    cluster: &ClusterConfig,
    EngineSetup {
        mut config,
        peer_tls,
        ..
    }: EngineSetup,
    archive: Option<&Arc<BackupWriter>>,
    machine: EtcdStateMachine,
) -> Result<Node<EtcdStateMachine>, Box<dyn Error>> {
    let files = layout::engine_dir(dir);
    config = config
        .set("node.id", cluster.node_id)
        .set("metadata.log.dir", std::path::absolute(&files)?.display());
    let backup = dir.join(directory::RESTORE_BACKUP_FILE);
    if archive.is_some() && cluster.is_first_start && cluster.stored_flags.joins {
        tracing::warn!(
            "--from-archive has no effect, because this member joins an existing cluster"
        );
    }
    let archive = archive.filter(|_| !cluster.stored_flags.joins);
    config = match (cluster.is_first_start, backup.exists(), archive) {
        (true, true, _) => config.restore_if_empty(backup),
        (_, _, Some(write)) => config.restore_on_demand(Arc::clone(write)),
        (true, false, None) => config.format_if_empty(),
        (false, _, None) => config,
    };
    layout::create_member_dir(dir)?;
    if archive.is_none() {
        problems::record_empty_bootstrap(dir, &files, cluster)?;
    }
    let node = Node::start_with_typed_error(config, machine).map_err(describe_with_etcd_flags)?;
    peer_tls.save_certificate();
    if cluster.is_first_start {
        directory::record_first_start(dir, &files, &cluster.stored_flags)?;
    } else if cluster.stored_flags.is_removed {
        directory::update_stored_flags(&files, |first| first.is_removed = false)?;
    }
    // The file is usually absent, and is never read once the flags are stored.
    let _ = std::fs::remove_file(dir.join(directory::INITIAL_MEMBERS_FILE));
    Ok(node)
}
