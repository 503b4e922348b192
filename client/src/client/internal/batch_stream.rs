//! Reads the log as whole batches, for the commands that print, copy or archive it.
//!
//! The caller fetches one response at a time, and then takes its batches:
//!
//! ```no_run
//! # use quorate_client::internal::{BatchSource, BatchStream, BatchStreamError};
//! # use quorate_client::{Client, Offset};
//! # async fn example(client: &mut Client, end: Offset) -> Result<(), BatchStreamError> {
//! let mut stream = BatchStream::new(Offset(0), BatchSource::Leader);
//! while stream.fetch_before(client, end).await? {
//!     while let Some(batch) = stream.next_batch()? {
//!         println!("{} bytes", batch.bytes.len());
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! Unlike [`Client::records`], the stream includes control batches, and follows the quorum into a
//! restored log. It fails after a rollback, but passes a compaction unless it is told otherwise.

use crate::continuity::{Continuity, Skipped, Skips};
use crate::fetched_batch::FetchedBatch;
use crate::fetcher::{FETCH_BYTES_MAX, LONG_POLL_MS};
use crate::session::FetchSpec;
use crate::{Client, ClientError, KeyError};
use bytes::Bytes;
use quorate_format::BatchError;
use quorate_types::Offset;
use quorate_wire::fetch_state::FetchStateRequest;
use std::time::Duration;

/// The number of consecutive responses without a new batch after which a bounded read fails.
const EMPTY_RESPONSES_MAX: u32 = 30;

/// Where a [`BatchStream`] gets its batches.
#[derive(Clone, Copy, Debug)]
pub enum BatchSource {
    /// The log as the leader serves it to any consumer.
    Leader,
    /// A replica if the client reads from them. [`Client::leader_address`] then names that replica.
    Replicas,
    /// The leader's log, including overwritten records for as long as the leader has them.
    Uncompacted,
    /// The leader's log of a state machine, which consumers cannot fetch.
    StateMachine,
}

/// An error of a [`BatchStream`].
#[derive(Debug, thiserror::Error)]
pub enum BatchStreamError {
    /// A request has failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// A fetched batch is malformed.
    #[error("the batch at offset {offset} cannot be read: {source}")]
    Corrupt {
        /// The position of the stream.
        offset: Offset,
        /// The decoding error.
        source: BatchError,
    },
    /// Compaction may have removed records at this offset, and the stream refuses skips.
    #[error("{}", KeyError::Compacted(*.0))]
    Compacted(Offset),
    /// The server keeps responding without the batches that it has reported as committed.
    #[error("the leader returns no records from offset {position} to {end}. Try again")]
    Stalled {
        /// The position of the stream.
        position: Offset,
        /// The offset that the caller wanted to reach.
        end: Offset,
        /// The time for which the requests were allowed to wait.
        waited: Duration,
    },
}

impl BatchStreamError {
    /// Returns whether the log has no such offset, for example because retention has removed it.
    #[must_use]
    pub fn is_out_of_range(&self) -> bool {
        matches!(self, Self::Client(error) if error.is_out_of_range())
    }
}

/// A position in the log, with the fetched batches that the caller has not taken yet.
pub struct BatchStream {
    source: BatchSource,
    /// The next Fetch, whose offset is the position of the stream.
    next_fetch: FetchSpec,
    continuity: Continuity,
    unread: Bytes,
    fetches_since_last_batch: u32,
}

impl BatchStream {
    /// Creates a stream that begins with the batch that contains or follows `from`.
    #[must_use]
    pub fn new(from: Offset, source: BatchSource) -> Self {
        let mut next_fetch = FetchSpec::new(from, LONG_POLL_MS, FETCH_BYTES_MAX);
        next_fetch.options.wants_committed_end = true;
        next_fetch.options.prefers_uncompacted = matches!(source, BatchSource::Uncompacted);
        Self {
            source,
            next_fetch,
            continuity: Continuity::new(Skips::Allowed),
            unread: Bytes::new(),
            fetches_since_last_batch: 0,
        }
    }

    /// Makes the stream fail rather than skip compacted records.
    pub fn refuse_skips(&mut self) {
        self.continuity.skips = Skips::Refused;
    }

    /// Makes the stream fail rather than skip compacted records, once it has reached the end.
    pub fn refuse_skips_after_end(&mut self) {
        self.continuity.skips = Skips::FROM_START;
    }

    /// Lets the leader serve the rest of a stream that has been reading from replicas.
    pub fn read_from_leader(&mut self) {
        (self.source, self.next_fetch.replica_seed) = (BatchSource::Leader, None);
    }

    /// Returns the offset below which the caller has taken all batches.
    #[must_use]
    pub fn position(&self) -> Offset {
        self.next_fetch.from_offset
    }

    /// Discards the rest of the last response, and continues at `offset`.
    pub fn seek(&mut self, offset: Offset) {
        (self.next_fetch.from_offset, self.unread) = (offset, Bytes::new());
    }

    /// Fetches the batches at the stream's position. There are none if the log stays quiet for half
    /// a second.
    ///
    /// # Errors
    /// Fails like [`Client::fetch`], and at a gap that the stream must not pass.
    pub async fn fetch(&mut self, client: &mut Client) -> Result<(), BatchStreamError> {
        let (offset, spec) = (self.position(), &mut self.next_fetch);
        match self.source {
            BatchSource::Replicas if !spec.options.prefers_uncompacted => {
                spec.replica_seed = client.connector.shared_replica_seed();
            }
            BatchSource::Leader | BatchSource::Replicas | BatchSource::Uncompacted => {}
            BatchSource::StateMachine => {
                let request = FetchStateRequest {
                    offset,
                    ..FetchStateRequest::default()
                };
                let response = client.fetch_state_backup(request).await?;
                self.unread = response.bytes.unwrap_or_default();
                return Ok(());
            }
        }
        let fetched = loop {
            let fetched = client.fetch_with_spec(spec).await?;
            match self.continuity.check_skips(spec, &fetched) {
                Ok(true) => break fetched,
                Ok(false) => {}
                Err(Skipped) => return Err(BatchStreamError::Compacted(offset)),
            }
        };
        let scanned_end = self.continuity.on_response(spec, &fetched);
        self.unread = fetched.result.records;
        if self.unread.is_empty() {
            spec.from_offset = scanned_end;
        }
        Ok(())
    }

    /// Fetches the next batches, or returns `false` if the stream has reached the committed offset
    /// `end`. The last response can have batches beyond `end`.
    ///
    /// # Errors
    /// Fails like [`Client::fetch`], or if many responses in a row have brought no batch.
    pub async fn fetch_before(
        &mut self,
        client: &mut Client,
        end: Offset,
    ) -> Result<bool, BatchStreamError> {
        if self.position() >= end {
            return Ok(false);
        }
        if self.fetches_since_last_batch == EMPTY_RESPONSES_MAX {
            let long_poll = Duration::from_millis(LONG_POLL_MS.unsigned_abs().into());
            return Err(BatchStreamError::Stalled {
                position: self.position(),
                end,
                waited: long_poll * EMPTY_RESPONSES_MAX,
            });
        }
        self.fetch(client).await?;
        self.fetches_since_last_batch += 1;
        Ok(true)
    }

    /// Takes the next batch of the last response, and moves past it.
    ///
    /// # Errors
    /// Fails if the header of that batch is malformed.
    pub fn next_batch(&mut self) -> Result<Option<FetchedBatch>, BatchStreamError> {
        let offset = self.position();
        let batch = FetchedBatch::take_next(&mut self.unread, offset)
            .map_err(|source| BatchStreamError::Corrupt { offset, source })?;
        if let Some(batch) = &batch {
            self.next_fetch.from_offset = batch.header.end_offset();
            self.fetches_since_last_batch = 0;
        }
        Ok(batch)
    }
}
