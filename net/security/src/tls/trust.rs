//! Revalidates the peer certificate of an open connection after the trust store changes.
//!
//! Each connection keeps a fingerprint of the trust store that accepted it. When the fingerprint no
//! longer matches, the peer's chain is verified again as of the time of the handshake. A listener
//! does this before the connection's next request, or in its next sweep over all connections. The
//! clients that a node creates share its certificates, and check before each write and after each
//! read.

use super::certificate::CertificateInfo;
use super::failures::describe_tls_error;
use super::rules::CertificateRules;
use crate::SecurityError;
use aws_lc_rs::digest::{Context, SHA256};
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::{ClientConfig, Error, ServerConfig};
use std::sync::Arc;
use std::time::Duration;

/// A digest of the trust store and certificate rules. It excludes the local certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint([u8; 32]);

impl Fingerprint {
    pub(crate) fn compute(trusted: &[CertificateDer<'_>], rules: &CertificateRules) -> Self {
        let mut digest = Context::new(&SHA256);
        // Each certificate begins with its length.
        trusted.iter().for_each(|one| digest.update(one));
        digest.update(format!("{rules:?}").as_bytes());
        let digest = digest.finish();
        Self(*digest.as_ref().first_chunk().expect("it has 32 bytes"))
    }
}

/// A client or server rustls configuration, with a handle to its verifier for later revalidation.
#[derive(Debug)]
pub struct Side<Config, Verifier: ?Sized> {
    /// The configuration for new connections.
    pub config: Arc<Config>,
    pub(crate) verifier: Arc<Verifier>,
    pub(crate) fingerprint: Fingerprint,
}

/// The TLS configuration of a listener.
pub type ListenerTlsConfig = Side<ServerConfig, dyn ClientCertVerifier>;
pub(crate) type ClientTlsConfig = Side<ClientConfig, dyn ServerCertVerifier>;

type VerifyResult = Result<(), Error>;

/// Explains why an open connection has failed its review.
pub(super) fn no_longer_trusted_error(error: Error) -> SecurityError {
    SecurityError::new(format!(
        "it is no longer trusted: {}",
        describe_tls_error(&error)
    ))
}

/// The trust store and time against which a connection's peer was verified.
pub struct PeerVerification {
    /// Identifies the trust store that last accepted the other end.
    trust_fingerprint: Fingerprint,
    handshake_started_at: UnixTime,
}

impl PeerVerification {
    /// Records the trust store for a handshake that starts now.
    pub(super) fn new(trust_fingerprint: Fingerprint) -> Self {
        let handshake_started_at = UnixTime::now();
        Self {
            trust_fingerprint,
            handshake_started_at,
        }
    }

    /// Records the trust store of `listener` for a handshake that starts now.
    #[must_use]
    pub fn for_listener(listener: &ListenerTlsConfig) -> Self {
        Self::new(listener.fingerprint)
    }

    /// Verifies a client's chain again if the listener's trust store or rules have changed.
    ///
    /// # Errors
    /// Returns the reason why the connection must be closed.
    pub fn revalidate_client(
        &mut self,
        side: &ListenerTlsConfig,
        chain: &[CertificateDer<'_>],
    ) -> VerifyResult {
        self.revalidate_chain(side.fingerprint, chain, |own, above, time| {
            side.verifier.verify_client_cert(own, above, time).map(drop)
        })
    }

    pub(super) fn revalidate_server(
        &mut self,
        side: &ClientTlsConfig,
        host: &ServerName<'_>,
        chain: &[CertificateDer<'_>],
    ) -> VerifyResult {
        self.revalidate_chain(side.fingerprint, chain, |own, above, time| {
            let verified = (side.verifier).verify_server_cert(own, above, host, &[], time);
            verified.map(drop)
        })
    }

    fn revalidate_chain(
        &mut self,
        fingerprint: Fingerprint,
        chain: &[CertificateDer<'_>],
        verify: impl Fn(&CertificateDer<'_>, &[CertificateDer<'_>], UnixTime) -> VerifyResult,
    ) -> VerifyResult {
        if fingerprint != self.trust_fingerprint
            && let Some((own, above)) = chain.split_first()
        {
            // A CA that was renewed after the handshake was not valid yet at that time.
            verify(own, above, self.verification_time(own))
                .or_else(|error| verify(own, above, UnixTime::now()).map_err(|_| error))?;
            self.trust_fingerprint = fingerprint;
        }
        Ok(())
    }

    /// Returns the time to use when revalidating the peer certificate `own`.
    ///
    /// This is the start of the handshake, clamped to the certificate's validity period. The clamp
    /// is needed because the original check used a different time: slightly later, or earlier if
    /// the TLS session was resumed.
    fn verification_time(&self, own: &CertificateDer<'_>) -> UnixTime {
        let Ok(details) = CertificateInfo::from_der(own) else {
            return self.handshake_started_at;
        };
        let [first_s, last_s] = [details.not_before_s, details.not_after_s]
            .map(|at_s| u64::try_from(at_s).unwrap_or_default());
        let at_s = self.handshake_started_at.as_secs().max(first_s).min(last_s);
        UnixTime::since_unix_epoch(Duration::from_secs(at_s))
    }
}
