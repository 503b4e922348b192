//! The names that the snippets of the manual take for granted. This file is not a module:
//! `programs.rs` compiles it after the example `replicated_counter.rs`, and before the snippets.

use quorate_client::{Client, ClientBuilder, Lock, Start, Write, batch};
use quorate_engine::{Record, TestQuorum};
use std::time::Duration;

type Outcome = Result<(), Box<dyn std::error::Error>>;

/// The counter's second version, for which a snippet implements `StateMachine`.
#[derive(Default)]
pub struct Versioned {
    count: u64,
    resets: u64,
}

/// Runs a snippet with a client, a lock that it holds, and some events. Unless the snippet `ends`,
/// it passes if it does not fail within a second.
fn with_client(
    ends: bool,
    snippet: impl AsyncFnOnce(Client, Lock, [&str; 2]) -> Outcome,
) -> Outcome {
    tokio::runtime::Runtime::new()?.block_on(async {
        let client = quorate_client::connect("127.0.0.1:9092").await?;
        let test = std::thread::current().name().unwrap_or_default().to_owned();
        let lock = client.lock(test, "", Duration::from_secs(60)).await?;
        let running = snippet(client, lock, ["one", "two"]);
        if ends {
            return running.await;
        }
        let result = tokio::time::timeout(Duration::from_secs(1), running).await;
        result.unwrap_or(Ok(()))
    })
}

/// Runs a snippet with a node of the second version, and the configuration of another one.
fn with_node(snippet: impl FnOnce(&Node<Versioned>, Config) -> Outcome) -> Outcome {
    let quorum = TestQuorum::start(1, Versioned::default)?;
    snippet(quorum.node(1), Config::new("unused", 1, "1@127.0.0.1:7001"))
}
