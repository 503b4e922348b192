//! Tests upgrades and rollbacks of a state machine that can write its previous snapshot format.

use crate::comparisons::check_states;
use crate::quorum::{Quorum, commit, fill, metric, read, when_available, with_long_timeout};
use quorate_engine::{Committed, Error, Node, Save, Snapshot, StateMachine};
use quorate_testbed::{FailureDetection, wait_for};
use std::io::{self, Read};

/// A counter whose version 2 adds the command `double`. Each version has its own snapshot format.
#[derive(Default)]
struct Sum<const VERSION: u16>(u64);

impl<const VERSION: u16> StateMachine for Sum<VERSION> {
    const NAME: &'static str = "sum";
    const VERSION: u16 = VERSION;
    const OLDEST_VERSION: Option<u16> = if VERSION > 1 { Some(VERSION - 1) } else { None };
    type Output = u64;

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<u64> {
        self.0 += match batch.value {
            b"double" if VERSION == 1 => panic!("version 1 has got a new command"),
            b"double" => self.0,
            _ => 1,
        };
        Ok(self.0)
    }

    fn snapshot(&self) -> Option<Save> {
        self.snapshot_as(VERSION)
    }

    fn snapshot_as(&self, version: u16) -> Option<Save> {
        let text = format!("{version}:{}", self.0);
        Some(Box::new(move |out| out.write_all(text.as_bytes())))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        let mut text = String::new();
        snapshot.read_to_string(&mut text)?;
        let sum = text.strip_prefix(&format!("{}:", snapshot.version));
        self.0 = sum.unwrap().parse().unwrap();
        Ok(())
    }
}

fn start<const VERSION: u16>(quorum: &Quorum, id: u16) -> Node<Sum<VERSION>> {
    Node::start(quorum.config(id).format_if_empty(), Sum::default()).unwrap()
}

fn sum<const VERSION: u16>(node: &Node<Sum<VERSION>>) -> u64 {
    read(node, |state| state.0)
}

/// Returns a stopped quorum that ran version 1 and whose sum is 3.
fn old_quorum() -> Quorum {
    let quorum = Quorum::of(3).detection(FailureDetection::Default);
    let nodes = quorum.start_all_with(|_| Sum::<1>::default());
    for node in &nodes {
        commit(node, "+1");
    }
    quorum
}

#[test]
fn old_nodes_keep_running_under_an_upgraded_leader_and_downgrade_works() {
    let quorum = old_quorum();
    let canary = start::<2>(&quorum, 0);
    let old = start::<1>(&quorum, 1);
    when_available(|| canary.transfer_leadership(0)).unwrap();
    fill(&canary);
    let total = sum(&canary);
    let away = start::<1>(&quorum, 2);
    assert_eq!(sum(&away), total);
    let Err(Error::NotCommitted(cause)) = canary.raise_version(2).wait() else {
        panic!("two voters run version 1");
    };
    assert!(cause.contains("runs version 1"), "{cause}");

    drop((old, away));
    let nodes = [canary, start(&quorum, 1), start(&quorum, 2)];
    check_states(&nodes);
    // This second snapshot is taken after all voters have reported version 2.
    check_states(&nodes);
    for node in &nodes {
        assert_eq!(node.status().lowest_version, 1);
        assert_eq!(metric(node, "quorate_state_differs"), 0);
    }
    drop(nodes);
    let nodes = [0, 1, 2].map(|id| start::<1>(&quorum, id));
    assert_eq!(nodes.each_ref().map(sum), [total; 3]);
}

#[test]
fn version_raise_enables_new_commands_and_locks_out_old_binaries() {
    let quorum = old_quorum();
    let mut nodes = vec![start::<2>(&quorum, 0), start(&quorum, 1)];
    let double = |node: &Node<Sum<2>>| node.propose_with_version(2, with_long_timeout("double"));
    let early = double(&nodes[0]);
    let plain = nodes[0].propose(with_long_timeout("+1"));
    assert!(matches!(
        early.wait(),
        Err(Error::NeedsVersion {
            needed: 2,
            active: 1,
            ..
        })
    ));
    assert_eq!(plain.wait().unwrap().output, 4);
    let cause = nodes[0].raise_version(2).wait().unwrap_err().to_string();
    assert!(cause.contains("voter 2 does not report"), "{cause}");
    for version in [0, 3] {
        assert!(matches!(
            nodes[0].raise_version(version).wait(),
            Err(Error::Invalid(_))
        ));
    }

    nodes.push(start(&quorum, 2));
    let observer = Node::start(quorum.joining(3), Sum::<1>::default()).unwrap();
    assert_eq!((sum(&observer), sum(&nodes[2])), (4, 4));
    nodes[1].raise_version(2).wait().unwrap();
    assert_eq!(nodes[1].status().lowest_version, 2);
    let outputs = nodes.iter().map(|node| double(node).wait().unwrap().output);
    assert_eq!(Vec::from_iter(outputs), [8, 16, 32]);
    let cause = observer.stopped().wait().unwrap_err().to_string();
    assert!(cause.contains("needs version 2"), "{cause}");

    nodes[0].snapshot_now().wait().unwrap();
    drop(nodes.remove(0));
    let refusal = Node::start(quorum.config(0), Sum::<1>::default()).unwrap_err();
    assert!(refusal.to_string().contains("needs version 2"), "{refusal}");
    assert_eq!(sum(&start::<2>(&quorum, 0)), 32);
}

#[test]
fn binary_that_cannot_write_the_active_state_version_stops() {
    let quorum = old_quorum();
    let others = [1, 2].map(|id| start::<2>(&quorum, id));
    let skipping = start::<3>(&quorum, 0);
    let cause = skipping.stopped().wait().unwrap_err().to_string();
    assert!(cause.contains("raise_version(2)"), "{cause}");
    let back = start::<1>(&quorum, 0);
    assert_eq!((sum(&back), sum(&others[0])), (3, 3));
}

#[test]
fn state_version_rises_automatically_only_past_versions_that_no_voter_can_write() {
    let quorum = old_quorum();
    let nodes = [0, 1, 2].map(|id| start::<3>(&quorum, id));
    assert_eq!(commit(&nodes[0], "double").output, 6);
    wait_for("version 2", || {
        (nodes[1].status().lowest_version == 2).then_some(())
    });
}

#[test]
fn state_machine_that_cannot_write_old_snapshots_saves_none_and_can_downgrade() {
    struct Forgetful(Sum<2>);
    impl StateMachine for Forgetful {
        const NAME: &'static str = "sum";
        const VERSION: u16 = 2;
        const OLDEST_VERSION: Option<u16> = Some(1);
        type Output = u64;
        fn apply(&mut self, batch: &Committed<'_>) -> io::Result<u64> {
            self.0.apply(batch)
        }
        fn snapshot(&self) -> Option<Save> {
            self.0.snapshot()
        }
        fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
            self.0.restore(snapshot)
        }
    }
    let quorum = Quorum::of(1);
    commit(&start::<1>(&quorum, 0), "+1");
    let node = Node::start(quorum.config(0), Forgetful(Sum(0))).unwrap();
    let cause = node.snapshot_now().wait().unwrap_err().to_string();
    assert!(cause.contains("Implement snapshot_as"), "{cause}");
    drop(node);
    assert_eq!(sum(&start::<1>(&quorum, 0)), 1);
}
