//! Loads key stores, trust stores and TLS options from Kafka's `ssl.*` settings.

use super::certificate::CertificateInfo;
use super::rules::CertificateRules;
use super::{own_chain, pem};
use crate::SecurityError;
use crate::files::Files;
use quorate_format::wall_clock::unix_ms;
use quorate_properties::decode_pem;
use rustls::crypto::aws_lc_rs::DEFAULT_CIPHER_SUITES;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::version::{TLS12, TLS13};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};
use std::path::Path;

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

const CIPHER_SUITES_KEY: &str = "quorate.ssl.cipher.suites";
const CRL_LOCATION_KEY: &str = "quorate.ssl.crl.location";
const ALLOWED_COMMON_NAMES_KEY: &str = "quorate.ssl.allowed.common.names";
const ALLOWED_HOST_NAMES_KEY: &str = "quorate.ssl.allowed.host.names";
const CLIENT_KEYSTORE_LOCATION_KEY: &str = "quorate.ssl.client.keystore.location";
const VERIFY_SERVER_CONFIG_KEY: &str = "quorate.ssl.server.verified";

/// The TLS configuration keys that are specific to Quorate.
pub const QUORATE_SSL_CONFIG_KEYS: &[&str] = &[
    CIPHER_SUITES_KEY,
    CRL_LOCATION_KEY,
    ALLOWED_COMMON_NAMES_KEY,
    ALLOWED_HOST_NAMES_KEY,
    CLIENT_KEYSTORE_LOCATION_KEY,
    VERIFY_SERVER_CONFIG_KEY,
];

/// The error text for X.509 v1 certificates, which `openssl x509 -req` creates by default before
/// OpenSSL 3.2.
pub(crate) const X509_V1_UNSUPPORTED_MESSAGE: &str = "has version 1, but only X.509 version 3 is \
    supported. Sign it again with an extension: echo subjectAltName=DNS:HOST > ext && openssl \
    x509 -req -extfile ext -in REQUEST -CA CA_CERTIFICATE -CAkey CA_KEY -out NEW";

/// A certificate chain and its private key.
pub(crate) struct Identity {
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key: PrivateKeyDer<'static>,
    pub(crate) leaf_info: CertificateInfo,
}

/// Whether clients need a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientAuth {
    None,
    Requested,
    Required,
}

/// The certificates and TLS options of one listener or client.
pub(crate) struct TlsSettings {
    pub(crate) identity: Option<Identity>,
    pub(crate) trusted_certificates: Vec<CertificateDer<'static>>,
    pub(crate) client_auth: ClientAuth,
    /// Whether host name verification is enabled.
    pub(crate) verifies_host_name: bool,
    /// Whether a server's certificate is checked at all.
    pub(crate) verifies_servers: bool,
    pub(crate) tls_versions: Vec<&'static SupportedProtocolVersion>,
    pub(crate) cipher_suites: Vec<SupportedCipherSuite>,
    pub(crate) certificate_rules: CertificateRules,
}

/// The times at which a listener's certificates expire, in Unix seconds.
#[derive(Clone, Copy)]
pub(crate) struct CertificateExpiry {
    /// The end of the certificate or its issuer, after which the key store no longer loads.
    pub(crate) key_store_expiry_s: i64,
    /// The first end among the certificate and all CAs that the listener relies on.
    pub(crate) effective_expiry_s: i64,
}

/// The properties of a listener's certificate that the node monitors.
#[derive(Default)]
pub(crate) struct CertificateHealth {
    pub(crate) expiry: Option<CertificateExpiry>,
    pub(crate) trusted_certificates: Vec<CertificateDer<'static>>,
    /// The certificate's subject, if its key usage forbids signatures.
    pub(crate) subject_without_signing_usage: Option<String>,
}

impl TlsSettings {
    /// Returns the expiry times and key usage to monitor.
    pub(crate) fn certificate_health(&self, verifies_peers: bool) -> CertificateHealth {
        let Some(own) = &self.identity else {
            return CertificateHealth::default();
        };
        CertificateHealth {
            expiry: Some(CertificateExpiry {
                key_store_expiry_s: own.leaf_info.not_after_s,
                effective_expiry_s: own_chain::effective_expiry_s(
                    &own.chain,
                    &self.trusted_certificates,
                    verifies_peers,
                    now_s(),
                ),
            }),
            trusted_certificates: self.trusted_certificates.clone(),
            subject_without_signing_usage: (!own.leaf_info.allows_digital_signature)
                .then(|| own.leaf_info.subject.clone()),
        }
    }

    pub(crate) fn read(get: &Lookup<'_>, files: &Files) -> Result<Self, SecurityError> {
        let trusted = read_trust_store(get, files);
        Ok(Self {
            identity: read_identity(get, files, trusted.as_deref().unwrap_or_default())?,
            trusted_certificates: trusted?,
            client_auth: match get("ssl.client.auth").as_deref() {
                None | Some("none") => ClientAuth::None,
                Some("requested") => ClientAuth::Requested,
                Some("required") => ClientAuth::Required,
                Some(other) => {
                    let allowed = "one of required, requested, none";
                    return Err(invalid_value_error("ssl.client.auth", other, allowed));
                }
            },
            verifies_host_name: match get("ssl.endpoint.identification.algorithm") {
                None => true,
                Some(name) if name.eq_ignore_ascii_case("https") => true,
                Some(name) if name.is_empty() => false,
                Some(other) => {
                    let key = "ssl.endpoint.identification.algorithm";
                    return Err(invalid_value_error(key, &other, "https, or nothing"));
                }
            },
            verifies_servers: match get(VERIFY_SERVER_CONFIG_KEY).map(|text| text.to_lowercase()) {
                None => true,
                Some(text) => (text.parse()).map_err(|_| {
                    invalid_value_error(VERIFY_SERVER_CONFIG_KEY, &text, "true or false")
                })?,
            },
            tls_versions: read_tls_versions(get)?,
            cipher_suites: read_cipher_suites(get)?,
            certificate_rules: read_certificate_rules(get, files)?,
        })
    }

    /// Reads the TLS settings for outgoing connections, using the separate client key store if one
    /// is set.
    pub(crate) fn read_for_client(get: &Lookup<'_>, files: &Files) -> Result<Self, SecurityError> {
        let Some(own) = get(CLIENT_KEYSTORE_LOCATION_KEY) else {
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

fn invalid_value_error(key: &str, value: &str, allowed: &str) -> SecurityError {
    SecurityError::new(format!(
        "{key} = {value:?} is not allowed. Allowed: {allowed}"
    ))
}

fn read_tls_versions(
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
            Err(invalid_value_error("ssl.enabled.protocols", other, allowed))
        }
    };
    names.map(version).collect()
}

fn read_list_setting(get: &Lookup<'_>, key: &str) -> Vec<String> {
    let text = get(key).unwrap_or_default();
    let names = text.split(',').map(str::trim);
    let names = names.filter(|name| !name.is_empty());
    names.map(str::to_owned).collect()
}

/// Reads the enabled cipher suites. The setting restricts only TLS 1.2, since all TLS 1.3 suites
/// are strong.
fn read_cipher_suites(get: &Lookup<'_>) -> Result<Vec<SupportedCipherSuite>, SecurityError> {
    let name = |suite: &SupportedCipherSuite| format!("{:?}", suite.suite());
    let wanted = read_list_setting(get, CIPHER_SUITES_KEY);
    let mut suites = DEFAULT_CIPHER_SUITES.to_vec();
    let older = suites.iter().filter(|suite| suite.tls13().is_none());
    let known: Vec<String> = older.map(name).collect();
    if let Some(other) = wanted.iter().find(|one| !known.contains(one)) {
        return Err(invalid_value_error(
            CIPHER_SUITES_KEY,
            other,
            &known.join(", "),
        ));
    }
    suites.retain(|one| wanted.is_empty() || one.tls13().is_some() || wanted.contains(&name(one)));
    Ok(suites)
}

fn read_certificate_rules(
    get: &Lookup<'_>,
    files: &Files,
) -> Result<CertificateRules, SecurityError> {
    let path = get(CRL_LOCATION_KEY);
    let crl = path.as_ref().map(|path| files.bytes(Path::new(path)));
    let [common_names, host_names] =
        [ALLOWED_COMMON_NAMES_KEY, ALLOWED_HOST_NAMES_KEY].map(|key| read_list_setting(get, key));
    CertificateRules::new(None, &[], &host_names)
        .map_err(|text| SecurityError::new(text).at(ALLOWED_HOST_NAMES_KEY))?;
    CertificateRules::new(crl.transpose()?.as_deref(), &common_names, &host_names)
        .map_err(|text| SecurityError::new(text).at(path.unwrap_or_default()))
}

fn read_identity(
    get: &Lookup<'_>,
    files: &Files,
    trusted: &[CertificateDer<'static>],
) -> Result<Option<Identity>, SecurityError> {
    let store = read_store_pem("keystore", get, files)?;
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
    let key =
        pem::parse_private_key(&key, password.as_deref()).map_err(|error| error.at(key_place))?;
    let read = || {
        let (chain, leaf_info) =
            own_chain::build_chain(&pem::parse_certificates(&chain)?, &key, trusted, now_s())?;
        if !leaf_info.is_version_3 {
            let text = format!(
                "the certificate of {} {X509_V1_UNSUPPORTED_MESSAGE}",
                leaf_info.subject
            );
            return Err(SecurityError::new(text));
        }
        Ok(Identity {
            chain,
            key,
            leaf_info,
        })
    };
    read()
        .map(Some)
        .map_err(|error: SecurityError| error.at(place))
}

/// Returns the Unix time in seconds.
pub(crate) fn now_s() -> i64 {
    unix_ms() / 1000
}

fn read_trust_store(
    get: &Lookup<'_>,
    files: &Files,
) -> Result<Vec<CertificateDer<'static>>, SecurityError> {
    let (text, place) = match (
        read_store_pem("truststore", get, files)?,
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
    let found = pem::parse_certificates(&text).map_err(|error| error.at(&place))?;
    if found.is_empty() {
        Err(SecurityError::new("there is no certificate").at(place))
    } else {
        Ok(found)
    }
}

/// Returns the PEM text and path of the key store or trust store, if configured.
fn read_store_pem(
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
        return Err(unsupported_store_type_error(&kind.to_uppercase(), path).at(key("type")));
    }
    let Some(location) = location else {
        return Ok(None);
    };
    let bytes = files.bytes(Path::new(&location))?;
    let location = memfd_name(&location).unwrap_or(location);
    match bytes[..] {
        [0xfe, 0xed, 0xfe, 0xed, ..] => {
            Err(unsupported_store_type_error("JKS", &location).at(&location))
        }
        // A PKCS12 store begins with its version, 3. A key has 0 or 1 there.
        [0x30, 0x82, _, _, 2, 1, 3, ..] => {
            Err(unsupported_store_type_error("PKCS12", &location).at(&location))
        }
        _ if x509_parser::parse_x509_certificate(&bytes).is_ok() => {
            Err(der_not_supported_error("certificate", "x509", &location))
        }
        _ if PrivateKeyDer::try_from(&bytes[..]).is_ok() => {
            Err(der_not_supported_error("key", "pkey", &location))
        }
        [0x30, length, ..] if length >= 0x80 => {
            Err(unsupported_store_type_error("PKCS12", &location).at(&location))
        }
        _ if get(&key("password")).is_some() => Err(SecurityError::new(format!(
            "{} has no effect on a store of type PEM. Remove it; ssl.key.password decrypts the \
             private key",
            key("password")
        ))),
        _ => match decode_pem(&bytes) {
            Ok(text) => Ok(Some((text, location))),
            Err(error) => Err(SecurityError::new(format!(
                "{location}:{}: {error}",
                error.line()
            ))),
        },
    }
}

/// Returns the name of the in-memory file at `path`. `quorate-etcd` joins a certificate and its key
/// in such a file, and names it after the file that the operator knows.
fn memfd_name(path: &str) -> Option<String> {
    let target = std::fs::read_link(path).ok()?;
    let name = target.to_str()?.strip_prefix("/memfd:")?;
    Some(name.trim_end_matches(" (deleted)").to_owned())
}

fn shell_quote(path: &str) -> String {
    format!("'{}'", path.replace('\'', r"'\''"))
}

/// Builds an error with the command that converts a DER certificate or key to PEM.
fn der_not_supported_error(what: &str, command: &str, path: &str) -> SecurityError {
    let old = shell_quote(path);
    let new = shell_quote(&format!("{path}.pem"));
    SecurityError::new(format!(
        "{path}: Quorate reads PEM stores, and this is a {what} in DER. Convert it: openssl \
         {command} -inform DER -in {old} -out {new}"
    ))
}

/// Builds an error with the commands that convert a JKS or PKCS #12 store to PEM.
fn unsupported_store_type_error(kind: &str, path: &str) -> SecurityError {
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
