//! The work that no client asks for. Each function runs as long as the member.

use super::member::{Condition, Member, member_id};
use super::{memory, presence, renewals, voters};
use crate::api::messages::Revision;
use crate::state::store::Command;
use quorate_engine::Fault;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::sleep;

const TICK: Duration = Duration::from_millis(100);
/// Calls that need a leader fail after this time without one.
const CUT_OFF_AFTER: Duration = Duration::from_secs(3);
/// With the default timeouts, a leader takes at least so long to miss its majority.
const MAJORITY_MISSED_AFTER: Duration = Duration::from_millis(1500);
/// An election takes less.
const STUCK_AFTER: Duration = Duration::from_secs(2);
const EXPIRIES_PER_TICK: usize = 2000;

/// The history that automatic compaction keeps.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Retention {
    Time(Duration),
    Revisions(i64),
}

/// They end when the result is dropped.
pub fn start(member: &Arc<Member>, retention: Option<Retention>) -> JoinSet<()> {
    let (mut all, [own, leading]) = (JoinSet::new(), [member; 2].map(Arc::clone));
    all.spawn(async move { presence::keep(&own).await });
    all.spawn(async move { voters::follow_wishes(&leading).await });
    all.spawn(mind_users(Arc::clone(member)));
    all.spawn(follow_leader(Arc::clone(member)));
    all.spawn(expire(Arc::clone(member)));
    all.spawn(super::round_trips::measure(Arc::clone(member)));
    all.spawn(memory::keep_tidy(Arc::clone(member)));
    for member in std::iter::repeat_n(Arc::clone(member), renewals::ASKERS) {
        all.spawn(async move { renewals::keep_asking(&member).await });
    }
    retention.map(|retention| all.spawn(compact(Arc::clone(member), retention)));
    all
}

/// Forgets tokens that have ended, and warns of a peer port that bypasses the users.
async fn mind_users(member: Arc<Member>) {
    let mut was_guarded = false;
    for round in 0_u64.. {
        sleep(5 * TICK).await;
        let is_guarded = member.machine.is_guarded();
        if let Some(url) = member.open_peer_port.as_ref()
            && is_guarded
            && !was_guarded
        {
            tracing::warn!(
                "authentication is enabled, but anyone who reaches {url} can read and write all \
                 keys without it. Use https and --peer-trusted-ca-file"
            );
        }
        was_guarded = is_guarded;
        if round.is_multiple_of(60) {
            member.machine.lock().sessions.forget_ended();
        }
    }
}

async fn follow_leader(member: Arc<Member>) {
    let (mut leaderless, mut current_at, mut epoch) = (Duration::ZERO, Instant::now(), 0);
    let mut had_majority = false;
    loop {
        let status = member.node.status();
        if status.leader.is_some() {
            member
                .leader_changes
                .fetch_add((status.epoch != epoch).into(), Ordering::Relaxed);
            epoch = status.epoch;
        }
        // Ticks count, and not the clock: a member that was paused has not looked for a leader.
        leaderless = match (status.leader, status.health.fault) {
            (None, _) => leaderless + TICK,
            (_, Some(Fault::NoMajority)) if had_majority => MAJORITY_MISSED_AFTER,
            (_, Some(Fault::NoMajority)) => leaderless + TICK,
            _ => Duration::ZERO,
        };
        had_majority = status.leads && leaderless.is_zero();
        if status.health.is_current {
            current_at = Instant::now();
        }
        let of_disk = status.health.fault.filter(|fault| fault.is_of_disk());
        member.condition.send_if_modified(|known| {
            let now = Condition {
                is_cut_off: leaderless >= CUT_OFF_AFTER,
                stuck: of_disk.filter(|_| current_at.elapsed() > STUCK_AFTER),
                ..*known
            };
            std::mem::replace(known, now) != now
        });
        sleep(TICK).await;
    }
}

/// The leader ends leases, and forgets members that have left.
async fn expire(member: Arc<Member>) {
    loop {
        sleep(TICK).await;
        if member.node.status().leads
            && member.catch_up().await.is_ok()
            && let Some((epoch, due)) = tick(&member)
        {
            // After an error, the next tick finds them again.
            let _ = member.propose_in(epoch, due).await;
        }
    }
}

fn tick(member: &Member) -> Option<(u32, Command)> {
    let (voters, state) = (member.node.status().voters, &mut *member.machine.lock());
    let (deadlines, store) = (state.deadlines.as_mut()?, &state.store);
    deadlines.tick();
    let mut others = store
        .cluster
        .members
        .iter()
        .map(|one| one.id)
        .filter(|id| voters.iter().all(|voter| member_id(*voter) != *id))
        .filter(|id| store.roster.wish_of(*id) == 0);
    let expiries = if store.is_frozen() {
        0
    } else {
        EXPIRIES_PER_TICK
    };
    let due = Command {
        expire: deadlines
            .ended()
            .take(expiries)
            .map(|id| store.leases[&id].clone())
            .collect(),
        forget_member: others.find(|id| deadlines.is_silent(*id)).unwrap_or(0),
        ..Command::default()
    };
    (due != Command::default()).then_some((deadlines.epoch, due))
}

/// Each member notes revisions, so that a new leader knows their age.
async fn compact(member: Arc<Member>, retention: Retention) {
    // Watches that lag get some time, also if few revisions are kept.
    let (age, kept) = match retention {
        Retention::Time(age) => (age, 0),
        Retention::Revisions(kept) => (Duration::from_secs(10), kept),
    };
    let mut noted = VecDeque::new();
    member.cluster.wait().await;
    loop {
        let (revision, compacted) = {
            let keys = &member.machine.lock().store.keys;
            (keys.revision, keys.compacted)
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
        sleep((age / 10).clamp(TICK, Duration::from_secs(60))).await;
    }
}
