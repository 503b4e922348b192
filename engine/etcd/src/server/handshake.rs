//! TLS handshakes with clients.
//!
//! The certificate, CA and revocation list are reloaded when their files change. Open connections
//! are then verified again, and closed if their client certificate is no longer accepted.
//! Rejections are logged with their cause, subject to a rate limit.

use super::socket::Stream;
use crate::tls::Files;
use parking_lot::Mutex;
use quorate_engine::tls_parts::{ListenerParts, ListenerSide, VerifiedTrust, common_name};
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
const DEADLINE: Duration = Duration::from_secs(10);

/// The rate limit window for logging rejected connections. Within it, each cause is logged once, up
/// to `CAUSES_MAX` causes.
const LOG_PERIOD: Duration = Duration::from_secs(10);
const CAUSES_MAX: usize = 16;

/// A TLS acceptor that uses the most recent valid contents of its certificate files.
pub struct Acceptor {
    /// The current TLS configuration and the client certificate verifier that it uses.
    current: watch::Sender<Arc<ListenerSide>>,
    reports_names: bool,
    rejections: Mutex<Rejections>,
}

/// A client connection that has completed its TLS handshake.
pub(super) struct TlsConnection {
    /// The decrypted byte stream.
    pub stream: Box<dyn Stream>,
    pub name: Option<Arc<str>>,
    pub client_chain: ClientChain,
}

/// The certificate chain that a client presented, kept so that it can be verified again when the
/// TLS files change.
pub(super) struct ClientChain {
    chain: Vec<CertificateDer<'static>>,
    trust: VerifiedTrust,
    changes: watch::Receiver<Arc<ListenerSide>>,
}

#[derive(Default)]
struct Rejections {
    total: u64,
    logged: Vec<(String, Instant)>,
}

impl Acceptor {
    /// Creates an acceptor that reloads `files` when they change.
    ///
    /// If `own` is set, it replaces the server certificate in `files`. If `reports_names` is true,
    /// each handshake reports the common name of the client certificate.
    pub fn new(
        files: Files,
        own: Option<Arc<CertifiedKey>>,
        reports_names: bool,
    ) -> Result<Arc<Self>, String> {
        let read_identity = move |files: &Files| own.clone().map_or_else(|| files.identity(), Ok);
        let read_trusted = |files: &Files| {
            (!files.authority.is_empty())
                .then(|| files.trusted())
                .transpose()
        };
        let build = |parts: &ListenerParts| parts.build().map_err(|error| error.to_string());
        let mut suites = DEFAULT_CIPHER_SUITES.to_vec();
        suites.retain(|suite| {
            suite.tls13().is_some() || files.suites.is_empty() || files.suites.contains(suite)
        });
        let mut parts = ListenerParts {
            identity: read_identity(&files)?,
            trusted: read_trusted(&files)?,
            needs_certificate: true,
            rules: files.rules()?,
            versions: files.versions.clone(),
            suites,
            protocols: vec![b"h2".to_vec(), b"http/1.1".to_vec()],
        };
        let acceptor = Arc::new(Self {
            current: watch::Sender::new(build(&parts)?),
            reports_names,
            rejections: Mutex::default(),
        });
        let followed = Arc::clone(&acceptor);
        files.load_and_watch(move |files| {
            // One damaged file must not keep a removed CA or a revoked certificate in use.
            let results = [
                read_identity(files).map(|new| parts.identity = new),
                read_trusted(files).map(|new| parts.trusted = new),
                files.rules().map(|new| parts.rules = new),
            ];
            followed.current.send_replace(build(&parts)?);
            super::certificate_days::on_loaded(&parts);
            results.into_iter().collect()
        })?;
        Ok(acceptor)
    }

    /// Performs the TLS handshake for a single HTTP/1.1 request. Returns `None` if it fails.
    pub(super) async fn accept_http1(&self, stream: Box<dyn Stream>) -> Option<Box<dyn Stream>> {
        let mut config = Arc::clone(&self.current.borrow().config);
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
        let mut changes = self.current.subscribe();
        let listener = Arc::clone(&changes.borrow_and_update());
        let config = Arc::clone(&listener.config);
        let trust = VerifiedTrust::of_listener(&listener);
        let cause = match timeout(DEADLINE, TlsAcceptor::from(config).accept(stream)).await {
            Ok(Ok(stream)) => {
                let chain = stream
                    .get_ref()
                    .1
                    .peer_certificates()
                    .unwrap_or_default()
                    .to_vec();
                let own = chain.first().filter(|_| self.reports_names);
                return Some(TlsConnection {
                    stream: Box::new(stream),
                    name: own.and_then(|own| common_name(own)).map(Arc::from),
                    client_chain: ClientChain {
                        chain,
                        trust,
                        changes,
                    },
                });
            }
            // Plain I/O errors are not logged, because health probes connect and disconnect at
            // once.
            Ok(Err(error)) => explain(error.get_ref()?.downcast_ref()?),
            Err(_) => format!("the TLS handshake took more than {DEADLINE:?}"),
        };
        self.log(client, cause);
        None
    }

    /// Waits until reloaded TLS files reject this connection's client certificate, then logs the
    /// cause.
    pub(super) async fn until_refused(&self, mut client_chain: ClientChain, client: SocketAddr) {
        let ClientChain {
            chain,
            trust,
            changes,
        } = &mut client_chain;
        while changes.changed().await.is_ok() {
            let listener = Arc::clone(&changes.borrow_and_update());
            if let Err(error) = trust.review_client(&listener, chain) {
                let cause = format!("an open connection is closed: {}", explain(&error));
                return self.log(client, cause);
            }
        }
        std::future::pending().await
    }

    fn log(&self, client: SocketAddr, cause: String) {
        let Rejections { total, logged } = &mut *self.rejections.lock();
        *total += 1;
        logged.retain(|(_, time)| time.elapsed() < LOG_PERIOD);
        if logged.len() < CAUSES_MAX && logged.iter().all(|(known, _)| *known != cause) {
            let error = cause.as_str();
            let total = *total;
            tracing::warn!(%client, error, total, "rejected connection on client endpoint");
            logged.push((cause, Instant::now()));
        }
    }
}

fn explain(error: &Error) -> String {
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
