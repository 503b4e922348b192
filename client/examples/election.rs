//! Elects a leader among the copies of this program, each of which follows the configuration.
//!
//! With a quorum of `quorate dev`: `cargo run -p quorate-client --example election`

use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// Connects to the nodes in `QUORATE_BOOTSTRAP_SERVER`, or to `quorate dev`.
#[tokio::main]
pub async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let nodes = std::env::var("QUORATE_BOOTSTRAP_SERVER").unwrap_or("127.0.0.1:9092".into());
    let client = quorate_client::connect(nodes).await?;
    let name = format!("process-{}", std::process::id());
    let mut config = client.follow("config/");
    let mut lock = None::<quorate_client::Lock>;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    loop {
        tokio::select! {
            won = client.lock("leader", &name, Duration::from_secs(2)), if lock.is_none() => {
                match won {
                    Err(error) if error.is_retriable() => eprintln!("still waiting: {error}"),
                    won => println!("leading with token {}", lock.insert(won?).token()),
                }
            }
            () = async { lock.as_ref().unwrap().lost().await }, if lock.is_some() => {
                println!("standing by");
                lock = None;
            }
            changes = config.next() => println!("{} changes: {config:?}", changes?.len()),
            _ = terminate.recv() => break,
            _ = interrupt.recv() => break,
        }
    }
    // This releases the lock, or leaves its queue.
    Ok(client.shutdown(Duration::from_secs(5)).await?)
}
