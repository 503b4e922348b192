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

/// The decoding state shared by both directions of a connection from `requester` to `responder`.
pub(crate) struct ConnectionTap {
    requester: NodeId,
    responder: NodeId,
    traffic_observer: Arc<dyn Witness>,
    /// Requests that await a response, with their API versions, keyed by correlation id.
    pending_requests: Mutex<HashMap<i32, (i16, ApiRequest)>>,
}

/// The frame decoder for one direction of a connection.
pub(crate) struct FrameDecoder {
    connection_tap: Arc<ConnectionTap>,
    is_response_direction: bool,
    frame_reader: FrameReader,
}

impl ConnectionTap {
    /// Creates the request decoder and the response decoder of a connection, in that order.
    pub(crate) fn new_decoder_pair(
        requester: NodeId,
        responder: NodeId,
        traffic_observer: Arc<dyn Witness>,
    ) -> [FrameDecoder; 2] {
        let conversation = Arc::new(Self {
            requester,
            responder,
            traffic_observer,
            pending_requests: Mutex::default(),
        });
        [false, true].map(|is_response_direction| FrameDecoder {
            connection_tap: Arc::clone(&conversation),
            is_response_direction,
            frame_reader: FrameReader::new(FRAME_BYTES_MAX),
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
        self.traffic_observer
            .on_request(self.requester, self.responder, &request);
        let mut open = self
            .pending_requests
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        open.insert(header.correlation_id, (header.api_version, request));
        Ok(())
    }

    fn on_response(&self, frame: &Bytes) -> Result<(), DecodeError> {
        // In every version the header begins with the correlation id.
        let correlation_id = frame.first_chunk().copied().map(i32::from_be_bytes);
        let asked = {
            let mut open = self
                .pending_requests
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            correlation_id.and_then(|id| open.remove(&id))
        };
        let Some((version, request)) = asked else {
            return Ok(());
        };
        let api = request.api();
        let mut reader = Reader::new(frame);
        ResponseHeader::decode(api, version, &mut reader)?;
        let response = ApiResponse::decode(api, version, &mut reader)?;
        self.traffic_observer
            .on_answer(self.responder, self.requester, &request, &response);
        Ok(())
    }
}

impl FrameDecoder {
    /// Buffers `bytes` and reports every complete message to the witness.
    pub(crate) fn decode(&mut self, bytes: &[u8]) {
        self.frame_reader.received(bytes);
        let conversation = &self.connection_tap;
        let (from, to) = match self.is_response_direction {
            true => (conversation.responder, conversation.requester),
            false => (conversation.requester, conversation.responder),
        };
        while let Ok(Some(frame)) = self.frame_reader.next_frame() {
            let heard = match self.is_response_direction {
                true => conversation.on_response(&frame),
                false => conversation.on_request(&frame),
            };
            if let Err(error) = heard {
                conversation.traffic_observer.on_nonsense(from, to, error);
            }
        }
    }
}
