//! Sends a request to a quorum's leader before the local node has started.

use super::config::Config;
use quorate_client::{Client, ClientOptions, ListenerKind};
use quorate_security::load_node_client_security;
use quorate_state::Error;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(10);

impl Config {
    /// Sends a request like [`Node::ask_leader`](crate::Node::ask_leader), but without a running
    /// node, for example to obtain a node id before joining. Uses the addresses given to
    /// [`join`](Self::join) and this configuration's credentials. Does not touch the data directory
    /// or listen on a port.
    ///
    /// # Errors
    /// [`Error::Setup`] for an invalid configuration. [`Error::Unavailable`] if no leader responds
    /// in 10 s.
    ///
    /// # Panics
    /// Panics outside a tokio runtime.
    pub async fn ask_leader(&self, request: impl AsRef<[u8]>) -> Result<Vec<u8>, Error> {
        let server = self.clone().into_validated()?.server_config;
        let security = load_node_client_security(&server.security);
        let security = security.map_err(|error| Error::Setup(error.to_string()))?;
        let others = server.bootstrap_servers.iter();
        let others = Vec::from_iter(others.map(|one| (one.host.to_string(), one.port)));
        if others.is_empty() {
            let text = "the configuration names no other node. Use Config::join";
            return Err(Error::Setup(text.to_owned()));
        }
        let options = ClientOptions {
            topic: server.topic_name,
            deadline: TIMEOUT,
            ..ClientOptions::default()
        };
        let builder = Client::builder(&others, ListenerKind::Controller).options(options);
        let ask = async {
            let mut client = builder.security(security).connect().await?;
            client.query_state_machine(request.as_ref()).await
        };
        match ask.await {
            Ok(response) => Ok(response.into()),
            Err(error) => Err(Error::Unavailable(error.to_string())),
        }
    }
}
