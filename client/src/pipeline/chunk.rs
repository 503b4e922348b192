//! A *chunk*: consecutive records of an appender that travel through the lane as one call.
//!
//! A chunk enters the queue with its first record, and stays open while it waits there. The
//! appender encodes further records straight into it, until it is full or the lane seals it in
//! order to send it. So a lone record leaves at once, and batches grow with the load, without a
//! timer. The lane takes a chunk's mutex only once, so the appender finds it uncontended.

use super::form::{Form, KEYLESS_BYTES_MAX};
use super::ledger::{Ledger, Receipt};
use crate::task::lock;
use quorate_format::{BatchBuilder, Codec, NewRecord, is_condition_header};
use std::sync::{Arc, Mutex};

/// The records of a chunk that is not sealed yet.
pub(super) struct OpenBatch {
    pub(super) builder: BatchBuilder,
    pub(super) form: Form,
}

type SharedBatch = Arc<Mutex<Option<OpenBatch>>>;

/// The lane's end of a chunk.
pub(crate) struct Chunk {
    open: Option<SharedBatch>,
    pub(super) codec: Codec,
    pub(super) receipt: Receipt,
}

/// The appender's end of a chunk.
pub(crate) struct ChunkWriter {
    open: SharedBatch,
    /// The encoded size of the chunk.
    pub(crate) bytes: usize,
    /// Whether the chunk has refused a record for lack of space.
    pub(crate) is_full: bool,
}

impl Chunk {
    /// Opens a chunk with the appender's next record. `expected_bytes` is a guess of its final
    /// size.
    pub(crate) fn open(
        ledger: &Arc<Ledger>,
        codec: Codec,
        record: NewRecord,
        expected_bytes: usize,
    ) -> (Self, ChunkWriter) {
        let capacity = expected_bytes.min(KEYLESS_BYTES_MAX);
        let mut builder = BatchBuilder::with_capacity(capacity.max(record.batch_bytes()));
        builder.push(record);
        let bytes = builder.size();
        let form = form_of(&record);
        let open = Arc::new(Mutex::new(Some(OpenBatch { builder, form })));
        let first = ledger.pushed();
        let chunk = Self {
            open: Some(Arc::clone(&open)),
            codec,
            receipt: Receipt::new(ledger, first..first),
        };
        (
            chunk,
            ChunkWriter {
                open,
                bytes,
                is_full: false,
            },
        )
    }

    /// Closes the chunk to further records, and returns its batch. Later calls return `None`.
    pub(super) fn seal(&mut self) -> Option<OpenBatch> {
        let open = self.open.take()?;
        let batch = lock(&open).take()?;
        self.receipt.set_count(batch.builder.count());
        Some(batch)
    }

    /// Replaces a sealed chunk with one for each record.
    pub(super) fn split(self) -> impl Iterator<Item = Self> {
        let codec = self.codec;
        let receipts = self.receipt.split().into_iter();
        receipts.map(move |receipt| Self {
            open: None,
            codec,
            receipt,
        })
    }
}

impl ChunkWriter {
    /// Adds `record` to the chunk. Returns false instead if the chunk is sealed or full.
    pub(crate) fn try_push(&mut self, record: NewRecord) -> bool {
        let form = form_of(&record);
        let mut open = lock(&self.open);
        let Some(batch) = open.as_mut() else {
            return false;
        };
        let bytes_max = form.merged_bytes_max(batch.form.merged_bytes_max(KEYLESS_BYTES_MAX));
        self.is_full = self.bytes + record.batch_bytes() > bytes_max;
        if self.is_full {
            return false;
        }
        if form == Form::Keyed {
            batch.form = form;
        }
        batch.builder.push(record);
        self.bytes = batch.builder.size();
        true
    }
}

fn form_of(record: &NewRecord) -> Form {
    let mut names = record.headers.iter().map(|(name, _)| name.as_bytes());
    if names.any(is_condition_header) {
        // A failed condition would fail the earlier records of the batch too.
        Form::Alone
    } else if record.key.is_some() {
        Form::Keyed
    } else {
        Form::Keyless
    }
}
