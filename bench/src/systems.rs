//! Starts the systems that are measured.
//!
//! Each module starts the nodes of one system at a `Site`, and returns a [`Cluster`]. A command
//! pairs that with one of the `clients` to get a [`Subject`], which can run any plan.

pub(crate) mod aeron;
pub(crate) mod bare_ring;
pub(crate) mod disks;
pub(crate) mod echo;
pub(crate) mod etcd;
pub(crate) mod floor;
pub(crate) mod java;
pub(crate) mod kafka;
pub(crate) mod nats;
pub(crate) mod processes;
pub(crate) mod quorate;
pub(crate) mod routed;
pub(crate) mod scratch;
pub(crate) mod site;
pub(crate) mod zookeeper;

use crate::measure::sweep::Subject;
use crate::measure::{Latencies, Outcome, Plan};
use std::rc::Rc;

/// The running nodes of one system. Dropping the value kills them and deletes their data.
pub(crate) trait Cluster: 'static {
    /// Returns the addresses for clients, as `HOST:PORT`.
    fn servers(&self) -> Vec<String>;

    fn process_ids(&self) -> Vec<u32>;

    /// Fails with `what`, followed by the end of each node's log.
    fn error_with_logs(&self, what: &str) -> Outcome<()>;

    /// Pairs the nodes with a `client`. They keep running for as long as the subject exists.
    fn subject(
        self: &Rc<Self>,
        name: &'static str,
        client: impl Fn(&[String], &Plan) -> Outcome<Latencies> + 'static,
    ) -> Subject<'static>
    where
        Self: Sized,
    {
        let cluster = Rc::clone(self);
        let mut subject = Subject::new(name, move |plan| client(&cluster.servers(), plan));
        subject.cpu_meter.node_pids = self.process_ids();
        subject
    }
}

/// The nodes of a system, and a subject for each of its clients.
pub(crate) type StartedSystem = (Rc<dyn Cluster>, Vec<Subject<'static>>);
