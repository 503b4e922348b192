//! AlterConfigs (api key 33): a client replaces a whole configuration. Quorate refuses it.

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use crate::incremental_alter_configs::AlteredResourceResponse;

message! {
    /// The body of an AlterConfigs request.
    pub struct AlterConfigsRequest {
        /// The topics, nodes or other resources to which the request applies.
        resources: Vec<ReplacedResource> [0 +];
        /// Whether to validate the request without applying it.
        validate_only: bool [0 +];
    }

    /// A resource and its new configuration.
    pub struct ReplacedResource {
        /// The resource type: 2 for a topic, 4 for a node.
        resource_type: i8 [0 +];
        /// The resource name.
        resource_name: String [0 +];
        /// The configuration entries.
        configs: Vec<ReplacedConfig> [0 +];
    }

    /// A configuration key and its new value.
    pub struct ReplacedConfig {
        /// The configuration key.
        name: String [0 +];
        /// The configuration value.
        value: Option<String> [0 +] [nullable 0];
    }

    /// The response to an AlterConfigs request.
    pub struct AlterConfigsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The result for each resource in the request.
        responses: Vec<AlteredResourceResponse> [0 +];
    }
}

impl AlterConfigsRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> AlterConfigsResponse {
        let refused = self
            .resources
            .iter()
            .map(|resource| AlteredResourceResponse {
                error_code: refusal.error,
                error_message: refusal.error_message(),
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.clone(),
            });
        AlterConfigsResponse {
            responses: refused.collect(),
            ..Default::default()
        }
    }
}
