//! Authenticates the callers of the HTTP listener by the rules of a client listener.
//!
//! The HTTP listener terminates TLS and checks passwords itself, but authorizes nothing. It passes
//! each [`Caller`] on to the leader in a delegated connection (`connection.rs`), where the same
//! code checks its requests as those of any other client.

use super::guard::Gate;
use super::principal::Principal;
use super::secret::check_not_reserved;
use crate::SecurityError;
use crate::client::ClientSecurity;
use crate::login::scram::{Credential, Hash};
use crate::login::users::CredentialStore;
use crate::tls::certificate::CertificateInfo;
use crate::tls::trust::ListenerTlsConfig;
use quorate_wire::{ListenerKind, RequestSender};
use std::net::IpAddr;
use std::sync::Arc;

/// A user whom a node has authenticated.
#[derive(Clone, Debug)]
pub struct Caller {
    principal: Principal,
    login: Option<PasswordLogin>,
}

/// The state of a user at the time when its password was checked.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PasswordLogin {
    user: String,
    credentials: [Option<Credential>; Hash::ALL.len()],
    created_offset: i64,
}

impl PasswordLogin {
    fn current(users: &dyn CredentialStore, user: &str) -> Self {
        Self {
            user: user.to_owned(),
            credentials: Hash::ALL.map(|hash| users.find_credential(user, hash)),
            created_offset: users.user_created_offset(user),
        }
    }
}

/// The reason why a node does not serve a caller.
#[derive(Debug)]
pub enum CallerRefusal {
    /// The user does not exist, or has another password.
    WrongLogin,
    /// The node serves no such caller at the moment, for example because its users may be outdated.
    Unavailable(SecurityError),
}

impl Caller {
    /// Returns the identity to present to the leader, for requests that come from `ip`.
    #[must_use]
    pub fn to_sender(&self, ip: IpAddr) -> RequestSender {
        RequestSender {
            principal: self.principal.name.clone(),
            former_principal: self.principal.legacy_name.clone(),
            host: ip.to_string(),
            user_since: self.login.as_ref().map_or(-1, |login| login.created_offset),
        }
    }
}

impl Gate {
    /// Returns the listener's current TLS configuration, or `None` if it does not encrypt.
    #[must_use]
    pub fn tls_config(&self) -> Option<Arc<ListenerTlsConfig>> {
        let config = self.guard.loaded_config.load();
        (config.listeners.listener_states[self.listener_index].tls).clone()
    }

    /// Returns the settings with which this node connects to client listeners for its callers, or
    /// `None` if it has no access control.
    #[must_use]
    pub fn delegation_security(&self) -> Option<ClientSecurity> {
        self.guard.delegation_security.clone()
    }

    /// Identifies a caller of a listener without logins, by the certificate that TLS has verified.
    ///
    /// # Errors
    /// Fails if the certificate maps to no user.
    pub fn identify(&self, certificate: Option<&[u8]>) -> Result<Caller, SecurityError> {
        Ok(Caller {
            principal: self.certificate_principal(certificate)?,
            login: None,
        })
    }

    /// Checks a password. This blocks for a slow hash, equally long for an unknown user.
    ///
    /// # Errors
    /// Fails if the password does not match, or if the node cannot tell.
    pub fn log_in(&self, user: &str, password: &str) -> Result<Caller, CallerRefusal> {
        let users = self.guard.credential_store(ListenerKind::Client);
        if users.verify_password(user, password) && check_not_reserved(user).is_ok() {
            return Ok(Caller {
                principal: Principal::from_user_name(user),
                login: Some(PasswordLogin::current(&*users, user)),
            });
        }
        self.guard.on_login_failed();
        Err(self.login_refusal(&*users))
    }

    /// Checks that the node still serves `caller`, whose password must be unchanged.
    ///
    /// # Errors
    /// Fails if the caller must log in again, or if the node serves no clients at the moment.
    pub fn readmit(&self, caller: &Caller, ip: IpAddr) -> Result<(), CallerRefusal> {
        let guard = &self.guard;
        if let Some(login) = &caller.login {
            let users = guard.credential_store(ListenerKind::Client);
            if PasswordLogin::current(&*users, &login.user) != *login {
                return Err(self.login_refusal(&*users));
            }
        }
        let since = caller.login.as_ref().map(|login| login.created_offset);
        (guard.authorize_connection(self.listener(), (&caller.principal, ip), since))
            .and_then(|_| self.check_serves_clients())
            .map_err(CallerRefusal::Unavailable)
    }

    /// Tells a wrong password from a node whose users may be missing, because applications give up
    /// after the first but retry after the second.
    fn login_refusal(&self, users: &dyn CredentialStore) -> CallerRefusal {
        match self.check_serves_clients() {
            Err(error) => CallerRefusal::Unavailable(error),
            Ok(()) if users.may_be_stale() => CallerRefusal::Unavailable(SecurityError::new(
                "this node has not caught up with a leader, so its users may be outdated",
            )),
            Ok(()) => CallerRefusal::WrongLogin,
        }
    }

    pub(super) fn certificate_principal(
        &self,
        certificate: Option<&[u8]>,
    ) -> Result<Principal, SecurityError> {
        let Some(certificate) = certificate else {
            return Ok(Principal::anonymous());
        };
        let details = CertificateInfo::from_der(&certificate.into())?;
        let state = self.guard.loaded_config();
        let names = &state.listeners.listener_states[self.listener_index].principal_mapping_rules;
        names.certificate_principal(&details).ok_or_else(|| {
            let subject = &details.subject;
            let text = format!("no rule of ssl.principal.mapping.rules matches {subject:?}");
            SecurityError::new(text)
        })
    }
}
