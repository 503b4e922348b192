//! Kafka's variable-length integers: 7 bits per byte, low bits first, the high bit says that more
//! follow. Signed ones are zigzag: 0, -1, 1, -2, ... become 0, 1, 2, 3, ...

/// Reads an unsigned varint and advances `bytes`. Returns `None` if the varint is truncated or
/// exceeds 64 bits.
#[inline(always)]
pub(crate) fn read_unsigned(bytes: &mut &[u8]) -> Option<u64> {
    // Nearly every number in a record has one byte, and most lengths have at most two.
    let (value, rest) = match *bytes {
        [only @ ..0x80, rest @ ..] => (u64::from(*only), rest),
        [low, high @ ..0x80, rest @ ..] => (u64::from(low & 0x7f) | u64::from(*high) << 7, rest),
        all => {
            let (value, length) = read_multibyte_unsigned(all)?;
            (value, &all[length..])
        }
    };
    *bytes = rest;
    Some(value)
}

/// Returns the varint at the start of `bytes` and its length. Taking the caller's slice by
/// reference would keep that slice out of registers for short varints too.
#[inline(never)]
fn read_multibyte_unsigned(bytes: &[u8]) -> Option<(u64, usize)> {
    let mut value = 0_u64;
    for (index, &byte) in bytes.iter().enumerate().take(10) {
        let bits = u64::from(byte & 0x7f);
        if index == 9 && bits > 1 {
            return None;
        }
        value |= bits << (7 * index);
        if byte & 0x80 == 0 {
            return Some((value, index + 1));
        }
    }
    None
}

/// Reads a zigzag-encoded varint of up to 64 bits and advances `bytes`.
#[inline(always)]
pub(crate) fn read_zigzag_i64(bytes: &mut &[u8]) -> Option<i64> {
    let raw = read_unsigned(bytes)?;
    Some((raw >> 1).cast_signed() ^ -(raw & 1).cast_signed())
}

/// Reads a zigzag-encoded varint of up to 32 bits and advances `bytes`.
pub(crate) fn read_zigzag_i32(bytes: &mut &[u8]) -> Option<i32> {
    let mut rest = *bytes;
    let value = i32::try_from(read_zigzag_i64(&mut rest)?).ok()?;
    *bytes = rest;
    Some(value)
}

/// Appends an unsigned number.
pub(crate) fn put_unsigned(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push((value & 0x7f) as u8 | 0x80);
        value >>= 7;
    }
    out.push((value & 0x7f) as u8);
}

/// Appends a zigzag number.
pub(crate) fn put_signed(out: &mut Vec<u8>, value: i64) {
    put_unsigned(out, zigzag(value));
}

/// Returns the number of bytes that [`put_signed`] appends.
pub(crate) fn signed_encoded_len(value: i64) -> usize {
    (zigzag(value) | 1).ilog2() as usize / 7 + 1
}

fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

/// Reads a byte string after its length, which is -1 for null. Fails with `fault`.
pub(crate) fn read_nullable_bytes<'a>(
    bytes: &mut &'a [u8],
    fault: &'static str,
) -> Result<Option<&'a [u8]>, &'static str> {
    let length = read_zigzag_i32(bytes).ok_or(fault)?;
    if length == -1 {
        return Ok(None);
    }
    let length = usize::try_from(length).map_err(|_| fault)?;
    let (taken, rest) = bytes.split_at_checked(length).ok_or(fault)?;
    *bytes = rest;
    Ok(Some(taken))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zigzag_varints_match_kafka_and_round_trip() {
        let cases: [(i64, &[u8]); 7] = [
            (0, &[0]),
            (-1, &[1]),
            (1, &[2]),
            (29, &[0x3a]),
            (64, &[0x80, 0x01]),
            (i64::from(i32::MAX), &[0xfe, 0xff, 0xff, 0xff, 0x0f]),
            (
                i64::MIN,
                &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
            ),
        ];
        for (value, bytes) in cases {
            let mut out = Vec::new();
            put_signed(&mut out, value);
            assert_eq!(out, bytes, "{value}");
            let mut rest = bytes;
            assert_eq!(read_zigzag_i64(&mut rest), Some(value));
            assert!(rest.is_empty());
        }
    }

    #[test]
    fn truncated_or_overlong_varints_are_refused_without_consuming_input() {
        for bytes in [&[][..], &[0x80][..], &[0xff; 11][..], &[0xff; 10][..]] {
            let mut rest = bytes;
            assert_eq!(read_unsigned(&mut rest), None);
            assert_eq!(rest.len(), bytes.len());
        }
        let mut too_large: &[u8] = &[0xff, 0xff, 0xff, 0xff, 0x1f];
        assert_eq!(read_zigzag_i32(&mut too_large), None);
        assert_eq!(too_large.len(), 5);
    }
}
