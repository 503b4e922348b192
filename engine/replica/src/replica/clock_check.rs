//! Keeps a wrong wall clock from deleting records too early.
//!
//! Voters report their wall clock in each Fetch. The leader expires records by timestamp only if a
//! majority agrees with its own clock, and then uses a time that both it and a majority have
//! reached. If the clocks disagree, retention by age pauses and a warning is logged.

use crate::now::Now;
use quorate_raft::{Instant, Raft};

/// Maximum difference at which two wall clocks are considered to agree.
const SKEW_TOLERANCE_MS: u64 = 5_000;

/// Age after which a voter's clock report is ignored.
const REPORT_AGE_MAX_MS: u64 = 6_000;

/// Delay before the first clock skew warning, because a delayed Fetch looks like a slow clock.
const FIRST_WARNING_DELAY_MS: u64 = 1_000;
const WARNING_INTERVAL_MS: u64 = 600_000;

/// The result of comparing the leader's wall clock with those of the other voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClockSkewCheck {
    /// A majority agrees. Holds a Unix time in milliseconds that the leader and a majority have
    /// reached.
    Agreed(i64),
    /// No majority agrees. Holds how many milliseconds the leader is ahead of a disagreeing voter
    /// (negative if behind).
    Differs(i64),
    /// Too few voters have reported their clocks, but none of them disagrees.
    Unknown,
}

impl ClockSkewCheck {
    pub(super) fn compare_with_voters(now: Now, raft: &Raft) -> Self {
        let reports = raft.cleanup_reports();
        let fresh = reports.filter(|(at, _)| now.instant.ms_since(*at) < REPORT_AGE_MAX_MS);
        let (leads, reported) = fresh
            .map(|(at, said)| {
                (
                    now.wall_ms_of(at).saturating_sub(said.wall_ms),
                    said.wall_ms,
                )
            })
            .unzip();
        let majority = raft.voters().majority();
        compare_clocks(now.wall_ms, leads, majority).cap_at_majority_time(reported, majority)
    }

    /// Caps an agreed time at one that a majority has actually reported. This is needed because
    /// report ages are measured with the local clock, which may have jumped.
    fn cap_at_majority_time(self, mut reported_ms: Vec<i64>, majority: usize) -> Self {
        reported_ms.push(i64::MAX);
        reported_ms.sort_unstable_by(|one, other| other.cmp(one));
        match self {
            Self::Agreed(ms) => Self::Agreed(ms.min(reported_ms[majority - 1])),
            other => other,
        }
    }
}

/// The local wall clock with recent forward jumps removed.
///
/// A voter's report may predate such a jump, and the voter's clock may have been corrected since.
/// The two clocks would then appear to agree although they never did.
#[derive(Debug, Default)]
pub(super) struct JumpFilteredClock {
    /// The minimum of wall-clock time minus monotonic time, for the previous and the current
    /// period.
    min_clock_offsets_ms: [i64; 2],
    sample_period_ends_at: Instant,
}

impl JumpFilteredClock {
    pub(super) fn new(now: Now) -> Self {
        Self {
            min_clock_offsets_ms: [now.wall_ms_of(Instant(0)); 2],
            sample_period_ends_at: now.instant.plus_ms(REPORT_AGE_MAX_MS),
        }
    }

    pub(super) fn update(&mut self, now: Now) {
        let (lead_ms, [_, least_ms]) = (now.wall_ms_of(Instant(0)), self.min_clock_offsets_ms);
        if now.instant >= self.sample_period_ends_at {
            self.min_clock_offsets_ms = [least_ms, lead_ms];
            self.sample_period_ends_at = now.instant.plus_ms(REPORT_AGE_MAX_MS);
        } else {
            self.min_clock_offsets_ms[1] = least_ms.min(lead_ms);
        }
    }

    /// Caps an agreed time at the local time without recent forward jumps.
    pub(super) fn cap_agreed_time(&self, now: Now, check: ClockSkewCheck) -> ClockSkewCheck {
        let [before_ms, least_ms] = self.min_clock_offsets_ms;
        let steady_ms =
            (before_ms.min(least_ms)).saturating_add_unsigned(now.instant.ms_since(Instant(0)));
        match check {
            ClockSkewCheck::Agreed(ms) => ClockSkewCheck::Agreed(ms.min(steady_ms)),
            other => other,
        }
    }
}

/// Rate-limited logging of clock skew that blocks retention.
#[derive(Debug, Default)]
pub(super) struct ClockSkewWarning {
    /// When the next warning is due, or `None` if there is no clock skew.
    next_warning_at: Option<Instant>,
    has_warned: bool,
}

impl ClockSkewWarning {
    /// Logs when clock skew starts or stops blocking retention. `clock` is `None` if the policy has
    /// no age limit.
    pub(super) fn update(&mut self, now: Instant, clock: Option<ClockSkewCheck>) {
        let Some(ClockSkewCheck::Differs(ahead_ms)) = clock else {
            self.next_warning_at = None;
            if std::mem::take(&mut self.has_warned) {
                tracing::info!("the clock of this leader no longer blocks retention by age");
            }
            return;
        };
        if *self
            .next_warning_at
            .get_or_insert(now.plus_ms(FIRST_WARNING_DELAY_MS))
            <= now
        {
            (self.next_warning_at, self.has_warned) =
                (Some(now.plus_ms(WARNING_INTERVAL_MS)), true);
            tracing::warn!(
                ahead_ms,
                "the clock of this leader disagrees with the majority of the voters, so it \
                 removes no records by age. Synchronize the clocks of all voters"
            );
        }
    }
}

/// Checks whether a majority agrees with the local clock. `leads_ms` holds how far it is ahead of
/// each other voter's clock.
fn compare_clocks(wall_ms: i64, mut leads_ms: Vec<i64>, majority: usize) -> ClockSkewCheck {
    leads_ms.push(0);
    leads_ms.sort_unstable();
    let agrees = |lead: &&i64| lead.unsigned_abs() <= SKEW_TOLERANCE_MS;
    if leads_ms.iter().filter(agrees).count() >= majority {
        return ClockSkewCheck::Agreed(wall_ms - leads_ms[majority - 1].max(0));
    }
    let differing = leads_ms.iter().find(|lead| !agrees(lead));
    differing.map_or(ClockSkewCheck::Unknown, |lead| {
        ClockSkewCheck::Differs(*lead)
    })
}

#[cfg(test)]
mod tests {
    use super::ClockSkewCheck::{Agreed, Differs, Unknown};
    use super::*;

    #[test]
    fn agreed_time_is_not_ahead_of_the_leaders_or_a_majoritys_clocks() {
        let of_three = |leads: &[i64]| compare_clocks(100_000, leads.to_vec(), 2);
        assert_eq!(of_three(&[3_000, 4_000]), Agreed(97_000));
        assert_eq!(of_three(&[-3_000, -4_000]), Agreed(100_000));
        assert_eq!(of_three(&[10, i64::MAX]), Agreed(99_990));
        assert_eq!(of_three(&[10, i64::MIN]), Agreed(100_000));
        assert_eq!(of_three(&[60_000, 61_000]), Differs(60_000));
        assert_eq!(of_three(&[-60_000]), Differs(-60_000));
        assert_eq!(of_three(&[]), Unknown);
        assert_eq!(compare_clocks(7, Vec::new(), 1), Agreed(7));
    }

    #[test]
    fn local_clock_jump_does_not_move_the_agreed_time() {
        assert_eq!(
            Agreed(9_000).cap_at_majority_time(vec![4_000, 5_000], 2),
            Agreed(5_000)
        );
        assert_eq!(
            Agreed(9_000).cap_at_majority_time(vec![9_500], 2),
            Agreed(9_000)
        );
        assert_eq!(
            Agreed(9_000).cap_at_majority_time(Vec::new(), 1),
            Agreed(9_000)
        );
        assert_eq!(Unknown.cap_at_majority_time(Vec::new(), 2), Unknown);
    }
}
