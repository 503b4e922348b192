//! A voter loses its disk and starts as a node that joins. The only other voter with the newest
//! records is down, and the third one lacks them.

use super::site::Site;
use crate::checkers::Violation;
use crate::rng::Rng;
use crate::scenario::{FirstCommand, Scenario};
use crate::trace::Trace;
use crate::world::queue::{MS, S};
use crate::world::setup::{Claim, empty_disk, id_of};

/// The site checks that no commit gives up an earlier one. The quorum must go on in the end.
pub(super) fn run(scenario: &Scenario, rng: &mut Rng, trace: &mut Trace) -> Result<(), Violation> {
    let mut site = Site::new(scenario.clone(), rng, trace);
    for id in 1..=3 {
        site.add(0, Claim::rightful(scenario, id, 0), empty_disk());
    }
    let kept = rng.index(3);
    let (emptied, behind) = ((kept + 1) % 3, (kept + 2) % 3);
    // The voter that falls behind may never have met the one that is emptied.
    let comes_late = scenario.first_command != FirstCommand::Start && rng.chance(700);
    for host in (0..3).filter(|host| *host != emptied || !comes_late) {
        site.start_within(host, S);
    }
    site.await_commit(&[kept, behind])?;
    site.await_commit(&[kept, behind])?;
    site.switch_off(behind);
    site.start_within(emptied, S);
    for _ in 0..3 {
        site.await_commit(&[kept, emptied])?;
    }
    site.switch_off(emptied);
    let claim = Claim {
        voters: Vec::new(),
        has_names: true,
        ..Claim::rightful(scenario, id_of(emptied), 1)
    };
    let joiner = site.add(0, claim, empty_disk());
    site.start_within(joiner, 100 * MS);
    site.run_for(rng.pick(&[0, 0, 50 * MS, 100 * MS]))?;
    site.switch_off(kept);
    if rng.chance(500) {
        // Its next start has the configuration of a first voter again.
        site.run_for(S)?;
        site.hosts[joiner].node.claim = Claim::rightful(scenario, id_of(emptied), 1);
        site.crash(joiner);
    }
    site.start_within(behind, S);
    site.crashes_per_mille = rng.pick(&[0, 2]);
    site.run_for(5 * scenario.fetch_timeout_ms() * MS + S)?;
    site.calm_down();
    site.start_within(kept, S);
    site.await_commit(&[kept, behind])
}
