//! TLS handshakes with clients.
//!
//! The certificate, CA and revocation list are reloaded when their files change. Open connections
//! are then verified again, and closed if their client certificate is no longer accepted.
//! Rejections are logged with their cause, subject to a rate limit.

use super::socket::Stream;
use crate::tls::Files;
use parking_lot::Mutex;
use quorate_engine::internal::tls_parts::{
    ListenerTlsConfig, ListenerTlsOptions, PeerVerification, common_name,
};
use rustls::crypto::aws_lc_rs::DEFAULT_CIPHER_SUITES;
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, Error, PeerIncompatible};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

/// The TLS handshake timeout, which is the same as etcd's.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The rate limit window for logging rejected connections. Within it, each cause is logged once, up
/// to `LOGGED_CAUSES_MAX` causes.
const REJECTION_LOG_INTERVAL: Duration = Duration::from_secs(10);
const LOGGED_CAUSES_MAX: usize = 16;

/// A TLS acceptor that uses the most recent valid contents of its certificate files.
pub struct Acceptor {
    /// The current TLS configuration and the client certificate verifier that it uses.
    current_tls_config: watch::Sender<Arc<ListenerTlsConfig>>,
    should_extract_common_name: bool,
    rejection_log: Mutex<RejectionLog>,
}

/// A client connection that has completed its TLS handshake.
pub(super) struct TlsConnection {
    /// The decrypted byte stream.
    pub stream: Box<dyn Stream>,
    pub certificate_name: Option<Arc<str>>,
    pub client_cert_chain: ClientCertChain,
}

/// The certificate chain that a client presented, kept so that it can be verified again when the
/// TLS files change.
pub(super) struct ClientCertChain {
    chain: Vec<CertificateDer<'static>>,
    verified_trust: PeerVerification,
    tls_config_changes: watch::Receiver<Arc<ListenerTlsConfig>>,
}

#[derive(Default)]
struct RejectionLog {
    total_count: u64,
    logged_causes: Vec<(String, Instant)>,
}

impl Acceptor {
    /// Creates an acceptor that reloads `files` when they change.
    ///
    /// If `own` is set, it replaces the server certificate in `files`. If
    /// `should_extract_common_name` is true, each handshake reports the common name of the client
    /// certificate.
    pub fn new(
        files: Files,
        own: Option<Arc<CertifiedKey>>,
        should_extract_common_name: bool,
    ) -> Result<Arc<Self>, String> {
        let read_identity =
            move |files: &Files| own.clone().map_or_else(|| files.load_server_identity(), Ok);
        let read_trusted = |files: &Files| {
            (!files.authority.is_empty())
                .then(|| files.load_trusted_cas())
                .transpose()
        };
        let build = |parts: &ListenerTlsOptions| parts.build().map_err(|error| error.to_string());
        let mut cipher_suites = DEFAULT_CIPHER_SUITES.to_vec();
        cipher_suites.retain(|suite| {
            suite.tls13().is_some()
                || files.cipher_suites.is_empty()
                || files.cipher_suites.contains(suite)
        });
        let mut parts = ListenerTlsOptions {
            certified_key: read_identity(&files)?,
            trusted_certificates: read_trusted(&files)?,
            requires_client_certificate: true,
            certificate_rules: files.load_certificate_rules()?,
            tls_versions: files.versions.clone(),
            cipher_suites,
            alpn_protocols: vec![b"h2".to_vec(), b"http/1.1".to_vec()],
        };
        let acceptor = Arc::new(Self {
            current_tls_config: watch::Sender::new(build(&parts)?),
            should_extract_common_name,
            rejection_log: Mutex::default(),
        });
        let followed = Arc::clone(&acceptor);
        files.load_and_watch(move |files| {
            // One damaged file must not keep a removed CA or a revoked certificate in use.
            let results = [
                read_identity(files).map(|new| parts.certified_key = new),
                read_trusted(files).map(|new| parts.trusted_certificates = new),
                files
                    .load_certificate_rules()
                    .map(|new| parts.certificate_rules = new),
            ];
            followed.current_tls_config.send_replace(build(&parts)?);
            super::certificate_days::on_certificates_loaded(&parts);
            results.into_iter().collect()
        })?;
        Ok(acceptor)
    }

    /// Performs the TLS handshake for a single HTTP/1.1 request. Returns `None` if it fails.
    pub(super) async fn accept_http1(&self, stream: Box<dyn Stream>) -> Option<Box<dyn Stream>> {
        let mut config = Arc::clone(&self.current_tls_config.borrow().config);
        Arc::make_mut(&mut config)
            .alpn_protocols
            .retain(|name| name != b"h2");
        let stream = TlsAcceptor::from(config).accept(stream).await.ok()?;
        Some(Box::new(stream))
    }

    /// Performs the TLS handshake with a client. Returns `None` if it fails.
    pub(super) async fn accept(
        &self,
        stream: Box<dyn Stream>,
        client: SocketAddr,
    ) -> Option<TlsConnection> {
        let mut tls_config_changes = self.current_tls_config.subscribe();
        let listener = Arc::clone(&tls_config_changes.borrow_and_update());
        let config = Arc::clone(&listener.config);
        let verified_trust = PeerVerification::for_listener(&listener);
        let cause = match timeout(HANDSHAKE_TIMEOUT, TlsAcceptor::from(config).accept(stream)).await
        {
            Ok(Ok(stream)) => {
                let chain = stream
                    .get_ref()
                    .1
                    .peer_certificates()
                    .unwrap_or_default()
                    .to_vec();
                let own = chain.first().filter(|_| self.should_extract_common_name);
                return Some(TlsConnection {
                    stream: Box::new(stream),
                    certificate_name: own.and_then(|own| common_name(own)).map(Arc::from),
                    client_cert_chain: ClientCertChain {
                        chain,
                        verified_trust,
                        tls_config_changes,
                    },
                });
            }
            // Plain I/O errors are not logged, because health probes connect and disconnect at
            // once.
            Ok(Err(error)) => describe_handshake_error(error.get_ref()?.downcast_ref()?),
            Err(_) => format!("the TLS handshake took more than {HANDSHAKE_TIMEOUT:?}"),
        };
        self.log_rejection(client, cause);
        None
    }

    /// Waits until reloaded TLS files reject this connection's client certificate, then logs the
    /// cause.
    pub(super) async fn wait_for_cert_rejection(
        &self,
        mut client_chain: ClientCertChain,
        client: SocketAddr,
    ) {
        let ClientCertChain {
            chain,
            verified_trust,
            tls_config_changes,
        } = &mut client_chain;
        while tls_config_changes.changed().await.is_ok() {
            let listener = Arc::clone(&tls_config_changes.borrow_and_update());
            if let Err(error) = verified_trust.revalidate_client(&listener, chain) {
                let cause = format!(
                    "an open connection is closed: {}",
                    describe_handshake_error(&error)
                );
                return self.log_rejection(client, cause);
            }
        }
        std::future::pending().await
    }

    fn log_rejection(&self, client: SocketAddr, cause: String) {
        let RejectionLog {
            total_count,
            logged_causes,
        } = &mut *self.rejection_log.lock();
        *total_count += 1;
        logged_causes.retain(|(_, time)| time.elapsed() < REJECTION_LOG_INTERVAL);
        if logged_causes.len() < LOGGED_CAUSES_MAX
            && logged_causes.iter().all(|(known, _)| *known != cause)
        {
            let error = cause.as_str();
            let total = *total_count;
            tracing::warn!(%client, error, total, "rejected connection on client endpoint");
            logged_causes.push((cause, Instant::now()));
        }
    }
}

fn describe_handshake_error(error: &Error) -> String {
    use CertificateError::*;
    let cause = match error {
        Error::NoCertificatesPresented => "the client has sent no certificate",
        Error::InvalidCertificate(Other(cause)) => match &*cause.to_string() {
            "UnsupportedCertVersion" => {
                "the client's certificate has X.509 version 1. Reissue it with an extension, which \
                 makes it version 3"
            }
            "CaUsedAsEndEntity" => "the client's certificate has CA:TRUE. Reissue it with CA:FALSE",
            other => return other.to_owned(),
        },
        Error::InvalidCertificate(UnknownIssuer | BadSignature) => {
            "the client's certificate is from an unknown CA. See --trusted-ca-file"
        }
        Error::InvalidCertificate(Expired | ExpiredContext { .. }) => {
            "the client's certificate has expired"
        }
        Error::InvalidCertificate(NotValidYet | NotValidYetContext { .. }) => {
            "the client's certificate is not valid yet"
        }
        Error::InvalidCertificate(InvalidPurpose | InvalidPurposeContext { .. }) => {
            "the client's certificate lacks the usage clientAuth, or a key usage for TLS"
        }
        Error::InvalidCertificate(UnsupportedSignatureAlgorithmContext { .. }) => {
            "the client's certificate has a weak or unknown signature. Sign it again with -sha256"
        }
        Error::InvalidMessage(_) => "the client does not speak TLS. Configure it with an https URL",
        Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
            "the client offers no allowed cipher suite. See --cipher-suites"
        }
        Error::AlertReceived(alert) => {
            return format!("the client aborted the handshake with the alert {alert:?}");
        }
        other => return other.to_string(),
    };
    cause.to_owned()
}
