//! Carries out the steps that the life cycle of the members asks of the leader.
//!
//! The membership RPCs only record a desired role in the replicated roster. The leader polls the
//! members' phases, and adds or removes voters through the engine. It takes one step at a time,
//! each on current facts, so that no member becomes a voter while it is being removed. The engine
//! remains the only owner of the voter set, so `quorate quorum` works alongside these RPCs.

use super::member::Member;
use crate::state::ids::node_id_of;
use crate::state::life_cycle::{Contact, Membership, Phase, Step};
use crate::url::Url;
use quorate_engine::Peer;
use quorate_engine::client::ErrorCode;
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
/// How long a new leader waits for a voter's first Fetch before it takes the voter for silent.
const FIRST_FETCH_TIMEOUT: Duration = Duration::from_millis(2500);
const INVITATION_INTERVAL: Duration = Duration::from_secs(1);

type StepResult = Result<(), Box<dyn Error + Send + Sync>>;

/// The timers of one leader epoch.
struct Leadership {
    since: Instant,
    leaving_since: BTreeMap<u64, Instant>,
    invited_at: BTreeMap<u64, Instant>,
}

/// Carries out pending membership changes whenever this member is the leader. Never returns.
pub async fn reconcile(member: &Member) {
    let led_epoch = || {
        Some(member.node.status())
            .filter(|now| now.leads)
            .map(|now| now.epoch)
    };
    loop {
        sleep(TICK).await;
        let epoch = led_epoch();
        let mut leadership = Leadership {
            since: Instant::now(),
            leaving_since: BTreeMap::new(),
            invited_at: BTreeMap::new(),
        };
        while epoch.is_some() && epoch == led_epoch() {
            leadership.advance_all(member).await;
            sleep(TICK).await;
        }
    }
}

impl Leadership {
    async fn advance_all(&mut self, member: &Member) {
        let membership = member.membership();
        self.leaving_since
            .retain(|id, _| membership.phase(*id) == Phase::Leaving);
        self.invited_at
            .retain(|_, at| at.elapsed() < INVITATION_INTERVAL);
        for id in membership.members_needing_action() {
            if let Ok(Err(error)) = timeout(STEP_TIMEOUT, self.advance(member, id)).await {
                tracing::debug!(%error, "the membership change for member {id:x} cannot proceed \
                                         yet");
                sleep(4 * TICK).await;
            }
        }
    }

    async fn advance(&mut self, member: &Member, id: u64) -> StepResult {
        let node = &member.node;
        let node_id = node_id_of(id).unwrap_or(-1);
        let peers = node.peers().await?;
        let membership = member.membership();
        if !node.status().leads {
            return Ok(());
        }
        match membership.next_step(id, self.contact(&membership, id, &peers)) {
            None => {}
            // Version 1 has no roster, so its only step is to replace a lost directory. The engine
            // does that in a reassignment to the same IDs.
            Some(_) if member.version() < 2 => node.change_voters(&node.status().voters).await?,
            Some(Step::Propose(change)) => {
                member
                    .propose(|command| command.roster = Some(change))
                    .await?;
            }
            Some(Step::AddVoter) => {
                node.client().await?.add_voter(node_id).await?;
                tracing::info!("member {id:x} is a voter now");
            }
            Some(Step::RemoveVoter) => {
                remove_voter(member, node_id, membership.phase(id)).await?;
                tracing::info!("member {id:x} is no longer a voter");
            }
            Some(Step::Invite) => {
                self.invited_at.entry(id).or_insert_with(|| {
                    if let Some(url) = peer_url(&membership, id) {
                        node.invite(node_id, &url.address());
                    }
                    Instant::now()
                });
            }
        }
        Ok(())
    }

    fn contact(&mut self, membership: &Membership, id: u64, peers: &[Peer]) -> Contact {
        let mut own = peers.iter().filter(|peer| Some(peer.id) == node_id_of(id));
        Contact {
            is_voter_silent: self.since.elapsed() > FIRST_FETCH_TIMEOUT
                && own.clone().any(|peer| peer.is_voter && !peer.is_reachable),
            has_observer: own.any(|peer| !peer.is_voter && peer.is_reachable),
            is_removal_overdue: membership.phase(id) == Phase::Leaving
                && self
                    .leaving_since
                    .entry(id)
                    .or_insert_with(Instant::now)
                    .elapsed()
                    > REMOVAL_TIMEOUT,
        }
    }
}

/// Returns the peer URL of a member that has started at least once.
fn peer_url(membership: &Membership, id: u64) -> Option<Url> {
    membership.announcement(id)?;
    let own = membership.list().into_iter().find(|one| one.id == id)?;
    own.peer_urls.first()?.parse().ok()
}

async fn remove_voter(member: &Member, id: i32, phase: Phase) -> StepResult {
    let Err(error) = member.node.client().await?.remove_voter(id).await else {
        return Ok(());
    };
    // Only a reassignment can remove a voter before all initial voters have started, or during
    // another reassignment. It is avoided otherwise, because it goes on after a timeout.
    let needs_reassignment = matches!(
        error.error_code(),
        Some(ErrorCode::UNSUPPORTED_VERSION | ErrorCode::REASSIGNMENT_IN_PROGRESS)
    );
    if !needs_reassignment || phase == Phase::Joining {
        return Err(error.into());
    }
    let mut voters = member.node.status().voters;
    voters.retain(|other| *other != id);
    Ok(member.node.change_voters(&voters).await?)
}
