//! The expiry of the certificates on the client ports, which the engine knows nothing of.

use quorate_engine::internal::tls_parts::{ListenerTlsOptions, effective_expiry_s};
use x509_parser::time::ASN1Time;

/// The expiry in Unix seconds. All client ports of the process have the same files.
static EXPIRY_UNIX_S: parking_lot::Mutex<Option<i64>> = parking_lot::Mutex::new(None);

/// Records the certificates that the client ports use from now on.
pub(super) fn on_certificates_loaded(parts: &ListenerTlsOptions) {
    let trusted = parts.trusted_certificates.as_deref().unwrap_or_default();
    let end_s = effective_expiry_s(
        &parts.certified_key.cert,
        trusted,
        true,
        ASN1Time::now().timestamp(),
    );
    *EXPIRY_UNIX_S.lock() = Some(end_s);
}

/// Returns the days until the certificate or a CA expires, or `None` without TLS.
pub(super) fn days_left() -> Option<i64> {
    let end_s = (*EXPIRY_UNIX_S.lock())?;
    Some((end_s - ASN1Time::now().timestamp()).div_euclid(86_400))
}
