//! What a node tells Quorate's own client beyond Kafka's protocol.
//!
//! The hints for a connection travel as names in ApiVersions' tagged field `supported_features`,
//! where a value follows an `@`. Older clients ignore such names, and Kafka's clients do not
//! receive them.

use crate::api_versions::{ApiVersionsRequest, ApiVersionsResponse, SupportedFeature};
use crate::produce::ProduceResponse;
use quorate_types::{ErrorCode, Offset};

/// The name under which Quorate's client introduces itself (KIP-511).
pub const SOFTWARE_NAME: &str = "quorate";

/// Kafka's UNKNOWN_PRODUCER_ID. For a batch with a floor
/// (`quorate_format::set_dedup_floor_offset`), it means that the leader has not appended the batch,
/// and cannot tell whether the log already has it. The response's base offset is then a committed
/// offset.
pub const UNKNOWN_PRODUCER_ID: ErrorCode = ErrorCode::UNKNOWN_PRODUCER_ID;

/// Returns whether a batch with a floor was refused for good, so that no attempt has stored it or
/// will. The response's base offset is then that of the committed record of the refusal.
#[must_use]
pub fn is_committed_rejection(response: &ProduceResponse) -> bool {
    let mut partitions = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partition_responses);
    partitions.any(|partition| {
        !matches!(partition.error_code, ErrorCode::NONE | UNKNOWN_PRODUCER_ID)
            && partition.base_offset >= Offset(0)
    })
}

/// The `log_append_time_ms` in the acknowledgement of a batch with a floor, if every voter can find
/// the offset of a retry that is older than its producer's last five batches. The client may then
/// have more than five in flight. Each acknowledgement repeats this hint, because a voter can be
/// downgraded while the connection lasts.
pub const EXTENDED_DEDUP_WINDOW_MARKER: i64 = -2;

const MERGE_APPENDS_HINT_NAME: &str = "quorate.merge";
const TTL_HINT_NAME: &str = "quorate.ttl";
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
            committed_offset: value(COMMITTED_OFFSET_HINT_PREFIX)
                .and_then(|text| text.parse().ok()),
            running_ms: value(RUNNING_MS_HINT_PREFIX).and_then(|text| text.parse().ok()),
            close_reason: value(CLOSE_REASON_HINT_PREFIX).map(str::to_owned),
        }
    }
}
