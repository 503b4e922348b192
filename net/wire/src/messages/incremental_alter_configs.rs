//! IncrementalAlterConfigs (api key 44): sets or deletes single configuration keys (KIP-339).
//! Kafka's reassignment tool sends it to remove its throttles.

use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use quorate_raft::ErrorCode;

/// [`AlteredConfig::config_operation`]: the key gets its default again.
pub const DELETE: i8 = 1;

message! {
    /// Asks for other values of configuration keys.
    pub struct IncrementalAlterConfigsRequest {
        /// What is configured.
        resources: Vec<AlteredResource> [0 +];
        /// Whether to check the request only.
        validate_only: bool [0 +];
        /// The client, if a node passes its request on.
        sender: Vec<super::common::RequestSender> [1 +] [tag 10000] [ignorable];
    }

    /// A topic, a node or another resource.
    pub struct AlteredResource {
        /// Its kind: 2 is a topic, 4 a node.
        resource_type: i8 [0 +];
        /// Its name.
        resource_name: String [0 +];
        /// The keys.
        configs: Vec<AlteredConfig> [0 +];
    }

    /// A key and its change.
    pub struct AlteredConfig {
        /// Name of the key.
        name: String [0 +];
        /// 0 sets the value, [`DELETE`] deletes it; 2 and 3 change a list.
        config_operation: i8 [0 +];
        /// The value; null when it is deleted.
        value: Option<String> [0 +] [nullable 0];
    }

    /// Response to an IncrementalAlterConfigs.
    pub struct IncrementalAlterConfigsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// As in the request.
        responses: Vec<AlteredResourceResponse> [0 +];
    }

    /// The result of one resource.
    pub struct AlteredResourceResponse {
        /// NONE, or why nothing has changed.
        error_code: ErrorCode [0 +];
        /// The reason as a text.
        error_message: Option<String> [0 +] [nullable 0];
        /// Its kind.
        resource_type: i8 [0 +];
        /// Its name.
        resource_name: String [0 +];
    }
}

impl IncrementalAlterConfigsRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> IncrementalAlterConfigsResponse {
        let refused = self
            .resources
            .iter()
            .map(|resource| AlteredResourceResponse {
                error_code: refusal.error,
                error_message: refusal.message(),
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.clone(),
            });
        IncrementalAlterConfigsResponse {
            responses: refused.collect(),
            ..Default::default()
        }
    }
}
