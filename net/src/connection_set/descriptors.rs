//! Shares out the process's file descriptors, so that clients can't take those that the log and the
//! peers need.

/// For the log's files, rings, peer links, the admin listener and standard streams. A node uses
/// some thirty; a connection that is refused needs one for a moment.
const OWN: usize = 96;

/// Connections to controller listeners: peers, observers, tools.
const CONTROLLERS_MAX: usize = 1024;

/// How many connections each kind of listener may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionShares {
    /// Client listeners together.
    pub clients: usize,
    /// Controller listeners together.
    pub controllers: usize,
}

impl ConnectionShares {
    /// Divides the `descriptors`. Warns if clients get fewer than `clients_wanted`.
    #[must_use]
    pub fn within(descriptors: usize, clients_wanted: usize) -> Self {
        let shares = Self::of(descriptors, clients_wanted);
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

    /// A quarter of what the node itself can spare goes to controller listeners, at least one
    /// connection to each kind.
    fn of(descriptors: usize, clients_wanted: usize) -> Self {
        let spare = descriptors.saturating_sub(OWN);
        let controllers = (spare / 4).clamp(1, CONTROLLERS_MAX);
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
    fn shares_leave_the_node_its_own() {
        for descriptors in [0, 96, 100, 256, 1024, 1_000_000, usize::MAX] {
            let shares = ConnectionShares::of(descriptors, 1000);
            assert!(shares.clients >= 1 && shares.controllers >= 1);
            if descriptors >= 100 {
                let sum = shares.clients + shares.controllers;
                assert!(sum + OWN <= descriptors, "{shares:?} of {descriptors}");
            }
        }
        let plenty = ConnectionShares {
            clients: 1000,
            controllers: 1024,
        };
        assert_eq!(ConnectionShares::of(1_000_000, 1000), plenty);
    }
}
