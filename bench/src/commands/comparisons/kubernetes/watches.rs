//! The watches of the API servers. Each has its own stream, and resumes after its last event.

use super::check::{Change, ReceivedEvents};
use super::link::end_of;
use super::model::Kind;
use super::record::Watch;
use super::traffic::Traffic;
use quorate_etcd::api::error::Result;
use quorate_etcd::api::messages::{WatchCreate, WatchRequest, WatchResponse, event};
use quorate_etcd::transfer::client::Client;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::sleep;

const POLL: Duration = Duration::from_millis(10);

/// The kinds that each API server watches.
const CACHED: [Kind; 3] = [Kind::Lease, Kind::Node, Kind::Pod];

struct Watcher {
    traffic: Rc<Traffic>,
    server: usize,
    link: usize,
    prefix: String,
    /// The index of this watch in `Record::watches`, or `None` for an idle watch.
    index: Option<usize>,
    /// The revision after which the watch resumes when it reconnects.
    passed: i64,
}

/// Starts the watches of all API servers. Dropping the returned tasks stops them.
pub(super) fn start(traffic: &Rc<Traffic>) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let objects = &traffic.objects;
    for server in 0..traffic.servers.len() {
        let mut follow = |link, prefix, index| {
            let watcher = Watcher {
                traffic: Rc::clone(traffic),
                server,
                link,
                prefix,
                index,
                passed: 0,
            };
            tasks.spawn_local(watcher.follow());
        };
        // API servers do not cache events. One watches them here, so that each write is checked.
        for kind in CACHED
            .into_iter()
            .chain((server == 0).then_some(Kind::Event))
        {
            let watches = &mut traffic.record.borrow_mut().watches;
            let seen = ReceivedEvents::default();
            follow(kind as usize, objects.prefix_of(kind), Some(watches.len()));
            watches.push(Watch { server, kind, seen });
        }
        for number in CACHED.len()..traffic.load.model.watches.into() {
            let prefix = format!("{}idle-{number}/", objects.prefix);
            follow(Kind::ALL.len(), prefix, None);
        }
    }
    tasks
}

/// Waits up to `limit` for every watch to deliver the writes acknowledged so far.
pub(super) async fn catch_up(
    traffic: &Traffic,
    limit: Duration,
) -> std::result::Result<(), String> {
    let start = Instant::now();
    let revisions = traffic.record.borrow().acknowledged();
    let lag = |watch: &Watch| {
        let due = revisions[watch.kind as usize];
        let last = watch.seen.last_revision();
        let name = watch.name();
        let seconds = limit.as_secs();
        (last < due).then(|| {
            format!("{name} has not delivered revision {due} within {seconds} s. It is at {last}")
        })
    };
    loop {
        let lag = traffic.record.borrow().watches.iter().find_map(lag);
        match lag {
            None => return Ok(()),
            Some(lag) if start.elapsed() > limit => return Err(lag),
            Some(_) => sleep(POLL).await,
        }
    }
}

impl Watcher {
    async fn follow(mut self) {
        let traffic = Rc::clone(&self.traffic);
        let link = &traffic.servers[self.server][self.link];
        loop {
            if let Ok(client) = link.client().await
                && let Err(error) = self.read(&client).await
                // Without events, the client's own timeout ends a healthy stream.
                && !error.text.contains("no response")
            {
                link.disconnect_if_broken(&client, &error).await;
            }
            sleep(POLL).await;
        }
    }

    /// Opens a watch stream and records its events until the stream ends.
    async fn read(&mut self, client: &Client) -> Result<()> {
        let traffic = &self.traffic;
        let is_resumed = self.passed != 0 && self.index.is_some();
        self.passed = self.passed.max(traffic.compacted.get());
        let request = WatchRequest {
            create_request: Some(WatchCreate {
                key: self.prefix.clone().into(),
                range_end: end_of(&self.prefix),
                start_revision: self.passed + 1,
                prev_kv: true,
                progress_notify: true,
                ..WatchCreate::default()
            }),
            ..WatchRequest::default()
        };
        let mut stream = client.open("Watch/Watch").await?;
        stream.send(&request, false);
        while let Some(response) = stream.next::<WatchResponse>().await? {
            if response.canceled {
                // Skip the compacted revisions. The final check reports any events that were lost.
                self.passed = self.passed.max(response.compact_revision - 1);
                break;
            }
            let now = traffic.now();
            let mut record = traffic.record.borrow_mut();
            record.resumed_watches += u64::from(response.created && is_resumed);
            let Some(index) = self.index else { continue };
            for event in response.events {
                let kv = event.kv.unwrap_or_default();
                let change = Change::new(kv.mod_revision, &kv.key, event.kind == event::DELETE);
                record.watches[index].seen.0.push((change, now));
                self.passed = self.passed.max(change.revision);
            }
        }
        Ok(())
    }
}
