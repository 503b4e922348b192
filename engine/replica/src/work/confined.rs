//! Checks the records of a user who may write only some keys, and extracts a value for a user who
//! may not see the rest of its batch.

use bytes::Bytes;
use quorate_format::{
    BatchError, BatchHeader, Condition, Decompressor, KeyedRecord, keyed_records,
};
use quorate_raft::Offset;
use quorate_wire::key_rights::KeyRights;

const KEY_DENIED_MESSAGE: &str = "the user may not write its key. Check `quorate acl list`";
const NO_KEY_MESSAGE: &str =
    "it has no key, and the user may write only keys with certain prefixes";
const CONDITION_DENIED_MESSAGE: &str =
    "the user may not read the key in its quorate.if.other header. Check `quorate acl list`";

/// Returns whether `fault` is that of a record which exceeds the rights of its sender.
pub(crate) fn is_denial(fault: &str) -> bool {
    [KEY_DENIED_MESSAGE, NO_KEY_MESSAGE, CONDITION_DENIED_MESSAGE].contains(&fault)
}

/// Returns the error for the first record of `batch` that exceeds `rights`, or that is unreadable.
pub(crate) fn find_denied_record(
    batch: &[u8],
    rights: &KeyRights,
    decompressor: &mut Decompressor,
) -> Option<BatchError> {
    let mut check = || {
        let header = BatchHeader::parse(batch)?;
        let plain = decompressor.uncompressed_record_bytes(&header, batch, u64::MAX)?;
        for (index, record) in (0..).zip(keyed_records(&header, plain)) {
            check_record(record?, rights).map_err(|fault| BatchError::Record { index, fault })?;
        }
        Ok(())
    };
    check().err()
}

fn check_record(record: KeyedRecord<'_>, rights: &KeyRights) -> Result<(), &'static str> {
    if !rights.writable.contains(record.key.ok_or(NO_KEY_MESSAGE)?) {
        return Err(KEY_DENIED_MESSAGE);
    }
    // A condition shows whether a key exists, and its offset. So does a write with a condition.
    let is_visible = |key| rights.readable.contains(key) || rights.writable.contains(key);
    for (name, value) in record.headers() {
        if let Some(Ok(Condition::Other(false, _))) = Condition::parse(name, value, is_visible) {
            return Err(CONDITION_DENIED_MESSAGE);
        }
    }
    Ok(())
}

/// Returns a copy of the value of the record at `offset` in `batch`.
pub(crate) fn value_at_offset(
    batch: &[u8],
    offset: Offset,
    decompressor: &mut Decompressor,
) -> Option<Bytes> {
    let header = BatchHeader::parse(batch).ok()?;
    let plain = decompressor.uncompressed_record_bytes(&header, batch, u64::MAX);
    let mut records = keyed_records(&header, plain.ok()?).map_while(Result::ok);
    let record = records.find(|record| record.offset == offset)?;
    record.value().map(Bytes::copy_from_slice)
}
