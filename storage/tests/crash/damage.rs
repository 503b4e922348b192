//! Corrupts a log's files at many positions and checks how recovery handles each case.

use super::disk::{JOURNAL_MAGIC, TestDisk};
use super::host::start;
use super::model::{Model, end_of, rng};
use super::script::{Ran, Script, run, small};
use crate::common::{all_files, dir};
use fastrand::Rng;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The result of opening and reading a damaged log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// Recovery fails with an error that includes the path. Unless the cause is an I/O error, the
    /// files are unchanged.
    Refused,
    /// The log opens, but reading it returns an error.
    RefusedOnRead,
    /// All flushed records are intact.
    Harmless,
    /// The log was silently truncated to this offset, losing flushed records.
    CutAt(i64),
    /// Wrong records or a wrong election state were returned without an error.
    Wrong,
}

/// Opens and reads the log, and classifies the result by comparing it with `model`.
pub fn outcome(disk: &TestDisk, model: &Model) -> Outcome {
    let before = all_files(&disk.sim, &dir());
    let host = match start(disk, &small()) {
        Ok(host) => host,
        Err(text) => {
            assert!(text.contains("/log/topic-0"), "no file is named: {text}");
            // A read error can occur after recovery has started writing. That is safe, because
            // recovery can be repeated.
            let is_same = all_files(&disk.sim, &dir()) == before;
            assert!(is_same || text.starts_with("cannot "), "changed: {text}");
            return Outcome::Refused;
        }
    };
    let Ok(found) = host.read_all() else {
        return Outcome::RefusedOnRead;
    };
    let history = model.candidates.last().unwrap();
    let pairs = found.iter().zip(history);
    let is_prefix = found.len() <= history.len() && pairs.into_iter().all(|(a, b)| *a == b.2);
    if !is_prefix || model.check_election(&host.election).is_err() {
        return Outcome::Wrong;
    }
    match end_of(&history[..found.len()]).0 {
        end if end < model.min_log_end => Outcome::CutAt(end),
        _ => Outcome::Harmless,
    }
}

/// An intact log, copies of which are damaged, and a model of its expected contents.
pub struct Log {
    pub is_closed: bool,
    pub disk: TestDisk,
    pub model: Model,
}

/// Builds the test logs. Each workload ends once with a kill after everything is flushed, and once
/// with a clean shutdown. One more is killed both before and after its journal is emptied.
pub fn logs() -> Vec<Log> {
    let mut logs = Vec::new();
    for script in [Script::rolls(1), Script::equal_sizes(1, 700)] {
        for is_closed in [false, true] {
            let script = if is_closed {
                script.with_clean_close()
            } else {
                script.with_final_flush()
            };
            let ran = run(&script, None, None).unwrap();
            logs.push(Log {
                is_closed,
                disk: ran.disk,
                model: ran.model,
            });
        }
    }
    let overlapping = Script::overlapping(1, 9);
    for script in [
        overlapping.with_final_placement(),
        overlapping.with_final_small_groups(),
    ] {
        let Ran { disk, model } = run(&script, None, None).unwrap();
        logs.push(Log {
            is_closed: false,
            disk,
            model,
        });
    }
    logs
}

/// A fault to inject into one file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Damage {
    Bit {
        position: usize,
        mask: u8,
    },
    Unreadable {
        position: usize,
    },
    /// A sector reads as zeros, as if it had never been written.
    ZeroedSector {
        position: usize,
    },
    /// A block is overwritten with another block of the file, as by a misdirected write.
    CopiedBlock {
        from: usize,
        to: usize,
    },
}

impl Damage {
    fn name(self) -> &'static str {
        match self {
            Self::Bit { .. } => "flipped bit",
            Self::Unreadable { .. } => "unreadable block",
            Self::ZeroedSector { .. } => "zeroed sector",
            Self::CopiedBlock { .. } => "copied block",
        }
    }

    fn befall(self, disk: &TestDisk, path: &Path) {
        match self {
            Self::Bit { position, mask } => disk.sim.flip(path, position, mask),
            Self::Unreadable { position } => disk.sim.make_unreadable(path, position as u64),
            Self::ZeroedSector { position } => disk.sim.edit(path, |bytes| {
                let end = (position + 512).min(bytes.len());
                bytes[position..end].fill(0);
            }),
            Self::CopiedBlock { from, to } => {
                disk.sim
                    .edit(path, |bytes| bytes.copy_within(from..from + 4096, to));
            }
        }
    }

    /// Returns the position of the first byte that is damaged.
    fn position(self) -> usize {
        match self {
            Self::Bit { position, .. }
            | Self::Unreadable { position }
            | Self::ZeroedSector { position }
            | Self::CopiedBlock { to: position, .. } => position,
        }
    }

    /// Lists the faults to try on a file of `len` bytes. Bit flips are `step` bytes apart, or at
    /// most 3 bytes apart in a small file.
    fn all(len: usize, step: usize, rng: &mut Rng) -> Vec<Self> {
        let step = if len < 2000 { step.min(3) } else { step };
        let mut all = Vec::new();
        let first = rng.usize(..step).min(len.saturating_sub(1));
        for position in (first..len).step_by(step) {
            let mask = 1 << rng.usize(..8);
            all.push(Self::Bit { position, mask });
        }
        let blocks = (0..len).step_by(4096);
        all.extend(blocks.map(|position| Self::Unreadable { position }));
        let sectors = (0..len).step_by(512);
        all.extend(sectors.map(|position| Self::ZeroedSector { position }));
        for from in (0..len / 4096 * 4096).step_by(4096) {
            for to in (0..len / 4096 * 4096).step_by(4096) {
                all.push(Self::CopiedBlock { from, to });
            }
        }
        all
    }
}

/// Returns the category under which a file appears in the results table.
fn kind(path: &Path, last_log: &Path) -> &'static str {
    let is_last = path == last_log;
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("log") if is_last => "last segment",
        Some("log") => "other segment",
        Some("index" | "timeindex") => "index",
        Some("spare") => "spare",
        _ if path.ends_with("quorum-state") => "quorum-state",
        _ => "state file",
    }
}

/// Outcome counts, keyed by whether the log was closed cleanly, the file kind and the damage kind.
pub type Table = BTreeMap<(bool, &'static str, &'static str), BTreeMap<String, u64>>;

/// Injects each fault into each file and counts the outcomes in `table`. Returns a description of
/// every case of silent corruption or data loss that recovery should have detected.
pub fn damage_all(logs: &[Log], step: usize, table: &mut Table) -> Vec<String> {
    let mut rng = rng(super::workloads::seed(), 7);
    let mut silent = Vec::new();
    for log in logs {
        let files: Vec<(PathBuf, usize)> = all_files(&log.disk.sim, &dir())
            .into_iter()
            .map(|(name, content)| (dir().join(name), content.len()))
            .collect();
        let is_log = |(path, _): &&(PathBuf, usize)| path.extension().is_some_and(|e| e == "log");
        let last_log = files.iter().rfind(is_log).unwrap().0.clone();
        for (path, len) in &files {
            let content = log.disk.sim.content(path).unwrap();
            for damage in Damage::all(*len, step, &mut rng) {
                let sector = &content[damage.position() / 512 * 512..];
                let kind = match kind(path, &last_log) {
                    "last segment" if sector.starts_with(JOURNAL_MAGIC) => "journal",
                    kind => kind,
                };
                let image = log.disk.duplicate();
                damage.befall(&image, path);
                let outcome = outcome(&image, &log.model);
                let key = (log.is_closed, kind, damage.name());
                let name = match outcome {
                    Outcome::CutAt(_) => "cut".to_owned(),
                    outcome => format!("{outcome:?}"),
                };
                *table.entry(key).or_default().entry(name).or_default() += 1;
                if !log.may_be(outcome, kind, damage) {
                    let path = path.display();
                    silent.push(format!("{path}: {damage:?} gives {outcome:?}"));
                }
            }
        }
    }
    silent
}

impl Log {
    /// Returns whether the guarantees in docs/internals/log.md allow `outcome` for this damage.
    fn may_be(&self, outcome: Outcome, kind: &str, damage: Damage) -> bool {
        match outcome {
            Outcome::Refused | Outcome::RefusedOnRead | Outcome::Harmless => true,
            // A sector of a large group that reverts to zeros looks like a torn write. This may
            // only affect the newest write group and those in flight when it started. In the
            // journal, zeros and misplaced blocks are always noticed.
            Outcome::CutAt(end) => {
                !self.is_closed
                    && kind == "last segment"
                    && end >= self.model.before_newest
                    && matches!(
                        damage,
                        Damage::ZeroedSector { .. } | Damage::CopiedBlock { .. }
                    )
            }
            Outcome::Wrong => false,
        }
    }
}

pub fn check_damage(step: usize) {
    let mut table = Table::new();
    let silent = damage_all(&logs(), step, &mut table);
    for ((is_closed, kind, damage), outcomes) in &table {
        let log = if *is_closed { "closed" } else { "killed" };
        println!("{log:6} {kind:13} {damage:16} {outcomes:?}");
    }
    assert!(silent.is_empty(), "{}", silent.join("\n"));
    let count = |is_closed, damage, outcome: &str| {
        let outcomes = &table[&(is_closed, "other segment", damage)];
        outcomes.get(outcome).copied().unwrap_or(0)
    };
    for damage in ["flipped bit", "unreadable block", "zeroed sector"] {
        assert!(count(false, damage, "Refused") >= 10, "{damage}");
        assert!(count(true, damage, "RefusedOnRead") >= 10, "{damage}");
    }
    for damage in ["flipped bit", "zeroed sector", "copied block"] {
        let outcomes = &table[&(false, "journal", damage)];
        assert!(
            outcomes["Refused"] > 0 && outcomes["Harmless"] > 0,
            "{damage}"
        );
    }
}
