//! Decodes the traffic on a relayed connection between voters and reports it to a [`Witness`].

use bytes::Bytes;
use quorate_raft::NodeId;
use quorate_wire::frame::{FRAME_BYTES_MAX, FrameReader};
use quorate_wire::{
    ApiKey, ApiRequest, ApiResponse, DecodeError, Reader, RequestHeader, ResponseHeader,
};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Callbacks that observe the traffic between voters. Each request and response is reported when
/// the relay reads it, whether or not it is later delivered.
pub trait Witness: Send + Sync {
    /// Called when voter `from` sends a request to voter `to`.
    fn on_request(&self, from: NodeId, to: NodeId, request: &ApiRequest);

    /// Called when voter `from` responds to a request from voter `to`.
    fn on_answer(&self, from: NodeId, to: NodeId, request: &ApiRequest, answer: &ApiResponse);

    /// Called when voter `from` sends voter `to` a frame that cannot be decoded.
    fn on_nonsense(&self, from: NodeId, to: NodeId, error: DecodeError);
}

/// The decoding state shared by both directions of a connection from `requester` to `asked`.
pub(crate) struct Conversation {
    requester: NodeId,
    asked: NodeId,
    witness: Arc<dyn Witness>,
    /// Requests that await a response, with their API versions, keyed by correlation id.
    open: Mutex<HashMap<i32, (i16, ApiRequest)>>,
}

/// The frame decoder for one direction of a connection.
pub(crate) struct FrameDecoder {
    conversation: Arc<Conversation>,
    hears_responses: bool,
    frames: FrameReader,
}

impl Conversation {
    /// Creates the request decoder and the response decoder of a connection, in that order.
    pub(crate) fn between(
        requester: NodeId,
        asked: NodeId,
        witness: Arc<dyn Witness>,
    ) -> [FrameDecoder; 2] {
        let conversation = Arc::new(Self {
            requester,
            asked,
            witness,
            open: Mutex::default(),
        });
        [false, true].map(|hears_responses| FrameDecoder {
            conversation: Arc::clone(&conversation),
            hears_responses,
            frames: FrameReader::new(FRAME_BYTES_MAX),
        })
    }

    fn on_request(&self, frame: &Bytes) -> Result<(), DecodeError> {
        let mut reader = Reader::new(frame);
        let mut header = RequestHeader::decode_start(&mut reader)?;
        let Some(api) = ApiKey::from_code(header.api_key) else {
            return Ok(());
        };
        header.decode_rest(api, &mut reader)?;
        let request = ApiRequest::decode(api, header.api_version, &mut reader)?;
        self.witness
            .on_request(self.requester, self.asked, &request);
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.insert(header.correlation_id, (header.api_version, request));
        Ok(())
    }

    fn on_answer(&self, frame: &Bytes) -> Result<(), DecodeError> {
        // In every version the header begins with the correlation id.
        let correlation_id = frame.first_chunk().copied().map(i32::from_be_bytes);
        let asked = {
            let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
            correlation_id.and_then(|id| open.remove(&id))
        };
        let Some((version, request)) = asked else {
            return Ok(());
        };
        let api = request.api();
        let mut reader = Reader::new(frame);
        ResponseHeader::decode(api, version, &mut reader)?;
        let response = ApiResponse::decode(api, version, &mut reader)?;
        self.witness
            .on_answer(self.asked, self.requester, &request, &response);
        Ok(())
    }
}

impl FrameDecoder {
    /// Buffers `bytes` and reports every complete message to the witness.
    pub(crate) fn decode(&mut self, bytes: &[u8]) {
        self.frames.received(bytes);
        let conversation = &self.conversation;
        let (from, to) = match self.hears_responses {
            true => (conversation.asked, conversation.requester),
            false => (conversation.requester, conversation.asked),
        };
        while let Ok(Some(frame)) = self.frames.next_frame() {
            let heard = match self.hears_responses {
                true => conversation.on_answer(&frame),
                false => conversation.on_request(&frame),
            };
            if let Err(error) = heard {
                conversation.witness.on_nonsense(from, to, error);
            }
        }
    }
}
