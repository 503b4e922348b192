//! Follows the changes of keys with a prefix.

use super::Client;
use super::buffered::Buffered;
use crate::connector::Connector;
use crate::continuity::Skips;
use crate::cursor::LogCursor;
use crate::entries::Change;
use crate::key_error::KeyError;
use crate::pipeline::ReadPriority;
use futures_core::{FusedStream, Stream};
use quorate_types::Offset;
use std::fmt;
use std::future::poll_fn;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

/// The changes to the keys with a given prefix, created by [`Client::watch`]. A watch occupies a
/// connection while it waits.
pub struct Watch {
    connector: Arc<Connector>,
    cursor: LogCursor,
    /// The compacted offsets that the watch has passed since its last changes.
    pending_skip: Option<Range<Offset>>,
    last_skip: Option<Range<Offset>>,
}

impl Watch {
    /// Returns the offset from which a new watch can resume without missing a change.
    #[must_use]
    pub fn position(&self) -> Offset {
        self.cursor.position()
    }

    /// Lets the watch continue if it lags behind a compaction. It then skips overwritten values, so
    /// it can return only a part of an atomic write. [`Self::skipped`] reports where.
    #[must_use]
    pub fn allow_skips(mut self) -> Self {
        self.cursor.continuity.skips = Skips::Allowed;
        self
    }

    /// Makes the watch fail with [`KeyError::ListAgain`] where it could skip overwritten values,
    /// which is the default.
    #[must_use]
    pub fn fail_on_skip(mut self) -> Self {
        self.cursor.continuity.skips = Skips::Refused;
        self
    }

    /// Returns the offsets at which the last call of [`Self::next`] may have skipped overwritten
    /// values, or `None` if it has returned every change.
    #[must_use]
    pub fn skipped(&self) -> Option<Range<Offset>> {
        self.last_skip.clone()
    }

    /// Waits for the next changes. They are in log order, and a batch is never split. Unless
    /// you [allow skips](Self::allow_skips), the watch returns every change, so applying them leads
    /// only through states that have existed.
    ///
    /// This method is cancel safe. Its request, its retries and its deadline carry over to the next
    /// call.
    ///
    /// # Errors
    /// Returns [`KeyError::ListAgain`] if a change may have been missed. After any other error,
    /// the next call resumes without a gap.
    pub async fn next(&mut self) -> Result<Vec<Change>, KeyError> {
        poll_fn(|cx| self.poll_changes(cx)).await
    }

    /// Converts the watch into a [`Stream`] of single changes.
    #[must_use]
    pub fn into_stream(self) -> Changes {
        Changes {
            watch: self,
            decoded: Buffered::new(),
        }
    }

    fn poll_changes(&mut self, cx: &mut Context) -> Poll<Result<Vec<Change>, KeyError>> {
        loop {
            ready!(self.cursor.poll_fetch(cx, &self.connector))?;
            let from = self.position();
            let changes = self.cursor.decode_changes()?;
            if self.cursor.is_compacted() {
                let end = self.position();
                self.pending_skip.get_or_insert(from..end).end = end;
            }
            if !changes.is_empty() {
                self.last_skip = self.pending_skip.take();
                return Poll::Ready(Ok(changes));
            }
        }
    }
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch")
            .field("position", &self.position())
            .finish_non_exhaustive()
    }
}

/// A [`Stream`] of changes in log order, created by [`Watch::into_stream`].
///
/// After an error that [is retriable](KeyError::is_retriable), it continues without a gap. Any
/// other error ends it, such as [`KeyError::ListAgain`].
#[derive(Debug)]
pub struct Changes {
    watch: Watch,
    decoded: Buffered<Change>,
}

impl Changes {
    /// Returns the offset from which a new watch can resume without missing a change.
    #[must_use]
    pub fn position(&self) -> Offset {
        let next = self.decoded.peek();
        next.map_or(self.watch.position(), |change| change.offset)
    }

    /// Waits for the next change. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Result<Change, KeyError>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl Stream for Changes {
    type Item = Result<Change, KeyError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context) -> Poll<Option<Self::Item>> {
        let Self { watch, decoded } = &mut *self;
        decoded.poll_next(|| watch.poll_changes(cx))
    }
}

impl FusedStream for Changes {
    fn is_terminated(&self) -> bool {
        self.decoded.has_ended()
    }
}

impl Client {
    /// Watches the keys with `prefix`, starting at offset `from`, or at the current end of the log
    /// if it is `None`. [`Self::follow`] is easier if you need the current values.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// let listing = client.list("jobs/").await?;
    /// let mut watch = client.watch("jobs/", Some(listing.end)).await?;
    /// loop {
    ///     for change in watch.next().await? {
    ///         println!("{:?} is now {:?}", change.key, change.value);
    ///     }
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn watch(
        &self,
        prefix: impl AsRef<[u8]>,
        from: Option<Offset>,
    ) -> Result<Watch, KeyError> {
        let log = self.pipelines.log_offsets(ReadPriority::Ordinary).await?;
        let cursor = LogCursor::for_watch(prefix.as_ref(), from.unwrap_or(log.end), &log);
        Ok(Watch {
            connector: Arc::clone(&self.connector),
            cursor: cursor.allow_replicas(self.connector.new_replica_seed()),
            pending_skip: None,
            last_skip: None,
        })
    }
}
