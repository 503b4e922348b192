//! What the links tell their owner.

use bytes::Bytes;
use quorate_raft::{Endpoint, NodeId, RequestFailure, RequestId, Response};

/// What came of a request, or was learnt on the way.
#[derive(Debug)]
#[repr(u8)] // a plain tag is quicker to test
pub enum PeerEvent {
    /// The peer responded.
    Response {
        /// The id the request was sent to.
        from: NodeId,
        /// The request.
        id: RequestId,
        /// Its response.
        response: Response,
        /// Records behind a Fetch response.
        records: Bytes,
    },
    /// The request failed.
    Failed {
        /// The id the request was sent to.
        from: NodeId,
        /// The request.
        id: RequestId,
        /// How.
        failure: RequestFailure,
    },
    /// Some bytes of a response came, and not all of it.
    Arriving {
        /// The id the request was sent to.
        from: NodeId,
        /// How many.
        bytes: usize,
    },
    /// A peer has said what it is.
    Met {
        /// The id it was connected to by.
        id: NodeId,
        /// Whether it is one of ours, which may serve clients.
        is_quorate: bool,
    },
    /// Client addresses of nodes, as the peer knows them.
    ClientEndpoints {
        /// Who.
        from: NodeId,
        /// By node.
        endpoints: Vec<(NodeId, Endpoint)>,
    },
    /// The name of an endpoint has to be looked up. Pass the result to
    /// [`Peers::on_resolved`](super::Peers::on_resolved).
    Resolve {
        /// The endpoint.
        endpoint: Endpoint,
    },
}
