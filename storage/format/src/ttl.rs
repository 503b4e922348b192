//! The time to live (TTL) of a key: a record header that holds milliseconds as decimal text.
//!
//! `docs/expiry.md` says when such a key is deleted.

use crate::conditions::parse_decimal;
use std::ops::RangeInclusive;

/// The name of the record header that gives a key a TTL.
pub const TTL_HEADER: &str = "quorate.ttl.ms";

/// The valid TTLs, from 100 ms to 30 days.
pub const TTL_RANGE_MS: RangeInclusive<u32> = 100..=30 * 86_400_000;

/// The longest key that can have a TTL.
const EXPIRING_KEY_BYTES_MAX: usize = 32 << 10;

/// The reason why a TTL or a renewal is refused before the switch.
pub const EXPIRY_OFF_MESSAGE: &str = "expiry is switched off, so keys cannot have a TTL. Upgrade \
    all nodes to release 0.8.0 or later, and run: quorate quorum policy --set expiry=on";

/// Parses the value of a [`TTL_HEADER`].
///
/// # Errors
/// Returns the reason why the value is not a valid TTL.
pub fn parse_ttl(value: &[u8]) -> Result<u32, &'static str> {
    if value.is_empty() || !value.iter().all(u8::is_ascii_digit) {
        return Err("quorate.ttl.ms needs milliseconds in decimal text, such as 10000");
    }
    parse_decimal(value)
        .filter(|ms| TTL_RANGE_MS.contains(ms))
        .ok_or("quorate.ttl.ms must be between 100 and 2592000000, which is 30 days")
}

/// Returns the TTL in the `headers` of a record with `key`, or the reason why it is invalid.
#[inline]
pub(crate) fn find_ttl<'a>(
    key: Option<&[u8]>,
    headers: impl Iterator<Item = (&'a [u8], &'a [u8])>,
) -> Result<Option<u32>, &'static str> {
    let mut ttls = headers.filter(|(name, _)| *name == TTL_HEADER.as_bytes());
    let Some((_, value)) = ttls.next() else {
        return Ok(None);
    };
    match key {
        None => Err("it has a TTL, but no key"),
        Some(key) if key.len() > EXPIRING_KEY_BYTES_MAX => {
            Err("it has a TTL, and its key is longer than 32 KiB")
        }
        Some(_) if ttls.next().is_some() => Err("it has two quorate.ttl.ms headers"),
        Some(_) => parse_ttl(value).map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ttl_is_decimal_text_within_its_range() {
        assert_eq!(parse_ttl(b"100"), Ok(100));
        assert_eq!(parse_ttl(b"2592000000"), Ok(2_592_000_000));
        let binary = 10_000_u64.to_be_bytes();
        for text in [&b""[..], b"10s", b"-100", b"+100", b" 100", b"1e4", &binary] {
            assert!(parse_ttl(text).unwrap_err().contains("decimal text"));
        }
        for text in ["0", "99", "2592000001", "99999999999999999999"] {
            assert!(parse_ttl(text.as_bytes()).unwrap_err().contains("between"));
        }
    }
}
