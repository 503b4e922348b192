//! Renewals of keys with a TTL. A Quorate extension.
//!
//! A renewal is tunneled through Produce (`apis/tunneled.rs`), which needs the same permission. The
//! marker is the value 16000 in `acks`. In place of a record batch, the only partition has these
//! big-endian fields:
//!
//! ```text
//! uint16 the linger in milliseconds
//! up to the end, of each key: int64 offset, uint32 length, the key
//! ```
//!
//! The response's `record_errors` list the keys that were not renewed, and only their text tells
//! the reasons apart.

use crate::codec::refusal::RequestRejection;
use crate::produce::{
    ProducePartition, ProducePartitionResponse, ProduceRequest, ProduceResponse, ProduceTopic,
    ProduceTopicResponse, RENEWAL_ACKS, RecordError,
};
use crate::{DecodeError, Name, Uuid};
use bytes::{Buf, BufMut, Bytes};
use quorate_types::{ErrorCode, Offset};

/// The most keys in one request.
pub const RENEWED_KEYS_MAX: usize = 4_096;

/// The longest linger that a leader grants.
pub const RENEWAL_LINGER_MS_MAX: u16 = 1_000;

/// A request to restart the TTL of some keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RenewalRequest {
    /// The topic name, used before version 13.
    pub topic: Name,
    /// The topic ID, used from version 13.
    pub topic_id: Uuid,
    /// The partition index.
    pub partition: i32,
    /// The keys to renew. `None` if the request is malformed or has more than [`RENEWED_KEYS_MAX`]
    /// keys, which gets an error response instead of closing the connection.
    pub batch: Option<RenewalBatch>,
}

/// The keys that one request renews.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RenewalBatch {
    /// The time for which the leader may delay the confirmation of its leadership, to share it with
    /// other renewals. The keys are renewed at once, and only the response waits.
    pub linger_ms: u16,
    /// The keys, each with the value that is to be kept alive.
    pub keys: Vec<RenewedKey>,
}

/// A key, and the offset of the value that is to be kept alive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenewedKey {
    /// The key.
    pub key: Bytes,
    /// The offset of the key's latest record, as far as the client knows.
    pub offset: Offset,
}

/// The response to a [`RenewalRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RenewalResponse {
    /// The topic name of the request. It is sent only with an error or a refused key.
    pub topic: Name,
    /// The topic ID of the request. It is sent only with an error or a refused key.
    pub topic_id: Uuid,
    /// The error of the whole request, or `NONE` if all keys but the refused ones were renewed.
    pub error_code: ErrorCode,
    /// A human-readable description of the error.
    pub error_message: Option<String>,
    /// The keys that were not renewed, each as its index in the request and the reason.
    pub refused_keys: Vec<(i32, RenewalRefusal)>,
}

/// The reason why a key was not renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RenewalRefusal {
    /// The key's latest record in the leader's log, committed or not, is not the named one.
    Replaced,
    /// The key's age has reached its TTL, and its tombstone is about to be appended.
    Expired,
    /// The named record has no TTL.
    NoTtl,
}

impl RenewalRequest {
    /// Decodes the renewal that `carrier` carries, or returns `None` if it is an ordinary append.
    #[must_use]
    pub fn from_carrier(carrier: &ProduceRequest) -> Option<Self> {
        if carrier.acks != RENEWAL_ACKS {
            return None;
        }
        let mut request = Self::default();
        if let Some(topic) = carrier.topic_data.first() {
            (request.topic, request.topic_id) = (topic.name.clone(), topic.topic_id);
        }
        if let [topic] = &carrier.topic_data[..]
            && let [partition] = &topic.partition_data[..]
        {
            request.partition = partition.index;
            request.batch = partition.records.clone().and_then(RenewalBatch::decode);
        }
        Some(request)
    }

    /// Builds the Produce request that carries this renewal on the wire.
    #[must_use]
    pub fn to_carrier(&self) -> ProduceRequest {
        let partition = ProducePartition {
            index: self.partition,
            records: self.batch.as_ref().map(RenewalBatch::encode),
        };
        let topic = ProduceTopic {
            name: self.topic.clone(),
            topic_id: self.topic_id,
            partition_data: [partition].into(),
        };
        ProduceRequest {
            acks: RENEWAL_ACKS,
            topic_data: [topic].into(),
            ..Default::default()
        }
    }

    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> RenewalResponse {
        RenewalResponse {
            topic: self.topic.clone(),
            topic_id: self.topic_id,
            error_code: refusal.error,
            error_message: refusal.error_message(),
            refused_keys: Vec::new(),
        }
    }
}

impl RenewalBatch {
    fn encode(&self) -> Bytes {
        let mut payload = self.linger_ms.to_be_bytes().to_vec();
        for RenewedKey { key, offset } in &self.keys {
            payload.put_i64(offset.0);
            payload.put_u32(u32::try_from(key.len()).unwrap_or(u32::MAX));
            payload.put_slice(key);
        }
        payload.into()
    }

    /// Returns `None` if `payload` is malformed, or has more than [`RENEWED_KEYS_MAX`] keys.
    fn decode(mut payload: Bytes) -> Option<Self> {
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

impl RenewalResponse {
    /// Decodes the response that `carrier` carries. Fails if a refusal has an unknown text.
    pub(crate) fn from_carrier(carrier: ProduceResponse) -> Result<Self, DecodeError> {
        let topic = carrier.responses.into_iter().next().unwrap_or_default();
        let partition = topic.partition_responses.into_iter().next();
        let partition = partition.unwrap_or_default();
        let refused_keys = partition.record_errors.iter().map(|error| {
            let text = error.batch_index_error_message.as_deref();
            let refusal = RenewalRefusal::from_wire_text(text.unwrap_or_default())?;
            Ok((error.batch_index, refusal))
        });
        Ok(Self {
            topic: topic.name,
            topic_id: topic.topic_id,
            error_code: partition.error_code,
            error_message: partition.error_message,
            refused_keys: refused_keys.collect::<Result<_, _>>()?,
        })
    }

    /// Builds the Produce response that carries this response on the wire.
    pub(crate) fn to_carrier(&self) -> ProduceResponse {
        // Leaving out the topic saves three quarters of the bytes that an idle fleet receives.
        if self.error_code.is_none() && self.refused_keys.is_empty() {
            return ProduceResponse::default();
        }
        let to_record_error = |&(batch_index, refusal): &(i32, RenewalRefusal)| RecordError {
            batch_index,
            batch_index_error_message: Some(refusal.wire_text().to_owned()),
        };
        let partition = ProducePartitionResponse {
            error_code: self.error_code,
            error_message: self.error_message.clone(),
            base_offset: Offset(-1),
            record_errors: self.refused_keys.iter().map(to_record_error).collect(),
            ..Default::default()
        };
        let topic = ProduceTopicResponse {
            name: self.topic.clone(),
            topic_id: self.topic_id,
            partition_responses: [partition].into(),
        };
        ProduceResponse {
            responses: [topic].into(),
            ..Default::default()
        }
    }
}

impl RenewalRefusal {
    /// Returns the text that stands for this reason on the wire. Clients compare it, so it must not
    /// be reworded.
    fn wire_text(self) -> &'static str {
        match self {
            Self::Replaced => "the key was deleted or written again",
            Self::Expired => "the key has expired",
            Self::NoTtl => "the key has no TTL",
        }
    }

    fn from_wire_text(text: &str) -> Result<Self, DecodeError> {
        [Self::Replaced, Self::Expired, Self::NoTtl]
            .into_iter()
            .find(|refusal| refusal.wire_text() == text)
            .ok_or(DecodeError::UnknownValue {
                field: "RenewalResponse.refused_keys",
            })
    }
}
