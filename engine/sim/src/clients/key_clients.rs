//! Clients that read keys and write them with conditions. Their responses get lost, and copies of
//! their finished writes arrive late.

use crate::checkers::KeyAt;
use crate::clients::workload::Produced;
use quorate_raft::Offset;
use std::collections::BTreeMap;

pub(crate) const WRITERS: usize = 3;

/// A conditional write. Each has its own epoch of its producer.
#[derive(Clone, Debug)]
pub(crate) struct KeyWrite {
    pub(crate) produced: Produced,
    pub(crate) expected: KeyAt,
    /// The end of the committed log when it was sent first.
    pub(crate) since: Offset,
}

#[derive(Debug, Default)]
pub(crate) struct KeyWriter {
    pub(crate) epoch: i16,
    /// It is sent again until it has a result.
    pub(crate) open: Option<KeyWrite>,
    pub(crate) finished: Option<KeyWrite>,
}

#[derive(Debug)]
pub(crate) enum KeyRequest {
    /// With the end of the committed log at that time.
    Get([u8; 8], Offset),
    /// The open write of this writer, in this epoch.
    Write(usize, i16),
}

#[derive(Debug, Default)]
pub(crate) struct KeyClients {
    pub(crate) writers: [KeyWriter; WRITERS],
    /// The last state that any of them has heard of. They all build on it, so they compete.
    pub(crate) seen: Option<KeyAt>,
    /// The requests whose responses will arrive, by their number.
    pub(crate) requests: BTreeMap<u64, KeyRequest>,
}
