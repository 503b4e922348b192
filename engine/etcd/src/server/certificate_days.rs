//! The expiry of the certificates on the client ports, which the engine knows nothing of.

use quorate_engine::tls_parts::{ListenerParts, relied_until_s};
use x509_parser::time::ASN1Time;

/// The expiry in Unix seconds. All client ports of the process have the same files.
static END_S: parking_lot::Mutex<Option<i64>> = parking_lot::Mutex::new(None);

/// Records the certificates that the client ports use from now on.
pub(super) fn on_loaded(parts: &ListenerParts) {
    let trusted = parts.trusted.as_deref().unwrap_or_default();
    let end_s = relied_until_s(
        &parts.identity.cert,
        trusted,
        true,
        ASN1Time::now().timestamp(),
    );
    *END_S.lock() = Some(end_s);
}

/// Returns the days until the certificate or a CA expires, or `None` without TLS.
pub(super) fn days_left() -> Option<i64> {
    let end_s = (*END_S.lock())?;
    Some((end_s - ASN1Time::now().timestamp()).div_euclid(86_400))
}
