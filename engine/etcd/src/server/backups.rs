//! Streams a backup to `etcdctl snapshot save`.

use super::call::Call;
use super::sink::ResponseSink;
use crate::api::error::{Error, INTERNAL, Result};
use crate::api::messages::{CLUSTER_VERSION, Empty, SnapshotResponse};
use crate::state::backup::{PreparedBackup, sort_buffer_bytes};
use std::io::{self, BufWriter, Write};
use tokio::sync::mpsc;

const SNAPSHOT_CHUNK_BYTES: usize = 64 << 10;

/// A writer that sends backup data from a blocking thread to the async task that serves the client.
struct BackupChunkWriter {
    responses: mpsc::Sender<SnapshotResponse>,
    /// The number of backup bytes left to send. Includes the trailing hash, because some clients
    /// stop reading at 0.
    remaining_bytes: u64,
}

impl Write for BackupChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let blob = &bytes[..bytes.len().min(SNAPSHOT_CHUNK_BYTES)];
        let remaining_bytes = self.remaining_bytes - blob.len() as u64;
        let response = SnapshotResponse {
            remaining_bytes,
            blob: blob.to_vec().into(),
            version: CLUSTER_VERSION.to_owned(),
        };
        (self.responses.blocking_send(response)).map_err(io::Error::other)?;
        self.remaining_bytes = remaining_bytes;
        Ok(blob.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub async fn snapshot(call: &Call, _: Empty, sink: &ResponseSink) -> Result<()> {
    // A backup must still be possible after the cluster has lost its quorum.
    if call.member.catch_up().await.is_err() {
        tracing::warn!(
            "this member cannot reach a majority, so its backup may lack the latest writes"
        );
    }
    let mut store = call.member.lock_state().await?.store.clone();
    store.auth.require_root_role(&call.caller)?;
    store.cluster.earlier_terms = call.member.response_header(0).unwrap_or_default().raft_term;
    let view = store.clone();
    let (bytes, _) = call
        .run_blocking_scan(0, move || Ok(sort_buffer_bytes(&view)))
        .await?;
    let charge = call.connection_budget.reserve_result_memory(bytes).await;
    let (responses, mut written) = mpsc::channel(2);
    let writer = tokio::task::spawn_blocking(move || {
        let _charge = charge;
        let plan = PreparedBackup::from_store(&store)?;
        let blobs = BackupChunkWriter {
            responses,
            remaining_bytes: plan.file_bytes,
        };
        plan.write(BufWriter::with_capacity(SNAPSHOT_CHUNK_BYTES, blobs))
    });
    while let Some(response) = written.recv().await {
        sink.send(call.encode_reply(&response)).await?;
    }
    writer
        .await
        .map_err(io::Error::from)
        .flatten()
        .map_err(|error| Error::new(INTERNAL, error))
}
