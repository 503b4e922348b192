//! Reconciles the Raft voter set with the pending membership changes.
//!
//! The membership RPCs only record a desired role (a *wish*) in the replicated roster. The leader
//! polls the roster, adds or removes the voter through the engine, and then marks the change as
//! done. Since wishes are replicated, a new leader resumes unfinished changes. They are processed
//! one at a time, so that no member becomes a voter while it is being removed.

use super::member::{Member, member_id, node_id_of};
use crate::api::messages::MemberInfo;
use crate::state::roster::{Roster, RosterChange, Seat, wish};
use std::collections::BTreeMap;
use std::error::Error;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

const TICK: Duration = Duration::from_millis(50);
/// The timeout for one step of a membership change. The step is retried after those for the other
/// members.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the leader tries to remove a voter before giving up. This is shorter than the RPC's
/// timeout, so that a voter is not removed long after the operator saw an error.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(4);

type Step = Result<(), Box<dyn Error + Send + Sync>>;

/// Carries out pending membership changes whenever this member is the leader. Never returns.
pub async fn reconcile(member: &Member) {
    let mut leaving_since = BTreeMap::new();
    loop {
        sleep(TICK).await;
        let status = member.node.status();
        if !status.leads {
            leaving_since.clear();
            continue;
        }
        let (roster, announced) = {
            let store = &member.machine.lock().store;
            (store.roster.clone(), store.cluster.members.clone())
        };
        // A removed member that `quorate quorum` has made a voter again must also go.
        let banned = status.voters.iter().copied().map(member_id);
        let banned = banned.filter(|id| roster.removed.contains(id));
        let mut wishes = Vec::from_iter(banned.map(|id| (wish::LEAVE, id)));
        wishes.extend(roster.seats.iter().map(|seat| (seat.wish, seat.id)));
        // New voters come first, so that the last old one can leave.
        wishes.sort_unstable();
        leaving_since.retain(|id, _| roster.wish_of(*id) == wish::LEAVE);
        for (wish, id) in wishes.into_iter().filter(|(wish, _)| *wish != 0) {
            let is_overdue = wish == wish::LEAVE
                && leaving_since
                    .entry(id)
                    .or_insert_with(Instant::now)
                    .elapsed()
                    > REMOVAL_TIMEOUT;
            let step = take_step(member, (&roster, &announced), (id, wish), is_overdue);
            if let Ok(Err(error)) = timeout(STEP_TIMEOUT, step).await {
                tracing::debug!(%error, "a change of member {id:x} must wait");
                sleep(4 * TICK).await;
            }
        }
    }
}

async fn take_step(
    member: &Member,
    (roster, announced): (&Roster, &[MemberInfo]),
    (id, wish): (u64, i32),
    is_overdue: bool,
) -> Step {
    let (node_id, voters) = (node_id_of(id).unwrap_or(-1), member.node.status().voters);
    let announcement = announced.iter().find(|one| one.id == id);
    let is_listed = voters.contains(&node_id);
    let has_joiner = || {
        let mut others = announced.iter().filter(|one| one.id != id);
        others.any(|one| roster.wish_of(one.id) == wish::VOTE)
    };
    match (wish, announcement) {
        (wish::LEAVE, _) if !is_listed => {
            let removal = RosterChange {
                remove: id,
                ..RosterChange::default()
            };
            propose(member, removal).await
        }
        (wish::LEAVE, _) if is_overdue => settle(member, id, wish).await,
        (wish::LEAVE, _) if voters.len() > 1 => remove_voter(member, node_id, voters).await,
        (wish::LEAVE, _) if has_joiner() => Ok(()),
        // The last voter stays.
        (wish::LEAVE, _) => settle(member, id, wish).await,
        // Only the member knows whether the log names its own data directory.
        (_, Some(own)) if is_listed && !own.is_learner => settle(member, id, wish).await,
        (wish::VOTE, Some(_)) => add_voter(member, node_id, voters).await,
        _ => Ok(()),
    }
}

/// Makes node `id` a voter if it is a reachable non-voter. The engine rejects a node that has not
/// caught up.
async fn add_voter(member: &Member, id: i32, voters: Vec<i32>) -> Step {
    let mut peers = member.node.peers().await?.into_iter();
    if !peers.any(|peer| peer.id == id && !peer.is_voter && peer.is_reachable) {
        return Ok(());
    }
    match voters.contains(&id) {
        // The node has lost its disk, and its new directory replaces the old one.
        true => member.node.change_voters(&voters).await?,
        false => member.node.client().await?.add_voter(id).await?,
    }
    tracing::info!("member {id} is a voter now");
    Ok(())
}

async fn remove_voter(member: &Member, id: i32, mut voters: Vec<i32>) -> Step {
    assert!(voters.contains(&id), "only a voter is removed");
    assert!(voters.len() > 1, "the last voter stays");
    if member.node.client().await?.remove_voter(id).await.is_err() {
        // Until all initial voters have started, only `change_voters` can remove one of them.
        voters.retain(|other| *other != id);
        member.node.change_voters(&voters).await?;
    }
    tracing::info!("member {id} is no voter any more");
    Ok(())
}

async fn settle(member: &Member, id: u64, wish: i32) -> Step {
    assert_ne!(wish, 0, "only a pending change is settled");
    let change = RosterChange {
        settle: Some(Seat {
            id,
            wish,
            ..Seat::default()
        }),
        ..RosterChange::default()
    };
    propose(member, change).await
}

async fn propose(member: &Member, change: RosterChange) -> Step {
    let proposal = member.propose(|command| command.roster = Some(change.into()));
    Ok(proposal.await.map(drop)?)
}
