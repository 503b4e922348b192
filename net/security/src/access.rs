//! The facts about a connection that request handlers need.
//!
//! The security layer decides what a client may see, but the client service builds the response. So
//! each request carries its listener and permissions. Filtering finished responses instead would
//! require the security layer to know every message type.

/// A connection's listener and permissions. The default is an unrestricted client on the first
/// listener.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ConnectionAccess {
    /// The index of the client's listener in the configuration, or `None` for the first client
    /// listener. Responses direct the client to listeners with the same name.
    pub further_listener: Option<u16>,
    /// Whether the principal lacks permission to describe topics. Node addresses remain visible.
    pub hides_topics: bool,
    /// Whether the principal may read only some keys, so that no response may have a whole batch.
    pub is_confined_reader: bool,
    /// Whether the peer has identified itself as a node and is authorized to do so.
    pub is_node: bool,
    /// The version number of the node's certificates, users and ACL rules at the time the request
    /// was authorized. It is 0 without access control.
    pub security_generation: u32,
}
