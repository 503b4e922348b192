//! Responds to a Produce above the limit with MESSAGE_TOO_LARGE, without keeping it in memory.
//! After a closed connection, a producer would send the same request again until its time is over.
//!
//! The batch of an idempotent producer has sequence numbers, so only the leader may refuse it. Such
//! a request is passed on with the header of its batch.

use super::{Connection, ConnectionError, Inbound, Stage};
use bytes::Bytes;
use quorate_raft::ErrorCode;
use quorate_wire::apis::{check_served, refusals};
use quorate_wire::frame::FrameError;
use quorate_wire::produce::ProduceRequest;
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, ListenerKind, Reader, RequestHeader};

/// A larger frame ends its connection. Kafka's default limit is the same.
const DISCARDED_BYTES_MAX: usize = 100 << 20;
/// The bytes of a frame in which its records must begin.
const START_BYTES: usize = 1024;
/// The header of a batch, and the byte in it with the sign of the producer id.
const BATCH_HEADER_BYTES: usize = 61;
const PRODUCER_ID_AT: usize = 43;

/// A request that is being discarded.
#[derive(Debug)]
pub(super) struct Discarded {
    header: RequestHeader,
    response: ApiResponse,
    /// The start of the request, if its producer is idempotent.
    idempotent: Option<ApiRequest>,
}

impl Connection {
    /// Starts to discard the frame that caused `error`. False: too little of it has arrived.
    ///
    /// # Errors
    /// `error`, unless the frame is a Produce that expects a response.
    pub(super) fn discard_produce(&mut self, error: FrameError) -> Result<bool, ConnectionError> {
        let FrameError::TooLarge { length, bytes_max } = error else {
            return Err(error.into());
        };
        let arrived = self.input.arrived();
        let key = ApiKey::Produce.code().to_be_bytes();
        let may_be_produce = self.kind == ListenerKind::Client
            && !self.waits_for_login()
            && arrived
                .iter()
                .zip(key)
                .all(|(byte, expected)| *byte == expected);
        if !may_be_produce || length > DISCARDED_BYTES_MAX {
            return Err(error.into());
        }
        let Some(start) = arrived.get(..START_BYTES.min(length)) else {
            return Ok(false);
        };
        let text = format!(
            "the request has {length} bytes, but quorate.frame.max.bytes is {bytes_max}. Send \
             smaller batches"
        );
        let discarded = read_start(&Bytes::copy_from_slice(start), &text).ok_or(error)?;
        self.too_large = Some(Box::new(discarded));
        self.input.discard(length);
        Ok(true)
    }

    /// Acts after the last byte of the frame: clients do not expect a response earlier.
    pub(super) fn finish_discarded(&mut self) -> Result<Option<Inbound>, ConnectionError> {
        let Some(discarded) = self.too_large.take_if(|_| !self.input.is_discarding()) else {
            return Ok(None);
        };
        let Discarded {
            header,
            response,
            idempotent,
        } = *discarded;
        let mut slot = self.open_slot(ApiKey::Produce, header.api_version, header.correlation_id);
        let Some(request) = idempotent else {
            return self.say(slot, &response).map(|()| None);
        };
        slot.stage = Stage::Discarded;
        Ok(Some(Inbound {
            slot,
            header,
            request,
            frame_bytes: START_BYTES,
        }))
    }
}

fn read_start(start: &Bytes, text: &str) -> Option<Discarded> {
    let mut reader = Reader::new(start);
    let mut header = RequestHeader::decode_start(&mut reader).ok()?;
    let api = check_served(ListenerKind::Client, &header).ok()?;
    header.decode_rest(api, &mut reader).ok()?;
    let version = header.api_version;
    let request = ProduceRequest::decode_start(version, &mut reader, BATCH_HEADER_BYTES)?;
    let batch = request.topic_data[0].partition_data[0].records.as_ref();
    let is_idempotent = batch.is_some_and(|batch| batch[PRODUCER_ID_AT].cast_signed() >= 0);
    let request = request.into();
    let response = refusals::with_error(&request, version, ErrorCode::MESSAGE_TOO_LARGE, text)?;
    Some(Discarded {
        header,
        response,
        idempotent: is_idempotent.then_some(request),
    })
}
