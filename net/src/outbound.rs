//! The client side of a Kafka connection as a sans-I/O state machine, used by both peer links and
//! the client library.
//!
//! A connection begins with ApiVersions and an optional SASL login. Each request then uses the
//! highest version that both sides support. Several requests may be in flight, and responses must
//! arrive in the same order. The owner moves the bytes and handles timeouts and retries.

use bytes::Bytes;
use quorate_security::{ClientLogin, Speaker};
use quorate_types::ErrorCode;
use quorate_wire::api_versions::{ApiVersionsRequest, ApiVersionsResponse, PeerProcess};
use quorate_wire::frame::{FRAME_BYTES_MAX, FrameError, FrameReader, write_frame};
use quorate_wire::sasl_authenticate::SaslAuthenticateRequest;
use quorate_wire::sasl_handshake::SaslHandshakeRequest;
use quorate_wire::template::MessageTemplate;
use quorate_wire::{
    ApiKey, ApiRequest, ApiResponse, DecodeError, EncodeError, ListenerKind, Name, Reader,
    RequestHeader, ResponseHeader, TunneledApi, Writer,
};
use std::collections::VecDeque;

/// Name of the software in ApiVersions requests (KIP-511).
pub const SOFTWARE_NAME: &str = quorate_wire::hints::SOFTWARE_NAME;

/// Version of the software in ApiVersions requests.
pub const SOFTWARE_VERSION: &str = env!("CARGO_PKG_VERSION");

/// Highest version of the ApiVersions request that the client sends.
const API_VERSIONS_VERSION_MAX: i16 = 5;

/// Correlation id of handshake requests. It need not be unique, because responses arrive in order.
const HANDSHAKE_CORRELATION_ID: i32 = 0;

/// Maximum capacity of an output buffer that is kept for reuse, in bytes.
const REUSED_BUFFER_BYTES_MAX: usize = 2 << 20;

/// Frame size limit for responses that may list all users and ACL rules.
const ACL_LIST_FRAME_BYTES_MAX: usize = 64 << 20;

/// The error returned when a request cannot be encoded in an API version that the server supports.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UnsupportedVersion {
    /// Version negotiation or login has not finished yet.
    #[error("the server has not reported its API versions yet")]
    NotKnownYet,
    /// The client and server have no version of this API in common.
    #[error(
        "the server offers {api} in no version that this client supports. Client listeners and \
         controller listeners serve different requests: check the port. If it is right, upgrade \
         the server"
    )]
    Api {
        /// The API.
        api: ApiKey,
    },
    /// The highest common version cannot express the request, such as a pre-vote before Vote v2.
    #[error("the server's version of {api} cannot express this request: {error}")]
    Content {
        /// The API.
        api: ApiKey,
        /// The encoding error.
        error: EncodeError,
    },
}

/// A protocol error after which the connection must be closed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OutboundError {
    /// The byte stream has invalid framing.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// A response arrived while no request was pending.
    #[error("unexpected response with correlation id {correlation_id}: no request is pending")]
    Unasked {
        /// The response's correlation id.
        correlation_id: i32,
    },
    /// The response's correlation id does not match the oldest pending request.
    #[error("the response to {api} has correlation id {got}, expected {expected}")]
    WrongCorrelation {
        /// The API of the oldest pending request.
        api: ApiKey,
        /// The correlation id of the oldest pending request.
        expected: i32,
        /// The response's correlation id.
        got: i32,
    },
    /// A malformed response.
    #[error("malformed {api} response of version {version}: {error}")]
    Decode {
        /// API of the request.
        api: ApiKey,
        /// The API version of the request.
        version: i16,
        /// The decoding error.
        error: DecodeError,
    },
    /// Version negotiation or the SASL login failed.
    #[error("{}", handshake_error(*error))]
    Negotiation {
        /// The peer's error.
        error: ErrorCode,
    },
}

/// Returns the error message for a failed version negotiation or login.
fn handshake_error(error: ErrorCode) -> String {
    let words = match error {
        ErrorCode::UNSUPPORTED_SASL_MECHANISM => {
            "the server does not offer the mechanism that this client uses for SASL. Check \
             sasl.mechanism"
        }
        ErrorCode::ILLEGAL_SASL_STATE => {
            "the server asks for no login, but this client uses SASL. Check security.protocol and \
             the port"
        }
        ErrorCode::SASL_AUTHENTICATION_FAILED => {
            "the server refuses the login. Check user name and password"
        }
        _ => return format!("the server responded to ApiVersions with {error}"),
    };
    words.to_owned()
}

#[derive(Debug)]
struct InFlightRequest {
    correlation_id: i32,
    api: ApiKey,
    /// The kind of the request if `api` only carries it, which its response does not show.
    tunneled_api: Option<TunneledApi>,
    version: i16,
}

/// The client's side of one connection.
#[derive(Debug)]
pub struct Outbound {
    client_id: Name,
    /// The identity that a Quorate node announces to its peer. Holds at most one element.
    process_identity: Vec<PeerProcess>,
    input: FrameReader,
    in_flight: VecDeque<InFlightRequest>,
    peer_versions: Option<ApiVersionsResponse>,
    /// The SASL login in progress, if any.
    login: Option<ClientLogin>,
    /// The SASL session lifetime in milliseconds, or 0 if unlimited.
    login_lifetime_ms: u64,
    output: Writer,
    spare_buffer: Vec<u8>,
}

/// The most recently decoded response, kept to speed up decoding the next one.
///
/// Consecutive Fetch responses usually differ only in their records and a few integer fields, such
/// as the high watermark. In that case, only those fields are updated.
#[derive(Debug)]
pub struct LastResponse {
    /// The decoded response. Callers may take its records or the whole value, but must not modify
    /// anything else.
    pub response: ApiResponse,
    decode_template: MessageTemplate,
    version: i16,
}

impl Default for LastResponse {
    fn default() -> Self {
        Self {
            response: ApiResponse::empty(ApiKey::Heartbeat),
            decode_template: MessageTemplate::default(),
            version: -1,
        }
    }
}

impl Outbound {
    /// Creates the connection state, with the ApiVersions request already queued.
    ///
    /// `client_id` is sent in every request header. Responses above [`FRAME_BYTES_MAX`] are an
    /// error. The first request about users or ACL rules raises that limit to 64 MiB.
    ///
    /// # Panics
    /// Panics if `client_id` is longer than 32,767 bytes.
    #[must_use]
    pub fn new(client_id: &str) -> Self {
        Self::with_process_identity(client_id, Vec::new())
    }

    /// Creates the connection state for a node that announces its `process` identity to the peer.
    ///
    /// # Panics
    /// See [`Outbound::new`].
    #[must_use]
    pub fn introducing(client_id: &str, process: PeerProcess) -> Self {
        Self::with_process_identity(client_id, vec![process])
    }

    fn with_process_identity(client_id: &str, process_identity: Vec<PeerProcess>) -> Self {
        let mut outbound = Self {
            client_id: client_id.into(),
            process_identity,
            input: FrameReader::new(FRAME_BYTES_MAX),
            in_flight: VecDeque::new(),
            peer_versions: None,
            login: None,
            login_lifetime_ms: 0,
            output: Writer::new(),
            spare_buffer: Vec::new(),
        };
        outbound.enqueue_api_versions(API_VERSIONS_VERSION_MAX);
        outbound
    }

    /// Adds a SASL login to the handshake. Must be called before any output is sent.
    #[must_use]
    pub fn with_login(mut self, login: Option<ClientLogin>) -> Self {
        if login.is_some() {
            self.login = login;
            self.output = Writer::new();
            self.in_flight.clear();
            self.enqueue_api_versions(API_VERSIONS_VERSION_MAX);
        }
        self
    }

    /// See [`ClientLogin::is_password_hash_pending`].
    pub fn is_password_hash_pending(&self) -> bool {
        self.login
            .as_ref()
            .is_some_and(ClientLogin::is_password_hash_pending)
    }

    /// Returns the SASL session lifetime in milliseconds, counted from the login, or 0 if
    /// unlimited. The server closes the connection on expiry, so reconnect before then.
    #[must_use]
    pub fn login_lifetime_ms(&self) -> u64 {
        self.login_lifetime_ms
    }

    /// Returns whether version negotiation and login are complete.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.peer_versions.is_some() && self.login.is_none()
    }

    /// Returns the number of unanswered requests, including handshake requests.
    #[must_use]
    pub fn requests_in_flight(&self) -> usize {
        self.in_flight.len()
    }

    /// Returns whether a response has been partly received.
    #[must_use]
    pub fn is_receiving(&self) -> bool {
        !self.input.is_empty()
    }

    /// Returns the negotiated version of `api`, or `None` before negotiation or if there is no
    /// common version.
    #[must_use]
    pub fn version_of(&self, api: ApiKey) -> Option<i16> {
        let peer = self.peer_versions.as_ref()?;
        let served = peer
            .api_keys
            .iter()
            .find(|served| served.api_key == api.code())?;
        let own = supported_versions(api);
        let version = served.max_version.min(*own.end());
        (version >= served.min_version && version >= *own.start()).then_some(version)
    }

    /// Returns whether the peer advertises the named feature.
    #[must_use]
    pub fn peer_has_feature(&self, name: &str) -> bool {
        let features = self
            .peer_versions
            .iter()
            .flat_map(|peer| &peer.supported_features);
        features.into_iter().any(|feature| feature.name == name)
    }

    /// Returns the peer's ApiVersions response, once received.
    #[must_use]
    pub fn peer_versions(&self) -> Option<&ApiVersionsResponse> {
        self.peer_versions.as_ref()
    }

    /// Queues a request. [`Outbound::next_response`] later returns its response with
    /// `correlation_id`.
    ///
    /// # Errors
    /// Fails if the peer does not support the request, or the handshake is incomplete.
    pub fn enqueue(
        &mut self,
        request: &ApiRequest,
        correlation_id: i32,
    ) -> Result<(), UnsupportedVersion> {
        let api = request.api();
        if !self.is_ready() {
            return Err(UnsupportedVersion::NotKnownYet);
        }
        let version = self
            .version_of(api)
            .ok_or(UnsupportedVersion::Api { api })?;
        let placed = adapt_fetch_to_version(request, version);
        self.enqueue_with_version(version, placed.as_ref().unwrap_or(request), correlation_id)
            .map_err(|error| UnsupportedVersion::Content { api, error })
    }

    /// Buffers bytes received from the socket.
    pub fn received(&mut self, bytes: &[u8]) {
        self.input.received(bytes);
    }

    /// Returns the next complete response and its correlation id.
    ///
    /// # Errors
    /// After any error, the connection must be closed.
    pub fn next_response(&mut self) -> Result<Option<(i32, ApiResponse)>, OutboundError> {
        let mut last = LastResponse::default();
        Ok(self.read_response(&mut last)?.map(|id| (id, last.response)))
    }

    /// Returns the buffer of received bytes.
    pub fn input(&mut self) -> &mut FrameReader {
        &mut self.input
    }

    /// Decodes the next response into `last`, reusing its memory, and returns the correlation id.
    pub fn read_response(&mut self, last: &mut LastResponse) -> Result<Option<i32>, OutboundError> {
        while let Some(frame) = self.input.next_frame()? {
            let is_like = |asked: &mut InFlightRequest| {
                (asked.api, asked.version) == (ApiKey::Fetch, last.version)
                    && last
                        .decode_template
                        .try_decode_response(&frame, &mut last.response)
                        == Some(asked.correlation_id)
            };
            if let Some(asked) = self.in_flight.pop_front_if(is_like) {
                return Ok(Some(asked.correlation_id));
            }
            if self.is_ready() {
                return self.on_response(&frame, last).map(Some);
            }
            match self.peer_versions {
                Some(_) => self.on_sasl_response(&frame)?,
                None => self.on_api_versions_response(&frame)?,
            }
        }
        Ok(None)
    }

    /// Takes the pending output, if any. Send buffers in the order taken, then pass them to
    /// [`Outbound::recycle`].
    pub fn take_output(&mut self) -> Option<Vec<u8>> {
        if self.output.is_empty() {
            return None;
        }
        let next = Writer::appending_to(std::mem::take(&mut self.spare_buffer));
        Some(std::mem::replace(&mut self.output, next).into_bytes())
    }

    /// Keeps a buffer from [`Outbound::take_output`] for reuse.
    pub fn recycle(&mut self, mut buffer: Vec<u8>) {
        if buffer.capacity() <= REUSED_BUFFER_BYTES_MAX
            && buffer.capacity() > self.spare_buffer.capacity()
        {
            buffer.clear();
            self.spare_buffer = buffer;
        }
    }

    fn enqueue_api_versions(&mut self, version: i16) {
        let request = ApiVersionsRequest {
            client_software_name: SOFTWARE_NAME.to_owned(),
            client_software_version: SOFTWARE_VERSION.to_owned(),
            // The peer trusts the process identity only after the login.
            process: match self.login {
                Some(_) => Vec::new(),
                None => self.process_identity.clone(),
            },
            ..ApiVersionsRequest::default()
        };
        let sent = self.enqueue_with_version(version, &request.into(), HANDSHAKE_CORRELATION_ID);
        sent.expect("every version can ask this");
    }

    fn enqueue_with_version(
        &mut self,
        version: i16,
        request: &ApiRequest,
        correlation_id: i32,
    ) -> Result<(), EncodeError> {
        if request.api().is_user_or_acl_api() {
            self.input.raise_frame_size_limit(ACL_LIST_FRAME_BYTES_MAX);
        }
        let asked = InFlightRequest {
            correlation_id,
            api: request.api(),
            tunneled_api: request.tunneled_api(),
            version,
        };
        self.enqueue_frame(asked, |out| request.encode(version, out))
    }

    /// Queues a Fetch request from a template that was encoded in `version`.
    pub fn enqueue_from_template(
        &mut self,
        template: &MessageTemplate,
        version: i16,
        correlation_id: i32,
    ) -> Result<(), EncodeError> {
        let asked = InFlightRequest {
            correlation_id,
            api: ApiKey::Fetch,
            tunneled_api: None,
            version,
        };
        self.enqueue_frame(asked, |out| {
            template.write(&[], out);
            Ok(())
        })
    }

    #[inline]
    fn enqueue_frame(
        &mut self,
        asked: InFlightRequest,
        body: impl FnOnce(&mut Writer) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        let header = RequestHeader {
            api_key: asked.api.code(),
            api_version: asked.version,
            correlation_id: asked.correlation_id,
            client_id: Some(std::mem::take(&mut self.client_id)),
        };
        let written = write_frame(&mut self.output, |out| {
            header.encode(asked.api, out)?;
            body(out)
        });
        self.client_id = header.client_id.unwrap_or_default();
        written?;
        self.in_flight.push_back(asked);
        Ok(())
    }

    #[inline(never)]
    fn on_response(
        &mut self,
        frame: &Bytes,
        last: &mut LastResponse,
    ) -> Result<i32, OutboundError> {
        last.decode_template.clear();
        let (asked, mut reader) = self.match_response(frame)?;
        let decoded = match asked.tunneled_api {
            None => last
                .response
                .decode_into(asked.api, asked.version, &mut reader),
            Some(tunneled) => tunneled
                .decode_response(asked.version, &mut reader)
                .map(|response| last.response = response),
        };
        decoded.map_err(|error| asked.malformed_response_error(error))?;
        last.decode_template
            .cache_response(frame, &reader, &last.response, asked.version);
        last.version = asked.version;
        Ok(asked.correlation_id)
    }

    /// Handles the ApiVersions response. If the peer rejects the request's version, it responds in
    /// version 0 with its supported range (KIP-511), and the request is retried with a lower
    /// version.
    #[inline(never)]
    fn on_api_versions_response(&mut self, frame: &Bytes) -> Result<(), OutboundError> {
        let (asked, mut reader) = self.match_response(frame)?;
        let error = peek_error(frame, reader.position());
        let unsupported = error == Some(ErrorCode::UNSUPPORTED_VERSION);
        let version = if unsupported { 0 } else { asked.version };
        let response = ApiVersionsResponse::decode(version, &mut reader);
        let response = response.map_err(|error| asked.malformed_response_error(error))?;
        if unsupported && asked.version > 0 {
            self.enqueue_api_versions(fallback_handshake_version(&response, asked.version));
            return Ok(());
        }
        if !response.error_code.is_none() {
            let error = response.error_code;
            return Err(OutboundError::Negotiation { error });
        }
        self.peer_versions = Some(response);
        match &self.login {
            Some(login) => {
                let mechanism = login.mechanism().to_owned();
                self.send_sasl(1, &SaslHandshakeRequest { mechanism }.into())
            }
            None => Ok(()),
        }
    }

    /// Handles a SASL response and queues the next step of the login.
    #[inline(never)]
    fn on_sasl_response(&mut self, frame: &Bytes) -> Result<(), OutboundError> {
        let mut last = LastResponse::default();
        self.on_response(frame, &mut last)?;
        let refuse = |error| Err(OutboundError::Negotiation { error });
        let login = self.login.as_mut().expect("there is one");
        let message = match last.response {
            ApiResponse::SaslHandshake(response) if response.error_code.is_none() => {
                Some(login.first())
            }
            ApiResponse::SaslHandshake(response) => return refuse(response.error_code),
            ApiResponse::SaslAuthenticate(response) if response.error_code.is_none() => {
                let lifetime_ms = response.session_lifetime_ms;
                self.login_lifetime_ms = u64::try_from(lifetime_ms).unwrap_or_default();
                let message = response.auth_bytes.unwrap_or_default();
                match login.on_message(&message) {
                    Ok(next) => next,
                    Err(_) => return refuse(ErrorCode::SASL_AUTHENTICATION_FAILED),
                }
            }
            ApiResponse::SaslAuthenticate(response) => return refuse(response.error_code),
            _ => panic!("nothing else was asked"),
        };
        if let Some(message) = message {
            let auth_bytes = Some(message.into());
            return self.send_sasl(2, &SaslAuthenticateRequest { auth_bytes }.into());
        }
        self.login = None;
        if !self.process_identity.is_empty() {
            self.peer_versions = None;
            self.enqueue_api_versions(API_VERSIONS_VERSION_MAX);
        }
        Ok(())
    }

    /// Queues a SASL request in the negotiated version, capped at `version_max`.
    fn send_sasl(&mut self, version_max: i16, request: &ApiRequest) -> Result<(), OutboundError> {
        let version = self.version_of(request.api());
        let version = version.ok_or(OutboundError::Negotiation {
            error: ErrorCode::ILLEGAL_SASL_STATE,
        })?;
        let sent =
            self.enqueue_with_version(version.min(version_max), request, HANDSHAKE_CORRELATION_ID);
        sent.expect("every version can say this");
        Ok(())
    }

    /// Matches `frame` to the oldest pending request. Returns that request and a reader positioned
    /// at the response body.
    fn match_response<'a>(
        &mut self,
        frame: &'a Bytes,
    ) -> Result<(InFlightRequest, Reader<'a>), OutboundError> {
        let mut reader = Reader::new(frame);
        let Some(asked) = self.in_flight.pop_front() else {
            let correlation_id = frame.first_chunk().map_or(-1, |id| i32::from_be_bytes(*id));
            return Err(OutboundError::Unasked { correlation_id });
        };
        let header = ResponseHeader::decode(asked.api, asked.version, &mut reader);
        let got = header
            .map_err(|error| asked.malformed_response_error(error))?
            .correlation_id;
        if got != asked.correlation_id {
            return Err(OutboundError::WrongCorrelation {
                api: asked.api,
                expected: asked.correlation_id,
                got,
            });
        }
        Ok((asked, reader))
    }
}

impl Speaker for Outbound {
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

impl InFlightRequest {
    fn malformed_response_error(&self, error: DecodeError) -> OutboundError {
        OutboundError::Decode {
            api: self.api,
            version: self.version,
            error,
        }
    }
}

/// Returns a copy of a Fetch request with the replica id moved to the field that `version` uses, or
/// `None` if no change is needed.
fn adapt_fetch_to_version(request: &ApiRequest, version: i16) -> Option<ApiRequest> {
    match request {
        ApiRequest::Fetch(fetch) if !fetch.is_placed_for(version) => {
            let mut placed = fetch.clone();
            placed.place_replica(version);
            Some(placed.into())
        }
        _ => None,
    }
}

/// Reads the error code, which is the first field in every version of an ApiVersions response.
fn peek_error(frame: &Bytes, position: usize) -> Option<ErrorCode> {
    let code = frame.get(position..)?.first_chunk()?;
    Some(ErrorCode(i16::from_be_bytes(*code)))
}

/// Returns the peer's highest ApiVersions version below `refused`, or 0 if it reports none.
fn fallback_handshake_version(response: &ApiVersionsResponse, refused: i16) -> i16 {
    let code = ApiKey::ApiVersions.code();
    let served = response
        .api_keys
        .iter()
        .find(|served| served.api_key == code);
    served
        .map_or(0, |served| served.max_version)
        .clamp(0, refused - 1)
}

/// Returns the versions of `api` that this build supports.
fn supported_versions(api: ApiKey) -> std::ops::RangeInclusive<i16> {
    let kinds = [ListenerKind::Client, ListenerKind::Controller];
    let versions = kinds.into_iter().find_map(|kind| kind.versions(api));
    versions.expect("every API is served by some listener")
}
