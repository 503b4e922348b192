//! The server side of one Kafka protocol connection, without I/O.
//!
//! [`Connection`] splits received bytes into frames and decodes them into requests. Kafka requires
//! responses in request order, so each request gets a [`Slot`], and a response that is ready early
//! is buffered until all earlier slots are complete. [`Limits`] bounds the requests and response
//! bytes in flight, and tells the caller when to stop reading.
//!
//! Input is untrusted: a malformed request can only close its own connection. SASL is handled here.
//! `connection_set.rs` owns the sockets and passes other requests to the event loop.

mod login;
mod slot;
mod software;
mod streaming;
mod too_large;

use bytes::Bytes;
pub(crate) use login::is_allowed_before_login;
use login::not_logged_in_error;
use quorate_security::{ConnectionAccess, Login, SecurityError, Speaker};
use quorate_wire::apis::RequestError;
use quorate_wire::frame::{
    FRAME_BYTES_MAX, FrameError, FrameReader, FrameStart, LENGTH_SIZE, write_frame,
};
use quorate_wire::template::MessageTemplate;
use quorate_wire::{
    ApiKey, ApiRequest, ApiResponse, EncodeError, ListenerKind, Reader, RequestHeader,
    ResponseHeader, Writer, apis,
};
use slot::RequestState;
pub use slot::Slot;
use software::ClientSoftware;
use std::collections::VecDeque;

/// How many output buffers are kept for reuse.
const SPARE_BUFFERS_MAX: usize = 4;

/// The maximum input to buffer while a connection is at its limit of outstanding Fetch requests.
/// Reading continues up to this amount in order to detect a disconnect.
const BLOCKED_INPUT_BYTES_MAX: usize = 64 << 10;

/// The frame size limit for changes to users or ACL rules, which may have thousands of entries.
const USER_ACL_REQUEST_BYTES_MAX: usize = 2 << 20;

/// The resource limits of one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Largest frame that is read, in bytes.
    pub frame_bytes_max: usize,
    /// The maximum frame size of a request without record batches. Legitimate ones have a few
    /// hundred bytes.
    pub question_bytes_max: usize,
    /// The number of outstanding requests at which reading stops.
    pub requests_in_flight_max: usize,
    /// The maximum number of outstanding Fetch requests, which stops a few small requests from
    /// producing gigabytes of responses. Consumers send one at a time, while replicas pipeline
    /// several.
    pub fetches_in_flight_max: usize,
    /// The number of unsent response bytes at which reading stops. A single response may exceed it.
    pub output_bytes_max: usize,
    /// The capacity of the largest output buffer that is kept for reuse, in bytes.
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

/// A decoded incoming request.
#[derive(Debug)]
pub struct Inbound {
    /// The handle with which to respond.
    pub slot: Slot,
    /// The request header as received.
    pub header: RequestHeader,
    /// The request body.
    pub request: ApiRequest,
    /// The frame size including its length prefix, as charged to memory budgets.
    pub frame_bytes: usize,
}

/// The most recently decoded request, kept so that the next one can be decoded faster.
///
/// Consecutive requests often differ only in their record batches and in fixed-size fields such as
/// offsets. Only those fields are then overwritten.
#[derive(Debug, Default)]
pub struct RequestDecodeCache {
    /// The last decoded request. The caller may take its records or the whole request, but must not
    /// modify it otherwise.
    pub last_request: Inbound,
    pub(crate) cached_encoding: MessageTemplate,
    /// Whether only one request will be decoded into this value. If so, its byte layout is not
    /// cached for decoding a later request.
    is_single_use: bool,
}

impl RequestDecodeCache {
    pub(crate) fn single_use() -> Self {
        Self {
            is_single_use: true,
            ..Self::default()
        }
    }

    /// Moves the last request out, and forgets its encoding.
    pub(crate) fn take_request(&mut self) -> Inbound {
        self.cached_encoding.clear();
        std::mem::take(&mut self.last_request)
    }
}

impl Inbound {
    /// Returns whether the request has the client id of the `quorate` command.
    pub(crate) fn is_from_cli(&self) -> bool {
        self.header.client_id.as_deref() == Some(software::CLI_CLIENT_ID)
    }
}

impl Default for Inbound {
    /// Returns a placeholder to decode requests into.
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
    /// The byte stream contains an invalid frame.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// The request is malformed or not supported on this listener.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// A response could not be encoded, which blocks all later responses.
    #[error("cannot encode a response: {0}")]
    AnswerLost(EncodeError),
    /// The client failed or skipped the required authentication.
    #[error(transparent)]
    Login(SecurityError),
}

#[derive(Debug)]
enum ResponseState {
    Pending,
    /// An encoded response that is waiting for earlier responses.
    Ready(Vec<u8>),
    /// The request gets no response.
    Skipped,
}

impl ResponseState {
    fn is_complete(&self) -> bool {
        !matches!(self, Self::Pending)
    }
}

/// The server-side protocol state of one connection.
#[derive(Debug)]
pub struct Connection {
    listener_kind: ListenerKind,
    limits: Limits,
    pub(crate) input: FrameReader,
    /// The response state of each outstanding request, starting at `oldest_request_sequence`.
    response_queue: VecDeque<ResponseState>,
    oldest_request_sequence: u64,
    /// The total size of encoded responses that are waiting for earlier ones.
    out_of_order_response_bytes: usize,
    /// The number of Fetch requests that have no response yet.
    fetches_in_flight: usize,
    /// Encoded responses that are ready to send, in order.
    output: Vec<u8>,
    streamed_output: streaming::StreamedOutput,
    spare_buffers: Vec<Vec<u8>>,
    encode_error: Option<EncodeError>,
    /// The SASL state, if the listener requires authentication.
    login: Option<Box<Login>>,
    uses_hashing_thread: bool,
    /// The handle for responding to the SASL request whose password is being verified in the
    /// background.
    pending_login_slot: Option<Slot>,
    /// The oversized Produce request that is being discarded.
    oversized_request: Option<Box<too_large::OversizedRequest>>,
    client_software: ClientSoftware,
}

impl Connection {
    /// Creates a connection for a listener of the given kind.
    #[must_use]
    pub fn new(listener_kind: ListenerKind, limits: Limits) -> Self {
        Self {
            listener_kind,
            limits,
            input: FrameReader::new(limits.frame_bytes_max),
            response_queue: VecDeque::new(),
            oldest_request_sequence: 0,
            out_of_order_response_bytes: 0,
            fetches_in_flight: 0,
            output: Vec::new(),
            streamed_output: streaming::StreamedOutput::default(),
            spare_buffers: Vec::new(),
            encode_error: None,
            login: None,
            uses_hashing_thread: false,
            pending_login_slot: None,
            oversized_request: None,
            client_software: ClientSoftware::Other,
        }
    }

    /// Requires authentication if `login` is set. Until it succeeds, only ApiVersions and SASL
    /// requests are accepted.
    #[must_use]
    pub fn with_login(mut self, login: Option<Login>) -> Self {
        self.login = login.map(Box::new);
        self
    }

    /// Removes the authentication requirement.
    pub fn excuse_login(&mut self) {
        self.login = None;
    }

    /// Returns the SASL state, if the listener requires authentication.
    #[must_use]
    pub fn login(&self) -> Option<&Login> {
        self.login.as_deref()
    }

    /// Returns whether the client still has to authenticate.
    #[must_use]
    pub fn waits_for_login(&self) -> bool {
        self.login().is_some_and(|login| login.user().is_none())
    }

    /// Returns whether [`Self::next_request`] may have work to do.
    pub(crate) fn may_have_buffered_request(&self) -> bool {
        self.buffered() > 0 || self.encode_error.is_some() || self.oversized_request.is_some()
    }

    /// Buffers bytes received from the socket.
    pub fn received(&mut self, bytes: &[u8]) {
        self.input.received(bytes);
    }

    /// Returns the next complete request, if the limits allow another one.
    ///
    /// Call this again after sending responses, to pick up requests that were held back.
    /// ApiVersions requests of an unsupported version are handled internally.
    ///
    /// # Errors
    /// On an error the connection must be closed. Responses that are already queued may still be
    /// sent.
    pub fn next_request(&mut self) -> Result<Option<Inbound>, ConnectionError> {
        let mut last = RequestDecodeCache::single_use();
        Ok(self.read_request(&mut last)?.then_some(last.last_request))
    }

    /// Decodes the next request into `last`, reusing its allocations. Returns whether there was
    /// one.
    pub(crate) fn read_request(
        &mut self,
        last: &mut RequestDecodeCache,
    ) -> Result<bool, ConnectionError> {
        if let Some(error) = &self.encode_error {
            return Err(ConnectionError::AnswerLost(error.clone()));
        }
        self.poll_password_check()?;
        while self.can_accept_request() {
            if self.oversized_request.is_some()
                && let Some(discarded) = self.finish_oversized_produce()?
            {
                last.last_request = discarded;
                last.cached_encoding.clear();
                return Ok(true);
            }
            match self.input.peek() {
                Ok(Some(start)) => {
                    self.check_frame_prefix(start)?;
                    if self.is_at_fetch_limit() && start.first_int16 == ApiKey::Fetch.code() {
                        break;
                    }
                }
                // A frame too short for an API key is refused once it is whole.
                Ok(None) => {}
                Err(error) if self.discard_oversized_produce(error)? => continue,
                Err(_) => break,
            }
            let Some(frame) = self.input.next_frame()? else {
                break;
            };
            let RequestDecodeCache {
                last_request,
                cached_encoding,
                ..
            } = last;
            let header = &mut last_request.header;
            if !self.login().is_some_and(Login::is_bare)
                && cached_encoding
                    .try_decode_request(&frame, header, &mut last_request.request)
                    .is_some()
            {
                last_request.slot = self.reserve_response_slot(
                    last_request.slot.api,
                    header.api_version,
                    header.correlation_id,
                );
                last_request.frame_bytes = LENGTH_SIZE + frame.len();
                return Ok(true);
            }
            if self.on_frame(&frame, last)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Checks a frame's size and the login state as soon as its API is known, to avoid buffering a
    /// frame that will be rejected.
    fn check_frame_prefix(&self, start: FrameStart) -> Result<(), ConnectionError> {
        let is_bare = self.login().is_some_and(Login::is_bare);
        let api = ApiKey::from_code(start.first_int16).filter(|_| !is_bare);
        if let Some(api) =
            api.filter(|api| self.waits_for_login() && !is_allowed_before_login(*api))
        {
            return Err(not_logged_in_error(api));
        }
        let bytes_max = match api {
            Some(api) if api.changes_users_or_acls() => {
                USER_ACL_REQUEST_BYTES_MAX.max(self.limits.question_bytes_max)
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
    fn on_frame(
        &mut self,
        frame: &Bytes,
        last: &mut RequestDecodeCache,
    ) -> Result<bool, ConnectionError> {
        let RequestDecodeCache {
            last_request,
            cached_encoding,
            ..
        } = last;
        cached_encoding.clear();
        if self.login().is_some_and(Login::is_bare) {
            return self.on_login_message(None, frame).map(|()| false);
        }
        let mut reader = Reader::new(frame);
        let Inbound {
            header, request, ..
        } = last_request;
        let start = RequestHeader::decode_start(&mut reader).map_err(RequestError::Header)?;
        let version = start.api_version;
        (header.api_key, header.api_version, header.correlation_id) =
            (start.api_key, version, start.correlation_id);
        let api = match apis::check_served(self.listener_kind, header) {
            Ok(api) => api,
            Err(RequestError::UnsupportedVersion {
                api: ApiKey::ApiVersions,
                ..
            }) => {
                self.reject_unsupported_api_versions(header);
                return Ok(false);
            }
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
        self.client_software.update_from_request(
            request,
            header.api_version,
            header.client_id.as_deref(),
        );
        let slot = self.reserve_response_slot(api, header.api_version, header.correlation_id);
        match request {
            ApiRequest::SaslHandshake(request) => {
                return self.on_sasl_handshake(slot, request).map(|()| false);
            }
            ApiRequest::SaslAuthenticate(request) => {
                let message = request.auth_bytes.as_deref().unwrap_or_default();
                return self.on_login_message(Some(slot), message).map(|()| false);
            }
            _ => {}
        }
        if !last.is_single_use {
            cached_encoding.cache_request(frame, &reader, request, version);
        }
        (last_request.slot, last_request.frame_bytes) = (slot, LENGTH_SIZE + frame.len());
        Ok(true)
    }

    /// Returns whether the client is librdkafka and has neither produced nor consumed on this
    /// connection.
    pub(crate) fn is_librdkafka_admin(&self) -> bool {
        self.client_software == ClientSoftware::LibrdkafkaAdmin
    }

    /// Responds to an unsupported ApiVersions request in version 0, which every client understands
    /// (KIP-511).
    fn reject_unsupported_api_versions(&mut self, header: &RequestHeader) {
        let response = apis::api_versions_unsupported(self.listener_kind);
        let slot = self.reserve_response_slot(ApiKey::ApiVersions, 0, header.correlation_id);
        let answered = self.respond(slot, |out| response.encode(0, out));
        assert_eq!(answered, Ok(()), "version 0 can say this");
    }

    fn reserve_response_slot(&mut self, api: ApiKey, version: i16, correlation_id: i32) -> Slot {
        let request_sequence = self.oldest_request_sequence + self.response_queue.len() as u64;
        self.response_queue.push_back(ResponseState::Pending);
        if api == ApiKey::Fetch {
            self.fetches_in_flight += 1;
        }
        Slot {
            request_sequence,
            api,
            version,
            correlation_id,
            client_software: self.client_software,
            request_state: RequestState::Read,
            connection_access: ConnectionAccess::default(),
        }
    }

    /// Queues the response to the request identified by `slot`. It is sent after the responses to
    /// all earlier requests.
    ///
    /// `encode` writes the body in the request's API version. This method adds the length prefix
    /// and header.
    ///
    /// # Errors
    /// Returns the error from `encode`. The connection is then unusable, and `next_request` fails.
    ///
    /// # Panics
    /// Panics if the slot is not pending on this connection.
    pub fn respond(
        &mut self,
        slot: Slot,
        encode: impl FnOnce(&mut Writer) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        let index = self.response_queue_index(&slot);
        self.fetches_in_flight -= usize::from(slot.api == ApiKey::Fetch);
        // The oldest request's response can be encoded directly into the output buffer.
        let buffer = if index == 0 {
            std::mem::take(&mut self.output)
        } else {
            self.spare_buffers.pop().unwrap_or_default()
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
            self.out_of_order_response_bytes += buffer.len();
            self.response_queue[index] = ResponseState::Ready(buffer);
        }
        match &written {
            Ok(()) if index == 0 => self.complete_oldest_request(),
            Ok(()) => {}
            // Keep the slot pending forever, so that no later response is sent.
            Err(error) => {
                self.response_queue[index] = ResponseState::Pending;
                self.encode_error = Some(error.clone());
            }
        }
        written
    }

    /// Encodes and queues a typed response.
    ///
    /// # Errors
    /// See [`Connection::respond`].
    ///
    /// # Panics
    /// Panics if the response is for another API, or the slot is not pending on this connection.
    pub fn respond_with(&mut self, slot: Slot, response: &ApiResponse) -> Result<(), EncodeError> {
        assert_eq!(response.api(), slot.api, "answer of another API");
        if self.try_stream_response(slot, response).is_some() {
            return Ok(());
        }
        let version = slot.version;
        self.respond(slot, |out| response.encode(version, out))
    }

    /// Completes a request without a response, as required for Produce with acks=0.
    ///
    /// # Panics
    /// Panics if the slot is not pending on this connection.
    pub fn skip(&mut self, slot: Slot) {
        let index = self.response_queue_index(&slot);
        self.fetches_in_flight -= usize::from(slot.api == ApiKey::Fetch);
        self.response_queue[index] = ResponseState::Skipped;
        if index == 0 {
            self.complete_oldest_request();
        }
    }

    fn response_queue_index(&self, slot: &Slot) -> usize {
        let index = slot
            .request_sequence
            .checked_sub(self.oldest_request_sequence);
        let index = index.and_then(|index| usize::try_from(index).ok());
        let pending = index.filter(|index| {
            matches!(
                self.response_queue.get(*index),
                Some(ResponseState::Pending)
            )
        });
        pending.expect("the slot is one of this connection and open")
    }

    /// Marks the oldest outstanding request as complete, and moves the responses that were waiting
    /// only for it to the output buffer.
    fn complete_oldest_request(&mut self) {
        self.response_queue.pop_front();
        self.oldest_request_sequence += 1;
        if self
            .response_queue
            .front()
            .is_some_and(ResponseState::is_complete)
        {
            self.release_buffered_responses();
        }
    }

    #[cold]
    fn release_buffered_responses(&mut self) {
        while let Some(state) = self
            .response_queue
            .pop_front_if(|state| state.is_complete())
        {
            if let ResponseState::Ready(response) = state {
                self.out_of_order_response_bytes -= response.len();
                self.output.extend_from_slice(&response);
                self.recycle(response);
            }
            self.oldest_request_sequence += 1;
        }
    }

    /// Queues bytes of another protocol, after which the connection must be closed.
    pub(crate) fn send_raw(&mut self, bytes: &[u8]) {
        self.output.extend_from_slice(bytes);
    }

    /// Takes the next bytes to send. Send buffers in order, then pass them to
    /// [`Connection::recycle`].
    pub fn take_output(&mut self) -> Option<Vec<u8>> {
        if self.is_streaming() {
            return Some(self.copy_next_chunk());
        }
        if self.output.is_empty() {
            return None;
        }
        let next = self.spare_buffers.pop().unwrap_or_default();
        Some(std::mem::replace(&mut self.output, next))
    }

    /// Accepts a buffer from [`Connection::take_output`] for reuse.
    pub fn recycle(&mut self, mut buffer: Vec<u8>) {
        if buffer.capacity() <= self.limits.kept_bytes_max
            && self.spare_buffers.len() < SPARE_BUFFERS_MAX
        {
            buffer.clear();
            self.spare_buffers.push(buffer);
        }
    }

    /// Returns whether there are bytes ready to send.
    #[must_use]
    pub fn has_output(&self) -> bool {
        !self.output.is_empty() || self.is_streaming()
    }

    /// Returns whether the caller should read from the socket.
    ///
    /// Reading stops while too many requests or response bytes are outstanding. At the limit of
    /// outstanding Fetch requests, a small amount is still read in order to detect a disconnect.
    #[must_use]
    pub fn wants_input(&self) -> bool {
        let waits = self.is_at_fetch_limit() && self.buffered() >= BLOCKED_INPUT_BYTES_MAX;
        self.encode_error.is_none() && self.can_accept_request() && !waits
    }

    /// Returns the number of received bytes that have not been decoded yet.
    #[must_use]
    pub fn buffered(&self) -> usize {
        self.input.buffered()
    }

    /// Returns the number of response bytes not yet taken by [`Connection::take_output`].
    #[must_use]
    pub fn unsent(&self) -> usize {
        self.streamed_output.unsent_bytes + self.output.len() + self.out_of_order_response_bytes
    }

    /// Returns whether a request has been partially received.
    #[must_use]
    pub fn is_request_arriving(&self) -> bool {
        match self.input.peek() {
            Ok(Some(start)) => !start.is_whole,
            Ok(None) => !self.input.is_empty(),
            // The start of a Produce above the limit may be missing.
            Err(error) => matches!(error, FrameError::TooLarge { .. }),
        }
    }

    /// Returns the number of outstanding requests.
    #[must_use]
    pub fn requests_in_flight(&self) -> usize {
        self.response_queue.len()
    }

    /// Returns whether no input is buffered, so that end of stream would be a clean close.
    #[must_use]
    pub fn is_between_requests(&self) -> bool {
        self.input.is_empty()
    }

    fn is_at_fetch_limit(&self) -> bool {
        self.fetches_in_flight >= self.limits.fetches_in_flight_max
    }

    fn can_accept_request(&self) -> bool {
        self.response_queue.len() < self.limits.requests_in_flight_max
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
