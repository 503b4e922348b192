//! Carries the reason for refusing a certificate through rustls.

use rustls::{CertificateError, Error, OtherError};
use std::fmt;
use std::sync::Arc;

/// A rejection because of an issuer, a revocation list or the allowed names.
#[derive(Debug)]
pub(crate) struct Refusal(String);

impl Refusal {
    pub(super) fn error(reason: String) -> Error {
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
