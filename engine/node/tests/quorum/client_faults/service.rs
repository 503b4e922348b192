//! Copies of a service in the fault test, which are deployed, killed and paused.
//!
//! Each copy has a thread and a runtime of its own, so that ending or blocking the runtime acts
//! like the same fault of a process. A copy waits for the lock in a busy loop, follows `bank:`
//! slowly, and appends fenced jobs while it leads.

use crate::common::{TestResult, s, wait_for};
use fastrand::Rng;
use quorate_client::{Bytes, Client, Entry, Lock, LogRecord, Offset, Write};
use std::collections::BTreeMap;
use std::future::pending;
use std::sync::mpsc;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::sleep;

const PREFIX: &str = "bank:";

/// What happens to a copy.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Event {
    /// The copy calls `shutdown`, and is replaced.
    Deploy,
    /// The copy's runtime ends without a further write, and it is replaced.
    Kill,
    /// The copy's thread is blocked until another copy leads.
    Pause,
}

enum Order {
    Exit { is_clean: bool },
    BlockUntil(mpsc::Receiver<()>),
}

/// What all copies have observed.
#[derive(Default)]
pub(super) struct Observations {
    /// The highest token so far, and the number of the copy that had it.
    leader: Option<(Offset, usize)>,
    /// The position and the entries of each state of each follower.
    views: Vec<(Offset, Vec<Entry>)>,
}

type Shared = Arc<Mutex<Observations>>;

struct ServiceCopy {
    number: usize,
    orders: UnboundedSender<Order>,
    thread: thread::JoinHandle<()>,
}

pub(super) struct Service {
    servers: String,
    ttl: Duration,
    copies: Vec<ServiceCopy>,
    started_count: usize,
    observations: Shared,
}

impl Service {
    pub(super) fn start(servers: String, ttl: Duration) -> Self {
        let mut service = Self {
            servers,
            ttl,
            copies: Vec::new(),
            started_count: 0,
            observations: Shared::default(),
        };
        (0..3).for_each(|_| service.start_copy());
        service
    }

    fn start_copy(&mut self) {
        let (orders, receiver) = unbounded_channel();
        let number = self.started_count;
        self.started_count += 1;
        let (servers, ttl) = (self.servers.clone(), self.ttl);
        let observations = Arc::clone(&self.observations);
        let thread = thread::spawn(move || {
            let runtime = Builder::new_current_thread().enable_all().build();
            let copy = run_copy(&servers, number, ttl, &observations, receiver);
            runtime.expect("a runtime").block_on(copy).expect("a copy");
        });
        self.copies.push(ServiceCopy {
            number,
            orders,
            thread,
        });
    }

    /// Waits until a running copy has won with a token above `token`, and returns both.
    fn wait_for_leader(&self, token: Offset) -> (Offset, usize) {
        wait_for("a copy leads", || {
            let (newest, number) = self.observations.lock().expect("no panic").leader?;
            let index = self.copies.iter().position(|copy| copy.number == number)?;
            (newest > token).then_some((newest, index))
        })
    }

    fn stop_copy(&mut self, index: usize, is_clean: bool) {
        let copy = self.copies.remove(index);
        let _ = copy.orders.send(Order::Exit { is_clean });
        copy.thread.join().expect("the copy ends without an error");
    }

    /// Lets `event` happen to the leader, and waits for the next one. Both standbys are killed
    /// first if `kills_standbys`, so that their places in the queue are in the way.
    pub(super) fn replace_leader(&mut self, event: Event, kills_standbys: bool) {
        let (token, index) = self.wait_for_leader(Offset(0));
        self.copies.swap(0, index);
        if kills_standbys {
            (0..2).for_each(|_| self.stop_copy(1, false));
            (0..2).for_each(|_| self.start_copy());
        }
        let (resume, resumed) = mpsc::channel();
        if event == Event::Pause {
            let _ = self.copies[0].orders.send(Order::BlockUntil(resumed));
        } else {
            self.stop_copy(0, event == Event::Deploy);
            self.start_copy();
        }
        self.wait_for_leader(token);
        drop(resume);
    }

    pub(super) fn stop(mut self) -> Observations {
        (0..3).for_each(|_| self.stop_copy(0, true));
        std::mem::take(&mut self.observations.lock().expect("no panic"))
    }
}

async fn run_copy(
    servers: &str,
    number: usize,
    ttl: Duration,
    observations: &Shared,
    mut orders: UnboundedReceiver<Order>,
) -> TestResult {
    let client = quorate_client::ClientBuilder::new(servers).deadline(s(600));
    let client = client.connect().await?;
    // Dropping a task would release its lock, which a killed process cannot do.
    tokio::spawn(follow_slowly(client.clone(), Arc::clone(observations)));
    let campaign = campaign(client.clone(), number, ttl, Arc::clone(observations));
    tokio::spawn(campaign);
    loop {
        match orders.recv().await {
            Some(Order::BlockUntil(resumed)) => drop(resumed.recv()),
            Some(Order::Exit { is_clean: true }) => {
                // An appender fails if a fault has cost the copy its lock just now.
                let error = client.shutdown(s(600)).await.err();
                assert!(error.is_none_or(|error| error.locks.is_empty()));
                return Ok(());
            }
            _ => return Ok(()),
        }
    }
}

async fn campaign(client: Client, number: usize, ttl: Duration, observations: Shared) {
    loop {
        let lock = tokio::select! {
            biased;
            won = client.lock("leader", "", ttl) => won,
            () = async {} => {
                sleep(Duration::from_millis(30)).await;
                continue;
            }
        };
        let Ok(lock) = lock else {
            return pending().await;
        };
        {
            let leader = &mut observations.lock().expect("no panic").leader;
            *leader = (*leader).max(Some((lock.token(), number)));
        }
        append_jobs(&client, &lock).await;
    }
}

/// Appends until the fence fails, without looking at the lock.
async fn append_jobs(client: &Client, lock: &Lock) {
    let mut jobs = client.appender().fenced_by(lock);
    for number in 0.. {
        let key = format!("job:{}:{number}", lock.token());
        if jobs.push_keyed(key, "").await.is_err() {
            return;
        }
        if number % 5 == 0 {
            sleep(Duration::from_millis(20)).await;
        }
    }
}

async fn follow_slowly(client: Client, observations: Shared) {
    let mut keys = client.follow(PREFIX);
    for round in 1..u64::MAX {
        keys.next().await.expect("no refusal");
        let view = (keys.position(), keys.entries().cloned().collect());
        observations.lock().expect("no panic").views.push(view);
        // Records are compacted a few seconds after they are overwritten.
        if round % 20 == 0 {
            sleep(s(6)).await;
        }
    }
}

/// One change of a key, with its offset.
pub(super) type BankChange = (Offset, Bytes, Option<Bytes>);

/// Changes two keys with each write, until `is_over`. Some keys change rarely, so that a batch
/// loses only one of its records in a compaction.
pub(super) async fn change_pairs(
    client: Client,
    mut rng: Rng,
    is_over: impl Fn() -> bool,
) -> Vec<BankChange> {
    let mut history = Vec::new();
    while !is_over() {
        let value = Bytes::from(history.len().to_string());
        let often = Bytes::from(format!("{PREFIX}often {}", rng.u8(..3)));
        let rarely = Bytes::from(format!("{PREFIX}rarely {}", rng.u8(..200)));
        let is_deleted = rng.u8(..5) == 0;
        let second = match is_deleted {
            true => Write::delete(&rarely),
            false => Write::put(&rarely, &value),
        };
        let writes = [Write::put(&often, &value), second];
        let offset = client.write(&writes).await.expect("a result");
        history.push((offset, often, Some(value.clone())));
        history.push((offset + 1, rarely, (!is_deleted).then_some(value)));
        sleep(Duration::from_millis(20)).await;
    }
    history
}

/// Asserts that each view equals the log at its position.
pub(super) fn check_views(observations: &Observations, history: &[BankChange]) {
    assert!(observations.views.len() > 20);
    for (position, entries) in &observations.views {
        let mut expected = BTreeMap::new();
        for (offset, key, value) in history.iter().take_while(|change| change.0 < *position) {
            match value {
                Some(value) => expected.insert(key, (value, *offset)),
                None => expected.remove(key),
            };
        }
        let seen = entries
            .iter()
            .map(|one| (&one.key, (&one.value, one.offset)));
        assert!(seen.eq(expected), "the view at {position} never existed");
    }
}

/// Asserts that each leader's jobs have no gap, and end before those of the next leader begin.
pub(super) fn check_jobs(log: &[LogRecord]) {
    let job = |record: &LogRecord| {
        let key = str::from_utf8(record.key.as_ref()?).ok()?;
        let (token, number) = key.strip_prefix("job:")?.split_once(':')?;
        Some((token.parse::<i64>().ok()?, number.parse::<u64>().ok()?))
    };
    let jobs = Vec::from_iter(log.iter().filter_map(job));
    assert!(jobs.len() > 1);
    for pair in jobs.windows(2) {
        let [(token, number), next] = [pair[0], pair[1]];
        let follows = next == (token, number + 1) || next.0 > token && next.1 == 0;
        assert!(follows, "{pair:?}");
    }
}
