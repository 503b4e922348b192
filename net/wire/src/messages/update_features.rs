//! UpdateFeatures (api key 57): sets the level of a feature, such as `kraft.version` (KIP-584).

use crate::codec::message::message;
use quorate_raft::ErrorCode;

/// [`FeatureUpdate::upgrade_type`]: the level may only rise.
pub const UPGRADE_ONLY: i8 = 1;

/// The feature whose level 1 has the users and rules in the log. Not part of Kafka's protocol.
/// Its name is followed by `@` and the checksum that all voters have of their files.
#[doc(hidden)]
pub const ACCESS_FEATURE: &str = "quorate.access";

message! {
    /// Asks for other levels of features.
    pub struct UpdateFeaturesRequest {
        /// How long the client waits, in ms.
        timeout_ms: i32 [0 +] [default 60_000];
        /// The features.
        feature_updates: Vec<FeatureUpdate> [0 +];
        /// Whether to check the request only.
        validate_only: bool [1 +];
    }

    /// A feature and its next level.
    pub struct FeatureUpdate {
        /// Name of the feature.
        feature: String [0 +];
        /// The level; below 1 the feature is to be removed.
        max_version_level: i16 [0 +];
        /// Whether the level may fall.
        allow_downgrade: bool [0];
        /// [`UPGRADE_ONLY`], or 2 for a safe downgrade and 3 for one that can lose data.
        upgrade_type: i8 [1 +] [default UPGRADE_ONLY];
    }

    /// Response to an UpdateFeatures.
    pub struct UpdateFeaturesResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// NONE, or why no feature has changed.
        error_code: ErrorCode [0 +];
        /// The reason as a text.
        error_message: Option<String> [0 +] [nullable 0];
        /// The result of each feature. Dropped for versions that lack it.
        results: Vec<FeatureUpdateResult> [0 - 1] [ignorable];
    }

    /// The result of one feature.
    pub struct FeatureUpdateResult {
        /// Name of the feature.
        feature: String [0 +];
        /// NONE, or why it has not changed.
        error_code: ErrorCode [0 +];
        /// The reason as a text.
        error_message: Option<String> [0 +] [nullable 0];
    }
}
