//! What is said on one connection between voters, frame by frame, for somebody who listens.

use bytes::Bytes;
use quorate_raft::NodeId;
use quorate_wire::frame::{FRAME_BYTES_MAX, FrameReader};
use quorate_wire::{
    ApiKey, ApiRequest, ApiResponse, DecodeError, Reader, RequestHeader, ResponseHeader,
};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Listens to what voters say to each other: every request and answer as it leaves its sender,
/// whether it arrives or not.
pub trait Witness: Send + Sync {
    /// `from` asks `to`.
    fn on_request(&self, from: NodeId, to: NodeId, request: &ApiRequest);

    /// `from`, which was asked `request` by `to`, answers.
    fn on_answer(&self, from: NodeId, to: NodeId, request: &ApiRequest, answer: &ApiResponse);

    /// `from` sent `to` something that cannot be read.
    fn on_nonsense(&self, from: NodeId, to: NodeId, error: DecodeError);
}

/// One connection, from `requester` to `asked`.
pub(crate) struct Conversation {
    requester: NodeId,
    asked: NodeId,
    witness: Arc<dyn Witness>,
    /// Not answered yet, with their versions, by correlation id.
    open: Mutex<HashMap<i32, (i16, ApiRequest)>>,
}

/// One direction of a conversation.
pub(crate) struct Ear {
    conversation: Arc<Conversation>,
    hears_responses: bool,
    frames: FrameReader,
}

impl Conversation {
    /// The ears for requests and for responses.
    pub(crate) fn between(requester: NodeId, asked: NodeId, witness: Arc<dyn Witness>) -> [Ear; 2] {
        let conversation = Arc::new(Self {
            requester,
            asked,
            witness,
            open: Mutex::default(),
        });
        [false, true].map(|hears_responses| Ear {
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

impl Ear {
    /// Hears the next bytes.
    pub(crate) fn hear(&mut self, bytes: &[u8]) {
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
