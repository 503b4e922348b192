//! The actions of an operator, and the sequences that they form.
//!
//! Node 1 leads at the beginning, nodes 2 and 3 are the other voters, if any, and node 4 is the
//! observer. Nodes 2 and 3 are interchangeable, so only a partition also takes node 3. That is
//! enough to hit either the same follower twice or both followers.

use crate::rng::Rng;
use quorate_raft::NodeId;
use std::fmt;
use std::str::FromStr;

/// The id of the node that begins as an observer.
pub(super) const OBSERVER: NodeId = 4;

/// One step of an operator. Its text is the name under which `docs/internals/simulator.md`
/// describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Restart(NodeId),
    RestartAll,
    Partition(NodeId),
    Wipe(NodeId),
    RollBack(NodeId),
    RollBackAll,
    Move(NodeId),
    MoveAll,
    RenameAll,
    Copy(NodeId),
    CopyAll,
    Grow,
    GrowCopy,
    Shrink,
    MisdirectToStranger,
    MisdirectToCopy,
    MisdirectToOriginal,
}

use Action::*;

const ACTIONS: [Action; 26] = [
    Restart(1),
    RestartAll,
    Partition(1),
    Partition(2),
    Partition(3),
    Partition(OBSERVER),
    Wipe(1),
    Wipe(2),
    Wipe(OBSERVER),
    RollBack(1),
    RollBack(2),
    RollBackAll,
    Move(1),
    Move(2),
    MoveAll,
    RenameAll,
    Copy(1),
    Copy(2),
    Copy(OBSERVER),
    CopyAll,
    Grow,
    GrowCopy,
    Shrink,
    MisdirectToStranger,
    MisdirectToCopy,
    MisdirectToOriginal,
];

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Restart(id) => write!(f, "restart {id}"),
            RestartAll => f.write_str("restart all"),
            Partition(id) => write!(f, "partition {id}"),
            Wipe(id) => write!(f, "wipe {id}"),
            RollBack(id) => write!(f, "roll back {id}"),
            RollBackAll => f.write_str("roll back all"),
            Move(id) => write!(f, "move {id}"),
            MoveAll => f.write_str("move all"),
            RenameAll => f.write_str("rename all"),
            Copy(id) => write!(f, "copy {id}"),
            CopyAll => f.write_str("copy all"),
            Grow => f.write_str("grow"),
            GrowCopy => f.write_str("grow copy"),
            Shrink => f.write_str("shrink"),
            MisdirectToStranger => f.write_str("misdirect 1 to other quorum"),
            MisdirectToCopy => f.write_str("misdirect 1 to copy"),
            MisdirectToOriginal => f.write_str("misdirect copy to 1"),
        }
    }
}

/// The actions of an operator on a quorum with one observer. Its text has the form
/// `3: partition 3, roll back all`, which begins with the number of voters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sequence {
    pub(super) voters: NodeId,
    pub(super) actions: Vec<Action>,
}

impl Sequence {
    /// Returns all sequences of `length` actions, from one voter and from three.
    #[must_use]
    pub fn all(length: usize) -> Vec<Self> {
        let mut all = Vec::from([1, 3].map(Self::empty));
        for _ in 0..length {
            let longer = all.iter().flat_map(|one| {
                let next = one.possible_actions().into_iter();
                next.map(|action| one.followed_by(action))
            });
            all = longer.collect();
        }
        all
    }

    /// Draws `count` different sequences of `length` actions, or all if there are fewer.
    #[must_use]
    pub fn draw(length: usize, count: usize, seed: u64) -> Vec<Self> {
        let (mut all, mut rng) = (Self::all(length), Rng::new(seed));
        let count = count.min(all.len());
        let draw_one = |_| {
            let index = rng.index(all.len());
            all.swap_remove(index)
        };
        (0..count).map(draw_one).collect()
    }

    fn empty(voters: NodeId) -> Self {
        let actions = Vec::new();
        Self { voters, actions }
    }

    fn followed_by(&self, action: Action) -> Self {
        let mut longer = self.clone();
        longer.actions.push(action);
        longer
    }

    /// Returns the actions that can follow, assuming that each earlier one has succeeded. It leaves
    /// out those that lack their object, would change nothing, or equal another action.
    fn possible_actions(&self) -> Vec<Action> {
        let mut voters = self.voters;
        let mut has_followers = voters > 1;
        // The number of voters of the copy that runs as a separate quorum.
        let mut copied_voters = 0;
        for action in &self.actions {
            match action {
                Grow => (voters, has_followers) = (if voters == 1 { 3 } else { 4 }, true),
                Shrink => voters = 1,
                RollBackAll => (voters, has_followers) = (self.voters, self.voters > 1),
                Copy(1) if voters == 1 => copied_voters = 1,
                CopyAll => copied_voters = voters,
                GrowCopy => copied_voters = 3,
                _ => {}
            }
        }
        let has_done = |action| self.actions.contains(&action);
        let is_possible = |action: &Action| match *action {
            Partition(2 | 3) | Wipe(2) | Move(2) | Copy(2) if !has_followers => false,
            RollBack(2) => self.voters > 1,
            MoveAll | Shrink => voters > 1,
            Grow => voters < 4,
            Copy(1) => voters > 1 || copied_voters == 0,
            CopyAll => voters > 1 && copied_voters == 0,
            GrowCopy => copied_voters == 1,
            MisdirectToCopy | MisdirectToOriginal => copied_voters > 0 && !has_done(*action),
            Partition(_) | MisdirectToStranger => !has_done(*action),
            _ => true,
        };
        ACTIONS.into_iter().filter(is_possible).collect()
    }
}

impl fmt::Display for Sequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let actions = Vec::from_iter(self.actions.iter().map(Action::to_string));
        write!(f, "{}: {}", self.voters, actions.join(", "))
    }
}

impl FromStr for Sequence {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (mut sequence, actions) = match text.split_once(':') {
            Some(("1", actions)) => (Self::empty(1), actions),
            Some(("3", actions)) => (Self::empty(3), actions),
            _ => return Err("begin with the number of voters, `1:` or `3:`".to_owned()),
        };
        for name in actions.split(',').map(str::trim) {
            let possible = sequence.possible_actions();
            let names = Vec::from_iter(possible.iter().map(Action::to_string));
            let index = names.iter().position(|one| one == name).ok_or_else(|| {
                format!(
                    "`{name}` cannot follow `{sequence}`. Use one of: {}",
                    names.join(", ")
                )
            })?;
            sequence.actions.push(possible[index]);
        }
        Ok(sequence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_sequence_is_parsed_from_its_text_and_each_action_occurs() {
        let all = Sequence::all(2);
        for sequence in &all {
            assert_eq!(sequence.to_string().parse().as_ref(), Ok(sequence));
        }
        for action in ACTIONS {
            assert!(
                all.iter().any(|one| one.actions.contains(&action)),
                "{action}"
            );
        }
    }

    #[test]
    fn text_with_an_impossible_action_is_refused_with_the_possible_ones() {
        let error = "1: wipe 2".parse::<Sequence>().unwrap_err();
        assert!(error.contains("wipe 1, wipe 4"), "{error}");
        assert!("2: wipe 1".parse::<Sequence>().is_err());
    }

    #[test]
    fn drawn_sequences_depend_only_on_the_seed() {
        assert_eq!(Sequence::draw(2, 10, 7), Sequence::draw(2, 10, 7));
        assert_ne!(Sequence::draw(2, 10, 7), Sequence::draw(2, 10, 8));
        assert_eq!(Sequence::draw(1, 1000, 7).len(), Sequence::all(1).len());
    }
}
