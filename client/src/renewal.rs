//! The results of renewing keys with a TTL, and the division of many keys into requests.

use quorate_wire::renewal::{RENEWED_KEYS_MAX, RenewalRefusal, RenewedKey};

/// The size limit of a request's keys, which fits the lowest `quorate.frame.max.bytes`.
const REQUEST_BYTES_MAX: usize = 60 << 10;

/// An upper bound of the bytes that a request needs for a key's offset and length.
const KEY_OVERHEAD_BYTES: usize = 12;

/// The result of [`Client::renew`](crate::Client::renew) for one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[must_use]
pub enum Renewal {
    /// The key lives for at least its TTL, counted from the beginning of the call.
    Renewed,
    /// The offset is not that of the key's newest record. The key was written again or deleted,
    /// perhaps because it had expired.
    Replaced,
    /// The key has reached its TTL, and the leader is about to delete it.
    Expired,
    /// The record at the offset has no TTL, so the key does not expire.
    NoTtl,
}

impl Renewal {
    /// Returns whether the key was renewed.
    #[must_use]
    pub fn is_renewed(self) -> bool {
        self == Self::Renewed
    }

    pub(crate) fn from_refusal(refusal: RenewalRefusal) -> Self {
        match refusal {
            RenewalRefusal::Replaced => Self::Replaced,
            RenewalRefusal::Expired => Self::Expired,
            RenewalRefusal::NoTtl => Self::NoTtl,
        }
    }
}

/// Divides `keys` among requests. Each request but the last has an even number, because the two
/// keys of a registration must be renewed at the same moment.
pub(crate) fn split_into_requests(mut keys: &[RenewedKey]) -> Vec<Vec<RenewedKey>> {
    let mut requests = Vec::new();
    while !keys.is_empty() {
        let mut bytes = 0;
        let fits = |one: &&RenewedKey| {
            bytes += one.key.len() + KEY_OVERHEAD_BYTES;
            bytes <= REQUEST_BYTES_MAX
        };
        let mut count = keys.iter().take(RENEWED_KEYS_MAX).take_while(fits).count();
        if count < keys.len() {
            count = (count - count % 2).max(1);
        }
        requests.push(keys[..count].to_vec());
        keys = &keys[count..];
    }
    requests
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Offset;

    #[test]
    fn requests_respect_both_limits_and_keep_pairs_together() {
        let sizes = |count, key_bytes| {
            let key = RenewedKey {
                key: vec![0; key_bytes].into(),
                offset: Offset(1),
            };
            Vec::from_iter(split_into_requests(&vec![key; count]).iter().map(Vec::len))
        };
        assert_eq!(sizes(0, 1), [0; 0]);
        assert_eq!(sizes(4099, 1), [4096, 3]);
        assert_eq!(sizes(7, 20_000), [2, 2, 3]);
        assert_eq!(sizes(2, 32 << 10), [1, 1]);
    }
}
