//! Tells the operator and systemd what becomes of a member.
//!
//! The scripts of installers wait for some lines of etcd's log, so those have etcd's words.

use crate::server::member::Member;
use crate::server::members::listed;
use std::path::Path;

pub fn tell_of_removal(dir: &Path) {
    tracing::warn!(
        "the member has been permanently removed from the cluster. To bring it back, empty {} and \
         run `etcdctl member add`",
        dir.display()
    );
}

pub fn tell_of_remover(dir: &Path, address: &str) {
    tracing::warn!(
        "the member has been permanently removed from the cluster at {address}. If that member was \
         given --force-new-cluster by mistake, stop it and start this one again. Otherwise empty \
         {} and run `etcdctl member add`",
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
