//! Passes the measurement of the voters' speed through to the Raft core.
//!
//! Each of these inputs can move the time of the next measurement, which only a full iteration
//! schedules.

use super::Replica;
use crate::now::Now;
use quorate_raft::{HostLoad, Instant, OutgoingProbe, SpeedProbe, SpeedReport};

impl Replica {
    /// See [`Raft::start_measuring_speed`](quorate_raft::Raft::start_measuring_speed).
    pub fn start_measuring_speed(&mut self, now: Now, prefers_fastest: bool) {
        self.raft
            .start_measuring_speed(now.instant, prefers_fastest);
    }

    /// See [`Raft::measure_speed`](quorate_raft::Raft::measure_speed).
    pub fn measure_speed(&mut self, now: Now, load: HostLoad) -> Vec<OutgoingProbe> {
        self.request_full_iteration();
        let out = &mut self.raft_outputs;
        let probes = self.raft.measure_speed(now.instant, load, out);
        self.process_raft_outputs(now);
        probes
    }

    /// See [`Raft::on_speed_probe`](quorate_raft::Raft::on_speed_probe).
    pub fn on_speed_probe(&mut self, now: Now, probe: &SpeedProbe) -> Option<SpeedReport> {
        let due = self.raft.speed_measurement_deadline();
        let report = self.raft.on_speed_probe(now.instant, probe);
        self.reschedule_measurement_if_moved(due);
        report
    }

    /// See [`Raft::on_speed_report`](quorate_raft::Raft::on_speed_report).
    pub fn on_speed_report(&mut self, now: Now, number: u64, report: Option<SpeedReport>) {
        let due = self.raft.speed_measurement_deadline();
        self.raft.on_speed_report(now.instant, number, report);
        self.reschedule_measurement_if_moved(due);
    }

    fn reschedule_measurement_if_moved(&mut self, scheduled_at: Option<Instant>) {
        if self.raft.speed_measurement_deadline() != scheduled_at {
            self.request_full_iteration();
        }
    }
}
