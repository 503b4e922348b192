//! Reads the changes of keys within a range of offsets.

use crate::continuity::Skips;
use crate::cursor::LogCursor;
use crate::pipeline::ReadPriority;
use crate::{Change, Client, KeyError};
use quorate_types::Offset;
use std::future::poll_fn;
use std::ops::Range;

impl Client {
    /// Visits the changes of the keys with `prefix` at `offsets`, which must be committed. It skips
    /// the values that a compaction has removed.
    ///
    /// # Errors
    /// Fails like [`Watch::next`](crate::Watch::next).
    pub async fn visit_changes(
        &self,
        prefix: &[u8],
        offsets: Range<Offset>,
        mut visit: impl FnMut(Change),
    ) -> Result<(), KeyError> {
        let log = self.pipelines.log_offsets(ReadPriority::Ordinary).await?;
        let mut cursor = LogCursor::for_watch(prefix, offsets.start, &log);
        cursor.continuity.skips = Skips::Allowed;
        cursor.next_fetch.filter.wanted_end = offsets.end;
        while cursor.position() < offsets.end {
            poll_fn(|cx| cursor.poll_fetch(cx, &self.connector)).await?;
            let changes = cursor.decode_changes()?.into_iter();
            changes
                .take_while(|change| change.offset < offsets.end)
                .for_each(&mut visit);
        }
        Ok(())
    }
}
