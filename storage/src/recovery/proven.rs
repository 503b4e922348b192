//! What a start after a kill need not read (`log/proof.rs`). The proof counts if the segments that
//! it vouches for are as long as it says and have their indexes. What it does not cover is read,
//! and judged as ever.

use crate::disk::Disk;
use crate::log::producers::ProducerStates;
use crate::log::proof::{Proof, segment_lengths};
use crate::log::segment_index::IndexedSegment;
use crate::log::voter_sets::VoterSets;
use crate::recovery::found::Inspection;
use crate::recovery::inspect::Directory;
use crate::recovery::trust::has_indexes;
use crate::recovery::walk::Proven;
use quorate_raft::{EpochStart, OffsetAndEpoch};

/// The part of the log that need not be read.
pub(crate) fn proven<D: Disk>(
    disk: &D,
    what: &Inspection<'_>,
    directory: &Directory,
) -> Option<Proven> {
    let is_ours = directory.identity.is_some() && directory.clean.is_none();
    let proof = is_ours.then(|| Proof::read(disk, what.dir))??;
    let segments = &directory.segments;
    let holder = segments.partition_point(|base| *base <= proof.at);
    let (first, before) = segments[..holder].split_last()?;
    let lengths = segment_lengths(disk, what.dir, before).ok()?;
    let start = directory.log_start.offset;
    let noted = proof.segments.iter().filter(|(base, _)| *base >= start);
    let are_same = noted.eq(&lengths) && !before.is_empty();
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
    let mut voter_sets = VoterSets::decode(&proof.voters)?;
    voter_sets.truncate_to(*first);
    let last = epochs.last().map(|last| last.epoch);
    Some(Proven {
        segments: before.len(),
        end: OffsetAndEpoch {
            offset: *first,
            epoch: last.unwrap_or(directory.log_start.epoch),
        },
        epochs,
        indexed: lengths
            .iter()
            .map(|(base, bytes)| IndexedSegment::sealed(*base, *bytes))
            .collect(),
        voter_sets,
        producers: ProducerStates::restore_whole(what.producers, proof.at, &proof.producers)?,
        producers_at: proof.at,
        bytes: lengths.iter().map(|(_, bytes)| bytes).sum(),
    })
}
