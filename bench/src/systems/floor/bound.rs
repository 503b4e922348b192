//! A sanity check for the `floor` benchmark. The floor should not exceed one flush by three
//! concurrent writers plus two loopback round trips, with a 15% margin. A slower result is not a
//! valid baseline. `hosts` uses the same two measurements to compare its hosts.

use super::{FRAME_BYTES, RESPONSE_BYTES, disk};
use crate::measure::tasks::in_parallel;
use crate::measure::{Latencies, Outcome, Plan, pacing};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread;

/// The duration of the flush measurement and of the round-trip measurement.
const RUN_SECONDS: f64 = 0.7;

const WRITERS: usize = 3;

const TOLERANCE_FACTOR: f64 = 1.15;

/// Measures the highest plausible baseline latency for this machine, in microseconds.
pub(crate) fn latency_bound_us(dir: &Path) -> Outcome<f64> {
    let flush = time_flushes(dir, WRITERS)?.quantile_us(0.5);
    let echo = start_echo(([127, 0, 0, 1], 0).into())?;
    let round_trip = time_round_trips(TcpStream::connect(echo)?)?.quantile_us(0.5);
    Ok(TOLERANCE_FACTOR * (flush + 2.0 * round_trip))
}

/// Measures the latency of writing and flushing one block, with a file for each of the writers.
pub(crate) fn time_flushes(dir: &Path, writers: usize) -> Outcome<Latencies> {
    let files = (0..writers).map(|_| disk::create_file(dir));
    let files = files.collect::<Result<Vec<_>, _>>()?;
    let write = |file: &std::fs::File| {
        time_repeatedly(|number| {
            file.write_all_at(&disk::build_block(number), disk::block_position(number))?;
            file.sync_data()
        })
    };
    Ok(Latencies::merged(&in_parallel(&files, write)?))
}

/// Starts a thread that responds to the frames of one connection, and returns its address.
pub(crate) fn start_echo(address: SocketAddr) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind(address)?;
    let bound = listener.local_addr()?;
    thread::spawn(move || -> io::Result<()> {
        let mut server = listener.accept()?.0;
        drop(listener);
        server.set_nodelay(true)?;
        let mut frame = [0; FRAME_BYTES];
        loop {
            server.read_exact(&mut frame)?;
            server.write_all(&frame[..RESPONSE_BYTES])?;
        }
    });
    Ok(bound)
}

/// Measures the round-trip time of a frame, on a connection to a thread of [`start_echo`].
pub(crate) fn time_round_trips(mut client: TcpStream) -> Outcome<Latencies> {
    client.set_nodelay(true)?;
    client.set_read_timeout(Some(super::TIMEOUT))?;
    time_repeatedly(|_| {
        client.write_all(&[0; FRAME_BYTES])?;
        client.read_exact(&mut [0; RESPONSE_BYTES])
    })
}

fn time_repeatedly(mut step: impl FnMut(u64) -> io::Result<()>) -> Outcome<Latencies> {
    let plan = Plan::one_client(RUN_SECONDS).without_warm_up();
    pacing::run_blocking(&plan, |number, _| step(number))
}
