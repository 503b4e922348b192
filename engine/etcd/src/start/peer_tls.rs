//! Translates the peer TLS flags into engine settings.

use super::cluster::ClusterConfig;
use super::flags::Flags;
use super::self_signed::SelfSignedCert;
use super::tls_flags;
use crate::tls::{self, Files};
use quorate_engine::Config;
use rustix::fs::{MemfdFlags, memfd_create};
use rustls::sign::CertifiedKey;
use std::error::Error;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The longest name that Linux allows for an in-memory file.
const MEMFD_NAME_BYTES_MAX: usize = 249;

const LOOPBACK_HOST: &str = "127.0.0.1";

pub type CertificateLoader = fn(&Files) -> Result<Arc<CertifiedKey>, String>;

#[derive(Default)]
pub struct PeerTls {
    /// Whether the peer port requires a client certificate.
    pub requires_client_cert: bool,
    self_signed_cert: Option<SelfSignedCert>,
    /// The files that the next start needs, each with the function that loads its certificate.
    pub certificate_files: Vec<(Files, CertificateLoader)>,
}

/// Validates the peer TLS flags and files, and applies them to `config`. Writes nothing to disk.
pub fn configure(
    mut config: Config,
    flags: &Flags,
    dir: &Path,
    cluster: &ClusterConfig,
) -> Result<(Config, PeerTls), Box<dyn Error>> {
    let mut peers = PeerTls::default();
    if let Some(secret) = flags.get::<PathBuf>("secret")? {
        if tls_flags::parse_tls_files(flags, "peer-", false).is_err() {
            return Err(
                "--secret provides the peer certificates. Remove the other flags for them".into(),
            );
        }
        peers.requires_client_cert = true;
        return Ok((config.secret(secret), peers));
    }
    let files = tls_flags::parse_tls_files(flags, "peer-", cluster.listen_peer_url.is_tls)?;
    let caller = client_certificate_files(flags, files.as_ref())?;
    if let Some(files) = &files
        && !has_peers(cluster)
        && let Some(fault) = certificate_fault(files, caller.as_ref())
    {
        tracing::warn!(
            "{fault}. This member has no peers, so it serves its clients with a temporary peer \
             certificate. Renew the certificate and restart the member before you add another"
        );
        peers.requires_client_cert = !files.authority.is_empty();
        let host = cluster.advertised_peer_url.host.trim_matches(['[', ']']);
        let config = with_temporary_certificate(config, host, peers.requires_client_cert)?;
        return Ok((config, peers));
    }
    if let Some(files) = files {
        files.load_certificate_rules()?;
        peers.requires_client_cert = !files.authority.is_empty();
        config = with_tls_settings(config, &files);
        if files.cert.is_empty() {
            let urls = [&cluster.listen_peer_url, &cluster.advertised_peer_url].into_iter();
            let own = SelfSignedCert::new(flags, dir, "peer", urls)?;
            config = config
                .set("ssl.keystore.certificate.chain", &own.cert)
                .set("ssl.keystore.key", &own.key)
                .set("quorate.ssl.server.verified", false);
            peers.self_signed_cert = Some(own);
        } else {
            let path = peers.combine_cert_and_key_in_memfd(files, Files::load_server_identity)?;
            config = config.set("ssl.keystore.location", path);
        }
    }
    if let Some(files) = caller {
        let path = peers.combine_cert_and_key_in_memfd(files, Files::load_client_identity)?;
        config = config.set("quorate.ssl.client.keystore.location", path);
    }
    if !peers.requires_client_cert && !flags.get_str("trusted-ca-file").is_empty() {
        if flags.get_str("listen-peer-urls").is_empty() && cluster.other_peer_urls.is_empty() {
            config = with_temporary_certificate(config, LOOPBACK_HOST, true)?;
            peers.requires_client_cert = true;
        } else {
            tracing::warn!(
                "any client can read all keys at {}, without a certificate. Use --secret, or \
                 https and --peer-trusted-ca-file",
                cluster.listen_peer_url
            );
        }
    }
    Ok((config, peers))
}

impl PeerTls {
    /// Saves the self-signed peer certificate, if there is one. Call this once the node has
    /// started.
    pub fn save_certificate(&self) {
        self.self_signed_cert.iter().for_each(SelfSignedCert::save);
    }

    /// Combines a certificate and its key into the single file that the engine expects, and returns
    /// its path. The file exists only in memory, and is updated when the originals change.
    fn combine_cert_and_key_in_memfd(
        &mut self,
        files: Files,
        check: CertificateLoader,
    ) -> Result<String, Box<dyn Error>> {
        // The engine's messages show this name.
        let name = if files.cert.len() <= MEMFD_NAME_BYTES_MAX {
            &files.cert
        } else {
            "the peer certificate"
        };
        let file = memfd_create(name, MemfdFlags::CLOEXEC).map_err(|error| {
            format!(
                "cannot keep the peer certificate in memory: {error}. If a seccomp profile \
                 applies, allow the system call memfd_create"
            )
        })?;
        let file = File::from(file);
        let path = move || format!("/proc/self/fd/{}", file.as_raw_fd());
        let joined = path();
        self.certificate_files.push((files.clone(), check));
        files.load_and_watch(move |files| {
            check(files)?;
            let mut parts = vec![tls::read_pem(&files.cert)?, tls::read_pem(&files.key)?];
            parts.dedup();
            fs::write(path(), parts.join("\n")).map_err(|error| format!("{}: {error}", path()))
        })?;
        Ok(joined)
    }
}

/// Returns the files of the separate client certificate for outgoing peer connections, if one is
/// configured.
fn client_certificate_files(
    flags: &Flags,
    own: Option<&Files>,
) -> Result<Option<Files>, &'static str> {
    match ["peer-client-cert-file", "peer-client-key-file"].map(|name| flags.get_str(name)) {
        ["", ""] => Ok(None),
        ["", _] | [_, ""] => {
            Err("--peer-client-cert-file and --peer-client-key-file need each other")
        }
        _ if own.is_none_or(|files| files.cert.is_empty()) => {
            Err("--peer-client-cert-file needs https peer URLs and --peer-cert-file")
        }
        [cert, key] => Ok(Some(Files {
            cert: cert.to_owned(),
            key: key.to_owned(),
            ..Files::default()
        })),
    }
}

/// Returns whether the flags or the data directory name any other member.
fn has_peers(cluster: &ClusterConfig) -> bool {
    let stored = &cluster.stored_flags;
    stored.joins || !stored.others.is_empty() || !cluster.other_peer_addresses().is_empty()
}

/// Returns why peers would refuse the member's certificate, or its separate `caller` certificate.
fn certificate_fault(own: &Files, caller: Option<&Files>) -> Option<String> {
    if own.cert.is_empty() {
        return None;
    }
    let is_own_used_as_client = caller.is_none() && !own.authority.is_empty();
    own.dates_or_usage_fault(true, is_own_used_as_client)
        .or_else(|| caller?.dates_or_usage_fault(false, true))
}

/// Gives the peer port a generated certificate whose key only this process has. With
/// `requires_client_cert`, nobody else can connect. This is only for a member without peers.
fn with_temporary_certificate(
    config: Config,
    host: &str,
    requires_client_cert: bool,
) -> Result<Config, rcgen::Error> {
    let own = rcgen::generate_simple_self_signed([LOOPBACK_HOST, host].map(str::to_owned))?;
    let config = config
        .set("listener.security.protocol.map", "CONTROLLER:SSL")
        .set("ssl.keystore.certificate.chain", own.cert.pem())
        .set("ssl.keystore.key", own.signing_key.serialize_pem())
        .set("ssl.truststore.certificates", own.cert.pem());
    Ok(if requires_client_cert {
        config.set("ssl.client.auth", "required")
    } else {
        config
    })
}

/// Enables peer TLS in `config`, with all settings except this member's own certificate.
fn with_tls_settings(config: Config, files: &Files) -> Config {
    let versions = files.versions.iter().map(|one| match one.version {
        rustls::ProtocolVersion::TLSv1_2 => "TLSv1.2",
        _ => "TLSv1.3",
    });
    let suites = files
        .cipher_suites
        .iter()
        .filter_map(|one| one.suite().as_str());
    let client_auth = if files.authority.is_empty() {
        ""
    } else {
        "required"
    };
    [
        ("listener.security.protocol.map", "CONTROLLER:SSL"),
        ("ssl.enabled.protocols", &Vec::from_iter(versions).join(",")),
        ("ssl.truststore.location", &files.authority),
        ("ssl.client.auth", client_auth),
        (
            "quorate.ssl.cipher.suites",
            &Vec::from_iter(suites).join(","),
        ),
        ("quorate.ssl.crl.location", &files.crl_file),
        (
            "quorate.ssl.allowed.common.names",
            &files.allowed_common_names.join(","),
        ),
        (
            "quorate.ssl.allowed.host.names",
            &files.allowed_host_names.join(","),
        ),
    ]
    .into_iter()
    .filter(|(_, value)| !value.is_empty())
    .fold(config, |config, (key, value)| config.set(key, value))
}
