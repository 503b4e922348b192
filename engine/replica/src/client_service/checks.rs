//! Validates the records inside compressed batches before any part of a request is appended. If the
//! log is shared with Kafka's Raft nodes, it also converts batches to a form they can read.
//!
//! Every record must be validated, because one malformed record in a batch with a valid checksum
//! would stop all consumers permanently.
//!
//! Requests that take about a millisecond or less are validated inline. Larger ones go to a worker
//! thread, so that they cannot delay votes and fetches on the raft loop. To preserve ordering,
//! later Produce requests from the same connection are queued until the result arrives. The limit
//! on in-flight request bytes bounds these queues.

use super::context::{ConnectionKey, Requester};
use crate::work::batch_check::{
    BatchCheck, BatchRules, CheckId, CheckTask, KeyRules, ValidationResults,
};
use quorate_format::{BatchError, Decompressor};
use quorate_wire::produce::ProduceRequest;
use std::collections::{HashMap, VecDeque};

/// Maximum decompressed bytes per request that are validated on the raft loop. The worst case (gzip
/// with 7-byte records) takes about 2 ms.
const INLINE_BYTES_MAX: u64 = 128 * 1024;

/// Compressed size above which a request goes straight to the worker thread.
const INLINE_COMPRESSED_MAX: usize = 64 * 1024;

/// Maximum number of jobs at the worker thread, enough to keep it busy. Further jobs stay queued
/// here, where they can be dropped if their connection closes.
const DISPATCHED_JOBS_MAX: usize = 4;

/// Number of dispatched jobs after which the per-connection fairness counters are reset.
const FAIRNESS_PERIOD: u32 = 256;

/// The Produce requests of one connection: the first is being validated, and the rest wait for it.
pub(super) struct ConnectionQueue {
    pub first: Requester,
    pub others: VecDeque<(Requester, ProduceRequest)>,
}

/// Tracks and schedules batch validation jobs.
#[derive(Default)]
pub(super) struct Checks {
    decompressor: Decompressor,
    queues: HashMap<ConnectionKey, ConnectionQueue>,
    ready: VecDeque<BatchCheck>,
    /// Jobs dispatched per connection since the fairness counters were last reset.
    dispatch_counts: HashMap<ConnectionKey, u32>,
    /// Total jobs dispatched since the fairness counters were last reset.
    total_served: u32,
    handed_out: HashMap<CheckId, ConnectionKey>,
    next_id: u64,
}

impl Checks {
    pub(super) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Validates a request inline, or returns `None` if it is too large for that.
    pub(super) fn check_inline(
        &mut self,
        (rules, keys): (BatchRules, KeyRules),
        request: &mut ProduceRequest,
    ) -> Option<ValidationResults> {
        let compressed: usize = rules.batches(request).map(|(_, batch)| batch.len()).sum();
        if compressed > INLINE_COMPRESSED_MAX {
            return None;
        }
        let mut left = INLINE_BYTES_MAX.min(rules.bytes_max);
        let mut validation = ValidationResults::begun();
        for batch in rules.batches(request) {
            match validation.check((rules, keys), batch, left, &mut self.decompressor) {
                Err(BatchError::Decompressed(_)) => return None,
                checked => left = left.saturating_sub(checked.unwrap_or(0)),
            }
        }
        Some(validation)
    }

    /// Drops the queued requests of closed connections. None of them has been appended.
    pub(super) fn drop_closed_requests(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        let queues = &mut self.queues;
        queues.retain(|_, line| !is_gone(line.first));
        let handed_out = &mut self.handed_out;
        self.ready.retain(|check| {
            let is_wanted =
                (handed_out.get(&check.id)).is_some_and(|line| queues.contains_key(line));
            if !is_wanted {
                handed_out.remove(&check.id);
            }
            is_wanted
        });
    }

    /// Returns the connection's request queue, if one of its requests is being validated.
    pub(super) fn queue_of(
        &mut self,
        requester: Requester,
    ) -> Option<&mut VecDeque<(Requester, ProduceRequest)>> {
        Some(&mut self.queues.get_mut(&requester.connection())?.others)
    }

    /// Completes a job and returns its connection's queue, or `None` if the connection has closed.
    pub(super) fn finish(&mut self, id: CheckId) -> Option<ConnectionQueue> {
        let line = self.handed_out.remove(&id)?;
        self.queues.remove(&line)
    }

    pub(super) fn dispatch_jobs(
        &mut self,
        (rules, keys): (BatchRules, KeyRules),
        requester: Requester,
        request: ProduceRequest,
    ) {
        let id = CheckId(self.next_id);
        self.next_id += 1;
        let line = requester.connection();
        let others = VecDeque::new();
        let before = self.queues.insert(
            line,
            ConnectionQueue {
                first: requester,
                others,
            },
        );
        assert!(before.is_none(), "a connection has one check at a time");
        self.handed_out.insert(id, line);
        self.ready.push_back(BatchCheck {
            id,
            task: CheckTask::Request(request, rules, keys),
        });
    }

    /// Returns the next job for the worker thread.
    ///
    /// Alternates between the least-served connection, so that heavy producers cannot delay
    /// everyone else, and the oldest job, so that none starves.
    #[inline]
    pub(super) fn next(&mut self) -> Option<BatchCheck> {
        if self.handed_out.len() - self.ready.len() >= DISPATCHED_JOBS_MAX {
            return None;
        }
        if self.ready.is_empty() || self.total_served >= FAIRNESS_PERIOD {
            self.dispatch_counts.clear();
            self.total_served = 0;
        }
        let served = |check: &BatchCheck| {
            let line = self.handed_out.get(&check.id);
            let served = line.and_then(|line| self.dispatch_counts.get(line));
            served.copied().unwrap_or(0)
        };
        let waiting = self.ready.iter().enumerate();
        let place = match self.total_served % 2 {
            0 => waiting.min_by_key(|(_, check)| served(check))?.0,
            _ => 0,
        };
        let check = self.ready.remove(place)?;
        if let Some(line) = self.handed_out.get(&check.id) {
            *self.dispatch_counts.entry(*line).or_default() += 1;
        }
        self.total_served += 1;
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
            lane: Lane::Loop(number),
            origin,
        }
    }

    #[test]
    fn validation_jobs_are_scheduled_fairly_across_connections() {
        let rules = BatchRules {
            bytes_max: 1,
            for_kraft: false,
        };
        let mut checks = Checks::default();
        let next = |checks: &mut Checks| {
            let check = checks.next().expect("one waits");
            let line = checks.handed_out.remove(&check.id).expect("handed out");
            checks.queues.remove(&line);
            line.0
        };
        let mut order = Vec::new();
        for greedy in [0, 1] {
            checks.dispatch_jobs(
                (rules, KeyRules::default()),
                requester(greedy),
                ProduceRequest::default(),
            );
        }
        for _ in 0..4 {
            let done = next(&mut checks);
            order.push(done);
            let Lane::Loop(greedy) = done else { panic!() };
            checks.dispatch_jobs(
                (rules, KeyRules::default()),
                requester(greedy),
                ProduceRequest::default(),
            );
        }
        assert_eq!(order, [0, 1, 0, 1].map(Lane::Loop));
        checks.dispatch_jobs(
            (rules, KeyRules::default()),
            requester(2),
            ProduceRequest::default(),
        );
        assert_eq!(next(&mut checks), Lane::Loop(2));
        for newcomer in [3, 4, 5] {
            checks.dispatch_jobs(
                (rules, KeyRules::default()),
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
        assert!(checks.next().is_none() && checks.dispatch_counts.is_empty());
    }
}
