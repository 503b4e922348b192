//! Turns the frames of a client into typed requests, and responses into frames.
//!
//! The server's side of one connection, sans-IO. It cuts the stream, keeps responses in the order
//! of their requests, and says when to stop reading. It decides nothing about a request, and
//! nothing that a stranger sends can do more than end this connection.
//! `connection_set.rs` has the sockets. The raft loop of the node takes the requests.

mod login;
mod quotas;
mod slot;
mod software;
mod streaming;
mod too_large;

use bytes::Bytes;
use login::{may_come_early, not_logged_in};
use quorate_security::{Access, Login, SecurityError, Speaker};
use quorate_wire::apis::RequestError;
use quorate_wire::frame::{
    FRAME_BYTES_MAX, FrameError, FrameReader, FrameStart, LENGTH_SIZE, write_frame,
};
use quorate_wire::template::Template;
use quorate_wire::{
    ApiKey, ApiRequest, ApiResponse, EncodeError, ListenerKind, Reader, RequestHeader,
    ResponseHeader, Writer, apis,
};
pub use slot::Slot;
use slot::Stage;
use software::Software;
use std::collections::VecDeque;

/// How many output buffers are kept for reuse.
const BUFFERS_KEPT_MAX: usize = 4;

/// While a request waits for one before it, this much is received behind it and no more: enough to
/// notice that the client is gone.
const WAITING_BYTES_MAX: usize = 64 << 10;

/// A change of users or rules may have thousands of them.
const ACCESS_CHANGE_BYTES_MAX: usize = 2 << 20;

/// Bounds of one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Largest frame that is read, in bytes.
    pub frame_bytes_max: usize,
    /// Largest frame of any request without batches, in bytes. They are some hundred bytes long;
    /// what they may cost beyond that only a stranger would use.
    pub question_bytes_max: usize,
    /// Requests that may wait for their responses; then reading stops.
    pub requests_in_flight_max: usize,
    /// Fetches among them. A few bytes of requests could ask for gigabytes of responses otherwise:
    /// clients send one at a time anyway, and replicas as many as they pipeline.
    pub fetches_in_flight_max: usize,
    /// Bytes of responses that may wait to be sent; then reading stops. One response may exceed it.
    pub output_bytes_max: usize,
    /// An output buffer that grew above this is not kept for reuse, in bytes.
    pub kept_bytes_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            frame_bytes_max: FRAME_BYTES_MAX,
            question_bytes_max: 64 << 10,
            requests_in_flight_max: 256,
            fetches_in_flight_max: 1,
            output_bytes_max: 16 << 20,
            kept_bytes_max: 256 << 10,
        }
    }
}

/// A request that came in.
#[derive(Debug)]
pub struct Inbound {
    /// For the response.
    pub slot: Slot,
    /// As sent.
    pub header: RequestHeader,
    /// What is asked.
    pub request: ApiRequest,
    /// Size of the request with its length, in bytes: what it counts in budgets.
    pub frame_bytes: usize,
}

/// The last request that was read here. A like one changes only its numbers and its records.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct LastRequest {
    /// Its user may take the records, or the request as a whole. It must change nothing else.
    pub inbound: Inbound,
    pub(crate) template: Template,
    /// No further request will be read here, so a template would not pay.
    is_single: bool,
}

impl LastRequest {
    pub(crate) fn single() -> Self {
        Self {
            is_single: true,
            ..Self::default()
        }
    }
}

impl Default for Inbound {
    /// A place to read requests into.
    fn default() -> Self {
        Self {
            slot: Slot::nowhere(ApiKey::Heartbeat, 0),
            header: RequestHeader::default(),
            request: ApiRequest::empty(ApiKey::Heartbeat),
            frame_bytes: 0,
        }
    }
}

/// Why a connection must be closed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectionError {
    /// The stream cannot be cut into frames.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// A request that this listener cannot take.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// A response could not be written, so none behind it can leave.
    #[error("cannot encode a response: {0}")]
    AnswerLost(EncodeError),
    /// Somebody who had to log in has not.
    #[error(transparent)]
    Login(SecurityError),
}

#[derive(Debug)]
enum Place {
    Pending,
    /// A framed response that waits for those before it.
    Ready(Vec<u8>),
    /// There will be none.
    Skipped,
}

/// The server's side of one connection.
#[derive(Debug)]
pub struct Connection {
    kind: ListenerKind,
    limits: Limits,
    pub(crate) input: FrameReader,
    /// Responses of the requests in flight; the first is number `first_sequence`.
    responses: VecDeque<Place>,
    first_sequence: u64,
    /// Bytes in `Place::Ready`.
    ready_bytes: usize,
    /// Fetches that get no response.
    fetches: usize,
    /// Framed responses in order, free to leave.
    output: Vec<u8>,
    stream: streaming::Stream,
    buffers: Vec<Vec<u8>>,
    unencodable: Option<EncodeError>,
    /// The login that this listener asks for.
    login: Option<Box<Login>>,
    hashes_elsewhere: bool,
    /// For the response to the password that is being checked.
    login_slot: Option<Slot>,
    /// The request that is being discarded.
    too_large: Option<Box<too_large::Discarded>>,
    software: Software,
}

impl Connection {
    /// A new connection on a listener of this kind.
    #[must_use]
    pub fn new(kind: ListenerKind, limits: Limits) -> Self {
        Self {
            kind,
            limits,
            input: FrameReader::new(limits.frame_bytes_max),
            responses: VecDeque::new(),
            first_sequence: 0,
            ready_bytes: 0,
            fetches: 0,
            output: Vec::new(),
            stream: streaming::Stream::default(),
            buffers: Vec::new(),
            unencodable: None,
            login: None,
            hashes_elsewhere: false,
            login_slot: None,
            too_large: None,
            software: Software::Other,
        }
    }

    /// Takes nothing but ApiVersions before somebody has logged in.
    #[must_use]
    pub fn with_login(mut self, login: Option<Login>) -> Self {
        self.login = login.map(Box::new);
        self
    }

    /// Asks for no login after all.
    pub fn excuse_login(&mut self) {
        self.login = None;
    }

    /// The login that the listener asks for, if it asks for one.
    #[must_use]
    pub fn login(&self) -> Option<&Login> {
        self.login.as_deref()
    }

    /// Whether somebody still has to log in.
    #[must_use]
    pub fn waits_for_login(&self) -> bool {
        self.login().is_some_and(|login| login.user().is_none())
    }

    /// Whether [`Self::next_request`] may have anything to do.
    pub(crate) fn may_have_request(&self) -> bool {
        self.buffered() > 0 || self.unencodable.is_some() || self.too_large.is_some()
    }

    /// Takes in bytes from the socket.
    pub fn received(&mut self, bytes: &[u8]) {
        self.input.received(bytes);
    }

    /// The next request, if a whole one is there and the limits allow to take it.
    ///
    /// Call it again after responses have left: requests that had to wait are taken then. An
    /// ApiVersions of a version that is not served gets a response in here.
    ///
    /// # Errors
    /// The connection must be closed; responses that are due already may still be sent.
    pub fn next_request(&mut self) -> Result<Option<Inbound>, ConnectionError> {
        let mut last = LastRequest::single();
        Ok(self.read_request(&mut last)?.then_some(last.inbound))
    }

    /// As [`Self::next_request`], into the memory of an earlier request. Returns whether there is
    /// one.
    pub(crate) fn read_request(&mut self, last: &mut LastRequest) -> Result<bool, ConnectionError> {
        if let Some(error) = &self.unencodable {
            return Err(ConnectionError::AnswerLost(error.clone()));
        }
        self.finish_check()?;
        while self.may_take_request() {
            if self.too_large.is_some()
                && let Some(discarded) = self.finish_discarded()?
            {
                last.inbound = discarded;
                last.template.clear();
                return Ok(true);
            }
            match self.input.peek() {
                Ok(Some(start)) => {
                    self.check_start(start)?;
                    if self.has_fetches_enough() && start.first_int16 == ApiKey::Fetch.code() {
                        break;
                    }
                }
                // A frame too short for an API key is refused once it is whole.
                Ok(None) => {}
                Err(error) if self.discard_produce(error)? => continue,
                Err(_) => break,
            }
            let Some(frame) = self.input.next_frame()? else {
                break;
            };
            let LastRequest {
                inbound, template, ..
            } = last;
            let header = &mut inbound.header;
            if !self.login().is_some_and(Login::is_bare)
                && template
                    .read_request(&frame, header, &mut inbound.request)
                    .is_some()
            {
                inbound.slot =
                    self.open_slot(inbound.slot.api, header.api_version, header.correlation_id);
                inbound.frame_bytes = LENGTH_SIZE + frame.len();
                return Ok(true);
            }
            if self.on_frame(&frame, last)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// As soon as the API is known, so that a frame that will be refused is not received at all.
    fn check_start(&self, start: FrameStart) -> Result<(), ConnectionError> {
        let is_bare = self.login().is_some_and(Login::is_bare);
        let api = ApiKey::from_code(start.first_int16).filter(|_| !is_bare);
        if let Some(api) = api.filter(|api| self.waits_for_login() && !may_come_early(*api)) {
            return Err(not_logged_in(api));
        }
        let bytes_max = match api {
            Some(api) if api.changes_access() => {
                ACCESS_CHANGE_BYTES_MAX.max(self.limits.question_bytes_max)
            }
            _ => self.limits.question_bytes_max,
        };
        if matches!(api, Some(ApiKey::Produce | ApiKey::Propose)) || start.length <= bytes_max {
            return Ok(());
        }
        Err(FrameError::TooLarge {
            length: start.length,
            bytes_max,
        }
        .into())
    }

    #[inline(never)]
    fn on_frame(&mut self, frame: &Bytes, last: &mut LastRequest) -> Result<bool, ConnectionError> {
        let LastRequest {
            inbound, template, ..
        } = last;
        template.clear();
        if self.login().is_some_and(Login::is_bare) {
            return self.on_login_message(None, frame).map(|()| false);
        }
        let mut reader = Reader::new(frame);
        let Inbound {
            header, request, ..
        } = inbound;
        let start = RequestHeader::decode_start(&mut reader).map_err(RequestError::Header)?;
        let version = start.api_version;
        (header.api_key, header.api_version, header.correlation_id) =
            (start.api_key, version, start.correlation_id);
        let api = match apis::check_served(self.kind, header) {
            Ok(api) => api,
            Err(RequestError::UnsupportedVersion {
                api: ApiKey::ApiVersions,
                ..
            }) => {
                self.refuse_api_versions(header);
                return Ok(false);
            }
            Err(_) if self.respond_if_quotas(header) => return Ok(false),
            Err(error) => return Err(error.into()),
        };
        header
            .decode_rest(api, &mut reader)
            .map_err(RequestError::Header)?;
        request
            .decode_into(api, version, &mut reader)
            .map_err(|error| RequestError::Body {
                api,
                version,
                error,
            })?;
        self.software.learn(request, header.client_id.as_deref());
        let slot = self.open_slot(api, header.api_version, header.correlation_id);
        match request {
            ApiRequest::SaslHandshake(request) => {
                return self.on_handshake(slot, request).map(|()| false);
            }
            ApiRequest::SaslAuthenticate(request) => {
                let message = request.auth_bytes.as_deref().unwrap_or_default();
                return self.on_login_message(Some(slot), message).map(|()| false);
            }
            _ => {}
        }
        if !last.is_single {
            template.keep_request(frame, &reader, request, version);
        }
        (inbound.slot, inbound.frame_bytes) = (slot, LENGTH_SIZE + frame.len());
        Ok(true)
    }

    /// Whether its client is librdkafka, and has neither produced nor consumed on it.
    pub(crate) fn is_librdkafka_admin(&self) -> bool {
        self.software == Software::LibrdkafkaAdmin
    }

    /// In version 0, the only one that is certain to be understood (KIP-511).
    fn refuse_api_versions(&mut self, header: &RequestHeader) {
        let response = apis::api_versions_unsupported(self.kind);
        let slot = self.open_slot(ApiKey::ApiVersions, 0, header.correlation_id);
        let answered = self.respond(slot, |out| response.encode(0, out));
        assert_eq!(answered, Ok(()), "version 0 can say this");
    }

    fn open_slot(&mut self, api: ApiKey, version: i16, correlation_id: i32) -> Slot {
        let sequence = self.first_sequence + self.responses.len() as u64;
        self.responses.push_back(Place::Pending);
        if api == ApiKey::Fetch {
            self.fetches += 1;
        }
        Slot {
            sequence,
            api,
            version,
            correlation_id,
            software: self.software,
            stage: Stage::Read,
            access: Access::default(),
        }
    }

    /// Responds to a request: `encode` appends the body in the slot's version, framing and header
    /// are added here. The response leaves after all responses to earlier requests.
    ///
    /// # Errors
    /// Those of `encode`. The connection is lost then: the next `next_request` says so.
    ///
    /// # Panics
    /// If the slot is not one of this connection, or got a response before.
    pub fn respond(
        &mut self,
        slot: Slot,
        encode: impl FnOnce(&mut Writer) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        let index = self.index_of(&slot);
        self.fetches -= usize::from(slot.api == ApiKey::Fetch);
        // Nothing waits before the first: it is written to where it leaves from.
        let buffer = if index == 0 {
            std::mem::take(&mut self.output)
        } else {
            self.buffers.pop().unwrap_or_default()
        };
        let mut out = Writer::appending_to(buffer);
        let written = write_frame(&mut out, |out| {
            let correlation_id = slot.correlation_id;
            ResponseHeader { correlation_id }.encode(slot.api, slot.version, out);
            encode(out)
        });
        let buffer = out.into_bytes();
        if index == 0 {
            self.output = buffer;
        } else {
            self.ready_bytes += buffer.len();
            self.responses[index] = Place::Ready(buffer);
        }
        match &written {
            Ok(()) if index == 0 => self.close_first(),
            Ok(()) => {}
            // The slot stays open for good, so that nothing behind it leaves.
            Err(error) => {
                self.responses[index] = Place::Pending;
                self.unencodable = Some(error.clone());
            }
        }
        written
    }

    /// Responds to a request with a typed response.
    ///
    /// # Errors
    /// As [`Connection::respond`].
    ///
    /// # Panics
    /// If the response is one of another API, the slot not one of this connection, or has a
    /// response from before.
    pub fn respond_with(&mut self, slot: Slot, response: &ApiResponse) -> Result<(), EncodeError> {
        assert_eq!(response.api(), slot.api, "answer of another API");
        if self.stream(slot, response).is_some() {
            return Ok(());
        }
        let version = slot.version;
        self.respond(slot, |out| response.encode(version, out))
    }

    /// Leaves a request without a response (Produce with acks=0 has none in the protocol).
    ///
    /// # Panics
    /// If the slot is not one of this connection, or got a response before.
    pub fn skip(&mut self, slot: Slot) {
        let index = self.index_of(&slot);
        self.fetches -= usize::from(slot.api == ApiKey::Fetch);
        self.responses[index] = Place::Skipped;
        if index == 0 {
            self.close_first();
        }
    }

    fn index_of(&self, slot: &Slot) -> usize {
        let index = slot.sequence.checked_sub(self.first_sequence);
        let index = index.and_then(|index| usize::try_from(index).ok());
        let pending =
            index.filter(|index| matches!(self.responses.get(*index), Some(Place::Pending)));
        pending.expect("the slot is one of this connection and open")
    }

    /// The first response is out; so are those behind it that are ready.
    fn close_first(&mut self) {
        self.responses.pop_front();
        self.first_sequence += 1;
        while let Some(first) = self.responses.front_mut() {
            match std::mem::replace(first, Place::Skipped) {
                Place::Pending => {
                    *first = Place::Pending;
                    return;
                }
                Place::Ready(response) => {
                    self.ready_bytes -= response.len();
                    self.output.extend_from_slice(&response);
                    self.recycle(response);
                }
                Place::Skipped => {}
            }
            self.responses.pop_front();
            self.first_sequence += 1;
        }
    }

    /// Bytes to send, if there are any. Send what was taken before first; give the buffer back to
    /// [`Connection::recycle`] when it is sent.
    pub fn take_output(&mut self) -> Option<Vec<u8>> {
        if self.is_streaming() {
            return Some(self.next_piece());
        }
        if self.output.is_empty() {
            return None;
        }
        let next = self.buffers.pop().unwrap_or_default();
        Some(std::mem::replace(&mut self.output, next))
    }

    /// Takes back a buffer of [`Connection::take_output`].
    pub fn recycle(&mut self, mut buffer: Vec<u8>) {
        if buffer.capacity() <= self.limits.kept_bytes_max && self.buffers.len() < BUFFERS_KEPT_MAX
        {
            buffer.clear();
            self.buffers.push(buffer);
        }
    }

    /// Whether there is something to send.
    #[must_use]
    pub fn has_output(&self) -> bool {
        !self.output.is_empty() || self.is_streaming()
    }

    /// Whether to read from the socket: not while too many requests wait for their responses or too
    /// many bytes of responses wait to be sent. Behind a request that may not be taken yet a little
    /// is read, since only a read tells that the client is gone.
    #[must_use]
    pub fn wants_input(&self) -> bool {
        let waits = self.has_fetches_enough() && self.buffered() >= WAITING_BYTES_MAX;
        self.unencodable.is_none() && self.may_take_request() && !waits
    }

    /// Bytes received that no request was made of yet.
    #[must_use]
    pub fn buffered(&self) -> usize {
        self.input.buffered()
    }

    /// Bytes of responses that wait to be sent, those that [`Connection::take_output`] gave not
    /// counted.
    #[must_use]
    pub fn unsent(&self) -> usize {
        self.stream.bytes + self.output.len() + self.ready_bytes
    }

    /// Whether a request has begun to arrive and is not whole.
    #[must_use]
    pub fn is_request_arriving(&self) -> bool {
        match self.input.peek() {
            Ok(Some(start)) => !start.is_whole,
            Ok(None) => !self.input.is_empty(),
            // The start of a Produce above the limit may be missing.
            Err(error) => matches!(error, FrameError::TooLarge { .. }),
        }
    }

    /// Requests that wait for their responses.
    #[must_use]
    pub fn requests_in_flight(&self) -> usize {
        self.responses.len()
    }

    /// Whether the stream ends between two requests: an end here is a clean one.
    #[must_use]
    pub fn is_between_requests(&self) -> bool {
        self.input.is_empty()
    }

    fn has_fetches_enough(&self) -> bool {
        self.fetches >= self.limits.fetches_in_flight_max
    }

    fn may_take_request(&self) -> bool {
        self.responses.len() < self.limits.requests_in_flight_max
            && self.unsent() < self.limits.output_bytes_max
            && !self.is_checking_password()
    }
}

impl Speaker for Connection {
    fn received(&mut self, bytes: &[u8]) {
        Self::received(self, bytes);
    }

    fn take_output(&mut self) -> Option<Vec<u8>> {
        Self::take_output(self)
    }

    fn recycle(&mut self, buffer: Vec<u8>) {
        Self::recycle(self, buffer);
    }
}
