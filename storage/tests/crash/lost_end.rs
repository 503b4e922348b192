//! Checks that recovery detects a log whose tail was lost after the process died.
//!
//! The last segments are deleted, emptied, truncated at a batch boundary, or replaced by older
//! copies. Only valid batches remain, just as after a crash while a segment was being sealed.
//! Recovery must distinguish the two cases at every crash point.

use super::disk::TestDisk;
use super::host::start;
use super::images::Budget;
use super::model::{Model, Violation, rng};
use super::script::{Script, check_recovered, run, small};
use crate::common::{all_files, dir};
use fastrand::Rng;
use quorate_format::{batches, with_batches_placed};
use quorate_storage::Disk;
use std::path::PathBuf;

/// Counts of the recovery outcomes for logs with a damaged tail.
#[derive(Clone, Copy, Debug, Default)]
pub struct OutcomeCounts {
    pub refused: u64,
    /// The number of recoveries that found every flushed record despite the damage.
    pub harmless: u64,
}

impl OutcomeCounts {
    /// Recovers a damaged image and counts the outcome. Recovery must either fail with an error
    /// that includes the path, or find every flushed record.
    fn start(&mut self, image: &TestDisk, model: &Model) -> Result<(), Violation> {
        match start(image, &small()) {
            Ok(host) => {
                check_recovered(&host, model)?;
                self.harmless += 1;
            }
            Err(text) if text.contains("/log/topic-0") => self.refused += 1,
            Err(text) => return Err(format!("no place is named: {text}")),
        }
        Ok(())
    }
}

fn segments(disk: &TestDisk) -> Vec<(PathBuf, Vec<u8>)> {
    let files = all_files(&disk.sim, &dir()).into_iter();
    files
        .filter(|(name, _)| name.ends_with(".log"))
        .map(|(name, content)| (dir().join(name), content))
        .collect()
}

/// Returns the end position of each batch in a segment, except for the last batch.
fn ends_of_batches(content: &[u8]) -> Vec<usize> {
    let whole = batches(content).map_while(Result::ok);
    let mut ends: Vec<usize> = whole.map(|(_, range)| range.end).collect();
    ends.pop();
    ends
}

/// Returns copies of `disk` that lost the log's tail in different ways, each with a description.
fn damaged_copies(disk: &TestDisk, rng: &mut Rng) -> Vec<(String, TestDisk)> {
    let segments = segments(disk);
    let mut images = Vec::new();
    for count in 1..=2.min(segments.len()) {
        let image = disk.duplicate();
        for (path, _) in &segments[segments.len() - count..] {
            image.sim.remove(path).unwrap();
        }
        images.push((format!("the last {count} are gone"), image));
    }
    let Some((path, content)) = segments.last() else {
        return images;
    };
    let mut ends = ends_of_batches(content);
    while ends.len() > 3 {
        ends.remove(rng.usize(..ends.len()));
    }
    for len in [0].into_iter().chain(ends) {
        let image = disk.duplicate();
        image.sim.edit(path, |bytes| bytes.truncate(len));
        images.push((format!("{} is cut to {len}", path.display()), image));
    }
    images
}

/// Kills `script` at each crash point, damages the log's tail, and checks recovery.
pub fn lose_ends(script: &Script, budget: &Budget) -> Result<OutcomeCounts, Violation> {
    let operations = run(script, None, None)?.disk.sim.operations();
    let mut rng = rng(script.seed, 9);
    let mut noticed = OutcomeCounts::default();
    let mut at = rng.u64(..budget.crash_interval);
    while at < operations {
        let ran = run(script, None, Some(at))?;
        ran.disk.sim.revive();
        for (what, image) in damaged_copies(&ran.disk, &mut rng) {
            let told = |error| format!("{}: killed at {at}, {what}: {error}", script.name);
            noticed.start(&image, &ran.model).map_err(told)?;
        }
        at += budget.crash_interval;
    }
    Ok(noticed)
}

/// Returns whether the batches in `older` are a prefix of `newer`.
///
/// The test uses this to skip segment copies from before a truncation. In a real log, their epochs
/// would reveal them as stale, but the test workloads may reuse an epoch.
fn is_of_one_history(older: &[u8], newer: &[u8]) -> bool {
    let (older, newer) = (with_batches_placed(older), with_batches_placed(newer));
    let whole = batches(&older).map_while(Result::ok);
    let end = whole.last().map_or(0, |(_, range)| range.end);
    newer.get(..end) == Some(&older[..end])
}

/// Replaces the last segment with earlier versions of itself after the log end has been recorded,
/// and checks recovery for each version.
pub fn bring_back_older_copies(
    script: &Script,
    budget: &Budget,
) -> Result<OutcomeCounts, Violation> {
    let ran = run(&script.with_end_checkpoint(), None, None)?;
    let (path, newest) = segments(&ran.disk).pop().expect("a segment");
    let mut noticed = OutcomeCounts::default();
    for at in (0..ran.disk.sim.operations()).step_by(budget.crash_interval as usize) {
        let earlier = run(script, None, Some(at))?.disk;
        let is_older = |copy: &Vec<u8>| *copy != newest && is_of_one_history(copy, &newest);
        let Some(copy) = earlier.sim.content(&path).filter(is_older) else {
            continue;
        };
        let image = ran.disk.duplicate();
        image.sim.edit(&path, |bytes| *bytes = copy);
        let told = |error| format!("{}: {} as of {at}: {error}", script.name, path.display());
        noticed.start(&image, &ran.model).map_err(told)?;
    }
    Ok(noticed)
}
