//! Increments a counter five times with compare-and-set, and prints each new count.
//!
//! With a quorum of `quorate dev`: `cargo run -p quorate-client --example counter`

use quorate_client::{Client, KeyError, Write};
use std::error::Error;

const KEY: &str = "counter";

/// Connects to the nodes in `QUORATE_BOOTSTRAP_SERVER`, or to `quorate dev`.
#[tokio::main]
pub async fn main() -> Result<(), Box<dyn Error>> {
    let nodes = std::env::var("QUORATE_BOOTSTRAP_SERVER").unwrap_or("127.0.0.1:9092".into());
    let client = quorate_client::connect(nodes).await?;

    for _ in 0..5 {
        println!("{}", increment(&client).await?);
    }
    Ok(())
}

async fn increment(client: &Client) -> Result<u64, Box<dyn Error>> {
    loop {
        let found = client.get(KEY).await?;
        let count = match &found.entry {
            Some(entry) => str::from_utf8(&entry.value)?.parse::<u64>()? + 1,
            None => 1,
        };
        let write = Write::put(KEY, count.to_string()).only_if(found.unchanged());
        match client.write(&[write]).await {
            Ok(_) => return Ok(count),
            Err(KeyError::ConditionFailed(_)) => {} // another writer was first
            Err(error) => return Err(error.into()),
        }
    }
}
