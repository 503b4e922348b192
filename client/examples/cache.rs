//! Keeps a local copy of the keys with a prefix, and prints it after each change.
//!
//! With a quorum of `quorate dev`: `cargo run -p quorate-client --example cache`

use quorate_client::FollowedKeys;
use std::error::Error;

/// Connects to the nodes in `QUORATE_BOOTSTRAP_SERVER`, or to `quorate dev`.
#[tokio::main]
pub async fn main() -> Result<(), Box<dyn Error>> {
    let nodes = std::env::var("QUORATE_BOOTSTRAP_SERVER").unwrap_or("127.0.0.1:9092".into());
    let client = quorate_client::connect(nodes).await?;

    let mut cache = client.follow("config/");
    cache.next().await?;
    show("listed", &cache);
    loop {
        cache.next().await?;
        show("changed", &cache);
    }
}

fn show(event: &str, cache: &FollowedKeys) {
    print!("{event}");
    for entry in cache.entries() {
        let key = entry.key.escape_ascii();
        print!(" {key}={}", entry.value.escape_ascii());
    }
    println!();
}
