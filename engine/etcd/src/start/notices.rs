//! Reports a member's readiness or removal in the log, and its readiness to systemd.
//!
//! The messages use etcd's wording, because installer scripts wait for these lines.

use crate::server::member::Member;
use crate::server::members::local_member_list;
use std::path::Path;

pub fn log_member_removed(dir: &Path) {
    tracing::warn!(
        "the member has been permanently removed from the cluster. To bring it back, empty {} and \
         run `etcdctl member add`",
        dir.display()
    );
}

pub fn log_removal_reported_by_peer(dir: &Path, address: &str) {
    tracing::warn!(
        "the member has been permanently removed from the cluster at {address}. If that member was \
         given --force-new-cluster by mistake, stop it and start this one again. Otherwise empty \
         {} and run `etcdctl member add`",
        dir.display()
    );
}

/// Returns the error for a process whose member ID another running process has.
pub fn duplicate_id_error(id: u64, name: &str) -> String {
    format!(
        "member {id:x} has already been bootstrapped: another process runs as {name}. Stop that \
         process, or give this one its own --name and an empty --data-dir"
    )
}

pub fn notify_ready(member: &Member) {
    let id = format!("{:x}", member.info.id);
    if local_member_list(member).len() > 1 {
        tracing::info!("established TCP streaming connection with remote peers");
    }
    let urls = member.info.client_urls.join(",");
    tracing::info!(%id, urls, "ready to serve client requests");
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
}
