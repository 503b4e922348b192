//! The client of the `floor` benchmark for loads with several frames in flight.

use super::{FRAME_BYTES, RESPONSE_BYTES};
use crate::measure::pacing::{self, Transport};
use crate::measure::{Latencies, Outcome, Plan};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

struct Client {
    stream: TcpStream,
    output: Vec<u8>,
    /// The number of the last frame that was acknowledged.
    acked_frame: u64,
    /// The clients of the frames after `acked_frame`, in order.
    waiting_clients: VecDeque<usize>,
}

/// Runs `plan` on one connection to a leader of the floor.
pub(crate) fn run(stream: TcpStream, plan: &Plan) -> Outcome<Latencies> {
    stream.set_nodelay(true)?;
    let mut client = Client {
        stream,
        output: Vec::new(),
        acked_frame: 0,
        waiting_clients: VecDeque::new(),
    };
    pacing::run(&mut client, plan)
}

impl Transport for Client {
    fn send(&mut self, client: usize) -> Outcome<()> {
        self.waiting_clients.push_back(client);
        let number = self.acked_frame + self.waiting_clients.len() as u64;
        let mut frame = [0; FRAME_BYTES];
        frame[..8].copy_from_slice(&number.to_le_bytes());
        self.output.extend_from_slice(&frame);
        Ok(())
    }

    fn receive(&mut self, timeout: Duration, done: &mut Vec<usize>) -> Outcome<()> {
        self.stream.write_all(&self.output)?;
        self.output.clear();
        let timeout = Timespec::try_from(timeout)?;
        if poll(
            &mut [PollFd::new(&self.stream, PollFlags::IN)],
            Some(&timeout),
        )? == 0
        {
            return Ok(());
        }
        // A response acknowledges all frames up to its number.
        let mut response = [0; RESPONSE_BYTES];
        self.stream.read_exact(&mut response)?;
        while self.acked_frame < u64::from_le_bytes(response) {
            done.push(
                self.waiting_clients
                    .pop_front()
                    .ok_or("the floor acknowledged an unsent frame")?,
            );
            self.acked_frame += 1;
        }
        Ok(())
    }
}
