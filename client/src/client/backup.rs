//! Reads the snapshot and the log of a state machine, for a backup.

use crate::retry::Retry;
use crate::{Client, ClientError};
use quorate_wire::ApiKey;
use quorate_wire::fetch_state::{FetchStateRequest, FetchStateResponse};

impl Client {
    #[doc(hidden)]
    pub async fn fetch_state_backup(
        &mut self,
        request: FetchStateRequest,
    ) -> Result<FetchStateResponse, ClientError> {
        at_leader!(self, |session| async {
            let call = session
                .transport
                .call(request.clone(), session.response_timeout);
            let mut response: FetchStateResponse = call.await?;
            let message = response.error_message.take();
            session.check_error_code(ApiKey::FetchState, response.error_code, message)?;
            Ok(response)
        })
    }
}
