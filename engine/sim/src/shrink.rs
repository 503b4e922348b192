//! Minimizes a failing run by removing nodes, faults and time for as long as the same kind of
//! violation occurs.

use crate::checkers::Violation;
use crate::run::run;
use crate::scenario::{Cut, Scenario};
use crate::world::queue::MS;
use std::mem::discriminant;

/// The maximum number of runs to try while minimizing.
const RUNS_MAX: usize = 200;

/// Returns the smallest reduction of `scenario` found that still fails with the same kind of
/// violation. The search starts from `cut`, which must already fail that way.
#[must_use]
pub fn shrink(scenario: &Scenario, cut: &Cut, violation: &Violation) -> Cut {
    let mut search = Shrinker {
        scenario,
        violation,
        runs_left: RUNS_MAX,
        smallest_failing_reduction: cut.clone(),
    };
    search.shrink_node_count();
    search.shrink_fault_list();
    search.shrink_duration();
    search.smallest_failing_reduction
}

struct Shrinker<'a> {
    scenario: &'a Scenario,
    violation: &'a Violation,
    runs_left: usize,
    smallest_failing_reduction: Cut,
}

impl Shrinker<'_> {
    /// Adopts `cut` and returns true if the reduced run still fails in the same way.
    fn try_reduction(&mut self, cut: Cut) -> bool {
        if self.runs_left == 0 {
            return false;
        }
        self.runs_left -= 1;
        let outcome = run(self.scenario.clone().cut_to(&cut), false);
        let is_same = |found: &Violation| discriminant(found) == discriminant(self.violation);
        let fails = outcome.violation.as_ref().is_some_and(is_same);
        if fails {
            self.smallest_failing_reduction = cut;
        }
        fails
    }

    fn shrink_node_count(&mut self) {
        for observers in 0..self
            .smallest_failing_reduction
            .observers
            .unwrap_or(self.scenario.observers)
        {
            let observers = Some(observers);
            if self.try_reduction(Cut {
                observers,
                ..self.smallest_failing_reduction.clone()
            }) {
                break;
            }
        }
        for voters in 1..self
            .smallest_failing_reduction
            .voters
            .unwrap_or(self.scenario.voters)
        {
            let voters = Some(voters);
            if self.try_reduction(Cut {
                voters,
                ..self.smallest_failing_reduction.clone()
            }) {
                break;
            }
        }
    }

    /// Tries to remove faults in chunks, halving the chunk size down to single faults.
    fn shrink_fault_list(&mut self) {
        let faults = self.scenario.faults.iter();
        let mut kept: Vec<usize> = faults.map(|planned| planned.number).collect();
        let mut size = kept.len();
        while size > 0 {
            let mut at = 0;
            while at < kept.len() {
                let end = (at + size).min(kept.len());
                let rest = [&kept[..at], &kept[end..]].concat();
                let cut = Cut {
                    faults: Some(rest.clone()),
                    ..self.smallest_failing_reduction.clone()
                };
                if self.try_reduction(cut) {
                    kept = rest;
                } else {
                    at = end;
                }
            }
            size /= 2;
        }
    }

    fn shrink_duration(&mut self) {
        let whole_ms = self.scenario.faults_until / MS;
        for eighths in 0..8 {
            let cut = Cut {
                faults_until_ms: Some((whole_ms * eighths / 8).max(1)),
                ..self.smallest_failing_reduction.clone()
            };
            if self.try_reduction(cut) {
                return;
            }
        }
    }
}
