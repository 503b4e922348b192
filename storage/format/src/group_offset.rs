//! The committed offset of a consumer group, as a control record of type 10000. Each has a batch
//! of its own. Releases that do not know the type replicate it unchanged.
//!
//! | bytes | field of the value |
//! |---|---|
//! | 2 | version, 0 |
//! | 2, n | name of the group, UTF-8 |
//! | 1 | 0: the offset is deleted, and nothing follows. 1: it is committed |
//! | 8, 4 | offset, and the epoch of the record before it |
//! | 8 | time of the commit, in ms since 1970 |
//! | 2, n | the consumer's own text, UTF-8 |
//!
//! Consumers see no control record at the very end of the log. Otherwise each commit would advance
//! the consumer's position, and so cause another commit.

use crate::control::{control_batch, first_control_record_value};
use bytes::{Buf, BufMut};
use quorate_types::{Epoch, Offset};

const GROUP_OFFSET_RECORD_TYPE: i16 = 10_000;

/// The position of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The next offset to read.
    pub offset: Offset,
    /// The leader epoch of the record before `offset`, or -1 if unknown.
    pub epoch: Epoch,
    /// The time of the commit, in ms since 1970.
    pub time_ms: i64,
    /// Opaque metadata supplied by the consumer.
    pub metadata: String,
}

/// Builds the control batch that commits a group's offset, or deletes it for `None`. No log offset
/// is assigned yet.
///
/// # Panics
/// Panics if the name or metadata exceeds 65,535 bytes.
#[must_use]
pub fn group_offset_batch(group: &str, offset: Option<&CommittedOffset>, time_ms: i64) -> Vec<u8> {
    let mut value = vec![0, 0];
    encode_group_offset(&mut value, group, offset);
    control_batch(
        (Offset(0), Epoch(0)),
        time_ms,
        GROUP_OFFSET_RECORD_TYPE,
        &value,
    )
}

/// Returns the group name and offset if `batch` was built by [`group_offset_batch`].
#[must_use]
pub fn group_offset_in(batch: &[u8]) -> Option<(String, Option<CommittedOffset>)> {
    decode_group_offset(
        &mut first_control_record_value(batch, GROUP_OFFSET_RECORD_TYPE)?.strip_prefix(&[0, 0])?,
    )
}

/// Appends the name of a group and its committed offset to `out`. `None` deletes the offset.
pub fn encode_group_offset(out: &mut Vec<u8>, group: &str, offset: Option<&CommittedOffset>) {
    encode_string(out, group);
    out.put_u8(offset.is_some().into());
    if let Some(committed) = offset {
        out.put_i64(committed.offset.0);
        out.put_i32(committed.epoch.0);
        out.put_i64(committed.time_ms);
        encode_string(out, &committed.metadata);
    }
}

/// Decodes a group's name and its committed offset from the front of `rest`.
pub fn decode_group_offset(rest: &mut &[u8]) -> Option<(String, Option<CommittedOffset>)> {
    let group = decode_string(rest)?;
    if rest.try_get_u8().ok()? == 0 {
        return Some((group, None));
    }
    let committed = CommittedOffset {
        offset: Offset(rest.try_get_i64().ok()?),
        epoch: Epoch(rest.try_get_i32().ok()?),
        time_ms: rest.try_get_i64().ok()?,
        metadata: decode_string(rest)?,
    };
    Some((group, Some(committed)))
}

pub(super) fn encode_string(out: &mut Vec<u8>, text: &str) {
    out.put_u16(u16::try_from(text.len()).expect("the coordinator limits texts"));
    out.put_slice(text.as_bytes());
}

pub(super) fn decode_string(rest: &mut &[u8]) -> Option<String> {
    let length = rest.try_get_u16().ok()?;
    let text = rest.split_off(..usize::from(length))?;
    str::from_utf8(text).ok().map(str::to_owned)
}
