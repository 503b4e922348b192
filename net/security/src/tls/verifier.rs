//! Verifies peer certificates.
//!
//! `chains.rs` validates the chain. As in Java and OpenSSL, two more kinds of certificate are
//! accepted: one that is itself in the trust store, and one that names its host only in the CN.

use super::certificate::CertificateInfo;
use super::chains::{KeyPurpose, TrustStore};
use super::masked::MaskedCertificate;
use super::refusal::CertificateRejection;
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
    pub(crate) trust_store: TrustStore,
    pub(crate) verifies_host_name: bool,
    /// Whether the CN may name the host, as in Java. Go requires a subject alternative name.
    pub(crate) allows_common_name_as_host: bool,
    pub(crate) certificate_rules: CertificateRules,
}

/// A verifier that accepts any server certificate, providing encryption without authentication.
#[derive(Debug)]
pub(crate) struct AcceptAnyServerVerifier(pub(crate) WebPkiSupportedAlgorithms);

/// Checks a client's certificate.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub(crate) requires_client_certificate: bool,
    /// The subjects of the certificates in `trust_store`.
    pub(crate) trusted_subjects: Vec<DistinguishedName>,
    pub(crate) trust_store: TrustStore,
    pub(crate) certificate_rules: CertificateRules,
}

fn full_chain_der<'a>(
    own: &'a CertificateDer<'_>,
    above: &'a [CertificateDer<'_>],
) -> Vec<&'a [u8]> {
    let above = above.iter().map(AsRef::as_ref);
    std::iter::once(own.as_ref()).chain(above).collect()
}

/// Checks the validity period and key usage of a directly trusted certificate. It needs no issuer
/// and may be a CA.
fn check_directly_trusted_leaf(
    certificate: &CertificateDer<'_>,
    now: UnixTime,
    has_purpose: fn(&CertificateInfo) -> bool,
) -> Result<(), Error> {
    if let Ok((_, parsed)) = X509Certificate::from_der(certificate) {
        well_formed::check_well_formed(&parsed).map_err(|fault| {
            CertificateRejection::new_tls_error(format!("its certificate {fault}. Issue it again"))
        })?;
    }
    ParsedCertificate::try_from(&MaskedCertificate::new(certificate).der_for_webpki)?;
    let details =
        CertificateInfo::from_der(certificate).map_err(|_| CertificateError::BadEncoding)?;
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
fn common_name_matches_host(certificate: &CertificateDer<'_>, host: &ServerName<'_>) -> bool {
    let (ServerName::DnsName(host), Ok(details)) = (host, CertificateInfo::from_der(certificate))
    else {
        return false;
    };
    let host = host.as_ref();
    let name = details.host_from_common_name.unwrap_or_default();
    match (name.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, own))) => domain.contains('.') && domain.eq_ignore_ascii_case(own),
        _ => name.eq_ignore_ascii_case(host),
    }
}

/// Generates the signature verification methods, which delegate to rustls. The argument is the path
/// of the verifier's field with the supported algorithms.
macro_rules! signatures_by_rustls {
    ($($algorithms:tt)+) => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(
                message,
                &MaskedCertificate::new(certificate).der_for_webpki,
                signature,
                &self.$($algorithms)+,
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
                &MaskedCertificate::new(certificate).der_for_webpki,
                signature,
                &self.$($algorithms)+,
            )
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.$($algorithms)+.supported_schemes()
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
        let masked = MaskedCertificate::new(end_entity).der_for_webpki;
        let named = verify_server_name(&ParsedCertificate::try_from(&masked)?, host);
        let uses_common_name = named.is_err()
            && self.allows_common_name_as_host
            && common_name_matches_host(end_entity, host);
        if self.trust_store.contains(end_entity) {
            check_directly_trusted_leaf(end_entity, now, |details| details.allows_server_auth)?;
        } else {
            let host = uses_common_name.then(|| host.to_str());
            self.trust_store.verify_chain(
                end_entity,
                intermediates,
                KeyPurpose::Server,
                host.as_deref(),
                now,
            )?;
        }
        match named {
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if !self.verifies_host_name || uses_common_name => {}
            named => named?,
        }
        let checked = self
            .certificate_rules
            .check(&full_chain_der(end_entity, intermediates));
        checked.map_err(CertificateRejection::new_tls_error)?;
        Ok(ServerCertVerified::assertion())
    }

    signatures_by_rustls!(trust_store.signature_algorithms);
}

impl ServerCertVerifier for AcceptAnyServerVerifier {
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

    signatures_by_rustls!(0);
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.requires_client_certificate
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.trusted_subjects
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if self.trust_store.contains(end_entity) {
            check_directly_trusted_leaf(end_entity, now, |details| details.allows_client_auth)?;
        } else {
            self.trust_store.verify_chain(
                end_entity,
                intermediates,
                KeyPurpose::Client,
                None,
                now,
            )?;
        }
        let checked = self
            .certificate_rules
            .check(&full_chain_der(end_entity, intermediates));
        checked.map_err(CertificateRejection::new_tls_error)?;
        Ok(ClientCertVerified::assertion())
    }

    signatures_by_rustls!(trust_store.signature_algorithms);
}
