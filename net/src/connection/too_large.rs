//! Rejects an oversized Produce with MESSAGE_TOO_LARGE without buffering it. If the connection were
//! closed instead, the producer would retry until its timeout.
//!
//! An idempotent producer's batch has sequence numbers, so only the leader may reject it. Such a
//! request is passed on with just its batch header.

use super::{Connection, ConnectionError, Inbound, RequestState};
use bytes::Bytes;
use quorate_raft::ErrorCode;
use quorate_wire::apis::{check_served, refusals};
use quorate_wire::frame::FrameError;
use quorate_wire::produce::ProduceRequest;
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, ListenerKind, Reader, RequestHeader};

/// The largest oversized Produce request that is skipped and answered with an error. A larger one
/// closes the connection. The value matches Kafka's default request size limit.
const OVERSIZED_REQUEST_BYTES_MAX: usize = 100 << 20;
/// The number of leading bytes of an oversized frame that are parsed. The records must start within
/// them.
const PARSED_PREFIX_BYTES: usize = 1024;
/// The size of a record batch header.
const BATCH_HEADER_BYTES: usize = 61;
const PRODUCER_ID_BYTE_OFFSET: usize = 43;

/// An oversized Produce request whose remaining bytes are being read and dropped.
#[derive(Debug)]
pub(super) struct OversizedRequest {
    header: RequestHeader,
    error_response: ApiResponse,
    /// The start of the request, if its producer is idempotent.
    idempotent_request_prefix: Option<ApiRequest>,
}

impl Connection {
    /// Starts discarding the frame that caused `error`. Returns `false` if more bytes are needed
    /// first.
    ///
    /// # Errors
    /// Returns `error` unless the frame is a Produce that expects a response.
    pub(super) fn discard_oversized_produce(
        &mut self,
        error: FrameError,
    ) -> Result<bool, ConnectionError> {
        let FrameError::TooLarge { length, bytes_max } = error else {
            return Err(error.into());
        };
        let arrived = self.input.oversized_frame_prefix();
        let key = ApiKey::Produce.code().to_be_bytes();
        let may_be_produce = self.listener_kind == ListenerKind::Client
            && !self.waits_for_login()
            && arrived
                .iter()
                .zip(key)
                .all(|(byte, expected)| *byte == expected);
        if !may_be_produce || length > OVERSIZED_REQUEST_BYTES_MAX {
            return Err(error.into());
        }
        let Some(start) = arrived.get(..PARSED_PREFIX_BYTES.min(length)) else {
            return Ok(false);
        };
        let text = format!(
            "the request has {length} bytes, but quorate.frame.max.bytes is {bytes_max}. Send \
             smaller batches"
        );
        let discarded = parse_request_prefix(&Bytes::copy_from_slice(start), &text).ok_or(error)?;
        self.oversized_request = Some(Box::new(discarded));
        self.input.discard_frame(length);
        Ok(true)
    }

    /// Completes an oversized Produce request once its last byte has arrived. Clients do not expect
    /// a response any earlier.
    ///
    /// The request of an idempotent producer is returned, because only the leader may reject it.
    /// Any other is answered here with MESSAGE_TOO_LARGE.
    pub(super) fn finish_oversized_produce(&mut self) -> Result<Option<Inbound>, ConnectionError> {
        let Some(discarded) = self
            .oversized_request
            .take_if(|_| !self.input.is_discarding())
        else {
            return Ok(None);
        };
        let OversizedRequest {
            header,
            error_response,
            idempotent_request_prefix,
        } = *discarded;
        let mut slot =
            self.reserve_response_slot(ApiKey::Produce, header.api_version, header.correlation_id);
        let Some(request) = idempotent_request_prefix else {
            return self.queue_response(slot, &error_response).map(|()| None);
        };
        slot.request_state = RequestState::Discarded;
        Ok(Some(Inbound {
            slot,
            header,
            request,
            frame_bytes: PARSED_PREFIX_BYTES,
        }))
    }
}

fn parse_request_prefix(start: &Bytes, text: &str) -> Option<OversizedRequest> {
    let mut reader = Reader::new(start);
    let mut header = RequestHeader::decode_start(&mut reader).ok()?;
    let api = check_served(ListenerKind::Client, &header).ok()?;
    header.decode_rest(api, &mut reader).ok()?;
    let version = header.api_version;
    let request = ProduceRequest::decode_prefix(version, &mut reader, BATCH_HEADER_BYTES)?;
    let batch = request.topic_data[0].partition_data[0].records.as_ref();
    let is_idempotent =
        batch.is_some_and(|batch| batch[PRODUCER_ID_BYTE_OFFSET].cast_signed() >= 0);
    let request = request.into();
    let error_response =
        refusals::with_error(&request, version, ErrorCode::MESSAGE_TOO_LARGE, text)?;
    Some(OversizedRequest {
        header,
        error_response,
        idempotent_request_prefix: is_idempotent.then_some(request),
    })
}
