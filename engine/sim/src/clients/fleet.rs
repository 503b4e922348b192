//! The state of the workers, which own keys that expire.

use crate::checkers::expiry::{Value, WorkerKey};
use crate::clients::workload::Produced;
use crate::rng::Rng;
use crate::world::queue::Nanos;
use quorate_raft::{Epoch, Offset};
use quorate_replica::client_service::Lane;
use std::collections::BTreeMap;

/// The client loop that serves the workers, with one connection per request.
pub(crate) const WORKER_CLIENT_LOOP: Lane = Lane::Loop(4);

#[derive(Debug, Default)]
pub(crate) struct Worker {
    /// The offset of each value that the worker believes to own.
    pub(crate) owned: BTreeMap<WorkerKey, Offset>,
    /// A value whose reported age has reached its TTL, and that the worker takes over next.
    pub(crate) abandoned: Option<Value>,
}

#[derive(Debug)]
pub(crate) enum WorkerRequest {
    Write {
        produced: Produced,
        /// The key of each record, and whether the record has a value.
        keys: Vec<(WorkerKey, bool)>,
    },
    Renewal {
        sent_at: Nanos,
        /// The epoch of the node that was asked.
        epoch: Epoch,
        /// The epoch of the newest committed batch at `sent_at`.
        committed_epoch: Epoch,
        /// Each value as it was at `sent_at`, and whether that node had to know it to be replaced.
        values: Vec<(Value, bool)>,
    },
    Age(Value),
}

#[derive(Debug)]
pub(crate) struct Fleet {
    /// The workers' own random numbers, so that a run without workers does not depend on them.
    pub(crate) rng: Rng,
    pub(crate) workers: Vec<Worker>,
    /// The time from which the operator tries to turn expiry on.
    pub(crate) switch_at: Nanos,
    /// The worker and the request of each request number that has no response yet.
    pub(crate) pending_requests: BTreeMap<u64, (usize, WorkerRequest)>,
    /// The epoch of a leader that can expire keys after the last fault, and since when it can.
    pub(crate) healthy_leader: Option<(Epoch, Nanos)>,
    /// The last time at which the end of the run waited for keys to expire.
    pub(crate) had_expiring_keys_at: Nanos,
}

impl Fleet {
    /// Creates a fleet that has no workers yet.
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            rng: Rng::new(seed ^ 0x7717_0000),
            workers: Vec::new(),
            switch_at: 0,
            pending_requests: BTreeMap::new(),
            healthy_leader: None,
            had_expiring_keys_at: 0,
        }
    }
}
