//! Validates certificate chains, including the trusted certificate at which they end.
//!
//! webpki reduces a trusted certificate to its name, key and name constraints. On its own, it would
//! let any entry of a trust store sign other certificates, even a client's self-signed one. This
//! module lets webpki search for paths, and accepts a path only if every issuer on it is entitled
//! to sign. After a rejected path the search continues, so an expired CA does not hide its renewal.

use super::refusal::Refusal;
use crate::SecurityError;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use rustls::{CertificateError, DistinguishedName, Error, OtherError};
use std::cell::Cell;
use std::sync::Arc;
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate, X509Version};

/// The side of a connection that a certificate must be valid for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    Client,
    Server,
}

/// The certificates of a trust store.
#[derive(Debug)]
pub(crate) struct TrustStore {
    certificates: Vec<CertificateDer<'static>>,
    /// The same certificates in webpki's form, and in the same order.
    anchors: Vec<TrustAnchor<'static>>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

impl TrustStore {
    pub(super) fn new(
        certificates: Vec<CertificateDer<'static>>,
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Result<Self, SecurityError> {
        let anchors = certificates
            .iter()
            .map(|der| webpki::anchor_from_trusted_cert(der).map(|anchor| anchor.to_owned()))
            .collect::<Result<_, _>>()
            .map_err(|error| {
                SecurityError::new(format!("a trusted certificate cannot be used: {error}"))
            })?;
        Ok(Self {
            certificates,
            anchors,
            algorithms,
        })
    }

    pub(super) fn contains(&self, certificate: &CertificateDer<'_>) -> bool {
        self.certificates.contains(certificate)
    }

    /// Returns the names that a listener sends to clients, so that they can choose a certificate.
    pub(super) fn subjects(&self) -> Vec<DistinguishedName> {
        let subjects = self.anchors.iter().map(|anchor| &*anchor.subject);
        subjects.map(DistinguishedName::in_sequence).collect()
    }

    /// Checks that a valid chain leads from `leaf` to a trusted CA. Host names are not checked.
    pub(super) fn verify_chain(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        purpose: Purpose,
        now: UnixTime,
    ) -> Result<(), Error> {
        let leaf = EndEntityCert::try_from(leaf).map_err(convert_error)?;
        let usage = match purpose {
            Purpose::Client => KeyUsage::client_auth(),
            Purpose::Server => KeyUsage::server_auth(),
        };
        // An error of webpki cannot carry a message, so the reason is kept here.
        let rejection = Cell::new(None);
        let check_path = |path: &VerifiedPath<'_>| {
            self.check_issuers(path, purpose, now).map_err(|reason| {
                rejection.set(Some(reason));
                webpki::Error::UnknownIssuer
            })
        };
        leaf.verify_for_usage(
            self.algorithms.all,
            &self.anchors,
            intermediates,
            now,
            usage,
            None,
            Some(&check_path),
        )
        .map(drop)
        .map_err(|error| match rejection.take() {
            Some(reason) => Refusal::error(reason),
            None => convert_error(error),
        })
    }

    fn check_issuers(
        &self,
        path: &VerifiedPath<'_>,
        purpose: Purpose,
        now: UnixTime,
    ) -> Result<(), String> {
        // Anchors are compared by address, because a CA and its renewal yield equal anchors.
        let index = self
            .anchors
            .iter()
            .position(|anchor| std::ptr::eq(anchor, path.anchor()));
        let root = &self.certificates[index.expect("a path ends at one of the given anchors")];
        let intermediates = path.intermediate_certificates().map(webpki::Cert::der);
        for (cas_below, der) in (0..).zip(intermediates.chain([CertificateDer::from(&**root)])) {
            let (_, issuer) = X509Certificate::from_der(&der)
                .map_err(|error| format!("an issuer of its certificate cannot be read: {error}"))?;
            check_issuer(&issuer, cas_below, purpose, now).map_err(|fault| {
                let subject = issuer.subject().to_string();
                format!("its certificate depends on the issuer {subject:?}, which {fault}")
            })?;
        }
        Ok(())
    }
}

/// Checks that `issuer` may sign a chain that has `cas_below` intermediate CAs below it.
fn check_issuer(
    issuer: &X509Certificate<'_>,
    cas_below: u32,
    purpose: Purpose,
    now: UnixTime,
) -> Result<(), &'static str> {
    // Version 1 has no extensions. As in OpenSSL, such a certificate is a CA if it is a root.
    let is_old_root = issuer.version() == X509Version::V1 && issuer.subject() == issuer.issuer();
    if !issuer.is_ca() && !is_old_root {
        return Err("is not a CA. Use an issuer with basicConstraints=CA:TRUE");
    }
    let now_s = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now_s > issuer.validity().not_after.timestamp() {
        return Err("has expired. Renew that CA");
    }
    if now_s < issuer.validity().not_before.timestamp() {
        return Err("is not valid yet. Check the clocks");
    }
    for extension in issuer.extensions() {
        match extension.parsed_extension() {
            ParsedExtension::BasicConstraints(constraints)
                if constraints
                    .path_len_constraint
                    .is_some_and(|limit| cas_below > limit) =>
            {
                return Err("allows fewer intermediate CAs (pathlen). Use a shorter chain");
            }
            ParsedExtension::KeyUsage(usage) if !usage.key_cert_sign() => {
                return Err("may not sign certificates. Use an issuer with keyUsage=keyCertSign");
            }
            ParsedExtension::ExtendedKeyUsage(usage) if !usage.any => match purpose {
                Purpose::Client if !usage.client_auth => {
                    return Err("lacks extendedKeyUsage=clientAuth. Use another issuer");
                }
                Purpose::Server if !usage.server_auth => {
                    return Err("lacks extendedKeyUsage=serverAuth. Use another issuer");
                }
                _ => {}
            },
            ParsedExtension::UnsupportedExtension { .. } | ParsedExtension::ParseError { .. }
                if extension.critical =>
            {
                return Err("has an unsupported critical extension. Use another issuer");
            }
            _ => {}
        }
    }
    Ok(())
}

/// Converts an error of webpki. The result selects the TLS alert and the message for operators.
fn convert_error(error: webpki::Error) -> Error {
    use webpki::Error as Pki;
    Error::InvalidCertificate(match error {
        Pki::BadDer | Pki::BadDerTime | Pki::TrailingData(_) => CertificateError::BadEncoding,
        Pki::CertNotValidYet { .. } => CertificateError::NotValidYet,
        Pki::CertExpired { .. } | Pki::InvalidCertValidity => CertificateError::Expired,
        Pki::UnknownIssuer => CertificateError::UnknownIssuer,
        Pki::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        Pki::RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose,
        Pki::UnsupportedSignatureAlgorithmContext(context) => {
            CertificateError::UnsupportedSignatureAlgorithmContext {
                signature_algorithm_id: context.signature_algorithm_id,
                supported_algorithms: context.supported_algorithms,
            }
        }
        other => CertificateError::Other(OtherError(Arc::new(other))),
    })
}
