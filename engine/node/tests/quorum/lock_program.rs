//! A user of one lock that follows commands. `build-last-release` also builds this file as a
//! program on the last release, so it may use only the API of that release.

use quorate_client::{Client, KeyError, Lock, Write};
use std::time::Duration;

pub const TTL: Duration = Duration::from_millis(300);

/// Executes `lock`, `check`, `write` or `drop`. Returns the token if the command has shown that the
/// lock is held, and otherwise -1.
pub async fn execute(client: &Client, held: &mut Option<Lock>, command: &str) -> i64 {
    let is_held = match (command, &*held) {
        ("lock", _) => {
            *held = Some(client.lock("job", "", TTL).await.expect("a leader"));
            true
        }
        ("check", Some(lock)) => lock.is_held(),
        ("write", Some(lock)) => {
            let fenced = Write::put("job/work", "").only_if(lock.fence());
            match client.write(&[fenced]).await {
                Ok(_) => true,
                Err(KeyError::ConditionFailed(_) | KeyError::Unknown(_)) => false,
                Err(error) => panic!("{error}"),
            }
        }
        ("drop", _) => {
            *held = None;
            false
        }
        _ => panic!("cannot execute {command}"),
    };
    let lock = held.as_ref().filter(|_| is_held);
    lock.map_or(-1, |lock| lock.token().0)
}

#[cfg(not(test))]
fn main() {
    let servers = std::env::args().nth(1).expect("usage: SERVERS");
    let read_line = || std::io::stdin().lines().next()?.ok();
    let serve = async {
        let client = quorate_client::connect(servers).await.expect("a leader");
        let mut held = None;
        while let Ok(Some(command)) = tokio::task::spawn_blocking(read_line).await {
            println!("{}", execute(&client, &mut held, &command).await);
        }
    };
    quorate_client::run(serve).expect("a runtime");
}
