//! Uses the recovery point (`log/recovery_point.rs`) to skip old segments after a crash.
//!
//! The point is valid only if the segments that it lists have the recorded lengths and their index
//! files. Later segments are scanned as usual.

use crate::disk::Disk;
use crate::log::derived::DerivedState;
use crate::log::recovery_point::{RecoveryPoint, segment_lengths};
use crate::log::segment_index::IndexedSegment;
use crate::log::voter_sets::VoterSets;
use crate::recovery::found::InspectionParams;
use crate::recovery::inspect::LogDirMetadata;
use crate::recovery::trust::has_index_files;
use crate::recovery::walk::SkippedPrefix;
use quorate_raft::{EpochStart, OffsetAndEpoch};

/// Returns the log prefix that recovery need not scan, if a valid recovery checkpoint exists.
pub(crate) fn find_skippable_log_prefix<D: Disk>(
    disk: &D,
    what: &InspectionParams<'_>,
    directory: &LogDirMetadata,
) -> Option<SkippedPrefix> {
    let is_ours = directory.log_identity.is_some() && directory.clean_shutdown.is_none();
    let point = is_ours.then(|| RecoveryPoint::read(disk, what.dir))??;
    let segments = &directory.segments;
    let start = directory.log_start.offset;
    let noted = point
        .segment_lengths
        .iter()
        .filter(|(base, _)| *base >= start);
    let (before, [first, later @ ..]) = segments.split_at_checked(noted.clone().count())? else {
        return None;
    };
    // The point may lie at the end of `first`, where the next segment has begun since.
    let holds_point =
        *first <= point.offset && later.first().is_none_or(|next| *next >= point.offset);
    let lengths = segment_lengths(disk, what.dir, before).ok()?;
    let are_same = holds_point && noted.eq(&lengths) && !before.is_empty();
    if !are_same
        || !before
            .iter()
            .all(|base| has_index_files(what, directory, *base))
    {
        return None;
    }
    let epochs = directory.epoch_checkpoint.as_ref()?.iter();
    let mut epochs: Vec<EpochStart> = epochs.copied().collect();
    epochs.retain(|entry| entry.start_offset < *first);
    let mut voter_sets = VoterSets::decode(&point.voter_set_batches)?;
    voter_sets.truncate_to(*first);
    let last = epochs.last().map(|last| last.epoch);
    Some(SkippedPrefix {
        segment_count: before.len(),
        end: OffsetAndEpoch::new(*first, last.unwrap_or(directory.log_start.epoch)),
        epochs,
        indexed_segments: lengths
            .iter()
            .map(|(base, bytes)| IndexedSegment::new_sealed(*base, *bytes))
            .collect(),
        voter_sets,
        derived_state: DerivedState::decode_if_has_group_members(
            what.producer_limits,
            point.offset,
            &point.encoded_derived_state,
        )?,
        derived_state_offset: point.offset,
        bytes: lengths.iter().map(|(_, bytes)| bytes).sum(),
    })
}
