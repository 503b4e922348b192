//! Loads key stores, trust stores and TLS options from Kafka's `ssl.*` settings.

use super::certificate::Details;
use super::rules::CertificateRules;
use super::{own_chain, pem};
use crate::SecurityError;
use crate::files::Files;
use quorate_properties::text_of;
use rustls::crypto::aws_lc_rs::DEFAULT_CIPHER_SUITES;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::version::{TLS12, TLS13};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

/// A callback that returns the value of a configuration key, if it is set.
pub type Lookup<'a> = dyn Fn(&str) -> Option<String> + 'a;

/// The supported Kafka `ssl.*` keys for key stores, trust stores and TLS options.
pub const STORE_KEYS: &[&str] = &[
    "ssl.keystore.type",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.key.password",
    "ssl.truststore.type",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.certificates",
    "ssl.client.auth",
    "ssl.endpoint.identification.algorithm",
    "ssl.enabled.protocols",
];

const CIPHER_SUITES: &str = "quorate.ssl.cipher.suites";
const CRL: &str = "quorate.ssl.crl.location";
const COMMON_NAMES: &str = "quorate.ssl.allowed.common.names";
const HOST_NAMES: &str = "quorate.ssl.allowed.host.names";
const CLIENT_KEYSTORE: &str = "quorate.ssl.client.keystore.location";
const SERVER_VERIFIED: &str = "quorate.ssl.server.verified";

/// The TLS configuration keys that are specific to Quorate.
pub const NODE_KEYS: &[&str] = &[
    CIPHER_SUITES,
    CRL,
    COMMON_NAMES,
    HOST_NAMES,
    CLIENT_KEYSTORE,
    SERVER_VERIFIED,
];

/// The error text for X.509 v1 certificates, which `openssl x509 -req` creates by default before
/// OpenSSL 3.2.
pub(crate) const NOT_VERSION_3: &str = "has version 1, but only X.509 version 3 is supported. Sign \
                                        it again with an extension: echo subjectAltName=DNS:HOST > \
                                        ext && openssl x509 -req -extfile ext -in REQUEST -CA \
                                        CA_CERTIFICATE -CAkey CA_KEY -out NEW";

/// A certificate chain and its private key.
pub(crate) struct Identity {
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key: PrivateKeyDer<'static>,
    pub(crate) details: Details,
}

/// Whether clients need a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientAuth {
    None,
    Requested,
    Required,
}

/// The certificates and TLS options of one listener or client.
pub(crate) struct Stores {
    pub(crate) identity: Option<Identity>,
    pub(crate) trusted: Vec<CertificateDer<'static>>,
    pub(crate) client_auth: ClientAuth,
    /// Whether host name verification is enabled.
    pub(crate) checks_names: bool,
    /// Whether a server's certificate is checked at all.
    pub(crate) verifies_servers: bool,
    pub(crate) versions: Vec<&'static SupportedProtocolVersion>,
    pub(crate) suites: Vec<SupportedCipherSuite>,
    pub(crate) rules: CertificateRules,
}

/// The times at which a listener's certificates expire, in Unix seconds.
#[derive(Clone, Copy)]
pub(crate) struct Expiry {
    /// The end of the certificate or its issuer, after which the key store no longer loads.
    pub(crate) own_expiry_s: i64,
    /// The first end among the certificate and all CAs that the listener relies on.
    pub(crate) relied_s: i64,
}

/// The properties of a listener's certificate that the node monitors.
#[derive(Default)]
pub(crate) struct CertificateFacts {
    pub(crate) expiry: Option<Expiry>,
    pub(crate) trusted: Vec<CertificateDer<'static>>,
    /// The certificate's subject, if its key usage forbids signatures.
    pub(crate) unable_to_sign: Option<String>,
}

impl Stores {
    /// Returns the expiry times and key usage to monitor.
    pub(crate) fn facts(&self, verifies_peers: bool) -> CertificateFacts {
        let Some(own) = &self.identity else {
            return CertificateFacts::default();
        };
        CertificateFacts {
            expiry: Some(Expiry {
                own_expiry_s: own.details.not_after_s,
                relied_s: own_chain::relied_until_s(
                    &own.chain,
                    &self.trusted,
                    verifies_peers,
                    now_s(),
                ),
            }),
            trusted: self.trusted.clone(),
            unable_to_sign: (!own.details.may_sign).then(|| own.details.subject.clone()),
        }
    }

    pub(crate) fn read(get: &Lookup<'_>, files: &Files) -> Result<Self, SecurityError> {
        let trusted = read_trusted(get, files);
        Ok(Self {
            identity: read_identity(get, files, trusted.as_deref().unwrap_or_default())?,
            trusted: trusted?,
            client_auth: match get("ssl.client.auth").as_deref() {
                None | Some("none") => ClientAuth::None,
                Some("requested") => ClientAuth::Requested,
                Some("required") => ClientAuth::Required,
                Some(other) => {
                    let allowed = "one of required, requested, none";
                    return Err(not_allowed("ssl.client.auth", other, allowed));
                }
            },
            checks_names: match get("ssl.endpoint.identification.algorithm") {
                None => true,
                Some(name) if name.eq_ignore_ascii_case("https") => true,
                Some(name) if name.is_empty() => false,
                Some(other) => {
                    let key = "ssl.endpoint.identification.algorithm";
                    return Err(not_allowed(key, &other, "https, or nothing"));
                }
            },
            verifies_servers: match get(SERVER_VERIFIED).map(|text| text.to_lowercase()) {
                None => true,
                Some(text) => (text.parse())
                    .map_err(|_| not_allowed(SERVER_VERIFIED, &text, "true or false"))?,
            },
            versions: read_versions(get)?,
            suites: read_suites(get)?,
            rules: read_rules(get, files)?,
        })
    }

    /// Reads the TLS settings for outgoing connections, using the separate client key store if one
    /// is set.
    pub(crate) fn read_for_client(get: &Lookup<'_>, files: &Files) -> Result<Self, SecurityError> {
        let Some(own) = get(CLIENT_KEYSTORE) else {
            return Self::read(get, files);
        };
        let get = |key: &str| match key {
            "ssl.keystore.location" => Some(own.clone()),
            "ssl.keystore.certificate.chain" => None,
            _ => get(key),
        };
        Self::read(&get, files)
    }
}

fn not_allowed(key: &str, value: &str, allowed: &str) -> SecurityError {
    SecurityError::new(format!(
        "{key} = {value:?} is not allowed. Allowed: {allowed}"
    ))
}

fn read_versions(
    get: &Lookup<'_>,
) -> Result<Vec<&'static SupportedProtocolVersion>, SecurityError> {
    let Some(names) = get("ssl.enabled.protocols") else {
        return Ok(vec![&TLS13, &TLS12]);
    };
    let names = names.split(',').map(str::trim);
    let version = |name: &str| match name {
        "TLSv1.3" => Ok(&TLS13),
        "TLSv1.2" => Ok(&TLS12),
        other => {
            let allowed = "TLSv1.2 and TLSv1.3, separated by commas";
            Err(not_allowed("ssl.enabled.protocols", other, allowed))
        }
    };
    names.map(version).collect()
}

fn list(get: &Lookup<'_>, key: &str) -> Vec<String> {
    let text = get(key).unwrap_or_default();
    let names = text.split(',').map(str::trim);
    let names = names.filter(|name| !name.is_empty());
    names.map(str::to_owned).collect()
}

/// Reads the enabled cipher suites. The setting restricts only TLS 1.2, since all TLS 1.3 suites
/// are strong.
fn read_suites(get: &Lookup<'_>) -> Result<Vec<SupportedCipherSuite>, SecurityError> {
    let name = |suite: &SupportedCipherSuite| format!("{:?}", suite.suite());
    let wanted = list(get, CIPHER_SUITES);
    let mut suites = DEFAULT_CIPHER_SUITES.to_vec();
    let older = suites.iter().filter(|suite| suite.tls13().is_none());
    let known: Vec<String> = older.map(name).collect();
    if let Some(other) = wanted.iter().find(|one| !known.contains(one)) {
        return Err(not_allowed(CIPHER_SUITES, other, &known.join(", ")));
    }
    suites.retain(|one| wanted.is_empty() || one.tls13().is_some() || wanted.contains(&name(one)));
    Ok(suites)
}

fn read_rules(get: &Lookup<'_>, files: &Files) -> Result<CertificateRules, SecurityError> {
    let path = get(CRL);
    let crl = path.as_ref().map(|path| files.bytes(Path::new(path)));
    let [common_names, host_names] = [COMMON_NAMES, HOST_NAMES].map(|key| list(get, key));
    CertificateRules::new(None, &[], &host_names)
        .map_err(|text| SecurityError::new(text).at(HOST_NAMES))?;
    CertificateRules::new(crl.transpose()?.as_deref(), &common_names, &host_names)
        .map_err(|text| SecurityError::new(text).at(path.unwrap_or_default()))
}

fn read_identity(
    get: &Lookup<'_>,
    files: &Files,
    trusted: &[CertificateDer<'static>],
) -> Result<Option<Identity>, SecurityError> {
    let store = store_text("keystore", get, files)?;
    let (chain, key, place, key_place) = match (store, get("ssl.keystore.certificate.chain")) {
        (Some((text, path)), None) => (text.clone(), text, path.clone(), path),
        (None, Some(chain)) => {
            let key = get("ssl.keystore.key").ok_or_else(|| {
                SecurityError::new("ssl.keystore.certificate.chain needs ssl.keystore.key")
            })?;
            let place = |key: &str| format!("ssl.keystore.{key}");
            (chain, key, place("certificate.chain"), place("key"))
        }
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => {
            return Err(SecurityError::new(
                "ssl.keystore.location and ssl.keystore.certificate.chain are both set. Remove \
                 one of them",
            ));
        }
    };
    let password = get("ssl.key.password");
    let key = pem::private_key(&key, password.as_deref()).map_err(|error| error.at(key_place))?;
    let read = || {
        let (chain, details) =
            own_chain::build(&pem::certificates(&chain)?, &key, trusted, now_s())?;
        if !details.is_version_3 {
            let text = format!("the certificate of {} {NOT_VERSION_3}", details.subject);
            return Err(SecurityError::new(text));
        }
        Ok(Identity {
            chain,
            key,
            details,
        })
    };
    read()
        .map(Some)
        .map_err(|error: SecurityError| error.at(place))
}

/// Returns the Unix time in seconds.
pub(crate) fn now_s() -> i64 {
    now_ms() / 1000
}

/// Returns the Unix time in milliseconds.
#[allow(clippy::disallowed_methods)] // certificate and file times use the wall clock
pub(crate) fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| {
        i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
    })
}

fn read_trusted(
    get: &Lookup<'_>,
    files: &Files,
) -> Result<Vec<CertificateDer<'static>>, SecurityError> {
    let (text, place) = match (
        store_text("truststore", get, files)?,
        get("ssl.truststore.certificates"),
    ) {
        (Some(store), None) => store,
        (None, Some(text)) => (text, "ssl.truststore.certificates".to_owned()),
        (None, None) => return Ok(Vec::new()),
        (Some(_), Some(_)) => {
            return Err(SecurityError::new(
                "ssl.truststore.location and ssl.truststore.certificates are both set. Remove one \
                 of them",
            ));
        }
    };
    let found = pem::certificates(&text).map_err(|error| error.at(&place))?;
    if found.is_empty() {
        Err(SecurityError::new("there is no certificate").at(place))
    } else {
        Ok(found)
    }
}

/// Returns the PEM text and path of the key store or trust store, if configured.
fn store_text(
    store: &str,
    get: &Lookup<'_>,
    files: &Files,
) -> Result<Option<(String, String)>, SecurityError> {
    let key = |part: &str| format!("ssl.{store}.{part}");
    let kind = get(&key("type"));
    let location = get(&key("location"));
    let is_other = |kind: &String| !kind.eq_ignore_ascii_case("PEM");
    if let Some(kind) = kind.filter(is_other) {
        let path = location.as_deref().unwrap_or("STORE");
        return Err(conversion_error(&kind.to_uppercase(), path).at(key("type")));
    }
    let Some(location) = location else {
        return Ok(None);
    };
    let bytes = files.bytes(Path::new(&location))?;
    let location = name_of_memory_file(&location).unwrap_or(location);
    match bytes[..] {
        [0xfe, 0xed, 0xfe, 0xed, ..] => Err(conversion_error("JKS", &location).at(&location)),
        // A PKCS12 store begins with its version, 3. A key has 0 or 1 there.
        [0x30, 0x82, _, _, 2, 1, 3, ..] => Err(conversion_error("PKCS12", &location).at(&location)),
        _ if x509_parser::parse_x509_certificate(&bytes).is_ok() => {
            Err(from_der("certificate", "x509", &location))
        }
        _ if PrivateKeyDer::try_from(&bytes[..]).is_ok() => Err(from_der("key", "pkey", &location)),
        [0x30, length, ..] if length >= 0x80 => {
            Err(conversion_error("PKCS12", &location).at(&location))
        }
        _ if get(&key("password")).is_some() => Err(SecurityError::new(format!(
            "{} has no effect on a store of type PEM. Remove it; ssl.key.password decrypts the \
             private key",
            key("password")
        ))),
        _ => Ok(Some((text_of(&bytes), location))),
    }
}

/// Returns the name of the in-memory file at `path`. `quorate-etcd` joins a certificate and its key
/// in such a file, and names it after the file that the operator knows.
fn name_of_memory_file(path: &str) -> Option<String> {
    let target = std::fs::read_link(path).ok()?;
    let name = target.to_str()?.strip_prefix("/memfd:")?;
    Some(name.trim_end_matches(" (deleted)").to_owned())
}

fn shell_quote(path: &str) -> String {
    format!("'{}'", path.replace('\'', r"'\''"))
}

/// Builds an error with the command that converts a DER certificate or key to PEM.
fn from_der(what: &str, command: &str, path: &str) -> SecurityError {
    let old = shell_quote(path);
    let new = shell_quote(&format!("{path}.pem"));
    SecurityError::new(format!(
        "{path}: Quorate reads PEM stores, and this is a {what} in DER. Convert it: openssl \
         {command} -inform DER -in {old} -out {new}"
    ))
}

/// Builds an error with the commands that convert a JKS or PKCS #12 store to PEM.
fn conversion_error(kind: &str, path: &str) -> SecurityError {
    let pem = shell_quote(&format!("{path}.pem"));
    let p12 = shell_quote(&format!("{path}.p12"));
    let path = shell_quote(path);
    let convert = match kind {
        "JKS" => format!(
            "keytool -importkeystore -srckeystore {path} -destkeystore {p12} -deststoretype PKCS12 \
             && openssl pkcs12 -in {p12} -nodes -out {pem}"
        ),
        _ => format!("openssl pkcs12 -in {path} -nodes -out {pem}"),
    };
    SecurityError::new(format!(
        "Quorate reads PEM stores, and this is {kind}. Convert it: {convert}"
    ))
}
