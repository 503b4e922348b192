//! Where a request came from: the name of its connection, and its place among the responses.

use crate::Slot;
use quorate_raft::Instant;
use quorate_wire::ApiRequest;

/// Names a connection; never the same for two connections of a set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ConnectionId {
    pub(super) index: u32,
    pub(super) generation: u32,
}

impl ConnectionId {
    /// Names a connection that no set has, for those who have requests from elsewhere.
    #[must_use]
    pub fn of_number(number: u64) -> Self {
        Self {
            index: number as u32,
            generation: (number >> 32) as u32,
        }
    }

    /// The same as a number.
    #[must_use]
    pub fn number(self) -> u64 {
        u64::from(self.generation) << 32 | u64::from(self.index)
    }
}

/// Where a request came from, for its response.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    /// The connection.
    pub connection: ConnectionId,
    /// The place in its order of responses.
    pub slot: Slot,
    /// Version of the API that was asked in.
    pub version: i16,
    /// Bytes of the frame, in flight until it gets a response.
    pub frame_bytes: usize,
    /// When its connection last received something.
    pub received: Instant,
}

/// A byte of a question costs the raft loop as much as so many of a Produce: it is decoded and
/// encoded field by field.
const QUESTION_WEIGHT: usize = 8;

/// What each request costs besides, as bytes of Produce.
const REQUEST_WEIGHT: usize = 1024;

impl Origin {
    /// What `request`, which came from here, costs the raft loop, in bytes of Produce.
    #[must_use]
    pub fn weight(&self, request: &ApiRequest) -> usize {
        let bytes = match request {
            ApiRequest::Produce(_) => self.frame_bytes,
            _ => self.frame_bytes * QUESTION_WEIGHT,
        };
        bytes + REQUEST_WEIGHT
    }
}
