//! Keeps a local copy of the keys with a prefix, and prints it after each change.
//!
//! With a quorum of `quorate dev`: `cargo run -p quorate-client --example cache`

use quorate_client::{Bytes, Client, KeyError};
use std::collections::BTreeMap;
use std::error::Error;

const PREFIX: &str = "config/";

/// Connects to the nodes in `QUORATE_BOOTSTRAP_SERVER`, or to `quorate dev`.
#[tokio::main]
pub async fn main() -> Result<(), Box<dyn Error>> {
    let nodes = std::env::var("QUORATE_BOOTSTRAP_SERVER").unwrap_or("127.0.0.1:9092".into());
    let client = quorate_client::connect(nodes).await?;

    loop {
        match follow(&client).await {
            Err(KeyError::ListAgain(_)) => {} // the watch could miss a deletion
            result => return Ok(result?),
        }
    }
}

async fn follow(client: &Client) -> Result<(), KeyError> {
    let listing = client.list(PREFIX).await?;
    let entries = listing.entries.into_iter();
    let mut cache: BTreeMap<_, _> = entries.map(|entry| (entry.key, entry.value)).collect();
    show("listed", &cache);
    let mut watch = client.watch(PREFIX, Some(listing.end)).await?;
    loop {
        for change in watch.next().await? {
            match change.value {
                Some(value) => cache.insert(change.key, value),
                None => cache.remove(&change.key),
            };
        }
        show("changed", &cache);
    }
}

fn show(event: &str, cache: &BTreeMap<Bytes, Bytes>) {
    print!("{event}");
    for (key, value) in cache {
        print!(" {}={}", key.escape_ascii(), value.escape_ascii());
    }
    println!();
}
