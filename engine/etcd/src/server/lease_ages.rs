//! Passes the ages of leases on to later leaders, so that a lease ends although the leader changes.
//!
//! The leader saves the ages of long leases with a command. A former leader sends all ages straight
//! to its successor. It can do so safely after its epoch has ended, because it confirms no renewal
//! from then on.

use super::member::Member;
use crate::state::machine::{Question, State};
use crate::state::store::{Command, LEASE_AGES_STATE_VERSION, LeaseAgesChange};
use prost::Message;
use quorate_engine::Error;
use quorate_engine::internal::AgesRecord;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The most ranges in one request. Each takes up to 30 bytes, and the engine accepts 32 KiB.
const RANGES_PER_REQUEST_MAX: usize = 1_000;

/// Hands the ages over after each leadership of this member, and saves them during it.
pub async fn run(member: &Member) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        if hand_over(member).await.is_err() {
            // The process hands the ages over by itself when its node has stopped.
            return;
        }
        if let Some((epoch, command)) = next_save_command(member) {
            // On failure, the same ages are proposed again.
            let _ = member.propose_in_epoch(epoch, command).await;
        }
    }
}

/// Sends the ages of an ended leadership to the next leader. Fails if the node is stopping.
async fn hand_over(member: &Member) -> Result<(), Error> {
    let Some(epoch) = ended_epoch(&member.state_machine.lock()) else {
        return Ok(());
    };
    for request in handover_requests(member) {
        // After any other failure, the new leader restarts the leases.
        if let Err(error @ Error::Stopped(_)) = member.node.ask_leader(request).await {
            return Err(error);
        }
    }
    let state = &mut *member.state_machine.lock();
    (state.ended_leadership).take_if(|ended| ended.leader_epoch == epoch);
    Ok(())
}

fn ended_epoch(state: &State) -> Option<u32> {
    Some(state.ended_leadership.as_ref()?.leader_epoch)
}

/// Returns the requests that give the ages of an ended leadership to the next leader.
pub fn handover_requests(member: &Member) -> Vec<Vec<u8>> {
    let state = member.state_machine.lock();
    let Some(deadlines) = &state.ended_leadership else {
        return Vec::new();
    };
    let (handover_epoch, cluster_id) = (deadlines.leader_epoch, state.store.cluster.id);
    let ranges = deadlines.handover();
    drop(state);
    let requests = ranges.chunks(RANGES_PER_REQUEST_MAX).map(|part| Question {
        handover: AgesRecord::Handover(part.to_vec()).encode().into(),
        handover_epoch,
        cluster_id,
        ..Question::default()
    });
    requests.map(|request| request.encode_to_vec()).collect()
}

fn next_save_command(member: &Member) -> Option<(u32, Command)> {
    if member.state_version() < LEASE_AGES_STATE_VERSION {
        return None;
    }
    let state = &mut *member.state_machine.lock();
    let deadlines = state.lease_deadlines.as_mut()?;
    let record = deadlines.ages_to_save(&state.store)?.to_record();
    let change = LeaseAgesChange::new(&record, state.store.lease_ages_generation);
    let command = Command::build(|command| command.lease_ages = Some(change));
    Some((deadlines.leader_epoch, command))
}
