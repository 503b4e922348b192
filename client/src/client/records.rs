//! Reads the log as a stream of records.

use super::Client;
use super::buffered::Buffered;
use crate::connector::Connector;
use crate::continuity::Skips;
use crate::cursor::LogCursor;
use crate::key_error::KeyError;
use crate::outcomes::OffsetSpec;
use bytes::Bytes;
use futures_core::{FusedStream, Stream};
use quorate_format::{Headers, Record};
use quorate_types::Offset;
use quorate_wire::ApiKey;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

/// The place in the log at which [`Client::records`] begins. An [`Offset`] converts into it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Start {
    /// The oldest record that the log still has.
    Earliest,
    /// The next record to be committed.
    Latest,
    /// The first record at or after this offset.
    At(Offset),
}

impl From<Offset> for Start {
    fn from(offset: Offset) -> Self {
        Self::At(offset)
    }
}

/// A committed record that owns its data.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogRecord {
    /// The record's offset.
    pub offset: Offset,
    /// The producer's timestamp, in milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// The record's key, if it has one.
    pub key: Option<Bytes>,
    /// The record's value, or `None` for a tombstone.
    pub value: Option<Bytes>,
    /// The names and values of the record's headers, in order.
    pub headers: Headers<Bytes>,
}

impl LogRecord {
    pub(super) fn from_record(record: &Record) -> Self {
        let copy = Bytes::copy_from_slice;
        Self {
            offset: record.offset,
            timestamp: record.timestamp,
            key: record.key.map(copy),
            value: record.value.map(copy),
            headers: record.headers.copy_to_owned(),
        }
    }
}

/// A [`Stream`] of committed records in log order, created by [`Client::records`].
///
/// It waits for new records at the end of the log. After an error that
/// [is retriable](KeyError::is_retriable), it continues without a gap. Any other error ends it, for
/// example if retention has removed the next record.
///
/// On a compacted log, a stream from the start gets what is left of the old records. Once it has
/// reached the end, or if it begins elsewhere, it fails with [`KeyError::Compacted`] rather than
/// skip a record.
pub struct Records {
    connector: Arc<Connector>,
    cursor: LogCursor,
    decoded_records: Buffered<LogRecord>,
}

impl Client {
    /// Reads the committed records from `start` on.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// let mut records = client.records(quorate_client::Start::Earliest).await?;
    /// while let Some(record) = records.next().await {
    ///     println!("{:?}", record?.value);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if no leader reports the earliest or latest offset before the deadline.
    pub async fn records(&self, start: impl Into<Start>) -> Result<Records, KeyError> {
        let cursor = self.records_cursor(start.into()).await?;
        Ok(Records {
            connector: Arc::clone(&self.connector),
            cursor: cursor.allow_replicas(self.connector.new_replica_seed()),
            decoded_records: Buffered::new(),
        })
    }

    pub(super) async fn records_cursor(&self, start: Start) -> Result<LogCursor, KeyError> {
        self.connector.require_client_listener(ApiKey::Fetch)?;
        let from = match start {
            Start::Earliest => self.pipelines.list_offset(OffsetSpec::Earliest).await?,
            Start::Latest => self.pipelines.list_offset(OffsetSpec::Latest).await?,
            Start::At(offset) => offset,
        };
        let skips = match start {
            Start::Earliest | Start::At(Offset(0)) => Skips::FROM_START,
            _ => Skips::Refused,
        };
        Ok(LogCursor::new(from, skips))
    }
}

impl Records {
    /// Lets the stream skip the overwritten records that a compaction has removed.
    #[must_use]
    pub fn allow_skips(mut self) -> Self {
        self.cursor.continuity.skips = Skips::Allowed;
        self
    }

    /// Returns the offset from which a new stream can resume without missing or repeating a record.
    #[must_use]
    pub fn position(&self) -> Offset {
        let next = self.decoded_records.peek();
        next.map_or(self.cursor.position(), |record| record.offset)
    }

    /// Waits for the next record. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Result<LogRecord, KeyError>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl Stream for Records {
    type Item = Result<LogRecord, KeyError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context) -> Poll<Option<Self::Item>> {
        let Self {
            connector,
            cursor,
            decoded_records,
        } = &mut *self;
        decoded_records.poll_next(|| {
            ready!(cursor.poll_fetch(cx, connector))?;
            Poll::Ready(Ok(
                cursor.decode(|record| Some(LogRecord::from_record(record)))?
            ))
        })
    }
}

impl FusedStream for Records {
    fn is_terminated(&self) -> bool {
        self.decoded_records.has_ended()
    }
}

impl fmt::Debug for Records {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Records")
            .field("position", &self.position())
            .finish_non_exhaustive()
    }
}
