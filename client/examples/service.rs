//! One copy of a service. The copy that leads writes a job for each live copy, once a second.
//!
//! With a quorum of `quorate dev`: `cargo run -p quorate-client --example service`

use quorate_client::{Client, KeyError, Lock, SharedKeys};
use std::error::Error;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

const TTL: Duration = Duration::from_secs(10);

/// Connects to the nodes in `QUORATE_BOOTSTRAP_SERVER`, or to `quorate dev`.
#[tokio::main]
pub async fn main() -> Result<(), Box<dyn Error>> {
    let nodes = std::env::var("QUORATE_BOOTSTRAP_SERVER").unwrap_or("127.0.0.1:9092".into());
    let client = quorate_client::connect(nodes).await?;
    let mut terminate = signal(SignalKind::terminate())?;
    let result = tokio::select! {
        result = serve(&client) => result,
        _ = terminate.recv() => Ok(()),
        _ = tokio::signal::ctrl_c() => Ok(()),
    };
    client.shutdown(Duration::from_secs(10)).await?;
    Ok(result?)
}

async fn serve(client: &Client) -> Result<(), KeyError> {
    let id = format!("process-{}", std::process::id());
    let _registration = retry(|| client.register("copies/", &id, "an address", TTL)).await?;
    let config = retry(|| client.follow("config/").share()).await?;
    loop {
        let lock = retry(|| client.lock("leader", &id, TTL)).await?;
        println!("leading with token {}", lock.token());
        tokio::select! {
            () = lock.lost() => eprintln!("the lock is lost"),
            Err(error) = lead(client, &lock, &config) => eprintln!("{error}"),
        }
    }
}

/// Repeats a call for as long as the quorum is unavailable.
async fn retry<T, F>(call: impl Fn() -> F) -> Result<T, KeyError>
where
    F: Future<Output = Result<T, KeyError>>,
{
    loop {
        match call().await {
            Err(error) if error.is_retriable() => eprintln!("{error}"),
            result => return result,
        }
    }
}

async fn lead(client: &Client, lock: &Lock, config: &SharedKeys) -> Result<(), Box<dyn Error>> {
    let mut jobs = client.appender().fenced_by(lock);
    let mut members = client.follow_members("copies/");
    let mut copies = Vec::new();
    let mut tick = tokio::time::interval(Duration::from_secs(1));
    loop {
        tokio::select! {
            live = members.next() => copies = live?,
            stored = jobs.next_committed() => println!("stored jobs {:?}", stored?.records),
            _ = tick.tick() => for copy in &copies {
                let task = config.get("config/task").map(|entry| entry.value);
                jobs.push_keyed([b"jobs/", &copy.id[..]].concat(), task.unwrap_or_default()).await?;
            },
        }
    }
}
