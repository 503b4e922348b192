//! Readers whose whole state is a [`ReadPosition`], so that another process can continue them.
//!
//! An offset alone is not enough. A restore, a rollback of all volumes or another quorum can have
//! the same offset with other records before it. A position therefore also has what a
//! [`Watch`](crate::Watch) keeps in memory to notice that (`continuity`).

use crate::client::list::ListOptions;
use crate::clock::BootInstant;
use crate::connector::Connector;
use crate::continuity::Skips;
use crate::cursor::LogCursor;
use crate::fetcher::LONG_POLL_MS;
use crate::pipeline::ReadPriority;
use crate::session::SeenLog;
use crate::{Address, Change, Client, KeyError, Listing, LogRecord, Start};
use bytes::{Buf, BufMut};
use quorate_types::{Epoch, Offset};
use quorate_wire::fetch::CommittedEnd;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

/// The most bytes of one Fetch, which bound the memory of a reader whose caller is slow.
const FETCH_BYTES_MAX: i32 = 512 << 10;

/// A place in one history of one log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadPosition {
    /// The offset of the next record to read. It may be lowered to one that was just read.
    pub offset: Offset,
    history_id: i64,
    /// The log start offset when the reader began, or -1.
    log_start: Offset,
    /// The end up to which a reader from the start accepts compacted records, or -1.
    skips_end: Offset,
    /// The end of the committed log in the last response, with the offset -1 if there was none.
    seen_end: CommittedEnd,
}

impl ReadPosition {
    /// The size of an encoded position.
    pub const ENCODED_BYTES: usize = 52;

    fn of_cursor(cursor: &LogCursor, offset: Offset) -> Self {
        let seen = cursor.next_fetch.last_seen.as_ref();
        let seen_end = seen.and_then(|seen| Some(seen.end.clone()?.1));
        Self {
            offset,
            history_id: cursor.log_history_id,
            log_start: cursor.initial_log_start.unwrap_or(Offset(-1)),
            skips_end: match cursor.continuity.skips {
                Skips::AllowedUntilEnd(end) => end,
                Skips::Allowed | Skips::Refused => Offset(-1),
            },
            seen_end: seen_end.unwrap_or_default(),
        }
    }

    /// Makes `cursor`, which is at this position's offset, continue the reader that has reached it.
    fn restore(&self, cursor: &mut LogCursor) {
        let is_known = |offset: &Offset| *offset >= Offset(0);
        cursor.log_history_id = self.history_id;
        cursor.initial_log_start = Some(self.log_start).filter(is_known);
        // No node has this address, so each one compares the end with its own log.
        let nowhere = Address {
            host: String::new(),
            port: 0,
        };
        cursor.next_fetch.last_seen = Some(SeenLog {
            at: BootInstant::now() - Duration::MAX,
            end: is_known(&self.seen_end.offset).then(|| (nowhere, self.seen_end.clone())),
            history_id: None,
        });
    }

    /// Encodes the position.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(Self::ENCODED_BYTES);
        for offset in [
            self.offset,
            self.log_start,
            self.skips_end,
            self.seen_end.offset,
        ] {
            out.put_i64(offset.0);
        }
        out.put_i64(self.history_id);
        out.put_i32(self.seen_end.epoch.0);
        out.put_i64(self.seen_end.checksum);
        out
    }

    /// Decodes the result of [`Self::to_bytes`].
    #[must_use]
    pub fn from_bytes(mut bytes: &[u8]) -> Option<Self> {
        (bytes.len() == Self::ENCODED_BYTES).then_some(())?;
        let [offset, log_start, skips_end, seen] = [(); 4].map(|()| Offset(bytes.get_i64()));
        (offset >= Offset(0)).then(|| Self {
            offset,
            log_start,
            skips_end,
            history_id: bytes.get_i64(),
            seen_end: CommittedEnd {
                offset: seen,
                epoch: Epoch(bytes.get_i32()),
                checksum: bytes.get_i64(),
            },
        })
    }
}

/// A reader of changes or of records. Its first call does not wait for new records, so that the
/// caller learns at once whether its position is still valid.
pub struct ResumableReader {
    connector: Arc<Connector>,
    cursor: LogCursor,
    /// The history from which the reader's first position comes, or 0.
    history_id: i64,
}

impl ResumableReader {
    fn new(client: &Client, mut cursor: LogCursor) -> Self {
        cursor.next_fetch.max_wait_ms = 0;
        cursor.next_fetch.max_bytes = FETCH_BYTES_MAX;
        Self {
            connector: Arc::clone(&client.connector),
            history_id: cursor.log_history_id,
            cursor,
        }
    }

    /// Returns the position after everything that the reader has returned.
    #[must_use]
    pub fn position(&self) -> ReadPosition {
        ReadPosition::of_cursor(&self.cursor, self.cursor.position())
    }

    /// Returns whether the reader has reached the end of the log that its last response has named.
    #[must_use]
    pub fn is_at_end(&self) -> bool {
        self.cursor.position() >= self.cursor.last_data_end
    }

    /// Returns the changes of the next response, which may have none. This method is cancel safe.
    ///
    /// # Errors
    /// Fails like [`Watch::next`](crate::Watch::next).
    pub async fn next_changes(&mut self) -> Result<Vec<Change>, KeyError> {
        self.fetch().await?;
        if ![0, self.cursor.log_history_id].contains(&self.history_id) {
            return Err(KeyError::ListAgain(self.cursor.position()));
        }
        Ok(self.cursor.decode_changes()?)
    }

    /// Returns the records of the next response, which may have none. This method is cancel safe.
    ///
    /// # Errors
    /// Fails like [`Records::next`](crate::Records::next).
    pub async fn next_records(&mut self) -> Result<Vec<LogRecord>, KeyError> {
        self.fetch().await?;
        Ok(self
            .cursor
            .decode(|record| Some(LogRecord::from_record(record)))?)
    }

    async fn fetch(&mut self) -> Result<(), KeyError> {
        poll_fn(|cx| self.cursor.poll_fetch(cx, &self.connector)).await?;
        self.cursor.next_fetch.max_wait_ms = LONG_POLL_MS;
        Ok(())
    }
}

impl Client {
    /// Lists like [`Self::list_with`], and also returns the position for a watch of later changes.
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn list_with_position(
        &self,
        prefix: &[u8],
        options: &ListOptions,
    ) -> Result<(Listing, ReadPosition), KeyError> {
        let (listing, cursor) = self.list_with_cursor(prefix, options).await?;
        let mut position = ReadPosition::of_cursor(&cursor, listing.end);
        // The list of an empty log has needed no Fetch.
        if position.history_id == 0 {
            position.history_id = self.connector.discovery.log_id().history_id;
        }
        Ok((listing, position))
    }

    /// Watches the keys with `prefix`, from `position` or else from the end of the log.
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn resume_watch(
        &self,
        prefix: &[u8],
        position: Option<&ReadPosition>,
    ) -> Result<ResumableReader, KeyError> {
        let log = self.pipelines.log_offsets(ReadPriority::Ordinary).await?;
        let from = position.map_or(log.end, |position| position.offset);
        let mut cursor = LogCursor::for_watch(prefix, from, &log);
        if let Some(position) = position {
            position.restore(&mut cursor);
        }
        Ok(ResumableReader::new(self, cursor))
    }

    /// Reads the log from `start`, like [`Self::records`].
    ///
    /// # Errors
    /// See [`Self::records`].
    pub async fn begin_records(&self, start: Start) -> Result<ResumableReader, KeyError> {
        Ok(ResumableReader::new(
            self,
            self.records_cursor(start).await?,
        ))
    }

    /// Continues to read the log at `position`.
    #[must_use]
    pub fn resume_records(&self, position: &ReadPosition) -> ResumableReader {
        let skips = match position.skips_end {
            end if end >= Offset(0) => Skips::AllowedUntilEnd(end),
            _ => Skips::Refused,
        };
        let mut cursor = LogCursor::new(position.offset, skips);
        position.restore(&mut cursor);
        ResumableReader::new(self, cursor)
    }
}
