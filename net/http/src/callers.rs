//! Authenticates requests, and keeps one client of the quorum for each caller.
//!
//! A caller is a user at one address. Its client opens connections that the leader authorizes as
//! that user at that address, so this crate checks no ACL itself. Separate clients also keep the
//! queue of one caller from delaying the others.
//!
//! A password is hashed once. The server remembers a salted digest of it together with the
//! credential that it matched, and compares that credential with the current one for each request.

use crate::budget::Budget;
use crate::problem::{Code, Problem};
use crate::settings::Settings;
use aws_lc_rs::digest::{Context, SHA256};
use hyper::HeaderMap;
use hyper::header::AUTHORIZATION;
use quorate_client::internal::lock_ignoring_poison;
use quorate_client::{Client, ClientOptions, ListenerKind};
use quorate_security::tls_parts::PeerVerification;
use quorate_security::{Caller, CallerRefusal, ClientSecurity, Gate};
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::sleep;
use tokio_rustls::rustls::pki_types::CertificateDer;

/// The time limit of each call to the quorum, including its retries. It outlasts an election.
const CALL_DEADLINE: Duration = Duration::from_secs(10);

/// The delay of the response to a wrong password, as on a client listener.
const FAILED_LOGIN_DELAY: Duration = Duration::from_millis(100);

/// The number of remembered logins at which all are forgotten. A log has at most 20,000 users.
const LOGINS_MAX: usize = 40_000;

/// The other end of a connection.
pub(crate) struct Peer {
    ip: IpAddr,
    certificates: Option<(Vec<CertificateDer<'static>>, Mutex<PeerVerification>)>,
}

impl Peer {
    pub(crate) fn new(
        ip: IpAddr,
        certificates: Option<(Vec<CertificateDer<'static>>, PeerVerification)>,
    ) -> Self {
        let certificates = certificates.map(|(chain, verified)| (chain, Mutex::new(verified)));
        Self { ip, certificates }
    }
}

/// The client and the limits of one caller.
pub(crate) struct Account {
    pub client: Client,
    pub budget: Budget,
}

/// An authenticated caller on one connection.
pub(crate) struct Session {
    pub account: Arc<Account>,
    peer: Arc<Peer>,
    /// The user, or `None` if the node has no access control.
    caller: Option<Caller>,
}

/// The address of a caller. With access control, also its principal, its former name and the offset
/// at which it was created.
type AccountKey = (IpAddr, Option<(String, Option<String>, i64)>);

pub(crate) struct Callers {
    gate: Gate,
    /// The settings with which the node connects for its callers, if it has access control.
    delegation_security: Option<ClientSecurity>,
    client_address: (String, u16),
    topic: String,
    accounts: Mutex<HashMap<AccountKey, Arc<Account>>>,
    accounts_max: usize,
    logins: Mutex<HashMap<Vec<u8>, Caller>>,
    login_salt: [u8; 32],
    /// The turn to hash a password, which limits logins to one CPU.
    hashing_turn: Arc<Semaphore>,
}

impl From<CallerRefusal> for Problem {
    fn from(refusal: CallerRefusal) -> Self {
        match refusal {
            CallerRefusal::WrongLogin => Self::new(
                Code::Unauthenticated,
                "the login has failed. Check user name and password",
            ),
            CallerRefusal::Unavailable(error) => {
                Self::new(Code::Unavailable, format!("{error}. Ask another node"))
            }
        }
    }
}

impl Callers {
    pub(crate) fn new(gate: Gate, settings: &Settings, accounts_max: usize) -> Self {
        Self {
            delegation_security: gate.delegation_security(),
            gate,
            client_address: settings.client_address.clone(),
            topic: settings.topic.clone(),
            accounts: Mutex::default(),
            accounts_max,
            logins: Mutex::default(),
            login_salt: quorate_security::random(),
            hashing_turn: Arc::new(Semaphore::new(1)),
        }
    }

    pub(crate) async fn authenticate(
        &self,
        peer: Arc<Peer>,
        headers: &HeaderMap,
    ) -> Result<Session, Problem> {
        let caller = if self.delegation_security.is_none() {
            None
        } else if self.gate.listener().protocol.has_login() {
            Some(self.log_in(headers, peer.ip).await?)
        } else {
            let own = peer
                .certificates
                .as_ref()
                .and_then(|(chain, _)| chain.first());
            let caller = self.gate.identify(own.map(|certificate| &**certificate));
            Some(caller.map_err(|error| Problem::new(Code::Forbidden, error))?)
        };
        self.check_admitted(&peer, caller.as_ref())?;
        Ok(Session {
            account: self.account(peer.ip, caller.as_ref()),
            peer,
            caller,
        })
    }

    /// Checks that the login and the certificate of a request are still valid.
    pub(crate) fn revalidate(&self, session: &Session) -> Result<(), Problem> {
        self.check_admitted(&session.peer, session.caller.as_ref())
    }

    fn check_admitted(&self, peer: &Peer, caller: Option<&Caller>) -> Result<(), Problem> {
        if let Some((chain, verification)) = &peer.certificates
            && let Some(tls) = self.gate.tls_config()
            && let Err(error) = lock_ignoring_poison(verification).revalidate_client(&tls, chain)
        {
            let text = format!("the client's certificate is no longer trusted: {error}");
            return Err(Problem::new(Code::Forbidden, text));
        }
        Ok(caller.map_or(Ok(()), |caller| self.gate.readmit(caller, peer.ip))?)
    }

    async fn log_in(&self, headers: &HeaderMap, ip: IpAddr) -> Result<Caller, Problem> {
        let (user, password) = basic_credentials(headers).ok_or_else(|| {
            let text = "this node needs a login. Send the user and the password with HTTP Basic \
                        authentication, as `curl -u USER:PASSWORD` does";
            Problem::new(Code::Unauthenticated, text)
        })?;
        let mut digest = Context::new(&SHA256);
        for part in [&self.login_salt, user.as_bytes(), b":", password.as_bytes()] {
            digest.update(part);
        }
        let digest = digest.finish();
        // A password that was set again to the same text has a new credential, and is hashed again.
        let remembered = || {
            let caller = lock_ignoring_poison(&self.logins)
                .get(digest.as_ref())
                .cloned()?;
            let is_outdated = matches!(
                self.gate.readmit(&caller, ip),
                Err(CallerRefusal::WrongLogin)
            );
            (!is_outdated).then_some(caller)
        };
        if let Some(caller) = remembered() {
            return Ok(caller);
        }
        let turn = Arc::clone(&self.hashing_turn).acquire_owned().await;
        if let Some(caller) = remembered() {
            return Ok(caller);
        }
        let gate = self.gate.clone();
        let hashing = tokio::task::spawn_blocking(move || (gate.log_in(&user, &password), turn));
        let (result, turn) = hashing.await.map_err(|_| Problem::stopping())?;
        match result {
            Ok(caller) => {
                let mut logins = lock_ignoring_poison(&self.logins);
                if logins.len() >= LOGINS_MAX {
                    logins.clear();
                }
                logins.insert(digest.as_ref().to_vec(), caller.clone());
                Ok(caller)
            }
            Err(refusal) => {
                drop(turn);
                sleep(FAILED_LOGIN_DELAY).await;
                Err(refusal.into())
            }
        }
    }

    fn account(&self, ip: IpAddr, caller: Option<&Caller>) -> Arc<Account> {
        let sender = caller.map(|caller| caller.to_sender(ip));
        let user = sender.map(|it| (it.principal, it.former_principal, it.user_since));
        let key = (ip, user);
        let mut accounts = lock_ignoring_poison(&self.accounts);
        if let Some(account) = accounts.get(&key) {
            return Arc::clone(account);
        }
        // An idle client closes its connections by itself. Each account in use has a connection, so
        // this makes room.
        if accounts.len() >= self.accounts_max {
            accounts.retain(|_, account| Arc::strong_count(account) > 1);
        }
        let account = Arc::new(Account {
            client: self.new_client(ip, caller),
            budget: Budget::for_caller(),
        });
        accounts.insert(key, Arc::clone(&account));
        account
    }

    fn new_client(&self, ip: IpAddr, caller: Option<&Caller>) -> Client {
        let options = ClientOptions {
            client_id: format!("http from {ip}"),
            topic: self.topic.clone(),
            deadline: CALL_DEADLINE,
            ..ClientOptions::default()
        };
        let own_node = std::slice::from_ref(&self.client_address);
        let mut builder = Client::builder(own_node, ListenerKind::Client).options(options);
        if let Some(security) = &self.delegation_security {
            let caller = caller.expect("with access control, each request has a user");
            builder = builder
                .security(security.clone())
                .on_behalf_of(caller.to_sender(ip));
        }
        builder.connect_lazily().expect("the node has an address")
    }
}

fn basic_credentials(headers: &HeaderMap) -> Option<(String, String)> {
    let (scheme, encoded) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("basic").then_some(())?;
    let decoded = data_encoding::BASE64
        .decode(encoded.trim().as_bytes())
        .ok()?;
    let (user, password) = str::from_utf8(&decoded).ok()?.split_once(':')?;
    Some((user.to_owned(), password.to_owned()))
}
