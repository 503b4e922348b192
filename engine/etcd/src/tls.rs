//! Loads and reloads TLS certificates and keys from the PEM files that etcd uses.

use quorate_engine::{CertificateRules, server_chain_verifier};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, RootCertStore, SupportedCipherSuite, SupportedProtocolVersion};
use std::fs;
use std::sync::Arc;
use x509_parser::extensions::ExtendedKeyUsage;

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
    pub revoked: String,
    pub allowed_common_names: Vec<String>,
    pub allowed_host_names: Vec<String>,
    pub versions: Vec<&'static SupportedProtocolVersion>,
    /// The allowed TLS 1.2 cipher suites, or empty to allow the defaults.
    pub suites: Vec<SupportedCipherSuite>,
}

pub fn read(path: &str) -> Result<Vec<u8>, String> {
    let bytes = fs::read(path).map_err(|error| format!("cannot read {path}: {error}"))?;
    Ok(bytes
        .strip_prefix("\u{feff}".as_bytes())
        .unwrap_or(&bytes)
        .to_vec())
}

fn certificates(path: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(path)?).collect();
    all.ok()
        .filter(|all| !all.is_empty())
        .ok_or_else(|| format!("{path} has no whole certificate in PEM"))
}

impl Files {
    fn private_key(&self) -> Result<PrivateKeyDer<'static>, String> {
        PrivateKeyDer::from_pem_slice(&read(&self.key)?)
            .map_err(|_| format!("{} has no unencrypted private key in PEM", self.key))
    }

    /// Loads the certificates of the CA file, or those of the system if no file is set. As in Go,
    /// malformed certificates are skipped.
    pub(crate) fn trusted(&self) -> Result<Vec<CertificateDer<'static>>, String> {
        let mut trusted = match &*self.authority {
            "" => rustls_native_certs::load_native_certs().certs,
            path => certificates(path)?,
        };
        trusted.retain(|der| RootCertStore::empty().add(der.clone()).is_ok());
        if trusted.is_empty() && !self.authority.is_empty() {
            return Err(format!("{} has no usable certificate", self.authority));
        }
        Ok(trusted)
    }

    pub fn roots(&self) -> Result<RootCertStore, String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(self.trusted()?);
        Ok(roots)
    }

    fn key_error(&self, error: rustls::Error) -> String {
        format!("cannot use {} with {}: {error}", self.cert, self.key)
    }

    /// Loads the server certificate and key. Fails if the certificate has expired or is not valid
    /// for server authentication.
    pub fn identity(&self) -> Result<Arc<CertifiedKey>, String> {
        self.identity_for("serverAuth", |usage| usage.server_auth)
    }

    /// Loads the client certificate and key. Fails if the certificate has expired or is not valid
    /// for client authentication.
    pub fn client_identity(&self) -> Result<Arc<CertifiedKey>, String> {
        self.identity_for("clientAuth", |usage| usage.client_auth)
    }

    fn identity_for(
        &self,
        purpose: &str,
        allows: fn(&ExtendedKeyUsage<'_>) -> bool,
    ) -> Result<Arc<CertifiedKey>, String> {
        let (chain, path) = (certificates(&self.cert)?, &self.cert);
        let (_, own) = x509_parser::parse_x509_certificate(&chain[0])
            .map_err(|error| format!("{path}: {error}"))?;
        let (end, usage) = (
            own.validity().not_after,
            own.extended_key_usage().ok().flatten(),
        );
        if end < x509_parser::time::ASN1Time::now() {
            return Err(format!("{path} has expired on {end}. Renew it"));
        }
        if usage.is_some_and(|usage| !allows(usage.value) && !usage.value.any) {
            return Err(format!("{path} lacks the usage {purpose}. Make it again"));
        }
        CertifiedKey::from_der(chain, self.private_key()?, &default_provider())
            .map(Arc::new)
            .map_err(|error| self.key_error(error))
    }

    /// Loads the revocation list and combines it with the allowed certificate names.
    pub fn rules(&self) -> Result<CertificateRules, String> {
        let list = (!self.revoked.is_empty()).then(|| read(&self.revoked));
        CertificateRules::new(
            list.transpose()?.as_deref(),
            &self.allowed_common_names,
            &self.allowed_host_names,
        )
        .map_err(|error| match &*self.revoked {
            "" => error,
            path => format!("cannot use {path}: {error}"),
        })
    }

    pub fn for_client(&self) -> Result<ClientConfig, String> {
        let verifier = server_chain_verifier(self.trusted()?).map_err(|error| error.to_string())?;
        let builder = ClientConfig::builder_with_provider(default_provider().into())
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let mut config = match &*self.cert {
            "" => builder.with_no_client_auth(),
            path => builder
                .with_client_auth_cert(certificates(path)?, self.private_key()?)
                .map_err(|error| self.key_error(error))?,
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(config)
    }

    /// Checks that the configured TLS files exist and are usable.
    pub fn check(&self) -> Result<(), String> {
        if !self.cert.is_empty() {
            self.identity()?;
        }
        if !self.authority.is_empty() {
            read(&self.authority)?;
        }
        self.rules().map(drop)
    }

    /// Calls `load` immediately, and again from a background thread whenever the TLS files change.
    pub fn follow(
        self,
        mut load: impl FnMut(&Self) -> Result<(), String> + Send + 'static,
    ) -> Result<(), String> {
        let contents = |files: &Self| {
            [&files.cert, &files.key, &files.authority, &files.revoked].map(|path| read(path))
        };
        let mut known = contents(&self);
        load(&self)?;
        std::thread::spawn(move || {
            loop {
                std::thread::sleep(std::time::Duration::from_secs(1));
                if std::mem::replace(&mut known, contents(&self)) != known
                    && let Err(error) = load(&self)
                {
                    tracing::warn!("{error}. Its earlier contents stay in use");
                }
            }
        });
        Ok(())
    }
}
