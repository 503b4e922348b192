//! One member as the calls see it: its node, its state, and its limits.

use super::passwords::Passwords;
use super::tokens::Tokens;
use crate::api::error::{Error, Result, UNAVAILABLE};
use crate::api::messages::{Header, MemberInfo};
use crate::state::machine::{Machine, State};
use crate::state::rights::Caller;
use crate::state::store::Command;
use crate::state::txn::Outcome;
use parking_lot::MutexGuard;
use prost::Message;
use quorate_engine::{Fault, Health, Node, Pending, Proposal};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, Semaphore, SetOnce, mpsc, oneshot, watch};

/// A call fails after this time without a quorum.
pub const TIMEOUT: Duration = Duration::from_secs(5);

/// A member that cannot follow may still have all that a read needs. It finds out in this time.
const STUCK_TIMEOUT: Duration = Duration::from_millis(300);

#[derive(Clone)]
pub struct Limits {
    pub quota: i64,
    pub txn_ops: usize,
    pub request_bytes: usize,
    pub progress_interval: Duration,
}

/// The settings for logins and for the member calls.
pub struct Rules {
    pub tokens: Tokens,
    pub bcrypt_cost: u32,
    pub learners_max: u32,
    /// A member call is refused if it leaves a majority that has never run.
    pub is_strict: bool,
}

/// The place of a member among the others.
pub struct Place {
    pub info: MemberInfo,
    /// The voters of `--initial-cluster`, by which it can name those that have never run.
    pub founders: Vec<MemberInfo>,
    /// Its peer URL, if peers need no certificate.
    pub open_peer_port: Option<String>,
    /// It has `--force-new-cluster`, so all other members must go.
    pub is_forced: bool,
    /// Its peer URL is that of a MemberUpdate, and not the choice of its flags.
    pub follows_update: bool,
}

/// What makes calls end or fail.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct Condition {
    /// It has run for some seconds without a leader that has a majority.
    pub is_cut_off: bool,
    /// The fault of its disk, while that keeps it from following. Clients must use other members.
    pub stuck: Option<Fault>,
    pub is_stopping: bool,
    /// MemberRemove has named it, and it votes no more.
    pub is_removed: bool,
}

pub struct Renewal {
    pub leases: Vec<i64>,
    /// Gets a header, and the TTL of each lease.
    pub done: oneshot::Sender<Result<(Option<Header>, Vec<i64>)>>,
}

pub struct Member {
    pub node: Node<Machine>,
    pub machine: Machine,
    pub limits: Limits,
    pub info: MemberInfo,
    pub founders: Vec<MemberInfo>,
    pub open_peer_port: Option<String>,
    pub is_forced: bool,
    /// Its peer URL is that of a MemberUpdate, and not the choice of its flags.
    pub follows_update: bool,
    pub tokens: Tokens,
    pub passwords: Passwords,
    pub learners_max: u32,
    pub is_strict: bool,
    /// The cluster's id and its earlier terms. They are set when the state has caught up.
    pub cluster: SetOnce<(u64, u64)>,
    pub condition: watch::Sender<Condition>,
    /// The streams that wait for the leader to renew their leases.
    pub renewals: (
        mpsc::UnboundedSender<Renewal>,
        Mutex<mpsc::UnboundedReceiver<Renewal>>,
    ),
    pub leader_changes: AtomicU64,
    pub failed_proposals: AtomicU64,
    pub renewal_rounds: AtomicU64,
    /// The threads for long reads.
    pub scans: std::sync::Arc<Semaphore>,
}

/// etcd's tools print a member's id in hex, and it then has the digits of the node's id.
pub fn member_id(node_id: i32) -> u64 {
    u64::from_str_radix(&node_id.to_string(), 16).unwrap_or(0)
}

/// The reverse of [`member_id`].
pub fn node_id_of(member_id: u64) -> Option<i32> {
    format!("{member_id:x}").parse().ok()
}

pub fn random_id() -> i64 {
    (getrandom::u64().expect("the kernel has random numbers") >> 1)
        .cast_signed()
        .max(1)
}

pub async fn in_time<T>(call: Pending<T>) -> Result<T> {
    Ok(tokio::time::timeout(TIMEOUT, call)
        .await
        .map_err(|_| Error::TIMEOUT)??)
}

/// Clients try another member after this error.
pub fn unavailable(fault: Fault) -> Error {
    Error::new(UNAVAILABLE, format!("etcdserver: {fault}"))
}

impl Member {
    pub fn new(
        node: Node<Machine>,
        machine: Machine,
        limits: Limits,
        rules: Rules,
        place: Place,
    ) -> Self {
        let (cluster, condition, leader_changes, failed_proposals, renewal_rounds) =
            Default::default();
        let (renewals, waiting) = mpsc::unbounded_channel();
        let scans =
            Semaphore::new(1 + tokio::runtime::Handle::current().metrics().num_workers()).into();
        Self {
            node,
            machine,
            limits,
            info: place.info,
            founders: place.founders,
            open_peer_port: place.open_peer_port,
            is_forced: place.is_forced,
            follows_update: place.follows_update,
            tokens: rules.tokens,
            passwords: Passwords::new(rules.bcrypt_cost),
            learners_max: rules.learners_max,
            is_strict: rules.is_strict,
            cluster,
            condition,
            renewals: (renewals, waiting.into()),
            leader_changes,
            failed_proposals,
            renewal_rounds,
            scans,
        }
    }

    pub fn header(&self, revision: i64) -> Option<Header> {
        let (cluster_id, earlier_terms) = self.cluster.get().copied().unwrap_or_default();
        Some(Header {
            cluster_id,
            member_id: self.info.id,
            revision,
            raft_term: earlier_terms + u64::from(self.node.status().epoch),
        })
    }

    /// The active version of the state. It is 0 until this member has caught up.
    pub fn version(&self) -> u16 {
        self.node.status().lowest_version
    }

    pub fn condition(&self) -> Condition {
        *self.condition.borrow()
    }

    /// The state for a look at its keys. It waits while they are loaded from a snapshot.
    pub async fn loaded(&self) -> MutexGuard<'_, State> {
        loop {
            if let state = self.machine.lock()
                && !state.is_loading()
            {
                return state;
            }
            Box::pin(tokio::time::sleep(Duration::from_millis(20))).await;
        }
    }

    /// The same for a call, which does not wait without end.
    pub async fn state(&self) -> Result<MutexGuard<'_, State>> {
        let loaded = tokio::time::timeout(TIMEOUT, self.loaded()).await;
        loaded.map_err(|_| Error::TIMEOUT)
    }

    pub fn health(&self) -> Health {
        self.node.health()
    }

    pub fn header_of_now(&self) -> Option<Header> {
        let revision = self.machine.lock().store.keys.revision;
        self.header(revision)
    }

    /// After a start the state is older than before, until it has caught up.
    pub async fn ready(&self) -> Result<()> {
        if !self.cluster.initialized() {
            Box::pin(tokio::time::timeout(TIMEOUT, self.cluster.wait()))
                .await
                .map_err(|_| Error::TIMEOUT)?;
        }
        Ok(())
    }

    /// Makes the next look at the state linearizable.
    pub async fn catch_up(&self) -> Result<()> {
        let (read, stuck) = (self.node.read(|_| ()), self.condition().stuck);
        match stuck {
            None => in_time(read).await,
            Some(fault) => {
                let result = Box::pin(tokio::time::timeout(STUCK_TIMEOUT, read)).await;
                Ok(result.map_err(|_| unavailable(fault))??)
            }
        }
    }

    /// A command of the member itself.
    pub fn propose(
        &self,
        fill: impl FnOnce(&mut Command),
    ) -> impl Future<Output = Result<Outcome>> {
        self.commit(None, self.encode(Command::with(fill), &Caller::member()))
    }

    pub fn propose_for(
        &self,
        caller: &Caller,
        fill: impl FnOnce(&mut Command),
    ) -> impl Future<Output = Result<Outcome>> {
        self.commit(None, self.encode(Command::with(fill), caller))
    }

    pub async fn propose_in(&self, epoch: u32, command: Command) -> Result<Outcome> {
        let encoded = self.encode(command, &Caller::member());
        self.commit(Some(epoch), encoded).await
    }

    /// The version that a command needs, and its bytes. A call that waits holds only these, so its
    /// task is small.
    fn encode(&self, mut command: Command, caller: &Caller) -> (u16, Vec<u8>) {
        command.quota = self.limits.quota;
        command.caller = (*caller != Caller::default()).then(|| caller.clone());
        (command.version(), command.encode_to_vec())
    }

    async fn commit(
        &self,
        only_in_epoch: Option<u32>,
        (version, bytes): (u16, Vec<u8>),
    ) -> Result<Outcome> {
        let (start, stuck) = (Instant::now(), self.condition().stuck);
        // The leader would commit it, and this member would never learn the result.
        stuck.map(unavailable).map_or(Ok(()), Err)?;
        loop {
            let timeout = TIMEOUT.saturating_sub(start.elapsed());
            let proposal = Proposal {
                only_in_epoch,
                timeout,
                ..Proposal::from(&bytes)
            };
            match self.node.propose_with_version(version, proposal).await {
                Ok(applied) => return applied.output,
                Err(quorate_engine::Error::Busy) if !timeout.is_zero() => {
                    Box::pin(tokio::time::sleep(Duration::from_millis(50))).await
                }
                Err(error @ quorate_engine::Error::NeedsVersion { .. }) => return Err(error.into()),
                Err(error) => {
                    self.failed_proposals.fetch_add(1, Ordering::Relaxed);
                    let is_refused = matches!(error, quorate_engine::Error::NotCommitted(_));
                    let health = self.health();
                    let is_full = health.is_disk_full || health.fault == Some(Fault::MajorityFull);
                    Error::NO_SPACE.unless(!is_refused || !is_full)?;
                    return Err(error.into());
                }
            }
        }
    }
}
