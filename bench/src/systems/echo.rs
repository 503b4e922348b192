//! Starts a server that acknowledges each record at once, without consensus or a disk.
//!
//! The server is a separate process with one thread and one ring, like a voter with
//! `quorate.cores=fused`.

pub(crate) mod server;

use super::processes::spawn_server;
use crate::clients::leader::Leader;
use crate::clients::load;
use crate::clients::session::Topic;
use crate::measure::Outcome;
use crate::measure::sweep::Subject;
use quorate_wire::Uuid;
use std::process::Command;

/// Starts the server, and pairs it with the load generator. Dropping the subject kills it.
pub(crate) fn start() -> Outcome<Subject<'static>> {
    let (server, address) =
        spawn_server(Command::new(std::env::current_exe()?).arg("echo-server"))?;
    let nodes = vec![server.id()];
    let mut subject = Subject::new("echo", move |plan| {
        let _keep_running = &server;
        load::run(&as_leader(address.to_string()), plan)
    });
    subject.cpu_meter.node_pids = nodes;
    Ok(subject)
}

/// Describes a server that accepts any topic as a target for the load generator.
pub(crate) fn as_leader(address: String) -> Leader {
    let topic = Topic {
        name: "echo".to_owned(),
        id: Uuid([7; 16]),
    };
    Leader {
        id: 1,
        address,
        topic,
        security: Default::default(),
    }
}
