//! The two parts of the state that is derived from the log. Release 0.2.0 reads only the first.
//!
//! A snapshot has a tag for each part. A file has both in one envelope, which that release ignores:
//!
//! ```text
//! uint32 CRC-32C of the rest
//! int16  version, 1
//! uint32 length of the second part
//! the second part, then the first one. That begins with a checksum and the version 0
//! ```

use crate::condition_settings::{EXPIRY_FLAG, LOG_VERSION_5_FLAG};
use crate::crc::crc32c;
use bytes::{Buf, BufMut};

const VERSION: i16 = 1;

/// The tag byte that precedes the conditional-append settings in the serialized form of the state
/// derived from the log.
pub const CONDITIONS_SECTION_TAG: u8 = 255;

/// The tag byte that precedes the users and ACL rules in the serialized form of the state derived
/// from the log.
pub const ACCESS_TABLES_SECTION_TAG: u8 = 253;

/// Wraps the serialized state derived from the log in a checksummed envelope. `first` is the part
/// that release 0.2.0 understands, and `second` holds later additions.
pub fn join_derived_state_sections(first: &[u8], second: &[u8]) -> Vec<u8> {
    let mut content = vec![0; 4];
    content.put_i16(VERSION);
    content.put_u32(u32::try_from(second.len()).expect("the second part is bounded"));
    content.put_slice(second);
    content.put_slice(first);
    let sum = crc32c(&content[4..]);
    content[..4].copy_from_slice(&sum.to_be_bytes());
    content
}

/// Splits the output of [`join_derived_state_sections`] into its two parts. If `content` is not a
/// valid envelope, returns all of it as the first part, which carries its own checksum.
pub fn split_derived_state_sections(content: &[u8]) -> (&[u8], Option<&[u8]>) {
    let split = || {
        let mut rest = content;
        let sum = rest.try_get_u32().ok()?;
        if rest.try_get_i16().ok()? != VERSION || sum != crc32c(&content[4..]) {
            return None;
        }
        let length = usize::try_from(rest.try_get_u32().ok()?).ok()?;
        let (second, first) = rest.split_at_checked(length)?;
        Some((first, Some(second)))
    };
    split().unwrap_or((content, None))
}

/// Returns how many log versions after version 1 a reader needs for the second part of a state.
pub(crate) fn log_versions_needed_for(mut second: &[u8]) -> usize {
    let mut count = 0;
    if let Some(mut tables) = second.strip_prefix(&[ACCESS_TABLES_SECTION_TAG]) {
        let length = tables.try_get_u32().unwrap_or_default();
        second = tables.get(length as usize..).unwrap_or_default();
        count = 2;
    }
    match second {
        [CONDITIONS_SECTION_TAG, first, ..] if first & LOG_VERSION_5_FLAG != 0 => 4,
        [CONDITIONS_SECTION_TAG, first, ..] if first & EXPIRY_FLAG != 0 => 3,
        [CONDITIONS_SECTION_TAG, ..] => count.max(1),
        _ => count,
    }
}
