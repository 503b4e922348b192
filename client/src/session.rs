//! A connection to the leader, which builds requests and interprets responses. Retries are left to
//! the caller.

use crate::error::ClientError;
use crate::successor::Successor;
use crate::transport::Transport;
use crate::{FetchResult, OffsetSpec, ProduceAck, leader};
use bytes::Bytes;
use quorate_format::Decompressor;
use quorate_raft::{ErrorCode, NodeId, Offset};
use quorate_wire::describe_cluster::DescribeClusterResponse;
use quorate_wire::describe_quorum::{
    DescribeQuorumPartition, DescribeQuorumRequest, DescribeQuorumResponse, DescribeQuorumTopic,
};
use quorate_wire::end_quorum_epoch::{
    EndQuorumEpochPartition, EndQuorumEpochRequest, EndQuorumEpochResponse, EndQuorumEpochTopic,
    PreferredCandidate,
};
use quorate_wire::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, KeyFilter};
use quorate_wire::get_key::{GetKeyRequest, GetKeyResponse};
use quorate_wire::hints::WIDE_WINDOW;
use quorate_wire::list_offsets::{
    EARLIEST_TIMESTAMP, FIRST_SEGMENT_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition,
    ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};
use quorate_wire::produce::{ProducePartition, ProduceRequest, ProduceResponse, ProduceTopic};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, ListenerKind, Uuid};
use std::sync::Arc;
use std::time::Duration;

/// The arguments of a Fetch.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct FetchSpec {
    pub(crate) from: Offset,
    pub(crate) max_wait_ms: i32,
    pub(crate) max_bytes: i32,
    /// The offset from which a list or watch needs every tombstone. It can be above `from`,
    /// because a list never receives the values that earlier tombstones have deleted.
    pub(crate) tombstones_from: Option<Offset>,
    pub(crate) filter: KeyFilter,
}

impl FetchSpec {
    pub(crate) fn new(from: Offset, max_wait_ms: i32, max_bytes: i32) -> Self {
        Self {
            from,
            max_wait_ms,
            max_bytes,
            tombstones_from: None,
            filter: KeyFilter::default(),
        }
    }
}

pub(crate) struct Fetched {
    pub(crate) result: FetchResult,
    /// The offset up to which the server has filtered the records, or -1.
    pub(crate) filtered_end: Offset,
    pub(crate) history: i64,
    /// The age of the record that the filter has asked about, if the leader reports it.
    pub(crate) age: Option<Duration>,
}

/// A connection to the leader.
pub(crate) struct Session {
    pub(crate) transport: Transport,
    pub(crate) successor: Arc<Successor>,
    pub(crate) topic: String,
    pub(crate) topic_id: Uuid,
    /// The response timeout.
    pub(crate) limit: Duration,
    /// The history id of the leader's log, or 0 if it is unknown.
    pub(crate) history: i64,
    /// The highest offset that this leader has reported as committed. It is the floor of new
    /// batches.
    pub(crate) committed: Offset,
    /// Whether the last acknowledgement has allowed more than five ordered batches in flight.
    pub(crate) has_wide_window: bool,
    /// The leader's last request to try again later, which explains a call that expires.
    pub(crate) busy: Option<ClientError>,
}

impl Session {
    /// Sends a read-only request, and aborts it if a newer leader is discovered. `wait` is the
    /// long-poll time to add to the timeout.
    pub(crate) async fn read<R: TryFrom<ApiResponse>>(
        &mut self,
        request: impl Into<ApiRequest>,
        wait: Duration,
    ) -> Result<R, ClientError> {
        self.transport.queue(&request.into())?;
        self.response(wait).await
    }

    /// Waits for the response to the oldest queued request, unless a newer leader is discovered.
    pub(crate) async fn response<R: TryFrom<ApiResponse>>(
        &mut self,
        wait: Duration,
    ) -> Result<R, ClientError> {
        let response = self.transport.answer(self.limit + wait);
        self.successor.run_until_new_leader(wait, response).await
    }

    /// Reads the responses that a cancelled call has left behind.
    pub(crate) async fn discard_responses(&mut self) -> Result<(), ClientError> {
        while self.transport.awaits_response() {
            self.response::<ApiResponse>(Duration::ZERO).await?;
        }
        Ok(())
    }

    /// Returns whether the leader understands [`quorate_format::set_floor`].
    pub(crate) fn checks_floors(&self) -> bool {
        self.transport.hints().committed.is_some()
    }

    /// Keeps a copy of `failure` if it says that the leader is busy.
    pub(crate) fn remember_busy_error(&mut self, failure: Option<&ClientError>) {
        if let Some(ClientError::Server {
            api,
            error,
            message,
            ..
        }) = failure.filter(|one| one.is_busy())
        {
            self.busy = self.check(*api, *error, message.clone()).err();
        }
    }

    pub(crate) fn queue_append(&mut self, batch: Bytes) -> Result<(), ClientError> {
        // A leader of an older release would store the batch without a check.
        self.must_serve_keys(|| {
            Decompressor::new()
                .inspect(&batch, u64::MAX)
                .is_ok_and(|found| found.has_conditions)
        })?;
        self.transport.queue(&self.produce_request(batch))
    }

    pub(crate) fn queue_get(&mut self, key: Option<Bytes>) -> Result<(), ClientError> {
        self.must_serve_keys(|| true)?;
        let topic = self.topic.clone();
        self.transport.queue(&GetKeyRequest { topic, key }.into())
    }

    pub(crate) fn get_result(
        &mut self,
        mut found: GetKeyResponse,
    ) -> Result<GetKeyResponse, ClientError> {
        self.check(ApiKey::GetKey, found.error_code, found.error_message.take())?;
        self.committed = self.committed.max(found.latest);
        Ok(found)
    }

    fn must_serve_keys(&self, is_needed: impl FnOnce() -> bool) -> Result<(), ClientError> {
        if self.transport.serves(ApiKey::GetKey) || !is_needed() {
            return Ok(());
        }
        let text = "this leader has no conditions and no reads by key. Upgrade all nodes to \
                    release 0.3.0 or later";
        self.check(
            ApiKey::ApiVersions,
            ErrorCode::UNSUPPORTED_VERSION,
            Some(text.to_owned()),
        )
    }

    fn produce_request(&self, batch: Bytes) -> ApiRequest {
        let partition = ProducePartition {
            index: 0,
            records: Some(batch),
        };
        let topic = ProduceTopic {
            name: self.topic.as_str().into(),
            topic_id: self.topic_id,
            partition_data: [partition].into(),
        };
        ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: i32::try_from(self.limit.as_millis()).unwrap_or(i32::MAX),
            topic_data: [topic].into(),
        }
        .into()
    }

    pub(crate) fn produce_ack(
        &mut self,
        response: ProduceResponse,
    ) -> Result<ProduceAck, ClientError> {
        let api = ApiKey::Produce;
        let topic = response.responses.into_iter().next();
        let partition = topic.and_then(|topic| topic.partition_responses.into_iter().next());
        let partition = partition.ok_or_else(|| self.incomplete(api))?;
        // A refusal has the base offset -1, or a committed one (`quorate_wire::hints`).
        self.committed = self.committed.max(partition.base_offset);
        self.check(api, partition.error_code, partition.error_message)?;
        self.has_wide_window = partition.log_append_time_ms == WIDE_WINDOW;
        Ok(ProduceAck {
            base_offset: partition.base_offset,
        })
    }

    pub(crate) async fn fetch(&mut self, spec: &FetchSpec) -> Result<Fetched, ClientError> {
        self.queue_fetch(spec)?;
        let wait = Duration::from_millis(spec.max_wait_ms.max(0).unsigned_abs().into());
        let response = self.response(wait).await?;
        self.fetch_result(response)
    }

    pub(crate) fn queue_fetch(&mut self, spec: &FetchSpec) -> Result<(), ClientError> {
        let FetchSpec {
            from,
            max_wait_ms,
            max_bytes,
            tombstones_from,
            filter,
        } = spec.clone();
        self.must_serve_keys(|| tombstones_from.is_some())?;
        let partition = FetchPartition {
            fetch_offset: from,
            partition_max_bytes: max_bytes,
            tombstones_from: tombstones_from.map_or(Offset(-1), |needed| needed.max(from)),
            key_filter: filter,
            ..Default::default()
        };
        let topic = FetchTopic {
            topic: self.topic.clone(),
            topic_id: self.topic_id,
            partitions: vec![partition],
        };
        let request = FetchRequest {
            max_wait_ms,
            min_bytes: 1,
            max_bytes,
            topics: vec![topic],
            ..Default::default()
        };
        self.transport.queue(&request.into())
    }

    pub(crate) fn fetch_result(&mut self, response: FetchResponse) -> Result<Fetched, ClientError> {
        let api = ApiKey::Fetch;
        self.check(api, response.error_code, None)?;
        let topic = response.responses.into_iter().next();
        let partition = topic.and_then(|topic| topic.partitions.into_iter().next());
        let partition = partition.ok_or_else(|| self.incomplete(api))?;
        let advice = (partition.error_code == ErrorCode::OFFSET_OUT_OF_RANGE)
            .then(|| "retention has removed this offset, or the log has not reached it".to_owned());
        self.check(api, partition.error_code, advice)?;
        self.committed = self.committed.max(partition.high_watermark);
        let result = FetchResult {
            records: partition.records.into_iter().next().unwrap_or_default(),
            high_watermark: partition.high_watermark,
            log_start: partition.log_start_offset,
        };
        let age_ms = u64::try_from(partition.caught_up_ms_ago).ok();
        Ok(Fetched {
            age: age_ms.map(Duration::from_millis),
            result,
            filtered_end: partition.next_offset,
            history: self.history,
        })
    }

    pub(crate) async fn list_offsets(&mut self, spec: OffsetSpec) -> Result<Offset, ClientError> {
        self.queue_list_offsets(spec)?;
        let response = self.response(Duration::ZERO).await?;
        self.listed_offset(response)
    }

    pub(crate) fn queue_list_offsets(&mut self, spec: OffsetSpec) -> Result<(), ClientError> {
        let partition = ListOffsetsPartition {
            timestamp: match spec {
                OffsetSpec::Earliest => EARLIEST_TIMESTAMP,
                OffsetSpec::FirstSegment => FIRST_SEGMENT_TIMESTAMP,
                OffsetSpec::Latest => LATEST_TIMESTAMP,
            },
            ..Default::default()
        };
        let topic = ListOffsetsTopic {
            name: self.topic.clone(),
            partitions: vec![partition],
        };
        let request = ListOffsetsRequest {
            replica_id: -1,
            topics: vec![topic],
            ..Default::default()
        };
        self.transport.queue(&request.into())
    }

    pub(crate) fn listed_offset(
        &self,
        response: ListOffsetsResponse,
    ) -> Result<Offset, ClientError> {
        let api = ApiKey::ListOffsets;
        let topic = response.topics.into_iter().next();
        let partition = topic.and_then(|topic| topic.partitions.into_iter().next());
        let partition = partition.ok_or_else(|| self.incomplete(api))?;
        self.check(api, partition.error_code, None)?;
        Ok(partition.offset)
    }

    pub(crate) async fn describe_quorum(&mut self) -> Result<DescribeQuorumResponse, ClientError> {
        let api = ApiKey::DescribeQuorum;
        let topic = DescribeQuorumTopic {
            topic_name: self.topic.clone(),
            partitions: vec![DescribeQuorumPartition { partition_index: 0 }],
        };
        let request = DescribeQuorumRequest {
            topics: vec![topic],
        };
        let response: DescribeQuorumResponse = self.read(request, Duration::ZERO).await?;
        self.check(api, response.error_code, response.error_message.clone())?;
        let partition = response
            .topics
            .first()
            .and_then(|topic| topic.partitions.first());
        let partition = partition.ok_or_else(|| self.incomplete(api))?;
        self.check(api, partition.error_code, partition.error_message.clone())?;
        Ok(response)
    }

    pub(crate) async fn describe_cluster(
        &mut self,
        kind: ListenerKind,
    ) -> Result<DescribeClusterResponse, ClientError> {
        let request = leader::cluster_request(kind);
        let response: DescribeClusterResponse = self.read(request, Duration::ZERO).await?;
        let message = response.error_message.clone();
        self.check(ApiKey::DescribeCluster, response.error_code, message)?;
        Ok(response)
    }

    /// Requests a leadership transfer by sending the leader an EndQuorumEpoch with its own id and
    /// epoch.
    pub(crate) async fn end_epoch(&mut self, successor: NodeId) -> Result<(), ClientError> {
        let api = ApiKey::EndQuorumEpoch;
        let quorum = self.describe_quorum().await?;
        let topic = quorum.topics.first();
        let quorum = topic.and_then(|topic| topic.partitions.first());
        let quorum = quorum.ok_or_else(|| self.incomplete(api))?;
        let partition = EndQuorumEpochPartition {
            partition_index: 0,
            leader_id: quorum.leader_id,
            leader_epoch: quorum.leader_epoch,
            preferred_successors: vec![successor],
            preferred_candidates: vec![PreferredCandidate {
                candidate_id: successor,
                ..Default::default()
            }],
        };
        let cluster = self.describe_cluster(ListenerKind::Controller).await?;
        let request = EndQuorumEpochRequest {
            cluster_id: Some(cluster.cluster_id),
            topics: vec![EndQuorumEpochTopic {
                topic_name: self.topic.clone(),
                partitions: vec![partition],
            }],
            ..Default::default()
        };
        let response: EndQuorumEpochResponse = self.transport.call(request, self.limit).await?;
        self.check(api, response.error_code, None)?;
        let topic = response.topics.first();
        let partition = topic.and_then(|topic| topic.partitions.first());
        let partition = partition.ok_or_else(|| self.incomplete(api))?;
        self.check(api, partition.error_code, None)
    }

    pub(crate) fn check(
        &self,
        api: ApiKey,
        error: ErrorCode,
        message: Option<String>,
    ) -> Result<(), ClientError> {
        leader::check(self.transport.address(), api, error, message)
    }

    pub(crate) fn incomplete(&self, api: ApiKey) -> ClientError {
        ClientError::Incomplete {
            address: self.transport.address().clone(),
            api,
        }
    }
}
