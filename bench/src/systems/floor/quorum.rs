//! Tracks which frames a majority of the members has flushed.

/// The flush progress of the local member (index 0) and its followers.
pub(crate) struct Quorum {
    /// The highest frame number that each member has flushed.
    flushed_frames: Vec<u64>,
}

impl Quorum {
    pub(crate) fn new(members: usize) -> Quorum {
        Quorum {
            flushed_frames: vec![0; members],
        }
    }

    pub(crate) fn on_flushed(&mut self, member: usize, number: u64) {
        self.flushed_frames[member] = self.flushed_frames[member].max(number);
    }

    pub(crate) fn flushed_frame(&self, member: usize) -> u64 {
        self.flushed_frames[member]
    }

    /// Returns the highest frame number that a majority has flushed.
    pub(crate) fn committed_frame(&self) -> u64 {
        let mut numbers = self.flushed_frames.clone();
        numbers.sort_unstable_by(|a, b| b.cmp(a));
        numbers[numbers.len() / 2]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_commits_once_any_two_members_have_flushed_it() {
        let mut quorum = Quorum::new(3);
        quorum.on_flushed(2, 5);
        assert_eq!(quorum.committed_frame(), 0);
        quorum.on_flushed(1, 4);
        assert_eq!(quorum.committed_frame(), 4);
        quorum.on_flushed(0, 5);
        assert_eq!(quorum.committed_frame(), 5);
        quorum.on_flushed(0, 3);
        assert_eq!(quorum.flushed_frame(0), 5);
    }

    #[test]
    fn a_quorum_of_one_commits_each_frame_that_it_flushes() {
        let mut quorum = Quorum::new(1);
        quorum.on_flushed(0, 9);
        assert_eq!(quorum.committed_frame(), 9);
    }
}
