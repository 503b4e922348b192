//! Drives the core's measurement of the voters' speed: its timer, its probes and their responses.

use super::RaftLoop;
use crate::machine::cpu_usage::SharedCpuUsage;
use quorate_net::connection_set::{ConnectionSet, Origin};
use quorate_net::raft_wire;
use quorate_raft::{CpuUsage, HostLoad};
use quorate_replica::Now;
use quorate_wire::ApiResponse;
use quorate_wire::speed_probe::SpeedProbeRequest;
use std::ops::Range;

/// The forwarding ids that stand for probes. The client service counts up from 1, and the agent of
/// a state machine from the end of this range.
pub(super) const SPEED_PROBE_IDS: Range<u64> = 1 << 61..1 << 62;

/// The parts of the node's load that the raft loop cannot read from its own connections.
#[derive(Default)]
pub(super) struct ExternalLoad {
    shared_cpu_usage: SharedCpuUsage,
    cpu_usage: CpuUsage,
    /// The bytes of the requests that have come through client loops.
    pub(super) lane_received_bytes: u64,
    /// The bytes of the records that have left through client loops.
    pub(super) lane_sent_bytes: u64,
}

impl RaftLoop {
    /// Starts to measure the voters. If `prefers_fastest` is set, the fastest one gets to lead.
    pub(crate) fn with_speed_measurement(
        mut self,
        cpu_usage: SharedCpuUsage,
        prefers_fastest: bool,
    ) -> Self {
        self.external_load.shared_cpu_usage = cpu_usage;
        let replica = &mut self.quorum_member.replica;
        replica.start_measuring_speed(self.clock.read(), prefers_fastest);
        self
    }

    #[inline(never)]
    pub(super) fn measure_speed(&mut self, now: Now) {
        let load = self.host_load();
        self.peers.close_silent_speed_probe_links(now.instant);
        for probe in self.quorum_member.replica.measure_speed(now, load) {
            let id = SPEED_PROBE_IDS.start + probe.number;
            self.peers
                .send_speed_probe(&mut self.ring, now.instant, id, probe);
        }
        let raft = self.quorum_member.replica.raft();
        self.telemetry.on_slow_parts(now.instant, raft.slow_parts());
    }

    fn host_load(&mut self) -> HostLoad {
        let external = &mut self.external_load;
        external.cpu_usage = (external.shared_cpu_usage.try_get()).unwrap_or(external.cpu_usage);
        let (peer_received, peer_sent) = self.controller_connections.received_and_sent_bytes();
        let clients = self.client_connections.as_ref();
        let (client_received, client_sent) =
            clients.map_or((0, 0), ConnectionSet::received_and_sent_bytes);
        HostLoad {
            cpu: external.cpu_usage,
            received_bytes: peer_received + client_received + external.lane_received_bytes,
            sent_bytes: peer_sent + client_sent + external.lane_sent_bytes,
        }
    }

    /// Responds to a probe if this node has measurements to report, and returns whether it did.
    #[inline(never)]
    pub(super) fn serve_speed_probe(
        &mut self,
        now: Now,
        origin: Origin,
        request: &SpeedProbeRequest,
    ) -> bool {
        let probe = raft_wire::speed_probe_from_wire(request);
        let Some(report) = self.quorum_member.replica.on_speed_probe(now, &probe) else {
            return false;
        };
        let response = raft_wire::speed_report_to_wire(&report, &probe);
        self.controller_connections.respond(origin, &response);
        true
    }

    pub(super) fn on_speed_probe_outcome(
        &mut self,
        now: Now,
        id: u64,
        response: Option<&ApiResponse>,
    ) {
        let report = response.and_then(raft_wire::speed_report_from_wire);
        let replica = &mut self.quorum_member.replica;
        replica.on_speed_report(now, id - SPEED_PROBE_IDS.start, report);
    }
}
