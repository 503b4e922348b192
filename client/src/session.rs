//! A connection to the leader, or to a replica that serves Fetches. It builds requests and
//! interprets responses, and leaves retries to the caller.

use crate::clock::BootInstant;
use crate::error::{Address, ClientError};
use crate::records::has_header;
use crate::renewal::Renewal;
use crate::successor::NewLeaderDetector;
use crate::transport::Transport;
use crate::{FetchResult, OffsetSpec, ProduceAck, leader};
use bytes::Bytes;
use quorate_format::{TTL_HEADER, is_condition_header};
use quorate_types::{ErrorCode, NodeId, Offset};
use quorate_wire::describe_cluster::DescribeClusterResponse;
use quorate_wire::describe_quorum::{
    DescribeQuorumPartition, DescribeQuorumRequest, DescribeQuorumResponse, DescribeQuorumTopic,
};
use quorate_wire::end_quorum_epoch::{
    EndQuorumEpochPartition, EndQuorumEpochRequest, EndQuorumEpochResponse, EndQuorumEpochTopic,
    PreferredCandidate,
};
use quorate_wire::fetch::{
    CommittedEnd, FetchOptions, FetchPartition, FetchRequest, FetchResponse, FetchTopic, KeyFilter,
    ReadOptions,
};
use quorate_wire::get_key::{GetKeyRequest, GetKeyResponse};
use quorate_wire::list_offsets::{
    EARLIEST_TIMESTAMP, FIRST_SEGMENT_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition,
    ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};
use quorate_wire::produce::{ProducePartition, ProduceRequest, ProduceResponse, ProduceTopic};
use quorate_wire::renewal::{RenewalBatch, RenewalRequest, RenewalResponse};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, ListenerKind, Uuid};
use std::sync::Arc;
use std::time::Duration;

/// The arguments of a Fetch.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct FetchSpec {
    pub(crate) from_offset: Offset,
    pub(crate) max_wait_ms: i32,
    pub(crate) max_bytes: i32,
    /// The offset from which a list or watch needs every tombstone. It can be above `from_offset`,
    /// because a list never receives the values that earlier tombstones have deleted.
    pub(crate) tombstones_needed_from: Option<Offset>,
    pub(crate) filter: KeyFilter,
    pub(crate) options: ReadOptions,
    /// What the reader has seen of the log, if it must notice a rollback.
    pub(crate) last_seen: Option<SeenLog>,
    /// The number by which the reader ranks the replicas, or `None` if it needs the leader.
    pub(crate) replica_seed: Option<u64>,
}

/// The state of the log at a reader's last response.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct SeenLog {
    /// A time that is not later than the response.
    pub(crate) at: BootInstant,
    /// The node that has responded and the end of its committed log, unless it has reported none.
    pub(crate) end: Option<(Address, CommittedEnd)>,
    /// The only history whose log is compared with `end`, if the reader notices a restore itself.
    pub(crate) history_id: Option<i64>,
}

impl FetchSpec {
    pub(crate) fn new(from_offset: Offset, max_wait_ms: i32, max_bytes: i32) -> Self {
        Self {
            from_offset,
            max_wait_ms,
            max_bytes,
            tombstones_needed_from: None,
            filter: KeyFilter::default(),
            options: ReadOptions::default(),
            last_seen: None,
            replica_seed: None,
        }
    }
}

pub(crate) struct FetchedRecords {
    pub(crate) result: FetchResult,
    /// The offset up to which the server has filtered the records, or -1.
    pub(crate) filter_end_offset: Offset,
    /// The end of the compacted records, if the server has read some and the Fetch has asked for
    /// the committed end.
    pub(crate) compacted_end: Option<Offset>,
    pub(crate) log_history_id: i64,
    /// The time since the responding replica last had all committed records, or `None` if the
    /// leader has responded.
    pub(crate) replica_lag: Option<Duration>,
    /// The age of the record that the Fetch has asked about.
    pub(crate) record_age: Option<Duration>,
    /// The offset from which TTLs count, if the Fetch has asked for an age and expiry is on.
    pub(crate) expiry_start: Option<Offset>,
    /// The end of the server's committed log, if the Fetch has asked for it. Kafka reports none.
    pub(crate) committed_end: Option<CommittedEnd>,
    /// Whether a list may lack a value because of a record that is not committed yet.
    pub(crate) has_uncommitted_skips: bool,
    /// Whether the response lacks the keys above those that fill the list's page.
    pub(crate) has_omitted_keys: bool,
    /// The address of the server.
    pub(crate) node: Address,
    /// A time at which the server was already running.
    pub(crate) node_started_by: BootInstant,
}

/// A connection to a node.
pub(crate) struct Session {
    pub(crate) transport: Transport,
    pub(crate) new_leader_detector: Arc<NewLeaderDetector>,
    pub(crate) topic: String,
    pub(crate) topic_id: Uuid,
    /// The response timeout.
    pub(crate) response_timeout: Duration,
    /// The history id of the leader's log, or 0 if it is unknown.
    pub(crate) log_history_id: i64,
    /// The highest offset that this leader has reported as committed. It is the floor of new
    /// batches.
    pub(crate) committed_offset: Offset,
    /// Whether the last acknowledgement has allowed more than five ordered batches in flight.
    pub(crate) has_large_in_flight_window: bool,
    /// The leader's last request to try again later, which explains a call that expires.
    pub(crate) last_busy_error: Option<ClientError>,
}

impl Session {
    /// Sends a read-only request, and aborts it if a newer leader is discovered. `wait` is the
    /// long-poll time to add to the timeout.
    pub(crate) async fn send_read_request<R: TryFrom<ApiResponse>>(
        &mut self,
        request: impl Into<ApiRequest>,
        wait: Duration,
    ) -> Result<R, ClientError> {
        self.transport.queue_request(&request.into())?;
        self.await_response(wait).await
    }

    /// Waits for the response to the oldest queued request, unless a newer leader is discovered.
    pub(crate) async fn await_response<R: TryFrom<ApiResponse>>(
        &mut self,
        wait: Duration,
    ) -> Result<R, ClientError> {
        let response = self.transport.await_response(self.response_timeout + wait);
        self.new_leader_detector
            .run_until_new_leader(wait, response)
            .await
    }

    /// Reads the responses that a cancelled call has left behind.
    pub(crate) async fn discard_responses(&mut self) -> Result<(), ClientError> {
        while self.transport.awaits_response() {
            self.await_response::<ApiResponse>(Duration::ZERO).await?;
        }
        Ok(())
    }

    /// Returns whether the leader understands [`quorate_format::set_dedup_floor_offset`]. Kafka's
    /// brokers do not.
    pub(crate) fn supports_dedup_floor(&self) -> bool {
        self.transport.server_hints().committed_offset.is_some()
    }

    /// Keeps a copy of `failure` if it says that the leader is busy.
    pub(crate) fn remember_busy_error(&mut self, failure: Option<&ClientError>) {
        if let Some(ClientError::Server {
            api,
            error,
            message,
            ..
        }) = failure.filter(|one| one.is_leader_busy())
        {
            self.last_busy_error = self.check_error_code(*api, *error, message.clone()).err();
        }
    }

    pub(crate) fn queue_append(&mut self, batch: Bytes) -> Result<(), ClientError> {
        self.require_key_api(|| has_header(&batch, is_condition_or_ttl_header))?;
        self.transport.queue_request(&self.produce_request(batch))
    }

    pub(crate) fn queue_renewal(&mut self, batch: &RenewalBatch) -> Result<(), ClientError> {
        self.require_key_api(|| true)?;
        let request = RenewalRequest {
            topic: self.topic.as_str().into(),
            topic_id: self.topic_id,
            partition: 0,
            batch: Some(batch.clone()),
        };
        self.transport.queue_request(&ApiRequest::Renewal(request))
    }

    /// Returns the index and the result of each key that was not renewed.
    pub(crate) fn parse_renewal_response(
        &self,
        response: RenewalResponse,
    ) -> Result<Vec<(usize, Renewal)>, ClientError> {
        let api = ApiKey::Produce;
        self.check_error_code(api, response.error_code, response.error_message)?;
        let mut refusals = Vec::new();
        for (index, refusal) in response.refused_keys {
            let index = usize::try_from(index).map_err(|_| self.incomplete_response_error(api))?;
            refusals.push((index, Renewal::from_refusal(refusal)));
        }
        Ok(refusals)
    }

    pub(crate) fn queue_get_key(&mut self, key: Option<Bytes>) -> Result<(), ClientError> {
        self.require_key_api(|| true)?;
        let topic = self.topic.clone();
        self.transport
            .queue_request(&GetKeyRequest { topic, key }.into())
    }

    pub(crate) fn parse_get_key_response(
        &mut self,
        mut found: GetKeyResponse,
    ) -> Result<GetKeyResponse, ClientError> {
        self.check_error_code(ApiKey::GetKey, found.error_code, found.error_message.take())?;
        self.committed_offset = self.committed_offset.max(found.latest);
        Ok(found)
    }

    /// Fails if the request `uses_key_api` and the server lacks that API. Such a server would not
    /// fail itself, but ignore a condition or a TTL, or return a list that is incomplete.
    fn require_key_api(&self, uses_key_api: impl FnOnce() -> bool) -> Result<(), ClientError> {
        if self.transport.has_key_api() || !uses_key_api() {
            return Ok(());
        }
        let text = "reads by key, conditions, TTLs and locks need Quorate 0.8.0 or later, but this \
                    server runs an older release or Kafka. Upgrade the nodes before their clients";
        self.check_error_code(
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
            timeout_ms: i32::try_from(self.response_timeout.as_millis()).unwrap_or(i32::MAX),
            topic_data: [topic].into(),
            key_rights: None,
        }
        .into()
    }

    pub(crate) fn parse_produce_response(
        &mut self,
        response: ProduceResponse,
    ) -> Result<ProduceAck, ClientError> {
        let api = ApiKey::Produce;
        let topic = response.responses.into_iter().next();
        let partition = topic.and_then(|topic| topic.partition_responses.into_iter().next());
        let partition = partition.ok_or_else(|| self.incomplete_response_error(api))?;
        // A refusal has the base offset -1, or a committed one.
        self.committed_offset = self.committed_offset.max(partition.base_offset);
        let has_large_window = partition.has_extended_dedup_window();
        self.check_error_code(api, partition.error_code, partition.error_message)?;
        self.has_large_in_flight_window = has_large_window;
        Ok(ProduceAck {
            base_offset: partition.base_offset,
        })
    }

    pub(crate) async fn fetch(&mut self, spec: &FetchSpec) -> Result<FetchedRecords, ClientError> {
        self.queue_fetch(spec)?;
        let wait = Duration::from_millis(spec.max_wait_ms.max(0).unsigned_abs().into());
        let response = self.await_response(wait).await?;
        self.parse_fetch_response(response, &spec.options)
    }

    pub(crate) fn queue_fetch(&mut self, spec: &FetchSpec) -> Result<(), ClientError> {
        let FetchSpec {
            from_offset,
            max_wait_ms,
            max_bytes,
            tombstones_needed_from,
            filter,
            mut options,
            last_seen,
            ..
        } = spec.clone();
        if let Some(seen) = last_seen
            && seen.history_id.is_none_or(|id| id == self.log_history_id)
            && let Some((node, end)) = seen.end
        {
            let has_restarted = seen.at < self.transport.server_started_by();
            options.seen_end = (has_restarted || node != *self.transport.address()).then_some(end);
            // A rollback stops all voters, so a leader that has kept running needs no proof. A
            // replica that has none sends the reader to the leader.
            options.requires_seen_end =
                options.requires_seen_end && has_restarted || options.replica_lag_max_ms.is_some();
        }
        self.require_key_api(|| filter.prefix.is_some())?;
        let max_bytes = self.transport.progress.fetch_bytes(max_bytes);
        let partition = FetchPartition {
            fetch_offset: from_offset,
            partition_max_bytes: max_bytes,
            tombstones_from: tombstones_needed_from
                .map_or(Offset(-1), |needed| needed.max(from_offset)),
            options: FetchOptions {
                key_filter: filter,
                read: options,
                has_readers: false,
            },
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
        self.transport.queue_request(&request.into())
    }

    pub(crate) fn parse_fetch_response(
        &mut self,
        response: FetchResponse,
        asked: &ReadOptions,
    ) -> Result<FetchedRecords, ClientError> {
        let api = ApiKey::Fetch;
        self.check_error_code(api, response.error_code, None)?;
        let topic = response.responses.into_iter().next();
        let partition = topic.and_then(|topic| topic.partitions.into_iter().next());
        let partition = partition.ok_or_else(|| self.incomplete_response_error(api))?;
        let advice = (partition.error_code == ErrorCode::OFFSET_OUT_OF_RANGE).then(|| {
            "retention has removed this offset, or the log has not reached it, or a rollback \
                 has undone records that were read before"
                .to_owned()
        });
        self.check_error_code(api, partition.error_code, advice)?;
        self.committed_offset = self.committed_offset.max(partition.high_watermark);
        let report = partition.consumer_report(asked);
        let result = FetchResult {
            records: partition.records.into_iter().next().unwrap_or_default(),
            high_watermark: partition.high_watermark,
            log_start: partition.log_start_offset,
        };
        Ok(FetchedRecords {
            compacted_end: report.compacted_end,
            replica_lag: report.replica_lag_ms.map(Duration::from_millis),
            record_age: report.record_age_ms.map(Duration::from_millis),
            expiry_start: report.expiry_start,
            committed_end: report.committed_end,
            has_uncommitted_skips: report.has_uncommitted_skips,
            has_omitted_keys: report.has_omitted_keys,
            node: self.transport.address().clone(),
            node_started_by: self.transport.server_started_by(),
            result,
            filter_end_offset: partition.next_offset,
            log_history_id: self.log_history_id,
        })
    }

    pub(crate) async fn list_offsets(&mut self, spec: OffsetSpec) -> Result<Offset, ClientError> {
        self.queue_list_offsets(spec)?;
        let response = self.await_response(Duration::ZERO).await?;
        self.parse_list_offsets_response(response)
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
        self.transport.queue_request(&request.into())
    }

    pub(crate) fn parse_list_offsets_response(
        &self,
        response: ListOffsetsResponse,
    ) -> Result<Offset, ClientError> {
        let api = ApiKey::ListOffsets;
        let topic = response.topics.into_iter().next();
        let partition = topic.and_then(|topic| topic.partitions.into_iter().next());
        let partition = partition.ok_or_else(|| self.incomplete_response_error(api))?;
        self.check_error_code(api, partition.error_code, None)?;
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
        let response: DescribeQuorumResponse =
            self.send_read_request(request, Duration::ZERO).await?;
        self.check_error_code(api, response.error_code, response.error_message.clone())?;
        let partition = response
            .topics
            .first()
            .and_then(|topic| topic.partitions.first());
        let partition = partition.ok_or_else(|| self.incomplete_response_error(api))?;
        self.check_error_code(api, partition.error_code, partition.error_message.clone())?;
        Ok(response)
    }

    pub(crate) async fn describe_cluster(
        &mut self,
        kind: ListenerKind,
    ) -> Result<DescribeClusterResponse, ClientError> {
        let request = leader::describe_cluster_request(kind);
        let response: DescribeClusterResponse =
            self.send_read_request(request, Duration::ZERO).await?;
        let message = response.error_message.clone();
        self.check_error_code(ApiKey::DescribeCluster, response.error_code, message)?;
        Ok(response)
    }

    /// Requests a leadership transfer by sending the leader an EndQuorumEpoch with its own id and
    /// epoch.
    pub(crate) async fn end_epoch(&mut self, successor: NodeId) -> Result<(), ClientError> {
        let api = ApiKey::EndQuorumEpoch;
        let quorum = self.describe_quorum().await?;
        let topic = quorum.topics.first();
        let quorum = topic.and_then(|topic| topic.partitions.first());
        let quorum = quorum.ok_or_else(|| self.incomplete_response_error(api))?;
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
        let response: EndQuorumEpochResponse =
            self.transport.call(request, self.response_timeout).await?;
        self.check_error_code(api, response.error_code, None)?;
        let topic = response.topics.first();
        let partition = topic.and_then(|topic| topic.partitions.first());
        let partition = partition.ok_or_else(|| self.incomplete_response_error(api))?;
        let advice = (partition.error_code == ErrorCode::POLICY_VIOLATION).then(|| {
            format!(
                "voter {successor} has priority -1 in quorum.leader.priorities, so it leads only \
                 while no other voter can. Choose another voter, or change that setting"
            )
        });
        self.check_error_code(api, partition.error_code, advice)
    }

    pub(crate) fn check_error_code(
        &self,
        api: ApiKey,
        error: ErrorCode,
        message: Option<String>,
    ) -> Result<(), ClientError> {
        leader::check_error_code(self.transport.address(), api, error, message)
    }

    pub(crate) fn incomplete_response_error(&self, api: ApiKey) -> ClientError {
        ClientError::Incomplete {
            address: self.transport.address().clone(),
            api,
        }
    }
}

fn is_condition_or_ttl_header(name: &[u8]) -> bool {
    is_condition_header(name) || name == TTL_HEADER.as_bytes()
}
