//! Validates certificate chains, including the trusted certificate at which they end.
//!
//! webpki reduces a trusted certificate to its name, key and name constraints. On its own, it would
//! let any entry of a trust store sign other certificates, even a client's self-signed one. This
//! module lets webpki search for paths, and accepts a path only if every issuer on it is entitled
//! to sign. After a rejected path the search continues, so an expired CA does not hide its renewal.

use super::constraints::{allows_host, allows_uris};
use super::masked::{
    MaskedCertificate, OriginalSignatureVerifier, find_original_certificate, tbs_certificate_bytes,
};
use super::refusal::CertificateRejection;
use super::well_formed;
use crate::SecurityError;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, TrustAnchor, UnixTime};
use rustls::{CertificateError, DistinguishedName, Error, OtherError};
use std::cell::Cell;
use std::sync::Arc;
use webpki::{EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeIdIter, VerifiedPath};
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate, X509Version};

/// The side of a connection that a certificate must be valid for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum KeyPurpose {
    Client,
    Server,
}

impl ExtendedKeyUsageValidator for KeyPurpose {
    /// Unlike webpki's own check, this one accepts `anyExtendedKeyUsage`.
    fn validate(&self, usages: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        const ANY: &[usize] = &[2, 5, 29, 37, 0];
        let wanted = match self {
            Self::Client => webpki::KeyUsage::CLIENT_AUTH_REPR,
            Self::Server => webpki::KeyUsage::SERVER_AUTH_REPR,
        };
        let usages: Vec<_> = usages
            .map(|usage| Ok(usage?.to_decoded_oid()))
            .collect::<Result<_, webpki::Error>>()?;
        if usages.is_empty() || usages.iter().any(|usage| usage == wanted || usage == ANY) {
            Ok(())
        } else {
            Err(WRONG_PURPOSE)
        }
    }
}

#[allow(deprecated)] // the newer variant needs a context that adds nothing to our message
const WRONG_PURPOSE: webpki::Error = webpki::Error::RequiredEkuNotFound;

/// The certificates of a trust store.
#[derive(Debug)]
pub(crate) struct TrustStore {
    certificates: Vec<CertificateDer<'static>>,
    /// The same certificates in webpki's form, and in the same order.
    anchors: Vec<TrustAnchor<'static>>,
    pub(super) signature_algorithms: WebPkiSupportedAlgorithms,
}

impl TrustStore {
    pub(super) fn new(
        certificates: Vec<CertificateDer<'static>>,
        signature_algorithms: WebPkiSupportedAlgorithms,
    ) -> Result<Self, SecurityError> {
        let anchors = certificates
            .iter()
            .map(|der| {
                webpki::anchor_from_trusted_cert(&MaskedCertificate::new(der).der_for_webpki)
                    .map(|anchor| anchor.to_owned())
            })
            .collect::<Result<_, _>>()
            .map_err(|error| {
                SecurityError::new(format!("a trusted certificate cannot be used: {error}"))
            })?;
        Ok(Self {
            certificates,
            anchors,
            signature_algorithms,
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

    /// Checks that a valid chain leads from `leaf` to a trusted CA. `common_name_host` is a
    /// host name that the leaf has only as its common name, to which name constraints apply too.
    pub(super) fn verify_chain(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        purpose: KeyPurpose,
        common_name_host: Option<&str>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let mut chain = vec![MaskedCertificate::new(leaf)];
        chain.extend(intermediates.iter().map(|der| MaskedCertificate::new(der)));
        let chain = &chain[..];
        let leaf =
            EndEntityCert::try_from(&chain[0].der_for_webpki).map_err(convert_webpki_error)?;
        let intermediates: Vec<_> = chain[1..]
            .iter()
            .map(|masked| CertificateDer::from(&*masked.der_for_webpki))
            .collect();
        let algorithms: Vec<_> = self
            .signature_algorithms
            .all
            .iter()
            .map(|&algorithm| OriginalSignatureVerifier { algorithm, chain })
            .collect();
        let algorithms: Vec<&dyn SignatureVerificationAlgorithm> =
            algorithms.iter().map(|algorithm| algorithm as _).collect();
        // An error of webpki cannot carry a message, so the reason is kept here.
        let rejection = Cell::new(None);
        let check_path = |path: &VerifiedPath<'_>| {
            check_issuers(
                &self.original_path_certificates(path, chain),
                purpose,
                common_name_host,
                now,
            )
            .map_err(|reason| {
                rejection.set(Some(reason));
                webpki::Error::UnknownIssuer
            })
        };
        leaf.verify_for_usage(
            &algorithms,
            &self.anchors,
            &intermediates,
            now,
            purpose,
            None,
            Some(&check_path),
        )
        .map(drop)
        .map_err(|error| match rejection.take() {
            Some(reason) => CertificateRejection::new_tls_error(reason),
            None => convert_webpki_error(error),
        })
    }

    /// Returns the unmasked certificates of a path, from the leaf to the root.
    fn original_path_certificates<'a>(
        &'a self,
        path: &VerifiedPath<'_>,
        chain: &[MaskedCertificate<'a>],
    ) -> Vec<&'a [u8]> {
        // Anchors are compared by address, because a CA and its renewal yield equal anchors.
        let index = self
            .anchors
            .iter()
            .position(|anchor| std::ptr::eq(anchor, path.anchor()));
        let root = &self.certificates[index.expect("a path ends at one of the given anchors")];
        let intermediates = path.intermediate_certificates().map(|masked| {
            find_original_certificate(chain, tbs_certificate_bytes(&masked.der()))
                .expect("webpki got only masked copies")
        });
        [chain[0].original_der]
            .into_iter()
            .chain(intermediates)
            .chain([&**root])
            .collect()
    }
}

fn check_issuers(
    path: &[&[u8]],
    purpose: KeyPurpose,
    common_name_host: Option<&str>,
    now: UnixTime,
) -> Result<(), String> {
    let path: Vec<_> = path
        .iter()
        .map(|der| X509Certificate::from_der(der).map(|(_, certificate)| certificate))
        .collect::<Result<_, _>>()
        .map_err(|error| format!("a certificate of its chain cannot be read: {error}"))?;
    for certificate in &path {
        well_formed::check_well_formed(certificate).map_err(|fault| {
            let subject = certificate.subject().to_string();
            format!("the certificate of {subject:?} {fault}. Issue it again")
        })?;
    }
    // Policies are not tracked along a path, so a demand for one cannot be checked.
    if path[..path.len() - 1].iter().any(requires_explicit_policy) {
        return Err(
            "its chain has requireExplicitPolicy, which is not supported. Use another issuer"
                .to_owned(),
        );
    }
    for (index, issuer) in path.iter().enumerate().skip(1) {
        check_issuer(issuer, &path[..index], purpose, common_name_host, now).map_err(|fault| {
            let subject = issuer.subject().to_string();
            format!("its certificate depends on the issuer {subject:?}, which {fault}")
        })?;
    }
    Ok(())
}

fn requires_explicit_policy(certificate: &X509Certificate<'_>) -> bool {
    certificate.extensions().iter().any(|extension| {
        matches!(extension.parsed_extension(), ParsedExtension::PolicyConstraints(constraints)
            if constraints.require_explicit_policy.is_some())
    })
}

/// Checks that `issuer` may sign the certificates `below` it, of which the first is the leaf.
fn check_issuer(
    issuer: &X509Certificate<'_>,
    below: &[X509Certificate<'_>],
    purpose: KeyPurpose,
    common_name_host: Option<&str>,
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
    if issuer.key_usage().is_err()
        || issuer.extended_key_usage().is_err()
        || issuer.name_constraints().is_err()
    {
        return Err("has a restriction that cannot be read. Use another issuer");
    }
    for extension in issuer.extensions() {
        match extension.parsed_extension() {
            ParsedExtension::BasicConstraints(constraints)
                if constraints
                    .path_len_constraint
                    .is_some_and(|limit| below.len() - 1 > limit as usize) =>
            {
                return Err("allows fewer intermediate CAs (pathlen). Use a shorter chain");
            }
            ParsedExtension::KeyUsage(usage) if !usage.key_cert_sign() => {
                return Err("may not sign certificates. Use an issuer with keyUsage=keyCertSign");
            }
            ParsedExtension::ExtendedKeyUsage(usage) if !usage.any => match purpose {
                KeyPurpose::Client if !usage.client_auth => {
                    return Err("lacks extendedKeyUsage=clientAuth. Use another issuer");
                }
                KeyPurpose::Server if !usage.server_auth => {
                    return Err("lacks extendedKeyUsage=serverAuth. Use another issuer");
                }
                _ => {}
            },
            ParsedExtension::NameConstraints(constraints)
                if !below
                    .iter()
                    .all(|certificate| allows_uris(constraints, certificate))
                    || common_name_host.is_some_and(|host| !allows_host(constraints, host)) =>
            {
                return Err(
                    "does not allow one of its names (nameConstraints). Use another issuer",
                );
            }
            ParsedExtension::BasicConstraints(_)
            | ParsedExtension::KeyUsage(_)
            | ParsedExtension::ExtendedKeyUsage(_)
            | ParsedExtension::NameConstraints(_)
            | ParsedExtension::SubjectAlternativeName(_)
            | ParsedExtension::CRLDistributionPoints(_)
            | ParsedExtension::CertificatePolicies(_)
            | ParsedExtension::PolicyMappings(_)
            | ParsedExtension::PolicyConstraints(_)
            | ParsedExtension::InhibitAnyPolicy(_) => {}
            _ if extension.critical => {
                return Err("has an unsupported critical extension. Use another issuer");
            }
            _ => {}
        }
    }
    Ok(())
}

/// Converts an error of webpki. The result selects the TLS alert and the message for operators.
fn convert_webpki_error(error: webpki::Error) -> Error {
    use webpki::Error as Pki;
    Error::InvalidCertificate(match error {
        Pki::BadDer | Pki::BadDerTime | Pki::TrailingData(_) => CertificateError::BadEncoding,
        Pki::CertNotValidYet { .. } => CertificateError::NotValidYet,
        Pki::CertExpired { .. } | Pki::InvalidCertValidity => CertificateError::Expired,
        Pki::UnknownIssuer => CertificateError::UnknownIssuer,
        Pki::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        _ if error == WRONG_PURPOSE => CertificateError::InvalidPurpose,
        Pki::UnsupportedSignatureAlgorithmContext(context) => {
            CertificateError::UnsupportedSignatureAlgorithmContext {
                signature_algorithm_id: context.signature_algorithm_id,
                supported_algorithms: context.supported_algorithms,
            }
        }
        other => CertificateError::Other(OtherError(Arc::new(other))),
    })
}
