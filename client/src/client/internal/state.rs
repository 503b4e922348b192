//! A request to the leader's state machine, from a program whose node has not started.

use crate::retry::Retry;
use crate::session::Session;
use crate::{Client, ClientError};
use bytes::Bytes;
use quorate_wire::ApiKey;
use quorate_wire::ask_state::{AskStateRequest, AskStateResponse, NO_NODE_ID};
use std::time::Duration;

impl Client {
    /// Sends a request to the leader's state machine and returns the response.
    ///
    /// # Errors
    /// Fails if no leader responds before the deadline.
    pub async fn query_state_machine(&mut self, request: &[u8]) -> Result<Bytes, ClientError> {
        at_leader!(self, |session| session.query_state_machine(request))
    }
}

impl Session {
    async fn query_state_machine(&mut self, request: &[u8]) -> Result<Bytes, ClientError> {
        let request = AskStateRequest {
            epoch: self.quorum_info().await?.leader_epoch,
            node_id: NO_NODE_ID,
            start: 0,
            request: Some(Bytes::copy_from_slice(request)),
        };
        let response: AskStateResponse = self.send_read_request(request, Duration::ZERO).await?;
        self.check_error_code(
            ApiKey::AskState,
            response.error_code,
            response.error_message,
        )?;
        Ok(response.response.unwrap_or_default())
    }
}
