//! DescribeConfigs (api key 32): the configuration keys of a resource and their values (KIP-133).

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::ErrorCode;

/// `resource_type` of a topic.
pub const TOPIC_RESOURCE: i8 = 2;
/// `resource_type` of a node.
pub const NODE_RESOURCE: i8 = 4;

message! {
    /// A request for the configuration of topics or nodes.
    pub struct DescribeConfigsRequest {
        /// The topics, nodes or other resources to which the request applies.
        resources: Vec<DescribeConfigsResource> [0 +];
        /// Whether to include each entry's synonyms, which show where its value comes from.
        include_synonyms: bool [1 +];
        /// Whether to include each entry's documentation.
        include_documentation: bool [3 +];
    }

    /// A topic, node or other resource in a DescribeConfigs request.
    pub struct DescribeConfigsResource {
        /// The resource type: 2 for a topic, 4 for a node.
        resource_type: i8 [0 +];
        /// The resource name.
        resource_name: String [0 +];
        /// The configuration keys to describe, or `None` for all.
        configuration_keys: Option<Vec<String>> [0 +] [nullable 0];
    }

    /// The response to a DescribeConfigs request.
    pub struct DescribeConfigsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The result for each resource in the request.
        results: Vec<DescribeConfigsResult> [0 +];
    }

    /// The configuration of one resource.
    pub struct DescribeConfigsResult {
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The resource type: 2 for a topic, 4 for a node.
        resource_type: i8 [0 +];
        /// The resource name.
        resource_name: String [0 +];
        /// The configuration entries.
        configs: Vec<DescribedConfig> [0 +];
    }

    /// A configuration entry and its metadata.
    pub struct DescribedConfig {
        /// The configuration key.
        name: String [0 +];
        /// The configuration value.
        value: Option<String> [0 +] [nullable 0];
        /// Whether the configuration entry is read-only.
        read_only: bool [0 +];
        /// The source of the value, such as 1 for a topic override or 5 for the default.
        config_source: i8 [1 +] [default -1] [ignorable];
        /// Whether the value is a secret.
        is_sensitive: bool [0 +];
        /// The settings from which the value may be derived.
        synonyms: Vec<ConfigSynonym> [1 +] [ignorable];
        /// The data type of the value, such as 5 for a long or 7 for a list.
        config_type: i8 [3 +] [ignorable];
        /// The documentation of the configuration key.
        documentation: Option<String> [3 +] [nullable 0] [ignorable];
    }

    /// A setting from which a configuration value may be derived.
    pub struct ConfigSynonym {
        /// The configuration key.
        name: String [1 +];
        /// The configuration value.
        value: Option<String> [1 +] [nullable 0];
        /// The source of the value, encoded like [`DescribedConfig::config_source`].
        source: i8 [1 +];
    }
}

impl DescribeConfigsRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> DescribeConfigsResponse {
        // The configuration of a node belongs to the cluster.
        let error_of = |resource_type| match refusal.error {
            ErrorCode::TOPIC_AUTHORIZATION_FAILED if resource_type != TOPIC_RESOURCE => {
                ErrorCode::CLUSTER_AUTHORIZATION_FAILED
            }
            error => error,
        };
        let refused = self.resources.iter().map(|resource| DescribeConfigsResult {
            error_code: error_of(resource.resource_type),
            error_message: refusal.error_message(),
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
