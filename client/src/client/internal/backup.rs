//! The requests that only a backup needs.

use crate::pipeline::ReadPriority;
use crate::retry::Retry;
use crate::{Client, ClientError, KeyError, Offset};
use quorate_wire::ApiKey;
use quorate_wire::fetch_state::{FetchStateRequest, FetchStateResponse};

impl Client {
    /// Returns the end offset of the leader's newest snapshot. This needs `conditions=on`.
    pub async fn newest_snapshot_end(&self) -> Result<Offset, KeyError> {
        let offsets = self.pipelines.log_offsets(ReadPriority::Ordinary).await?;
        Ok(offsets.snapshot_end)
    }

    /// Reads a part of a state machine's snapshot or log from the leader.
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
