//! The state machine of a node in a bootstrap scenario, behind the real agent of `quorate-state`.
//!
//! The state is the list of all writes, so one linearizable read shows everything that a node
//! claims. Applying takes no simulated time.

use crate::world::node::{Node, RunningNode};
use crate::world::setup::client_request_origin;
use quorate_replica::Now;
use quorate_replica::client_service::Lane;
use quorate_state::driver::{Agent, Applier, Limits, StateMachineSpec};
use quorate_state::{Committed, Save, Snapshot, StateMachine};
use quorate_wire::ApiRequest;
use std::io::{self, Read};

/// The numbers of all applied writes, in their order.
#[derive(Default)]
pub(super) struct WriteList(pub(super) Vec<u32>);

impl WriteList {
    fn extend_from_bytes(&mut self, bytes: &[u8]) {
        let (numbers, _) = bytes.as_chunks();
        self.0
            .extend(numbers.iter().copied().map(u32::from_be_bytes));
    }
}

impl StateMachine for WriteList {
    const NAME: &'static str = "writes";
    type Output = ();

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<()> {
        self.extend_from_bytes(batch.value);
        Ok(())
    }

    fn snapshot(&self) -> Option<Save> {
        let bytes = Vec::from_iter(self.0.iter().flat_map(|number| number.to_be_bytes()));
        Some(Box::new(move |out| out.write_all(&bytes)))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        let mut bytes = Vec::new();
        snapshot.read_to_end(&mut bytes)?;
        self.0.clear();
        self.extend_from_bytes(&bytes);
        Ok(())
    }
}

/// The return address of a call that an agent has forwarded to its leader.
#[derive(Clone, Copy)]
pub(super) struct ForwardedCall {
    pub(super) host: usize,
    pub(super) incarnation: u64,
    pub(super) id: u64,
}

/// The agent and the state of a running node.
pub(super) struct Application {
    pub(super) agent: Agent,
    pub(super) applier: Applier<WriteList>,
    /// The calls that other nodes have forwarded. The index serves as the connection number.
    pub(super) received_calls: Vec<ForwardedCall>,
}

impl Application {
    /// Creates the application of a node that has just started.
    pub(super) fn attach(node: &mut Node, seed: u64) -> Self {
        let running = node.running_state.as_mut().expect("it has started");
        let spec = StateMachineSpec::for_state_machine::<WriteList>().expect("a valid name");
        let limits = Limits {
            frame_bytes_max: 1 << 20,
            unflushed_bytes_max: 1 << 20,
        };
        let applier = Applier::new(WriteList::default());
        let progress = applier.shared_progress();
        Self {
            agent: Agent::new(&mut running.member.replica, spec, limits, progress, seed),
            applier,
            received_calls: Vec::new(),
        }
    }

    pub(super) fn applied_writes(&self) -> &[u32] {
        &self.applier.state_machine().0
    }

    pub(super) fn on_forwarded_call(
        &mut self,
        running: &mut RunningNode,
        now: Now,
        call: ForwardedCall,
        request: ApiRequest,
    ) {
        let origin = client_request_origin(self.received_calls.len() as u64, request.api(), 0, now);
        self.received_calls.push(call);
        let replica = &mut running.member.replica;
        (self.agent).on_request(now, replica, (Lane::Controllers, origin), request, true);
    }
}
