//! Serves ListOffsets. The earliest and latest offsets are answered immediately, while timestamp
//! lookups are queued for a search on disk.

use super::context::{Context, PendingRequests, Requester};
use super::known_errors::error_for_version;
use super::reads::leader_epoch_error;
use quorate_raft::{Epoch, ErrorCode, Offset};
use quorate_storage::TimeQuery;
use quorate_wire::ApiKey;
use quorate_wire::list_offsets::{
    EARLIEST_LOCAL_TIMESTAMP, EARLIEST_PENDING_UPLOAD_TIMESTAMP, EARLIEST_TIMESTAMP,
    FIRST_SEGMENT_TIMESTAMP, LATEST_TIERED_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition,
    ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopicResponse, MAX_TIMESTAMP,
};
use std::collections::VecDeque;

/// Maximum number of queued timestamp searches. Further requests get a retriable error.
const TIMESTAMP_SEARCHES_MAX: usize = 1024;

struct TimestampSearch {
    requester: Requester,
    query: TimeQuery,
    response: ListOffsetsResponse,
    /// The topic and partition indexes at which the result goes into the response.
    response_position: (usize, usize),
}

#[derive(Default)]
pub(super) struct TimestampSearches {
    queued_searches: VecDeque<TimestampSearch>,
    is_running: bool,
    /// The search in progress, unless its client has disconnected.
    running_search: Option<TimestampSearch>,
}

impl PendingRequests for TimestampSearches {
    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.queued_searches
            .retain(|search| !is_gone(search.requester));
        self.running_search
            .take_if(|search| is_gone(search.requester));
    }
}

impl TimestampSearches {
    /// Responds to a finished search, and starts the next one.
    pub(super) fn advance(&mut self, cx: &mut Context) {
        loop {
            if !self.is_running {
                let Some(next) = self.queued_searches.pop_front() else {
                    return;
                };
                assert!(self.running_search.is_none(), "one search runs at a time");
                cx.replica.search_by_time(next.query);
                (self.is_running, self.running_search) = (true, Some(next));
            }
            let Some(found) = cx.replica.take_timestamp_search_result() else {
                return;
            };
            self.is_running = false;
            let Some(mut search) = self.running_search.take() else {
                continue;
            };
            let partition = &mut search.response.topics[search.response_position.0].partitions
                [search.response_position.1];
            match found {
                Ok(Some(record)) => {
                    (partition.offset, partition.timestamp) = (record.offset, record.timestamp);
                    partition.leader_epoch = record.epoch;
                }
                Ok(None) => {}
                Err(error) => {
                    partition.error_code = error_for_client_version(search.requester, error)
                }
            }
            cx.respond(search.requester, search.response);
        }
    }
}

fn error_for_client_version(requester: Requester, error: ErrorCode) -> ErrorCode {
    error_for_version(ApiKey::ListOffsets, requester.origin.version, error)
}

/// Returns whether the response could be changed by records that are committed later.
pub(super) fn depends_on_high_watermark(request: &ListOffsetsRequest) -> bool {
    let mut asked = request.topics.iter().flat_map(|topic| &topic.partitions);
    asked.any(|one| matches!(one.timestamp, LATEST_TIMESTAMP | MAX_TIMESTAMP | 0..))
}

enum OffsetLookup {
    At(Offset),
    Nothing,
    ByTime(TimeQuery),
}

impl TimestampSearches {
    pub(super) fn list_offsets(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &ListOffsetsRequest,
    ) {
        let mut response = ListOffsetsResponse::default();
        let mut search = None;
        for topic in &request.topics {
            let mut partitions = Vec::new();
            for asked in &topic.partitions {
                let mut listed = ListOffsetsPartitionResponse {
                    partition_index: asked.partition_index,
                    ..Default::default()
                };
                match self.list_offset(cx, &topic.name, asked) {
                    Ok(OffsetLookup::At(offset)) => {
                        let epoch = cx.replica.epoch_of_position(offset);
                        (listed.offset, listed.leader_epoch) = (offset, epoch.unwrap_or(Epoch(-1)));
                    }
                    Ok(OffsetLookup::Nothing) => {}
                    Ok(OffsetLookup::ByTime(query)) if search.is_none() => {
                        search = Some((query, (response.topics.len(), partitions.len())))
                    }
                    // Kafka refuses a repeated partition too.
                    Ok(OffsetLookup::ByTime(_)) => listed.error_code = ErrorCode::INVALID_REQUEST,
                    Err(error) => listed.error_code = error_for_client_version(requester, error),
                }
                partitions.push(listed);
            }
            let name = topic.name.clone();
            response
                .topics
                .push(ListOffsetsTopicResponse { name, partitions });
        }
        match search {
            Some((query, response_position)) => self.queued_searches.push_back(TimestampSearch {
                requester,
                query,
                response,
                response_position,
            }),
            None => cx.respond(requester, response),
        }
    }

    fn list_offset(
        &self,
        cx: &Context,
        topic: &str,
        asked: &ListOffsetsPartition,
    ) -> Result<OffsetLookup, ErrorCode> {
        if topic != cx.broker.identity.topic_name || asked.partition_index != 0 {
            return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        }
        if !cx.broker.serves_reads(cx.replica) {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        leader_epoch_error(cx.replica, asked.current_leader_epoch).map_or(Ok(()), Err)?;
        let end = cx
            .replica
            .latest_offset()
            .ok_or(ErrorCode::OFFSET_NOT_AVAILABLE)?;
        Ok(match asked.timestamp {
            LATEST_TIMESTAMP => OffsetLookup::At(end),
            EARLIEST_TIMESTAMP | EARLIEST_LOCAL_TIMESTAMP => {
                OffsetLookup::At(cx.replica.earliest_for_list_offsets(end))
            }
            FIRST_SEGMENT_TIMESTAMP => OffsetLookup::At(cx.replica.first_offset_from_segments()),
            // There is no remote storage.
            LATEST_TIERED_TIMESTAMP | EARLIEST_PENDING_UPLOAD_TIMESTAMP => OffsetLookup::Nothing,
            _ if self.queued_searches.len() >= TIMESTAMP_SEARCHES_MAX => {
                return Err(ErrorCode::OFFSET_NOT_AVAILABLE);
            }
            MAX_TIMESTAMP => OffsetLookup::ByTime(TimeQuery::Latest),
            time @ 0.. => OffsetLookup::ByTime(TimeQuery::AtOrAfter(time)),
            _ => return Err(ErrorCode::UNSUPPORTED_VERSION),
        })
    }
}
