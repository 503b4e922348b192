//! Carries the reason for refusing a certificate through rustls.

use rustls::{CertificateError, Error, OtherError};
use std::fmt;
use std::sync::Arc;

/// A rejection because of an issuer, a revocation list or the allowed names.
#[derive(Debug)]
pub(crate) struct CertificateRejection(String);

impl CertificateRejection {
    pub(super) fn new_tls_error(reason: String) -> Error {
        CertificateError::Other(OtherError(Arc::new(Self(reason)))).into()
    }

    pub(crate) fn from_tls_error(error: &Error) -> Option<&Self> {
        match error {
            Error::InvalidCertificate(CertificateError::Other(other)) => other.0.downcast_ref(),
            _ => None,
        }
    }
}

impl fmt::Display for CertificateRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for CertificateRejection {}
