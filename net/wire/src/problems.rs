//! The list of operational problems that a node has detected in its quorum. The same list feeds the
//! log output, `/readyz?verbose`, the metrics, the status page and `quorate quorum describe`.
//!
//! The component that detects a problem calls [`Problems::report`], and repeats the call for as
//! long as the problem lasts. A problem ends when it is resolved explicitly or has not been
//! reported for 30 seconds. Untrusted peers can trigger some problems at will, so both the list and
//! its log output are bounded.
//!
//! To add a kind of problem, add a variant to [`ProblemKind`] and report it. Reporting takes a
//! lock, so it is meant for rare events.

pub mod throttle;

use crate::describe_quorum::DescribedProblem;
use quorate_types::{Instant, NodeId};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use throttle::Throttle;

/// The time after its last report at which a problem expires.
const EXPIRE_AFTER_MS: u64 = 30_000;

/// The interval at which an ongoing problem is logged again.
const LOG_INTERVAL_MS: u64 = 60_000;

/// The maximum number of stored problems per kind. Untrusted peers can trigger some kinds without
/// limit.
const PROBLEMS_PER_KIND_MAX: usize = 32;

/// The maximum number of log lines for all problems together per [`LOG_INTERVAL_MS`].
const LOG_LINES_PER_INTERVAL_MAX: u32 = 64;

/// The category of a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProblemKind {
    /// A voter, or a bootstrap server, cannot be found or does not respond.
    Unreachable,
    /// A peer is refused because it wrongly uses a voter's id, has a different voter list or log
    /// history, or runs a release that is too old.
    Refused,
    /// Records of the log cannot be read from a node's disk.
    DamagedLog,
    /// A node's disk is about to run out of space for the log.
    FillingDisk,
    /// A node has different users or ACL rules.
    DifferentRights,
    /// A pinned event loop is not confined to its CPU.
    Placement,
}

impl ProblemKind {
    /// Returns the name of this kind as used in logs, JSON and metric labels.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Unreachable => "unreachable",
            Self::Refused => "refused",
            Self::DamagedLog => "damaged_log",
            Self::FillingDisk => "filling_disk",
            Self::DifferentRights => "different_rights",
            Self::Placement => "placement",
        }
    }
}

/// An operational problem that affects one node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    /// The category of the problem.
    pub kind: ProblemKind,
    /// The id of the affected node. Negative for a bootstrap server.
    pub id: NodeId,
    /// The actual or expected address of the affected node.
    pub address: String,
    /// A human-readable description. Reports are deduplicated by this text, so it must not contain
    /// changing times or counts.
    pub text: String,
}

impl Problem {
    /// Creates a problem that concerns node `id` at `address`.
    pub fn new(kind: ProblemKind, id: NodeId, address: impl ToString, text: impl ToString) -> Self {
        let address = address.to_string();
        let text = text.to_string();
        Self {
            kind,
            id,
            address,
            text,
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&describe(
            self.kind.name(),
            self.id,
            &self.address,
            &self.text,
        ))
    }
}

impl From<&Problem> for DescribedProblem {
    fn from(problem: &Problem) -> Self {
        Self {
            kind: problem.kind.name().to_owned(),
            node_id: problem.id,
            address: problem.address.clone(),
            text: problem.text.clone(),
        }
    }
}

/// Formats a local or remotely reported problem as one human-readable line.
#[must_use]
pub fn describe(kind: &str, id: NodeId, address: &str, text: &str) -> String {
    let who = match id {
        0.. => format!("node {id}"),
        _ => "a bootstrap server".to_owned(),
    };
    format!("{kind}: {who} at {address}: {text}")
}

struct TrackedProblem {
    problem: Problem,
    reported_at: Instant,
    is_resolved: bool,
    /// Whether a warning has been logged since the problem was last resolved.
    is_logged: bool,
    log_throttle: Throttle,
}

impl TrackedProblem {
    fn is_active(&self, now: Instant) -> bool {
        !self.is_resolved && now.ms_since(self.reported_at) < EXPIRE_AFTER_MS
    }
}

struct ProblemList {
    entries: Vec<TrackedProblem>,
    log_throttle: Throttle,
}

/// A shared handle to a node's list of problems. Clones refer to the same list.
#[derive(Clone)]
pub struct Problems(Arc<Mutex<ProblemList>>);

impl Default for Problems {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(ProblemList {
            entries: Vec::new(),
            log_throttle: Throttle::new(LOG_LINES_PER_INTERVAL_MAX, LOG_INTERVAL_MS),
        })))
    }
}

impl Problems {
    /// Records or refreshes a problem, and logs a rate-limited warning.
    pub fn report(&self, now: Instant, problem: Problem) {
        let mut list = self.lock();
        let list = &mut *list;
        let known = |entry: &TrackedProblem| entry.problem == problem;
        let index = list.entries.iter().position(known).unwrap_or_else(|| {
            list.evict_if_full(problem.kind);
            list.entries.push(TrackedProblem {
                problem,
                reported_at: now,
                is_resolved: false,
                is_logged: false,
                log_throttle: Throttle::new(1, LOG_INTERVAL_MS),
            });
            list.entries.len() - 1
        });
        let node = list.find_entry_for_bootstrap_server(&list.entries[index].problem);
        let is_duplicate = node.is_some_and(|node| node.is_active(now));
        let entry = &mut list.entries[index];
        entry.reported_at = now;
        entry.is_resolved = false;
        if !is_duplicate
            && entry.log_throttle.admit(now).is_some()
            && let Some(suppressed) = list.log_throttle.admit(now)
        {
            tracing::warn!(suppressed, "{}", entry.problem);
            entry.is_logged = true;
        }
    }

    /// Marks all problems of the given kind for node `id` as resolved.
    pub fn resolve(&self, kind: ProblemKind, id: NodeId) {
        let mut list = self.lock();
        for index in 0..list.entries.len() {
            let problem = &list.entries[index].problem;
            let node = list
                .find_entry_for_bootstrap_server(problem)
                .map(|node| node.problem.id);
            let is_it = problem.kind == kind && (problem.id == id || node == Some(id));
            let entry = &mut list.entries[index];
            entry.is_resolved |= is_it;
            // Only a logged problem is logged as solved, so the limit on warnings covers both.
            if is_it && std::mem::take(&mut entry.is_logged) && node.is_none() {
                tracing::info!("problem {} of node {id} is solved", kind.name());
            }
        }
    }

    /// Returns the active problems in sorted order, keeping only the latest for each combination of
    /// kind, node and address. A bootstrap server is listed under its node id once that is known.
    #[must_use]
    pub fn current(&self, now: Instant) -> Vec<Problem> {
        let mut list = self.lock();
        list.entries.sort_by_key(|entry| entry.reported_at);
        let mut current: Vec<Problem> = Vec::new();
        for entry in list.entries.iter().filter(|entry| entry.is_active(now)) {
            let mut problem = entry.problem.clone();
            if let Some(node) = list.find_entry_for_bootstrap_server(&problem) {
                if node.is_active(now) {
                    continue;
                }
                problem.id = node.problem.id;
            }
            let place = |one: &Problem| (one.kind, one.id, one.address.clone());
            current.retain(|earlier| place(earlier) != place(&problem));
            current.push(problem);
        }
        current.sort();
        current
    }

    fn lock(&self) -> MutexGuard<'_, ProblemList> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ProblemList {
    /// Returns the latest report of an unreachable node that has the address of the bootstrap
    /// server in `problem`. A node without a leader dials most voters under both names.
    fn find_entry_for_bootstrap_server(&self, problem: &Problem) -> Option<&TrackedProblem> {
        if problem.id >= 0 || problem.kind != ProblemKind::Unreachable {
            return None;
        }
        let is_same =
            |other: &Problem| other.kind == problem.kind && other.address == problem.address;
        self.entries
            .iter()
            .filter(|entry| entry.problem.id >= 0 && is_same(&entry.problem))
            .max_by_key(|entry| entry.reported_at)
    }

    /// Evicts the least recently reported problem of `kind` if that kind is at its limit.
    fn evict_if_full(&mut self, kind: ProblemKind) {
        let of_kind = || {
            (0..)
                .zip(&self.entries)
                .filter(|(_, entry)| entry.problem.kind == kind)
        };
        if of_kind().count() >= PROBLEMS_PER_KIND_MAX
            && let Some((oldest, _)) = of_kind().min_by_key(|(_, entry)| entry.reported_at)
        {
            self.entries.remove(oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(id: NodeId, text: &str) -> Problem {
        Problem::new(ProblemKind::Unreachable, id, "h:1", text)
    }

    fn s(seconds: u64) -> Instant {
        Instant(0).plus_ms(seconds * 1000)
    }

    #[test]
    fn a_problem_lasts_until_it_is_resolved_or_no_longer_reported() {
        let problems = Problems::default();
        problems.report(s(1), problem(3, "refused"));
        problems.report(s(2), problem(2, "refused"));
        problems.report(s(3), problem(3, "silent"));
        let current = [problem(2, "refused"), problem(3, "silent")];
        assert_eq!(problems.current(s(4)), current);
        problems.resolve(ProblemKind::Unreachable, 2);
        assert_eq!(problems.current(s(32)), current[1..]);
        assert_eq!(problems.current(s(33)), []);
        problems.report(s(40), problem(2, "refused"));
        assert_eq!(problems.current(s(41)), current[..1]);
    }

    #[test]
    fn a_voter_that_is_also_a_bootstrap_server_is_listed_once() {
        let problems = Problems::default();
        problems.report(s(1), problem(-2, "refused"));
        assert_eq!(problems.current(s(1)), [problem(-2, "refused")]);
        problems.report(s(2), problem(3, "refused"));
        assert_eq!(problems.current(s(2)), [problem(3, "refused")]);
        problems.resolve(ProblemKind::Unreachable, 3);
        assert_eq!(problems.current(s(3)), []);
        problems.report(s(4), problem(-2, "silent"));
        assert_eq!(problems.current(s(4)), [problem(3, "silent")]);
        problems.resolve(ProblemKind::Unreachable, -2);
        assert_eq!(problems.current(s(5)), []);
    }

    #[test]
    fn problem_log_line_has_kind_node_address_and_details() {
        let line = "unreachable: node 3 at h:1: refused";
        assert_eq!(problem(3, "refused").to_string(), line);
        let line = "unreachable: a bootstrap server at h:1: refused";
        assert_eq!(problem(-2, "refused").to_string(), line);
    }

    #[test]
    fn untrusted_peers_cannot_grow_the_problem_list_without_bound() {
        let problems = Problems::default();
        for id in 0..1000 {
            problems.report(s(1), problem(id, "refused"));
        }
        assert_eq!(problems.current(s(1)).len(), PROBLEMS_PER_KIND_MAX);
    }
}
