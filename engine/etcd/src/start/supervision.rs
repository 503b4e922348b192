//! Watches over a running member, keeps its metadata files current, and decides when it must stop.

use super::cluster::Cluster;
use super::flags::Flags;
use super::layout::Layout;
use super::settings::Settings;
use super::{conversion, directory, joining, kept_members, member_folder, node, notices, updates};
use crate::server::member::Member;
use crate::server::registration::{self, ExitReason};
use quorate_engine::Config;
use std::path::Path;

/// The reason why a member's node stops.
pub enum Stop {
    /// The process was signalled, or the node has failed.
    Exit,
    NewPeerUrl,
    /// The files must move to the layout of the cluster's state version.
    NewLayout,
    Departure(ExitReason),
}

pub struct Supervisor<'a> {
    pub member: &'a Member,
    pub flags: &'a Flags,
    pub dir: &'a Path,
    pub layout: Layout,
    pub config: &'a Config,
    pub cluster: &'a Cluster,
}

impl Supervisor<'_> {
    pub async fn run(&self) -> Stop {
        let looking = async {
            loop {
                tokio::time::sleep(joining::PEER_CHECK_INTERVAL).await;
                joining::look_for_other_cluster(self.config, self.cluster).await;
            }
        };
        tokio::select! {
            () = registration::catch_up(self.member) => {}
            never = looking => never,
        }
        let kept = &self.cluster.first.kept_members;
        kept_members::restore(self.member, &self.layout.files(self.dir), kept).await;
        let due = Layout::of_version(self.member.version().into());
        if due != self.layout {
            match due.schedule_move(self.dir) {
                Ok(()) => return Stop::NewLayout,
                Err(cause) => tracing::warn!(
                    "cannot change the layout of the data directory yet, so the data stays where \
                     it is: {cause}"
                ),
            }
        }
        let has_served = self.cluster.first.cluster_id.is_some();
        tokio::select! {
            reason = registration::maintain(self.member, has_served) => Stop::Departure(reason),
            () = self.keep_files_current() => Stop::NewPeerUrl,
        }
    }

    /// Logs the member's readiness and maintains its files. Returns when its peer URL has changed.
    async fn keep_files_current(&self) {
        let Self {
            member,
            dir,
            layout,
            cluster,
            ..
        } = *self;
        let (id, _) = *member.cluster.wait().await;
        if cluster.first.cluster_id != Some(id)
            && let Err(error) =
                directory::update(&layout.files(dir), |first| first.cluster_id = Some(id))
        {
            tracing::warn!("{error}. This will be retried at the next start");
        }
        if self.flags.has_root_password() && !member.machine.is_auth_enabled() {
            tracing::warn!(
                "ETCD_ROOT_PASSWORD is set, but authentication is off. Run `etcdctl auth enable`"
            );
        }
        if layout == Layout::Flat {
            notices::warn_of_empty_backups(dir);
        }
        let has_folder =
            layout == Layout::Nested || member_folder::create_if_needed(member, dir).await;
        notices::notify_ready(member);
        let endless = async {
            tokio::join!(
                member_folder::retry_creation(member, dir, has_folder),
                joining::watch_for_split(member, self.config, cluster, id),
            )
        };
        tokio::select! {
            () = updates::persist_urls(member, dir, layout, cluster, || self.check_start()) => {}
            _ = endless => {}
        }
    }

    /// Checks that the node could restart, by validating the data directory and TLS files. A
    /// running member keeps working when these are broken.
    fn check_start(&self) -> Result<(), String> {
        if conversion::is_wiped(self.dir)? || !self.layout.has_data(self.dir) {
            return Err("its `member` directory is gone".to_owned());
        }
        if let Some(files) = Settings::of(self.flags)
            .map_err(|error| error.to_string())?
            .tls
        {
            files.check()?;
        }
        node::configure(self.flags, self.dir, self.cluster).map_err(|error| error.to_string())?;
        Ok(())
    }
}
