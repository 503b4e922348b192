//! Responses that refuse a whole request, for a missing right or another reason. The error stands
//! where Kafka's clients look for it, and nothing else is said.

use crate::codec::refusal::Refusal;
use crate::fetch::FetchResponse;
use crate::{ApiRequest, ApiResponse, ListenerKind};
use quorate_raft::{ErrorCode, Offset};

const LACKS_RIGHT: &str = "the user lacks the right. `quorate acl` manages the rights";

/// The response to a principal that lacks the right. `None`: the client expects no response.
///
/// # Panics
/// As [`with_error`]. Metadata gets a response without its topics instead, because clients need
/// the addresses to see the error.
#[doc(hidden)]
#[must_use]
pub fn denied(kind: ListenerKind, request: &ApiRequest, version: i16) -> Option<ApiResponse> {
    match request {
        // The error of a replica's Fetch stands at its top.
        ApiRequest::Fetch(_) if kind == ListenerKind::Controller => {
            Some(ApiResponse::Fetch(FetchResponse {
                error_code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                ..Default::default()
            }))
        }
        _ => with_error(request, version, request.api().denied(), LACKS_RIGHT),
    }
}

/// The response to a request that fails with this error. `None`: the client expects no response.
///
/// # Panics
/// For Metadata, ApiVersions and logins, which are never refused as a whole.
#[must_use]
pub fn with_error(
    request: &ApiRequest,
    version: i16,
    error: ErrorCode,
    text: &str,
) -> Option<ApiResponse> {
    match request {
        ApiRequest::Produce(request) if request.acks == 0 => None,
        _ => Some(request.refused(&Refusal {
            version,
            error,
            text,
        })),
    }
}

/// The response in the place of `response`, whose reader has lost its right while it waited.
#[doc(hidden)]
#[must_use]
pub fn denied_records(response: &FetchResponse) -> ApiResponse {
    let mut denied = response.clone();
    for partition in denied
        .responses
        .iter_mut()
        .flat_map(|topic| &mut topic.partitions)
    {
        if !std::mem::take(&mut partition.records).is_empty() {
            partition.error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
            (partition.high_watermark, partition.last_stable_offset) = (Offset(-1), Offset(-1));
            partition.log_start_offset = Offset(-1);
        }
    }
    denied.into()
}
