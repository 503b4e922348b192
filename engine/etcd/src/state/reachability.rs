//! The leader's cache of whether it can connect to each member's peer URL. It is not replicated.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// The values of `Reachability::verdict`. A leader of an older release responds with 0.
pub mod verdict {
    pub const PENDING: u32 = 1;
    pub const REACHED: u32 = 2;
    pub const UNREACHED: u32 = 3;
}

/// How long a result is reused, which limits the rate of connections to a member.
const LIFETIME: Duration = Duration::from_secs(1);

/// A member ID, and a random number that differs for each start of that member. The number keeps a
/// restarted member from getting a result that is about its previous process.
pub type Process = (u64, i64);

enum Probe {
    Requested,
    Running,
    Done { at: Instant, is_reached: bool },
}

#[derive(Default)]
pub struct PeerProbes {
    probes: BTreeMap<Process, Probe>,
    /// Notified when [`Self::start_requested`] has work.
    pub requested: Arc<Notify>,
}

impl PeerProbes {
    /// Returns a recent verdict about `process`, or requests a probe.
    pub fn verdict(&mut self, process: Process) -> u32 {
        self.probes
            .retain(|_, probe| !matches!(probe, Probe::Done { at, .. } if at.elapsed() > LIFETIME));
        match *self.probes.entry(process).or_insert(Probe::Requested) {
            Probe::Done { is_reached, .. } if is_reached => verdict::REACHED,
            Probe::Done { .. } => verdict::UNREACHED,
            Probe::Running => verdict::PENDING,
            Probe::Requested => {
                self.requested.notify_one();
                verdict::PENDING
            }
        }
    }

    /// Returns the processes to probe. The caller must call [`Self::finish`] for each of them.
    pub fn start_requested(&mut self) -> Vec<Process> {
        let mut started = Vec::new();
        for (process, probe) in &mut self.probes {
            if matches!(probe, Probe::Requested) {
                *probe = Probe::Running;
                started.push(*process);
            }
        }
        started
    }

    pub fn finish(&mut self, process: Process, is_reached: bool) {
        let at = Instant::now();
        self.probes.insert(process, Probe::Done { at, is_reached });
    }
}
