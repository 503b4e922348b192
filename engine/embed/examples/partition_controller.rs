//! A small controller in the sense of KIP-595. Workers register and send heartbeats. The leader
//! assigns partitions, and fences the workers that are silent.
//!
//! Run it as `partition_controller ID VOTERS`. Any node takes these
//! lines:
//!
//! ```text
//! register NAME           prints the worker's epoch
//! heartbeat NAME EPOCH    prints its partitions, or "fenced"
//! show                    prints the owner of each partition
//! ```
#![allow(clippy::disallowed_methods)] // sessions need a clock

use quorate_engine::{
    Committed, Config, Error, Node, Proposal, Save, Snapshot, StateMachine, Status,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use std::{io, thread};

const PARTITION_COUNT: usize = 6;
const SESSION_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Serialize, Deserialize)]
enum Command {
    Register(String),
    /// Fences a worker, unless it has re-registered since the given epoch.
    Fence(String, u64),
    Assign(usize, String),
}

impl From<Command> for Proposal<'_> {
    fn from(command: Command) -> Self {
        serde_json::json!(command).to_string().into()
    }
}

/// The replicated part of the controller's state.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Metadata {
    /// Each worker's epoch, which is the log offset of its registration.
    workers: BTreeMap<String, u64>,
    owners: BTreeMap<usize, String>,
}

#[derive(Default)]
struct Controller {
    metadata: Metadata,
    /// The epoch in which this node leads, if any. Only the leader tracks sessions, and a new
    /// leader restarts them all.
    leader_epoch: Option<u32>,
    last_heartbeats: BTreeMap<String, Instant>,
}

impl StateMachine for Controller {
    const NAME: &'static str = "controller";
    type Output = ();

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<()> {
        let Metadata { workers, owners } = &mut self.metadata;
        match serde_json::from_slice(batch.value) {
            Ok(Command::Register(name)) => {
                self.last_heartbeats.insert(name.clone(), Instant::now());
                workers.insert(name, batch.records[0].0);
            }
            Ok(Command::Fence(name, epoch)) if workers.get(&name) == Some(&epoch) => {
                owners.retain(|_, owner| *owner != name);
                workers.remove(&name);
                self.last_heartbeats.remove(&name);
            }
            Ok(Command::Assign(partition, name)) if workers.contains_key(&name) => {
                owners.insert(partition, name);
            }
            // An error here would stop all nodes.
            Ok(_) | Err(_) => {}
        }
        Ok(())
    }

    fn snapshot(&self) -> Option<Save> {
        let view = self.metadata.clone();
        Some(Box::new(move |out| Ok(serde_json::to_writer(out, &view)?)))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        self.metadata = serde_json::from_reader(snapshot)?;
        self.restart_worker_sessions();
        Ok(())
    }

    fn on_status(&mut self, status: &Status) {
        self.leader_epoch = status.leads.then_some(status.epoch);
        self.restart_worker_sessions();
    }

    /// Handles a heartbeat without writing to the log. An expired session is never revived, because
    /// its fence command may be in flight.
    fn on_request(&mut self, request: &[u8]) -> Vec<u8> {
        let (name, epoch): (String, u64) = serde_json::from_slice(request).unwrap_or_default();
        if self.metadata.workers.get(&name) != Some(&epoch) || self.is_session_expired(&name) {
            return b"fenced".to_vec();
        }
        let partitions = self.assigned_partitions(&name);
        self.last_heartbeats.insert(name, Instant::now());
        format!("{partitions:?}").into_bytes()
    }
}

impl Controller {
    fn restart_worker_sessions(&mut self) {
        let names = self.metadata.workers.keys();
        self.last_heartbeats = names.map(|name| (name.clone(), Instant::now())).collect();
    }

    fn is_session_expired(&self, name: &str) -> bool {
        self.last_heartbeats[name].elapsed() > SESSION_TIMEOUT
    }

    fn assigned_partitions(&self, name: &str) -> Vec<usize> {
        let owned = self
            .metadata
            .owners
            .iter()
            .filter(|(_, owner)| *owner == name);
        owned.map(|(partition, _)| *partition).collect()
    }

    /// Returns the next command to propose: fence a silent worker, or assign a partition to the
    /// least loaded one.
    fn next_command(&self) -> Option<Command> {
        let Metadata { workers, owners } = &self.metadata;
        if let Some((name, epoch)) = workers
            .iter()
            .find(|(name, _)| self.is_session_expired(name))
        {
            return Some(Command::Fence(name.clone(), *epoch));
        }
        let load = |name: &String| self.assigned_partitions(name).len();
        let idlest = workers.keys().min_by_key(|name| load(name))?;
        let may_move = |partition: &usize| {
            owners
                .get(partition)
                .is_none_or(|owner| load(owner) > load(idlest) + 1)
        };
        Some(Command::Assign(
            (0..PARTITION_COUNT).find(may_move)?,
            idlest.clone(),
        ))
    }
}

/// Proposes the leader's decisions. Each is tied to its epoch, so that a deposed leader cannot act
/// on stale state.
fn run_control_loop(node: &Node<Controller>) {
    loop {
        match node
            .read_stale(|state| state.leader_epoch.zip(state.next_command()))
            .wait()
        {
            Err(Error::Stopped(_)) => return,
            Ok(Some((epoch, command))) => {
                // After an error, the next round decides again.
                let _ = node
                    .propose(Proposal {
                        only_in_epoch: Some(epoch),
                        ..command.into()
                    })
                    .wait();
            }
            Ok(None) | Err(_) => {}
        }
        thread::sleep(Duration::from_millis(50));
    }
}

fn handle_request_line(
    node: &Node<Controller>,
    line: &str,
) -> Result<String, Box<dyn std::error::Error>> {
    Ok(match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["register", name] => node
            .propose(Command::Register(name.to_owned()))
            .wait()?
            .offset
            .to_string(),
        ["heartbeat", name, epoch] => {
            let request = serde_json::to_vec(&(name, epoch.parse::<u64>()?))?;
            String::from_utf8(node.ask_leader(request).wait()?)?
        }
        ["show"] => node
            .read(|state| format!("{:?}", state.metadata.owners))
            .wait()?,
        _ => return Err("use register NAME, heartbeat NAME EPOCH or show".into()),
    })
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arg = |n| std::env::args().nth(n).ok_or("usage: ID VOTERS");
    let config = Config::new(format!("data-{}", arg(1)?), arg(1)?.parse()?, &arg(2)?);
    let config = config.format_if_empty();
    let node = Node::start(config, Controller::default())?;
    let own = node.clone();
    thread::spawn(move || run_control_loop(&own));
    for line in io::stdin().lines() {
        println!(
            "{}",
            handle_request_line(&node, &line?).unwrap_or_else(|error| format!("error: {error}"))
        );
    }
    Ok(node.stop().wait()?)
}
