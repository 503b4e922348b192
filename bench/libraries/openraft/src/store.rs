//! Keeps the Raft log in raft-log, and reports each append only after its fdatasync.

use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bincode::Options;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::type_config::alias::{EntryOf, LogIdOf, PayloadOf, VoteOf};
use openraft::{Entry, EntryPayload, LogState, RaftLogReader};
use raft_log::RaftLog;
use raft_log::api::raft_log_writer::RaftLogWriter;
use raft_log::codeq::{Decode, Encode};
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::{mpsc, oneshot};

use crate::Types;

/// A wrapper that implements raft-log's `Encode` and `Decode` traits for a serde type.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Coded<T>(T);

impl<T: Serialize> Encode for Coded<T> {
    fn encode<W: io::Write>(&self, writer: W) -> io::Result<usize> {
        let codec = bincode::options();
        let written = codec.serialize_into(writer, &self.0);
        let size = written.and_then(|()| codec.serialized_size(&self.0));
        Ok(size.map_err(io::Error::other)? as usize)
    }
}

impl<T: DeserializeOwned> Decode for Coded<T> {
    fn decode<R: io::Read>(reader: R) -> io::Result<Self> {
        let value = bincode::options().deserialize_from(reader);
        value.map(Self).map_err(io::Error::other)
    }
}

struct Flushed(oneshot::Sender<io::Result<()>>);

impl raft_log::Callback for Flushed {
    fn send(self, result: io::Result<()>) {
        let _ = self.0.send(result);
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Records;

impl raft_log::Types for Records {
    type LogId = Coded<LogIdOf<Types>>;
    type LogPayload = Coded<PayloadOf<Types>>;
    type Vote = Coded<VoteOf<Types>>;
    type Callback = Flushed;
    type UserData = Coded<()>;

    fn log_index(id: &Self::LogId) -> u64 {
        id.0.index
    }

    fn payload_size(payload: &Self::LogPayload) -> u64 {
        match &payload.0 {
            EntryPayload::Normal(command) => command.0.len() as u64,
            _ => 0,
        }
    }
}

#[derive(Clone)]
pub struct Store {
    log: Arc<Mutex<RaftLog<Records>>>,
    unflushed: mpsc::UnboundedSender<IOFlushed<Types>>,
}

impl Store {
    pub fn open(dir: String) -> io::Result<Self> {
        std::fs::create_dir_all(&dir)?;
        let mut config = raft_log::Config::new(dir);
        // By default each flush waits 1 ms for others. `flush_appends` batches without a wait.
        config.wal.flush_batch_wait = Some(Duration::ZERO);
        // Only whole chunks are deleted, so this lets each snapshot free some disk.
        config.wal.chunk_max_records = Some(100_000);
        let log = Arc::new(Mutex::new(RaftLog::open(Arc::new(config))?));
        let (unflushed, appends) = mpsc::unbounded_channel();
        let store = Self { log, unflushed };
        tokio::spawn(store.clone().flush_appends(appends));
        Ok(store)
    }

    fn log(&self) -> MutexGuard<'_, RaftLog<Records>> {
        self.log.lock().unwrap()
    }

    async fn flush(&self) -> io::Result<()> {
        let (sender, flushed) = oneshot::channel();
        self.log().flush(true, Some(Flushed(sender)))?;
        flushed.await.map_err(io::Error::other)?
    }

    /// Runs the group commit loop: all appends that arrive during one flush are made durable by the
    /// next flush.
    async fn flush_appends(self, mut appends: mpsc::UnboundedReceiver<IOFlushed<Types>>) {
        let mut batch = Vec::new();
        while appends.recv_many(&mut batch, usize::MAX).await > 0 {
            self.flush().await.expect("cannot flush the log");
            for append in batch.drain(..) {
                append.io_completed(Ok(()));
            }
        }
    }
}

impl RaftLogReader<Types> for Store {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>>
    where
        R: RangeBounds<u64> + Send,
    {
        let start = match range.start_bound() {
            Bound::Included(&index) => index,
            Bound::Excluded(&index) => index + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(&index) => index + 1,
            Bound::Excluded(&index) => index,
            Bound::Unbounded => u64::MAX,
        };
        self.log()
            .read(start, end.max(start))
            .map(|record| record.map(|(Coded(log_id), Coded(payload))| Entry { log_id, payload }))
            .collect()
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.log().log_state().vote().map(|vote| vote.0))
    }
}

impl RaftLogStorage<Types> for Store {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let log = self.log();
        Ok(LogState {
            last_purged_log_id: log.log_state().purged().map(|id| id.0),
            last_log_id: log.log_state().last().map(|id| id.0),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.log().save_vote(Coded(*vote))?;
        self.flush().await
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + Send,
    {
        let records = entries
            .into_iter()
            .map(|entry| (Coded(entry.log_id), Coded(entry.payload)));
        self.log().append(records)?;
        self.unflushed
            .send(flushed)
            .map_err(|_| io::Error::other("flushing has stopped"))
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.log().truncate(last.map_or(0, |id| id.index + 1))?;
        self.flush().await
    }

    /// Purges the log up to `last`. The next flush persists the purge and deletes the chunks.
    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        self.log().purge(Coded(last)).map(drop)
    }
}
