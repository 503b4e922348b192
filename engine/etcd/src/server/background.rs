//! Background tasks that run for the lifetime of a member, such as leader monitoring, lease expiry
//! and auto-compaction.

use super::member::{HealthState, Member};
use super::{lease_ages, members, memory, pages, peer_admission, renewals, voters};
use crate::api::messages::Revision;
use crate::state::ids::member_id;
use crate::state::life_cycle::MemberPhase;
use crate::state::store::Command;
use quorate_engine::Fault;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::sleep;

const TICK_INTERVAL: Duration = Duration::from_millis(100);
/// How long the member may be without a leader before calls that require one fail.
const LEADERLESS_TIMEOUT: Duration = Duration::from_secs(3);
/// The minimum time that a leader takes to detect the loss of its quorum, with the default
/// timeouts.
const QUORUM_LOSS_DETECTION_TIME: Duration = Duration::from_millis(1500);
/// How long a member with a disk fault may lag before it is considered stalled. This is longer than
/// an election takes.
const DISK_FAULT_STALL_THRESHOLD: Duration = Duration::from_secs(2);
const LEASE_EXPIRIES_PER_TICK: usize = 2000;

/// How much key history auto-compaction retains.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum CompactionRetention {
    Time(Duration),
    Revisions(i64),
}

/// Spawns the member's background tasks. Dropping the returned set aborts them.
pub fn spawn_tasks(member: &Arc<Member>, retention: Option<CompactionRetention>) -> JoinSet<()> {
    let mut all = JoinSet::new();
    let leading = Arc::clone(member);
    all.spawn(async move { voters::reconcile(&leading).await });
    all.spawn(run_auth_maintenance(Arc::clone(member)));
    all.spawn(warn_before_quota_is_full(Arc::clone(member)));
    all.spawn(monitor_leader_and_health(Arc::clone(member)));
    all.spawn(run_lease_clock(Arc::clone(member)));
    all.spawn(expire_leases_and_members(Arc::clone(member)));
    let leading = Arc::clone(member);
    all.spawn(async move { lease_ages::run(&leading).await });
    all.spawn(super::round_trips::measure(Arc::clone(member)));
    all.spawn(super::reachability::run_probes(Arc::clone(member)));
    all.spawn(memory::reclaim(Arc::clone(member)));
    for member in std::iter::repeat_n(Arc::clone(member), renewals::WORKER_COUNT) {
        all.spawn(async move { renewals::run_worker(&member).await });
    }
    retention.map(|retention| all.spawn(run_auto_compaction(Arc::clone(member), retention)));
    all
}

/// Periodically removes expired auth tokens, and warns if an unprotected peer port allows bypassing
/// authentication.
async fn run_auth_maintenance(member: Arc<Member>) {
    let mut was_auth_enabled = false;
    for round in 0..u64::MAX {
        sleep(5 * TICK_INTERVAL).await;
        let is_auth_enabled = member.state_machine.is_auth_enabled();
        if let Some(url) = &member.peer_port.unauthenticated_url
            && is_auth_enabled
            && !was_auth_enabled
        {
            tracing::warn!(
                "authentication is enabled, but anyone who reaches {url} can pose as a member, and \
                 read and write all keys. Use --secret, or https and --peer-trusted-ca-file"
            );
        }
        was_auth_enabled = is_auth_enabled;
        if round.is_multiple_of(60) {
            member.state_machine.lock().auth_tokens.remove_expired();
        }
    }
}

/// Logs a warning each time the store grows to 90 % of its quota.
async fn warn_before_quota_is_full(member: Arc<Member>) {
    let quota = member.limits.storage_quota_bytes;
    let mut was_near = false;
    loop {
        sleep(10 * TICK_INTERVAL).await;
        let used = member.state_machine.lock().store.used_quota_bytes();
        let is_near = used >= quota / 10 * 9;
        if is_near && !was_near {
            tracing::warn!(
                used,
                quota,
                "the store has nearly reached --quota-backend-bytes, at which puts are refused. \
                 Delete keys and compact, or raise the quota"
            );
        }
        was_near = is_near;
    }
}

async fn monitor_leader_and_health(member: Arc<Member>) {
    let mut leaderless = Duration::ZERO;
    let mut current_at = Instant::now();
    let mut epoch = 0;
    let mut had_majority = false;
    let mut published = None;
    loop {
        let status = member.node.status();
        if status.leader.is_some() {
            member
                .leader_changes
                .fetch_add((status.epoch != epoch).into(), Ordering::Relaxed);
            epoch = status.epoch;
        }
        // Count ticks instead of wall-clock time, because a paused process has had no chance to
        // find a leader.
        leaderless = match (status.leader, status.health.fault) {
            (None, _) => leaderless + TICK_INTERVAL,
            (_, Some(Fault::NoMajority)) if had_majority => QUORUM_LOSS_DETECTION_TIME,
            (_, Some(Fault::NoMajority)) => leaderless + TICK_INTERVAL,
            _ => Duration::ZERO,
        };
        had_majority = status.leads && leaderless.is_zero();
        if status.health.is_current {
            current_at = Instant::now();
        }
        let of_disk = status.health.fault.filter(|fault| fault.is_disk_fault());
        if leaderless >= LEADERLESS_TIMEOUT && !member.health_state().is_leaderless {
            warn_of_pending_voters(&member);
        }
        let listed = members::local_member_list(&member);
        peer_admission::update_admission(&member);
        if published.as_ref() != Some(&listed) {
            pages::publish_peer_port_pages(&member, listed.clone());
            published = Some(listed);
        }
        member.health_state.send_if_modified(|known| {
            let now = HealthState {
                is_leaderless: leaderless >= LEADERLESS_TIMEOUT,
                blocking_disk_fault: of_disk
                    .filter(|_| current_at.elapsed() > DISK_FAULT_STALL_THRESHOLD),
                ..*known
            };
            std::mem::replace(known, now) != now
        });
        sleep(TICK_INTERVAL).await;
    }
}

/// Explains why there may be no leader although most listed voters run.
fn warn_of_pending_voters(member: &Member) {
    let membership = member.membership();
    for id in membership.members_needing_action() {
        if matches!(
            membership.member_phase(id),
            MemberPhase::Joining | MemberPhase::Emptied
        ) {
            tracing::warn!(
                "there is no leader, and member {id:x} cannot vote until it has caught up with \
                 one. Start the other voters. If a majority is permanently lost, stop all members \
                 and start one that still has its data with --force-new-cluster"
            );
        }
    }
}

/// Advances the lease clock while a quorum confirms that this member leads. It waits for no commit,
/// so slow commits do not lengthen the leases.
async fn run_lease_clock(member: Arc<Member>) {
    loop {
        sleep(TICK_INTERVAL).await;
        if member.node.status().leads
            && member.catch_up().await.is_ok()
            && let Some(deadlines) = &mut member.state_machine.lock().lease_deadlines
        {
            deadlines.tick();
        }
    }
}

/// Periodically expires leases and unlists unresponsive non-voters while this member is the leader.
async fn expire_leases_and_members(member: Arc<Member>) {
    loop {
        sleep(TICK_INTERVAL).await;
        if member.node.status().leads
            && let Some((epoch, due)) = next_expiry_command(&member)
        {
            // On failure, the next tick retries.
            let _ = member.propose_in_epoch(epoch, due).await;
        }
    }
}

fn next_expiry_command(member: &Member) -> Option<(u32, Command)> {
    let voters = member.node.status().voters;
    let state = &mut *member.state_machine.lock();
    let deadlines = state.lease_deadlines.as_mut()?;
    let store = &state.store;
    let mut others = store
        .cluster
        .members
        .iter()
        .map(|one| one.id)
        .filter(|id| voters.iter().all(|voter| member_id(*voter) != *id))
        .filter(|id| store.roster.requested_role(*id) == 0);
    let expiries = if store.has_corrupt_alarm() {
        0
    } else {
        LEASE_EXPIRIES_PER_TICK
    };
    let due = Command {
        expire: deadlines
            .expired_leases()
            .take(expiries)
            .map(|id| store.leases[&id].clone())
            .collect(),
        forget_member: others
            .find(|id| deadlines.is_member_unresponsive(*id))
            .unwrap_or(0),
        ..Command::default()
    };
    (due != Command::default()).then_some((deadlines.leader_epoch, due))
}

/// Runs auto-compaction. Only the leader compacts, but every member samples its revision over time,
/// so that a new leader knows the age of revisions.
async fn run_auto_compaction(member: Arc<Member>, retention: CompactionRetention) {
    // Give lagging watches a grace period, even if few revisions are retained.
    let (age, kept) = match retention {
        CompactionRetention::Time(age) => (age, 0),
        CompactionRetention::Revisions(kept) => (Duration::from_secs(10), kept),
    };
    let mut noted = VecDeque::new();
    member.cluster_id_and_term_offset.wait().await;
    loop {
        let (revision, compacted) = {
            let keys = &member.state_machine.lock().store.keys;
            (keys.revision, keys.compact_revision)
        };
        noted.push_back((Instant::now(), revision - kept));
        let old = std::iter::from_fn(|| noted.pop_front_if(|(at, _)| at.elapsed() >= age)).last();
        if let Some((_, revision)) = old
            && revision > compacted.max(1)
            && member.node.status().leads
        {
            let _ = member
                .propose(|command| command.compact = Some(Revision { revision }))
                .await;
        }
        sleep((age / 10).clamp(TICK_INTERVAL, Duration::from_secs(60))).await;
    }
}
