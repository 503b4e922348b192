//! Tests that Kafka's consumers read from the replica in their rack (KIP-392), leave it when it
//! lags, dies or is unreachable, and return to it afterwards.
//!
//! Clients reach the nodes through relays, which record the node that sends each rack its records.

use crate::common::{TOPIC, TestResult, fault_voters, read_all, wait_for};
use crate::interop::check::assert_read;
use crate::interop::program::Program;
use crate::interop::{CONFLUENT, Client, FRANZ_GO, JAVA, KAFKAJS};
use crate::quorum::transfer::ensure_leader;
use quorate_raft::NodeId;
use quorate_testbed::{Network, Voters, Witness};
use quorate_wire::{ApiRequest, ApiResponse, DecodeError};
use std::collections::BTreeMap;
use std::fs;
use std::sync::{Arc, Mutex};

/// The follower and the observer that each have a consumer in their rack.
const REPLICAS: [NodeId; 2] = [2, 4];

fn rack_of(id: NodeId) -> String {
    format!("rack-{id}")
}

/// The node that last sent records to each rack.
#[derive(Default)]
struct Sources(Mutex<BTreeMap<String, NodeId>>);

impl Witness for Sources {
    fn on_request(&self, _: NodeId, _: NodeId, _: &ApiRequest) {}

    fn on_answer(&self, node: NodeId, _: NodeId, request: &ApiRequest, response: &ApiResponse) {
        if let ApiRequest::Fetch(fetch) = request
            && response.record_bytes() > 0
        {
            let mut sources = self.0.lock().expect("no panic");
            sources.insert(fetch.rack_id.clone(), node);
        }
    }

    // Clients try versions of ApiVersions that the nodes may not have.
    fn on_nonsense(&self, _: NodeId, _: NodeId, _: DecodeError) {}
}

/// Three voters and an observer in four racks, with the consumers of [`REPLICAS`].
struct Zones {
    nodes: Voters,
    client_network: Network,
    sources: Arc<Sources>,
    consumers: [Program; 2],
    appended: usize,
}

impl Zones {
    fn start(client: &Client) -> TestResult<Self> {
        let tools = client.toolchain.prepare();
        let nodes = fault_voters(3).observers(1).network(Network::default());
        let mut nodes = nodes.configure()?;
        let sources = Arc::<Sources>::default();
        let client_network = Network::overheard_by(sources.clone());
        let mut bootstrap = Vec::new();
        for id in 1..=4 {
            let port = nodes.free_port(id.try_into()?);
            client_network.relay(port, id, nodes.port(id))?;
            let address = format!("127.0.0.1:{port}");
            let config = fs::read_to_string(nodes.config(id))?;
            let advertised = config.lines().find(|line| line.starts_with("advertised."));
            let advertised = advertised.expect("the address of the relay for peers");
            nodes.set(id, &advertised.replace(&nodes.address(id), &address))?;
            nodes.set(id, &format!("broker.rack={}", rack_of(id)))?;
            bootstrap.push(address);
        }
        nodes.start_all()?;
        ensure_leader(&nodes, 1);
        let consumers = REPLICAS.map(|id| {
            let mut command = tools.command(client.program);
            // A relay decodes only connections with the client id of a node.
            command.env("QUORATE_CLIENT_ID", "raft-client-9");
            command.env("QUORATE_CLIENT_RACK", rack_of(id));
            Program::start(command, &["consume", &bootstrap.join(","), TOPIC])
        });
        Ok(Self {
            nodes,
            client_network,
            sources,
            consumers,
            appended: 0,
        })
    }

    /// Appends a record, waits until both consumers have it, and returns the nodes that sent it.
    fn append_and_read(&mut self) -> [NodeId; 2] {
        self.appended += 1;
        let value = format!("value-{}", self.appended);
        self.nodes.append(&format!("{value}\n")).expect("a commit");
        for consumer in &mut self.consumers {
            let is_last = |lines: &[String]| lines.last().is_some_and(|one| one.ends_with(&value));
            consumer.wait_until(&format!("the consumer reads {value}"), is_last);
        }
        let sources = self.sources.0.lock().expect("no panic");
        REPLICAS.map(|id| sources[&rack_of(id)])
    }

    fn wait_for_reads_in_own_racks(&mut self) {
        wait_for("both consumers read in their racks", || {
            (self.append_and_read() == REPLICAS).then_some(())
        });
    }

    fn kill(&mut self, id: NodeId) -> TestResult {
        self.nodes.kill(id)?;
        self.client_network.close(id);
        Ok(())
    }

    /// Makes the replicas fall behind for a while, although their clients still reach them.
    fn read_through_lag(&mut self) {
        for id in REPLICAS {
            self.nodes.network().cut_off(id, self.nodes.others(id));
        }
        self.append_and_read();
        self.nodes.network().heal();
        self.wait_for_reads_in_own_racks();
    }

    fn assert_each_record_read_once(self) {
        let records = read_all(&self.nodes.bootstrap());
        for consumer in self.consumers {
            assert_read(&consumer.stop().0, &records);
        }
    }
}

fn read_in_own_rack_through_faults(client: &Client) -> TestResult {
    let mut zones = Zones::start(client)?;
    zones.wait_for_reads_in_own_racks();
    zones.read_through_lag();

    // The leader keeps choosing these replicas, because only their clients cannot reach them.
    for id in REPLICAS {
        zones.client_network.close(id);
        zones.client_network.break_connections(id);
    }
    zones.append_and_read();
    for id in REPLICAS {
        zones.client_network.open(id);
    }
    zones.wait_for_reads_in_own_racks();

    for id in REPLICAS {
        zones.kill(id)?;
    }
    zones.append_and_read();
    for id in REPLICAS {
        zones.client_network.open(id);
        zones.nodes.restart(id)?;
    }
    zones.wait_for_reads_in_own_racks();

    ensure_leader(&zones.nodes, 1);
    zones.kill(1)?;
    zones.wait_for_reads_in_own_racks();
    zones.assert_each_record_read_once();
    Ok(())
}

/// kafkajs would stay at a replica that refuses it, and rejoin its group after each refusal.
#[test]
fn kafkajs_with_a_rack_keeps_reading_while_its_follower_is_cut_off() -> TestResult {
    let nodes = fault_voters(3).network(Network::default());
    let nodes = nodes.setting_of(2, "broker.rack=near").start()?;
    ensure_leader(&nodes, 1);
    let mut command = KAFKAJS.toolchain.prepare().command(KAFKAJS.program);
    command.env("QUORATE_CLIENT_RACK", "near");
    let mut consumer = Program::start(command, &["subscribe", &nodes.bootstrap(), TOPIC]);
    for value in ["first", "second", "third"] {
        if value == "third" {
            nodes.network().cut_off(2, nodes.others(2));
        }
        nodes.append(&format!("{value}\n"))?;
        let is_last = |lines: &[String]| lines.last().is_some_and(|one| one.ends_with(value));
        consumer.wait_until(&format!("the consumer reads {value}"), is_last);
    }
    Ok(())
}

#[test]
fn java_reads_in_its_rack_through_lag_a_kill_and_an_election() -> TestResult {
    read_in_own_rack_through_faults(&JAVA)
}

#[test]
fn librdkafka_reads_in_its_rack_through_lag_a_kill_and_an_election() -> TestResult {
    read_in_own_rack_through_faults(&CONFLUENT)
}

#[test]
fn franz_go_reads_in_its_rack_through_lag_a_kill_and_an_election() -> TestResult {
    read_in_own_rack_through_faults(&FRANZ_GO)
}
