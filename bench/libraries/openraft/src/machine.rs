//! The state machine, which counts commands and their bytes, and its snapshots.
//!
//! Snapshots are flushed to disk before the log is purged. Nothing loads them, because a node
//! always starts with a fresh directory.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::{EntryPayload, RaftSnapshotBuilder, StoredMembership};
use serde::{Deserialize, Serialize};

use crate::Types;

pub type Meta = SnapshotMetaOf<Types>;
pub type Snapshot = SnapshotOf<Types, Totals>;

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Totals {
    count: u64,
    bytes: u64,
}

#[derive(Clone)]
pub struct Machine {
    dir: PathBuf,
    state: Arc<Mutex<(Meta, Totals)>>,
    saved: Arc<tokio::sync::Mutex<Option<Snapshot>>>,
}

impl Machine {
    pub fn new(dir: PathBuf) -> Self {
        Self {
            dir,
            state: Arc::default(),
            saved: Arc::default(),
        }
    }

    pub fn count(&self) -> u64 {
        self.state.lock().unwrap().1.count
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    type SnapshotData = Totals;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let mut saved = self.saved.lock().await;
        let (meta, snapshot) = self.state.lock().unwrap().clone();
        let bytes = bincode::serialize(&(&meta, snapshot)).map_err(io::Error::other)?;
        let dir = self.dir.clone();
        tokio::task::spawn_blocking(move || {
            let draft = dir.join("snapshot.new");
            fs::write(&draft, bytes)?;
            File::open(&draft)?.sync_data()?;
            fs::rename(draft, dir.join("snapshot"))?;
            File::open(dir)?.sync_all()
        })
        .await??;
        Ok(saved.insert(Snapshot { meta, snapshot }).clone())
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = Totals;
    type SnapshotBuilder = Self;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let meta = self.state.lock().unwrap().0.clone();
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let (meta, totals) = &mut *self.state.lock().unwrap();
            meta.last_log_id = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(command) => {
                    totals.count += 1;
                    totals.bytes += command.0.len() as u64;
                }
                EntryPayload::Membership(members) => {
                    meta.last_membership = StoredMembership::new(meta.last_log_id, members);
                }
            }
            if let Some(responder) = responder {
                responder.send(totals.count);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &Meta, totals: Totals) -> io::Result<()> {
        *self.state.lock().unwrap() = (meta.clone(), totals);
        self.build_snapshot().await.map(drop)
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.saved.lock().await.clone())
    }
}
