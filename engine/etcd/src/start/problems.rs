//! Reports the problems of a running member that the engine cannot see.
//!
//! - Its next start would fail, because a TLS file or the layout of its data directory has changed.
//! - It has bootstrapped an empty cluster where `member` was removed but `member-mark.json` stayed.
//!   That is a deliberate wipe, or a restore script that went on after `etcdutl` had refused the
//!   directory. Only the operator knows which, so the member serves, and reports the problem until
//!   the operator removes a note file.

use super::cluster::ClusterConfig;
use super::directory::{self, COPY_DETECTION_FILE, RESTORE_BACKUP_FILE};
use super::layout::{self, ENGINE_LOG_DIR};
use super::peer_tls::{CertificateLoader, PeerTls};
use super::settings::Settings;
use crate::server::member::Member;
use crate::tls::Files;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{JoinSet, block_in_place};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The note, next to the engine's files, that a member has started empty beside an old mark.
const EMPTY_BOOTSTRAP_MARKER_FILE: &str = "quorate-began-empty";
/// The engine's marker of a directory whose quorum existed before it.
const JOINED_QUORUM_MARKER_FILE: &str = "quorate-joined";
const EMPTY_BOOTSTRAP_WARNING: &str = "this member has bootstrapped an empty cluster in a \
    directory that had data before. If you meant to restore a snapshot, etcdutl has refused the \
    directory: stop all members, remove both `member` and member-mark.json, and restore again. If \
    you want the empty cluster, remove this file";

/// Leaves a note in `files` if this start may bootstrap an empty cluster beside an old mark.
pub fn record_empty_bootstrap(
    dir: &Path,
    files: &Path,
    cluster: &ClusterConfig,
) -> Result<(), String> {
    let may_bootstrap = cluster.is_first_start && !cluster.stored_flags.joins;
    let is_empty = !dir.join(RESTORE_BACKUP_FILE).exists() && !files.join(ENGINE_LOG_DIR).exists();
    if may_bootstrap && is_empty && dir.join(COPY_DETECTION_FILE).exists() {
        directory::write_atomically(&files.join(EMPTY_BOOTSTRAP_MARKER_FILE), |mut file| {
            writeln!(file, "{EMPTY_BOOTSTRAP_WARNING}")
        })?;
    }
    Ok(())
}

/// The files that a start of this member reads, in addition to the engine's.
pub struct StartupFiles {
    data_dir: PathBuf,
    client_tls: Option<Files>,
    peer_tls: Vec<(Files, CertificateLoader)>,
}

impl StartupFiles {
    pub fn new(settings: &Settings, peer_tls: &PeerTls) -> Self {
        Self {
            data_dir: settings.data_dir.clone(),
            client_tls: settings.tls.clone(),
            peer_tls: peer_tls.certificate_files.clone(),
        }
    }

    /// Checks the files every few seconds, until the result is dropped.
    pub fn spawn_periodic_check(self, member: Arc<Member>) -> JoinSet<()> {
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut next_start = member.node.local_problem_reporter();
            let mut empty_start = member.node.local_problem_reporter();
            let files = layout::engine_dir(&self.data_dir);
            let note = files.join(EMPTY_BOOTSTRAP_MARKER_FILE);
            member.cluster_id_and_term_offset.wait().await;
            loop {
                block_in_place(|| {
                    let fault = self.check_restartable().err();
                    let fault = fault.map(|cause| format!("its next start would fail: {cause}"));
                    next_start.report_or_resolve(self.data_dir.display(), fault);
                    if note.exists()
                        && files
                            .join(ENGINE_LOG_DIR)
                            .join(JOINED_QUORUM_MARKER_FILE)
                            .exists()
                    {
                        let _ = std::fs::remove_file(&note);
                    }
                    empty_start.report_or_resolve(
                        note.display(),
                        note.exists().then(|| EMPTY_BOOTSTRAP_WARNING.into()),
                    );
                });
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        });
        task
    }

    fn check_restartable(&self) -> Result<(), String> {
        layout::check_member_dir_nesting(&self.data_dir)?;
        layout::check_readable(&self.data_dir)?;
        layout::check_single_copy(&self.data_dir)?;
        if layout::has_data(&layout::engine_dir(&self.data_dir)) {
            layout::check_no_etcd_database(&self.data_dir)?;
        }
        directory::read_stored_flags(&layout::engine_dir(&self.data_dir))?;
        if let Some(files) = &self.client_tls {
            files.check()?;
            if !files.authority.is_empty() {
                files.load_trusted_cas()?;
            }
        }
        // The engine itself watches the peers' CAs and revocation list.
        self.peer_tls
            .iter()
            .try_for_each(|(files, load)| load(files).map(drop))
    }
}
