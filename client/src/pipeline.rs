//! Multiplexes the concurrent calls of a client and its clones over a few connections.
//!
//! A call enters a queue when it is first polled, and leaves it again if its future is dropped
//! (`queue`). One background task serves the writes (`writes`), and another the reads (`reads`), so
//! that a read never waits behind a commit. A third serves the reads of locks and a fourth the
//! renewals, which an overload of the others must not delay or shed. Each task owns its connection,
//! its retries and the deadlines of its calls (`driver`). Each runtime has its own tasks, because
//! another runtime may not be running.
//!
//! An appender queues a call for a group of records (`chunk`), and collects the results of all its
//! calls in one place (`ledger`).

mod append;
mod batching;
mod chunk;
mod driver;
mod form;
mod lane;
mod ledger;
mod queue;
mod read_window;
mod reads;
mod window;
mod writes;

pub(crate) use append::Append;
pub(crate) use chunk::{Chunk, ChunkWriter, Fence};
pub(crate) use lane::WriteClass;
pub(crate) use ledger::CommitTracker;

use crate::connector::Connector;
use crate::entries::{Lookup, check_key};
use crate::error::ClientError;
use crate::key_error::KeyError;
use crate::outcomes::OffsetSpec;
use crate::renewal::{Renewal, split_into_requests};
use crate::session::{FetchSpec, FetchedRecords};
use crate::task::{Task, lock_ignoring_poison};
use bytes::Bytes;
use queue::{CallFuture, Queue};
use quorate_types::{Epoch, Offset};
use quorate_wire::ApiKey;
use quorate_wire::get_key::GetKeyResponse;
use quorate_wire::renewal::{RenewalBatch, RenewedKey};
use reads::{ReadRequest, ReadResult, ReadWorkload};
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};
use writes::WriteWorkload;

/// The memory for the batches that the client encodes for writes by key.
const ENCODING_MEMORY_BYTES_MAX: u32 = 16 << 20;

pub(crate) type WriteQueue = Queue<Append, Offset>;

/// The kinds of reads. Each has its own queue and connection.
#[derive(Clone, Copy)]
pub(crate) enum ReadPriority {
    Ordinary,
    /// The small reads that an overload must not shed: those of locks and followers, and the
    /// confirmation of a list.
    Urgent,
    /// The renewals of keys, whose responses the leader may delay.
    Renewal,
}

pub(crate) struct Pipelines {
    connector: Arc<Connector>,
    by_runtime: Mutex<Vec<Pipeline>>,
    /// The trackers of all appenders, including dropped ones whose records are still being sent.
    commit_trackers: Mutex<Vec<Weak<CommitTracker>>>,
    encoding_memory_permits: Arc<Semaphore>,
    /// The number of calls that have got their memory after a wait.
    completed_memory_waits: AtomicU64,
}

/// The queues and tasks of one runtime.
struct Pipeline {
    write_queues: [Arc<WriteQueue>; WriteClass::ALL.len()],
    read_queues: [Arc<Queue<ReadRequest, ReadResult>>; 3],
    tasks: Vec<Task<()>>,
}

impl Pipeline {
    fn start(connector: &Arc<Connector>) -> Self {
        let arrival = Arc::new(Notify::new());
        let write_queues = WriteClass::ALL.map(|_| Queue::new(&arrival));
        let writer = driver::run(
            Arc::clone(connector),
            arrival,
            WriteWorkload::new(&write_queues),
        );
        let mut tasks = vec![Task::spawn(writer)];
        let read_queues = std::array::from_fn(|_| {
            let arrival = Arc::new(Notify::new());
            let queue = Queue::new(&arrival);
            let work = ReadWorkload::new(&queue, connector.options().deadline);
            tasks.push(Task::spawn(driver::run(
                Arc::clone(connector),
                arrival,
                work,
            )));
            queue
        });
        Self {
            write_queues,
            read_queues,
            tasks,
        }
    }
}

impl Pipelines {
    pub(crate) fn new(connector: &Arc<Connector>) -> Self {
        Self {
            connector: Arc::clone(connector),
            by_runtime: Mutex::default(),
            commit_trackers: Mutex::default(),
            completed_memory_waits: AtomicU64::new(0),
            encoding_memory_permits: Arc::new(Semaphore::new(ENCODING_MEMORY_BYTES_MAX as usize)),
        }
    }

    /// Creates the tracker of a new appender.
    pub(crate) fn new_commit_tracker(self: &Arc<Self>) -> Arc<CommitTracker> {
        let tracker = CommitTracker::new(self.clone());
        let mut trackers = lock_ignoring_poison(&self.commit_trackers);
        if trackers.len() == trackers.capacity() {
            trackers.retain(|tracker| tracker.strong_count() > 0);
            let live_count = trackers.len();
            trackers.reserve(live_count);
        }
        trackers.push(Arc::downgrade(&tracker));
        tracker
    }

    pub(crate) fn commit_trackers(&self) -> Vec<Arc<CommitTracker>> {
        let trackers = lock_ignoring_poison(&self.commit_trackers);
        trackers.iter().filter_map(Weak::upgrade).collect()
    }

    /// Queues `append`, whose deadline counts from `began`. The future returns its offset.
    pub(crate) fn write(
        &self,
        class: WriteClass,
        append: Append,
        began: Instant,
    ) -> Result<CallFuture<Append, Offset>, KeyError> {
        self.write_queue(class)?.submit_call(append, began)
    }

    /// Returns the current runtime's queue for writes of `class`.
    pub(crate) fn write_queue(&self, class: WriteClass) -> Result<Arc<WriteQueue>, KeyError> {
        self.connector.require_client_listener(ApiKey::Produce)?;
        Ok(self
            .with_runtime_pipeline(|pipeline| Arc::clone(&pipeline.write_queues[class as usize])))
    }

    /// Reads a key, and also returns the epoch of the leader that responded.
    pub(crate) async fn lookup_key(
        &self,
        class: ReadPriority,
        key: &[u8],
    ) -> Result<(Lookup, Epoch), KeyError> {
        check_key(key)?;
        let key = Bytes::copy_from_slice(key);
        let found = self.send_get_key(class, Some(key.clone())).await?;
        let epoch = found.leader_epoch;
        Ok((Lookup::from_response(key, found)?, epoch))
    }

    /// Reads the offsets with which a list or a watch begins.
    pub(crate) async fn log_offsets(
        &self,
        class: ReadPriority,
    ) -> Result<GetKeyResponse, KeyError> {
        self.send_get_key(class, None).await
    }

    /// Asks for the age of a lock's record at `offset`, and for the start of expiry. The question
    /// travels in a minimal Fetch for `key` at the committed offset `end`.
    pub(crate) async fn query_lock_record_age(
        &self,
        key: &Bytes,
        offset: Offset,
        end: Offset,
    ) -> Result<FetchedRecords, KeyError> {
        let mut spec = FetchSpec::new(end, 0, 1);
        spec.options.age_of = Some(offset);
        spec.filter.prefix = Some(key.clone());
        match self
            .read(ReadPriority::Urgent, ReadRequest::Records(spec))
            .await?
        {
            ReadResult::Records(fetched) => Ok(fetched),
            _ => unreachable!("a result has the kind of its read"),
        }
    }

    async fn send_get_key(
        &self,
        class: ReadPriority,
        key: Option<Bytes>,
    ) -> Result<GetKeyResponse, KeyError> {
        match self.read(class, ReadRequest::Key(key)).await? {
            ReadResult::Key(found) => Ok(found),
            _ => unreachable!("a result has the kind of its read"),
        }
    }

    /// Fetches records that are known to exist. Other reads wait behind the Fetch.
    pub(crate) async fn fetch(&self, spec: FetchSpec) -> Result<FetchedRecords, KeyError> {
        match self
            .read(ReadPriority::Ordinary, ReadRequest::Records(spec))
            .await?
        {
            ReadResult::Records(fetched) => Ok(fetched),
            _ => unreachable!("a result has the kind of its read"),
        }
    }

    pub(crate) async fn list_offset(&self, spec: OffsetSpec) -> Result<Offset, KeyError> {
        match self
            .read(ReadPriority::Ordinary, ReadRequest::Offset(spec))
            .await?
        {
            ReadResult::Offset(offset) => Ok(offset),
            _ => unreachable!("a result has the kind of its read"),
        }
    }

    /// Renews `keys`, and returns their results. The leader may delay its response by `linger`.
    pub(crate) async fn renew(
        &self,
        keys: &[RenewedKey],
        linger: Duration,
    ) -> Result<Vec<Renewal>, KeyError> {
        self.connector.require_client_listener(ApiKey::Produce)?;
        let linger_ms = linger.as_millis().try_into().expect("a short delay");
        let mut calls = Vec::new();
        for keys in split_into_requests(keys) {
            let count = keys.len();
            let request = ReadRequest::Renewal(RenewalBatch { linger_ms, keys });
            calls.push((count, self.submit_read(ReadPriority::Renewal, request)?));
        }
        let mut results = Vec::with_capacity(keys.len());
        for (count, call) in calls {
            let ReadResult::Refusals(refusals) = call.await? else {
                unreachable!("a result has the kind of its read");
            };
            let mut own = vec![Renewal::Renewed; count];
            for (index, refusal) in refusals {
                *own.get_mut(index).ok_or_else(|| ClientError::Incomplete {
                    address: self.connector.discovery.likely_leader(),
                    api: ApiKey::Produce,
                })? = refusal;
            }
            results.append(&mut own);
        }
        Ok(results)
    }

    async fn read(&self, class: ReadPriority, read: ReadRequest) -> Result<ReadResult, KeyError> {
        self.connector.require_client_listener(ApiKey::GetKey)?;
        self.submit_read(class, read)?.await
    }

    fn submit_read(
        &self,
        class: ReadPriority,
        read: ReadRequest,
    ) -> Result<CallFuture<ReadRequest, ReadResult>, KeyError> {
        let queue = self
            .with_runtime_pipeline(|pipeline| Arc::clone(&pipeline.read_queues[class as usize]));
        queue.submit_call(read, Instant::now())
    }

    /// Waits until there is memory for encoding a batch of `bytes`. Fails if no call gets any for a
    /// whole deadline.
    pub(crate) async fn reserve_encoding_memory(
        &self,
        bytes: usize,
    ) -> Result<OwnedSemaphorePermit, KeyError> {
        let bytes = bytes.min(ENCODING_MEMORY_BYTES_MAX as usize) as u32;
        if let Ok(permit) = Arc::clone(&self.encoding_memory_permits).try_acquire_many_owned(bytes)
        {
            return Ok(permit);
        }
        // The timer of this rare wait would otherwise enlarge the future of every call.
        Box::pin(self.wait_for_memory(bytes)).await
    }

    async fn wait_for_memory(&self, bytes: u32) -> Result<OwnedSemaphorePermit, KeyError> {
        let mut permit = pin!(Arc::clone(&self.encoding_memory_permits).acquire_many_owned(bytes));
        loop {
            let before = self.completed_memory_waits.load(Ordering::Relaxed);
            if let Ok(permit) = timeout(self.connector.options().deadline, &mut permit).await {
                self.completed_memory_waits.fetch_add(1, Ordering::Relaxed);
                return Ok(permit.expect("the semaphore is never closed"));
            }
            if self.completed_memory_waits.load(Ordering::Relaxed) == before {
                return Err(KeyError::Failed(driver::deadline_error(
                    &self.connector,
                    None,
                )));
            }
        }
    }

    /// Selects a queue of the current runtime, starting its tasks if necessary.
    fn with_runtime_pipeline<T>(&self, select: impl FnOnce(&Pipeline) -> T) -> T {
        let mut all = lock_ignoring_poison(&self.by_runtime);
        all.retain(|pipeline| !pipeline.tasks.iter().any(Task::is_finished));
        let index = all
            .iter()
            .position(|pipeline| pipeline.tasks[0].is_on_current_runtime());
        let index = index.unwrap_or_else(|| {
            all.push(Pipeline::start(&self.connector));
            all.len() - 1
        });
        select(&all[index])
    }
}
