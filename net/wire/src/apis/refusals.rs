//! Builds responses that reject a whole request, with the error in the fields that Kafka's clients
//! check.

use crate::codec::refusal::RequestRejection;
use crate::fetch::FetchResponse;
use crate::{ApiRequest, ApiResponse, ListenerKind};
use quorate_types::{ErrorCode, Offset};

const PERMISSION_DENIED_MESSAGE: &str =
    "the user does not have permission for this operation. Use `quorate acl` to manage permissions";

/// Builds the authorization error for a request, or returns `None` if the client expects no
/// response.
///
/// # Panics
/// See [`with_error`]. An unauthorized Metadata request must get a response without topics instead,
/// because clients need the node addresses.
#[must_use]
pub fn authorization_error_response(
    kind: ListenerKind,
    request: &ApiRequest,
    version: i16,
) -> Option<ApiResponse> {
    match request {
        // Replicas expect a top-level error.
        ApiRequest::Fetch(_) if kind == ListenerKind::Controller => {
            Some(ApiResponse::Fetch(FetchResponse {
                error_code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                ..Default::default()
            }))
        }
        _ => with_error(
            request,
            version,
            request.api().denied(),
            PERMISSION_DENIED_MESSAGE,
        ),
    }
}

/// Builds an error response for a request, or returns `None` if the client expects no response.
///
/// # Panics
/// Panics for Metadata, ApiVersions and SASL requests, which are never rejected as a whole.
#[must_use]
pub fn with_error(
    request: &ApiRequest,
    version: i16,
    error: ErrorCode,
    text: &str,
) -> Option<ApiResponse> {
    match request {
        ApiRequest::Produce(request) if request.acks == 0 => None,
        _ => Some(request.refused(&RequestRejection {
            request_version: version,
            error,
            error_text: text,
        })),
    }
}

/// Replaces the records in a Fetch response with `error`, for a client whose right to read has
/// changed while it waited.
#[must_use]
pub fn denied_records(response: &FetchResponse, error: ErrorCode) -> ApiResponse {
    let mut denied = response.clone();
    for partition in denied
        .responses
        .iter_mut()
        .flat_map(|topic| &mut topic.partitions)
    {
        if !std::mem::take(&mut partition.records).is_empty() {
            partition.error_code = error;
            partition.next_offset = Offset(-1);
            (partition.high_watermark, partition.last_stable_offset) = (Offset(-1), Offset(-1));
            partition.log_start_offset = Offset(-1);
        }
    }
    denied.into()
}
