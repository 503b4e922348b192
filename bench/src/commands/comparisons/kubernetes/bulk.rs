//! The full list and the backup. Each runs on its own thread, so that it does not delay the load
//! generator.

use crate::clients::etcd_link::{Connection, Endpoints, prefix_range};
use crate::measure::Outcome;
use crate::measure::tasks::block_on;
use quorate_etcd::api::messages::{Empty, RangeResponse, SnapshotResponse};
use std::time::Duration;
use tokio::sync::oneshot;

/// The page size of a full list, matching that of a starting API server.
const KEYS_PER_PAGE: i64 = 10_000;
const PAGE_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs `work` on a separate thread, connected to a follower if there is one. Dropping the future
/// cancels the work.
async fn on_own_thread<T: Send + 'static>(
    endpoints: &Endpoints,
    work: impl AsyncFnOnce(Connection) -> Outcome<T> + Send + 'static,
) -> Outcome<T> {
    let follower = endpoints.find_leader().await.map_or(0, |leader| leader + 1);
    let endpoints = endpoints.clone();
    let (_wanted, unwanted) = oneshot::channel::<()>();
    let thread = tokio::task::spawn_blocking(move || {
        let mut link = Connection::new(&endpoints, follower);
        link.attempt_timeout = PAGE_TIMEOUT;
        let done = block_on(async {
            tokio::select! {
                done = work(link) => done,
                _ = unwanted => Err("the run has ended".into()),
            }
        });
        done.map_err(|error| error.to_string())
    });
    Ok(thread.await??)
}

/// Lists all prefixes at one revision, and returns the number of their keys.
pub(super) async fn list_all_keys(endpoints: &Endpoints, prefixes: [String; 4]) -> Outcome<u64> {
    on_own_thread(endpoints, async move |link: Connection| {
        let mut revision = 0;
        let mut total = 0;
        for prefix in prefixes {
            let mut request = prefix_range(&prefix);
            let mut count = None;
            let mut listed = 0;
            loop {
                (request.limit, request.revision) = (KEYS_PER_PAGE, revision);
                let page: RangeResponse = link.call("KV/Range", &request).await?;
                if revision == 0 {
                    revision = page.header.unwrap_or_default().revision;
                }
                count = count.or(Some(page.count));
                listed += page.kvs.len() as i64;
                match page.kvs.last() {
                    Some(last) if page.more => request.key = [&last.key[..], &[0]].concat().into(),
                    _ => break,
                }
            }
            if let Some(count) = count.filter(|count| *count != listed) {
                return Err(format!("the pages of {prefix} have {listed} of {count} keys").into());
            }
            total += listed as u64;
        }
        Ok(total)
    })
    .await
}

/// Receives a backup without storing it, and returns its size.
pub(super) async fn download_backup(endpoints: &Endpoints) -> Outcome<u64> {
    on_own_thread(endpoints, async |link: Connection| {
        let mut stream = link.client().await?.open("Maintenance/Snapshot").await?;
        stream.send(&Empty {}, true);
        let mut bytes = 0;
        while let Some(piece) = stream.next::<SnapshotResponse>().await? {
            bytes += piece.blob.len() as u64;
        }
        Ok(bytes)
    })
    .await
}
