//! IncrementalAlterConfigs (api key 44): sets or deletes single configuration keys (KIP-339).
//! Kafka's reassignment tool sends it to remove its throttles.

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::ErrorCode;

/// The [`AlteredConfig::config_operation`] that resets a key to its default.
pub const DELETE: i8 = 1;

message! {
    /// A request to change individual configuration entries.
    pub struct IncrementalAlterConfigsRequest {
        /// The topics, nodes or other resources to which the request applies.
        resources: Vec<AlteredResource> [0 +];
        /// Whether to validate the request without applying it.
        validate_only: bool [0 +];
        /// The original client, if a node is forwarding this request. A Quorate extension.
        sender: Vec<super::common::RequestSender> [1 +] [tag 10000] [ignorable];
    }

    /// A topic, node or other resource in an IncrementalAlterConfigs request.
    pub struct AlteredResource {
        /// The resource type: 2 for a topic, 4 for a node.
        resource_type: i8 [0 +];
        /// The resource name.
        resource_name: String [0 +];
        /// The configuration entries.
        configs: Vec<AlteredConfig> [0 +];
    }

    /// A change to one configuration entry.
    pub struct AlteredConfig {
        /// The configuration key.
        name: String [0 +];
        /// The operation: 0 to set, [`DELETE`] to reset, 2 to append to a list, 3 to remove from a
        /// list.
        config_operation: i8 [0 +];
        /// The value; null when it is deleted.
        value: Option<String> [0 +] [nullable 0];
    }

    /// The response to an IncrementalAlterConfigs request.
    pub struct IncrementalAlterConfigsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The result for each resource in the request.
        responses: Vec<AlteredResourceResponse> [0 +];
    }

    /// The result of one resource.
    pub struct AlteredResourceResponse {
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The resource type: 2 for a topic, 4 for a node.
        resource_type: i8 [0 +];
        /// The resource name.
        resource_name: String [0 +];
    }
}

impl IncrementalAlterConfigsRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(
        &self,
        refusal: &RequestRejection<'_>,
    ) -> IncrementalAlterConfigsResponse {
        let refused = self
            .resources
            .iter()
            .map(|resource| AlteredResourceResponse {
                error_code: refusal.error,
                error_message: refusal.error_message(),
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.clone(),
            });
        IncrementalAlterConfigsResponse {
            responses: refused.collect(),
            ..Default::default()
        }
    }
}
