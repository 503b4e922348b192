//! UpdateFeatures (api key 57): sets the level of a feature, such as `kraft.version` (KIP-584).

use crate::codec::message::message;
use quorate_types::ErrorCode;

/// The [`FeatureUpdate::upgrade_type`] that forbids downgrades.
pub const UPGRADE_ONLY: i8 = 1;

/// The Quorate feature whose level 1 moves users and ACL rules into the log. In requests, its name
/// is followed by `@` and the checksum of the voters' security files.
pub const ACLS_IN_LOG_FEATURE: &str = "quorate.access";

message! {
    /// A request to change feature levels.
    pub struct UpdateFeaturesRequest {
        /// The request timeout in milliseconds.
        timeout_ms: i32 [0 +] [default 60_000];
        /// The features to update.
        feature_updates: Vec<FeatureUpdate> [0 +];
        /// Whether to validate the request without applying it.
        validate_only: bool [1 +];
    }

    /// A feature and its next level.
    pub struct FeatureUpdate {
        /// Name of the feature.
        feature: String [0 +];
        /// The new feature level. A value below 1 removes the feature.
        max_version_level: i16 [0 +];
        /// Whether the feature level may be lowered.
        allow_downgrade: bool [0];
        /// The kind of change allowed: [`UPGRADE_ONLY`], 2 for a safe downgrade, or 3 for a lossy
        /// one.
        upgrade_type: i8 [1 +] [default UPGRADE_ONLY];
    }

    /// The response to an UpdateFeatures request.
    pub struct UpdateFeaturesResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The result of each feature. Dropped for versions that lack it.
        results: Vec<FeatureUpdateResult> [0 - 1] [ignorable];
    }

    /// The result of one feature.
    pub struct FeatureUpdateResult {
        /// Name of the feature.
        feature: String [0 +];
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
    }
}

/// A request to move users and ACL rules from the voters' files into the log. It travels as an
/// update of [`ACLS_IN_LOG_FEATURE`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccessImportRequest {
    /// The checksum that the files must have. `None` if the update lacks one or asks for something
    /// else, as when it comes from `kafka-features.sh`.
    pub files_checksum: Option<i64>,
}

impl UpdateFeaturesRequest {
    /// Encodes an [`AccessImportRequest`].
    #[must_use]
    pub fn for_access_import(files_checksum: i64) -> Self {
        let update = FeatureUpdate {
            feature: format!("{ACLS_IN_LOG_FEATURE}@{files_checksum}"),
            max_version_level: 1,
            ..Default::default()
        };
        Self {
            feature_updates: vec![update],
            ..Default::default()
        }
    }

    /// Decodes an [`AccessImportRequest`], or returns `None` if other features are updated.
    #[must_use]
    pub fn access_import(&self) -> Option<AccessImportRequest> {
        let [update] = &self.feature_updates[..] else {
            return None;
        };
        let suffix = update.feature.strip_prefix(ACLS_IN_LOG_FEATURE)?;
        let checksum = suffix.strip_prefix('@').and_then(|text| text.parse().ok());
        let enables_feature = update.max_version_level == 1 && !self.validate_only;
        Some(AccessImportRequest {
            files_checksum: checksum.filter(|_| enables_feature),
        })
    }
}
