//! Tests of the ages that leases keep across leaders, without a running member.

use quorate_engine::internal::AgesRecord;
use quorate_engine::internal::ttl::TtlRules;
use quorate_etcd::state::deadlines::LeaseDeadlines;
use quorate_etcd::state::store::{Command, Lease, LeaseAgesChange, Store};
use std::time::Duration;

const HOUR_S: i64 = 3_600;

fn leader(epoch: u32, store: &Store) -> LeaseDeadlines {
    LeaseDeadlines::new(epoch, TtlRules::default(), store, true)
}

fn store_with_leases(ttls: &[i64]) -> Store {
    let mut store = Store::default();
    for (id, ttl) in (1..).zip(ttls) {
        store.grant_lease(id, *ttl).unwrap();
    }
    store
}

fn pass(deadlines: &mut LeaseDeadlines, seconds: u64) {
    deadlines.skip_time(Duration::from_secs(seconds));
}

/// Returns the remaining TTLs of the leases 1 and 2, in minutes.
fn minutes_left(deadlines: &LeaseDeadlines) -> [u64; 2] {
    [1, 2].map(|id| (deadlines.time_left(id).unwrap().as_secs() + 30) / 60)
}

fn change_ages(store: &mut Store, record: &AgesRecord, generation: u64) {
    let change = LeaseAgesChange::new(record, generation);
    let command = Command::build(|command| command.lease_ages = Some(change));
    store.apply(&command).unwrap();
}

#[test]
fn handover_counts_only_in_the_next_epoch_and_not_for_a_renewed_lease() {
    let store = store_with_leases(&[600, 600]);
    let mut old = leader(1, &store);
    pass(&mut old, 300);
    let ages = old.handover();
    for (epoch, expected) in [(2, [5, 10]), (3, [10, 10])] {
        let mut new = leader(epoch, &store);
        new.renew(&store.leases[&2]);
        new.on_handover(1, &ages);
        assert_eq!(minutes_left(&new), expected);
    }
}

#[test]
fn saved_age_survives_a_crash_unless_it_is_voided_or_all_members_have_stopped() {
    let mut store = store_with_leases(&[HOUR_S, HOUR_S]);
    let mut old = leader(1, &store);
    assert_eq!(old.ages_to_save(&store), None);
    pass(&mut old, 1_200);
    let save = old.ages_to_save(&store).unwrap().to_record();
    assert!(old.has_saved_age(&store.leases[&2], &store));
    change_ages(&mut store, &save, 0);
    change_ages(&mut store, &AgesRecord::Void(vec![2]), 0);
    assert_eq!(minutes_left(&leader(2, &store)), [40, 60]);

    let mut first = LeaseDeadlines::new(2, TtlRules::default(), &store, false);
    assert_eq!(minutes_left(&first), [60, 60]);
    let discard = first.ages_to_save(&store).unwrap().to_record();
    change_ages(&mut store, &discard, 0);
    assert_eq!(minutes_left(&leader(3, &store)), [60, 60]);
}

#[test]
fn save_that_a_void_has_overtaken_has_no_effect() {
    let mut store = store_with_leases(&[HOUR_S, HOUR_S]);
    let mut old = leader(1, &store);
    pass(&mut old, 1_200);
    let save = old.ages_to_save(&store).unwrap().to_record();
    change_ages(&mut store, &AgesRecord::Void(vec![2]), 0);
    change_ages(&mut store, &save, 0);
    assert_eq!(minutes_left(&leader(2, &store)), [60, 60]);
}

#[test]
fn short_lease_expires_before_a_backlog_of_longer_ones() {
    let mut deadlines = leader(1, &store_with_leases(&[60, 60]));
    pass(&mut deadlines, 61);
    let (id, ttl, serial) = (3, 2, 3);
    deadlines.update_lease_tracking(id, Some(&Lease { id, ttl, serial }));
    pass(&mut deadlines, 3);
    assert_eq!(deadlines.expired_leases().next(), Some(3));
}
