//! Shares out the process's file descriptors, so that clients can't take those that the log and the
//! peers need.

/// The file descriptors reserved for the log, rings, peer links, admin listener and standard
/// streams. A node uses about 30, and connections above the limit take up to 32 (`overflow.rs`).
/// Deleted files that are being freed take up to 16. The caller sets aside the descriptors for
/// the connections of the admin listener.
const RESERVED_DESCRIPTORS: usize = 96;

/// The maximum number of connections to controller listeners, from peers, observers and tools.
const CONTROLLER_CONNECTIONS_MAX: usize = 1024;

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
    /// Derives connection limits from the file descriptor limit. Warns if clients get fewer than
    /// `clients_wanted`.
    #[must_use]
    pub fn within(descriptors: usize, clients_wanted: usize) -> Self {
        let shares = Self::divide_descriptors(descriptors, clients_wanted);
        if shares.clients < clients_wanted {
            tracing::warn!(
                descriptors,
                wanted = clients_wanted,
                connections = shares.clients,
                "the limit of open files is too low for quorate.connections.max, so fewer client \
                 connections are allowed. Raise the limit (ulimit -n, LimitNOFILE=)"
            );
        }
        shares
    }

    /// Like [`Self::within`], but gives clients more connections if there are descriptors for them.
    #[doc(hidden)]
    #[must_use]
    pub fn scaled_to_descriptor_limit(descriptors: usize, clients_wanted: usize) -> Self {
        let possible =
            Self::divide_descriptors(descriptors, DEFAULT_CLIENT_CONNECTIONS_MAX).clients;
        Self::within(descriptors, clients_wanted.max(possible))
    }

    /// Divides the unreserved file descriptors between controller and client connections.
    /// Controllers get up to a quarter, and clients get the rest, up to `clients_wanted`. Each side
    /// gets at least one.
    fn divide_descriptors(descriptors: usize, clients_wanted: usize) -> Self {
        let spare = descriptors.saturating_sub(RESERVED_DESCRIPTORS);
        let controllers = (spare / 4).clamp(1, CONTROLLER_CONNECTIONS_MAX);
        let clients = spare
            .saturating_sub(controllers)
            .clamp(1, clients_wanted.max(1));
        Self {
            clients,
            controllers,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_connection_limit_grows_with_the_descriptor_limit() {
        let clients =
            |descriptors| ConnectionShares::scaled_to_descriptor_limit(descriptors, 4000).clients;
        assert_eq!(clients(1024), ConnectionShares::within(1024, 4000).clients);
        assert_eq!(
            [5120, 20_000, usize::MAX].map(clients),
            [4000, 18_880, 65_536]
        );
    }

    #[test]
    fn connection_limits_leave_descriptors_for_the_node_itself() {
        for descriptors in [0, 96, 100, 256, 1024, 1_000_000, usize::MAX] {
            let shares = ConnectionShares::divide_descriptors(descriptors, 1000);
            assert!(shares.clients >= 1 && shares.controllers >= 1);
            if descriptors >= 100 {
                let sum = shares.clients + shares.controllers;
                assert!(
                    sum + RESERVED_DESCRIPTORS <= descriptors,
                    "{shares:?} of {descriptors}"
                );
            }
        }
        let plenty = ConnectionShares {
            clients: 1000,
            controllers: 1024,
        };
        assert_eq!(
            ConnectionShares::divide_descriptors(1_000_000, 1000),
            plenty
        );
    }
}
