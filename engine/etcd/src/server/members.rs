//! etcd's Cluster service. A membership RPC validates the change and records it in the replicated
//! roster as a pending change (a *wish*), which the leader carries out in `voters.rs`.

use super::call::{BudgetedResponse, Call};
use super::member::{Member, random_id, with_timeout};
use crate::api::error::{Error, Result, UNAVAILABLE};
use crate::api::messages::{
    MemberAddRequest, MemberAddResponse, MemberInfo, MemberListRequest, MemberListResponse,
    MemberRequest,
};
use crate::state::ids::{choose_new_member_id, member_id, node_id_from_member_id};
use crate::state::life_cycle::{MemberPhase, Membership};
use crate::state::roster::{Roster, RosterChange, Seat, check_peer_urls_unused, wish};
use crate::url::Url;
use quorate_engine::Peer;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const PEER_URLS_MAX: usize = 8;
const URL_BYTES_MAX: usize = 300;
/// How long an RPC waits for its membership change to complete. This allows for the leadership
/// transfer that precedes the removal of a leader.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The maximum number of records by which a learner may lag and still be promoted.
const PROMOTION_LAG_RECORDS_MAX: u64 = 10_000;

/// Returns the member list according to this member's local state.
pub fn local_member_list(member: &Member) -> Vec<MemberInfo> {
    let mut all = member.membership().list();
    for one in all.iter_mut().filter(|one| one.name.is_empty()) {
        if let Some(initial) = member
            .initial_members
            .iter()
            .find(|first| first.id == one.id)
        {
            one.name.clone_from(&initial.name);
            if one.peer_urls.is_empty() {
                one.peer_urls.clone_from(&initial.peer_urls);
            }
        }
    }
    all
}

pub async fn list(call: &Call, request: MemberListRequest) -> Result<BudgetedResponse> {
    if request.linearizable {
        call.member.catch_up().await?;
    }
    Ok(call.unary_response(&MemberListResponse {
        header: call.member.response_header(0),
        members: local_member_list(&call.member),
    }))
}

async fn local_member_list_response(call: &Call) -> Result<BudgetedResponse> {
    list(call, MemberListRequest::default()).await
}

/// Returns the member list, using a linearizable read. Fails if the state version does not support
/// membership changes.
async fn read_current_members(call: &Call) -> Result<Vec<MemberInfo>> {
    call.member.catch_up().await?;
    Error::NEEDS_UPGRADE.unless(call.member.state_version() >= 2)?;
    Ok(local_member_list(&call.member))
}

async fn propose_member_change(call: &Call, change: RosterChange) -> Result<()> {
    let proposal = call.propose(|command| command.roster = Some(change.into()));
    proposal.await.map(drop)
}

/// Validates peer URLs and normalizes them as etcd does, because installers find their member by
/// comparing these strings.
fn normalize_urls(urls: &[String]) -> Result<Vec<String>> {
    Error::BAD_URLS.unless((1..=PEER_URLS_MAX).contains(&urls.len()))?;
    let tidy = |url: &String| {
        let (scheme, address) = url.trim().split_once("://")?;
        let url = format!("{}://{address}", scheme.to_lowercase());
        let is_sound = url.len() <= URL_BYTES_MAX && !address.contains('/');
        (is_sound && url.parse::<Url>().is_ok()).then_some(url)
    };
    let all: Option<Vec<_>> = urls.iter().map(tidy).collect();
    let mut all = all.ok_or(Error::BAD_URLS)?;
    all.sort();
    Ok(all)
}

/// Fails if an initial voter has never started. No voter can be added until then, because the log
/// must record every voter's directory ID.
async fn check_initial_voters_started(call: &Call) -> Result<()> {
    let peers = with_timeout(call.member.node.peers()).await?;
    let announced = call
        .member
        .state_machine
        .lock()
        .store
        .cluster
        .members
        .clone();
    let silent = peers
        .iter()
        .filter(|peer| peer.is_voter && !peer.is_reachable);
    let mut silent = silent.map(|peer| member_id(peer.id));
    match silent.find(|id| announced.iter().all(|one| one.id != *id)) {
        None => Ok(()),
        Some(id) => Err(Error::new(
            UNAVAILABLE,
            format!(
                "etcdserver: unhealthy cluster: member {id:x} has never run. Start or remove it"
            ),
        )),
    }
}

/// Checks that a majority of `voters` has started at least once, if `--strict-reconfig-check` is
/// enabled.
fn check_majority_started<'a>(
    call: &Call,
    voters: impl Iterator<Item = &'a MemberInfo>,
) -> Result<()> {
    let has_run = Vec::from_iter(voters.map(|one| !one.name.is_empty()));
    let started = has_run.iter().filter(|has_run| **has_run).count();
    Error::TOO_FEW_STARTED
        .unless(!call.member.has_strict_reconfig_check || started > has_run.len() / 2)
}

pub async fn add(call: &Call, request: MemberAddRequest) -> Result<BudgetedResponse> {
    match try_add_member(call, &request).await {
        // A member that starts early may have announced its URL just before the addition.
        Err(error) if error == Error::URL_EXISTS => try_add_member(call, &request).await,
        result => result,
    }
}

async fn try_add_member(call: &Call, request: &MemberAddRequest) -> Result<BudgetedResponse> {
    let peer_urls = normalize_urls(&request.peer_urls)?;
    let all = read_current_members(call).await?;
    let membership = call.member.membership();
    let guest = all.iter().find(|one| {
        membership.member_phase(one.id) == MemberPhase::Guest
            && one.peer_urls.iter().any(|url| peer_urls.contains(url))
    });
    let unused_id = choose_new_member_id(random_id().unsigned_abs(), call.member.state_version());
    let new = MemberInfo {
        id: guest.map_or(unused_id, |guest| guest.id),
        name: guest.map(|guest| guest.name.clone()).unwrap_or_default(),
        peer_urls,
        is_learner: request.is_learner,
        ..MemberInfo::default()
    };
    let voters = all.iter().filter(|one| !one.is_learner);
    if !new.is_learner && voters.clone().count() > 1 {
        check_majority_started(call, voters.chain([&new]))?;
    }
    let seat = Seat {
        id: new.id,
        peer_urls: new.peer_urls.clone(),
        wish: if new.is_learner {
            wish::STAY_LEARNER
        } else {
            wish::BECOME_VOTER
        },
    };
    check_peer_urls_unused(&seat, &all)?;
    if !new.is_learner {
        check_initial_voters_started(call).await?;
    }
    if guest.is_some() {
        adopt_started_member(call, &membership, seat).await?;
    } else {
        let addition = RosterChange {
            add: Some(seat),
            learners_max: call.member.learners_max,
            ..RosterChange::default()
        };
        propose_member_change(call, addition).await?;
    }
    Ok(call.unary_response(&MemberAddResponse {
        header: call.member.response_header(0),
        member: Some(MemberInfo {
            name: String::new(),
            ..new
        }),
        members: local_member_list(&call.member),
    }))
}

/// Gives the requested role and URLs to a member that has started before its MemberAdd.
async fn adopt_started_member(call: &Call, membership: &Membership, seat: Seat) -> Result<()> {
    membership
        .roster
        .check_learner_limit(&seat, call.member.learners_max)?;
    propose_member_change(call, RosterChange::request_role(seat.id, seat.wish)).await?;
    set_peer_urls(call, seat).await
}

async fn set_peer_urls(call: &Call, seat: Seat) -> Result<()> {
    let update = RosterChange {
        set_urls: Some(seat),
        ..RosterChange::default()
    };
    propose_member_change(call, update).await
}

pub async fn update(
    call: &Call,
    MemberRequest { id, peer_urls }: MemberRequest,
) -> Result<BudgetedResponse> {
    let peer_urls = normalize_urls(&peer_urls)?;
    let all = read_current_members(call).await?;
    Error::NO_MEMBER.unless(all.iter().any(|one| one.id == id))?;
    let seat = Seat {
        id,
        peer_urls,
        ..Seat::default()
    };
    check_peer_urls_unused(&seat, &all)?;
    set_peer_urls(call, seat).await?;
    local_member_list_response(call).await
}

pub async fn promote(
    call: &Call,
    MemberRequest { id, .. }: MemberRequest,
) -> Result<BudgetedResponse> {
    let all = read_current_members(call).await?;
    let learner = all
        .iter()
        .find(|one| one.id == id)
        .ok_or(Error::NO_MEMBER)?;
    if !learner.is_learner {
        wait_for_wiped_voter_promotion(call, id).await?;
        return local_member_list_response(call).await;
    }
    let committed = call.member.node.status().committed;
    let is_ready = |peer: &Peer| {
        let is_near = peer
            .log_end
            .is_some_and(|end| end + PROMOTION_LAG_RECORDS_MAX >= committed);
        member_id(peer.id) == id && !peer.is_voter && peer.is_reachable && is_near
    };
    let peers = with_timeout(call.member.node.peers()).await?;
    Error::LEARNER_BEHIND.unless(!learner.name.is_empty() && peers.iter().any(is_ready))?;
    let voters = all.iter().filter(|one| !one.is_learner || one.id == id);
    check_majority_started(call, voters)?;
    check_initial_voters_started(call).await?;
    let roster = submit_change(call, id, wish::BECOME_VOTER).await?;
    Error::NO_MEMBER.unless(!roster.removed.contains(&id))?;
    local_member_list_response(call).await
}

/// Waits until a voter that has returned with an empty disk has its vote again.
///
/// The leader usually needs no call for that. But a script that promotes such a member anyway
/// must succeed whether they come before or after the leader.
async fn wait_for_wiped_voter_promotion(call: &Call, id: u64) -> Result<()> {
    let member = &call.member;
    let is_observer = |peer: &Peer| member_id(peer.id) == id && !peer.is_voter && peer.is_reachable;
    let is_returning = with_timeout(member.node.peers())
        .await?
        .iter()
        .any(is_observer)
        && member.membership().voters.contains(&id);
    let has_returned = member.state_machine.lock().wiped_voter_ids.contains(&id);
    Error::NO_LEARNER.unless(is_returning || has_returned)?;
    let voting = async {
        let is_voter = |peer: &Peer| member_id(peer.id) == id && peer.is_voter && peer.is_reachable;
        loop {
            let peers = with_timeout(member.node.peers()).await?;
            // A member with a new peer URL needs this request.
            let is_replaced = peers.iter().any(is_observer) && !peers.iter().any(is_voter);
            if is_replaced
                && matches!(
                    member.membership().member_phase(id),
                    MemberPhase::Emptied | MemberPhase::Voter
                )
            {
                propose_member_change(call, RosterChange::request_role(id, wish::BECOME_VOTER))
                    .await?;
            }
            if peers.iter().any(is_voter)
                && !peers.iter().any(is_observer)
                && member.membership().member_phase(id) == MemberPhase::Voter
            {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(CHANGE_TIMEOUT, voting)
        .await
        .map_err(|_| Error::LEARNER_BEHIND)?
}

pub async fn remove(
    call: &Call,
    MemberRequest { id, .. }: MemberRequest,
) -> Result<BudgetedResponse> {
    let all = read_current_members(call).await?;
    Error::NO_MEMBER.unless(all.iter().any(|one| one.id == id))?;
    let voters = call.member.node.status().voters;
    if node_id_from_member_id(id).is_some_and(|id| voters.contains(&id)) {
        check_remaining_majority(call, &all, id).await?;
    }
    let roster = submit_change(call, id, wish::LEAVE_CLUSTER).await?;
    Error::UNHEALTHY.unless(roster.removed.contains(&id))?;
    local_member_list_response(call).await
}

/// Checks that a majority of the voters that remain after removing `leaving` is reachable. A member
/// that is about to become a voter counts if it is reachable.
async fn check_remaining_majority(call: &Call, all: &[MemberInfo], leaving: u64) -> Result<()> {
    let peers = with_timeout(call.member.node.peers()).await?;
    let roster = call.member.state_machine.lock().store.roster.clone();
    let staying = peers.iter().filter(|peer| {
        let id = member_id(peer.id);
        let wish = roster.requested_role(member_id(peer.id));
        let is_joining = wish == wish::BECOME_VOTER && peer.is_reachable;
        id != leaving && wish != wish::LEAVE_CLUSTER && (peer.is_voter || is_joining)
    });
    let running = staying.clone().filter(|peer| peer.is_reachable).count();
    Error::TOO_FEW_STARTED.unless(staying.clone().count() > 0)?;
    let others = all
        .iter()
        .filter(|one| !one.is_learner && one.id != leaving);
    check_majority_started(call, others)?;
    Error::UNHEALTHY.unless(running > staying.count() / 2)
}

/// Records a pending membership change and waits until the leader has processed it. The change
/// remains pending after a timeout.
async fn submit_change(call: &Call, id: u64, wish: i32) -> Result<Roster> {
    assert!(
        matches!(wish, wish::BECOME_VOTER | wish::LEAVE_CLUSTER),
        "only a promotion or a removal is awaited"
    );
    propose_member_change(call, RosterChange::request_role(id, wish)).await?;
    let settled = async {
        loop {
            let roster = call.member.state_machine.lock().store.roster.clone();
            if roster.requested_role(id) != wish {
                return roster;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    (timeout(CHANGE_TIMEOUT, settled).await).map_err(|_| Error::TIMEOUT)
}
