//! The local cluster member, through which RPC handlers read the state and propose commands.

use super::passwords::PasswordHasher;
use super::peer_port::PeerPort;
use super::tokens::TokenProvider;
use crate::api::error::{Error, Result, UNAVAILABLE};
use crate::api::messages::{Header, MemberInfo};
use crate::state::ids::member_id;
use crate::state::life_cycle::Membership;
use crate::state::machine::{EtcdStateMachine, State};
use crate::state::rights::Caller;
use crate::state::store::Command;
use crate::state::txn::OpOutcome;
use parking_lot::MutexGuard;
use prost::Message;
use quorate_engine::{Fault, Health, Node, Pending, Proposal};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, Semaphore, SetOnce, mpsc, oneshot, watch};

/// How often a write checks for a leader while there is none.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How long a call waits for the quorum before it fails.
pub const QUORUM_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout for a linearizable read on a member that is stalled by a disk fault. The read is
/// still attempted, because the local state may be recent enough.
const DISK_FAULT_READ_TIMEOUT: Duration = Duration::from_millis(300);

#[derive(Clone)]
pub struct Limits {
    pub storage_quota_bytes: i64,
    pub txn_ops_max: usize,
    pub request_bytes_max: usize,
    pub watch_progress_interval: Duration,
}

/// The settings for authentication and membership changes.
pub struct AuthAndMembershipSettings {
    pub token_provider: TokenProvider,
    pub bcrypt_cost: u32,
    pub learners_max: u32,
    /// Whether to reject a membership change after which the started voters would not form a
    /// majority (`--strict-reconfig-check`).
    pub has_strict_reconfig_check: bool,
}

/// The identity of this member and the cluster settings that it started with.
pub struct MemberSetup {
    pub info: MemberInfo,
    /// The other members listed in `--initial-cluster`, used to name voters that have never
    /// started.
    pub initial_members: Vec<MemberInfo>,
    pub peer_port: PeerPort,
    /// Whether the member was started with `--force-new-cluster`, and must therefore remove all
    /// other members.
    pub is_force_new_cluster: bool,
    /// Whether this member's peer URL comes from a MemberUpdate RPC instead of its flags.
    pub has_updated_peer_url: bool,
}

/// The health and lifecycle state of a member, which decides whether calls are aborted or rejected.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct HealthState {
    /// Whether the member has been without a quorum-backed leader for several seconds.
    pub is_leaderless: bool,
    /// The disk fault that currently prevents this member from following the log, if any. Clients
    /// must then use other members.
    pub blocking_disk_fault: Option<Fault>,
    pub is_stopping: bool,
    /// The latest result of [`Member::is_pending_voter`], for streams that wait for it to change.
    pub is_pending_voter: bool,
}

pub struct LeaseRenewalRequest {
    pub leases: Vec<i64>,
    /// The channel that receives the response header and the new TTL of each lease.
    pub result_sender: oneshot::Sender<Result<(Option<Header>, Vec<i64>)>>,
}

pub struct Member {
    pub node: Node<EtcdStateMachine>,
    pub state_machine: EtcdStateMachine,
    pub limits: Limits,
    pub info: MemberInfo,
    /// A random number that distinguishes this start of the member from its others.
    pub incarnation_id: i64,
    pub initial_members: Vec<MemberInfo>,
    pub peer_port: PeerPort,
    pub is_force_new_cluster: bool,
    /// Whether this member's peer URL comes from a MemberUpdate RPC instead of its flags.
    pub has_updated_peer_url: bool,
    pub token_provider: TokenProvider,
    pub password_hasher: PasswordHasher,
    pub learners_max: u32,
    pub has_strict_reconfig_check: bool,
    /// The cluster ID and the Raft term offset carried over from a restore or import. Set once the
    /// member has caught up and is ready to serve.
    pub cluster_id_and_term_offset: SetOnce<(u64, u64)>,
    pub health_state: watch::Sender<HealthState>,
    /// The queue of lease renewals that are waiting to be sent to the leader.
    pub lease_renewal_queue: (
        mpsc::UnboundedSender<LeaseRenewalRequest>,
        Mutex<mpsc::UnboundedReceiver<LeaseRenewalRequest>>,
    ),
    pub leader_changes: AtomicU64,
    pub failed_proposals: AtomicU64,
    pub pending_proposals: AtomicU64,
    pub lease_renewal_rounds: AtomicU64,
    /// A semaphore that limits the number of threads running slow reads.
    pub blocking_scan_permits: std::sync::Arc<Semaphore>,
}

/// Counts a proposal as pending until it completes or its call is dropped.
struct PendingProposal<'a>(&'a AtomicU64);

impl<'a> PendingProposal<'a> {
    fn begin(count: &'a AtomicU64) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for PendingProposal<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

pub fn random_id() -> i64 {
    (getrandom::u64().expect("the kernel has random numbers") >> 1)
        .cast_signed()
        .max(1)
}

pub async fn with_timeout<T>(call: Pending<T>) -> Result<T> {
    Ok(tokio::time::timeout(QUORUM_TIMEOUT, call)
        .await
        .map_err(|_| Error::TIMEOUT)??)
}

/// Converts a node fault to an UNAVAILABLE error, which makes clients try another member.
pub fn unavailable_error(fault: Fault) -> Error {
    Error::new(UNAVAILABLE, format!("etcdserver: {fault}"))
}

impl Member {
    pub fn new(
        node: Node<EtcdStateMachine>,
        state_machine: EtcdStateMachine,
        limits: Limits,
        rules: AuthAndMembershipSettings,
        place: MemberSetup,
    ) -> Self {
        let (
            cluster_id_and_term_offset,
            health_state,
            leader_changes,
            failed_proposals,
            lease_renewal_rounds,
        ) = Default::default();
        let (renewals, waiting) = mpsc::unbounded_channel();
        let blocking_scan_permits =
            Semaphore::new(1 + tokio::runtime::Handle::current().metrics().num_workers()).into();
        Self {
            node,
            state_machine,
            limits,
            info: place.info,
            incarnation_id: random_id(),
            initial_members: place.initial_members,
            peer_port: place.peer_port,
            is_force_new_cluster: place.is_force_new_cluster,
            has_updated_peer_url: place.has_updated_peer_url,
            token_provider: rules.token_provider,
            password_hasher: PasswordHasher::new(rules.bcrypt_cost),
            learners_max: rules.learners_max,
            has_strict_reconfig_check: rules.has_strict_reconfig_check,
            cluster_id_and_term_offset,
            health_state,
            lease_renewal_queue: (renewals, waiting.into()),
            leader_changes,
            failed_proposals,
            pending_proposals: AtomicU64::new(0),
            lease_renewal_rounds,
            blocking_scan_permits,
        }
    }

    pub fn response_header(&self, revision: i64) -> Option<Header> {
        let (cluster_id, earlier_terms) = self
            .cluster_id_and_term_offset
            .get()
            .copied()
            .unwrap_or_default();
        Some(Header {
            cluster_id,
            member_id: self.info.id,
            revision,
            raft_term: earlier_terms + u64::from(self.node.status().epoch),
        })
    }

    /// Returns the cluster's active state version, or 0 until this member has caught up.
    pub fn state_version(&self) -> u16 {
        self.node.status().lowest_version
    }

    /// Returns the members and their phases according to this member's local state.
    pub fn membership(&self) -> Membership {
        let voters = self
            .node
            .status()
            .voters
            .into_iter()
            .map(member_id)
            .collect();
        self.state_machine.lock().membership(voters)
    }

    /// Returns whether this member is listed as a voter, although its vote does not count yet.
    pub fn is_pending_voter(&self) -> bool {
        self.membership()
            .is_pending_voter(self.info.id, self.node.status().is_voter)
    }

    pub fn health_state(&self) -> HealthState {
        *self.health_state.borrow()
    }

    /// Locks the state, first waiting for any snapshot that is being loaded.
    pub async fn lock_state_when_loaded(&self) -> MutexGuard<'_, State> {
        loop {
            if let state = self.state_machine.lock()
                && !state.is_loading_snapshot()
            {
                return state;
            }
            Box::pin(tokio::time::sleep(Duration::from_millis(20))).await;
        }
    }

    /// Locks the state, waiting at most `QUORUM_TIMEOUT` for any snapshot that is being loaded.
    pub async fn lock_state(&self) -> Result<MutexGuard<'_, State>> {
        let loaded = tokio::time::timeout(QUORUM_TIMEOUT, self.lock_state_when_loaded()).await;
        loaded.map_err(|_| Error::TIMEOUT)
    }

    pub fn health(&self) -> Health {
        self.node.health()
    }

    pub fn current_response_header(&self) -> Option<Header> {
        let revision = self.state_machine.lock().store.keys.revision;
        self.response_header(revision)
    }

    /// Waits until the member has caught up after startup. Until then, its state can be older than
    /// what it served before the restart.
    pub async fn wait_until_ready(&self) -> Result<()> {
        if !self.cluster_id_and_term_offset.initialized() {
            Box::pin(tokio::time::timeout(
                QUORUM_TIMEOUT,
                self.cluster_id_and_term_offset.wait(),
            ))
            .await
            .map_err(|_| Error::TIMEOUT)?;
        }
        Ok(())
    }

    /// Waits until the local state includes all committed writes, which makes the next read
    /// linearizable.
    pub async fn catch_up(&self) -> Result<()> {
        let read = self.node.read(|_| ());
        let stuck = self.health_state().blocking_disk_fault;
        match stuck {
            None => with_timeout(read).await,
            Some(fault) => {
                let result = Box::pin(tokio::time::timeout(DISK_FAULT_READ_TIMEOUT, read)).await;
                Ok(result.map_err(|_| unavailable_error(fault))??)
            }
        }
    }

    /// Proposes a command on behalf of the member itself, which is exempt from permission checks.
    pub fn propose(
        &self,
        fill: impl FnOnce(&mut Command),
    ) -> impl Future<Output = Result<OpOutcome>> {
        self.propose_encoded(
            None,
            self.encode_command(Command::build(fill), &Caller::internal()),
        )
    }

    pub fn propose_as_caller(
        &self,
        caller: &Caller,
        fill: impl FnOnce(&mut Command),
    ) -> impl Future<Output = Result<OpOutcome>> {
        self.propose_encoded(None, self.encode_command(Command::build(fill), caller))
    }

    pub async fn propose_in_epoch(&self, epoch: u32, command: Command) -> Result<OpOutcome> {
        let encoded = self.encode_command(command, &Caller::internal());
        self.propose_encoded(Some(epoch), encoded).await
    }

    /// Encodes a command, and returns its required state version and its bytes. A pending call
    /// keeps only these, so that its future stays small.
    fn encode_command(&self, mut command: Command, caller: &Caller) -> (u16, Vec<u8>) {
        command.quota = self.limits.storage_quota_bytes;
        command.caller = (*caller != Caller::default()).then(|| caller.clone());
        (command.required_state_version(), command.encode_to_vec())
    }

    fn awaits_leader(&self) -> bool {
        self.node.status().leader.is_none() && !self.health_state().is_stopping
    }

    async fn propose_encoded(
        &self,
        only_in_epoch: Option<u32>,
        (version, bytes): (u16, Vec<u8>),
    ) -> Result<OpOutcome> {
        let start = Instant::now();
        let stuck = self.health_state().blocking_disk_fault;
        // Fail early: the leader would commit the command, but this member would never learn the
        // result.
        stuck.map(unavailable_error).map_or(Ok(()), Err)?;
        let _pending = PendingProposal::begin(&self.pending_proposals);
        loop {
            let timeout = QUORUM_TIMEOUT.saturating_sub(start.elapsed());
            // The engine would keep the command even if its client leaves, and send it to the next
            // leader. It could then overwrite a later write.
            if only_in_epoch.is_none() && !timeout.is_zero() && self.awaits_leader() {
                Box::pin(tokio::time::sleep(LEADER_POLL_INTERVAL)).await;
                continue;
            }
            let proposal = Proposal {
                only_in_epoch,
                timeout,
                ..Proposal::from(&bytes)
            };
            // Concurrent calls have no order, so small ones may overtake large ones.
            match self
                .node
                .propose_unordered_with_version(version, proposal)
                .await
            {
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
