//! Tests that misuse of the API returns an error that names the cause, and loses no data.

use crate::quorum::{Counter, Flaw, Quorum, add, commit, count, counter, fill, when_available};
use quorate_engine::{Committed, Config, Error, Node, Snapshot, StateMachine};
use std::io;
use std::net::TcpListener;

fn assert_refused(config: Config, state: impl StateMachine, words: &str) {
    let served = Node::start(config, state).and_then(|node| when_available(|| node.read(|_| ())));
    let cause = served.unwrap_err().to_string();
    assert!(cause.contains(words), "{cause}");
}

struct OtherMachine;

impl StateMachine for OtherMachine {
    const NAME: &'static str = "other";
    type Output = ();
    fn apply(&mut self, _: &Committed<'_>) -> io::Result<()> {
        Ok(())
    }
    fn restore(&mut self, _: &mut Snapshot<'_>) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn directory_refuses_another_state_machine_or_an_older_version() {
    let quorum = Quorum::of(1);
    let newer =
        || Node::start(quorum.config(0).format_if_empty(), Counter::<2>::default()).unwrap();
    assert_eq!(commit(&newer(), "+1").output, 1);
    assert_refused(quorum.config(0), OtherMachine, "counter");
    assert_refused(quorum.config(0), counter(None), "version 2");
    assert_eq!(commit(&newer(), "+1").output, 2);
}

#[test]
fn start_fails_if_the_directory_is_unformatted_or_the_port_is_busy() {
    let quorum = Quorum::of(1);
    assert_refused(quorum.config(0), counter(None), "format_if_empty");
    let taken = TcpListener::bind(quorum.address(0)).unwrap();
    assert_refused(
        quorum.config(0).format_if_empty(),
        counter(None),
        &quorum.address(0),
    );
    drop(taken);
    assert_eq!(add(&quorum.start(0, None)), 1);
}

#[test]
fn a_proposal_that_is_too_large_is_invalid() {
    let quorum = Quorum::of(1);
    let node = quorum.start(0, None);
    assert!(matches!(
        node.propose(vec![0; 9 << 20]).wait(),
        Err(Error::Invalid(_))
    ));
    assert_eq!(add(&node), 1);
}

#[test]
fn snapshot_rejected_by_the_state_machine_fails_the_start_and_is_kept() {
    let quorum = Quorum::of(1);
    let node = quorum.start(0, None);
    fill(&node);
    let before = count(&node);
    drop(node);
    assert_refused(
        quorum.config(0),
        counter(Some(Flaw::RejectsSnapshots)),
        "on purpose",
    );
    assert_eq!(count(&quorum.start(0, None)), before);
}

#[test]
fn start_refuses_stale_state_files_a_panicking_state_machine_or_an_invalid_setting() {
    let quorum = Quorum::of(1);
    let config = || quorum.config(0).format_if_empty();
    assert_refused(
        config(),
        Counter {
            stored_end: 5,
            ..counter(None)
        },
        "own files",
    );
    assert_refused(
        config(),
        counter(Some(Flaw::NextOffsetPanics)),
        "next_offset panicked",
    );
    assert_refused(
        config().set("log.max.bytes", "many"),
        counter(None),
        "Config: ",
    );
}
