//! Tests that common bugs in a state machine stop no more nodes than necessary.

use crate::comparisons::{assert_survives_majority, check_states, wait_for_agreement};
use crate::quorum::{
    FLAW, Flaw, Quorum, add, commit, count, counter, fill, leader, metric, when_available,
};
use quorate_engine::{Committed, Error, Fault, Node, Save, Snapshot, StateMachine};
use quorate_testbed::wait_for;
use std::io::{self, Read};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::channel;

const ALARM: &str = "quorate_state_differs";

#[test]
fn a_panic_in_on_request_fails_that_request_and_stops_no_node() {
    let quorum = Quorum::of(3);
    let nodes = quorum.start_all();
    for node in &nodes {
        let Err(Error::Invalid(cause)) = when_available(|| node.ask_leader(FLAW)) else {
            panic!("the request has not failed");
        };
        assert_eq!(cause, "on_request panicked: on purpose");
        assert_eq!(when_available(|| node.ask_leader("")).unwrap(), b"0");
    }
    assert_eq!(Vec::from_iter(nodes.iter().map(add)), [1, 2, 3]);
}

#[test]
fn panic_in_the_on_status_callback_of_leaders_stops_no_node() {
    let quorum = Quorum::of(3);
    let nodes = [0, 1, 2].map(|id| quorum.start(id, Some(Flaw::StatusPanics)));
    leader(&nodes);
    assert_eq!(nodes.each_ref().map(add), [1, 2, 3]);
}

#[test]
fn panic_in_save_fails_the_snapshot_and_keeps_the_log_records() {
    let quorum = Quorum::of(1);
    let node = quorum.start(0, Some(Flaw::SavePanics));
    add(&node);
    let cause = node.snapshot_now().wait().unwrap_err().to_string();
    assert!(cause.contains("Save panicked: on purpose"), "{cause}");
    wait_for("the fault", || {
        (node.health().fault == Some(Fault::SnapshotsFail)).then_some(())
    });
    assert_eq!(add(&node), 2);
    drop(node);
    assert_eq!(count(&quorum.start(0, None)), 2);
}

#[test]
fn result_of_a_cancelled_read_is_dropped_on_the_apply_thread() {
    struct ReportsDrop(std::sync::mpsc::Sender<Option<String>>);
    impl Drop for ReportsDrop {
        fn drop(&mut self) {
            let name = std::thread::current().name().map(str::to_owned);
            self.0.send(name).unwrap();
            panic!("on purpose");
        }
    }
    let quorum = Quorum::of(1);
    let node = quorum.start(0, None);
    assert_eq!(count(&node), 0);
    let (release, gate) = channel::<()>();
    let (sender, dropped_on) = channel();
    drop(node.read(move |_| (gate.recv(), ReportsDrop(sender))));
    drop(release);
    assert_eq!(dropped_on.recv().unwrap().as_deref(), Some("apply"));
    assert_eq!(add(&node), 1);
}

/// A state machine without data, whose snapshot is a string that the test supplies.
struct Text(Box<dyn Fn() -> String + Send>);

impl StateMachine for Text {
    const NAME: &'static str = "text";
    type Output = ();

    fn apply(&mut self, _: &Committed<'_>) -> io::Result<()> {
        Ok(())
    }

    fn snapshot(&self) -> Option<Save> {
        let text = self.0();
        Some(Box::new(move |out| out.write_all(text.as_bytes())))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        snapshot.read_to_end(&mut Vec::new()).map(drop)
    }
}

/// Asserts that a voter which serializes the same state differently, using `odd`, raises the alarm
/// but keeps running.
fn assert_no_voter_stops(odd: impl Fn() -> String + Send + 'static) {
    let quorum = Quorum::of(3).with_admin_listener(0);
    let usual = || Text(Box::new(|| "a=1 b=2".to_owned()));
    let start = |id, state| Node::start(quorum.config(id).format_if_empty(), state).unwrap();
    let nodes = [
        start(0, Text(Box::new(odd))),
        start(1, usual()),
        start(2, usual()),
    ];
    quorum.wait_for_bootstrap(0..3);
    for _ in 0..4 {
        assert_survives_majority(&quorum, &nodes, 0);
    }
    assert_eq!(metric(&nodes[0], ALARM), 1);
    assert!(nodes[0].health().states_differ);
    assert!(!quorum.dir(0).join("state-differs").exists());
}

#[test]
fn nondeterministic_hash_map_order_raises_the_alarm_but_stops_no_voter() {
    assert_no_voter_stops(|| "b=2 a=1".to_owned());
}

#[test]
fn nondeterministic_snapshot_bytes_raise_the_alarm_but_stop_no_voter() {
    let saves = AtomicU32::new(0);
    assert_no_voter_stops(move || format!("a=1 b=2 {}", saves.fetch_add(1, Ordering::Relaxed)));
}

#[test]
fn divergence_alarm_survives_snapshot_loads_and_restarts_until_its_file_is_removed() {
    let quorum = Quorum::of(3);
    let mut nodes = quorum.start_all_with(|id| counter((id == 0).then_some(Flaw::CountsTwice)));
    add(&nodes[2]);
    when_available(|| nodes[0].transfer_leadership(0)).unwrap();
    drop(nodes.pop());
    commit(&nodes[0], FLAW);
    check_states(&nodes);
    let file = |id| quorum.dir(id).join("state-alarm");
    wait_for("the files", || {
        (file(0).exists() && file(1).exists()).then_some(())
    });

    // Node 2 and then node 1 fall behind, and copy the wrong state of the leader.
    fill(&nodes[0]);
    nodes.push(quorum.start(2, None));
    assert_eq!(count(&nodes[2]), count(&nodes[0]));
    drop(nodes.remove(1));
    when_available(|| nodes[0].transfer_leadership(0)).unwrap();
    fill(&nodes[0]);
    fill(&nodes[0]);
    nodes.insert(1, Node::start(quorum.config(1), counter(None)).unwrap());
    assert_eq!(count(&nodes[1]), count(&nodes[0]));

    wait_for_agreement(&nodes);
    wait_for_agreement(&nodes);
    for (id, node) in (0..2).zip(&nodes) {
        assert_eq!(metric(node, ALARM), 1);
        std::fs::remove_file(file(id)).unwrap();
        wait_for("its end", || (metric(node, ALARM) == 0).then_some(()));
    }
    wait_for_agreement(&nodes);
    assert_eq!((metric(&nodes[0], ALARM), file(0).exists()), (0, false));
}
