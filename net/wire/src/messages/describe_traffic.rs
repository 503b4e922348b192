//! DescribeTraffic (api key 16004): the requests and bytes of a node's client connections. Not part
//! of Kafka's protocol.

use crate::codec::message::message;
use quorate_types::ErrorCode;

message! {
    /// A request for the traffic of the node that receives it.
    pub struct DescribeTrafficRequest {
        /// The number of requests below which a connection is left out.
        requests_min: i64 [0 +];
    }

    /// The counters of a node's client connections. Rates come from two such responses.
    pub struct DescribeTrafficResponse {
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The open connections, and then the sums of recently closed ones.
        connections: Vec<ConnectionTraffic> [0 +];
    }

    /// The traffic of one open connection, or of the closed ones of one client.
    pub struct ConnectionTraffic {
        /// The number of the connection, counted from the node's start, or 0 for a sum.
        number: i64 [0 +];
        /// The client's principal, as `User:NAME`.
        principal: String [0 +];
        /// The client's IP address.
        host: String [0 +];
        /// The client's port, or 0 for a sum.
        port: u16 [0 +];
        /// The client id in the connection's requests.
        client_id: String [0 +];
        /// The number of requests.
        requests: i64 [0 +];
        /// The bytes that the node has received.
        received_bytes: i64 [0 +];
        /// The bytes that the node has sent.
        sent_bytes: i64 [0 +];
    }
}
