//! Saves the key index to a file from time to time, and loads it in place of a long build.
//!
//! A save is due when replaying the log since the last save would cost about as much as loading the
//! file. A start therefore costs the live keys instead of the history, and the saves write no more
//! than the log does. A pause after each save also limits their rate. The raft loop encodes one
//! small chunk at a time (`key_index/saved.rs`), and a worker writes the chunk under the disk
//! budget. The file replaces its predecessor only when all records that it depends on are committed
//! and flushed.
//!
//! Each new index first tries the file, which must prove that it belongs to the log
//! (`storage/src/log/key_index_file.rs`). No failure here is fatal: the index is then built from
//! the log.

use super::Replica;
use crate::key_index::KeyIndex;
use crate::key_index::saved::IndexEncoder;
use crate::now::Now;
use crate::work::Work;
use crate::work::key_index_file::{
    KeyIndexFileOutcome, KeyIndexFileStep, KeyIndexFileTask, OutcomeSlot,
};
use crate::work::snapshot_tasks::{FileOperation, Piece, SnapshotTask};
use quorate_raft::{Generation, Instant, Mutant, Offset, RestoreGapState};
use quorate_storage::{
    FingerprintReads, KeyIndexFile, KeyIndexFileError, KeyIndexFileWriter, KeyIndexScope,
};

/// The size of a chunk, which the raft loop encodes in well under a millisecond.
const CHUNK_BYTES: usize = 256 << 10;

/// The shortest pause after a save. A larger file gets a pause that keeps the saves below the rate.
const SAVE_PAUSE_MIN_MS: u64 = 1_000;
const SAVED_BYTES_PER_MS_MAX: u64 = 4 << 10;

/// The pause after a save has failed, for example on a full disk.
const SAVE_RETRY_MS: u64 = 30_000;

/// The saved key index, and the save or load in progress.
pub(super) struct IndexCache {
    /// The least replay work for which a save is worthwhile, or `None` to never save.
    unsaved_work_min: Option<u64>,
    /// The file on disk, unless it is known not to match the log.
    file: Option<KeyIndexFile>,
    is_removal_due: bool,
    running_step: Option<OutcomeSlot>,
    /// The log generation in which the running load has planned its read of the log.
    load_generation: Generation,
    save: Option<Save>,
    next_save_at: Instant,
    has_reported_failure: bool,
    load_count: u64,
}

struct Save {
    encoder: IndexEncoder,
    /// The file, unless a worker has it.
    writer: Option<KeyIndexFileWriter>,
    /// The value of `KeyIndexer::reset_count` at the start. A reset voids the save.
    reset_count: u64,
    /// The replay work that this save will spare.
    saved_work: u64,
    /// The end of the index when its last chunk had been encoded.
    end_offset: Option<Offset>,
}

impl IndexCache {
    pub(super) fn new(file: Option<KeyIndexFile>, unsaved_work_min: Option<u64>) -> Self {
        Self {
            unsaved_work_min,
            file,
            is_removal_due: false,
            running_step: None,
            load_generation: Generation::default(),
            save: None,
            next_save_at: Instant::default(),
            has_reported_failure: false,
            load_count: 0,
        }
    }

    pub(super) fn has_file(&self) -> bool {
        self.file.is_some()
    }

    /// Gives up the file, and schedules its removal.
    pub(super) fn drop_file(&mut self) {
        self.is_removal_due |= self.file.take().is_some();
    }

    /// Returns the outcome of the running step if a worker has finished that step.
    pub(super) fn take_outcome(&mut self) -> Option<KeyIndexFileOutcome> {
        let outcome = self.running_step.as_ref()?.replace(None)?;
        self.running_step = None;
        Some(outcome)
    }
}

impl Replica {
    /// Returns the number of times that this process has loaded a saved key index.
    #[must_use]
    pub fn key_index_load_count(&self) -> u64 {
        self.index_cache.load_count
    }

    /// Returns when the next save begins, if one is due.
    pub(super) fn key_index_save_deadline(&self) -> Option<Instant> {
        let cache = &self.index_cache;
        let indexer = &self.derived.key_indexer;
        let index = indexer.index.as_ref()?;
        let file_bytes = index.saved_bytes();
        let is_due = indexer.unsaved_work >= cache.unsaved_work_min?.max(file_bytes)
            && cache.running_step.is_none()
            && cache.save.is_none()
            && !indexer.awaits_saved_index
            && self.has_indexed_segments(index)
            && self.raft.history_id().id != 0
            && self.raft.restore_gap() == RestoreGapState::Settled
            && !self.is_disk_full();
        is_due.then_some(cache.next_save_at)
    }

    /// Returns whether `index` has passed the snapshot. Until then it may lack keys because of
    /// later records, on which a file would depend without naming them.
    fn has_indexed_segments(&self, index: &KeyIndex) -> bool {
        index.indexed_end_offset() > self.first_offset_after_snapshot()
    }

    /// Starts the next step of loading, removing or saving the file.
    pub(super) fn maintain_key_index_file(&mut self, now: Now) {
        // A saved index must begin and end between two batches.
        if self.index_cache.running_step.is_some() || self.is_indexing_large_batch() {
            return;
        }
        if self.derived.key_indexer.awaits_saved_index {
            self.start_key_index_load();
        }
        if self.index_cache.running_step.is_some() {
            return;
        }
        if std::mem::take(&mut self.index_cache.is_removal_due) {
            return self.start_key_index_file_step(KeyIndexFileStep::Remove);
        }
        if self
            .key_index_save_deadline()
            .is_some_and(|at| at <= now.instant)
        {
            self.start_key_index_save();
        }
        if let Some(step) = self.next_key_index_save_step(now) {
            self.start_key_index_file_step(step);
        }
    }

    fn start_key_index_file_step(&mut self, step: KeyIndexFileStep) {
        let outcome = OutcomeSlot::default();
        self.index_cache.running_step = Some(outcome.clone());
        let dir = self.log_dir().to_owned();
        let task = Box::new(KeyIndexFileTask { dir, step, outcome });
        let piece = Piece(FileOperation::KeyIndex(task));
        self.emit_work(Work::Snapshot(SnapshotTask::Store(piece)));
    }

    fn plan_fingerprint_reads(&self, end: Offset) -> Option<FingerprintReads> {
        let last = Offset(end.0 - 1);
        let epoch_start = self.raft.start_of_epoch_at(last);
        Some(FingerprintReads {
            last_batch: self.segment_index.plan(last, 1, end)?,
            epoch_start: epoch_start.and_then(|start| self.segment_index.plan(start, 1, end)),
        })
    }

    fn start_key_index_load(&mut self) {
        // The end of a truncation wakes the loop.
        if !self.may_read_segment_files() {
            return;
        }
        let Some(file) = self.index_cache.file else {
            self.derived.key_indexer.awaits_saved_index = false;
            return;
        };
        let reads = self.plan_fingerprint_reads(file.scope.end_offset);
        let step = if self.raft.has_planted_bug(Mutant::StaleKeyIndexTrusted) {
            KeyIndexFileStep::Load(file, None)
        } else if file.scope.history_id != self.raft.history_id() {
            return self.reject_key_index_file(&KeyIndexFileError::OtherHistory);
        } else if reads.is_none() {
            return self.reject_key_index_file(&KeyIndexFileError::OtherRecords);
        } else {
            KeyIndexFileStep::Load(file, reads)
        };
        self.index_cache.load_generation = self.raft.generation();
        self.start_key_index_file_step(step);
    }

    fn reject_key_index_file(&mut self, reason: &KeyIndexFileError) {
        tracing::info!(
            %reason,
            "the saved key index cannot be used, so the node builds the index from its log"
        );
        self.index_cache.drop_file();
        self.derived.key_indexer.awaits_saved_index = false;
    }

    fn on_key_index_loaded(&mut self, loaded: Result<Box<KeyIndex>, KeyIndexFileError>) {
        // After a truncation, the comparison with the log is void and is made again.
        let is_wanted = self.derived.key_indexer.awaits_saved_index
            && self.index_cache.load_generation == self.raft.generation();
        let Some(file) = self.index_cache.file.filter(|_| is_wanted) else {
            return;
        };

        let indexer = &mut self.derived.key_indexer;
        match loaded {
            Err(error) => self.reject_key_index_file(&error),
            // Retention has removed keys without a tombstone.
            Ok(_)
                if file.scope.start_offset != indexer.index_start_offset
                    && !self.raft.has_planted_bug(Mutant::StaleKeyIndexTrusted) =>
            {
                self.reject_key_index_file(&KeyIndexFileError::OtherRecords);
            }
            Ok(index) => {
                tracing::info!(
                    keys = index.key_count(),
                    end_offset = %index.indexed_end_offset(),
                    "loaded the saved key index"
                );
                indexer.adopt_saved_index(*index);
                self.index_cache.load_count += 1;
                if self.raft.has_planted_bug(Mutant::StaleKeyIndexTrusted) {
                    indexer.tombstones_needed_from = Offset(i64::MAX);
                }
            }
        }
    }

    fn start_key_index_save(&mut self) {
        let indexer = &mut self.derived.key_indexer;
        let index = indexer.index.as_mut().expect("only an index is due");
        let expected_bytes = index.saved_bytes();
        let writer = KeyIndexFileWriter::new(self.segment_index.dir(), expected_bytes);
        self.index_cache.save = Some(Save {
            encoder: IndexEncoder::new(index),
            writer: Some(writer),
            reset_count: indexer.reset_count,
            saved_work: std::mem::take(&mut indexer.unsaved_work),
            end_offset: None,
        });
    }

    /// Returns the next step of the save in progress, or `None` while the save waits for a commit.
    fn next_key_index_save_step(&mut self, now: Now) -> Option<KeyIndexFileStep> {
        let mut save = self.index_cache.save.take()?;
        let indexer = &self.derived.key_indexer;
        let index = indexer.index.as_ref().filter(|index| {
            indexer.reset_count == save.reset_count
                && (save.end_offset.is_some() || self.has_indexed_segments(index))
        });
        let Some(index) = index else {
            self.abandon_key_index_save(now, &save, SAVE_PAUSE_MIN_MS);
            return Some(KeyIndexFileStep::Discard);
        };
        let chunk_bytes = self.index_cache.unsaved_work_min? as usize / 16;
        let chunk = save
            .encoder
            .next_chunk(index, chunk_bytes.clamp(1, CHUNK_BYTES));
        if let Some(chunk) = chunk {
            let writer = save.writer.take().expect("no step is running");
            self.index_cache.save = Some(save);
            return Some(KeyIndexFileStep::Append(writer, chunk));
        }
        let end_offset = *save.end_offset.get_or_insert(index.indexed_end_offset());
        let is_durable = self.raft.high_watermark() >= Some(end_offset)
            && self.may_read_segment_files()
            && self.segment_index.flushed_end() >= end_offset;
        if !is_durable {
            self.index_cache.save = Some(save);
            return None;
        }
        let Some(reads) = self.plan_fingerprint_reads(end_offset) else {
            self.abandon_key_index_save(now, &save, SAVE_PAUSE_MIN_MS);
            return Some(KeyIndexFileStep::Discard);
        };
        let scope = KeyIndexScope {
            history_id: self.raft.history_id(),
            hash_secret: (indexer.hasher.0, indexer.hasher.1),
            start_offset: indexer.index_start_offset,
            replay_offset: save.encoder.replay_offset(),
            end_offset,
        };
        let writer = save.writer.take().expect("no step is running");
        self.index_cache.save = Some(save);
        Some(KeyIndexFileStep::Finish(writer, scope, reads))
    }

    fn abandon_key_index_save(&mut self, now: Now, save: &Save, pause_ms: u64) {
        self.derived.key_indexer.unsaved_work += save.saved_work;
        self.index_cache.next_save_at = now.instant.plus_ms(pause_ms);
    }

    pub(super) fn on_key_index_file_step_done(&mut self, now: Now, outcome: KeyIndexFileOutcome) {
        self.request_full_iteration();
        let cache = &mut self.index_cache;
        match outcome {
            KeyIndexFileOutcome::Appended(writer) => {
                cache.save.as_mut().expect("a save is running").writer = Some(writer);
            }
            KeyIndexFileOutcome::Saved(file) => {
                let pause_ms = SAVE_PAUSE_MIN_MS.max(file.bytes / SAVED_BYTES_PER_MS_MAX);
                cache.next_save_at = now.instant.plus_ms(pause_ms);
                cache.save = None;
                cache.file = Some(file);
                cache.is_removal_due = false;
                cache.has_reported_failure = false;
            }
            KeyIndexFileOutcome::NotSaved(error) => {
                let save = cache.save.take().expect("a save is running");
                // Compaction may remove a segment at any time.
                let is_trimmed = matches!(&error, KeyIndexFileError::Log(error)
                    if self.is_removed_segment_error(error));
                if is_trimmed {
                    return self.abandon_key_index_save(now, &save, SAVE_PAUSE_MIN_MS);
                }
                if !std::mem::replace(&mut self.index_cache.has_reported_failure, true) {
                    tracing::warn!(
                        %error,
                        "cannot save the key index, so the next start has to read more of the \
                         log. The node keeps trying. Check the disk and its free space"
                    );
                }
                self.abandon_key_index_save(now, &save, SAVE_RETRY_MS);
            }
            KeyIndexFileOutcome::Loaded(loaded) => self.on_key_index_loaded(loaded),
            KeyIndexFileOutcome::Removed => {}
        }
    }
}
