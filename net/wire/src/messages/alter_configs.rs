//! AlterConfigs (api key 33): a client replaces a whole configuration. Quorate refuses it.

use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use crate::incremental_alter_configs::AlteredResourceResponse;

message! {
    /// The request.
    pub struct AlterConfigsRequest {
        /// Topics, nodes or other resources.
        resources: Vec<ReplacedResource> [0 +];
        /// Whether the request is only checked.
        validate_only: bool [0 +];
    }

    /// A resource and its new configuration.
    pub struct ReplacedResource {
        /// Its kind: 2 is a topic, 4 a node.
        resource_type: i8 [0 +];
        /// Its name.
        resource_name: String [0 +];
        /// Configuration keys.
        configs: Vec<ReplacedConfig> [0 +];
    }

    /// A configuration key.
    pub struct ReplacedConfig {
        /// Its name.
        name: String [0 +];
        /// Its value.
        value: Option<String> [0 +] [nullable 0];
    }

    /// The response.
    pub struct AlterConfigsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// One for each entry of the request.
        responses: Vec<AlteredResourceResponse> [0 +];
    }
}

impl AlterConfigsRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> AlterConfigsResponse {
        let refused = self
            .resources
            .iter()
            .map(|resource| AlteredResourceResponse {
                error_code: refusal.error,
                error_message: refusal.message(),
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.clone(),
            });
        AlterConfigsResponse {
            responses: refused.collect(),
            ..Default::default()
        }
    }
}
