//! A reference model of the log's valid contents after a crash, independent of the file format.

use fastrand::Rng;
use quorate_raft::ElectionState;
use quorate_storage::LogEvent;

/// A description of a failed check.
pub type Violation = String;

/// A batch's exclusive end offset, epoch and encoded bytes.
pub type Batch = (i64, i32, Vec<u8>);

/// The batches of one version of the log, in offset order.
pub type History = Vec<Batch>;

/// The log contents and election states that recovery is allowed to find.
#[derive(Clone, Default)]
pub struct Model {
    /// The versions of the log that may be on disk: one from before the pending truncations, and
    /// one after each of them.
    pub candidates: Vec<History>,
    /// The minimum log end offset that recovery must find.
    pub min_log_end: i64,
    /// The durable end offset at the time the newest flushed write group was started.
    pub before_newest: i64,
    /// The most write groups that were in flight together.
    pub depth_reached: usize,
    /// The end offset and generation of each truncation that was requested but has not completed.
    pub waiting: Vec<(i64, u64)>,
    pub generation: u64,
    /// The election states that the `quorum-state` file may contain, oldest first.
    pub elections: Vec<ElectionState>,
    /// Whether to inject the bug of acknowledging flushes that a truncation has invalidated.
    pub counts_old_generations: bool,
}

/// Returns the end offset and epoch of the last batch, or zeros for an empty history.
pub fn end_of(history: &[Batch]) -> (i64, i32) {
    let last = history.last();
    last.map_or((0, 0), |(end, epoch, _)| (*end, *epoch))
}

impl Model {
    pub fn new(counts_old_generations: bool) -> Self {
        Self {
            candidates: vec![History::new()],
            elections: vec![ElectionState::default()],
            counts_old_generations,
            ..Self::default()
        }
    }

    pub fn current(&mut self) -> &mut History {
        self.candidates.last_mut().unwrap()
    }

    /// Records a request to truncate the log to `keep` batches, and returns the new end offset.
    /// `is_started` means that the oldest pending truncation is already running and cannot be
    /// superseded.
    pub fn on_truncate(&mut self, keep: usize, is_started: bool) -> i64 {
        let kept = self.current()[..keep].to_vec();
        let end = end_of(&kept).0;
        self.generation += 1;
        // The writer drops queued truncations that this one supersedes.
        while let Some((old, _)) = self.waiting.last()
            && *old >= end
            && !(is_started && self.waiting.len() == 1)
        {
            self.waiting.pop();
            self.candidates.pop();
        }
        self.waiting.push((end, self.generation));
        self.min_log_end = self.min_log_end.min(end);
        self.candidates.push(kept);
        end
    }

    pub fn on_event(&mut self, event: &LogEvent) {
        match event {
            LogEvent::Flushed(flushed) => self.raise(flushed.end_offset.0),
            LogEvent::Truncated {
                generation,
                end_offset,
            } => {
                let mut waiting = self.waiting.iter();
                let done = waiting.position(|(_, waiting)| *waiting == generation.0);
                let done = done.expect("a truncation that was asked for");
                assert_eq!(self.waiting[done].0, end_offset.0);
                self.waiting.drain(..=done);
                self.candidates.drain(..=done);
                self.min_log_end = 0;
                self.raise(end_offset.0);
            }
            LogEvent::Trimmed { .. } | LogEvent::Replaced { .. } => {
                unreachable!("no workload of these has snapshots")
            }
            LogEvent::DiskFull | LogEvent::DiskHasRoom | LogEvent::Closed => {}
        }
    }

    /// Records that offsets below `end` are durable, except those that a pending truncation
    /// removes.
    fn raise(&mut self, end: i64) {
        let cut = self.waiting.iter().map(|(end, _)| *end).min();
        self.min_log_end = match cut {
            Some(cut) if !self.counts_old_generations => end.min(cut),
            _ => end,
        };
    }

    /// Checks that `found` is a prefix of a possible log version and includes every flushed batch.
    pub fn check(&self, found: &[Vec<u8>]) -> Result<(), Violation> {
        let is_prefix = |history: &&History| {
            found.len() <= history.len()
                && found
                    .iter()
                    .zip(history.iter())
                    .all(|(found, (_, _, bytes))| found == bytes)
        };
        let Some(history) = self.candidates.iter().rev().find(is_prefix) else {
            let count = found.len();
            return Err(format!("{count} batches are no prefix of what was written"));
        };
        let end = end_of(&history[..found.len()]).0;
        if end < self.min_log_end {
            return Err(format!("flushed to {}, found {end}", self.min_log_end));
        }
        if self.counts_old_generations {
            self.check_acknowledged(found)?;
        }
        Ok(())
    }

    /// Checks that `found` includes every batch that a buggy caller would have acknowledged. That
    /// caller counts a flush even if a truncation has since invalidated it.
    fn check_acknowledged(&self, found: &[Vec<u8>]) -> Result<(), Violation> {
        let newest = self.candidates.last().unwrap();
        let acknowledged = newest.iter().filter(|(end, _, _)| *end <= self.min_log_end);
        for (index, (end, _, bytes)) in acknowledged.enumerate() {
            if found.get(index) != Some(bytes) {
                return Err(format!("the batch before {end} was acknowledged"));
            }
        }
        Ok(())
    }

    pub fn check_election(&self, found: &ElectionState) -> Result<(), Violation> {
        if self.elections.contains(found) {
            return Ok(());
        }
        let may = &self.elections;
        Err(format!("quorum-state says {found:?}, may say {may:?}"))
    }

    /// Resets the model to the state recovered at a restart, which must be durable from then on.
    pub fn on_start(&mut self, found: &[Vec<u8>], election: ElectionState) {
        let history = self.candidates.iter().rev().find(|history| {
            found.len() <= history.len() && found.iter().zip(*history).all(|(a, (_, _, b))| a == b)
        });
        let history = history.expect("checked before")[..found.len()].to_vec();
        self.min_log_end = end_of(&history).0;
        self.candidates = vec![history];
        self.waiting.clear();
        self.generation = 0;
        self.elections = vec![election];
    }
}

/// Derives a separate RNG for each `purpose` from `seed`, so that the seed in a failure message
/// reproduces the whole run.
pub fn rng(seed: u64, purpose: u64) -> Rng {
    Rng::with_seed(seed ^ purpose.rotate_left(32))
}
