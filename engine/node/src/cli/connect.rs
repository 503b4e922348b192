//! How the commands that speak to a quorum reach it.

use super::CliError;
use super::args::Access;
use quorate_client as client;
use quorate_client::{Client, ClientError, ClientOptions, Search};
use quorate_raft::Endpoint;
use quorate_security::ClientSecurity;
use quorate_terminal::logging;
use quorate_wire::ListenerKind;
use std::sync::OnceLock;
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A person waits: an election takes about a second, a restart of a node some seconds.
const DEADLINE: Duration = Duration::from_secs(15);

/// A person who sees nothing for longer wonders.
const TELL_AFTER: Duration = Duration::from_secs(1);

/// How often a command looks whether it has to say what it waits for.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Runs a command that speaks to a quorum. Without a leader it says after a second what it waits
/// for, and at the end the result of each address.
pub(super) fn run<T>(work: impl AsyncFnOnce(Search) -> Result<T, CliError>) -> Result<T, CliError> {
    let search = Search::default();
    let watched = search.clone();
    let watch = thread::Builder::new().name("search-watch".into());
    watch.spawn(move || tell_of_search(&watched))?;
    let done = client::run(work(search.clone()))?;
    done.map_err(|error| match error {
        CliError::Client(ClientError::GaveUp { after, last }) => {
            let mut answers = search.answers();
            if answers.is_empty() || !last.is_retriable() && !answers.contains(&last.to_string()) {
                answers.push(last.to_string());
            }
            CliError::NoAnswer {
                seconds: after.as_secs_f64().round(),
                answers: answers.join("; "),
            }
        }
        error => error,
    })
}

/// One line for each search that takes long. Ends with the process.
#[allow(clippy::disallowed_methods)] // a thread for nothing else
fn tell_of_search(search: &Search) {
    let mut is_told = false;
    loop {
        thread::sleep(POLL_INTERVAL);
        let is_long = search.lasts().is_some_and(|lasts| lasts >= TELL_AFTER);
        if is_long && !is_told {
            let responses = search.answers();
            let so_far = match responses.is_empty() {
                true => "no address has responded yet".to_owned(),
                false => responses.join("; "),
            };
            logging::say(&format!("waiting for a leader of the quorum: {so_far}\n"));
        }
        is_told = is_long;
    }
}

/// How this process gets in. A command speaks to one quorum.
static SECURITY: OnceLock<ClientSecurity> = OnceLock::new();

/// Has all connections of this process use the settings of `--command-config`.
pub(super) fn use_access(access: &Access) -> Result<(), CliError> {
    if let Some(path) = &access.command_config {
        let _ = SECURITY.set(ClientSecurity::from_file(path)?);
    }
    Ok(())
}

/// What [`use_access`] was told.
pub(super) fn security() -> ClientSecurity {
    SECURITY.get().cloned().unwrap_or_default()
}

/// What a command tells the client library.
pub(super) fn options(topic: &str) -> ClientOptions {
    ClientOptions {
        client_id: "quorate".to_owned(),
        topic: topic.to_owned(),
        deadline: DEADLINE,
        ..ClientOptions::default()
    }
}

/// A client connected to the leader that `bootstrap` leads to.
pub(super) async fn connect(
    bootstrap: &[Endpoint],
    kind: ListenerKind,
    options: ClientOptions,
    search: Search,
) -> Result<Client, ClientError> {
    let addresses = bootstrap
        .iter()
        .map(|endpoint| (endpoint.host.to_string(), endpoint.port));
    let addresses: Vec<_> = addresses.collect();
    Client::builder(&addresses, kind)
        .options(options)
        .search(search)
        .security(security())
        .connect()
        .await
}

/// The time in ms since 1970.
#[allow(clippy::disallowed_methods)] // the command line is where time comes in
pub(super) fn unix_ms() -> i64 {
    let elapsed = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX)
}
