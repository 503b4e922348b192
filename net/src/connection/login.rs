//! Handles SaslHandshake and SaslAuthenticate requests.

use super::{Connection, ConnectionError, Slot};
use quorate_raft::ErrorCode;
use quorate_security::{Login, LoginAnswer, SecurityError};
use quorate_wire::frame::write_frame;
use quorate_wire::sasl_authenticate::SaslAuthenticateResponse;
use quorate_wire::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use quorate_wire::{ApiKey, ApiResponse, EncodeError, Writer};

impl Connection {
    /// Moves password hashing to a worker thread. The caller must keep polling for requests while
    /// [`Self::is_checking_password`] is true.
    #[must_use]
    pub(crate) fn with_hashing_thread(mut self) -> Self {
        self.uses_hashing_thread = true;
        self
    }

    pub(crate) fn is_checking_password(&self) -> bool {
        self.login()
            .is_some_and(|login| login.is_checking_password())
    }

    /// Handles a SaslHandshake request, which selects the mechanism.
    pub(super) fn on_sasl_handshake(
        &mut self,
        slot: Slot,
        request: &SaslHandshakeRequest,
    ) -> Result<(), ConnectionError> {
        let mut response = SaslHandshakeResponse::default();
        let mut refused = None;
        match &mut self.login {
            None => response.error_code = ErrorCode::ILLEGAL_SASL_STATE,
            Some(login) => {
                response.mechanisms = login.mechanisms();
                if let Err(error) = login.choose(&request.mechanism, slot.version) {
                    response.error_code = error;
                    refused = Some(SecurityError::new(format!(
                        "it requested the SASL mechanism {:?}, which sasl.enabled.mechanisms does \
                         not name",
                        request.mechanism
                    )));
                }
            }
        }
        self.queue_response(slot, &response.into())?;
        refused.map_or(Ok(()), |error| Err(ConnectionError::Login(error)))
    }

    /// Handles a SASL message. `slot` is `None` for the headerless messages that follow a v0
    /// handshake.
    pub(super) fn on_login_message(
        &mut self,
        slot: Option<Slot>,
        message: &[u8],
    ) -> Result<(), ConnectionError> {
        let Some(login) = &mut self.login else {
            let slot = slot.expect("only a login has bare messages");
            return self.queue_response(
                slot,
                &sasl_error_response(ErrorCode::ILLEGAL_SASL_STATE).into(),
            );
        };
        if self.uses_hashing_thread && login.start_async_password_check(message) {
            self.pending_login_slot = slot;
            return Ok(());
        }
        let outcome = login.on_message(message);
        self.respond_to_login(slot, outcome)
    }

    /// Sends the SASL response if the background password check has finished.
    pub(super) fn poll_password_check(&mut self) -> Result<(), ConnectionError> {
        match self
            .login
            .as_mut()
            .and_then(|login| login.take_password_check_result())
        {
            Some(outcome) => self.respond_to_login(self.pending_login_slot, outcome),
            None => Ok(()),
        }
    }

    fn respond_to_login(
        &mut self,
        slot: Option<Slot>,
        outcome: Result<LoginAnswer, SecurityError>,
    ) -> Result<(), ConnectionError> {
        match (slot, outcome) {
            (Some(slot), Ok(answer)) => {
                let response = SaslAuthenticateResponse {
                    auth_bytes: Some(answer.message.into()),
                    session_lifetime_ms: i64::try_from(answer.lifetime_ms).unwrap_or(i64::MAX),
                    ..Default::default()
                };
                self.queue_response(slot, &response.into())
            }
            (None, Ok(answer)) => {
                let mut out = Writer::appending_to(std::mem::take(&mut self.output));
                let written = write_frame(&mut out, |out| -> Result<(), EncodeError> {
                    out.put(&answer.message);
                    Ok(())
                });
                self.output = out.into_bytes();
                written.map_err(ConnectionError::AnswerLost)
            }
            (_, Err(_)) if self.login().is_some_and(Login::may_have_stale_users) => {
                Err(ConnectionError::Login(SecurityError::new(
                    "this node has not caught up with a leader, so it admits only nodes and super \
                     users with correct passwords",
                )))
            }
            (slot, Err(error)) => {
                if let Some(slot) = slot {
                    self.queue_response(
                        slot,
                        &sasl_error_response(ErrorCode::SASL_AUTHENTICATION_FAILED).into(),
                    )?;
                }
                Err(ConnectionError::Login(error))
            }
        }
    }

    pub(super) fn queue_response(
        &mut self,
        slot: Slot,
        response: &ApiResponse,
    ) -> Result<(), ConnectionError> {
        let said = self.respond_with(slot, response);
        said.map_err(ConnectionError::AnswerLost)
    }
}

/// Returns whether `api` is allowed before authentication.
pub(crate) fn is_allowed_before_login(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate
    )
}

pub(super) fn not_logged_in_error(api: ApiKey) -> ConnectionError {
    ConnectionError::Login(SecurityError::new(format!(
        "it sent {api} without a login. Set its security.protocol to that of the listener"
    )))
}

/// Builds a SASL error response whose text does not reveal whether the user exists.
fn sasl_error_response(error_code: ErrorCode) -> SaslAuthenticateResponse {
    let text = match error_code {
        ErrorCode::ILLEGAL_SASL_STATE => "this listener asks for no login",
        _ => "the login has failed. Check user name and password",
    };
    SaslAuthenticateResponse {
        error_code,
        error_message: Some(text.to_owned()),
        ..Default::default()
    }
}
