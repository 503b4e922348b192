//! Golden-file tests of the Raft core.
//!
//! Each file in `testdata` is a script of commands for an in-memory quorum. The indented lines
//! below a command are its expected trace, with one line per message or state change. To regenerate
//! the traces, run this command and review the diff:
//!
//! ```text
//! REWRITE=1 cargo test -p quorate-raft --test quick scenarios::
//! ```
//!
//! All identity guards are active, as on a node. The trace omits discovery probes, and the
//! responses to them that name no leader.
//!
//! In the commands below, replicas are named by id, and brackets mark optional arguments.
//!
//! # Setup and lifecycle
//!
//! - `voters 1,2,3` creates the cluster.
//! - `replica 2 log 1,1,2 epoch 3 leader 1 voted 2 bootstrap
//!   vip,node3` adds a stopped replica. `log` lists the epoch of each record. Only the id is
//!   required.
//! - `prefer 3` gives 3 the highest leader priority. Use it before adding or starting replicas.
//! - `start 1,2`, `start all` and `restart 1` start replicas.
//! - `shutdown 1` begins a graceful shutdown, and `crash 1` stops 1 at once. `kill 1` is a crash
//!   that also breaks all connections to 1.
//!
//! # Time and elections
//!
//! Each replica has its own clock.
//!
//! - `advance 150 [1,2]` advances the clocks by 150 ms.
//! - `timeout 1` fires the timers of 1 until its role or epoch changes.
//! - `run [1,2]` delivers messages and completes writes until the replicas are idle.
//! - `live 5000 [1,2]` alternates `advance` and `run` for 5000 ms.
//! - `elect 1` alternates `run` and `timeout 1` until 1 is the leader.
//! - `stand 1` grants 1 the pre-votes that make it a candidate, then drops all messages.
//!
//! # Network
//!
//! - `deliver 1->2` and `drop 1->2` deliver or drop all in-flight messages from 1 to 2. `drop 1`
//!   drops all messages from 1.
//! - `fail 1->2`, `refuse 1->2` and `outdate 1->2` fail the in-flight requests from 1 to 2 with a
//!   disconnect, a refused connection or an unsupported version, respectively.
//! - `break 1->2` disconnects the requests from 1 that 2 has received but not responded to.
//! - `cut 3` isolates 3, and `heal 3` reconnects it.
//! - `send 2->1 Vote epoch 3 last 5@1` immediately delivers a synthetic request. The sender need
//!   not exist. See `common/messages.rs` for the message syntax.
//! - `answer 2->1 Vote granted epoch 3` removes the oldest request of that type from 1 to 2 from
//!   the network, and delivers the given response.
//! - `alias vip 3` adds a host name for 3. `move 2 elsewhere` moves 2 from `node2` to another host.
//! - `configure 3` gives 3 the voters' current addresses, effective at its next start.
//!
//! # Log and disk
//!
//! - `append 1 [count]` appends client records.
//! - `persist 1` completes all election state writes, and `flush 1` all log and snapshot writes.
//!   `flush-one 1` completes only one log or snapshot write.
//! - `fill-disk 1` reports a full disk, and `make-room 1` reports free space again.
//! - `damage 1` reports the first record as unreadable, and `break-disk 1` reports a disk failure.
//! - `slow 1 30 4` appends four records at leader 1, which flushes each 30 ms after its followers.
//! - `stall 1 500` appends a record at leader 1, and runs for 500 ms without flushing it there.
//! - `snapshot 1` takes a snapshot of the committed records.
//! - `trim 1 5` advances the log start to offset 5, or as far as the newest snapshot allows.
//! - `look 1` makes 1 download its leader's newest snapshot, if the leader has trimmed its log.
//!
//! # Output
//!
//! - `state [1,2]` prints the replicas' states, and `log 1` a summary of one log.
//! - `due 1` prints the time until the next deadline of 1, apart from that of discovery.
//! - `quietly` before any command suppresses its trace.

use crate::common::messages::{answers, parse_request, parse_response};
use crate::common::{Cluster, Message, Payload, endpoint_of, option};
use quorate_raft::*;
use std::path::Path;

const TIMEOUTS_MAX: u32 = 20;
const TICKS_MAX: u32 = 200;

#[test]
fn scenario_files_produce_their_expected_output() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata");
    let mut paths: Vec<_> = std::fs::read_dir(&directory)
        .expect("testdata is there")
        .map(|entry| entry.expect("an entry").path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "txt"))
        .collect();
    paths.sort();
    assert!(paths.len() >= 12, "scenarios are missing");
    let rewrite = std::env::var_os("REWRITE").is_some();
    let mut differing = Vec::new();
    let mut broken = Vec::new();
    for path in paths {
        let recorded = std::fs::read_to_string(&path).expect("a scenario");
        let Ok(played) = std::panic::catch_unwind(|| play(&recorded)) else {
            broken.push(path);
            continue;
        };
        if played != recorded && rewrite {
            std::fs::write(&path, &played).expect("testdata can be written");
        } else if played != recorded {
            let line = played
                .lines()
                .zip(recorded.lines())
                .position(|(a, b)| a != b);
            differing.push((path, line.map(|line| line + 1), played));
        }
    }
    for (path, line, played) in &differing {
        println!(
            "{} differs from line {line:?} on; now it is:\n{played}",
            path.display()
        );
    }
    assert!(broken.is_empty(), "a command has failed in {broken:?}");
    assert!(
        differing.is_empty(),
        "run with REWRITE=1 and review the difference"
    );
}

/// The clock increment of the `live` and `stall` commands.
const STEP_MS: u64 = 100;

/// Executes the scenario in `text`, and returns it with the recorded trace replaced by the actual
/// one.
fn play(text: &str) -> String {
    let mut played = Transcript(String::new());
    let mut cluster = Cluster::new(&[], 0);
    for line in text.lines() {
        if line.starts_with("  ") {
            continue;
        }
        played.line("", line);
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let mut words: Vec<&str> = line.split_whitespace().collect();
        let is_quiet = words[0] == "quietly";
        if is_quiet {
            words.remove(0);
        }
        command(&mut cluster, &words);
        if is_quiet {
            cluster.trace.clear();
        }
        for happened in cluster.trace.drain(..) {
            played.line("  ", &happened);
        }
    }
    std::mem::take(&mut played.0)
}

/// The scenario's output so far, which is printed on drop if a command panics.
struct Transcript(String);

impl Transcript {
    fn line(&mut self, indent: &str, text: &str) {
        self.0.extend([indent, text, "\n"]);
    }
}

impl Drop for Transcript {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.0);
        }
    }
}

fn ids(word: &str) -> Vec<NodeId> {
    let parse = |id: &str| id.parse().unwrap_or_else(|_| panic!("no replica {id}"));
    word.split(',').map(parse).collect()
}

fn ids_or_all(cluster: &Cluster, word: Option<&&str>) -> Vec<NodeId> {
    match word {
        Some(word) if *word != "all" => ids(word),
        _ => cluster.nodes.keys().copied().collect(),
    }
}

fn command(cluster: &mut Cluster, words: &[&str]) {
    let argument = words.get(1);
    match words[0] {
        "voters" => *cluster = Cluster::new(&ids(words[1]), 1),
        "replica" => add_replica(cluster, &words[1..]),
        "start" if words[1] == "all" => start(cluster, &cluster.voters.clone()),
        "start" => start(cluster, &ids(words[1])),
        "timeout" => each(cluster, argument, wait_for_change),
        "advance" => {
            let ms = words[1].parse().expect("milliseconds");
            for id in ids_or_all(cluster, words.get(2)) {
                cluster.advance(id, ms);
            }
        }
        "run" => cluster.run(&ids_or_all(cluster, argument)),
        "elect" => elect(cluster, ids(words[1])[0]),
        "stand" => stand(cluster, ids(words[1])[0]),
        "drop" if !words[1].contains("->") => {
            let from = ids(words[1]);
            cluster.network.retain(|m| !from.contains(&m.from));
        }
        "live" => {
            let ms: u64 = words[1].parse().expect("milliseconds");
            live(cluster, ms, &ids_or_all(cluster, words.get(2)));
        }
        "slow" => {
            let ms = words[2].parse();
            let count = words[3].parse();
            let ms = ms.expect("milliseconds");
            let count = count.expect("a count");
            append_slowly(cluster, ids(words[1])[0], ms, count);
        }
        "stall" => {
            let ms: u64 = words[2].parse().expect("milliseconds");
            append_to_stalled(cluster, ids(words[1])[0], ms);
        }
        "prefer" => cluster.preferred = Some(ids(words[1])[0]),
        "deliver" | "drop" | "fail" | "refuse" | "outdate" => {
            move_messages(cluster, words[0], words[1]);
        }
        "break" => {
            let (from, to) = parse_link(words[1]);
            cluster.break_connections(Some(from), to);
        }
        "kill" => each(cluster, argument, |cluster, id| {
            cluster.break_connections(None, id);
            cluster.crash(id, 0, 0);
        }),
        "send" => send(cluster, words[1], &words[2..]),
        "answer" => answer(cluster, words[1], &words[2..]),
        "alias" => {
            let host = words[1].to_owned();
            cluster.aliases.insert(host, ids(words[2])[0]);
        }
        "move" => {
            let id = ids(words[1])[0];
            cluster.moved.insert(id, words[2].to_owned());
        }
        "configure" => each(cluster, argument, Cluster::configure),
        "due" => each(cluster, argument, |cluster, id| {
            let due = cluster.raft(id).next_protocol_deadline();
            let in_ms = due.map(|due| due.ms_since(cluster.nodes[&id].now));
            let line = format!("{id} is due in {} ms", option(in_ms));
            cluster.trace.push(line);
        }),
        "cut" => cluster.cut_off.extend(ids(words[1])),
        "heal" => cluster.cut_off.retain(|id| !ids(words[1]).contains(id)),
        "persist" => each(
            cluster,
            argument,
            |cluster, id| while cluster.persist(id) {},
        ),
        "flush" => each(cluster, argument, |cluster, id| while cluster.flush(id) {}),
        "flush-one" => each(cluster, argument, |cluster, id| {
            assert!(cluster.flush(id), "nothing to flush");
        }),
        "append" => {
            for _ in 0..words
                .get(2)
                .map_or(1, |count| count.parse().expect("a count"))
            {
                cluster.append(ids(words[1])[0]);
            }
        }
        "crash" => each(cluster, argument, |cluster, id| cluster.crash(id, 0, 0)),
        "restart" => start(cluster, &ids(words[1])),
        "shutdown" => each(cluster, argument, |cluster, id| {
            cluster.step(id, &[], |raft, now, out| raft.shutdown(now, out));
        }),
        "break-disk" => each(cluster, argument, |cluster, id| {
            cluster.step(id, &[], |raft, now, out| raft.on_storage_failed(now, out));
        }),
        "fill-disk" | "make-room" => each(cluster, argument, |cluster, id| {
            let has_room = words[0] == "make-room";
            cluster.step(id, &[], |raft, now, out| {
                raft.on_disk_room(now, has_room, out)
            });
        }),
        "damage" => each(cluster, argument, |cluster, id| {
            cluster.step(id, &[], |raft, now, out| {
                raft.on_log_damaged(now, crate::common::messages::DAMAGED, out);
            });
        }),
        "snapshot" => each(cluster, argument, |cluster, id| {
            assert!(cluster.make_snapshot(id), "nothing new is committed");
        }),
        "trim" => {
            let start = words[2].parse().expect("an offset");
            cluster.trim(ids(words[1])[0], Offset(start));
        }
        "look" => each(cluster, argument, |cluster, id| {
            cluster.step(id, &[], |raft, _, _| raft.look_for_snapshot());
        }),
        "state" => {
            for id in ids_or_all(cluster, argument) {
                let line = cluster.state_of(id);
                cluster.trace.push(line);
            }
        }
        "log" => each(cluster, argument, print_log),
        other => panic!("unknown command {other}"),
    }
}

fn each(cluster: &mut Cluster, argument: Option<&&str>, act: impl Fn(&mut Cluster, NodeId)) {
    for id in ids_or_all(cluster, argument) {
        act(cluster, id);
    }
}

fn add_replica(cluster: &mut Cluster, words: &[&str]) {
    let mut epochs = Vec::new();
    let mut election = ElectionState::default();
    let mut bootstrap = Vec::new();
    for pair in words[1..].chunks(2) {
        let number = || pair[1].parse().expect("a number");
        match pair[0] {
            "log" => epochs = ids(pair[1]),
            "epoch" => election.epoch = Epoch(number()),
            "leader" => election.leader_id = Some(number()),
            "voted" => election.voted = Some(ReplicaKey::of(number())),
            "bootstrap" => {
                let endpoints = pair[1].split(',').map(endpoint_of);
                let peer = |(number, endpoint): (NodeId, Endpoint)| Peer {
                    id: -number,
                    endpoint,
                };
                bootstrap = (2..).zip(endpoints).map(peer).collect();
            }
            other => panic!("unknown property {other}"),
        }
    }
    let id = ids(words[0])[0];
    cluster.add(id, &epochs, election);
    cluster.nodes.get_mut(&id).expect("added").config.bootstrap = bootstrap;
}

fn start(cluster: &mut Cluster, ids: &[NodeId]) {
    for id in ids {
        if !cluster.nodes.contains_key(id) {
            cluster.add(*id, &[], ElectionState::default());
        }
        cluster.start(*id);
    }
}

fn wait_for_change(cluster: &mut Cluster, id: NodeId) {
    let state = |cluster: &Cluster| (cluster.raft(id).role(), cluster.raft(id).epoch());
    let before = state(cluster);
    for _ in 0..TICKS_MAX {
        cluster.timeout(id);
        if state(cluster) != before {
            return;
        }
    }
    panic!("{id} stays {before:?}");
}

fn elect(cluster: &mut Cluster, id: NodeId) {
    let all = ids_or_all(cluster, None);
    for _ in 0..TIMEOUTS_MAX {
        cluster.run(&all);
        if cluster.raft(id).role() == Role::Leader {
            return;
        }
        wait_for_change(cluster, id);
    }
    panic!("{id} is not elected");
}

fn stand(cluster: &mut Cluster, id: NodeId) {
    while cluster.persist(id) {}
    while cluster.raft(id).role() != Role::Prospective {
        wait_for_change(cluster, id);
    }
    for voter in cluster.voters.clone() {
        if voter != id && cluster.raft(id).role() == Role::Prospective {
            let epoch = cluster.raft(id).epoch().to_string();
            let way = format!("{voter}->{id}");
            answer(cluster, &way, &["Vote", "granted", "epoch", &epoch]);
        }
    }
    cluster.network.clear();
}

/// Appends `count` records, each of which `leader` flushes `ms` later than its followers.
fn append_slowly(cluster: &mut Cluster, leader: NodeId, ms: u64, count: u32) {
    let all = ids_or_all(cluster, None);
    for _ in 0..count {
        cluster.append(leader);
        run_without_disk_of(cluster, leader);
        all.iter().for_each(|id| cluster.advance(*id, ms));
        while cluster.flush(leader) {}
        cluster.run(&all);
    }
}

/// Appends a record, then runs the cluster for `ms` without completing any disk write of `leader`.
fn append_to_stalled(cluster: &mut Cluster, leader: NodeId, ms: u64) {
    cluster.append(leader);
    let all = ids_or_all(cluster, None);
    for _ in 0..ms / STEP_MS {
        run_without_disk_of(cluster, leader);
        all.iter().for_each(|id| cluster.advance(*id, STEP_MS));
    }
}

fn run_without_disk_of(cluster: &mut Cluster, leader: NodeId) {
    let all = ids_or_all(cluster, None);
    loop {
        let mut others = all.iter().filter(|id| **id != leader);
        let is_busy = others.any(|id| cluster.flush(*id) || cluster.persist(*id));
        if !is_busy && cluster.network.is_empty() {
            return;
        }
        if !is_busy {
            cluster.deliver(0);
        }
    }
}

fn live(cluster: &mut Cluster, ms: u64, among: &[NodeId]) {
    for _ in 0..ms / STEP_MS {
        among.iter().for_each(|id| cluster.advance(*id, STEP_MS));
        cluster.run(among);
    }
}

fn parse_link(text: &str) -> (NodeId, NodeId) {
    let (from, to) = text.split_once("->").expect("a way such as 1->2");
    (ids(from)[0], ids(to)[0])
}

fn send(cluster: &mut Cluster, text: &str, request: &[&str]) {
    let (from, to) = parse_link(text);
    cluster.hand(from, to, parse_request(from, request));
}

fn answer(cluster: &mut Cluster, text: &str, answer: &[&str]) {
    let (from, to) = parse_link(text);
    let (response, records) = parse_response(answer);
    let is_asked = |message: &Message| {
        let is_way =
            message.from == to && message.to == from && !is_probe_peer_id(message.known_as);
        matches!(&message.payload, Payload::Request(request) if answers(request, &response))
            && is_way
    };
    let index = cluster.network.iter().position(is_asked);
    let asked = cluster.network.remove(index.expect("a request to answer"));
    cluster.network.push_back(Message {
        from,
        to,
        payload: Payload::Response(response, records),
        sender: None,
        ..asked.expect("it is there")
    });
    cluster.deliver(cluster.network.len() - 1);
}

fn move_messages(cluster: &mut Cluster, what: &str, text: &str) {
    let (from, to) = parse_link(text);
    let is_request = |m: &Message| matches!(m.payload, Payload::Request(_));
    let is_meant = |m: &Message| matches!(what, "deliver" | "drop") || is_request(m);
    let on_way = |m: &Message| m.from == from && m.to == to && is_meant(m);
    let count = cluster.network.iter().filter(|m| on_way(m)).count();
    assert!(count > 0, "nothing is on its way from {from} to {to}");
    for _ in 0..count {
        let index = cluster.network.iter().position(on_way).expect("counted");
        match what {
            "deliver" => cluster.deliver(index),
            "drop" => drop(cluster.network.remove(index)),
            _ => {
                let message = cluster.network.remove(index).expect("counted");
                let failure = match what {
                    "refuse" => RequestFailure::Refused,
                    "outdate" => RequestFailure::UnsupportedVersion,
                    _ => RequestFailure::Disconnected,
                };
                cluster.step(from, &[], |raft, now, out| {
                    raft.on_request_failed(now, message.known_as, message.id, failure, out);
                });
            }
        }
    }
}

fn print_log(cluster: &mut Cluster, id: NodeId) {
    let raft = cluster.raft(id);
    let epochs = raft.epochs().iter();
    let epochs: Vec<String> = epochs
        .map(|entry| format!("{}@{}", entry.start_offset, entry.epoch))
        .collect();
    let line = format!(
        "{id} log {}..{} flushed {} high watermark {}, epochs from {}",
        raft.log_start_offset(),
        raft.log_end_offset(),
        raft.flushed_offset(),
        option(raft.high_watermark()),
        epochs.join(" ")
    );
    cluster.trace.push(line);
}
