//! Builds rustls configurations for listeners and clients.

pub(crate) mod certificate;
mod chains;
pub(crate) mod channel;
mod constraints;
mod encrypted_key;
mod failures;
mod masked;
pub(crate) mod own_chain;
pub(crate) mod pem;
mod refusal;
pub(crate) mod reload;
pub(crate) mod rules;
pub(crate) mod stores;
pub(crate) mod trust;
mod verifier;
mod well_formed;

use crate::SecurityError;
use crate::tls::chains::TrustStore;
use crate::tls::masked::MaskedCertificate;
use crate::tls::refusal::CertificateRejection;
use crate::tls::rules::CertificateRules;
use crate::tls::stores::{ClientAuth, Identity, TlsSettings};
use crate::tls::trust::{ClientTlsConfig, Fingerprint, ListenerTlsConfig};
use crate::tls::verifier::{AcceptAnyServerVerifier, ClientVerifier, ServerVerifier};
use failures::WRONG_KEY_USAGE_MESSAGE;
pub(crate) use failures::describe_tls_error;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, ClientConnection, Connection, Error, ServerConfig,
    ServerConnection, SupportedCipherSuite, SupportedProtocolVersion,
};
use std::sync::Arc;

fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

/// Also seeds the provider's random numbers. That takes 45 ms if AWS-LC was built with its jitter
/// source, and the first handshake would spend them on a node's event loop.
fn crypto_provider_with_suites(suites: &[SupportedCipherSuite]) -> Arc<CryptoProvider> {
    // A handshake reports it if there are no random numbers.
    let _ = crypto_provider().secure_random.fill(&mut [0]);
    Arc::new(CryptoProvider {
        cipher_suites: suites.to_vec(),
        ..aws_lc_rs::default_provider()
    })
}

fn build_trust_store(trusted: Vec<CertificateDer<'static>>) -> Result<TrustStore, SecurityError> {
    TrustStore::new(trusted, crypto_provider().signature_verification_algorithms)
}

/// Returns a verifier of client certificates. With `requires_client_certificate`, each client needs
/// one.
///
/// # Errors
/// Fails if a certificate in `trusted` is malformed.
pub fn client_chain_verifier(
    trusted: Vec<CertificateDer<'static>>,
    certificate_rules: CertificateRules,
    requires_client_certificate: bool,
) -> Result<Arc<dyn ClientCertVerifier>, SecurityError> {
    let trusted = build_trust_store(trusted)?;
    Ok(Arc::new(ClientVerifier {
        requires_client_certificate,
        trusted_subjects: trusted.subjects(),
        trust_store: trusted,
        certificate_rules,
    }))
}

/// Returns a verifier of servers and their host names, for the client in `quorate-etcd`.
///
/// # Errors
/// Fails if a certificate in `trusted` is malformed.
pub fn server_chain_verifier(
    trusted: Vec<CertificateDer<'static>>,
) -> Result<Arc<dyn ServerCertVerifier>, SecurityError> {
    Ok(Arc::new(ServerVerifier {
        trust_store: build_trust_store(trusted)?,
        verifies_host_name: true,
        allows_common_name_as_host: false,
        certificate_rules: CertificateRules::default(),
    }))
}

fn certified_key_from_identity(identity: Identity) -> Result<Arc<CertifiedKey>, SecurityError> {
    certified_key(identity.chain, identity.key)
}

/// Pairs a certificate chain with its private key.
///
/// # Errors
/// Fails if the key is unusable, or does not belong to the first certificate.
pub fn certified_key(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<CertifiedKey>, SecurityError> {
    let own = chain
        .first()
        .ok_or_else(|| SecurityError::new("there is no certificate"))?;
    let subject = certificate::CertificateInfo::from_der(own)?.subject;
    let key = crypto_provider().key_provider.load_private_key(key);
    let key = key.map_err(|_| {
        SecurityError::new(
            "the private key is not RSA of 2048 to 8192 bits, P-256, P-384, P-521 or Ed25519. \
             Generate a new key and certificate: openssl req -newkey rsa:2048",
        )
    })?;
    match CertifiedKey::new(
        vec![MaskedCertificate::new(own).der_for_webpki],
        Arc::clone(&key),
    )
    .keys_match()
    {
        Ok(()) | Err(Error::InconsistentKeys(rustls::InconsistentKeys::Unknown)) => {
            Ok(Arc::new(CertifiedKey::new(chain, key)))
        }
        Err(error @ Error::InvalidCertificate(_)) => {
            Err(SecurityError::new(describe_tls_error(&error)).at(subject))
        }
        Err(_) => Err(SecurityError::new(format!(
            "the private key does not belong to the certificate of {subject}. The leaf certificate \
             must come first in the chain"
        ))),
    }
}

fn tls_setup_error(error: impl std::fmt::Display) -> SecurityError {
    SecurityError::new(format!("TLS cannot be set up: {error}"))
}

/// Builds the TLS configuration of a listener.
pub(crate) fn build_listener_config(
    stores: TlsSettings,
) -> Result<Arc<ListenerTlsConfig>, SecurityError> {
    let Some(identity) = stores.identity else {
        return Err(SecurityError::new(
            "an encrypted listener needs a certificate. Set ssl.keystore.location",
        ));
    };
    if !identity.leaf_info.allows_server_auth {
        return Err(SecurityError::new(format!(
            "the certificate of {} {WRONG_KEY_USAGE_MESSAGE}",
            identity.leaf_info.subject
        )));
    }
    if stores.certificate_rules.has_any_rule() && stores.client_auth != ClientAuth::Required {
        return Err(SecurityError::new(
            "allowed names and revocation lists do not restrict a client without a certificate. \
             Set ssl.client.auth=required",
        ));
    }
    let asks_clients = stores.client_auth != ClientAuth::None;
    if asks_clients && stores.trusted_certificates.is_empty() {
        return Err(SecurityError::new(
            "ssl.client.auth needs the CA certificates that verify clients. Set \
             ssl.truststore.location",
        ));
    }
    let parts = ListenerTlsOptions {
        certified_key: certified_key_from_identity(identity)?,
        trusted_certificates: asks_clients.then_some(stores.trusted_certificates),
        requires_client_certificate: stores.client_auth == ClientAuth::Required,
        certificate_rules: stores.certificate_rules,
        tls_versions: stores.tls_versions,
        cipher_suites: stores.cipher_suites,
        alpn_protocols: Vec::new(),
    };
    parts.build()
}

/// The loaded certificates and the options of a TLS listener.
pub struct ListenerTlsOptions {
    /// The listener's certificate chain and private key.
    pub certified_key: Arc<CertifiedKey>,
    /// The certificates that may sign those of clients, or `None` to ask clients for none.
    pub trusted_certificates: Option<Vec<CertificateDer<'static>>>,
    /// Whether a client that is asked for a certificate must present one.
    pub requires_client_certificate: bool,
    /// The requirements for the certificates of clients.
    pub certificate_rules: CertificateRules,
    /// The protocol versions that the listener accepts.
    pub tls_versions: Vec<&'static SupportedProtocolVersion>,
    /// The cipher suites that the listener accepts.
    pub cipher_suites: Vec<SupportedCipherSuite>,
    /// The application protocols that the listener offers through ALPN.
    pub alpn_protocols: Vec<Vec<u8>>,
}

impl ListenerTlsOptions {
    /// Builds a configuration with a fresh session cache, so that clients cannot resume sessions
    /// that were accepted under earlier files.
    ///
    /// # Errors
    /// Fails if a trusted certificate is malformed, or no cipher suite fits the versions.
    pub fn build(&self) -> Result<Arc<ListenerTlsConfig>, SecurityError> {
        let verifier = match self.trusted_certificates.clone() {
            None => WebPkiClientVerifier::no_client_auth(),
            Some(trusted) => client_chain_verifier(
                trusted,
                self.certificate_rules.clone(),
                self.requires_client_certificate,
            )?,
        };
        let mut config =
            ServerConfig::builder_with_provider(crypto_provider_with_suites(&self.cipher_suites))
                .with_protocol_versions(&self.tls_versions)
                .map_err(tls_setup_error)?
                .with_client_cert_verifier(Arc::clone(&verifier))
                .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(
                    &self.certified_key,
                ))));
        config.alpn_protocols.clone_from(&self.alpn_protocols);
        Ok(Arc::new(ListenerTlsConfig {
            config: Arc::new(config),
            verifier,
            fingerprint: Fingerprint::compute(
                self.trusted_certificates.as_deref().unwrap_or_default(),
                &self.certificate_rules,
            ),
        }))
    }
}

fn server_verifier(
    stores: &TlsSettings,
) -> Result<(Arc<dyn ServerCertVerifier>, Fingerprint), SecurityError> {
    if !stores.verifies_servers {
        let algorithms = crypto_provider().signature_verification_algorithms;
        let fingerprint = Fingerprint::compute(&[], &stores.certificate_rules);
        return Ok((Arc::new(AcceptAnyServerVerifier(algorithms)), fingerprint));
    }
    let trusted = if stores.trusted_certificates.is_empty() {
        rustls_native_certs::load_native_certs().certs
    } else {
        stores.trusted_certificates.clone()
    };
    if trusted.is_empty() {
        return Err(SecurityError::new(
            "no certificate is trusted. Set ssl.truststore.location",
        ));
    }
    let fingerprint = Fingerprint::compute(&trusted, &stores.certificate_rules);
    let verifier = ServerVerifier {
        trust_store: build_trust_store(trusted)?,
        verifies_host_name: stores.verifies_host_name,
        allows_common_name_as_host: true,
        certificate_rules: stores.certificate_rules.clone(),
    };
    Ok((Arc::new(verifier), fingerprint))
}

/// Builds the TLS configuration of a client.
pub(crate) fn build_client_config(
    stores: TlsSettings,
) -> Result<Arc<ClientTlsConfig>, SecurityError> {
    let (verifier, fingerprint) = server_verifier(&stores)?;
    let builder =
        ClientConfig::builder_with_provider(crypto_provider_with_suites(&stores.cipher_suites))
            .with_protocol_versions(&stores.tls_versions)
            .map_err(tls_setup_error)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::clone(&verifier));
    let config = Arc::new(match stores.identity {
        Some(identity) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(
            certified_key_from_identity(identity)?,
        ))),
        None => builder.with_no_client_auth(),
    });
    Ok(Arc::new(ClientTlsConfig {
        config,
        verifier,
        fingerprint,
    }))
}

/// Runs an in-memory TLS handshake between a client and a listener configuration.
pub(crate) fn handshake_in_memory(
    client: Arc<ClientTlsConfig>,
    listener: Arc<ListenerTlsConfig>,
    host: &str,
) -> Result<(), Error> {
    let host = ServerName::try_from(host.to_owned());
    let host = host.map_err(|_| CertificateError::NotValidForName)?;
    let mut from = Connection::from(ClientConnection::new(Arc::clone(&client.config), host)?);
    let mut to = Connection::from(ServerConnection::new(Arc::clone(&listener.config))?);
    while from.wants_write() {
        let mut bytes = Vec::new();
        while from.write_tls(&mut bytes).is_ok_and(|count| count > 0) {}
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let read = to.read_tls(&mut rest);
            read.map_err(|error| Error::General(error.to_string()))?;
            to.process_new_packets()?;
        }
        std::mem::swap(&mut from, &mut to);
    }
    Ok(())
}

/// Returns whether a certificate error depends on the verifier's configuration. If so, a peer with
/// a different trust store, certificate rules or host name might accept the certificate.
pub(crate) fn is_verifier_specific_error(error: &Error) -> bool {
    matches!(
        error,
        Error::InvalidCertificate(
            CertificateError::UnknownIssuer
                | CertificateError::BadSignature
                | CertificateError::NotValidForName
                | CertificateError::NotValidForNameContext { .. }
        )
    ) || CertificateRejection::from_tls_error(error).is_some()
}
