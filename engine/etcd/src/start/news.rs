//! Tells the operator, systemd and the data directory what becomes of a member.
//!
//! The scripts of installers wait for some lines of etcd's log, so those have etcd's words.

use super::directory;
use crate::server::member::Member;
use crate::server::members::listed;
use crate::url::Url;
use std::path::Path;
use std::time::Duration;
use tokio::time::sleep;

const PAUSE: Duration = Duration::from_secs(1);

pub fn tell_of_removal(dir: &Path) {
    tracing::warn!(
        "the member has been permanently removed from the cluster. To bring it back, empty {} and \
         run `etcdctl member add`",
        dir.display()
    );
}

pub fn tell_of_readiness(member: &Member) {
    let id = format!("{:x}", member.info.id);
    if listed(member).len() > 1 {
        tracing::info!("established TCP streaming connection with remote peers");
    }
    let urls = member.info.client_urls.join(",");
    tracing::info!(%id, urls, "ready to serve client requests");
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
}

/// Keeps the URL of a MemberUpdate for the next start. `flagged` is the one that the flags have.
pub async fn follow_updates(member: &Member, dir: &Path, flagged: &Url) {
    let mut known = member.info.peer_urls.clone();
    loop {
        let seat = member
            .machine
            .lock()
            .store
            .roster
            .seat(member.info.id)
            .cloned();
        let urls = seat.map(|seat| seat.peer_urls).unwrap_or_default();
        let urls = Vec::from_iter(
            urls.iter()
                .filter_map(|url| Some(url.parse::<Url>().ok()?.to_string())),
        );
        if let Some(new) = urls.first().filter(|_| !urls.contains(&known[0])) {
            let moved = [flagged.to_string(), new.clone()];
            match directory::update(dir, |first| first.moved = Some(moved)) {
                Ok(()) => tracing::warn!("the peers call this member at {new} from its next start"),
                Err(error) => tracing::error!("{error}. Put {new} into the flags of this member"),
            }
            known = urls;
        }
        sleep(PAUSE / 5).await;
    }
}
