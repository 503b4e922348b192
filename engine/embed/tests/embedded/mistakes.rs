//! An ordinary mistake in a program stops no more nodes than it must.

use crate::quorum::{
    Counter, FLAW, Flaw, Quorum, add, check_states, count, counter, leader, metric, until,
};
use quorate_engine::{Committed, Error, Fault, Node, Save, Snapshot, StateMachine};
use std::io::{self, Read};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::channel;

const ALARM: &str = "quorate_state_differs";

#[test]
fn a_panic_in_on_request_fails_that_request_and_stops_no_node() {
    let quorum = Quorum::of(3);
    let nodes = quorum.start_all();
    for node in &nodes {
        let Err(Error::Invalid(cause)) = node.ask_leader(FLAW).wait() else {
            panic!("the request has not failed");
        };
        assert_eq!(cause, "on_request panicked: on purpose");
        assert_eq!(node.ask_leader("").wait().unwrap(), b"0");
    }
    assert_eq!(Vec::from_iter(nodes.iter().map(add)), [1, 2, 3]);
}

#[test]
fn a_panic_in_on_status_of_each_leader_stops_no_node() {
    let quorum = Quorum::of(3);
    let nodes = [0, 1, 2].map(|id| quorum.start(id, Some(Flaw::StatusPanics)));
    leader(&nodes);
    assert_eq!(nodes.each_ref().map(add), [1, 2, 3]);
}

#[test]
fn a_panic_in_save_is_a_failed_snapshot_and_the_log_keeps_its_records() {
    let quorum = Quorum::of(1);
    let node = quorum.start(0, Some(Flaw::SavePanics));
    add(&node);
    let cause = node.snapshot_now().wait().unwrap_err().to_string();
    assert!(cause.contains("Save panicked: on purpose"), "{cause}");
    until("the fault", || {
        (node.health().fault == Some(Fault::SnapshotsFail)).then_some(())
    });
    assert_eq!(add(&node), 2);
    drop(node);
    assert_eq!(count(&quorum.start(0, None)), 2);
}

#[test]
fn an_unwanted_result_is_not_dropped_by_the_raft_loop() {
    struct Telling(std::sync::mpsc::Sender<Option<String>>);
    impl Drop for Telling {
        fn drop(&mut self) {
            let name = std::thread::current().name().map(str::to_owned);
            self.0.send(name).unwrap();
            panic!("on purpose");
        }
    }
    let quorum = Quorum::of(1);
    let node = quorum.start(0, None);
    let ((release, gate), (tell, told)) = (channel::<()>(), channel());
    drop(node.read(move |_| (gate.recv(), Telling(tell))));
    drop(release);
    assert_eq!(told.recv().unwrap().as_deref(), Some("apply"));
    assert_eq!(add(&node), 1);
}

/// A state without data. Its snapshot is a text that the test chooses.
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

/// Two voters agree by chance, and the third writes `odd` bytes for the same state.
fn assert_no_voter_stops(odd: impl Fn() -> String + Send + 'static) {
    let quorum = Quorum::of(3);
    let usual = || Text(Box::new(|| "a=1 b=2".to_owned()));
    let start = |id, state| Node::start(quorum.config(id).format_if_empty(), state).unwrap();
    let nodes = [
        start(0, Text(Box::new(odd))),
        start(1, usual()),
        start(2, usual()),
    ];
    for _ in 0..4 {
        check_states(&nodes);
        // A node compares once a second, and applies nothing while it checks itself.
        #[allow(clippy::disallowed_methods)] // no loop runs on this thread
        std::thread::sleep(std::time::Duration::from_secs(1));
        nodes[0].propose("").wait().unwrap();
    }
    assert_eq!(metric(&nodes[0], ALARM), 1);
    assert!(nodes[0].health().states_differ);
    assert!(!quorum.dir(0).join("state-differs").exists());
}

#[test]
fn a_hash_map_that_keeps_its_own_order_raises_the_alarm_and_bans_no_voter() {
    assert_no_voter_stops(|| "b=2 a=1".to_owned());
}

#[test]
fn bytes_that_change_with_each_save_raise_the_alarm_and_ban_no_voter() {
    let saves = AtomicU32::new(0);
    assert_no_voter_stops(move || format!("a=1 b=2 {}", saves.fetch_add(1, Ordering::Relaxed)));
}

#[test]
fn an_alarm_outlasts_copies_and_restarts_until_its_file_is_removed() {
    let quorum = Quorum::of(3);
    let flaws = [Some(Flaw::CountsTwice), None, None];
    let mut nodes = Vec::from_iter((0..).zip(flaws).map(|(id, flaw)| quorum.start(id, flaw)));
    add(&nodes[2]);
    nodes[0].transfer_leadership(0).wait().unwrap();
    drop(nodes.pop());
    nodes[0].propose(FLAW).wait().unwrap();
    check_states(&nodes);
    let file = |id| quorum.dir(id).join("state-alarm");
    until("the files", || {
        (file(0).exists() && file(1).exists()).then_some(())
    });

    // Node 2 and then node 1 fall behind, and copy the wrong state of the leader.
    quorum.fill(0, &nodes[0]);
    nodes.push(quorum.start(2, None));
    assert_eq!(count(&nodes[2]), count(&nodes[0]));
    drop(nodes.remove(1));
    nodes[0].transfer_leadership(0).wait().unwrap();
    quorum.fill(0, &nodes[0]);
    quorum.fill(0, &nodes[0]);
    nodes.insert(1, Node::start(quorum.config(1), counter(None)).unwrap());
    assert_eq!(count(&nodes[1]), count(&nodes[0]));

    let all_agree = |nodes: &[Node<Counter>]| {
        let end = nodes[0].snapshot_now().wait().unwrap().cast_signed();
        until("an agreement", || {
            let has_checked = |node| metric(node, "quorate_state_checked_offset") >= end;
            nodes.iter().all(has_checked).then_some(())
        });
    };
    all_agree(&nodes);
    all_agree(&nodes);
    for (id, node) in (0..2).zip(&nodes) {
        assert_eq!(metric(node, ALARM), 1);
        std::fs::remove_file(file(id)).unwrap();
        until("its end", || (metric(node, ALARM) == 0).then_some(()));
    }
    all_agree(&nodes);
    assert_eq!((metric(&nodes[0], ALARM), file(0).exists()), (0, false));
}
