//! Identifies the connection and response slot of a request.

use crate::Slot;
use quorate_raft::Instant;
use quorate_wire::ApiRequest;

/// A connection identifier that is unique within its set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ConnectionId {
    pub(super) index: u32,
    pub(super) generation: u32,
}

impl ConnectionId {
    /// Creates an ID from a number, for requests that do not come from a connection set.
    #[must_use]
    pub fn of_number(number: u64) -> Self {
        Self {
            index: number as u32,
            generation: (number >> 32) as u32,
        }
    }

    /// Returns the ID as a single number.
    #[must_use]
    pub fn number(self) -> u64 {
        u64::from(self.generation) << 32 | u64::from(self.index)
    }
}

/// The information needed to route a response back to its request.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    /// The connection on which the request arrived.
    pub connection: ConnectionId,
    /// The request's position in the connection's response order.
    pub slot: Slot,
    /// The API version of the request.
    pub version: i16,
    /// The request's frame size, which is charged to the memory budget until it completes.
    pub frame_bytes: usize,
    /// The approximate arrival time of the request: the time of the connection's last receive
    /// before the request was decoded.
    pub received: Instant,
}

/// How many times more a byte costs to process in a non-Produce request than in a Produce request.
/// Non-Produce requests cost more because they are processed field by field.
const NON_PRODUCE_COST_PER_BYTE: usize = 8;

/// The fixed processing cost of any request. One unit is the cost of one byte of a Produce request.
const FIXED_COST_PER_REQUEST: usize = 1024;

impl Origin {
    /// Estimates how much work `request` causes for the Raft event loop. One unit is the cost of
    /// one byte of a Produce request.
    #[must_use]
    pub fn weight(&self, request: &ApiRequest) -> usize {
        let bytes = match request {
            ApiRequest::Produce(_) | ApiRequest::Renewal(_) => self.frame_bytes,
            _ => self.frame_bytes * NON_PRODUCE_COST_PER_BYTE,
        };
        bytes + FIXED_COST_PER_REQUEST
    }
}
