//! The slow parts of a quorum, as the log, `quorate quorum describe` and the status page name them.

use super::millis::format_millis;
use quorate_raft::{Instant, NodeId, Part};
use quorate_wire::problems::throttle::Throttle;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A part of a voter that has been slow for ten seconds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SlowPart {
    /// The voter that has the slow part.
    pub node_id: NodeId,
    /// `cpu`, `disk`, `link`, or `unknown` for a voter that keeps failing as the leader.
    pub part: String,
    /// The other end of a slow link, unless all links of the node are slow.
    pub peer_id: Option<NodeId>,
    /// The wait for the CPU, the flush or the round trip. It is missing if the part was slow only
    /// while the node led.
    pub delay_us: Option<u64>,
}

impl SlowPart {
    pub(crate) fn new(found: &quorate_raft::SlowPart) -> Self {
        let part = match found.part {
            Part::Cpu => "cpu",
            Part::Disk => "disk",
            Part::Link => "link",
            Part::Unknown => "unknown",
        };
        Self {
            node_id: found.node,
            part: part.to_owned(),
            peer_id: found.peer,
            delay_us: found.delay_us,
        }
    }

    fn name(&self) -> String {
        match self.peer_id {
            Some(peer) => format!("{} between nodes {} and {peer}", self.part, self.node_id),
            None if self.part == "unknown" => format!("unknown part of node {}", self.node_id),
            None => format!("{} of node {}", self.part, self.node_id),
        }
    }
}

impl fmt::Display for SlowPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name();
        match (self.part.as_str(), self.delay_us.map(format_millis)) {
            ("unknown", _) => write!(f, "{name} (it failed twice as the leader, and is demoted)"),
            (_, None) => write!(
                f,
                "{name} (it was too slow to lead in the last ten minutes)"
            ),
            ("cpu", Some(delay)) => write!(f, "{name} (events wait {delay} for it)"),
            ("disk", Some(delay)) => write!(f, "{name} (a flush takes {delay})"),
            (_, Some(delay)) => write!(f, "{name} (a round trip takes {delay})"),
        }
    }
}

/// Logs when a part becomes slow, and when it has recovered.
#[derive(Debug)]
pub(crate) struct SlowPartLog {
    known: Vec<quorate_raft::SlowPart>,
    throttle: Throttle,
}

impl SlowPartLog {
    pub(crate) fn new() -> Self {
        Self {
            known: Vec::new(),
            throttle: Throttle::new(16, 600_000),
        }
    }

    pub(crate) fn update(&mut self, now: Instant, current: &[quorate_raft::SlowPart]) {
        let lacks = |parts: &[quorate_raft::SlowPart], one: &quorate_raft::SlowPart| {
            let key = (one.node, one.part, one.peer);
            parts
                .iter()
                .all(|own| (own.node, own.part, own.peer) != key)
        };
        for found in current.iter().filter(|one| lacks(&self.known, one)) {
            if let Some(suppressed) = self.throttle.admit(now) {
                let found = SlowPart::new(found);
                tracing::warn!(
                    suppressed,
                    "slow part: {found}. See \"Slow parts\" in docs/monitoring.md"
                );
            }
        }
        for gone in self.known.iter().filter(|one| lacks(current, one)) {
            if self.throttle.admit(now).is_some() {
                tracing::info!("the {} is no longer slow", SlowPart::new(gone).name());
            }
        }
        current.clone_into(&mut self.known);
    }
}
