//! The quorum that the `commit` command measures, and the ways to reach it.

use super::Arguments;
use crate::clients::key_calls::client_builder;
use crate::clients::leader::{self, Leader};
use crate::clients::library::{self, Call};
use crate::clients::{TOPIC, load};
use crate::measure::tasks::block_on;
use crate::measure::{Latencies, Outcome, Plan};
use quorate_client::ClientBuilder;
use quorate_security::ClientSecurity;

pub(super) struct Target {
    servers: Vec<String>,
    topic: String,
    security: ClientSecurity,
    /// The call of `quorate-client` that makes the load, or `None` for plain Produce requests.
    pub(super) library_call: Option<Call>,
    /// Whether the command has started this quorum, and may therefore change its settings.
    is_scratch: bool,
}

impl Target {
    /// Describes a quorum that the command has started.
    pub(super) fn scratch_quorum(arguments: &Arguments, servers: Vec<String>) -> Self {
        Self {
            servers,
            topic: arguments.topic.as_deref().unwrap_or(TOPIC).to_owned(),
            security: ClientSecurity::default(),
            library_call: arguments.library,
            is_scratch: true,
        }
    }

    /// Describes the quorum of `--bootstrap-server`. Without `--topic`, it asks for the log's name.
    pub(super) fn existing_quorum(arguments: &Arguments) -> Outcome<Self> {
        let mut target = Self::scratch_quorum(arguments, arguments.bootstrap_server.clone());
        target.is_scratch = false;
        if let Some(path) = &arguments.command_config {
            target.security = ClientSecurity::from_file(path)?;
        }
        if arguments.topic.is_none() {
            target.topic.clear();
            let client = target.client_builder();
            target.topic = block_on(async { Ok(client.connect().await?.topic().to_owned()) })?;
        }
        Ok(target)
    }

    pub(super) fn client_builder(&self) -> ClientBuilder {
        client_builder(&self.servers, &self.topic).security(self.security.clone())
    }

    pub(super) fn find_leader(&self) -> Outcome<Leader> {
        leader::find_with_security(&self.servers, &self.topic, &self.security)
    }

    pub(super) fn run(&self, plan: &Plan) -> Outcome<Latencies> {
        match self.library_call {
            Some(call) => library::run(self.client_builder(), call, self.is_scratch, plan),
            None => load::run_through_elections(&|| self.find_leader(), plan),
        }
    }
}
