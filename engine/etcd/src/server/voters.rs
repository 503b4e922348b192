//! Carries out the steps that the life cycle of the members asks of the leader.
//!
//! The membership RPCs only record a desired role in the replicated roster. The leader polls the
//! members' phases, and adds or removes voters through the engine. It takes one step at a time,
//! each on current facts, so that no member becomes a voter while it is being removed. The engine
//! remains the only owner of the voter set, so `quorate quorum` works alongside these RPCs.

use super::member::Member;
use crate::state::ids::node_id_from_member_id;
use crate::state::life_cycle::{MemberObservation, MemberPhase, Membership, ReconcileAction};
use crate::url::Url;
use quorate_engine::Peer;
use quorate_engine::client::ErrorCode;
use std::collections::BTreeMap;
use std::error::Error;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

const RECONCILE_INTERVAL: Duration = Duration::from_millis(50);
/// The timeout for one step of a membership change. The step is retried after those for the other
/// members.
const CHANGE_STEP_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the leader tries to remove a voter before giving up. This is shorter than the RPC's
/// timeout, so that a voter is not removed long after the operator saw an error.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a new leader waits for a voter's first Fetch before it takes the voter for silent.
const FIRST_FETCH_TIMEOUT: Duration = Duration::from_millis(2500);
const JOIN_INVITATION_INTERVAL: Duration = Duration::from_secs(1);

type StepResult = Result<(), Box<dyn Error + Send + Sync>>;

/// The timers of one leader epoch.
struct LeaderEpochTimers {
    elected_at: Instant,
    removal_started_at: BTreeMap<u64, Instant>,
    join_invitation_sent_at: BTreeMap<u64, Instant>,
}

/// Carries out pending membership changes whenever this member is the leader. Never returns.
pub async fn reconcile(member: &Member) {
    let led_epoch = || {
        Some(member.node.status())
            .filter(|now| now.leads)
            .map(|now| now.epoch)
    };
    loop {
        sleep(RECONCILE_INTERVAL).await;
        let epoch = led_epoch();
        let mut leadership = LeaderEpochTimers {
            elected_at: Instant::now(),
            removal_started_at: BTreeMap::new(),
            join_invitation_sent_at: BTreeMap::new(),
        };
        while epoch.is_some() && epoch == led_epoch() {
            leadership.reconcile_all_members(member).await;
            sleep(RECONCILE_INTERVAL).await;
        }
    }
}

impl LeaderEpochTimers {
    async fn reconcile_all_members(&mut self, member: &Member) {
        let membership = member.membership();
        self.removal_started_at
            .retain(|id, _| membership.member_phase(*id) == MemberPhase::Leaving);
        self.join_invitation_sent_at
            .retain(|_, at| at.elapsed() < JOIN_INVITATION_INTERVAL);
        for id in membership.members_needing_action() {
            if let Ok(Err(error)) =
                timeout(CHANGE_STEP_TIMEOUT, self.reconcile_member(member, id)).await
            {
                tracing::debug!(%error, "the membership change for member {id:x} cannot proceed \
                                         yet");
                sleep(4 * RECONCILE_INTERVAL).await;
            }
        }
    }

    async fn reconcile_member(&mut self, member: &Member, id: u64) -> StepResult {
        let node = &member.node;
        let node_id = node_id_from_member_id(id).unwrap_or(-1);
        let peers = node.peers().await?;
        let membership = member.membership();
        if !node.status().leads {
            return Ok(());
        }
        match membership.next_reconcile_action(id, self.observe_member(&membership, id, &peers)) {
            None => {}
            // Version 1 has no roster, so its only step is to replace a lost directory. The engine
            // does that in a reassignment to the same IDs.
            Some(_) if member.state_version() < 2 => {
                node.change_voters(&node.status().voters).await?
            }
            Some(ReconcileAction::Propose(change)) => {
                member
                    .propose(|command| command.roster = Some(change))
                    .await?;
            }
            Some(ReconcileAction::AddVoter) => {
                node.client().await?.add_voter(node_id).await?;
                tracing::info!("member {id:x} is a voter now");
            }
            Some(ReconcileAction::RemoveVoter) => {
                remove_voter(member, node_id, membership.member_phase(id)).await?;
                tracing::info!("member {id:x} is no longer a voter");
            }
            Some(ReconcileAction::Invite) => {
                self.join_invitation_sent_at.entry(id).or_insert_with(|| {
                    if let Some(url) = peer_url(&membership, id) {
                        node.invite_observer(node_id, &url.address());
                    }
                    Instant::now()
                });
            }
        }
        Ok(())
    }

    fn observe_member(
        &mut self,
        membership: &Membership,
        id: u64,
        peers: &[Peer],
    ) -> MemberObservation {
        let mut own = peers
            .iter()
            .filter(|peer| Some(peer.id) == node_id_from_member_id(id));
        MemberObservation {
            has_voter_stopped_fetching: self.elected_at.elapsed() > FIRST_FETCH_TIMEOUT
                && own.clone().any(|peer| peer.is_voter && !peer.is_reachable),
            is_fetching_as_observer: own.any(|peer| !peer.is_voter && peer.is_reachable),
            is_removal_overdue: membership.member_phase(id) == MemberPhase::Leaving
                && self
                    .removal_started_at
                    .entry(id)
                    .or_insert_with(Instant::now)
                    .elapsed()
                    > REMOVAL_TIMEOUT,
        }
    }
}

/// Returns the peer URL of a member that has started at least once.
fn peer_url(membership: &Membership, id: u64) -> Option<Url> {
    membership.announced_member_info(id)?;
    let own = membership.list().into_iter().find(|one| one.id == id)?;
    own.peer_urls.first()?.parse().ok()
}

async fn remove_voter(member: &Member, id: i32, phase: MemberPhase) -> StepResult {
    let Err(error) = member.node.client().await?.remove_voter(id).await else {
        return Ok(());
    };
    // Only a reassignment can remove a voter before all initial voters have started, or during
    // another reassignment. It is avoided otherwise, because it goes on after a timeout.
    let needs_reassignment = matches!(
        error.error_code(),
        Some(ErrorCode::UNSUPPORTED_VERSION | ErrorCode::REASSIGNMENT_IN_PROGRESS)
    );
    if !needs_reassignment || phase == MemberPhase::Joining {
        return Err(error.into());
    }
    let mut voters = member.node.status().voters;
    voters.retain(|other| *other != id);
    Ok(member.node.change_voters(&voters).await?)
}
