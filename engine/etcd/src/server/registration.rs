//! Keeps this member's entry in the member list current, and detects when the member is ready to
//! serve or has been removed.

use super::member::{Member, random_id, with_timeout};
use super::tokens::Tokens;
use crate::api::error::Result;
use crate::api::messages::MemberInfo;
use crate::state::machine::Question;
use crate::state::roster::{RosterChange, wish};
use crate::state::store::Announcement;
use prost::Message;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const TICK: Duration = Duration::from_millis(100);
/// How long a newly added member that has caught up waits to become a voter before it serves
/// clients anyway.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(3);

/// Announces this member to the cluster and marks it ready to serve. Runs until the member is
/// removed.
pub async fn maintain(member: &Member) {
    while let Err(error) = member.node.read(|_| ()).await {
        tracing::warn!("this member serves no keys yet: {error}");
        sleep(5 * TICK).await;
    }
    let (id, caught_up) = (member.info.id, Instant::now());
    if let Tokens::Simple(ttl) = member.tokens {
        member.machine.lock().sessions.begin(ttl);
    }
    for round in 0_u64.. {
        let roster = member.machine.lock().store.roster.clone();
        let (is_voter, wish) = (member.node.status().is_voter, roster.wish_of(id));
        if roster.removed.contains(&id) {
            // Keep running while still a voter: the quorum may need this member to commit its
            // removal.
            if !is_voter {
                return (member.condition).send_modify(|condition| condition.is_removed = true);
            }
        } else {
            // On failure, the next iteration retries.
            let is_listed = announce(member, is_voter, wish, round).await.is_ok();
            let is_awaited = wish == wish::VOTE && caught_up.elapsed() < PROMOTION_TIMEOUT;
            if is_listed
                && !is_awaited
                && !member.cluster.initialized()
                && is_alone_if_forced(member).await
            {
                let cluster = &member.machine.lock().store.cluster;
                let _ = member.cluster.set((cluster.id, cluster.earlier_terms));
            }
        }
        sleep(TICK).await;
    }
}

async fn announce(member: &Member, is_voter: bool, wish: i32, round: u64) -> Result<()> {
    let own = MemberInfo {
        is_learner: !is_voter,
        ..member.info.clone()
    };
    if own.is_learner && round.is_multiple_of(5) {
        let heartbeat = Question {
            member: own.id,
            ..Question::default()
        };
        with_timeout(member.node.ask_leader(heartbeat.encode_to_vec())).await?;
    }
    if member.machine.lock().store.cluster.members.contains(&own) {
        return Ok(());
    }
    if own.is_learner && wish == 0 {
        tracing::warn!(
            "member {0:x} is no voter. `etcdctl member promote {0:x}` or `quorate quorum reassign` \
             makes it one",
            own.id
        );
    }
    let announcement = Announcement {
        member: Some(own),
        cluster_id: random_id().unsigned_abs(),
        follows_update: member.follows_update,
    };
    let proposal = member.propose(|command| command.announce = Some(announcement.into()));
    proposal.await.map(drop)
}

/// Requests the removal of all other members after `--force-new-cluster`, and returns whether none
/// is left to remove.
///
/// Recovery only unlists the others, and a member that was already the sole voter keeps its
/// learners. Removing them explicitly makes them shut down if they come back.
async fn is_alone_if_forced(member: &Member) -> bool {
    if !member.is_forced || member.version() < 2 {
        return true;
    }
    let mut others = Vec::from_iter(super::members::listed(member).iter().map(|one| one.id));
    {
        let state = member.machine.lock();
        let is_open = |id: &&u64| !state.store.roster.removed.contains(id);
        others.extend(state.former_members.iter().filter(is_open));
    }
    others.retain(|id| *id != member.info.id);
    for id in &others {
        let change = RosterChange::wish(*id, wish::LEAVE);
        let _ = (member.propose(|command| command.roster = Some(change.into()))).await;
    }
    others.is_empty()
}
