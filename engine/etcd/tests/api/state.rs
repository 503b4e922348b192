//! Tests of the state machine that run without a server.

use crate::common::random::Random;
use crate::common::script::message;
use prost::Message;
use quorate_engine::{Committed, Save, Snapshot, StateMachine, Status};
use quorate_etcd::api::error::Error;
use quorate_etcd::api::interval::KeyRange;
use quorate_etcd::api::messages::*;
use quorate_etcd::state::auth::{Auth, Role, User};
use quorate_etcd::state::machine::EtcdStateMachine;
use quorate_etcd::state::rights::{AccessKind, Caller};
use quorate_etcd::state::roster::{RosterChange, Seat};
use quorate_etcd::state::store::{Announcement, Command, Store};
use quorate_etcd::state::watches::{ProgressNotifyTrigger, Watches};
use std::io;

/// The etcd state machine, with its invariants checked after every change to the store.
#[derive(Default)]
struct CheckedMachine(EtcdStateMachine);

impl CheckedMachine {
    fn check(&self) {
        self.0.lock().store.check_invariants();
    }
}

impl StateMachine for CheckedMachine {
    const NAME: &'static str = EtcdStateMachine::NAME;
    const VERSION: u16 = EtcdStateMachine::VERSION;
    const OLDEST_VERSION: Option<u16> = EtcdStateMachine::OLDEST_VERSION;
    type Output = <EtcdStateMachine as StateMachine>::Output;

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<Self::Output> {
        self.0.apply(batch).inspect(|_| self.check())
    }

    fn snapshot(&self) -> Option<Save> {
        self.0.snapshot()
    }

    fn snapshot_as(&self, version: u16) -> Option<Save> {
        self.0.snapshot_as(version)
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        self.0.restore(snapshot).inspect(|()| self.check())
    }

    fn on_backup_restored(&mut self, offset: u64) -> io::Result<()> {
        self.0.on_backup_restored(offset).inspect(|()| self.check())
    }

    fn on_status(&mut self, status: &Status) {
        self.0.on_status(status);
    }

    fn on_request(&mut self, request: &[u8]) -> Vec<u8> {
        self.0.on_request(request)
    }
}

#[test]
fn state_machine_passes_the_simulator() {
    let seeds = std::env::var("SEEDS").map_or(2, |seeds| seeds.parse().unwrap());
    quorate_sim::simulate(0..seeds, CheckedMachine::default, |seed| {
        let command = Random {
            seed,
            revision: (seed % 300) as i64,
        }
        .command();
        // Larger commands do not fit into the simulator's frames.
        let fitting = Some(command).filter(|command| command.encoded_len() < 800);
        Command {
            quota: 50_000,
            ..fitting.unwrap_or_default()
        }
        .encode_to_vec()
        .into()
    });
}

fn filled_store(count: usize) -> Store {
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
fn txn_key_scans_are_bounded() {
    let txn = TxnRequest {
        compare: vec![message("{key: a, end: z}"); 128],
        ..TxnRequest::default()
    };
    assert_eq!(
        filled_store(10_000).apply(&Command::build(|command| command.txn = Some(txn.into()))),
        Err(Error::TOO_MANY_OPS)
    );
}

#[test]
fn r39_lagging_watch_gets_no_progress_notification() {
    let keys = filled_store(3).keys;
    let mut watches = Watches::default();
    let (stream, _) = watches.open_stream();
    watches
        .create(stream, message("{key: a, start_revision: 1}"), &keys)
        .unwrap();
    assert!(
        watches
            .take_pending_responses(stream, &keys, ProgressNotifyTrigger::Requested)
            .progress_notify_ids
            .is_empty()
    );
    assert_eq!(
        watches
            .take_pending_responses(stream, &keys, ProgressNotifyTrigger::Requested)
            .progress_notify_ids,
        [-1]
    );
}

#[test]
fn heap_defragmentation_reallocates_old_keys_without_changing_the_store() {
    let mut store = filled_store(200);
    let mut random = Random {
        seed: 3,
        revision: 1,
    };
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
        let before = store.clone();
        let mut next = Some(Vec::new());
        while let Some(from) = next {
            next = store.keys.defragment_heap(&from, 2000);
        }
        store.check_invariants();
        assert!(store == before && store.used_quota_bytes() == before.used_quota_bytes());
        for (new, old) in store.keys.live_entries().zip(before.keys.live_entries()) {
            assert_eq!(
                new.ptr_eq(old),
                old.mod_revision() >= before.keys.oldest_watchable_revision
            );
            assert!(
                new.lease() == 0
                    || store
                        .keys
                        .lease_entries(new.lease())
                        .any(|one| one.ptr_eq(new))
            );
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
    let auth = Auth::from_parts(true, 1, vec![user], vec![role]);
    let checked = (auth.key_permissions(&ann)).check_keys(AccessKind::Read, KeyRange(b"a", b""));
    assert_eq!(checked, Err(Error::DENIED));
}

/// Returns a random membership command. IDs and URLs come from small sets, so they often collide.
fn membership_command(random: &mut Random) -> Command {
    let id = 1 + random.below(8) as u64;
    let peer_urls = vec![format!("http://peer-{}:2380", random.below(12))];
    let seat = Some(Seat {
        id,
        peer_urls: peer_urls.clone(),
        wish: 1 + random.below(3) as i32,
    });
    let mut change = RosterChange {
        learners_max: 2,
        ..RosterChange::default()
    };
    match random.below(12) {
        0 => change.remove = id,
        1..4 => change.add = seat,
        4 => change.set_wish = seat,
        5 => change.set_urls = seat,
        6..8 => change.settle = seat,
        8 => return Command::build(|command| command.forget_member = id),
        _ => {
            let announcement = Announcement {
                member: Some(MemberInfo {
                    id,
                    peer_urls,
                    ..MemberInfo::default()
                }),
                cluster_id: 1,
                follows_update: random.below(2) == 0,
            };
            return Command::build(|command| command.announce = Some(announcement.into()));
        }
    }
    Command::build(|command| command.roster = Some(change.into()))
}

#[test]
fn random_membership_commands_keep_the_member_list_consistent() {
    for seed in 0..20 {
        let mut random = Random { seed, revision: 1 };
        let mut store = Store::default();
        for _ in 0..200 {
            let before = store.clone();
            if store.apply(&membership_command(&mut random)).is_err() {
                assert_eq!(store, before, "seed {seed}");
            }
            store.check_invariants();
        }
        assert!(!store.roster.removed.is_empty(), "seed {seed}");
    }
}
