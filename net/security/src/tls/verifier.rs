//! Decides whether the certificate of the other side counts.
//!
//! rustls checks the chain. Two more certificates count, as in Java and OpenSSL: one that stands in
//! the trust store itself, and one that names its host only as CN.

use super::certificate::Details;
use super::rules::CertificateRules;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme,
};
use std::fmt;
use std::sync::Arc;

/// Checks a server's certificate and, unless told otherwise, its name.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    pub(crate) inner: Arc<WebPkiServerVerifier>,
    pub(crate) trusted: Vec<CertificateDer<'static>>,
    pub(crate) checks_names: bool,
    pub(crate) rules: CertificateRules,
}

/// Takes any certificate whose key the server has. That encrypts, and proves nothing.
#[derive(Debug)]
pub(crate) struct AnyServer(pub(crate) WebPkiSupportedAlgorithms);

/// Checks a client's certificate.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub(crate) inner: Arc<dyn ClientCertVerifier>,
    pub(crate) trusted: Vec<CertificateDer<'static>>,
    pub(crate) rules: CertificateRules,
}

/// The reason of [`CertificateRules`], inside an error of rustls.
#[derive(Debug)]
pub(crate) struct Refusal(String);

impl Refusal {
    fn error(reason: String) -> Error {
        CertificateError::Other(OtherError(Arc::new(Self(reason)))).into()
    }

    pub(crate) fn of(error: &Error) -> Option<&Self> {
        match error {
            Error::InvalidCertificate(CertificateError::Other(other)) => other.0.downcast_ref(),
            _ => None,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refusal {}

fn chain<'a>(own: &'a CertificateDer<'_>, above: &'a [CertificateDer<'_>]) -> Vec<&'a [u8]> {
    let above = above.iter().map(AsRef::as_ref);
    std::iter::once(own.as_ref()).chain(above).collect()
}

/// Checks a certificate of the trust store. It needs no signer, and may be that of an authority.
fn check_trusted(
    certificate: &CertificateDer<'_>,
    now: UnixTime,
    has_purpose: fn(&Details) -> bool,
) -> Result<(), Error> {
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

/// Whether a certificate without DNS names has the host as its CN.
fn has_common_name(certificate: &CertificateDer<'_>, host: &ServerName<'_>) -> bool {
    let (ServerName::DnsName(host), Ok(details)) = (host, Details::read(certificate)) else {
        return false;
    };
    let (host, name) = (host.as_ref(), details.host_by_name.unwrap_or_default());
    match (name.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, own))) => domain.contains('.') && domain.eq_ignore_ascii_case(own),
        _ => name.eq_ignore_ascii_case(host),
    }
}

/// The methods that both verifiers leave to rustls.
macro_rules! signatures_by_rustls {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            (self.inner).verify_tls12_signature(message, certificate, signature)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            (self.inner).verify_tls13_signature(message, certificate, signature)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.inner.supported_verify_schemes()
        }
    };
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = if self.trusted.contains(end_entity) {
            check_trusted(end_entity, now, |details| details.is_for_servers)?;
            verify_server_name(&ParsedCertificate::try_from(end_entity)?, host)
        } else {
            let inner = &self.inner;
            (inner.verify_server_cert(end_entity, intermediates, host, ocsp, now)).map(drop)
        };
        match verified {
            // The name is checked last: everything else is in order.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if !self.checks_names || has_common_name(end_entity, host) => {}
            verified => verified?,
        }
        let checked = (self.rules).check_revocation(&chain(end_entity, intermediates));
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
        verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.inner.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.root_hint_subjects()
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
            (self.inner).verify_client_cert(end_entity, intermediates, now)?;
        }
        let checked = self.rules.check(&chain(end_entity, intermediates));
        checked.map_err(Refusal::error)?;
        Ok(ClientCertVerified::assertion())
    }

    signatures_by_rustls!();
}
