//! Runs an example binary as a node, and sends it commands through stdin.

use crate::quorum::Quorum;
use quorate_testbed::Process;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};

/// A running example, which is killed on drop. Its standard error goes to the node's log.
pub struct Example(Process);

impl Example {
    pub fn start(name: &str, quorum: &Quorum, id: usize) -> Self {
        Self::start_in(quorum.cluster.directory(), name, quorum, id)
    }

    pub fn start_in(dir: &Path, name: &str, quorum: &Quorum, id: usize) -> Self {
        // Cargo puts the examples in the profile's directory, and the tests further below it.
        let test_program = std::env::current_exe().unwrap();
        let program = test_program
            .ancestors()
            .map(|directory| directory.join("examples").join(name))
            .find(|program| program.is_file())
            .expect("`cargo test` without a target builds the examples");
        let mut command = Command::new(program);
        command.args([id.to_string(), quorum.voters()]);
        let log = quorum.cluster.messages(id as i32);
        let log = File::options().create(true).append(true).open(log).unwrap();
        command.current_dir(dir).stderr(log);
        let child = Process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()));
        Self(child.unwrap())
    }

    /// Sends a line without waiting for its response.
    pub fn send_line(&mut self, line: &str) {
        writeln!(self.0.stdin.as_ref().unwrap(), "{line}").unwrap();
    }

    pub fn ask(&mut self, line: &str) -> String {
        self.send_line(line);
        BufReader::new(self.0.stdout.as_mut().unwrap())
            .lines()
            .next()
            .unwrap()
            .unwrap()
    }

    /// Sends a line, and parses the `N` numbers at the start of the response.
    pub fn numbers<const N: usize>(&mut self, line: &str) -> [u64; N] {
        let response = self.ask(line);
        let numbers = response.split(' ').map_while(|word| word.parse().ok());
        let numbers = Vec::from_iter(numbers).try_into();
        numbers.unwrap_or_else(|_| panic!("{line}: {response}"))
    }

    pub fn kill(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}
