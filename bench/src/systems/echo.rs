//! Starts a server that acknowledges each record at once, without consensus or a disk.
//!
//! The server is a separate process with one thread and one ring, like a voter with
//! `quorate.cores=fused`.

mod server;

use super::Cluster;
use crate::clients::leader::Leader;
use crate::clients::session::Topic;
use crate::measure::Outcome;
use quorate_testbed::Process;
use quorate_wire::Uuid;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

pub(crate) use server::serve;

/// The echo server's process, which is killed on drop.
pub(crate) struct Echo {
    child: Process,
    address: String,
}

impl Echo {
    pub(crate) fn start() -> Outcome<Echo> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("echo-server").stdin(Stdio::null());
        let mut child = Process::spawn(command.stdout(Stdio::piped()))?;
        let stdout = child.stdout.take().expect("piped above");
        let mut address = String::new();
        BufReader::new(stdout).read_line(&mut address)?;
        let address = address.trim().to_owned();
        let echo = Echo { child, address };
        if echo.address.is_empty() {
            Err("the echo server did not start".into())
        } else {
            Ok(echo)
        }
    }

    /// Returns the echo server as a target for the load generator. The server accepts any topic.
    pub(crate) fn leader(&self) -> Leader {
        let topic = Topic {
            name: "echo".to_owned(),
            id: Uuid([7; 16]),
        };
        let address = self.address.clone();
        Leader {
            id: 1,
            address,
            topic,
            security: Default::default(),
        }
    }
}

impl Cluster for Echo {
    fn servers(&self) -> Vec<String> {
        vec![self.address.clone()]
    }

    fn process_ids(&self) -> Vec<u32> {
        vec![self.child.id()]
    }
}
