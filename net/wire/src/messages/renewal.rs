//! Renewals of keys with a TTL. Not part of Kafka's protocol.
//!
//! The released enums of APIs cannot gain a variant, so a renewal travels in a Produce request,
//! which needs the same permission. Its `acks` is [`RENEWAL_ACKS`], which older releases refuse.
//! In place of a batch, its only partition has these big-endian fields:
//!
//! ```text
//! uint16 the linger in milliseconds
//! up to the end, of each key: int64 offset, uint32 length, the key
//! ```
//!
//! The response's `record_errors` list the keys that were not renewed.

use super::produce::{ProducePartition, ProduceRequest, ProduceTopic};
use crate::Uuid;
use bytes::{Buf, BufMut, Bytes};
use quorate_types::Offset;

/// The value of `acks` that makes a Produce request a renewal.
pub const RENEWAL_ACKS: i16 = 16_000;

/// The most keys in one request.
pub const RENEWED_KEYS_MAX: usize = 4_096;

/// The longest linger that a leader grants.
pub const RENEWAL_LINGER_MS_MAX: u16 = 1_000;

/// A key, and the offset of the value that is to be kept alive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenewedKey {
    pub key: Bytes,
    pub offset: Offset,
}

/// A request to restart the TTL of some keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RenewalRequest {
    /// For how long the leader may delay the confirmation of its leadership, to share it with other
    /// renewals. The keys are renewed at once, and only the response waits.
    pub linger_ms: u16,
    pub keys: Vec<RenewedKey>,
}

impl RenewalRequest {
    #[must_use]
    pub fn to_produce_request(&self, topic: &str, topic_id: Uuid) -> ProduceRequest {
        let mut payload = self.linger_ms.to_be_bytes().to_vec();
        for RenewedKey { key, offset } in &self.keys {
            payload.put_i64(offset.0);
            payload.put_u32(u32::try_from(key.len()).unwrap_or(u32::MAX));
            payload.put_slice(key);
        }
        let partition = ProducePartition {
            index: 0,
            records: Some(payload.into()),
        };
        let topic = ProduceTopic {
            name: topic.into(),
            topic_id,
            partition_data: [partition].into(),
        };
        ProduceRequest {
            acks: RENEWAL_ACKS,
            topic_data: [topic].into(),
            ..Default::default()
        }
    }

    /// Decodes the `records` of a renewal. Returns `None` if they are malformed, or have more than
    /// [`RENEWED_KEYS_MAX`] keys.
    #[must_use]
    pub fn decode(mut payload: Bytes) -> Option<Self> {
        let linger_ms = payload.try_get_u16().ok()?;
        let mut keys = Vec::new();
        while !payload.is_empty() {
            let offset = Offset(payload.try_get_i64().ok()?);
            let length = usize::try_from(payload.try_get_u32().ok()?).ok()?;
            if length > payload.len() || keys.len() == RENEWED_KEYS_MAX {
                return None;
            }
            let key = payload.split_to(length);
            keys.push(RenewedKey { key, offset });
        }
        Some(Self { linger_ms, keys })
    }
}

impl ProduceRequest {
    /// Returns whether the request renews keys instead of appending records.
    #[inline]
    #[must_use]
    pub fn is_renewal(&self) -> bool {
        self.acks == RENEWAL_ACKS
    }
}

/// The reason why a key was not renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RenewalRefusal {
    /// The key's latest record in the leader's log, committed or not, is not the named one.
    Replaced,
    /// The key's age has reached its TTL, and its tombstone is about to be appended.
    Expired,
    NoTtl,
}

impl RenewalRefusal {
    #[must_use]
    pub fn message(self) -> &'static str {
        match self {
            Self::Replaced => "the key was deleted or written again",
            Self::Expired => "the key has expired",
            Self::NoTtl => "the key has no TTL",
        }
    }

    #[must_use]
    pub fn from_message(message: &str) -> Option<Self> {
        [Self::Replaced, Self::Expired, Self::NoTtl]
            .into_iter()
            .find(|refusal| refusal.message() == message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn payload_with(count: usize) -> (RenewalRequest, Bytes) {
        let key = RenewedKey {
            key: "worker".into(),
            offset: Offset(7),
        };
        let request = RenewalRequest {
            linger_ms: 50,
            keys: vec![key; count],
        };
        let produce = request.to_produce_request("log", Uuid::default());
        let payload = produce.topic_data[0].partition_data[0].records.clone();
        (request, payload.unwrap())
    }

    #[test]
    fn renewal_round_trips_unless_it_is_truncated_or_has_too_many_keys() {
        let (request, payload) = payload_with(RENEWED_KEYS_MAX);
        assert_eq!(RenewalRequest::decode(payload), Some(request));
        let (_, payload) = payload_with(RENEWED_KEYS_MAX + 1);
        assert_eq!(RenewalRequest::decode(payload), None);
        let (_, payload) = payload_with(1);
        for end in 3..payload.len() {
            assert_eq!(RenewalRequest::decode(payload.slice(..end)), None);
        }
    }
}
