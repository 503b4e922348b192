//! The settings of a server.

/// What a server must know about its node.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The advertised host and port of the node's first client listener.
    pub client_address: (String, u16),
    /// The name of the log's topic.
    pub topic: String,
    /// The names under which the node is known to be reached.
    pub host_names: Vec<String>,
    /// The number of file descriptors that the server may use.
    pub open_files_max: usize,
}
