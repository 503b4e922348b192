//! The configuration of each voter of `quorate dev`, as it writes it.
//!
//! A file says itself from what it was made: from which base port on, in which directory, and with
//! which voters. So it can be told whether somebody has edited it.

use super::{DevError, secure};
use quorate_config::ServerConfig;
use quorate_raft::{Endpoint, NodeId};
use std::path::{Path, PathBuf};

/// Distance of a voter's peer port from its client port.
pub(super) const PEER_PORTS: u16 = 100;
/// Distance of its admin port.
const ADMIN_PORTS: u16 = 150;
/// With a higher one the client port would be the peer port of another voter.
pub(super) const ID_MAX: NodeId = 49;

/// What decides the content of a voter's file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    /// Of the whole quorum.
    pub(super) dir: PathBuf,
    /// Client port of voter 1.
    pub(super) base_port: u16,
    /// The voters that the file names.
    pub(super) ids: Vec<NodeId>,
    /// It names them as the only ones for ever (`controller.quorum.voters`).
    pub(super) is_fixed: bool,
    /// Its listeners are encrypted.
    pub(super) is_secure: bool,
}

impl Plan {
    /// From what the file of `config` was made; `None` if it was edited beyond recognition.
    pub(super) fn of(config: &ServerConfig) -> Option<Self> {
        let own_port = config.client_listeners.first()?.bind.port;
        let rank = u16::try_from(config.node_id.checked_sub(1)?).ok()?;
        let base_port = own_port.checked_sub(rank)?;
        let is_fixed = !config.voters.is_empty();
        let id_of = |server: &Endpoint| {
            let rank = server
                .port
                .checked_sub(base_port)?
                .checked_sub(PEER_PORTS)?;
            Some(NodeId::from(rank) + 1)
        };
        let ids = if is_fixed {
            let voters = config.voters.voters().iter();
            voters.map(|voter| Some(voter.key.id)).collect()
        } else {
            config.bootstrap_servers.iter().map(id_of).collect()
        };
        Some(Self {
            dir: config.log_dir.parent()?.to_owned(),
            base_port,
            ids: Option::<Vec<NodeId>>::unwrap_or_default(ids),
            is_fixed,
            is_secure: config.security.is_secured(),
        })
    }

    /// Where the peers of voter `id` reach it.
    pub(super) fn peer_endpoint(&self, id: NodeId) -> Endpoint {
        Endpoint {
            host: "127.0.0.1".into(),
            port: self.client_port(id) + PEER_PORTS,
        }
    }

    /// The text of voter `id`'s configuration.
    pub(super) fn properties(&self, id: NodeId) -> Result<String, DevError> {
        let admin_port = self.client_port(id) + ADMIN_PORTS;
        let rest = self.properties_without_admin(id)?;
        let secured = match self.is_secure {
            true => secure::properties(&self.dir),
            false => String::new(),
        };
        Ok(format!(
            "{rest}admin.listener=127.0.0.1:{admin_port}\n{secured}"
        ))
    }

    /// The text as it was made before there were admin listeners.
    fn properties_without_admin(&self, id: NodeId) -> Result<String, DevError> {
        let log_dir = voter_dir(&self.dir, id);
        let unusable = |path: &&str| path.contains([',', '\n', '\r']) || path.ends_with(' ');
        let path = log_dir.to_str().filter(|path| !unusable(path));
        let path = path.ok_or_else(|| DevError::UnusablePath {
            dir: self.dir.clone(),
        })?;
        let peers = self.ids.iter().map(|id| (id, self.peer_endpoint(*id)));
        let (name, voters) = if self.is_fixed {
            let voters: Vec<_> = peers.map(|(id, peer)| format!("{id}@{peer}")).collect();
            let voters = format!("controller.quorum.voters={}", voters.join(","));
            (format!("{id} of {}", self.ids.len()), voters)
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

    /// Whether `text` is one that was made for voter `id`, and never edited.
    pub(super) fn has_made(&self, id: NodeId, text: &str) -> Result<bool, DevError> {
        Ok(text == self.properties(id)? || text == self.properties_without_admin(id)?)
    }

    fn client_port(&self, id: NodeId) -> u16 {
        let rank = u16::try_from(id - 1).expect("ids are 1 to 49");
        self.base_port + rank
    }
}

/// # Errors
/// If voter `last` would need a port that does not exist.
pub(super) fn check_ports(base_port: u16, last: NodeId) -> Result<(), DevError> {
    let rank = u32::try_from(last - 1).unwrap_or_default();
    let last = u32::from(base_port) + u32::from(ADMIN_PORTS) + rank;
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
    fn ports_that_do_not_exist_are_refused() {
        assert!(check_ports(65_383, 3).is_ok());
        let fault = check_ports(65_384, 3).unwrap_err();
        assert!(matches!(fault, DevError::PortsTooHigh { last: 65_536, .. }));
    }
}
