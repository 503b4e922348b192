//! Verifies peer certificates.
//!
//! `chains.rs` validates the chain. As in Java and OpenSSL, two more kinds of certificate are
//! accepted: one that is itself in the trust store, and one that names its host only in the CN.

use super::certificate::Details;
use super::chains::{Purpose, TrustStore};
use super::masked::Masked;
use super::refusal::Refusal;
use super::rules::CertificateRules;
use super::well_formed;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_parser::prelude::{FromDer, X509Certificate};

/// Checks a server's certificate and, unless told otherwise, its name.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    pub(crate) trusted: TrustStore,
    pub(crate) checks_names: bool,
    /// Whether the CN may name the host, as in Java. Go requires a subject alternative name.
    pub(crate) accepts_common_name: bool,
    pub(crate) rules: CertificateRules,
}

/// A verifier that accepts any server certificate, providing encryption without authentication.
#[derive(Debug)]
pub(crate) struct AnyServer(pub(crate) WebPkiSupportedAlgorithms);

/// Checks a client's certificate.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub(crate) is_mandatory: bool,
    /// The subjects of the certificates in `trusted`.
    pub(crate) subjects: Vec<DistinguishedName>,
    pub(crate) trusted: TrustStore,
    pub(crate) rules: CertificateRules,
}

fn chain<'a>(own: &'a CertificateDer<'_>, above: &'a [CertificateDer<'_>]) -> Vec<&'a [u8]> {
    let above = above.iter().map(AsRef::as_ref);
    std::iter::once(own.as_ref()).chain(above).collect()
}

/// Checks the validity period and key usage of a directly trusted certificate. It needs no issuer
/// and may be a CA.
fn check_trusted(
    certificate: &CertificateDer<'_>,
    now: UnixTime,
    has_purpose: fn(&Details) -> bool,
) -> Result<(), Error> {
    if let Ok((_, parsed)) = X509Certificate::from_der(certificate) {
        well_formed::check(&parsed)
            .map_err(|fault| Refusal::error(format!("its certificate {fault}. Issue it again")))?;
    }
    ParsedCertificate::try_from(&Masked::new(certificate).copy)?;
    let details = Details::read(certificate).map_err(|_| CertificateError::BadEncoding)?;
    let now_s = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    let fault = if now_s > details.not_after_s {
        CertificateError::Expired
    } else if now_s < details.not_before_s {
        CertificateError::NotValidYet
    } else if !has_purpose(&details) {
        CertificateError::InvalidPurpose
    } else {
        return Ok(());
    };
    Err(fault.into())
}

/// Returns whether the certificate has no DNS names and its CN matches `host`.
fn has_common_name(certificate: &CertificateDer<'_>, host: &ServerName<'_>) -> bool {
    let (ServerName::DnsName(host), Ok(details)) = (host, Details::read(certificate)) else {
        return false;
    };
    let host = host.as_ref();
    let name = details.common_name_host.unwrap_or_default();
    match (name.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, own))) => domain.contains('.') && domain.eq_ignore_ascii_case(own),
        _ => name.eq_ignore_ascii_case(host),
    }
}

/// Generates the signature verification methods, which delegate to rustls.
macro_rules! signatures_by_rustls {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(
                message,
                &Masked::new(certificate).copy,
                signature,
                &self.trusted.algorithms,
            )
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(
                message,
                &Masked::new(certificate).copy,
                signature,
                &self.trusted.algorithms,
            )
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.trusted.algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let masked = Masked::new(end_entity).copy;
        let named = verify_server_name(&ParsedCertificate::try_from(&masked)?, host);
        let uses_common_name =
            named.is_err() && self.accepts_common_name && has_common_name(end_entity, host);
        if self.trusted.contains(end_entity) {
            check_trusted(end_entity, now, |details| details.is_for_servers)?;
        } else {
            let host = uses_common_name.then(|| host.to_str());
            self.trusted.verify_chain(
                end_entity,
                intermediates,
                Purpose::Server,
                host.as_deref(),
                now,
            )?;
        }
        match named {
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if !self.checks_names || uses_common_name => {}
            named => named?,
        }
        let checked = self.rules.check(&chain(end_entity, intermediates));
        checked.map_err(Refusal::error)?;
        Ok(ServerCertVerified::assertion())
    }

    signatures_by_rustls!();
}

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, &Masked::new(certificate).copy, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, &Masked::new(certificate).copy, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if self.trusted.contains(end_entity) {
            check_trusted(end_entity, now, |details| details.is_for_clients)?;
        } else {
            self.trusted
                .verify_chain(end_entity, intermediates, Purpose::Client, None, now)?;
        }
        let checked = self.rules.check(&chain(end_entity, intermediates));
        checked.map_err(Refusal::error)?;
        Ok(ClientCertVerified::assertion())
    }

    signatures_by_rustls!();
}
