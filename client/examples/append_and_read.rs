//! Appends two records as one batch, and reads them back.
//!
//! With a quorum of `quorate dev`: `cargo run -p quorate-client --example append_and_read`

use quorate_client::batch;
use std::error::Error;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error + Send + Sync>> {
    append_and_read("127.0.0.1:9092").await
}

/// Appends a batch at the quorum that these nodes belong to, and prints what was committed.
pub async fn append_and_read(servers: &str) -> Result<(), Box<dyn Error + Send + Sync>> {
    // Any node will do: it names the leader.
    let client = quorate_client::connect(servers).await?;

    // Returns when the disks of a majority have the batch.
    let offset = client.append(batch(["hello", "world"])).await?;

    let mut records = client.records(offset).await?;
    while let Some(record) = records.next().await {
        let record = record?;
        let value = record.value.unwrap_or_default();
        println!("{}: {}", record.offset, value.escape_ascii());
        if value == "world" {
            break;
        }
    }
    Ok(())
}
