//! The appender, through which one task appends a stream of records.
//!
//! The appender fills chunks (`pipeline/chunk.rs`), which are ordinary calls in the ordered lane
//! and share its retries. It reads their results from a `CommitTracker` (`pipeline/ledger.rs`).
//! Every wait comes before the step that accepts a record or consumes a result, so all methods can
//! be cancelled.

use crate::append_results::{AppendError, Committed};
use crate::key_error::KeyError;
use crate::lock::Lock;
use crate::pipeline::{
    Append, Chunk, ChunkWriter, CommitTracker, Fence, Pipelines, WriteClass, WriteQueue,
};
use quorate_format::wall_clock::unix_ms;
use quorate_format::{BATCH_BYTES_MAX, Codec, Header, NewRecord};
use std::collections::VecDeque;
use std::fmt;
use std::future::poll_fn;
use std::sync::Arc;
use tokio::task::yield_now;

/// The size of the uncommitted chunks at which `push` waits. It is twice what a lane has in flight.
const UNCOMMITTED_BYTES_MAX: usize = 8 << 20;

/// The memory that a chunk needs in addition to its records, rounded up.
const CHUNK_OVERHEAD_BYTES: usize = 512;

/// The codec with which an [`Appender`] compresses its batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Compression {
    /// No compression.
    #[default]
    None,
    /// The gzip codec.
    Gzip,
    /// The Snappy codec.
    Snappy,
    /// The LZ4 codec.
    Lz4,
    /// The Zstandard codec.
    Zstd,
}

/// Appends a stream of records in order and exactly once, without a task or an allocation for each.
/// [`Client::appender`](crate::Client::appender) creates one.
///
/// ```no_run
#[doc = include_str!("../examples/appender.rs")]
/// ```
///
/// A background task sends the records as soon as it gets to run, so there is no linger time. The
/// task belongs to the runtime on which the records were pushed, so flush before you leave that
/// runtime.
///
/// The first failure stops the appender, so that the log has no gap in its records. Every method
/// then returns an [`AppendError`], which says which records are stored.
///
/// All methods can be cancelled. A cancelled `push` has not taken its record, and a cancelled
/// [`Self::committed`] loses no offset.
///
/// The records of a dropped appender are still sent. If that fails, or the runtime ends first, the
/// client logs a `tracing` error, or writes to standard error if there is no subscriber.
#[must_use]
pub struct Appender {
    pipelines: Arc<Pipelines>,
    /// The queue that has received the uncommitted chunks.
    queue: Option<Arc<WriteQueue>>,
    commit_tracker: Arc<CommitTracker>,
    codec: Codec,
    fence: Option<Arc<Fence>>,
    open_chunk: Option<ChunkWriter>,
    /// The closed chunks that may be uncommitted, oldest first.
    closed_chunks: VecDeque<ClosedChunk>,
    /// The total memory of `closed_chunks`.
    closed_chunk_bytes: usize,
    last_chunk_bytes: usize,
}

struct ClosedChunk {
    /// The number of the first record after the chunk.
    end_record_number: u64,
    memory_bytes: usize,
}

impl fmt::Debug for Appender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Appender")
            .field("pushed", &self.commit_tracker.pushed_record_count())
            .field("codec", &self.codec)
            .finish_non_exhaustive()
    }
}

impl Appender {
    pub(crate) fn new(pipelines: Arc<Pipelines>) -> Self {
        Self {
            commit_tracker: pipelines.new_commit_tracker(),
            pipelines,
            queue: None,
            codec: Codec::None,
            fence: None,
            open_chunk: None,
            closed_chunks: VecDeque::new(),
            closed_chunk_bytes: 0,
            last_chunk_bytes: 0,
        }
    }

    /// Sets the compression of later batches. A batch that does not shrink is sent uncompressed.
    pub fn compression(mut self, compression: Compression) -> Self {
        self.codec = match compression {
            Compression::None => Codec::None,
            Compression::Gzip => Codec::Gzip,
            Compression::Snappy => Codec::Snappy,
            Compression::Lz4 => Codec::Lz4,
            Compression::Zstd => Codec::Zstd,
        };
        self
    }

    /// Stores later records only while `lock` has not been released or taken by another owner.
    ///
    /// The leader checks [`Lock::fence`] once for each batch, so this costs almost nothing. The
    /// first batch that fails the check stops the appender with [`KeyError::ConditionFailed`], and
    /// the [`AppendError`] says which records are stored. If you release or drop the lock, it waits
    /// for the records that have been pushed until then.
    ///
    /// ```no_run
    /// # use quorate_client::{AppendError, Client, Lock};
    /// # async fn example(client: Client, lock: Lock) -> Result<(), AppendError> {
    /// let mut jobs = client.appender().fenced_by(&lock);
    /// jobs.push_keyed("jobs/1", "started").await?;
    /// jobs.flush().await
    /// # }
    /// ```
    pub fn fenced_by(mut self, lock: &Lock) -> Self {
        self.close_open_chunk();
        self.fence = Some(Fence::new(&lock.fence()));
        lock.add_fenced_appender(&self.commit_tracker);
        self
    }

    /// Adds a record with this value and the current time. Returns the record's number, which
    /// counts from 0, without waiting for the commit. Waits while 8 MiB of records are uncommitted.
    ///
    /// # Errors
    /// Fails if the appender has stopped. A record of more than 8 MiB stops it.
    pub async fn push(&mut self, value: impl AsRef<[u8]>) -> Result<u64, AppendError> {
        let value = value.as_ref();
        self.push_record(None, Some(value), &[]).await
    }

    /// Adds a record with a key, like [`Self::push`].
    ///
    /// # Errors
    /// See [`Self::push`].
    pub async fn push_keyed(
        &mut self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<u64, AppendError> {
        let key = key.as_ref();
        let value = value.as_ref();
        self.push_record(Some(key), Some(value), &[]).await
    }

    /// Adds a record with headers, like [`Self::push`]. A record without a value deletes its key.
    ///
    /// # Errors
    /// See [`Self::push`].
    pub async fn push_record(
        &mut self,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[Header<'_>],
    ) -> Result<u64, AppendError> {
        let record = NewRecord {
            timestamp: unix_ms(),
            key,
            value,
            headers,
        };
        let chunk = self.open_chunk.as_mut();
        if self.commit_tracker.is_stopped() || !chunk.is_some_and(|chunk| chunk.try_push(record)) {
            self.push_to_new_chunk(record).await?;
        }
        Ok(self.commit_tracker.assign_record_number())
    }

    /// Waits for the offsets of the next records, in the order of their pushes. Returns `None` at
    /// once if the offsets of all pushed records have been returned.
    ///
    /// Calling this method is optional. The appender keeps the newest 65,536 unread results, each
    /// of which covers at least one batch. There is no result for stored records whose offsets the
    /// leader cannot find after a lost response.
    ///
    /// # Errors
    /// Fails if the appender has stopped, after returning the offsets of the stored records.
    pub async fn committed(&mut self) -> Result<Option<Committed>, AppendError> {
        poll_fn(|cx| self.commit_tracker.poll_committed(cx)).await
    }

    /// Waits for the offsets of the next records like [`Self::committed`], but keeps waiting while
    /// no record is outstanding. So it can be a branch of `select!` without a precondition.
    ///
    /// ```no_run
    /// # use quorate_client::{AppendError, Appender};
    /// # use tokio::sync::mpsc::Receiver;
    /// # async fn run(mut log: Appender, mut events: Receiver<String>) -> Result<(), AppendError> {
    /// loop {
    ///     tokio::select! {
    ///         Some(event) = events.recv() => drop(log.push(event).await?),
    ///         committed = log.next_committed() => println!("{:?}", committed?.offsets),
    ///     }
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`Self::committed`].
    pub async fn next_committed(&mut self) -> Result<Committed, AppendError> {
        poll_fn(|cx| self.commit_tracker.poll_next_committed(cx)).await
    }

    /// Waits until all pushed records are committed. Their offsets remain available from
    /// [`Self::committed`].
    ///
    /// # Errors
    /// Fails if the appender has stopped.
    pub async fn flush(&mut self) -> Result<(), AppendError> {
        self.wait_until_stored(self.commit_tracker.pushed_record_count())
            .await
    }

    /// Accepts no more records into the open chunk. Returns whether that chunk was full.
    fn close_open_chunk(&mut self) -> bool {
        let Some(chunk) = self.open_chunk.take() else {
            return false;
        };
        let memory_bytes = chunk.encoded_bytes + CHUNK_OVERHEAD_BYTES;
        self.closed_chunks.push_back(ClosedChunk {
            end_record_number: self.commit_tracker.pushed_record_count(),
            memory_bytes,
        });
        self.closed_chunk_bytes += memory_bytes;
        self.last_chunk_bytes = chunk.encoded_bytes;
        chunk.is_full
    }

    async fn push_to_new_chunk(&mut self, record: NewRecord<'_>) -> Result<(), AppendError> {
        if self.close_open_chunk() {
            // The background task may need this thread to send the chunk.
            yield_now().await;
        }
        self.wait_until_stored(0).await?;
        while self.closed_chunk_bytes >= UNCOMMITTED_BYTES_MAX {
            self.wait_until_stored(self.closed_chunks[0].end_record_number)
                .await?;
        }
        let Err(cause) = self.queue_chunk(record) else {
            return Ok(());
        };
        // The earlier records are still stored.
        self.flush().await?;
        self.commit_tracker.stop(cause);
        self.flush().await
    }

    /// Opens a chunk with `record`, and hands the chunk to the lane.
    fn queue_chunk(&mut self, record: NewRecord) -> Result<(), KeyError> {
        let fence_bytes = self.fence.as_deref().map_or(0, Fence::encoded_bytes);
        if record.single_record_batch_bytes() + fence_bytes > BATCH_BYTES_MAX {
            return Err(KeyError::Invalid(
                "the next record does not fit into a batch of 8 MiB. Split it into smaller records",
            ));
        }
        // Each runtime has its own queue, and order holds only within a queue.
        let queue = match &mut self.queue {
            Some(queue) if !self.closed_chunks.is_empty() => queue,
            unused => unused.insert(self.pipelines.write_queue(WriteClass::Ordered)?),
        };
        let (chunk, writer) = Chunk::open(
            &self.commit_tracker,
            self.codec,
            self.fence.clone(),
            record,
            self.last_chunk_bytes,
        );
        queue.submit_detached_call(Append::from_chunk(chunk))?;
        self.open_chunk = Some(writer);
        Ok(())
    }

    /// Waits until at least `count` records are stored, and forgets the committed chunks.
    async fn wait_until_stored(&mut self, count: u64) -> Result<(), AppendError> {
        let stored = poll_fn(|cx| self.commit_tracker.poll_stored_count(cx, count)).await?;
        while let Some(chunk) = self
            .closed_chunks
            .pop_front_if(|chunk| chunk.end_record_number <= stored)
        {
            self.closed_chunk_bytes -= chunk.memory_bytes;
        }
        Ok(())
    }
}
