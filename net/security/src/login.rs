//! The server side of SASL authentication.
//!
//! The client selects a mechanism with SaslHandshake and then sends that mechanism's messages: two
//! for SCRAM, one for PLAIN. An exchange uses the credentials that were current at its first
//! message. Verifying a PLAIN password requires a slow hash, so event loops delegate it to a worker
//! thread. A connection may reauthenticate, but only as the same user.

pub(crate) mod account;
pub(crate) mod hashing;
pub(crate) mod scram;
pub(crate) mod users;

use crate::SecurityError;
use crate::login::scram::{Hash, ServerExchange};
use crate::login::users::{CredentialStore, Users};
use quorate_types::ErrorCode;
use std::fmt;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::sync::{Arc, Mutex};

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    /// SCRAM with the given hash function.
    Scram(Hash),
    /// SASL/PLAIN, in which the client sends its password.
    Plain,
}

impl Mechanism {
    /// All supported mechanisms.
    pub const ALL: [Self; 3] = [
        Self::Scram(Hash::Sha256),
        Self::Scram(Hash::Sha512),
        Self::Plain,
    ];

    /// Returns the SASL name of the mechanism.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Scram(hash) => hash.mechanism(),
            Self::Plain => "PLAIN",
        }
    }

    /// Looks up a mechanism by name, ignoring case.
    #[must_use]
    pub fn find(name: &str) -> Option<Self> {
        let is_it = |one: &Self| one.name().eq_ignore_ascii_case(name);
        Self::ALL.into_iter().find(is_it)
    }
}

enum SaslState {
    /// No exchange is in progress.
    Idle,
    Chosen(Mechanism),
    Scram(ServerExchange),
    /// A worker thread is verifying the password and will return the user name.
    Checking(Mutex<Receiver<Result<String, SecurityError>>>),
}

/// A callback that returns the current set of users.
pub(crate) type CurrentUsersFn<T = dyn CredentialStore> = Box<dyn Fn() -> Arc<T> + Send + Sync>;

/// The server-side SASL state of one connection.
pub struct Login {
    mechanisms: Arc<[Mechanism]>,
    current_users: CurrentUsersFn,
    /// A snapshot of the users, taken when the current exchange began.
    users_snapshot: Arc<dyn CredentialStore>,
    /// The session lifetime in milliseconds, or 0 for unlimited.
    session_lifetime_ms: u64,
    state: SaslState,
    /// Whether SASL messages arrive without Kafka headers, as they do after SaslHandshake v0.
    uses_raw_sasl_frames: bool,
    user: Option<String>,
    /// The log offset at which the authenticated user was created. See
    /// [`CredentialStore::user_created_offset`].
    user_created_offset: i64,
    /// The number of successful authentications.
    success_count: u32,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Login({:?})", self.user)
    }
}

/// The server's response to a SASL message.
pub struct LoginAnswer {
    /// The SASL message to send to the client.
    pub message: Vec<u8>,
    /// The session lifetime in milliseconds, or 0 if it is unlimited or the exchange is incomplete.
    pub lifetime_ms: u64,
}

impl Login {
    /// Creates the state of a connection that has not logged in yet.
    pub fn new(
        mechanisms: Arc<[Mechanism]>,
        users: CurrentUsersFn<Users>,
        lifetime_ms: u64,
    ) -> Self {
        Self::with_credential_store(mechanisms, Box::new(move || users()), lifetime_ms)
    }

    pub(crate) fn with_credential_store(
        mechanisms: Arc<[Mechanism]>,
        current_users: CurrentUsersFn,
        session_lifetime_ms: u64,
    ) -> Self {
        Self {
            mechanisms,
            current_users,
            users_snapshot: Arc::new(Users::default()),
            session_lifetime_ms,
            state: SaslState::Idle,
            uses_raw_sasl_frames: false,
            user: None,
            user_created_offset: 0,
            success_count: 0,
        }
    }

    /// Returns the number of successful authentications on this connection.
    #[must_use]
    pub fn count(&self) -> u32 {
        self.success_count
    }

    /// Returns the name of the authenticated user.
    #[must_use]
    pub fn user(&self) -> Option<&str> {
        self.user.as_deref()
    }

    /// Returns the log offset at which the authenticated user was created. The offset distinguishes
    /// the user from a deleted user with the same name.
    pub(crate) fn user_created_offset(&self) -> Option<i64> {
        self.user().map(|_| self.user_created_offset)
    }

    /// Returns whether authentication may have failed because this node's users are stale. If so,
    /// close the connection without an error response: applications exit on an authentication error
    /// but retry after a disconnect.
    #[must_use]
    pub fn may_have_stale_users(&self) -> bool {
        self.users_snapshot.may_be_stale()
    }

    /// Returns whether the next SASL message arrives without a Kafka request header.
    #[must_use]
    pub fn is_bare(&self) -> bool {
        self.uses_raw_sasl_frames
    }

    /// Returns the session lifetime in milliseconds, or 0 for unlimited.
    #[must_use]
    pub fn lifetime_ms(&self) -> u64 {
        self.session_lifetime_ms
    }

    /// Returns the names of the enabled mechanisms.
    #[must_use]
    pub fn mechanisms(&self) -> Vec<String> {
        self.mechanisms
            .iter()
            .map(|one| one.name().to_owned())
            .collect()
    }

    /// Selects the mechanism that the client requested in SaslHandshake.
    ///
    /// # Errors
    /// Fails if the mechanism is not enabled.
    pub fn choose(&mut self, name: &str, version: i16) -> Result<(), ErrorCode> {
        let chosen = Mechanism::find(name).filter(|one| self.mechanisms.contains(one));
        let chosen = chosen.ok_or(ErrorCode::UNSUPPORTED_SASL_MECHANISM)?;
        self.state = SaslState::Chosen(chosen);
        self.uses_raw_sasl_frames = version == 0;
        Ok(())
    }

    /// Processes the client's next SASL message.
    ///
    /// # Errors
    /// Fails if authentication is rejected. The caller must close the connection.
    pub fn on_message(&mut self, message: &[u8]) -> Result<LoginAnswer, SecurityError> {
        let go_on = |message| LoginAnswer {
            message,
            lifetime_ms: 0,
        };
        self.snapshot_users();
        match std::mem::replace(&mut self.state, SaslState::Idle) {
            SaslState::Idle | SaslState::Checking(_) => {
                Err(SecurityError::new("no SASL mechanism was selected"))
            }
            SaslState::Chosen(Mechanism::Plain) => {
                let user = verify_sasl_plain(&*self.users_snapshot, message)?;
                self.finish(user, Vec::new())
            }
            SaslState::Chosen(Mechanism::Scram(hash)) => {
                let find = |name: &str| self.users_snapshot.credential_or_decoy(name, hash);
                let (exchange, response) = ServerExchange::begin(hash, message, find)?;
                self.state = SaslState::Scram(exchange);
                Ok(go_on(response))
            }
            SaslState::Scram(exchange) => match exchange.finish(message)? {
                Some(response) => self.finish(exchange.user, response),
                None => Err(wrong_password_error(&exchange.user)),
            },
        }
    }

    /// Hands a PLAIN message to the hashing thread and returns `true`. Poll
    /// [`Self::take_password_check_result`] for the result. Returns `false` for other messages.
    pub fn start_async_password_check(&mut self, message: &[u8]) -> bool {
        let is_plain = matches!(self.state, SaslState::Chosen(Mechanism::Plain));
        if is_plain {
            self.snapshot_users();
            let users = Arc::clone(&self.users_snapshot);
            let message = message.to_vec();
            self.state = SaslState::Checking(
                hashing::run_on_hashing_thread(move || verify_sasl_plain(&*users, &message)).into(),
            );
        }
        is_plain
    }

    /// Returns whether the login waits for the check of a password.
    pub fn is_checking_password(&self) -> bool {
        matches!(self.state, SaslState::Checking(_))
    }

    /// Returns the result of the background password check once it has finished.
    pub fn take_password_check_result(&mut self) -> Option<Result<LoginAnswer, SecurityError>> {
        let SaslState::Checking(result) = &mut self.state else {
            return None;
        };
        let user = match result.get_mut().ok()?.try_recv() {
            Err(TryRecvError::Empty) => return None,
            Err(TryRecvError::Disconnected) => Err(SecurityError::new(
                "too many logins are pending. Try again later",
            )),
            Ok(user) => user,
        };
        self.state = SaslState::Idle;
        Some(user.and_then(|user| self.finish(user, Vec::new())))
    }

    /// Takes a snapshot of the current users at the first message of a SASL exchange. A snapshot
    /// taken earlier, at SaslHandshake, could be stale by then.
    fn snapshot_users(&mut self) {
        if matches!(self.state, SaslState::Chosen(_)) {
            self.users_snapshot = (self.current_users)();
        }
    }

    fn finish(&mut self, user: String, message: Vec<u8>) -> Result<LoginAnswer, SecurityError> {
        if self.user.as_ref().is_some_and(|before| *before != user) {
            return Err(SecurityError::new(
                "a connection cannot reauthenticate as a different user",
            ));
        }
        self.user_created_offset = self.users_snapshot.user_created_offset(&user);
        // A connection must not keep an old version of all users in memory.
        self.users_snapshot = Arc::new(Users::default());
        self.user = Some(user);
        self.success_count += 1;
        self.uses_raw_sasl_frames = false;
        Ok(LoginAnswer {
            message,
            lifetime_ms: self.session_lifetime_ms,
        })
    }
}

fn verify_sasl_plain(users: &dyn CredentialStore, message: &[u8]) -> Result<String, SecurityError> {
    let parts: Option<Vec<&str>> = message
        .split(|byte| *byte == 0)
        .map(|part| std::str::from_utf8(part).ok())
        .collect();
    let Some([other, user, password]) = parts.as_deref() else {
        return Err(SecurityError::new("a SASL message is not valid"));
    };
    if !other.is_empty() && other != user {
        return Err(SecurityError::new("a user cannot log in as another user"));
    }
    if users.verify_password(user, password) {
        Ok((*user).to_owned())
    } else {
        Err(wrong_password_error(user))
    }
}

/// Builds the error for a failed login, without distinguishing an unknown user from a wrong
/// password.
fn wrong_password_error(user: &str) -> SecurityError {
    SecurityError::new(format!(
        "user {user:?} does not exist or has another password"
    ))
}

#[cfg(test)]
mod tests {
    use super::scram::Credential;
    use super::*;

    #[test]
    fn login_snapshots_the_user_list_at_the_first_sasl_message() {
        let of = |password| {
            let credential = Credential::of_password(Hash::Sha256, password);
            Arc::new(Users::parse(&format!("SCRAM-SHA-256 {credential} ann")).unwrap())
        };
        for (password, is_admitted) in [("old", false), ("new", true)] {
            let users = Arc::new(Mutex::new(of("old")));
            let shared = Arc::clone(&users);
            let of_now = Box::new(move || Arc::clone(&shared.lock().unwrap()));
            let mut login = Login::new(Mechanism::ALL.into(), of_now, 0);
            login.choose("PLAIN", 1).unwrap();
            *users.lock().unwrap() = of("new");
            let result = login.on_message(format!("\0ann\0{password}").as_bytes());
            assert_eq!(result.is_ok(), is_admitted, "{password}");
        }
    }
}
