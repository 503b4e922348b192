//! Checks the four promises of a sequence, and describes how it has ended.

use super::cases::{Case, Remedy};
use super::deployment::Deployment;
use super::promise::Promise;
use crate::checkers::Violation;
use std::collections::BTreeSet;
use std::fmt;

/// The rounds of calls within which each node must follow once the network works.
const FINAL_ROUNDS_MAX: usize = 16;

/// A promise that a node has broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The name of the node.
    pub node: String,
    /// The broken promise.
    pub promise: Promise,
    /// The documented case that explains the finding. Without one, the sequence has failed.
    pub case: Option<Case>,
}

/// The result of a sequence.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The broken promises, in the order in which they were noticed.
    pub findings: Vec<Finding>,
    /// The name of each node, and its state in the end.
    pub final_states: Vec<(String, &'static str)>,
    /// A panic, a refused start, or a remedy that has not worked.
    pub failure: Option<String>,
}

impl Outcome {
    /// Returns whether each promise was kept, or was broken only in a documented case.
    #[must_use]
    pub fn is_acceptable(&self) -> bool {
        self.failure.is_none() && self.findings.iter().all(|one| one.case.is_some())
    }

    /// Returns the documented cases that have occurred.
    #[must_use]
    pub fn cases(&self) -> BTreeSet<Case> {
        self.findings.iter().filter_map(|one| one.case).collect()
    }
}

impl fmt::Display for Outcome {
    /// Formats the outcome as indented lines.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let states = self.final_states.iter();
        let states = Vec::from_iter(states.map(|(node, state)| format!("{node} {state}")));
        if !states.is_empty() {
            writeln!(f, "  in the end, {}", states.join(", "))?;
        }
        for finding in &self.findings {
            let what = match finding.promise {
                Promise::KeepsWrites => "lacks an acknowledged write",
                Promise::AnswersCorrectly => "gave a wrong answer",
                Promise::KeepsRunning => "was stopped, although it is an original",
                Promise::Follows => "does not follow",
            };
            let case = finding.case.map_or("NO CASE", Case::name);
            writeln!(f, "  {} {what}: {case}", finding.node)?;
        }
        match &self.failure {
            Some(failure) => writeln!(f, "  FAILED: {failure}"),
            None if self.findings.is_empty() => writeln!(f, "  all promises are kept"),
            None => Ok(()),
        }
    }
}

impl Deployment<'_> {
    /// Records a broken promise, and returns the case that explains it.
    fn report(&self, host: usize, promise: Promise, outcome: &mut Outcome) -> Option<Case> {
        let case = self.explain(host, promise);
        let node = self.name(host);
        let is_known = |one: &Finding| (&one.node, one.promise, one.case) == (&node, promise, case);
        if !outcome.findings.iter().any(is_known) {
            (outcome.findings).push(Finding {
                node,
                promise,
                case,
            });
        }
        case
    }

    /// Records the wrong answers and the stopped originals since the last call.
    pub(super) fn judge_answers_and_stops(&mut self, outcome: &mut Outcome) {
        self.note_consequences();
        for host in std::mem::take(&mut self.clients.wrong_hosts) {
            self.report(host, Promise::AnswersCorrectly, outcome);
        }
        for host in self.serving_hosts() {
            let is_copy = self.copies.contains(&host) || self.outdated.contains(&host);
            if self.site.hosts[host].is_clone && !is_copy {
                self.report(host, Promise::KeepsRunning, outcome);
            }
        }
    }

    /// Waits until all nodes follow, and records what has become of them. Then applies the
    /// documented remedies to those that do not follow.
    pub(super) fn judge_end(&mut self, outcome: &mut Outcome) -> Result<(), Violation> {
        self.run_round()?;
        self.run_round()?;
        let before = self.clients.write_count();
        self.await_following(FINAL_ROUNDS_MAX)?;
        self.judge_answers_and_stops(outcome);
        let mut remedies = Vec::new();
        for host in self.serving_hosts() {
            let own = &self.site.hosts[host];
            let state = match self.site.raft(host).zip(own.application.as_ref()) {
                None => "is stopped as a clone",
                Some(_) if !self.clients.has_read_beyond(host, before) => {
                    let case = self.report(host, Promise::Follows, outcome);
                    remedies.extend(case.and_then(Case::remedy).map(|remedy| (host, remedy)));
                    "stays out"
                }
                Some((raft, application)) => {
                    let writes = application.applied_writes();
                    if self.clients.lacks_write(own.quorum_index, writes, before) {
                        self.report(host, Promise::KeepsWrites, outcome);
                    }
                    if raft.is_voter() { "votes" } else { "observes" }
                }
            };
            outcome.final_states.push((self.name(host), state));
        }
        // A remedy for one node needs a quorum that works.
        remedies.retain(|(host, _)| {
            let leader = self.leader(self.site.hosts[*host].quorum_index);
            leader.is_some_and(|leader| self.clients.has_read_beyond(leader, before))
        });
        for (host, remedy) in remedies {
            let before = self.clients.write_count();
            match remedy {
                Remedy::Restart => self.restart(&[host], |_, _| {})?,
                Remedy::Wipe => self.restart(&[host], Self::empty_directory)?,
            }
            // A copy may find its original, and stop.
            let is_done = |this: &Self| {
                this.clients.has_read_beyond(host, before)
                    || this.copies.contains(&host) && this.site.hosts[host].is_clone
            };
            for _ in 0..FINAL_ROUNDS_MAX {
                if !is_done(self) {
                    self.run_round()?;
                }
            }
            if !is_done(self) {
                let node = self.name(host);
                outcome.failure = Some(format!("{node} does not follow after a {remedy:?}"));
            }
        }
        Ok(())
    }
}
