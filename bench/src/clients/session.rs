//! A sans-I/O client connection that encodes Produce requests and validates their responses.

use crate::measure::Outcome;
use bytes::Bytes;
use quorate_net::outbound::Outbound;
use quorate_raft::ErrorCode;
use quorate_security::{ClientSecurity, Speaker};
use quorate_wire::produce::{
    ProducePartition, ProducePartitionResponse, ProduceRequest, ProduceTopic,
};
use quorate_wire::{ApiRequest, ApiResponse, Uuid};

/// The wire value of `acks=all`, which makes the server respond only after the commit.
const ACKS_ALL: i16 = -1;

/// The timeout sent in each Produce request, in milliseconds.
const TIMEOUT_MS: i32 = 30_000;

/// The reason why a Produce response failed validation.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ResponseError {
    #[error("the response to a Produce has error {0}{advice}", advice = error_advice(*.0))]
    Refused(ErrorCode),
    #[error(
        "the response to a Produce has base offset {got}, although an earlier one on the same \
         connection has {before}"
    )]
    OffsetNotRising { before: i64, got: i64 },
    #[error("the response to a Produce contains other partitions than the request")]
    OtherPartition,
    #[error("the response belongs to another API than the request")]
    OtherApi,
}

fn error_advice(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => ". Allow this user to WRITE to the topic",
        ErrorCode::MESSAGE_TOO_LARGE => ". Lower --record-size",
        ErrorCode::POLICY_VIOLATION => ". Check log.max.bytes and conditions.keys.max",
        _ => "",
    }
}

/// A commit acknowledged by a Produce response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProduceAck {
    pub(crate) client: usize,
    pub(crate) base_offset: i64,
}

/// The name and ID of the topic to produce to.
#[derive(Clone, Debug)]
pub(crate) struct Topic {
    pub(crate) name: String,
    pub(crate) id: Uuid,
}

/// The protocol state of a connection that sends only Produce requests.
pub(crate) struct Session {
    outbound: Outbound,
    request: ApiRequest,
    last_offset: i64,
}

impl Session {
    /// Creates a session that sends `batch` to `topic` in every request.
    pub(crate) fn new(topic: &Topic, batch: Bytes) -> Session {
        let partition = ProducePartition {
            index: 0,
            records: Some(batch),
        };
        let topic = ProduceTopic {
            name: topic.name.as_str().into(),
            topic_id: topic.id,
            partition_data: [partition].into(),
        };
        let request = ProduceRequest {
            acks: ACKS_ALL,
            timeout_ms: TIMEOUT_MS,
            topic_data: [topic].into(),
            ..ProduceRequest::default()
        };
        let outbound = Outbound::new("quorate-bench");
        Session {
            outbound,
            request: request.into(),
            last_offset: -1,
        }
    }

    /// Makes the session log in first, if `security` has a login.
    pub(crate) fn with_login(self, security: &ClientSecurity) -> Session {
        Session {
            outbound: self.outbound.with_login(security.login()),
            ..self
        }
    }

    /// Returns whether API version negotiation has finished, so that requests can be sent.
    pub(crate) fn is_ready(&self) -> bool {
        self.outbound.is_ready()
    }

    pub(crate) fn produce(&mut self, client: usize) -> Outcome<()> {
        let id = i32::try_from(client)?;
        Ok(self.outbound.enqueue(&self.request, id)?)
    }

    /// Validates the next response and returns its commit, or `None` if no response has arrived.
    pub(crate) fn next_ack(&mut self) -> Outcome<Option<ProduceAck>> {
        let Some((client, response)) = self.outbound.next_response()? else {
            return Ok(None);
        };
        let base_offset = base_offset(&response)?;
        if base_offset <= self.last_offset {
            let before = self.last_offset;
            return Err(ResponseError::OffsetNotRising {
                before,
                got: base_offset,
            }
            .into());
        }
        self.last_offset = base_offset;
        Ok(Some(ProduceAck {
            client: client as usize,
            base_offset,
        }))
    }
}

impl Speaker for Session {
    fn received(&mut self, bytes: &[u8]) {
        self.outbound.received(bytes);
    }

    fn take_output(&mut self) -> Option<Vec<u8>> {
        self.outbound.take_output()
    }

    fn recycle(&mut self, buffer: Vec<u8>) {
        self.outbound.recycle(buffer);
    }
}

fn base_offset(response: &ApiResponse) -> Result<i64, ResponseError> {
    let ApiResponse::Produce(response) = response else {
        return Err(ResponseError::OtherApi);
    };
    let [topic] = &response.responses[..] else {
        return Err(ResponseError::OtherPartition);
    };
    match &topic.partition_responses[..] {
        [
            ProducePartitionResponse {
                index: 0,
                error_code,
                base_offset,
                ..
            },
        ] => {
            if error_code.is_none() {
                Ok(base_offset.0)
            } else {
                Err(ResponseError::Refused(*error_code))
            }
        }
        _ => Err(ResponseError::OtherPartition),
    }
}
