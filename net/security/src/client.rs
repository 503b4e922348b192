//! How a client reaches listeners that are encrypted or ask for a login.

use crate::files::Files;
use crate::login::account::{Account, ClientLogin};
use crate::settings::{Protocol, mechanism};
use crate::tls::channel::Channel;
use crate::tls::stores::{Lookup, STORE_KEYS, Stores};
use crate::tls::trust::ClientSide;
use crate::{SecurityError, tls};
use quorate_properties as properties;
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock};

/// The keys that a client reads beside [`STORE_KEYS`].
const LOGIN_KEYS: [&str; 3] = ["security.protocol", "sasl.mechanism", "sasl.jaas.config"];

/// Keys of librdkafka, with the keys that have their job here.
const LIBRDKAFKA_KEYS: [(&str, &str); 2] = [
    ("ssl.ca.location", "ssl.truststore.location"),
    ("ssl.certificate.location", "ssl.keystore.location"),
];

/// A key that differs from a known one in at most so many letters is a typo.
const TYPO_LETTERS_MAX: usize = 3;

/// The known key that `key` was probably meant to be. Kafka's tools share the file, so all other
/// keys are left to them.
fn meant_by(key: &str) -> Option<&'static str> {
    let key = key.to_lowercase().replace(['_', '-'], ".");
    if let Some((_, own)) = LIBRDKAFKA_KEYS.iter().find(|(theirs, _)| *theirs == key) {
        return Some(own);
    }
    let known = LOGIN_KEYS.iter().chain(STORE_KEYS);
    let similar = known.filter(|known| known.len().abs_diff(key.len()) <= TYPO_LETTERS_MAX);
    let (letters, nearest) = similar
        .map(|known| (strsim::levenshtein(&key, known), *known))
        .min()?;
    (letters <= TYPO_LETTERS_MAX).then_some(nearest)
}

/// The certificates of a client and all its clones. Those of a node change with its files.
#[derive(Debug)]
struct Certificates(RwLock<Arc<ClientSide>>);

impl Certificates {
    fn current(&self) -> Arc<ClientSide> {
        Arc::clone(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }
}

/// What a client shows and whom it trusts. By default nothing is encrypted, and nobody logs in.
#[derive(Clone, Debug, Default)]
pub struct ClientSecurity {
    tls: Option<Arc<Certificates>>,
    account: Option<Arc<Account>>,
    /// Servers may still have no encryption.
    takes_plain: bool,
}

impl ClientSecurity {
    /// Reads a file with the settings of Kafka's clients, such as `security.protocol`. It is the
    /// one that Kafka's tools take with `--command-config`.
    ///
    /// # Errors
    /// The file cannot be read, a setting is wrong, or a key is misspelt.
    pub fn from_file(path: &Path) -> Result<Self, SecurityError> {
        let files = Files::default();
        let entries = properties::parse(&files.text(path)?);
        let place = path.display();
        let entries = entries
            .map_err(|error| SecurityError::new(format!("{place}:{}: {error}", error.line())))?;
        let get = |key: &str| {
            let found = entries.iter().find(|entry| entry.key == key);
            found.map(|entry| entry.value.trim().to_owned())
        };
        for entry in &entries {
            if let Some(meant) = meant_by(&entry.key).filter(|meant| get(meant).is_none()) {
                return Err(SecurityError::new(format!(
                    "{place}:{}: the key {:?} has no effect. Write {meant:?}, or remove the line",
                    entry.line, entry.key
                )));
            }
        }
        Self::from_settings(&get, &files).map_err(|error| error.at(place))
    }

    /// The same from the settings themselves.
    ///
    /// # Errors
    /// A setting is wrong, or a file that it names.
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
            Account::parse(mechanism(key, &name)?, &jaas)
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
        let tls = || tls::for_client(Stores::read_for_client(get, files)?);
        let tls = protocol.is_encrypted().then(tls).transpose()?;
        Ok(Self {
            tls: tls.map(|side| Arc::new(Certificates(RwLock::new(side)))),
            account: account.map(Arc::new),
            takes_plain: false,
        })
    }

    /// Gives these settings and all their clones the certificates of `newer`.
    pub(crate) fn renew(&self, newer: &Self) {
        if let (Some(own), Some(newer)) = (&self.tls, &newer.tls) {
            let side = newer.current();
            *own.0.write().unwrap_or_else(PoisonError::into_inner) = side;
        }
    }

    /// The same for servers of which some still have no encryption.
    pub(crate) fn or_plain(mut self, takes_plain: bool) -> Self {
        self.takes_plain = takes_plain && self.tls.is_some();
        self
    }

    /// How to reach a server that has no encryption yet, if there may be such servers.
    #[must_use]
    pub fn plain(&self) -> Option<Self> {
        self.takes_plain.then(Self::default)
    }

    /// The same without a way back to plain connections, if it encrypts.
    #[doc(hidden)]
    #[must_use]
    pub fn only_encrypted(self) -> Option<Self> {
        self.tls.is_some().then(|| self.or_plain(false))
    }

    pub(crate) fn account(&self) -> Option<&Account> {
        self.account.as_deref()
    }

    /// The user that logs in.
    #[must_use]
    pub fn user(&self) -> Option<&str> {
        self.account.as_ref().map(|account| account.user.as_str())
    }

    /// The client's end of a connection to `host`.
    ///
    /// # Errors
    /// No certificate can have this name.
    pub fn channel(&self, host: &str) -> Result<Channel, SecurityError> {
        match &self.tls {
            Some(tls) => Channel::client(&tls.current(), host),
            None => Ok(Channel::default()),
        }
    }

    /// Checks an open connection to `host` against the certificates that are trusted now.
    ///
    /// # Errors
    /// These settings do not trust the server's certificate.
    #[doc(hidden)]
    pub fn review(&self, channel: &mut Channel, host: &str) -> Result<(), SecurityError> {
        (self.tls.as_ref()).map_or(Ok(()), |tls| channel.review_server(&tls.current(), host))
    }

    /// The login, if there is one.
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
    fn a_misspelt_key_is_refused_with_the_right_one() {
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
    fn other_keys_of_kafka_are_left_to_its_tools() {
        let text = "security.protocol=PLAINTEXT\nsecurity.providers=a\nssl.protocol=TLSv1.3\n\
            ssl.provider=b\nssl.keystore.type=PEM\nsasl.login.class=c\nrequest.timeout.ms=1\n\
            sasl.enabled.mechanisms=PLAIN\nssl.keymanager.algorithm=SunX509\n";
        assert!(read(text).unwrap().user().is_none());
    }
}
