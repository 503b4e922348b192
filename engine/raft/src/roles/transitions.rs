//! The table of legal role transitions, against which every role change is asserted.
//!
//! The rows follow the state diagram of Kafka's `QuorumState`. Granting a vote within an epoch is
//! not a transition here.

use crate::identity::gap::RestoreGapState;
use crate::identity::gap_clock::restore_position_from_epoch;
use crate::output::Role;
use quorate_types::Epoch;

/// The epoch change that a role transition allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AllowedEpochChange {
    /// The epoch stays the same.
    Same,
    /// The epoch increases by one, or jumps to a clock-derived epoch after a restore.
    Next,
    /// The epoch increases by any amount.
    Higher,
    /// The epoch stays the same or increases.
    SameOrHigher,
}

use AllowedEpochChange::{Higher, Next, Same, SameOrHigher};
use Role::{Candidate, Follower, Leader, Prospective, Resigned, Unattached};

/// All legal role transitions. Any other transition is a bug.
const LEGAL_TRANSITIONS: &[(Role, Role, AllowedEpochChange)] = &[
    // A newer epoch without a leader.
    (Unattached, Unattached, Higher),
    (Candidate, Unattached, Higher),
    (Leader, Unattached, Higher),
    (Follower, Unattached, Higher),
    // This includes a resigned leader that leaves its epoch when its timer expires.
    (Resigned, Unattached, Higher),
    // A pre-vote that found no majority.
    (Prospective, Unattached, SameOrHigher),
    // A timer expired.
    (Unattached, Prospective, Same),
    (Candidate, Prospective, Same),
    (Follower, Prospective, Same),
    // Only when a sole voter starts, because there can be no newer leader.
    (Resigned, Prospective, Same),
    // A majority granted its votes.
    (Prospective, Candidate, Next),
    (Candidate, Leader, Same),
    // A leader was discovered.
    (Unattached, Follower, SameOrHigher),
    (Prospective, Follower, SameOrHigher),
    (Candidate, Follower, SameOrHigher),
    (Leader, Follower, Higher),
    (Resigned, Follower, Higher),
    (Follower, Follower, Higher),
    // The leader stepped down.
    (Leader, Resigned, Same),
];

/// Returns whether a replica may move from one role and epoch to another.
pub(crate) fn is_legal_transition(
    from: (Role, Epoch),
    to: (Role, Epoch),
    gap: RestoreGapState,
) -> bool {
    let rule = LEGAL_TRANSITIONS
        .iter()
        .find(|row| row.0 == from.0 && row.1 == to.0);
    rule.is_some_and(|(_, _, rule)| match rule {
        Same => to.1 == from.1,
        Next => {
            let is_of_clock = gap == RestoreGapState::Open
                && to.1 > from.1
                && restore_position_from_epoch(to.1).is_some();
            from.1.0.checked_add(1) == Some(to.1.0) || is_of_clock
        }
        Higher => to.1 > from.1,
        SameOrHigher => to.1 >= from.1,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::String;
    use core::fmt::Write;

    const ROLES: [Role; 6] = [
        Unattached,
        Prospective,
        Candidate,
        Leader,
        Follower,
        Resigned,
    ];

    /// Conformance 24, 25, 26, 31, 33, 34, 36, 45, 48. Checks the legal role transitions against a
    /// matrix.
    ///
    /// Each row is a source role and each column a target role. The letters show whether the epoch
    /// may stay the same (s), rise by one (n) or rise by two (h).
    #[test]
    fn legal_role_transitions_match_the_expected_matrix() {
        let mut matrix = String::new();
        for from in ROLES {
            for to in ROLES {
                let legal = |epoch| {
                    is_legal_transition(
                        (from, Epoch(5)),
                        (to, Epoch(epoch)),
                        RestoreGapState::Settled,
                    )
                };
                let letter = |epoch, letter| if legal(epoch) { letter } else { '.' };
                let letters = [letter(5, 's'), letter(6, 'n'), letter(7, 'h')];
                matrix.extend(letters);
                matrix.push(' ');
            }
            writeln!(matrix, "{from:?}").unwrap();
        }
        assert_eq!(
            matrix,
            "\
.nh s.. ... ... snh ... Unattached
snh ... .n. ... snh ... Prospective
.nh s.. ... s.. snh ... Candidate
.nh ... ... ... .nh s.. Leader
.nh s.. ... ... .nh ... Follower
.nh s.. ... ... .nh ... Resigned
"
        );
    }

    /// Conformance 30. Checks that no role transition may lower the epoch.
    #[test]
    fn no_transition_decreases_the_epoch() {
        for from in ROLES {
            for to in ROLES {
                assert!(
                    !is_legal_transition((from, Epoch(5)), (to, Epoch(4)), RestoreGapState::Open),
                    "{from:?} {to:?}"
                );
            }
        }
    }
}
