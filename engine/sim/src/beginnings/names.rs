//! Somebody copies the configuration of a quorum, gives it another name, and forgets one address.

use super::site::Site;
use crate::checkers::Violation;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::trace::Trace;
use crate::world::queue::{MS, S};
use crate::world::setup::{Claim, empty_disk, endpoint, id_of};
use quorate_raft::hash_of_name;

/// The ports of the copy are so much higher.
const OTHER_PORTS: i32 = 10;

/// The first quorum must commit, and the site checks that no vote or record reaches the other one.
pub(super) fn run(scenario: &Scenario, rng: &mut Rng, trace: &mut Trace) -> Result<(), Violation> {
    let mut site = Site::new(scenario.clone(), rng, trace);
    let (forgotten, copy_name) = (id_of(rng.index(3)), rng.pick(&[Some("staging"), None]));
    for id in 1..=3 {
        let claim = Claim {
            name: Some(hash_of_name("production")),
            ..Claim::rightful(scenario, id, 0)
        };
        let host = site.add(0, claim, empty_disk());
        site.start_within(host, S);
    }
    if rng.chance(500) {
        site.await_commit(&[0, 1, 2])?;
    }
    let address = |id| endpoint(id + if id == forgotten { 0 } else { OTHER_PORTS });
    for id in (1..=3).filter(|id| *id != forgotten) {
        let claim = Claim {
            name: copy_name.map(hash_of_name),
            endpoint: address(id),
            addresses: (1..=3).map(address).collect(),
            ..Claim::rightful(scenario, id, 1)
        };
        let host = site.add(1, claim, empty_disk());
        site.start_within(host, S);
    }
    site.crashes_per_mille = rng.pick(&[0, 2, 10]);
    site.run_for(3 * scenario.fetch_timeout_ms() * MS + S)?;
    site.calm_down();
    site.await_commit(&[0, 1, 2])
}
