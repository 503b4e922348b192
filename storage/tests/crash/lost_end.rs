//! The end of the log is lost after the process died: its last segments are gone, empty, cut at the
//! end of a batch, or older copies of themselves. What is left are whole batches, as after a crash
//! that met a log which was being sealed. The start must tell the two apart at every moment.

use crate::common::{Rng, all_files, dir};
use crate::disk::TestDisk;
use crate::host::start;
use crate::images::Budget;
use crate::model::{Model, Violation, rng};
use crate::script::{Script, check_found, run, small};
use quorate_format::batches;
use quorate_storage::Disk;
use std::path::PathBuf;

/// What came of the damage, how often.
#[derive(Clone, Copy, Debug, Default)]
pub struct Noticed {
    pub refused: u64,
    /// Everything that was flushed is there all the same.
    pub harmless: u64,
}

impl Noticed {
    /// Starts on a damaged disk. It refuses and names a file or the directory, or has all that was
    /// flushed.
    fn start(&mut self, image: &TestDisk, model: &Model) -> Result<(), Violation> {
        match start(image, &small()) {
            Ok(host) => {
                check_found(&host, model)?;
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

/// Where the batches of a segment end, but for the last one.
fn ends_of_batches(content: &[u8]) -> Vec<usize> {
    let whole = batches(content).map_while(Result::ok);
    let mut ends: Vec<usize> = whole.map(|(_, range)| range.end).collect();
    ends.pop();
    ends
}

/// Disks that lost the log's end in different ways, and what was done to each.
fn damaged(disk: &TestDisk, rng: &mut Rng) -> Vec<(String, TestDisk)> {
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
        ends.remove(rng.below(ends.len()));
    }
    for len in [0].into_iter().chain(ends) {
        let image = disk.duplicate();
        image.sim.edit(path, |bytes| bytes.truncate(len));
        images.push((format!("{} is cut to {len}", path.display()), image));
    }
    images
}

/// Kills the process at the operations of `script` and damages what it leaves.
pub fn lose_ends(script: &Script, budget: &Budget) -> Result<Noticed, Violation> {
    let operations = run(script, None, None)?.disk.sim.operations();
    let mut rng = rng(script.seed, 9);
    let mut noticed = Noticed::default();
    let mut at = rng.next() % budget.cut_every;
    while at < operations {
        let ran = run(script, None, Some(at))?;
        ran.disk.sim.revive();
        for (what, image) in damaged(&ran.disk, &mut rng) {
            let told = |error| format!("{}: killed at {at}, {what}: {error}", script.name);
            noticed.start(&image, &ran.model).map_err(told)?;
        }
        at += budget.cut_every;
    }
    Ok(noticed)
}

/// Whether the newer state of a segment goes on where the older one ends. A truncation may have
/// come in between: after one, a real log has other epochs there, and these scripts may not.
fn is_of_one_history(older: &[u8], newer: &[u8]) -> bool {
    let whole = batches(older).map_while(Result::ok);
    let end = whole.last().map_or(0, |(_, range)| range.end);
    newer.get(..end) == Some(&older[..end])
}

/// Puts every older state of the last segment in its place, after the end was noted.
pub fn bring_back_older_copies(script: &Script, budget: &Budget) -> Result<Noticed, Violation> {
    let ran = run(&script.noted(), None, None)?;
    let (path, newest) = segments(&ran.disk).pop().expect("a segment");
    let mut noticed = Noticed::default();
    for at in (0..ran.disk.sim.operations()).step_by(budget.cut_every as usize) {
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
