//! The settings that decide how much a test depends on real time.

/// The setting that lets a new quorum elect its first leader without waiting for a fetch timeout.
///
/// Only a node's first start may have it. After its directory has been wiped, a node must listen
/// for the existing quorum as it would in production.
pub const SKIP_BOOTSTRAP_WAIT: (&str, &str) = ("internal.quorum.new.addresses", "true");

/// How the nodes of a cluster detect the failure of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureDetection {
    /// No stall of a CPU or a disk replaces the leader, because the timeouts are longer than any
    /// wait of the harness. Use this unless the test is about the loss of a node.
    Off,
    /// The defaults that users run. A busy machine can cause an election at any moment, so the
    /// test must tolerate one.
    Default,
    /// Kafka's fixed fetch timeout of 2 s, and no leadership transfer because of a slow part. Use
    /// this for a test that needs a timeout to expire, but scripts which node leads.
    Fixed,
}

impl FailureDetection {
    /// Returns the configuration keys and values that select this behavior.
    #[must_use]
    pub fn settings(self) -> &'static [(&'static str, &'static str)] {
        const FETCH_TIMEOUT: &str = "controller.quorum.fetch.timeout.ms";
        const IGNORE_SLOW_DISK: (&str, &str) = ("quorum.leader.slow.disk.ms", "0");
        // No test outlasts this term, so a leader never hands over to a faster voter.
        const LONG_TERM: (&str, &str) = ("quorum.leader.term.min.ms", "3600000");
        match self {
            Self::Off => &[(FETCH_TIMEOUT, "600000"), IGNORE_SLOW_DISK, LONG_TERM],
            Self::Default => &[],
            Self::Fixed => &[(FETCH_TIMEOUT, "2000"), IGNORE_SLOW_DISK, LONG_TERM],
        }
    }
}
