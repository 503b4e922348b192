//! What a node tells Quorate's own client beyond Kafka's protocol.
//!
//! The hints for a connection travel as names in ApiVersions' tagged field `supported_features`,
//! where a value follows an `@`. Older clients ignore such names, and Kafka's clients do not
//! receive them.

use crate::api_versions::{ApiVersionsRequest, ApiVersionsResponse, SupportedFeature};
use quorate_types::Offset;

/// The name under which Quorate's client introduces itself (KIP-511).
pub const SOFTWARE_NAME: &str = "quorate";

const MERGE_APPENDS_HINT_NAME: &str = "quorate.merge";
const TTL_HINT_NAME: &str = "quorate.ttl";
const DELEGATION_HINT_NAME: &str = "quorate.delegated";
const COMMITTED_OFFSET_HINT_PREFIX: &str = "quorate.committed@";
const RUNNING_MS_HINT_PREFIX: &str = "quorate.running@";
const CLOSE_REASON_HINT_PREFIX: &str = "quorate.notice@";

/// A node's hints for one connection. Releases before 0.5.0 give none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientHints {
    /// Whether unrelated appends may share a batch, because the log has no state machine.
    pub may_merge_appends: bool,
    /// Whether the node honours or refuses a TTL header. Releases up to 0.7.0 ignore the header.
    pub checks_ttls: bool,
    /// Whether the node has honoured the request's `on_behalf_of`. Releases up to 0.8.0 ignore it.
    pub is_delegated: bool,
    /// A committed offset, or 0 if the client may not know one. It is set if the node checks
    /// floors.
    pub committed_offset: Option<Offset>,
    /// The milliseconds for which the node has been running, if the client may know a committed
    /// offset. Releases up to 0.7.0 do not report them.
    pub running_ms: Option<u64>,
    /// The reason why the node may be about to close the connection.
    pub close_reason: Option<String>,
}

impl ClientHints {
    /// Returns whether `request` comes from Quorate's client.
    #[must_use]
    pub fn are_supported_by_client(request: &ApiVersionsRequest) -> bool {
        request.client_software_name == SOFTWARE_NAME
    }

    /// Adds the hints to the features of an ApiVersions response.
    pub fn add_to_response(self, response: &mut ApiVersionsResponse) {
        let names = [
            self.may_merge_appends
                .then(|| MERGE_APPENDS_HINT_NAME.to_owned()),
            self.checks_ttls.then(|| TTL_HINT_NAME.to_owned()),
            self.is_delegated.then(|| DELEGATION_HINT_NAME.to_owned()),
            self.committed_offset
                .map(|offset| format!("{COMMITTED_OFFSET_HINT_PREFIX}{offset}")),
            (self.running_ms).map(|ms| format!("{RUNNING_MS_HINT_PREFIX}{ms}")),
            self.close_reason
                .map(|text| format!("{CLOSE_REASON_HINT_PREFIX}{text}")),
        ];
        let features = names.into_iter().flatten().map(|name| SupportedFeature {
            name,
            min_version: 1,
            max_version: 1,
        });
        response.supported_features.extend(features);
    }

    /// Reads the hints from the features of an ApiVersions response.
    #[must_use]
    pub fn from_response(response: &ApiVersionsResponse) -> Self {
        let value = |prefix| {
            let mut features = response.supported_features.iter();
            features.find_map(|feature| feature.name.strip_prefix(prefix))
        };
        Self {
            may_merge_appends: value(MERGE_APPENDS_HINT_NAME) == Some(""),
            checks_ttls: value(TTL_HINT_NAME) == Some(""),
            is_delegated: value(DELEGATION_HINT_NAME) == Some(""),
            committed_offset: value(COMMITTED_OFFSET_HINT_PREFIX)
                .and_then(|text| text.parse().ok()),
            running_ms: value(RUNNING_MS_HINT_PREFIX).and_then(|text| text.parse().ok()),
            close_reason: value(CLOSE_REASON_HINT_PREFIX).map(str::to_owned),
        }
    }
}
