//! Tests bootstrap with all voters, with port 0, and through `TestQuorum`.

#![allow(clippy::disallowed_methods)] // the delay is an input, and blocks no event loop

use crate::quorum::{Counter, Quorum, add, count, counter};
use quorate_engine::{Config, Error, Node, TestQuorum};
use quorate_testbed::{MachineLock, capture_embedded_logs, wait_for};
use std::net::TcpStream;
use std::time::Duration;
use std::{fs, thread};

/// A fetch timeout so long that the test fails unless the nodes skip the bootstrap wait.
const NEVER: (&str, u32) = ("controller.quorum.fetch.timeout.ms", 600_000);

/// Captures the logs and takes a share of the machine, which the public `TestQuorum` does not do.
fn prepare_test_quorum() -> MachineLock {
    capture_embedded_logs();
    MachineLock::acquire().unwrap()
}

#[test]
fn test_quorum_commits_without_the_bootstrap_delay_and_keeps_its_logs() {
    let _machine = prepare_test_quorum();
    for voters in [1, 3] {
        let slow = |config: Config| config.set(NEVER.0, NEVER.1);
        let mut quorum = TestQuorum::start_with(voters, || counter(None), slow).unwrap();
        assert_eq!(add(quorum.node(1)), 1);
        for node in quorum.nodes() {
            assert_eq!(count(node), 1);
        }
        let last = voters as i32;
        let address = quorum.node(last).address();
        let restarted = quorum.restart(last, counter(None)).unwrap();
        assert_eq!((add(restarted), restarted.address()), (2, address));
    }
}

#[test]
fn dropping_a_test_quorum_stops_cloned_node_handles() {
    let _machine = prepare_test_quorum();
    let quorum = TestQuorum::start(3, || counter(None)).unwrap();
    let node = quorum.node(2).clone();
    let address = quorum.node(2).address();
    drop(quorum);
    assert!(matches!(node.propose("+1").wait(), Err(Error::Stopped(_))));
    assert!(TcpStream::connect(address).is_err());
    let none = TestQuorum::start(0, || counter(None));
    assert!(matches!(none, Err(Error::Setup(_))));
}

#[test]
fn a_sole_voter_takes_a_free_port_at_each_start() {
    let quorum = Quorum::of(1);
    let start = |voters| {
        let config = Config::new(quorum.dir(0), 0, voters).set(NEVER.0, NEVER.1);
        let config = config.set("log.dirs.any.file.system", true);
        Node::start(config.format_if_empty(), counter(None))
    };
    for round in 1..=2 {
        let node = start("0@127.0.0.1:0").unwrap();
        assert_eq!(add(&node), round);
        TcpStream::connect(node.address()).unwrap();
    }
    let error = start("0@127.0.0.1:0,1@127.0.0.1:0").unwrap_err();
    assert!(
        error.to_string().contains("only a quorum of one"),
        "{error}"
    );
}

#[test]
fn bootstrap_requiring_all_voters_does_not_create_a_second_quorum() {
    let quorum = Quorum::of(3).with_bootstrap_wait();
    let start = |id| {
        let config = quorum.config(id).format_if_empty();
        Node::start(config, counter(None)).unwrap()
    };
    let assert_no_leader = |nodes: &[Node<Counter>]| {
        // Elapsed time is the input: the bootstrap wait and an election timeout must expire.
        thread::sleep(Duration::from_secs(5));
        assert!(nodes.iter().all(|node| node.status().epoch == 0));
    };
    let mut nodes = vec![start(0), start(1)];
    assert_no_leader(&nodes);
    nodes.push(start(2));
    assert_eq!(add(&nodes[2]), 1);
    quorum.wait_for_bootstrap(0..3);
    drop(nodes);

    let empty = |id| {
        fs::rename(quorum.dir(id), quorum.dir(10 + id)).unwrap();
        start(id)
    };
    let emptied = [empty(0), empty(1)];
    assert_no_leader(&emptied);
    // Node 0 gets its original directory back.
    let [lost, emptied] = emptied;
    drop(lost);
    fs::remove_dir_all(quorum.dir(0)).unwrap();
    fs::rename(quorum.dir(10), quorum.dir(0)).unwrap();
    let _others = [start(0), start(2)];
    wait_for("a leader", || emptied.status().leader);
    assert_eq!(count(&emptied), 1);
    assert!(!emptied.status().is_voter);
}

#[test]
fn test_quorum_tolerates_losing_any_node_right_after_its_start() {
    let _machine = prepare_test_quorum();
    for lost in [1, 2, 3] {
        let quorum = TestQuorum::start(3, || counter(None)).unwrap();
        quorum.node(lost).stop().wait().unwrap();
        assert_eq!(add(quorum.node(lost % 3 + 1)), 1);
    }
}
