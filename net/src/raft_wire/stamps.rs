//! Encodes and decodes *stamps*: the log history and version metadata that Quorate nodes attach to
//! Raft messages.

use quorate_client::outbound::SOFTWARE_NAME;
use quorate_raft::{
    Epoch, FirstBatch, Gap, HistoryId, Landmarks, Names, Offset, OffsetAndEpoch, Stamp,
};
use quorate_wire::api_versions::ApiVersionsRequest;
use quorate_wire::{ApiRequest, ApiResponse, NodeStamp};

/// The software version prefixes of the Quorate releases whose ApiVersions request may lack the
/// `process` field. Such a node is recognized by its software name and version instead, and is
/// assumed to read only log format version 0.
const FIRST_RELEASES: [&str; 2] = ["0.1.", "0.2."];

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

fn to_wire(stamp: Stamp) -> NodeStamp {
    let first = stamp.first_batch;
    let marks = stamp.landmarks;
    NodeStamp {
        origin_epoch: marks.origin_epoch.unwrap_or_default(),
        alone_since: marks.alone_since.unwrap_or(NO_OFFSET),
        last_epoch: marks.last_epoch.unwrap_or_default(),
        several_since: marks.several_since.unwrap_or(NO_OFFSET),
        first_state: first.map_or(0, |first| 1 + i8::from(first.is_committed)),
        first_epoch: first.map(|first| first.epoch).unwrap_or_default(),
        first_crc: first.map_or(0, |first| first.crc.cast_signed()),
        origin: stamp.history.origin.cast_signed(),
        history: stamp.history.id.cast_signed(),
        is_founding: stamp.is_founding,
        readable_version: stamp.readable_version.cast_signed(),
        stored_version: stamp.stored_version.cast_signed(),
        wanted_version: stamp.wanted_version.cast_signed(),
        locates_retries: stamp.locates_retries,
        committed_voters_end: stamp
            .committed_voters
            .map_or(0, |record| record.offset.0 + 1),
        committed_voters_epoch: stamp.committed_voters.map_or(0, |record| record.epoch.0),
        is_locked: stamp.is_locked,
        names_voters: stamp.names_voters,
        founding_list: stamp.founding_list.cast_signed(),
        stored_name: stamp.names.stored.cast_signed(),
        configured_name: stamp.names.configured.cast_signed(),
        is_new: stamp.names.is_new,
        clock_s: stamp.clock_s,
        gap: match stamp.gap {
            Gap::Settled => 0,
            Gap::Open => 1,
            Gap::Agreed => 2,
        },
    }
}

fn from_wire(wire: &NodeStamp) -> Option<Stamp> {
    (wire.readable_version > 0).then_some(Stamp {
        history: HistoryId {
            origin: wire.origin.cast_unsigned(),
            id: wire.history.cast_unsigned(),
        },
        is_founding: wire.is_founding,
        first_batch: (wire.first_state > 0).then_some(FirstBatch {
            epoch: wire.first_epoch,
            crc: wire.first_crc.cast_unsigned(),
            is_committed: wire.first_state > 1,
        }),
        landmarks: Landmarks {
            origin_epoch: Some(wire.origin_epoch).filter(|epoch| *epoch > Epoch(0)),
            alone_since: Some(wire.alone_since).filter(|offset| *offset > NO_OFFSET),
            last_epoch: Some(wire.last_epoch).filter(|epoch| *epoch > Epoch(0)),
            several_since: Some(wire.several_since).filter(|offset| *offset > NO_OFFSET),
        },
        is_older: false,
        readable_version: wire.readable_version.cast_unsigned(),
        stored_version: wire.stored_version.cast_unsigned(),
        wanted_version: wire.wanted_version.cast_unsigned(),
        locates_retries: wire.locates_retries,
        committed_voters: (wire.committed_voters_end > 0).then(|| {
            OffsetAndEpoch::new(
                Offset(wire.committed_voters_end - 1),
                Epoch(wire.committed_voters_epoch),
            )
        }),
        is_locked: wire.is_locked,
        names_voters: wire.names_voters,
        founding_list: wire.founding_list.cast_unsigned(),
        names: Names {
            stored: wire.stored_name.cast_unsigned(),
            configured: wire.configured_name.cast_unsigned(),
            is_new: wire.is_new,
        },
        clock_s: wire.clock_s,
        gap: match wire.gap {
            0 => Gap::Settled,
            1 => Gap::Open,
            _ => Gap::Agreed,
        },
    })
}

/// Attaches `stamp` to a Raft request. This metadata identifies the sender's log and its supported
/// format versions.
pub fn stamp_request(request: &mut ApiRequest, stamp: Option<Stamp>) {
    if let (Some(field), Some(stamp)) = (stamp_of!(ApiRequest, request, &mut), stamp) {
        *field = to_wire(stamp);
    }
}

/// Attaches `stamp` to a Raft response. This metadata identifies the sender's log and its supported
/// format versions.
pub fn stamp_response(response: &mut ApiResponse, stamp: Option<Stamp>) {
    if let (Some(field), Some(stamp)) = (stamp_of!(ApiResponse, response, &mut), stamp) {
        *field = to_wire(stamp);
    }
}

/// Returns the metadata in a Raft request that identifies the sender's log and its supported format
/// versions, if present.
#[must_use]
pub fn request_stamp(request: &ApiRequest) -> Option<Stamp> {
    stamp_of!(ApiRequest, request, &).and_then(from_wire)
}

/// Returns the metadata in a Raft response that identifies the sender's log and its supported
/// format versions, if present.
#[must_use]
pub fn response_stamp(response: &ApiResponse) -> Option<Stamp> {
    stamp_of!(ApiResponse, response, &).and_then(from_wire)
}

/// Infers an older Quorate node's log compatibility metadata from its ApiVersions request. Older
/// releases do not attach this metadata to their Raft messages.
///
/// Returns `None` if the sender is not recognized as a Quorate node.
#[must_use]
pub fn implied_stamp(request: &ApiVersionsRequest) -> Option<Stamp> {
    if let Some(process) = request.process.first() {
        return Some(Stamp::of_older_release(u8::from(process.kraft_version > 0)));
    }
    let version = &request.client_software_version;
    let is_first = FIRST_RELEASES.iter().any(|old| version.starts_with(old));
    (request.client_software_name == SOFTWARE_NAME && is_first).then(|| Stamp::of_older_release(0))
}
