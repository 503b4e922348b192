//! DescribeConfigs (api key 32): the configuration keys of a resource and their values (KIP-133).

use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use quorate_raft::ErrorCode;

/// `resource_type` of a topic.
pub const TOPIC_RESOURCE: i8 = 2;
/// `resource_type` of a node.
pub const NODE_RESOURCE: i8 = 4;

message! {
    /// Asks for configuration keys.
    pub struct DescribeConfigsRequest {
        /// What is configured.
        resources: Vec<DescribeConfigsResource> [0 +];
        /// Whether to say where each value comes from.
        include_synonyms: bool [1 +];
        /// Whether to explain each key.
        include_documentation: bool [3 +];
    }

    /// A topic, a node or another resource.
    pub struct DescribeConfigsResource {
        /// Its kind: 2 is a topic, 4 a node.
        resource_type: i8 [0 +];
        /// Its name.
        resource_name: String [0 +];
        /// The keys; null for all.
        configuration_keys: Option<Vec<String>> [0 +] [nullable 0];
    }

    /// Response to a DescribeConfigs.
    pub struct DescribeConfigsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// As in the request.
        results: Vec<DescribeConfigsResult> [0 +];
    }

    /// The keys of one resource.
    pub struct DescribeConfigsResult {
        /// NONE, or why there are none.
        error_code: ErrorCode [0 +];
        /// The reason as a text.
        error_message: Option<String> [0 +] [nullable 0];
        /// Its kind.
        resource_type: i8 [0 +];
        /// Its name.
        resource_name: String [0 +];
        /// The keys.
        configs: Vec<DescribedConfig> [0 +];
    }

    /// A key and its value.
    pub struct DescribedConfig {
        /// Name of the key.
        name: String [0 +];
        /// Its value.
        value: Option<String> [0 +] [nullable 0];
        /// Whether it cannot be changed.
        read_only: bool [0 +];
        /// 1: it was set for the topic. 5: the default.
        config_source: i8 [1 +] [default -1] [ignorable];
        /// Whether the value is a secret.
        is_sensitive: bool [0 +];
        /// Where the value comes from.
        synonyms: Vec<ConfigSynonym> [1 +] [ignorable];
        /// 5: a number. 7: a list.
        config_type: i8 [3 +] [ignorable];
        /// What the key is for.
        documentation: Option<String> [3 +] [nullable 0] [ignorable];
    }

    /// Another name of a key.
    pub struct ConfigSynonym {
        /// The name.
        name: String [1 +];
        /// Its value.
        value: Option<String> [1 +] [nullable 0];
        /// As [`DescribedConfig::config_source`].
        source: i8 [1 +];
    }
}

impl DescribeConfigsRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> DescribeConfigsResponse {
        // The configuration of a node belongs to the cluster.
        let error_of = |resource_type| match refusal.error {
            ErrorCode::TOPIC_AUTHORIZATION_FAILED if resource_type != TOPIC_RESOURCE => {
                ErrorCode::CLUSTER_AUTHORIZATION_FAILED
            }
            error => error,
        };
        let refused = self.resources.iter().map(|resource| DescribeConfigsResult {
            error_code: error_of(resource.resource_type),
            error_message: refusal.message(),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            ..Default::default()
        });
        DescribeConfigsResponse {
            results: refused.collect(),
            ..Default::default()
        }
    }
}
