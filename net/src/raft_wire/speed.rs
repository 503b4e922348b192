//! Converts the core's speed probes and reports to and from their wire format.

use quorate_raft::{
    BURST_BYTES_MAX, BurstTest, CpuUsage, Epoch, NodeSpeed, Part, ProbationDoublings, RoundTrip,
    SpeedProbe, SpeedReport,
};
use quorate_wire::speed_probe::{
    ReportedRoundTrip, SpeedProbeBody, SpeedProbeRequest, SpeedProbeResponse, SpeedReportBody,
};
use quorate_wire::{ApiRequest, ApiResponse};

/// The codes of the parts on the wire.
const PART_CODES: [(Part, i8); 3] = [(Part::Cpu, 1), (Part::Disk, 2), (Part::Link, 3)];

/// The most round trips that are taken from one report, far more than a quorum has voters.
const ROUND_TRIPS_MAX: usize = 64;

fn to_wire(number: impl Into<u64>) -> i32 {
    i32::try_from(number.into()).unwrap_or(i32::MAX)
}

fn from_wire<T: From<u32>>(number: i32) -> T {
    number.max(0).cast_unsigned().into()
}

/// Encodes a probe.
#[must_use]
pub fn speed_probe_to_wire(probe: &SpeedProbe) -> ApiRequest {
    let body = SpeedProbeBody {
        is_urgent: probe.is_urgent,
        padding_bytes: to_wire(probe.padding_bytes),
        operator_transfer_epoch: probe.operator_transfer_epoch.unwrap_or(Epoch(-1)),
    };
    let sender = probe.sender;
    ApiRequest::SpeedProbe(SpeedProbeRequest { sender, body })
}

/// Decodes a probe, and limits the padding that it asks for.
#[must_use]
pub fn speed_probe_from_wire(request: &SpeedProbeRequest) -> SpeedProbe {
    let body = &request.body;
    SpeedProbe {
        sender: request.sender,
        is_urgent: body.is_urgent,
        padding_bytes: BURST_BYTES_MAX.min(from_wire(body.padding_bytes)),
        operator_transfer_epoch: Some(body.operator_transfer_epoch).filter(|one| *one > Epoch(0)),
    }
}

/// Encodes the response to `probe`.
#[must_use]
pub fn speed_report_to_wire(report: &SpeedReport, probe: &SpeedProbe) -> ApiResponse {
    let round_trips = report.round_trips.iter();
    let round_trips = round_trips.map(|(node_id, round_trip)| ReportedRoundTrip {
        node_id: *node_id,
        mean_us: to_wire(round_trip.mean_us),
        shortest_us: to_wire(round_trip.shortest_us),
    });
    let mut codes = PART_CODES.into_iter();
    let failed_part = codes.find(|(part, _)| Some(*part) == report.failed_part);
    let (speed, test) = (report.speed, report.wanted_burst);
    let (finished_burst, finished_burst_us) = report.finished_burst.unwrap_or_default();
    let body = SpeedReportBody {
        node_id: report.node,
        history: report.history_id.cast_signed(),
        start: report.process_start_id.cast_signed(),
        stall_us: to_wire(speed.stall_us),
        flush_us: to_wire(speed.flush_us),
        disk_busy_per_mille: to_wire(speed.disk_busy_per_mille),
        loop_busy_per_mille: to_wire(speed.cpu.loop_busy_per_mille),
        used_millicpus: to_wire(speed.cpu.used_millicpus),
        quota_millicpus: speed.cpu.quota_millicpus.map_or(0, to_wire),
        round_trips: round_trips.collect(),
        failed_part: failed_part.map_or(0, |(_, code)| code),
        is_demoted: report.is_demoted,
        wanted_burst: test.map_or(0, |test| test.number.cast_signed()),
        burst_candidate: test.map_or(0, |test| test.candidate),
        burst_bytes: test.map_or(0, |test| to_wire(test.bytes)),
        finished_burst: finished_burst.cast_signed(),
        finished_burst_us: to_wire(finished_burst_us),
        probation_doublings: report.probation_doublings.count.into(),
        probation_epoch: report.probation_doublings.epoch.0,
    };
    ApiResponse::SpeedProbe(SpeedProbeResponse {
        report: Some(body),
        padding_bytes: probe.padding_bytes as usize,
        ..SpeedProbeResponse::default()
    })
}

/// Returns the report in the response to a probe, or `None` if the peer has sent none.
#[must_use]
pub fn speed_report_from_wire(response: &ApiResponse) -> Option<SpeedReport> {
    let ApiResponse::SpeedProbe(response) = response else {
        return None;
    };
    let body = response.report.as_ref()?;
    let round_trips = body.round_trips.iter().take(ROUND_TRIPS_MAX).map(|one| {
        let round_trip = RoundTrip {
            mean_us: from_wire(one.mean_us),
            shortest_us: from_wire(one.shortest_us),
        };
        (one.node_id, round_trip)
    });
    let mut codes = PART_CODES.into_iter();
    let failed_part = codes.find(|(_, code)| *code == body.failed_part);
    Some(SpeedReport {
        node: body.node_id,
        history_id: body.history.cast_unsigned(),
        process_start_id: body.start.cast_unsigned(),
        speed: NodeSpeed {
            stall_us: from_wire(body.stall_us),
            flush_us: from_wire(body.flush_us),
            disk_busy_per_mille: from_wire(body.disk_busy_per_mille),
            cpu: CpuUsage {
                loop_busy_per_mille: from_wire(body.loop_busy_per_mille),
                used_millicpus: from_wire(body.used_millicpus),
                quota_millicpus: Some(from_wire(body.quota_millicpus)).filter(|quota| *quota > 0),
            },
        },
        round_trips: round_trips.collect(),
        wanted_burst: (body.wanted_burst != 0).then(|| BurstTest {
            number: body.wanted_burst.cast_unsigned(),
            candidate: body.burst_candidate,
            bytes: from_wire(body.burst_bytes),
        }),
        finished_burst: (body.finished_burst != 0).then(|| {
            let took_us = from_wire(body.finished_burst_us);
            (body.finished_burst.cast_unsigned(), took_us)
        }),
        failed_part: failed_part.map(|(part, _)| part),
        is_demoted: body.is_demoted,
        probation_doublings: ProbationDoublings {
            epoch: Epoch(body.probation_epoch),
            count: u8::try_from(body.probation_doublings).unwrap_or(0),
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_wire::{ApiKey, Reader, TunneledApi, Writer};

    const PROBE: SpeedProbe = SpeedProbe {
        sender: 3,
        is_urgent: true,
        padding_bytes: 5_000,
        operator_transfer_epoch: Some(Epoch(7)),
    };

    #[test]
    fn probe_and_padded_report_survive_the_wire() {
        let mut out = Writer::new();
        speed_probe_to_wire(&PROBE).encode(0, &mut out).unwrap();
        let bytes = out.into_bytes().into();
        let decoded = ApiRequest::decode(ApiKey::AskState, 0, &mut Reader::new(&bytes));
        let Ok(ApiRequest::SpeedProbe(request)) = decoded else {
            panic!("{decoded:?}");
        };
        assert_eq!(speed_probe_from_wire(&request), PROBE);
        let round_trip = RoundTrip {
            mean_us: 4,
            shortest_us: 5,
        };
        let full = SpeedReport {
            node: 1,
            history_id: u64::MAX,
            process_start_id: 3,
            speed: NodeSpeed {
                stall_us: 6,
                flush_us: 7,
                disk_busy_per_mille: 8,
                cpu: CpuUsage {
                    loop_busy_per_mille: 9,
                    used_millicpus: 10,
                    quota_millicpus: Some(11),
                },
            },
            round_trips: vec![(2, round_trip)],
            wanted_burst: Some(BurstTest {
                number: 12,
                candidate: 0,
                bytes: 13,
            }),
            finished_burst: Some((14, 15)),
            failed_part: Some(Part::Link),
            is_demoted: true,
            probation_doublings: ProbationDoublings {
                epoch: Epoch(16),
                count: 17,
            },
        };
        for report in [full, SpeedReport::default()] {
            let mut out = Writer::new();
            let response = speed_report_to_wire(&report, &PROBE);
            response.encode(0, &mut out).unwrap();
            assert!(out.len() > 5_000);
            let bytes = out.into_bytes().into();
            let decoded = TunneledApi::SpeedProbe.decode_response(0, &mut Reader::new(&bytes));
            assert_eq!(speed_report_from_wire(&decoded.unwrap()), Some(report));
        }
    }
}
