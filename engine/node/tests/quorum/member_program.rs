//! A worker that follows the members under `workers/`, and responds to each command with one line.
//! `build-last-release` builds this file on the last release, so it may use only that API.

use quorate_client::{Client, Member, Registration};
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[derive(Default)]
struct State {
    members: Vec<Member>,
    registration: Option<Registration>,
}

async fn execute(client: &Client, state: &Arc<Mutex<State>>, command: &str) -> String {
    match Vec::from_iter(command.split(' '))[..] {
        // The registration continues in the background, because it may have to wait.
        ["register", id, ttl_ms] => {
            let ttl = Duration::from_millis(ttl_ms.parse().expect("a number"));
            let (client, state, id) = (client.clone(), Arc::clone(state), id.to_owned());
            tokio::spawn(async move {
                let registration = client.register("workers/", id, "old", ttl).await;
                state.lock().unwrap().registration = Some(registration.expect("a leader"));
            });
            String::new()
        }
        ["is-live"] => {
            let registration = &state.lock().unwrap().registration;
            (registration.as_ref().is_some_and(Registration::is_live)).to_string()
        }
        ["try-lock", name] => {
            let lock = client.try_lock(name, "old", Duration::from_secs(600)).await;
            lock.expect("a leader").is_some().to_string()
        }
        ["members"] => {
            let describe = |one: &Member| format!("{}@{}", one.id.escape_ascii(), one.token);
            Vec::from_iter(state.lock().unwrap().members.iter().map(describe)).join(" ")
        }
        _ => panic!("cannot execute {command}"),
    }
}

fn main() {
    let servers = std::env::args().nth(1).expect("usage: SERVERS");
    let read_line = || std::io::stdin().lines().next()?.ok();
    let serve = async {
        let client = quorate_client::connect(servers).await.expect("a leader");
        let state = Arc::new(Mutex::new(State::default()));
        let (mut members, shared) = (client.follow_members("workers/"), Arc::clone(&state));
        tokio::spawn(async move {
            loop {
                let live = members.next().await.expect("a leader");
                shared.lock().unwrap().members = live;
            }
        });
        while let Ok(Some(command)) = tokio::task::spawn_blocking(read_line).await {
            println!("{}", execute(&client, &state, &command).await);
        }
    };
    quorate_client::run(serve).expect("a runtime");
}
