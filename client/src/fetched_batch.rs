//! Splits a Fetch response into batches and records, for all readers of the log.

use bytes::Bytes;
use quorate_format::{BatchError, BatchHeader, Decompressor, Record, batches};
use quorate_types::Offset;

/// A whole batch of a response, of which the reader has not seen the end yet.
pub struct FetchedBatch {
    /// The parsed header.
    pub header: BatchHeader,
    /// The batch as it is stored, including the header.
    pub bytes: Bytes,
    /// The reader's position before this batch. It can lie inside the batch, or before a gap.
    pub read_from: Offset,
}

impl FetchedBatch {
    /// Removes the next batch that ends after `position` from the `unread` part of a response.
    pub(crate) fn take_next(
        unread: &mut Bytes,
        position: Offset,
    ) -> Result<Option<Self>, BatchError> {
        while let Some((header, _)) = batches(unread).next().transpose()? {
            let bytes = unread.split_to(header.size);
            if header.end_offset() > position {
                return Ok(Some(Self {
                    header,
                    bytes,
                    read_from: position,
                }));
            }
        }
        // A Kafka broker can end its response with a part of a batch.
        *unread = Bytes::new();
        Ok(None)
    }

    /// Returns the records from [`Self::read_from`] on. A control batch yields none, because it is
    /// internal to the quorum.
    ///
    /// # Errors
    /// Fails if the batch cannot be decompressed.
    pub fn records<'a>(
        &'a self,
        decompressor: &'a mut Decompressor,
    ) -> Result<impl Iterator<Item = Result<Record<'a>, BatchError>>, BatchError> {
        let all = (!self.header.is_control()).then(|| decompressor.records(&self.bytes));
        let all = all.transpose()?.into_iter().flatten();
        Ok(all.filter(|record| !matches!(record, Ok(record) if record.offset < self.read_from)))
    }
}
