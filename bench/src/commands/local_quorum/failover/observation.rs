//! Puts a load and then a defect on one quorum, and records what its clients see.
//!
//! The defect stays with the voter that led when it began, and lasts until the end. So a quorum
//! heals only if it avoids the defect by itself.

use super::defect::{Defect, FLOOD, THROTTLE_RUNNING, THROTTLE_STOPPED};
use super::figures::{Observation, Sample};
use crate::clients::failover_writers::{self, Target, Write};
use crate::measure::Outcome;
use crate::measure::tasks::concurrently;
use crate::systems::routed::links::{BULK_CLIENTS, CLIENTS, Host, Links};
use crate::systems::routed::quorum::RoutedQuorum;
use rustix::process::Signal;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The time that is not measured. The writers find the leader in it, and the disk finishes the work
/// that the start of other quorums has caused.
const WARM_UP: Duration = Duration::from_secs(3);

/// The lengths of the measured periods.
#[derive(Clone, Copy)]
pub(super) struct Periods {
    pub(super) healthy_s: u16,
    pub(super) defect_s: u16,
}

impl Periods {
    /// Returns the time from the start of the load to the start of the defect.
    pub(super) fn lead_time(self) -> Duration {
        WARM_UP + Duration::from_secs(self.healthy_s.into())
    }
}

pub(super) fn observe(
    quorum: &RoutedQuorum,
    defect: Defect,
    periods: Periods,
) -> Outcome<Observation> {
    let first = quorum.leadership()?;
    let target = Target {
        protocol: quorum.protocol()?,
        servers: quorum.servers(),
        first_servers: defect.first_servers(first.leader),
    };
    let onset = Instant::now() + periods.lead_time();
    let end = onset + Duration::from_secs(periods.defect_s.into());
    let write = || failover_writers::run(&target, defect.workload(), end);
    let (writes, (victim, flood_bytes)) = concurrently(
        |_| quorum.network.host(CLIENTS).run(write),
        |_| {
            sleep_until(onset);
            let victim = quorum.leadership()?.leader;
            Ok((victim, inflict(quorum, defect, victim, &target, end)?))
        },
    )?;
    if !writes.iter().any(|write| write.acked_at < onset) {
        let name = quorum.system.name();
        return Err(format!("{name} committed nothing even before the defect").into());
    }
    *quorum.network.links() = Links::default();
    let last = quorum.leadership()?;
    Ok(Observation {
        defect,
        system: quorum.system,
        seconds: -i32::from(periods.healthy_s)..periods.defect_s.into(),
        samples: writes.iter().map(|write| sample(write, onset)).collect(),
        elections: last.epoch.saturating_sub(first.epoch),
        has_other_leader: last.leader != victim,
        flood_bytes,
    })
}

/// Keeps up the defect until `end`. Returns the bytes that a flood has committed.
fn inflict(
    quorum: &RoutedQuorum,
    defect: Defect,
    leader: Host,
    target: &Target,
    end: Instant,
) -> Outcome<Option<usize>> {
    defect.degrade(&mut quorum.network.links(), leader);
    match defect {
        Defect::Flood => {
            let flood = || failover_writers::run(target, FLOOD, end);
            let writes = quorum.network.host(BULK_CLIENTS).run(flood)?;
            return Ok(Some(writes.len() * FLOOD.value_bytes));
        }
        // Signals have the effect of a CPU quota, and need no particular version of cgroups.
        Defect::Throttle => {
            while Instant::now() < end {
                quorum.signal(leader, Signal::STOP)?;
                sleep(THROTTLE_STOPPED);
                quorum.signal(leader, Signal::CONT)?;
                sleep(THROTTLE_RUNNING);
            }
        }
        _ => sleep_until(end),
    }
    Ok(None)
}

fn sample(write: &Write, onset: Instant) -> Sample {
    let acked_s = match write.acked_at.checked_duration_since(onset) {
        Some(after) => after.as_secs_f64(),
        None => -(onset - write.acked_at).as_secs_f64(),
    };
    Sample {
        acked_s,
        latency_ms: (write.acked_at - write.started_at).as_secs_f64() * 1e3,
    }
}

pub(super) fn sleep_until(time: Instant) {
    sleep(time.saturating_duration_since(Instant::now()));
}
