//! Copies a running cluster's store into memory through etcd's API.
//!
//! The keys are read page by page at one fixed revision. A watch then applies later changes until
//! the stop condition is met, and the leases are read last. If the source compacts a revision that
//! is still needed, the copy starts over.

use super::client::{Client, Stream};
use super::freeze::WriteFreeze;
use super::progress::Progress;
use crate::api::error::{Error, Result};
use crate::api::messages::{
    Empty, Header, LeaseId, LeaseResponse, LeasesResponse, RangeRequest, RangeResponse,
    WatchCreate, WatchRequest, WatchResponse,
};
use crate::state::keys::MvccStore;
use crate::state::store::{LEASE_TTL_S_MIN, Store};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use prost::Message;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// The value that selects all keys when used as both `key` and `range_end`.
pub const ALL_KEYS: Bytes = Bytes::from_static(&[0]);
const PAGE_BYTES: i64 = 16 << 20;
/// How long the source must be unchanged before its writers are considered stopped.
const SOURCE_IDLE_PERIOD: Duration = Duration::from_secs(3);
/// The catch-up duration below which the copy is close enough to freeze the source. After
/// `CATCH_UP_ROUNDS_MAX` rounds, the source is frozen regardless.
const FREEZE_CATCH_UP_THRESHOLD: Duration = Duration::from_millis(200);
const CATCH_UP_ROUNDS_MAX: usize = 10;
const CONCURRENT_LEASE_READS: usize = 64;

/// The condition under which copying a running cluster stops.
#[derive(Clone, Copy)]
pub enum StopCondition<'a> {
    /// Copy only the revision that was current at the start.
    AtOnce,
    /// Follow changes until the source has had no writes for a few seconds.
    Quiet,
    /// Catch up, block writes on the source, and then copy the remaining changes.
    Frozen(&'a WriteFreeze),
}

pub async fn copy(source: &Client, end: StopCondition<'_>) -> Result<Store> {
    for _ in 0..4 {
        match copy_once(source, end).await {
            Err(error) if error == Error::COMPACTED => {
                eprintln!(
                    "the source has compacted revisions that were not copied yet: starting again"
                )
            }
            result => return result,
        }
    }
    copy_once(source, end).await
}

/// Performs a linearizable read and returns its response header.
pub async fn read_current_header(source: &Client) -> Result<Header> {
    let request = RangeRequest {
        key: ALL_KEYS,
        ..RangeRequest::default()
    };
    let probe: RangeResponse = source.call("KV/Range", &request).await?;
    Ok(probe.header.unwrap_or_default())
}

async fn copy_once(source: &Client, end: StopCondition<'_>) -> Result<Store> {
    let mut keys = read_keys(source).await?;
    let mut progress = Progress::default();
    loop {
        match end {
            StopCondition::AtOnce => {}
            StopCondition::Quiet => {
                let mut changes = SourceWatch::open_after_revision(source, &keys).await?;
                while let Ok(taken) =
                    timeout(SOURCE_IDLE_PERIOD, changes.apply_next_events(&mut keys)).await
                {
                    taken?;
                    progress.show(format_args!(
                        "following the changes, at revision {}. Stop the writers to finish",
                        keys.revision
                    ));
                }
            }
            StopCondition::Frozen(freeze) => {
                let mut changes = SourceWatch::open_after_revision(source, &keys).await?;
                // Writers are blocked only during the last round, so it should be short.
                for _ in 0..CATCH_UP_ROUNDS_MAX {
                    let start = Instant::now();
                    changes.catch_up(source, &mut keys).await?;
                    if start.elapsed() < FREEZE_CATCH_UP_THRESHOLD {
                        break;
                    }
                }
                freeze.raise_alarm(source).await?;
                changes.catch_up(source, &mut keys).await?;
            }
        }
        let mut store = Store {
            keys: keys.clone(),
            ..Store::default()
        };
        read_leases(source, &mut store).await?;
        let header = read_current_header(source).await?;
        if let StopCondition::Frozen(freeze) = end {
            freeze.check_alarm_active(source).await?;
        }
        if matches!(end, StopCondition::AtOnce) || header.revision == keys.revision {
            (store.cluster.id, store.cluster.earlier_terms) = (header.cluster_id, header.raft_term);
            return Ok(store);
        }
    }
}

async fn read_keys(source: &Client) -> Result<MvccStore> {
    let mut request = RangeRequest {
        key: ALL_KEYS,
        range_end: ALL_KEYS,
        limit: 100,
        ..RangeRequest::default()
    };
    let mut page: RangeResponse = source.call("KV/Range", &request).await?;
    let revision = page.header.take().unwrap_or_default().revision;
    let total = page.count;
    let mut keys = MvccStore::empty_at_revision(revision, revision, revision + 1);
    let mut progress = Progress::default();
    loop {
        page.kvs.iter().for_each(|kv| keys.import_version(kv));
        progress.show(format_args!(
            "copied {} of {total} keys",
            keys.live_key_count()
        ));
        let Some(last) = page.kvs.last().filter(|_| page.more) else {
            return Ok(keys);
        };
        // Each page makes etcd count all later keys, so pages are large.
        request.limit = (request.limit * PAGE_BYTES / page.encoded_len() as i64).clamp(1, 20_000);
        (request.key, request.revision) = ([&last.key[..], &[0]].concat().into(), revision);
        page = source.call("KV/Range", &request).await?;
    }
}

/// A watch stream on all keys of the source cluster.
struct SourceWatch(Stream);

impl SourceWatch {
    async fn open_after_revision(source: &Client, keys: &MvccStore) -> Result<Self> {
        source.renew_token().await?;
        let mut stream = source.open("Watch/Watch").await?;
        let create = WatchCreate {
            key: ALL_KEYS,
            range_end: ALL_KEYS,
            start_revision: keys.revision + 1,
            ..WatchCreate::default()
        };
        let request = WatchRequest {
            create_request: Some(create),
            ..WatchRequest::default()
        };
        stream.send(&request, false);
        Ok(Self(stream))
    }

    /// Waits for the next batch of watch events and applies it to `keys`.
    async fn apply_next_events(&mut self, keys: &mut MvccStore) -> Result<()> {
        loop {
            let response: WatchResponse = self.0.next().await?.ok_or(Error::STOPPED)?;
            Error::COMPACTED.unless(response.compact_revision == 0)?;
            Error::new(Error::STOPPED.code, &response.cancel_reason).unless(!response.canceled)?;
            if response.events.is_empty() {
                continue;
            }
            // A delete event has the same fields as a tombstone.
            let versions = response.events.iter().flat_map(|event| &event.kv);
            versions.for_each(|kv| keys.import_version(kv));
            keys.compact(keys.revision);
            keys.free_compacted_changes(u64::MAX);
            return Ok(());
        }
    }

    /// Applies watch events until `keys` reaches the source's current revision. This terminates
    /// because every revision has at least one event.
    async fn catch_up(&mut self, source: &Client, keys: &mut MvccStore) -> Result<()> {
        let revision = read_current_header(source).await?.revision;
        while keys.revision < revision {
            self.apply_next_events(keys).await?;
        }
        Ok(())
    }
}

async fn read_leases(source: &Client, store: &mut Store) -> Result<()> {
    let LeasesResponse { leases, .. } = source.call("Lease/LeaseLeases", &Empty {}).await?;
    let used: BTreeSet<i64> = store
        .keys
        .live_entries()
        .map(|entry| entry.lease())
        .filter(|id| *id != 0)
        .collect();
    let all = &used | &leases.iter().map(|lease| lease.id).collect();
    let mut progress = Progress::default();
    let ask = |&id| async move {
        let request = LeaseId { id, keys: false };
        (source.call::<LeaseResponse>("Lease/LeaseTimeToLive", &request)).await
    };
    let mut responses = stream::iter(&all).map(ask).buffered(CONCURRENT_LEASE_READS);
    for (done, &id) in (1..).zip(&all) {
        let lease = responses.next().await.expect("each id has a response")?;
        // Keep a lease that has just expired if keys use it, so that they still get deleted.
        if lease.granted_ttl > 0 || used.contains(&id) {
            store.grant_lease(id, lease.granted_ttl.max(LEASE_TTL_S_MIN))?;
        }
        progress.show(format_args!("copied {done} of {} leases", all.len()));
    }
    Ok(())
}
