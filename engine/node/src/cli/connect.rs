//! The client setup shared by all commands that connect to a quorum.

use super::CliError;
use super::advice::join_errors;
use super::args::{Access, Credentials};
use crate::logging;
use quorate_client as client;
use quorate_client::{Client, ClientBuilder, ClientError, ClientOptions, Search};
use quorate_raft::Endpoint;
use quorate_replica::problems::majority::LostMajority;
use quorate_security::{ClientSecurity, Files, SecretFile};
use quorate_wire::ListenerKind;
use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

/// The time after which a command stops retrying. It covers an election or a node restart, yet
/// suits interactive use.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);

/// The time without a leader after which the command prints a waiting message.
const WAITING_NOTICE_DELAY: Duration = Duration::from_secs(1);

/// The interval between checks of whether to print the waiting message.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Runs the async body of a client command. Prints a message if finding the leader takes over a
/// second, and includes each server's last response in a timeout error.
pub(super) fn run_client_command<T>(
    work: impl AsyncFnOnce(Search) -> Result<T, CliError>,
) -> Result<T, CliError> {
    let search = Search::default();
    let watched = search.clone();
    let watch = thread::Builder::new().name("search-watch".into());
    watch.spawn(move || report_slow_leader_discovery(&watched))?;
    let done = client::run(work(search.clone()))?;
    done.map_err(|error| match error {
        CliError::Client(ClientError::GaveUp { after, last }) => {
            let mut answers = search.answers();
            if answers.is_empty() || !last.is_retriable() && !answers.contains(&last.to_string()) {
                answers.push(last.to_string());
            }
            CliError::NoAnswer {
                seconds: after.as_secs_f64().round(),
                answers: join_errors(&answers),
            }
        }
        error => error,
    })
}

/// Prints one waiting message for each slow leader search. Runs until the process exits.
#[allow(clippy::disallowed_methods)] // a dedicated thread may sleep
fn report_slow_leader_discovery(search: &Search) {
    let mut is_reported = false;
    loop {
        thread::sleep(POLL_INTERVAL);
        let is_long = search
            .lasts()
            .is_some_and(|lasts| lasts >= WAITING_NOTICE_DELAY);
        if is_long && !is_reported {
            let responses = search.answers();
            let lost = responses
                .iter()
                .find_map(|one| LostMajority::find_in_message(one));
            let names_leader = search.is_leader_named();
            let so_far = if let Some((summary, _)) = lost.and_then(|text| text.split_once(". ")) {
                summary.to_owned()
            } else if names_leader && search.lasts() < Some(2 * WAITING_NOTICE_DELAY) {
                // The client is about to ask that node why its leader does not respond.
                continue;
            } else if responses.is_empty() {
                "no address has responded yet".to_owned()
            } else {
                join_errors(&responses)
            };
            logging::say(&format!("waiting for a leader of the quorum: {so_far}\n"));
        }
        is_reported = is_long;
    }
}

/// The client security settings. They are global because a command connects to only one quorum.
static CLIENT_SECURITY: OnceLock<ClientSecurity> = OnceLock::new();

/// Loads `--command-config` or `--secret`, if given, as the security settings for all connections
/// of this process.
pub(super) fn load_client_security(access: &Access) -> Result<(), CliError> {
    let security = match access.credentials() {
        Some(Credentials::CommandConfig(path)) => ClientSecurity::from_file(&path)?,
        Some(Credentials::Secret(path)) => {
            SecretFile::read(&path, &Files::default())?.client_security()?
        }
        None => return Ok(()),
    };
    let _ = CLIENT_SECURITY.set(security);
    Ok(())
}

/// Returns the security settings loaded by [`load_client_security`], defaulting to plaintext.
pub(super) fn client_security() -> ClientSecurity {
    CLIENT_SECURITY.get().cloned().unwrap_or_default()
}

/// Returns the client options that commands use for `topic`.
pub(super) fn client_options(topic: &str) -> ClientOptions {
    ClientOptions {
        client_id: "quorate".to_owned(),
        topic: topic.to_owned(),
        deadline: RETRY_TIMEOUT,
        ..ClientOptions::default()
    }
}

/// Discovers the leader through the `bootstrap` servers and connects to it.
pub(super) async fn connect(
    bootstrap: &[Endpoint],
    kind: ListenerKind,
    options: ClientOptions,
    search: Search,
) -> Result<Client, ClientError> {
    builder(bootstrap, kind, options, search).connect().await
}

/// Connects to client listeners like [`connect`]. If `replica_rack` is given, the client reads from
/// replicas, and prefers that rack unless it is empty.
pub(super) async fn connect_reader(
    bootstrap: &[Endpoint],
    topic: &str,
    replica_rack: Option<&str>,
    search: Search,
) -> Result<Client, ClientError> {
    let mut builder = builder(
        bootstrap,
        ListenerKind::Client,
        client_options(topic),
        search,
    );
    if replica_rack.is_some() {
        builder = builder.read_from_replicas(replica_rack);
    }
    builder.connect().await
}

fn builder(
    bootstrap: &[Endpoint],
    kind: ListenerKind,
    options: ClientOptions,
    search: Search,
) -> ClientBuilder {
    let addresses = bootstrap
        .iter()
        .map(|endpoint| (endpoint.host.to_string(), endpoint.port));
    let addresses: Vec<_> = addresses.collect();
    Client::builder(&addresses, kind)
        .options(options)
        .search(search)
        .security(client_security())
}
