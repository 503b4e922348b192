//! Elects one controller among all copies of this program. A replaced controller ends.
//!
//! With a quorum of `quorate dev`: `cargo run -p quorate-client --example controller`

use quorate_client::{Client, KeyError, Lock, Write};
use std::error::Error;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

const TTL: Duration = Duration::from_secs(2);

/// Connects to the nodes in `QUORATE_BOOTSTRAP_SERVER`, or to `quorate dev`.
#[tokio::main]
pub async fn main() -> Result<(), Box<dyn Error>> {
    let nodes = std::env::var("QUORATE_BOOTSTRAP_SERVER").unwrap_or("127.0.0.1:9092".into());
    let client = quorate_client::connect(nodes).await?;
    let mut terminate = signal(SignalKind::terminate())?;
    let result = tokio::select! {
        result = run(&client) => result,
        _ = terminate.recv() => Ok(()),
    };
    client.shutdown(Duration::from_secs(5)).await?;
    Ok(result?)
}

async fn run(client: &Client) -> Result<(), KeyError> {
    let name = format!("process-{}", std::process::id());
    let lock = loop {
        match client.lock("controller", &name, TTL).await {
            Err(error) if error.is_retriable() => eprintln!("still waiting: {error}"),
            result => break result?,
        }
    };
    println!("elected with token {}", lock.token());
    // The work pauses while the lock is in doubt, and ends if another process has taken it.
    while lock.regained().await {
        tokio::select! {
            () = lock.lost() => {}
            result = control(client, &lock, &name) => result?,
        }
    }
    println!("fenced");
    Ok(())
}

/// Does one round of a controller's work.
async fn control(client: &Client, lock: &Lock, name: &str) -> Result<(), KeyError> {
    let decision = Write::put("controller/decision", name).only_if(lock.fence());
    match client.write(&[decision]).await {
        Ok(_) | Err(KeyError::ConditionFailed(_)) => sleep(Duration::from_secs(1)).await,
        Err(error) => return Err(error),
    }
    Ok(())
}
