//! Appends two records as one batch, and reads them back.
//!
//! With a quorum of `quorate dev`: `cargo run -p quorate-client --example append_and_read`

use quorate_client::{Client, ListenerKind, batch, read_records};
use std::error::Error;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error + Send + Sync>> {
    append_and_read("127.0.0.1", 9092).await
}

/// Appends a batch at the quorum that this node belongs to, and prints what was committed.
pub async fn append_and_read(host: &str, port: u16) -> Result<(), Box<dyn Error + Send + Sync>> {
    // Any node will do: it names the leader.
    let bootstrap = [(host.to_owned(), port)];
    let mut client = Client::connect(&bootstrap, ListenerKind::Client).await?;

    // Returns when the disks of a majority have the batch.
    let offset = client.append(batch(["hello", "world"])).await?;

    let fetched = client.fetch(offset, 1000, 1 << 20).await?;
    read_records(&fetched, offset, |record| {
        let value = String::from_utf8_lossy(record.value.unwrap_or_default());
        println!("{}: {value}", record.offset);
    })?;
    Ok(())
}
