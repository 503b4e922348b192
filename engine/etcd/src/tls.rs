//! Maps etcd's separate PEM files to the engine's loader, reload schedule and verifier.

use quorate_engine::CertificateRules;
use quorate_engine::internal::decode_pem;
use quorate_engine::internal::tls_parts::{
    FileReader, ReloadSchedule, certified_key, expiry_warnings, parse_certificates_lenient,
    parse_private_key, server_chain_verifier,
};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::CertificateDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, SupportedCipherSuite, SupportedProtocolVersion};
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use x509_parser::extensions::ExtendedKeyUsage;

const RELOAD_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// TLS file paths and restrictions for a listener or client. An empty field means that the setting
/// is absent.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Files {
    pub cert: String,
    pub key: String,
    /// The path of the trusted CA file. If set, the remote side must present a certificate signed
    /// by that CA.
    pub authority: String,
    /// The path of the certificate revocation list.
    pub crl_file: String,
    pub allowed_common_names: Vec<String>,
    pub allowed_host_names: Vec<String>,
    pub versions: Vec<&'static SupportedProtocolVersion>,
    /// The allowed TLS 1.2 cipher suites, or empty to allow the defaults.
    pub cipher_suites: Vec<SupportedCipherSuite>,
}

pub fn read(path: &str) -> Result<Vec<u8>, String> {
    fs::read(path).map_err(|error| format!("cannot read {path}: {error}"))
}

/// Returns the text of a PEM file.
pub fn read_pem(path: &str) -> Result<String, String> {
    let bytes = FileReader::default().bytes(Path::new(path));
    decode_pem(&bytes.map_err(|error| error.to_string())?)
        .map_err(|error| format!("{path}:{}: {error}", error.line()))
}

fn load_certificates(path: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    parse_certificates_lenient(&read_pem(path)?)
        .ok()
        .filter(|all| !all.is_empty())
        .ok_or_else(|| format!("{path} has no complete certificate in PEM format"))
}

impl Files {
    fn load_certified_key(
        &self,
        chain: Vec<CertificateDer<'static>>,
    ) -> Result<Arc<CertifiedKey>, String> {
        let key = parse_private_key(&read_pem(&self.key)?, None)
            .map_err(|_| format!("{} has no unencrypted private key in PEM format", self.key))?;
        certified_key(chain, key)
            .map_err(|error| format!("cannot use {} with {}: {error}", self.cert, self.key))
    }

    /// Loads the certificates of the CA file, or those of the system if no file is set. As in Go,
    /// malformed certificates are skipped.
    pub(crate) fn load_trusted_cas(&self) -> Result<Vec<CertificateDer<'static>>, String> {
        let mut trusted = match &*self.authority {
            "" => rustls_native_certs::load_native_certs().certs,
            path => load_certificates(path)?,
        };
        trusted.retain(|der| RootCertStore::empty().add(der.clone()).is_ok());
        if trusted.is_empty() && !self.authority.is_empty() {
            return Err(format!("{} has no usable certificate", self.authority));
        }
        Ok(trusted)
    }

    pub fn load_root_store(&self) -> Result<RootCertStore, String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(self.load_trusted_cas()?);
        Ok(roots)
    }

    /// Loads the server certificate and key. Fails if the certificate has expired or is not valid
    /// for server authentication.
    pub fn load_server_identity(&self) -> Result<Arc<CertifiedKey>, String> {
        self.load_identity_for_usage("serverAuth", |usage| usage.server_auth)
    }

    /// Loads the client certificate and key. Fails if the certificate has expired or is not valid
    /// for client authentication.
    pub fn load_client_identity(&self) -> Result<Arc<CertifiedKey>, String> {
        self.load_identity_for_usage("clientAuth", |usage| usage.client_auth)
    }

    /// Returns why peers would refuse the certificate now, if its dates or its usages are the
    /// cause. Other faults are left to the functions that load it.
    pub(crate) fn dates_or_usage_fault(&self, as_server: bool, as_client: bool) -> Option<String> {
        let path = &self.cert;
        let chain = load_certificates(path).ok()?;
        let (_, own) = x509_parser::parse_x509_certificate(&chain[0]).ok()?;
        let dates = own.validity();
        if !dates.is_valid() {
            let (from, to) = (dates.not_before, dates.not_after);
            return Some(format!("{path} is valid only from {from} to {to}"));
        }
        let usage = own.extended_key_usage().ok()??.value;
        let lacks_usage = (as_server && !usage.server_auth) || (as_client && !usage.client_auth);
        (lacks_usage && !usage.any)
            .then(|| format!("{path} lacks the usage serverAuth or clientAuth"))
    }

    fn load_identity_for_usage(
        &self,
        purpose: &str,
        allows: fn(&ExtendedKeyUsage<'_>) -> bool,
    ) -> Result<Arc<CertifiedKey>, String> {
        let chain = load_certificates(&self.cert)?;
        let path = &self.cert;
        let (_, own) = x509_parser::parse_x509_certificate(&chain[0])
            .map_err(|error| format!("{path}: {error}"))?;
        let end = own.validity().not_after;
        let usage = own.extended_key_usage().ok().flatten();
        if end < x509_parser::time::ASN1Time::now() {
            return Err(format!("{path} has expired on {end}. Renew it"));
        }
        if usage.is_some_and(|usage| !allows(usage.value) && !usage.value.any) {
            return Err(format!(
                "{path} lacks the usage {purpose}. Reissue the certificate with that usage"
            ));
        }
        self.load_certified_key(chain)
    }

    /// Loads the revocation list and combines it with the allowed certificate names.
    pub fn load_certificate_rules(&self) -> Result<CertificateRules, String> {
        let (common_names, host_names) = (&self.allowed_common_names, &self.allowed_host_names);
        // The names are checked first, so that the file is not blamed for their errors.
        let rules = CertificateRules::new(None, common_names, host_names)?;
        match &*self.crl_file {
            "" => Ok(rules),
            path => CertificateRules::new(Some(&read(path)?), common_names, host_names)
                .map_err(|error| format!("cannot use {path}: {error}")),
        }
    }

    pub fn client_config(&self) -> Result<ClientConfig, String> {
        let verifier =
            server_chain_verifier(self.load_trusted_cas()?).map_err(|error| error.to_string())?;
        let builder = ClientConfig::builder_with_provider(default_provider().into())
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let mut config = match &*self.cert {
            "" => builder.with_no_client_auth(),
            path => {
                let identity =
                    SingleCertAndKey::from(self.load_certified_key(load_certificates(path)?)?);
                builder.with_client_cert_resolver(Arc::new(identity))
            }
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(config)
    }

    /// Checks that the configured TLS files exist and are usable.
    pub fn check(&self) -> Result<(), String> {
        if !self.cert.is_empty() {
            self.load_server_identity()?;
        }
        if !self.authority.is_empty() {
            read(&self.authority)?;
        }
        self.load_certificate_rules().map(drop)
    }

    /// Calls `load` immediately, and again from a background thread whenever the TLS files change.
    /// The thread also warns of certificates that expire soon.
    pub fn load_and_watch(
        self,
        mut load: impl FnMut(&Self) -> Result<(), String> + Send + 'static,
    ) -> Result<(), String> {
        let reader = FileReader::default();
        for path in [&self.cert, &self.key, &self.authority, &self.crl_file] {
            // The reader also watches a file that it cannot read. `load` reports that error.
            let _ = reader.bytes(Path::new(path));
        }
        let mut loaded = reader.contents();
        let mut schedule = ReloadSchedule::default();
        load(&self)?;
        std::thread::spawn(move || {
            loop {
                if schedule.poll_expiry_warning_due() {
                    self.warn_of_expiry();
                }
                std::thread::sleep(RELOAD_POLL_INTERVAL);
                let has_changed = schedule.poll_for_file_changes(&loaded);
                if has_changed || schedule.is_retry_due() {
                    loaded = loaded.again();
                    let result = load(&self);
                    schedule.record_reload_result(result.is_ok());
                    if has_changed && let Err(error) = result {
                        tracing::warn!("{error}. The previously loaded contents stay in use");
                    }
                }
            }
        });
        Ok(())
    }

    fn warn_of_expiry(&self) {
        for path in [&self.cert, &self.authority] {
            for warning in expiry_warnings(&load_certificates(path).unwrap_or_default()) {
                tracing::warn!("{path}: {warning}");
            }
        }
    }
}
