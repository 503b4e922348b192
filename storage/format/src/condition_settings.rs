//! Which conditions a log serves and whether its keys expire, as a control record of type 10002. It
//! needs log version 2, or 4 with expiry. It also records the switch to version 5.
//!
//! | bytes | field of the value |
//! |---|---|
//! | 2 | version, 0 |
//! | 1 | `conditions`: 0 off, 1 end, 2 on. With `expiry=on`, 128 is added, and with version 5, 64 |
//! | 8 | `conditions.keys.max` |
//! | 8 | `expiry.start.offset`, only with `expiry=on` |

use crate::control::{control_batch, first_control_record_value};
use crate::policy::{PolicyError, parse_numeric_setting};
use bytes::{Buf, BufMut};
use quorate_types::{
    Epoch, LOG_VERSION_CONDITIONAL_APPENDS, LOG_VERSION_EXPIRY, LOG_VERSION_SAVED_AGES, Offset,
};

const CONDITION_SETTINGS_RECORD_TYPE: i16 = 10_002;

/// The bit in the first encoded byte that says that keys expire.
pub(crate) const EXPIRY_FLAG: u8 = 0x80;

/// The bit in the first encoded byte that says that the log has version 5.
pub(crate) const LOG_VERSION_5_FLAG: u8 = 0x40;

/// The setting through which `quorate quorum upgrade` switches the log to version 5.
pub const LOG_VERSION_SETTING: &str = "log.version";

/// The setting that reports [`ConditionSettings::expiry_start`]. Only backups set it.
const EXPIRY_START_SETTING: &str = "expiry.start.offset";

/// The level of support for conditional appends, as chosen by the `conditions` setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConditionSupport {
    /// Conditions are refused.
    Off,
    /// Only conditions that need no key index are supported.
    End,
    /// Conditions on keys and on the end of the log are checked.
    On,
}

const SUPPORT_LEVEL_NAMES: [(ConditionSupport, &str); 3] = [
    (ConditionSupport::Off, "off"),
    (ConditionSupport::End, "end"),
    (ConditionSupport::On, "on"),
];

/// A log's settings for conditional appends, reads by key and expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConditionSettings {
    /// The kinds of conditions that the log accepts.
    pub support_level: ConditionSupport,
    /// The maximum number of live (not deleted) keys in the log.
    pub live_keys_max: i64,
    /// The offset from which records can have a TTL, or `None` if expiry is off. A TTL header
    /// before it has no effect. The leader fills in the offset when it appends the switch.
    pub expiry_start: Option<Offset>,
    /// Whether the quorum has switched to [version 5](LOG_VERSION_SAVED_AGES).
    pub has_log_version_5: bool,
}

impl Default for ConditionSettings {
    fn default() -> Self {
        Self {
            support_level: ConditionSupport::Off,
            live_keys_max: 16_000_000,
            expiry_start: None,
            has_log_version_5: false,
        }
    }
}

impl ConditionSettings {
    /// The names by which an operator changes these settings.
    pub const SETTING_NAMES: [&str; 4] = [
        "conditions",
        "conditions.keys.max",
        "expiry",
        LOG_VERSION_SETTING,
    ];

    /// Changes one setting, like [`CleanupPolicy::set`](crate::CleanupPolicy::set).
    pub fn set(&mut self, name: &str, value: Option<&str>) -> Result<(), PolicyError> {
        let value = value.map(str::trim);
        let [conditions, keys_max, expiry, log_version] = Self::SETTING_NAMES;
        if name.trim() == conditions {
            let text = value.unwrap_or("off");
            let known = SUPPORT_LEVEL_NAMES
                .iter()
                .find(|(_, known)| known.eq_ignore_ascii_case(text));
            let invalid = || PolicyError::InvalidValue {
                name: conditions,
                value: text.to_owned(),
                allowed: "on, end or off",
            };
            self.support_level = known.ok_or_else(invalid)?.0;
        } else if name.trim() == keys_max {
            self.live_keys_max =
                parse_numeric_setting(keys_max, value, 0, Self::default().live_keys_max)?;
        } else if name.trim() == expiry {
            self.expiry_start = match value.unwrap_or("off") {
                text if text.eq_ignore_ascii_case("on") => self.expiry_start.or(Some(Offset(0))),
                text if text.eq_ignore_ascii_case("off") => None,
                text => {
                    return Err(PolicyError::InvalidValue {
                        name: expiry,
                        value: text.to_owned(),
                        allowed: "on or off",
                    });
                }
            };
        } else if name.trim() == log_version {
            if value != Some("5") {
                return Err(PolicyError::InvalidValue {
                    name: log_version,
                    value: value.unwrap_or_default().to_owned(),
                    allowed: "5",
                });
            }
            self.has_log_version_5 = true;
        } else if name == EXPIRY_START_SETTING {
            let start = parse_numeric_setting(EXPIRY_START_SETTING, value, 0, 0)?;
            self.expiry_start = Some(Offset(start));
        } else {
            return Err(PolicyError::UnknownSetting {
                name: name.to_owned(),
            });
        }
        Ok(())
    }

    /// Returns the most memory that the keys with a TTL may take on each node: 64 bytes for each
    /// key that `conditions.keys.max` allows, but at least 1 MiB.
    #[must_use]
    pub fn expiring_memory_bytes_max(self) -> u64 {
        let keys_max = self.live_keys_max.unsigned_abs();
        keys_max.saturating_mul(64).max(1 << 20)
    }

    /// Returns the log version that a record with these settings needs.
    #[must_use]
    pub fn required_log_version(self) -> u8 {
        match self.expiry_start {
            _ if self.has_log_version_5 => LOG_VERSION_SAVED_AGES,
            Some(_) => LOG_VERSION_EXPIRY,
            None => LOG_VERSION_CONDITIONAL_APPENDS,
        }
    }

    /// Returns the settings and their values. The start of expiry and the log version come last,
    /// if they are set.
    #[must_use]
    pub fn to_name_value_pairs(&self) -> Vec<(&'static str, String)> {
        let [conditions, keys_max, expiry, log_version] = Self::SETTING_NAMES;
        let expiry_value = self.expiry_start.map_or("off", |_| "on");
        let mut pairs = vec![
            (
                conditions,
                SUPPORT_LEVEL_NAMES[self.support_level as usize]
                    .1
                    .to_owned(),
            ),
            (keys_max, self.live_keys_max.to_string()),
            (expiry, expiry_value.to_owned()),
        ];
        pairs.extend(
            self.expiry_start
                .map(|start| (EXPIRY_START_SETTING, start.0.to_string())),
        );
        pairs.extend(
            self.has_log_version_5
                .then(|| (log_version, "5".to_owned())),
        );
        pairs
    }

    /// Builds the control batch for these settings, with no offset assigned yet.
    #[must_use]
    pub fn to_control_batch(&self, time_ms: i64) -> Vec<u8> {
        let mut value = vec![0, 0];
        self.encode_into(&mut value);
        control_batch(
            (Offset(0), Epoch(0)),
            time_ms,
            CONDITION_SETTINGS_RECORD_TYPE,
            &value,
        )
    }

    /// Decodes a batch built by [`Self::to_control_batch`]. Returns `None` for any other batch.
    #[must_use]
    pub fn from_control_batch(batch: &[u8]) -> Option<Self> {
        Self::decode_from(
            &mut first_control_record_value(batch, CONDITION_SETTINGS_RECORD_TYPE)?
                .strip_prefix(&[0, 0])?,
        )
    }

    /// Appends the encoded settings to `out`.
    pub fn encode_into(&self, out: &mut Vec<u8>) {
        let expiry_flag = self.expiry_start.map_or(0, |_| EXPIRY_FLAG);
        let version_flag = u8::from(self.has_log_version_5) * LOG_VERSION_5_FLAG;
        out.put_u8(self.support_level as u8 | expiry_flag | version_flag);
        out.put_i64(self.live_keys_max);
        if let Some(start) = self.expiry_start {
            out.put_i64(start.0);
        }
    }

    /// Decodes the settings from the front of `rest`. Returns `None` if they are malformed.
    pub fn decode_from(rest: &mut &[u8]) -> Option<Self> {
        let first = rest.try_get_u8().ok()?;
        let support_level = SUPPORT_LEVEL_NAMES
            .get(usize::from(first & !(EXPIRY_FLAG | LOG_VERSION_5_FLAG)))?
            .0;
        Some(Self {
            support_level,
            has_log_version_5: first & LOG_VERSION_5_FLAG != 0,
            live_keys_max: rest.try_get_i64().ok()?,
            expiry_start: match first & EXPIRY_FLAG {
                0 => None,
                _ => Some(Offset(rest.try_get_i64().ok()?)),
            },
        })
    }
}
