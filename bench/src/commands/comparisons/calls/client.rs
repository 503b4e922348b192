//! The calls of the Rust client, on a connection that is already open.

use super::cost::{Caller, Recorder, Reference};
use super::store::{ORDERED_PREFIX, SHUFFLED_PREFIX, Store, VALUE, check_count, key, scattered};
use crate::clients::key_calls::connect;
use crate::measure::Outcome;
use crate::measure::tasks::new_runtime;
use crate::systems::Cluster;
use quorate_client::{Client, ListOptions};

const PAGE_KEYS: usize = 1000;

/// Lists `prefix` in pages, and returns the number of its keys.
async fn list_in_pages(client: &Client, prefix: &str) -> Outcome<usize> {
    let (mut options, mut count) = (ListOptions::new().limit(PAGE_KEYS), 0);
    loop {
        let page = client.list_with(prefix, &options).await?;
        count += page.entries.len();
        match page.entries.last() {
            Some(last) if page.has_more => options = options.after(&last.key),
            _ => return Ok(count),
        }
    }
}

pub(super) fn measure(recorder: &mut Recorder, store: &Store) -> Outcome<()> {
    let (runtime, keys) = (new_runtime()?, recorder.keys);
    let client = runtime.block_on(connect(&store.quorum.servers()))?;
    let at = (Caller::ThisProcess, &store.server()?);
    runtime.block_on(client.list("none/"))?;

    recorder.record("client: get", Reference::SmallStore, at, |round| {
        let found = runtime.block_on(client.get(key(ORDERED_PREFIX, scattered(round, keys))))?;
        check_count(found.entry.map_or(0, |it| it.value.len()), VALUE.len())
    })?;
    for (prefix, order) in [(ORDERED_PREFIX, "in"), (SHUFFLED_PREFIX, "out of")] {
        let call = format!("client: a page of one key, written {order} order");
        recorder.record(&call, Reference::SmallStore, at, |round| {
            let options = ListOptions::new().limit(1);
            let options = options.after(key(prefix, scattered(round, keys - 1)));
            let page = runtime.block_on(client.list_with(prefix, &options))?;
            check_count(page.entries.len(), 1)
        })?;
        let whole = format!("client: one list, written {order} order");
        recorder.record(&whole, Reference::None, at, |_| {
            check_count(runtime.block_on(client.list(prefix))?.entries.len(), keys)
        })?;
        let call = format!("client: all pages of 1,000, written {order} order");
        recorder.record(&call, Reference::Server(whole), at, |_| {
            check_count(runtime.block_on(list_in_pages(&client, prefix))?, keys)
        })?;
    }
    Ok(())
}
