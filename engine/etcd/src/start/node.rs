//! Starts the node of the engine.

use super::cluster::Cluster;
use super::flags::Flags;
use super::{directory, settings};
use crate::state::machine::Machine;
use crate::tls::{self, Files};
use quorate_engine::{Config, Node};
use rustix::fs::{MemfdFlags, memfd_create};
use std::error::Error;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::path::Path;

const ANY_FILE_SYSTEM: &str = "log.dirs.any.file.system";

/// The configuration without the choice for an empty directory.
pub struct Setup {
    pub config: Config,
    /// The file in memory that has the peer certificate.
    key_store: Option<String>,
    pub needs_certificates: bool,
}

pub fn configure(flags: &Flags, dir: &Path, cluster: &Cluster) -> Result<Setup, Box<dyn Error>> {
    let (own, joins) = (cluster.advertised.address(), cluster.first.joins);
    let listed = cluster.listed();
    let config = match joins {
        _ if cluster.takes_free_port() => {
            let own = cluster.listener.reachable().address();
            Config::new(dir, cluster.id, &format!("{}@{own}", cluster.id))
        }
        true => Config::join(dir, cluster.id, &own, &listed),
        false => Config::new(dir, cluster.id, &listed),
    };
    // etcd starts on each file system.
    let mut config = config.set(ANY_FILE_SYSTEM, true);
    if !cluster.takes_free_port() {
        let listener = cluster.listener.address();
        config = config
            .set("listeners", format!("CONTROLLER://{listener}"))
            .set("advertised.listeners", format!("CONTROLLER://{own}"));
    }
    // Later starts often lack the flag, so etcd's default must mean the same as none.
    match flags.text("initial-cluster-token") {
        "" | "etcd-cluster" => {}
        token => config = config.name(token),
    }
    let mut key_store = None;
    if let Some(files) = settings::tls_files(flags, "peer-", cluster.listener.is_tls)? {
        config = with_tls(
            config,
            &files,
            key_store.insert(join_in_memory(files.clone())?),
        );
    }
    let mut needs_certificates = !flags.text("peer-trusted-ca-file").is_empty();
    if !needs_certificates && !flags.text("trusted-ca-file").is_empty() {
        match flags.text("listen-peer-urls").is_empty() && cluster.others.is_empty() {
            true => (config, needs_certificates) = (closed_to_others(config)?, true),
            false => tracing::warn!(
                "any client can read all keys at {}, without a certificate. Use https and \
                 --peer-trusted-ca-file",
                cluster.listener
            ),
        }
    }
    // The store has the same bytes again, so the log keeps the least in memory.
    config = config.set("log.tail.bytes", 16 << 20);
    for setting in &flags.engine {
        let (key, value) = setting.split_once('=').ok_or("--quorate needs KEY=VALUE")?;
        config = config.set(key, value);
    }
    if flags.switch("force-new-cluster")? == Some(true) {
        config = config.recover_alone();
    }
    Ok(Setup {
        config,
        key_store,
        needs_certificates,
    })
}

pub fn start(
    flags: &Flags,
    dir: &Path,
    cluster: &Cluster,
    Setup {
        mut config,
        key_store,
        ..
    }: Setup,
    machine: Machine,
) -> Result<Node<Machine>, Box<dyn Error>> {
    let (backup, joins) = (dir.join(directory::BACKUP), cluster.first.joins);
    config = config.set("node.id", cluster.id);
    config = match (cluster.is_first_start, backup.exists()) {
        (true, false) => config.format_if_empty(),
        (false, false) => config,
        (true, true) if !joins => config.restore_if_empty(backup),
        (_, true) => {
            return Err(format!(
                "{} needs an empty directory and --initial-cluster-state=new",
                backup.display()
            )
            .into());
        }
    };
    directory::create(dir)?;
    let node = Node::start(config, machine).map_err(|error| {
        let text = in_words_of_etcd(&error.to_string());
        key_store.map_or(text.clone(), |path| {
            text.replace(&path, flags.text("peer-cert-file"))
        })
    })?;
    if cluster.is_first_start {
        directory::note_start(dir, &cluster.first)?;
    } else if cluster.first.is_removed {
        directory::update(dir, |first| first.is_removed = false)?;
    }
    Ok(node)
}

/// Names etcd's flags where a message of the engine names its own settings.
fn in_words_of_etcd(message: &str) -> String {
    let message = message.replace("Config::format_if_empty", "an empty directory");
    let message = message.replace("Config::recover_alone", "--force-new-cluster");
    let parts = message.split(ANY_FILE_SYSTEM);
    let parts: Vec<_> = parts
        .map(|part| part.replace("log.dirs", "--data-dir"))
        .collect();
    parts.join(&format!("--quorate {ANY_FILE_SYSTEM}"))
}

/// The operator wants certificates, and has asked for no peers. Only this process has the key.
fn closed_to_others(config: Config) -> Result<Config, rcgen::Error> {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
    Ok(config
        .set("listener.security.protocol.map", "CONTROLLER:SSL")
        .set("ssl.client.auth", "required")
        .set("ssl.keystore.certificate.chain", own.cert.pem())
        .set("ssl.keystore.key", own.signing_key.serialize_pem())
        .set("ssl.truststore.certificates", own.cert.pem()))
}

fn with_tls(config: Config, files: &Files, key_store: &str) -> Config {
    let versions: Vec<_> = files
        .versions
        .iter()
        .map(|one| {
            if *one == &rustls::version::TLS12 {
                "TLSv1.2"
            } else {
                "TLSv1.3"
            }
        })
        .collect();
    let config = config
        .set("listener.security.protocol.map", "CONTROLLER:SSL")
        .set("ssl.keystore.location", key_store)
        .set("ssl.enabled.protocols", versions.join(","));
    match &*files.authority {
        "" => config,
        path => config
            .set("ssl.truststore.location", path)
            .set("ssl.client.auth", "required"),
    }
}

/// The engine follows one file with certificate and key. This one never reaches a disk.
fn join_in_memory(files: Files) -> Result<String, Box<dyn Error>> {
    let file = File::from(memfd_create("peer certificate", MemfdFlags::CLOEXEC)?);
    let path = move || format!("/proc/self/fd/{}", file.as_raw_fd());
    let joined = path();
    files.follow(move |files| {
        files.identity()?;
        let mut parts = vec![tls::read(&files.cert)?, tls::read(&files.key)?];
        parts.dedup();
        fs::write(path(), parts.join(&b'\n')).map_err(|error| format!("{}: {error}", path()))
    })?;
    Ok(joined)
}
