//! Adopts the quorum's cluster id on a node that was formatted without one.
//!
//! A log that stores the voters also stores the cluster id. With static voters, a follower takes
//! its leader's id, and a leader takes any voter's. If no voter has one, the leader derives it from
//! the history id, so that successive leaders agree.

use super::RaftLoop;
use crate::thread_group;
use quorate_config::meta_properties::Meta;
use quorate_config::uuid;
use quorate_format::wall_clock::unix_secs;
use quorate_net::raft_wire::Identity;
use quorate_raft::{HistoryId, Role};
use std::path::PathBuf;
use std::sync::Arc;

/// The data directory, as long as its meta.properties has no cluster id.
#[derive(Debug, Default)]
pub struct OpenCluster(pub Option<PathBuf>);

impl RaftLoop {
    /// Adopts and persists the quorum's cluster id once it is known. The node rejects other
    /// clusters from then on.
    pub(super) fn adopt_cluster_id(&mut self) {
        if self.pending_cluster_id.0.is_some()
            && let Some(id) = self.agreed_cluster_id()
            && let Some(dir) = self.pending_cluster_id.0.take()
        {
            let identity = Arc::new(Identity {
                cluster_id: id.clone(),
                ..Identity::clone(&self.raft_service.identity())
            });
            self.peers.set_identity(Arc::clone(&identity));
            self.quorum_member
                .service
                .set_identity(Arc::clone(&identity));
            self.raft_service.set_identity(identity);
            self.quorum_member.replica.adopt_cluster_id(&id);
            self.telemetry.on_cluster_id(&id);
            persist_cluster_id(dir, id);
        }
    }

    fn agreed_cluster_id(&mut self) -> Option<String> {
        let replica = &self.quorum_member.replica;
        if let Some(id) = replica.cluster_id() {
            return Some(id.to_owned());
        }
        let raft = replica.raft();
        raft.high_watermark()?;
        if raft.following().is_some_and(|leader| leader.has_fetched) {
            return self
                .peers
                .peer_cluster_id(raft.leader_id()?)
                .map(str::to_owned);
        }
        if raft.role() != Role::Leader || raft.has_voters_in_log() {
            return None;
        }
        let mut voters = raft.voters().voters().iter().map(|voter| voter.key.id);
        if let Some(id) = voters.clone().find_map(|id| self.peers.peer_cluster_id(id)) {
            return Some(id.to_owned());
        }
        // Kafka nodes have a cluster id but do not announce it.
        let directory = self.quorum_member.service.directory_mut();
        let history = raft.history_id();
        (history.id != 0 && !voters.any(|id| directory.is_kafka(id)))
            .then(|| cluster_id_from_history(history))
    }
}

/// Derives a Kafka-style cluster id from a log history id.
fn cluster_id_from_history(history: HistoryId) -> String {
    let spread = history.id.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ history.restore_origin_id;
    // With the first bit set, the text could begin with a dash and look like an option.
    let bits = u128::from(history.id >> 1) << 64 | u128::from(spread);
    uuid::encode(bits.to_be_bytes())
}

fn persist_cluster_id(dir: PathBuf, id: String) {
    let write = move || match Meta::adopt_cluster(&dir, &id, unix_secs()) {
        Ok(()) => tracing::info!("this node belongs to cluster {id}"),
        Err(error) => tracing::warn!(
            "cannot write cluster id {id} to meta.properties in {}: {error}. The node tries again \
             at its next start",
            dir.display()
        ),
    };
    let _ = thread_group::spawn("cluster", write);
}
