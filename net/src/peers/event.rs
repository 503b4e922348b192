//! The events that peer links report to the event loop.

use bytes::Bytes;
use quorate_raft::{Endpoint, NodeId, RequestFailure, RequestId, Response};

/// The outcome of a request, or other information from a peer link.
#[derive(Debug)]
#[repr(u8)] // a plain tag is quicker to test
pub enum PeerEvent {
    /// The peer responded.
    Response {
        /// The node to which the request was sent.
        from: NodeId,
        /// The ID of the request.
        id: RequestId,
        /// The decoded response.
        response: Response,
        /// The payload of a Fetch or FetchSnapshot response.
        records: Bytes,
    },
    /// The request failed.
    Failed {
        /// The node to which the request was sent.
        from: NodeId,
        /// The ID of the request.
        id: RequestId,
        /// The reason for the failure.
        failure: RequestFailure,
    },
    /// Part of a response has been received.
    Arriving {
        /// The node to which the request was sent.
        from: NodeId,
        /// The number of bytes just received.
        bytes: usize,
    },
    /// A new connection to a peer has completed its handshake.
    Met {
        /// The ID of the node that the connection was meant to reach.
        id: NodeId,
        /// Whether the peer is a Quorate node, and so may serve clients.
        is_quorate: bool,
    },
    /// A peer has reported the client endpoints that it knows.
    ClientEndpoints {
        /// The reporting peer.
        from: NodeId,
        /// The client endpoint of each node.
        endpoints: Vec<(NodeId, Endpoint)>,
    },
    /// The name of an endpoint has to be looked up. Pass the result to
    /// [`Peers::on_resolved`](super::Peers::on_resolved).
    Resolve {
        /// The endpoint to resolve.
        endpoint: Endpoint,
    },
}
