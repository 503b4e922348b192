//! A *chunk*: consecutive records of an appender that travel through the lane as one call.
//!
//! A chunk enters the queue with its first record, and stays open while it waits there. The
//! appender encodes further records straight into it, until it is full or the lane seals it in
//! order to send it. So a lone record leaves at once, and batches grow with the load, without a
//! timer. The lane takes a chunk's mutex only once, so the appender finds it uncontended.

use super::form::{KEYLESS_BATCH_BYTES_MAX, MergePolicy};
use super::ledger::{ChunkResultReporter, CommitTracker};
use crate::entries::Condition;
use crate::task::lock_ignoring_poison;
use quorate_format::{BatchBuilder, Codec, Header, NewRecord, is_condition_header};
use std::sync::{Arc, Mutex};

/// The records of a chunk that is not sealed yet.
pub(super) struct OpenBatch {
    pub(super) builder: BatchBuilder,
    pub(super) merge_policy: MergePolicy,
}

type SharedBatch = Arc<Mutex<Option<OpenBatch>>>;

/// The condition of one fenced appender. It is added to each batch when that is encoded, so no
/// merge, split or retry can separate records from it.
pub(crate) struct Fence {
    header_name: &'static str,
    header_value: Vec<u8>,
}

impl Fence {
    /// An upper bound of the bytes that the lengths of a header add to its record.
    const LENGTH_BYTES_MAX: usize = 12;

    pub(crate) fn new(condition: &Condition) -> Arc<Self> {
        Arc::new(Self {
            header_name: condition.name(),
            header_value: condition.value(),
        })
    }

    pub(super) fn header(&self) -> Header<'_> {
        (self.header_name, Some(&self.header_value))
    }

    /// Returns an upper bound of the bytes that the fence adds to a batch.
    pub(crate) fn encoded_bytes(&self) -> usize {
        self.header_name.len() + self.header_value.len() + Self::LENGTH_BYTES_MAX
    }
}

/// The lane's end of a chunk.
pub(crate) struct Chunk {
    open_batch: Option<SharedBatch>,
    pub(super) codec: Codec,
    pub(super) fence: Option<Arc<Fence>>,
    pub(super) result_reporter: ChunkResultReporter,
}

/// The appender's end of a chunk.
pub(crate) struct ChunkWriter {
    open_batch: SharedBatch,
    /// The encoded size of the chunk.
    pub(crate) encoded_bytes: usize,
    /// Whether the chunk has refused a record for lack of space.
    pub(crate) is_full: bool,
}

impl Chunk {
    /// Opens a chunk with the appender's next record. `expected_bytes` is a guess of its final
    /// size.
    pub(crate) fn open(
        ledger: &Arc<CommitTracker>,
        codec: Codec,
        fence: Option<Arc<Fence>>,
        record: NewRecord,
        expected_bytes: usize,
    ) -> (Self, ChunkWriter) {
        let capacity = expected_bytes.min(KEYLESS_BATCH_BYTES_MAX);
        let mut builder =
            BatchBuilder::with_capacity(capacity.max(record.single_record_batch_bytes()));
        builder.push(record);
        let encoded_bytes = builder.size();
        let merge_policy = record_merge_policy(&record);
        let open_batch = Arc::new(Mutex::new(Some(OpenBatch {
            builder,
            merge_policy,
        })));
        let first = ledger.pushed_record_count();
        let chunk = Self {
            open_batch: Some(Arc::clone(&open_batch)),
            codec,
            fence,
            result_reporter: ChunkResultReporter::new(ledger, first..first),
        };
        (
            chunk,
            ChunkWriter {
                open_batch,
                encoded_bytes,
                is_full: false,
            },
        )
    }

    /// Closes the chunk to further records, and returns its batch. Later calls return `None`.
    pub(super) fn seal(&mut self) -> Option<OpenBatch> {
        let open = self.open_batch.take()?;
        let batch = lock_ignoring_poison(&open).take()?;
        self.result_reporter.set_record_count(batch.builder.count());
        Some(batch)
    }

    /// Replaces a sealed chunk with one for each record.
    pub(super) fn split_per_record(self) -> impl Iterator<Item = Self> {
        let (codec, fence) = (self.codec, self.fence);
        let receipts = self.result_reporter.split_per_record().into_iter();
        receipts.map(move |result_reporter| Self {
            open_batch: None,
            codec,
            fence: fence.clone(),
            result_reporter,
        })
    }
}

impl ChunkWriter {
    /// Adds `record` to the chunk. Returns false instead if the chunk is sealed or full.
    pub(crate) fn try_push(&mut self, record: NewRecord) -> bool {
        let form = record_merge_policy(&record);
        let mut open = lock_ignoring_poison(&self.open_batch);
        let Some(batch) = open.as_mut() else {
            return false;
        };
        let bytes_max =
            form.merged_bytes_max(batch.merge_policy.merged_bytes_max(KEYLESS_BATCH_BYTES_MAX));
        self.is_full = self.encoded_bytes + record.single_record_batch_bytes() > bytes_max;
        if self.is_full {
            return false;
        }
        if form == MergePolicy::Keyed {
            batch.merge_policy = form;
        }
        batch.builder.push(record);
        self.encoded_bytes = batch.builder.size();
        true
    }
}

fn record_merge_policy(record: &NewRecord) -> MergePolicy {
    let mut names = record.headers.iter().map(|(name, _)| name.as_bytes());
    if names.any(is_condition_header) {
        // A failed condition would fail the earlier records of the batch too.
        MergePolicy::Alone
    } else if record.key.is_some() {
        MergePolicy::Keyed
    } else {
        MergePolicy::Keyless
    }
}
