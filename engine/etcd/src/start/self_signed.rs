//! Self-signed certificates for `--auto-tls` and `--peer-auto-tls`, stored at the same paths as in
//! etcd.

use super::directory;
use super::flags::Flags;
use crate::url::Url;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use std::collections::BTreeSet;
use std::fs::Permissions;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use x509_parser::time::ASN1Time;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// The maximum certificate validity in years, which keeps the expiry year within X.509's four
/// digits.
const VALIDITY_YEARS_MAX: u32 = 5000;

pub struct SelfSignedCert {
    /// The PEM-encoded certificate.
    pub cert: String,
    pub key: String,
    pub certified_key: Arc<CertifiedKey>,
    dir: PathBuf,
    is_newly_generated: bool,
}

impl SelfSignedCert {
    /// Loads the stored certificate if it is still valid, or generates one for `urls`. `side` is
    /// `client` or `peer`.
    ///
    /// Nothing is written yet, because an invalid flag may still abort startup.
    pub fn new<'a>(
        flags: &Flags,
        data_dir: &Path,
        side: &str,
        urls: impl Iterator<Item = &'a Url>,
    ) -> Result<Self, String> {
        let years = flags.get("self-signed-cert-validity")?.unwrap_or(1_u32);
        let dir = data_dir.join("fixtures").join(side);
        // Clients may have pinned the certificate, so an unreadable one is not replaced.
        let read = |name| directory::read_file_if_exists(&dir.join(name));
        let stored = read("cert.pem")?.zip(read("key.pem")?);
        if let Some(stored) = stored.and_then(|pair| Self::from_pem_if_valid(pair, &dir, false)) {
            return Ok(stored);
        }
        let failed = |cause| {
            format!(
                "cannot generate a certificate for {}: {cause}",
                dir.display()
            )
        };
        let pair = generate(urls, years.clamp(1, VALIDITY_YEARS_MAX));
        let pair = pair.map_err(|error| failed(error.to_string()))?;
        Self::from_pem_if_valid(pair, &dir, true)
            .ok_or_else(|| failed("check the clock".to_owned()))
    }

    fn from_pem_if_valid(
        (cert, key): (String, String),
        dir: &Path,
        is_newly_generated: bool,
    ) -> Option<Self> {
        let der = CertificateDer::from_pem_slice(cert.as_bytes()).ok()?;
        let (_, details) = x509_parser::parse_x509_certificate(&der).ok()?;
        if !details.validity().is_valid() {
            return None;
        }
        let private = PrivateKeyDer::from_pem_slice(key.as_bytes()).ok()?;
        let identity = CertifiedKey::from_der(vec![der.clone()], private, &default_provider());
        Some(Self {
            cert,
            key,
            certified_key: identity.ok()?.into(),
            dir: dir.to_owned(),
            is_newly_generated,
        })
    }

    /// Writes a newly generated certificate and key to disk. A failure is only logged, so that a
    /// member with a full disk still starts.
    pub fn save(&self) {
        let write = |name, text: &str, mode| {
            directory::write_atomically(&self.dir.join(name), |mut file| {
                file.set_permissions(Permissions::from_mode(mode))?;
                file.write_all(text.as_bytes())
            })
        };
        let write_all = || {
            directory::create_private_dir(&self.dir)?;
            write("key.pem", &self.key, 0o600)?;
            write("cert.pem", &self.cert, 0o644)
        };
        match self.is_newly_generated.then(write_all) {
            None => {}
            Some(Ok(())) => {
                tracing::info!(
                    "generated a self-signed certificate in {}",
                    self.dir.display()
                );
            }
            Some(Err(error)) => {
                tracing::warn!("{error}. A new certificate will be generated at the next start")
            }
        }
    }
}

/// Generates a self-signed certificate for `urls`, and returns it with its private key, both in
/// PEM.
fn generate<'a>(
    urls: impl Iterator<Item = &'a Url>,
    years: u32,
) -> Result<(String, String), rcgen::Error> {
    let hosts = urls.map(|url| url.wildcard_to_loopback().host.replace(['[', ']'], ""));
    let mut params = CertificateParams::new(Vec::from_iter(BTreeSet::from_iter(hosts)))?;
    params.distinguished_name = DistinguishedName::new();
    (params.distinguished_name).push(DnType::OrganizationName, "etcd");
    let now = ASN1Time::now().to_datetime();
    // Backdate the certificate to tolerate clock skew.
    (params.not_before, params.not_after) = (now - DAY, now + DAY * 365 * years);
    let key = KeyPair::generate()?;
    Ok((params.self_signed(&key)?.pem(), key.serialize_pem()))
}
