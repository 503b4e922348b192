//! The leader's cache of whether it can connect to each member's peer URL. It is not replicated.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// The values of `Reachability::verdict`.
pub mod verdict {
    pub const PENDING: u32 = 1;
    pub const REACHABLE: u32 = 2;
    pub const UNREACHABLE: u32 = 3;
}

/// How long a result is reused, which limits the rate of connections to a member.
const PROBE_RESULT_TTL: Duration = Duration::from_secs(1);

/// A member ID, and a random number that differs for each start of that member. The number keeps a
/// restarted member from getting a result that is about its previous process.
pub type MemberIncarnation = (u64, i64);

enum ProbeState {
    Requested,
    Running,
    Done { at: Instant, is_reached: bool },
}

#[derive(Default)]
pub struct PeerProbes {
    probes: BTreeMap<MemberIncarnation, ProbeState>,
    /// Notified when [`Self::start_requested_probes`] has work.
    pub request_signal: Arc<Notify>,
}

impl PeerProbes {
    /// Returns a recent verdict about `process`, or requests a probe.
    pub fn get_or_request_result(&mut self, process: MemberIncarnation) -> u32 {
        self.probes.retain(|_, probe| {
            !matches!(probe, ProbeState::Done { at, .. }
                if at.elapsed() > PROBE_RESULT_TTL)
        });
        match *self.probes.entry(process).or_insert(ProbeState::Requested) {
            ProbeState::Done { is_reached, .. } if is_reached => verdict::REACHABLE,
            ProbeState::Done { .. } => verdict::UNREACHABLE,
            ProbeState::Running => verdict::PENDING,
            ProbeState::Requested => {
                self.request_signal.notify_one();
                verdict::PENDING
            }
        }
    }

    /// Returns the processes to probe. The caller must call [`Self::record_result`] for each of
    /// them.
    pub fn start_requested_probes(&mut self) -> Vec<MemberIncarnation> {
        let mut started = Vec::new();
        for (process, probe) in &mut self.probes {
            if matches!(probe, ProbeState::Requested) {
                *probe = ProbeState::Running;
                started.push(*process);
            }
        }
        started
    }

    pub fn record_result(&mut self, process: MemberIncarnation, is_reached: bool) {
        let at = Instant::now();
        self.probes
            .insert(process, ProbeState::Done { at, is_reached });
    }
}
