//! Commits, fetches and deletes consumer group offsets.
//!
//! Responses reflect the whole log, including uncommitted records. The caller must hold them back
//! until those records are committed.

use super::{Coordinator, check_group_name, to_error_code};
use crate::groups::group::RebalancePhase;
use quorate_format::CommittedOffset;
use quorate_raft::{ErrorCode, Instant, Offset};
use quorate_storage::GroupOffsets;
use quorate_wire::delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse, DeletedGroup};
use quorate_wire::offset_commit::{
    OffsetCommitPartition, OffsetCommitPartitionResponse, OffsetCommitRequest,
    OffsetCommitResponse, OffsetCommitTopicResponse,
};
use quorate_wire::offset_delete::{OffsetDeleteRequest, OffsetDeleteResponse};
use quorate_wire::offset_fetch::{
    OffsetFetchGroupResponse, OffsetFetchPartitionResponse, OffsetFetchRequest,
    OffsetFetchResponse, OffsetFetchTopic, OffsetFetchTopicResponse,
};
use std::collections::BTreeSet;

/// Size limit for the metadata of an offset commit (Kafka's default `offset.metadata.max.bytes`).
const METADATA_BYTES_MAX: usize = 4096;
/// Minimum time for which an empty group's offset is kept after its commit (Kafka's default).
pub const OFFSET_RETENTION_MS: i64 = 7 * 24 * 60 * 60 * 1000;
/// The first OffsetFetch version that can query several groups at once.
const MULTI_GROUP_MIN_VERSION: i16 = 8;

/// The coordinator's interface for reading and writing group offsets in the leader's log.
pub trait OffsetLog {
    /// Returns the offsets of all groups as of the end of the log.
    fn offsets(&self) -> &GroupOffsets;

    /// Returns the wall-clock time in milliseconds since the Unix epoch.
    fn time_ms(&self) -> i64;

    /// Appends a record that sets the offset of `group`, or deletes it if `offset` is `None`.
    ///
    /// # Errors
    /// Returns the error code to send to the client. Nothing is appended in that case.
    fn append(&mut self, group: &str, offset: Option<&CommittedOffset>) -> Result<(), ErrorCode>;
}

impl<T> Coordinator<T> {
    fn check_partition(&self, topic: &str, index: i32) -> Result<(), ErrorCode> {
        if topic == self.topic && index == 0 {
            Ok(())
        } else {
            Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
        }
    }

    /// Handles an OffsetCommit request, appending the group's new offset to `log`.
    pub fn commit(
        &mut self,
        now: Instant,
        log: &mut impl OffsetLog,
        request: &OffsetCommitRequest,
    ) -> OffsetCommitResponse {
        let allowed = self.check_sender_may_commit(now, request);
        // If the request names the partition twice, the last entry counts.
        let ours = request
            .topics
            .iter()
            .filter(|topic| topic.name == self.topic);
        let last = ours
            .flat_map(|topic| &topic.partitions)
            .rfind(|one| one.partition_index == 0);
        let stored = allowed.and_then(|()| {
            last.map_or(Ok(()), |last| {
                self.store_offset(now, log, &request.group_id, last)
            })
        });
        let topics = request.topics.iter().map(|topic| {
            let indexes = topic.partitions.iter().map(|one| one.partition_index);
            self.partition_results(&topic.name, indexes, || stored)
        });
        OffsetCommitResponse {
            topics: topics.collect(),
            ..Default::default()
        }
    }

    /// Builds the per-partition results for a topic. Calls `result` for the log's partition, and
    /// reports all others as unknown.
    fn partition_results(
        &self,
        topic: &str,
        indexes: impl Iterator<Item = i32>,
        mut result: impl FnMut() -> Result<(), ErrorCode>,
    ) -> OffsetCommitTopicResponse {
        let partitions = indexes.map(|index| OffsetCommitPartitionResponse {
            partition_index: index,
            error_code: to_error_code(self.check_partition(topic, index).and_then(|()| result())),
        });
        OffsetCommitTopicResponse {
            name: topic.to_owned(),
            partitions: partitions.collect(),
        }
    }

    /// Checks that the sender may commit offsets for the group. Non-members may do so only while
    /// the group is empty.
    fn check_sender_may_commit(
        &mut self,
        now: Instant,
        request: &OffsetCommitRequest,
    ) -> Result<(), ErrorCode> {
        check_group_name(&request.group_id)?;
        let generation = request.generation_id_or_member_epoch;
        if generation < 0 && self.non_empty_group(&request.group_id).is_none() {
            return Ok(());
        }
        let group = self
            .groups
            .get_mut(&request.group_id)
            .ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        group.refresh_session(
            now,
            &request.member_id,
            request.group_instance_id.as_deref(),
            generation,
        )?;
        match group.phase {
            RebalancePhase::Syncing(_) => Err(ErrorCode::REBALANCE_IN_PROGRESS),
            RebalancePhase::Joining(_) | RebalancePhase::Stable => Ok(()),
        }
    }

    fn store_offset(
        &mut self,
        now: Instant,
        log: &mut impl OffsetLog,
        group: &str,
        partition: &OffsetCommitPartition,
    ) -> Result<(), ErrorCode> {
        let new = CommittedOffset {
            offset: partition.committed_offset,
            epoch: partition.committed_leader_epoch,
            time_ms: log.time_ms(),
            metadata: partition.committed_metadata.clone().unwrap_or_default(),
        };
        if new.metadata.len() > METADATA_BYTES_MAX {
            return Err(ErrorCode::OFFSET_METADATA_TOO_LARGE);
        }
        // Idle consumers repeat their commit every few seconds. Storing one per day is enough to
        // keep the offset from expiring.
        let is_repeated = log.offsets().get(group).is_some_and(|old| {
            (old.offset, old.epoch, &old.metadata) == (new.offset, new.epoch, &new.metadata)
                && new.time_ms.saturating_sub(old.time_ms) < OFFSET_RETENTION_MS / 7
        });
        if is_repeated {
            return Ok(());
        }
        while !log.offsets().fits(group, &new) {
            let Some(expired) = self.oldest_expired_group(log) else {
                if self.warning_throttle.admit(now).is_some() {
                    tracing::warn!(
                        ?group,
                        "cannot commit the offset of a consumer group: the offsets of all groups \
                         have reached 1 MiB. Delete unused groups with `quorate group delete`"
                    );
                }
                return Err(ErrorCode::INVALID_COMMIT_OFFSET_SIZE);
            };
            log.append(&expired, None)?;
            tracing::info!(group = ?expired, "deleted the offset of an unused consumer group");
        }
        let appended = log.append(group, Some(&new));
        if appended == Err(ErrorCode::POLICY_VIOLATION)
            && self.warning_throttle.admit(now).is_some()
        {
            tracing::warn!(
                ?group,
                "cannot commit the offset of a consumer group: the records of consumer groups \
                 have reached their size limit in the log. Raise log.max.bytes, or let the log be \
                 compacted"
            );
        }
        appended
    }

    fn oldest_expired_group(&self, log: &impl OffsetLog) -> Option<String> {
        let expired = log.offsets().iter().filter(|(name, offset)| {
            offset.time_ms < log.time_ms() - OFFSET_RETENTION_MS
                && self.non_empty_group(name).is_none()
        });
        let (name, _) = expired.min_by_key(|(_, offset)| offset.time_ms)?;
        Some(name.clone())
    }

    /// Deletes a group's offset. Fails with the error code `in_use` if the group has members.
    fn delete_group_offset(
        &self,
        log: &mut impl OffsetLog,
        group: &str,
        in_use: ErrorCode,
    ) -> Result<(), ErrorCode> {
        check_group_name(group)?;
        if self.non_empty_group(group).is_some() {
            return Err(in_use);
        }
        log.offsets()
            .get(group)
            .ok_or(ErrorCode::GROUP_ID_NOT_FOUND)?;
        log.append(group, None)
    }

    /// Deletes groups without members.
    pub fn delete_groups(
        &self,
        log: &mut impl OffsetLog,
        request: &DeleteGroupsRequest,
    ) -> DeleteGroupsResponse {
        let results = request.groups_names.iter().map(|group| DeletedGroup {
            group_id: group.clone(),
            error_code: to_error_code(self.delete_group_offset(
                log,
                group,
                ErrorCode::NON_EMPTY_GROUP,
            )),
        });
        DeleteGroupsResponse {
            results: results.collect(),
            ..Default::default()
        }
    }

    /// Deletes the offset of a group without members.
    pub fn delete_offsets(
        &self,
        log: &mut impl OffsetLog,
        request: &OffsetDeleteRequest,
    ) -> OffsetDeleteResponse {
        let group = &request.group_id;
        let mut response = OffsetDeleteResponse::default();
        if self.non_empty_group(group).is_none() && log.offsets().get(group).is_none() {
            response.error_code = ErrorCode::GROUP_ID_NOT_FOUND;
            return response;
        }
        for topic in &request.topics {
            let indexes = topic.partition_indexes.iter().copied();
            let delete =
                || self.delete_group_offset(log, group, ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC);
            response
                .topics
                .push(self.partition_results(&topic.name, indexes, delete));
        }
        response
    }
}

/// Builds the response to an OffsetFetch request. `topic` is the topic name of the log.
#[must_use]
pub fn fetch_offsets(
    offsets: &GroupOffsets,
    topic: &str,
    version: i16,
    request: &OffsetFetchRequest,
) -> OffsetFetchResponse {
    let mut response = OffsetFetchResponse::default();
    if version < MULTI_GROUP_MIN_VERSION {
        response.topics = fetch_group_offsets(
            offsets.get(&request.group_id),
            topic,
            request.topics.as_deref(),
        );
    }
    // Skip duplicates, so that a small request cannot cause a huge response.
    let mut seen = BTreeSet::new();
    for group in request
        .groups
        .iter()
        .filter(|one| seen.insert(&one.group_id))
    {
        response.groups.push(OffsetFetchGroupResponse {
            group_id: group.group_id.clone(),
            topics: fetch_group_offsets(
                offsets.get(&group.group_id),
                topic,
                group.topics.as_deref(),
            ),
            ..Default::default()
        });
    }
    response
}

/// Builds one group's part of an OffsetFetch response. If `asked` is `None`, it covers every
/// partition that has an offset.
fn fetch_group_offsets(
    committed: Option<&CommittedOffset>,
    topic: &str,
    asked: Option<&[OffsetFetchTopic]>,
) -> Vec<OffsetFetchTopicResponse> {
    let all = committed.map(|_| OffsetFetchTopic {
        name: topic.to_owned(),
        partition_indexes: vec![0],
    });
    // Include the metadata only once, so that repeating a partition cannot inflate the response.
    let mut metadata = committed.map(|one| one.metadata.clone());
    let topics = asked.unwrap_or(all.as_slice()).iter().map(|asked| {
        let partitions = asked.partition_indexes.iter().map(|&partition_index| {
            let mut partition = OffsetFetchPartitionResponse {
                partition_index,
                committed_offset: Offset(-1),
                ..Default::default()
            };
            if let Some(committed) = committed
                && asked.name == topic
                && partition_index == 0
            {
                partition.committed_offset = committed.offset;
                partition.committed_leader_epoch = committed.epoch;
                partition.metadata = Some(metadata.take().unwrap_or_default());
            }
            partition
        });
        OffsetFetchTopicResponse {
            name: asked.name.clone(),
            partitions: partitions.collect(),
        }
    });
    topics.collect()
}
