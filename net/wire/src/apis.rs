//! Which APIs each kind of listener serves, and typed requests and responses of all of them.
//!
//! As in Kafka the raft APIs are on controller listeners only: a stranger on a client listener
//! cannot even say that it is a voter. Nothing here knows what a response should be, except that of
//! ApiVersions.

pub mod refusals;
mod senders;

use crate::api_versions::{ApiVersion, SupportedFeature};
use crate::codec::message::{decode_message, whole_message};
use crate::codec::refusal::Refusal;
use crate::messages::{self, api_table};
use crate::{ApiKey, DecodeError, EncodeError, ListenerKind, Reader, RequestHeader, Writer};
use bytes::Bytes;
use quorate_raft::ErrorCode;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

/// An API and the versions of it that a listener serves.
pub type ServedApi = (ApiKey, RangeInclusive<i16>);

/// Feature by which Quorate nodes know each other.
pub const QUORATE_PEER_FEATURE: &str = "quorate.peer";

/// Kafka's feature of voter sets in the log (KIP-853). A leader asks a new voter for it.
pub const KRAFT_VERSION_FEATURE: &str = "kraft.version";

/// The levels of [`KRAFT_VERSION_FEATURE`] that a node supports. Level 1 promises that the node
/// follows a change of voters. Kafka adds a voter only if its node promises that.
pub const KRAFT_VERSIONS: RangeInclusive<i16> = 0..=1;

/// First ApiVersions version whose clients can read a feature with lowest level 0 (KAFKA-17011).
const FEATURE_MIN_ZERO_SINCE: i16 = 4;

impl ListenerKind {
    /// What it serves, ascending by API.
    #[must_use]
    pub fn apis(self) -> &'static [ServedApi] {
        static CLIENT: LazyLock<Vec<ServedApi>> = LazyLock::new(|| ListenerKind::Client.served());
        static CONTROLLER: LazyLock<Vec<ServedApi>> =
            LazyLock::new(|| ListenerKind::Controller.served());
        match self {
            Self::Client => &CLIENT,
            Self::Controller => &CONTROLLER,
        }
    }

    fn served(self) -> Vec<ServedApi> {
        let served = |api| Some((api, self.versions(api)?));
        ApiKey::ALL.into_iter().filter_map(served).collect()
    }
}

/// The response that refuses a request, by the last word of its row.
macro_rules! refused {
    (code, $response:ident, $request:ident, $refusal:ident) => {
        $response {
            error_code: $refusal.error,
            ..Default::default()
        }
    };
    (code_and_message, $response:ident, $request:ident, $refusal:ident) => {
        $response {
            error_code: $refusal.error,
            error_message: $refusal.message(),
            ..Default::default()
        }
    };
    (own, $response:ident, $request:ident, $refusal:ident) => {
        $request.refused($refusal)
    };
    (never, $response:ident, $request:ident, $refusal:ident) => {
        unreachable!("this request is never refused as a whole")
    };
}

macro_rules! api_enums {
    ($(#[$doc:meta] $api:ident = $key:literal, $file:ident::{$request:ident, $response:ident},
        $first:literal..=$last:literal $(decodes $decodes:literal)?, $flexible:expr,
        $listeners:ident, $right:expr, $denied:ident $refusal:ident;)*) => {
        $(
            use messages::$file::{$request, $response};
            whole_message!($request, $api, true, $first..=[$($decodes,)? $last][0]);
            whole_message!($response, $api, false, $first..=[$($decodes,)? $last][0]);
        )*

        /// A request, typed.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum ApiRequest {
            $(#[doc = concat!("A ", stringify!($api), " request.")] $api($request),)*
        }

        /// A response, typed.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum ApiResponse {
            $(#[doc = concat!("A ", stringify!($api), " response.")] $api($response),)*
        }

        impl ApiRequest {
            /// Its API.
            #[must_use]
            pub fn api(&self) -> ApiKey {
                match self { $(Self::$api(_) => ApiKey::$api,)* }
            }

            #[allow(unreachable_code, unused_variables, clippy::needless_update)] // by the row
            #[allow(clippy::diverging_sub_expression)]
            fn refused(&self, refusal: &Refusal<'_>) -> ApiResponse {
                match self {
                    $(Self::$api(request) => {
                        ApiResponse::$api(refused!($refusal, $response, request, refusal))
                    })*
                }
            }

            /// A request of this API in which every field has its default.
            #[must_use]
            pub fn empty(api: ApiKey) -> Self {
                match api { $(ApiKey::$api => Self::$api($request::default()),)* }
            }

            /// Reads the body of a request.
            ///
            /// # Errors
            /// Whatever is wrong with the bytes, or a version without a codec.
            pub fn decode(
                api: ApiKey,
                version: i16,
                reader: &mut Reader<'_>,
            ) -> Result<Self, DecodeError> {
                let mut request = Self::empty(api);
                request.decode_into(api, version, reader)?;
                Ok(request)
            }

            /// As [`Self::decode`], into the memory of this request.
            #[doc(hidden)]
            pub fn decode_into(
                &mut self,
                api: ApiKey,
                version: i16,
                reader: &mut Reader<'_>,
            ) -> Result<(), DecodeError> {
                if self.api() != api {
                    *self = Self::empty(api);
                }
                if api.changes_access() {
                    reader.allow_elements(ACCESS_CHANGE_ELEMENTS_MAX);
                }
                match self { $(Self::$api(body) => decode_message(body, version, reader),)* }
            }

            /// Appends the body.
            ///
            /// # Errors
            /// A value that this version cannot say.
            pub fn encode(&self, version: i16, out: &mut Writer) -> Result<(), EncodeError> {
                match self { $(Self::$api(request) => request.encode(version, out),)* }
            }
        }

        impl ApiResponse {
            /// Its API.
            #[must_use]
            pub fn api(&self) -> ApiKey {
                match self { $(Self::$api(_) => ApiKey::$api,)* }
            }

            /// A response of this API in which every field has its default.
            #[doc(hidden)]
            #[must_use]
            pub fn empty(api: ApiKey) -> Self {
                match api { $(ApiKey::$api => Self::$api($response::default()),)* }
            }

            /// Reads the body of a response.
            ///
            /// # Errors
            /// Whatever is wrong with the bytes, or a version without a codec.
            pub fn decode(
                api: ApiKey,
                version: i16,
                reader: &mut Reader<'_>,
            ) -> Result<Self, DecodeError> {
                let mut response = Self::empty(api);
                response.decode_into(api, version, reader)?;
                Ok(response)
            }

            /// As [`Self::decode`], into the memory of this response.
            #[doc(hidden)]
            pub fn decode_into(
                &mut self,
                api: ApiKey,
                version: i16,
                reader: &mut Reader<'_>,
            ) -> Result<(), DecodeError> {
                if self.api() != api {
                    *self = Self::empty(api);
                }
                if api.is_about_access() {
                    reader.allow_elements(ACCESS_LIST_ELEMENTS_MAX);
                }
                match self { $(Self::$api(body) => decode_message(body, version, reader),)* }
            }

            /// Appends the body.
            ///
            /// # Errors
            /// A value that this version cannot say.
            pub fn encode(&self, version: i16, out: &mut Writer) -> Result<(), EncodeError> {
                match self { $(Self::$api(response) => response.encode(version, out),)* }
            }
        }

        $(
            impl From<$request> for ApiRequest {
                fn from(request: $request) -> Self {
                    Self::$api(request)
                }
            }

            impl TryFrom<ApiResponse> for $response {
                type Error = ApiResponse;

                /// The response back if it is one of another API.
                fn try_from(response: ApiResponse) -> Result<Self, ApiResponse> {
                    match response {
                        ApiResponse::$api(response) => Ok(response),
                        other => Err(other),
                    }
                }
            }

            impl From<$response> for ApiResponse {
                fn from(response: $response) -> Self {
                    Self::$api(response)
                }
            }
        )*
    };
}

api_table!(api_enums);

/// More than the leader takes in one change of users or rules, so that it can say why it refuses.
const ACCESS_CHANGE_ELEMENTS_MAX: usize = 100_000;

/// A response may list all users or rules.
const ACCESS_LIST_ELEMENTS_MAX: usize = 1_000_000;

#[doc(hidden)]
impl ApiKey {
    /// Whether its requests change users or rules.
    #[must_use]
    pub fn changes_access(self) -> bool {
        matches!(
            self,
            Self::CreateAcls | Self::DeleteAcls | Self::AlterUserScramCredentials
        )
    }

    /// Whether they change or list them.
    #[must_use]
    pub fn is_about_access(self) -> bool {
        self.changes_access()
            || matches!(
                self,
                Self::DescribeAcls | Self::DescribeUserScramCredentials
            )
    }
}

/// A request that a listener cannot take.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The listener does not serve this API.
    #[error("api key {api_key} is not served on a {kind:?} listener")]
    UnknownApi {
        /// Number of the API.
        api_key: i16,
        /// The listener's kind.
        kind: ListenerKind,
    },
    /// The listener serves the API, in other versions.
    #[error("{api} version {version} is not served")]
    UnsupportedVersion {
        /// The API.
        api: ApiKey,
        /// The version asked for.
        version: i16,
    },
    /// The header is malformed.
    #[error("malformed request header: {0}")]
    Header(DecodeError),
    /// The body is malformed.
    #[error("malformed {api} request of version {version}: {error}")]
    Body {
        /// The API.
        api: ApiKey,
        /// Its version.
        version: i16,
        /// What is wrong.
        error: DecodeError,
    },
}

/// Checks that `kind` serves what the header asks for.
///
/// # Errors
/// `UnknownApi` or `UnsupportedVersion`.
pub fn check_served(kind: ListenerKind, header: &RequestHeader) -> Result<ApiKey, RequestError> {
    let api_key = header.api_key;
    let unknown = RequestError::UnknownApi { api_key, kind };
    let Some(api) = ApiKey::from_code(api_key) else {
        return Err(unknown);
    };
    let Some(versions) = kind.versions(api) else {
        return Err(unknown);
    };
    let version = header.api_version;
    if !versions.contains(&version) {
        return Err(RequestError::UnsupportedVersion { api, version });
    }
    Ok(api)
}

/// Reads the body of a request. `body` is all that follows the header.
///
/// # Errors
/// An API or version that `kind` does not serve, or malformed bytes.
pub fn decode_request(
    kind: ListenerKind,
    header: &RequestHeader,
    body: &Bytes,
) -> Result<ApiRequest, RequestError> {
    let api = check_served(kind, header)?;
    let version = header.api_version;
    ApiRequest::decode(api, version, &mut Reader::new(body)).map_err(|error| RequestError::Body {
        api,
        version,
        error,
    })
}

/// The response to an ApiVersions request of a version that is served.
///
/// 42 if the client names a cluster without a node or a node without a cluster (v5). Whether they
/// are the right ones the caller must judge.
#[must_use]
pub fn api_versions_response(
    kind: ListenerKind,
    version: i16,
    request: &ApiVersionsRequest,
) -> ApiVersionsResponse {
    if request.cluster_id.is_some() != (request.node_id != -1) {
        return ApiVersionsResponse {
            error_code: ErrorCode::INVALID_REQUEST,
            ..ApiVersionsResponse::default()
        };
    }
    ApiVersionsResponse {
        api_keys: kind.apis().iter().map(to_api_version).collect(),
        supported_features: supported_features(version),
        ..ApiVersionsResponse::default()
    }
}

/// The response to an ApiVersions request of a version that is not served; written in version 0, so
/// that every client can read it and learn the right version (KIP-511).
#[must_use]
pub fn api_versions_unsupported(kind: ListenerKind) -> ApiVersionsResponse {
    let own = kind
        .apis()
        .iter()
        .filter(|(api, _)| *api == ApiKey::ApiVersions);
    ApiVersionsResponse {
        error_code: ErrorCode::UNSUPPORTED_VERSION,
        api_keys: own.map(to_api_version).collect(),
        ..ApiVersionsResponse::default()
    }
}

fn to_api_version((api, versions): &ServedApi) -> ApiVersion {
    let min_version = match api {
        // Nobody is served in 0 to 2, but librdkafka before 2.11.1 does not compress unless they
        // are named (KAFKA-18659). Kafka names them as well.
        ApiKey::Produce => 0,
        _ => *versions.start(),
    };
    ApiVersion {
        api_key: api.code(),
        min_version,
        max_version: *versions.end(),
    }
}

fn supported_features(version: i16) -> Vec<SupportedFeature> {
    let mut features = Vec::new();
    if version >= FEATURE_MIN_ZERO_SINCE {
        features.push(supported_feature(KRAFT_VERSION_FEATURE, KRAFT_VERSIONS));
    }
    features.push(supported_feature(QUORATE_PEER_FEATURE, 1..=1));
    features
}

fn supported_feature(name: &str, levels: RangeInclusive<i16>) -> SupportedFeature {
    SupportedFeature {
        name: name.to_owned(),
        min_version: *levels.start(),
        max_version: *levels.end(),
    }
}

impl ApiRequest {
    /// Takes the request out of a place that is used again.
    #[doc(hidden)]
    #[must_use]
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self::empty(ApiKey::Heartbeat))
    }
}

impl ApiResponse {
    /// Takes the response out of a place that is used again.
    #[doc(hidden)]
    #[must_use]
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self::empty(ApiKey::Heartbeat))
    }

    /// The bytes of records in a response to a Fetch; 0 for other responses.
    #[doc(hidden)]
    #[must_use]
    pub fn record_bytes(&self) -> usize {
        let fetch = match self {
            Self::Fetch(fetch) => fetch,
            Self::GetKey(found) => return found.value.as_ref().map_or(0, Bytes::len),
            Self::FetchState(part) => return part.bytes.as_ref().map_or(0, Bytes::len),
            _ => return 0,
        };
        let partitions = fetch.responses.iter().flat_map(|topic| &topic.partitions);
        let parts = partitions.flat_map(|partition| &partition.records);
        parts.map(Bytes::len).sum()
    }
}
