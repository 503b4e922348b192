//! The model's recovery rules. `storage/src/log/journal.rs` implements the same ones.

use super::Flaw;
use super::disk::{Disk, Entry, GARBAGE, Sector};

pub enum Verdict {
    Log(Vec<u32>),
    /// The log is damaged, and no record from this position on was acknowledged.
    DamagedUpTo(usize),
    EndUnknown,
}

/// Returns each entry that has a valid sector, once for each such sector.
fn known_entries(disk: &Disk) -> impl Iterator<Item = &Entry> {
    disk.ring.iter().filter_map(|sector| match sector {
        Sector::Of(entry) => Some(&**entry),
        Sector::Empty | Sector::Invalid => None,
    })
}

fn sectors(disk: &Disk, sequence: usize, count: usize) -> impl Iterator<Item = &Sector> {
    (2 * sequence..2 * sequence + count).map(|at| &disk.ring[at % disk.ring.len()])
}

fn is_whole(disk: &Disk, entry: &Entry) -> bool {
    sectors(disk, entry.sequence, entry.content_sectors).all(|sector| {
        matches!(sector, Sector::Of(of) if (of.run, of.sequence) == (entry.run, entry.sequence))
    })
}

pub fn newest_whole_entry(disk: &Disk) -> Option<&Entry> {
    let whole = known_entries(disk).filter(|entry| is_whole(disk, entry));
    whole.max_by_key(|entry| entry.sequence)
}

/// Returns the records from the start up to the first that is missing.
fn scan(disk: &Disk, newest: &Entry) -> Vec<u32> {
    let mut data = disk.data;
    for entry in known_entries(disk) {
        let is_unplaced = entry.run == newest.run && entry.end() > newest.placed;
        if is_unplaced && !entry.is_large && is_whole(disk, entry) {
            data[entry.start..entry.end()].copy_from_slice(&entry.records);
        }
    }
    let valid = data
        .into_iter()
        .take_while(|value| ![0, GARBAGE].contains(value));
    valid.collect()
}

pub fn recover(disk: &Disk, flaw: Option<Flaw>) -> Verdict {
    let Some(newest) = newest_whole_entry(disk) else {
        return Verdict::EndUnknown;
    };
    let log = scan(disk, newest);
    let of_run = || known_entries(disk).filter(|entry| entry.run == newest.run);
    // The groups that may have been acknowledged: the end of each, and its entry if it is large.
    let mut groups = vec![(newest.durable.records, None)];
    let mut sequence = newest.durable.sequence;
    let mut is_end_known = true;
    let mut blocks_min = 1;
    loop {
        let entry = of_run().find(|entry| entry.sequence == sequence);
        let is_old = |sector: &Sector| match sector {
            Sector::Empty => true,
            Sector::Invalid => flaw == Some(Flaw::DamageMeansTorn),
            Sector::Of(of) if of.run != newest.run || of.sequence < sequence => true,
            Sector::Of(of) => of.sequence > sequence && flaw == Some(Flaw::LaterSectorMeansTorn),
        };
        let whole = entry.filter(|entry| is_whole(disk, entry));
        let blocks = entry.map_or(blocks_min, |entry| entry.blocks);
        let has_promise = entry.is_some_and(|entry| entry.records.is_empty() && entry.blocks > 1);
        blocks_min = 1 + usize::from(has_promise);
        if whole.is_none() && sectors(disk, sequence, 2 * blocks).any(is_old) {
            break;
        }
        if let Some(entry) = entry {
            groups.push((entry.end(), whole.filter(|entry| entry.is_large)));
            sequence += blocks;
            continue;
        }
        let later = of_run().filter(|entry| entry.sequence > sequence);
        let Some(next) = later.min_by_key(|entry| entry.sequence) else {
            is_end_known = false;
            break;
        };
        groups.push((next.start, None));
        sequence = next.sequence;
    }
    let is_torn = |entry: &Entry| {
        let found = &disk.data[entry.start..entry.end()];
        found.contains(&0) && !found.contains(&GARBAGE)
    };
    match groups.iter().find(|(end, _)| *end > log.len()) {
        Some((_, Some(large))) if is_torn(large) => Verdict::Log(log),
        _ if !is_end_known => Verdict::EndUnknown,
        Some(_) => Verdict::DamagedUpTo(groups[groups.len() - 1].0),
        None => Verdict::Log(log),
    }
}
