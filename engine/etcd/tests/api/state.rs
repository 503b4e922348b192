//! The state without a server.

use crate::common::random::Random;
use crate::common::script::message;
use prost::Message;
use quorate_etcd::api::error::Error;
use quorate_etcd::api::interval::Interval;
use quorate_etcd::api::messages::*;
use quorate_etcd::state::auth::{Auth, Role, User};
use quorate_etcd::state::machine::Machine;
use quorate_etcd::state::rights::{Access, Caller};
use quorate_etcd::state::store::{Command, Store};
use quorate_etcd::state::watches::{Progress, Watches};

#[test]
fn the_state_survives_the_simulator() {
    let seeds = std::env::var("SEEDS").map_or(2, |seeds| seeds.parse().unwrap());
    quorate_sim::simulate(0..seeds, Machine::default, |seed| {
        let command = Random {
            seed,
            revision: (seed % 300) as i64,
        }
        .command();
        // The simulator's frames are small.
        let fitting = Some(command).filter(|command| command.encoded_len() < 800);
        Command {
            quota: 50_000,
            ..fitting.unwrap_or_default()
        }
        .encode_to_vec()
        .into()
    });
}

fn filled(count: usize) -> Store {
    let mut store = Store::default();
    for number in 0..count {
        let put = Some(PutRequest {
            key: format!("k{number}").into(),
            ..PutRequest::default()
        });
        store
            .apply(&Command {
                put,
                quota: i64::MAX,
                ..Command::default()
            })
            .unwrap();
    }
    store
}

#[test]
fn a_txn_cannot_scan_all_keys_without_end() {
    let txn = TxnRequest {
        compare: vec![message("{key: a, end: z}"); 128],
        ..TxnRequest::default()
    };
    assert_eq!(
        filled(10_000).apply(&Command::with(|command| command.txn = Some(txn.into()))),
        Err(Error::TOO_MANY_OPS)
    );
}

#[test]
fn r39_a_watch_that_is_behind_gets_no_progress() {
    let (keys, mut watches) = (filled(3).keys, Watches::default());
    let (stream, _) = watches.open();
    watches
        .create(stream, message("{key: a, start_revision: 1}"), &keys)
        .unwrap();
    assert!(
        watches
            .take_due(stream, &keys, Progress::Requested)
            .progress
            .is_empty()
    );
    assert_eq!(
        watches
            .take_due(stream, &keys, Progress::Requested)
            .progress,
        [-1]
    );
}

#[test]
fn repacking_moves_each_compacted_key_and_changes_nothing_else() {
    let (mut store, mut random) = (
        filled(200),
        Random {
            seed: 3,
            revision: 1,
        },
    );
    store.keys.compact(150);
    for _ in 0..30 {
        for _ in 0..20 {
            random.revision = store.keys.revision;
            let command = Command {
                quota: i64::MAX,
                ..random.command()
            };
            let _ = store.apply(&command);
        }
        let (before, mut next) = (store.clone(), Some(Vec::new()));
        while let Some(from) = next {
            next = store.keys.repack(&from, 2000);
        }
        assert!(store == before && store.bytes() == before.bytes());
        for (new, old) in store.keys.all().zip(before.keys.all()) {
            assert_eq!(new.is(old), old.mod_revision() >= before.keys.history_from);
            assert!(new.lease() == 0 || store.keys.of_lease(new.lease()).any(|one| one.is(new)));
        }
    }
}

#[test]
fn a_stored_permission_with_an_empty_key_allows_nothing() {
    let role = Role {
        name: "old".to_owned(),
        permissions: vec![message("{permType: READWRITE, end: z}")],
    };
    let user = User {
        name: "ann".to_owned(),
        roles: vec![role.name.clone()],
        ..User::default()
    };
    let ann = Caller {
        name: "ann".into(),
        ..Caller::default()
    };
    let auth = Auth::of(true, 1, vec![user], vec![role]);
    let checked = (auth.rights(&ann)).check_keys(Access::Read, Interval(b"a", b""));
    assert_eq!(checked, Err(Error::DENIED));
}
