//! Connections that mean harm, or nothing: idle ones, slow ones, ones that vanish, ones that do not
//! read. Others are served as before, memory and descriptors stay bounded. All of it is tried on a
//! plain listener, then on an encrypted one.
//!
//! "As before" is measured in one run, in turns: while strangers do their worst, and while as many
//! well-meant clients do the same amount of honest work, since on a small machine any work at all
//! costs the others time. Compared are the 99th percentiles of the best round of each kind: what
//! else runs on the machine spoils rounds at random, what strangers can do spoils them all. Rounds
//! are added, up to a bound, as long as the comparison fails. It counts only with `LATENCY=1`.
//! Each run checks that all appends beside the strangers succeed.

#![allow(clippy::disallowed_methods)] // deadlines of the harness
#![allow(unsafe_code)] // a limit of open files, set between fork and exec

use crate::common;

use common::stranger::{Stranger, at_pace, descriptors, frame, processor_time, resident_bytes};
use common::{
    Background, Door, PROBE_VALUE, Probe, RawClient, Secured, TOPIC, TestResult, batch, pause, s,
    scrape, voters, wait_for,
};
use quorate_testbed::{Voters, VotersBuilder};
use rustix::process::{Resource, Rlimit, setrlimit};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// How much longer than beside honest clients the slowest of a hundred requests may take.
const RATIO_MAX: u32 = 3; // halves: 1.5 times
/// Differences below this are the machine's.
const NOISE: Duration = Duration::from_millis(5);

const ROUNDS_MIN: usize = 3;
const ROUNDS_MAX: usize = 25;
const ROUND: Duration = Duration::from_millis(600);

/// A voter, and the listener where strangers come in. Others use a plain one.
enum Host {
    Plain(Voters),
    Encrypted(Secured),
}

impl Host {
    fn voter(&self) -> &Voters {
        match self {
            Self::Plain(voter) => voter,
            Self::Encrypted(secured) => &secured.voters,
        }
    }

    fn door(&self) -> TestResult<Door> {
        match self {
            Self::Plain(voter) => Ok(Door::from(&voter.address(1))),
            Self::Encrypted(secured) => secured.door(),
        }
    }
}

/// Tries a voter with a plain listener, then one with an encrypted listener.
fn at_each(
    build: impl Fn() -> VotersBuilder,
    test: impl Fn(&Host, &Door) -> TestResult,
) -> TestResult {
    let plain = Host::Plain(build().start()?);
    test(&plain, &plain.door()?)?;
    drop(plain);
    let encrypted = Host::Encrypted(Secured::of(build())?);
    test(&encrypted, &encrypted.door()?)
}

/// A sample of a node's metrics of connections, over all listeners.
fn connections(voter: &Voters, name: &str) -> f64 {
    let samples = scrape(&voter.admin_address(1));
    let name = format!("quorate_connections_{name}");
    let samples = samples.iter().filter(|(key, _)| key.starts_with(&name));
    samples.map(|(_, value)| value).sum()
}

fn pid(voter: &Voters) -> u32 {
    voter.process(1).expect("it runs")
}

fn resident(voter: &Voters) -> u64 {
    resident_bytes(pid(voter))
}

/// Compares what a well-meant client feels of `hostile` and of `friendly`, in turns.
fn compare(address: &str, what: &str, mut friendly: impl FnMut(), mut hostile: impl FnMut()) {
    let probe = Probe::start(address);
    let (mut friends, mut strangers) = (Duration::MAX, Duration::MAX);
    let mut rounds = 0;
    let is_fair = |friends: Duration, strangers: Duration| {
        !common::checks_latency() || strangers <= (friends * RATIO_MAX / 2).max(friends + NOISE)
    };
    while rounds < ROUNDS_MIN || (rounds < ROUNDS_MAX && !is_fair(friends, strangers)) {
        friends = friends.min(probe.p99_during(&mut friendly));
        strangers = strangers.min(probe.p99_during(&mut hostile));
        rounds += 1;
    }
    let worst = probe.finish();
    let told = format!(
        "{what}: p99 {strangers:?}, beside honest clients {friends:?} (best of {rounds}), \
         worst {worst:?}"
    );
    println!("{told}");
    assert!(is_fair(friends, strangers), "{told}");
}

fn wait_until_all_are_closed(host: &Host) {
    wait_for("the node closes all connections", s(20), || {
        (connections(host.voter(), "open") == 0.0).then_some(())
    });
}

/// ApiVersions 0, the shortest question there is.
fn question() -> Vec<u8> {
    frame(18, 0, &[])
}

fn ask_and_leave(door: &Door) {
    let mut client = Stranger::connect(door);
    client.send(&question());
    client.receive().expect("an answer");
}

#[test]
fn clients_that_vanish_cost_others_no_more_than_clients_that_ask() -> TestResult {
    at_each(|| voters(1).alone(), vanish)
}

fn vanish(host: &Host, door: &Door) -> TestResult {
    compare(
        &host.voter().address(1),
        "connect and vanish",
        || at_pace(ROUND, 400, || ask_and_leave(door)),
        || {
            let mut number = 0;
            at_pace(ROUND, 400, || {
                let mut stranger = Stranger::connect(door);
                number += 1;
                match number % 4 {
                    0 => {}
                    1 => stranger.send(&question()[..9]),
                    2 => stranger.send(&question()),
                    _ => stranger.half_close(),
                }
            });
        },
    );
    wait_until_all_are_closed(host);
    Ok(())
}

#[test]
fn damaged_requests_cost_others_no_more_than_good_ones() -> TestResult {
    at_each(|| voters(1).alone(), send_damaged)
}

fn send_damaged(host: &Host, door: &Door) -> TestResult {
    let mut chance = common::stranger::Chance(3);
    compare(
        &host.voter().address(1),
        "damaged requests",
        || at_pace(ROUND, 400, || ask_and_leave(door)),
        || {
            at_pace(ROUND, 400, || {
                let mut bytes = frame(3, 12, &[2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
                chance.damage(&mut bytes);
                let mut stranger = Stranger::connect(door);
                stranger.send(&bytes);
                stranger.half_close();
                stranger.is_ended();
            });
        },
    );
    wait_until_all_are_closed(host);
    Ok(())
}

#[test]
fn two_thousand_idle_connections_cost_little() -> TestResult {
    let build = || voters(1).alone().setting("quorate.connections.max=3000\n");
    at_each(build, be_idle)
}

fn be_idle(host: &Host, door: &Door) -> TestResult {
    const IDLE: usize = 2_000;
    /// Per connection: 4 KiB to receive into, and what the node knows of it.
    const BYTES_EACH: u64 = 12 * 1024;
    /// The state of its encryption.
    const BYTES_ENCRYPTED: u64 = 12 * 1024;
    raise_own_limit();
    let voter = host.voter();
    let bytes_each = match host {
        Host::Plain(_) => BYTES_EACH,
        Host::Encrypted(_) => BYTES_EACH + BYTES_ENCRYPTED,
    };
    let before = resident(voter);
    let open = || {
        (0..IDLE)
            .map(|_| Stranger::connect(door))
            .collect::<Vec<_>>()
    };
    let mut idle = open();
    wait_for("all are accepted", s(10), || {
        (descriptors(pid(voter)) >= IDLE).then_some(())
    });
    let grown = resident(voter).saturating_sub(before);
    println!("{IDLE} idle connections take {grown} bytes");
    assert!(
        grown < IDLE as u64 * bytes_each,
        "{grown} bytes for {IDLE} idle connections"
    );
    // With a request each they have had their buffers, and keep little.
    for client in &mut idle {
        client.send(&question());
    }
    for client in &mut idle {
        client.receive().expect("an answer");
    }
    let grown = resident(voter).saturating_sub(before);
    println!("after a request each {grown} bytes");
    assert!(
        grown < 4 * IDLE as u64 * bytes_each,
        "{grown} bytes after a request each"
    );
    drop(idle);
    if let Host::Encrypted(_) = host {
        // 2,000 handshakes are work, not idleness.
        return Ok(());
    }

    let kept = std::cell::RefCell::new(Vec::new());
    let wait = || at_pace(ROUND, 200, || ());
    compare(
        &voter.address(1),
        "2,000 idle connections",
        || {
            kept.borrow_mut().clear();
            wait();
        },
        || {
            *kept.borrow_mut() = open();
            wait();
        },
    );
    Ok(())
}

#[test]
fn clients_that_send_a_byte_a_second_do_not_slow_down_others() -> TestResult {
    at_each(|| voters(1).alone(), send_slowly)
}

fn send_slowly(host: &Host, door: &Door) -> TestResult {
    let slow: Vec<Stranger> = (0..300).map(|_| Stranger::connect(door)).collect();
    let slow = std::cell::RefCell::new(slow);
    let bytes = frame(0, 3, &[0; 1000]);
    let sent = std::cell::Cell::new(0);
    compare(
        &host.voter().address(1),
        "a byte a second from 300 clients",
        || at_pace(ROUND, 200, || ()),
        || {
            let at = sent.replace(sent.get() + 1);
            for stranger in slow.borrow_mut().iter_mut() {
                stranger.send(&bytes[at..=at]);
            }
            at_pace(ROUND, 200, || ());
        },
    );
    // On a slow machine this takes longer than a request may take to arrive.
    let voter = host.voter();
    let kept = connections(voter, "open") + connections(voter, "late_closed_total");
    assert!(kept >= 300.0, "{kept} were open or too slow");
    Ok(())
}

/// The idle time bounds the time of a request as well, so that nobody waits for 30 s here. A client
/// that sends bytes all the time is never idle.
#[test]
fn a_request_that_comes_byte_by_byte_is_ended() -> TestResult {
    let build = || voters(1).setting("quorate.connection.idle.ms=2000\n");
    at_each(build, send_byte_by_byte)
}

fn send_byte_by_byte(host: &Host, door: &Door) -> TestResult {
    let mut slow = Stranger::connect(door);
    let bytes = frame(0, 3, &[0; 100_000]);
    let mut bytes = bytes.iter();
    wait_for("the end of a connection that is too slow", s(60), || {
        slow.send(&[*bytes.next().expect("a byte")]);
        (connections(host.voter(), "late_closed_total") > 0.0).then_some(())
    });
    assert!(slow.is_ended());
    Ok(())
}

/// Fetch 4 from the log's start, a megabyte at most.
fn fetch_all() -> Vec<u8> {
    fetch(0, 0)
}

fn fetch(offset: i64, wait_ms: i32) -> Vec<u8> {
    let mut body = vec![0xff; 4];
    for number in [wait_ms, 1, 1 << 20] {
        body.extend_from_slice(&i32::to_be_bytes(number));
    }
    body.push(0);
    body.extend_from_slice(&[0, 0, 0, 1, 0, TOPIC.len() as u8]);
    body.extend_from_slice(TOPIC.as_bytes());
    body.extend_from_slice(&[0, 0, 0, 1, 0, 0, 0, 0]);
    body.extend_from_slice(&offset.to_be_bytes());
    body.extend_from_slice(&(1_i32 << 20).to_be_bytes());
    frame(1, 4, &body)
}

/// Metadata 1 for so many topics that are not there: 13 bytes of response for each.
fn metadata(topics: usize) -> Vec<u8> {
    let mut body = (topics as i32).to_be_bytes().to_vec();
    body.extend(b"\0\x04none".repeat(topics));
    frame(3, 1, &body)
}

/// Answers are given in order, so those behind a Fetch that waits for records stay in memory.
#[test]
fn answers_that_lie_behind_a_waiting_fetch_keep_nobody_waiting() -> TestResult {
    (0..=1).try_for_each(|loops| {
        let settings = format!("quorate.answers.max.bytes=1048576\nquorate.client.loops={loops}\n");
        at_each(
            || voters(1).setting(settings.as_str()),
            ask_behind_waiting_fetches,
        )
    })
}

fn ask_behind_waiting_fetches(host: &Host, door: &Door) -> TestResult {
    const STRANGERS: usize = 20;
    let voter = host.voter();
    let mut client = RawClient::connect(&voter.address(1)).expect("a connection");
    let produced = client.produce(&batch(PROBE_VALUE)).expect("an answer");
    let strangers: Vec<Stranger> = (0..STRANGERS)
        .map(|_| {
            let mut stranger = Stranger::connect(door);
            stranger.send(&fetch(produced.offset + 1, 30_000));
            stranger.send(&metadata(9_000).repeat(3));
            stranger
        })
        .collect();
    std::thread::sleep(Duration::from_millis(200));
    let start = Instant::now();
    let produced = client.produce(&batch(PROBE_VALUE)).expect("an answer");
    assert_eq!(produced.error, 0);
    println!("an append beside them took {:?}", start.elapsed());
    assert_eq!(connections(voter, "broken"), 0.0);
    drop(strangers);
    Ok(())
}

/// 200 consumers ask for all of the log a hundred times each and never read: 20 GB of answers.
#[test]
fn consumers_that_do_not_read_are_bounded_and_closed_and_others_are_served() -> TestResult {
    let settings =
        format!("quorate.answers.max.bytes={RESPONSES_MAX}\nquorate.connection.idle.ms=3000\n");
    at_each(|| voters(1).setting(settings.as_str()), read_nothing)
}

const RESPONSES_MAX: u64 = 16 << 20;

fn read_nothing(host: &Host, door: &Door) -> TestResult {
    const DEAF: usize = 200;
    /// Receive buffers, the tail of the log, and what the allocator keeps.
    const BESIDES: u64 = 40 << 20;
    let voter = host.voter();
    let address = voter.address(1);
    for _ in 0..40 {
        let produced = RawClient::connect(&address)?.produce(&batch(&vec![b'x'; 100_000]))?;
        assert_eq!(produced.error, 0);
    }
    let before = resident(voter);
    let base = descriptors(pid(voter));
    let requests = fetch_all().repeat(100);
    let mut deaf: Vec<Stranger> = (0..DEAF).map(|_| Stranger::connect(door)).collect();
    let worst = Background::start(move |stop| {
        let mut client = RawClient::connect(&address).expect("a connection");
        let mut worst = Duration::ZERO;
        while !stop.load(Ordering::Acquire) {
            let start = Instant::now();
            assert_eq!(
                client
                    .produce(&batch(PROBE_VALUE))
                    .expect("an answer")
                    .error,
                0
            );
            assert_eq!(client.fetch(0, 0).expect("an answer").error, 0);
            worst = worst.max(start.elapsed());
            pause(Duration::from_millis(5));
        }
        worst
    });
    for stranger in &mut deaf {
        stranger.send(&requests);
    }
    let start = Instant::now();
    let mut most = 0;
    while start.elapsed() < s(2) {
        most = most.max(resident(voter).saturating_sub(before));
        pause(Duration::from_millis(10));
    }
    println!("{DEAF} consumers that do not read: {most} bytes more");
    let bound = RESPONSES_MAX * 3 / 2 + BESIDES;
    assert!(
        most < bound,
        "{most} bytes for answers that nobody reads, {bound} are allowed"
    );
    wait_for("those that do not read are closed", s(20), || {
        (descriptors(pid(voter)) <= base + 5).then_some(())
    });
    worst.stop();
    let worst = worst.join();
    println!("the slowest append and read beside them took {worst:?}");
    assert!(worst < s(4), "a client that reads waited {worst:?}");
    Ok(())
}

/// Produce 3 with acks=all.
fn large_produce(bytes: usize) -> Vec<u8> {
    let batch = batch(&vec![b'x'; bytes]);
    let mut body = vec![0xff; 4];
    body.extend_from_slice(&5_000_i32.to_be_bytes());
    body.extend_from_slice(&[0, 0, 0, 1, 0, TOPIC.len() as u8]);
    body.extend_from_slice(TOPIC.as_bytes());
    body.extend_from_slice(&[0, 0, 0, 1, 0, 0, 0, 0]);
    body.extend_from_slice(&(batch.len() as i32).to_be_bytes());
    body.extend_from_slice(&batch);
    frame(0, 3, &body)
}

/// Room for requests of a megabyte, and clients that have sent halves of requests: as much beyond
/// their shares as fits in twice.
fn with_little_room(loops: usize) -> VotersBuilder {
    voters(1).setting(format!(
        "quorate.frame.max.bytes=1048576\nquorate.in.flight.max.bytes=1048576\n\
         quorate.client.loops={loops}\n"
    ))
}

fn half_requests(door: &Door) -> (Vec<Stranger>, Vec<u8>) {
    const HALVES: usize = 64;
    let request = large_produce(200_000);
    let mut strangers: Vec<Stranger> = (0..HALVES).map(|_| Stranger::connect(door)).collect();
    for stranger in &mut strangers {
        stranger.send(&request[..request.len() / 2]);
    }
    (strangers, request)
}

/// Gives the node time to read from all connections as far as it will. Less time only tests less.
fn let_all_be_read() {
    (0..6).for_each(|_| pause(Duration::from_millis(50)));
}

/// Memory for requests that is full of halves must not keep the other halves out.
#[test]
fn half_requests_that_use_up_all_memory_are_finished() -> TestResult {
    let finish = |_: &Host, door: &Door| {
        let (mut strangers, request) = half_requests(door);
        let_all_be_read();
        for stranger in &mut strangers {
            stranger.send(&request[request.len() / 2..]);
        }
        let error_at = 4 + 4 + 2 + TOPIC.len() + 4 + 4;
        for stranger in &mut strangers {
            let answer = stranger.receive().expect("an answer");
            assert_eq!(answer[error_at..error_at + 2], [0, 0]);
        }
        Ok(())
    };
    [0, 2]
        .into_iter()
        .try_for_each(|loops| at_each(|| with_little_room(loops), finish))
}

#[test]
fn half_requests_that_use_up_all_memory_are_closed_for_others() -> TestResult {
    at_each(|| with_little_room(0), send_halves)
}

fn send_halves(host: &Host, door: &Door) -> TestResult {
    let voter = host.voter();
    let (strangers, _) = half_requests(door);
    let_all_be_read();
    let mut client = RawClient::connect(&voter.address(1)).expect("a connection");
    client.wait_for_responses(s(30)).expect("a socket");
    let produced = client.produce(&batch(&[b'x'; 100_000]));
    assert_eq!(produced.expect("an answer").error, 0);
    assert!(connections(voter, "shed_total") > 0.0);
    drop(strangers);
    Ok(())
}

fn raise_own_limit() {
    let limit = rustix::process::getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        maximum: limit.maximum,
    };
    setrlimit(Resource::Nofile, raised).expect("as many files as are allowed");
}

/// Half-open sockets piled up in others, and at the limit of descriptors they could neither accept
/// nor open a segment any more.
#[test]
fn descriptors_are_kept_for_the_log_and_come_back_from_clients() -> TestResult {
    const LIMIT: u64 = 256;
    let limit_files = |command: &mut Command| {
        let limited = || {
            let limit = Rlimit {
                current: Some(LIMIT),
                maximum: Some(LIMIT),
            };
            Ok(setrlimit(Resource::Nofile, limit)?)
        };
        // SAFETY: between fork and exec only a system call is made: no allocation, no lock.
        unsafe { command.pre_exec(limited) };
    };
    let more = "quorate.connection.idle.ms=3000\ninternal.metadata.log.segment.bytes=65536\n";
    let build = || voters(1).setting(more).prepare(limit_files);
    at_each(build, |host, door| fill_descriptors(host, door, LIMIT))
}

fn fill_descriptors(host: &Host, door: &Door, limit: u64) -> TestResult {
    let voter = host.voter();
    let (address, peers) = (voter.address(1), Door::from(&voter.peer_address(1)));
    let pid = pid(voter);
    let base = descriptors(pid);
    let mut client = RawClient::connect(&address).expect("a connection");
    // Its place is taken before the strangers come.
    assert!(client.produce(&batch(PROBE_VALUE)).is_ok());
    let rolling = {
        Background::start(move |stop| {
            let mut appended = 0_usize;
            while !stop.load(Ordering::Acquire) {
                let produced = client.produce(&batch(&[b'x'; 8000])).expect("an answer");
                assert_eq!(produced.error, 0, "an append was refused");
                appended += 1;
            }
            appended
        })
    };
    for round in 0..6 {
        let mut open = Vec::new();
        for number in 0..250 {
            // What is beyond the node's share is closed at once; both are fine here.
            let to = if number % 5 == 4 { &peers } else { door };
            let Ok(mut stranger) = Stranger::try_connect(to) else {
                continue;
            };
            stranger.send(&question()[..7]);
            if number % 2 == 0 {
                stranger.half_close();
            }
            open.push(stranger);
        }
        let now = descriptors(pid);
        assert!(now < limit as usize, "round {round}: {now} descriptors");
        if round % 2 == 0 {
            drop(open);
        } else {
            // Half a request and nothing more: closed for being idle.
            wait_for("idle connections are closed", s(10), || {
                (descriptors(pid) <= base + 8).then_some(())
            });
        }
        wait_for("descriptors come back", s(10), || {
            (descriptors(pid) <= base + 8).then_some(())
        });
    }
    rolling.stop();
    let appended = rolling.join();
    assert!(
        appended * 8000 > 3 * 65536,
        "only {appended} appends, no segment was rolled"
    );
    ask_and_leave(door);
    if let Host::Plain(_) = host {
        ask_and_leave(&peers);
    }
    // Nobody is there and nothing happens: no loop may turn for it.
    let (used, start) = (processor_time(pid), Instant::now());
    while start.elapsed() < s(1) {
        pause(Duration::from_millis(50));
    }
    let used = processor_time(pid) - used;
    assert!(
        used < Duration::from_millis(300),
        "{used:?} of processor time for nothing"
    );
    Ok(())
}
