//! A worker that attaches its key to a lease of etcd, and watches the keys of the others.

use super::view::{Member, View};
use super::worker::{PREFIX, VALUE, Worker, format_id, parse_id};
use crate::clients::etcd_link::{Connection, Endpoints, prefix_end, prefix_range};
use crate::measure::Outcome;
use quorate_etcd::api::error::{Error, Result, UNAVAILABLE};
use quorate_etcd::api::messages::{
    Done, GrantRequest, KeyValue, LeaseId, LeaseResponse, PutRequest, RangeResponse, WatchCreate,
    WatchRequest, WatchResponse, event,
};
use quorate_etcd::tls::Files;
use quorate_etcd::transfer::client::{Client, Stream};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// The time after which a renewal without a response makes the worker try the next member.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

pub(super) struct LeaseHolder {
    connection: Connection,
    key: String,
    ttl: Duration,
    lease: Cell<i64>,
    keeper: Cell<Option<JoinHandle<()>>>,
}

impl Worker for LeaseHolder {
    async fn connect(urls: Vec<String>, id: usize, ttl: Duration) -> Outcome<Self> {
        let tls = Files::default();
        Ok(Self {
            // The first call opens the connection.
            connection: Connection::new(&Endpoints { urls, tls }, 0),
            key: format!("{PREFIX}{}", format_id(id)),
            ttl,
            lease: Cell::default(),
            keeper: Cell::default(),
        })
    }

    async fn register(self: Rc<Self>) -> Outcome<()> {
        self.put_with_new_lease().await?;
        let keeper = spawn_local(Rc::clone(&self).keep_registered());
        self.keeper.set(Some(keeper));
        Ok(())
    }

    async fn leave(&self) -> Outcome<()> {
        self.keeper.take().ok_or("no lease is held")?.abort();
        let request = self.lease_request();
        let _: Done = self.connection.call("Lease/LeaseRevoke", &request).await?;
        Ok(())
    }

    async fn follow(&self, view: &RefCell<View>) -> Outcome<Infallible> {
        let request = prefix_range(PREFIX);
        let list: RangeResponse = self.connection.call("KV/Range", &request).await?;
        let mut keys = WatchedKeys::default();
        list.kvs.iter().try_for_each(|kv| keys.apply(kv, false))?;
        keys.revision = list.header.unwrap_or_default().revision;
        keys.publish(view);
        loop {
            if let Ok(client) = self.connection.client().await
                && let Err(error) = keys.watch(&client, view).await?
                // Without events, the client's own timeout ends a healthy stream.
                && !error.text.contains("no response")
            {
                self.connection.disconnect_if_broken(&client, &error).await;
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

impl LeaseHolder {
    fn lease_request(&self) -> LeaseId {
        LeaseId {
            id: self.lease.get(),
            ..LeaseId::default()
        }
    }

    async fn put_with_new_lease(&self) -> Result<()> {
        let ttl = self.ttl.as_secs().cast_signed();
        let request = GrantRequest { ttl, id: 0 };
        let lease: LeaseResponse = self.connection.call("Lease/LeaseGrant", &request).await?;
        let request = PutRequest {
            key: self.key.clone().into(),
            value: VALUE.into(),
            lease: lease.id,
            ..PutRequest::default()
        };
        let _: Done = self.connection.call("KV/Put", &request).await?;
        self.lease.set(lease.id);
        Ok(())
    }

    async fn keep_registered(self: Rc<Self>) {
        sleep(self.ttl / 3).await;
        loop {
            if let Ok(client) = self.connection.client().await {
                match self.renew_until_expired(&client).await {
                    // After a failure, the next renewal finds the lease expired again.
                    Ok(()) => _ = self.put_with_new_lease().await,
                    Err(error) => self.connection.disconnect_if_broken(&client, &error).await,
                }
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn renew_until_expired(&self, client: &Client) -> Result<()> {
        let mut stream = client.open("Lease/LeaseKeepAlive").await?;
        loop {
            let next_renewal = Instant::now() + self.ttl / 3;
            stream.send(&self.lease_request(), false);
            let response = timeout(RENEWAL_TIMEOUT, stream.next::<LeaseResponse>()).await;
            match response.unwrap_or(Ok(None))? {
                Some(lease) if lease.ttl > 0 => sleep_until(next_renewal).await,
                Some(_) => return Ok(()),
                None => return Err(Error::new(UNAVAILABLE, "no response")),
            }
        }
    }
}

/// A copy of the keys under the prefix.
#[derive(Default)]
struct WatchedKeys {
    /// The revision of each worker's key, by its id.
    tokens: BTreeMap<usize, i64>,
    /// The revision after which a new watch resumes.
    revision: i64,
}

impl WatchedKeys {
    fn apply(&mut self, kv: &KeyValue, is_deleted: bool) -> Outcome<()> {
        let id = parse_id(&kv.key[PREFIX.len()..])?;
        if is_deleted {
            self.tokens.remove(&id);
        } else {
            // A put that was retried changes only `mod_revision`, and is no new registration.
            self.tokens.insert(id, kv.create_revision);
        }
        self.revision = self.revision.max(kv.mod_revision);
        Ok(())
    }

    fn publish(&self, view: &RefCell<View>) {
        let members = self.tokens.iter().map(|(&id, &token)| Member { id, token });
        view.borrow_mut().update(members.collect());
    }

    async fn open_watch(&self, client: &Client) -> Result<Stream> {
        let request = WatchRequest {
            create_request: Some(WatchCreate {
                key: PREFIX.into(),
                range_end: prefix_end(PREFIX),
                start_revision: self.revision + 1,
                ..WatchCreate::default()
            }),
            ..WatchRequest::default()
        };
        let mut stream = client.open("Watch/Watch").await?;
        stream.send(&request, false);
        Ok(stream)
    }

    /// Applies events until the stream ends. The outer error is final, and the inner one is the
    /// stream's, after which the watch can resume.
    async fn watch(&mut self, client: &Client, view: &RefCell<View>) -> Outcome<Result<()>> {
        let mut stream = match self.open_watch(client).await {
            Ok(stream) => stream,
            Err(error) => return Ok(Err(error)),
        };
        loop {
            let response = match stream.next::<WatchResponse>().await {
                Ok(Some(response)) if !response.canceled => response,
                end => return Ok(end.map(drop)),
            };
            for event in response.events {
                self.apply(&event.kv.unwrap_or_default(), event.kind == event::DELETE)?;
            }
            self.publish(view);
        }
    }
}
