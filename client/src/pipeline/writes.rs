//! Shares one connection among the lanes of writes.

use super::append::Append;
use super::driver::Workload;
use super::lane::{WriteClass, WriteLane};
use super::queue::Queue;
use crate::error::ClientError;
use crate::session::Session;
use quorate_types::Offset;
use quorate_wire::ApiResponse;
use std::collections::VecDeque;
use std::sync::Arc;
use std::{io, iter};
use tokio::time::Instant;

pub(super) struct WriteWorkload {
    lanes: [WriteLane; WriteClass::ALL.len()],
    /// The lane of each request in flight. Responses arrive in this order.
    in_flight_lane_indexes: VecDeque<usize>,
    /// The history id of the log that has received the batches so far, or 0.
    log_history_id: i64,
}

impl WriteWorkload {
    pub(super) fn new(queues: &[Arc<Queue<Append, Offset>>]) -> Self {
        Self {
            lanes: WriteClass::ALL
                .map(|class| WriteLane::new(class, Arc::clone(&queues[class as usize]))),
            in_flight_lane_indexes: VecDeque::new(),
            log_history_id: 0,
        }
    }

    /// Gives up all retries if a restore has replaced the log. The restored log may contain a batch
    /// without being able to recognize it.
    fn abandon_retries_if_restored(&mut self, session: &Session) {
        let before = std::mem::replace(&mut self.log_history_id, session.log_history_id);
        if before != 0 && before != session.log_history_id {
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

impl Workload for WriteWorkload {
    fn oldest_call_started_at(&self) -> Option<Instant> {
        self.lanes
            .iter()
            .filter_map(WriteLane::oldest_call_started_at)
            .min()
    }

    fn unsent_call_count(&self) -> usize {
        self.lanes.iter().map(|lane| lane.queue.len()).sum()
    }

    fn backoff_until(&self) -> Option<Instant> {
        self.lanes
            .iter()
            .filter_map(|lane| lane.backoff_until)
            .min()
    }

    fn send(&mut self, session: &mut Session, now: Instant) {
        self.abandon_retries_if_restored(session);
        for (index, lane) in self.lanes.iter_mut().enumerate() {
            self.in_flight_lane_indexes
                .extend(iter::repeat_n(index, lane.send_batches(session, now)));
        }
    }

    fn has_yielded_early(&self) -> bool {
        self.lanes
            .iter()
            .any(|lane| lane.has_yielded_after_compression)
    }

    fn on_response(
        &mut self,
        session: &mut Session,
        response: ApiResponse,
    ) -> Result<usize, ClientError> {
        let ApiResponse::Produce(response) = response else {
            unreachable!("a response has the API of its request");
        };
        let mut partitions = response
            .responses
            .iter()
            .flat_map(|topic| &topic.partition_responses);
        let is_logged = session.supports_dedup_floor()
            && partitions.any(|partition| partition.is_committed_rejection());
        let verdict = match session.parse_produce_response(response) {
            Err(error) if !error.is_definite_refusal() => return Err(error),
            verdict => verdict.map(|ack| ack.base_offset),
        };
        session.remember_busy_error(verdict.as_ref().err());
        let lane = self
            .in_flight_lane_indexes
            .pop_front()
            .expect("each response has its request");
        Ok(self.lanes[lane].on_response(verdict, is_logged))
    }

    fn on_disconnect(&mut self) {
        self.in_flight_lane_indexes.clear();
        self.lanes.iter_mut().for_each(WriteLane::on_disconnect);
    }

    fn expire_calls(&mut self, cutoff: Instant, error: &Arc<ClientError>) {
        for lane in &mut self.lanes {
            lane.expire_calls(cutoff, error);
        }
    }
}
