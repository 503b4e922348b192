//! The listener and the rights of a connection, as the service of its requests needs them.

/// The default is a client of the first listener that may see everything.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Access {
    /// The place of the client's listener in the configuration, unless it is the first one for
    /// clients. Such a client is sent to the listeners with the same name.
    pub further_listener: Option<u16>,
    /// The principal may not describe topics. It still gets the addresses of the nodes.
    pub hides_topics: bool,
    /// The other end is a node that has introduced itself, and has the right to.
    pub is_node: bool,
    /// The generation of the guard that has checked the request; 0 without a guard.
    pub generation: u32,
}
