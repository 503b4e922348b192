//! Scripted log workloads, and a runner that executes them on a disk that can crash at any
//! operation.

use super::disk::{Mistake, TestDisk};
use super::host::{Host, VOTERS, start};
use super::model::{Model, Violation, end_of, rng};
use crate::common::{batch, config, dir, log_path};
use fastrand::Rng;
use quorate_raft::{ElectionState, Epoch, Generation, Offset, ReplicaKey};
use quorate_storage::{
    Disk, JOURNAL_DEPTH_MAX, LogConfig, LogEvent, StorageError, write_quorum_state,
};

/// One step of a workload.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// Appends a batch of `size` bytes in the last batch's epoch or the next one. A new epoch is
    /// first stored in `quorum-state`.
    Append { size: usize, is_next_epoch: bool },
    /// Truncates this many batches from the end of the log.
    TruncateBack(usize),
    /// Truncates the log to the start of its last non-empty segment.
    TruncateToSegment,
    /// Executes this many randomly chosen steps of the in-flight I/O.
    Advance(usize),
    /// Executes all pending I/O.
    Settle,
    /// Stores a vote for this node in the current epoch.
    Vote(i32),
    /// Kills and restarts the process, without a power loss.
    Kill,
    /// Closes the log cleanly.
    Close,
    /// Closes the log cleanly and reopens it.
    Restart,
    /// Executes all pending I/O, then records the log end on disk with `LogWriter::note_end`.
    Note,
    /// Executes all pending I/O, and puts all batches in their place with `LogWriter::settle`.
    Place,
    /// Calls `LogWriter::settle` once, so that the next small group takes a placement along.
    WantPlacement,
    /// Lets this many small groups be in flight, also after a restart.
    Depth(usize),
    /// Removes the spare and leaves no room for another, so that the active segment is continued.
    FillDisk,
}

use Step::{
    Advance, Append, Close, Depth, FillDisk, Kill, Note, Place, Restart, Settle, TruncateBack,
    TruncateToSegment, Vote, WantPlacement,
};

/// A named sequence of workload steps, with the seed for its random choices.
#[derive(Clone, Debug)]
pub struct Script {
    pub name: String,
    pub seed: u64,
    pub steps: Vec<Step>,
    /// The configuration for the workload. Checks after a crash use [`small`].
    pub config: LogConfig,
}

/// Returns a configuration with small segments, so that they roll often, and small write groups, so
/// that the next group often fills up during a flush.
pub fn small() -> LogConfig {
    LogConfig {
        group_bytes_max: 2048,
        ..config(16 * 1024)
    }
}

fn same(size: usize) -> Step {
    Append {
        size,
        is_next_epoch: false,
    }
}

fn next(size: usize) -> Step {
    Append {
        size,
        is_next_epoch: true,
    }
}

impl Script {
    fn new(name: &str, seed: u64, steps: Vec<Step>) -> Self {
        Self {
            name: format!("{name}, seed {seed:#x}"),
            seed,
            steps,
            config: small(),
        }
    }

    fn with_journal_blocks(mut self, blocks: u64) -> Self {
        self.name += &format!(", {blocks} journal blocks");
        self.config.journal_bytes = Some(blocks * 4096);
        self
    }

    /// Creates a workload with four groups in flight, whose entries wrap around the journal several
    /// times in each segment. Some take two blocks, and some groups are large.
    pub fn overlapping(seed: u64, journal_blocks: u64) -> Self {
        let mut steps = vec![Depth(4), next(300), Settle];
        for round in 0..40 {
            let size = [300, 700, 300, 100, 1100, 300, 4000][round % 7];
            steps.extend([same(size), Advance(1 + round % 4)]);
            match round {
                13 => steps.extend([same(8000), Advance(2)]),
                21 => steps.extend([TruncateBack(2), next(300), Settle]),
                30 => steps.push(Kill),
                2 | 7 | 16 | 29 | 36 => steps.push(WantPlacement),
                _ => {}
            }
        }
        steps.push(Settle);
        Self::new("overlapping", seed, steps).with_journal_blocks(journal_blocks)
    }

    /// Creates a workload on a full disk, where recoveries and truncations keep the segment and its
    /// journal. All batches have one size and one epoch, so a discarded entry would fit in again.
    pub fn full_disk(seed: u64) -> Self {
        let mut steps = vec![Depth(3), next(600), Settle, FillDisk, Kill];
        for round in 0..6 {
            for _ in 0..4 {
                steps.extend([same(600), Advance(1 + round % 3)]);
            }
            match round % 2 {
                0 => steps.push(Kill),
                _ => steps.extend([Settle, TruncateBack(3), Settle]),
            }
        }
        steps.extend([same(600), Settle]);
        let mut script = Self::new("full disk", seed, steps).with_journal_blocks(8);
        script.config.segment_bytes = 64 * 1024;
        script
    }

    /// Creates a workload that truncates and rewrites equally sized batches over several epochs.
    /// Old and new batches share their boundaries, so stale data can look valid.
    pub fn equal_sizes(seed: u64, size: usize) -> Self {
        let mut steps = vec![next(size), same(size), same(size), Settle];
        for _ in 0..2 {
            steps.extend([next(size), same(size), Advance(6), same(size), Settle]);
            steps.extend([TruncateBack(2), same(size), Advance(9), next(size)]);
            steps.extend([Settle, TruncateToSegment, next(size), same(size), Settle]);
        }
        steps.extend([Kill, same(size), Advance(5), TruncateBack(1), same(size)]);
        steps.extend([Advance(12), Kill, next(size), Settle]);
        Self::new(&format!("equal batches of {size} bytes"), seed, steps)
    }

    /// Creates a workload with frequent segment rolls, a batch larger than a segment, votes and
    /// restarts.
    pub fn rolls(seed: u64) -> Self {
        let mut steps = Vec::new();
        for size in [5000, 7000, 4000, 384, 9000, 8192, 8191, 700, 20_000, 61] {
            let size = size.max(100);
            steps.extend([same(size), Advance(5), Vote(1 + (size % 3) as i32)]);
        }
        steps.extend([Settle, next(8192), Advance(4), Restart, same(4096), Settle]);
        steps.extend([TruncateBack(5), Advance(3), next(700), Settle, Restart]);
        steps.extend([next(3000), Kill, same(16_384), same(4096), Advance(8)]);
        Self::new("rolls", seed, steps)
    }

    /// Returns a copy of this script that ends by flushing everything.
    pub fn with_final_flush(&self) -> Self {
        let mut settled = self.clone();
        settled.steps.push(Settle);
        settled
    }

    /// Returns a copy of this script that ends by flushing everything and recording the log end.
    pub fn with_end_checkpoint(&self) -> Self {
        let mut noted = self.clone();
        noted.steps.push(Note);
        noted
    }

    /// Returns a copy of this script that ends as a log does that has been idle for a moment.
    pub fn with_final_placement(&self) -> Self {
        let mut placed = self.clone();
        placed.steps.push(Place);
        placed
    }

    /// Returns a copy of this script whose last batches are only in the journal.
    pub fn with_final_small_groups(&self) -> Self {
        let mut unplaced = self.with_final_placement();
        unplaced
            .steps
            .extend([same(1100), Settle, same(700), Settle]);
        unplaced
    }

    /// Removes all kills and restarts from this script.
    pub fn without_starts(mut self) -> Self {
        self.steps.retain(|step| !matches!(step, Kill | Restart));
        self
    }

    /// Returns a copy of this script that ends with a clean shutdown.
    pub fn with_clean_close(&self) -> Self {
        let mut closed = self.clone();
        closed.steps.push(Close);
        closed
    }

    /// Creates a workload that truncates the batches of an in-flight write group at each stage of
    /// its I/O.
    pub fn overtaken(seed: u64) -> Self {
        let mut steps = vec![next(1024), same(1024), Settle];
        for count in 1..9 {
            steps.extend([same(1024), same(700), Advance(count), TruncateBack(2)]);
            steps.extend([next(1024), same(700), Advance(count), Settle]);
        }
        Self::new("truncations of what is in flight", seed, steps)
    }

    /// Creates a workload that keeps more than one write group queued, with batches that are not
    /// block-aligned.
    pub fn crowded(seed: u64) -> Self {
        let mut steps = Vec::new();
        for size in [700, 1500, 4100, 300, 1000, 5000, 1024, 900] {
            steps.extend([same(size); 5]);
            steps.push(Advance(12));
        }
        steps.extend([TruncateBack(3), next(1100), same(1100), same(1100), Kill]);
        steps.extend([same(1500); 6]);
        steps.extend([Advance(15), Settle]);
        Self::new("crowded", seed, steps)
    }

    /// Creates a random workload.
    pub fn chance(seed: u64) -> Self {
        let mut rng = rng(seed, 1);
        let usual = [512, 700, 1024, 4096][rng.usize(..4)];
        let mut steps: Vec<_> = (0..90)
            .map(|_| match rng.usize(..100) {
                0..40 => {
                    let size = match rng.usize(..8) {
                        0 => 100 + rng.usize(..6000),
                        1 => 9000,
                        _ => usual,
                    };
                    Append {
                        size,
                        is_next_epoch: rng.usize(..100) < 10,
                    }
                }
                40..80 => Advance(1 + rng.usize(..10)),
                80..86 => Settle,
                86..92 => TruncateBack(1 + rng.usize(..6)),
                92..94 => TruncateToSegment,
                94..96 => Vote(1 + rng.usize(..3) as i32),
                96..98 => Kill,
                _ => Restart,
            })
            .collect();
        steps.insert(0, Depth(rng.usize(1..=JOURNAL_DEPTH_MAX)));
        Self::new("by chance", seed, steps).with_journal_blocks([4, 5, 8, 13][rng.usize(..4)])
    }
}

/// The disk and the reference model at the point where a workload stopped.
pub struct Ran {
    pub disk: TestDisk,
    pub model: Model,
}

/// The state of a running script.
struct Run {
    host: Host,
    model: Model,
    rng: Rng,
    tag: u64,
    config: LogConfig,
    depth: usize,
}

/// The reason why a script stopped early.
enum Stop {
    /// The simulated disk reached its configured crash point.
    Disk,
    Violation(Violation),
}

impl From<StorageError> for Stop {
    fn from(error: StorageError) -> Self {
        Self::Violation(error.to_string())
    }
}

impl From<Violation> for Stop {
    fn from(violation: Violation) -> Self {
        Self::Violation(violation)
    }
}

/// Runs `script` on a new disk that crashes after operation `crash_after`, if given.
pub fn run(
    script: &Script,
    mistake: Option<Mistake>,
    crash_after: Option<u64>,
) -> Result<Ran, Violation> {
    let disk = TestDisk::new(mistake);
    if let Some(operation) = crash_after {
        disk.sim.crash_after(operation);
    }
    let (model, stopped) = run_on(script, &disk);
    match stopped {
        Some(text) if !disk.sim.is_crashed() => Err(format!("{}: {text}", script.name)),
        _ => Ok(Ran { disk, model }),
    }
}

/// Frees one large allocation, which raises glibc's threshold for returning memory to the kernel.
/// Otherwise the tests spend most of their time releasing and reacquiring memory.
fn keep_freed_memory() {
    static ONCE: std::sync::Once = std::sync::Once::new();
    ONCE.call_once(|| drop(std::hint::black_box(vec![1_u8; 16 << 20])));
}

/// Runs `script` on `disk`. Returns the model, and the reason if the script stopped early.
pub fn run_on(script: &Script, disk: &TestDisk) -> (Model, Option<String>) {
    keep_freed_memory();
    let mut model = Model::new(disk.mistake == Some(Mistake::OldGenerationCounts));
    let host = match start(disk, &script.config) {
        Ok(host) => host,
        Err(text) => return (model, Some(text)),
    };
    model.elections = vec![host.election];
    let mut run = Run {
        host,
        model,
        rng: rng(script.seed, 2),
        tag: script.seed << 32,
        config: script.config.clone(),
        depth: 1,
    };
    for step in &script.steps {
        match run.step(*step) {
            Ok(()) => {}
            Err(Stop::Disk) => return (run.model, Some("the disk stopped".into())),
            Err(Stop::Violation(text)) => return (run.model, Some(text)),
        }
    }
    (run.model, None)
}

impl Run {
    fn step(&mut self, step: Step) -> Result<(), Stop> {
        match step {
            Append {
                size,
                is_next_epoch,
            } => self.append(size, is_next_epoch),
            TruncateBack(count) => {
                let keep = self.model.current().len().saturating_sub(count);
                self.truncate(keep);
                Ok(())
            }
            TruncateToSegment => {
                let keep = self.batches_before_last_segment();
                self.truncate(keep);
                Ok(())
            }
            Advance(count) => (0..count).try_for_each(|_| self.advance().map(|_| ())),
            Settle => self.run_until_idle(),
            Vote(id) => {
                let voted = ReplicaKey {
                    id: VOTERS[id as usize - 1],
                    directory_id: Default::default(),
                };
                let last = *self.model.elections.last().unwrap();
                self.persist(ElectionState {
                    voted: Some(voted),
                    ..last
                })
            }
            Kill => self.start_again(),
            Close => self.close(),
            Note => {
                self.run_until_idle()?;
                self.host.writer.note_end();
                self.run_until_idle()
            }
            Place => {
                self.run_until_idle()?;
                for _interval in 0..2 {
                    self.host.writer.settle();
                    self.run_until_idle()?;
                }
                assert!(!self.host.writer.has_unsettled_batches());
                Ok(())
            }
            WantPlacement => {
                self.host.writer.settle();
                Ok(())
            }
            Depth(depth) => {
                self.depth = depth;
                self.host.writer.set_journal_depth(depth);
                Ok(())
            }
            FillDisk => {
                let sim = &self.host.disk.sim;
                sim.remove(&dir().join("segment.spare"))
                    .map_err(|_| Stop::Disk)?;
                sim.sync_dir(&dir()).map_err(|_| Stop::Disk)?;
                sim.limit_room(Some(sim.used_room() + 6 * 4096));
                Ok(())
            }
            Restart => {
                self.close()?;
                self.start_again()
            }
        }
    }

    fn append(&mut self, size: usize, is_next_epoch: bool) -> Result<(), Stop> {
        let (end, last_epoch) = end_of(self.model.current());
        let epoch = last_epoch.max(1) + i32::from(is_next_epoch && last_epoch > 0);
        if self.model.elections.last().unwrap().epoch < Epoch(epoch) {
            self.persist(ElectionState {
                epoch: Epoch(epoch),
                ..ElectionState::default()
            })?;
        }
        self.tag += 1;
        let batch = batch(Offset(end), Epoch(epoch), size, self.tag);
        let entry = (end + 1, epoch, batch.bytes.to_vec());
        self.host.writer.append(batch);
        self.model.current().push(entry);
        Ok(())
    }

    fn truncate(&mut self, keep: usize) {
        let is_started = self.host.is_truncating();
        let end = self.model.on_truncate(keep, is_started);
        let generation = Generation(self.model.generation);
        self.host.writer.truncate(Offset(end), generation);
    }

    /// Returns the number of batches before the last non-empty segment.
    fn batches_before_last_segment(&mut self) -> usize {
        let history = self.model.current().clone();
        let end = end_of(&history).0;
        let is_base = |base: &i64| self.host.disk.sim.content(&log_path(*base)).is_some();
        let base = (0..end).rev().find(is_base).unwrap_or(0);
        history.iter().filter(|(end, _, _)| *end <= base).count()
    }

    fn persist(&mut self, election: ElectionState) -> Result<(), Stop> {
        self.model.elections.push(election);
        let written = write_quorum_state(&self.host.disk, &dir(), &election, &VOTERS);
        written.map_err(|error| Stop::Violation(error.to_string()))?;
        self.model.elections = vec![election];
        Ok(())
    }

    /// Executes one step of the in-flight I/O. Returns `false` if there was none.
    fn advance(&mut self) -> Result<bool, Stop> {
        let Some(stepped) = self.host.step(&mut self.rng) else {
            return Ok(false);
        };
        if let Some(event) = stepped? {
            self.on_event(&event);
        }
        // A background job reports a disk failure only on completion, so check the disk directly.
        if self.host.disk.sim.is_crashed() {
            return Err(Stop::Disk);
        }
        Ok(true)
    }

    fn on_event(&mut self, event: &LogEvent) {
        self.model.on_event(event);
        if matches!(event, LogEvent::Flushed(_)) {
            self.model.before_newest = self.host.before_newest;
        }
        self.model.depth_reached = self.model.depth_reached.max(self.host.depth_reached);
    }

    fn run_until_idle(&mut self) -> Result<(), Stop> {
        while self.advance()? {}
        Ok(())
    }

    fn close(&mut self) -> Result<(), Stop> {
        self.run_until_idle()?;
        self.host.close();
        self.run_until_idle()
    }

    /// Discards the in-flight I/O, recovers the log, and checks it against the model.
    fn start_again(&mut self) -> Result<(), Stop> {
        let disk = self.host.disk.clone();
        self.host = start(&disk, &self.config)?;
        self.host.writer.set_journal_depth(self.depth);
        let found = check_recovered(&self.host, &self.model)?;
        self.model.on_start(&found, self.host.election);
        Ok(())
    }
}

/// Checks that the recovered log is self-consistent and allowed by `model`. Returns its batches.
pub fn check_recovered(host: &Host, model: &Model) -> Result<Vec<Vec<u8>>, Violation> {
    let found = host.read_all()?;
    model.check(&found)?;
    model.check_election(&host.election)?;
    let mut epochs: Vec<(i32, i64)> = Vec::new();
    let mut end = 0;
    for bytes in &found {
        let header =
            quorate_format::BatchHeader::parse_whole(bytes).map_err(|error| error.to_string())?;
        if epochs.last().is_none_or(|last| last.0 < header.epoch.0) {
            epochs.push((header.epoch.0, header.base_offset.0));
        }
        end = header.end_offset().0;
    }
    if host.epochs != epochs {
        let said = &host.epochs;
        return Err(format!("the batches have {epochs:?}, it says {said:?}"));
    }
    if host.log_end != end {
        let said = host.log_end;
        return Err(format!("the batches end at {end}, it says {said}"));
    }
    Ok(found)
}
