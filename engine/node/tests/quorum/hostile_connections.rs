//! Clients that idle, send slowly, disconnect abruptly or never read must not starve other clients,
//! and the node's memory and file descriptors must stay bounded. Every test runs against a
//! plaintext listener and then against a TLS listener.
//!
//! The fairness tests run a probe that appends continuously. Rounds of misbehaving clients
//! alternate with baseline rounds of comparable valid work, because on a small machine any work
//! slows the probe. The best round of each kind is compared: noise spoils random rounds, whereas
//! unfairness spoils all of them. While the comparison fails, rounds are added up to a limit.
//!
//! Every append must succeed, and the probe must commit more than a third as many records as in the
//! baseline. With `LATENCY=1`, the p99 latencies are compared as well.

#![allow(clippy::disallowed_methods)] // deadlines of the harness
#![allow(unsafe_code)] // a limit of open files, set between fork and exec

use crate::common::stranger::damage;
use crate::common::stranger::{
    Stranger, at_pace, descriptors, frame, processor_time, resident_bytes,
};
use crate::common::{
    Background, Door, PROBE_VALUE, Probe, RawClient, Secured, TOPIC, TestResult, WAIT_TIMEOUT,
    batch, checks_latency, pause, s, scrape, voters, wait_for, wait_within,
};
use fastrand::Rng;
use quorate_testbed::{Voters, VotersBuilder};
use rustix::process::{Resource, Rlimit, setrlimit};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// The maximum ratio of the p99 latency to its baseline, in halves: 3 means 1.5 times.
const RATIO_MAX: u32 = 3;
/// The latency difference that is tolerated as measurement noise.
const NOISE: Duration = Duration::from_millis(5);

const ROUNDS_MIN: usize = 3;
const ROUNDS_MAX: usize = 25;
const ROUND: Duration = Duration::from_millis(600);

/// A voter under test, by the kind of listener that misbehaving clients use. Other clients always
/// use plaintext.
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

/// Runs `test` against a voter with a plaintext listener, and then against one with a TLS listener.
fn on_both_listeners(
    build: impl Fn() -> VotersBuilder,
    test: impl Fn(&Host, &Door) -> TestResult,
) -> TestResult {
    let plain = Host::Plain(build().start()?);
    test(&plain, &plain.door()?)?;
    drop(plain);
    let encrypted = Host::Encrypted(Secured::of(build())?);
    test(&encrypted, &encrypted.door()?)
}

/// Returns the sum of a `quorate_connections_*` metric over all listeners.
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

/// Asserts that the `hostile` load slows a probe client little more than the `friendly` load does.
fn compare(voter: &Voters, what: &str, mut friendly: impl FnMut(), mut hostile: impl FnMut()) {
    let probe = Probe::start(&voter.address(1));
    // Only the probe appends, so the high watermark counts its records.
    let committed = || voter.leader().expect("a leader").high_watermark.0;
    let measure = |best: &mut BestRound, load: &mut dyn FnMut()| {
        let p99 = probe.p99_during(|| {
            let before = committed();
            load();
            best.appends = best.appends.max(committed() - before);
        });
        best.p99 = best.p99.min(p99);
    };
    let mut baseline = BestRound {
        appends: 0,
        p99: Duration::MAX,
    };
    let mut disturbed = baseline;
    for round in 1..=ROUNDS_MAX {
        measure(&mut baseline, &mut friendly);
        measure(&mut disturbed, &mut hostile);
        if round >= ROUNDS_MIN && disturbed.is_close_to(baseline) {
            break;
        }
    }
    let worst = probe.finish();
    let report = format!("{what}: {disturbed:?}, baseline {baseline:?}, worst {worst:?}");
    println!("{report}");
    assert!(disturbed.is_close_to(baseline), "{report}");
}

/// The probe's highest append count and lowest p99 latency over all rounds under one kind of load.
#[derive(Clone, Copy, Debug)]
struct BestRound {
    appends: i64,
    p99: Duration,
}

impl BestRound {
    fn is_close_to(self, baseline: Self) -> bool {
        let p99_max = (baseline.p99 * RATIO_MAX / 2).max(baseline.p99 + NOISE);
        self.appends > baseline.appends / 3 && (!checks_latency() || self.p99 <= p99_max)
    }
}

fn wait_until_all_are_closed(host: &Host) {
    // After 30 s, the request timeout would close them anyway.
    wait_within("the node closes all connections", s(20), || {
        (connections(host.voter(), "open") == 0.0).then_some(())
    });
}

/// Returns an ApiVersions v0 frame, which is the shortest valid request.
fn api_versions() -> Vec<u8> {
    frame(18, 0, &[])
}

fn ask_and_leave(door: &Door) {
    let mut client = Stranger::connect(door);
    client.send(&api_versions());
    client.receive().expect("an answer");
}

#[test]
fn disconnecting_clients_add_no_more_latency_than_normal_clients() -> TestResult {
    on_both_listeners(|| voters(1).alone(), vanish)
}

fn vanish(host: &Host, door: &Door) -> TestResult {
    compare(
        host.voter(),
        "connect and vanish",
        || at_pace(ROUND, 400, || ask_and_leave(door)),
        || {
            let mut number = 0;
            at_pace(ROUND, 400, || {
                let mut stranger = Stranger::connect(door);
                number += 1;
                match number % 4 {
                    0 => {}
                    1 => stranger.send(&api_versions()[..9]),
                    2 => stranger.send(&api_versions()),
                    _ => stranger.half_close(),
                }
            });
        },
    );
    wait_until_all_are_closed(host);
    Ok(())
}

#[test]
fn malformed_requests_add_no_more_latency_than_valid_requests() -> TestResult {
    on_both_listeners(|| voters(1).alone(), send_damaged)
}

fn send_damaged(host: &Host, door: &Door) -> TestResult {
    let mut chance = Rng::with_seed(3);
    compare(
        host.voter(),
        "damaged requests",
        || at_pace(ROUND, 400, || ask_and_leave(door)),
        || {
            at_pace(ROUND, 400, || {
                let mut bytes = frame(3, 12, &[2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
                damage(&mut chance, &mut bytes);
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
    on_both_listeners(build, be_idle)
}

fn be_idle(host: &Host, door: &Door) -> TestResult {
    const IDLE: usize = 2_000;
    /// The memory allowed per connection, for a 4 KiB receive buffer and bookkeeping.
    const BYTES_EACH: u64 = 12 * 1024;
    /// The additional memory allowed for the TLS state of a connection.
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
    wait_for("all are accepted", || {
        (descriptors(pid(voter)) >= IDLE).then_some(())
    });
    let grown = resident(voter).saturating_sub(before);
    println!("{IDLE} idle connections take {grown} bytes");
    assert!(
        grown < IDLE as u64 * bytes_each,
        "{grown} bytes for {IDLE} idle connections"
    );
    // A request allocates buffers, of which an idle connection may retain only a little.
    for client in &mut idle {
        client.send(&api_versions());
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
        // The comparison would measure 2,000 TLS handshakes instead of idle connections.
        return Ok(());
    }

    let kept = std::cell::RefCell::new(Vec::new());
    let wait = || at_pace(ROUND, 200, || ());
    compare(
        voter,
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
    on_both_listeners(|| voters(1).alone(), send_slowly)
}

fn send_slowly(host: &Host, door: &Door) -> TestResult {
    let slow: Vec<Stranger> = (0..300).map(|_| Stranger::connect(door)).collect();
    let slow = std::cell::RefCell::new(slow);
    let bytes = frame(0, 3, &[0; 1000]);
    let sent = std::cell::Cell::new(0);
    compare(
        host.voter(),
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
    // On a slow machine, the request timeout may have closed some connections.
    let voter = host.voter();
    let kept = connections(voter, "open") + connections(voter, "late_closed_total");
    assert!(kept >= 300.0, "{kept} were open or too slow");
    Ok(())
}

/// The idle timeout also caps the 30 s that a request may take to arrive, which shortens this test.
/// The client keeps sending, so it is never idle.
#[test]
fn request_trickled_byte_by_byte_times_out() -> TestResult {
    let build = || voters(1).setting("quorate.connection.idle.ms=2000\n");
    on_both_listeners(build, send_byte_by_byte)
}

fn send_byte_by_byte(host: &Host, door: &Door) -> TestResult {
    let mut slow = Stranger::connect(door);
    let bytes = frame(0, 3, &[0; 100_000]);
    let mut bytes = bytes.iter();
    wait_for("the end of a connection that is too slow", || {
        slow.send(&[*bytes.next().expect("a byte")]);
        (connections(host.voter(), "late_closed_total") > 0.0).then_some(())
    });
    assert!(slow.is_ended());
    Ok(())
}

/// Returns a Fetch v4 frame for up to 1 MiB from the start of the log.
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

/// Returns a Metadata v1 frame for unknown topics, each of which adds 13 bytes to the response.
fn metadata(topics: usize) -> Vec<u8> {
    let mut body = (topics as i32).to_be_bytes().to_vec();
    body.extend(b"\0\x04none".repeat(topics));
    frame(3, 1, &body)
}

/// Responses are sent in order, so they stay in memory while an earlier Fetch waits for records.
#[test]
fn responses_queued_behind_a_waiting_fetch_block_no_other_client() -> TestResult {
    (0..=1).try_for_each(|loops| {
        let settings = format!("quorate.answers.max.bytes=1048576\nquorate.client.loops={loops}\n");
        on_both_listeners(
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
    let mut strangers: Vec<Stranger> = (0..STRANGERS)
        .map(|_| {
            let mut stranger = Stranger::connect(door);
            stranger.send(&fetch(produced.offset + 1, 30_000));
            stranger.send(&metadata(9_000).repeat(3));
            stranger
        })
        .collect();
    // When the budget is exhausted, the node ends the waiting Fetches before their time.
    strangers[0].receive().expect("an early Fetch response");
    let start = Instant::now();
    let produced = client.produce(&batch(PROBE_VALUE)).expect("an answer");
    assert_eq!(produced.error, 0);
    println!("an append beside them took {:?}", start.elapsed());
    assert_eq!(connections(voter, "broken"), 0.0);
    drop(strangers);
    Ok(())
}

/// 200 consumers each send 100 Fetch requests and never read the responses, which total 20 GB.
#[test]
fn stalled_consumers_use_bounded_memory_and_are_disconnected_without_blocking_others() -> TestResult
{
    let settings =
        format!("quorate.answers.max.bytes={RESPONSES_MAX}\nquorate.connection.idle.ms=3000\n");
    on_both_listeners(|| voters(1).setting(settings.as_str()), read_nothing)
}

const RESPONSES_MAX: u64 = 16 << 20;

fn read_nothing(host: &Host, door: &Door) -> TestResult {
    const STALLED: usize = 200;
    /// The memory allowed for receive buffers, the cached log tail and allocator overhead.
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
    let accepted = connections(voter, "accepted_total");
    let mut stalled: Vec<Stranger> = (0..STALLED).map(|_| Stranger::connect(door)).collect();
    wait_for("all are accepted", || {
        (connections(voter, "accepted_total") >= accepted + STALLED as f64).then_some(())
    });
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
            // This paces the client.
            pause(Duration::from_millis(5));
        }
        worst
    });
    for stranger in &mut stalled {
        stranger.send(&requests);
    }
    let mut most = 0;
    wait_for("those that do not read are closed", || {
        most = most.max(resident(voter).saturating_sub(before));
        (descriptors(pid(voter)) <= base + 5).then_some(())
    });
    println!("{STALLED} consumers that do not read: {most} bytes more");
    let bound = RESPONSES_MAX * 3 / 2 + BESIDES;
    assert!(
        most < bound,
        "{most} bytes for answers that nobody reads, {bound} are allowed"
    );
    worst.stop();
    let worst = worst.join();
    println!("the slowest append and read beside them took {worst:?}");
    assert!(worst < s(4), "a client that reads waited {worst:?}");
    Ok(())
}

/// Returns a Produce v3 frame with acks=all and one value of this size.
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

/// Describes a voter whose shared memory budget for requests is only 1 MiB.
fn with_small_request_budget(loops: usize) -> VotersBuilder {
    voters(1).setting(format!(
        "quorate.frame.max.bytes=1048576\nquorate.in.flight.max.bytes=1048576\n\
         quorate.client.loops={loops}\n"
    ))
}

/// Sends the first halves of large requests, and waits until they exhaust the request budget.
fn half_requests(host: &Host, door: &Door) -> (Vec<Stranger>, Vec<u8>) {
    const HALVES: usize = 64;
    let request = large_produce(200_000);
    let mut strangers: Vec<Stranger> = (0..HALVES).map(|_| Stranger::connect(door)).collect();
    for stranger in &mut strangers {
        stranger.send(&request[..request.len() / 2]);
    }
    // Each connection has 64 KiB of its own, in addition to the shared budget of 1 MiB.
    let capacity = HALVES * (64 << 10) + (1 << 20);
    wait_for_memory_pressure(host.voter(), "in_flight_bytes", capacity);
    (strangers, request)
}

/// Waits until a connection gauge reaches `bytes`, or the node has closed connections for memory.
fn wait_for_memory_pressure(voter: &Voters, gauge: &str, bytes: usize) {
    wait_for(&format!("{gauge} reaches {bytes}"), || {
        let is_full = connections(voter, gauge) >= bytes as f64;
        (is_full || connections(voter, "shed_total") > 0.0).then_some(())
    });
}

/// When partial requests fill the budget, the node must still read their remainders.
#[test]
fn partial_requests_that_exhaust_memory_can_still_complete() -> TestResult {
    let finish = |host: &Host, door: &Door| {
        let (mut strangers, request) = half_requests(host, door);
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
        .try_for_each(|loops| on_both_listeners(|| with_small_request_budget(loops), finish))
}

#[test]
fn stalled_partial_requests_are_disconnected_when_request_memory_runs_out() -> TestResult {
    on_both_listeners(|| with_small_request_budget(0), send_halves)
}

fn send_halves(host: &Host, door: &Door) -> TestResult {
    let voter = host.voter();
    let (strangers, _) = half_requests(host, door);
    let mut client = RawClient::connect(&voter.address(1)).expect("a connection");
    client.wait_for_responses(WAIT_TIMEOUT).expect("a socket");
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

fn limit_open_files<const LIMIT: u64>(command: &mut Command) {
    let limit = Rlimit {
        current: Some(LIMIT),
        maximum: Some(LIMIT),
    };
    // SAFETY: between fork and exec only a system call is made: no allocation, no lock.
    unsafe { command.pre_exec(move || Ok(setrlimit(Resource::Nofile, limit)?)) };
}

#[test]
fn idle_connections_to_all_listeners_leave_file_descriptors_for_the_log() -> TestResult {
    raise_own_limit();
    let voter = voters(1).prepare(limit_open_files::<1024>).start()?;
    let floods = [
        (voter.address(1), 800),
        (voter.peer_address(1), 300),
        (voter.admin_address(1), 100),
    ];
    let mut idle = Vec::new();
    for (address, count) in floods {
        for _ in 0..count {
            idle.push(std::net::TcpStream::connect(&address)?);
        }
    }
    // This connection is accepted after the idle ones.
    connections(&voter, "shed_total");
    let open = wait_for("full listeners", || {
        Some(descriptors(pid(&voter))).filter(|open| *open > 870)
    });
    assert!(open <= 1000, "{open} of 1,024 descriptors are in use");
    Ok(())
}

/// Other systems accumulated half-open sockets until they had no file descriptors left to accept a
/// connection or open a segment.
#[test]
fn file_descriptors_are_reserved_for_the_log_and_reclaimed_from_clients() -> TestResult {
    const LIMIT: u64 = 256;
    let more = "quorate.connection.idle.ms=3000\ninternal.metadata.log.segment.bytes=65536\n";
    let build = || voters(1).setting(more).prepare(limit_open_files::<LIMIT>);
    on_both_listeners(build, |host, door| fill_descriptors(host, door, LIMIT))
}

fn fill_descriptors(host: &Host, door: &Door, limit: u64) -> TestResult {
    let voter = host.voter();
    let address = voter.address(1);
    let peers = Door::from(&voter.peer_address(1));
    let pid = pid(voter);
    let base = descriptors(pid);
    let mut client = RawClient::connect(&address).expect("a connection");
    // This client takes its connection slot before the flood begins.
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
            // The node immediately closes connections beyond its limit, so connecting may fail.
            let to = if number % 5 == 4 { &peers } else { door };
            let Ok(mut stranger) = Stranger::try_connect(to) else {
                continue;
            };
            stranger.send(&api_versions()[..7]);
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
            // These connections sent only a partial request, so the node must time them out.
            wait_within("idle connections are closed", s(20), || {
                (descriptors(pid) <= base + 8).then_some(())
            });
        }
        wait_within("descriptors come back", s(20), || {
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
    // An idle node must not spin. The sleep is the window in which CPU time is measured.
    let used = processor_time(pid);
    std::thread::sleep(s(1));
    let used = processor_time(pid) - used;
    assert!(
        used < Duration::from_millis(300),
        "{used:?} of processor time for nothing"
    );
    Ok(())
}
