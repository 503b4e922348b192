//! Lets threads outside the event loops add to a node's list of problems.

use quorate_observe::clock::Clock;
use quorate_problems::{Problem, ProblemKind, Problems};
use quorate_raft::NodeId;

/// A handle for reporting one problem of this node itself.
#[doc(hidden)]
#[derive(Clone)]
pub struct OwnProblem {
    problems: Problems,
    clock: Clock,
    id: NodeId,
    is_reported: bool,
}

impl OwnProblem {
    pub(crate) fn new(problems: Problems, clock: Clock, id: NodeId) -> Self {
        Self {
            problems,
            clock,
            id,
            is_reported: false,
        }
    }

    /// Reports `fault` at `place`, or ends the problem if there is none. Call this every few
    /// seconds, because problems expire.
    pub fn update(&mut self, place: impl ToString, fault: Option<String>) {
        let was_reported = std::mem::replace(&mut self.is_reported, fault.is_some());
        if let Some(text) = fault {
            let problem = Problem::new(ProblemKind::Refused, self.id, place, text);
            self.problems.report(self.clock.instant(), problem);
        } else if was_reported {
            self.problems.resolve(ProblemKind::Refused, self.id);
        }
    }
}
