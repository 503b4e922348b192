//! How much of the log is kept: Kafka's `cleanup.policy` and the settings that belong to it. The
//! policy is stored in the log, in a tagged field of the Voters record (`voters.rs`), so that all
//! replicas remove the same records. A setting in each node's configuration could not guarantee
//! that.
//!
//! | bytes | field |
//! |---|---|
//! | 1 | 0 keep everything, 1 compact, 2 delete |
//! | 8 | `delete.retention.ms` |
//! | 8 | `retention.bytes`, -1 for no limit |
//! | 8 | `retention.ms`, -1 for no limit |
//! | 8 | `min.compaction.lag.ms`, left out if it is 0. It needs log version 5 |

use std::fmt;

const DAY_MS: i64 = 24 * 60 * 60 * 1000;

/// The strategy for removing old records (`cleanup.policy`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Cleanup {
    /// Keep all records.
    #[default]
    Keep,
    /// Keep the latest record of each key.
    Compact,
    /// Delete the oldest records according to the retention limits.
    Delete,
}

/// The log's retention and compaction settings. The retention defaults match Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanupPolicy {
    /// The strategy for removing old records (`cleanup.policy`).
    pub cleanup: Cleanup,
    /// `delete.retention.ms`: the minimum time that a compacted log keeps a tombstone.
    pub delete_retention_ms: i64,
    /// The log size above which old records are deleted (`retention.bytes`), or -1 for no limit.
    pub retention_bytes: i64,
    /// The age after which records are deleted (`retention.ms`), or -1 for no limit.
    pub retention_ms: i64,
    /// `min.compaction.lag.ms`: the minimum time that a compacted log keeps every record.
    pub min_compaction_lag_ms: i64,
}

impl Default for CleanupPolicy {
    fn default() -> Self {
        Self {
            cleanup: Cleanup::Keep,
            delete_retention_ms: DAY_MS,
            retention_bytes: -1,
            retention_ms: 7 * DAY_MS,
            min_compaction_lag_ms: 0,
        }
    }
}

/// The names of the cleanup policy's settings, in display order.
pub const POLICY_SETTINGS: [&str; 5] = [
    "cleanup.policy",
    "delete.retention.ms",
    "retention.bytes",
    "retention.ms",
    "min.compaction.lag.ms",
];

/// Why a setting of the policy is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PolicyError {
    /// There is no such setting.
    #[error("{name:?} is not a setting of the log. Allowed: {}", POLICY_SETTINGS.join(", "))]
    UnknownSetting {
        /// The unrecognized setting name.
        name: String,
    },
    /// The value is invalid for the setting.
    #[error("{name}={value:?} is not allowed. Allowed: {allowed}")]
    InvalidValue {
        /// The setting.
        name: &'static str,
        /// The rejected value.
        value: String,
        /// A description of the allowed values.
        allowed: &'static str,
    },
}

impl fmt::Display for Cleanup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Keep => "keep",
            Self::Compact => "compact",
            Self::Delete => "delete",
        })
    }
}

impl CleanupPolicy {
    /// Changes one setting, or resets it if `value` is `None`. An empty `cleanup.policy` keeps
    /// everything, as in Kafka.
    ///
    /// # Errors
    /// Fails, leaving the policy unchanged, if the name or value is invalid.
    pub fn set(&mut self, name: &str, value: Option<&str>) -> Result<(), PolicyError> {
        let default = Self::default();
        let value = value.map(str::trim);
        match name.trim() {
            "cleanup.policy" => {
                self.cleanup = match value.map(str::to_lowercase).as_deref() {
                    None | Some("" | "keep") => Cleanup::Keep,
                    Some("compact") => Cleanup::Compact,
                    Some("delete") => Cleanup::Delete,
                    Some(_) => {
                        return Err(PolicyError::InvalidValue {
                            name: POLICY_SETTINGS[0],
                            value: value.unwrap_or_default().to_owned(),
                            allowed: "keep, compact or delete",
                        });
                    }
                }
            }
            "delete.retention.ms" => {
                let name = POLICY_SETTINGS[1];
                self.delete_retention_ms =
                    parse_numeric_setting(name, value, 0, default.delete_retention_ms)?;
            }
            "retention.bytes" => {
                let name = POLICY_SETTINGS[2];
                self.retention_bytes =
                    parse_numeric_setting(name, value, -1, default.retention_bytes)?;
            }
            "retention.ms" => {
                let name = POLICY_SETTINGS[3];
                self.retention_ms = parse_numeric_setting(name, value, -1, default.retention_ms)?;
            }
            "min.compaction.lag.ms" => {
                let name = POLICY_SETTINGS[4];
                self.min_compaction_lag_ms = parse_numeric_setting(name, value, 0, 0)?;
            }
            other => {
                let name = other.to_owned();
                return Err(PolicyError::UnknownSetting { name });
            }
        }
        Ok(())
    }

    /// Returns the settings and their values, in the order of [`POLICY_SETTINGS`].
    #[must_use]
    pub fn settings(&self) -> [(&'static str, String); 5] {
        let [cleanup, delete_retention, bytes, ms, lag] = POLICY_SETTINGS;
        [
            (cleanup, self.cleanup.to_string()),
            (delete_retention, self.delete_retention_ms.to_string()),
            (bytes, self.retention_bytes.to_string()),
            (ms, self.retention_ms.to_string()),
            (lag, self.min_compaction_lag_ms.to_string()),
        ]
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let kind = match self.cleanup {
            Cleanup::Keep => 0,
            Cleanup::Compact => 1,
            Cleanup::Delete => 2,
        };
        let mut out = vec![kind];
        for number in [
            self.delete_retention_ms,
            self.retention_bytes,
            self.retention_ms,
        ] {
            out.extend_from_slice(&number.to_be_bytes());
        }
        if self.min_compaction_lag_ms > 0 {
            out.extend_from_slice(&self.min_compaction_lag_ms.to_be_bytes());
        }
        out
    }

    /// Decodes a policy. Returns `None` if it is malformed.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (&kind, numbers) = bytes.split_first()?;
        let cleanup = match kind {
            0 => Cleanup::Keep,
            1 => Cleanup::Compact,
            2 => Cleanup::Delete,
            _ => return None,
        };
        let (numbers, _) = numbers.as_chunks::<8>();
        let [delete_retention_ms, retention_bytes, retention_ms] = numbers.first_chunk::<3>()?;
        Some(Self {
            cleanup,
            delete_retention_ms: i64::from_be_bytes(*delete_retention_ms),
            retention_bytes: i64::from_be_bytes(*retention_bytes),
            retention_ms: i64::from_be_bytes(*retention_ms),
            min_compaction_lag_ms: numbers.get(3).copied().map_or(0, i64::from_be_bytes),
        })
    }
}

pub(crate) fn parse_numeric_setting(
    name: &'static str,
    value: Option<&str>,
    least: i64,
    default: i64,
) -> Result<i64, PolicyError> {
    let Some(text) = value else {
        return Ok(default);
    };
    let number = text.parse().ok().filter(|number| *number >= least);
    number.ok_or_else(|| PolicyError::InvalidValue {
        name,
        value: text.to_owned(),
        allowed: match least {
            0 => "a whole number from 0 on",
            _ => "a whole number, or -1 for no limit",
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policy_settings_round_trip() {
        let mut policy = CleanupPolicy::default();
        policy.set("cleanup.policy", Some(" Compact")).unwrap();
        policy.set("delete.retention.ms", Some("5")).unwrap();
        policy.set("retention.bytes", Some("7")).unwrap();
        assert_eq!(CleanupPolicy::decode(&policy.encode()), Some(policy));
        let shown = policy.settings().map(|(_, value)| value);
        assert_eq!(shown, ["compact", "5", "7", "604800000", "0"]);
        for end in 0..25 {
            assert_eq!(CleanupPolicy::decode(&policy.encode()[..end]), None);
        }
        policy.set("min.compaction.lag.ms", Some("9")).unwrap();
        assert_eq!(CleanupPolicy::decode(&policy.encode()), Some(policy));
        policy.set("delete.retention.ms", None).unwrap();
        assert_eq!(policy.delete_retention_ms, DAY_MS);
    }

    #[test]
    fn invalid_setting_is_named_in_the_error_and_leaves_the_policy_unchanged() {
        let mut policy = CleanupPolicy::default();
        for (name, value, says) in [
            (
                "cleanup.policy",
                "compact,delete",
                "keep, compact or delete",
            ),
            ("delete.retention.ms", "-1", "from 0 on"),
            ("retention.ms", "7d", "-1 for no limit"),
            ("retention.hours", "1", "is not a setting"),
        ] {
            let told = policy.set(name, Some(value)).unwrap_err().to_string();
            assert!(told.contains(says), "{told}");
        }
        assert_eq!(policy, CleanupPolicy::default());
    }
}
