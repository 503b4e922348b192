//! Lets threads outside the event loops add to a node's list of problems.

use quorate_observe::clock::Clock;
use quorate_raft::NodeId;
use quorate_wire::problems::{Problem, ProblemKind, Problems};

/// A handle for reporting one problem of this node itself.
#[derive(Clone)]
pub struct LocalProblemReporter {
    problems: Problems,
    clock: Clock,
    node_id: NodeId,
    is_reported: bool,
}

impl LocalProblemReporter {
    /// Creates a reporter for the problems of node `node_id`.
    pub fn new(problems: Problems, clock: Clock, node_id: NodeId) -> Self {
        Self {
            problems,
            clock,
            node_id,
            is_reported: false,
        }
    }

    /// Reports `fault` at `place`, or ends the problem if there is none. Call this every few
    /// seconds, because problems expire.
    pub fn report_or_resolve(&mut self, place: impl ToString, fault: Option<String>) {
        let was_reported = std::mem::replace(&mut self.is_reported, fault.is_some());
        if let Some(text) = fault {
            let problem = Problem::new(ProblemKind::Refused, self.node_id, place, text);
            self.problems.report(self.clock.instant(), problem);
        } else if was_reported {
            self.problems.resolve(ProblemKind::Refused, self.node_id);
        }
    }
}
