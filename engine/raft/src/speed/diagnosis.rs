//! Names the parts of a quorum that have been slow for ten seconds, whether or not they delay
//! commits now.
//!
//! - A CPU is slow if events wait 20 ms for the voter's loop.
//! - A disk is slow if its flushes take much longer than those of a majority.
//! - A link is slow if it takes much longer than it has at its best. So distance alone is no fault.
//!   A voter is blamed only if all of its links are slow, and some other link is not.

use super::report::{Part, SpeedReport};
use super::survey::{LiveVoters, Survey};
use super::{LASTING_MS, NOTICEABLE_DELAY_US, Persistence, is_much_slower};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use quorate_types::{Instant, NodeId};

/// How long a link is compared with its best round trip. A longer one then counts as its distance.
const BEST_ROUND_TRIP_TTL_MS: u64 = 24 * 3_600_000;

/// A part of a voter that is slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlowPart {
    /// The voter that has the slow part.
    pub node: NodeId,
    /// The part that is slow.
    pub part: Part,
    /// The other end of a slow link, unless all links of `node` are slow.
    pub peer: Option<NodeId>,
    /// The wait for the CPU, the flush or the round trip. `None` if the part was slow only while
    /// the voter led.
    pub delay_us: Option<u64>,
}

/// A part of one voter, or the link between two. A voter's own parts name it twice.
type Subject = (Part, NodeId, NodeId);

#[derive(Clone, Copy, Debug)]
struct BestRoundTrip {
    us: u64,
    measured_at: Instant,
    /// The processes at both ends, which may move to another site when they restart.
    process_start_ids: [u64; 2],
}

/// The slow parts of a quorum, as one voter sees them.
#[derive(Debug, Default)]
pub(crate) struct Diagnosis {
    best_round_trips: BTreeMap<(NodeId, NodeId), BestRoundTrip>,
    /// How long each suspected part has been slow, and whether that has lasted.
    suspects: BTreeMap<Subject, (Persistence, bool)>,
    /// The voters that have kept failing as leaders, and until when they are named.
    failing_leaders: BTreeMap<NodeId, Instant>,
    slow_parts: Vec<SlowPart>,
}

impl Diagnosis {
    pub(crate) fn slow_parts(&self) -> &[SlowPart] {
        &self.slow_parts
    }

    /// Returns the part of voter `id` that has been slow for most of the time that counts. A link
    /// to one other voter is included.
    pub(crate) fn suspected_part_of(&self, id: NodeId) -> Option<Part> {
        let mut suspects = self.likely_suspects();
        let found = suspects.find(|(_, one, other)| [*one, *other].contains(&id));
        found.map(|(part, ..)| part)
    }

    /// Returns whether voter `id` has no slow CPU or disk, and reaches a majority over links that
    /// are not slow. So its link to a sick leader does not count against it.
    pub(crate) fn is_healthy(&self, id: NodeId, voters: &LiveVoters) -> bool {
        let is_sound = |other: NodeId| {
            let ends = (id.min(other), id.max(other));
            !self.likely_suspects().any(|(_, a, b)| (a, b) == ends)
        };
        let reached = voters.ids.iter().filter(|other| is_sound(**other));
        is_sound(id) && reached.count() >= voters.majority
    }

    /// Returns the subjects that have been slow for most of the time that counts.
    fn likely_suspects(&self) -> impl Iterator<Item = Subject> {
        let suspects = self.suspects.iter();
        let likely = suspects.filter(|(_, (slow, _))| slow.remaining_ms() < LASTING_MS / 2);
        likely.map(|(subject, _)| *subject)
    }

    pub(crate) fn name_failing_leader(&mut self, id: NodeId, until: Instant) {
        self.failing_leaders.insert(id, until);
    }

    pub(crate) fn update(
        &mut self,
        now: Instant,
        period_ms: u64,
        reports: &[&SpeedReport],
        latest: &Survey,
        smoothed: &Survey,
    ) {
        self.update_best_round_trips(now, reports, latest);
        let slow = self.find_slow_subjects(latest);
        for subject in &slow {
            self.suspects.entry(*subject).or_default();
        }
        self.suspects.retain(|subject, (persistence, has_lasted)| {
            persistence.update(slow.contains(subject), period_ms);
            *has_lasted |= persistence.remaining_ms() == 0;
            persistence.held_ms > 0
        });
        self.slow_parts = self.name_slow_parts(smoothed);
        self.failing_leaders.retain(|_, until| now < *until);
        let handed_over = (reports.iter()).filter_map(|one| Some((one.node, one.failed_part?)));
        let failing = self.failing_leaders.keys().map(|id| (*id, Part::Unknown));
        for (node, part) in handed_over.chain(failing) {
            let is_named =
                |one: &SlowPart| one.node == node && [one.part, Part::Unknown].contains(&part);
            if !self.slow_parts.iter().any(is_named) {
                self.slow_parts.push(SlowPart {
                    node,
                    part,
                    peer: None,
                    delay_us: None,
                });
            }
        }
    }

    fn update_best_round_trips(&mut self, now: Instant, reports: &[&SpeedReport], latest: &Survey) {
        let process_of = |id: NodeId| {
            let report = reports.iter().find(|report| report.node == id);
            report.map_or(0, |report| report.process_start_id)
        };
        self.best_round_trips
            .retain(|_, best| now.ms_since(best.measured_at) < BEST_ROUND_TRIP_TTL_MS);
        for (ends, link) in &latest.links {
            let measured = BestRoundTrip {
                us: link.shortest_us,
                measured_at: now,
                process_start_ids: [ends.0, ends.1].map(process_of),
            };
            let best = self.best_round_trips.entry(*ends).or_insert(measured);
            if measured.us <= best.us || measured.process_start_ids != best.process_start_ids {
                *best = measured;
            }
        }
    }

    fn find_slow_subjects(&self, latest: &Survey) -> Vec<Subject> {
        let mut flushes_us: Vec<u64> = latest.nodes.values().map(|one| one.flush_us).collect();
        flushes_us.sort_unstable();
        // A voter that has written nothing for a while is no standard for the others.
        let usual_flush_us = flushes_us.get(flushes_us.len() / 2).filter(|us| **us > 0);
        let mut slow = Vec::new();
        for (id, speed) in &latest.nodes {
            if speed.stall_us >= NOTICEABLE_DELAY_US {
                slow.push((Part::Cpu, *id, *id));
            }
            if usual_flush_us.is_some_and(|usual_us| is_much_slower(speed.flush_us, *usual_us)) {
                slow.push((Part::Disk, *id, *id));
            }
        }
        for ends in latest.links.keys() {
            let delay_us = latest.link_delay_us(ends.0, ends.1).unwrap_or(0);
            if is_much_slower(delay_us, self.best_round_trips[ends].us) {
                slow.push((Part::Link, ends.0, ends.1));
            }
        }
        slow
    }

    fn name_slow_parts(&self, survey: &Survey) -> Vec<SlowPart> {
        let has_lasted = |subject| self.suspects.get(&subject).is_some_and(|one| one.1);
        let is_slow_link = |ends: &(NodeId, NodeId)| has_lasted((Part::Link, ends.0, ends.1));
        let are_all_links_slow = survey.links.keys().all(is_slow_link);
        let slow_part = |node, part, peer, delay_us| SlowPart {
            node,
            part,
            peer,
            delay_us: Some(delay_us),
        };
        let (mut named, mut blamed_for_links) = (Vec::new(), Vec::new());
        for (&id, speed) in &survey.nodes {
            for (part, delay_us) in [(Part::Cpu, speed.stall_us), (Part::Disk, speed.flush_us)] {
                if has_lasted((part, id, id)) {
                    named.push(slow_part(id, part, None, delay_us));
                }
            }
            let links = survey.links.iter();
            let links = links.filter(|(ends, _)| ends.0 == id || ends.1 == id);
            let is_blamed = !are_all_links_slow
                && links.clone().count() > 1
                && links.clone().all(|(ends, _)| is_slow_link(ends));
            if let Some(us) = links
                .map(|(_, link)| link.mean_us)
                .min()
                .filter(|_| is_blamed)
            {
                named.push(slow_part(id, Part::Link, None, us));
                blamed_for_links.push(id);
            }
        }
        for (ends, link) in survey.links.iter().filter(|(ends, _)| is_slow_link(ends)) {
            if !blamed_for_links.contains(&ends.0) && !blamed_for_links.contains(&ends.1) {
                named.push(slow_part(ends.0, Part::Link, Some(ends.1), link.mean_us));
            }
        }
        named
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Named = (NodeId, Part, Option<NodeId>);

    /// Returns the slow parts after each survey has been measured for its number of seconds.
    fn diagnose(phases: &[(u64, &Survey)], reports: &[&SpeedReport]) -> Vec<Named> {
        let (mut diagnosis, mut now) = (Diagnosis::default(), Instant::default());
        for (seconds, survey) in phases {
            for _ in 0..*seconds {
                now = now.plus_ms(1000);
                diagnosis.update(now, 1000, reports, survey, survey);
            }
        }
        let parts = diagnosis.slow_parts().iter();
        parts.map(|one| (one.node, one.part, one.peer)).collect()
    }

    fn three() -> Survey {
        Survey::of_equal_voters(3)
    }

    #[test]
    fn slow_part_is_named_with_its_voter_while_it_lasts() {
        let lossy = |others| three().with_links(1, others, (0, 80));
        let slow_disks = |ids| three().with_nodes(ids, |speed| speed.flush_us = 50_000);
        let every_link = [(1, 2), (1, 3), (2, 3)].map(|(a, b)| (a, Part::Link, Some(b)));
        let cases: [(Survey, &[Named]); 8] = [
            (
                lossy(&[2, 3]).with_nodes(&[1], |speed| speed.stall_us = 90_000),
                &[(1, Part::Cpu, None)],
            ),
            (
                three().with_nodes(&[2], |speed| speed.stall_us = 90_000),
                &[(2, Part::Cpu, None)],
            ),
            (slow_disks(&[3]), &[(3, Part::Disk, None)]),
            (slow_disks(&[1, 2, 3]), &[]),
            (lossy(&[2, 3]), &[(1, Part::Link, None)]),
            (lossy(&[3]), &[(1, Part::Link, Some(3))]),
            (lossy(&[2, 3]).with_links(2, &[3], (0, 80)), &every_link),
            (
                three().with_links(3, &[1, 2], (100, 100)),
                &[(3, Part::Link, None)],
            ),
        ];
        let healthy = three();
        for (sick, named) in &cases {
            assert_eq!(diagnose(&[(5, &healthy), (12, sick)], &[]), *named);
            assert_eq!(diagnose(&[(5, &healthy), (11, sick)], &[]), []);
            let healed = [(5, &healthy), (60, sick), (6, &healthy)];
            assert_eq!(diagnose(&healed, &[]), []);
        }
    }

    #[test]
    fn distance_is_no_fault_if_it_is_there_from_the_start_or_for_a_day() {
        let far = three().with_links(1, &[2, 3], (80, 85));
        assert_eq!(diagnose(&[(600, &far)], &[]), []);
        assert_eq!(diagnose(&[(5, &three()), (87_000, &far)], &[]), []);
    }

    #[test]
    fn leader_that_keeps_failing_is_named_for_a_while_without_a_part() {
        let (mut diagnosis, start) = (Diagnosis::default(), Instant::default());
        diagnosis.name_failing_leader(2, start.plus_ms(5_000));
        for (ms, named) in [(4_000, &[(2, Part::Unknown)][..]), (5_000, &[])] {
            diagnosis.update(start.plus_ms(ms), 1000, &[], &three(), &three());
            let parts = diagnosis.slow_parts().iter();
            assert_eq!(Vec::from_iter(parts.map(|one| (one.node, one.part))), named);
        }
    }

    #[test]
    fn part_that_has_cost_a_voter_its_leadership_stays_named_without_its_load() {
        let report = SpeedReport {
            node: 1,
            failed_part: Some(Part::Cpu),
            ..SpeedReport::default()
        };
        let named = diagnose(&[(60, &three())], &[&report]);
        assert_eq!(named, [(1, Part::Cpu, None)]);
    }
}
