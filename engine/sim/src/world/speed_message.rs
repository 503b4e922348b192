//! The inputs that `speed_probes` delivers to a node.

use quorate_raft::{SpeedProbe, SpeedReport};

/// A probe or its outcome, on the way to a node.
pub(crate) enum SpeedMessage {
    Probe(Prober, SpeedProbe),
    /// The outcome of a probe, by its number. The report is missing if the probe has failed.
    Outcome(u64, Option<SpeedReport>),
}

/// The process that waits for a report.
#[derive(Clone, Copy)]
pub(crate) struct Prober {
    pub(crate) node: usize,
    pub(crate) incarnation: u64,
    pub(crate) probe_number: u64,
}
