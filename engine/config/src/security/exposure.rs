//! Decides whether a node may start, given who can reach its listeners.
//!
//! Only the addresses to which the listeners bind count. A listener on loopback is as private as
//! the machine, so it needs no protection.

use crate::{Listener, ServerConfig, keys};
use quorate_wire::ListenerKind;
use std::net::{IpAddr, ToSocketAddrs};

/// The variable with which any kind of node opts out. Release 0.8.0 ignores it, so it can be set
/// before an upgrade.
pub const INSECURE_VARIABLE: &str = "QUORATE_INSECURE";

/// The way in which other machines could read or change the data of a node without permission.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Exposure {
    /// A listener beyond loopback needs neither a login nor a certificate.
    #[error(
        "the listener {name} at {address} would admit anyone on the network, who could then read \
         and change the log"
    )]
    OpenListener {
        /// The name of the listener.
        name: String,
        /// The address to which it binds.
        address: String,
    },
    /// A listener is open although the node has a secret.
    #[error(
        "the listener {0} would admit anyone on the network despite the secret, because its \
         protocol is PLAINTEXT or quorate.plaintext.peers is set"
    )]
    ExemptFromSecret(String),
    /// Users log in, but no ACL limits them.
    #[error(
        "users log in, but {} is not set, so each of them could read everything and set the \
         passwords of the others",
        keys::AUTHORIZER.name
    )]
    LoginsWithoutAcls,
    /// HTTP callers would send their passwords over the network without TLS.
    #[error(
        "http.listener would take passwords from the network without TLS, because the listener \
         {0} does not encrypt"
    )]
    HttpPasswordsWithoutTls(String),
}

/// Returns whether the environment of this process has the opt-out.
#[must_use]
pub fn is_insecure_by_variable() -> bool {
    std::env::var(INSECURE_VARIABLE).is_ok_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// Returns whether only this machine can reach a socket that binds to `host`. A name that does not
/// resolve yet may later stand for any address.
#[must_use]
pub fn is_loopback_host(host: &str) -> bool {
    let addresses = (host, 0).to_socket_addrs().into_iter().flatten();
    let addresses: Vec<IpAddr> = addresses.map(|it| it.ip().to_canonical()).collect();
    !addresses.is_empty() && addresses.iter().all(IpAddr::is_loopback)
}

impl ServerConfig {
    /// Returns the listeners that other machines can reach. This may look up host names.
    fn network_listeners(&self) -> impl Iterator<Item = &Listener> {
        let all = self.controller_listeners.iter();
        (all.chain(&self.client_listeners)).filter(|one| !is_loopback_host(&one.bind.host))
    }

    /// Returns the names of the unencrypted listeners that other machines can reach.
    #[must_use]
    pub fn plain_listeners(&self) -> Vec<&str> {
        let is_plain = |listener: &&Listener| {
            let mut settings = self.security.listeners.iter();
            settings.any(|one| one.name == listener.name && !one.protocol.is_encrypted())
        };
        let plain = self.network_listeners().filter(is_plain);
        plain.map(|one| &*one.name).collect()
    }

    /// Checks that no other machine gets access without permission, unless the operator has opted
    /// out. Call this before the node changes its directory.
    ///
    /// # Errors
    /// Returns the first way in which the node would be open.
    pub fn check_closed_to_network(&self) -> Result<(), Exposure> {
        let security = &self.security;
        if security.is_insecure {
            return Ok(());
        }
        let mut has_network_login = false;
        for listener in self.network_listeners() {
            let mut all = security.listeners.iter();
            let settings = all.find(|one| one.name == listener.name);
            let settings = settings.expect("each listener has a protocol");
            if security.admits_anyone(settings) {
                if security.secret_file.is_some() {
                    return Err(Exposure::ExemptFromSecret(listener.name.clone()));
                }
                return Err(Exposure::OpenListener {
                    name: listener.name.clone(),
                    address: listener.bind.to_string(),
                });
            }
            has_network_login |= settings.protocol.has_login();
        }
        let mut listeners = security.listeners.iter();
        if let Some(address) =
            (self.http_listener.as_ref()).filter(|it| !is_loopback_host(&it.host))
            && let Some(settings) = listeners.find(|one| one.kind == ListenerKind::Client)
        {
            if security.admits_anyone(settings) {
                return Err(Exposure::OpenListener {
                    name: "for HTTP".to_owned(),
                    address: address.to_string(),
                });
            }
            if !settings.protocol.is_encrypted() {
                return Err(Exposure::HttpPasswordsWithoutTls(settings.name.clone()));
            }
            has_network_login |= settings.protocol.has_login();
        }
        if has_network_login && security.rules_file.is_none() {
            return Err(Exposure::LoginsWithoutAcls);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    const LOGINS: &str = "listener.security.protocol.map=CLIENT:SASL_SSL,CONTROLLER:SSL\n";
    const CLOSED_PEERS: &str = "listener.name.controller.ssl.client.auth=required\n";
    const ACLS: &str =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";
    const SECRET: &str = "quorate.secret.file=/secret\n";

    /// Returns the name of the open listener, `ACLs`, or `closed`.
    fn verdict([clients, peers]: [&str; 2], more: &[&str]) -> String {
        let text = format!(
            "node.id=1\nprocess.roles=controller\nquorum.voters=1@a:9093\nlog.dirs=/data\n\
             listeners=CLIENT://{clients}:9092,CONTROLLER://{peers}:9093\n\
             controller.listener.names=CONTROLLER\n{}",
            more.concat()
        );
        let mut config = ServerConfig::from_text(Path::new("file"), &text, "a").unwrap();
        // The variable of the test's own process must not count.
        config.security.is_insecure &= text.contains("quorate.insecure");
        match config.check_closed_to_network() {
            Ok(()) => "closed".to_owned(),
            Err(Exposure::OpenListener { name, .. } | Exposure::ExemptFromSecret(name)) => name,
            Err(Exposure::LoginsWithoutAcls) => "ACLs".to_owned(),
            Err(Exposure::HttpPasswordsWithoutTls(_)) => "HTTP".to_owned(),
        }
    }

    #[test]
    fn every_spelling_of_loopback_needs_no_protection() {
        for host in [
            "localhost",
            "127.0.0.1",
            "127.0.1.8",
            "[::1]",
            "[::ffff:127.0.0.1]",
        ] {
            assert_eq!(verdict([host; 2], &[]), "closed", "{host}");
            assert_eq!(verdict([host; 2], &[LOGINS]), "closed", "{host}");
        }
    }

    #[test]
    fn any_open_listener_beyond_loopback_needs_the_secret_or_the_opt_out() {
        for host in ["", "0.0.0.0", "[::]", "10.0.0.1", "[fd00::1]"] {
            assert_eq!(verdict([host, "localhost"], &[]), "CLIENT");
            assert_eq!(verdict(["localhost", host], &[]), "CONTROLLER");
            assert_eq!(verdict([host; 2], &[SECRET]), "closed");
            assert_eq!(verdict([host; 2], &["quorate.insecure=true"]), "closed");
        }
    }

    #[test]
    fn half_a_setup_is_refused() {
        let plain_peers = "quorate.plaintext.peers=true\n";
        let plain_clients = "listener.security.protocol.map=CLIENT:PLAINTEXT\n";
        let only_tls = "listener.security.protocol.map=CLIENT:SSL,CONTROLLER:SSL\n";
        for (more, expected) in [
            (&[LOGINS, ACLS][..], "CONTROLLER"),
            (&[LOGINS, CLOSED_PEERS], "ACLs"),
            (&[LOGINS, CLOSED_PEERS, ACLS], "closed"),
            (&[only_tls, CLOSED_PEERS], "CLIENT"),
            (&[only_tls, "ssl.client.auth=requested"], "CONTROLLER"),
            (&[only_tls, "ssl.client.auth=required"], "closed"),
            (&[SECRET, plain_peers], "CONTROLLER"),
            (&[SECRET, plain_clients], "CLIENT"),
        ] {
            assert_eq!(verdict(["10.0.0.1"; 2], more), expected, "{more:?}");
        }
    }
}
