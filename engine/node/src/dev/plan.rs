//! Generates the configuration file of each `quorate dev` voter.
//!
//! The inputs (base port, directory and voter IDs) can be recovered from a generated file.
//! Generating it again and comparing the text therefore shows whether the user has edited it.

use super::{DevError, secure};
use quorate_config::ServerConfig;
use quorate_raft::{Endpoint, NodeId};
use std::path::{Path, PathBuf};

/// The offset from a voter's client port to the port of its HTTP API.
const HTTP_PORT_OFFSET: u16 = 50;
/// The offset from a voter's client port to its peer port.
pub(super) const PEER_PORT_OFFSET: u16 = 100;
/// The offset from a voter's client port to its admin port.
const ADMIN_PORT_OFFSET: u16 = 150;
/// The highest voter ID, chosen so that the ranges of these ports do not overlap.
pub(super) const VOTER_ID_MAX: NodeId = 49;

/// The inputs from which a voter's configuration file is generated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ConfigTemplate {
    /// The quorum's directory, which contains all voter directories.
    pub(super) dir: PathBuf,
    /// Client port of voter 1.
    pub(super) base_port: u16,
    /// The IDs of the voters listed in the configuration.
    pub(super) voter_ids: Vec<NodeId>,
    /// Whether the voter set is static (`controller.quorum.voters`).
    pub(super) has_static_voters: bool,
    /// Whether the listeners use TLS.
    pub(super) is_secure: bool,
}

impl ConfigTemplate {
    /// Recovers the inputs from which `config` was generated, or returns `None` if edits made that
    /// impossible.
    pub(super) fn from_config(config: &ServerConfig) -> Option<Self> {
        let own_port = config.client_listeners.first()?.bind.port;
        let rank = u16::try_from(config.node_id.checked_sub(1)?).ok()?;
        let base_port = own_port.checked_sub(rank)?;
        let has_static_voters = !config.voters.is_empty();
        let id_of = |server: &Endpoint| {
            let rank = server
                .port
                .checked_sub(base_port)?
                .checked_sub(PEER_PORT_OFFSET)?;
            Some(NodeId::from(rank) + 1)
        };
        let ids = if has_static_voters {
            let voters = config.voters.voters().iter();
            voters.map(|voter| Some(voter.key.id)).collect()
        } else {
            config.bootstrap_servers.iter().map(id_of).collect()
        };
        Some(Self {
            dir: config.log_dir.parent()?.to_owned(),
            base_port,
            voter_ids: Option::<Vec<NodeId>>::unwrap_or_default(ids),
            has_static_voters,
            is_secure: config.security.is_secured(),
        })
    }

    /// Returns the address of voter `id`'s controller listener.
    pub(super) fn peer_endpoint(&self, id: NodeId) -> Endpoint {
        Endpoint {
            host: "127.0.0.1".into(),
            port: self.client_port(id) + PEER_PORT_OFFSET,
        }
    }

    /// Generates the contents of voter `id`'s `server.properties`.
    pub(super) fn render_properties(&self, id: NodeId) -> Result<String, DevError> {
        let http_port = self.client_port(id) + HTTP_PORT_OFFSET;
        let rest = self.render_without_http_listener(id)?;
        let login = if self.is_secure {
            secure::node_login_properties(&self.dir)
        } else {
            Some(String::new())
        };
        Ok(match login {
            Some(login) => format!("{rest}http.listener=127.0.0.1:{http_port}\n{login}"),
            None => rest,
        })
    }

    /// Generates the configuration of release 0.8.0.
    fn render_without_http_listener(&self, id: NodeId) -> Result<String, DevError> {
        let admin_port = self.client_port(id) + ADMIN_PORT_OFFSET;
        let rest = self.render_without_admin_listener(id)?;
        let secured = if self.is_secure {
            secure::security_properties(&self.dir)
        } else {
            String::new()
        };
        Ok(format!(
            "{rest}admin.listener=127.0.0.1:{admin_port}\n{secured}"
        ))
    }

    /// Generates the base configuration, which was the whole file in releases without admin
    /// listeners.
    fn render_without_admin_listener(&self, id: NodeId) -> Result<String, DevError> {
        let log_dir = voter_dir(&self.dir, id);
        let unusable = |path: &&str| path.contains([',', '\n', '\r']) || path.ends_with(' ');
        let path = log_dir.to_str().filter(|path| !unusable(path));
        let path = path.ok_or_else(|| DevError::UnusablePath {
            dir: self.dir.clone(),
        })?;
        let peers = self
            .voter_ids
            .iter()
            .map(|id| (id, self.peer_endpoint(*id)));
        let (name, voters) = if self.has_static_voters {
            let voters: Vec<_> = peers.map(|(id, peer)| format!("{id}@{peer}")).collect();
            let voters = format!("controller.quorum.voters={}", voters.join(","));
            (format!("{id} of {}", self.voter_ids.len()), voters)
        } else {
            let servers: Vec<_> = peers.map(|(_, peer)| peer.to_string()).collect();
            let servers = format!("controller.quorum.bootstrap.servers={}", servers.join(","));
            (id.to_string(), servers)
        };
        Ok(format!(
            "# Voter {name}, made by quorate dev. docs/configuration.md has all keys.\n\
             node.id={id}\n\
             process.roles=controller\n\
             {voters}\n\
             listeners=CLIENT://127.0.0.1:{},CONTROLLER://{}\n\
             controller.listener.names=CONTROLLER\n\
             log.dirs={}\n",
            self.client_port(id),
            self.peer_endpoint(id),
            path.replace('\\', "\\\\"),
        ))
    }

    /// Returns whether `text` is an unedited generated configuration for voter `id`.
    pub(super) fn is_unedited(&self, id: NodeId, text: &str) -> Result<bool, DevError> {
        Ok(text == self.render_properties(id)?
            || text == self.render_without_http_listener(id)?
            || text == self.render_without_admin_listener(id)?)
    }

    fn client_port(&self, id: NodeId) -> u16 {
        let rank = u16::try_from(id - 1).expect("ids are 1 to 49");
        self.base_port + rank
    }
}

/// Checks that all voters up to ID `last` get valid port numbers.
///
/// # Errors
/// Fails if a port would exceed 65535.
pub(super) fn check_ports(base_port: u16, last: NodeId) -> Result<(), DevError> {
    let rank = u32::try_from(last - 1).unwrap_or_default();
    let last = u32::from(base_port) + u32::from(ADMIN_PORT_OFFSET) + rank;
    if last > u32::from(u16::MAX) {
        return Err(DevError::PortsTooHigh { base_port, last });
    }
    Ok(())
}

pub(super) fn voter_dir(dir: &Path, id: NodeId) -> PathBuf {
    dir.join(format!("voter-{id}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn out_of_range_ports_are_refused() {
        assert!(check_ports(65_383, 3).is_ok());
        let fault = check_ports(65_384, 3).unwrap_err();
        assert!(matches!(fault, DevError::PortsTooHigh { last: 65_536, .. }));
    }
}
