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
use crate::tls::masked::Masked;
use crate::tls::refusal::Refusal;
use crate::tls::rules::CertificateRules;
use crate::tls::stores::{ClientAuth, Identity, Stores};
use crate::tls::trust::{ClientSide, Fingerprint, ListenerSide};
use crate::tls::verifier::{AnyServer, ClientVerifier, ServerVerifier};
use failures::WRONG_USAGE;
pub(crate) use failures::explain;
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

fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

fn provider_with(suites: &[SupportedCipherSuite]) -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider {
        cipher_suites: suites.to_vec(),
        ..aws_lc_rs::default_provider()
    })
}

fn trust_store(trusted: Vec<CertificateDer<'static>>) -> Result<TrustStore, SecurityError> {
    TrustStore::new(trusted, provider().signature_verification_algorithms)
}

/// Returns a verifier of client certificates. With `is_mandatory`, each client needs one.
///
/// # Errors
/// Fails if a certificate in `trusted` is malformed.
pub fn client_chain_verifier(
    trusted: Vec<CertificateDer<'static>>,
    rules: CertificateRules,
    is_mandatory: bool,
) -> Result<Arc<dyn ClientCertVerifier>, SecurityError> {
    let trusted = trust_store(trusted)?;
    Ok(Arc::new(ClientVerifier {
        is_mandatory,
        subjects: trusted.subjects(),
        trusted,
        rules,
    }))
}

/// Returns a verifier of servers and their host names, for the client in `quorate-etcd`.
///
/// # Errors
/// Fails if a certificate in `trusted` is malformed.
#[doc(hidden)]
pub fn server_chain_verifier(
    trusted: Vec<CertificateDer<'static>>,
) -> Result<Arc<dyn ServerCertVerifier>, SecurityError> {
    Ok(Arc::new(ServerVerifier {
        trusted: trust_store(trusted)?,
        checks_names: true,
        accepts_common_name: false,
        rules: CertificateRules::default(),
    }))
}

fn certified(identity: Identity) -> Result<Arc<CertifiedKey>, SecurityError> {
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
    let subject = certificate::Details::read(own)?.subject;
    let key = provider().key_provider.load_private_key(key);
    let key = key.map_err(|_| {
        SecurityError::new(
            "the private key is not RSA of 2048 to 8192 bits, P-256, P-384, P-521 or Ed25519. \
             Generate a new key and certificate: openssl req -newkey rsa:2048",
        )
    })?;
    match CertifiedKey::new(vec![Masked::new(own).copy], Arc::clone(&key)).keys_match() {
        Ok(()) | Err(Error::InconsistentKeys(rustls::InconsistentKeys::Unknown)) => {
            Ok(Arc::new(CertifiedKey::new(chain, key)))
        }
        Err(error @ Error::InvalidCertificate(_)) => {
            Err(SecurityError::new(explain(&error)).at(subject))
        }
        Err(_) => Err(SecurityError::new(format!(
            "the private key does not belong to the certificate of {subject}. The leaf certificate \
             must come first in the chain"
        ))),
    }
}

fn unusable(error: impl std::fmt::Display) -> SecurityError {
    SecurityError::new(format!("TLS cannot be set up: {error}"))
}

/// Builds the TLS configuration of a listener.
pub(crate) fn for_listener(stores: Stores) -> Result<Arc<ListenerSide>, SecurityError> {
    let Some(identity) = stores.identity else {
        return Err(SecurityError::new(
            "an encrypted listener needs a certificate. Set ssl.keystore.location",
        ));
    };
    if !identity.details.is_for_servers {
        return Err(SecurityError::new(format!(
            "the certificate of {} {WRONG_USAGE}",
            identity.details.subject
        )));
    }
    if stores.rules.has_any() && stores.client_auth != ClientAuth::Required {
        return Err(SecurityError::new(
            "allowed names and revocation lists do not restrict a client without a certificate. \
             Set ssl.client.auth=required",
        ));
    }
    let asks_clients = stores.client_auth != ClientAuth::None;
    if asks_clients && stores.trusted.is_empty() {
        return Err(SecurityError::new(
            "ssl.client.auth needs the CA certificates that verify clients. Set \
             ssl.truststore.location",
        ));
    }
    let parts = ListenerParts {
        identity: certified(identity)?,
        trusted: asks_clients.then_some(stores.trusted),
        needs_certificate: stores.client_auth == ClientAuth::Required,
        rules: stores.rules,
        versions: stores.versions,
        suites: stores.suites,
        protocols: Vec::new(),
    };
    parts.build()
}

/// The loaded certificates and the options of a TLS listener.
#[doc(hidden)]
pub struct ListenerParts {
    pub identity: Arc<CertifiedKey>,
    /// The certificates that may sign those of clients, or `None` to ask clients for none.
    pub trusted: Option<Vec<CertificateDer<'static>>>,
    /// Whether a client that is asked for a certificate must present one.
    pub needs_certificate: bool,
    pub rules: CertificateRules,
    pub versions: Vec<&'static SupportedProtocolVersion>,
    pub suites: Vec<SupportedCipherSuite>,
    /// The application protocols that the listener offers through ALPN.
    pub protocols: Vec<Vec<u8>>,
}

impl ListenerParts {
    /// Builds a configuration with a fresh session cache, so that clients cannot resume sessions
    /// that were accepted under earlier files.
    ///
    /// # Errors
    /// Fails if a trusted certificate is malformed, or no cipher suite fits the versions.
    pub fn build(&self) -> Result<Arc<ListenerSide>, SecurityError> {
        let verifier = match self.trusted.clone() {
            None => WebPkiClientVerifier::no_client_auth(),
            Some(trusted) => {
                client_chain_verifier(trusted, self.rules.clone(), self.needs_certificate)?
            }
        };
        let mut config = ServerConfig::builder_with_provider(provider_with(&self.suites))
            .with_protocol_versions(&self.versions)
            .map_err(unusable)?
            .with_client_cert_verifier(Arc::clone(&verifier))
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(&self.identity))));
        config.alpn_protocols.clone_from(&self.protocols);
        Ok(Arc::new(ListenerSide {
            config: Arc::new(config),
            verifier,
            fingerprint: Fingerprint::of(self.trusted.as_deref().unwrap_or_default(), &self.rules),
        }))
    }
}

fn server_verifier(
    stores: &Stores,
) -> Result<(Arc<dyn ServerCertVerifier>, Fingerprint), SecurityError> {
    if !stores.verifies_servers {
        let algorithms = provider().signature_verification_algorithms;
        let fingerprint = Fingerprint::of(&[], &stores.rules);
        return Ok((Arc::new(AnyServer(algorithms)), fingerprint));
    }
    let trusted = if stores.trusted.is_empty() {
        rustls_native_certs::load_native_certs().certs
    } else {
        stores.trusted.clone()
    };
    if trusted.is_empty() {
        return Err(SecurityError::new(
            "no certificate is trusted. Set ssl.truststore.location",
        ));
    }
    let fingerprint = Fingerprint::of(&trusted, &stores.rules);
    let verifier = ServerVerifier {
        trusted: trust_store(trusted)?,
        checks_names: stores.checks_names,
        accepts_common_name: true,
        rules: stores.rules.clone(),
    };
    Ok((Arc::new(verifier), fingerprint))
}

/// Builds the TLS configuration of a client.
pub(crate) fn for_client(stores: Stores) -> Result<Arc<ClientSide>, SecurityError> {
    let (verifier, fingerprint) = server_verifier(&stores)?;
    let builder = ClientConfig::builder_with_provider(provider_with(&stores.suites))
        .with_protocol_versions(&stores.versions)
        .map_err(unusable)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::clone(&verifier));
    let config = Arc::new(match stores.identity {
        Some(identity) => builder
            .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(certified(identity)?))),
        None => builder.with_no_client_auth(),
    });
    Ok(Arc::new(ClientSide {
        config,
        verifier,
        fingerprint,
    }))
}

/// Runs an in-memory TLS handshake between a client and a listener configuration.
pub(crate) fn handshake_in_memory(
    client: Arc<ClientSide>,
    listener: Arc<ListenerSide>,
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
pub(crate) fn depends_on_verifier(error: &Error) -> bool {
    matches!(
        error,
        Error::InvalidCertificate(
            CertificateError::UnknownIssuer
                | CertificateError::BadSignature
                | CertificateError::NotValidForName
                | CertificateError::NotValidForNameContext { .. }
        )
    ) || Refusal::of(error).is_some()
}
