//! The client side of SASL authentication.

use super::scram::{ClientExchange, Credential, Hash, HashParams};
use super::{Mechanism, hashing};
use crate::SecurityError;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

/// The maximum number of salted passwords that a node caches for authenticating to its peers.
const CACHED_PASSWORDS_MAX: usize = 64;

/// A cache of `(password, hash parameters, salted password)` entries, newest first.
static SALTED_PASSWORD_CACHE: Mutex<Vec<(String, HashParams, Vec<u8>)>> = Mutex::new(Vec::new());

/// Returns the cached salted password. On a miss, schedules hashing on the worker thread for the
/// next attempt.
fn cached_salted_password(password: &str, way: HashParams) -> Option<Vec<u8>> {
    let known = || {
        SALTED_PASSWORD_CACHE
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    };
    let find = move |password: &str, way: &HashParams| {
        let known = known();
        let found = known.iter().find(|one| one.0 == password && one.1 == *way);
        found.map(|one| one.2.clone())
    };
    let found = find(password, &way);
    if found.is_none() {
        let password = password.to_owned();
        hashing::run_on_hashing_thread(move || {
            if find(&password, &way).is_none() {
                let salted = way.salted_password(&password);
                let mut known = known();
                known.truncate(CACHED_PASSWORDS_MAX - 1);
                known.insert(0, (password, way, salted));
            }
        });
    }
    found
}

/// A client's SASL mechanism, user name and password.
#[derive(Clone)]
pub struct Account {
    pub(crate) mechanism: Mechanism,
    pub(crate) user: String,
    password: String,
}

impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Account({}, {:?})", self.mechanism.name(), self.user)
    }
}

impl Account {
    /// Creates an account from a mechanism and credentials.
    #[must_use]
    pub fn new(mechanism: Mechanism, user: &str, password: &str) -> Self {
        Self {
            mechanism,
            user: user.to_owned(),
            password: password.to_owned(),
        }
    }

    pub(crate) fn matches_credential(&self, hash: Hash, credential: &Credential) -> bool {
        credential.fits(hash, &self.password)
    }

    /// Parses the value of Kafka's `sasl.jaas.config`.
    pub(crate) fn parse(mechanism: Mechanism, jaas: &str) -> Result<Self, SecurityError> {
        let fault = |what: &str| {
            SecurityError::new(format!(
                "sasl.jaas.config {what}. Write it as org.apache.kafka.common.security.scram.\
                 ScramLoginModule required username=\"USER\" password=\"PASSWORD\";"
            ))
        };
        let value = |name| jaas_option(jaas, name).ok_or_else(|| fault(&format!("has no {name}")));
        let user = value("username")?;
        let password = value("password")?;
        if jaas.contains("LoginModule") {
            Ok(Self::new(mechanism, &user, &password))
        } else {
            Err(fault("names no login module"))
        }
    }
}

/// Extracts the value of a JAAS option written as `name="value"`.
fn jaas_option(jaas: &str, name: &str) -> Option<String> {
    let mut rest = jaas;
    loop {
        let at = rest.find(name)?;
        let is_word = rest[..at].ends_with(|c: char| c.is_whitespace() || c == ';');
        rest = &rest[at + name.len()..];
        let Some(value) = rest.trim_start().strip_prefix('=').filter(|_| is_word) else {
            continue;
        };
        let value = value.trim_start();
        let quote = value.chars().next().filter(|c| matches!(c, '"' | '\''));
        let Some(quote) = quote else {
            let end = value.find(|c: char| c.is_whitespace() || c == ';');
            return Some(value[..end.unwrap_or(value.len())].to_owned());
        };
        let mut text = String::new();
        let mut inner = value[1..].chars();
        loop {
            match inner.next()? {
                '\\' => text.push(inner.next()?),
                c if c == quote => return Some(text),
                c => text.push(c),
            }
        }
    }
}

/// The client-side state of a SASL exchange.
pub struct ClientLogin {
    account: Arc<Account>,
    scram: Option<ClientExchange>,
    has_sent_client_final: bool,
    /// Whether the exchange runs on an event loop, which must not block to hash a password.
    is_on_event_loop: bool,
    is_password_hash_pending: bool,
}

impl fmt::Debug for ClientLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.account.fmt(f)
    }
}

impl ClientLogin {
    pub(crate) fn new(account: Arc<Account>) -> Self {
        let scram = match account.mechanism {
            Mechanism::Scram(hash) => Some(ClientExchange::new(hash, &account.user)),
            Mechanism::Plain => None,
        };
        Self {
            account,
            scram,
            has_sent_client_final: false,
            is_on_event_loop: false,
            is_password_hash_pending: false,
        }
    }

    /// Moves password hashing to a worker thread, for use on an event loop. SCRAM logins fail until
    /// the hash is cached, so the caller must retry.
    #[cfg(feature = "node")]
    pub fn with_background_hashing(mut self) -> Self {
        self.is_on_event_loop = true;
        self
    }

    /// Returns whether the login failed only because the password hash was not cached yet.
    pub fn is_password_hash_pending(&self) -> bool {
        self.is_password_hash_pending
    }

    /// Returns the SASL name of the mechanism.
    #[must_use]
    pub fn mechanism(&self) -> &'static str {
        self.account.mechanism.name()
    }

    /// Returns the client's first SASL message.
    #[must_use]
    pub fn first(&self) -> Vec<u8> {
        match &self.scram {
            Some(exchange) => exchange.client_first_message(),
            None => format!("\0{}\0{}", self.account.user, self.account.password).into_bytes(),
        }
    }

    /// Processes a server message and returns the reply, or `None` when the exchange is complete.
    ///
    /// # Errors
    /// Fails if the message is invalid or the server cannot prove that it knows the password.
    pub fn on_message(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, SecurityError> {
        let Some(exchange) = &mut self.scram else {
            return Ok(None);
        };
        if std::mem::replace(&mut self.has_sent_client_final, true) {
            return exchange.verify_server_signature(message).map(|()| None);
        }
        let password = &self.account.password;
        let salted = |way: HashParams| {
            if !self.is_on_event_loop {
                return Ok(way.salted_password(password));
            }
            let salted = cached_salted_password(password, way);
            self.is_password_hash_pending = salted.is_none();
            salted.ok_or_else(|| SecurityError::new("the password is not hashed yet"))
        };
        exchange.client_final_message(message, salted).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(feature = "node")]
    fn event_loop_login_succeeds_once_the_worker_has_hashed_the_password() {
        use crate::login::scram::{Credential, Hash, ServerExchange};
        let hash = Hash::Sha256;
        let credential = Credential::of_password(hash, "secret");
        let try_login = || {
            let account = Account::new(Mechanism::Scram(hash), "a", "secret");
            let mut login = ClientLogin::new(Arc::new(account)).with_background_hashing();
            let begun = ServerExchange::begin(hash, &login.first(), |_| credential.clone());
            let (server, first) = begun.unwrap();
            let last = login.on_message(&first).ok().flatten();
            assert_eq!(login.is_password_hash_pending(), last.is_none());
            server.finish(&last?).unwrap()
        };
        assert_eq!(try_login(), None);
        hashing::run_on_hashing_thread(|| ()).recv().unwrap();
        assert!(try_login().is_some());
    }

    #[test]
    fn user_and_password_are_parsed_from_a_jaas_config() {
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
        for (options, user, password) in [
            (
                r#"required username="a b" password="s\"e;c";"#,
                "a b",
                "s\"e;c",
            ),
            ("required  username='a'\n password = x;", "a", "x"),
        ] {
            let jaas = format!("{module} {options}");
            let account = Account::parse(Mechanism::Plain, &jaas).unwrap();
            assert_eq!((&*account.user, &*account.password), (user, password));
            assert!(!format!("{account:?}").contains(password));
        }
        let fault = Account::parse(Mechanism::Plain, &format!("{module} required;"));
        assert!(fault.unwrap_err().to_string().contains("has no username"));
    }
}
