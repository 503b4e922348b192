//! Client-side TLS and SASL configuration.

use crate::files::Files;
use crate::login::account::{Account, ClientLogin};
use crate::settings::{Protocol, parse_sasl_mechanism};
use crate::tls::channel::Channel;
use crate::tls::stores::{Lookup, STORE_KEYS, TlsSettings};
use crate::tls::trust::ClientTlsConfig;
use crate::{SecurityError, tls};
use quorate_properties as properties;
use rustls::pki_types::CertificateDer;
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock};

/// The configuration keys that a client reads in addition to [`STORE_KEYS`].
const SASL_CONFIG_KEYS: [&str; 3] = ["security.protocol", "sasl.mechanism", "sasl.jaas.config"];

/// librdkafka configuration keys, each paired with the key that this client expects instead.
const LIBRDKAFKA_KEY_EQUIVALENTS: [(&str, &str); 2] = [
    ("ssl.ca.location", "ssl.truststore.location"),
    ("ssl.certificate.location", "ssl.keystore.location"),
];

/// The maximum edit distance at which an unknown key is treated as a typo of a known key.
const TYPO_EDIT_DISTANCE_MAX: usize = 3;

/// Returns the known key that `key` probably misspells. Other unknown keys are ignored, because
/// Kafka's tools share the file.
fn suggest_key_for_typo(key: &str) -> Option<&'static str> {
    let key = key.to_lowercase().replace(['_', '-'], ".");
    if let Some((_, own)) = LIBRDKAFKA_KEY_EQUIVALENTS
        .iter()
        .find(|(theirs, _)| *theirs == key)
    {
        return Some(own);
    }
    let known = SASL_CONFIG_KEYS.iter().chain(STORE_KEYS);
    let similar = known.filter(|known| known.len().abs_diff(key.len()) <= TYPO_EDIT_DISTANCE_MAX);
    let (letters, nearest) = similar
        .map(|known| (strsim::levenshtein(&key, known), *known))
        .min()?;
    (letters <= TYPO_EDIT_DISTANCE_MAX).then_some(nearest)
}

/// The TLS configuration shared by a client and its clones. A node replaces it on reload.
#[derive(Debug)]
struct Certificates(RwLock<Arc<ClientTlsConfig>>);

impl Certificates {
    fn current(&self) -> Arc<ClientTlsConfig> {
        Arc::clone(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }
}

/// A client's TLS and SASL settings. The default uses neither encryption nor authentication.
#[derive(Clone, Debug, Default)]
pub struct ClientSecurity {
    tls: Option<Arc<Certificates>>,
    account: Option<Arc<Account>>,
    /// Whether falling back to plaintext is allowed, because some servers may not use TLS yet.
    takes_plain: bool,
    /// The contents of the trust store when the settings were loaded.
    trusted_certificates: Arc<[CertificateDer<'static>]>,
}

impl ClientSecurity {
    /// Reads Kafka client settings such as `security.protocol` from a properties file, as passed to
    /// Kafka's tools with `--command-config`.
    ///
    /// # Errors
    /// Fails if the file cannot be read, a setting is invalid, or a key is misspelt.
    pub fn from_file(path: &Path) -> Result<Self, SecurityError> {
        let files = Files::default();
        let entries = properties::decode_properties(&files.bytes(path)?)
            .and_then(|text| properties::parse(&text));
        let place = path.display();
        let entries = entries
            .map_err(|error| SecurityError::new(format!("{place}:{}: {error}", error.line())))?;
        let get = |key: &str| {
            let found = entries.iter().find(|entry| entry.key == key);
            found.map(|entry| entry.value.trim().to_owned())
        };
        for entry in &entries {
            if let Some(meant) =
                suggest_key_for_typo(&entry.key).filter(|meant| get(meant).is_none())
            {
                return Err(SecurityError::new(format!(
                    "{place}:{}: the key {:?} has no effect. Write {meant:?}, or remove the line",
                    entry.line, entry.key
                )));
            }
        }
        Self::from_settings(&get, &files).map_err(|error| error.at(place))
    }

    /// Builds the configuration from Kafka client settings, which are looked up through `get`.
    ///
    /// # Errors
    /// Fails if a setting, or a file that it names, is invalid.
    pub fn from_settings(get: &Lookup<'_>, files: &Files) -> Result<Self, SecurityError> {
        let name = get("security.protocol").unwrap_or_else(|| "PLAINTEXT".to_owned());
        let protocol = Protocol::find(&name).ok_or_else(|| {
            SecurityError::new(format!(
                "security.protocol = {name:?} is not allowed. Allowed: PLAINTEXT, SSL, \
                 SASL_PLAINTEXT, SASL_SSL"
            ))
        })?;
        let account = || {
            let key = "sasl.mechanism";
            let name = get(key).unwrap_or_else(|| "SCRAM-SHA-256".to_owned());
            let jaas = get("sasl.jaas.config")
                .ok_or_else(|| SecurityError::new("sasl.jaas.config is missing"))?;
            Account::parse(parse_sasl_mechanism(key, &name)?, &jaas)
        };
        let account = protocol.has_login().then(account).transpose()?;
        Self::new(protocol, get, files, account)
    }

    pub(crate) fn new(
        protocol: Protocol,
        get: &Lookup<'_>,
        files: &Files,
        account: Option<Account>,
    ) -> Result<Self, SecurityError> {
        let stores = || TlsSettings::read_for_client(get, files);
        let stores = protocol.is_encrypted().then(stores).transpose()?;
        let trusted = stores.iter().flat_map(|it| &it.trusted_certificates);
        let trusted_certificates = trusted.cloned().collect();
        let tls = stores.map(tls::build_client_config).transpose()?;
        Ok(Self {
            tls: tls.map(|side| Arc::new(Certificates(RwLock::new(side)))),
            account: account.map(Arc::new),
            takes_plain: false,
            trusted_certificates,
        })
    }

    /// Returns the certificates of the trust store, or `None` without TLS. The list is empty if the
    /// client trusts the CAs of the operating system.
    #[doc(hidden)]
    #[must_use]
    pub fn trusted_certificates(&self) -> Option<&[CertificateDer<'static>]> {
        self.tls.as_ref().map(|_| &*self.trusted_certificates)
    }

    /// Replaces the certificates of this configuration and all its clones with those of `newer`.
    pub(crate) fn replace_certificates(&self, newer: &Self) {
        if let (Some(own), Some(newer)) = (&self.tls, &newer.tls) {
            let side = newer.current();
            *own.0.write().unwrap_or_else(PoisonError::into_inner) = side;
        }
    }

    /// Sets whether a TLS client may fall back to plaintext.
    pub(crate) fn with_plaintext_fallback(mut self, takes_plain: bool) -> Self {
        self.takes_plain = takes_plain && self.tls.is_some();
        self
    }

    /// Returns a plaintext configuration if falling back to plaintext is allowed.
    #[must_use]
    pub fn plain(&self) -> Option<Self> {
        self.takes_plain.then(Self::default)
    }

    /// Disables the plaintext fallback. Returns `None` if TLS is not configured.
    #[must_use]
    pub fn without_plaintext_fallback(self) -> Option<Self> {
        self.tls
            .is_some()
            .then(|| self.with_plaintext_fallback(false))
    }

    pub(crate) fn sasl_account(&self) -> Option<&Account> {
        self.account.as_deref()
    }

    /// Returns the SASL user name, if one is configured.
    #[must_use]
    pub fn user(&self) -> Option<&str> {
        self.account.as_ref().map(|account| account.user.as_str())
    }

    /// Creates the client side of a connection to `host`.
    ///
    /// # Errors
    /// Fails if `host` is not a valid TLS server name.
    pub fn channel(&self, host: &str) -> Result<Channel, SecurityError> {
        match &self.tls {
            Some(tls) => Channel::new_tls_client(&tls.current(), host),
            None => Ok(Channel::default()),
        }
    }

    /// Revalidates an open connection to `host` against the current trust store.
    ///
    /// # Errors
    /// Fails if the server's certificate is no longer trusted.
    pub fn revalidate_server(
        &self,
        channel: &mut Channel,
        host: &str,
    ) -> Result<(), SecurityError> {
        (self.tls.as_ref()).map_or(Ok(()), |tls| {
            channel.revalidate_server(&tls.current(), host)
        })
    }

    /// Starts a SASL exchange, or returns `None` if SASL is not configured.
    #[must_use]
    pub fn login(&self) -> Option<ClientLogin> {
        self.account
            .as_ref()
            .map(|account| ClientLogin::new(Arc::clone(account)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<ClientSecurity, SecurityError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        ClientSecurity::from_file(file.path())
    }

    #[test]
    fn misspelt_key_is_refused_with_a_suggestion() {
        for (wrong, right) in [
            ("security.protocl", "security.protocol"),
            ("SECURITY_PROTOCOL", "security.protocol"),
            ("ssl.truststore.locaton", "ssl.truststore.location"),
            ("ssl.ca.location", "ssl.truststore.location"),
            ("sasl.mechanisms", "sasl.mechanism"),
        ] {
            let error = read(&format!("acks=all\n{wrong}=SSL\n")).unwrap_err();
            let expected = format!(":2: the key {wrong:?} has no effect. Write {right:?}");
            assert!(error.to_string().contains(&expected), "{error}");
        }
    }

    #[test]
    fn unrelated_kafka_client_keys_are_ignored() {
        let text = "security.protocol=PLAINTEXT\nsecurity.providers=a\nssl.protocol=TLSv1.3\n\
            ssl.provider=b\nssl.keystore.type=PEM\nsasl.login.class=c\nrequest.timeout.ms=1\n\
            sasl.enabled.mechanisms=PLAIN\nssl.keymanager.algorithm=SunX509\n";
        assert!(read(text).unwrap().user().is_none());
    }
}
