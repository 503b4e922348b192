//! Writes a store into an empty etcd.

use super::client::Client;
use super::copy::ALL_KEYS;
use super::leases::LeaseRenewer;
use super::progress::Progress;
use crate::api::error::Result;
use crate::api::messages::{Done, Op, PutRequest, RangeRequest, RangeResponse, TxnRequest};
use crate::state::entry::Entry;
use crate::state::store::Store;
use std::collections::BTreeSet;

/// The maximum number of puts per exported Txn, which is within etcd's default limit.
const TXN_OPS_MAX: usize = 128;
const TXN_BYTES_MAX: i64 = 1 << 20;

type ExportResult = std::result::Result<(), Box<dyn std::error::Error>>;

/// Checks that the export target is empty and, unless `allows_lower` is set, that its revision is
/// above the source's revision `needed`.
pub async fn check_target(target: &Client, needed: i64, allows_lower: bool) -> ExportResult {
    let all = RangeRequest {
        key: ALL_KEYS,
        range_end: ALL_KEYS,
        count_only: true,
        ..RangeRequest::default()
    };
    let RangeResponse { header, count, .. } = target.call("KV/Range", &all).await?;
    let found = header.unwrap_or_default().revision;
    if count > 0 {
        return Err(format!("it has {count} keys. Export into an empty etcd cluster").into());
    }
    if found <= needed && !allows_lower {
        return Err(format!(
            "its revision is {found}, but clients have seen {needed}, so their watches would miss \
             changes. Raise the revision as \"Move out\" in docs/etcd-migration.md shows, or add \
             --allow-lower-revisions"
        )
        .into());
    }
    Ok(())
}

pub async fn export(store: &Store, target: &Client, allows_lower: bool) -> ExportResult {
    check_target(target, store.keys.revision, allows_lower).await?;
    let leases = LeaseRenewer::new(target);
    let written = leases.run_with_keep_alive(write_keys_and_leases(store, target, &leases));
    Ok(written.await.map_err(|error| {
        format!(
            "{error}. The target now holds only some of the keys, so run the export again with an \
             empty etcd"
        )
    })?)
}

/// Writes all keys and leases to the target.
///
/// Locks depend on the creation order of leased keys. That order is therefore preserved, and keys
/// with different leases never share a revision.
async fn write_keys_and_leases(
    store: &Store,
    target: &Client,
    leases: &LeaseRenewer<'_>,
) -> Result<()> {
    let mut entries: Vec<&Entry> = store.keys.live_entries().collect();
    entries.sort_by_key(|entry| (entry.lease() != 0, entry.create_revision()));
    let mut rest = &entries[..];
    let mut progress = Progress::default();
    let mut ungranted: BTreeSet<i64> = store.leases.keys().copied().collect();
    while let Some(first) = rest.first() {
        if ungranted.remove(&first.lease()) {
            leases.grant(&store.leases[&first.lease()]).await?;
        }
        let mut bytes = 0;
        let fitting = rest.iter().take(TXN_OPS_MAX).take_while(|entry| {
            bytes += entry.size_bytes();
            bytes <= TXN_BYTES_MAX && entry.lease() == first.lease()
        });
        let part = rest
            .split_off(..fitting.count().max(1))
            .expect("they were counted");
        let put = |entry: &&Entry| {
            Op::Put(&PutRequest {
                key: entry.to_key_value().key,
                value: entry.to_key_value().value,
                lease: entry.lease(),
                ..PutRequest::default()
            })
            .into()
        };
        target
            .call::<Done>(
                "KV/Txn",
                &TxnRequest {
                    success: part.iter().map(put).collect(),
                    ..TxnRequest::default()
                },
            )
            .await?;
        progress.show(format_args!(
            "wrote {} of {} keys",
            entries.len() - rest.len(),
            entries.len()
        ));
    }
    for id in ungranted {
        leases.grant(&store.leases[&id]).await?;
    }
    Ok(())
}
