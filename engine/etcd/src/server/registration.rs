//! A member's own part in its life cycle: it checks that its ID is its own, keeps its entry in the
//! member list current, and decides when it is ready to serve or must stop.

use super::member::{Member, random_id, with_timeout};
use super::tokens::TokenProvider;
use crate::api::error::Result;
use crate::api::messages::MemberInfo;
use crate::state::ids::member_id;
use crate::state::life_cycle::{MemberPhase, Membership};
use crate::state::machine::Question;
use crate::state::roster::{RosterChange, wish};
use crate::state::store::Announcement;
use crate::url::{Url, is_same_address};
use prost::Message;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a member that has caught up waits for its vote before it serves clients anyway.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(3);
/// How long another data directory must fetch under this member's ID before this member gives up.
/// The leader takes 2.5 s to notice that a process has gone.
const DUPLICATE_ID_TIMEOUT: Duration = Duration::from_secs(6);

/// The reason why a process cannot go on under its member ID.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ExitReason {
    Removed,
    /// Another process runs under the same ID.
    Duplicate,
    /// MemberAdd has assigned another ID to this member.
    ListedUnderOtherId,
}

/// Waits until the member has caught up with its cluster, and has finished any forced recovery.
pub async fn catch_up(member: &Member) {
    let mut failures = 0_u64;
    while let Err(error) = member.node.read(|_| ()).await {
        failures += 1;
        if failures.is_power_of_two() {
            tracing::warn!("this member cannot serve keys yet: {error}");
        }
        sleep(5 * POLL_INTERVAL).await;
    }
    while member.state_version() == 0 || !remove_other_members_if_forced(member).await {
        sleep(POLL_INTERVAL / 10).await;
    }
}

/// Announces a member that has caught up, and marks it ready to serve. `has_served` says whether
/// its data directory has served clients before.
pub async fn maintain_registration(member: &Member, has_served: bool) -> ExitReason {
    if let TokenProvider::Simple(ttl) = member.token_provider {
        member
            .state_machine
            .lock()
            .auth_tokens
            .start_accepting_logins(ttl);
    }
    let mut listed_since = None;
    let mut contested_since = None;
    let mut round = 0_u64;
    loop {
        let (membership, is_voter) = (member.membership(), member.node.status().is_voter);
        let phase = membership.member_phase(member.info.id);
        // The check may look up names, and a guest can stay one for long.
        let is_check_due = phase != MemberPhase::Guest || round.is_multiple_of(10);
        // A removed voter keeps running, because the quorum may need it to commit its removal.
        if !is_voter
            && is_check_due
            && let Some(departure) = exit_reason(member, &membership, has_served)
        {
            return departure;
        }
        let is_new = !has_served && listed_since.is_none();
        match is_member_id_taken(member, phase, is_voter).await {
            Ok(true)
                if contested_since.get_or_insert_with(Instant::now).elapsed()
                    > DUPLICATE_ID_TIMEOUT =>
            {
                return ExitReason::Duplicate;
            }
            Ok(true) => {}
            Err(_) => contested_since = None,
            Ok(false)
                if is_new
                    && !is_voter
                    && matches_member_only_by_name(&member.info, &membership) =>
            {
                contested_since = None;
                if round.is_multiple_of(50) {
                    warn_of_peer_url_mismatch(&member.info);
                }
            }
            Ok(false) => {
                contested_since = None;
                // On failure, the next iteration retries.
                if phase != MemberPhase::Removed
                    && announce_member(member, is_voter, phase, round)
                        .await
                        .is_ok()
                {
                    update_readiness(member, *listed_since.get_or_insert_with(Instant::now));
                }
            }
        }
        round += 1;
        sleep(POLL_INTERVAL).await;
    }
}

fn warn_of_peer_url_mismatch(own: &MemberInfo) {
    tracing::warn!(
        "the member {} is listed with another peer URL. If this process replaces it, run `etcdctl \
         member update {:x} --peer-urls={}`. Otherwise give it its own --name and an empty \
         --data-dir",
        own.name,
        own.id,
        own.peer_urls[0]
    );
}

fn update_readiness(member: &Member, listed_since: Instant) {
    let lacks_vote = member.is_pending_voter();
    member.health_state.send_if_modified(|known| {
        std::mem::replace(&mut known.is_pending_voter, lacks_vote) != lacks_vote
    });
    if !lacks_vote || listed_since.elapsed() > PROMOTION_TIMEOUT {
        let cluster = &member.state_machine.lock().store.cluster;
        let _ = member
            .cluster_id_and_term_offset
            .set((cluster.id, cluster.earlier_terms));
    }
}

/// Returns why a member without a vote must leave, if it must.
fn exit_reason(member: &Member, membership: &Membership, has_served: bool) -> Option<ExitReason> {
    let own = &member.info;
    let has_other_entry = || {
        let is_own = |entry: &MemberInfo| {
            entry.id != own.id
                && membership.member_phase(entry.id) != MemberPhase::Guest
                && (entry.name.is_empty() || !has_served)
                && has_peer_url(entry, &own.peer_urls[0])
        };
        membership.list().iter().any(is_own)
    };
    match membership.member_phase(own.id) {
        MemberPhase::Removed if has_served || member.cluster_id_and_term_offset.initialized() => {
            Some(ExitReason::Removed)
        }
        MemberPhase::Removed | MemberPhase::Guest if has_other_entry() => {
            Some(ExitReason::ListedUnderOtherId)
        }
        MemberPhase::Removed => Some(ExitReason::Removed),
        _ => None,
    }
}

pub fn has_peer_url(entry: &MemberInfo, peer_url: &str) -> bool {
    let mut urls = entry.peer_urls.iter().filter_map(|url| url.parse().ok());
    peer_url
        .parse::<Url>()
        .is_ok_and(|own| urls.any(|url| is_same_address(&url, &own)))
}

/// Returns whether a new data directory has only its name in common with the listed member. It
/// must not take that member's place, which may just be restarting, unless the operator says so.
fn matches_member_only_by_name(own: &MemberInfo, membership: &Membership) -> bool {
    let is_elsewhere = |entry: &MemberInfo| {
        entry.id == own.id && !entry.name.is_empty() && !has_peer_url(entry, &own.peer_urls[0])
    };
    !matches!(
        membership.member_phase(own.id),
        MemberPhase::Guest | MemberPhase::Joining
    ) && membership.list().iter().any(is_elsewhere)
}

/// Returns whether another data directory with a better claim fetches under this member's ID. A
/// voter has a better claim than an observer, and a member that serves than one that starts.
async fn is_member_id_taken(member: &Member, phase: MemberPhase, is_voter: bool) -> Result<bool> {
    let serves = member.cluster_id_and_term_offset.initialized();
    if is_voter || serves && matches!(phase, MemberPhase::Guest | MemberPhase::Learner) {
        return Ok(false);
    }
    let mut peers = member.node.peers().await?;
    peers.retain(|peer| member_id(peer.id) == member.info.id && peer.is_reachable);
    Ok(peers.iter().any(|peer| peer.is_voter) || !serves && peers.len() > 1)
}

async fn announce_member(
    member: &Member,
    is_voter: bool,
    phase: MemberPhase,
    round: u64,
) -> Result<()> {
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
    if member
        .state_machine
        .lock()
        .store
        .cluster
        .members
        .contains(&own)
    {
        return Ok(());
    }
    if own.is_learner && phase == MemberPhase::Guest {
        tracing::warn!(
            "member {0:x} is not a voter. To make it one, run `etcdctl member add`, `etcdctl \
             member promote {0:x}` or `quorate quorum reassign`",
            own.id
        );
    }
    let announcement = Announcement {
        member: Some(own),
        // etcdctl would pad an ID of fewer than 16 digits with spaces.
        cluster_id: random_id().unsigned_abs() | 1 << 62,
        follows_update: member.has_updated_peer_url,
    };
    let proposal = member.propose(|command| command.announce = Some(announcement.into()));
    proposal.await.map(drop)
}

/// Requests the removal of all other members after `--force-new-cluster`, and returns whether none
/// is left to remove.
///
/// Recovery only unlists the others, and a member that was already the sole voter keeps its
/// learners. Removing them explicitly makes them shut down if they come back.
async fn remove_other_members_if_forced(member: &Member) -> bool {
    if !member.is_force_new_cluster || member.state_version() < 2 {
        return true;
    }
    let mut others = Vec::from_iter(
        super::members::local_member_list(member)
            .iter()
            .map(|one| one.id),
    );
    {
        let state = member.state_machine.lock();
        let is_open = |id: &&u64| !state.store.roster.removed.contains(id);
        others.extend(state.pre_restore_member_ids.iter().filter(is_open));
    }
    others.retain(|id| *id != member.info.id);
    for id in &others {
        let change = RosterChange::request_role(*id, wish::LEAVE_CLUSTER);
        let _ = (member.propose(|command| command.roster = Some(change.into()))).await;
    }
    others.is_empty()
}
