//! Tests which ages a sole voter saves, and that a renewal voids a saved age before it counts.

use super::*;

const HOUR_MS: u64 = 3_600_000;
const HOUR_TTL: [(&str, &str); 1] = [(TTL_HEADER, "3600000")];

fn leader_with_version_5() -> Expiring {
    let mut leader = Expiring::new();
    leader.change_settings(|settings| settings.has_log_version_5 = true);
    leader
}

fn saved_age_ms(leader: &Expiring, offset: Offset) -> Option<u64> {
    let state = leader.harness.member.replica.derived_state().unwrap();
    state.saved_ages.table.age_ms(offset.0.unsigned_abs())
}

#[test]
fn age_of_a_long_ttl_is_saved_again_and_again_but_only_with_version_5() {
    let mut old = Expiring::new();
    let offset = old.put_with(&["key"], &HOUR_TTL);
    old.run_for(HOUR_MS / 2);
    assert_eq!(old.harness.appended, offset + 1);

    let mut leader = leader_with_version_5();
    let offset = leader.put_with(&["key"], &HOUR_TTL);
    leader.run_for(HOUR_MS / 2);
    let age_ms = saved_age_ms(&leader, offset).unwrap();
    assert!((HOUR_MS / 2 - HOUR_MS / 16..HOUR_MS / 2).contains(&age_ms));
    assert!(leader.harness.appended < offset + 20);
    leader.assert_deleted_after(HOUR_MS / 2, &["key"]);
}

#[test]
fn renewal_is_confirmed_only_after_the_commit_that_voids_its_saved_age() {
    let mut leader = leader_with_version_5();
    let [renewed, other] = ["renewed", "other"].map(|key| leader.put_with(&[key], &HOUR_TTL));
    leader.run_for(HOUR_MS / 3);
    leader.last_response = None;
    leader.is_disk_stuck = true;
    // The second renewal finds no saved age, but must wait too.
    for _ in 0..2 {
        leader.send_renewal(&[("renewed", renewed)]);
        leader.run_for(100);
        assert!(leader.last_response.is_none());
    }
    leader.is_disk_stuck = false;
    leader.run_for(0);
    assert_eq!(leader.error().0, ErrorCode::NONE);
    assert_eq!(saved_age_ms(&leader, renewed), None);
    assert!(saved_age_ms(&leader, other).is_some());
}

#[test]
fn worker_with_a_long_ttl_writes_nothing_after_its_first_renewal_until_it_dies() {
    let mut leader = leader_with_version_5();
    let offset = leader.put_with(&["worker"], &HOUR_TTL);
    let mut ends = Vec::new();
    for _ in 0..10 {
        leader.run_for(HOUR_MS / 3);
        assert_eq!(leader.renew(&[("worker", offset)]), []);
        ends.push(leader.harness.appended);
    }
    assert_eq!(ends[0], ends[9]);
    leader.run_for(HOUR_MS * 3 / 4);
    assert!(saved_age_ms(&leader, offset) > Some(HOUR_MS / 2));
}
