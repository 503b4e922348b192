//! The members of a consumer group, as a control record of type 10001. Each has a batch of its
//! own. Releases that do not know the type replicate it unchanged.
//!
//! | bytes | field of the value |
//! |---|---|
//! | 2 | version, 0 |
//! | 2, n | name of the group, UTF-8 |
//! | 4, n | the members, as the replica's `group/stored.rs` writes them. Empty: there are none |
//!
//! The record is written when a rebalance ends and when the group becomes empty. Members receive
//! their assignments only after it is committed. A LeaderChange record without the tagged field
//! 10000 discards the members, because the groups start over under such a leader.

use crate::control::{control_batch, first_control_record_value};
use crate::group_offset::{decode_string, encode_string};
use bytes::{Buf, BufMut};
use quorate_types::{Epoch, Offset};

const GROUP_MEMBERS_RECORD_TYPE: i16 = 10_001;

/// Builds the control batch that stores a group's members, with no offset assigned yet.
///
/// # Panics
/// Panics if the name exceeds 65,535 bytes or `members` reaches 4 GiB.
#[must_use]
pub fn group_members_batch(group: &str, members: &[u8], time_ms: i64) -> Vec<u8> {
    let mut value = vec![0, 0];
    encode_group_members(&mut value, group, members);
    control_batch(
        (Offset(0), Epoch(0)),
        time_ms,
        GROUP_MEMBERS_RECORD_TYPE,
        &value,
    )
}

/// Returns the group name and members if `batch` was built by [`group_members_batch`].
pub fn decode_group_members_batch(batch: &[u8]) -> Option<(String, &[u8])> {
    decode_group_members(
        &mut first_control_record_value(batch, GROUP_MEMBERS_RECORD_TYPE)?.strip_prefix(&[0, 0])?,
    )
}

/// Appends the name of a group and its encoded members to `out`.
pub fn encode_group_members(out: &mut Vec<u8>, group: &str, members: &[u8]) {
    encode_string(out, group);
    out.put_u32(u32::try_from(members.len()).expect("the coordinator limits members"));
    out.put_slice(members);
}

/// Decodes a group's name and its encoded members from the front of `rest`.
pub fn decode_group_members<'a>(rest: &mut &'a [u8]) -> Option<(String, &'a [u8])> {
    let group = decode_string(rest)?;
    let length = usize::try_from(rest.try_get_u32().ok()?).ok()?;
    Some((group, rest.split_off(..length)?))
}
