//! TLS handshakes with clients.
//!
//! The certificate, CA and revocation list are reloaded when their files change. Open connections
//! are then verified again, and closed if their client certificate is no longer accepted.
//! Rejections are logged with their cause, subject to a rate limit.

use super::socket::Stream;
use crate::tls::Files;
use parking_lot::Mutex;
use quorate_engine::{CertificateRules, client_chain_verifier};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError,
    PeerIncompatible, ServerConfig, SignatureScheme,
};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fmt, io};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use x509_parser::parse_x509_certificate;
use x509_parser::x509::X509Version;

/// The TLS handshake timeout, which is the same as etcd's.
const DEADLINE: Duration = Duration::from_secs(10);

/// The rate limit window for logging rejected connections. Within it, each cause is logged once, up
/// to `CAUSES_MAX` causes.
const LOG_PERIOD: Duration = Duration::from_secs(10);
const CAUSES_MAX: usize = 16;

/// A TLS acceptor that uses the most recent valid contents of its certificate files.
pub struct Acceptor {
    /// The current TLS configuration and the client certificate verifier that it uses.
    current: watch::Sender<(Arc<ServerConfig>, Verifier)>,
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
    time: UnixTime,
    changes: watch::Receiver<(Arc<ServerConfig>, Verifier)>,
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
        let mut identity = read_identity(&files)?;
        let mut verifier = Verifier {
            chains: chain_verifier(&files)?,
            rules: files.rules()?.into(),
        };
        let acceptor = Arc::new(Self {
            current: watch::Sender::new((config(&files, &identity, &verifier)?, verifier.clone())),
            reports_names,
            rejections: Mutex::default(),
        });
        let followed = Arc::clone(&acceptor);
        files.follow(move |files| {
            // One damaged file must not keep a removed CA or a revoked certificate in use.
            let results = [
                read_identity(files).map(|new| identity = new),
                chain_verifier(files).map(|new| verifier.chains = new),
                files.rules().map(|new| verifier.rules = new.into()),
            ];
            let config = config(files, &identity, &verifier)?;
            followed.current.send_replace((config, verifier.clone()));
            results.into_iter().collect()
        })?;
        Ok(acceptor)
    }

    /// Performs the TLS handshake with a client. Returns `None` if it fails.
    pub(super) async fn accept(
        &self,
        stream: Box<dyn Stream>,
        client: SocketAddr,
    ) -> Option<TlsConnection> {
        let mut changes = self.current.subscribe();
        let config = Arc::clone(&changes.borrow_and_update().0);
        let cause = match timeout(DEADLINE, TlsAcceptor::from(config).accept(stream)).await {
            Ok(Ok(stream)) => {
                let chain = stream.get_ref().1.peer_certificates();
                let name = chain.filter(|_| self.reports_names).and_then(common_name);
                let (chain, time) = (chain.unwrap_or_default().to_vec(), UnixTime::now());
                let (stream, client_chain) = (
                    Box::new(stream),
                    ClientChain {
                        chain,
                        time,
                        changes,
                    },
                );
                return Some(TlsConnection {
                    stream,
                    name,
                    client_chain,
                });
            }
            // Plain I/O errors are not logged, because health probes connect and disconnect at
            // once.
            Ok(Err(error)) => explain(error.get_ref()?.downcast_ref()?),
            Err(_) => format!("the handshake of TLS took more than {DEADLINE:?}"),
        };
        self.log(client, cause);
        None
    }

    /// Waits until reloaded TLS files reject this connection's client certificate, then logs the
    /// cause.
    pub(super) async fn until_refused(&self, mut client_chain: ClientChain, client: SocketAddr) {
        if let Some((own, intermediates)) = client_chain.chain.split_first() {
            while client_chain.changes.changed().await.is_ok() {
                let verifier = client_chain.changes.borrow_and_update().1.clone();
                let time = within_dates(client_chain.time, own);
                let verify_at = |time| verifier.verify_client_cert(own, intermediates, time);
                // A CA that was renewed after the handshake was not valid yet at that time.
                if let Err(error) = verify_at(time)
                    && verify_at(UnixTime::now()).is_err()
                {
                    let cause = format!("an open connection is closed: {}", explain(&error));
                    return self.log(client, cause);
                }
            }
        }
        std::future::pending().await
    }

    fn log(&self, client: SocketAddr, cause: String) {
        let Rejections { total, logged } = &mut *self.rejections.lock();
        *total += 1;
        logged.retain(|(_, time)| time.elapsed() < LOG_PERIOD);
        if logged.len() < CAUSES_MAX && logged.iter().all(|(known, _)| *known != cause) {
            let (error, total) = (cause.as_str(), *total);
            tracing::warn!(%client, error, total, "rejected connection on client endpoint");
            logged.push((cause, Instant::now()));
        }
    }
}

/// Builds a TLS server configuration with a fresh session cache, so that clients cannot resume
/// sessions that were accepted under earlier files.
fn config(
    files: &Files,
    identity: &Arc<CertifiedKey>,
    verifier: &Verifier,
) -> Result<Arc<ServerConfig>, String> {
    let mut provider = default_provider();
    provider.cipher_suites.retain(|suite| {
        suite.tls13().is_some() || files.suites.is_empty() || files.suites.contains(suite)
    });
    let mut config = ServerConfig::builder_with_provider(provider.into())
        .with_protocol_versions(&files.versions)
        .map_err(|error| error.to_string())?
        .with_client_cert_verifier(Arc::new(verifier.clone()))
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(identity))));
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config.into())
}

fn chain_verifier(files: &Files) -> Result<Arc<dyn ClientCertVerifier>, String> {
    match &*files.authority {
        "" => Ok(WebPkiClientVerifier::no_client_auth()),
        path => client_chain_verifier(files.trusted()?)
            .map_err(|error| format!("cannot use {path}: {error}")),
    }
}

/// Clamps `time` to the certificate's expiry. With session resumption, the certificate may already
/// have expired by the time of the handshake.
fn within_dates(time: UnixTime, own: &CertificateDer<'_>) -> UnixTime {
    let end_s = parse_x509_certificate(own).map(|(_, own)| own.validity().not_after.timestamp());
    let end_s = end_s.ok().and_then(|end_s| u64::try_from(end_s).ok());
    end_s.map_or(time, |end_s| {
        time.min(UnixTime::since_unix_epoch(Duration::from_secs(end_s)))
    })
}

/// Returns the common name of the leaf certificate. As in Go, the last one wins if there are
/// several.
fn common_name(chain: &[CertificateDer<'_>]) -> Option<Arc<str>> {
    let (_, own) = parse_x509_certificate(chain.first()?).ok()?;
    let name = own.subject().iter_common_name().last()?.as_str().ok()?;
    (!name.is_empty()).then(|| name.into())
}

fn explain(error: &Error) -> String {
    use CertificateError::*;
    let cause = match error {
        Error::NoCertificatesPresented => "the client has sent no certificate",
        Error::InvalidCertificate(Other(cause)) => return cause.to_string(),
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
            "the client's certificate lacks the usage clientAuth"
        }
        Error::InvalidMessage(_) => "the client does not speak TLS. Let it use https",
        Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
            "the client offers no allowed cipher suite. See --cipher-suites"
        }
        Error::AlertReceived(alert) => {
            return format!("the client has ended the handshake with the alert {alert:?}");
        }
        other => return other.to_string(),
    };
    cause.to_owned()
}

/// A client certificate verifier that checks the chain, then the revocation list and the allowed
/// names.
#[derive(Clone)]
struct Verifier {
    chains: Arc<dyn ClientCertVerifier>,
    rules: Arc<CertificateRules>,
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.chains.fmt(f)
    }
}

fn refusal(cause: impl Into<String>) -> Error {
    CertificateError::Other(OtherError(Arc::new(io::Error::other(cause.into())))).into()
}

/// Returns an explanation if the certificate has a defect that Go tolerates but rustls rejects.
fn unsupported_form(certificate: &CertificateDer<'_>) -> Option<&'static str> {
    let (_, own) = parse_x509_certificate(certificate).ok()?;
    if own.version() == X509Version::V1 {
        Some("the client's certificate has X.509 version 1. Make it again with an extension")
    } else {
        own.is_ca()
            .then_some("the client's certificate has CA:TRUE. Make one with CA:FALSE")
    }
}

impl ClientCertVerifier for Verifier {
    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = (self.chains.verify_client_cert(own, intermediates, now))
            .map_err(|error| unsupported_form(own).map_or(error, refusal))?;
        let chain: Vec<_> = [own].into_iter().chain(intermediates).collect();
        self.rules.check(&chain).map_err(refusal)?;
        Ok(verified)
    }

    fn offer_client_auth(&self) -> bool {
        self.chains.offer_client_auth()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chains.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, own, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, own, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
