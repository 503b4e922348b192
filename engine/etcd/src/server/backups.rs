//! Streams a backup to `etcdctl snapshot save`.

use super::call::Call;
use super::sink::Sink;
use crate::api::error::{Error, INTERNAL, Result};
use crate::api::messages::{CLUSTER_VERSION, Empty, SnapshotResponse};
use crate::state::backup::{Plan, sort_bytes};
use std::io::{self, BufWriter, Write};
use tokio::sync::mpsc;

const BLOB_BYTES: usize = 64 << 10;

/// A writer that sends backup data from a blocking thread to the async task that serves the client.
struct BackupChunkWriter {
    responses: mpsc::Sender<SnapshotResponse>,
    /// The number of backup bytes left to send. Includes the trailing hash, because some clients
    /// stop reading at 0.
    remaining_bytes: u64,
}

impl Write for BackupChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let blob = &bytes[..bytes.len().min(BLOB_BYTES)];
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

pub async fn snapshot(call: &Call, _: Empty, sink: &Sink) -> Result<()> {
    // A backup must still be possible after the cluster has lost its quorum.
    if call.member.catch_up().await.is_err() {
        tracing::warn!(
            "this member cannot reach a majority, so its backup may lack the latest writes"
        );
    }
    let mut store = call.member.state().await?.store.clone();
    store.auth.check_root(&call.caller)?;
    // The version never decreases, so one read after the clone can represent all of its data.
    let version = call.member.version();
    store.cluster.earlier_terms = call.member.header(0).unwrap_or_default().raft_term;
    let view = store.clone();
    let (bytes, _) = call.scan(0, move || Ok(sort_bytes(&view))).await?;
    let charge = call.account.take_list(bytes).await;
    let (responses, mut written) = mpsc::channel(2);
    let writer = tokio::task::spawn_blocking(move || {
        let _charge = charge;
        let plan = Plan::of(&store, version)?;
        let blobs = BackupChunkWriter {
            responses,
            remaining_bytes: plan.bytes,
        };
        plan.write(BufWriter::with_capacity(BLOB_BYTES, blobs))
    });
    while let Some(response) = written.recv().await {
        sink.send(call.reply(&response)).await?;
    }
    writer
        .await
        .map_err(io::Error::from)
        .flatten()
        .map_err(|error| Error::new(INTERNAL, error))
}
