//! The open-loop traffic of the simulated API servers. Each call starts on schedule, even if
//! earlier calls are still outstanding.

use super::check::KeyChange;
use super::figures::P99_GOAL_MS;
use super::model::{CallType, Kind, POD_REMOVAL_TXNS, Workload};
use super::objects::{EVENTS_PER_LEASE, LEASE_REUSE_S, Objects, Pod};
use super::record::{CallTiming, RunHistory, WARM_UP};
use crate::clients::etcd_link::{Connection, Endpoints, prefix_range};
use quorate_etcd::api::error::{Error, Result, UNKNOWN};
use quorate_etcd::api::messages::{
    Compare, DeleteRequest, Done, Op, PutRequest, RangeRequest, TxnRequest, TxnResponse, target,
};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tokio::task::{JoinSet, yield_now};
use tokio::time::sleep_until;

/// The time between two Txns of the same pod.
const POD_TXN_INTERVAL: Duration = Duration::from_millis(100);

/// A revision that makes every comparison fail. It is the revision of an empty store, so no key has
/// it.
const STALE_REVISION: i64 = 1;

/// The etcd lease to which new Kubernetes events are attached.
#[derive(Default)]
struct EventLease {
    id: i64,
    events_left: u64,
    reuse_deadline: Duration,
}

pub(super) struct Traffic {
    pub(super) load: Workload,
    pub(super) objects: Rc<Objects>,
    /// The connections of each API server: one per object kind, and one for idle watches.
    pub(super) api_servers: Vec<[Connection; 5]>,
    pub(super) history: RefCell<RunHistory>,
    /// The latest compaction revision, initially the revision at the start of the run. Watches
    /// start after it.
    pub(super) compact_revision: Cell<i64>,
    /// The number of calls awaiting a response.
    pub(super) pending_calls: Cell<u64>,
    /// The number of writes that missed the latency goal.
    pub(super) slow_writes: Cell<u64>,
    pub(super) is_stopped: Cell<bool>,
    /// The error of the first call that was abandoned.
    pub(super) first_error: RefCell<Option<String>>,
    start: Instant,
    event_lease: Mutex<EventLease>,
}

impl Traffic {
    /// Connects the API servers. The clock of the run starts afterwards.
    pub(super) async fn new(
        endpoints: &Endpoints,
        objects: &Rc<Objects>,
        load: &Workload,
    ) -> Result<Self> {
        let links =
            |server| std::array::from_fn(|index| Connection::new(endpoints, server + index));
        let api_servers: Vec<[Connection; 5]> =
            (0..load.model.api_servers.into()).map(links).collect();
        let mut revision = 0;
        for link in api_servers.iter().flatten() {
            (_, revision) = link
                .count_keys(&format!("{}health", objects.prefix))
                .await?;
            link.error_count.set(0);
        }
        Ok(Self {
            load: load.clone(),
            objects: Rc::clone(objects),
            api_servers,
            history: RefCell::default(),
            compact_revision: Cell::new(revision),
            pending_calls: Cell::new(0),
            slow_writes: Cell::new(0),
            is_stopped: Cell::new(false),
            first_error: RefCell::default(),
            start: Instant::now(),
            event_lease: Mutex::default(),
        })
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.start.elapsed()
    }

    pub(super) async fn wait_until(&self, time: Duration) {
        if time > self.elapsed() {
            sleep_until((self.start + time).into()).await;
        }
    }

    pub(super) fn error_count(&self) -> u64 {
        let links = self.api_servers.iter().flatten();
        links.map(|link| link.error_count.get()).sum()
    }

    /// Starts calls on schedule until `is_stopped` is set, then waits for the outstanding
    /// responses.
    pub(super) async fn send_on_schedule(self: Rc<Self>) {
        let rates = CallType::ALL.map(|source| self.load.rate(source));
        let mut sent = [0_u64; CallType::ALL.len()];
        let mut calls = JoinSet::new();
        for turn in 0_u64.. {
            // A source with the rate 0 is never due.
            let due = |index: usize| (sent[index] as f64 + 0.5) / rates[index];
            let next = (0..rates.len()).min_by(|one, other| due(*one).total_cmp(&due(*other)));
            let index = next.expect("there are sources");
            let planned = Duration::from_secs_f64(due(index));
            self.wait_until(planned).await;
            if self.is_stopped.get() {
                break;
            }
            calls.spawn_local(Rc::clone(&self).send_calls(
                CallType::ALL[index],
                sent[index],
                planned,
            ));
            sent[index] += 1;
            while calls.try_join_next().is_some() {}
            // A generator that is late must still read its responses.
            if turn % 64 == 63 {
                yield_now().await;
            }
        }
        while calls.join_next().await.is_some() {}
    }

    async fn send_calls(self: Rc<Self>, source: CallType, turn: u64, due_at: Duration) {
        let done_at = self.elapsed();
        self.history
            .borrow_mut()
            .start_delays
            .push(CallTiming { due_at, done_at });
        let server = &self.api_servers[turn as usize % self.api_servers.len()];
        let link = |kind: Kind| &server[kind as usize];
        match source {
            CallType::Lease => {
                self.update_object(link(Kind::Lease), Kind::Lease, turn, due_at)
                    .await
            }
            CallType::Status => {
                self.update_object(link(Kind::Node), Kind::Node, turn, due_at)
                    .await
            }
            CallType::Replacement => self.replace_pod(link(Kind::Pod), due_at).await,
            CallType::Event => {
                self.await_call(self.add_event(link(Kind::Event), due_at))
                    .await;
            }
            CallType::Conflict => {
                self.await_call(self.send_stale_txn(link(Kind::Pod))).await;
            }
            CallType::Get | CallType::CachedList | CallType::Count => {
                let (kind, request) = self.range_request(source, turn);
                let read = link(kind).call::<Done>("KV/Range", &request);
                if self.await_call(read).await.is_some() {
                    let done_at = self.elapsed();
                    self.history
                        .borrow_mut()
                        .reads
                        .push(CallTiming { due_at, done_at });
                }
            }
        }
    }

    /// Awaits `call` while counting it as outstanding, and records it as abandoned if it fails.
    async fn await_call<T>(&self, call: impl Future<Output = Result<T>>) -> Option<T> {
        self.pending_calls.set(self.pending_calls.get() + 1);
        let result = call.await;
        self.pending_calls.set(self.pending_calls.get() - 1);
        if let Err(error) = &result {
            self.history.borrow_mut().abandoned_calls += 1;
            self.first_error
                .borrow_mut()
                .get_or_insert(error.to_string());
        }
        result.ok()
    }

    fn newest_pod(&self) -> u64 {
        self.objects
            .pods
            .borrow()
            .back()
            .map_or(0, |pod| pod.number)
    }

    fn range_request(&self, source: CallType, turn: u64) -> (Kind, RangeRequest) {
        let mut request = RangeRequest::default();
        let mut kind = Kind::Pod;
        match source {
            CallType::Count => {
                kind = Kind::ALL[turn as usize / self.api_servers.len() % Kind::ALL.len()];
                request = prefix_range(&self.objects.key_prefix(kind));
                request.count_only = true;
            }
            // The API server only wants the revision, so it reads a key that does not exist.
            CallType::CachedList => request.key = self.objects.key_prefix(kind).into(),
            _ => request.key = self.objects.key(kind, self.newest_pod()),
        }
        (kind, request)
    }

    async fn update_object(&self, link: &Connection, kind: Kind, turn: u64, planned: Duration) {
        let number = turn % u64::from(self.load.nodes);
        let known = self.objects.revisions.borrow()[kind as usize][number as usize];
        let put = self.objects.put_request(&self.load, kind, number, 0);
        let write = self.write(link, kind, &put, false, known, planned);
        if let Some(revision) = self.await_call(write).await {
            self.objects.revisions.borrow_mut()[kind as usize][number as usize] = revision;
        }
    }

    /// Removes the oldest pod, and starts a new one.
    async fn replace_pod(&self, link: &Connection, start: Duration) {
        let oldest = self.objects.pods.borrow_mut().pop_front();
        let mut pod = oldest.unwrap_or(Pod {
            number: 0,
            revision: 0,
        });
        let first = oldest.map_or(POD_REMOVAL_TXNS, |_| 0);
        for step in first..self.load.pod_replacement_txns() {
            let planned = start + step * POD_TXN_INTERVAL;
            self.wait_until(planned).await;
            if self.is_stopped.get() {
                break;
            }
            if step == POD_REMOVAL_TXNS {
                pod.number = self.objects.allocate_numbers(Kind::Pod, 1).start;
            }
            let put = self
                .objects
                .put_request(&self.load, Kind::Pod, pod.number, 0);
            let is_delete = step + 1 == POD_REMOVAL_TXNS;
            let write = self.write(link, Kind::Pod, &put, is_delete, pod.revision, planned);
            match self.await_call(write).await {
                Some(revision) => pod.revision = revision,
                None => break,
            }
        }
        if pod.revision != 0 {
            self.objects.pods.borrow_mut().push_back(pod);
        }
    }

    async fn add_event(&self, link: &Connection, planned: Duration) -> Result<i64> {
        let mut lease = self.event_lease.lock().await;
        if lease.events_left == 0 || planned > lease.reuse_deadline {
            let ttl = u64::from(self.load.model.event_seconds) + LEASE_REUSE_S;
            *lease = EventLease {
                id: self.objects.grant_lease(link, ttl).await?,
                events_left: EVENTS_PER_LEASE,
                reuse_deadline: planned + Duration::from_secs(LEASE_REUSE_S),
            };
        }
        lease.events_left -= 1;
        let number = self.objects.allocate_numbers(Kind::Event, 1).start;
        let put = self
            .objects
            .put_request(&self.load, Kind::Event, number, lease.id);
        drop(lease);
        self.write(link, Kind::Event, &put, false, 0, planned).await
    }

    async fn send_stale_txn(&self, link: &Connection) -> Result<()> {
        let put = self
            .objects
            .put_request(&self.load, Kind::Pod, self.newest_pod(), 0);
        let request = compare_and_swap(&put, false, STALE_REVISION);
        let response: TxnResponse = link.call("KV/Txn", &request).await?;
        Error::new(UNKNOWN, "a Txn with a stale revision has succeeded").unless(!response.succeeded)
    }

    /// Puts or deletes a key with compare-and-swap, retrying on conflicts. Returns the key's new
    /// revision, or 0 after a delete.
    async fn write(
        &self,
        link: &Connection,
        kind: Kind,
        put: &PutRequest,
        is_delete: bool,
        mut known: i64,
        due_at: Duration,
    ) -> Result<i64> {
        let revision = loop {
            let response: TxnResponse = link
                .call("KV/Txn", &compare_and_swap(put, is_delete, known))
                .await?;
            if response.succeeded {
                break Some(response.header.unwrap_or_default().revision);
            }
            // An attempt without a response was committed, or another write has overtaken this one.
            let range = response
                .responses
                .into_iter()
                .find_map(|op| op.response_range);
            known = match range {
                Some(range) => range.kvs.first().map_or(0, |kv| kv.mod_revision),
                None => STALE_REVISION,
            };
            if is_delete && known == 0 {
                break None;
            }
        };
        let done_at = self.elapsed();
        let mut record = self.history.borrow_mut();
        let span = CallTiming { due_at, done_at };
        record.writes.push(span);
        if due_at >= WARM_UP && span.latency().as_secs_f64() * 1e3 >= P99_GOAL_MS {
            self.slow_writes.set(self.slow_writes.get() + 1);
        }
        if let Some(revision) = revision {
            let change = KeyChange::new(revision, &put.key, is_delete);
            record.acked_writes[kind as usize].push((change, due_at));
        }
        record.written_bytes += (put.key.len() + usize::from(!is_delete) * put.value.len()) as u64;
        Ok(revision.filter(|_| !is_delete).unwrap_or(0))
    }
}

/// Builds the compare-and-swap transaction that an API server sends. If the comparison fails, the
/// transaction reads the key, except when creating it.
fn compare_and_swap(put: &PutRequest, is_delete: bool, revision: i64) -> TxnRequest {
    let key = || put.key.clone();
    let delete = DeleteRequest {
        key: key(),
        ..DeleteRequest::default()
    };
    let read = RangeRequest {
        key: key(),
        ..RangeRequest::default()
    };
    TxnRequest {
        compare: vec![Compare {
            target: target::MOD,
            key: key(),
            mod_revision: Some(revision),
            ..Compare::default()
        }],
        success: vec![if is_delete {
            Op::Delete(&delete).into()
        } else {
            Op::Put(put).into()
        }],
        failure: Vec::from_iter((revision != 0).then(|| Op::Range(&read).into())),
    }
}
