//! Encodes and decodes *stamps*: the log history and version metadata that Quorate nodes attach to
//! Raft messages.
//!
//! This module also decides which nodes run a release before 0.8.0, which the core then rejects.
//! The response to a handshake names no release, so the decision rests on these signs:
//!
//! - From 0.3.0 on, every stamp has the highest log version that its sender reads.
//! - Earlier releases send no stamps, just like Kafka. Their handshakes tell them apart.

use crate::outbound::{Outbound, SOFTWARE_NAME};
use quorate_raft::{
    Epoch, EpochChecksum, FirstBatchFingerprint, HistoryId, LOG_VERSION_EXPIRY, LogLineage, Offset,
    OffsetAndEpoch, QuorumNameHashes, RestoreGapState, SenderMetadata,
};
use quorate_wire::api_versions::ApiVersionsRequest;
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, NodeStamp, QUORATE_PEER_FEATURE};

/// The highest log version that release 0.8.0 reads. All earlier releases stop below it.
const SUPPORTED_READABLE_LOG_VERSION_MIN: u8 = LOG_VERSION_EXPIRY;

/// The software version prefixes of the releases that send no stamps.
const STAMPLESS_VERSION_PREFIXES: [&str; 2] = ["0.1.", "0.2."];

/// Borrows the `stamp` field (the sender's log compatibility metadata) of a Raft request or
/// response, mutably or immutably.
macro_rules! stamp_of {
    ($kind:ident, $message:expr, $($reference:tt)+) => {
        match $message {
            $kind::Vote(message) => Some($($reference)+ message.stamp),
            $kind::BeginQuorumEpoch(message) => Some($($reference)+ message.stamp),
            $kind::EndQuorumEpoch(message) => Some($($reference)+ message.stamp),
            $kind::Fetch(message) => Some($($reference)+ message.stamp),
            $kind::FetchSnapshot(message) => Some($($reference)+ message.stamp),
            _ => None,
        }
    };
}

/// The sentinel for an absent offset. It cannot be -1, which is the offset of a log's initial voter
/// set.
const NO_OFFSET: Offset = Offset(-2);

fn compatibility_stamp_to_wire(stamp: SenderMetadata) -> NodeStamp {
    let first = stamp.first_batch;
    let marks = stamp.log_lineage;
    NodeStamp {
        origin_epoch: marks.restore_epoch.unwrap_or_default(),
        alone_since: marks.sole_voter_since_offset.unwrap_or(NO_OFFSET),
        last_epoch: marks.last_epoch.unwrap_or_default(),
        several_since: marks.multi_voter_record_offset.unwrap_or(NO_OFFSET),
        first_state: first.map_or(0, |first| 1 + i8::from(first.is_committed)),
        first_epoch: first.map(|first| first.epoch).unwrap_or_default(),
        first_crc: first.map_or(0, |first| first.crc.cast_signed()),
        origin: stamp.history_id.restore_origin_id.cast_signed(),
        history: stamp.history_id.id.cast_signed(),
        is_founding: stamp.is_bootstrapping,
        readable_version: stamp.readable_log_version.cast_signed(),
        stored_version: stamp.stored_log_version.cast_signed(),
        wanted_version: stamp.requested_log_version.cast_signed(),
        // Release 0.8.0 searches for retries only if its peers announce this feature.
        locates_retries: true,
        is_leader: stamp.is_leader,
        committed_voters_end: stamp
            .committed_voters_position
            .map_or(0, |record| record.offset.0 + 1),
        committed_voters_epoch: stamp
            .committed_voters_position
            .map_or(0, |record| record.epoch.0),
        voter_keys_checksum: stamp.voter_keys_checksum.cast_signed(),
        listed_address_checksum: stamp.listed_address_checksum.cast_signed(),
        is_locked: stamp.is_ineligible_to_lead,
        is_building_key_index: stamp.is_building_key_index,
        fetched_epoch_checksum: epoch_checksum_to_wire(stamp.fetched_epoch_checksum),
        committed_epoch_checksum: epoch_checksum_to_wire(stamp.committed_epoch_checksum),
        leader_address_checksum: stamp.leader_address_checksum.cast_signed(),
        names_voters: stamp.has_voters_in_log,
        founding_list: stamp.bootstrap_voters_checksum.cast_signed(),
        stored_name: stamp.quorum_name_hashes.stored_hash.cast_signed(),
        configured_name: stamp.quorum_name_hashes.configured_hash.cast_signed(),
        is_new: stamp.quorum_name_hashes.is_new_node,
        clock_s: stamp.unix_time_s,
        gap: match stamp.restore_gap {
            RestoreGapState::Settled => 0,
            RestoreGapState::Open => 1,
            RestoreGapState::Agreed => 2,
        },
    }
}

fn compatibility_stamp_from_wire(wire: &NodeStamp) -> Option<SenderMetadata> {
    (wire.readable_version > 0).then_some(SenderMetadata {
        history_id: HistoryId {
            restore_origin_id: wire.origin.cast_unsigned(),
            id: wire.history.cast_unsigned(),
        },
        is_bootstrapping: wire.is_founding,
        first_batch: (wire.first_state > 0).then_some(FirstBatchFingerprint {
            epoch: wire.first_epoch,
            crc: wire.first_crc.cast_unsigned(),
            is_committed: wire.first_state > 1,
        }),
        log_lineage: LogLineage {
            restore_epoch: Some(wire.origin_epoch).filter(|epoch| *epoch > Epoch(0)),
            sole_voter_since_offset: Some(wire.alone_since).filter(|offset| *offset > NO_OFFSET),
            last_epoch: Some(wire.last_epoch).filter(|epoch| *epoch > Epoch(0)),
            multi_voter_record_offset: Some(wire.several_since)
                .filter(|offset| *offset > NO_OFFSET),
        },
        is_unsupported_release: wire.readable_version.cast_unsigned()
            < SUPPORTED_READABLE_LOG_VERSION_MIN,
        readable_log_version: wire.readable_version.cast_unsigned(),
        stored_log_version: wire.stored_version.cast_unsigned(),
        requested_log_version: wire.wanted_version.cast_unsigned(),
        committed_voters_position: (wire.committed_voters_end > 0).then(|| {
            OffsetAndEpoch::new(
                Offset(wire.committed_voters_end - 1),
                Epoch(wire.committed_voters_epoch),
            )
        }),
        voter_keys_checksum: wire.voter_keys_checksum.cast_unsigned(),
        listed_address_checksum: wire.listed_address_checksum.cast_unsigned(),
        is_ineligible_to_lead: wire.is_locked,
        is_building_key_index: wire.is_building_key_index,
        has_readers: false,
        fetched_epoch_checksum: epoch_checksum_from_wire(wire.fetched_epoch_checksum),
        committed_epoch_checksum: epoch_checksum_from_wire(wire.committed_epoch_checksum),
        is_leader: wire.is_leader,
        leader_address_checksum: wire.leader_address_checksum.cast_unsigned(),
        has_voters_in_log: wire.names_voters,
        bootstrap_voters_checksum: wire.founding_list.cast_unsigned(),
        quorum_name_hashes: QuorumNameHashes {
            stored_hash: wire.stored_name.cast_unsigned(),
            configured_hash: wire.configured_name.cast_unsigned(),
            is_new_node: wire.is_new,
        },
        unix_time_s: wire.clock_s,
        restore_gap: match wire.gap {
            0 => RestoreGapState::Settled,
            1 => RestoreGapState::Open,
            _ => RestoreGapState::Agreed,
        },
    })
}

/// Attaches `stamp` to a Raft request. This metadata identifies the sender's log and its supported
/// format versions.
pub fn set_request_compatibility_stamp(request: &mut ApiRequest, stamp: Option<SenderMetadata>) {
    if let (Some(field), Some(stamp)) = (stamp_of!(ApiRequest, request, &mut), stamp) {
        *field = compatibility_stamp_to_wire(stamp);
    }
    // Only a Fetch needs this field, and release 0.8.0 reads it from the options.
    if let (ApiRequest::Fetch(fetch), Some(stamp)) = (request, stamp) {
        for partition in fetch.topics.iter_mut().flat_map(|one| &mut one.partitions) {
            partition.options.has_readers = stamp.has_readers;
        }
    }
}

/// Attaches `stamp` to a Raft response. This metadata identifies the sender's log and its supported
/// format versions.
pub fn set_response_compatibility_stamp(response: &mut ApiResponse, stamp: Option<SenderMetadata>) {
    if let (Some(field), Some(stamp)) = (stamp_of!(ApiResponse, response, &mut), stamp) {
        *field = compatibility_stamp_to_wire(stamp);
    }
}

/// Returns the metadata in a Raft request that identifies the sender's log and its supported format
/// versions, if present.
#[must_use]
pub fn request_compatibility_stamp(request: &ApiRequest) -> Option<SenderMetadata> {
    let mut stamp = stamp_of!(ApiRequest, request, &).and_then(compatibility_stamp_from_wire)?;
    if let ApiRequest::Fetch(fetch) = request {
        let partition = fetch.topics.first().and_then(|one| one.partitions.first());
        stamp.has_readers = partition.is_some_and(|one| one.options.has_readers);
    }
    Some(stamp)
}

/// Returns the metadata in a Raft response that identifies the sender's log and its supported
/// format versions, if present.
#[must_use]
pub fn response_compatibility_stamp(response: &ApiResponse) -> Option<SenderMetadata> {
    stamp_of!(ApiResponse, response, &).and_then(compatibility_stamp_from_wire)
}

/// Returns a substitute for the stamps of a node that has connected with `handshake`, if its
/// release sends none.
#[must_use]
pub fn stampless_caller_metadata(handshake: &ApiVersionsRequest) -> Option<SenderMetadata> {
    let has_prefix = |prefix| handshake.client_software_version.starts_with(prefix);
    let is_stampless = handshake.client_software_name == SOFTWARE_NAME
        && STAMPLESS_VERSION_PREFIXES.into_iter().any(has_prefix);
    is_stampless.then(unsupported_release_metadata)
}

/// Returns a substitute for the stamps of the node that `link` has reached, if its release sends
/// none. Such a release does not know AskState either.
///
/// A missing stamp alone proves nothing, because every release omits it from a refusal that the
/// core has not seen, such as one for a wrong cluster id.
pub(crate) fn stampless_responder_metadata(link: &Outbound) -> Option<SenderMetadata> {
    let is_stampless =
        link.peer_has_feature(QUORATE_PEER_FEATURE) && link.version_of(ApiKey::AskState).is_none();
    is_stampless.then(unsupported_release_metadata)
}

fn unsupported_release_metadata() -> SenderMetadata {
    SenderMetadata {
        is_unsupported_release: true,
        ..SenderMetadata::default()
    }
}

fn epoch_checksum_to_wire(checksum: Option<EpochChecksum>) -> i64 {
    checksum.map_or(0, |sum| i64::from(sum.epoch.0) << 32 | i64::from(sum.crc))
}

fn epoch_checksum_from_wire(wire: i64) -> Option<EpochChecksum> {
    (wire >> 32 > 0).then_some(EpochChecksum {
        epoch: Epoch((wire >> 32) as i32),
        crc: wire as u32,
    })
}
