//! Brings the members back after a cluster of copies has recovered one log (see `survey`).
//!
//! A recovery leaves one voter and an empty member list. That voter lists all members again under
//! their old IDs, and the other copies then rejoin like members that have lost their disks. The
//! list stays in the stored flags until a majority votes again, so a restart resumes the work. The
//! voter serves no client before that, because a write would be on too few disks.

use super::directory::{self, KeptMember};
use crate::api::error::{Error, Result};
use crate::server::member::Member;
use crate::state::ids::member_id;
use crate::state::roster::{RosterChange, Seat, wish};
use std::path::Path;
use std::time::Duration;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Lists the `kept` members, and waits for most of their voters. `files` has the stored flags.
pub async fn restore_member_list(member: &Member, files: &Path, kept: &[KeptMember]) {
    if kept.is_empty() {
        return;
    }
    for one in kept {
        while let Err(error) = add_to_member_list(member, one).await {
            tracing::warn!("cannot list the member at {} yet: {error}", one.url);
            sleep(10 * POLL_INTERVAL).await;
        }
    }
    member.state_machine.lock().is_member_list_incomplete = false;
    tracing::warn!("this member serves once a majority has rejoined. Keep the others running");
    let voters = kept.iter().filter(|one| one.is_voter).count();
    while member.node.status().voters.len() <= voters / 2 {
        sleep(POLL_INTERVAL).await;
    }
    if let Err(error) = directory::update_stored_flags(files, |first| first.kept_members.clear()) {
        tracing::warn!("{error}. This will be retried at the next start");
    }
}

async fn add_to_member_list(member: &Member, kept: &KeptMember) -> Result<()> {
    // State version 1 cannot list a member that is not running.
    if member.state_version() < 2 {
        member.node.raise_version(2).await?;
    }
    let seat = Seat {
        id: member_id(kept.id),
        peer_urls: vec![kept.url.clone()],
        wish: if kept.is_voter {
            wish::BECOME_VOTER
        } else {
            wish::STAY_LEARNER
        },
    };
    let change = RosterChange {
        add: Some(seat),
        learners_max: u32::MAX,
        ..RosterChange::default()
    };
    let proposal = member.propose(|command| command.roster = Some(change.into()));
    match proposal.await {
        // An earlier start has listed the member, and an operator may have changed it since.
        Err(error) if error == Error::MEMBER_EXISTS || error == Error::URL_EXISTS => Ok(()),
        result => result.map(drop),
    }
}
