//! A sanity check for the `floor` benchmark. The floor should not exceed one flush by three
//! concurrent writers plus two loopback round trips, with a 15% margin. A slower result is not a
//! valid baseline.

use super::{FRAME_BYTES, RESPONSE_BYTES, disk};
use crate::latency::Latencies;
use std::error::Error;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// The duration of the flush measurement and of the round-trip measurement.
const MEASURED: Duration = Duration::from_millis(700);

const WRITERS: usize = 3;

const MARGIN: f64 = 1.15;

/// Measures the highest plausible baseline latency for this machine, in microseconds.
pub(super) fn measure_us(dir: &Path) -> Result<f64, Box<dyn Error>> {
    let flush = flushes(dir)?.quantile_us(0.5);
    let round_trip = round_trips()?.quantile_us(0.5);
    Ok(MARGIN * (flush + 2.0 * round_trip))
}

/// Measures the latency of writing and flushing one block, with three threads on separate files.
fn flushes(dir: &Path) -> Result<Latencies, Box<dyn Error>> {
    let files = (0..WRITERS).map(|_| disk::prepare(dir));
    let files = files.collect::<Result<Vec<_>, _>>()?;
    let write = |file: &std::fs::File| {
        repeat(|number| {
            file.write_all_at(&disk::block(number), disk::position(number))?;
            file.sync_data()
        })
    };
    let mut all = Latencies::new();
    thread::scope(|scope| {
        let writers: Vec<_> = (files.iter())
            .map(|file| scope.spawn(move || write(file)))
            .collect();
        for writer in writers {
            all.add(&writer.join().map_err(|_| "a writer panicked")??);
        }
        Ok(all)
    })
}

/// Measures the round-trip time of a frame over loopback TCP.
fn round_trips() -> io::Result<Latencies> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut client = TcpStream::connect(listener.local_addr()?)?;
    let mut server = listener.accept()?.0;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    thread::spawn(move || {
        // Respond until the client disconnects.
        let mut frame = [0; FRAME_BYTES];
        while server.read_exact(&mut frame).is_ok() {
            let _ = server.write_all(&frame[..RESPONSE_BYTES]);
        }
    });
    repeat(|_| {
        client.write_all(&[0; FRAME_BYTES])?;
        client.read_exact(&mut [0; RESPONSE_BYTES])
    })
}

fn repeat(mut step: impl FnMut(u64) -> io::Result<()>) -> io::Result<Latencies> {
    let mut latencies = Latencies::new();
    let end = Instant::now() + MEASURED;
    for number in 0.. {
        let start = Instant::now();
        if start >= end {
            break;
        }
        step(number)?;
        latencies.record(start.elapsed());
    }
    Ok(latencies)
}
