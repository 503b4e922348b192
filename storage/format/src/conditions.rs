//! The conditions of an append: record headers whose names begin with `quorate.if.`.
//!
//! Numbers are decimal text, so that every Kafka client can write them. `docs/keys.md` says when
//! each condition holds.

use quorate_types::Offset;
use std::{fmt, str};

/// The name prefix of record headers that make an append conditional. Matching ignores case, so
/// that a header with the wrong case is rejected instead of silently ignored.
pub(crate) const CONDITION_HEADER_PREFIX: &[u8; 11] = b"quorate.if.";

/// The condition header names. The log stores indexes into this list, so its order is fixed.
pub(crate) const CONDITION_HEADER_NAMES: [&str; 5] = [
    IF_OFFSET_HEADER,
    IF_ABSENT_HEADER,
    IF_OTHER_KEY_HEADER,
    IF_END_HEADER,
    IF_PART_HEADER,
];
const IF_OFFSET_HEADER: &str = "quorate.if.offset";
const IF_ABSENT_HEADER: &str = "quorate.if.absent";
const IF_OTHER_KEY_HEADER: &str = "quorate.if.other";
const IF_END_HEADER: &str = "quorate.if.end";
const IF_PART_HEADER: &str = "quorate.if.part";

/// The header with which a producer without idempotence says that it finds out by itself whether a
/// refused write was stored by an earlier attempt. Its value does not matter.
pub const WRITER_CHECKS_HEADER: &str = "quorate.writer.checks";

/// A precondition for appending a record. `K` is the key type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Condition<K> {
    /// Requires that the latest record with the same key is at this offset and is not a tombstone.
    Offset(Offset),
    /// Requires that the record's key does not exist: it was never written, or was deleted.
    Absent,
    /// Requires that the latest record of the given key is at the given offset and is not a
    /// tombstone.
    Other(K, Offset),
    /// The log has reached this offset, and has no data record at or after it.
    End(Offset),
    /// The batch contains all `count` parts of a multi-record write, in order.
    Part {
        /// This record's part number, starting at 1.
        number: u32,
        /// The total number of parts.
        count: u32,
    },
}

impl<K> Condition<K> {
    /// Returns the name of the record header that encodes this condition.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Offset(_) => IF_OFFSET_HEADER,
            Self::Absent => IF_ABSENT_HEADER,
            Self::Other(..) => IF_OTHER_KEY_HEADER,
            Self::End(_) => IF_END_HEADER,
            Self::Part { .. } => IF_PART_HEADER,
        }
    }

    /// Returns the value of the record header that encodes this condition.
    #[must_use]
    pub fn value(&self) -> Vec<u8>
    where
        K: AsRef<[u8]>,
    {
        match self {
            Self::Offset(offset) | Self::End(offset) => offset.0.to_string().into_bytes(),
            Self::Absent => Vec::new(),
            Self::Other(key, offset) => {
                [format!("{}:", offset.0).as_bytes(), key.as_ref()].concat()
            }
            Self::Part { number, count } => format!("{number}/{count}").into_bytes(),
        }
    }

    /// Parses a record header as a condition. Returns `None` if its name lacks the `quorate.if.`
    /// prefix, and an error if the condition is malformed.
    pub fn parse<'a>(
        name: &[u8],
        value: &'a [u8],
        key: impl FnOnce(&'a [u8]) -> K,
    ) -> Option<Result<Self, &'static str>> {
        if !name
            .get(..CONDITION_HEADER_PREFIX.len())?
            .eq_ignore_ascii_case(CONDITION_HEADER_PREFIX)
        {
            return None;
        }
        let offset = |text| parse_decimal(text).map(Offset);
        Some(match str::from_utf8(name).unwrap_or_default() {
            IF_OFFSET_HEADER => offset(value)
                .map(Self::Offset)
                .ok_or("quorate.if.offset needs an offset in decimal text, such as 17"),
            IF_END_HEADER => offset(value)
                .map(Self::End)
                .ok_or("quorate.if.end needs an offset in decimal text, such as 17"),
            IF_ABSENT_HEADER => matches!(value, b"" | b"1" | b"true")
                .then_some(Self::Absent)
                .ok_or("quorate.if.absent needs an empty value"),
            IF_OTHER_KEY_HEADER => split_at_separator(value, b':')
                .and_then(|(at, other)| Some(Self::Other(key(other), offset(at)?)))
                .ok_or("quorate.if.other needs an offset and a key, such as 17:leader"),
            IF_PART_HEADER => split_at_separator(value, b'/')
                .and_then(|(number, count)| parse_decimal(number).zip(parse_decimal(count)))
                .filter(|(number, count)| (1..=*count).contains(number))
                .map(|(number, count)| Self::Part { number, count })
                .ok_or(
                    "quorate.if.part needs a part number, starting at 1, and the number of parts, \
                     such as 1/2",
                ),
            _ => Err(
                "it has an unknown quorate.if. header. Use quorate.if.offset, .absent, .other, \
                 .end or .part, in lowercase",
            ),
        })
    }
}

fn split_at_separator(value: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    let at = value.iter().position(|byte| *byte == separator)?;
    Some((&value[..at], &value[at + 1..]))
}

pub(crate) fn parse_decimal<T: str::FromStr>(text: &[u8]) -> Option<T> {
    text.first().filter(|first| first.is_ascii_digit())?;
    str::from_utf8(text).ok()?.parse().ok()
}

/// The first condition in a batch that failed. Its `Display` output is the error message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailedCondition {
    /// The zero-based index of the record in its batch.
    pub record: u32,
    /// The name of the header.
    pub name: &'static str,
    /// The offset found when the condition was evaluated: that of the key's latest record, or for
    /// [`Condition::End`] the end of the log's data records. `None` if the key is absent or a
    /// [`Condition::Part`] failed.
    pub actual: Option<Offset>,
}

impl FailedCondition {
    /// Describes the condition `name` of a batch's record, and the offset that was found instead.
    #[must_use]
    pub fn new(record: u32, name: &'static str, actual: Option<Offset>) -> Self {
        Self {
            record,
            name,
            actual,
        }
    }

    /// Parses a failed condition from its error message.
    #[must_use]
    pub fn from_message(message: &str) -> Option<Self> {
        let (record, rest) = message.strip_prefix("record ")?.split_once(" fails ")?;
        let (name, reason) = rest.split_once(": ")?;
        let actual = match reason.strip_prefix("the actual offset is ") {
            Some(offset) => Some(Offset(offset.parse().ok()?)),
            None => None,
        };
        let name = CONDITION_HEADER_NAMES
            .into_iter()
            .find(|known| *known == name)?;
        Some(Self::new(record.parse().ok()?, name, actual))
    }
}

impl fmt::Display for FailedCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "record {} fails {}: ", self.record, self.name)?;
        match (self.actual, self.name) {
            (Some(actual), _) => write!(f, "the actual offset is {}", actual.0),
            (None, IF_PART_HEADER) => {
                f.write_str("the batch lacks a part. Send all parts in one batch")
            }
            (None, IF_ABSENT_HEADER) => f.write_str("an earlier record of the batch sets the key"),
            (None, _) => f.write_str("the key is absent"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_and_their_failures_round_trip_through_text() {
        let at = Offset(17);
        for condition in [
            Condition::Offset(at),
            Condition::Absent,
            Condition::Other(&b"a:\xff"[..], at),
            Condition::End(Offset(i64::MAX)),
            Condition::Part {
                number: 2,
                count: 2,
            },
        ] {
            let name = condition.name();
            let value = condition.value();
            assert_eq!(
                Condition::parse(name.as_bytes(), &value, |key| key),
                Some(Ok(condition))
            );
            for actual in [None, Some(at)] {
                let failed = FailedCondition::new(3, name, actual);
                assert_eq!(
                    FailedCondition::from_message(&failed.to_string()),
                    Some(failed)
                );
            }
        }
    }

    #[test]
    fn malformed_condition_header_is_an_error_and_other_headers_are_ignored() {
        let parse =
            |name: &str, value: &str| Condition::parse(name.as_bytes(), value.as_bytes(), drop);
        for (name, values) in [
            (
                IF_OFFSET_HEADER,
                &["", "-1", "+1", "1 ", "0x1", "9223372036854775808"][..],
            ),
            (IF_ABSENT_HEADER, &["false", "0"]),
            (IF_OTHER_KEY_HEADER, &["17", ":key", "key:17"]),
            (IF_PART_HEADER, &["0/1", "2/1", "1", "1/"]),
            ("quorate.if.", &[""]),
            ("quorate.if.ofset", &["1"]),
            ("Quorate.If.Offset", &["1"]),
        ] {
            for value in values {
                assert!(matches!(parse(name, value), Some(Err(_))), "{name}={value}");
            }
        }
        assert_eq!(parse("quorate.iffy", "1"), None);
    }
}
