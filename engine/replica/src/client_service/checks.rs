//! Validates the records inside compressed and large batches before any part of a request is
//! appended. If the log is shared with Kafka's Raft nodes, it also converts batches to a form they
//! can read.
//!
//! Every record must be validated, because one malformed record in a batch with a valid checksum
//! would stop all consumers permanently.
//!
//! Requests that take about a millisecond or less are validated inline, up to a budget for each
//! iteration. All others go to a worker thread, so that they cannot delay votes and fetches on the
//! raft loop. To preserve ordering, later Produce requests from the same connection are queued
//! until the result arrives. The limit on in-flight request bytes bounds these queues.

use super::context::{ConnectionKey, Requester};
use crate::work::batch_check::{
    BatchCheck, BatchJobId, BatchJobKind, BatchRules, KeyValidationRules, ValidationResults,
};
use quorate_format::{BatchError, Decompressor};
use quorate_wire::produce::ProduceRequest;
use std::collections::{HashMap, VecDeque};

/// Maximum decompressed bytes per request that are validated on the raft loop. The worst case (gzip
/// with 7-byte records) takes about 2 ms.
const INLINE_DECOMPRESSED_BYTES_MAX: u64 = 128 * 1024;

/// Maximum decompressed bytes that are validated in one iteration of the raft loop.
const ITERATION_DECOMPRESSED_BYTES_MAX: u64 = 1024 * 1024;

/// The least that a batch counts against those limits, because starting a decompression takes time.
const BATCH_COST_BYTES_MIN: u64 = 4 * 1024;

/// Compressed size above which a request goes straight to the worker thread.
const INLINE_COMPRESSED_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of jobs at the worker thread, enough to keep it busy. Further jobs stay queued
/// here, where they can be dropped if their connection closes.
const DISPATCHED_JOBS_MAX: usize = 4;

/// Number of dispatched jobs after which the per-connection fairness counters are reset.
const JOBS_PER_FAIRNESS_RESET: u32 = 256;

/// The Produce requests of one connection: the first is being validated, and the rest wait for it.
pub(super) struct ConnectionQueue {
    pub validating_requester: Requester,
    pub waiting_requests: VecDeque<(Requester, ProduceRequest)>,
}

/// Tracks and schedules batch validation jobs.
#[derive(Default)]
pub(super) struct BatchValidator {
    decompressor: Decompressor,
    /// The bytes that this iteration has validated inline.
    inline_bytes: u64,
    connection_queues: HashMap<ConnectionKey, ConnectionQueue>,
    ready_jobs: VecDeque<BatchCheck>,
    /// Jobs dispatched per connection since the fairness counters were last reset.
    dispatches_per_connection: HashMap<ConnectionKey, u32>,
    /// Total jobs dispatched since the fairness counters were last reset.
    dispatches_since_reset: u32,
    connections_by_job: HashMap<BatchJobId, ConnectionKey>,
    next_job_id: u64,
}

impl BatchValidator {
    pub(super) fn has_ready_jobs(&self) -> bool {
        !self.ready_jobs.is_empty()
    }

    #[inline]
    pub(super) fn renew_inline_budget(&mut self) {
        self.inline_bytes = 0;
    }

    /// Validates a request inline, or returns `None` if it would take too long.
    pub(super) fn validate_inline(
        &mut self,
        (rules, keys): (BatchRules, KeyValidationRules),
        request: &mut ProduceRequest,
    ) -> Option<ValidationResults> {
        let compressed: usize = rules
            .batches_to_validate(request)
            .map(|(_, batch)| batch.len())
            .sum();
        if compressed > INLINE_COMPRESSED_BYTES_MAX {
            return None;
        }
        let mut left = INLINE_DECOMPRESSED_BYTES_MAX.min(rules.bytes_max);
        let mut validation = ValidationResults::new_for_validation();
        let rights = request.key_rights.clone();
        let all_rules = (rules, keys, rights.as_deref());
        for batch in rules.batches_to_validate(request) {
            if left == 0 || self.inline_bytes >= ITERATION_DECOMPRESSED_BYTES_MAX {
                return None;
            }
            let checked = validation.validate_batch(all_rules, batch, left, &mut self.decompressor);
            // A malformed batch may have used all that it was allowed.
            let cost = checked
                .as_ref()
                .map_or(left, |bytes| BATCH_COST_BYTES_MIN.max(*bytes));
            self.inline_bytes += cost;
            left = left.saturating_sub(cost);
            if matches!(checked, Err(BatchError::Decompressed(_))) {
                return None;
            }
        }
        Some(validation)
    }

    /// Drops the queued requests of closed connections. None of them has been appended.
    pub(super) fn drop_disconnected_requests(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        let queues = &mut self.connection_queues;
        queues.retain(|_, line| !is_gone(line.validating_requester));
        let handed_out = &mut self.connections_by_job;
        self.ready_jobs.retain(|check| {
            let is_wanted =
                (handed_out.get(&check.id)).is_some_and(|line| queues.contains_key(line));
            if !is_wanted {
                handed_out.remove(&check.id);
            }
            is_wanted
        });
    }

    /// Returns the connection's request queue, if one of its requests is being validated.
    #[inline]
    pub(super) fn connection_queue_mut(
        &mut self,
        requester: Requester,
    ) -> Option<&mut VecDeque<(Requester, ProduceRequest)>> {
        Some(
            &mut self
                .connection_queues
                .get_mut(&requester.connection())?
                .waiting_requests,
        )
    }

    /// Completes a job and returns its connection's queue, or `None` if the connection has closed.
    pub(super) fn finish_job(&mut self, id: BatchJobId) -> Option<ConnectionQueue> {
        let line = self.connections_by_job.remove(&id)?;
        self.connection_queues.remove(&line)
    }

    pub(super) fn enqueue_job(
        &mut self,
        (rules, keys): (BatchRules, KeyValidationRules),
        requester: Requester,
        request: ProduceRequest,
    ) {
        let id = BatchJobId(self.next_job_id);
        self.next_job_id += 1;
        let line = requester.connection();
        let waiting_requests = VecDeque::new();
        let before = self.connection_queues.insert(
            line,
            ConnectionQueue {
                validating_requester: requester,
                waiting_requests,
            },
        );
        assert!(before.is_none(), "a connection has one check at a time");
        self.connections_by_job.insert(id, line);
        self.ready_jobs.push_back(BatchCheck {
            id,
            kind: BatchJobKind::Request(request, rules, keys),
        });
    }

    /// Returns the next job for the worker thread.
    ///
    /// Alternates between the least-served connection, so that heavy producers cannot delay
    /// everyone else, and the oldest job, so that none starves.
    #[inline]
    pub(super) fn next_job(&mut self) -> Option<BatchCheck> {
        if self.connections_by_job.len() - self.ready_jobs.len() >= DISPATCHED_JOBS_MAX {
            return None;
        }
        if self.ready_jobs.is_empty() || self.dispatches_since_reset >= JOBS_PER_FAIRNESS_RESET {
            self.dispatches_per_connection.clear();
            self.dispatches_since_reset = 0;
        }
        let served = |check: &BatchCheck| {
            let line = self.connections_by_job.get(&check.id);
            let served = line.and_then(|line| self.dispatches_per_connection.get(line));
            served.copied().unwrap_or(0)
        };
        let waiting = self.ready_jobs.iter().enumerate();
        let place = match self.dispatches_since_reset % 2 {
            0 => waiting.min_by_key(|(_, check)| served(check))?.0,
            _ => 0,
        };
        let check = self.ready_jobs.remove(place)?;
        if let Some(line) = self.connections_by_job.get(&check.id) {
            *self.dispatches_per_connection.entry(*line).or_default() += 1;
        }
        self.dispatches_since_reset += 1;
        Some(check)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client_service::Lane;
    use quorate_net::connection_set::{ConnectionId, Origin};
    use quorate_net::{Connection, Limits};
    use quorate_raft::Instant;
    use quorate_wire::ListenerKind;

    /// Creates a requester that is connected to client loop `number`.
    fn requester(number: usize) -> Requester {
        let mut connection = Connection::new(ListenerKind::Client, Limits::default());
        // ApiVersions 0, correlation id 1, no client id.
        connection.received(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff]);
        let inbound = connection.next_request().expect("a frame").expect("whole");
        let origin = Origin {
            connection: ConnectionId::default(),
            slot: inbound.slot,
            version: 0,
            frame_bytes: 0,
            received: Instant(0),
        };
        Requester {
            connection_set: Lane::Loop(number),
            origin,
        }
    }

    #[test]
    fn validation_jobs_are_scheduled_fairly_across_connections() {
        let rules = BatchRules {
            bytes_max: 1,
            for_kraft: false,
        };
        let mut checks = BatchValidator::default();
        let next = |checks: &mut BatchValidator| {
            let check = checks.next_job().expect("one waits");
            let line = checks
                .connections_by_job
                .remove(&check.id)
                .expect("handed out");
            checks.connection_queues.remove(&line);
            line.0
        };
        let mut order = Vec::new();
        for greedy in [0, 1] {
            checks.enqueue_job(
                (rules, KeyValidationRules::default()),
                requester(greedy),
                ProduceRequest::default(),
            );
        }
        for _ in 0..4 {
            let done = next(&mut checks);
            order.push(done);
            let Lane::Loop(greedy) = done else { panic!() };
            checks.enqueue_job(
                (rules, KeyValidationRules::default()),
                requester(greedy),
                ProduceRequest::default(),
            );
        }
        assert_eq!(order, [0, 1, 0, 1].map(Lane::Loop));
        checks.enqueue_job(
            (rules, KeyValidationRules::default()),
            requester(2),
            ProduceRequest::default(),
        );
        assert_eq!(next(&mut checks), Lane::Loop(2));
        for newcomer in [3, 4, 5] {
            checks.enqueue_job(
                (rules, KeyValidationRules::default()),
                requester(newcomer),
                ProduceRequest::default(),
            );
        }
        let order = [(); 5].map(|()| next(&mut checks));
        assert_eq!(
            order,
            [0, 3, 1, 4, 5].map(Lane::Loop),
            "nobody waits for ever"
        );
        assert!(checks.next_job().is_none() && checks.dispatches_per_connection.is_empty());
    }
}
