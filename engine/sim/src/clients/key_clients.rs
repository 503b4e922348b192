//! The state of the clients that read keys and write them conditionally. Some of their responses
//! are lost, and duplicates of completed writes arrive late.

use crate::checkers::KeyAt;
use crate::clients::workload::Produced;
use quorate_raft::Offset;
use std::collections::BTreeMap;

pub(crate) const KEY_WRITER_COUNT: usize = 3;

/// A conditional write. Each write uses a new producer epoch.
#[derive(Clone, Debug)]
pub(crate) struct ConditionalWrite {
    pub(crate) batch: Produced,
    pub(crate) expected_version: KeyAt,
    /// The end of the committed log when the write was first sent.
    pub(crate) committed_end_when_sent: Offset,
}

#[derive(Debug, Default)]
pub(crate) struct KeyWriter {
    pub(crate) producer_epoch: i16,
    /// The pending write, which is retried until it has a result.
    pub(crate) pending_write: Option<ConditionalWrite>,
    pub(crate) last_finished_write: Option<ConditionalWrite>,
}

#[derive(Debug)]
pub(crate) enum KeyRequest {
    /// A key read, with the end of the committed log when it was sent.
    Get([u8; 8], Offset),
    /// A conditional write, with the writer's index and producer epoch.
    Write(usize, i16),
}

#[derive(Debug, Default)]
pub(crate) struct KeyClients {
    pub(crate) writers: [KeyWriter; KEY_WRITER_COUNT],
    /// The key state most recently seen by any client. All writers use it as their condition, so
    /// they conflict.
    pub(crate) last_seen_key_version: Option<KeyAt>,
    /// The pending requests by request number, excluding those whose responses will be dropped.
    pub(crate) pending_requests: BTreeMap<u64, KeyRequest>,
}
