//! Elects one controller among all copies of this program. A replaced controller ends.
//!
//! With a quorum of `quorate dev`: `cargo run -p quorate-client --example controller`

use quorate_client::{Client, Condition, KeyError, ListenerKind, Offset, Write};
use std::error::Error;
use std::time::Duration;
use tokio::time::sleep;

const LOCK: &str = "controller/lock";
const HEARTBEAT: &str = "controller/heartbeat";
const TIMEOUT: Duration = Duration::from_secs(2);

/// Connects to the nodes in `QUORATE_BOOTSTRAP_SERVER`, or to `quorate dev`.
#[tokio::main]
pub async fn main() -> Result<(), Box<dyn Error>> {
    let nodes = std::env::var("QUORATE_BOOTSTRAP_SERVER").unwrap_or("127.0.0.1:9092".into());
    let mut bootstrap = Vec::new();
    for (host, port) in nodes.split(',').filter_map(|node| node.rsplit_once(':')) {
        bootstrap.push((host.to_owned(), port.parse()?));
    }
    let client = Client::connect(&bootstrap, ListenerKind::Client).await?;

    let name = format!("process-{}", std::process::id());
    let token = campaign(&client, &name).await?;
    println!("elected with token {token}");
    loop {
        // Each other write of a controller needs this condition too.
        let fence = Condition::Other(LOCK.into(), token);
        let heartbeat = Write::put(HEARTBEAT, &name).only_if(fence);
        match client.write(&[heartbeat]).await {
            Ok(_) => sleep(TIMEOUT / 10).await,
            Err(KeyError::ConditionFailed(_)) => break,
            Err(error) => return Err(error.into()),
        }
    }
    println!("fenced");
    Ok(())
}

/// Takes the lock when it is free, or when the heartbeats stop. Returns the fencing token.
async fn campaign(client: &Client, name: &str) -> Result<Offset, KeyError> {
    loop {
        let lock = client.get(LOCK).await?;
        if lock.entry.is_some() {
            let heartbeat = client.get(HEARTBEAT).await?.entry;
            sleep(TIMEOUT).await;
            if client.get(HEARTBEAT).await?.entry != heartbeat {
                continue;
            }
        }
        let claim = Write::put(LOCK, name).only_if(lock.unchanged());
        match client.write(&[claim]).await {
            Err(KeyError::ConditionFailed(_)) => {} // another candidate was first
            result => return result,
        }
    }
}
