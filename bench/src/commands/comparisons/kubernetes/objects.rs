//! Creates, tracks and deletes the live objects of the modelled cluster.

use super::model::{Kind, Workload};
use crate::clients::etcd_link::{Connection, Endpoints, prefix_end};
use crate::measure::Outcome;
use bytes::Bytes;
use quorate_etcd::api::error::{NOT_FOUND, Result};
use quorate_etcd::api::messages::{
    DeleteRequest, Done, GrantRequest, LeaseId, LeaseResponse, Op, PutRequest, TxnRequest,
};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;
use tokio::task::JoinSet;

/// The number of events that an API server attaches to one lease before it requests a new one.
pub(super) const EVENTS_PER_LEASE: u64 = 1000;
pub(super) const LEASE_REUSE_S: u64 = 60;

/// The target size of a transaction during the initial load. etcd keeps its last 5,000 requests in
/// memory, so larger ones would cost it gigabytes.
const TXN_BYTES: usize = 100_000;
const TXN_PUTS_MAX: usize = 128;
const TXNS_IN_FLIGHT: usize = 64;

/// The maximum size of an object's value.
const VALUE_BYTES_MAX: u64 = 1_000_000;

#[derive(Clone, Copy)]
pub(super) struct Pod {
    pub(super) number: u64,
    /// The revision of the pod's last write, or 0 if the pod does not exist.
    pub(super) revision: i64,
}

pub(super) struct Objects {
    pub(super) prefix: String,
    random_bytes: Bytes,
    /// The current revisions of the Lease and Node objects, indexed by kind and then by node
    /// number.
    pub(super) revisions: RefCell<[Vec<i64>; 2]>,
    /// The live pods, oldest first, excluding those that are being replaced.
    pub(super) pods: RefCell<VecDeque<Pod>>,
    /// The next unused object number for each kind.
    next_numbers: [Cell<u64>; 4],
    leases: RefCell<Vec<i64>>,
}

/// Hashes `number` without collisions, so that consecutive objects are spread over the key space.
fn hash_number(number: u64) -> u64 {
    let product = (number + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    product ^ (product >> 32)
}

impl Objects {
    pub(super) fn new(prefix: &str) -> Self {
        let noise = (0..VALUE_BYTES_MAX / 8).flat_map(|number| hash_number(number).to_le_bytes());
        Self {
            prefix: prefix.to_owned(),
            random_bytes: noise.collect(),
            revisions: RefCell::default(),
            pods: RefCell::default(),
            next_numbers: Default::default(),
            leases: RefCell::default(),
        }
    }

    pub(super) fn key_prefix(&self, kind: Kind) -> String {
        format!("{}{}/", self.prefix, kind.name())
    }

    pub(super) fn key(&self, kind: Kind, number: u64) -> Bytes {
        let prefix = &self.prefix;
        let kind = kind.name();
        let name = hash_number(number);
        format!(
            "{prefix}{kind}/namespace-{:03}/object-name-{name:016x}",
            name % 500
        )
        .into()
    }

    pub(super) fn put_request(
        &self,
        load: &Workload,
        kind: Kind,
        number: u64,
        lease: i64,
    ) -> PutRequest {
        PutRequest {
            key: self.key(kind, number),
            value: self.random_bytes.slice(..load.value_bytes(kind)),
            lease,
            ..PutRequest::default()
        }
    }

    pub(super) fn allocate_numbers(&self, kind: Kind, count: u64) -> Range<u64> {
        let next = &self.next_numbers[kind as usize];
        let first = next.replace(next.get() + count);
        first..first + count
    }

    pub(super) async fn grant_lease(&self, link: &Connection, seconds: u64) -> Result<i64> {
        let request = GrantRequest {
            ttl: seconds as i64,
            id: 0,
        };
        let lease: LeaseResponse = link.call("Lease/LeaseGrant", &request).await?;
        self.leases.borrow_mut().push(lease.id);
        Ok(lease.id)
    }

    /// Creates objects until the store holds as many as `load` requires.
    pub(super) async fn create_missing(
        self: &Rc<Self>,
        endpoints: &Endpoints,
        load: &Workload,
    ) -> Outcome<()> {
        let leader = endpoints.find_leader().await.unwrap_or(0);
        let links = [(); 4].map(|()| Rc::new(Connection::new(endpoints, leader)));
        for kind in Kind::ALL {
            let present = match kind {
                Kind::Pod => self.pods.borrow().len() as u64,
                _ => self.next_numbers[kind as usize].get(),
            };
            let numbers =
                self.allocate_numbers(kind, load.object_count(kind).saturating_sub(present));
            if let Some(revisions) = self.revisions.borrow_mut().get_mut(kind as usize) {
                revisions.resize(numbers.end as usize, 0);
            }
            let in_txn = (TXN_BYTES / load.value_bytes(kind)).clamp(1, TXN_PUTS_MAX);
            let in_task = match kind {
                Kind::Event => EVENTS_PER_LEASE,
                _ => in_txn as u64,
            };
            let mut tasks = JoinSet::new();
            let firsts = numbers.clone().step_by(in_task as usize);
            for (first, link) in firsts.zip(links.iter().cycle()) {
                if tasks.len() >= TXNS_IN_FLIGHT
                    && let Some(done) = tasks.join_next().await
                {
                    done??;
                }
                // Stagger the TTLs, so that the events expire as if they had been written over
                // time.
                let lifetime = u64::from(load.model.event_seconds) * (first - numbers.start);
                let ttl = LEASE_REUSE_S + lifetime / (numbers.end - numbers.start);
                let own = Vec::from_iter(first..numbers.end.min(first + in_task));
                let objects = Rc::clone(self);
                let link = Rc::clone(link);
                let load = load.clone();
                tasks.spawn_local(async move {
                    let lease = match kind {
                        Kind::Event => objects.grant_lease(&link, ttl).await?,
                        _ => 0,
                    };
                    for numbers in own.chunks(in_txn) {
                        objects.put_all(&link, &load, kind, numbers, lease).await?;
                    }
                    Result::Ok(())
                });
            }
            while let Some(done) = tasks.join_next().await {
                done??;
            }
        }
        Ok(())
    }

    async fn put_all(
        &self,
        link: &Connection,
        load: &Workload,
        kind: Kind,
        numbers: &[u64],
        lease: i64,
    ) -> Result<()> {
        let put = |number: &u64| Op::Put(&self.put_request(load, kind, *number, lease)).into();
        let request = TxnRequest {
            success: numbers.iter().map(put).collect(),
            ..TxnRequest::default()
        };
        let done: Done = link.call("KV/Txn", &request).await?;
        let revision = done.header.unwrap_or_default().revision;
        for &number in numbers {
            match kind {
                Kind::Pod => self.pods.borrow_mut().push_back(Pod { number, revision }),
                Kind::Event => {}
                _ => self.revisions.borrow_mut()[kind as usize][number as usize] = revision,
            }
        }
        Ok(())
    }

    /// Deletes the keys and the leases of the run.
    pub(super) async fn delete_all(&self, link: &Connection) -> Result<()> {
        for id in self.leases.take() {
            let request = LeaseId { id, keys: false };
            match link.call::<Done>("Lease/LeaseRevoke", &request).await {
                Err(error) if error.code != NOT_FOUND => return Err(error),
                _ => {}
            }
        }
        for prefix in Kind::ALL.map(|kind| self.key_prefix(kind)) {
            let request = DeleteRequest {
                range_end: prefix_end(&prefix),
                key: prefix.into(),
                prev_kv: false,
            };
            link.call::<Done>("KV/DeleteRange", &request).await?;
        }
        Ok(())
    }
}
