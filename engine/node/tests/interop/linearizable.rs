//! Uses Porcupine to check that put, get, list, delete, compare-and-set and locks are linearizable
//! on real nodes. Half of the clients list through followers and observers. Where the nodes serve
//! HTTP, further clients and a contender use that.

mod http;

use crate::common::{
    QUORATE, TestResult, WAIT_TIMEOUT, fault_voters, kill_while_alone, run, s, voter, wait_for,
};
use crate::interop::toolchain::Toolchain;
use crate::quorum::last_release::{last_release_program, last_release_voters, switch};
use crate::quorum::lock_program::{self, TTL as LOCK_TTL};
use http::HttpClient;
use quorate_client::{
    Client, ClientBuilder, ClientOptions, Condition, KeyError, Lock, Offset, Write,
};
use quorate_testbed::{Network, Process, Voters};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write as _};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const KEYS: [&str; 3] = ["a", "b", "c"];
const CLIENTS: u64 = 8;
const HTTP_CLIENTS: u64 = 4;

/// The number of read-only clients. They stay connected to a deposed leader, because no blocked
/// write makes them leave it.
const READERS: u64 = 2;

/// The number of clients that contend for one lock.
const CONTENDERS: u64 = 3;

fn lists_through_replicas(client_number: u64) -> bool {
    client_number % 2 == 1
}

/// The id in the value of a key, and the key's offset.
type Found = (u64, Offset);

/// A user of the keys.
enum Worker {
    Rust(Client),
    Http(HttpClient),
}

impl Worker {
    /// Reads a key, or returns `None` if that fails.
    async fn read(&mut self, key: &str, uses_list: bool) -> Option<Option<Found>> {
        let entry = match self {
            Self::Http(client) => return client.read(key, uses_list),
            Self::Rust(client) if uses_list => client.list(key).await.ok()?.entries.pop(),
            Self::Rust(client) => client.get(key).await.ok()?.entry,
        };
        Some(entry.map(|entry| {
            let id = String::from_utf8_lossy(&entry.value).parse();
            (id.expect("a number"), entry.offset)
        }))
    }

    /// Puts `value`, or deletes the key. Returns the result for the history, if there is one.
    async fn write(
        &mut self,
        key: &str,
        value: Option<&str>,
        condition: Option<Condition>,
    ) -> Option<&'static str> {
        let client = match self {
            Self::Http(client) => return client.write(key, value, condition),
            Self::Rust(client) => client,
        };
        let write = value.map_or(Write::delete(key), |value| Write::put(key, value));
        Some(
            match client
                .write(&[condition.into_iter().fold(write, Write::only_if)])
                .await
            {
                Ok(_) => "stored",
                Err(KeyError::ConditionFailed(_)) => "refused",
                Err(KeyError::Unknown(_)) => "unknown",
                Err(error) => panic!("{error}"),
            },
        )
    }
}

/// A user of the lock, with the client of this build, that of the last release, or HTTP.
enum Contender {
    New(Client, Box<Option<Lock>>),
    Old(Process),
    Http(HttpClient),
}

impl Contender {
    fn old(voters: &Voters) -> TestResult<Self> {
        let mut command = Command::new(last_release_program("-lock"));
        command
            .arg(voters.bootstrap())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        Ok(Self::Old(Process::spawn(&mut command)?))
    }

    async fn execute(&mut self, command: &str) -> i64 {
        match self {
            Self::New(client, held) => lock_program::execute(client, held, command).await,
            Self::Http(client) => client.execute(command),
            Self::Old(process) => tokio::task::block_in_place(|| {
                writeln!(process.stdin.as_mut().expect("piped"), "{command}").expect("a reader");
                let mut lines = BufReader::new(process.stdout.as_mut().expect("piped")).lines();
                let line = lines.next().expect("a result").expect("text");
                line.parse().expect("a token")
            }),
        }
    }
}

struct History {
    start: Instant,
    calls: Mutex<Vec<Value>>,
    is_over: AtomicBool,
    /// Whether writes carry their conditions. Omitting them simulates a leader that ignores them.
    sends_conditions: bool,
}

impl History {
    /// Starts the clients. Two contenders for the lock use the client of the last release.
    async fn begin(
        voters: &Voters,
        sends_conditions: bool,
    ) -> TestResult<(Arc<Self>, JoinSet<()>)> {
        let history = Arc::new(Self {
            start: Instant::now(),
            calls: Mutex::default(),
            is_over: AtomicBool::new(false),
            sends_conditions,
        });
        let mut clients = JoinSet::new();
        for _ in 0..2 {
            clients.spawn(Arc::clone(&history).contend(Contender::old(voters)?));
        }
        for number in 0..CLIENTS {
            let answer_timeout = Duration::from_millis(if number < READERS { 5000 } else { 500 });
            let mut builder = ClientBuilder::new(voters.bootstrap()).options(ClientOptions {
                answer_timeout,
                ..ClientOptions::default()
            });
            if lists_through_replicas(number) {
                builder = builder.read_from_replicas(None);
            }
            let client = builder.connect().await?;
            if number >= CLIENTS - CONTENDERS {
                let contender = Contender::New(client.clone(), Box::default());
                clients.spawn(Arc::clone(&history).contend(contender));
            }
            clients.spawn(Arc::clone(&history).work(Worker::Rust(client), number));
        }
        Ok((history, clients))
    }

    fn add_http_clients(self: &Arc<Self>, voters: &Voters, clients: &mut JoinSet<()>) {
        clients.spawn(Arc::clone(self).contend(Contender::Http(HttpClient::new(voters))));
        for number in CLIENTS..CLIENTS + HTTP_CLIENTS {
            clients.spawn(Arc::clone(self).work(Worker::Http(HttpClient::new(voters)), number));
        }
    }

    fn now(&self) -> i64 {
        self.start.elapsed().as_nanos() as i64
    }

    async fn work(self: Arc<Self>, mut worker: Worker, number: u64) {
        let mut random = number;
        let mut seen = [const { None }; KEYS.len()];
        for id in (1..).map(|step| step * (CLIENTS + HTTP_CLIENTS) + number) {
            if self.is_over.load(Ordering::Relaxed) {
                return;
            }
            random = random
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            let place = (random >> 33) as usize % KEYS.len();
            let kind = (random >> 50) % 50;
            let key = KEYS[place];
            let began = self.now();
            let call = if kind < 25 || number < READERS {
                let uses_list = kind == 0 || kind < 12 && lists_through_replicas(number);
                worker.read(key, uses_list).await.map(|found| {
                    seen[place] = found;
                    json!({ "result": "read", "value": id_of(&found), "ended": self.now() })
                })
            } else {
                let value = if kind.is_multiple_of(4) { 0 } else { id };
                self.write(
                    &mut worker,
                    key,
                    value,
                    (kind >= 30).then_some(&seen[place]),
                )
                .await
            };
            if let Some(mut call) = call {
                (call["key"], call["began"]) = (key.into(), began.into());
                call["is_http"] = matches!(worker, Worker::Http(_)).into();
                self.calls.lock().expect("no panic").push(call);
            }
            tokio::time::sleep(Duration::from_millis(3)).await;
        }
    }

    /// Takes and uses a lock, which the model sees as a register that holds the newest token.
    async fn contend(self: Arc<Self>, mut contender: Contender) {
        for round in (1..).take_while(|_| !self.is_over.load(Ordering::Relaxed)) {
            self.record_token(&mut contender, "lock", "locked").await;
            // Some owners hold on for longer than the TTL, which needs heartbeats.
            for _ in 0..[1, 3, 25][round % 3] {
                self.record_token(&mut contender, "check", "owned").await;
                self.record_token(&mut contender, "write", "owned").await;
                tokio::time::sleep(LOCK_TTL / 20).await;
            }
            contender.execute("drop").await;
            // An old client polls, so it rarely gets the lock unless the queue runs empty.
            tokio::time::sleep(LOCK_TTL / 5 * [1, 1, 1, 25][round % 4]).await;
        }
    }

    async fn record_token(&self, contender: &mut Contender, command: &str, result: &str) {
        let began = self.now();
        let token = contender.execute(command).await;
        if token >= 0 {
            let call = json!({
                "key": "job", "result": result, "value": token, "began": began, "ended": self.now(),
                "is_old": matches!(contender, Contender::Old(_)),
                "is_http": matches!(contender, Contender::Http(_))
            });
            self.calls.lock().expect("no panic").push(call);
        }
    }

    /// Waits until the lock has passed between an old and a new client three more times.
    fn wait_for_mixed_handovers(&self) {
        let count = || {
            let calls = self.calls.lock().expect("no panic");
            let claims = calls.iter().filter(|call| call["result"] == "locked");
            let mut kinds: Vec<_> = claims.map(|call| &call["is_old"]).collect();
            kinds.dedup();
            kinds.len()
        };
        let wanted = count().max(1) + 3;
        wait_for("handovers between releases", || {
            (count() >= wanted).then_some(())
        });
    }

    /// Writes `value`, or deletes the key if `value` is 0. Returns the entry for the history.
    async fn write(
        &self,
        worker: &mut Worker,
        key: &str,
        value: u64,
        expected: Option<&Option<Found>>,
    ) -> Option<Value> {
        let text = (value != 0).then(|| format!("{value:0200}"));
        let condition = (expected.filter(|_| self.sends_conditions))
            .map(|found| found.map_or(Condition::Absent, |(_, offset)| Condition::Offset(offset)));
        let result = worker.write(key, text.as_deref(), condition).await?;
        let ended = if result == "unknown" {
            i64::MAX
        } else {
            self.now()
        };
        let expected = expected.map(id_of);
        Some(json!({ "result": result, "value": value, "expected": expected, "ended": ended }))
    }

    /// Returns whether the clients of HTTP have got each of `results`.
    fn has_http_results(&self, results: &[&str]) -> bool {
        let calls = self.calls.lock().expect("no panic");
        let of_http = || calls.iter().filter(|call| call["is_http"] == true);
        results
            .iter()
            .all(|result| of_http().any(|call| call["result"] == *result))
    }

    fn count(&self, result: &str) -> usize {
        let calls = self.calls.lock().expect("no panic");
        calls.iter().filter(|call| call["result"] == result).count()
    }

    fn wait_for_writes(&self) {
        let wanted = self.count("stored") + 80;
        wait_for("more writes", || {
            (self.count("stored") >= wanted).then_some(())
        });
    }

    async fn verdict(&self, clients: JoinSet<()>) -> String {
        self.is_over.store(true, Ordering::Relaxed);
        clients.join_all().await;
        println!(
            "{:?}",
            ["read", "stored", "refused", "unknown", "locked", "owned"]
                .map(|result| (result, self.count(result)))
        );
        let calls = json!(*self.calls.lock().expect("no panic")).to_string();
        run(
            Toolchain::Porcupine.prepare().command("porcupine"),
            &calls,
            s(180),
        )
        .expect_success()
    }
}

fn id_of(found: &Option<Found>) -> u64 {
    found.map_or(0, |(id, _)| id)
}

fn run_client(voters: &Voters, arguments: &[&str]) {
    wait_for(&format!("{arguments:?}"), || {
        run(voters.client(arguments), "", WAIT_TIMEOUT)
            .status
            .success()
            .then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn history_is_linearizable_under_faults_voter_changes_and_compaction() -> TestResult {
    let voters = fault_voters(3)
        .observers(1)
        .http()
        .network(Network::default())
        .setting("internal.metadata.log.segment.bytes=65536")
        .setting("metadata.log.max.record.bytes.between.snapshots=65536");
    let mut voters = voters.start()?;
    let policy = "quorum policy --set cleanup.policy=compact --set delete.retention.ms=0";
    run_client(&voters, &Vec::from_iter(policy.split(' ')));
    let (history, mut clients) = History::begin(&voters, true).await?;
    history.add_http_clients(&voters, &mut clients);
    let rounds = std::env::var("ROUNDS").map_or(Ok(2), |rounds| rounds.parse())?;
    for step in 0..5 * rounds {
        history.wait_for_writes();
        let old = voters.leader()?;
        let id = old.leader_id;
        match step % 5 {
            0 => kill_while_alone(&mut voters, id, Duration::from_millis(50))?,
            1 => voters.pause(id)?,
            2 => voters.network().cut_off(id, voters.others(id)),
            // The other voters elect a new leader while the old leader's lease is still valid.
            3 => {
                voters.network().close(id);
                wait_for("another leader", || {
                    voters.network().break_connections(id);
                    voters
                        .try_leader()
                        .filter(|new| new.leader_epoch > old.leader_epoch)
                });
            }
            _ => {
                let target = ["2,3,4", "1,2,3"][step / 5 % 2];
                run_client(
                    &voters,
                    &["quorum", "reassign", "--voters", target, "--wait"],
                );
                continue;
            }
        }
        voters.leader_after(old.leader_epoch)?;
        history.wait_for_writes();
        match step % 5 {
            0 => voters.start(id)?,
            1 => voters.resume(id)?,
            2 => voters.network().heal(),
            _ => voters.network().open(id),
        }
        voters.wait_until_caught_up(id)?;
    }
    wait_for("enough refusals, reads and locks", || {
        (history.count("refused") > 100
            && history.count("read") > 100
            && history.count("locked") > 10
            && history.has_http_results(&["read", "stored", "refused", "locked", "owned"]))
        .then_some(())
    });
    history.wait_for_mixed_handovers();
    assert_eq!(history.verdict(clients).await, "Ok");
    voters.wait_for_log(2, &["made a snapshot"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn history_is_not_linearizable_if_conditions_are_ignored() -> TestResult {
    let voter = voter().start()?;
    let (history, clients) = History::begin(&voter, false).await?;
    history.wait_for_writes();
    assert_eq!(history.verdict(clients).await, "Illegal");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn history_is_linearizable_through_an_upgrade_from_the_last_release() -> TestResult {
    let mut voters = last_release_voters(3).start()?;
    let (history, clients) = History::begin(&voters, true).await?;
    history.wait_for_mixed_handovers();
    for id in 1..=3 {
        switch(&mut voters, id, QUORATE.as_ref())?;
        history.wait_for_writes();
    }
    assert_eq!(history.verdict(clients).await, "Ok");
    Ok(())
}
