//! Copies a running store into memory: its keys at one revision, the later changes, its leases.

use super::client::Client;
use super::progress::Progress;
use crate::api::error::{Error, Result};
use crate::api::messages::{
    Empty, LeaseId, LeaseResponse, LeasesResponse, RangeRequest, RangeResponse, WatchCreate,
    WatchRequest, WatchResponse,
};
use crate::state::keys::Keys;
use crate::state::store::{Store, TTL_MIN};
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeSet;
use std::time::Duration;

/// As key and as end, it names all keys.
pub const ALL: Bytes = Bytes::from_static(&[0]);
const PAGE_BYTES: i64 = 16 << 20;
/// The writers count as stopped after this time without a change.
const QUIET: Duration = Duration::from_secs(3);

pub async fn copy(source: &Client, waits: bool) -> Result<Store> {
    for _ in 0..4 {
        match copy_once(source, waits).await {
            Err(error) if error == Error::COMPACTED => {
                eprintln!("the source has compacted what was not copied yet: starting again")
            }
            result => return result,
        }
    }
    copy_once(source, waits).await
}

async fn copy_once(source: &Client, waits: bool) -> Result<Store> {
    let (mut keys, mut progress) = (read_keys(source).await?, Progress::default());
    loop {
        if waits {
            follow(source, &mut keys, &mut progress).await?;
        }
        let mut store = Store {
            keys: keys.clone(),
            ..Store::default()
        };
        read_leases(source, &mut store).await?;
        let probe: RangeResponse = source
            .call(
                "KV/Range",
                &RangeRequest {
                    key: ALL,
                    ..RangeRequest::default()
                },
            )
            .await?;
        let header = probe.header.unwrap_or_default();
        if !waits || header.revision == keys.revision {
            (store.cluster.id, store.cluster.earlier_terms) = (header.cluster_id, header.raft_term);
            return Ok(store);
        }
    }
}

async fn read_keys(source: &Client) -> Result<Keys> {
    let mut request = RangeRequest {
        key: ALL,
        range_end: ALL,
        limit: 100,
        ..RangeRequest::default()
    };
    let mut page: RangeResponse = source.call("KV/Range", &request).await?;
    let (revision, total) = (page.header.take().unwrap_or_default().revision, page.count);
    let (mut keys, mut progress) = (
        Keys::at(revision, revision, revision + 1),
        Progress::default(),
    );
    loop {
        page.kvs.iter().for_each(|kv| keys.adopt(kv));
        progress.show(format_args!("copied {} of {total} keys", keys.live()));
        let Some(last) = page.kvs.last().filter(|_| page.more) else {
            return Ok(keys);
        };
        // Each page makes etcd count all later keys, so pages are large.
        request.limit = (request.limit * PAGE_BYTES / page.encoded_len() as i64).clamp(1, 20_000);
        (request.key, request.revision) = ([&last.key[..], &[0]].concat().into(), revision);
        page = source.call("KV/Range", &request).await?;
    }
}

async fn follow(source: &Client, keys: &mut Keys, progress: &mut Progress) -> Result<()> {
    let mut stream = source.open("Watch/Watch").await?;
    let create = WatchCreate {
        key: ALL,
        range_end: ALL,
        start_revision: keys.revision + 1,
        ..WatchCreate::default()
    };
    stream.send(
        &WatchRequest {
            create_request: Some(create),
            ..WatchRequest::default()
        },
        false,
    );
    while let Ok(response) = tokio::time::timeout(QUIET, stream.next::<WatchResponse>()).await {
        let response = response?.ok_or(Error::STOPPED)?;
        Error::COMPACTED.unless(response.compact_revision == 0)?;
        Error::new(Error::STOPPED.code, &response.cancel_reason).unless(!response.canceled)?;
        if response.created {
            continue;
        }
        // The event of a delete has the fields of a tombstone.
        response
            .events
            .iter()
            .flat_map(|event| &event.kv)
            .for_each(|kv| keys.adopt(kv));
        keys.compact(keys.revision);
        keys.sweep(u64::MAX);
        progress.show(format_args!(
            "following the changes, at revision {}. Stop the writers to finish",
            keys.revision
        ));
    }
    Ok(())
}

async fn read_leases(source: &Client, store: &mut Store) -> Result<()> {
    let LeasesResponse { leases, .. } = source.call("Lease/LeaseLeases", &Empty {}).await?;
    let used: BTreeSet<i64> = store
        .keys
        .all()
        .map(|entry| entry.lease())
        .filter(|id| *id != 0)
        .collect();
    let (all, mut progress) = (
        &used | &leases.iter().map(|lease| lease.id).collect(),
        Progress::default(),
    );
    for (done, &id) in (1..).zip(&all) {
        let lease: LeaseResponse = source
            .call("Lease/LeaseTimeToLive", &LeaseId { id, keys: false })
            .await?;
        // A lease that has just ended must still take its keys with it.
        if lease.granted_ttl > 0 || used.contains(&id) {
            store.grant(id, lease.granted_ttl.max(TTL_MIN))?;
        }
        progress.show(format_args!("copied {done} of {} leases", all.len()));
    }
    Ok(())
}
