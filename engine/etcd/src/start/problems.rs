//! Reports the problems of a running member that the engine cannot see.
//!
//! - Its next start would fail, because a TLS file or the layout of its data directory has changed.
//! - It has bootstrapped an empty cluster where `member` was removed but `member-mark.json` stayed.
//!   That is a deliberate wipe, or a restore script that went on after `etcdutl` had refused the
//!   directory. Only the operator knows which, so the member serves, and reports the problem until
//!   the operator removes a note file.

use super::cluster::Cluster;
use super::directory::{self, BACKUP, WITNESS};
use super::layout::{self, ENGINE_LOG, Layout};
use super::peer_tls::LoadIdentity;
use crate::server::member::Member;
use crate::tls::Files;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{JoinSet, block_in_place};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The note, next to the engine's files, that a member has started empty beside an old mark.
const EMPTY_START: &str = "quorate-began-empty";
/// The engine's marker of a directory whose quorum existed before it.
const JOINED_MARKER: &str = "quorate-joined";
const BEGAN_EMPTY: &str = "this member has bootstrapped an empty cluster in a directory that had \
    data before. If you meant to restore a snapshot, etcdutl has refused the directory: stop all \
    members, remove both `member` and member-mark.json, and restore again. If you want the empty \
    cluster, remove this file";

/// Leaves a note in `files` if this start may bootstrap an empty cluster beside an old mark.
pub fn note_empty_start(dir: &Path, files: &Path, cluster: &Cluster) -> Result<(), String> {
    let may_bootstrap = cluster.is_first_start && !cluster.first.joins;
    let is_empty = !dir.join(BACKUP).exists() && !files.join(ENGINE_LOG).exists();
    if may_bootstrap && is_empty && dir.join(WITNESS).exists() {
        directory::write_atomically(&files.join(EMPTY_START), |mut file| {
            writeln!(file, "{BEGAN_EMPTY}")
        })?;
    }
    Ok(())
}

/// The files that a start of this member reads, in addition to the engine's.
pub struct StartFiles {
    pub dir: PathBuf,
    pub layout: Layout,
    pub client_tls: Option<Files>,
    pub peer_tls: Vec<(Files, LoadIdentity)>,
}

impl StartFiles {
    /// Checks the files every few seconds, until the result is dropped.
    pub fn watch(self, member: Arc<Member>) -> JoinSet<()> {
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut next_start = member.node.own_problem();
            let mut empty_start = member.node.own_problem();
            let files = self.layout.files(&self.dir);
            let note = files.join(EMPTY_START);
            member.cluster.wait().await;
            loop {
                block_in_place(|| {
                    let fault = self.check().err();
                    let fault = fault.map(|cause| format!("its next start would fail: {cause}"));
                    next_start.update(self.dir.display(), fault);
                    if note.exists() && files.join(ENGINE_LOG).join(JOINED_MARKER).exists() {
                        let _ = std::fs::remove_file(&note);
                    }
                    empty_start.update(note.display(), note.exists().then(|| BEGAN_EMPTY.into()));
                });
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        });
        task
    }

    fn check(&self) -> Result<(), String> {
        layout::check_depth(&self.dir)?;
        layout::check_readable(&self.dir)?;
        if Layout::found_in(&self.dir)? == Some(Layout::Nested) {
            layout::check_no_database(&self.dir)?;
        }
        directory::first_flags(&self.layout.files(&self.dir))?;
        if let Some(files) = &self.client_tls {
            files.check()?;
            if !files.authority.is_empty() {
                files.trusted()?;
            }
        }
        // The engine itself watches the peers' CAs and revocation list.
        self.peer_tls
            .iter()
            .try_for_each(|(files, load)| load(files).map(drop))
    }
}
