//! Builds rustls configurations for listeners and clients.

pub(crate) mod certificate;
mod chains;
pub(crate) mod channel;
mod encrypted_key;
mod failures;
mod pem;
mod refusal;
pub(crate) mod rules;
pub(crate) mod stores;
pub(crate) mod trust;
mod verifier;

use crate::SecurityError;
use crate::tls::chains::TrustStore;
use crate::tls::refusal::Refusal;
use crate::tls::rules::CertificateRules;
use crate::tls::stores::{ClientAuth, Identity, Stores};
use crate::tls::trust::{ClientSide, Fingerprint, ListenerSide};
use crate::tls::verifier::{AnyServer, ClientVerifier, ServerVerifier};
use failures::WRONG_USAGE;
pub(crate) use failures::explain;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, ClientConnection, Connection, Error, ServerConfig,
    ServerConnection, SupportedCipherSuite,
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

/// Returns a verifier that requires a trusted client certificate, for the listeners of
/// `quorate-etcd`.
///
/// # Errors
/// Fails if a certificate in `trusted` is malformed.
#[doc(hidden)]
pub fn client_chain_verifier(
    trusted: Vec<CertificateDer<'static>>,
) -> Result<Arc<dyn ClientCertVerifier>, SecurityError> {
    let trusted = trust_store(trusted)?;
    Ok(Arc::new(ClientVerifier {
        is_mandatory: true,
        subjects: trusted.subjects(),
        trusted,
        rules: CertificateRules::default(),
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

/// Pairs a certificate chain with its private key, and checks that they match.
fn certified(identity: Identity) -> Result<Arc<SingleCertAndKey>, SecurityError> {
    let subject = identity.details.subject;
    let key = provider().key_provider.load_private_key(identity.key);
    let key = key.map_err(|_| {
        SecurityError::new(
            "the private key is not RSA of 2048 to 8192 bits, P-256, P-384, P-521 or Ed25519. Make \
             another key and its certificate: openssl req -newkey rsa:2048",
        )
    })?;
    let certified = CertifiedKey::new(identity.chain, key);
    match certified.keys_match() {
        Ok(()) | Err(Error::InconsistentKeys(rustls::InconsistentKeys::Unknown)) => {
            Ok(Arc::new(SingleCertAndKey::from(certified)))
        }
        Err(_) => Err(SecurityError::new(format!(
            "the private key does not belong to the certificate of {subject}. The own certificate \
             must come first"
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
            "allowed names and revocation lists guard nothing against a client without a \
             certificate. Set ssl.client.auth=required",
        ));
    }
    let builder = ServerConfig::builder_with_provider(provider_with(&stores.suites))
        .with_protocol_versions(&stores.versions)
        .map_err(unusable)?;
    let fingerprint = Fingerprint::of(&stores.trusted, &stores.rules);
    let verifier = if stores.client_auth == ClientAuth::None {
        WebPkiClientVerifier::no_client_auth()
    } else {
        if stores.trusted.is_empty() {
            return Err(SecurityError::new(
                "ssl.client.auth needs the certificates of those who sign clients. Set \
                 ssl.truststore.location",
            ));
        }
        let trusted = trust_store(stores.trusted)?;
        Arc::new(ClientVerifier {
            is_mandatory: stores.client_auth != ClientAuth::Requested,
            subjects: trusted.subjects(),
            trusted,
            rules: stores.rules,
        })
    };
    let builder = builder.with_client_cert_verifier(Arc::clone(&verifier));
    Ok(Arc::new(ListenerSide {
        config: Arc::new(builder.with_cert_resolver(certified(identity)?)),
        verifier,
        fingerprint,
    }))
}

fn server_verifier(
    stores: &Stores,
) -> Result<(Arc<dyn ServerCertVerifier>, Fingerprint), SecurityError> {
    if !stores.verifies_servers {
        let algorithms = provider().signature_verification_algorithms;
        let fingerprint = Fingerprint::of(&[], &stores.rules);
        return Ok((Arc::new(AnyServer(algorithms)), fingerprint));
    }
    let trusted = match stores.trusted.is_empty() {
        true => rustls_native_certs::load_native_certs().certs,
        false => stores.trusted.clone(),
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
        Some(identity) => builder.with_client_cert_resolver(certified(identity)?),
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
pub(crate) fn may_pass_elsewhere(error: &Error) -> bool {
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
