//! Carries the probes with which voters measure each other, and the reports that answer them.
//!
//! A probe has a connection of its own, so it meets the faults of a link but no queue of other
//! messages. A lost probe or report is noticed by the prober's timeout.

use crate::faults::addresses::ConnectOutcome;
use crate::world::network::DeliveryOutcome;
use crate::world::node::{Input, RunningNode};
use crate::world::speed_message::{Prober, SpeedMessage};
use crate::world::{Event, World};
use quorate_raft::{HostLoad, OutgoingProbe, SpeedReport};

impl World {
    /// Lets a node take the measurements that are due, and sends its probes.
    pub(crate) fn measure_speed_if_due(&mut self, node: usize, running: &mut RunningNode) {
        let now = self.nodes[node].clocks(self.now);
        let replica = &mut running.member.replica;
        if replica.raft().is_speed_measurement_due(now.instant) {
            for outgoing in replica.measure_speed(now, HostLoad::default()) {
                self.send_speed_probe(node, &outgoing);
            }
        }
    }

    pub(crate) fn handle_speed_message(
        &mut self,
        node: usize,
        running: &mut RunningNode,
        message: SpeedMessage,
    ) {
        let now = self.nodes[node].clocks(self.now);
        let replica = &mut running.member.replica;
        match message {
            SpeedMessage::Probe(prober, probe) => {
                let report = replica.on_speed_probe(now, &probe);
                let delivery = self.network.transmit_response(self.now, node, prober.node);
                self.deliver_probe_outcome(prober, delivery, report);
            }
            SpeedMessage::Outcome(number, report) => replica.on_speed_report(now, number, report),
        }
    }

    fn send_speed_probe(&mut self, node: usize, outgoing: &OutgoingProbe) {
        let prober = Prober {
            node,
            incarnation: self.nodes[node].incarnation,
            probe_number: outgoing.number,
        };
        let target = self.node_index_by_endpoint(&outgoing.to.endpoint);
        let reach = self.connect_outcome(target, &outgoing.to.endpoint);
        match (reach, self.network.transmit_request(self.now, node, target)) {
            (ConnectOutcome::Node, DeliveryOutcome::Arrives(at)) => {
                let message = SpeedMessage::Probe(prober, outgoing.probe);
                let event = Event::Arrives {
                    node: target,
                    incarnation: None,
                    input: Input::Speed(Box::new(message)),
                };
                self.event_queue.push(at, event);
            }
            (_, failure) => self.deliver_probe_outcome(prober, failure, None),
        }
    }

    fn deliver_probe_outcome(
        &mut self,
        prober: Prober,
        delivery: DeliveryOutcome,
        report: Option<SpeedReport>,
    ) {
        let (at, report) = match delivery {
            DeliveryOutcome::Arrives(at) => (at, report),
            DeliveryOutcome::Breaks(at) => (at, None),
            DeliveryOutcome::Vanishes => return,
        };
        let message = SpeedMessage::Outcome(prober.probe_number, report);
        let event = Event::Arrives {
            node: prober.node,
            incarnation: Some(prober.incarnation),
            input: Input::Speed(Box::new(message)),
        };
        self.event_queue.push(at, event);
    }
}
