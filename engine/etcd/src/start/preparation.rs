//! Carries out the [`StartAction`] of a member, up to the point where its node can start.

use super::cluster::{ClusterConfig, parse_initial_cluster};
use super::copies::{self, RecoveryAction};
use super::decision::{StartAction, StartFacts};
use super::directory::{self, FirstFlags, KeptMember, RESTORE_BACKUP_FILE};
use super::flags::Flags;
use super::node::{self, EngineSetup};
use super::{ExitOrRestart, conversion, joining, layout, notices, witness};
use crate::server::listener::Port;
use crate::server::waiting;
use quorate_engine::internal::is_log_empty;
use std::error::Error;
use std::ops::ControlFlow::{self, Break, Continue};
use std::path::Path;
use std::pin::Pin;

/// The result of a step, which breaks if this attempt to start is over.
type Step<T> = Result<ControlFlow<ExitOrRestart, T>, Box<dyn Error>>;

/// Replaces the stored `--initial-cluster` with the given one, as long as the log is empty. A wrong
/// list would otherwise keep the cluster from ever bootstrapping.
pub fn correct_initial_cluster(
    flags: &Flags,
    dir: &Path,
    mut stored: FirstFlags,
) -> Result<FirstFlags, String> {
    let (given, files) = (flags.get_str("initial-cluster"), layout::engine_dir(dir));
    if stored.cluster_id.is_none()
        && !stored.joins
        && given != stored.cluster
        && parse_initial_cluster(given).is_ok_and(|members| members.contains_key(&stored.name))
        && is_log_empty(&files.join(layout::ENGINE_LOG_DIR))
    {
        given.clone_into(&mut stored.cluster);
        directory::update_stored_flags(&files, |first| first.cluster.clone_from(&stored.cluster))?;
    }
    Ok(stored)
}

/// Collects the facts from which the [`StartAction`] follows.
pub fn collect_facts(dir: &Path, cluster: &ClusterConfig, is_forced: bool) -> StartFacts {
    StartFacts {
        is_forced,
        is_removed: cluster.stored_flags.is_removed,
        is_first_start: cluster.is_first_start,
        joins: cluster.stored_flags.joins,
        has_backup: dir.join(RESTORE_BACKUP_FILE).exists(),
        is_copy: witness::is_member_dir_a_copy(dir, &cluster.stored_flags),
    }
}

/// A member whose client ports are open, and whose node has not started yet.
pub struct Preparation<'a> {
    pub flags: &'a Flags,
    pub data_dir: &'a Path,
    pub facts: StartFacts,
    pub cluster: &'a mut ClusterConfig,
    pub ports: &'a [Port],
    /// Completes when the process is told to stop.
    pub signalled: Pin<&'a mut dyn Future<Output = ()>>,
}

impl Preparation<'_> {
    /// Carries out `action`, and returns the configuration with which the node starts.
    pub async fn run(mut self, action: StartAction) -> Step<EngineSetup> {
        if action == StartAction::RestoreAlone {
            self.cluster.remove_other_members();
        }
        let setup = node::configure(self.flags, self.data_dir, self.cluster)?;
        let step = match action {
            StartAction::ExitAsRemoved => unreachable!("a removed member opens no ports"),
            StartAction::Bootstrap => self.bootstrap(setup).await?,
            StartAction::Join => self.join(setup).await?,
            StartAction::ResolveCopy => self.resolve_copy(setup).await?,
            StartAction::RecoverCopyAlone => Continue(self.recover_copy(setup, Vec::new())?),
            StartAction::RestoreAlone | StartAction::Open => Continue(setup),
        };
        match step {
            Continue(setup) if self.facts.is_forced => Ok(Continue(self.force_new_cluster(setup)?)),
            Continue(setup) => Ok(self.exit_if_peer_reports_removal(setup).await),
            Break(end) => Ok(Break(end)),
        }
    }

    async fn bootstrap(&self, setup: EngineSetup) -> Step<EngineSetup> {
        if copies::join_if_peer_awaits_recovery(self.data_dir, self.cluster).await? {
            return Ok(Break(ExitOrRestart::StartAgain));
        }
        Ok(Continue(setup))
    }

    async fn join(&mut self, setup: EngineSetup) -> Step<EngineSetup> {
        let id = tokio::select! {
            id = joining::fetch_node_id(&setup.config, self.cluster) => id?,
            never = waiting::serve_startup_probes(self.ports) => match never {},
            () = &mut self.signalled => return Ok(Break(ExitOrRestart::End)),
        };
        self.cluster.stored_flags.id = id;
        self.cluster.node_id = id.unwrap_or(self.cluster.node_id);
        Ok(Continue(setup))
    }

    /// Waits until the peers show what to do with a copy, and then recovers or wipes it.
    async fn resolve_copy(&mut self, mut setup: EngineSetup) -> Step<EngineSetup> {
        let dir = self.data_dir;
        let recovery = tokio::select! {
            biased;
            action = copies::choose_recovery_action(dir, &setup.config, self.cluster) => action?,
            never = waiting::serve_startup_probes(self.ports) => match never {},
            () = &mut self.signalled => return Ok(Break(ExitOrRestart::End)),
        };
        match recovery {
            RecoveryAction::Rejoin(members) => {
                let flags = self.cluster.flags_for_rejoin(&members);
                conversion::reset_data_dir_for_rejoin(dir, &flags)?;
                Ok(Break(ExitOrRestart::StartAgain))
            }
            RecoveryAction::RecoverAlone => Ok(Continue(self.recover_copy(setup, Vec::new())?)),
            RecoveryAction::RecoverForAll(members) => {
                // The other voters listen, but only as waiting copies.
                setup.config = setup.config.assume_stopped();
                Ok(Continue(self.recover_copy(setup, members)?))
            }
        }
    }

    /// Turns the copy into the log of a new cluster, which lists the `kept` members again.
    fn recover_copy(
        &mut self,
        mut setup: EngineSetup,
        kept: Vec<KeptMember>,
    ) -> Result<EngineSetup, String> {
        copies::accept_copied_directory(self.data_dir)?;
        self.store_kept_members(kept)?;
        setup.config = setup.config.recover_copied_directory();
        Ok(setup)
    }

    /// Makes this member the only one, which also ends an unfinished recovery of copies.
    fn force_new_cluster(&mut self, mut setup: EngineSetup) -> Result<EngineSetup, String> {
        self.store_kept_members(Vec::new())?;
        setup.config = setup.config.recover_alone();
        if self.flags.get_bool("assume-stopped")? == Some(true) {
            setup.config = setup.config.assume_stopped();
        }
        Ok(setup)
    }

    fn store_kept_members(&mut self, kept: Vec<KeptMember>) -> Result<(), String> {
        if kept != self.cluster.stored_flags.kept_members {
            let files = layout::engine_dir(self.data_dir);
            directory::update_stored_flags(&files, |first| first.kept_members.clone_from(&kept))?;
            self.cluster.stored_flags.kept_members = kept;
        }
        Ok(())
    }

    async fn exit_if_peer_reports_removal(
        &self,
        setup: EngineSetup,
    ) -> ControlFlow<ExitOrRestart, EngineSetup> {
        match joining::find_peer_reporting_removal(&setup.config, self.cluster).await {
            Some(address) => {
                notices::log_removal_reported_by_peer(self.data_dir, &address);
                Break(ExitOrRestart::End)
            }
            None => Continue(setup),
        }
    }
}
