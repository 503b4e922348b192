//! Tests that `simulate` detects common state machine bugs and reports a seed that reproduces them.

use quorate_sim::simulate;
use quorate_state::{Committed, Save, Snapshot, StateMachine, Status};
use std::io::{self, Read};
use std::ops::Range;
use std::panic::catch_unwind;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mistake {
    LeaderCountsMore,
    SnapshotHasLocalPart,
    RestoreMerges,
    RareCommandPanics,
}

#[derive(Default)]
struct Sum {
    mistake: Option<Mistake>,
    sum: u64,
    leads: bool,
}

impl StateMachine for Sum {
    const NAME: &'static str = "sum";
    type Output = u64;

    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<u64> {
        assert!(self.mistake != Some(Mistake::RareCommandPanics) || batch.value[0] != 7);
        self.sum += u64::from(batch.value[0])
            + u64::from(self.leads && self.mistake == Some(Mistake::LeaderCountsMore));
        Ok(self.sum)
    }

    fn snapshot(&self) -> Option<Save> {
        let local = self.leads && self.mistake == Some(Mistake::SnapshotHasLocalPart);
        let bytes = [&self.sum.to_be_bytes()[..], &[local.into()]].concat();
        Some(Box::new(move |out| out.write_all(&bytes)))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        let mut bytes = [0; 8];
        snapshot.read_exact(&mut bytes)?;
        self.sum = u64::from_be_bytes(bytes)
            + self.sum * u64::from(self.mistake == Some(Mistake::RestoreMerges));
        Ok(())
    }

    fn on_status(&mut self, status: &Status) {
        self.leads = status.leads;
    }
}

fn failure(mistake: Option<Mistake>, seeds: Range<u64>) -> Option<String> {
    let new = move || Sum {
        mistake,
        ..Sum::default()
    };
    let run = catch_unwind(|| simulate(seeds, new, |random| vec![random as u8; 100].into()));
    Some(*run.err()?.downcast().expect("a message"))
}

#[test]
fn deterministic_state_machine_passes_the_simulation() {
    assert_eq!(failure(None, 0..2), None);
}

#[test]
fn diverging_state_machine_fails_with_a_reproducible_seed() {
    for (mistake, words) in [
        (Mistake::LeaderCountsMore, "the output at offset"),
        (Mistake::SnapshotHasLocalPart, "the snapshot at offset"),
        (
            Mistake::RestoreMerges,
            "restore must replace the whole state",
        ),
        (Mistake::RareCommandPanics, "apply panicked at offset"),
    ] {
        let said = failure(Some(mistake), 0..20).unwrap_or_default();
        assert!(said.contains(words), "{mistake:?}: {said}");
        let seed: u64 = said.split(' ').nth(1).unwrap().parse().unwrap();
        assert_eq!(failure(Some(mistake), seed..seed + 1), Some(said));
    }
}
