//! Watches over a running member, keeps its metadata files current, and decides when it must stop.

use super::cluster::ClusterConfig;
use super::flags::Flags;
use super::settings::Settings;
use super::{copies, directory, joining, kept_members, layout, node, notices, updates};
use crate::server::member::Member;
use crate::server::registration::{self, ExitReason};
use quorate_engine::Config;
use std::path::Path;

/// The reason why a member's node stops.
pub enum StopReason {
    /// The process was signalled, or the node has failed.
    Exit,
    NewPeerUrl,
    /// The member must take part in the recovery of a cluster of copies.
    CopiesBlockElections,
    Departure(ExitReason),
}

pub struct Supervisor<'a> {
    pub member: &'a Member,
    pub flags: &'a Flags,
    pub data_dir: &'a Path,
    pub engine_config: &'a Config,
    pub cluster_config: &'a ClusterConfig,
}

impl Supervisor<'_> {
    pub async fn run(&self) -> StopReason {
        let looking = async {
            loop {
                tokio::time::sleep(joining::PEER_CHECK_INTERVAL).await;
                joining::log_if_cluster_mismatch(self.engine_config, self.cluster_config).await;
            }
        };
        tokio::select! {
            () = registration::catch_up(self.member) => {}
            never = looking => never,
            () = self.wait_for_blocking_copies() => return StopReason::CopiesBlockElections,
        }
        let kept = &self.cluster_config.stored_flags.kept_members;
        kept_members::restore_member_list(self.member, &layout::engine_dir(self.data_dir), kept)
            .await;
        let has_served = self.cluster_config.stored_flags.cluster_id.is_some();
        tokio::select! {
            reason = registration::maintain_registration(self.member, has_served) => {
                StopReason::Departure(reason)
            }
            () = self.maintain_data_dir_files() => StopReason::NewPeerUrl,
            () = self.wait_for_blocking_copies() => StopReason::CopiesBlockElections,
        }
    }

    /// Returns when there is no leader, because too many members wait as copies.
    async fn wait_for_blocking_copies(&self) {
        let (dir, config) = (self.data_dir, self.engine_config);
        let mut cluster = self.cluster_config.clone();
        loop {
            tokio::time::sleep(joining::PEER_CHECK_INTERVAL).await;
            let status = self.member.node.status();
            if status.leader.is_some() && status.health.is_current {
                continue;
            }
            // In its first run, a member stores the ids after it has read its flags.
            if let Ok(Some(flags)) = directory::read_stored_flags(&layout::engine_dir(dir)) {
                cluster.stored_flags = flags;
            }
            if copies::are_copies_blocking_elections(dir, config, &cluster, &status.voters).await {
                return;
            }
        }
    }

    /// Logs the member's readiness and maintains its files. Returns when its peer URL has changed.
    async fn maintain_data_dir_files(&self) {
        let Self {
            member,
            data_dir: dir,
            cluster_config: cluster,
            ..
        } = *self;
        let (id, _) = *member.cluster_id_and_term_offset.wait().await;
        if cluster.stored_flags.cluster_id != Some(id)
            && let Err(error) = directory::update_stored_flags(&layout::engine_dir(dir), |first| {
                first.cluster_id = Some(id)
            })
        {
            tracing::warn!("{error}. This will be retried at the next start");
        }
        if self.flags.has_root_password() && !member.state_machine.is_auth_enabled() {
            tracing::warn!(
                "ETCD_ROOT_PASSWORD is set, but authentication is off. Run `etcdctl auth enable`"
            );
        }
        notices::notify_ready(member);
        let check = || self.check_restartable();
        tokio::select! {
            () = updates::persist_peer_url_changes(member, dir, cluster, check) => {}
            () = joining::watch_for_cluster_split(member, self.engine_config, cluster, id) => {}
        }
    }

    /// Checks that the node could restart, by validating the data directory and TLS files. A
    /// running member keeps working when these are broken.
    fn check_restartable(&self) -> Result<(), String> {
        if !layout::has_data(&layout::engine_dir(self.data_dir)) {
            return Err("its `member` directory is gone".to_owned());
        }
        if let Some(files) = Settings::from_flags(self.flags)
            .map_err(|error| error.to_string())?
            .tls
        {
            files.check()?;
        }
        node::configure(self.flags, self.data_dir, self.cluster_config)
            .map_err(|error| error.to_string())?;
        Ok(())
    }
}
