//! Uses the recovery point (`log/recovery_point.rs`) to skip old segments after a crash.
//!
//! The point is valid only if the segments that it lists have the recorded lengths and their index
//! files. Later segments are scanned as usual.

use crate::disk::Disk;
use crate::log::derived::DerivedState;
use crate::log::recovery_point::{RecoveryPoint, segment_lengths};
use crate::log::segment_index::IndexedSegment;
use crate::log::voter_sets::VoterSets;
use crate::recovery::found::Inspection;
use crate::recovery::inspect::Directory;
use crate::recovery::trust::has_indexes;
use crate::recovery::walk::SkippedPrefix;
use quorate_raft::{EpochStart, OffsetAndEpoch};

/// Returns the log prefix that recovery need not scan, if a valid recovery checkpoint exists.
pub(crate) fn recovery_point<D: Disk>(
    disk: &D,
    what: &Inspection<'_>,
    directory: &Directory,
) -> Option<SkippedPrefix> {
    let is_ours = directory.identity.is_some() && directory.clean.is_none();
    let point = is_ours.then(|| RecoveryPoint::read(disk, what.dir))??;
    let segments = &directory.segments;
    let start = directory.log_start.offset;
    let noted = point.segments.iter().filter(|(base, _)| *base >= start);
    let (before, [first, later @ ..]) = segments.split_at_checked(noted.clone().count())? else {
        return None;
    };
    // The point may lie at the end of `first`, where the next segment has begun since.
    let holds_point = *first <= point.at && later.first().is_none_or(|next| *next >= point.at);
    let lengths = segment_lengths(disk, what.dir, before).ok()?;
    let are_same = holds_point && noted.eq(&lengths) && !before.is_empty();
    if !are_same
        || !before
            .iter()
            .all(|base| has_indexes(what, directory, *base))
    {
        return None;
    }
    let epochs = directory.checkpoint.as_ref()?.iter();
    let mut epochs: Vec<EpochStart> = epochs.copied().collect();
    epochs.retain(|entry| entry.start_offset < *first);
    let mut voter_sets = VoterSets::decode(&point.voters)?;
    voter_sets.truncate_to(*first);
    let last = epochs.last().map(|last| last.epoch);
    Some(SkippedPrefix {
        segments: before.len(),
        end: OffsetAndEpoch::new(*first, last.unwrap_or(directory.log_start.epoch)),
        epochs,
        indexed: lengths
            .iter()
            .map(|(base, bytes)| IndexedSegment::sealed(*base, *bytes))
            .collect(),
        voter_sets,
        producers: DerivedState::restore_if_complete(what.producers, point.at, &point.producers)?,
        producers_at: point.at,
        bytes: lengths.iter().map(|(_, bytes)| bytes).sum(),
    })
}
