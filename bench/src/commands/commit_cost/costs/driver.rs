//! The workload of the `costs` benchmark: one client commits records, and every consumer reads
//! them.

use super::Arguments;
use crate::clients::consumer::Consumer;
use crate::clients::load::build_batch;
use crate::clients::session::Session;
use crate::clients::writers::{open_session, wait_for_ack};
use crate::measure::Outcome;
use crate::systems::quorate::Quorum;
use std::net::TcpStream;
use std::thread;
use std::time::Instant;

/// A producer and its consumers. They connect in advance, so that connection setup is not counted.
pub(super) struct Workload {
    stream: TcpStream,
    session: Session,
    consumers: Vec<Consumer>,
    seconds: f64,
    in_flight: u16,
}

impl Workload {
    pub(super) fn new(quorum: &Quorum, arguments: &Arguments) -> Outcome<Self> {
        let leader = quorum.leader()?;
        let mut session = Session::new(&leader.topic, build_batch(None, 256)?.into());
        let consumers =
            (0..arguments.consumers).map(|_| Consumer::connect(&leader.address, 8 << 20));
        let mut load = Self {
            stream: open_session(&leader.address, &mut session)?,
            session,
            consumers: consumers.collect::<Result<_, _>>()?,
            seconds: arguments.seconds,
            in_flight: arguments.in_flight,
        };
        (0..3).try_for_each(|_| load.commit())?;
        Ok(load)
    }

    /// Runs the load for the configured duration and returns the number of commits.
    pub(super) fn run(&mut self) -> Outcome<f64> {
        self.run_at_least(0.0)
    }

    /// Like [`Self::run`], but continues until there are `commits_min` commits.
    pub(super) fn run_at_least(&mut self, commits_min: f64) -> Outcome<f64> {
        self.run_with_pauses(0, self.seconds, commits_min)
    }

    /// Like [`Self::run`], but for `seconds`, and at about a fifth of the rate.
    pub(super) fn run_slowly(&mut self, seconds: f64) -> Outcome<f64> {
        self.run_with_pauses(4, seconds, 0.0)
    }

    /// Pauses after each commit for `factor` times as long as the commit took.
    fn run_with_pauses(&mut self, factor: u32, seconds: f64, commits_min: f64) -> Outcome<f64> {
        let start = Instant::now();
        let mut commits = 0.0;
        while start.elapsed().as_secs_f64() < seconds || commits < commits_min {
            let sent = Instant::now();
            self.commit()?;
            thread::sleep(sent.elapsed() * factor);
            commits += f64::from(self.in_flight);
        }
        Ok(commits)
    }

    fn commit(&mut self) -> Outcome<()> {
        self.consumers
            .iter_mut()
            .try_for_each(Consumer::send_fetch)?;
        for _ in 0..self.in_flight {
            self.session.produce(0)?;
        }
        let mut offset = 0;
        for _ in 0..self.in_flight {
            offset = wait_for_ack(&mut self.stream, &mut self.session)?
                .ok_or("the leader has changed")?;
        }
        for consumer in &mut self.consumers {
            consumer.read_response()?;
            while consumer.next_offset.0 <= offset {
                consumer.send_fetch()?;
                consumer.read_response()?;
            }
        }
        Ok(())
    }
}
