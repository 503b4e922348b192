//! Follows the changes of keys with a prefix.

use super::Client;
use super::buffered::Buffered;
use crate::connector::Connector;
use crate::cursor::LogCursor;
use crate::entries::Change;
use crate::key_error::KeyError;
use crate::pipeline::ReadPriority;
use futures_core::{FusedStream, Stream};
use quorate_raft::Offset;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

/// The changes to the keys with a given prefix, created by [`Client::watch`]. A watch occupies a
/// connection while it waits.
pub struct Watch {
    connector: Arc<Connector>,
    cursor: LogCursor,
}

impl Watch {
    /// Returns the offset from which a new watch can resume without missing a change.
    #[must_use]
    pub fn position(&self) -> Offset {
        self.cursor.position()
    }

    /// Waits for the next changes. They are in log order, and a batch is never split. On a
    /// compacted log, a lagging watch skips overwritten values.
    ///
    /// This method is cancel safe. Its request, its retries and its deadline carry over to the next
    /// call.
    ///
    /// # Errors
    /// Returns [`KeyError::ListAgain`] if a deletion may have been missed. After any other error,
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
        self.cursor.poll_changes(cx, &self.connector)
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
    /// if it is `None`.
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn watch(
        &self,
        prefix: impl AsRef<[u8]>,
        from: Option<Offset>,
    ) -> Result<Watch, KeyError> {
        let end = self
            .pipelines
            .log_offsets(ReadPriority::Ordinary)
            .await?
            .end;
        Ok(Watch {
            connector: Arc::clone(&self.connector),
            cursor: LogCursor::for_key_prefix(prefix.as_ref(), from.unwrap_or(end), Offset(0)),
        })
    }
}
