//! The state of the clients that read keys and write them conditionally. Some of their responses
//! are lost, and duplicates of completed writes arrive late.

use crate::checkers::KeyAt;
use crate::clients::workload::Produced;
use quorate_raft::Offset;
use std::collections::BTreeMap;

pub(crate) const WRITERS: usize = 3;

/// A conditional write. Each write uses a new producer epoch.
#[derive(Clone, Debug)]
pub(crate) struct KeyWrite {
    pub(crate) produced: Produced,
    pub(crate) expected: KeyAt,
    /// The end of the committed log when the write was first sent.
    pub(crate) committed_at_send: Offset,
}

#[derive(Debug, Default)]
pub(crate) struct KeyWriter {
    pub(crate) epoch: i16,
    /// The pending write, which is retried until it has a result.
    pub(crate) open: Option<KeyWrite>,
    pub(crate) finished: Option<KeyWrite>,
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
    pub(crate) writers: [KeyWriter; WRITERS],
    /// The key state most recently seen by any client. All writers use it as their condition, so
    /// they conflict.
    pub(crate) last_seen_state: Option<KeyAt>,
    /// The pending requests by request number, excluding those whose responses will be dropped.
    pub(crate) requests: BTreeMap<u64, KeyRequest>,
}
