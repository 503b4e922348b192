//! The client's side of one connection, sans-IO: a node's to its peers, and the client library's.
//!
//! It asks for ApiVersions first, then speaks each API in the highest version that both sides have,
//! keeps several requests in flight and pairs responses with them. It never retries and knows no
//! time.

use bytes::Bytes;
use quorate_raft::ErrorCode;
use quorate_security::{ClientLogin, Speaker};
use quorate_wire::api_versions::{ApiVersionsRequest, ApiVersionsResponse, PeerProcess};
use quorate_wire::frame::{FRAME_BYTES_MAX, FrameError, FrameReader, write_frame};
use quorate_wire::sasl_authenticate::SaslAuthenticateRequest;
use quorate_wire::sasl_handshake::SaslHandshakeRequest;
use quorate_wire::template::Template;
use quorate_wire::{
    ApiKey, ApiRequest, ApiResponse, DecodeError, EncodeError, ListenerKind, Name, Reader,
    RequestHeader, ResponseHeader, Writer,
};
use std::collections::VecDeque;

/// Name of the software in ApiVersions requests (KIP-511).
pub const SOFTWARE_NAME: &str = "quorate";

/// Version of the software in ApiVersions requests.
pub const SOFTWARE_VERSION: &str = env!("CARGO_PKG_VERSION");

/// Highest ApiVersions version that is asked for.
const API_VERSIONS_MAX: i16 = 5;

/// Correlation id of the ApiVersions request. It need not differ from others': responses come in
/// order.
const NEGOTIATION_ID: i32 = 0;

/// An output buffer that grew above this is not kept for reuse, in bytes.
const BUFFER_KEPT_MAX: usize = 2 << 20;

/// A response may have all users and rules.
const ACCESS_FRAME_BYTES_MAX: usize = 64 << 20;

/// The peer has no version of an API in which a request could be said.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnsupportedVersion {
    /// The peer has not said yet what it speaks; see [`Outbound::is_ready`].
    #[error("the server has not reported its API versions yet")]
    NotKnownYet,
    /// No version in common.
    #[error(
        "the server offers {api} in no version known here. Client listeners and controller \
         listeners serve different requests: check the port. If it is right, upgrade the server"
    )]
    Api {
        /// The API.
        api: ApiKey,
    },
    /// The highest common version cannot say it (such as a pre-vote before Vote v2).
    #[error("the server's version of {api} cannot express this request: {error}")]
    Content {
        /// The API.
        api: ApiKey,
        /// What cannot be said.
        error: EncodeError,
    },
}

/// Why the connection must be closed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OutboundError {
    /// The stream cannot be cut into frames.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// A response to nothing.
    #[error("unexpected response with correlation id {correlation_id}: no request is pending")]
    Unasked {
        /// Its correlation id.
        correlation_id: i32,
    },
    /// Responses must come in the order of the requests.
    #[error("the response to {api} has correlation id {got}, expected {expected}")]
    WrongCorrelation {
        /// API of the request whose turn it is.
        api: ApiKey,
        /// The correlation id of that request.
        expected: i32,
        /// That of the response.
        got: i32,
    },
    /// A malformed response.
    #[error("malformed {api} response of version {version}: {error}")]
    Decode {
        /// API of the request.
        api: ApiKey,
        /// Its version.
        version: i16,
        /// What is wrong.
        error: DecodeError,
    },
    /// The peer does not tell what it speaks.
    #[error("{}", refused_beginning(*error))]
    Negotiation {
        /// The peer's error.
        error: ErrorCode,
    },
}

/// A connection begins with ApiVersions and, where the listener asks for it, a login.
fn refused_beginning(error: ErrorCode) -> String {
    let words = match error {
        ErrorCode::UNSUPPORTED_SASL_MECHANISM => {
            "the server does not offer the mechanism of this login. Check sasl.mechanism"
        }
        ErrorCode::ILLEGAL_SASL_STATE => {
            "the server asks for no login. Check security.protocol, and the port"
        }
        ErrorCode::SASL_AUTHENTICATION_FAILED => {
            "the server refuses the login. Check user name and password"
        }
        _ => return format!("the server responded to ApiVersions with {error}"),
    };
    words.to_owned()
}

#[derive(Debug)]
struct InFlight {
    correlation_id: i32,
    api: ApiKey,
    version: i16,
}

/// The client's side of one connection.
#[derive(Debug)]
pub struct Outbound {
    client_id: Name,
    /// Who this is, for nodes of Quorate: none or one.
    process: Vec<PeerProcess>,
    input: FrameReader,
    in_flight: VecDeque<InFlight>,
    peer: Option<ApiVersionsResponse>,
    /// The login that is not complete yet.
    login: Option<ClientLogin>,
    /// How long the login counts, in ms; 0 for ever.
    login_lifetime_ms: u64,
    output: Writer,
    spare: Vec<u8>,
}

/// The last response that was read here. A like one changes only its numbers and its records.
#[doc(hidden)]
#[derive(Debug)]
pub struct LastResponse {
    /// Its user may take the records, or the response as a whole. It must change nothing else.
    pub response: ApiResponse,
    template: Template,
    version: i16,
}

impl Default for LastResponse {
    fn default() -> Self {
        Self {
            response: ApiResponse::empty(ApiKey::Heartbeat),
            template: Template::default(),
            version: -1,
        }
    }
}

impl Outbound {
    /// A new connection. The ApiVersions request is in its output already.
    ///
    /// `client_id` is the name in every request's header. Responses above [`FRAME_BYTES_MAX`] end
    /// the connection.
    ///
    /// # Panics
    /// If `client_id` is longer than 32,767 bytes: it is ours.
    #[must_use]
    pub fn new(client_id: &str) -> Self {
        Self::with_process(client_id, Vec::new())
    }

    /// The same for a node, which tells the peer which process it is.
    ///
    /// # Panics
    /// As [`Outbound::new`].
    #[must_use]
    pub fn introducing(client_id: &str, process: PeerProcess) -> Self {
        Self::with_process(client_id, vec![process])
    }

    fn with_process(client_id: &str, process: Vec<PeerProcess>) -> Self {
        let mut outbound = Self {
            client_id: client_id.into(),
            process,
            input: FrameReader::new(FRAME_BYTES_MAX),
            in_flight: VecDeque::new(),
            peer: None,
            login: None,
            login_lifetime_ms: 0,
            output: Writer::new(),
            spare: Vec::new(),
        };
        outbound.ask_versions(API_VERSIONS_MAX);
        outbound
    }

    /// Logs in before anything else is asked. To be called before anything is sent.
    #[must_use]
    pub fn with_login(mut self, login: Option<ClientLogin>) -> Self {
        if login.is_some() {
            self.login = login;
            self.output = Writer::new();
            self.in_flight.clear();
            self.ask_versions(API_VERSIONS_MAX);
        }
        self
    }

    /// See [`ClientLogin::lacks_hash`].
    #[doc(hidden)]
    pub fn lacks_hash(&self) -> bool {
        self.login.as_ref().is_some_and(ClientLogin::lacks_hash)
    }

    /// How long the login counts from the moment when this was ready, in ms; 0 for ever. Then the
    /// server closes the connection, so use another one before.
    #[must_use]
    pub fn login_lifetime_ms(&self) -> u64 {
        self.login_lifetime_ms
    }

    /// Whether the peer has said what it speaks, and lets this client in.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.peer.is_some() && self.login.is_none()
    }

    /// Requests without a response; at the start that is ApiVersions.
    #[must_use]
    pub fn requests_in_flight(&self) -> usize {
        self.in_flight.len()
    }

    /// Whether a response has arrived in part.
    #[must_use]
    pub fn is_receiving(&self) -> bool {
        !self.input.is_empty()
    }

    /// The version in which a request of `api` is sent; `None` as long as it is not known, and if
    /// there is none.
    #[must_use]
    pub fn version_of(&self, api: ApiKey) -> Option<i16> {
        let peer = self.peer.as_ref()?;
        let served = peer
            .api_keys
            .iter()
            .find(|served| served.api_key == api.code())?;
        let own = own_versions(api);
        let version = served.max_version.min(*own.end());
        (version >= served.min_version && version >= *own.start()).then_some(version)
    }

    /// Whether the peer has said that it supports the feature of this name.
    #[must_use]
    pub fn peer_has_feature(&self, name: &str) -> bool {
        let features = self.peer.iter().flat_map(|peer| &peer.supported_features);
        features.into_iter().any(|feature| feature.name == name)
    }

    /// What the peer speaks, once it has said so.
    #[must_use]
    pub fn peer_versions(&self) -> Option<&ApiVersionsResponse> {
        self.peer.as_ref()
    }

    /// Sends a request. Its response comes out of [`Outbound::next_response`] under
    /// `correlation_id`.
    ///
    /// # Errors
    /// If the peer cannot be asked this, or has not said yet what it can be asked.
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
        let placed = placed_for(request, version);
        self.send_in(version, placed.as_ref().unwrap_or(request), correlation_id)
            .map_err(|error| UnsupportedVersion::Content { api, error })
    }

    /// Takes in bytes from the socket.
    pub fn received(&mut self, bytes: &[u8]) {
        self.input.received(bytes);
    }

    /// The next response, with the correlation id of its request.
    ///
    /// # Errors
    /// The connection must be closed.
    pub fn next_response(&mut self) -> Result<Option<(i32, ApiResponse)>, OutboundError> {
        let mut last = LastResponse::default();
        Ok(self.read_response(&mut last)?.map(|id| (id, last.response)))
    }

    /// The bytes from the socket.
    #[doc(hidden)]
    pub fn input(&mut self) -> &mut FrameReader {
        &mut self.input
    }

    /// As [`Self::next_response`], into the memory of an earlier response.
    #[doc(hidden)]
    pub fn read_response(&mut self, last: &mut LastResponse) -> Result<Option<i32>, OutboundError> {
        while let Some(frame) = self.input.next_frame()? {
            let is_like = |asked: &mut InFlight| {
                (asked.api, asked.version) == (ApiKey::Fetch, last.version)
                    && last.template.read_response(&frame, &mut last.response)
                        == Some(asked.correlation_id)
            };
            if let Some(asked) = self.in_flight.pop_front_if(is_like) {
                return Ok(Some(asked.correlation_id));
            }
            if self.is_ready() {
                return self.on_response(&frame, last).map(Some);
            }
            match self.peer {
                Some(_) => self.on_login(&frame)?,
                None => self.on_versions(&frame)?,
            }
        }
        Ok(None)
    }

    /// Bytes to send, if there are any. Send what was taken before first; give the buffer back to
    /// [`Outbound::recycle`] when it is sent.
    pub fn take_output(&mut self) -> Option<Vec<u8>> {
        if self.output.is_empty() {
            return None;
        }
        let next = Writer::appending_to(std::mem::take(&mut self.spare));
        Some(std::mem::replace(&mut self.output, next).into_bytes())
    }

    /// Takes back a buffer of [`Outbound::take_output`].
    pub fn recycle(&mut self, mut buffer: Vec<u8>) {
        if buffer.capacity() <= BUFFER_KEPT_MAX && buffer.capacity() > self.spare.capacity() {
            buffer.clear();
            self.spare = buffer;
        }
    }

    fn ask_versions(&mut self, version: i16) {
        let request = ApiVersionsRequest {
            client_software_name: SOFTWARE_NAME.to_owned(),
            client_software_version: SOFTWARE_VERSION.to_owned(),
            // Only somebody who has logged in is believed.
            process: match self.login {
                Some(_) => Vec::new(),
                None => self.process.clone(),
            },
            ..ApiVersionsRequest::default()
        };
        let sent = self.send_in(version, &request.into(), NEGOTIATION_ID);
        sent.expect("every version can ask this");
    }

    fn send_in(
        &mut self,
        version: i16,
        request: &ApiRequest,
        correlation_id: i32,
    ) -> Result<(), EncodeError> {
        if request.api().is_about_access() {
            self.input.raise_limit(ACCESS_FRAME_BYTES_MAX);
        }
        self.send_body(request.api(), version, correlation_id, |out| {
            request.encode(version, out)
        })
    }

    /// Sends a Fetch from a template of `version`.
    #[doc(hidden)]
    pub fn enqueue_like(
        &mut self,
        template: &Template,
        version: i16,
        correlation_id: i32,
    ) -> Result<(), EncodeError> {
        self.send_body(ApiKey::Fetch, version, correlation_id, |out| {
            template.write(&[], out);
            Ok(())
        })
    }

    #[inline]
    fn send_body(
        &mut self,
        api: ApiKey,
        version: i16,
        correlation_id: i32,
        body: impl FnOnce(&mut Writer) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        let header = RequestHeader {
            api_key: api.code(),
            api_version: version,
            correlation_id,
            client_id: Some(std::mem::take(&mut self.client_id)),
        };
        let written = write_frame(&mut self.output, |out| {
            header.encode(api, out)?;
            body(out)
        });
        self.client_id = header.client_id.unwrap_or_default();
        written?;
        self.in_flight.push_back(InFlight {
            correlation_id,
            api,
            version,
        });
        Ok(())
    }

    #[inline(never)]
    fn on_response(
        &mut self,
        frame: &Bytes,
        last: &mut LastResponse,
    ) -> Result<i32, OutboundError> {
        last.template.clear();
        let (asked, mut reader) = self.pair(frame)?;
        last.response
            .decode_into(asked.api, asked.version, &mut reader)
            .map_err(|error| asked.malformed(error))?;
        last.template
            .keep_response(frame, &reader, &last.response, asked.version);
        last.version = asked.version;
        Ok(asked.correlation_id)
    }

    /// The response to ApiVersions. A peer that does not have the version asked for responses 35 in
    /// version 0 and names those that it has (KIP-511): one more try with the highest of them.
    #[inline(never)]
    fn on_versions(&mut self, frame: &Bytes) -> Result<(), OutboundError> {
        let (asked, mut reader) = self.pair(frame)?;
        let error = peek_error(frame, reader.position());
        let unsupported = error == Some(ErrorCode::UNSUPPORTED_VERSION);
        let version = if unsupported { 0 } else { asked.version };
        let response = ApiVersionsResponse::decode(version, &mut reader);
        let response = response.map_err(|error| asked.malformed(error))?;
        if unsupported && asked.version > 0 {
            self.ask_versions(retry_version(&response, asked.version));
            return Ok(());
        }
        if !response.error_code.is_none() {
            let error = response.error_code;
            return Err(OutboundError::Negotiation { error });
        }
        self.peer = Some(response);
        match &self.login {
            Some(login) => {
                let mechanism = login.mechanism().to_owned();
                self.say(1, &SaslHandshakeRequest { mechanism }.into())
            }
            None => Ok(()),
        }
    }

    /// A response of the login.
    #[inline(never)]
    fn on_login(&mut self, frame: &Bytes) -> Result<(), OutboundError> {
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
            return self.say(2, &SaslAuthenticateRequest { auth_bytes }.into());
        }
        self.login = None;
        if !self.process.is_empty() {
            self.peer = None;
            self.ask_versions(API_VERSIONS_MAX);
        }
        Ok(())
    }

    /// Sends a message of the login, in this version or the highest one of the server.
    fn say(&mut self, version_max: i16, request: &ApiRequest) -> Result<(), OutboundError> {
        let version = self.version_of(request.api());
        let version = version.ok_or(OutboundError::Negotiation {
            error: ErrorCode::ILLEGAL_SASL_STATE,
        })?;
        let sent = self.send_in(version.min(version_max), request, NEGOTIATION_ID);
        sent.expect("every version can say this");
        Ok(())
    }

    /// The request that `frame` responds to, and a reader behind the frame's header.
    fn pair<'a>(&mut self, frame: &'a Bytes) -> Result<(InFlight, Reader<'a>), OutboundError> {
        let mut reader = Reader::new(frame);
        let Some(asked) = self.in_flight.pop_front() else {
            let correlation_id = frame.first_chunk().map_or(-1, |id| i32::from_be_bytes(*id));
            return Err(OutboundError::Unasked { correlation_id });
        };
        let header = ResponseHeader::decode(asked.api, asked.version, &mut reader);
        let got = header
            .map_err(|error| asked.malformed(error))?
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

impl InFlight {
    fn malformed(&self, error: DecodeError) -> OutboundError {
        OutboundError::Decode {
            api: self.api,
            version: self.version,
            error,
        }
    }
}

/// A copy with the fetching replica where `version` has it, if it stands elsewhere.
fn placed_for(request: &ApiRequest, version: i16) -> Option<ApiRequest> {
    match request {
        ApiRequest::Fetch(fetch) if !fetch.is_placed_for(version) => {
            let mut placed = fetch.clone();
            placed.place_replica(version);
            Some(placed.into())
        }
        _ => None,
    }
}

/// The error code, which is the first field in every version of an ApiVersions response.
fn peek_error(frame: &Bytes, position: usize) -> Option<ErrorCode> {
    let code = frame.get(position..)?.first_chunk()?;
    Some(ErrorCode(i16::from_be_bytes(*code)))
}

/// A version below the one that was refused; 0 if the peer names none.
fn retry_version(response: &ApiVersionsResponse, refused: i16) -> i16 {
    let code = ApiKey::ApiVersions.code();
    let served = response
        .api_keys
        .iter()
        .find(|served| served.api_key == code);
    served
        .map_or(0, |served| served.max_version)
        .clamp(0, refused - 1)
}

/// Versions of the codec, whichever listener serves the API.
fn own_versions(api: ApiKey) -> std::ops::RangeInclusive<i16> {
    let kinds = [ListenerKind::Client, ListenerKind::Controller];
    let versions = kinds.into_iter().find_map(|kind| kind.versions(api));
    versions.expect("every API is served by some listener")
}
