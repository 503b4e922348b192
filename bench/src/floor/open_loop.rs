//! The open-loop client of the `floor` benchmark. It sends frames on a fixed schedule, and measures
//! each latency from the scheduled time, so a stall counts for every commit that it delays.

use super::{FRAME_BYTES, RESPONSE_BYTES, TIMEOUT, WARM_UP};
use crate::latency::Latencies;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::thread::set_current_timer_slack;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::num::NonZeroU64;
use std::time::{Duration, Instant};

/// Sends `rate` frames per second. A response acknowledges all frames up to its number.
pub(super) fn commit_at_rate(
    stream: &mut TcpStream,
    rate: u32,
    duration: Duration,
) -> io::Result<Latencies> {
    set_current_timer_slack(NonZeroU64::new(1))?;
    let (start, mut latencies) = (Instant::now(), Latencies::new());
    let due = |index: u64| Duration::from_secs(index) / rate;
    let (mut sent, mut answered) = (0, 0);
    while due(answered) < WARM_UP + duration {
        while due(sent) <= start.elapsed() {
            sent += 1;
            let mut frame = [0; FRAME_BYTES];
            frame[..8].copy_from_slice(&sent.to_le_bytes());
            stream.write_all(&frame)?;
        }
        if is_readable_within(stream, due(sent).saturating_sub(start.elapsed()))? {
            let mut response = [0; RESPONSE_BYTES];
            stream.read_exact(&mut response)?;
            let (now, committed) = (start.elapsed(), u64::from_le_bytes(response));
            for scheduled in (answered..committed).map(due).filter(|at| *at >= WARM_UP) {
                latencies.record(now - scheduled);
            }
            answered = committed;
        } else if start.elapsed() > due(answered) + TIMEOUT {
            let text = format!("the floor's leader did not respond within {TIMEOUT:?}");
            return Err(io::Error::new(io::ErrorKind::TimedOut, text));
        }
    }
    Ok(latencies)
}

fn is_readable_within(stream: &TcpStream, limit: Duration) -> io::Result<bool> {
    let limit = Timespec::try_from(limit).map_err(io::Error::other)?;
    Ok(poll(&mut [PollFd::new(stream, PollFlags::IN)], Some(&limit))? > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn a_stall_counts_for_every_commit_that_it_delays() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let mut leader = listener.accept().unwrap().0;
        let duration = Duration::from_millis(100);
        let client = std::thread::spawn(move || commit_at_rate(&mut stream, 100, duration));
        // The leader answers nothing until it has the 20 frames of the warm-up and 10 more.
        leader.read_exact(&mut [0; 30 * FRAME_BYTES]).unwrap();
        leader.write_all(&30_u64.to_le_bytes()).unwrap();
        let latencies = client.join().unwrap().unwrap();
        assert_eq!(latencies.count(), 10);
        assert!(latencies.max_us() >= 89_000.0);
    }
}
