//! Typed requests and responses for all APIs, and the APIs that each kind of listener serves.
//!
//! As in Kafka, Raft APIs are served only on controller listeners, so a client cannot pose as a
//! voter. This module also builds the ApiVersions response.

pub mod refusals;
mod senders;
mod tunneled;

pub use tunneled::TunneledApi;

use crate::api_versions::{ApiVersion, SupportedFeature};
use crate::codec::message::{decode_message, whole_message};
use crate::codec::refusal::RequestRejection;
use crate::messages::{self, api_table};
use crate::renewal::{RenewalRequest, RenewalResponse};
use crate::speed_probe::{SpeedProbeRequest, SpeedProbeResponse};
use crate::{ApiKey, DecodeError, EncodeError, ListenerKind, Reader, RequestHeader, Writer};
use bytes::Bytes;
use quorate_types::ErrorCode;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

/// An API and the versions of it that a listener serves.
pub type ServedApi = (ApiKey, RangeInclusive<i16>);

/// The ApiVersions feature by which Quorate nodes recognize each other.
pub const QUORATE_PEER_FEATURE: &str = "quorate.peer";

/// The Kafka feature for voter sets stored in the log (KIP-853). A leader checks that a new voter
/// supports it.
pub const KRAFT_VERSION_FEATURE: &str = "kraft.version";

/// The supported levels of [`KRAFT_VERSION_FEATURE`]. Level 1 supports voter changes, and Kafka
/// requires it of a new voter.
pub const KRAFT_VERSIONS: RangeInclusive<i16> = 0..=1;

/// The first ApiVersions version in which a feature may be advertised with a minimum level of 0.
/// Older clients cannot read such a feature (KAFKA-17011).
const FEATURE_LEVEL_0_API_VERSION_MIN: i16 = 4;

impl ListenerKind {
    /// Returns the APIs and versions that this kind of listener serves, sorted by key.
    #[must_use]
    pub fn apis(self) -> &'static [ServedApi] {
        static CLIENT: LazyLock<Vec<ServedApi>> =
            LazyLock::new(|| ListenerKind::Client.served_apis());
        static CONTROLLER: LazyLock<Vec<ServedApi>> =
            LazyLock::new(|| ListenerKind::Controller.served_apis());
        match self {
            Self::Client => &CLIENT,
            Self::Controller => &CONTROLLER,
        }
    }

    fn served_apis(self) -> Vec<ServedApi> {
        let served = |api| Some((api, self.versions(api)?));
        ApiKey::ALL.into_iter().filter_map(served).collect()
    }
}

/// Builds an error response. The first argument comes from the API's row in `api_table!` and
/// selects which fields carry the error.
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
            error_message: $refusal.error_message(),
            ..Default::default()
        }
    };
    (own, $response:ident, $request:ident, $refusal:ident) => {
        $request.error_response($refusal)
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

        /// A decoded request body of any supported API.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum ApiRequest {
            $(#[doc = concat!("A ", stringify!($api), " request.")] $api($request),)*
            /// A renewal request, which is tunneled through Produce.
            Renewal(RenewalRequest),
            /// A speed probe request, which is tunneled through AskState.
            SpeedProbe(SpeedProbeRequest),
        }

        /// A decoded response body of any supported API.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum ApiResponse {
            $(#[doc = concat!("A ", stringify!($api), " response.")] $api($response),)*
            /// A renewal response, which is tunneled through Produce.
            Renewal(RenewalResponse),
            /// A speed probe response, which is tunneled through AskState.
            SpeedProbe(SpeedProbeResponse),
        }

        impl ApiRequest {
            /// Returns the API of the request, or the one that carries it if it is tunneled.
            #[must_use]
            pub fn api(&self) -> ApiKey {
                match self {
                    $(Self::$api(_) => ApiKey::$api,)*
                    Self::Renewal(_) => ApiKey::Produce,
                    Self::SpeedProbe(_) => ApiKey::AskState,
                }
            }

            #[allow(unreachable_code, unused_variables, clippy::needless_update)] // by the row
            #[allow(clippy::diverging_sub_expression)]
            fn refused(&self, refusal: &RequestRejection<'_>) -> ApiResponse {
                match self {
                    $(Self::$api(request) => {
                        ApiResponse::$api(refused!($refusal, $response, request, refusal))
                    })*
                    Self::Renewal(request) => ApiResponse::Renewal(request.error_response(refusal)),
                    Self::SpeedProbe(_) => ApiResponse::SpeedProbe(
                        refused!(code_and_message, SpeedProbeResponse, self, refusal)
                    ),
                }
            }

            /// Creates a request for `api` with default field values.
            #[must_use]
            pub fn empty(api: ApiKey) -> Self {
                match api { $(ApiKey::$api => Self::$api($request::default()),)* }
            }

            /// Decodes a request body.
            ///
            /// # Errors
            /// Fails on malformed input or an unsupported version.
            pub fn decode(
                api: ApiKey,
                version: i16,
                reader: &mut Reader<'_>,
            ) -> Result<Self, DecodeError> {
                let mut request = Self::empty(api);
                request.decode_into(api, version, reader)?;
                Ok(request)
            }

            /// Like [`Self::decode`], but reuses this request's allocations.
            pub fn decode_into(
                &mut self,
                api: ApiKey,
                version: i16,
                reader: &mut Reader<'_>,
            ) -> Result<(), DecodeError> {
                if self.api() != api || matches!(self, Self::Renewal(_) | Self::SpeedProbe(_)) {
                    *self = Self::empty(api);
                }
                if api.changes_users_or_acls() {
                    reader.set_array_element_budget(USER_ACL_CHANGE_ELEMENTS_MAX);
                }
                match self {
                    $(Self::$api(body) => decode_message(body, version, reader)?,)*
                    Self::Renewal(_) | Self::SpeedProbe(_) => unreachable!("replaced above"),
                }
                self.unwrap_tunneled();
                Ok(())
            }

            /// Appends the encoded request body to `out`.
            ///
            /// # Errors
            /// Fails if a value cannot be represented in `version`.
            pub fn encode(&self, version: i16, out: &mut Writer) -> Result<(), EncodeError> {
                match self {
                    $(Self::$api(request) => request.encode(version, out),)*
                    Self::Renewal(request) => request.to_carrier().encode(version, out),
                    Self::SpeedProbe(request) => request.to_carrier().encode(version, out),
                }
            }
        }

        impl ApiResponse {
            /// Returns the API of the response, or the one that carries it if it is tunneled.
            #[must_use]
            pub fn api(&self) -> ApiKey {
                match self {
                    $(Self::$api(_) => ApiKey::$api,)*
                    Self::Renewal(_) => ApiKey::Produce,
                    Self::SpeedProbe(_) => ApiKey::AskState,
                }
            }

            /// Creates a response for `api` with default field values.
            #[must_use]
            pub fn empty(api: ApiKey) -> Self {
                match api { $(ApiKey::$api => Self::$api($response::default()),)* }
            }

            /// Decodes a response body. For a tunneled request, use
            /// [`TunneledApi::decode_response`].
            ///
            /// # Errors
            /// Fails on malformed input or an unsupported version.
            pub fn decode(
                api: ApiKey,
                version: i16,
                reader: &mut Reader<'_>,
            ) -> Result<Self, DecodeError> {
                let mut response = Self::empty(api);
                response.decode_into(api, version, reader)?;
                Ok(response)
            }

            /// Like [`Self::decode`], but reuses this response's allocations.
            pub fn decode_into(
                &mut self,
                api: ApiKey,
                version: i16,
                reader: &mut Reader<'_>,
            ) -> Result<(), DecodeError> {
                if self.api() != api || matches!(self, Self::Renewal(_) | Self::SpeedProbe(_)) {
                    *self = Self::empty(api);
                }
                if api.is_user_or_acl_api() {
                    reader.set_array_element_budget(USER_ACL_LIST_ELEMENTS_MAX);
                }
                match self {
                    $(Self::$api(body) => decode_message(body, version, reader),)*
                    Self::Renewal(_) | Self::SpeedProbe(_) => unreachable!("replaced above"),
                }
            }

            /// Appends the encoded response body to `out`.
            ///
            /// # Errors
            /// Fails if a value cannot be represented in `version`.
            pub fn encode(&self, version: i16, out: &mut Writer) -> Result<(), EncodeError> {
                match self {
                    $(Self::$api(response) => response.encode(version, out),)*
                    Self::Renewal(response) => response.to_carrier().encode(version, out),
                    Self::SpeedProbe(response) => response.to_carrier().encode(version, out),
                }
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

                /// Unwraps the response, or returns it as the error if it belongs to another API.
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

/// The maximum number of array elements decoded in a request that changes users or ACL rules.
///
/// It is higher than the number of changes that the leader accepts, so that an oversized request
/// gets a helpful error instead of failing to decode.
const USER_ACL_CHANGE_ELEMENTS_MAX: usize = 100_000;

/// The array element limit for responses that may list all users or ACL rules.
const USER_ACL_LIST_ELEMENTS_MAX: usize = 1_000_000;

impl ApiKey {
    /// Returns whether this API changes users or ACL rules.
    #[must_use]
    pub fn changes_users_or_acls(self) -> bool {
        matches!(
            self,
            Self::CreateAcls | Self::DeleteAcls | Self::AlterUserScramCredentials
        )
    }

    /// Returns whether this API changes or lists users or ACL rules.
    #[must_use]
    pub fn is_user_or_acl_api(self) -> bool {
        self.changes_users_or_acls()
            || matches!(
                self,
                Self::DescribeAcls | Self::DescribeUserScramCredentials
            )
    }
}

/// An error for a malformed or unsupported request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The listener does not serve this API.
    #[error("api key {api_key} is not served on a {kind:?} listener")]
    UnknownApi {
        /// The API key from the request header.
        api_key: i16,
        /// The listener's kind.
        kind: ListenerKind,
    },
    /// The listener serves the API, but not this version.
    #[error("{api} version {version} is not served")]
    UnsupportedVersion {
        /// The API of the message.
        api: ApiKey,
        /// The requested API version.
        version: i16,
    },
    /// The header is malformed.
    #[error("malformed request header: {0}")]
    Header(DecodeError),
    /// The body is malformed.
    #[error("malformed {api} request of version {version}: {error}")]
    Body {
        /// The API of the message.
        api: ApiKey,
        /// The requested API version.
        version: i16,
        /// The underlying decoding error.
        error: DecodeError,
    },
}

/// Checks that a listener of this kind serves the header's API and version.
///
/// # Errors
/// Returns `UnknownApi` or `UnsupportedVersion`.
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

/// Builds the response to an ApiVersions request of a supported version.
///
/// The error is INVALID_REQUEST if only one of the cluster ID and node ID is set (v5). The caller
/// must check their values.
///
/// The list leaves out DescribeClientQuotas, which only a node with users or ACL rules advertises.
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
    let apis = kind.apis().iter();
    let apis = apis.filter(|(api, _)| *api != ApiKey::DescribeClientQuotas);
    ApiVersionsResponse {
        api_keys: apis.map(to_api_version).collect(),
        supported_features: supported_features(version),
        ..ApiVersionsResponse::default()
    }
}

/// Builds the response to an ApiVersions request of an unsupported version. Encode it in version 0,
/// which every client can read (KIP-511).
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
        // Versions 0 to 2 are not served, but librdkafka before 2.11.1 disables compression unless
        // they are advertised (KAFKA-18659). Kafka advertises them too.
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
    if version >= FEATURE_LEVEL_0_API_VERSION_MIN {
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
    /// Moves the request out, leaving a placeholder.
    #[must_use]
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self::empty(ApiKey::Heartbeat))
    }
}

impl ApiResponse {
    /// Moves the response out, leaving a placeholder.
    #[must_use]
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self::empty(ApiKey::Heartbeat))
    }

    /// Returns the payload size of a Fetch, GetKey or FetchState response, or 0 for other APIs.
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
