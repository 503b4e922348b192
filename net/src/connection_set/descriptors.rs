//! Shares out the process's file descriptors, so that clients can't take those that the log and the
//! peers need.

use super::reserve::{CONNECTIONS_PER_RESERVED, RESERVE_CONNECTIONS_MIN};

/// The file descriptors reserved for the log, rings, peer links, admin listener and standard
/// streams. A node uses about 30, and client connections above the limit take up to 32
/// (`overflow.rs`). Deleted files that are being freed take up to 16, and the smallest reserve for
/// voters takes the rest. The caller sets aside the descriptors for the connections of the admin
/// listener.
const RESERVED_DESCRIPTORS: usize = 80 + RESERVE_CONNECTIONS_MIN;

/// The default limit of controller connections is a quarter of the descriptors, up to this number,
/// even if that leaves clients fewer than they want.
const CONTROLLER_CONNECTIONS_BEFORE_CLIENTS: usize = 1024;

/// The highest default limit of controller connections. It fits 2,000 observers that each forward
/// requests on three connections besides their Fetches.
const DEFAULT_CONTROLLER_CONNECTIONS_MAX: usize = 8192;

/// The highest default limit of client connections, which bounds their memory.
const DEFAULT_CLIENT_CONNECTIONS_MAX: usize = 65_536;

/// How many connections each kind of listener may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionShares {
    /// The connection limit across all client listeners.
    pub clients: usize,
    /// The connection limit across all controller listeners.
    pub controllers: usize,
}

impl ConnectionShares {
    /// Divides the file descriptors according to a node's settings, and warns if they do not
    /// suffice. Each side gets at least one connection.
    ///
    /// An explicit `controllers_wanted` is served first, but leaves an eighth of the descriptors to
    /// clients that want them. Without it, controllers get what `clients_wanted` leaves. Unless
    /// that number is explicit, clients then also get the descriptors that remain.
    #[must_use]
    pub fn configured(
        descriptors: usize,
        (clients_wanted, is_explicit): (usize, bool),
        controllers_wanted: Option<usize>,
    ) -> Self {
        let spare = descriptors.saturating_sub(RESERVED_DESCRIPTORS);
        // The reserve for voters grows with the limit, and needs descriptors too.
        let controllers_beside = |clients: usize| {
            let left = spare.saturating_sub(clients);
            left - left.div_ceil(CONNECTIONS_PER_RESERVED + 1)
        };
        let controllers = match controllers_wanted {
            Some(wanted) => wanted.min(controllers_beside(clients_wanted.min(spare.div_ceil(8)))),
            None => controllers_beside(clients_wanted).clamp(
                (spare / 4).min(CONTROLLER_CONNECTIONS_BEFORE_CLIENTS),
                DEFAULT_CONTROLLER_CONNECTIONS_MAX,
            ),
        };
        let controllers = controllers.max(1);
        let clients_max = if is_explicit {
            clients_wanted
        } else {
            clients_wanted.max(DEFAULT_CLIENT_CONNECTIONS_MAX)
        };
        let left = spare.saturating_sub(controllers + controllers / CONNECTIONS_PER_RESERVED);
        let clients = left.min(clients_max).max(1);
        if clients < clients_wanted {
            tracing::warn!(
                descriptors,
                wanted = clients_wanted,
                connections = clients,
                "the limit of open files is too low for quorate.connections.max, so fewer client \
                 connections are allowed. Raise the limit (ulimit -n, LimitNOFILE=)"
            );
        }
        if let Some(wanted) = controllers_wanted.filter(|wanted| controllers < *wanted) {
            tracing::warn!(
                descriptors,
                wanted,
                connections = controllers,
                "the limit of open files is too low for quorate.controller.connections.max, so \
                 fewer observers can connect. Raise the limit (ulimit -n, LimitNOFILE=)"
            );
        }
        Self {
            clients,
            controllers,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(descriptors: usize, controllers: Option<usize>) -> (usize, usize) {
        let shares = ConnectionShares::configured(descriptors, (4000, false), controllers);
        (shares.clients, shares.controllers)
    }

    #[test]
    fn default_connection_limits_grow_with_the_descriptor_limit() {
        assert_eq!(
            [1024, 4096, 8192, 65_536, usize::MAX].map(|descriptors| limits(descriptors, None)),
            [
                (644, 224),
                (2852, 992),
                (4001, 3612),
                (56_192, 8192),
                (65_536, 8192)
            ]
        );
    }

    #[test]
    fn explicit_controller_limit_comes_before_clients_but_leaves_them_some_descriptors() {
        assert_eq!(limits(4096, Some(2100)), (1606, 2100));
        assert_eq!(limits(4096, Some(100_000)), (497, 3086));
        assert_eq!(limits(usize::MAX, Some(3)), (65_536, 3));
    }

    #[test]
    fn connection_limits_leave_descriptors_for_the_node_itself() {
        for descriptors in [0, 128, 132, 256, 1024, 5000, 1_000_000, usize::MAX] {
            for wanted in [None, Some(1), Some(1_000_000)] {
                let (clients, controllers) = limits(descriptors, wanted);
                assert!(clients >= 1 && controllers >= 1);
                let sum = clients + controllers + controllers / CONNECTIONS_PER_RESERVED;
                assert!(
                    descriptors < 132 || sum + RESERVED_DESCRIPTORS <= descriptors,
                    "{clients} and {controllers} of {descriptors}"
                );
            }
        }
        let plenty = ConnectionShares {
            clients: 1000,
            controllers: 8192,
        };
        let shares = ConnectionShares::configured(1_000_000, (1000, true), None);
        assert_eq!(shares, plenty);
    }
}
