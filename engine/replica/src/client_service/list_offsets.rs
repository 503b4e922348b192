//! Serves ListOffsets. The earliest and latest offsets are answered immediately, while timestamp
//! lookups are queued for a search on disk.

use super::context::{Context, PendingRequests, Requester};
use super::known_errors::error_for_version;
use super::reads::epoch_error;
use quorate_raft::{ErrorCode, Offset};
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
const SEARCHES_MAX: usize = 1024;

struct Search {
    requester: Requester,
    query: TimeQuery,
    response: ListOffsetsResponse,
    /// The topic and partition indexes at which the result goes into the response.
    at: (usize, usize),
}

#[derive(Default)]
pub(super) struct Searches {
    waiting: VecDeque<Search>,
    is_running: bool,
    /// The search in progress, unless its client has disconnected.
    running: Option<Search>,
}

impl PendingRequests for Searches {
    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.waiting.retain(|search| !is_gone(search.requester));
        self.running.take_if(|search| is_gone(search.requester));
    }
}

impl Searches {
    /// Responds to a finished search, and starts the next one.
    pub(super) fn advance(&mut self, cx: &mut Context) {
        loop {
            if !self.is_running {
                let Some(next) = self.waiting.pop_front() else {
                    return;
                };
                assert!(self.running.is_none(), "one search runs at a time");
                cx.replica.search_by_time(next.query);
                (self.is_running, self.running) = (true, Some(next));
            }
            let Some(found) = cx.replica.take_found() else {
                return;
            };
            self.is_running = false;
            let Some(mut search) = self.running.take() else {
                continue;
            };
            let partition = &mut search.response.topics[search.at.0].partitions[search.at.1];
            match found {
                Ok(Some(record)) => {
                    (partition.offset, partition.timestamp) = (record.offset, record.timestamp);
                    partition.leader_epoch = record.epoch;
                }
                Ok(None) => {}
                Err(error) => partition.error_code = for_client(search.requester, error),
            }
            cx.respond(search.requester, search.response);
        }
    }
}

fn for_client(requester: Requester, error: ErrorCode) -> ErrorCode {
    error_for_version(ApiKey::ListOffsets, requester.origin.version, error)
}

/// Returns whether the response could be changed by records that are committed later.
pub(super) fn depends_on_end(request: &ListOffsetsRequest) -> bool {
    let mut asked = request.topics.iter().flat_map(|topic| &topic.partitions);
    asked.any(|one| matches!(one.timestamp, LATEST_TIMESTAMP | MAX_TIMESTAMP | 0..))
}

enum Listed {
    At(Offset),
    Nothing,
    ByTime(TimeQuery),
}

impl Searches {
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
                    Ok(Listed::At(offset)) => {
                        (listed.offset, listed.leader_epoch) = (offset, cx.replica.raft().epoch())
                    }
                    Ok(Listed::Nothing) => {}
                    Ok(Listed::ByTime(query)) if search.is_none() => {
                        search = Some((query, (response.topics.len(), partitions.len())))
                    }
                    // Kafka refuses a repeated partition too.
                    Ok(Listed::ByTime(_)) => listed.error_code = ErrorCode::INVALID_REQUEST,
                    Err(error) => listed.error_code = for_client(requester, error),
                }
                partitions.push(listed);
            }
            let name = topic.name.clone();
            response
                .topics
                .push(ListOffsetsTopicResponse { name, partitions });
        }
        match search {
            Some((query, at)) => self.waiting.push_back(Search {
                requester,
                query,
                response,
                at,
            }),
            None => cx.respond(requester, response),
        }
    }

    fn list_offset(
        &self,
        cx: &Context,
        topic: &str,
        asked: &ListOffsetsPartition,
    ) -> Result<Listed, ErrorCode> {
        if topic != cx.broker.identity.topic_name || asked.partition_index != 0 {
            return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        }
        if !cx.broker.serves_reads(cx.replica) {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        epoch_error(cx.replica, asked.current_leader_epoch).map_or(Ok(()), Err)?;
        let end = cx
            .replica
            .latest_offset()
            .ok_or(ErrorCode::OFFSET_NOT_AVAILABLE)?;
        Ok(match asked.timestamp {
            LATEST_TIMESTAMP => Listed::At(end),
            EARLIEST_TIMESTAMP | EARLIEST_LOCAL_TIMESTAMP => {
                Listed::At(cx.replica.listed_earliest_offset(end))
            }
            FIRST_SEGMENT_TIMESTAMP => Listed::At(cx.replica.segments_served_from()),
            // There is no remote storage.
            LATEST_TIERED_TIMESTAMP | EARLIEST_PENDING_UPLOAD_TIMESTAMP => Listed::Nothing,
            _ if self.waiting.len() >= SEARCHES_MAX => {
                return Err(ErrorCode::OFFSET_NOT_AVAILABLE);
            }
            MAX_TIMESTAMP => Listed::ByTime(TimeQuery::Latest),
            time @ 0.. => Listed::ByTime(TimeQuery::AtOrAfter(time)),
            _ => return Err(ErrorCode::UNSUPPORTED_VERSION),
        })
    }
}
