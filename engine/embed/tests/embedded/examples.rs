//! The examples as processes, and the page that shows one.

use crate::quorum::{Quorum, until};
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};

/// It gets SIGKILL with its value.
struct Example(Child);

impl Example {
    fn start(name: &str, quorum: &Quorum, id: usize) -> Self {
        let program = std::env::current_exe()
            .unwrap()
            .with_file_name(format!("../examples/{name}"));
        let mut command = Command::new(program);
        command.args([id.to_string(), quorum.voters()]);
        command.current_dir(quorum.dir(0).parent().unwrap());
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        Self(child.expect("`cargo test` without a target builds the examples"))
    }

    fn ask(&mut self, line: &str) -> String {
        writeln!(self.0.stdin.as_ref().unwrap(), "{line}").unwrap();
        BufReader::new(self.0.stdout.as_mut().unwrap())
            .lines()
            .next()
            .unwrap()
            .unwrap()
    }

    fn kill(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

impl Drop for Example {
    fn drop(&mut self) {
        self.kill();
    }
}

#[test]
fn the_counter_survives_kills_of_each_node_and_of_all() {
    let quorum = Quorum::of(3);
    let start = |id| Example::start("replicated_counter", &quorum, id);
    let (mut nodes, mut count) = ([0, 1, 2].map(start), 0);
    for killed in [0..0, 0..1, 1..2, 2..3, 0..3] {
        nodes[killed.clone()].iter_mut().for_each(Example::kill);
        killed.for_each(|id| nodes[id] = start(id));
        for node in &mut nodes {
            count += 1;
            assert_eq!(node.ask("+1"), format!("Ok({count})"));
        }
    }
}

#[test]
fn the_controller_fences_a_silent_worker_and_keeps_a_live_one() {
    let quorum = Quorum::of(3);
    let start = |id| Example::start("partition_controller", &quorum, id);
    let mut nodes = [0, 1, 2].map(start);
    nodes
        .iter_mut()
        .for_each(|node| assert_eq!(node.ask("show"), "{}"));
    let [live, silent] = ["live", "silent"].map(|name| {
        format!(
            "heartbeat {name} {}",
            nodes[0].ask(&format!("register {name}"))
        )
    });
    until("three partitions each", || {
        ([&live, &silent].map(|beat| nodes[1].ask(beat).split(',').count()) == [3, 3]).then_some(())
    });
    let all = "[0, 1, 2, 3, 4, 5]";
    until("the fence", || (nodes[2].ask(&live) == all).then_some(()));
    for id in 0..3 {
        nodes[id].kill();
        nodes[id] = start(id);
        assert_eq!(nodes[(id + 1) % 3].ask(&live), all);
        assert_eq!(nodes[(id + 1) % 3].ask(&silent), "fenced");
    }
}

#[test]
fn the_page_shows_the_counter() {
    let page = include_str!("../../../../docs/embedding.md");
    let counter = include_str!("../../examples/replicated_counter.rs");
    assert!(counter.lines().count() <= 40);
    assert!(page.contains(counter.split_once("\n\n").unwrap().1));
}
