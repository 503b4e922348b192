//! Users and access rules, as control records of type 10008. They need log version 3.
//!
//! A record has edits of four tables. `quorate-security` gives the rows their meaning. The value is
//! two bytes for its version, 0, and then the edits:
//!
//! | bytes | field of an edit |
//! |---|---|
//! | 1 | 0: empty all tables, and no field follows. 1: put. 2: delete |
//! | 1 | table |
//! | 2 and more | length and bytes of the row's name |
//! | 2 and more | the same for the key in that row |
//! | 2 and more | the same for the value, only in a put |
//!
//! An import from files takes several records, and the tables take effect only with the last one.
//! In a snapshot, the first batch holds all the tables, so it can be as large as 64 MiB.

use crate::batch::BatchHeader;
use crate::control::{control_batch, first_control_record_value, no_op_batch_at_offset};
use bytes::{Buf, BufMut, Bytes};
use quorate_types::{Epoch, Offset};

const ACCESS_RECORD_TYPE: i16 = 10_008;

const CLEAR_EDIT_TAG: u8 = 0;
const PUT_EDIT_TAG: u8 = 1;
const DELETE_EDIT_TAG: u8 = 2;

/// The identifier of an access control table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessControlTable {
    /// The credentials of the users.
    Users,
    /// The ACL rules.
    Rules,
    /// The number of rules for each kind of resource.
    Resources,
    /// Metadata about the access control tables as a whole.
    Facts,
}

impl AccessControlTable {
    /// All tables.
    pub const ALL: [Self; 4] = [Self::Users, Self::Rules, Self::Resources, Self::Facts];
}

/// One edit of the access control tables.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum AccessControlEdit<'a> {
    /// Empties all tables.
    Clear,
    /// Sets a key in a row, or deletes it if `value` is `None`.
    Set {
        /// The table that has the row.
        table: AccessControlTable,
        /// The name of the row.
        row: &'a [u8],
        /// The key within the row.
        key: &'a [u8],
        /// The new value.
        value: Option<&'a [u8]>,
    },
}

impl<'a> AccessControlEdit<'a> {
    /// Appends the encoded edit to `out`.
    ///
    /// # Panics
    /// Panics if a field exceeds 65,535 bytes.
    pub fn encode_into(self, out: &mut Vec<u8>) {
        let Self::Set {
            table,
            row,
            key,
            value,
        } = self
        else {
            return out.put_u8(CLEAR_EDIT_TAG);
        };
        out.put_slice(&[value.map_or(DELETE_EDIT_TAG, |_| PUT_EDIT_TAG), table as u8]);
        for field in [row, key].into_iter().chain(value) {
            out.put_u16(u16::try_from(field.len()).expect("the leader has checked the length"));
            out.put_slice(field);
        }
    }

    /// Decodes an edit from the front of `rest`. Returns `None` if it is malformed.
    pub fn decode_from(rest: &mut &'a [u8]) -> Option<Self> {
        let kind = rest.try_get_u8().ok()?;
        if kind == CLEAR_EDIT_TAG {
            return Some(Self::Clear);
        }
        let table = *AccessControlTable::ALL.get(usize::from(rest.try_get_u8().ok()?))?;
        let mut field = || {
            let length = usize::from(rest.try_get_u16().ok()?);
            rest.split_off(..length)
        };
        Some(Self::Set {
            table,
            row: field()?,
            key: field()?,
            value: match kind {
                PUT_EDIT_TAG => Some(field()?),
                DELETE_EDIT_TAG => None,
                _ => return None,
            },
        })
    }
}

/// Builds a control batch of encoded access control edits, with no offset assigned yet.
#[must_use]
pub fn build_access_edits_batch(edits: &[u8], time_ms: i64) -> Vec<u8> {
    let value = [&[0, 0], edits].concat();
    control_batch((Offset(0), Epoch(0)), time_ms, ACCESS_RECORD_TYPE, &value)
}

/// Returns the encoded edits if `batch` was built by [`build_access_edits_batch`].
#[must_use]
pub fn access_edits_in_batch(batch: &[u8]) -> Option<&[u8]> {
    first_control_record_value(batch, ACCESS_RECORD_TYPE)?.strip_prefix(&[0, 0])
}

/// Redacts users and ACL rules by replacing their batches with no-op batches at the same offsets.
/// If the input ends with an incomplete control batch, that batch is dropped.
#[must_use]
pub fn redact_access_batches(batches: Bytes) -> Bytes {
    let mut shown = Vec::new();
    let mut copied = 0;
    let mut at = 0;
    while let Some(Ok(header)) = batches.get(at..).map(BatchHeader::parse) {
        let end = at + header.size;
        let batch = batches.get(at..end);
        if header.is_control()
            && batch
                .is_none_or(|batch| first_control_record_value(batch, ACCESS_RECORD_TYPE).is_some())
        {
            shown.extend_from_slice(&batches[copied..at]);
            if batch.is_some() {
                let place = (header.base_offset, header.epoch);
                shown.extend(no_op_batch_at_offset(place, header.max_timestamp));
            }
            copied = end.min(batches.len());
        }
        at = end;
    }
    if copied == 0 {
        return batches;
    }
    shown.extend_from_slice(&batches[copied..]);
    shown.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{batches, no_op_batch, stamp};

    #[test]
    fn redacted_access_record_keeps_its_offset_but_none_of_its_content() {
        let mut secret = build_access_edits_batch(b"secret", 7);
        stamp(&mut secret, Offset(5), Epoch(2));
        let other = no_op_batch(1);
        let all = [&other[..], &secret, &other, &secret[..secret.len() - 1]].concat();
        let shown = redact_access_batches(all.into());
        assert!(!shown.windows(5).any(|part| part == b"secre"));
        let places = batches(&shown).map(|found| found.unwrap().0.base_offset.0);
        assert_eq!(places.collect::<Vec<_>>(), [0, 5, 0]);
    }

    #[test]
    fn access_control_edit_round_trips_and_a_truncated_edit_is_refused() {
        for value in [None, Some(&b"value"[..])] {
            let edit = AccessControlEdit::Set {
                table: AccessControlTable::Rules,
                row: b"row",
                key: b"",
                value,
            };
            let mut bytes = Vec::new();
            edit.encode_into(&mut bytes);
            assert!(AccessControlEdit::decode_from(&mut &bytes[..]) == Some(edit));
            assert!(
                (0..bytes.len())
                    .all(|end| AccessControlEdit::decode_from(&mut &bytes[..end]).is_none())
            );
        }
    }
}
