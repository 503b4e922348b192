//! Shares one connection among the lanes of writes.

use super::append::Append;
use super::driver::Workload;
use super::lane::{Class, Lane};
use super::queue::Queue;
use crate::error::ClientError;
use crate::session::Session;
use quorate_raft::Offset;
use quorate_wire::ApiResponse;
use quorate_wire::hints::is_logged_refusal;
use std::collections::VecDeque;
use std::sync::Arc;
use std::{io, iter};
use tokio::time::Instant;

pub(super) struct Writes {
    lanes: [Lane; Class::ALL.len()],
    /// The lane of each request in flight. Responses arrive in this order.
    senders: VecDeque<usize>,
    /// The history id of the log that has received the batches so far, or 0.
    history: i64,
}

impl Writes {
    pub(super) fn new(queues: &[Arc<Queue<Append, Offset>>]) -> Self {
        Self {
            lanes: Class::ALL.map(|class| Lane::new(class, Arc::clone(&queues[class as usize]))),
            senders: VecDeque::new(),
            history: 0,
        }
    }

    /// Gives up all retries if a restore has replaced the log. The restored log may contain a batch
    /// without being able to recognize it.
    fn check_history(&mut self, session: &Session) {
        let before = std::mem::replace(&mut self.history, session.history);
        if before != 0 && before != session.history {
            let error = Arc::new(ClientError::Connect {
                address: session.transport.address().clone(),
                error: io::Error::other(
                    "the log was restored or recovered after the write was sent",
                ),
            });
            for lane in &mut self.lanes {
                lane.abandon_retries(&error);
            }
        }
    }
}

impl Workload for Writes {
    fn oldest(&self) -> Option<Instant> {
        self.lanes.iter().filter_map(Lane::oldest).min()
    }

    fn waiting(&self) -> usize {
        self.lanes.iter().map(|lane| lane.queue.len()).sum()
    }

    fn resume_at(&self) -> Option<Instant> {
        self.lanes.iter().filter_map(|lane| lane.resume_at).min()
    }

    fn send(&mut self, session: &mut Session, now: Instant) {
        self.check_history(session);
        for (index, lane) in self.lanes.iter_mut().enumerate() {
            self.senders
                .extend(iter::repeat_n(index, lane.send(session, now)));
        }
    }

    fn has_paused(&self) -> bool {
        self.lanes.iter().any(|lane| lane.has_compressed)
    }

    fn on_response(
        &mut self,
        session: &mut Session,
        response: ApiResponse,
    ) -> Result<usize, ClientError> {
        let ApiResponse::Produce(response) = response else {
            unreachable!("a response has the API of its request");
        };
        let is_logged = session.checks_floors() && is_logged_refusal(&response);
        let verdict = match session.produce_ack(response) {
            Err(error) if !error.is_definite_refusal() => return Err(error),
            verdict => verdict.map(|ack| ack.base_offset),
        };
        session.remember_busy_error(verdict.as_ref().err());
        let lane = self
            .senders
            .pop_front()
            .expect("each response has its request");
        Ok(self.lanes[lane].on_response(verdict, is_logged))
    }

    fn on_disconnect(&mut self) {
        self.senders.clear();
        self.lanes.iter_mut().for_each(Lane::on_disconnect);
    }

    fn expire(&mut self, cutoff: Instant, error: &Arc<ClientError>) {
        for lane in &mut self.lanes {
            lane.expire(cutoff, error);
        }
    }
}
