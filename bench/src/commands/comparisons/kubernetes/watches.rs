//! The watches of the API servers. Each has its own stream, and resumes after its last event.

use super::check::{KeyChange, ReceivedEvents};
use super::model::Kind;
use super::record::Watch;
use super::traffic::Traffic;
use crate::clients::etcd_link::prefix_end;
use quorate_etcd::api::error::Result;
use quorate_etcd::api::messages::{WatchCreate, WatchRequest, WatchResponse, event};
use quorate_etcd::transfer::client::Client;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::sleep;

const POLL_PERIOD: Duration = Duration::from_millis(10);

/// The kinds that each API server watches.
const WATCHED_KINDS: [Kind; 3] = [Kind::Lease, Kind::Node, Kind::Pod];

struct Watcher {
    traffic: Rc<Traffic>,
    server: usize,
    connection_index: usize,
    prefix: String,
    /// The index of this watch in `RunHistory::watches`, or `None` for an idle watch.
    watch_index: Option<usize>,
    /// The revision after which the watch resumes when it reconnects.
    last_revision: i64,
}

/// Starts the watches of all API servers. Dropping the returned tasks stops them.
pub(super) fn start(traffic: &Rc<Traffic>) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let objects = &traffic.objects;
    for server in 0..traffic.api_servers.len() {
        let mut follow = |connection_index, prefix, watch_index| {
            let watcher = Watcher {
                traffic: Rc::clone(traffic),
                server,
                connection_index,
                prefix,
                watch_index,
                last_revision: 0,
            };
            tasks.spawn_local(watcher.watch_with_reconnects());
        };
        // API servers do not cache events. One watches them here, so that each write is checked.
        for kind in WATCHED_KINDS
            .into_iter()
            .chain((server == 0).then_some(Kind::Event))
        {
            let watches = &mut traffic.history.borrow_mut().watches;
            let seen = ReceivedEvents::default();
            follow(kind as usize, objects.key_prefix(kind), Some(watches.len()));
            watches.push(Watch {
                server,
                kind,
                events: seen,
            });
        }
        for number in WATCHED_KINDS.len()..traffic.load.model.watches.into() {
            let prefix = format!("{}idle-{number}/", objects.prefix);
            follow(Kind::ALL.len(), prefix, None);
        }
    }
    tasks
}

/// Waits up to `limit` for every watch to deliver the writes acknowledged so far.
pub(super) async fn wait_for_events(
    traffic: &Traffic,
    limit: Duration,
) -> std::result::Result<(), String> {
    let start = Instant::now();
    let revisions = traffic.history.borrow().acked_revisions();
    let lag = |watch: &Watch| {
        let due = revisions[watch.kind as usize];
        let last = watch.events.last_revision();
        let name = watch.name();
        let seconds = limit.as_secs();
        (last < due).then(|| {
            format!("{name} has not delivered revision {due} within {seconds} s. It is at {last}")
        })
    };
    loop {
        let lag = traffic.history.borrow().watches.iter().find_map(lag);
        match lag {
            None => return Ok(()),
            Some(lag) if start.elapsed() > limit => return Err(lag),
            Some(_) => sleep(POLL_PERIOD).await,
        }
    }
}

impl Watcher {
    async fn watch_with_reconnects(mut self) {
        let traffic = Rc::clone(&self.traffic);
        let link = &traffic.api_servers[self.server][self.connection_index];
        loop {
            if let Ok(client) = link.client().await
                && let Err(error) = self.read_events(&client).await
                // Without events, the client's own timeout ends a healthy stream.
                && !error.text.contains("no response")
            {
                link.disconnect_if_broken(&client, &error).await;
            }
            sleep(POLL_PERIOD).await;
        }
    }

    /// Opens a watch stream and records its events until the stream ends.
    async fn read_events(&mut self, client: &Client) -> Result<()> {
        let traffic = &self.traffic;
        let is_resumed = self.last_revision != 0 && self.watch_index.is_some();
        self.last_revision = self.last_revision.max(traffic.compact_revision.get());
        let request = WatchRequest {
            create_request: Some(WatchCreate {
                key: self.prefix.clone().into(),
                range_end: prefix_end(&self.prefix),
                start_revision: self.last_revision + 1,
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
                self.last_revision = self.last_revision.max(response.compact_revision - 1);
                break;
            }
            let now = traffic.elapsed();
            let mut record = traffic.history.borrow_mut();
            record.resumed_watches += u64::from(response.created && is_resumed);
            let Some(index) = self.watch_index else {
                continue;
            };
            for event in response.events {
                let kv = event.kv.unwrap_or_default();
                let change = KeyChange::new(kv.mod_revision, &kv.key, event.kind == event::DELETE);
                record.watches[index].events.0.push((change, now));
                self.last_revision = self.last_revision.max(change.revision);
            }
        }
        Ok(())
    }
}
