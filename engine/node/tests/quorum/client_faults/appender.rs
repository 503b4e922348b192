//! The appender's part in the fault test. Each record has a key of its own, so compaction keeps it.

use super::Progress;
use fastrand::Rng;
use futures_util::FutureExt;
use quorate_client::{
    AppendError, Appender, Client, Committed, Compression, KeyError, LogRecord, Offset,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;
use tokio::time::sleep;

/// The number of records after which the test changes to a new appender.
const STREAM_RECORDS: u64 = 3000;

/// The results that one appender has reported.
#[derive(Default)]
pub(super) struct Stream {
    pushed: u64,
    /// The offsets by record number. A few may be missing after a lost response.
    offsets: BTreeMap<u64, Offset>,
    error: Option<AppendError>,
}

impl Stream {
    fn on_committed(&mut self, committed: &Committed) {
        let last_number = self.offsets.keys().next_back();
        assert!(last_number < Some(&committed.records.start));
        self.offsets.extend(committed.iter());
    }

    /// Pushes small bursts, and cancels every call that does not finish at once.
    async fn push(
        &mut self,
        id: usize,
        appender: &mut Appender,
        progress: &Progress,
        rng: &mut Rng,
    ) -> Result<(), AppendError> {
        while self.pushed < STREAM_RECORDS && !progress.is_over.load(SeqCst) {
            for _ in 0..rng.usize(1..5) {
                let key = format!("{id}/{}", self.pushed);
                let bytes_max = if rng.u8(..50) == 0 { 20_000 } else { 200 };
                let value = vec![0; rng.usize(..bytes_max)];
                if let Some(number) = appender.push_keyed(key, value).now_or_never() {
                    assert_eq!(number?, self.pushed);
                    self.pushed += 1;
                }
            }
            while let Some(Ok(Some(committed))) = appender.committed().now_or_never() {
                self.on_committed(&committed);
                progress.acknowledged.fetch_add(1, SeqCst);
            }
            sleep(Duration::from_millis(rng.u64(..3))).await;
        }
        appender.flush().await
    }
}

/// Returns the number of streams that lack a result or an offset.
pub(super) fn count_incomplete(streams: &[Stream]) -> usize {
    let is_incomplete =
        |stream: &&Stream| stream.error.is_some() || stream.offsets.len() as u64 != stream.pushed;
    streams.iter().filter(is_incomplete).count()
}

/// Runs one appender after another until the test is over.
pub(super) async fn push_streams(
    client: Client,
    progress: Arc<Progress>,
    mut rng: Rng,
) -> Vec<Stream> {
    let mut streams = Vec::new();
    while !progress.is_over.load(SeqCst) {
        let compression = [Compression::None, Compression::Snappy][rng.usize(..2)];
        let mut appender = client.appender().compression(compression);
        let mut stream = Stream::default();
        stream.error = stream
            .push(streams.len(), &mut appender, &progress, &mut rng)
            .await
            .err();
        while let Ok(Some(committed)) = appender.committed().await {
            stream.on_committed(&committed);
        }
        streams.push(stream);
    }
    streams
}

/// Returns the stream of an appender's record, and the record's number in it.
pub(super) fn identify(record: &LogRecord) -> Option<(usize, usize)> {
    let (id, number) = str::from_utf8(record.key.as_ref()?).ok()?.split_once('/')?;
    Some((id.parse().ok()?, number.parse().ok()?))
}

/// Asserts that the log has a prefix of each stream, and that this prefix fits the reported
/// results.
pub(super) fn check_streams(log: &[LogRecord], streams: &[Stream]) {
    let mut stored = vec![Vec::new(); streams.len()];
    for record in log {
        if let Some((id, number)) = identify(record) {
            assert_eq!(number, stored[id].len(), "a gap or a copy in stream {id}");
            stored[id].push(record.offset);
        }
    }
    for (stream, stored) in streams.iter().zip(stored) {
        for (number, offset) in &stream.offsets {
            assert_eq!(stored.get(*number as usize), Some(offset));
        }
        let Some(error) = &stream.error else {
            assert_eq!(stored.len() as u64, stream.pushed);
            continue;
        };
        println!("{error}");
        assert!(matches!(error.cause, KeyError::Unknown(_)));
        assert!(stream.offsets.keys().next_back() < Some(&error.stored.end));
        assert!((error.stored.end..=error.unknown.end).contains(&(stored.len() as u64)));
        assert_eq!(error.not_stored.end, stream.pushed);
    }
}
