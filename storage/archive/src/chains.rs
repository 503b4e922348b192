//! Orders the runs of an archive into chains, and decides which of them can be restored.
//!
//! Each manifest links to the previous run's. The links normally form one line, but a copy of an
//! archive can have a fork: if the archiver's disk is rolled back, it uses run numbers again, and
//! the copy keeps the files of both attempts. The line that leads to the newest run is the chain,
//! and the others are its *branches*. Only a broken link within the chain is a fault.
//!
//! A run can be restored if intact files have all records from the base to that run. So a bad piece
//! without records does not end the chain.

use crate::error::{ArchiveError, MISSING};
use crate::manifest::{FileLink, Manifest};
use crate::names::{chain_directory_of, leading_number};
use std::collections::{BTreeMap, BTreeSet, HashSet};

/// A base and its pieces.
#[derive(Debug, Default)]
pub struct Chain {
    /// The number of the chain.
    pub number: u32,
    /// The runs that can be restored, beginning with the base. They end before the first bad file
    /// that has records.
    pub runs: Vec<Manifest>,
    /// The runs from that file on whose manifests can be read.
    pub(crate) later_runs: Vec<Manifest>,
    /// The runs of each branch that can be restored, beginning with the base.
    pub(crate) branches: Vec<Vec<Manifest>>,
    /// The bad files by their paths in the archive, which sort in the order of their runs.
    pub faults: BTreeMap<String, ArchiveError>,
}

impl Chain {
    /// Returns the runs whose manifests can be read, oldest first and without the branches.
    pub(crate) fn readable_runs(&self) -> impl DoubleEndedIterator<Item = &Manifest> {
        self.runs.iter().chain(&self.later_runs)
    }
}

pub(crate) fn chain_number_of(path: &str) -> u32 {
    leading_number(chain_directory_of(path)).unwrap_or_default()
}

/// Returns the chains, oldest first. `manifests` and `faults` are keyed by paths in the archive.
/// `bad_file` creates the error for a path and the description of its fault.
pub(crate) fn assemble(
    manifests: &BTreeMap<String, Manifest>,
    mut faults: BTreeMap<String, ArchiveError>,
    bad_file: impl Fn(&str, String) -> ArchiveError,
) -> Vec<Chain> {
    let paths = manifests.keys().chain(faults.keys());
    let numbers = BTreeSet::from_iter(paths.map(|path| chain_number_of(path)));
    let lines_of = |number: &u32| (*number, find_lines(manifests, *number));
    let lines = BTreeMap::from_iter(numbers.iter().map(lines_of));
    for run in lines.values().filter_map(|lines| lines.last()).flatten() {
        for link in [&run.previous, &run.base].into_iter().flatten() {
            let is_pruned = Some(&chain_number_of(&link.path)) < numbers.first();
            let fault = match manifests.get(&link.path) {
                None if !is_pruned => MISSING.to_owned(),
                Some(linked) if linked.checksum != link.checksum => {
                    format!("and {} come from different archives", run.path())
                }
                _ => continue,
            };
            let entry = faults.entry(link.path.clone());
            entry.or_insert_with(|| bad_file(&link.path, fault));
        }
    }
    let mut chains = BTreeMap::<u32, Chain>::new();
    for (number, mut lines) in lines {
        let chain = chains.entry(number).or_default();
        (chain.runs, chain.later_runs) = split_at_damage(&lines.pop().unwrap_or_default(), &faults);
        let is_in_chain = |last: &Manifest| chain.runs.iter().any(|run| run.link() == last.link());
        let branches = lines.iter().map(|line| split_at_damage(line, &faults).0);
        let branches = branches.filter(|runs| runs.last().is_some_and(|last| !is_in_chain(last)));
        chain.branches = branches.collect();
    }
    for (path, fault) in faults {
        let chain = chains.entry(chain_number_of(&path)).or_default();
        chain.faults.insert(path, fault);
    }
    let numbered = |(number, chain)| Chain { number, ..chain };
    chains.into_iter().map(numbered).collect()
}

/// Returns the lines of runs in the chain `number`, in the order in which their last runs ended.
fn find_lines(manifests: &BTreeMap<String, Manifest>, number: u32) -> Vec<Vec<&Manifest>> {
    let mut runs = Vec::from_iter(manifests.values().filter(|run| run.chain == number));
    runs.sort_by_key(|run| (run.run, run.ended_ms));
    let predecessor = |run: &&Manifest| {
        let base = run.base.as_ref()?;
        let follow = |link: &FileLink| {
            let linked = manifests.get(&link.path);
            linked.filter(|linked| linked.checksum == link.checksum && linked.run < run.run)
        };
        // If the previous file is bad, the line continues at the nearest one before it.
        let is_before_previous = |other: &&Manifest| {
            other.run + 1 < run.run && (other.base == run.base || other.link() == *base)
        };
        let linked = run.previous.as_ref().and_then(follow);
        linked.or_else(|| runs.iter().copied().rfind(is_before_previous))
    };
    let continued = runs.iter().filter_map(predecessor).map(Manifest::path);
    let continued: HashSet<String> = continued.collect();
    let mut ends = runs.clone();
    ends.retain(|run| !continued.contains(&run.path()));
    ends.sort_by_key(|run| run.ended_ms);
    let line_to = |end| {
        let mut line = Vec::from_iter(std::iter::successors(Some(end), predecessor));
        line.reverse();
        line
    };
    ends.into_iter().map(line_to).collect()
}

/// Returns the runs of `line` that can be restored, and those from the first loss of records on.
fn split_at_damage(
    line: &[&Manifest],
    faults: &BTreeMap<String, ArchiveError>,
) -> (Vec<Manifest>, Vec<Manifest>) {
    let mut restorable: Vec<Manifest> = Vec::new();
    for (index, &run) in line.iter().enumerate() {
        let is_intact = !faults.contains_key(&run.path());
        let has_no_records = run.run > 0 && run.start_offset == run.end_offset;
        let is_next = match restorable.last() {
            Some(last) => last.end_offset == run.start_offset,
            None => run.run == 0,
        };
        if !is_next || !is_intact && !has_no_records {
            let later = line[index..].iter().copied().cloned();
            return (restorable, later.collect());
        }
        restorable.extend(is_intact.then(|| run.clone()));
    }
    (restorable, Vec::new())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::path::Path;

    /// Returns the runs `earlier`, continued by one for each end offset and time in `ends`.
    pub(crate) fn continued(earlier: &[Manifest], ends: &[(i64, i64)]) -> Vec<Manifest> {
        let mut runs = earlier.to_vec();
        for &(end_offset, ended_ms) in ends {
            let previous = runs.last();
            runs.push(Manifest {
                chain: 1,
                run: previous.map_or(0, |run| run.run + 1),
                start_offset: previous.map_or(0, |run| run.end_offset),
                end_offset,
                ended_ms,
                previous: previous.map(Manifest::link),
                base: runs.first().map(Manifest::link),
                checksum: u32::try_from(ended_ms).unwrap(),
                ..Manifest::default()
            });
        }
        runs
    }

    /// Assembles `files`, of which a later one overwrites an earlier one with the same path. The
    /// files `unreadable` exist, but have no manifest.
    pub(crate) fn chains_of(files: &[Manifest], unreadable: &[&Manifest]) -> Vec<Chain> {
        let bad_file = |path: &str, fault| ArchiveError::bad_file(Path::new(path), fault);
        let mut manifests = BTreeMap::from_iter(files.iter().map(|run| (run.path(), run.clone())));
        let mut faults = BTreeMap::new();
        for path in unreadable.iter().map(|run| run.path()) {
            manifests.remove(&path);
            faults.insert(path.clone(), bad_file(&path, "is damaged".to_owned()));
        }
        assemble(&manifests, faults, bad_file)
    }

    fn times(runs: &[Manifest]) -> Vec<i64> {
        runs.iter().map(|run| run.ended_ms).collect()
    }

    #[test]
    fn newest_line_is_the_chain_even_if_the_abandoned_one_is_longer() {
        let old = continued(&[], &[(5, 10), (6, 20), (7, 30), (8, 40), (9, 50)]);
        let new = continued(&old[..2], &[(12, 60)]);
        let chain = chains_of(&[old, new].concat(), &[]).remove(0);
        assert_eq!(times(&chain.runs), [10, 20, 60]);
        assert_eq!(times(&chain.branches[0]), [10, 20, 30, 40, 50]);
        assert!(chain.faults.is_empty());
    }

    #[test]
    fn twin_that_overwrites_a_file_of_the_abandoned_line_is_no_fault() {
        let old = continued(&[], &[(5, 10), (5, 20), (5, 30), (5, 40)]);
        let new = continued(&old[..1], &[(5, 50)]);
        let chain = chains_of(&[old, new].concat(), &[]).remove(0);
        assert_eq!(times(&chain.runs), [10, 50]);
        assert!(chain.faults.is_empty());
    }

    #[test]
    fn lost_pieces_end_the_chain_only_if_they_had_records() {
        let runs = continued(&[], &[(5, 10), (5, 20), (5, 30), (7, 40), (7, 50), (9, 60)]);
        for (lost, restorable) in [
            (1..3, &[10, 40, 50, 60][..]),
            (4..5, &[10, 20, 30, 40, 60]),
            (3..5, &[10, 20, 30]),
            (0..1, &[]),
        ] {
            let mut files = runs.clone();
            files.drain(lost);
            let chain = chains_of(&files, &[]).remove(0);
            assert_eq!(times(&chain.runs), restorable);
            assert_eq!((chain.faults.len(), chain.branches.len()), (1, 0));
        }
    }
}
