//! A connection to the leader, which builds requests and interprets responses. Retries are left to
//! the caller.

use crate::error::ClientError;
use crate::producer::Producer;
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
use quorate_wire::get_key::GetKeyRequest;
use quorate_wire::list_offsets::{
    EARLIEST_TIMESTAMP, FIRST_SEGMENT_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition,
    ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};
use quorate_wire::produce::{ProducePartition, ProduceRequest, ProduceResponse, ProduceTopic};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, ListenerKind, Uuid};
use std::collections::VecDeque;
use std::time::Duration;

/// A connection to the leader.
pub(crate) struct Session {
    pub(crate) transport: Transport,
    pub(crate) successor: Successor,
    pub(crate) topic: String,
    pub(crate) topic_id: Uuid,
    /// The response timeout.
    pub(crate) limit: Duration,
}

impl Session {
    /// Sends a read-only request, and aborts it if a newer leader is discovered. `wait` is the
    /// long-poll time to add to the timeout.
    pub(crate) async fn read<R: TryFrom<ApiResponse>>(
        &mut self,
        request: impl Into<ApiRequest>,
        wait: Duration,
    ) -> Result<R, ClientError> {
        let call = self.transport.call(request, self.limit + wait);
        self.successor.unless_found(wait, call).await
    }

    /// Appends the batches whose indexes are in `open`, in order, and removes each index once its
    /// batch commits.
    pub(crate) async fn produce_all(
        &mut self,
        (batches, numbers): (&[Bytes], &[Producer]),
        open: &mut VecDeque<usize>,
        in_flight_max: usize,
        on_ack: &mut impl FnMut(usize, ProduceAck),
    ) -> Result<(), ClientError> {
        let mut sent = 0;
        // Responses come in order, so the next one is for the first of `open`.
        while let Some(index) = open.front().copied() {
            while sent < open.len().min(in_flight_max) {
                self.queue_append(numbers[open[sent]].number(&batches[open[sent]]))?;
                sent += 1;
            }
            let response = self.transport.answer(self.limit);
            let response = self
                .successor
                .unless_found(Duration::ZERO, response)
                .await?;
            let ack = self.produce_ack(response)?;
            open.pop_front();
            sent -= 1;
            on_ack(index, ack);
        }
        Ok(())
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

    pub(crate) fn produce_ack(&self, response: ProduceResponse) -> Result<ProduceAck, ClientError> {
        let api = ApiKey::Produce;
        let topic = response.responses.into_iter().next();
        let partition = topic.and_then(|topic| topic.partition_responses.into_iter().next());
        let partition = partition.ok_or_else(|| self.incomplete(api))?;
        self.check(api, partition.error_code, partition.error_message)?;
        Ok(ProduceAck {
            base_offset: partition.base_offset,
        })
    }

    /// Fetches records. For a list or watch, `keys` holds the offset from which tombstones are
    /// required, and the key filter. Also returns the offset that the server has filtered up to, or
    /// -1.
    pub(crate) async fn fetch(
        &mut self,
        from: Offset,
        max_wait_ms: i32,
        max_bytes: i32,
        keys: Option<(Offset, KeyFilter)>,
    ) -> Result<(FetchResult, Offset), ClientError> {
        self.must_serve_keys(|| keys.is_some())?;
        let (tombstones_from, key_filter) = keys.unwrap_or((Offset(-1), KeyFilter::default()));
        let partition = FetchPartition {
            fetch_offset: from,
            partition_max_bytes: max_bytes,
            tombstones_from,
            key_filter,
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
        let wait = Duration::from_millis(max_wait_ms.max(0).unsigned_abs().into());
        let response = self.read(request, wait).await?;
        self.fetch_result(response)
    }

    fn fetch_result(&self, response: FetchResponse) -> Result<(FetchResult, Offset), ClientError> {
        let api = ApiKey::Fetch;
        self.check(api, response.error_code, None)?;
        let topic = response.responses.into_iter().next();
        let partition = topic.and_then(|topic| topic.partitions.into_iter().next());
        let partition = partition.ok_or_else(|| self.incomplete(api))?;
        self.check(api, partition.error_code, None)?;
        let fetched = FetchResult {
            records: partition.records.into_iter().next().unwrap_or_default(),
            high_watermark: partition.high_watermark,
            log_start: partition.log_start_offset,
        };
        Ok((fetched, partition.next_offset))
    }

    pub(crate) async fn list_offsets(&mut self, spec: OffsetSpec) -> Result<Offset, ClientError> {
        let api = ApiKey::ListOffsets;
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
        let response: ListOffsetsResponse = self.read(request, Duration::ZERO).await?;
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
