//! Which conditions a log serves, as a control record of type 10002. It needs log version 2.
//!
//! | bytes | field of the value |
//! |---|---|
//! | 2 | version, 0 |
//! | 1 | `conditions`: 0 off, 1 end, 2 on |
//! | 8 | `conditions.keys.max` |

use crate::control::{control_batch, first_control_record_value};
use crate::policy::{PolicyError, parse_numeric_setting};
use bytes::{Buf, BufMut};
use quorate_raft::{Epoch, Offset};

const CONDITION_SETTINGS_RECORD_TYPE: i16 = 10_002;

/// The level of support for conditional appends, as chosen by the `conditions` setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
pub enum ConditionSupport {
    Off,
    /// Only conditions that need no key index are supported.
    End,
    On,
}

const SUPPORT_LEVEL_NAMES: [(ConditionSupport, &str); 3] = [
    (ConditionSupport::Off, "off"),
    (ConditionSupport::End, "end"),
    (ConditionSupport::On, "on"),
];

/// A log's settings for conditional appends and reads by key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct ConditionSettings {
    pub support_level: ConditionSupport,
    /// The maximum number of live (not deleted) keys in the log.
    pub live_keys_max: i64,
}

impl Default for ConditionSettings {
    fn default() -> Self {
        Self {
            support_level: ConditionSupport::Off,
            live_keys_max: 16_000_000,
        }
    }
}

impl ConditionSettings {
    pub const SETTING_NAMES: [&str; 2] = ["conditions", "conditions.keys.max"];

    /// Changes one setting, like [`CleanupPolicy::set`](crate::CleanupPolicy::set).
    pub fn set(&mut self, name: &str, value: Option<&str>) -> Result<(), PolicyError> {
        let value = value.map(str::trim);
        let [conditions, keys_max] = Self::SETTING_NAMES;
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
        } else {
            return Err(PolicyError::UnknownSetting {
                name: name.to_owned(),
            });
        }
        Ok(())
    }

    /// Returns the settings and their values.
    #[must_use]
    pub fn to_name_value_pairs(&self) -> [(&'static str, String); 2] {
        let [conditions, keys_max] = Self::SETTING_NAMES;
        [
            (
                conditions,
                SUPPORT_LEVEL_NAMES[self.support_level as usize]
                    .1
                    .to_owned(),
            ),
            (keys_max, self.live_keys_max.to_string()),
        ]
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

    pub fn encode_into(&self, out: &mut Vec<u8>) {
        out.put_u8(self.support_level as u8);
        out.put_i64(self.live_keys_max);
    }

    pub fn decode_from(rest: &mut &[u8]) -> Option<Self> {
        let support_level = SUPPORT_LEVEL_NAMES
            .get(usize::from(rest.try_get_u8().ok()?))?
            .0;
        Some(Self {
            support_level,
            live_keys_max: rest.try_get_i64().ok()?,
        })
    }
}
