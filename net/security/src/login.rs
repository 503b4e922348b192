//! The listener's side of a login (SASL): by which mechanism, whether it is the user, and for how
//! long.

pub(crate) mod account;
pub(crate) mod hashing;
pub(crate) mod scram;
pub(crate) mod users;

use crate::SecurityError;
use crate::login::scram::{Hash, ServerExchange};
use crate::login::users::{Passwords, Users};
use quorate_raft::ErrorCode;
use std::fmt;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::sync::{Arc, Mutex};

/// A way to log in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    /// SCRAM with this hash.
    Scram(Hash),
    /// The password itself.
    Plain,
}

impl Mechanism {
    /// All of them.
    pub const ALL: [Self; 3] = [
        Self::Scram(Hash::Sha256),
        Self::Scram(Hash::Sha512),
        Self::Plain,
    ];

    /// Its name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Scram(hash) => hash.mechanism(),
            Self::Plain => "PLAIN",
        }
    }

    /// The mechanism of this name.
    #[must_use]
    pub fn find(name: &str) -> Option<Self> {
        let is_it = |one: &Self| one.name().eq_ignore_ascii_case(name);
        Self::ALL.into_iter().find(is_it)
    }
}

enum State {
    /// It has not begun, or it is over.
    Idle,
    Chosen(Mechanism),
    Scram(ServerExchange),
    /// Another thread checks a password, and gives the user.
    Checking(Mutex<Receiver<Result<String, SecurityError>>>),
}

/// Gives the users as they are now.
pub(crate) type UsersOfNow<T = dyn Passwords> = Box<dyn Fn() -> Arc<T> + Send + Sync>;

/// The login on one connection.
pub struct Login {
    mechanisms: Arc<[Mechanism]>,
    users_of_now: UsersOfNow,
    /// Those of the time when this login began.
    users: Arc<dyn Passwords>,
    /// How long a login counts, in ms; 0 for ever.
    lifetime_ms: u64,
    state: State,
    /// Messages come without Kafka's headers, as after a SaslHandshake of version 0.
    is_bare: bool,
    user: Option<String>,
    /// See [`Passwords::since`].
    since: i64,
    /// Logins that succeeded.
    count: u32,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Login({:?})", self.user)
    }
}

/// What is said to a client's message.
pub struct LoginAnswer {
    /// The next message of the mechanism.
    pub message: Vec<u8>,
    /// How long the login counts, if it is complete; 0 for ever.
    pub lifetime_ms: u64,
}

impl Login {
    #[doc(hidden)]
    pub fn new(mechanisms: Arc<[Mechanism]>, users: UsersOfNow<Users>, lifetime_ms: u64) -> Self {
        Self::of(mechanisms, Box::new(move || users()), lifetime_ms)
    }

    pub(crate) fn of(
        mechanisms: Arc<[Mechanism]>,
        users_of_now: UsersOfNow,
        lifetime_ms: u64,
    ) -> Self {
        Self {
            mechanisms,
            users_of_now,
            users: Arc::new(Users::default()),
            lifetime_ms,
            state: State::Idle,
            is_bare: false,
            user: None,
            since: 0,
            count: 0,
        }
    }

    /// How often somebody has logged in on this connection.
    #[must_use]
    pub fn count(&self) -> u32 {
        self.count
    }

    /// Who has logged in.
    #[must_use]
    pub fn user(&self) -> Option<&str> {
        self.user.as_deref()
    }

    /// The number that tells the user that has logged in from an earlier one with its name.
    pub(crate) fn since(&self) -> Option<i64> {
        self.user().map(|_| self.since)
    }

    /// Whether a failure may be the node's own fault. The client must not hear of it then: programs
    /// end at a failed login, but try again after a closed connection.
    #[doc(hidden)]
    #[must_use]
    pub fn is_unsure(&self) -> bool {
        self.users.is_unsure()
    }

    /// Whether the next message has no header.
    #[must_use]
    pub fn is_bare(&self) -> bool {
        self.is_bare
    }

    /// How long a login counts, in ms; 0 for ever.
    #[must_use]
    pub fn lifetime_ms(&self) -> u64 {
        self.lifetime_ms
    }

    /// Names of the mechanisms.
    #[must_use]
    pub fn mechanisms(&self) -> Vec<String> {
        self.mechanisms
            .iter()
            .map(|one| one.name().to_owned())
            .collect()
    }

    /// The client chooses a mechanism.
    ///
    /// # Errors
    /// It is not offered.
    pub fn choose(&mut self, name: &str, version: i16) -> Result<(), ErrorCode> {
        let chosen = Mechanism::find(name).filter(|one| self.mechanisms.contains(one));
        let chosen = chosen.ok_or(ErrorCode::UNSUPPORTED_SASL_MECHANISM)?;
        self.state = State::Chosen(chosen);
        self.is_bare = version == 0;
        Ok(())
    }

    /// The client's next message.
    ///
    /// # Errors
    /// The login has failed. The connection must be closed.
    pub fn on_message(&mut self, message: &[u8]) -> Result<LoginAnswer, SecurityError> {
        let go_on = |message| LoginAnswer {
            message,
            lifetime_ms: 0,
        };
        self.look_up_users();
        match std::mem::replace(&mut self.state, State::Idle) {
            State::Idle | State::Checking(_) => Err(SecurityError::new("no mechanism was chosen")),
            State::Chosen(Mechanism::Plain) => {
                let user = check_plain(&*self.users, message)?;
                self.finish(user, Vec::new())
            }
            State::Chosen(Mechanism::Scram(hash)) => {
                let find = |name: &str| self.users.credential(name, hash);
                let (exchange, response) = ServerExchange::begin(hash, message, find)?;
                self.state = State::Scram(exchange);
                Ok(go_on(response))
            }
            State::Scram(exchange) => match exchange.finish(message)? {
                Some(response) => self.finish(exchange.user, response),
                None => Err(wrong_password(&exchange.user)),
            },
        }
    }

    /// Has another thread check the message, if that takes a hash of the password. Returns whether
    /// it does: [`Self::take_checked`] then has the result.
    #[doc(hidden)]
    pub fn check_later(&mut self, message: &[u8]) -> bool {
        let is_plain = matches!(self.state, State::Chosen(Mechanism::Plain));
        if is_plain {
            self.look_up_users();
            let (users, message) = (Arc::clone(&self.users), message.to_vec());
            self.state =
                State::Checking(hashing::later(move || check_plain(&*users, &message)).into());
        }
        is_plain
    }

    #[doc(hidden)]
    pub fn is_checking(&self) -> bool {
        matches!(self.state, State::Checking(_))
    }

    /// What [`Self::on_message`] would have given, once the other thread is done.
    #[doc(hidden)]
    pub fn take_checked(&mut self) -> Option<Result<LoginAnswer, SecurityError>> {
        let State::Checking(result) = &mut self.state else {
            return None;
        };
        let user = match result.get_mut().ok()?.try_recv() {
            Err(TryRecvError::Empty) => return None,
            Err(TryRecvError::Disconnected) => Err(SecurityError::new("too many logins wait")),
            Ok(user) => user,
        };
        self.state = State::Idle;
        Some(user.and_then(|user| self.finish(user, Vec::new())))
    }

    /// A login goes by the users at its first message, however long ago its mechanism was chosen.
    fn look_up_users(&mut self) {
        if matches!(self.state, State::Chosen(_)) {
            self.users = (self.users_of_now)();
        }
    }

    fn finish(&mut self, user: String, message: Vec<u8>) -> Result<LoginAnswer, SecurityError> {
        if self.user.as_ref().is_some_and(|before| *before != user) {
            return Err(SecurityError::new(
                "another user logs in on the same connection",
            ));
        }
        self.since = self.users.since(&user);
        // A connection must not keep an old version of all users in memory.
        self.users = Arc::new(Users::default());
        self.user = Some(user);
        self.count += 1;
        self.is_bare = false;
        Ok(LoginAnswer {
            message,
            lifetime_ms: self.lifetime_ms,
        })
    }
}

fn check_plain(users: &dyn Passwords, message: &[u8]) -> Result<String, SecurityError> {
    let parts: Option<Vec<&str>> = message
        .split(|byte| *byte == 0)
        .map(|part| std::str::from_utf8(part).ok())
        .collect();
    let Some([other, user, password]) = parts.as_deref() else {
        return Err(SecurityError::new("a message of the login is not valid"));
    };
    if !other.is_empty() && other != user {
        return Err(SecurityError::new("a user cannot log in as another one"));
    }
    match users.has_password(user, password) {
        true => Ok((*user).to_owned()),
        false => Err(wrong_password(user)),
    }
}

/// For the log. The client does not learn which of the two it is.
fn wrong_password(user: &str) -> SecurityError {
    SecurityError::new(format!(
        "user {user:?} does not exist or has another password"
    ))
}

#[cfg(test)]
mod tests {
    use super::scram::Credential;
    use super::*;

    #[test]
    fn login_goes_by_the_users_at_its_first_message() {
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
