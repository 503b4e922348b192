//! Warns if this node does not listen at its address in `controller.quorum.voters`, which is
//! typical of a copied configuration.

use crate::thread_group;
use quorate_config::ServerConfig;
use quorate_raft::Endpoint;
use std::net::{IpAddr, Ipv4Addr, ToSocketAddrs, UdpSocket};

/// Warns if the controller listener does not match this node's entry in the voter list. Runs on a
/// separate thread because DNS may be slow.
pub fn warn_of_own_address(config: &ServerConfig) {
    let own = config.voters.get(config.node_id);
    let Some(voter) = own.filter(|voter| voter.endpoint.is_known()) else {
        return;
    };
    let id = config.node_id;
    let listed = voter.endpoint.clone();
    let bound = config.raft_listener().bind.clone();
    let look = move || {
        let is_here = |ip: IpAddr| UdpSocket::bind((ip, 0)).is_ok();
        if let Some(difference) = describe_address_mismatch(&listed, &bound, is_here) {
            tracing::warn!(
                "controller.quorum.voters lists node {id} at {listed}, but {difference}. The other \
                 voters reach another process there, or none. Correct node.id, \
                 controller.quorum.voters or listeners"
            );
        }
    };
    // Without the thread there is no warning, and nothing else is lost.
    let _ = thread_group::spawn("address", look);
}

/// Explains why other machines cannot reach this node, if its host name has resolved only to the
/// loopback address that Debian gives a machine's own name. `bound` are the listener's addresses.
pub(crate) fn describe_loopback_hostname(
    config: &ServerConfig,
    bound: &[IpAddr],
) -> Option<String> {
    let host = &config.raft_listener().bind.host;
    let voters = config.voters.voters().iter().map(|voter| &voter.endpoint);
    let has_other_hosts = voters
        .chain(&config.bootstrap_servers)
        .any(|peer| peer.host != *host);
    let is_debians = bound == [IpAddr::V4(Ipv4Addr::new(127, 0, 1, 1))];
    (is_debians && has_other_hosts && host.parse::<IpAddr>().is_err()).then(|| {
        format!(
            "{host} resolves to 127.0.1.1 on its own machine, so the node listens only there. \
             Correct /etc/hosts, or name the machine's address in --listen or listeners"
        )
    })
}

/// Explains why a node bound to `bound` is unreachable at `listed`, or returns `None` if no
/// mismatch is found.
fn describe_address_mismatch(
    listed: &Endpoint,
    bound: &Endpoint,
    is_here: impl Fn(IpAddr) -> bool,
) -> Option<String> {
    if listed.port != bound.port {
        return Some(format!(
            "this node's controller listener has port {}",
            bound.port
        ));
    }
    let found = (&*listed.host, listed.port).to_socket_addrs();
    let addresses: Vec<IpAddr> = match found {
        Ok(addresses) => addresses.map(|address| address.ip()).collect(),
        Err(error) => return Some(format!("the host name cannot be resolved: {error}")),
    };
    if !addresses.iter().any(|ip| is_here(*ip)) {
        return Some("this machine does not have that address".to_owned());
    }
    let own = (&*bound.host, bound.port).to_socket_addrs().ok()?;
    let own: Vec<IpAddr> = own.map(|address| address.ip()).collect();
    let is_reached = |ip: &IpAddr| ip.is_unspecified() || addresses.contains(ip);
    let is_other = !own.is_empty() && !own.iter().any(is_reached);
    is_other.then(|| format!("this node's controller listener is bound to {}", bound.host))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(host: &str, port: u16) -> Endpoint {
        Endpoint {
            host: host.into(),
            port,
        }
    }

    #[test]
    fn mismatch_is_reported_only_if_the_bound_and_listed_addresses_differ() {
        let listed = endpoint("127.0.0.1", 9093);
        let difference_to = |host, port, is_here: bool| {
            describe_address_mismatch(&listed, &endpoint(host, port), |_| is_here)
        };
        for host in ["127.0.0.1", "0.0.0.0", "::", ""] {
            assert_eq!(difference_to(host, 9093, true), None, "{host}");
        }
        let port = difference_to("127.0.0.1", 9095, true);
        assert!(port.is_some_and(|text| text.contains("9095")));
        assert!(difference_to("127.0.0.2", 9093, true).is_some());
        assert!(difference_to("127.0.0.1", 9093, false).is_some());
    }
}
