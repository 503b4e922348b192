//! Overloads a quorum. Producers must be slowed down instead of disconnected, memory use must stay
//! bounded, and the leader must not change.
//!
//! `QUORATE_OVERLOAD_SECONDS` overrides the duration of 15 s. The test can write 50 MB per second,
//! and the log retains all of it.

#![allow(clippy::disallowed_methods)] // These tests use real time.

use crate::common::stranger::resident_bytes;
use crate::common::{
    FailureDetection, RawClient, TestResult, WAIT_TIMEOUT, batch, pause, s, voters,
};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The number of producer connections, which are divided among `THREADS` threads.
const PRODUCERS: usize = 1024;
const THREADS: usize = 16;

/// The number of requests in flight on each connection. Their values are small, because the test
/// would otherwise write gigabytes.
const REQUESTS_IN_FLIGHT: usize = 8;
const VALUE_BYTES: usize = 256;

/// The limit for a node's resident memory. It covers requests (64 MiB, plus 64 KiB per connection),
/// the unflushed and cached tail of the log (48 MiB), write groups, responses and the binary.
const RESIDENT_MAX: u64 = 320 << 20;

fn duration() -> Duration {
    let seconds = std::env::var("QUORATE_OVERLOAD_SECONDS");
    s(seconds
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(15))
}

/// Response counters that all producer threads share.
#[derive(Default)]
struct Tally {
    acknowledged: AtomicU64,
    /// The number of requests that were answered with `REQUEST_TIMED_OUT`.
    refused: AtomicU64,
}

fn drive(address: &str, tally: &Tally, stop: &AtomicBool) -> io::Result<()> {
    let batch = batch(&[b'x'; VALUE_BYTES]);
    let connect = |_| RawClient::connect(address);
    let mut clients = (0..PRODUCERS / THREADS)
        .map(connect)
        .collect::<io::Result<Vec<_>>>()?;
    for client in &mut clients {
        client.wait_for_responses(WAIT_TIMEOUT)?;
        for _ in 0..REQUESTS_IN_FLIGHT {
            client.send_produce(&batch)?;
        }
    }
    while !stop.load(Ordering::Acquire) {
        for client in &mut clients {
            receive(client, tally)?;
            client.send_produce(&batch)?;
        }
    }
    for client in &mut clients {
        for _ in 0..REQUESTS_IN_FLIGHT {
            receive(client, tally)?;
        }
    }
    Ok(())
}

fn receive(client: &mut RawClient, tally: &Tally) -> io::Result<()> {
    /// Kafka's error code for a request that timed out before its commit.
    const REQUEST_TIMED_OUT: i16 = 7;
    match client.receive_produce()?.error {
        0 => tally.acknowledged.fetch_add(1, Ordering::Relaxed),
        REQUEST_TIMED_OUT => tally.refused.fetch_add(1, Ordering::Relaxed),
        error => return Err(io::Error::other(format!("error {error}"))),
    };
    Ok(())
}

#[test]
fn a_thousand_producers_at_full_speed_are_slowed_down_and_none_is_dropped() -> TestResult {
    let voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    let before = voters.leader()?;
    let address = voters.address(before.leader_id);
    let tally = Arc::new(Tally::default());
    let stop = Arc::new(AtomicBool::new(false));
    let threads: Vec<JoinHandle<io::Result<()>>> = (0..THREADS)
        .map(|_| {
            let tally = Arc::clone(&tally);
            let stop = Arc::clone(&stop);
            let address = address.clone();
            thread::spawn(move || drive(&address, &tally, &stop))
        })
        .collect();

    let start = Instant::now();
    let mut most = vec![0; 3];
    // The duration of the overload is the input of this test.
    while start.elapsed() < duration() {
        for (most, id) in most.iter_mut().zip(voters.ids()) {
            *most = (*most).max(resident_bytes(voters.process(id).expect("it runs")));
        }
        pause(Duration::from_millis(50));
    }
    stop.store(true, Ordering::Release);
    for thread in threads {
        thread
            .join()
            .expect("no panic")
            .expect("every request has its answer");
    }
    let acknowledged = tally.acknowledged.load(Ordering::Relaxed);
    let refused = tally.refused.load(Ordering::Relaxed);
    let took = start.elapsed();
    println!("{acknowledged} acknowledged and {refused} late in {took:?}, most memory {most:?}");

    let after = voters.leader()?;
    assert_eq!(after.leader_epoch, before.leader_epoch, "an election");
    assert!(acknowledged > 1000, "{acknowledged} acknowledged");
    assert!(
        most.iter().all(|most| *most < RESIDENT_MAX),
        "{most:?} bytes of memory"
    );
    Ok(())
}
