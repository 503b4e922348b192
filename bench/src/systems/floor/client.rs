//! The client of the `floor` benchmark, which sends one frame at a time and times each response.

use super::way::FloorConfig;
use super::{FRAME_BYTES, RESPONSE_BYTES, TIMEOUT, pipelined};
use crate::measure::pacing::run_blocking;
use crate::measure::tasks::in_parallel;
use crate::measure::{Latencies, Outcome, Plan};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Instant;

/// Runs `plan` against the leader at `address`. A closed loop has one client.
pub(super) fn measure(address: SocketAddr, way: &FloorConfig, plan: &Plan) -> Outcome<Latencies> {
    // Use a new thread, so that its CPU pinning does not carry over to the next configuration.
    Ok(in_parallel([address], |address| run(address, way, plan))?.remove(0))
}

fn run(address: SocketAddr, way: &FloorConfig, plan: &Plan) -> Outcome<Latencies> {
    if let Some(cpu) = way.placement.client {
        quorate_ring::pin_to_cpu(cpu)?;
    }
    let mut stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    if plan.rate.is_some() {
        return pipelined::run(stream, plan);
    }
    stream.set_nonblocking(way.should_spin)?;
    run_blocking(plan, |number, start| {
        commit(&mut stream, number, start + TIMEOUT)
    })
}

fn commit(stream: &mut TcpStream, number: u64, deadline: Instant) -> io::Result<()> {
    let mut frame = [0; FRAME_BYTES];
    frame[..8].copy_from_slice(&number.to_le_bytes());
    stream.write_all(&frame)?;
    let mut response = [0; RESPONSE_BYTES];
    read_exact_spinning(stream, &mut response, deadline)?;
    let answered = u64::from_le_bytes(response);
    if answered != number {
        return Err(io::Error::other(format!(
            "response to {answered} instead of {number}"
        )));
    }
    Ok(())
}

/// Fills `rest` like `read_exact`, but busy-waits until `deadline` if the stream has no data.
fn read_exact_spinning(
    stream: &mut TcpStream,
    mut rest: &mut [u8],
    deadline: Instant,
) -> io::Result<()> {
    while !rest.is_empty() {
        match stream.read(rest) {
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Ok(count) => rest = &mut rest[count..],
            Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
            Err(_) if Instant::now() < deadline => std::hint::spin_loop(),
            Err(_) => {
                let text = format!("the floor's leader did not respond within {TIMEOUT:?}");
                return Err(io::Error::new(ErrorKind::TimedOut, text));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn a_commit_to_a_silent_leader_times_out() {
        let leader = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut stream = TcpStream::connect(leader.local_addr().unwrap()).unwrap();
        stream.set_nonblocking(true).unwrap();
        let error = commit(&mut stream, 1, Instant::now()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::TimedOut);
    }
}
