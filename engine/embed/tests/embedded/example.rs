//! An example as a process.

use crate::quorum::Quorum;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// It gets SIGKILL with its value.
pub struct Example(Child);

impl Example {
    pub fn start(name: &str, quorum: &Quorum, id: usize) -> Self {
        Self::start_in(quorum.dir(0).parent().unwrap(), name, quorum, id)
    }

    pub fn start_in(dir: &Path, name: &str, quorum: &Quorum, id: usize) -> Self {
        let program = std::env::current_exe()
            .unwrap()
            .with_file_name(format!("../examples/{name}"));
        let mut command = Command::new(program);
        command.args([id.to_string(), quorum.voters()]);
        command.current_dir(dir);
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        Self(child.expect("`cargo test` without a target builds the examples"))
    }

    /// Sends a line without waiting for its response.
    pub fn tell(&mut self, line: &str) {
        writeln!(self.0.stdin.as_ref().unwrap(), "{line}").unwrap();
    }

    pub fn ask(&mut self, line: &str) -> String {
        self.tell(line);
        BufReader::new(self.0.stdout.as_mut().unwrap())
            .lines()
            .next()
            .unwrap()
            .unwrap()
    }

    /// The numbers of a response.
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

impl Drop for Example {
    fn drop(&mut self) {
        self.kill();
    }
}
